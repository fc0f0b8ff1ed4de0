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
/** After this time without input, showing a message must not mark it as read on the user's phone. */
const UNATTENDED_AFTER_MS = 60_000;
/** For this long after a keystroke, suggestions can change the height of the message box several times in a frame. */
const TYPING_MS = 1000;
const INPUT_EVENTS = ["keydown", "input", "pointerdown", "pointermove", "wheel", "click", "hashchange"];

export function jumpToLatest({ history, state, occupancy, context, unread }: Room) {
  unread.held = false;
  history.following = true;
  if (!history.atEnd && state === "ready" && occupancy.archived) history.loadLatest().catch(ignoreFailure);
  context.changed();
}

const distanceToBottom = (box: HTMLElement) => box.scrollHeight - box.scrollTop - box.clientHeight;
const bottomOf = (row: HTMLElement) => row.offsetTop + row.offsetHeight;
const rowOf = (box: HTMLElement, id?: string) =>
  id ? box.querySelector<HTMLElement>(`[data-id="${CSS.escape(id)}"]`) : null;

/** A message that is taller than half of the box must fill that much of it. */
export function isOnScreen(row: HTMLElement, { scrollTop, clientHeight }: HTMLElement) {
  const visible = Math.min(bottomOf(row), scrollTop + clientHeight) - Math.max(row.offsetTop, scrollTop);
  return visible > 0 && visible + ROUNDING_PX >= Math.min(row.offsetHeight, clientHeight / 2);
}

export class Scroller {
  /** The history is at the place where the view should start. */
  opened = false;
  /** The message that the address names. */
  linked?: string;
  /** The message before which "New messages" appears. */
  divider?: string;
  /** Some unread messages are off the screen. */
  hasUnread = false;
  /** The next unread message takes the divider. Otherwise, it stays in place while the user reads on. */
  #movesDivider = true;
  /** The selector of the element to scroll to after the next render. */
  #target = "";
  /** `#target` after that render. It waits here while the transcript is hidden. */
  #drawnTarget = "";
  #focusesTarget = false;
  /** A visible message, which keeps its place on the screen when the content above it changes. */
  #anchor?: { element: HTMLElement; top: number };
  /** The last render has drawn the end of the room. The history can be a page ahead of it. */
  #showsEnd = false;
  #scrollTop = 0;
  #height = 0;
  #paused = false;
  #lastInput = Date.now();
  #wasTyping = false;

  constructor(private readonly room: Room) {}

  /** Starts at the linked message, at the first unread one, or at the end. After a failure, scrolling loads the rest. */
  open(link?: string) {
    this.#focusesTarget = !!link;
    return this.#move(() => (link ? this.#loadLinked(link) : this.#loadStart(this.room.unread.opensAtFirst)));
  }

  showFirstUnread() {
    this.#focusesTarget = true;
    return this.#move(() => this.#loadStart(true));
  }

  async #move(load: () => Promise<void>) {
    this.opened = this.room.unread.held = false;
    await load().catch(ignoreFailure);
    this.opened = true;
    this.room.context.changed();
  }

  async #loadLinked(link: string) {
    const { history, inbox, occupancy, context, jid } = this.room;
    this.linked = occupancy.archived ? await history.loadAround(link) : history.find(link)?.id;
    // Otherwise, the view would be at the window's end until the next page arrives.
    this.#target = ".linked";
    if (occupancy.archived && !history.isFull) await history.loadNewer();
    this.#target = ".linked";
    this.#placeDivider();
    if (this.linked) return;
    context.report(t.messageGone, jid);
    if (occupancy.archived) this.room.recountLater();
    else inbox.see(link);
  }

  async #loadStart(isAtUnread: boolean) {
    const { history, unread, occupancy } = this.room;
    if (occupancy.archived && isAtUnread) await unread.loadFirst();
    else if (occupancy.archived && !history.atEnd) await history.loadLatest();
    this.#placeDivider();
    if (isAtUnread) this.#target = ".divider.new";
  }

  #placeDivider(first = this.room.unread.first) {
    if (!first) return;
    this.#movesDivider = false;
    if (first.id !== this.divider) this.room.context.changed();
    this.divider = first.id;
  }

  get #isAttended() {
    return Date.now() - this.#lastInput < UNATTENDED_AFTER_MS;
  }

  /** A box that grows and shrinks again between two frames has scrolled, and its height shows no reason. */
  get #isTyping() {
    return this.#wasTyping && Date.now() - this.#lastInput < TYPING_MS;
  }

  onInput({ type }: Event) {
    if (!this.#isAttended) this.room.context.changed();
    this.#lastInput = Date.now();
    this.#wasTyping = type === "input";
    // The user has begun to write while the linked message was loading.
    if (this.#wasTyping) this.#focusesTarget = false;
  }

  /** The user has opened or closed a part of a message, which must stay in view. */
  onToggle() {
    this.room.history.following = false;
    this.room.context.changed();
  }

  onScroll(box: HTMLElement) {
    const { history, context } = this.room;
    const { following } = history;
    if (box.clientHeight === 0) return;
    if (box.clientHeight !== this.#height || this.#isTyping) return this.onLayout(box);
    if (box.scrollTop !== this.#scrollTop) this.#followIfAtBottom(box);
    this.#settle(box, Math.max(0, box.scrollTop - this.#scrollTop));
    if (following !== history.following) context.changed();
  }

  onRender(box: HTMLElement) {
    this.#showsEnd = this.room.history.atEnd;
    if (this.#target) this.#drawnTarget = this.#target;
    this.#target = "";
    this.onLayout(box);
  }

  /** Call it in the same frame as each change of the box's size. */
  onLayout(box: HTMLElement) {
    // On a phone, the room's details and the search hide the transcript.
    if (box.clientHeight === 0) return;
    const { history, context } = this.room;
    const { following } = history;
    const target = this.#drawnTarget && box.querySelector<HTMLElement>(this.#drawnTarget);
    // The browser itself scrolls up when the box grows, as it does when sending shrinks the message box.
    const growth = Math.max(0, box.clientHeight - this.#height);
    // The user can have scrolled although the event has not arrived yet.
    if (box.scrollTop < this.#scrollTop - growth - ROUNDING_PX && !this.#isTyping) this.#followIfAtBottom(box);
    const scrolled = target ? 0 : Math.max(0, box.scrollTop - this.#scrollTop);
    if (target) {
      box.scrollTop = target.offsetTop - TARGET_MARGIN_PX;
      if (this.#focusesTarget) (target.matches("article") ? target : box).focus({ preventScroll: true });
      // The target is set again after the next page, by when the user may have moved on to one of its buttons.
      this.#focusesTarget = false;
      this.#followIfAtBottom(box);
    } else if (history.following) {
      box.scrollTop = box.scrollHeight;
    } else if (this.#anchor?.element.isConnected && this.#anchor.element.offsetTop !== this.#anchor.top) {
      box.scrollTop = this.#scrollTop + scrolled + this.#anchor.element.offsetTop - this.#anchor.top;
    }
    this.#drawnTarget = "";
    this.#settle(box, scrolled);
    if (following !== history.following) context.changed();
  }

  #followIfAtBottom(box: HTMLElement) {
    const { history } = this.room;
    history.following = distanceToBottom(box) < BOTTOM_DISTANCE_PX && (this.#showsEnd || history.following);
  }

  /** `scrolled` is the distance in pixels by which the user has just scrolled down. */
  #settle(box: HTMLElement, scrolled: number) {
    const { history, state, occupancy } = this.room;
    const element = [...box.querySelectorAll("article")].find((article) => bottomOf(article) > box.scrollTop);
    this.#anchor = element && { element, top: element.offsetTop };
    this.#scrollTop = box.scrollTop;
    this.#height = box.clientHeight;
    if (!this.opened || this.#target || this.#drawnTarget || state !== "ready") return;

    if (this.#showsEnd && history.atEnd && distanceToBottom(box) < BOTTOM_DISTANCE_PX) history.following = true;
    this.#read(box, scrolled);

    if (history.loading || this.#paused || !occupancy.archived) return;
    if (history.isStale || (!history.atEnd && distanceToBottom(box) < LOAD_DISTANCE_PX)) {
      // After a long absence, the view stays where the user stopped reading.
      this.#pauseDuring(history.loadNewer().then(() => (history.following &&= history.atEnd)));
    } else if (
      !history.atStart &&
      box.scrollTop < LOAD_DISTANCE_PX &&
      (!history.isFull || distanceToBottom(box) >= LOAD_DISTANCE_PX)
    ) {
      // A full window of short messages can be near both edges, and would otherwise move back and forth for ever.
      this.#pauseDuring(history.loadOlder());
    }
  }

  /** The read position moves only through messages that the view shows or has scrolled over, and never across a jump. */
  #read(box: HTMLElement, scrolled: number) {
    const { history, unread, context } = this.room;
    const { first } = unread;
    const firstRow = rowOf(box, first?.id);
    // A message that has just been loaded has no row before the next render.
    const isReached = firstRow ? bottomOf(firstRow) > box.scrollTop - scrolled : !first && !!unread.rest;
    if (!unread.held && (scrolled > 0 || (hasAttention() && this.#isAttended))) {
      this.#markSeen(box);
      const bottom = box.scrollTop + box.clientHeight + (history.following ? BOTTOM_DISTANCE_PX : ROUNDING_PX);
      const last = [...box.querySelectorAll<HTMLElement>(":scope > [data-id]")].findLast(
        (row) => bottomOf(row) <= bottom,
      );
      if (isReached) unread.markReadUpTo(last?.dataset.id);
    }
    // A message that is read as it arrives needs no divider.
    const isNew = firstRow && this.#movesDivider && (unread.count > 0 || !history.following);
    if (unread.held || isNew) this.#placeDivider(first);
    if (unread.count === 0) this.#movesDivider = true;
    const isArriving = history.following && (isReached || (!!first && !firstRow));
    const hasUnread = unread.count > 0 && !unread.held && !isArriving;
    if (hasUnread !== this.hasUnread) context.changed();
    this.hasUnread = hasUnread;
  }

  #markSeen(box: HTMLElement) {
    const { history, inbox } = this.room;
    for (const { id } of inbox.pending) {
      const row = rowOf(box, history.find(id)?.id);
      if (row && isOnScreen(row, box)) inbox.see(id);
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

export function useScrolling(room: Room, link?: string) {
  const ref = useRef<HTMLDivElement>(null);
  const [scroller] = useState(() => new Scroller(room));
  const ready = room.state === "ready";

  useLayoutEffect(() => {
    scroller.opened = false;
    scroller.linked = undefined;
  }, [scroller, link]);
  useLayoutEffect(() => {
    if (ready && !scroller.opened) void scroller.open(link);
  }, [scroller, ready, link]);
  useLayoutEffect(() => {
    if (ref.current) scroller.onRender(ref.current);
  });
  useLayoutEffect(() => {
    const box = ref.current;
    if (!box) return;
    const observer = new ResizeObserver(() => scroller.onLayout(box));
    const listener = (event: Event) => scroller.onInput(event);
    observer.observe(box);
    for (const name of INPUT_EVENTS) addEventListener(name, listener, { passive: true });
    return () => {
      observer.disconnect();
      for (const name of INPUT_EVENTS) removeEventListener(name, listener);
      room.history.following = true;
    };
  }, [room, scroller]);
  useWindowEvent("click", ({ target }) => {
    // A link to the current address causes no navigation.
    if (link && ready && target instanceof Element && target.closest("a")?.href === location.href)
      void scroller.open(link);
  });
  return { ref, scroller };
}
