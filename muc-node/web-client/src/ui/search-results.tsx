// The results of a search. The browser's history remembers the one that the user has opened, so Back returns to it.
import { useCallback, useLayoutEffect, useRef } from "preact/hooks";
import { href, type Route } from "../browser/route";
import { MAX_RESULTS, type Search, startSearch } from "../state/search";
import { t } from "../text/catalogue";
import { describe, formatDate } from "../text/format";
import { excerpt } from "../text/highlight";
import type { Entry } from "../xmpp/entry";
import { Avatar } from "./avatar";
import { Problem } from "./controls";
import { useLoaded, useShell } from "./hooks";
import { Icon } from "./icon";
import { PersonName } from "./person-name";
import { emphasise, StyledText } from "./styled";

const MAX_NAMED_FAILURES = 3;

/** The state of a search's entry in the browser's history. */
interface Place {
  opened?: string;
  shown?: number;
}

export const storedPlace = () => (history.state ?? {}) as Place;

function Result({ jid, entry, route, shown }: { jid: string; entry: Entry; route: Route; shown: number }) {
  const { directory, rooms } = useShell().client;
  // Without a search, the text would have links, which cannot nest in this one.
  const text = route.text || " ";
  const room = rooms.get(jid);
  const person = directory.person(entry.jid, entry.nick);
  const link = href({ ...route, page: "result", room: jid, message: entry.id, person: undefined });
  return (
    <a
      class="message result"
      href={link}
      data-result={entry.id}
      aria-current={route.room === jid && route.message === entry.id}
      onClick={() => history.replaceState({ opened: entry.id, shown } satisfies Place, "")}
    >
      <Avatar name={person.name} seed={person.jid} />
      <div class="byline">
        <PersonName person={person} />
        <span class="place">
          <Icon name={room?.partner ? "conversation" : "room"} />
          <bdi class="grow">{room?.label ?? jid}</bdi>
        </span>
        <time class="time">{formatDate(entry.writtenAt ?? entry.at)}</time>
      </div>
      {entry.removal && <p class="removed">{t.deleted}</p>}
      {entry.text && <StyledText text={excerpt(entry.text, text)} search={text} unstyled={entry.unstyled} />}
      {entry.files?.map(({ id, name }) => (
        <p key={id} class="found-file">
          <Icon name="attach" />
          <bdi>{emphasise(name, { search: text })}</bdi>
        </p>
      ))}
    </a>
  );
}

function List({ search, route }: { search: Search; route: Route }) {
  const { client } = useShell();
  const ref = useRef<HTMLElement>(null);
  const { results, failures, loading, hasMore } = search;
  const { opened, shown = 0 }: Place = route.page === "search" ? storedPlace() : {};
  const hasOpened = !!opened && search.has(opened);
  // Messages that have arrived meanwhile can have moved the opened result to the next page.
  const lacksResults = !hasOpened && hasMore && results.length <= Math.min(shown, MAX_RESULTS - 1);
  useLayoutEffect(() => {
    if (lacksResults) void search.loadMore(shown - results.length);
  });
  useLayoutEffect(() => {
    if (opened && hasOpened)
      ref.current?.parentElement?.querySelector<HTMLElement>(`[data-result="${CSS.escape(opened)}"]`)?.focus();
  }, [opened, hasOpened]);

  const [failure] = failures.values();
  const failed = [...failures.keys()].slice(0, MAX_NAMED_FAILURES).map((jid) => client.rooms.get(jid)?.label ?? jid);
  if (failures.size > failed.length) failed.push(t.andMore(failures.size - failed.length));
  const summary = results.length > 0 ? t.results(results.length, hasMore) : !failure && t.noResults;
  return (
    <>
      {failure && (
        <p class="problem" role="alert">
          {failure.condition !== "bad-request" && t.notSearched(failed.join(", "))} {describe(failure)}
        </p>
      )}
      <small ref={ref} role="status" class={results.length > 0 ? "" : "empty"}>
        {loading || lacksResults ? t.searching : summary}
      </small>
      {results.map(({ room, entry }) => (
        <Result key={room + entry.id} jid={room} entry={entry} route={route} shown={results.length} />
      ))}
      {hasMore && results.length >= MAX_RESULTS && <small>{t.narrowSearch}</small>}
      {hasMore && results.length > 0 && results.length < MAX_RESULTS && (
        <button class="next" onClick={() => void search.loadMore()}>
          {t.showMore}
        </button>
      )}
    </>
  );
}

/** Runs one search. Other criteria need another instance. */
export function SearchResults({ route }: { route: Route }) {
  const { client } = useShell();
  const criteria = useRef(route).current;
  const { value: search, error } = useLoaded(useCallback(() => startSearch(client, criteria), [client, criteria]));
  useLayoutEffect(() => () => search?.cancel(), [search]);
  return search ? <List search={search} route={route} /> : <Problem error={error} />;
}
