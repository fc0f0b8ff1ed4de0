//! Presence on request, and the list of people that replaces the presences (`urn:warren:members:0`).
//!
//! A join and a leave cost nothing for each client that has made this choice. Such a client can *watch* the list: the
//! room then notifies it of the next change only, so the client decides how often it reads the list.

mod absent;
mod page;

use std::collections::BTreeSet;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::gcra::{Keyed, Rate};
use warren_model::{Affiliation, AffiliationRow, LogKind, LogRow, Row};
use warren_xmpp::{Condition, El, ErrorType, IqType, MessageType, Stanza, StanzaWriter, ns};

use self::absent::Absent;
pub(crate) use self::absent::{belongs_to_room, shows_absent_people_to};
use self::page::Request;
use super::{Feature, Incoming, notify, people};
use crate::room::{Parts, Room};

pub(super) const FEATURE: Feature = Feature { vars: &[ns::WARREN_MEMBERS], handle };

/// The length of the affiliation list beyond which `<stay-listed/>` adds no entry.
const MAX_LISTED_USERS: usize = 20_000;
/// The entries that one user's pages and searches may examine. The burst covers the typing of a name.
const SCAN_RATE: Rate = Rate::per_second(100_000).with_burst(Duration::from_secs(10));

#[derive(Debug, Default)]
pub(crate) struct MemberList {
    /// Built for the first request, and then kept current.
    absent: Option<Absent>,
    /// The users who have joined or left during the current input.
    moved: Vec<BareJid>,
    has_changed: bool,
    /// The local sessions that wait for the next change.
    watchers: BTreeSet<Jid>,
    /// The local sessions that want typing notifications only while they are among the watchers. Like `watchers`, this
    /// is not stored, so a reloaded room sends typing notifications to every session.
    typing_on_watch: BTreeSet<Jid>,
    scans: Keyed<BareJid>,
}

impl MemberList {
    pub(super) fn on_append(&mut self, row: &LogRow) {
        let (LogKind::Join | LogKind::Leave, Some(client)) = (row.kind, &row.jid) else { return };
        if row.ingress.is_none() {
            self.watchers.remove(client);
            self.typing_on_watch.remove(client);
        }
        if self.absent.is_some() {
            self.moved.push(client.to_bare());
        }
    }

    /// Whether a session with presence on request receives typing notifications at present.
    pub(super) fn shows_typing(&self, client: &Jid) -> bool {
        !self.typing_on_watch.contains(client) || self.watchers.contains(client)
    }

    /// Whether that holds for all of them, without a search.
    pub(super) fn all_show_typing(&self) -> bool {
        self.typing_on_watch.is_empty()
    }

    /// Records that the room has broadcast a presence.
    pub(crate) fn note_presence(&mut self) {
        self.has_changed = true;
    }

    /// Records that a user may have left the list without a presence.
    pub(crate) fn note_unlisted(&mut self, user: &BareJid) {
        self.moved.push(user.clone());
        self.has_changed = true;
    }

    /// Must be called when the site's bans or accounts may have changed.
    pub(crate) fn invalidate(&mut self) {
        self.absent = None;
    }
}

/// Applies the changes of the current input to the list, and notifies the watchers.
pub(crate) fn flush(room: &mut Room) {
    let changed = room.affiliations.take_changed();
    let has_domain_changed = changed.iter().any(super::affiliation::is_domain_entry);
    if has_domain_changed {
        room.federation.listings.invalidate();
    }
    room.federation().presence().review_listings(&changed);
    let Parts { view, federation, features, outbox } = room.split();
    let list = &mut features.members;
    // The leave of a hidden occupant changes an entry too, and must stay hidden.
    list.has_changed |= !changed.is_empty() && !people::hides_people(view.info);
    if has_domain_changed || list.absent.as_ref().is_some_and(|absent| absent.is_outdated(view.info)) {
        list.invalidate();
    }
    let moved = std::mem::take(&mut list.moved);
    if let Some(absent) = &mut list.absent {
        for user in changed.iter().chain(&moved) {
            absent.update(view, &federation.listings, user);
        }
    }
    if std::mem::take(&mut list.has_changed) && !list.watchers.is_empty() {
        let notice = StanzaWriter::new(MessageType::Headline).from(view.info.jid().as_str());
        let notice = notice.el(El::ns("changed", ns::WARREN_MEMBERS)).finish();
        for client in std::mem::take(&mut list.watchers) {
            outbox.send(&client, notice.to(&client));
        }
    }
}

fn has_option(join: &Stanza, name: &str) -> bool {
    join.content.find("x", ns::MUC).is_some_and(|x| x.children().has(name, ns::WARREN_MEMBERS))
}

pub(super) fn wants_presence_on_request(join: &Stanza) -> bool {
    has_option(join, "presence-on-request")
}

/// Applies the options of an admitted join. Returns whether the session has changed.
pub(super) fn apply_join_options(room: &mut Room, client: &Jid, nick: &str, join: &Stanza) -> bool {
    if room.info.site().is_account(client) && has_option(join, "stay-listed") {
        let user = client.to_bare();
        if room.affiliations.get(&user).is_none() && room.affiliations.len() < MAX_LISTED_USERS {
            room.affiliations.update(AffiliationRow::new(user.clone(), Affiliation::None), &mut room.outbox);
            notify::record_last_nick(&mut room.affiliations, &mut room.outbox, &user, nick);
        }
    }
    if has_option(join, "typing-on-watch") {
        room.features.members.typing_on_watch.insert(client.clone());
    } else {
        room.features.members.typing_on_watch.remove(client);
    }
    room.occupants.set_presence_on_request(client, wants_presence_on_request(join))
}

/// Whether `<stay-listed/>` is the only purpose of an entry. Such an entry grants nothing.
pub(super) fn is_only_listed(row: &AffiliationRow) -> bool {
    row.value == Affiliation::None && row.nick.is_none()
}

/// Undoes `<stay-listed/>`. This must precede the user's leave, which may end the room's peerings.
pub(super) fn unlist(room: &mut Room, user: &BareJid) {
    if room.affiliations.get(user).is_some_and(is_only_listed) {
        room.affiliations.remove(user);
        room.outbox.persist(Row::AffiliationGone(user.clone()));
        room.federation().presence().review_listings(std::slice::from_ref(user));
    }
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is(IqType::Get) {
        return false;
    }
    let Some(element) = incoming.stanza.content.find("members", ns::WARREN_MEMBERS) else { return false };
    match Request::parse(&element) {
        Ok(request) => answer(room, incoming, &request),
        Err(text) => room.outbox.refuse(&incoming.stanza.head, ErrorType::Modify, Condition::BadRequest, &text),
    }
    true
}

fn answer(room: &mut Room, incoming: &Incoming<'_>, request: &Request) {
    let head = &incoming.stanza.head;
    let upstream = people::upstream_source(room).map(|upstream| upstream.domain().to_string());
    let unlisted = people::unlisted(room);
    let Parts { view, federation, features, outbox } = room.split();
    let listings = &federation.listings;
    let Some(reader) = view.occupants.by_jid(&incoming.from) else {
        let text = "only people in the room may list its people: join it first";
        return outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, text);
    };
    let list = &mut features.members;
    if request.may_scan() {
        let user = reader.bare();
        let now = view.now.mono;
        if list.scans.get(&user).ready_at(SCAN_RATE) > now {
            let text = "too many lists of people requested: try again in a few seconds";
            return outbox.refuse(head, ErrorType::Wait, Condition::ResourceConstraint, text);
        }
        let entries = view.occupants.len() + view.affiliations.len() + listings.users().len();
        list.scans.update(&user, now, |limiter| limiter.charge(entries, SCAN_RATE, now));
    }
    if request.watch {
        list.watchers.insert(incoming.from.clone());
    }
    let absent = if absent::is_visible_to(view, reader) {
        Some(&*list.absent.get_or_insert_with(|| Absent::of(view, listings)))
    } else {
        None
    };
    // Summarised presence omits rejoins, so these people may be counted both as absent and as unlisted.
    let overlap = unlisted.min(absent.map_or(0, Absent::upstream_len));
    let result = page::render(view, listings, reader, absent, request)
        .attr_opt("overlap", (overlap > 0).then(|| overlap.to_string()))
        .attr_opt("upstream", upstream)
        .attr_opt("unlisted", (unlisted > 0).then(|| unlisted.to_string()));
    outbox.send_result(head, Some(result));
}
