// The search form and its results. The criteria are in the address, so the browser's Back button returns to them.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { href, navigate, type Route } from "../browser/route";
import type { Client } from "../state/client";
import { isAddress, labelOf } from "../state/people";
import type { Room } from "../state/room";
import { MAX_RESULTS, Search } from "../state/search";
import { t } from "../text/catalogue";
import { describe, formatDate } from "../text/format";
import { excerpt } from "../text/highlight";
import { foldCase } from "../text/words";
import type { Entry } from "../xmpp/entry";
import { Avatar } from "./avatar";
import { Input, Select } from "./controls";
import { Header } from "./header";
import { arrowStep, usePeople, useShell } from "./hooks";
import { Icon } from "./icon";
import { PersonName } from "./person-name";
import { emphasise, StyledText } from "./styled";

const MAX_SUGGESTED_AUTHORS = 200;
const MAX_NAMED_FAILURES = 3;

const knownPeople = (client: Client) => client.sortedRooms.flatMap((room) => room.knownPeople);

/** Reads a date field in the user's time zone. */
const timeOn = (day: string | undefined, time: string) => (day ? Date.parse(`${day}T${time}`) || undefined : undefined);

function startSearch(client: Client, { text = "", within, author = "", from, until }: Route) {
  const rooms = client.sortedRooms.filter((room) => room.state !== "refused" && room.occupancy.archived);
  // A room compares names exactly.
  const spellings = knownPeople(client)
    .map(({ name }) => name)
    .filter((name) => foldCase(name) === foldCase(author));
  const search = new Search(client, within ? [within] : rooms.map(({ jid }) => jid), {
    text,
    author: spellings.includes(author) ? author : (spellings[0] ?? author),
    account: isAddress(author) && spellings.length === 0 ? author : undefined,
    start: timeOn(from, "00:00:00"),
    end: timeOn(until, "23:59:59.999"),
  });
  void search.loadMore();
  return search;
}

function Result({ jid, room, entry, text }: { jid: string; room?: Room; entry: Entry; text: string }) {
  const person = useShell().client.directory.person(entry.jid, entry.nick);
  return (
    <a class="message result" href={href({ room: jid, message: entry.id })}>
      <Avatar name={person.name} seed={person.jid} />
      <div class="byline">
        <PersonName person={person} />
        <span class="place">
          <Icon name={room?.partner ? "conversation" : "room"} />
          <bdi class="grow">{room?.label ?? jid}</bdi>
        </span>
        <time class="time">{formatDate(entry.writtenAt ?? entry.at)}</time>
      </div>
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

function Results({ route }: { route: Route }) {
  const { client } = useShell();
  const [search] = useState(() => startSearch(client, route));
  useLayoutEffect(() => () => search.cancel(), [search]);
  const { results, failures, loading, hasMore } = search;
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
      <small role="status" class={results.length > 0 ? "" : "empty"}>
        {loading ? t.searching : summary}
      </small>
      {results.map(({ room, entry }) => (
        <Result key={entry} jid={room} room={client.rooms.get(room)} entry={entry} text={route.text ?? ""} />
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

function moveFocus(event: KeyboardEvent) {
  const stops = [...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>("[name=text], .result, .next")];
  const index = stops.findIndex((stop) => stop === event.target);
  if (index < 0 || !arrowStep(event) || event.altKey) return;
  event.preventDefault();
  stops[index + arrowStep(event)]?.focus();
}

export function SearchView({ route }: { route: Route }) {
  const { client } = useShell();
  const ref = useRef<HTMLInputElement>(null);
  const address = href(route);
  const [edits, setEdits] = useState<Route>({});
  const [repeats, setRepeats] = useState(0);
  useLayoutEffect(() => setEdits({}), [address]);
  useLayoutEffect(() => ref.current?.focus(), [route.text]);

  const form = { ...route, ...edits };
  const field = (name: keyof Route) => ({
    name,
    value: form[name] ?? "",
    onInput: (event: Event) => setEdits({ ...edits, [name]: (event.target as HTMLInputElement).value }),
  });
  const submit = (event: Event) => {
    event.preventDefault();
    const next = { ...form, author: form.author?.trim() };
    if (href(next) === address) setRepeats(repeats + 1);
    else navigate(next);
  };
  const { people } = usePeople(form.author ?? "");
  const authors = new Map([...people, ...knownPeople(client)].map((one) => [one.jid || one.name, labelOf(one)]));
  const scopes = new Map([["", t.everywhere], ...client.sortedRooms.map(({ jid, label }) => [jid, label] as const)]);
  return (
    <section class="view">
      <Header title={t.searchMessages} />
      <div class="page search stack" onKeyDown={moveFocus}>
        <form class="stack" role="search" onSubmit={submit}>
          <div class="query">
            <input
              ref={ref}
              type="search"
              dir="auto"
              autocomplete="off"
              required
              aria-label={t.searchWords}
              placeholder={t.searchWords}
              {...field("text")}
            />
            <button class="primary">{t.search}</button>
          </div>
          <div class="filters">
            <Select
              label={t.searchIn}
              options={scopes}
              value={form.within ?? ""}
              onChange={(within) => navigate({ ...form, within })}
            />
            <Input label={t.author} placeholder={t.anyone} list="authors" {...field("author")} />
            <Input label={t.fromDate} type="date" max={form.until} {...field("from")} />
            <Input label={t.untilDate} type="date" min={form.from} {...field("until")} />
          </div>
          <datalist id="authors">
            {[...authors].slice(0, MAX_SUGGESTED_AUTHORS).map(([value, label]) => (
              <option key={value} value={value} label={label} />
            ))}
          </datalist>
        </form>
        {client.connected && route.text?.trim() ? (
          <Results key={`${address} ${repeats}`} route={route} />
        ) : (
          <small class="empty">{client.connected ? t.searchHint : t.searchOffline}</small>
        )}
      </div>
    </section>
  );
}
