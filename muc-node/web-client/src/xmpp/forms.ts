// Data forms (XEP-0004).
import * as ns from "./ns";
import { attr, childText, type Element, withoutOverrides, xml } from "./stanza";

export interface Field {
  name: string;
  type: string;
  label: string;
  required: boolean;
  values: string[];
  options: { label: string; value: string }[];
}

export type Values = Record<string, string[]>;

/** The fields of the form in `parent`. The rows of a table follow each other. */
export function parseForm(parent: Element | undefined): Field[] {
  const form = parent?.getChild("x", ns.FORMS);
  if (!form) return [];
  return [form, ...form.getChildren("item")]
    .flatMap((row) => row.getChildren("field"))
    .map((field) => ({
      name: attr(field, "var"),
      type: attr(field, "type"),
      label: attr(field, "label") || attr(field, "var"),
      required: !!field.getChild("required"),
      values: field.getChildren("value").map((value) => withoutOverrides(value.getText())),
      options: field.getChildren("option").map((option) => ({
        label: attr(option, "label") || childText(option, "value"),
        value: childText(option, "value"),
      })),
    }));
}

export function submission(values: Values) {
  const fields = Object.entries(values).map(([name, list]) =>
    xml(
      "field",
      { var: name },
      list.map((value) => xml("value", {}, value)),
    ),
  );
  return xml("x", { xmlns: ns.FORMS, type: "submit" }, fields);
}
