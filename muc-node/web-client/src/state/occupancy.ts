// The user's presence in a room, and the known occupants.
import { Failure } from "../xmpp/link";
import * as ns from "../xmpp/ns";
import { type Occupant, parseOccupant, STATUS, statusCodes } from "../xmpp/presence";
import { attr, childText, type Element, xml } from "../xmpp/stanza";
import type { Context } from "./context";

const JOIN_TIMEOUT_MS = 60_000;

export class Occupancy {
  /** Complete only in a conversation. Elsewhere, `Members.follow` adds the people on the screen. */
  readonly occupants = new Map<string, Occupant>();
  self?: Occupant;
  joined = false;
  archived = true;
  /** The latest join has created the room. */
  created = false;
  #finishJoin?: (failure?: Failure) => void;
  #hasSelfPresence = false;

  constructor(
    private readonly context: Context,
    private readonly room: string,
    private readonly onRemoved: (cause: Failure) => void,
  ) {}

  /** Returns after the room's whole response, which ends with the subject. */
  join(nick: string, password: string | undefined, historyLength: number, presence: "all" | "on-request") {
    if (!this.context.link.online) return Promise.reject(Failure.offline());
    this.occupants.clear();
    const options = presence === "all" ? [] : ["presence-on-request", "typing-on-watch", "stay-listed"];
    const muc = xml(
      "x",
      { xmlns: ns.MUC },
      xml("history", { maxstanzas: historyLength }),
      password && xml("password", {}, password),
      options.map((name) => xml(name, { xmlns: ns.MEMBERS })),
    );
    this.#hasSelfPresence = false;
    return new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => this.interrupt(), JOIN_TIMEOUT_MS);
      this.#finishJoin = (failure) => {
        clearTimeout(timer);
        this.#finishJoin = undefined;
        this.joined = !failure;
        if (failure) reject(failure);
        else resolve();
      };
      this.announce(nick, [muc]);
    });
  }

  /** Sends the user's availability. A different `nick` renames the user. */
  announce(nick: string, extra: Element[] = []) {
    const { show, status } = this.context.availability;
    this.context.link.send(
      xml(
        "presence",
        { to: `${this.room}/${nick}` },
        show && xml("show", {}, show),
        status && xml("status", {}, status),
        extra,
      ),
    );
  }

  leave(nick: string) {
    if (this.joined || this.#finishJoin)
      this.context.link.send(
        xml("presence", { to: `${this.room}/${nick}`, type: "unavailable" }, xml("unlist", { xmlns: ns.MEMBERS })),
      );
    this.interrupt();
    this.occupants.clear();
  }

  interrupt() {
    this.joined = false;
    this.#finishJoin?.(Failure.offline());
  }

  /** Takes every stanza from the room. */
  receive(stanza: Element) {
    if (stanza.is("presence")) this.#receivePresence(stanza);
    else if (this.#hasSelfPresence && stanza.getChild("subject") && !stanza.getChild("body")) this.#finishJoin?.();
  }

  #receivePresence(presence: Element) {
    const occupant = parseOccupant(presence);
    const codes = statusCodes(presence);
    const type = attr(presence, "type");
    if (type === "error") {
      const failure = Failure.parse(presence.getChild("error"));
      if (this.#finishJoin) this.#finishJoin(failure);
      else if (this.joined) this.context.report(failure, this.room);
    } else if (type === "unavailable") {
      this.occupants.delete(occupant.nick);
      if (this.joined && codes.includes(STATUS.self) && !codes.includes(STATUS.renamed)) {
        this.joined = false;
        this.occupants.clear();
        this.onRemoved(removalCause(presence, codes));
      }
    } else if (!type && occupant.nick) {
      this.occupants.set(occupant.nick, occupant);
      if (!codes.includes(STATUS.self)) return;
      this.self = occupant;
      if (this.#hasSelfPresence) return;
      this.#hasSelfPresence = true;
      this.archived = codes.includes(STATUS.archived);
      this.created = codes.includes(STATUS.created);
    }
  }
}

function removalCause(presence: Element, codes: string[]) {
  const details = presence.getChild("x", ns.MUC_USER);
  const destroy = details?.getChild("destroy");
  const reason = childText(destroy ?? details?.getChild("item"), "reason");
  if (destroy) return new Failure("gone", reason);
  if (codes.includes(STATUS.banned)) return new Failure("banned", reason);
  if (codes.includes(STATUS.kicked) && !codes.includes(STATUS.error)) return new Failure("kicked", reason);
  const hasActor = details?.getChild("item")?.getChild("actor");
  if (codes.includes(STATUS.membershipEnded) && hasActor) return new Failure("kicked", reason);
  // In every other case the client rejoins. If the user has lost access, the refusal says why.
  return Failure.offline();
}
