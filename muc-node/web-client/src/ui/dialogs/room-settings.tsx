// A room's configuration form, arranged by what owners want to do.
import { useCallback, useState } from "preact/hooks";
import type { Room } from "../../state/room";
import { t } from "../../text/catalogue";
import { fetchForm, submitForm } from "../../xmpp/administration";
import type { Field, Values } from "../../xmpp/forms";
import * as ns from "../../xmpp/ns";
import { isTrue } from "../../xmpp/stanza";
import { Form, Problem, Radio } from "../controls";
import { useLoaded, useShell } from "../hooks";
import { Control } from "./data-form";
import { Dialog } from "./dialog";

const BASICS = ["roomname", "roomdesc"];
const SHARING = ["all-sites", "bookmark"];
const PERMISSIONS = ["moderatedroom", "changesubject", "allowinvites", "allowpm", "urgent-senders"];
const PRIVACY = ["publicroom", "enablearchiving", "whois", "roomsecret"];
/** An empty password requires none, and "Members and bans" lists the owners and admins. */
const ELSEWHERE = ["FORM_TYPE", "membersonly", "passwordprotectedroom", "roomadmins", "roomowners"];
const PLACED = [...BASICS, ...SHARING, ...PERMISSIONS, ...PRIVACY, ...ELSEWHERE];

const keyOf = ({ name }: Field) => name.replace(/^(muc#(roomconfig_)?|\{.*\})/, "");

function translate(field: Field): Field {
  const key = keyOf(field);
  const options = field.options.map(({ value, label }) => ({
    value,
    label: t.settingOptions.get(`${key} ${value}`) ?? t.settingOptions.get(value) ?? label,
  }));
  return { ...field, options, label: t.settings.get(key) ?? field.label };
}

function Settings({ fields, onSubmit }: { fields: Field[]; onSubmit: (changes: Values) => unknown }) {
  // Submitting only the changes keeps what another owner has saved meanwhile.
  const [changes, setChanges] = useState<Values>({});
  const valuesOf = (field: Field) => changes[field.name] ?? field.values;
  const pick = (keys: string[]) => keys.flatMap((key) => fields.find((field) => keyOf(field) === key) ?? []);
  const control = (field: Field) => (
    <Control
      key={field}
      field={translate(field)}
      values={valuesOf(field)}
      onChange={(values) => setChanges({ ...changes, [field.name]: values })}
    />
  );
  const section = (title: string, members: Field[]) =>
    members.length > 0 && (
      <details class="section">
        <summary>{title}</summary>
        <div class="stack">{members.map(control)}</div>
      </details>
    );

  const [membersOnly] = pick(["membersonly"]);
  const isPrivate = membersOnly && isTrue(valuesOf(membersOnly)[0] ?? "");
  const setPrivate = (value: boolean) =>
    setChanges({
      ...changes,
      "muc#roomconfig_membersonly": [String(value)],
      "muc#roomconfig_publicroom": [String(!value)],
    });
  return (
    <Form action={t.save} onSubmit={() => onSubmit({ FORM_TYPE: [`${ns.MUC}#roomconfig`], ...changes })}>
      <div class="fields stack">
        {/* The node sends the settings that an administrator controls as fixed text. */}
        {fields.some(({ type }) => type === "fixed") && <small>{t.settingsManaged}</small>}
        {pick(BASICS).map(control)}
        {membersOnly && (
          <fieldset class="stack">
            <legend>{t.access}</legend>
            <Radio
              name="access"
              label={t.public}
              hint={t.publicHint}
              checked={!isPrivate}
              onChange={() => setPrivate(false)}
            />
            <Radio
              name="access"
              label={t.private}
              hint={t.membersOnlyHint}
              checked={isPrivate}
              onChange={() => setPrivate(true)}
            />
          </fieldset>
        )}
        {pick(SHARING).map(control)}
        <div>
          {section(t.permissions, pick(PERMISSIONS))}
          {section(t.privacy, pick(PRIVACY))}
          {section(
            t.advanced,
            fields.filter((field) => !PLACED.includes(keyOf(field))),
          )}
        </div>
      </div>
    </Form>
  );
}

export function RoomSettings({ room }: { room: Room }) {
  const { client, showDialog } = useShell();
  const { value, error } = useLoaded(useCallback(() => fetchForm(client.link, room.jid, ns.MUC_OWNER), [client, room]));
  const submit = (changes: Values) => submitForm(client.link, room.jid, ns.MUC_OWNER, changes).then(() => showDialog());
  return (
    <Dialog title={t.roomSettings}>
      <Problem error={error} />
      {value && <Settings fields={value} onSubmit={submit} />}
    </Dialog>
  );
}
