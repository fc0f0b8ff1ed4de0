//! Affiliation list versioning (XEP-0463), which lets a client cache the list. On joining, the client receives the
//! changes since its cached version. It then receives each new change as it happens. The client therefore knows whom to
//! encrypt for without querying the list.

use jid::{BareJid, Jid};
use warren_model::Affiliation;
use warren_xmpp::{Condition, El, ErrorType, Head, MessageType, Stanza, StanzaWriter, Template, error_reply, ns};

use super::admin;
use super::change_notices::{self, PendingNotices};
use crate::room::{Parts, Room};
use crate::state::{Affiliations, Nick, Occupant, Occupants, RoomInfo};

/// The size at which a long affiliation list is split. Once a message holds this many bytes of `<item/>` elements, the
/// list continues in the next message.
const CHUNK_BYTES: usize = 64 << 10;

/// Whether an occupant may read the ban list, or `None` if the occupant may not read the affiliation list at all.
pub(super) fn may_read_bans(info: &RoomInfo, affiliations: &Affiliations, occupant: &Occupant) -> Option<bool> {
    let may_list = |requested| {
        admin::may_list_affiliation(info, affiliations.effective(&occupant.bare(), info), occupant.role, requested)
    };
    may_list(Affiliation::Owner).then(|| may_list(Affiliation::Outcast))
}

/// The `<mav/>` element with the current version, for the self-presence of a client that caches the list.
pub(crate) fn version_element(
    info: &RoomInfo,
    affiliations: &Affiliations,
    occupant: &Occupant,
    client: &Jid,
) -> Option<El> {
    let caches = occupant.sessions.iter().any(|session| session.caches_affiliations && session.jid == *client);
    let bans = may_read_bans(info, affiliations, occupant).filter(|_| caches)?;
    Some(El::ns("mav", ns::MUC_AFFILIATIONS_VERSIONING).attr("until", affiliations.version(info.keys()).encode(bans)))
}

fn render_list_update(
    info: &RoomInfo,
    since: Option<&str>,
    until: &str,
    items: impl IntoIterator<Item = El>,
) -> Template {
    let version = El::ns("mav", ns::MUC_AFFILIATIONS_VERSIONING).attr_opt("since", since).attr("until", until);
    let x = El::ns("x", ns::MUC_USER).child(version).children(items);
    StanzaWriter::new(MessageType::Unspecified).from(info.jid().as_str()).el(x).finish()
}

/// Records that a user's affiliation changes to `new`, so that the list's version advances and clients are notified.
/// Call this before the entry is updated.
pub(super) fn track_affiliation_change(
    info: &RoomInfo,
    occupants: &Occupants,
    affiliations: &mut Affiliations,
    pending_notices: &mut PendingNotices,
    user: &BareJid,
    new: Affiliation,
) {
    let old = affiliations.visible(user, true);
    if old == new {
        return;
    }
    pending_notices.queue_affiliation(user, old, info, occupants);
    if affiliations.tracks_version() || occupants.has_restored_caching_session() {
        affiliations.record_change(user, old, new, info.keys());
    }
}

/// Sends the affiliation changes since the previous call to the clients that cache the affiliation list. Sends nothing
/// if there were more changes than [`Affiliations`] remembers.
pub(super) fn broadcast_list_updates(room: &mut Room) {
    let Some(before) = room.affiliations.take_announced_version() else { return };
    let texts = [false, true].map(|bans| {
        let (since, until) = (before.encode(bans), room.affiliations.version(room.info.keys()).encode(bans));
        let users = room.affiliations.changed_since(&since, bans).filter(|_| since != until).unwrap_or_default();
        let items: Vec<_> =
            users.into_iter().map(|user| affiliation_item(user, room.affiliations.visible(user, bans))).collect();
        if items.is_empty() { Vec::new() } else { render_list_chunks(&room.info, Some(since), &until, items) }
    });
    let Parts { view, outbox, .. } = room.split();
    change_notices::send_to_list_readers(view, outbox, true, &texts);
}

/// Sends the affiliation list, or the changes since the client's version, if the join requests it. This precedes the
/// normal response to the join. Returns the number of bytes sent.
pub(super) fn send_list_on_join(room: &mut Room, client: &Jid, nick: &Nick, join: &Stanza) -> usize {
    let request = join.content.find("x", ns::MUC).map(|x| x.children());
    let request = request.as_ref().and_then(|x| x.find("mav", ns::MUC_AFFILIATIONS_VERSIONING));
    let bans = room.occupants.get(nick).and_then(|occupant| may_read_bans(&room.info, &room.affiliations, occupant));
    let caches = request.is_some() && bans.is_some();
    let session = room.occupants.get_mut(nick).and_then(|o| o.sessions.iter_mut().find(|s| s.jid == *client));
    if session.is_some_and(|session| std::mem::replace(&mut session.caches_affiliations, caches) != caches) {
        room.occupants.persist_session(nick, client, &mut room.outbox);
    }
    let Some(request) = request else { return 0 };
    let Some(bans) = bans else {
        let head = Head {
            type_: MessageType::Unspecified.into(),
            to: Some(room.info.jid().clone().into()),
            ..join.head.clone()
        };
        let reason = Some("you are not allowed to read the affiliation list of this room");
        let error = error_reply(&head, Some(room.info.jid().as_str()), ErrorType::Auth, Condition::Forbidden, reason);
        if let Some(error) = error {
            room.outbox.send(client, error);
        }
        return 0;
    };
    let current = room.affiliations.track_version(room.info.keys());
    let (until, since) = (current.encode(bans), request.attr("since"));
    if since.as_deref() == Some(&*until) {
        return 0;
    }
    let value = |user: &BareJid| room.affiliations.visible(user, bans);
    let changed = since.as_deref().and_then(|since| room.affiliations.changed_since(since, bans));
    let since = since.filter(|_| changed.is_some()).map(String::from);
    let items: Vec<El> = if let Some(users) = changed {
        users.into_iter().map(|user| affiliation_item(user, value(user))).collect()
    } else {
        let all = room.affiliations.iter().map(|row| (&row.jid, value(&row.jid)));
        all.filter(|(_, value)| *value != Affiliation::None)
            .map(|(user, value)| affiliation_item(user, value))
            .collect()
    };
    let texts = render_list_chunks(&room.info, since, &until, items);
    let mut bytes = 0;
    for text in texts {
        let text = text.to(client);
        bytes += text.len();
        room.outbox.send(client, text);
    }
    bytes
}

/// Splits a long list into several messages. Each message but the last ends at a made-up version, `<until>.<n>`, from
/// which the next one continues. The room does not recognise such a version later, so a client that received only some
/// of the messages gets the whole list on its next join.
fn render_list_chunks(info: &RoomInfo, mut since: Option<String>, until: &str, items: Vec<El>) -> Vec<Template> {
    let (mut texts, mut part, mut size) = (Vec::new(), Vec::new(), 0);
    let last = items.len();
    for (n, item) in (1..).zip(items) {
        size += item.to_bytes().len();
        part.push(item);
        if size >= CHUNK_BYTES && n < last {
            let between = format!("{until}.{n}");
            texts.push(render_list_update(info, since.as_deref(), &between, std::mem::take(&mut part)));
            (since, size) = (Some(between), 0);
        }
    }
    texts.push(render_list_update(info, since.as_deref(), until, part));
    texts
}

pub(super) fn affiliation_item(user: &BareJid, value: Affiliation) -> El {
    El::new("item").attr("affiliation", value.as_str()).attr("jid", user.as_str())
}
