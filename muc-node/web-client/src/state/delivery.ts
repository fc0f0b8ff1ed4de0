// On which sites the user's messages, deletions and reactions are stored. Only the room knows, and nothing is cached.
import { hasFailed, isWaiting, MAX_IDS_PER_REQUEST, parseDelivery, type Status, watchDelivery } from "../xmpp/delivery";
import { ignoreFailure } from "../xmpp/link";
import type { Element } from "../xmpp/stanza";
import type { Context } from "./context";
import type { Message } from "./transcript";

/** A room forgets its watches when it moves to another node. */
export const RENEW_INTERVAL_MS = 30_000;
/** A healthy ordinary link confirms a message within this time. */
export const NORMAL_CONFIRMATION_MS = 8000;
/** A healthy slow link confirms a message within this time. */
export const SLOW_CONFIRMATION_MS = 60_000;

export type Mark = "underway" | "delayed" | "failed";

/** What the user has done to a message. */
export type Subject = "message" | "deletion" | "reaction";

interface Watch {
  startedAt: number;
  renewAt: number;
  status?: Status;
  mark?: Mark;
}

/** After an edit, what matters is where the new text is. */
const newestId = (message: Message) => message.versions.at(-1) ?? message.id;

const isComplete = (status?: Status) =>
  status && !status.partial && status.sites.every(({ state }) => state === "stored" || state === "file-link");

/** A site that is idle or cannot report causes no mark, because every message would have one. */
function markOf({ status, startedAt }: Watch, now: number): Mark | undefined {
  if (!status) return;
  if (status.sites.some(hasFailed)) return "failed";
  if (status.sites.some(({ state }) => state === "unreachable")) return "delayed";
  if (!status.sites.some(isWaiting) && !status.partial) return;
  const wait = Math.max(now - startedAt, ...status.sites.map(({ waitSeconds }) => waitSeconds * 1000));
  if (wait >= SLOW_CONFIRMATION_MS) return "delayed";
  return wait >= NORMAL_CONFIRMATION_MS ? "underway" : undefined;
}

export class Delivery {
  #watches = new Map<string, Watch>();

  constructor(
    private readonly context: Context,
    private readonly room: string,
    private readonly ownId: () => string | undefined,
  ) {}

  /** The user's entries that make up the message's present state. Files stay with the first version. */
  watchedIds(message: Message) {
    const { author, files, id, kind, removal, stored } = message;
    const isOwn = author === this.ownId() && stored && kind !== "topic" && !removal;
    const versions = isOwn ? [files && id, newestId(message)] : [];
    return [...versions, this.#amendmentId(message)].filter((other) => other !== undefined);
  }

  /** A mark for the text takes precedence over one for the user's reaction to it. */
  of(message: Message): Pick<Watch, "status" | "mark"> & { subject: Subject } {
    const text = message.removal ? {} : this.#ofText(message);
    const amendment = this.#watches.get(this.#amendmentId(message) ?? "");
    if (text.mark || !(amendment?.mark || message.removal)) return { ...text, subject: "message" };
    return { ...amendment, subject: message.removal ? "deletion" : "reaction" };
  }

  #amendmentId({ author, reactions, removal, retractionId }: Message) {
    const ownId = this.ownId() ?? "";
    if (removal) return (removal.by ?? author) === ownId ? retractionId : undefined;
    const reaction = reactions.get(ownId);
    return reaction?.stored ? reaction.id : undefined;
  }

  #ofText(message: Message): Pick<Watch, "status" | "mark"> {
    const newest = this.#watches.get(newestId(message));
    if (!message.files || !newest?.status) return newest ?? {};
    const first = this.#watches.get(message.id);
    if (!first?.status) return { mark: newest.mark };
    const withFiles = new Map(first.status.sites.map((site) => [site.domain, site]));
    const sites = newest.status.sites.map((site) => (site.state === "stored" && withFiles.get(site.domain)) || site);
    return {
      status: { sites, partial: newest.status.partial || first.status.partial },
      mark: newest.mark ?? first.mark,
    };
  }

  /** Follows exactly these messages. Call it periodically: each call sends at most one request, for the newest due. */
  follow(messages: Message[], now = Date.now()) {
    const ids = messages.flatMap((message) => this.watchedIds(message));
    this.#watches = new Map(ids.map((id) => [id, this.#watches.get(id) ?? { startedAt: now, renewAt: 0 }]));
    this.#updateMarks(now);
    const due = [...this.#watches]
      .filter(([, { status, renewAt }]) => renewAt <= now && !isComplete(status))
      .slice(-MAX_IDS_PER_REQUEST);
    if (due.length === 0) return;
    // Renewals at the same moment share a request and its response.
    for (const [, watch] of due) watch.renewAt = now - (now % RENEW_INTERVAL_MS) + RENEW_INTERVAL_MS;
    watchDelivery(
      this.context.link,
      this.room,
      due.map(([id]) => id),
    ).catch(ignoreFailure);
  }

  receive(delivery: Element, now = Date.now()) {
    const { ids, status } = parseDelivery(delivery);
    for (const id of ids) {
      const watch = this.#watches.get(id);
      if (watch) watch.status = status;
    }
    this.#updateMarks(now);
  }

  /** Makes all watches due, because they ended with the session. */
  rewind() {
    for (const watch of this.#watches.values()) watch.renewAt = 0;
  }

  #updateMarks(now: number) {
    for (const watch of this.#watches.values()) {
      let mark = markOf(watch, now);
      // The end of an outage must not remove the mark before the site has confirmed the message.
      if (watch.mark === "delayed") mark = markOf({ ...watch, startedAt: -Infinity }, now);
      if (mark === watch.mark) continue;
      watch.mark = mark;
      this.context.changed();
    }
  }
}
