// The data that an account shares between its devices: bookmarks and preferences.
import { parsePartner } from "./conversations";
import type { Named } from "./discovery";
import { ignoreRefusal, type Link } from "./link";
import * as ns from "./ns";
import { attr, childText, type Element, isTrue, xml } from "./stanza";

export interface Bookmark {
  jid: string;
  name?: string;
  autojoin?: boolean;
  nick?: string;
  password?: string;
  /** The other person, if the room is a private conversation. */
  partner?: Named;
  /** The user is a member, and has neither joined nor declined. */
  isUnanswered?: boolean;
  /** Other clients' data, which XEP-0402 requires an update to preserve. */
  extensions?: Element;
}

export interface Preferences {
  words: string[];
  sound: boolean;
  /** "Do not disturb". The node applies this and the following fields to push. */
  dnd: boolean;
  /** "Do not disturb" also silences urgent messages. */
  quietUrgent: boolean;
  /** For each room: "all", "mentions" or "none". */
  notify: Record<string, string>;
}

const pubsub = (link: Link, type: "get" | "set", action: Element) =>
  link.request(type, undefined, xml("pubsub", { xmlns: ns.PUBSUB }, action));
export const publish = (link: Link, node: string, id: string, payload: Element) =>
  pubsub(link, "set", xml("publish", { node }, xml("item", { id }, payload)));

export const retractItem = (link: Link, node: string, id: string) =>
  pubsub(link, "set", xml("retract", { node, notify: "true" }, xml("item", { id })));

export async function fetchItems(link: Link, node: string, id?: string) {
  const result = await pubsub(link, "get", xml("items", { node }, id && xml("item", { id }))).catch(ignoreRefusal);
  return result?.getChild("items")?.getChildren("item") ?? [];
}

export function parseBookmark(item: Element): Bookmark {
  const conference = item.getChild("conference");
  return {
    jid: attr(item, "id"),
    name: attr(conference, "name"),
    autojoin: isTrue(attr(conference, "autojoin")),
    isUnanswered: !!conference?.getChild("extensions")?.getChild("member", ns.MEMBERS),
    nick: childText(conference, "nick"),
    password: childText(conference, "password"),
    partner: parsePartner(conference?.getChild("extensions")?.getChild("conversation", ns.CONVERSATIONS)),
    extensions: conference?.getChild("extensions"),
  };
}

export function publishBookmark(link: Link, { jid, name, nick, password, extensions }: Bookmark) {
  const children = [nick && xml("nick", {}, nick), password && xml("password", {}, password), extensions];
  return publish(
    link,
    ns.BOOKMARKS,
    jid,
    xml("conference", { xmlns: ns.BOOKMARKS, name, autojoin: "true" }, ...children),
  );
}

const preferencesQuery = (...children: Element[][]) =>
  xml("query", { xmlns: ns.PRIVATE }, xml("preferences", { xmlns: ns.PREFERENCES }, ...children));

export async function fetchPreferences(link: Link): Promise<Preferences> {
  const stored = (await link.request("get", undefined, preferencesQuery()).catch(ignoreRefusal))?.getChild(
    "preferences",
  );
  return {
    words: stored?.getChildren("word").map((word) => word.getText()) ?? [],
    sound: !stored?.getChild("silent"),
    dnd: !!stored?.getChild("dnd"),
    quietUrgent: !!stored?.getChild("quiet-urgent"),
    notify: Object.fromEntries(
      stored?.getChildren("room").map((room) => [attr(room, "jid"), attr(room, "notify")]) ?? [],
    ),
  };
}

export function storePreferences(link: Link, preferences: Preferences) {
  const words = preferences.words.map((word) => xml("word", {}, word));
  const rooms = Object.entries(preferences.notify).map(([jid, notify]) => xml("room", { jid, notify }));
  const flags = { silent: !preferences.sound, dnd: preferences.dnd, "quiet-urgent": preferences.quietUrgent };
  const setFlags = Object.entries(flags).flatMap(([name, isSet]) => (isSet ? [xml(name)] : []));
  return link.request("set", undefined, preferencesQuery(words, rooms, setFlags));
}
