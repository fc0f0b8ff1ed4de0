// Labelled form controls.
import type { ComponentChildren, InputHTMLAttributes } from "preact";
import { useState } from "preact/hooks";
import { t } from "../text/catalogue";
import { describe } from "../text/format";
import { useAction } from "./hooks";

/** Preact's type is a union that ties each `role` to a `type`, and a spread loses that tie. */
type Attributes = Omit<InputHTMLAttributes, "type" | "role">;

export function Problem({ error }: { error: unknown }) {
  return error ? (
    <p class="problem" role="alert">
      {describe(error)}
    </p>
  ) : null;
}

export function Input({ label, ...attributes }: { label: string } & InputHTMLAttributes) {
  return (
    <label>
      {label}
      <input autocomplete="off" dir="auto" {...attributes} />
    </label>
  );
}

export function Radio({ label, hint, ...attributes }: { label: string; hint: string; type?: "checkbox" } & Attributes) {
  return (
    <label class="check">
      <input type="radio" {...attributes} />
      <span>
        {label}
        <small>{hint}</small>
      </span>
    </label>
  );
}

export const Checkbox: typeof Radio = (attributes) => <Radio {...attributes} type="checkbox" />;

export function Filter({
  label,
  onChange,
  ...attributes
}: { label: string; onChange: (text: string) => void } & Omit<Attributes, "onChange">) {
  return (
    <input
      name="filter"
      dir="auto"
      autocomplete="off"
      aria-label={label}
      placeholder={label}
      onInput={(event) => onChange(event.currentTarget.value)}
      {...attributes}
    />
  );
}

const ITEMS_PER_EXTENSION = 100;

/** Shows the first `limit` items, and further ones on request. */
export function Shortened<T>(props: { items: T[]; limit: number; children: (item: T) => ComponentChildren }) {
  const [limit, setLimit] = useState(props.limit);
  const hidden = props.items.length - limit;
  return (
    <>
      {props.items.slice(0, limit).map(props.children)}
      {hidden > 0 && (
        <button class="row more" onClick={() => setLimit(limit + ITEMS_PER_EXTENSION)}>
          {t.showMore} ({hidden})
        </button>
      )}
    </>
  );
}

interface SelectProps {
  label: string;
  options: Map<string, string>;
  value: string;
  onChange: (value: string) => void;
}

/** An arrow key would change a closed list at once, and could grant rights on the way to another option. */
function openOnArrow(event: KeyboardEvent) {
  if (!event.key.startsWith("Arrow") || !("showPicker" in HTMLSelectElement.prototype)) return;
  event.preventDefault();
  (event.currentTarget as HTMLSelectElement).showPicker();
}

export function Select({ label, options, value, onChange }: SelectProps) {
  return (
    <label>
      <span>{label}</span>
      <select value={value} onKeyDown={openOnArrow} onChange={(event) => onChange(event.currentTarget.value)}>
        {[...options].map(([key, text]) => (
          <option key={key} value={key}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

export interface FormProps {
  /** The label of the submit button. */
  action: string;
  danger?: boolean;
  /** `field` returns the text of a named control. */
  onSubmit: (field: (name: string) => string) => unknown;
  /** Adds a button that cancels. */
  onCancel?: () => void;
  children?: ComponentChildren;
}

/** A form that shows why its submission failed. */
export function Form({ action, danger, onSubmit, onCancel, children }: FormProps) {
  const { busy, error, run } = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement);
    run(() => onSubmit((name) => (data.get(name) as string | null) ?? ""));
  };
  return (
    <form class="stack" onSubmit={submit}>
      {children}
      <Problem error={error} />
      <div class="buttons">
        {onCancel && (
          <button type="button" onClick={onCancel}>
            {t.cancel}
          </button>
        )}
        <button class={danger ? "primary danger" : "primary"} disabled={busy}>
          {action}
        </button>
      </div>
    </form>
  );
}
