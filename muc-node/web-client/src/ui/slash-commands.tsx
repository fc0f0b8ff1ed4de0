// The slash commands of the message box. Each is a shortcut to something that a button also does.
import { navigate, searchRoute } from "../browser/route";
import { addressOf, invitePerson } from "../state/people";
import type { Room } from "../state/room";
import { endsMembership, findOccupant, findTarget } from "../state/target";
import { t } from "../text/catalogue";
import { foldAddress } from "../text/words";
import { handOver, setRights, setTopic } from "../xmpp/administration";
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
import { OnCallDialog } from "./on-call";

interface Call extends Shell {
  room: Room;
  /** The text after the command's name. */
  rest: string;
}

const setRole =
  (role: string) =>
  async ({ client, room, rest }: Call) => {
    const { name, jid, occupant, text } = await findTarget(room, rest);
    const person = occupant ?? (await findOccupant(room, jid));
    if (!person) throw new Error(t.absent(name));
    return setRights(client.link, room.jid, { nick: person.nick, role }, text);
  };

const setAffiliation =
  (affiliation: string) =>
  async ({ client, room, rest }: Call) => {
    const { name, jid, text } = await findTarget(room, rest);
    if (!jid) throw new Error(t.addressHidden(name));
    return setRights(client.link, room.jid, { jid, affiliation }, text);
  };

async function kick(call: Call) {
  const { jid } = await findTarget(call.room, call.rest);
  return (endsMembership(call.room, jid) ? setAffiliation("none") : setRole("none"))(call);
}

async function invite({ client, showDialog, room, rest }: Call) {
  if (!rest) return showDialog(<Invite room={room} />);
  const jid = room.mentions.leading(rest)?.jid || addressOf(client.account, rest);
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
  const { jid, occupant, text } = await findTarget(call.room, call.rest, "anyone");
  if (occupant) return writePrivately(call.client, call.room, occupant, text);
  await openConversation(call.client, jid, text);
}

function onCall({ client, showDialog, room, rest }: Call) {
  if (!rest) return showDialog(<OnCallDialog room={room} />);
  const chosen = room.mentions.leading(rest);
  return handOver(client.link, room.jid, chosen && !chosen.rest ? `@${chosen.jid ?? chosen.nick}` : rest);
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
  ["kick", kick],
  ["leave", leave],
  ["me", help],
  ["member", setAffiliation("member")],
  ["modtools", ({ showDialog, room }) => showDialog(<Members room={room} />)],
  ["msg", msg],
  ["mute", setRole("visitor")],
  ["nick", ({ showDialog, room, rest }) => (rest ? room.rename(rest) : showDialog(<ChangeNickname room={room} />))],
  ["oncall", onCall],
  ["op", setRole("moderator")],
  ["owner", setAffiliation("owner")],
  ["register", ({ showDialog, room }) => showDialog(<ReserveName room={room} />)],
  ["retract", retract],
  ["revoke", setAffiliation("none")],
  ["search", ({ room, rest }) => navigate(searchRoute({ within: room.jid, text: rest }))],
  ["subject", topic],
  ["topic", topic],
  ["voice", setRole("participant")],
]);

export const commandNames = [...COMMANDS.keys()];

export async function runCommand(name: string, call: Call) {
  const command = COMMANDS.get(name);
  if (!command) throw new Error(t.unknownCommand(name));
  await command(call);
  call.room.mentions.forget(call.rest);
}
