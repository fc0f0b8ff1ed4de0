// The messages in a room's outbox, and the files that are being uploaded.
import type { ComponentChildren } from "preact";
import type { Pending } from "../state/outbox";
import type { Room } from "../state/room";
import type { Message } from "../state/transcript";
import type { Upload } from "../state/uploads";
import { t } from "../text/catalogue";
import { describe, formatSize, summaryOf } from "../text/format";
import { displayName } from "../xmpp/files";
import type { Draft } from "../xmpp/outgoing";
import { useThumbnail } from "./attach";
import { Avatar } from "./avatar";
import { FileRow } from "./file";
import { StyledText } from "./styled";
import { UrgentLabel } from "./urgent";

interface Props {
  room: Room;
  draft: Draft;
  problem: unknown;
  onRetry: () => void;
  discard?: { label: string; run: () => void };
  children: ComponentChildren;
}

/** Keeps the focus in the transcript when the button that has it disappears. */
const keepingFocus = (action: () => void) => (event: Event) => {
  (event.currentTarget as HTMLElement).closest<HTMLElement>(".transcript, .inbox")?.focus();
  action();
};

const progressOf = ({ state }: Room) => (state === "ready" ? t.sending : state === "refused" ? t.notSent : t.queued);

/** An edit appears in its message. One that the room has refused gets a row, which has the reason. */
const isInPlace = (room: Room, { draft, held }: Pending) => !held && !!draft.edits && room.history.has(draft.edits);

export function PendingEdit({ room, message, tabIndex }: { room: Room; message: Message; tabIndex: number }) {
  const item = room.outbox.editOf(message);
  if (!item) return null;
  return (
    <small class="pending">
      {item.held ? t.notSent : progressOf(room)}
      {room.state !== "ready" && (
        <button tabIndex={tabIndex} onClick={() => room.outbox.remove(item.id)}>
          {t.discard}
        </button>
      )}
    </small>
  );
}

function PendingMessage({ room, draft, problem, onRetry, discard, children }: Props) {
  const { nick, partner, info, context } = room;
  const { jid, name } = room.authorOf({ nick, jid: partner || info?.showsAddresses ? context.account.jid : "" });
  return (
    <div class="message pending">
      <Avatar name={name} seed={jid} />
      <header>
        <bdi class="author">{name}</bdi>
        {draft.urgent && <UrgentLabel />}
        {problem ? <button onClick={keepingFocus(onRetry)}>{t.sendAgain}</button> : <small>{progressOf(room)}</small>}
        {discard && <button onClick={keepingFocus(discard.run)}>{discard.label}</button>}
      </header>
      {draft.edits && <small>{t.editing}</small>}
      {draft.text && <StyledText text={draft.text} />}
      {children}
      {!!problem && (
        <p class="problem">
          {t.notSent} {describe(problem)}
        </p>
      )}
    </div>
  );
}

/** Describes a reaction, a deletion or a mark, and quotes its message or names its alerts. */
function Amendment({ room, draft: { reaction, retracts, mark } }: { room: Room; draft: Draft }) {
  if (!reaction && !retracts && !mark) return null;
  const action = mark ? t.pendingMarks.get(mark.kind) : t.pendingDeletion;
  const target = room.history.messages.find(({ id }) => id === (reaction?.id ?? retracts));
  return (
    <p class="quote">
      <b>{reaction ? t.pendingReaction(reaction.emojis.join(" ")) : action}</b>
      <span class="grow">{mark?.label || (target && summaryOf(target)) || t.earlierMessage}</span>
    </p>
  );
}

function PendingUpload({ room, item }: { room: Room; item: Upload }) {
  const { file, draft, error, controller, sentBytes } = item;
  const size = formatSize(file.size);
  return (
    <PendingMessage
      room={room}
      draft={draft}
      problem={error}
      onRetry={() => room.uploads.retry(item)}
      discard={{ label: error ? t.discard : t.cancel, run: () => room.uploads.cancel(item) }}
    >
      <div class="file">
        <FileRow
          name={displayName(file.name)}
          thumbnail={useThumbnail(file)}
          detail={controller ? t.uploading(formatSize(sentBytes), size) : size}
          progress={controller && sentBytes / file.size}
        />
      </div>
    </PendingMessage>
  );
}

export function UnsentItem({ room, item }: { room: Room; item: Pending }) {
  const { outbox, state } = room;
  return (
    <PendingMessage
      room={room}
      draft={item.draft}
      problem={item.held}
      onRetry={() => outbox.retry(item)}
      discard={item.held || state !== "ready" ? { label: t.discard, run: () => outbox.remove(item.id) } : undefined}
    >
      <Amendment room={room} draft={item.draft} />
      {item.draft.files?.map(({ name, url }) => (
        <div key={url} class="file">
          <FileRow name={name} />
        </div>
      ))}
    </PendingMessage>
  );
}

export function Unsent({ room }: { room: Room }) {
  return (
    <>
      {room.outbox.noticeable
        .filter((item) => !isInPlace(room, item))
        .map((item) => (
          <UnsentItem key={item.id} room={room} item={item} />
        ))}
      {room.uploads.items.map((item) => (
        <PendingUpload key={item} room={room} item={item} />
      ))}
    </>
  );
}
