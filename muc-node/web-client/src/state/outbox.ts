// The messages, reactions, deletions and marks that a room has not yet confirmed. A repeat has the same `origin-id`, so
// the room stores it once.
import type { Failure } from "../xmpp/link";
import { type Draft, draftContent, message } from "../xmpp/outgoing";
import { newId } from "../xmpp/stanza";
import { ACKNOWLEDGEMENT } from "./acknowledgements";
import type { Context } from "./context";
import { OUTBOX_PREFIX } from "./store";

/** A room recognises repeats for 24 hours. The user decides about older messages. */
export const MAX_AUTOMATIC_AGE_MS = 23 * 3_600_000;
export const RESEND_INTERVAL_MS = 15_000;
const OVERDUE_AFTER_MS = 1500;

export interface Pending {
  id: string;
  draft: Draft;
  queuedAt: number;
  /** Why the message waits for the user's decision. */
  held?: { condition: string; message: string };
}

export class Outbox {
  items: Pending[] = [];
  /** The ids of the messages that only this tab knows, and that closing it would lose. */
  readonly unsaved = new Set<string>();
  readonly #sentAt = new Map<string, number>();
  readonly #overdue = new Set<string>();
  /** Each message has its own key, so that tabs do not overwrite each other. */
  readonly #prefix: string;

  constructor(
    private readonly context: Context,
    private readonly room: string,
  ) {
    this.#prefix = `${OUTBOX_PREFIX}${room}/`;
    const { store } = context;
    this.items = store.keys(this.#prefix).flatMap((key) => store.get<Pending>(key) ?? []);
    this.items.sort((a, b) => a.queuedAt - b.queuedAt);
  }

  /** The items to show. A reaction, a deletion or a mark normally takes effect so soon that its row would only flicker. */
  get noticeable() {
    return this.items.filter(
      ({ id, draft, held }) =>
        !(draft.reaction || draft.retracts || draft.mark) || held || !this.#sentAt.has(id) || this.#overdue.has(id),
    );
  }

  /** The noticeable items that acknowledge or close alerts. */
  get marks() {
    return this.noticeable.filter(({ draft }) => draft.mark ?? draft.reaction?.emojis.includes(ACKNOWLEDGEMENT));
  }

  reactionTo(id: string) {
    return this.items.find(({ draft }) => draft.reaction?.id === id);
  }

  editOf({ id }: { id: string }) {
    return this.items.find(({ draft }) => draft.edits === id);
  }

  add(draft: Draft) {
    // A repeat of an earlier edit or set of reactions would replace this one.
    const { edits, reaction } = draft;
    const outdated = edits ? this.editOf({ id: edits }) : reaction && this.reactionTo(reaction.id);
    if (outdated) this.remove(outdated.id);
    const item = { id: newId(), draft, queuedAt: Math.max(Date.now(), (this.items.at(-1)?.queuedAt ?? 0) + 1) };
    this.items.push(item);
    this.#save(item);
  }

  /** Sends the messages that are due. The user must be in the room. */
  flush(now = Date.now()) {
    for (const item of this.items) {
      if (!this.unsaved.has(item.id) && !this.context.store.get(this.#prefix + item.id)) {
        // Another tab has delivered or discarded the message.
        this.remove(item.id);
      } else if (item.held) {
        continue;
      } else if (now - item.queuedAt > MAX_AUTOMATIC_AGE_MS) {
        item.held = { condition: "too-old", message: "" };
        this.#save(item);
      } else if (now - (this.#sentAt.get(item.id) ?? 0) >= RESEND_INTERVAL_MS) {
        this.#sentAt.set(item.id, now);
        this.context.link.send(message("groupchat", this.room, item.id, draftContent(this.room, item.draft)));
      } else if (now - item.queuedAt > OVERDUE_AFTER_MS && !this.#overdue.has(item.id)) {
        this.#overdue.add(item.id);
        this.context.changed();
      }
    }
  }

  /** Makes all messages due, because the connection that carried them has ended. */
  rewind() {
    this.#sentAt.clear();
  }

  fail(id: string, failure: Failure) {
    const item = this.items.find((other) => other.id === id);
    if (item && !failure.temporary) {
      item.held = { condition: failure.condition, message: failure.message };
      this.#save(item);
    }
  }

  retry(item: Pending) {
    item.held = undefined;
    item.queuedAt = Date.now();
    this.#sentAt.delete(item.id);
    this.#save(item);
  }

  remove(id: string) {
    this.items = this.items.filter((item) => item.id !== id);
    this.unsaved.delete(id);
    this.#sentAt.delete(id);
    this.#overdue.delete(id);
    this.context.store.delete(this.#prefix + id);
    this.context.changed();
  }

  #save(item: Pending) {
    if (!this.context.store.set(this.#prefix + item.id, item)) this.unsaved.add(item.id);
    this.context.changed();
  }
}
