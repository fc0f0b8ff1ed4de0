import { useState } from "preact/hooks";
import { navigate } from "../../browser/route";
import { t } from "../../text/catalogue";
import { Checkbox, Input, Radio } from "../controls";
import { useShell } from "../hooks";
import { FormDialog } from "./dialog";

export function CreateRoom() {
  const { client, showDialog } = useShell();
  const [access, setAccess] = useState("public");
  const create = async (field: (name: string) => string) => {
    const room = await client.create(
      field("name").trim(),
      field("description"),
      access === "private" ? "private" : "public",
      access === "all-sites" ? { listed: !!field("listed") } : undefined,
    );
    showDialog();
    navigate({ room: room.jid });
  };
  const choice = (value: string, label: string, hint: string) => (
    <Radio name="access" {...{ value, label, hint }} checked={access === value} onChange={() => setAccess(value)} />
  );
  return (
    <FormDialog title={t.createRoom} action={t.create} onSubmit={create}>
      <Input label={t.name} name="name" pattern=".*\S.*" required />
      <Input label={t.description} name="description" />
      <fieldset class="stack">
        <legend>{t.access}</legend>
        {choice("public", t.public, client.account.allSites ? t.thisSiteHint : t.publicHint)}
        {choice("private", t.private, t.membersOnlyHint)}
        {client.account.allSites && choice("all-sites", t.allSites, t.allSitesHint)}
        {access === "all-sites" && (
          <div class="dependent">
            <Checkbox name="listed" label={t.settings.get("bookmark") ?? ""} hint={t.listedHint} />
          </div>
        )}
      </fieldset>
      <small>{t.addressesHint}</small>
    </FormDialog>
  );
}
