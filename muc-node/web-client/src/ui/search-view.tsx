// The search panel and its form. The criteria are in the address, so the browser's Back button returns to them.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { href, navigate, type Route, withoutSearch } from "../browser/route";
import { labelOf } from "../state/people";
import { t } from "../text/catalogue";
import { Input, Select } from "./controls";
import { Header } from "./header";
import { arrowStep, usePeople, useShell } from "./hooks";
import { IconButton } from "./icon";
import { SearchResults, storedPlace } from "./search-results";
import { Outages } from "./site-links";

const MAX_SUGGESTED_AUTHORS = 200;

const criteriaKey = ({ text, within, author, from, until }: Route) => href({ text, within, author, from, until });

function moveFocus(event: KeyboardEvent) {
  const stops = [...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>("[name=text], .result, .next")];
  const index = stops.findIndex((stop) => stop === event.target);
  if (index < 0 || !arrowStep(event) || event.altKey) return;
  event.preventDefault();
  stops[index + arrowStep(event)]?.focus();
}

function returnFocus() {
  if (document.activeElement === document.body) document.querySelector<HTMLElement>("main .header button")?.focus();
}

function Authors({ typed }: { typed: string }) {
  const known = useShell().client.sortedRooms.flatMap((room) => room.knownPeople);
  const authors = new Map([...usePeople(typed).people, ...known].map((one) => [one.jid || one.name, labelOf(one)]));
  return (
    <datalist id="authors">
      {[...authors].slice(0, MAX_SUGGESTED_AUTHORS).map(([value, label]) => (
        <option key={value} value={value} label={label} />
      ))}
    </datalist>
  );
}

export function SearchView({ route }: { route: Route }) {
  const { client } = useShell();
  const ref = useRef<HTMLInputElement>(null);
  const key = criteriaKey(route);
  const [edits, setEdits] = useState<Route>({});
  const [repeats, setRepeats] = useState(0);
  const [wantsDays, setWantsDays] = useState(false);
  useLayoutEffect(() => setEdits({}), [key]);
  useLayoutEffect(() => {
    if (route.page === "search" && !storedPlace().opened) ref.current?.focus();
  }, [route.page, route.text]);
  useLayoutEffect(() => () => queueMicrotask(returnFocus), []);

  const form = { ...route, ...edits, page: "search" };
  const field = (name: keyof Route) => ({
    name,
    value: form[name] ?? "",
    onInput: (event: Event) => setEdits({ ...edits, [name]: (event.target as HTMLInputElement).value }),
  });
  const submit = (event: Event) => {
    event.preventDefault();
    const next = { ...form, author: form.author?.trim() };
    if (criteriaKey(next) !== key) return navigate(next);
    history.replaceState(null, "");
    setRepeats(repeats + 1);
  };
  const hasDays = !!(form.from || form.until);
  const showsDays = wantsDays || hasDays;
  const toggleDays = () => {
    setWantsDays(!showsDays);
    if (!hasDays) return;
    setEdits({ ...edits, from: "", until: "" });
    navigate({ ...form, from: "", until: "" });
  };
  const scopes = new Map([["", t.everywhere], ...client.sortedRooms.map(({ jid, label }) => [jid, label] as const)]);
  const hasCriteria = route.text?.trim() || route.author || route.from || route.until;
  return (
    <section class="view search-panel" aria-label={t.searchMessages}>
      <Header title={t.searchMessages}>
        <IconButton icon="close" label={t.close} onClick={() => navigate(withoutSearch(route))} />
      </Header>
      <Outages />
      <div class="page search stack" onKeyDown={moveFocus}>
        <form class="stack" role="search" onSubmit={submit}>
          <div class="query">
            <input
              ref={ref}
              type="search"
              dir="auto"
              autocomplete="off"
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
            <input
              dir="auto"
              autocomplete="off"
              list="authors"
              aria-label={t.author}
              placeholder={t.author}
              {...field("author")}
            />
            <IconButton icon="calendar" label={t.chooseDays} pressed={showsDays} onClick={toggleDays} />
          </div>
          {showsDays && (
            <div class="days">
              <Input label={t.fromDate} type="date" max={form.until} {...field("from")} />
              <Input label={t.untilDate} type="date" min={form.from} {...field("until")} />
            </div>
          )}
          <Authors typed={form.author ?? ""} />
        </form>
        {client.connected && hasCriteria ? (
          <SearchResults key={`${key} ${repeats}`} route={route} />
        ) : (
          <small class="empty">{client.connected ? t.searchHint : t.searchOffline}</small>
        )}
      </div>
    </section>
  );
}
