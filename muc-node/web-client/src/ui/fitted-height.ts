// Makes a text area as high as its text, in browsers that lack `field-sizing`.
import type { RefObject } from "preact";
import { useLayoutEffect } from "preact/hooks";
import { useWindowEvent } from "./hooks";

function fit(field: HTMLTextAreaElement | null) {
  if (!field?.parentElement || CSS.supports("field-sizing", "content")) return;
  // The parent keeps its height during the measurement. The transcript would otherwise grow, and lose its position.
  const { style, offsetHeight } = field.parentElement;
  style.minHeight = `${offsetHeight}px`;
  field.style.height = "auto";
  if (field.value) field.style.height = `${field.scrollHeight}px`;
  style.minHeight = "";
}

export function useFittedHeight(ref: RefObject<HTMLTextAreaElement | null>, text: string) {
  useLayoutEffect(() => fit(ref.current), [ref, text]);
  useWindowEvent("resize", () => fit(ref.current));
}
