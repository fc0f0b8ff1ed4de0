// The button that acknowledges an urgent message, and the people who have or have not done so.
import { ACKNOWLEDGEMENT, acknowledgementsOf, awaitedMentions, isAcknowledgement } from "../state/acknowledgements";
import { labelOf } from "../state/people";
import type { Room } from "../state/room";
import type { Message } from "../state/transcript";
import { t } from "../text/catalogue";
import { compareNames, formatNames, formatTimeOn, summaryOf } from "../text/format";
import type { Person } from "../xmpp/people";
import { Shortened } from "./controls";
import { Dialog } from "./dialogs/dialog";
import { useShell } from "./hooks";
import { Icon } from "./icon";
import { PersonName } from "./person-name";

const MAX_NAMES_PER_GROUP = 10;

interface Props {
  room: Room;
  message: Message;
  tabIndex?: number;
}

type Row = Person & { time?: string };

function AcknowledgeButton({ room, message, tabIndex }: Props) {
  const own = room.ownReactions(message.id);
  const others = own.filter((emoji) => !isAcknowledgement(emoji));
  const isDone = others.length < own.length;
  const emojis = isDone ? others : [...others, ACKNOWLEDGEMENT];
  return (
    <button
      class={isDone ? "withdraw" : "acknowledge primary danger"}
      tabIndex={tabIndex}
      onClick={() => room.send({ text: "", reaction: { id: message.id, emojis } })}
    >
      {isDone ? t.withdraw : t.acknowledge}
    </button>
  );
}

const hasEnded = (room: Room, { scope }: Message) => !!scope && room.alerts.card(scope).hasEnded;

function peopleOf(room: Room, message: Message) {
  const acknowledged = acknowledgementsOf(message).map((reaction) => ({
    ...room.authorOf(reaction),
    time: formatTimeOn(reaction.writtenAt ?? reaction.at, message.at),
  }));
  const mentions =
    hasEnded(room, message) || message.lacksReactions
      ? []
      : awaitedMentions(message, !!room.info?.showsAddresses, (a, b) => room.isSamePerson(a, b));
  // The button already shows that the user's own acknowledgement is outstanding.
  const others = mentions.filter(
    ({ jid, id }) => !room.isSamePerson(jid, room.context.account.jid) && id !== room.ownId,
  );
  const awaited = others.map(({ jid, id, name, label }) => {
    const nick = label || name.slice(1) || room.history.messages.findLast(({ author }) => id && author === id)?.nick;
    return room.authorOf({ jid, nick: nick || jid || t.mentionedPerson });
  });
  return { acknowledged, awaited };
}

function Group({ title, state, people }: { title: string; state: string; people: Row[] }) {
  if (people.length === 0) return null;
  return (
    <section class="delivery-group" data-state={state}>
      <h3>
        <bdi class="site">{title}</bdi> <span class="badge">{people.length}</span>
      </h3>
      <Shortened items={people} limit={MAX_NAMES_PER_GROUP}>
        {(person) => (
          <p>
            <PersonName person={person} />
            <small>{person.time}</small>
          </p>
        )}
      </Shortened>
    </section>
  );
}

function AcknowledgementDialog({ room, message }: Props) {
  // The dialog must follow the client's changes.
  useShell();
  const current = room.messageOf(message.id) ?? message;
  const { acknowledged, awaited } = peopleOf(room, current);
  const sites = [...new Set(acknowledged.map(({ site }) => site))].sort(compareNames);
  const ownSite = room.isShared && room.info?.showsAddresses ? t.thisSite : "";
  return (
    <Dialog title={t.acknowledgements}>
      <div class="stack">
        <blockquote class="grow">{summaryOf(current)}</blockquote>
        <Group title={t.notAcknowledged} state="waiting" people={awaited} />
        {sites.map((site) => (
          <Group
            key={site}
            title={[t.acknowledged, site || ownSite].filter(Boolean).join(" · ")}
            state="stored"
            people={acknowledged.filter((person) => person.site === site).map((person) => ({ ...person, site: "" }))}
          />
        ))}
      </div>
    </Dialog>
  );
}

const listOf = (people: Person[]) => formatNames(people.map(labelOf));

export function Acknowledgements({ room, message, tabIndex }: Props) {
  const { showDialog } = useShell();
  const { acknowledged, awaited } = peopleOf(room, message);
  const isOpen = !hasEnded(room, message);
  const line = (mark: "check" | "clock", text: string) => (
    <button
      class="answers"
      data-mark={mark}
      tabIndex={tabIndex}
      aria-haspopup="dialog"
      onClick={() => showDialog(<AcknowledgementDialog room={room} message={message} />)}
    >
      <Icon name={mark} />
      {text}
    </button>
  );
  return (
    <>
      {acknowledged.length > 0 && line("check", t.acknowledgedBy(listOf(acknowledged)))}
      {awaited.length > 0 && line("clock", t.notAcknowledgedBy(listOf(awaited)))}
      {acknowledged.length + awaited.length === 0 && isOpen && room.isOwn(message) && (
        <p class="answers">
          <Icon name="clock" />
          {t.notAcknowledged}
        </p>
      )}
      {isOpen && !room.isOwn(message) && <AcknowledgeButton room={room} message={message} tabIndex={tabIndex} />}
    </>
  );
}
