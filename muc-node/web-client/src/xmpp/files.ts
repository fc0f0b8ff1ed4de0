// Upload slots (XEP-0363), and the files that a room has attached to a message.
import { Failure, type Link } from "./link";
import * as ns from "./ns";
import { attr, type Element, xml } from "./stanza";

const MAX_FILES_PER_MESSAGE = 16;
const MAX_NAME_CHARACTERS = 255;
const FILE_ID = /^[0-9a-f]{40}$/;
const FILE_LINK = /https?:\/\/[^\s/]+\/files\/([0-9a-f]{40})\/(?:[0-9a-f]{28}\/)?[\w.~%-]*/g;

export interface Attachment {
  id: string;
  name: string;
  /** Only for the body of a message. Requests use `pathOf`, so they carry the login and never leave this site. */
  url: string;
}

/** Control characters could disguise a name's extension. */
export const displayName = (name: string) =>
  [...name.replace(/[\p{Cc}\p{Bidi_Control}]/gu, "\uFFFD")].slice(-MAX_NAME_CHARACTERS).join("");

function nameIn(url: string) {
  const segment = url.slice(url.lastIndexOf("/") + 1);
  try {
    return displayName(decodeURIComponent(segment));
  } catch {
    return displayName(segment);
  }
}

/** The node ignores the name, but the browser would resolve one that consists of dots. */
export const pathOf = ({ id, name }: Attachment) => `/files/${id}/${encodeURIComponent(name.replace(/^\.*$/, "_"))}`;

/** Only the room can add these elements. A link or an XEP-0066 element without one stays text. */
export function parseAttachments(message: Element): Attachment[] {
  return message
    .getChildren("file", ns.FILES)
    .slice(0, MAX_FILES_PER_MESSAGE)
    .map((file) => ({ id: attr(file, "id"), name: nameIn(attr(file, "url")), url: attr(file, "url") }))
    .filter(({ id }) => FILE_ID.test(id));
}

/** Takes the links to `files` out of a body, whichever site they name, which leaves the caption. */
export function splitCaption(body: string, files: Attachment[]): { text: string; files?: Attachment[] } {
  if (files.length === 0) return { text: body };
  const text = body.replace(FILE_LINK, (link, id) => (files.some((file) => file.id === id) ? "" : link));
  return { text: text.replace(/^\n+/, "").trimEnd(), files };
}

export async function requestSlot(link: Link, service: string, { name, size, type }: File) {
  const request = xml("request", { xmlns: ns.UPLOAD, filename: name, size, "content-type": type || undefined });
  const slot = await link.request("get", service, request);
  const put = attr(slot?.getChild("put"), "url");
  const url = attr(slot?.getChild("get"), "url");
  if (!put || !url) throw new Failure("undefined-condition");
  // The page's origin differs from the public one behind a forwarded port.
  const { pathname, search } = new URL(put);
  return { path: pathname + search, url };
}
