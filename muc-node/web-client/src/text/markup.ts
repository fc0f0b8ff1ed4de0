// Adds and removes the markers of XEP-0393 around a selection in the message box.

const SPAN_MARKERS = { bold: "*", italic: "_", strike: "~", code: "`" };
const LINE_MARKERS = { quote: "> ", list: "- " };
const FENCE = "```";

export type Format = keyof typeof SPAN_MARKERS | keyof typeof LINE_MARKERS;

/** `text` replaces the range from `start` to `end`. It is then selected, apart from `margin` characters at each end. */
export interface Replacement {
  start: number;
  end: number;
  text: string;
  margin: number;
}

const isWrapped = (text: string, marker: string) =>
  text.length >= 2 * marker.length && text.startsWith(marker) && text.endsWith(marker);

function toggleLines(text: string, from: number, to: number, format: Format): Replacement {
  const start = text.slice(0, from).lastIndexOf("\n") + 1;
  const end = `${text}\n`.indexOf("\n", to);
  const lines = text.slice(start, end).split("\n");
  const replace = (result: string[], margin = 0) => ({ start, end, text: result.join("\n"), margin });
  if (format === "quote" || format === "list") {
    const marker = LINE_MARKERS[format];
    const isMarked = lines.every((line) => line.startsWith(marker));
    return replace(lines.map((line) => (isMarked ? line.slice(marker.length) : marker + line)));
  }
  if (lines[0] === FENCE && lines.at(-1) === FENCE) return replace(lines.slice(1, -1));
  return replace([FENCE, ...lines, FENCE]);
}

export function toggleFormat(text: string, from: number, to: number, format: Format): Replacement {
  // A marker beside white space has no effect.
  const selected = text.slice(from, to).trim();
  const start = selected ? text.indexOf(selected, from) : to;
  const end = start + selected.length;
  const isMultiline = selected.includes("\n");
  if (format === "quote" || format === "list" || (format === "code" && isMultiline))
    return toggleLines(text, start, end, format);

  const marker = SPAN_MARKERS[format];
  if (!isMultiline && text[start - 1] === marker && text[end] === marker)
    return { start: start - 1, end: end + 1, text: selected, margin: 0 };
  if (!selected) return { start, end, text: marker + marker, margin: 1 };
  // A span ends with its line.
  const isMarked = isWrapped(selected, marker);
  const toggle = (line: string) =>
    !isMarked ? marker + line + marker : isWrapped(line, marker) ? line.slice(1, -1) : line;
  return { start, end, text: selected.replace(/\S(.*\S)?/g, toggle), margin: isMarked || isMultiline ? 0 : 1 };
}
