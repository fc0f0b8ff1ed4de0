// The message box, with completion of names.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { DRAFT_PREFIX } from "../state/store";
import type { Message } from "../state/transcript";
import { t } from "../text/catalogue";
import { matches } from "../text/format";
import { useChoices } from "./choices";
import { EmojiPicker } from "./dialogs/emoji-picker";
import { useShell } from "./hooks";
import { Icon, IconButton } from "./icon";

/** Even after XML escaping, this fits into the node's default limit for a stanza. */
const MAX_MESSAGE_CHARACTERS = 50_000;
const MAX_SUGGESTIONS = 6;
/** Commands of other clients, which their users do not mean to publish. */
const SLASH_COMMAND = /^\/(ban|help|invite|join|kick|msg|mute|nick|op|query|topic|voice)(\s|$)/;

/** Keeps drafts across a change of room, also on a site that allows no storage. */
const drafts = new Map<string, string>();

export interface Intent {
  kind: "reply" | "edit";
  message: Message;
}

interface Props {
  draftKey: string;
  label: string;
  /** Why the user cannot send. */
  blocked?: string;
  names?: () => string[];
  intent?: Intent;
  onIntentDone?: () => void;
  onEditLast?: () => void;
  onType?: (text: string) => void;
  onSend: (text: string) => void;
}

const hasTouchKeyboard = () => matchMedia("(pointer: coarse)").matches;

export function Composer({ draftKey, label, blocked, names, intent, onIntentDone, onEditLast, onType, onSend }: Props) {
  const { client, showDialog } = useShell();
  const ref = useRef<HTMLTextAreaElement>(null);
  const storeKey = DRAFT_PREFIX + draftKey;
  const [draft, setDraft] = useState(() => drafts.get(draftKey) ?? client.tabStore.get<string>(storeKey) ?? "");
  const [edit, setEdit] = useState<{ intent: Intent; text: string }>();
  /** The part of a name between an `@` and the caret. */
  const [partial, setPartial] = useState<string>();
  const text = intent?.kind !== "edit" ? draft : edit?.intent === intent ? edit.text : intent.message.text;

  useLayoutEffect(() => {
    if (intent || !hasTouchKeyboard()) ref.current?.focus();
  }, [intent]);

  const update = (value: string, caret = 0) => {
    setPartial(/(?:^|\s)@(\S*)$/.exec(value.slice(0, caret))?.[1]);
    onType?.(value);
    if (intent?.kind === "edit") return setEdit({ intent, text: value });
    setDraft(value);
    drafts.set(draftKey, value);
    client.tabStore.set(storeKey, value);
  };
  const insert = (addition: string, replacedLength = 0) => {
    const field = ref.current;
    if (!field) return;
    field.setRangeText(addition, field.selectionStart - replacedLength, field.selectionEnd, "end");
    update(field.value);
    field.focus();
  };
  const suggestions = partial === undefined ? [] : (names?.() ?? []).filter((name) => matches(name, partial));
  const choices = useChoices(suggestions.slice(0, MAX_SUGGESTIONS), String, (name) =>
    insert(`${name} `, partial?.length),
  );

  const submit = (event: Event) => {
    event.preventDefault();
    if (blocked || !text.trim()) return;
    if (text.length > MAX_MESSAGE_CHARACTERS) return client.report(t.tooLong(MAX_MESSAGE_CHARACTERS));
    if (SLASH_COMMAND.test(text)) return client.report(t.noSlashCommands);
    onSend(text.trimEnd());
    update("");
    onIntentDone?.();
    ref.current?.focus();
  };
  const handleKey = (event: KeyboardEvent) => {
    if (event.isComposing || event.altKey || choices.handleKey(event)) return;
    setPartial(undefined);
    if (event.key === "Enter" && !event.shiftKey && !hasTouchKeyboard()) submit(event);
    else if (event.key === "Escape" && !choices.list) onIntentDone?.();
    else if (event.key === "ArrowUp" && !text) {
      event.preventDefault();
      onEditLast?.();
    }
  };

  return (
    <form class="composer" onSubmit={submit}>
      {choices.list}
      {blocked && (
        <p class="intent" role="status">
          {blocked}
        </p>
      )}
      {intent && (
        <p class="intent">
          <b>{intent.kind === "edit" ? t.editing : t.replyingTo(intent.message.nick)}</b>
          <span class="grow">{intent.message.text}</span>
          <IconButton icon="close" label={t.cancel} onClick={() => onIntentDone?.()} />
        </p>
      )}
      <div class="field">
        <textarea
          ref={ref}
          rows={text.split("\n").length}
          dir="auto"
          value={text}
          aria-label={label}
          placeholder={label}
          {...choices.fieldAttributes}
          onInput={({ currentTarget }) => update(currentTarget.value, currentTarget.selectionStart)}
          onClick={() => setPartial(undefined)}
          onKeyDown={handleKey}
        />
        <IconButton
          icon="emoji"
          label={t.insertEmoji}
          onClick={() => showDialog(<EmojiPicker title={t.insertEmoji} onPick={insert} />)}
        />
        <button class="icon primary" aria-label={t.send} disabled={!!blocked || !text.trim()}>
          <Icon name="send" />
        </button>
      </div>
    </form>
  );
}
