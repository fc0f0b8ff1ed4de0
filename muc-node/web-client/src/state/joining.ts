// Joins a room under a free nickname, and configures a new one.
import { submitForm } from "../xmpp/administration";
import type { Values } from "../xmpp/forms";
import { failedWith, Failure } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import { domain } from "../xmpp/stanza";
import { isGuest } from "./people";
import type { Room } from "./room";

const MAX_ALIASES = 20;

/** With `configuration`, the room must be new. */
export async function join(room: Room, historyLength: number, configuration?: Values) {
  const { context, jid, occupancy } = room;
  await joinWithFreeNick(room, historyLength);
  try {
    // A join creates a missing room. An old bookmark must not bring back a private room as a public one.
    if (occupancy.created !== !!configuration) throw new Failure(configuration ? "room-exists" : "item-not-found");
    if (configuration) await submitForm(context.link, jid, ns.MUC_OWNER, configuration);
  } catch (error) {
    occupancy.leave(room.nick);
    throw error;
  }
}

/**
 * Where messages show accounts, a namesake takes an alias of the form that rooms give to remote people. So does a
 * user on equal sites, whose own account on another site may hold the name.
 */
async function joinWithFreeNick(room: Room, historyLength: number) {
  const { account } = room.context;
  const { password, partner } = room.bookmark;
  let { nick } = room;
  let prefix = `${room.bookmark.nick || account.nick} `;
  for (let attempt = 1; ; attempt++) {
    try {
      return await room.occupancy.join(nick, password, historyLength, partner ? "all" : "on-request");
    } catch (error) {
      // A nickname cannot mix a right-to-left name with a domain (RFC 3454 section 6).
      if (attempt === 2 && failedWith(error, "jid-malformed")) prefix = "";
      else if (!failedWith(error, "conflict") || attempt > MAX_ALIASES || isGuest(account.jid)) throw error;
      if (attempt === 1) await Promise.all([room.refreshInfo(), room.checkEqualSites()]);
      if (room.state !== "entering") throw Failure.offline();
      if (!room.info?.showsAddresses && !room.isOnEqualSites) throw error;
      nick = `${prefix}(${domain(account.jid)})${attempt > 1 ? ` ${attempt}` : ""}`;
    }
  }
}
