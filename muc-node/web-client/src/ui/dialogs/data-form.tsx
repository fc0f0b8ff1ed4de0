// Renders a form that the node has defined (XEP-0004).
import { useState } from "preact/hooks";
import type { Field, Values } from "../../xmpp/forms";
import { isTrue } from "../../xmpp/stanza";
import { Form, Input, Select } from "../controls";

function Checkbox({
  label,
  checked,
  onChange,
}: {
  label: string;
  checked: boolean;
  onChange: (checked: boolean) => void;
}) {
  return (
    <label class="check">
      <input type="checkbox" checked={checked} onChange={() => onChange(!checked)} />
      {label}
    </label>
  );
}

export function Control({
  field,
  values,
  onChange,
}: {
  field: Field;
  values: string[];
  onChange: (values: string[]) => void;
}) {
  const { name, type, label, options, required } = field;
  const [first = ""] = values;
  switch (type) {
    case "hidden":
      return null;
    case "fixed":
      return <p>{values.join(" ")}</p>;
    case "boolean":
      return <Checkbox label={label} checked={isTrue(first)} onChange={(checked) => onChange([String(checked)])} />;
    case "list-single":
      return (
        <Select
          label={label}
          options={new Map(options.map((option) => [option.value, option.label]))}
          value={first}
          onChange={(value) => onChange([value])}
        />
      );
    case "list-multi":
      return (
        <fieldset>
          <legend>{label}</legend>
          {options.map(({ value, label: text }) => (
            <Checkbox
              key={value}
              label={text}
              checked={values.includes(value)}
              onChange={(checked) => onChange(checked ? [...values, value] : values.filter((other) => other !== value))}
            />
          ))}
        </fieldset>
      );
    case "jid-multi":
    case "text-multi":
      return (
        <label>
          {label}
          <textarea
            name={name}
            required={required}
            defaultValue={field.values.join("\n")}
            onInput={(event) => onChange(event.currentTarget.value.split("\n").filter(Boolean))}
          />
        </label>
      );
    default:
      return (
        <Input
          label={label}
          name={name}
          required={required}
          value={first}
          {...(type === "text-private" ? { type: "password", autocomplete: "new-password" } : { type: "text" })}
          onInput={(event) => onChange([event.currentTarget.value])}
        />
      );
  }
}

export function DataForm({
  fields,
  action,
  onSubmit,
}: {
  fields: Field[];
  action: string;
  onSubmit: (values: Values) => unknown;
}) {
  const [values, setValues] = useState<Values>(() =>
    Object.fromEntries(fields.filter(({ type }) => type !== "fixed").map((field) => [field.name, field.values])),
  );
  return (
    <Form action={action} onSubmit={() => onSubmit(values)}>
      <div class="fields stack">
        {fields.map((field) => (
          <Control
            key={field}
            field={field}
            values={values[field.name] ?? field.values}
            onChange={(changed) => setValues({ ...values, [field.name]: changed })}
          />
        ))}
      </div>
    </Form>
  );
}
