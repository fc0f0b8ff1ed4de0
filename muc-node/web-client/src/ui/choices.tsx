// A list of suggestions that the user steers from a text field.
import { useId, useState } from "preact/hooks";
import { t } from "../text/catalogue";
import { arrowStep } from "./hooks";

export function useChoices<T>(items: T[], label: (item: T) => string, pick: (item: T) => void) {
  const id = useId();
  const [chosen, setChosen] = useState<T>();
  const index = Math.max(
    0,
    items.findIndex((item) => item === chosen),
  );
  const current = items[index];

  /** Returns whether the list has used the key. */
  const handleKey = (event: KeyboardEvent) => {
    if (current === undefined) return false;
    if (arrowStep(event)) setChosen(items.at((index + arrowStep(event)) % items.length));
    else if ((event.key === "Enter" || event.key === "Tab") && !event.shiftKey) pick(current);
    else return false;
    event.preventDefault();
    return true;
  };
  const list = items.length > 0 && (
    <ul id={id} class="choices" role="listbox" aria-label={t.suggestions}>
      {items.map((item, position) => (
        <li
          key={item}
          id={`${id}-${position}`}
          role="option"
          aria-selected={position === index}
          onClick={() => pick(item)}
        >
          {label(item)}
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
