// Ties a transcript's scroll position to the history's window and to the read position.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { hasAttention } from "../browser/attention";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { ignoreFailure } from "../xmpp/link";
import { useWindowEvent } from "./hooks";

const LOAD_DISTANCE_PX = 400;
const BOTTOM_DISTANCE_PX = 30;
/** `clientHeight` is rounded, and `scrollTop` is not. */
const ROUNDING_PX = 1;
const TARGET_MARGIN_PX = 100;
const RETRY_DELAY_MS = 3000;
/** After this time without input, showing a mention must not cancel its notification on the user's phone. */
const UNATTENDED_AFTER_MS = 60_000;
const INPUT_EVENTS = ["keydown", "pointerdown", "pointermove", "wheel", "click", "hashchange"];

export function jumpToLatest({ history, state, occupancy, context, unread }: Room) {
  unread.held = false;
  history.following = true;
  if (!history.atEnd && state === "ready" && occupancy.archived) history.loadLatest().catch(ignoreFailure);
  context.changed();
}

const distanceToBottom = (box: HTMLElement) => box.scrollHeight - box.scrollTop - box.clientHeight;

/** A message that is taller than half of the box must fill that much of it. */
function isOnScreen({ offsetTop, offsetHeight }: HTMLElement, { scrollTop, clientHeight }: HTMLElement) {
  const visible = Math.min(offsetTop + offsetHeight, scrollTop + clientHeight) - Math.max(offsetTop, scrollTop);
  return visible > 0 && visible + ROUNDING_PX >= Math.min(offsetHeight, clientHeight / 2);
}

export class Scroller {
  /** The history is at the place where the view should start. */
  opened = false;
  /** The entry after which "New messages" appears. */
  readUpTo = "";
  /** The selector of the element to scroll to after the next render. */
  #target = "";
  /** The target is a message of the inbox, which a screen reader should read. */
  #focusesTarget = false;
  /** A visible message, which keeps its place on the screen when the content above it changes. */
  #anchor?: { element: HTMLElement; top: number };
  #scrollTop = 0;
  #height = 0;
  #paused = false;
  #lastInput = Date.now();

  constructor(private readonly room: Room) {}

  /** Starts at the linked message, at the first unread one, or at the end. */
  async open(linked?: string) {
    const { history, inbox, unread, occupancy, context } = this.room;
    this.opened = unread.held = false;
    this.#focusesTarget = inbox.has(linked);
    if (unread.count > 0) this.readUpTo = unread.position;
    const start = linked ?? (unread.count > 0 ? unread.position : "");
    if (occupancy.archived && start) {
      await history.loadAround(start);
      // Otherwise, the view would be at the window's end until the next page arrives.
      if (linked) this.#target = ".linked";
      if (!linked || !history.isFull) await history.loadNewer();
    } else if (occupancy.archived && !history.atEnd) {
      await history.loadLatest();
    }
    if (linked && !history.has(linked)) {
      context.report(t.messageGone, this.room.jid);
      if (occupancy.archived) this.room.recountLater();
      else inbox.see(linked);
    }
    if (start) this.#target = linked ? ".linked" : ".divider.new";
    this.opened = true;
    context.changed();
  }

  get #isAttended() {
    return Date.now() - this.#lastInput < UNATTENDED_AFTER_MS;
  }

  onInput() {
    if (!this.#isAttended) this.room.context.changed();
    this.#lastInput = Date.now();
  }

  onScroll(box: HTMLElement) {
    const { history, context } = this.room;
    const { following } = history;
    if (box.scrollTop !== this.#scrollTop) this.#followIfAtBottom(box);
    this.#settle(box);
    if (following !== history.following) context.changed();
  }

  onLayout(box: HTMLElement) {
    // On a phone, the room's details hide the transcript.
    if (box.clientHeight === 0) return;
    const target = this.#target && box.querySelector<HTMLElement>(this.#target);
    // The browser itself scrolls up when the box grows, as it does when sending shrinks the message box.
    const growth = Math.max(0, box.clientHeight - this.#height);
    // The user can have scrolled up although the event has not arrived yet.
    if (box.scrollTop < this.#scrollTop - growth - ROUNDING_PX) this.#followIfAtBottom(box);
    if (target) {
      box.scrollTop = target.offsetTop - TARGET_MARGIN_PX;
      if (this.#focusesTarget) target.focus({ preventScroll: true });
      this.#followIfAtBottom(box);
      this.room.context.changed();
    } else if (this.room.history.following) {
      box.scrollTop = box.scrollHeight;
    } else if (this.#anchor?.element.isConnected && this.#anchor.element.offsetTop !== this.#anchor.top) {
      box.scrollTop = this.#scrollTop + this.#anchor.element.offsetTop - this.#anchor.top;
    }
    this.#target = "";
    this.#settle(box);
  }

  #followIfAtBottom(box: HTMLElement) {
    const { history } = this.room;
    history.following = distanceToBottom(box) < BOTTOM_DISTANCE_PX && (history.atEnd || history.following);
  }

  #settle(box: HTMLElement) {
    const { history, unread, state, occupancy } = this.room;
    const element = [...box.querySelectorAll("article")].find(
      (article) => article.offsetTop + article.offsetHeight > box.scrollTop,
    );
    this.#anchor = element && { element, top: element.offsetTop };
    this.#scrollTop = box.scrollTop;
    this.#height = box.clientHeight;
    if (!this.opened || this.#target || state !== "ready") return;

    if (history.atEnd && distanceToBottom(box) < BOTTOM_DISTANCE_PX) history.following = true;
    const isReading = hasAttention() && !unread.held;
    if (isReading && this.#isAttended) this.#markSeen(box);
    if (history.atEnd && history.following && isReading) {
      unread.markRead(history.entries);
    } else if (unread.count > 0 && this.readUpTo !== unread.position) {
      this.readUpTo = unread.position;
      this.room.context.changed();
    }

    if (history.loading || this.#paused || !occupancy.archived) return;
    if (!history.atEnd && distanceToBottom(box) < LOAD_DISTANCE_PX) {
      // After a long absence, the view stays where the user stopped reading.
      this.#pauseDuring(history.loadNewer().then(() => (history.following &&= history.atEnd)));
    } else if (
      !history.atStart &&
      box.scrollTop < LOAD_DISTANCE_PX &&
      (!history.isFull || distanceToBottom(box) >= LOAD_DISTANCE_PX)
    ) {
      // A full window of mostly reactions is near both edges, and would otherwise move back and forth for ever.
      this.#pauseDuring(history.loadOlder());
    }
  }

  #markSeen(box: HTMLElement) {
    const { history, inbox } = this.room;
    for (const { id } of inbox.pending) {
      const message = history.messages.find(({ versions }) => versions.includes(id));
      const article = message && box.querySelector<HTMLElement>(`[data-id="${CSS.escape(message.id)}"]`);
      if (article && isOnScreen(article, box)) inbox.see(id);
    }
  }

  #pauseDuring(load: Promise<unknown>) {
    const resume = () => {
      this.#paused = false;
      this.room.context.changed();
    };
    this.#paused = true;
    load.then(resume, () => setTimeout(resume, RETRY_DELAY_MS));
  }
}

export function useScrolling(room: Room, linked?: string) {
  const ref = useRef<HTMLDivElement>(null);
  const [scroller] = useState(() => new Scroller(room));
  const ready = room.state === "ready";

  useLayoutEffect(() => void (scroller.opened = false), [scroller, linked]);
  useLayoutEffect(() => {
    // After a failure, scrolling loads what is missing.
    if (ready && !scroller.opened) scroller.open(linked).catch(() => (scroller.opened = true));
  }, [scroller, ready, linked]);
  useLayoutEffect(() => {
    if (ref.current) scroller.onLayout(ref.current);
  });
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => room.context.changed());
    if (ref.current) observer.observe(ref.current);
    return () => {
      observer.disconnect();
      room.history.following = true;
    };
  }, [room]);
  useLayoutEffect(() => {
    const listener = () => scroller.onInput();
    for (const name of INPUT_EVENTS) addEventListener(name, listener, { passive: true });
    return () => INPUT_EVENTS.forEach((name) => removeEventListener(name, listener));
  }, [scroller]);
  useWindowEvent("click", ({ target }) => {
    // A link to the current address causes no navigation.
    if (linked && ready && target instanceof Element && target.closest("a")?.href === location.href)
      scroller.open(linked).catch(() => (scroller.opened = true));
  });
  return { ref, scroller };
}
