// Requests that manage a room (XEP-0045, XEP-0425).
import { fetchList } from "./discovery";
import { parseForm, submission, type Values } from "./forms";
import { Failure, type Link } from "./link";
import * as ns from "./ns";
import { attr, childText, newId, xml } from "./stanza";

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

export function setTopic(link: Link, room: string, topic: string) {
  if (!link.online) throw Failure.offline();
  link.send(xml("message", { type: "groupchat", to: room, id: newId() }, xml("subject", {}, topic)));
}

/** A room confirms no invitation. It does handle stanzas in order, so a refusal precedes the response to a ping. */
export async function invite(link: Link, room: string, to: string) {
  const id = newId();
  let failure: Failure | undefined;
  const stopListening = link.listen((stanza) => {
    if (attr(stanza, "id") === id && attr(stanza, "type") === "error")
      failure = Failure.parse(stanza.getChild("error"));
  });
  link.send(xml("message", { to: room, id }, xml("x", { xmlns: ns.MUC_USER }, xml("invite", { to }))));
  await link.request("get", room, xml("ping", { xmlns: ns.PING })).finally(stopListening);
  if (failure) throw failure;
}
