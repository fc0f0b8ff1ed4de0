// The message box, with completion of names, commands and emoji.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Target } from "../state/drafts";
import { labelOf } from "../state/people";
import type { Room } from "../state/room";
import type { Message } from "../state/transcript";
import { t } from "../text/catalogue";
import { parseCommand } from "../text/commands";
import { formatNames, summaryOf } from "../text/format";
import { Attach, ChosenFile } from "./attach";
import { EveryoneLabel, PersonLabel, useChoices } from "./choices";
import { complete, finishedShortCode, MAX_SUGGESTIONS, partialOf, usePeople } from "./completion";
import { Problem } from "./controls";
import { EmojiButton } from "./dialogs/emoji-picker";
import { useFittedHeight } from "./fitted-height";
import { FormatBar, handleFormatKey } from "./formatting";
import { useShell } from "./hooks";
import { Icon, IconButton } from "./icon";
import { runCommand } from "./slash-commands";
import { useShortCodes } from "./styled";
import { UrgentLabel } from "./urgent";

/** Even after XML escaping, this fits into the node's default limit for a stanza. */
const MAX_MESSAGE_CHARACTERS = 50_000;

export interface Intent {
  kind: "reply" | "edit";
  message: Message;
}

interface Props {
  draftKey: string;
  label: string;
  /** Why the user cannot send. */
  blocked?: string;
  /** The room whose people and commands are available. */
  room?: Room;
  target?: Target;
  /** The target's message, if it is available. */
  message?: Message;
  /** Why it is not. */
  absence?: string;
  onTargetDone?: () => void;
  onEditLast?: () => void;
  onType?: (text: string) => void;
  onSend: (text: string, urgent: boolean) => void;
}

const hasTouchKeyboard = () => matchMedia("(pointer: coarse)").matches;

export function Composer(props: Props) {
  const { draftKey, label, blocked, room, target, message, absence, onTargetDone, onEditLast, onType, onSend } = props;
  const { client, showDialog } = useShell();
  const ref = useRef<HTMLTextAreaElement>(null);
  const draft = client.drafts.get(draftKey);
  const [, setRevision] = useState(0);
  const save = (change: typeof draft) => {
    client.drafts.update(draftKey, change);
    setRevision((revision) => revision + 1);
  };
  /** The `@name`, `/command` or `:emoji` that ends at the caret. */
  const [partial, setPartial] = useState<string>();
  const [problem, setProblem] = useState<unknown>();
  const [showsFormats, setShowsFormats] = useState(false);
  const isEditing = target?.kind === "edit";
  // A correction must travel as fast as its original.
  const urgent = !!(isEditing ? message?.urgent : draft.urgent) && !!room?.maySendUrgent;
  const text = (isEditing ? (draft.edits?.[target.id] ?? (message && room?.textOf(message))) : draft.text) ?? "";

  const restored = useRef(target);
  useLayoutEffect(() => {
    // On a phone, opening a room must not bring up the keyboard.
    if (!hasTouchKeyboard() || (target && target !== restored.current)) ref.current?.focus();
  }, [target]);
  useFittedHeight(ref, text);

  const update = (value: string, caret = 0) => {
    setPartial(partialOf(value.slice(0, caret)));
    setProblem(undefined);
    onType?.(value.startsWith("/") ? "" : value);
    save(isEditing ? { edits: { ...draft.edits, [target.id]: value } } : { text: value });
  };
  const endTarget = () => {
    onTargetDone?.();
    ref.current?.focus();
  };
  const insert = (addition: string, replacedLength = 0) => {
    const field = ref.current;
    if (!field) return;
    field.setRangeText(addition, field.selectionStart - replacedLength, field.selectionEnd, "end");
    update(field.value);
    field.focus();
  };
  const shortCodes = useShortCodes(/(?:^|\s):[\w+-]{2}/.test(text));
  const handleInput = ({ value, selectionStart }: HTMLTextAreaElement) => {
    const name = finishedShortCode(value.slice(0, selectionStart)) ?? "";
    const emoji = shortCodes?.get(name);
    if (emoji) insert(emoji, `:${name}:`.length);
    else update(value, selectionStart);
  };
  const people = usePeople(partial, room);
  const names = people.slice(0, MAX_SUGGESTIONS).map((person) => ({
    key: person.jid || person.name,
    label: <PersonLabel person={person} />,
    pick: () => room && insert(`${room.mentions.choose(person, people)} `, partial?.length),
  }));
  const others = complete(partial, room, shortCodes).map((suggestion) => ({
    key: suggestion.label,
    label: suggestion.label,
    pick: () => insert(`${suggestion.text} `, partial?.length),
  }));
  if (room?.mentions.offersAll(partial)) {
    const all = { key: "@all", label: <EveryoneLabel />, pick: () => insert("@all ", partial?.length) };
    // It comes last until it is spelled out, so that completing a name does not notify a whole room.
    if (partial?.length === all.key.length) names.unshift(all);
    else names.push(all);
  }
  const choices = useChoices([...names, ...others], ["Enter", "Tab"]);

  const { upload } = client.account;
  const uploads = upload && !isEditing ? room?.uploads : undefined;
  const hasFiles = !!(isEditing ? message?.files : uploads?.chosen)?.length;
  const choose = (files: File[]) => {
    setProblem(uploads?.choose(files));
    if (!hasTouchKeyboard()) ref.current?.focus();
  };
  const remove = (file: File) => {
    uploads?.remove(file);
    if (!hasTouchKeyboard()) ref.current?.focus();
  };

  const command = isEditing ? undefined : parseCommand(text);
  const canSubmit = !!command || (!blocked && !(isEditing && !message) && (hasFiles || !!text.trim()));
  const execute = ({ name, rest }: { name: string; rest: string }) => {
    if (!room) return setProblem(t.unknownCommand(name));
    update("");
    runCommand(name, { client, showDialog, room, rest }).catch((error: unknown) => {
      if (!client.drafts.get(draftKey).text) update(text);
      setProblem(error);
    });
  };
  const submit = (event: Event) => {
    event.preventDefault();
    if (!canSubmit) return;
    if (text.length > MAX_MESSAGE_CHARACTERS) return setProblem(t.tooLong(MAX_MESSAGE_CHARACTERS));
    if (command) return execute(command);
    onSend(text.trimEnd(), urgent);
    if (!isEditing) save({ urgent: false, lostFiles: [] });
    update("");
    endTarget();
  };
  const toggleUrgent = () => {
    save({ urgent: !urgent });
    ref.current?.focus();
  };
  const dismissLostFiles = () => {
    save({ lostFiles: [] });
    ref.current?.focus();
  };
  const handleKey = (event: KeyboardEvent) => {
    if (event.altKey || choices.handleKey(event)) return;
    setPartial(undefined);
    if (handleFormatKey(event)) return;
    if (event.key === "Enter" && !event.shiftKey && !hasTouchKeyboard()) submit(event);
    else if (event.key === "Escape" && !choices.list) endTarget();
    else if (event.key === "ArrowUp" && !text && !hasFiles && !target) {
      event.preventDefault();
      onEditLast?.();
    }
  };

  return (
    <form class={urgent ? "composer urgent" : "composer"} onSubmit={submit}>
      {choices.list}
      <Problem error={problem} />
      {blocked && (
        <p class="intent" role="status">
          {blocked}
        </p>
      )}
      {!!draft.lostFiles?.length && (
        <p class="intent lost" role="alert">
          <span>{t.filesLost(formatNames(draft.lostFiles))}</span>
          <IconButton icon="close" label={t.close} onClick={dismissLostFiles} />
        </p>
      )}
      {target && (
        <p class="intent">
          <b>{isEditing ? t.editing : room && t.replyingTo(labelOf(room.authorOf(message ?? target)))}</b>
          <span class="grow">{message ? summaryOf(message) : absence}</span>
          <IconButton icon="close" label={t.cancel} onClick={endTarget} />
        </p>
      )}
      {urgent && (
        <p class="intent" role="status">
          <UrgentLabel />
          {t.urgentHint}
        </p>
      )}
      {uploads && (
        <div class="chosen" aria-live="polite">
          {uploads.chosen.map((file) => (
            <ChosenFile key={file} file={file} onRemove={() => remove(file)} />
          ))}
        </div>
      )}
      {showsFormats && <FormatBar field={ref} />}
      <div class="field">
        <textarea
          ref={ref}
          rows={text.split("\n").length}
          dir="auto"
          value={text}
          aria-label={label}
          placeholder={hasFiles ? t.addCaption : label}
          {...choices.fieldAttributes}
          onInput={({ currentTarget }) => handleInput(currentTarget)}
          onClick={() => setPartial(undefined)}
          onKeyDown={handleKey}
        />
        {/* A tap must not take the focus, which would close a phone's keyboard and move the buttons. */}
        <div class="tools" onMouseDown={(event) => event.preventDefault()}>
          {upload && uploads && !blocked && <Attach maxBytes={upload.maxBytes} onChoose={choose} />}
          <IconButton
            icon="format"
            label={t.formatting}
            pressed={showsFormats}
            onClick={() => setShowsFormats(!showsFormats)}
          />
          {room?.maySendUrgent && !isEditing && (
            <IconButton icon="urgent" label={t.markUrgent} pressed={urgent} onClick={toggleUrgent} />
          )}
          <EmojiButton label={t.insertEmoji} onPick={insert} />
          <button class="icon primary" aria-label={t.send} disabled={!canSubmit}>
            <Icon name="send" />
          </button>
        </div>
      </div>
    </form>
  );
}
