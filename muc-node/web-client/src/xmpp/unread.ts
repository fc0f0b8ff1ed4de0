// Unread counts, and the read state that an account stores for each room.
import { publish } from "./account";
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, type Element, isTrue, xml } from "./stanza";

/** The read position (XEP-0490), and the messages of the inbox that are exceptions to it. */
export interface ReadState {
  position: string;
  /** The user has moved the position backwards on purpose. */
  rewound: boolean;
  /** Messages up to the position that have not been on the screen. */
  unseen: Set<string>;
  /** Messages after the position that have been on the screen. */
  seen: Set<string>;
}

export function parseReadState(item?: Element): ReadState {
  const displayed = item?.getChild("displayed");
  const inbox = displayed?.getChild("inbox", ns.UNREAD);
  return {
    position: attr(displayed?.getChild("stanza-id"), "id"),
    rewound: isTrue(attr(inbox, "rewound")),
    unseen: new Set(inbox?.getChildren("unseen").map((mark) => attr(mark, "id"))),
    seen: new Set(inbox?.getChildren("seen").map((mark) => attr(mark, "id"))),
  };
}

const keyOf = ({ position, rewound, unseen, seen }: ReadState) =>
  JSON.stringify([position, rewound, [...unseen].sort(), [...seen].sort()]);

export const isSameState = (a: ReadState, b: ReadState) => keyOf(a) === keyOf(b);

export function publishReadState(link: Link, room: string, { position, rewound, unseen, seen }: ReadState) {
  const marks = [...[...unseen].map((id) => xml("unseen", { id })), ...[...seen].map((id) => xml("seen", { id }))];
  const displayed = xml(
    "displayed",
    { xmlns: ns.DISPLAYED },
    xml("stanza-id", { xmlns: ns.SID, by: room, id: position }),
    (rewound || marks.length > 0) && xml("inbox", { xmlns: ns.UNREAD, rewound: rewound ? "true" : undefined }, marks),
  );
  return publish(link, ns.DISPLAYED, room, displayed);
}

/** A mention or an urgent message. */
export interface InboxItem {
  id: string;
  at: number;
  urgent: boolean;
  /** The read position has passed the message. */
  read: boolean;
}

export interface CountRequest {
  after: string;
  nick: string;
  words: string[];
  cached?: string;
  /** The messages of the inbox that the room should check. */
  known?: string[];
  deep?: "true";
}

export type Count = Awaited<ReturnType<typeof countUnread>>;

export async function countUnread(link: Link, room: string, { after, words, known = [], ...rest }: CountRequest) {
  const items = known.map((id) => xml("item", { id }));
  const children = [...words.map((word) => xml("word", {}, word)), xml("inbox", {}, items)];
  const request = xml("unread", { xmlns: ns.UNREAD, after: after || undefined, ...rest }, children);
  const result = await link.request("get", room, request);
  const all = (name: string) => result?.getChildren(name) ?? [];
  return {
    count: Number(attr(result, "count")),
    mentions: Number(attr(result, "mentions")),
    more: isTrue(attr(result, "more")),
    last: attr(result, "last"),
    stale: isTrue(attr(result, "stale")),
    shared: isTrue(attr(result, "shared")),
    hasOpenAlerts: all("alerts").length > 0,
    removed: all("removed").map((removed) => attr(removed, "id")),
    gone: all("gone").map((gone) => attr(gone, "id")),
    items: all("item").map((item): InboxItem => ({
      id: attr(item, "id"),
      at: Date.parse(attr(item, "stamp")),
      urgent: isTrue(attr(item, "urgent")),
      read: isTrue(attr(item, "read")),
    })),
  };
}
