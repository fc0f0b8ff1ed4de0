// The names of people and sites. Reads are synchronous: a missing or old name is fetched in the background.
import { foldCase } from "../text/words";
import { ignoreFailure } from "../xmpp/link";
import {
  fetchSiteNames,
  lookUpPeople,
  MAX_LOOKUP_ADDRESSES,
  type NamedSite,
  type Person,
  searchPeople,
  type Wanted,
} from "../xmpp/people";
import { domain, localpart } from "../xmpp/stanza";
import type { Context } from "./context";
import { equalSiteOf } from "./equal-sites";
import { isGuest } from "./people";
import { CACHE_PREFIX } from "./store";

/** The node pushes no changes of names. */
const MAX_AGE_MS = 5 * 60_000;
const UNKNOWN_SITE_RETRY_MS = 30_000;
const MAX_WAIT_MS = 2000;
const MAX_CACHED_NAMES = 20_000;
/** A room appends a domain to the nickname of a person from another site if that nickname is taken. */
const SITE_SUFFIX = / \(([\w-]+(?:\.[\w-]+)+)\)( \d+)?$/;
const SITES_KEY = `${CACHE_PREFIX}sites`;

interface Listing {
  /** Empty if the person is not listed or has no display name. */
  name: string;
  requestedAt: number;
  /** The nicknames about which the node has been asked. */
  checked: Set<string>;
  /** The person's names that, by the node's list, look like another account's. */
  shared: Set<string>;
}

/** People with the same key look alike, because a tag already shows the site and marks a guest. */
const appearanceOf = (jid: string, name: string) =>
  `${domain(jid)} ${isGuest(jid)} ${foldCase(name).replace(/[\s\p{Cf}]/gu, "")}`;

export class Directory {
  readonly #names = new Map<string, Listing>();
  /** The accounts that have been shown, by appearance. This finds the namesakes whom the node does not list. */
  readonly #shown = new Map<string, Set<string>>();
  readonly #wanted: Wanted[] = [];
  #loading?: Promise<unknown>;
  #sites: NamedSite[];
  #sitesRequestedAt = -Infinity;
  /** The sites that a guest's rooms have named. */
  readonly #roomSites = new Map<string, NamedSite>();

  constructor(private readonly context: Pick<Context, "link" | "store" | "account" | "changed">) {
    this.#sites = context.store.get(SITES_KEY) ?? [];
  }

  /** `nick` is only the label for a person without a listed name. It never selects an account. */
  person(jid: string | undefined, nick = ""): Person {
    if (!jid) return { jid: "", name: nick, site: "" };
    const isLocal = domain(jid) === domain(this.context.account.jid);
    const label = nick === jid ? "" : nick.replace(SITE_SUFFIX, "");
    const user = localpart(jid);
    const listing = this.#lookUp(jid, label === user ? "" : label);
    const name = listing.name || label || user;
    const isNamesake = this.#hasShownNamesake(jid, name) || listing.shared.has(name);
    const site = isLocal ? "" : this.siteName(domain(jid));
    return { jid, name, site, ...(isNamesake && foldCase(name) !== user && { user }) };
  }

  /** Calls `show` once the node has named the person, for a text that is not rendered again. */
  withPerson(jid: string | undefined, nick: string, show: (person: Person) => void) {
    const person = this.person(jid, nick);
    if (!this.#loading) return show(person);
    const timeout = new Promise((resolve) => setTimeout(resolve, MAX_WAIT_MS));
    void Promise.race([this.#loading, timeout]).then(() => show(this.person(jid, nick)));
  }

  hasSite(users: string) {
    return users === domain(this.context.account.jid) || this.#sites.some((site) => site.users === users);
  }

  /** Takes the domain of a site's rooms or of its users. */
  siteName(address: string) {
    const site =
      this.#sites.find(({ rooms, users }) => rooms === address || users === address) ?? this.#roomSites.get(address);
    const maxAge = site ? MAX_AGE_MS : UNKNOWN_SITE_RETRY_MS;
    if (this.context.link.online && Date.now() - this.#sitesRequestedAt > maxAge) void this.#loadSites();
    return site?.name || equalSiteOf(this.context.account, address)?.name || address;
  }

  learnSites(sites: NamedSite[]) {
    if (sites.every(({ rooms, name }) => this.#roomSites.get(rooms)?.name === name)) return;
    if (this.#roomSites.size >= MAX_CACHED_NAMES) this.#roomSites.clear();
    for (const site of sites) this.#roomSites.set(site.rooms, site).set(site.users, site);
    this.context.changed();
  }

  /** For display only. Equal sites have the same webhooks, whose nicknames therefore have a suffix on the others. */
  withSiteName(nick: string) {
    return nick.replace(SITE_SUFFIX, (suffix, address: string) =>
      suffix.replace(address, equalSiteOf(this.context.account, address)?.name ?? address),
    );
  }

  async search(text: string) {
    const { account, link } = this.context;
    const found = (account.people && (await searchPeople(link, text).catch(ignoreFailure))) || [];
    for (const { jid } of found) this.#remember({ jid, nick: "" }, found);
    if (found.length > 0 && this.#sites.length === 0) await this.#loadSites();
    return found.map(({ jid }) => this.person(jid));
  }

  /** Waits for the names, for a text that is not rendered again. */
  async resolve(jid: string) {
    await this.search(jid);
    return this.person(jid);
  }

  /** Marks all names as old, because a lost connection may have taken responses. */
  expire() {
    this.#sitesRequestedAt = -Infinity;
    for (const known of this.#names.values()) known.requestedAt = -Infinity;
  }

  #listingOf(jid: string) {
    if (this.#names.size >= MAX_CACHED_NAMES) this.#names.clear();
    const listing = this.#names.get(jid) ?? { name: "", requestedAt: -Infinity, checked: new Set(), shared: new Set() };
    this.#names.set(jid, listing);
    return listing;
  }

  #lookUp(jid: string, label: string) {
    const { account, link } = this.context;
    const listing = this.#listingOf(jid);
    if (!account.people || !link.online) return listing;
    if (Date.now() - listing.requestedAt > MAX_AGE_MS) {
      listing.requestedAt = Date.now();
      listing.checked.clear();
    }
    const nick = listing.name ? "" : label;
    if (listing.checked.has(nick)) return listing;
    listing.checked.add(nick);
    if (this.#wanted.push({ jid, nick }) === 1) {
      const loading = Promise.all([this.#loading, this.#requestWanted()]).then(() => {
        if (this.#loading === loading) this.#loading = undefined;
      });
      this.#loading = loading;
    }
    return listing;
  }

  #hasShownNamesake(jid: string, name: string) {
    const appearance = appearanceOf(jid, name);
    if (this.#shown.size >= MAX_CACHED_NAMES) this.#shown.clear();
    const accounts = this.#shown.get(appearance) ?? new Set();
    // The other account may already be on the screen.
    if (accounts.size > 0 && !accounts.has(jid)) queueMicrotask(() => this.context.changed());
    this.#shown.set(appearance, accounts.add(jid));
    const stillLooksAlike = (other: string) => appearanceOf(other, this.#names.get(other)?.name || name) === appearance;
    return [...accounts].some((other) => other !== jid && stillLooksAlike(other));
  }

  #remember({ jid, nick }: Wanted, found: Awaited<ReturnType<typeof lookUpPeople>>) {
    const own = found.filter((person) => person.jid === jid);
    const listing = this.#listingOf(jid);
    listing.name = own[0]?.name ?? "";
    listing.requestedAt = Date.now();
    listing.checked.add(listing.name ? "" : nick);
    listing.shared.delete(listing.name || nick);
    for (const { namesake } of own) listing.shared.add(namesake);
  }

  async #requestWanted() {
    // One request covers all people of a rendering.
    await Promise.resolve();
    const requests = [];
    while (this.#wanted.length > 0) requests.push(this.#loadNames(this.#wanted.splice(0, MAX_LOOKUP_ADDRESSES)));
    await Promise.all(requests).catch(ignoreFailure);
  }

  async #loadNames(people: Wanted[]) {
    const found = await lookUpPeople(this.context.link, people);
    for (const person of people) this.#remember(person, found);
    this.context.changed();
  }

  async #loadSites() {
    this.#sitesRequestedAt = Date.now();
    const sites = await fetchSiteNames(this.context.link).catch(ignoreFailure);
    if (!sites) return;
    this.#sites = sites;
    this.context.store.set(SITES_KEY, sites);
    this.context.changed();
  }
}
