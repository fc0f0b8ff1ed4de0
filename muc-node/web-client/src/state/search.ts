// A search of several rooms. Each room answers for itself, and a k-way merge orders the results, newest first.
import { type Criteria, searchArchive } from "../xmpp/archive";
import { type Entry, isEvent, parseEntry } from "../xmpp/entry";
import { failedWith, Failure } from "../xmpp/link";
import { amend, amendAmong, isTargetOf, type Message } from "../xmpp/message";
import { attr, bare, type Element } from "../xmpp/stanza";
import type { Client } from "./client";
import type { Context } from "./context";
import { findPeople, isAddress, isCalled } from "./people";

const PAGE_RESULTS = 20;
/** Each account that a typed name can mean costs a query in each room. */
const MAX_ACCOUNTS = 5;
/** This bounds the number of DOM nodes. */
export const MAX_RESULTS = 300;

interface Source {
  room: string;
  criteria: Criteria;
  /** The fetched results that are not shown yet, oldest first. */
  waiting: Message[];
  cursor: string;
  complete: boolean;
}

const newestTime = ({ waiting }: Source) => waiting.at(-1)?.at ?? -Infinity;

/** A search without a word also matches notices and removed messages. */
const isMessage = (entry: Entry) => !isEvent(entry) && !entry.removal && !!(entry.text || entry.files?.length);

export class Search {
  readonly results: { room: string; entry: Message }[] = [];
  /** The rooms whose results are missing or incomplete. */
  readonly failures = new Map<string, Failure>();
  loading = false;
  #sources: Source[];
  readonly #stopListening: () => void;

  /** Finds the messages that match any of the `alternatives`. */
  constructor(
    private readonly context: Pick<Context, "link" | "changed">,
    rooms: string[],
    ...alternatives: Criteria[]
  ) {
    this.#sources = rooms.flatMap((room) =>
      alternatives.map((criteria) => ({ room, criteria, waiting: [], cursor: "", complete: false })),
    );
    this.#stopListening = context.link.listen((stanza) => this.#receive(stanza));
  }

  /** The results stay on the screen beside the room, so they follow edits and deletions. */
  #receive(stanza: Element) {
    if (attr(stanza, "type") !== "groupchat") return;
    const room = bare(attr(stanza, "from"));
    const entry = parseEntry(stanza, Date.now());
    for (const source of this.#sources) if (source.room === room) source.waiting = amendAmong(source.waiting, entry);
    const result = this.results.find((other) => other.room === room && isTargetOf(entry, other.entry));
    if (!result) return;
    result.entry = amend(result.entry, entry);
    this.context.changed();
  }

  has(id: string) {
    return this.results.some(({ entry }) => entry.id === id);
  }

  get hasMore() {
    return this.#sources.some(({ complete, waiting }) => !complete || waiting.length > 0);
  }

  async loadMore(count = 0) {
    if (this.loading) return;
    this.loading = true;
    const wanted = Math.min(MAX_RESULTS, this.results.length + Math.max(count, PAGE_RESULTS));
    while (this.results.length < wanted && this.hasMore) {
      // The next result is known only when every room has named its newest one.
      const drained = this.#sources.filter(({ complete, waiting }) => !complete && waiting.length === 0);
      if (drained.length > 0) {
        this.context.changed();
        await Promise.all(drained.map((source) => this.#fetch(source, Math.ceil(PAGE_RESULTS / drained.length) + 1)));
      } else {
        const { room, waiting } = this.#sources.reduce((a, b) => (newestTime(b) > newestTime(a) ? b : a));
        const entry = waiting.pop();
        if (entry && !this.has(entry.id)) this.results.push({ room, entry });
      }
    }
    this.loading = false;
    this.context.changed();
  }

  cancel() {
    this.#sources = [];
    this.#stopListening();
  }

  async #fetch(source: Source, max: number) {
    try {
      const page = await searchArchive(this.context.link, source.room, source.criteria, source.cursor, max);
      source.waiting = page.entries.filter(isMessage);
      source.cursor = page.first;
      source.complete = page.complete || !page.first;
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      source.complete = true;
      // A room that hides addresses refuses to search for an account, but still searches for the name.
      const hasName = source.criteria.account && source.criteria.author;
      if (!(hasName && failedWith(error, "forbidden"))) this.failures.set(source.room, error);
    }
  }
}

/** The fields of the search form. */
interface Query {
  text?: string;
  within?: string;
  author?: string;
  from?: string;
  until?: string;
}

/** Reads a date field in the user's time zone. */
const timeOn = (day: string | undefined, time: string) => (day ? Date.parse(`${day}T${time}`) || undefined : undefined);

async function accountsCalled(client: Client, name: string) {
  const self = client.directory.person(client.account.jid, client.account.nick);
  const people = [self, ...(await findPeople(client, name))];
  return people.filter((person) => isCalled(person, name)).map(({ jid }) => jid);
}

/** An address selects one account. A name selects that nickname, and the accounts of the people who are called so. */
export async function startSearch(client: Client, { text = "", within, author = "", from, until }: Query) {
  const searchable = client.sortedRooms.filter((room) => room.state !== "refused" && room.occupancy.archived);
  const rooms = within ? [within] : searchable.map(({ jid }) => jid);
  const criteria = { text: text.trim(), start: timeOn(from, "00:00:00"), end: timeOn(until, "23:59:59.999") };
  const isNickname = searchable.some((room) => room.knownPeople.some(({ jid, name }) => !jid && name === author));
  if (isAddress(author) && !isNickname) return new Search(client, rooms, { ...criteria, account: author });
  const accounts = author ? (await accountsCalled(client, author)).slice(0, MAX_ACCOUNTS) : [];
  return new Search(
    client,
    rooms,
    { ...criteria, author },
    ...accounts.map((account) => ({ ...criteria, author, account })),
  );
}
