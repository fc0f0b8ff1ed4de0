// Formats times and failures for display.
import { t } from "./catalogue";

const timeFormat = new Intl.DateTimeFormat(undefined, { timeStyle: "short" });
const dayFormat = new Intl.DateTimeFormat(undefined, { dateStyle: "full" });
const dateFormat = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });
const momentFormat = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

export const formatTime = (at: number) => timeFormat.format(at);
export const formatDay = (at: number) => dayFormat.format(at);
export const formatDate = (at: number) => dateFormat.format(at);
export const formatMoment = (at: number) => momentFormat.format(at);
export const isSameDay = (a: number, b: number) => new Date(a).toDateString() === new Date(b).toDateString();

/** Turns a text, an error or a stored failure into a sentence. */
export function describe(problem: unknown) {
  if (typeof problem === "string") return problem;
  const { condition = "", message } = problem as { condition?: string; message?: string };
  const text = t.failures.get(condition) ?? (message || t.failed);
  return text.replace(/^[a-z]+ /, (word) => word.charAt(0).toUpperCase() + word.slice(1)).replace(/[^.!?]$/, "$&.");
}

export const matches = (text: string, filter: string) => text.toLowerCase().includes(filter.trim().toLowerCase());

export const formatTitle = (count: number, view?: string) =>
  `${count > 0 ? `(${count}) ` : ""}${view ? `${view} · ` : ""}${t.product}`;
