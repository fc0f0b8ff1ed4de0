//! Logs a notice when a service administrator uses that rank to enter or read a private room.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::Affiliation;

use crate::notice::{self, Fact, NoticeKind, Wording};
use crate::room::Room;
use crate::state::RoomView;

/// One notice covers an administrator's further queries and reconnections for this long.
const NOTICE_INTERVAL: Duration = Duration::from_hours(1);

/// When the room last posted a notice about each administrator, within [`NOTICE_INTERVAL`].
#[derive(Debug, Default)]
pub(super) struct RecentNotices(BTreeMap<BareJid, Duration>);

/// Whether the room is members-only or has a password, and `user` has access only as a service administrator.
pub(crate) fn is_overseer(view: RoomView<'_>, user: &Jid) -> bool {
    let config = view.info.config();
    if !config.members_only && config.password.is_none() {
        return false;
    }
    let user = user.to_bare();
    view.info.site().is_admin(&user)
        && view.affiliation(&user) == Affiliation::Owner
        && view.affiliations.listed(&user) < Affiliation::Member
}

/// Called when `user` has entered or has lost the membership, and when the room has become private.
pub(super) fn note_presence(room: &mut Room, user: &BareJid) {
    if is_overseer(room.view(), user) && room.occupants.local_clients_of(user).next().is_some() {
        post(room, user, "administrator-present", "is in this room without being a member");
    }
}

/// Called for each archive query and each download with a login. An occupant's entry has its own notice.
pub(super) fn note_reading(room: &mut Room, reader: &Jid) {
    if is_overseer(room.view(), reader) && room.occupants.nick_of(reader).is_none() {
        post(room, &reader.to_bare(), "administrator-read", "has read this room without being a member");
    }
}

/// Called after each stanza of an [overseer](is_overseer), who would otherwise avoid the notices by becoming a member.
pub(crate) fn note_own_membership(room: &mut Room, user: &BareJid) {
    if !room.lifecycle.is_closed() && room.affiliations.listed(user) >= Affiliation::Member {
        room.features.oversight.0.remove(user);
        post(room, user, "administrator-member", "has become a member without an invitation");
    }
}

fn post(room: &mut Room, user: &BareJid, fact: &str, predicate: &str) {
    let now = room.outbox.now().mono;
    let recent = &mut room.features.oversight.0;
    recent.retain(|_, at| now < *at + NOTICE_INTERVAL);
    if recent.contains_key(user) {
        return;
    }
    recent.insert(user.clone(), now);
    let text = Wording::new(&format!("Service administrator {user} {predicate}."), Fact::new(fact).user(user.as_str()));
    notice::post(room, NoticeKind::Administrator, None, text);
}
