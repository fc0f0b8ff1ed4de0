// A room's message box. It turns the text into a message, a reply or an edit.
import { useCallback, useState } from "preact/hooks";
import type { Target } from "../state/drafts";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { Composer, type Intent } from "./composer";
import { useLoaded, useShell } from "./hooks";
import { jumpToLatest } from "./scrolling";

/** The message that the user is replying to or editing. It is part of the room's draft. */
export function useTarget({ jid, context: { drafts } }: Room) {
  const [target, setTarget] = useState(() => drafts.get(jid).targets?.at(-1));
  const onIntent = useCallback(
    (intent?: Intent) => {
      const next = intent && { kind: intent.kind, id: intent.message.id, nick: intent.message.nick };
      setTarget(drafts.setTarget(jid, next));
    },
    [drafts, jid],
  );
  return { target, onIntent };
}

/** Returns the message even if it is not loaded. `isGone` means that the room no longer has it. */
function useMessage(room: Room, id?: string) {
  const loaded = id ? room.messageOf(id) : undefined;
  const wanted = !loaded && room.state === "ready" ? id : undefined;
  const { value } = useLoaded(
    useCallback(
      async () => ({ id: wanted, message: wanted ? await room.history.fetch(wanted) : undefined }),
      [room, wanted],
    ),
  );
  const fetched = id && value?.id === id ? value : undefined;
  const message = loaded ?? fetched?.message;
  return { message, isGone: message ? !!message.removal : !!fetched };
}

interface Props {
  room: Room;
  target?: Target;
  onIntent: (intent?: Intent) => void;
}

export function RoomComposer({ room, target, onIntent }: Props) {
  const { blocklist } = useShell().client;
  const { occupancy, partner, typing } = room;
  const { message, isGone } = useMessage(room, target?.id);
  const send = (text: string, urgent: boolean) => {
    room.context.report(undefined, room.jid);
    if (target?.kind === "edit") return message && room.edit(message, text, urgent);
    const draft = room.mentions.attach(
      { text, urgent, reply: target && { id: target.id, nick: target.nick } },
      message,
    );
    if (room.uploads.chosen.length > 0) room.uploads.send(draft);
    else room.send(draft);
    jumpToLatest(room);
  };
  const editLast = () => {
    // Elsewhere in the history, the last loaded message is not the user's last one.
    const last = room.history.atEnd || room.state !== "ready" ? room.lastOwnMessage : undefined;
    if (last) onIntent({ kind: "edit", message: last });
  };
  const readOnly = occupancy.self?.role === "visitor" ? t.readOnly : undefined;
  return (
    <Composer
      draftKey={room.jid}
      label={t.writeTo(room.label)}
      blocked={partner && blocklist.all.includes(partner.jid) ? t.youBlock(room.label) : readOnly}
      room={room}
      target={target}
      message={isGone ? undefined : message}
      absence={isGone ? t.messageGone : t.earlierMessage}
      onTargetDone={() => onIntent()}
      onEditLast={editLast}
      onType={(text) => (text && room.state === "ready" ? typing.start() : typing.stop())}
      onSend={send}
    />
  );
}
