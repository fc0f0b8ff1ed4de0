// The invitations that the user has not answered. The node delivers each once, so they are stored.
// A membership also appears in the bookmarks, which stand in for the invitation on the other devices.
import { t } from "../text/catalogue";
import { type Bookmark, retractItem } from "../xmpp/account";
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
  /** Empty if only the membership is known. */
  inviter: string;
  inviterName: string;
  reason: string;
  password: string;
  isMember?: boolean;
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
    const isMember = this.all.some((it) => it.room === room && it.isMember);
    this.remove(room);
    this.#replace([
      ...this.all,
      { room, roomName, inviter, inviterName, reason, password: childText(details, "password"), isMember },
    ]);
    this.context.alert({ room, title: t.invitedBy(inviterName, roomName), text: reason });
  }

  /** Follows the bookmark of a room that is not in the list. Another device may have answered. */
  applyBookmark({ jid: room, name, autojoin, isUnanswered }: Bookmark) {
    const known = this.all.find((it) => it.room === room);
    if (isUnanswered) {
      const blank = { room, inviter: "", inviterName: "", reason: "", password: "" };
      const updated = { ...blank, ...known, roomName: name || localpart(room), isMember: true };
      this.#replace(known ? this.all.map((it) => (it === known ? updated : it)) : [...this.all, updated]);
    } else if (known && (autojoin || known.isMember)) {
      this.remove(room);
    }
  }

  decline({ room, inviter }: Invitation) {
    const { link } = this.context;
    const details = xml("x", { xmlns: ns.MUC_USER }, xml("decline", { to: inviter || undefined }));
    link.send(xml("message", { to: room }, details));
    retractItem(link, ns.BOOKMARKS, room).catch(ignoreFailure);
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
