// A list of suggestions that the user steers from a text field.
import type { ComponentChild } from "preact";
import { useId, useState } from "preact/hooks";
import { t } from "../text/catalogue";
import type { Person } from "../xmpp/people";
import { Avatar } from "./avatar";
import { arrowStep } from "./hooks";
import { Icon } from "./icon";
import { PersonName } from "./person-name";

export const MAX_CHOICES = 8;

interface Choice {
  key: string;
  label: ComponentChild;
  pick: () => void;
}

export function PersonLabel({ person }: { person: Person }) {
  return (
    <>
      <Avatar name={person.name} seed={person.jid} />
      <span class="grow">
        <PersonName person={person} />
        <small>{person.jid}</small>
      </span>
    </>
  );
}

export function EveryoneLabel() {
  return (
    <>
      <Icon name="people" />
      <span class="grow">
        <b>@all</b>
        <small>{t.allHint}</small>
      </span>
    </>
  );
}

export function personChoice(person: Person, pick: (jid: string) => void): Choice {
  return { key: person.jid, label: <PersonLabel person={person} />, pick: () => pick(person.jid) };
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
