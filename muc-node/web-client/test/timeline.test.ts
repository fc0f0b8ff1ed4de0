import assert from "node:assert/strict";
import { test } from "node:test";
import type { Message } from "../src/state/transcript";
import { formatDay, setLocale } from "../src/text/format";
import { arrange } from "../src/ui/rows";

const NOON = new Date(2027, 2, 1, 12).getTime();
const files = [{}] as Message["files"];

/** The indexes of the messages that have a heading. */
function headings(messages: Partial<Message>[]) {
  const complete = messages.map((message) => ({ kind: "text", author: "a", at: NOON, text: "hi", ...message }));
  return arrange(complete as Message[]).flatMap(({ grouped }, index) => (grouped ? [] : [index]));
}

test("a long run repeats its heading after ten messages or five minutes", () => {
  assert.deepEqual(headings(Array.from({ length: 25 }, () => ({}))), [0, 10, 20]);
  assert.deepEqual(headings([0, 2, 4, 6, 8].map((minutes) => ({ at: NOON + minutes * 60_000 }))), [0, 3]);
});

test("the headings stay in place when the window moves", () => {
  const all = Array.from({ length: 30 }, (_, id) => ({ id: String(id), kind: "text", at: NOON }) as Message);
  const rows = arrange(all.slice(0, 28), arrange(all.slice(3)));
  assert.deepEqual(
    rows.filter(({ grouped }) => !grouped).map(({ message }) => message.id),
    ["0", "3", "13", "23"],
  );
});

test("a caption and its files share a heading, also at the end of a long run", () => {
  const file = { text: "", files };
  assert.deepEqual(headings([{}, file, file, {}, { ...file, author: "b" }]), [0, 3, 4]);
  assert.deepEqual(headings([...Array.from({ length: 10 }, () => ({})), file, file]), [0]);
});

test("today and yesterday have names in the user's language", () => {
  const days = () => [new Date(2027, 2, 1, 0), new Date(2027, 1, 28, 0), new Date(2027, 1, 27, 23)];
  const names = () => days().map((day) => formatDay(day.getTime(), NOON));
  setLocale("en");
  assert.deepEqual(names(), ["Today", "Yesterday", "Saturday, February 27, 2027"]);
  setLocale("de");
  assert.deepEqual(names().slice(0, 2), ["Heute", "Gestern"]);
});
