// The people in a room, by site. Those whom this site does not list are fetched from the other sites on request.
import type { ComponentChildren } from "preact";
import { useCallback, useEffect, useState } from "preact/hooks";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { compareNames, matches } from "../text/format";
import { fetchPeopleBySite, type PeopleQuery, type SitePeople } from "../xmpp/discovery";
import { ignoreFailure } from "../xmpp/link";
import type { Occupant } from "../xmpp/presence";
import { domain } from "../xmpp/stanza";
import { Avatar } from "./avatar";
import { Filter, Shortened } from "./controls";
import { Person } from "./dialogs/person";
import { useLoaded, useShell } from "./hooks";

const MAX_LISTED_PEOPLE = 50;
const MAX_LISTED_SITES = 10;
/** The list of a larger room is longer and changes more often, so it is refreshed less often. */
const REFRESH_MS_PER_PERSON = 10;
const MIN_REFRESH_MS = 300;
/** A list of sites is easier to scan if they do not all start with the same word. */
const ROOM_SERVICE_LABEL = /^rooms\./;

/** The sites of the room's occupants. The node answers this itself, without using a link. */
function useOccupantSites(room: Room) {
  const { link } = useShell().client;
  const [sites, setSites] = useState<SitePeople[]>();
  useEffect(() => {
    const { occupants } = room.occupancy;
    let current = true;
    let fetchedFor = "";
    const refresh = async () => {
      if (!current) return;
      const state = [room.unlisted > 0, ...occupants.keys()].join("\n");
      if (state !== fetchedFor && room.sites.length > 0) {
        fetchedFor = state;
        const result = await fetchPeopleBySite(link, room.jid, { hops: 0, search: "" }).catch(ignoreFailure);
        if (current) setSites(result?.truncated ? undefined : result?.sites);
      }
      setTimeout(() => void refresh(), MIN_REFRESH_MS + occupants.size * REFRESH_MS_PER_PERSON);
    };
    void refresh();
    return () => void (current = false);
  }, [link, room]);
  return sites;
}

/** Renders its content only while it is open, so a closed group requests nothing. */
function Group(props: { name: string; count?: number; open: boolean; children: ComponentChildren }) {
  const [choice, setChoice] = useState<boolean>();
  const open = choice ?? props.open;
  return (
    <>
      <button class="row site-group" aria-expanded={open} onClick={() => setChoice(!open)}>
        <bdi class="grow">{props.name.replace(ROOM_SERVICE_LABEL, "")}</bdi>
        <small>{props.count}</small>
      </button>
      {open && props.children}
    </>
  );
}

function Occupants({ room, people }: { room: Room; people: Occupant[] }) {
  const { showDialog } = useShell();
  return (
    <Shortened items={people} limit={MAX_LISTED_PEOPLE}>
      {(person) => (
        <button key={person.nick} class="row person" onClick={() => showDialog(<Person room={room} person={person} />)}>
          <Avatar name={person.nick} jid={`${room.jid}/${person.nick}`} hash={person.avatar} />
          <span class="grow">
            <bdi>{person.nick}</bdi>
            <small>{person.status || (person.show && t.availabilities.get(person.show))}</small>
          </span>
          <small>{person.role !== "participant" && t.roles.get(person.role)}</small>
        </button>
      )}
    </Shortened>
  );
}

function Names({ nicks }: { nicks: string[] }) {
  return (
    <Shortened items={[...nicks].sort(compareNames)} limit={MAX_LISTED_PEOPLE}>
      {(nick) => (
        <div key={nick} class="remote-person">
          <Avatar name={nick} />
          <bdi class="grow">{nick}</bdi>
        </div>
      )}
    </Shortened>
  );
}

/** The response of another site: the people of `site` if that is set, and otherwise a group for each site. */
function Fetched({ room, hops, site, search }: { room: Room } & PeopleQuery) {
  const { link } = useShell().client;
  const { value, error } = useLoaded(
    useCallback(() => fetchPeopleBySite(link, room.jid, { hops, site, search }), [link, room, hops, site, search]),
  );
  if (error) {
    return (
      <p class="problem" role="alert">
        {t.noPeopleList}
      </p>
    );
  }
  if (!value) return <small role="status">{t.askingSites}</small>;
  if (value.sites.length === 0) return <small role="status">{t.noMatches}</small>;
  return (
    <>
      {site ? (
        <Names nicks={value.sites.flatMap(({ nicks }) => nicks)} />
      ) : (
        <Shortened items={value.sites.filter(({ upstream }) => !upstream)} limit={MAX_LISTED_SITES}>
          {({ domain: name, count, nicks }) => (
            <Group key={name} name={name} count={count} open={!!search}>
              {search ? <Names nicks={nicks} /> : <Fetched room={room} hops={hops} site={name} />}
            </Group>
          )}
        </Shortened>
      )}
      {value.truncated && <small>{t.incompleteList}</small>}
      {!site && value.sites.some(({ upstream }) => upstream) && <Fetched room={room} hops={hops + 1} search={search} />}
    </>
  );
}

/** Nothing crosses the link, which may be slow, until the user asks. */
function OnRequest({ room, search }: { room: Room; search: string }) {
  const [open, setOpen] = useState(false);
  return (
    <>
      <button class="ask-sites" aria-expanded={open} onClick={() => setOpen(!open)}>
        {open ? t.hideList : search ? t.searchSites : t.listBySite}
      </button>
      {open && <Fetched room={room} hops={1} search={search || undefined} />}
    </>
  );
}

function Groups(props: { room: Room; sites: SitePeople[]; people: Occupant[]; search: string }) {
  const { room, sites, people, search } = props;
  const peopleOf = (site?: SitePeople) => {
    const nicks = new Set(site?.nicks);
    return people.filter(({ nick }) => nicks.has(nick));
  };
  const own = sites.find((site) => site.domain === domain(room.jid));
  const upstream = sites.find((site) => site.upstream);
  const groups = [own, ...sites.filter((site) => site !== own && site !== upstream)]
    .map((site) => ({ name: site && site !== own ? site.domain : t.thisSite, members: peopleOf(site), site }))
    .filter(({ members }) => members.length > 0);
  const elsewhere = peopleOf(upstream);
  return (
    <>
      <Shortened items={groups} limit={MAX_LISTED_SITES}>
        {({ name, members, site }) => (
          <Group
            key={name}
            name={name}
            count={members.length}
            open={site === own || people.length <= MAX_LISTED_PEOPLE}
          >
            <Occupants room={room} people={members} />
          </Group>
        )}
      </Shortened>
      {upstream && (
        <Group name={t.otherSites} count={search ? undefined : elsewhere.length + room.unlisted} open>
          <Occupants room={room} people={elsewhere} />
          {room.unlisted > 0 && !search && <small>{t.summaryHint}</small>}
          <OnRequest key={search} room={room} search={search} />
        </Group>
      )}
    </>
  );
}

export function People({ room }: { room: Room }) {
  const [filter, setFilter] = useState("");
  const sites = useOccupantSites(room);
  const people = [...room.occupancy.occupants.values()]
    .filter(({ nick }) => matches(nick, filter))
    .sort((a, b) => compareNames(a.nick, b.nick));
  return (
    <section class="people-list">
      <h3>{t.people(room.headcount)}</h3>
      {(filter || room.headcount > MAX_LISTED_PEOPLE) && <Filter label={t.filterPeople} onChange={setFilter} />}
      {sites && sites.length > 1 ? (
        <Groups room={room} sites={sites} people={people} search={filter.trim()} />
      ) : (
        <Occupants room={room} people={people} />
      )}
    </section>
  );
}
