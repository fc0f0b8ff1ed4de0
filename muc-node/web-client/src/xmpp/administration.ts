// Requests that manage a room (XEP-0045, XEP-0425).
import { fetchList } from "./discovery";
import { parseForm, submission, type Values } from "./forms";
import { Failure, failedWith, type Link } from "./link";
import * as ns from "./ns";
import { attr, childText, type Element, newId, xml } from "./stanza";

export const AFFILIATIONS = ["owner", "admin", "member", "outcast"] as const;
export type Affiliation = (typeof AFFILIATIONS)[number];
export type Rights = { nick: string; role: string } | { jid: string; affiliation: string };

const reasonElement = (reason: string) => reason && xml("reason", {}, reason);

export function setRights(link: Link, room: string, rights: Rights, reason = "") {
  return link.request("set", room, xml("query", { xmlns: ns.MUC_ADMIN }, xml("item", rights, reasonElement(reason))));
}

export async function fetchAffiliated(link: Link, room: string, affiliation: Affiliation) {
  const items = await fetchList(link, room, ns.MUC_ADMIN, xml("item", { affiliation }));
  return items.map((item) => ({ jid: attr(item, "jid"), affiliation, reason: childText(item, "reason") }));
}

export function moderate(link: Link, room: string, id: string, reason: string) {
  return link.request(
    "set",
    room,
    xml("moderate", { xmlns: ns.MODERATE, id }, xml("retract", { xmlns: ns.RETRACT }), reasonElement(reason)),
  );
}

export function destroy(link: Link, room: string, reason: string) {
  return link.request("set", room, xml("query", { xmlns: ns.MUC_OWNER }, xml("destroy", {}, reasonElement(reason))));
}

/** `xmlns` selects the configuration form or the registration form. */
export const fetchForm = async (link: Link, room: string, xmlns: string) =>
  parseForm(await link.request("get", room, xml("query", { xmlns })));
export const submitForm = (link: Link, room: string, xmlns: string, values: Values) =>
  link.request("set", room, xml("query", { xmlns }, submission(values)));

export const setTopic = (link: Link, room: string, topic: string) =>
  sendChecked(link, room, xml("message", { type: "groupchat", to: room, id: newId() }, xml("subject", {}, topic)));

/** `name` is `me`, `nobody` or `@NAME`. */
export const handOver = (link: Link, room: string, name: string) =>
  sendChecked(
    link,
    room,
    xml("message", { type: "groupchat", to: room, id: newId() }, xml("on-call", { xmlns: ns.ALERTS, name })),
  );

export const invite = (link: Link, room: string, to: string) =>
  sendChecked(
    link,
    room,
    xml("message", { to: room, id: newId() }, xml("x", { xmlns: ns.MUC_USER }, xml("invite", { to }))),
    // A copy forwards an owner's invitation to the room's site. Unlike a ping, this request takes the same route.
    () =>
      fetchAffiliated(link, room, "owner").catch((error: unknown) => {
        if (!failedWith(error, "forbidden", "recipient-unavailable")) throw error;
      }),
  );

export const ping = (link: Link, room: string) => link.request("get", room, xml("ping", { xmlns: ns.PING }));

/**
 * Fails if the room refuses the message or cannot be reached. A room handles stanzas in order, so a refusal precedes
 * the response to `probe`.
 */
export async function sendChecked(
  link: Link,
  room: string,
  message: Element,
  probe: () => Promise<unknown> = () => ping(link, room),
) {
  let failure: Failure | undefined;
  const stopListening = link.listen((stanza) => {
    if (attr(stanza, "id") === attr(message, "id") && attr(stanza, "type") === "error")
      failure = Failure.parse(stanza.getChild("error"));
  });
  link.send(message);
  await probe().finally(stopListening);
  if (failure) throw failure;
}
