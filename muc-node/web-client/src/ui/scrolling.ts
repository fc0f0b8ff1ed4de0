// Ties a transcript's scroll position to the history's window and to the read position.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { hasAttention } from "../browser/notifications";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { ignoreFailure } from "../xmpp/link";

const LOAD_DISTANCE_PX = 400;
const BOTTOM_DISTANCE_PX = 30;
/** `clientHeight` is rounded, and `scrollTop` is not. */
const ROUNDING_PX = 1;
const TARGET_MARGIN_PX = 100;
const RETRY_DELAY_MS = 3000;

export function jumpToLatest({ history, state, occupancy, context }: Room) {
  history.following = true;
  if (!history.atEnd && state === "ready" && occupancy.archived) history.loadLatest().catch(ignoreFailure);
  context.changed();
}

const distanceToBottom = (box: HTMLElement) => box.scrollHeight - box.scrollTop - box.clientHeight;

export class Scroller {
  /** The history is at the place where the view should start. */
  opened = false;
  /** The entry after which "New messages" appears. */
  readUpTo = "";
  /** The selector of the element to scroll to after the next render. */
  #target = "";
  /** A visible message, which keeps its place on the screen when the content above it changes. */
  #anchor?: { element: HTMLElement; top: number };
  #scrollTop = 0;
  #height = 0;
  #paused = false;

  constructor(private readonly room: Room) {}

  /** Starts at the linked message, at the first unread one, or at the end. */
  async open(linked?: string) {
    const { history, unread, occupancy, context } = this.room;
    this.opened = false;
    if (unread.count > 0) this.readUpTo = unread.position;
    const start = linked ?? (unread.count > 0 ? unread.position : "");
    if (occupancy.archived) {
      if (start) await history.loadAround(start).then(() => history.loadNewer());
      else if (!history.atEnd) await history.loadLatest();
    }
    if (linked && !history.has(linked)) context.report(t.messageGone, this.room.jid);
    if (start) this.#target = linked ? ".linked" : ".divider.new";
    this.opened = true;
    context.changed();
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
    if (history.atEnd && history.following && hasAttention()) unread.markRead(history.entries);
    else if (unread.count > 0) this.readUpTo = unread.position;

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
  return { ref, scroller };
}
