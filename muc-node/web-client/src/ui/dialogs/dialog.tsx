// Modal dialogs. The browser confines the focus to an open dialog, and restores it afterwards.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { addDialogEntry, isDialogEntry } from "../../browser/route";
import { t } from "../../text/catalogue";
import { Form, type FormProps } from "../controls";
import { useShell, useWindowEvent } from "../hooks";
import { IconButton } from "../icon";

/** Chromium returns the focus to a text field without its caret, and the field then ignores all typing. */
export function restoreCaret() {
  const field = document.activeElement;
  if (!(field instanceof HTMLTextAreaElement || field instanceof HTMLInputElement)) return;
  field.blur();
  field.focus();
}

/** Makes Back close the dialog, instead of changing the page behind it. */
function useBackToClose(isEnabled: boolean) {
  const { showDialog } = useShell();
  useLayoutEffect(() => {
    if (!isEnabled) return;
    addDialogEntry();
    // A dialog that replaces this one inherits the entry.
    return () => queueMicrotask(() => isDialogEntry() && !document.querySelector("dialog:modal") && history.back());
  }, [isEnabled]);
  useWindowEvent("popstate", () => isEnabled && !isDialogEntry() && showDialog());
}

/** Returns the attributes that make a `<dialog>` modal. One that fills the screen looks like a page, as any on a phone. */
export function useModal(fillsScreen = false) {
  useBackToClose(fillsScreen || matchMedia("(pointer: coarse)").matches);
  const { showDialog } = useShell();
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    dialog?.querySelector("input")?.focus();
    return () => {
      dialog?.close();
      restoreCaret();
    };
  }, []);
  return {
    ref,
    onCancel: () => showDialog(),
    onMouseDown: (event: MouseEvent) => event.target === ref.current && showDialog(),
  };
}

export function Dialog({ title, children }: { title: string; children: ComponentChildren }) {
  const { showDialog } = useShell();
  return (
    <dialog {...useModal()} aria-label={title}>
      <header class="header">
        <h2 class="grow">{title}</h2>
        <IconButton icon="close" label={t.close} onClick={() => showDialog()} />
      </header>
      <div class="stack">{children}</div>
    </dialog>
  );
}

/** A dialog that closes when its form has been submitted successfully. */
export function FormDialog({ title, onSubmit, ...form }: { title: string } & FormProps) {
  const { showDialog } = useShell();
  const submit: FormProps["onSubmit"] = async (field) => {
    await onSubmit(field);
    showDialog();
  };
  return (
    <Dialog title={title}>
      <Form {...form} onSubmit={submit} onCancel={() => showDialog()} />
    </Dialog>
  );
}
