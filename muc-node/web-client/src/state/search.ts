// A search of several rooms. Each room answers for itself, and a k-way merge orders the results, newest first.
import { type Criteria, searchArchive } from "../xmpp/archive";
import type { Entry } from "../xmpp/entry";
import { Failure } from "../xmpp/link";
import type { Context } from "./context";

const PAGE_RESULTS = 20;
/** This bounds the number of DOM nodes. */
export const MAX_RESULTS = 300;

interface Source {
  room: string;
  /** The fetched results that are not shown yet, oldest first. */
  waiting: Entry[];
  cursor: string;
  complete: boolean;
}

const newestTime = ({ waiting }: Source) => waiting.at(-1)?.at ?? -Infinity;

export class Search {
  readonly results: { room: string; entry: Entry }[] = [];
  /** The rooms whose results are missing or incomplete. */
  readonly failures = new Map<string, Failure>();
  loading = false;
  #sources: Source[];

  constructor(
    private readonly context: Pick<Context, "link" | "changed">,
    rooms: string[],
    private readonly criteria: Criteria,
  ) {
    this.#sources = rooms.map((room) => ({ room, waiting: [], cursor: "", complete: false }));
  }

  get hasMore() {
    return this.#sources.some(({ complete, waiting }) => !complete || waiting.length > 0);
  }

  async loadMore() {
    if (this.loading) return;
    this.loading = true;
    const wanted = this.results.length + PAGE_RESULTS;
    while (this.results.length < wanted && this.hasMore) {
      // The next result is known only when every room has named its newest one.
      const drained = this.#sources.filter(({ complete, waiting }) => !complete && waiting.length === 0);
      if (drained.length > 0) {
        this.context.changed();
        await Promise.all(drained.map((source) => this.#fetch(source, Math.ceil(PAGE_RESULTS / drained.length) + 1)));
      } else {
        const { room, waiting } = this.#sources.reduce((a, b) => (newestTime(b) > newestTime(a) ? b : a));
        const entry = waiting.pop();
        if (entry) this.results.push({ room, entry });
      }
    }
    this.loading = false;
    this.context.changed();
  }

  cancel() {
    this.#sources = [];
  }

  async #fetch(source: Source, max: number) {
    try {
      const page = await searchArchive(this.context.link, source.room, this.criteria, source.cursor, max);
      source.waiting = page.entries;
      source.cursor = page.first;
      source.complete = page.complete || !page.first;
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      source.complete = true;
      this.failures.set(source.room, error);
    }
  }
}
