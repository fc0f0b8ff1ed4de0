// Private conversations, each of which is a room of two, and blocking (XEP-0191).
import type { Named } from "./discovery";
import type { Link } from "./link";
import * as ns from "./ns";
import { attr, type Element, xml } from "./stanza";

/** Both fields are empty after the other user's data has been erased. */
export const parsePartner = (conversation: Element | undefined): Named | undefined =>
  conversation && { jid: attr(conversation, "with"), name: attr(conversation, "name") };

/** Finds or creates the conversation with `jid`. The node bookmarks it. */
export async function startConversation(link: Link, jid: string) {
  const result = await link.request("set", undefined, xml("conversation", { xmlns: ns.CONVERSATIONS, with: jid }));
  return { jid: attr(result, "room"), partner: parsePartner(result) };
}

export async function fetchBlocked(link: Link) {
  const result = await link.request("get", undefined, xml("blocklist", { xmlns: ns.BLOCKING }));
  return result?.getChildren("item").map((item) => attr(item, "jid")) ?? [];
}

export const changeBlocking = (link: Link, action: "block" | "unblock", jid: string) =>
  link.request("set", undefined, xml(action, { xmlns: ns.BLOCKING }, xml("item", { jid })));
