import { navigate } from "../../browser/route";
import { t } from "../../text/catalogue";
import { Input } from "../controls";
import { useShell } from "../hooks";
import { FormDialog } from "./dialog";

export function CreateRoom() {
  const { client, showDialog } = useShell();
  const create = async (field: (name: string) => string) => {
    const room = await client.create(
      field("name").trim(),
      field("description"),
      field("access") === "public" ? "public" : "private",
    );
    showDialog();
    navigate({ room: room.jid });
  };
  return (
    <FormDialog title={t.createRoom} action={t.create} onSubmit={create}>
      <Input label={t.name} name="name" pattern=".*\S.*" required />
      <Input label={t.description} name="description" />
      <fieldset class="stack">
        <legend>{t.access}</legend>
        <label class="check">
          <input type="radio" name="access" value="public" defaultChecked />
          <span>
            {t.public}
            <small>{t.publicHint}</small>
          </span>
        </label>
        <label class="check">
          <input type="radio" name="access" value="private" />
          <span>
            {t.private}
            <small>{t.privateHint}</small>
          </span>
        </label>
      </fieldset>
    </FormDialog>
  );
}
