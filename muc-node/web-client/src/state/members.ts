// The people of a room. The room sends no presences of others, so the client requests the people that it shows.
import { matches } from "../text/format";
import { ignoreFailure } from "../xmpp/link";
import { fetchMembers, MAX_PAGE_PEOPLE, type Member, type MemberQuery } from "../xmpp/members";
import type { Context } from "./context";
import type { Occupancy } from "./occupancy";

/** The interval grows with the room, so that all its clients together send at most 100 requests a second. */
const REFRESH_MS_PER_PERSON = 10;
const MIN_REFRESH_MS = 300;
const RETRY_MS = 5000;
const MAX_SEARCH_RESULTS = 20;
/** The node accepts 256 bytes. */
const MAX_SEARCH_CHARS = 64;

export class Members {
  /** Zero until the first response. */
  present = 0;
  absent = 0;
  /** The number of people on other sites whom this site does not list. */
  unlisted = 0;
  /** The domain of the site that can list them. */
  upstream = "";
  /** How many of the absent people may be among the unlisted ones. */
  overlap = 0;
  /** Increases when the list should be read again. */
  version = 0;
  /** The nicknames and ids that `follow` has requested in this version. */
  #followed?: Set<string>;
  #refreshedAt = 0;
  #timer?: ReturnType<typeof setTimeout>;

  constructor(
    private readonly context: Context,
    private readonly room: string,
    private readonly occupancy: Occupancy,
  ) {}

  get total() {
    return this.present + this.absent + this.unlisted - this.overlap;
  }

  /** Starts a new version as soon as the interval allows. */
  outdate(minDelay = 0) {
    const due = this.#refreshedAt + MIN_REFRESH_MS + this.present * REFRESH_MS_PER_PERSON;
    this.#timer ??= setTimeout(() => this.reset(), Math.max(minDelay, due - Date.now()));
  }

  reset() {
    clearTimeout(this.#timer);
    this.#timer = this.#followed = undefined;
    this.version++;
    this.context.changed();
  }

  /** Loads the counts, and puts these people among the occupants if they are present. Requests each once per version. */
  async follow(wantedNicks: string[], wantedIds: string[] = []) {
    const isFirst = !this.#followed;
    const followed = (this.#followed ??= new Set());
    const nicks = wantedNicks.filter((nick) => !followed.has(nick));
    const ids = wantedIds.filter((id) => !followed.has(id));
    const keys = [...nicks, ...ids];
    if (isFirst) this.#refreshedAt = Date.now();
    else if (keys.length === 0) return;
    for (const key of keys) followed.add(key);
    const page = await this.#fetch({ nicks, ids, watch: isFirst, max: keys.length && MAX_PAGE_PEOPLE }).catch(
      ignoreFailure,
    );
    if (!page) return this.outdate(RETRY_MS);
    const { occupants, self } = this.occupancy;
    if (isFirst) occupants.clear();
    for (const person of page.people) occupants.set(person.nick, person);
    if (self) occupants.set(self.nick, self);
    this.context.changed();
  }

  /** An action on a nickname must use this result, because the nickname may have passed to another person. */
  async lookUp(query: Pick<MemberQuery, "nicks" | "ids">) {
    return (await this.#fetch(query)).people;
  }

  async findById(id: string) {
    return (await this.lookUp({ ids: [id] })).find((person) => person.id === id);
  }

  /** Reads the first `length` people who match. */
  async list(search: string, length: number) {
    const people: Member[] = [];
    const text = [...search].slice(0, MAX_SEARCH_CHARS).join("");
    for (;;) {
      const page = await this.#fetch({ search: text || undefined, offset: people.length, max: length - people.length });
      people.push(...page.people);
      if (!page.more || page.people.length === 0 || people.length >= length) return { people, more: page.more };
    }
  }

  /** Falls back to the known occupants while the room does not respond. */
  async search(text: string) {
    return (await this.list(text, MAX_SEARCH_RESULTS).catch(ignoreFailure))?.people ?? this.#known(text);
  }

  #known(search: string): Member[] {
    return [...this.occupancy.occupants.values()].filter(({ nick }) => matches(nick, search));
  }

  async #fetch(query: MemberQuery) {
    const { people, more, ...counts } = await fetchMembers(this.context.link, this.room, query);
    Object.assign(this, counts);
    this.context.changed();
    return { people, more };
  }
}
