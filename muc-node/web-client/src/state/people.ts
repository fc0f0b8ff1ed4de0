// Finds people, to invite them or to write to them.
import { t } from "../text/catalogue";
import { matches } from "../text/format";
import { foldAddress, foldSpelling, hasPhrase } from "../text/words";
import { invite } from "../xmpp/administration";
import type { Named } from "../xmpp/discovery";
import { Failure, ignoreFailure, ignoreRefusal } from "../xmpp/link";
import { checkAddress, type Person } from "../xmpp/people";
import { domain, localpart } from "../xmpp/stanza";
import type { Client } from "./client";
import type { Account } from "./context";

const MAX_CANDIDATES = 50;
const MAX_SEARCHED_ROOMS = 10;

export const addressOf = (account: Account, name: string) =>
  foldAddress(name.includes("@") ? name : `${name}@${domain(account.jid)}`);

export const isRemote = (account: Account, jid = "") => !!jid && domain(jid) !== domain(account.jid);

const isReachable = (account: Account, jid: string) => !!jid && (!!account.otherSites || !isRemote(account, jid));

export const isGuest = (jid: string) => jid.startsWith("guest-");

export const canConverse = (account: Account, jid: string) =>
  !!account.conversations && isReachable(account, jid) && !isGuest(jid);

export const matchesPerson = ({ jid, name }: Named, search: string) =>
  matches(name, search) || matches(search.includes("@") ? jid : localpart(jid), search);

/** Whether `typed` is the person's user name, or whole words of their name. */
export const isCalled = ({ jid, name }: Named, typed: string) =>
  foldSpelling(localpart(jid)) === foldSpelling(typed) || hasPhrase(foldSpelling(name), foldSpelling(typed));

export const joinTags = (...parts: (string | false | undefined)[]) => parts.filter(Boolean).join(" · ");

/** Names a person in plain text. */
export function labelOf({ name, user, site }: Person) {
  const tag = joinTags(user, site);
  return tag ? `${name} (${tag})` : name;
}

export const isAddress = (text: string) => /^[^\s@/]+@[^\s@/]+$/.test(text);

async function checkPerson({ link }: Client, jid: string) {
  if (!isAddress(jid)) return "missing";
  // No list has guests, and the node refuses this query from a guest.
  return isGuest(jid) ? "unknown" : ((await checkAddress(link, jid).catch(ignoreRefusal)) ?? "unknown");
}

/** Searches the fleet's list, and the user's rooms and conversations. A typed address counts unless it is wrong. */
export async function findPeople(client: Client, search: string) {
  const { account, directory, sortedRooms } = client;
  const listed = account.people ? await directory.search(search) : await searchRooms(client, search);
  const people = new Map<string, Person>();
  for (const person of [...listed, ...sortedRooms.flatMap((room) => room.partner ?? room.knownPeople)]) {
    if (!people.has(person.jid) && isReachable(account, person.jid) && matchesPerson(person, search))
      people.set(person.jid, person);
  }
  const typed = addressOf(account, search);
  if (!people.has(typed) && (search.includes("@") || !account.people)) {
    const state = await checkPerson(client, typed).catch(ignoreFailure);
    if (state === "found" || (state === "unknown" && people.size === 0)) people.set(typed, directory.person(typed));
  }
  people.delete(account.jid);
  return [...people.values()].slice(0, MAX_CANDIDATES);
}

async function searchRooms({ sortedRooms }: Client, search: string) {
  const rooms = sortedRooms.filter((room) => !room.partner && room.state === "ready").slice(0, MAX_SEARCHED_ROOMS);
  const found = rooms.map(async (room) => (await room.members.search(search)).map((member) => room.authorOf(member)));
  return (await Promise.all(found)).flat();
}

export async function invitePerson(client: Client, room: string, jid: string) {
  if ((await checkPerson(client, jid)) === "missing") throw new Failure("unknown-person");
  await invite(client.link, room, jid);
}

/**
 * The address or the domain that a user has typed into a list of members or bans. `dan.lee` could be either, so only
 * the domains of the fleet need no `@` before them.
 */
export async function resolveMember(client: Client, typed: string) {
  const text = foldAddress(typed);
  const [, stated] = /^\*?@([^\s@/]+)$/.exec(text) ?? [];
  if (stated) return stated;
  if (client.directory.hasSite(text)) return text;
  const jid = addressOf(client.account, text);
  if ((await checkPerson(client, jid)) === "missing") throw new Error(t.unknownAccount(typed));
  return jid;
}
