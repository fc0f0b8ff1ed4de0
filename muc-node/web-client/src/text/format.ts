// Formats times, sizes and failures for display.
import { t } from "./catalogue";
import { foldSpelling } from "./words";

const formatsFor = (locale?: string) => ({
  time: new Intl.DateTimeFormat(locale, { timeStyle: "short" }),
  day: new Intl.DateTimeFormat(locale, { dateStyle: "full" }),
  date: new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "short" }),
  moment: new Intl.DateTimeFormat(locale, { dateStyle: "medium", timeStyle: "medium" }),
  age: new Intl.RelativeTimeFormat(locale, { style: "short" }),
  nearDay: new Intl.RelativeTimeFormat(locale, { numeric: "auto" }),
  size: new Intl.NumberFormat(locale, { maximumFractionDigits: 1 }),
});

let formats = formatsFor();

export function setLocale(locale: string) {
  formats = formatsFor(locale);
}

export const formatTime = (at: number) => formats.time.format(at);
export const formatDate = (at: number) => formatTimeOn(at, Date.now());
export const formatMoment = (at: number) => formats.moment.format(at);
export const isSameDay = (a: number, b: number) => new Date(a).toDateString() === new Date(b).toDateString();

export function formatDay(at: number, now = Date.now()) {
  const yesterday = new Date(now).setDate(new Date(now).getDate() - 1);
  if (!isSameDay(at, now) && !isSameDay(at, yesterday)) return formats.day.format(at);
  return formats.nearDay.format(isSameDay(at, now) ? 0 : -1, "day").replace(/^./, (initial) => initial.toUpperCase());
}

/** Includes the date unless it is that of `day`. */
export const formatTimeOn = (at: number, day: number) => (isSameDay(at, day) ? formats.time : formats.date).format(at);

export function formatPeriod(start: number, end: number, day: number) {
  return (isSameDay(start, day) && isSameDay(end, day) ? formats.time : formats.date).formatRange(start, end);
}

export function formatAge(at: number) {
  const minutes = Math.floor((Date.now() - at) / 60_000);
  if (minutes < 1) return t.justNow;
  if (minutes < 120) return formats.age.format(-minutes, "minute");
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? formats.age.format(-hours, "hour") : formats.age.format(-Math.floor(hours / 24), "day");
}

const MAX_NAMES = 3;

/** Isolates the direction of each name. */
export function formatNames(names: string[], total = names.length) {
  const shown = names.slice(0, MAX_NAMES).map((name) => `\u2068${name}\u2069`);
  return shown.join(", ") + (total > shown.length ? ` ${t.andMore(total - shown.length)}` : "");
}

/** Rounds an estimate, given in seconds. */
export function formatWait(seconds: number) {
  if (seconds <= 50) return t.about(`${Math.ceil(seconds / 10) * 10} s`);
  const minutes = Math.round(seconds / 60);
  return t.about(minutes < 100 ? `${minutes} min` : `${Math.round(minutes / 60)} h`);
}

const SIZE_UNITS = ["B", "KiB", "MiB", "GiB"];

/** Uses binary units, as the node does for its limits. */
export function formatSize(bytes: number) {
  const power = Math.max(
    0,
    SIZE_UNITS.findLastIndex((_, index) => bytes >= 1024 ** index),
  );
  const value = bytes / 1024 ** power;
  return `${formats.size.format(value < 100 ? value : Math.round(value))}\u00A0${SIZE_UNITS[power]}`;
}

/** Has two significant digits and a decimal prefix, as carriers state rates and volumes. */
export function formatRounded(value: number, unit: string) {
  const near = Number(value.toPrecision(2));
  const power = Math.min(3, Math.floor(Math.log10(Math.max(1, near)) / 3));
  return `${formats.size.format(near / 1000 ** power)}\u00A0${["", "k", "M", "G"][power] ?? ""}${unit}`;
}

export const spoilerLabel = (hint: string) => (hint ? `${t.spoiler}: ${hint}` : t.spoiler);

/** The text of a message, for places that neither display its files nor can hide a spoiler. */
export function summaryOf({
  text,
  files = [],
  spoiler,
}: {
  text: string;
  files?: { name: string }[];
  spoiler?: string;
}) {
  if (spoiler !== undefined) return spoilerLabel(spoiler);
  return [text, ...files.map(({ name }) => `📎 ${name}`)].filter(Boolean).join("\n");
}

/** Turns a text, an error or a stored failure into a sentence. */
export function describe(problem: unknown) {
  if (typeof problem === "string") return problem;
  const { condition = "", message } = problem as { condition?: string; message?: string };
  const text = t.failures.get(condition) ?? (message || t.failed);
  return text.replace(/^[a-z]+ /, (word) => word.charAt(0).toUpperCase() + word.slice(1)).replace(/[^.!?]$/, "$&.");
}

/** Sorts "ship 2" before "ship 10". */
export const compareNames = (a: string, b: string) => collator.compare(a, b);
const collator = new Intl.Collator(undefined, { numeric: true });

/** Decomposed, a Korean syllable also matches while it is being typed. */
const filterKey = (text: string) => foldSpelling(text).normalize("NFD");
export const matches = (text: string, filter: string) => filterKey(text).includes(filterKey(filter.trim()));

export const formatTitle = (count: number, view?: string) =>
  `${count > 0 ? `(${count}) ` : ""}${view ? `${view} · ` : ""}${t.product}`;
