// Decides how a message alerts the user. The node applies the same rules to push.
import { type Alert, wordAlert } from "../text/alert";
import { t } from "../text/catalogue";
import { summaryOf } from "../text/format";
import type { Entry, Mention } from "../xmpp/entry";

export interface Place {
  room: string;
  name: string;
  author: string;
  private?: boolean;
}

/** An urgent message with `@name` pages only those people, unless it also has `@all`. `isOwn` finds the user's mentions. */
export function alertOf(entry: Entry, place: Place, isOwn: (mention: Mention) => boolean): Alert {
  const { id, mentioned = [], unstyled } = entry;
  const isAuthor = (mention: Mention) => (mention.jid ? mention.jid === entry.jid : mention.id === entry.author);
  const addressed = mentioned.filter((mention) => mention.name && !mention.all && !isAuthor(mention));
  const named = !!entry.urgent && addressed.some(isOwn);
  const urgent = named || (entry.urgent && (addressed.length === 0 || mentioned.some(({ all }) => all)));
  const pushed = entry.urgent || place.private || mentioned.some((mention) => mention.all || isOwn(mention));
  return { ...wordAlert({ ...place, id, text: summaryOf(entry), urgent, named }, t.alerts), styled: !unstyled, pushed };
}
