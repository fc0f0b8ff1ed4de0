// The private messages with one occupant.
import { useLayoutEffect, useRef } from "preact/hooks";
import { hasAttention } from "../browser/attention";
import { navigate } from "../browser/route";
import { labelOf } from "../state/people";
import { type PrivateChat, recipientOf } from "../state/private-chats";
import type { Room } from "../state/room";
import { buildTranscript } from "../state/transcript";
import { t } from "../text/catalogue";
import { formatMoment, formatTime } from "../text/format";
import { localpart } from "../xmpp/stanza";
import { Avatar } from "./avatar";
import { Composer } from "./composer";
import { useFollowedPeople } from "./follow-people";
import { Header } from "./header";
import { useShell } from "./hooks";
import { IconButton } from "./icon";
import { MessageText } from "./message-text";

export function PrivateView({ chat, room }: { chat: PrivateChat; room?: Room }) {
  const { privateChats } = useShell().client;
  useFollowedPeople(room, chat.person);
  const ref = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => ref.current?.scrollTo(0, ref.current.scrollHeight), [chat.entries]);
  useLayoutEffect(() => {
    if (hasAttention()) privateChats.markRead(chat);
  });
  const close = () => {
    privateChats.close(chat);
    navigate({ room: chat.room });
  };
  return (
    <section class="view private">
      <Header title={labelOf(privateChats.partnerOf(chat))} subtitle={t.privateVia(room?.name ?? localpart(chat.room))}>
        <IconButton icon="trash" label={t.closeChat} onClick={close} />
      </Header>
      <p class="facts">{t.privateHistory}</p>
      <div class="transcript" ref={ref} role="log" aria-label={t.messages} tabIndex={0}>
        {buildTranscript(chat.entries).map((message) => (
          <article key={message.id} class="message">
            <Avatar name={message.nick} />
            <header>
              <bdi class="author">{message.nick}</bdi>
              <span class="time" title={formatMoment(message.at)}>
                {formatTime(message.at)}
              </span>
            </header>
            <MessageText message={message} />
            {chat.failed.includes(message.id) && <p class="problem">{t.undelivered}</p>}
          </article>
        ))}
      </div>
      <Composer
        draftKey={`${chat.room}/${chat.person}`}
        label={t.writeTo(chat.nick)}
        blocked={recipientOf(room, chat) ? undefined : t.absent(chat.nick)}
        onSend={(text) => room && privateChats.send(room, chat, text)}
      />
    </section>
  );
}
