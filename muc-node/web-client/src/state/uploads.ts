// The files on their way into a room. Each becomes a message of its own, because many clients show only one per message.
import { t } from "../text/catalogue";
import { formatSize } from "../text/format";
import { displayName, requestSlot } from "../xmpp/files";
import type { Draft } from "../xmpp/outgoing";
import { domain } from "../xmpp/stanza";
import type { Context } from "./context";

export const MAX_CHOSEN_FILES = 10;

export interface Upload {
  file: File;
  draft: Draft;
  sentBytes: number;
  /** Present while the upload runs. */
  controller?: AbortController;
  /** Why the upload waits for the user's decision. */
  error?: unknown;
}

interface Destination {
  readonly jid: string;
  readonly state: string;
  send(draft: Draft): void;
}

export class Uploads {
  /** The files in the message box. They stay on the device until the user sends them. */
  chosen: File[] = [];
  items: Upload[] = [];

  constructor(
    private readonly context: Context,
    private readonly room: Destination,
  ) {}

  /** Adds files to the message box. Returns the reasons for leaving any out, or "". */
  choose(files: File[]) {
    const maxBytes = this.context.account.upload?.maxBytes ?? 0;
    const problems = new Set<string>();
    for (const file of files) {
      const name = displayName(file.name);
      if (file.size === 0) problems.add(t.fileEmpty(name));
      else if (file.size > maxBytes) problems.add(t.fileTooLarge(name, formatSize(maxBytes)));
      else if (this.chosen.length >= MAX_CHOSEN_FILES) problems.add(t.tooManyFiles(MAX_CHOSEN_FILES));
      else this.chosen.push(file);
    }
    const { drafts } = this.context;
    const isStillLost = (name: string) => !this.chosen.some((file) => displayName(file.name) === name);
    drafts.update(this.room.jid, { lostFiles: drafts.get(this.room.jid).lostFiles?.filter(isStillLost) });
    this.#changed();
    return [...problems].slice(0, MAX_CHOSEN_FILES).join(" ");
  }

  remove(file: File) {
    this.chosen = this.chosen.filter((other) => other !== file);
    this.#changed();
  }

  /** Sends the chosen files. The caption waits for the first. */
  send(caption: Draft) {
    for (const [index, file] of this.chosen.splice(0).entries())
      this.items.push({ file, draft: index === 0 ? caption : { text: "" }, sentBytes: 0 });
    this.#advance();
  }

  retry(item: Upload) {
    item.error = undefined;
    this.#advance();
  }

  cancel(item: Upload) {
    item.controller?.abort();
    this.#drop(item);
  }

  /** Starts the next upload. One runs at a time, which keeps the files in order. */
  flush() {
    if (this.room.state !== "ready" || this.items.some((item) => item.controller)) return;
    const next = this.items.find((item) => !item.error);
    if (next) void this.#run(next);
  }

  async #run(item: Upload) {
    const { link, account, files } = this.context;
    item.controller = new AbortController();
    item.sentBytes = 0;
    const { signal } = item.controller;
    try {
      const file = await files.removeLocation(item.file);
      // A slot takes one request, so each attempt needs its own.
      const { path, url } = await requestSlot(link, domain(account.jid), file);
      signal.throwIfAborted();
      await files.put(path, file, signal, (sentBytes) => {
        item.sentBytes = sentBytes;
        this.context.changed();
      });
      signal.throwIfAborted();
      // Other clients show a file only if the body is nothing but its link, so a caption is a message of its own.
      const { draft } = item;
      if (draft.text) this.room.send(draft);
      const bare = draft.text ? { text: "", urgent: draft.urgent } : draft;
      this.room.send({ ...bare, files: [{ name: displayName(item.file.name), url }] });
      this.#drop(item);
    } catch (error) {
      item.error = error;
      item.controller = undefined;
      this.#advance();
    }
  }

  #drop(item: Upload) {
    this.items = this.items.filter((other) => other !== item);
    this.#advance();
  }

  #advance() {
    this.flush();
    this.#changed();
  }

  /** Notes what a reload would drop. */
  #changed() {
    const files = [...this.items, ...this.chosen.map((file) => ({ file, draft: undefined }))];
    this.context.drafts.update(this.room.jid, {
      files: files.map(({ file, draft }) => ({ name: displayName(file.name), caption: draft })),
    });
    this.context.changed();
  }
}
