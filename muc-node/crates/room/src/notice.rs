//! Notices: messages in which the room itself informs its occupants, for example about an outage.
//!
//! A logged notice is a message row without a nick, a JID or an ingress. A room sends no such row to a peer, and
//! removes the `<notice/>` element from the messages of users and peers.
//!
//! Clients receive a notice from a reserved nick, which is the domain of the service. Gajim does not store a message
//! from the room's bare JID, so its users would see the notice only if they had the room open at that moment.

mod wording;

use std::sync::Arc;

use jid::{BareJid, Jid};
use serde_bytes::ByteBuf;
use warren_model::people::People;
use warren_model::{LogKind, LogRow, UnixMs};
use warren_xmpp::{Content, El, MessageType, StanzaWriter, Template, ns};

use crate::confusables::skeletons;
use crate::payload::{Message, Payload};
use crate::room::Room;
use crate::state::{DecodedRow, Entry, Outbox, RoomInfo};

pub(crate) use wording::{Fact, FixedWording, Wording};

/// The maximum number of sites that a list names. The others are only counted.
const MAX_NAMED_SITES: usize = 5;

/// The subject of a notice. Clients receive it as the `type` attribute of `<notice/>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoticeKind {
    /// A site is unreachable.
    Unreachable,
    /// Outages recur, or messages keep arriving late.
    Unstable,
    /// The upstream room refuses to federate.
    Refused,
    /// The condition that an earlier notice announced has ended.
    Restored,
    /// Messages have arrived late, and no outage was announced.
    Late,
    /// The federation with a site has ended during an announced outage.
    Closed,
    /// This copy has lost its source, and keeps its messages.
    Detached,
    /// The source of this copy has returned.
    Reattached,
    /// This copy has joined the hub's standby.
    Standby,
    /// The combined outages and late messages of a room with many sites.
    Sites,
    /// Messages are missing, or may be missing, here or on another site.
    Gap,
    /// The recipient's messages of a period may not have arrived.
    Resend,
    /// Lost messages have been fetched from other sites.
    Recovered,
    /// Another site has not shown the recipient's messages, or has shown them after all.
    Unheard,
    /// Another site does not admit a user who is in this room.
    Blocked,
    /// The sites with which the room is shared.
    Shared,
    /// A message from the site's administrator.
    Announcement,
    /// The recipient's message was sent without the urgency that it requested.
    NotUrgent,
    /// `@all` in the recipient's message is plain text.
    NotAll,
    /// The recipient's message names people who are not in the room.
    Outsiders,
    /// A file in the recipient's message does not travel with this room.
    FileNotKept,
    /// The recipient has kicked a member of a private room, who can enter again.
    StillMember,
    /// The recipient has removed a guest, whose link now admits nobody else.
    GuestLinkClosed,
    /// A service administrator has entered or read a private room without being a member.
    Administrator,
    /// The list of alerts has become incomplete.
    AlertsLost,
    /// An alert is paging, and none of the room's people has a device.
    NobodyToPage,
}

impl NoticeKind {
    fn as_str(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::Unstable => "unstable",
            Self::Refused => "refused",
            Self::Restored => "restored",
            Self::Late => "late",
            Self::Closed => "closed",
            Self::Detached => "detached",
            Self::Reattached => "reattached",
            Self::Standby => "standby",
            Self::Sites => "sites",
            Self::Gap => "gap",
            Self::Resend => "resend",
            Self::Recovered => "recovered",
            Self::Unheard => "unheard",
            Self::Blocked => "blocked",
            Self::Shared => "shared",
            Self::Announcement => "announcement",
            Self::NotUrgent => "not-urgent",
            Self::NotAll => "not-all",
            Self::Outsiders => "outsiders",
            Self::FileNotKept => "file-not-kept",
            Self::StillMember => "still-member",
            Self::GuestLinkClosed => "guest-link-closed",
            Self::Administrator => "administrator",
            Self::AlertsLost => "alerts-lost",
            Self::NobodyToPage => "nobody-to-page",
        }
    }
}

/// Appends a notice about the room `peer` to the room log, and broadcasts it.
pub(crate) fn post<'a>(
    room: &mut Room,
    kind: NoticeKind,
    peer: impl Into<Option<&'a BareJid>>,
    text: impl Into<Wording>,
) {
    post_with(room, kind, peer.into(), text.into(), None);
}

/// Like [`post`], with a further child element. Returns the log entry.
pub(crate) fn post_with(
    room: &mut Room,
    kind: NoticeKind,
    peer: Option<&BareJid>,
    text: Wording,
    extra: Option<El>,
) -> Arc<DecodedRow> {
    let content = extra.into_iter().fold(content(&room.info, kind, peer, text), Content::with);
    let message = Message {
        id: Some(room.log.generate_message_id(&room.info)),
        content: ByteBuf::from(content.bytes().to_vec()),
        ..Message::default()
    };
    let logged = room.append(Entry::new(LogKind::Message, Payload::Message(message.clone())));
    let stanza = room.view().render_message(&logged, &message, false);
    room.broadcast(Some(logged.row.seq), stanza);
    logged
}

/// Renders a notice that is not logged.
pub(crate) fn transient(
    info: &RoomInfo,
    kind: NoticeKind,
    peer: Option<&BareJid>,
    text: impl Into<Wording>,
) -> Template {
    let writer = StanzaWriter::new(MessageType::Groupchat).from_parts(info.jid().as_str(), Some(nick(info)));
    writer.raw(content(info, kind, peer, text.into()).bytes()).finish()
}

pub(crate) fn resend(info: &RoomInfo, start: UnixMs, end: UnixMs, now: UnixMs) -> Template {
    let text = format!(
        "This room may have missed what you sent {}, because one of its machines failed. If a message of that time \
         does not appear here, send it again.",
        // Times are shown without their fractions, and the period must not become shorter.
        period(start, end.plus(std::time::Duration::from_secs(1)), now)
    );
    transient(info, NoticeKind::Resend, None, &text)
}

/// Sends a notice about the room `peer` to one client, without logging it.
pub(crate) fn send(info: &RoomInfo, outbox: &mut Outbox, to: &Jid, kind: NoticeKind, peer: &BareJid, text: Wording) {
    outbox.send(to, transient(info, kind, Some(peer), text).to(to));
}

/// The child elements of a notice.
fn content(info: &RoomInfo, kind: NoticeKind, peer: Option<&BareJid>, text: Wording) -> Content {
    let marker = El::ns("notice", ns::WARREN_FMUC).attr("type", kind.as_str());
    let marker = marker.attr_opt("peer", peer.map(|peer| peer.as_str())).children(text.facts);
    let body = if kind == NoticeKind::Announcement { text.body } else { name_sites(&text.body, &info.site().people) };
    Content::from_iter([El::new("body").text(&body), marker])
}

/// Replaces each word that is the room domain of a site with the site's name.
fn name_sites(text: &str, people: &People) -> String {
    let words = text.split(' ').map(|word| {
        let (domain, punctuation) = word.split_at(word.trim_end_matches(['.', ',', ':', ';']).len());
        let name = people.sites.get(domain).and_then(|list| list.header.name.as_deref());
        [name.unwrap_or(domain), punctuation].concat()
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Whether a log row is a notice.
fn is_notice(logged: &DecodedRow) -> bool {
    notice_type(&logged.row, &logged.payload).is_some()
}

/// Whether a log row is one that the room never sends to a peer: a notice, or its own record of a page.
pub(crate) fn is_local_only(logged: &DecodedRow) -> bool {
    let is_page =
        |message: &Message| Content::parse(&message.content).is_ok_and(|it| it.has("paged", ns::WARREN_ALERTS));
    is_notice(logged) || logged.row.nick.is_empty() && matches!(&logged.payload, Payload::Message(it) if is_page(it))
}

/// The `type` of the notice in a log row, such as `unreachable`, or `None` if the row is not a notice.
pub fn notice_type(row: &LogRow, payload: &Payload) -> Option<String> {
    let Payload::Message(message) = payload else { return None };
    if !row.nick.is_empty() || row.ingress.is_some() {
        return None;
    }
    Some(Content::parse(&message.content).ok()?.find("notice", ns::WARREN_FMUC)?.attr("type")?.into_owned())
}

/// The nick under which clients see a logged message, or `None` if it comes from the room's bare JID.
pub(crate) fn sender_nick<'a>(info: &'a RoomInfo, logged: &'a DecodedRow) -> Option<&'a str> {
    if logged.row.nick.is_empty() { is_notice(logged).then(|| nick(info)) } else { Some(&logged.row.nick) }
}

fn nick(info: &RoomInfo) -> &str {
    info.jid().domain().as_str()
}

/// Whether `candidate` is confusable with the nick of the notices, so that no occupant may use it.
pub(crate) fn is_reserved_nick(info: &RoomInfo, candidate: &str) -> bool {
    let reserved = skeletons(nick(info));
    skeletons(candidate).iter().any(|skeleton| reserved.contains(skeleton))
}

/// Formats a list of sites, such as "a, b, c, d, e and 7 more". Returns `None` if there are none.
pub(crate) fn site_list<'a>(sites: impl Iterator<Item = &'a str>) -> Option<String> {
    let sites: Vec<_> = sites.collect();
    match sites.len() {
        0 => None,
        1..=MAX_NAMED_SITES => Some(sites.join(", ")),
        count => Some(format!("{} and {} more", sites[..MAX_NAMED_SITES].join(", "), count - MAX_NAMED_SITES)),
    }
}

/// Formats a number of messages, such as "1 message".
pub(crate) fn count_messages(count: u64) -> String {
    format!("{count} message{}", if count == 1 { "" } else { "s" })
}

/// Formats a time, such as "12:00:05 UTC". The date is included unless it is that of `now`.
pub(crate) fn time(at: UnixMs, now: UnixMs) -> String {
    format!("{} UTC", clock_time(at, date(at) != date(now)))
}

/// Formats a period, such as "between 12:00:05 and 12:01:40 UTC", or "at 12:00:05 UTC" if it lies within one second.
/// The dates are included unless both are that of `now`.
pub(crate) fn period(first: UnixMs, last: UnixMs, now: UnixMs) -> String {
    if first.0 / 1000 == last.0 / 1000 {
        return format!("at {}", time(first, now));
    }
    let with_date = date(first) != date(now) || date(last) != date(now);
    format!("between {} and {} UTC", clock_time(first, with_date), clock_time(last, with_date))
}

fn date(at: UnixMs) -> u64 {
    const MS_PER_DAY: u64 = 24 * 60 * 60 * 1000;
    at.0 / MS_PER_DAY
}

fn clock_time(at: UnixMs, with_date: bool) -> String {
    let stamp = UnixMs(at.0 - at.0 % 1000).to_string();
    let (day, time) = stamp.trim_end_matches('Z').split_once('T').unwrap_or_default();
    if with_date { format!("{day} {time}") } else { time.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn site_names_replace_whole_room_domains_only() {
        let mut people = People::default();
        people.sites.entry("rooms.a.lit".into()).or_default().header.name = Some("RV Aurora".into());
        let text = "rooms.a.lit, rooms.b.lit and ops@rooms.a.lit wait for rooms.a.lit.";
        assert_eq!(name_sites(text, &people), "RV Aurora, rooms.b.lit and ops@rooms.a.lit wait for RV Aurora.");
    }

    #[test]
    fn period_includes_dates_unless_it_lies_within_today() {
        let at = |stamp: &str| stamp.parse::<UnixMs>().unwrap();
        let now = at("2026-03-02T12:30:00Z");
        for (first, last, expected) in [
            ("2026-03-02T12:00:05.100Z", "2026-03-02T12:00:05.900Z", "at 12:00:05 UTC"),
            ("2026-03-02T12:00:05Z", "2026-03-02T12:01:40Z", "between 12:00:05 and 12:01:40 UTC"),
            ("2026-03-01T23:59:00Z", "2026-03-01T23:59:00Z", "at 2026-03-01 23:59:00 UTC"),
            ("2026-03-01T23:59:00Z", "2026-03-02T00:01:00Z", "between 2026-03-01 23:59:00 and 2026-03-02 00:01:00 UTC"),
        ] {
            assert_eq!(period(at(first), at(last), now), expected);
        }
    }
}
