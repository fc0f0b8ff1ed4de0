// Words a room's notice in the user's language and time zone.
import type { Entry, Fact } from "../xmpp/entry";
import { t } from "./catalogue";
import { formatPeriod, formatTimeOn } from "./format";

/** Returns nothing if there is no template, or if the fact lacks one of its values. */
function fill(template: string | undefined, { sites, more, messages, start, end, user, text }: Fact, at: number) {
  const values = new Map([
    ["{sites}", sites.join(", ") + (more ? ` ${t.andMore(more)}` : "")],
    ["{messages}", messages ? t.messageCount(messages) : t.someMessages],
    ["{start}", start && formatTimeOn(start, at)],
    ["{end}", end && formatTimeOn(end, at)],
    ["{period}", start && end && formatPeriod(start, end, at)],
    ["{user}", user],
    ["{text}", text],
  ]);
  const parts = template?.split(/(\{\w+\})/).map((part) => (values.has(part) ? values.get(part) || undefined : part));
  return parts?.includes(undefined) ? undefined : parts?.join("");
}

/** The node's English text stands in for whatever the catalogue cannot express, so that nothing is lost. */
export function wordNotice(entry: Entry, siteName = (domain: string) => domain) {
  const { notice = "", peer, text, at } = entry;
  const facts = entry.facts?.map((fact) => ({ ...fact, sites: fact.sites.map(siteName) })) ?? [];
  const known = facts.length > 0 ? facts : [{ type: notice, sites: peer ? [siteName(peer)] : [] }];
  const headlines = known.flatMap((fact) => fill(t.noticeHeadlines.get(fact.type), fact, at) ?? []);
  const details = facts.flatMap((fact) => fill(t.noticeDetails.get(fact.type), fact, at) ?? []);
  if (headlines.length === 0) return { headline: text, details: [] };
  const isWorded = (fact: Fact) => fill(t.noticeHeadlines.get(fact.type) ?? t.noticeDetails.get(fact.type), fact, at);
  const isComplete = facts.length > 0 && facts.every(isWorded);
  return { headline: headlines.join(" · "), details: isComplete ? details : [text] };
}
