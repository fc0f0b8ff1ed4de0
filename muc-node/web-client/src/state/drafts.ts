// What the user has put into each message box and has not sent. It belongs to the tab, and survives a reload.
import type { Draft } from "../xmpp/outgoing";
import { DRAFT_PREFIX, type Store } from "./store";

/** The message to reply to or to edit. It has no text, because a draft outlives the session that may read it. */
export interface Target {
  kind: "reply" | "edit";
  id: string;
  nick: string;
}

interface Box {
  text?: string;
  urgent?: boolean;
  /** The last one is current. It has interrupted the others, which resume when it ends. */
  targets?: Target[];
  /** The changed text of each message whose edit is neither saved nor cancelled. */
  edits?: Record<string, string>;
  /** The files that are chosen or being uploaded. Only the page has their content. */
  files?: { name: string; caption?: Draft }[];
  /** The names of the files that a reload has dropped, until the user has seen them. */
  lostFiles?: string[];
}

/** Reports the files of the previous page as lost, and returns their captions to the message box. */
function restore({ files = [], lostFiles = [], ...box }: Box): Box {
  const captions = files.flatMap(({ caption }) => caption ?? []);
  const [{ reply, urgent } = {}] = captions;
  return {
    ...box,
    text: [...captions.map(({ text }) => text), box.text].filter(Boolean).join("\n"),
    urgent: box.urgent || urgent,
    targets: reply && !box.targets?.length ? [{ kind: "reply", id: reply.id, nick: reply.nick }] : box.targets,
    lostFiles: [...new Set([...lostFiles, ...files.map(({ name }) => name)])],
  };
}

const hasContent = ({ text = "", edits = {}, files = [] }: Box) =>
  files.length > 0 || [text, ...Object.values(edits)].some((one) => one.trim());

export class Drafts {
  readonly #boxes = new Map<string, Box>();
  /** The places whose draft the browser has not stored. */
  readonly #unsaved = new Set<string>();

  constructor(private readonly store: Store) {}

  /** `place` is a room's address, or that of a private chat. */
  get(place: string) {
    let box = this.#boxes.get(place);
    if (!box) {
      // The last release stored only the text.
      const stored = this.store.get<Box | string>(DRAFT_PREFIX + place) ?? {};
      box = restore(typeof stored === "string" ? { text: stored } : stored);
      this.#boxes.set(place, box);
    }
    return box;
  }

  update(place: string, change: Box) {
    const box = { ...this.get(place), ...change };
    this.#boxes.set(place, box);
    if (this.store.set(DRAFT_PREFIX + place, box)) this.#unsaved.delete(place);
    else this.#unsaved.add(place);
  }

  /** Begins a reply or an edit. Without `next`, ends the current one. Returns the one that is then current. */
  setTarget(place: string, next?: Target) {
    const { targets: old = [], edits = {} } = this.get(place);
    // There is one text for a new message, so only one reply. An edit without a change has nothing to resume.
    const resumes = ({ kind, id }: Target) =>
      kind === "reply" ? next?.kind !== "reply" : id in edits && !(next?.kind === "edit" && next.id === id);
    const targets = next ? [...old.filter(resumes), next] : old.slice(0, -1);
    const isOpen = ([edited]: [string, string]) => targets.some(({ kind, id }) => kind === "edit" && id === edited);
    this.update(place, { targets, edits: Object.fromEntries(Object.entries(edits).filter(isOpen)) });
    return targets.at(-1);
  }

  delete(place: string) {
    this.#boxes.delete(place);
    this.store.delete(DRAFT_PREFIX + place);
  }

  has(place: string) {
    return hasContent(this.get(place));
  }

  get hasAny() {
    return [...this.#boxes.values()].some(hasContent);
  }

  /** Whether a reload would lose text or a file. */
  get hasUnsaved() {
    return [...this.#boxes].some(([place, box]) => box.files?.length || (this.#unsaved.has(place) && hasContent(box)));
  }
}
