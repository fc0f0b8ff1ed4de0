// Builds the messages that the user sends.
import { t } from "../text/catalogue";
import { type Mark, markContent } from "./alerts";
import * as ns from "./ns";
import { type Element, xml } from "./stanza";

/** A person whom the user has chosen (XEP-0372), and the code units of the name in the draft's text. */
export interface Reference {
  uri: string;
  start: number;
  end: number;
}

export interface Draft {
  text: string;
  references?: Reference[];
  /** The `id` attribute of the message that this one corrects. */
  replaces?: string;
  /** The stanza id of that message. */
  edits?: string;
  reply?: { id: string; nick: string; uri?: string };
  urgent?: boolean;
  files?: { name: string; url: string }[];
  /** The draft is the user's whole set of reactions to a message, and has no text. */
  reaction?: { id: string; emojis: string[] };
  /** The draft deletes the message with this stanza id, and has no text. */
  retracts?: string;
  /** The draft acknowledges or closes alerts, and has no text. */
  mark?: Mark;
}

const codePoints = (text: string) => [...text].length;

export const urgencyHeader = () => xml("headers", { xmlns: ns.SHIM }, xml("header", { name: "Urgency" }, "high"));

export function message(type: "groupchat" | "chat", to: string, id: string, content: Element[]) {
  const privateMarker = type === "chat" && xml("x", { xmlns: ns.MUC_USER });
  return xml("message", { type, to, id }, content, xml("origin-id", { xmlns: ns.SID, id }), privateMarker);
}

/** The result depends only on the arguments, because a room recognises a repeat by its content. */
export function textContent(room: string, draft: Draft) {
  const { text, references = [], replaces, reply, urgent, files = [] } = draft;
  // The fallback names the author and quotes nothing, because a quotation would outlive the deletion of its original.
  // Before the bare link to a file, it would keep other clients from showing the file.
  const prefix = reply?.nick && text ? `${reply.nick}: ` : "";
  const urls = files.map(({ url }) => url);
  const content = [xml("body", {}, prefix + [text, ...urls].filter(Boolean).join("\n"))];
  if (!replaces) content.push(...urls.map((url) => xml("x", { xmlns: ns.OOB }, xml("url", {}, url))));
  if (urgent) content.push(urgencyHeader());
  if (replaces) content.push(xml("replace", { xmlns: ns.CORRECT, id: replaces }));
  if (reply)
    content.push(xml("reply", { xmlns: ns.REPLY, id: reply.id, to: reply.nick ? `${room}/${reply.nick}` : undefined }));
  if (prefix)
    content.push(
      xml("fallback", { xmlns: ns.FALLBACK, for: ns.REPLY }, xml("body", { start: 0, end: codePoints(prefix) })),
    );
  const refer = (uri: string, before: string, name: string) => {
    const range = { begin: codePoints(before), end: codePoints(before + name) };
    content.push(xml("reference", { xmlns: ns.REFERENCE, type: "mention", ...range, uri }));
  };
  // Another person may have the author's nickname by now.
  if (reply?.uri) refer(reply.uri, "", prefix && reply.nick);
  for (const { uri, start, end } of references) refer(uri, prefix + text.slice(0, start), text.slice(start, end));
  return content;
}

function reactionContent(id: string, emojis: string[]) {
  const reactions = emojis.map((emoji) => xml("reaction", {}, emoji));
  return [xml("reactions", { xmlns: ns.REACTIONS, id }, reactions), xml("store", { xmlns: ns.HINTS })];
}

function retractionContent(id: string) {
  return [
    xml("retract", { xmlns: ns.RETRACT, id }),
    xml("fallback", { xmlns: ns.FALLBACK, for: ns.RETRACT }),
    xml("body", {}, t.retractionFallback),
  ];
}

export function draftContent(room: string, draft: Draft) {
  if (draft.reaction) return reactionContent(draft.reaction.id, draft.reaction.emojis);
  if (draft.mark) return [...markContent(draft.mark), xml("store", { xmlns: ns.HINTS })];
  if (draft.retracts) return [...retractionContent(draft.retracts), ...(draft.urgent ? [urgencyHeader()] : [])];
  return textContent(room, draft);
}

export const chatState = (room: string, state: "composing" | "active") =>
  xml("message", { type: "groupchat", to: room }, xml(state, { xmlns: ns.CHAT_STATES }));
