// A person's name, with the site if it is not the user's, and with the user name of a namesake.
import { isGuest, joinTags } from "../state/people";
import { t } from "../text/catalogue";
import type { Person } from "../xmpp/people";
import { useShell } from "./hooks";

/** The tag has a border, so that no name can imitate it. */
function PersonTag({ person: { jid, user, site } }: { person: Person }) {
  const text = joinTags(user ?? (isGuest(jid) && t.guestTag), site);
  return text ? <bdi class="site-tag">{text}</bdi> : null;
}

export function PersonName({ person }: { person: Person }) {
  const { directory } = useShell().client;
  return (
    <span class="person-name" title={person.jid || undefined}>
      <bdi class="author">{person.jid ? person.name : directory.withSiteName(person.name)}</bdi>
      <PersonTag person={person} />
    </span>
  );
}
