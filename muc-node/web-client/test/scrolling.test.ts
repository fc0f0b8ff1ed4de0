import assert from "node:assert/strict";
import { test } from "node:test";
import type { Room } from "../src/state/room";
import { Scroller } from "../src/ui/scrolling";

/** Whether a transcript that was at its end still follows, if a message arrives between `change` and its event. */
function followsAfter(change: { clientHeight?: number; scrollTop: number }) {
  const room = { history: { following: true, atEnd: true }, context: { changed() {} } } as Room;
  const box = { scrollHeight: 1000, clientHeight: 400, scrollTop: 600, querySelectorAll: () => [] };
  const scroller = new Scroller(room);
  scroller.onLayout({ ...box, scrollHeight: 600 } as unknown as HTMLElement);
  scroller.onLayout({ ...box, ...change, scrollHeight: 1300 } as unknown as HTMLElement);
  return room.history.following;
}

test("the transcript keeps following when it grows, but not when the user scrolls up", () => {
  assert.equal(followsAfter({ clientHeight: 470, scrollTop: 530 }), true);
  assert.equal(followsAfter({ scrollTop: 530 }), false);
  assert.equal(followsAfter({ clientHeight: 470, scrollTop: 300 }), false);
});

test("a room opens at its first unread message, although the box is resized before the divider is drawn", async () => {
  const unread = { opensAtFirst: true, first: { id: "1" } };
  const room = { history: { following: true }, occupancy: {}, unread, context: { changed() {} } } as Room;
  let divider: object | null = null;
  const size = { scrollHeight: 5000, clientHeight: 400, scrollTop: 0 };
  const box = { ...size, querySelector: () => divider, querySelectorAll: () => [] } as unknown as HTMLElement;
  const scroller = new Scroller(room);
  await scroller.open();
  scroller.onLayout(box);
  divider = { offsetTop: 1100 };
  scroller.onRender(box);
  assert.deepEqual([box.scrollTop, room.history.following], [1000, false]);
});
