// The slash commands of the message box. Each is a shortcut to something that a button also does.
import { navigate } from "../browser/route";
import { addressOf, invitePerson, isAddress } from "../state/people";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { possibleNames, splitName } from "../text/commands";
import { foldAddress, foldCase } from "../text/words";
import { setRights, setTopic } from "../xmpp/administration";
import { locateRoom } from "../xmpp/discovery";
import { Help } from "./dialogs/help";
import { Invite } from "./dialogs/invite";
import { Members } from "./dialogs/members";
import { NewConversation, openConversation, writePrivately } from "./dialogs/new-conversation";
import {
  ChangeNickname,
  ChangeTopic,
  DeleteMessage,
  DestroyRoom,
  LeaveRoom,
  ReserveName,
} from "./dialogs/room-actions";
import type { Shell } from "./hooks";

interface Call extends Shell {
  room: Room;
  /** The text after the command's name. */
  rest: string;
}

async function target({ room, rest }: Call) {
  const found = await room.members.lookUp({ nicks: possibleNames(rest) });
  // An address selects its account, even if another person has it as a nickname.
  const hasAddress = isAddress(rest.replace(/\s.*/s, ""));
  const occupants = new Map(hasAddress ? [] : found.map((person) => [person.nick, person]));
  const { name, rest: text } = splitName(rest, [...occupants.keys()]);
  if (!name) throw new Error(t.nameMissing);
  const person = occupants.get(name);
  // Nicknames are unique, but the names in the transcript are not.
  const readings = possibleNames(rest)
    .filter(({ length }) => length >= name.length)
    .map(foldCase);
  const hasNamesake = room.knownPeople.some(
    (other) => other.jid && other.jid !== person?.jid && readings.includes(foldCase(other.name)),
  );
  if (person && hasNamesake) throw new Error(t.ambiguousName(name));
  return { name, person, text };
}

const setRole = (role: string) => async (call: Call) => {
  const { name, person, text } = await target(call);
  if (!person) throw new Error(t.nobodyNamed(name));
  return setRights(call.client.link, call.room.jid, { nick: name, role }, text);
};

const setAffiliation = (affiliation: string) => async (call: Call) => {
  const { name, person, text } = await target(call);
  if (!person && !name.includes("@")) throw new Error(t.nobodyNamed(name));
  if (person && !person.jid) throw new Error(t.addressHidden(name));
  return setRights(call.client.link, call.room.jid, { jid: person?.jid ?? name, affiliation }, text);
};

async function invite({ client, showDialog, room, rest }: Call) {
  if (!rest) return showDialog(<Invite room={room} />);
  const jid = addressOf(client.account, rest);
  await invitePerson(client, room.jid, jid);
  client.report(t.invitedPerson(jid), room.jid);
}

async function join({ client, rest }: Call) {
  if (!rest) return navigate({ page: "directory" });
  const name = foldAddress(rest).replace(/^#/, "").replace(/\s+/g, "-");
  const { roomDomain } = client.account;
  const jid = await locateRoom(client.link, roomDomain, name.includes("@") ? name : `${name}@${roomDomain}`);
  await client.join({ jid });
  navigate({ room: jid });
}

async function msg(call: Call) {
  if (!call.rest) return call.showDialog(<NewConversation />);
  const { name, person, text } = await target(call);
  if (person) return writePrivately(call.client, call.room, person, text);
  // An absent person's name in a room may be the username of someone else, so only a full address will do.
  if (!name.includes("@")) throw new Error(t.nobodyNamed(name));
  await openConversation(call.client, foldAddress(name), text);
}

function retract({ showDialog, room }: Call) {
  if (!room.lastOwnMessage) throw new Error(t.messageGone);
  showDialog(<DeleteMessage room={room} message={room.lastOwnMessage} />);
}

const help = ({ showDialog }: Call) => showDialog(<Help />);
const leave = ({ showDialog, room }: Call) => showDialog(<LeaveRoom room={room} />);
const topic = ({ client, showDialog, room, rest }: Call) =>
  rest ? setTopic(client.link, room.jid, rest) : showDialog(<ChangeTopic room={room} />);

const COMMANDS = new Map<string, (call: Call) => unknown>([
  ["admin", setAffiliation("admin")],
  ["away", ({ client, rest }) => client.setAvailability("away", rest)],
  ["back", ({ client }) => client.setAvailability("", "")],
  ["ban", setAffiliation("outcast")],
  ["close", leave],
  ["deop", setRole("participant")],
  ["destroy", ({ showDialog, room }) => showDialog(<DestroyRoom room={room} />)],
  ["help", help],
  ["invite", invite],
  ["join", join],
  ["kick", setRole("none")],
  ["leave", leave],
  ["me", help],
  ["member", setAffiliation("member")],
  ["modtools", ({ showDialog, room }) => showDialog(<Members room={room} />)],
  ["msg", msg],
  ["mute", setRole("visitor")],
  ["nick", ({ showDialog, room, rest }) => (rest ? room.rename(rest) : showDialog(<ChangeNickname room={room} />))],
  ["op", setRole("moderator")],
  ["owner", setAffiliation("owner")],
  ["register", ({ showDialog, room }) => showDialog(<ReserveName room={room} />)],
  ["retract", retract],
  ["revoke", setAffiliation("none")],
  ["search", ({ room, rest }) => navigate({ page: "search", within: room.jid, text: rest })],
  ["subject", topic],
  ["topic", topic],
  ["voice", setRole("participant")],
]);

export const commandNames = [...COMMANDS.keys()];

export async function runCommand(name: string, call: Call) {
  const command = COMMANDS.get(name);
  if (!command) throw new Error(t.unknownCommand(name));
  await command(call);
}
