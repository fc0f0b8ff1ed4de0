// Suggests people to mention, and remembers whom the user has chosen until the message is sent.
import { foldCase, foldSpelling, wordOffsets } from "../text/words";
import type { Entry, Mention } from "../xmpp/entry";
import type { Draft, Reference } from "../xmpp/outgoing";
import type { Person } from "../xmpp/people";
import { domain, localpart } from "../xmpp/stanza";
import { joinTags, labelOf, matchesPerson } from "./people";
import type { Room } from "./room";
import { DRAFT_PREFIX } from "./store";

const accountUri = (jid: string) => `xmpp:${encodeURIComponent(localpart(jid))}@${domain(jid)}`;

const nameOffsets = (text: string, name: string) =>
  wordOffsets(text, name).filter((at) => !/^[-._@][\p{L}\p{N}]/u.test(text.slice(at + name.length)));

export class Mentions {
  readonly #key: string;
  /** The URI for each `@name` that completion has inserted. */
  readonly #chosen: Map<string, string>;

  constructor(private readonly room: Room) {
    this.#key = `${DRAFT_PREFIX}mentions/${room.jid}`;
    this.#chosen = new Map(room.context.tabStore.get<[string, string][]>(this.#key));
  }

  /** A moderator of an anonymous room sees addresses, but must not publish one by mentioning its user. */
  #person({ jid, nick }: { jid?: string; nick: string }) {
    return this.room.context.directory.person(this.room.info?.showsAddresses ? jid : "", nick);
  }

  /** Asks the node for members, and for the other people who may read the room. */
  async search(typed: string) {
    const { context, info, isShared, members } = this.room;
    const isOpen = info?.showsAddresses && !info.membersOnly;
    const [found, listed] = await Promise.all([
      members.search(typed),
      isOpen && typed ? context.directory.search(typed) : [],
    ]);
    return [...found.map((member) => this.#person(member)), ...listed.filter(({ site }) => !site || isShared)];
  }

  /** The matches among the recent authors, the known occupants and the result of a search. */
  suggest(typed: string, found: Person[]) {
    const { context, history, nick, occupancy } = this.room;
    const authors = history.messages.filter(({ kind }) => kind === "text").reverse();
    const known = [...authors, ...occupancy.occupants.values()].map((other) => this.#person(other));
    const current = found.map(({ jid, name }) => this.#person({ jid, nick: name }));
    const people = new Map([...known, ...current].map((person) => [person.jid || person.name, person]));
    // After a whole name and a space, Enter must send the message.
    const isMatch = (person: Person) =>
      typed.endsWith(" ") ? foldSpelling(person.name).includes(foldSpelling(typed)) : matchesPerson(person, typed);
    const isOther = ({ jid, name }: Person) => (jid ? jid !== context.account.jid : name !== nick);
    const rank = ({ name }: Person) => Number(!foldSpelling(name).startsWith(foldSpelling(typed)));
    return [...people.values()]
      .filter((person) => isOther(person) && isMatch(person))
      .sort((a, b) => rank(a) - rank(b));
  }

  /** The user name or the site of a mentioned person whose name another person has too. */
  tagOfNamesake({ jid, name }: Mention) {
    if (!jid) return undefined;
    const { room } = this;
    const { account, directory } = room.context;
    const isOnOtherSite = (other: Person) =>
      other.jid && domain(other.jid) !== domain(jid) && foldCase(other.name) === foldCase(name.slice(1));
    const people = room.isShared ? [directory.person(account.jid, room.nick), ...room.knownPeople] : [];
    const site = people.some(isOnOtherSite) && directory.siteName(domain(jid));
    return joinTags(directory.person(jid).user, site) || undefined;
  }

  /** Whether `partial` can become `@all`, which needs the same right as an urgent message. */
  offersAll(partial = "") {
    const { info, partner, maySendUrgent } = this.room;
    return !!info && !partner && maySendUrgent && /^[@＠](?:al{0,2})?$/i.test(partial);
  }

  /** Returns the text to insert, which distinguishes `person` from the other `suggested` people. */
  choose(person: Person, suggested: Person[]) {
    const uri = person.jid ? accountUri(person.jid) : `xmpp:${this.room.jid}/${encodeURIComponent(person.name)}`;
    const isDistinct = (label: (other: Person) => string) =>
      (this.#chosen.get(`@${label(person)}`) ?? uri) === uri &&
      suggested.every((other) => other === person || label(other).toLowerCase() !== label(person).toLowerCase());
    const label = [({ name }: Person) => name, labelOf].find(isDistinct);
    const text = `@${label?.(person) ?? (person.jid || person.name)}`;
    this.#chosen.set(text, uri);
    this.room.context.tabStore.set(this.#key, [...this.#chosen]);
    return text;
  }

  /** The longest chosen name with which `text` begins. It stands for either an account or a nickname. */
  leading(text: string) {
    const choice = [...this.#chosen]
      .sort(([a], [b]) => b.length - a.length)
      .find(([label]) => nameOffsets(text, label).includes(0));
    if (!choice) return undefined;
    const [label, uri] = choice;
    const [address = "", nick] = uri.slice("xmpp:".length).split("/");
    const person = nick ? { nick: decodeURIComponent(nick) } : { jid: decodeURIComponent(address) };
    return { ...person, name: label.slice(1), rest: text.slice(label.length).trim() };
  }

  /** Drops the choices of a finished command. The message box may already hold the next draft. */
  forget(text: string) {
    for (const label of this.#chosen.keys()) {
      if (nameOffsets(text, label).length > 0) this.#chosen.delete(label);
    }
    this.room.context.tabStore.set(this.#key, [...this.#chosen]);
  }

  /**
   * Adds the references for the chosen names that remain in the text. The room resolves any other name. `target` is the
   * message that the draft edits or replies to, which may no longer be loaded.
   */
  attach(draft: Draft, target?: Entry): Draft {
    const { context, history, info } = this.room;
    const { text, replaces, reply } = draft;
    const messages = info?.showsAddresses ? [target ?? [], history.messages].flat() : [];
    const original = messages.findLast(
      (other) => this.room.isOwn(other) && (other.target ?? other.senderId) === replaces,
    );
    const kept = original?.mentioned?.filter(({ jid, name }) => jid && name) ?? [];
    const names = new Map([...kept.map(({ jid, name }) => [name, accountUri(jid)] as const), ...this.#chosen]);
    const references: Reference[] = [];
    for (const [name, uri] of [...names].sort(([a], [b]) => b.length - a.length)) {
      for (const at of nameOffsets(text, name)) {
        if (!references.some(({ start }) => start === at + 1))
          references.push({ uri, start: at + 1, end: at + name.length });
      }
    }
    // The message box can still hold another draft during an edit.
    if (!replaces) {
      this.#chosen.clear();
      context.tabStore.delete(this.#key);
    }
    const author = messages.find(({ id }) => id === reply?.id)?.jid;
    return { ...draft, references, reply: reply && { ...reply, uri: author && accountUri(author) } };
  }
}
