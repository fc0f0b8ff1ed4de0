// The present and absent people of a room. Those whom this site does not list are fetched from other sites on request.
import type { ComponentChildren } from "preact";
import { useCallback, useState } from "preact/hooks";
import type { Room } from "../state/room";
import { t } from "../text/catalogue";
import { compareNames } from "../text/format";
import { fetchPeopleBySite, type PeopleQuery } from "../xmpp/discovery";
import type { Member } from "../xmpp/members";
import { Avatar } from "./avatar";
import { Filter, Problem, Shortened } from "./controls";
import { Person } from "./dialogs/person";
import { useLoaded, useShell } from "./hooks";
import { PersonName } from "./person-name";

const MAX_LISTED_PEOPLE = 50;
const MAX_LISTED_SITES = 10;
const MIN_PEOPLE_FOR_FILTER = 10;

/** Renders its content only while it is open, so a closed group requests nothing. */
function Group(props: { name: string; count?: number; open: boolean; children: ComponentChildren }) {
  const { directory } = useShell().client;
  const [choice, setChoice] = useState<boolean>();
  const open = choice ?? props.open;
  return (
    <>
      <button class="row site-group" aria-expanded={open} onClick={() => setChoice(!open)}>
        <bdi class="grow">{directory.siteName(props.name)}</bdi>
        <small>{props.count}</small>
      </button>
      {open && props.children}
    </>
  );
}

function personOf(room: Room, member: Member) {
  const { nick, site } = member;
  if (room.info?.showsAddresses && member.jid) return room.authorOf(member);
  // The people behind the upstream site can be on any site.
  const siteName = site && (site === room.members.upstream ? t.anotherSite : room.context.directory.siteName(site));
  return { jid: "", name: nick, site: siteName ?? "" };
}

function Rows({ room, title, count, members }: { room: Room; title: string; count?: number; members: Member[] }) {
  const { showDialog } = useShell();
  if (members.length === 0) return null;
  const rows = members.map((member) => ({ member, person: personOf(room, member) }));
  rows.sort((a, b) => compareNames(a.person.name, b.person.name));
  return (
    <>
      <h3>{count ? `${title} · ${count}` : title}</h3>
      {rows.map(({ member, person }) => (
        <button
          key={`${member.jid} ${member.nick}`}
          class="row person"
          data-presence={member.role ? (member.show ? "away" : "here") : "absent"}
          onClick={() => showDialog(<Person room={room} person={member} />)}
        >
          <span class="presence-mark">
            <Avatar name={person.name} seed={person.jid} jid={`${room.jid}/${member.nick}`} hash={member.avatar} />
          </span>
          <span class="grow">
            <PersonName person={person} />
            <small>{member.status || (member.show && t.availabilities.get(member.show))}</small>
          </span>
          <small>{member.role !== "participant" && t.roles.get(member.role)}</small>
        </button>
      ))}
    </>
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

export function People({ room }: { room: Room }) {
  const [{ search, length }, setQuery] = useState({ search: "", length: MAX_LISTED_PEOPLE });
  const { members } = room;
  const { version, total, present, absent, unlisted } = members;
  const { value, error } = useLoaded(
    useCallback(async () => ({ version, ...(await members.list(search, length)) }), [members, version, search, length]),
  );
  const people = value?.people ?? [];
  const absence = members.overlap > 0 ? t.notHereOrReading : t.notHere;
  return (
    <section class="people-list">
      {(search || total >= MIN_PEOPLE_FOR_FILTER) && (
        <Filter
          label={t.filterPeople}
          onChange={(text) => setQuery({ search: text.trim(), length: MAX_LISTED_PEOPLE })}
        />
      )}
      <Problem error={error} />
      <Rows room={room} title={t.hereNow} count={search ? 0 : present} members={people.filter(({ role }) => role)} />
      <Rows room={room} title={absence} count={search ? 0 : absent} members={people.filter(({ role }) => !role)} />
      {value?.people.length === 0 && <small role="status">{t.noMatches}</small>}
      {value?.more && (
        <button class="row more" onClick={() => setQuery({ search, length: length + MAX_LISTED_PEOPLE })}>
          {t.showMore}
        </button>
      )}
      {unlisted > 0 && !search && (
        <>
          <h3>{`${t.otherSites} · ${unlisted}`}</h3>
          <small>{t.summaryHint}</small>
        </>
      )}
      {members.upstream && (unlisted > 0 || !room.info?.showsAddresses) && (
        <OnRequest key={search} room={room} search={search} />
      )}
    </section>
  );
}
