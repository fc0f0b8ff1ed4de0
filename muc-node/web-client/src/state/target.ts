// Resolves the name with which the argument of a slash command begins.
import { t } from "../text/catalogue";
import { possibleNames, splitName } from "../text/commands";
import { foldAddress, foldCase } from "../text/words";
import { ignoreRefusal } from "../xmpp/link";
import { checkAddress } from "../xmpp/people";
import { localpart } from "../xmpp/stanza";
import { addressOf, isAddress, isCalled } from "./people";
import type { Room } from "./room";

const MAX_SEARCHED_PEOPLE = 500;

const search = async (room: Room, text: string) => (await room.members.list(text, MAX_SEARCHED_PEOPLE)).people;

export const findOccupant = async (room: Room, account: string) =>
  (await search(room, localpart(account))).find(({ jid, role }) => role && jid === account);

/** Whether removing a person means ending the membership. Unlike a kick, that reaches the site that has the list. */
export const endsMembership = (room: Room, jid: string) => Boolean(room.info?.membersOnly && room.isAdmin && jid);

/** The one person whom completion offers for the name with which `input` begins. */
async function findSuggested(room: Room, input: string) {
  const first = splitName(input, []).name;
  const people = room.mentions.suggest(first, await room.mentions.search(first));
  const name = possibleNames(input).find((typed) => people.some((person) => isCalled(person, typed))) ?? first;
  const [person, other] = people.filter((one) => isCalled(one, name));
  if (other) throw new Error(t.ambiguousName(name));
  if (!person?.jid) throw new Error(t.nobodyNamed(name));
  const { jid } = person;
  // The name in this room can be the user name of someone who is not in it.
  const { account, link } = room.context;
  const owner = addressOf(account, name);
  const isTaken =
    owner !== jid && isAddress(owner) && (await checkAddress(link, owner).catch(ignoreRefusal)) === "found";
  if (isTaken) throw new Error(t.ambiguousName(name));
  return { name, jid, occupant: await findOccupant(room, jid), text: splitName(input, [name]).rest };
}

/**
 * The result has an address, an occupant or both. `text` is the input after the name. The scope "anyone" also accepts
 * a name that is not the nickname of an occupant.
 */
export async function findTarget(room: Room, input: string, scope: "occupants" | "anyone" = "occupants") {
  const names = possibleNames(input);
  const chosen = room.mentions.leading(input);
  // An address selects its account, even if another person has it as a nickname.
  const first = splitName(input, []);
  if (!chosen && isAddress(first.name))
    return { name: first.name, jid: foldAddress(first.name), occupant: undefined, text: first.rest };

  const holders = await room.members.lookUp({ nicks: chosen?.nick ? [chosen.nick, ...names] : names });
  const typed = splitName(
    input,
    holders.map(({ nick }) => nick),
  );
  const { name, rest: text } = chosen ?? typed;
  if (!name) throw new Error(t.nameMissing);
  const occupant = chosen?.jid
    ? await findOccupant(room, chosen.jid)
    : holders.find(({ nick }) => nick === (chosen?.nick ?? name));
  if (!occupant && !chosen && scope === "anyone") return findSuggested(room, input);
  // An absent person's name in a room may be the username of someone else, so rights need a full address.
  if (!occupant && !chosen?.jid) throw new Error(chosen ? t.absent(name) : t.nobodyNamed(name));
  const jid = chosen?.jid || occupant?.jid || "";

  // Nicknames are unique, but display names are not. A choice decides only between equal names.
  const readings = names.filter(({ length }) => (chosen ? length > name.length : length >= name.length)).map(foldCase);
  const members = (await search(room, name)).map((member) => room.authorOf(member));
  const hasNamesake = [...room.knownPeople, ...members].some(
    (other) => other.jid && other.jid !== jid && readings.includes(foldCase(other.name)),
  );
  const hasLongerNick = holders.some(
    ({ id, nick }) => id !== occupant?.id && nick === typed.name && nick.length > name.length,
  );
  if (hasNamesake || hasLongerNick) throw new Error(t.ambiguousName(name));
  return { name, jid, occupant, text };
}
