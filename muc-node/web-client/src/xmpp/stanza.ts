// Builds and reads stanzas and their addresses.
import { xml as createElement } from "@xmpp/client-core";
import type { Element } from "ltx";

export type { Element };
type Child = Element | Element[] | string | false | undefined;

/** One such character, for example from pasted terminal output, would close the stream. */
const INVALID_IN_XML = /[^\t\n\r\x20-\uD7FF\uE000-\uFFFD\u{10000}-\u{10FFFF}]/gu;

export function xml(
  name: string,
  attrs: Record<string, string | number | undefined> = {},
  ...children: Child[]
): Element {
  const clean = (value: unknown) => (typeof value === "string" ? value.replace(INVALID_IN_XML, "\uFFFD") : value);
  const cleanAttrs = Object.fromEntries(Object.entries(attrs).map(([key, value]) => [key, clean(value)]));
  return createElement(name, cleanAttrs, ...children.filter(Boolean).map(clean));
}

/** A direction override can disguise a name or a link. The replacement keeps character offsets valid. */
export const withoutOverrides = (text: string) => text.replace(/[\u202D\u202E]/g, "\uFFFD");

/** The value of an attribute, or "" if it is absent. */
export const attr = (element: Element | undefined, name: string) =>
  withoutOverrides(String(element?.attrs[name] ?? ""));

/** The text of a child element, or "" if it is absent. */
export const childText = (element: Element | undefined, name: string) =>
  withoutOverrides(element?.getChildText(name) ?? "");

export const isTrue = (value: string | undefined) => value === "true" || value === "1";

export const bare = (jid: string) => jid.replace(/\/.*/s, "");
export const resource = (jid: string) => jid.slice(bare(jid).length + 1);
export const localpart = (jid: string) => bare(jid).replace(/@.*/, "");
export const domain = (jid: string) => bare(jid).replace(/.*@/, "");

/**
 * Returns 96 random bits in hexadecimal, which the compact link sends as 12 bytes. Unlike `crypto.randomUUID`, this also
 * works on a page without TLS.
 */
export const newId = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => byte.toString(16).padStart(2, "0")).join("");

/** A shorter id, which must be unique and unguessable only until the response arrives. */
export const newRequestId = () => btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(6))));
