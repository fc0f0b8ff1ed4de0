import { useState } from "preact/hooks";
import { chime } from "../../browser/sound";
import { t } from "../../text/catalogue";
import { Checkbox, Input, Select } from "../controls";
import { useShell } from "../hooks";
import { FormDialog } from "./dialog";
import { Help } from "./help";
import { NotificationSetup } from "./notification-setup";

/** The node's limit for a query of unread counts. */
const MAX_HIGHLIGHT_WORDS = 20;

export function Preferences() {
  const { client, showDialog } = useShell();
  const [chosen, setChosen] = useState<string>();
  const show = chosen ?? client.availability.show;
  const save = async (field: (name: string) => string) => {
    const words = field("words")
      .split(/[,،、，]/)
      .map((word) => word.trim())
      .filter(Boolean);
    if (words.length > MAX_HIGHLIGHT_WORDS) throw new Error(t.tooManyWords(MAX_HIGHLIGHT_WORDS));
    const choices = { words, sound: !!field("sound"), ...(show === "dnd" && { quietUrgent: !field("urgent") }) };
    await client.updatePreferences((preferences) => Object.assign(preferences, choices));
    // The update may have revealed another device's choice.
    await client.setAvailability(chosen ?? client.availability.show, field("status"));
  };
  return (
    <FormDialog title={t.preferences} action={t.save} onSubmit={save}>
      <div class="fields stack">
        <Input label={t.status} name="status" defaultValue={client.availability.status} />
        <Select label={t.availability} options={t.availabilities} value={show} onChange={setChosen} />
        {show === "dnd" && (
          <Checkbox
            label={t.allowUrgent}
            hint={t.dndHint}
            name="urgent"
            defaultChecked={!client.preferences.quietUrgent}
          />
        )}
        <Input label={t.highlightWords} name="words" defaultValue={client.preferences.words.join(", ")} />
        <label class="check">
          <input
            type="checkbox"
            name="sound"
            defaultChecked={client.preferences.sound}
            onChange={(event) => event.currentTarget.checked && chime()}
          />
          {t.playSound}
        </label>
        <NotificationSetup />
        <button type="button" onClick={() => showDialog(<Help />)}>
          {t.help}
        </button>
      </div>
    </FormDialog>
  );
}
