// The keyboard focus within a transcript.
import type { RefObject } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { arrowStep, useWindowEvent } from "./hooks";
import { isOnScreen } from "./scrolling";

/** The arrow keys select a message. The selection starts on the screen, so that the view stays where it is. */
export function moveSelection(event: KeyboardEvent) {
  if (!arrowStep(event) || event.altKey) return;
  event.preventDefault();
  const box = event.currentTarget as HTMLElement;
  const rows = [...box.querySelectorAll<HTMLElement>("article, .notice summary")];
  const index = rows.findIndex((row) => row.contains(document.activeElement));
  if (index >= 0) return rows[index + arrowStep(event)]?.focus();
  const visible = rows.filter((row) => isOnScreen(row.closest("details") ?? row, box));
  (visible.find((row) => row.matches(".linked")) ?? visible.at(-1))?.focus({ preventScroll: true });
}

/** When a render removes the focused control of the transcript or of `bar`, its message or the transcript takes over. */
export function useKeptFocus(box: RefObject<HTMLElement>, bar: RefObject<HTMLElement>) {
  const focused = useRef<{ control: Element; message: HTMLElement | null }>();
  useWindowEvent("focusin", ({ target }) => {
    const control = target as Element;
    const isInside = box.current?.contains(control) || bar.current?.contains(control);
    focused.current = isInside ? { control, message: control.closest("article") } : undefined;
  });
  // A click on a blank area removes the focus on purpose.
  useWindowEvent("pointerdown", ({ target }) => {
    if (!focused.current?.control.contains(target as Node)) focused.current = undefined;
  });
  useLayoutEffect(() => {
    if (!focused.current || focused.current.control.isConnected || document.activeElement !== document.body) return;
    const { message } = focused.current;
    (message?.isConnected ? message : box.current)?.focus({ preventScroll: true });
  });
}
