// The keyboard focus within a transcript.
import type { RefObject } from "preact";
import { useCallback, useLayoutEffect, useRef } from "preact/hooks";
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

/**
 * A render that moves or removes the focused control of the transcript or of `bar` takes the focus from it. This
 * returns the focus to the control, or else to its message or to the transcript.
 */
export function useKeptFocus(box: RefObject<HTMLElement | null>, bar: RefObject<HTMLElement | null>) {
  const focused = useRef<{ control: HTMLElement; message: HTMLElement | null }>(undefined);
  // A new listener in each render would be absent while the render's effects move the focus.
  const remember = useCallback(
    ({ target }: Event) => {
      const control = target as HTMLElement;
      const isInside = box.current?.contains(control) || bar.current?.contains(control);
      focused.current = isInside ? { control, message: control.closest("article") } : undefined;
    },
    [box, bar],
  );
  useWindowEvent("focusin", remember);
  // A click on a blank area removes the focus on purpose.
  useWindowEvent("pointerdown", ({ target }) => {
    if (!focused.current?.control.contains(target as Node)) focused.current = undefined;
  });
  useLayoutEffect(() => {
    if (!focused.current || document.activeElement !== document.body || !document.hasFocus()) return;
    const { control, message } = focused.current;
    [control, message, box.current].find((element) => element?.isConnected)?.focus({ preventScroll: true });
  });
}
