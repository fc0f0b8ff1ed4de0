// The invitations that the user has not answered. The node delivers each once, so they are stored.
import { t } from "../text/catalogue";
import { fetchRoomInfo } from "../xmpp/discovery";
import { ignoreFailure } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import { attr, bare, childText, type Element, localpart, xml } from "../xmpp/stanza";
import type { Context } from "./context";
import { labelOf } from "./people";

const MAX_INVITATIONS = 100;
const KEY = "invitations";

export interface Invitation {
  room: string;
  roomName: string;
  inviter: string;
  inviterName: string;
  reason: string;
  password: string;
}

export class Invitations {
  all: Invitation[];

  constructor(private readonly context: Context) {
    this.all = context.store.get(KEY) ?? [];
  }

  /** `details` is the `muc#user` element of a mediated invitation. */
  async receive(room: string, details: Element) {
    const { link, directory } = this.context;
    const invite = details.getChild("invite");
    const inviter = bare(attr(invite, "from"));
    const [info, person] = await Promise.all([
      fetchRoomInfo(link, room).catch(ignoreFailure),
      directory.resolve(inviter),
    ]);
    const roomName = info?.name || localpart(room);
    const inviterName = labelOf(person);
    const reason = childText(invite, "reason");
    this.remove(room);
    this.#replace([
      ...this.all,
      { room, roomName, inviter, inviterName, reason, password: childText(details, "password") },
    ]);
    this.context.alert({ room, title: t.invitedBy(inviterName, roomName), text: reason });
  }

  decline({ room, inviter }: Invitation) {
    this.context.link.send(
      xml("message", { to: room }, xml("x", { xmlns: ns.MUC_USER }, xml("decline", { to: inviter }))),
    );
    this.remove(room);
  }

  remove(room: string) {
    this.#replace(this.all.filter((invitation) => invitation.room !== room));
  }

  #replace(all: Invitation[]) {
    this.all = all.slice(-MAX_INVITATIONS);
    this.context.store.set(KEY, this.all);
    this.context.changed();
  }
}
