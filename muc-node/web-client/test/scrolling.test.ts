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
