// Parses a message stanza into an entry of a room's log.
import { countMarkers } from "../text/mentions";
import { type Attachment, parseAttachments, splitCaption } from "./files";
import * as ns from "./ns";
import { attr, bare, childText, domain, type Element, newId, resource, withoutOverrides } from "./stanza";

export interface Removal {
  moderated: boolean;
  reason: string;
  /** The moderator's occupant id. */
  by?: string;
}

/** A machine-readable part of a notice. The times are in Unix milliseconds. */
export interface Fact {
  type: string;
  sites: string[];
  /** The number of sites that `sites` omits. */
  more?: number;
  messages?: number;
  start?: number;
  end?: number;
  user?: string;
  text?: string;
}

/** A person whom the room has recognised in a message, by address or by occupant id. */
export interface Mention {
  jid: string;
  id: string;
  /** The text from its `@` on. Empty if the mention has no `@`. */
  name: string;
  /** The text of a mention without `@`. */
  label?: string;
  /** The number of `@` signs from the start of `name` to the end of the text. */
  markersToEnd?: number;
  /** An earlier version of the message has already mentioned the person. */
  repeated: boolean;
  /** The mention is `@all`, and names no person. */
  all?: true;
}

export interface Entry {
  /** The stanza id, or a local id if the room has not stored the entry. */
  id: string;
  stored: boolean;
  /** The `id` attribute, which corrections refer to. */
  senderId: string;
  originId: string;
  /** The occupant id (XEP-0421), which survives a change of nickname. Empty for the room itself. */
  author: string;
  /** The author's account, if the room shows it. */
  jid?: string;
  nick: string;
  /** When this site received the entry, in Unix milliseconds. */
  at: number;
  /** When the entry was written, if it arrived late. */
  writtenAt?: number;
  kind: "text" | "notice" | "topic" | "correction" | "reaction" | "retraction" | "other";
  /** The body, without the links to `files`. */
  text: string;
  files?: Attachment[];
  /** The message that a correction, reaction or retraction amends. A tombstone names its retraction here. */
  target?: string;
  reply?: { id: string; quote: string };
  mentioned?: Mention[];
  urgent?: true;
  /** The message reports alerts. */
  firing?: true;
  /** The room's token for the message's alerts, or for the urgent message itself. */
  scope?: string;
  /** `scope` stands for a webhook's alerts. */
  isCard?: true;
  /** The entry can have changed the room's set of alerts. */
  changesAlerts?: true;
  /** The message is a hand-over to the person with this name. Empty if nobody is on call. */
  onCall?: string;
  /** The sender has turned styling off (XEP-0393). */
  unstyled?: true;
  /** The hint of a message whose text and files are hidden until the reader asks for them (XEP-0382). It may be empty. */
  spoiler?: string;
  emojis?: string[];
  notice?: string;
  /** The domain of the site that a notice concerns. */
  peer?: string;
  facts?: Fact[];
  removal?: Removal;
}

/** Only the room's set of alerts knows whether a message about alerts is still urgent. */
export const isUrgentMessage = ({ urgent, firing }: Entry) => !!urgent && !firing;

/** People acknowledge such a message as a whole. Without a scope, the room knows nothing of a message's alerts. */
export const isPage = ({ urgent, firing, scope, isCard }: Entry) => !!urgent && !isCard && (!firing || !!scope);

/** Such an entry appears as one line, and has no actions. */
export const isEvent = ({ kind, onCall }: Entry) => kind === "notice" || kind === "topic" || onCall !== undefined;

export const delayOf = (element: Element | undefined) =>
  Date.parse(attr(element?.getChild("delay", ns.DELAY), "stamp")) || undefined;

export function parseEntry(message: Element, at: number): Entry {
  const from = attr(message, "from");
  const nick = resource(from);
  const id = attr(
    message.getChildren("stanza-id", ns.SID).find((element) => attr(element, "by") === bare(from)),
    "id",
  );
  return {
    id: id || newId(),
    stored: !!id,
    senderId: attr(message, "id"),
    originId: attr(message.getChild("origin-id", ns.SID), "id"),
    author: nick && (attr(message.getChild("occupant-id", ns.OCCUPANT_ID), "id") || from),
    jid: (nick && attr(message.getChild("author", ns.NOTICE), "jid")) || undefined,
    nick,
    at,
    writtenAt: delayOf(message),
    text: "",
    ...(message.getChildByAttr("xmlns", ns.ALERTS) && { changesAlerts: true }),
    ...parseContent(message, nick),
  };
}

function parseContent(message: Element, nick: string): Pick<Entry, "kind"> & Partial<Entry> {
  const tombstone = message.getChild("retracted", ns.RETRACT);
  if (tombstone) return { kind: "text", removal: parseRemoval(tombstone), target: attr(tombstone, "id") || undefined };

  const child = (name: string) => message.getChildren(name).find((other) => other.getNS() === message.getNS());
  const textOf = (name: string) => withoutOverrides(child(name)?.getText() ?? "");
  // The room checks the right to set the subject only for a message of this form (XEP-0045 section 8.1).
  if (child("subject") && !child("body") && !child("thread")) return { kind: "topic", text: textOf("subject") };

  const fastening = message.getChild("apply-to", ns.FASTEN);
  const legacy = fastening?.getChild("retract", ns.RETRACT_0) && fastening;
  const retract = message.getChild("retract", ns.RETRACT) ?? legacy;
  if (retract) return { kind: "retraction", target: attr(retract, "id"), removal: parseRemoval(retract) };

  const reactions = message.getChild("reactions", ns.REACTIONS);
  if (reactions) {
    const emojis = reactions
      .getChildren("reaction")
      .map((reaction) => reaction.getText())
      .filter(isEmoji);
    return {
      kind: "reaction",
      target: attr(reactions, "id"),
      emojis: [...new Set(emojis)].slice(0, MAX_REACTIONS_PER_AUTHOR),
    };
  }

  const text = textOf("body");
  if (!text) return { kind: "other" };

  const notice = message.getChild("notice", ns.NOTICE);
  if (notice || !nick) return { kind: "notice", text, ...parseNotice(notice) };

  const target = attr(message.getChild("replace", ns.CORRECT), "id") || undefined;
  const files = parseAttachments(message);
  const content = splitReply(message, text);
  const firing = message.getChild("firing", ns.ALERTS);
  const handOver = message.getChild("on-call", ns.ALERTS);
  const scope = attr(firing, "scope") || attr(message.getChild("urgent", ns.ALERTS), "id");
  return {
    kind: target ? "correction" : "text",
    target,
    mentioned: message.getChildren("mention", ns.NOTICE).map((mention) => parseMention(mention, text, files)),
    ...(isUrgent(message) && { urgent: true }),
    ...(firing && { firing: true }),
    ...(scope && { scope }),
    ...(handOver && { onCall: attr(handOver, "nick") }),
    ...(attr(firing, "scope") && { isCard: true }),
    ...(message.getChild("unstyled", ns.STYLING) && { unstyled: true }),
    ...(message.getChild("spoiler", ns.SPOILER) && { spoiler: childText(message, "spoiler").trim() }),
    ...content,
    ...splitCaption(content.text, files),
  };
}

function parseMention(element: Element, body: string, files: Attachment[]): Mention {
  const begin = Number(attr(element, "begin"));
  const rest = [...body].slice(begin);
  const name = rest.slice(0, Number(attr(element, "end")) - begin).join("");
  const person = {
    jid: attr(element, "jid"),
    id: attr(element, "id"),
    repeated: attr(element, "repeated") === "true",
    ...(attr(element, "all") === "true" && { all: true as const }),
  };
  if (countMarkers(name.charAt(0)) === 0) return { ...person, name: "", ...(person.id && { label: name }) };
  return { ...person, name, markersToEnd: countMarkers(splitCaption(rest.join(""), files).text) };
}

function parseNotice(notice: Element | undefined) {
  const facts = notice?.getChildren("fact").map((fact) => ({
    type: attr(fact, "type"),
    sites: attr(fact, "sites").split(" ").filter(Boolean),
    more: Number(attr(fact, "more")) || undefined,
    messages: Number(attr(fact, "messages")) || undefined,
    start: Date.parse(attr(fact, "start")) || undefined,
    end: Date.parse(attr(fact, "end")) || undefined,
    user: attr(fact, "user") || undefined,
    text: attr(fact, "text") || undefined,
  }));
  return { notice: attr(notice, "type") || "announcement", peer: domain(attr(notice, "peer")), facts };
}

/** The room writes exactly this header after it has checked the sender. It does not check private messages. */
const isUrgent = (message: Element) =>
  attr(message, "type") === "groupchat" &&
  message
    .getChildren("headers", ns.SHIM)
    .flatMap((headers) => headers.getChildren("header", ns.SHIM))
    .some((header) => attr(header, "name") === "Urgency" && header.getText() === "high");

const MAX_REACTIONS_PER_AUTHOR = 20;

const isEmoji = (text: string) => /^[\p{Extended_Pictographic}\p{Emoji_Component}]{1,16}$/u.test(text);

function parseRemoval(element: Element): Removal {
  const moderation = element.getChild("moderated", ns.MODERATE);
  if (!moderation) return { moderated: false, reason: "" };
  const by = attr(moderation.getChild("occupant-id", ns.OCCUPANT_ID), "id");
  return { moderated: true, reason: childText(element, "reason"), by };
}

/** Separates a reply (XEP-0461) from the quotation that it includes for other clients. Offsets count code points. */
function splitReply(message: Element, body: string): Pick<Entry, "text" | "reply"> {
  const id = attr(message.getChild("reply", ns.REPLY), "id");
  if (!id) return { text: body };
  const range = message
    .getChildren("fallback", ns.FALLBACK)
    .find((fallback) => attr(fallback, "for") === ns.REPLY)
    ?.getChild("body");
  const characters = [...body];
  const start = Number(attr(range, "start"));
  const quote = characters.splice(start, Number(attr(range, "end")) - start).join("");
  return { text: characters.join(""), reply: { id, quote: quote.replace(/^> ?/gm, "").trim() } };
}
