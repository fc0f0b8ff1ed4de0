// The buttons and keys that format the text in the message box.
import { shortcutLetter } from "../browser/keyboard";
import { t } from "../text/catalogue";
import { type Format, toggleFormat } from "../text/markup";
import { IconButton } from "./icon";

const FORMATS: Format[] = ["bold", "italic", "strike", "code", "quote", "list"];
const KEYS: Record<string, Format> = { b: "bold", i: "italic", e: "code" };

function apply(field: HTMLTextAreaElement, format: Format) {
  const { value, selectionStart, selectionEnd } = field;
  const { start, end, text, margin } = toggleFormat(value, selectionStart, selectionEnd, format);
  field.focus();
  field.setSelectionRange(start, end);
  // Unlike `setRangeText`, this keeps the browser's undo history, and causes an input event.
  document.execCommand("insertText", false, text);
  // Without a selection, the user goes on typing after the marker of a line.
  if (margin > 0 || selectionStart < selectionEnd)
    field.setSelectionRange(start + margin, start + text.length - margin);
}

/** Returns whether it has used the key. Without a selection, Ctrl+I opens the inbox. */
export function handleFormatKey(event: KeyboardEvent) {
  const field = event.currentTarget as HTMLTextAreaElement;
  const format = KEYS[shortcutLetter(event) ?? ""];
  // On a Mac, Ctrl with these letters moves the caret.
  const isCaretKey = event.ctrlKey && navigator.userAgent.includes("Mac");
  if (!format || event.shiftKey || isCaretKey) return false;
  if (format === "italic" && field.selectionStart === field.selectionEnd) return false;
  event.preventDefault();
  event.stopPropagation();
  apply(field, format);
  return true;
}

export function FormatBar({ field }: { field: { current: HTMLTextAreaElement | null } }) {
  return (
    <div class="formats" role="group" aria-label={t.formatting} onMouseDown={(event) => event.preventDefault()}>
      {FORMATS.map((format) => (
        <IconButton
          key={format}
          icon={format}
          label={t.formats.get(format) ?? ""}
          onClick={() => field.current && apply(field.current, format)}
        />
      ))}
    </div>
  );
}
