// Limits what a change of the client's state redraws.
import type { ComponentChildren } from "preact";
import { useMemo } from "preact/hooks";

/** Redraws its children only when one of `inputs` has changed. Preact skips an element that it has rendered before. */
export function Memo({ inputs, children }: { inputs: unknown[]; children: ComponentChildren }) {
  // eslint-disable-next-line react-hooks/exhaustive-deps -- The children are new in each render.
  return useMemo(() => children, inputs);
}
