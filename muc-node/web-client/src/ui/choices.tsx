// A list of suggestions that the user steers from a text field.
import type { ComponentChild } from "preact";
import { useId, useState } from "preact/hooks";
import { t } from "../text/catalogue";
import type { Named } from "../xmpp/discovery";
import { Avatar } from "./avatar";
import { arrowStep } from "./hooks";

export const MAX_CHOICES = 8;

interface Choice {
  key: string;
  label: ComponentChild;
  pick: () => void;
}

export function personChoice({ jid, name }: Named, pick: (jid: string) => void): Choice {
  const label = (
    <>
      <Avatar name={name} />
      <bdi class="grow">{name}</bdi>
      {jid !== name && <small>{jid}</small>}
    </>
  );
  return { key: jid, label, pick: () => pick(jid) };
}

export function useChoices(items: Choice[], pickKeys = ["Enter"]) {
  const id = useId();
  const [chosen, setChosen] = useState<string>();
  const index = Math.max(
    0,
    items.findIndex((item) => item.key === chosen),
  );
  const current = items[index];

  /** Returns whether the list has used the key. */
  const handleKey = (event: KeyboardEvent) => {
    if (current === undefined) return false;
    if (arrowStep(event)) setChosen(items.at((index + arrowStep(event)) % items.length)?.key);
    else if (pickKeys.includes(event.key) && !event.shiftKey) current.pick();
    else return false;
    event.preventDefault();
    return true;
  };
  const list = items.length > 0 && (
    <ul id={id} class="choices" role="listbox" aria-label={t.suggestions}>
      {items.map((item, position) => (
        <li
          key={item.key}
          class="row"
          id={`${id}-${position}`}
          role="option"
          aria-selected={position === index}
          onClick={item.pick}
        >
          {item.label}
        </li>
      ))}
    </ul>
  );
  return {
    list,
    handleKey,
    fieldAttributes: list ? { "aria-controls": id, "aria-activedescendant": `${id}-${index}` } : {},
  };
}
