//! Ends a membership for good, whatever has granted it, or explains why the room cannot.
//!
//! A guest link, a group or a manifest would grant its membership again. The room therefore remembers a *dismissal*,
//! which overrides that grant until an admin adds the user again or the grant itself ends.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::Record;
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, RecordRow, Role};
use warren_xmpp::{Condition, ErrorType};

use super::admin::{Actor, Change};
use super::{admin, affiliation, groups, role};
use crate::notice::{self, NoticeKind};
use crate::room::Room;
use crate::state::{Nick, Occupant, Outbox, Refusal, RoomInfo, RoomView};

#[derive(Serialize, Deserialize)]
struct Dismissal;

impl Record for Dismissal {
    const KIND: &str = RecordRow::DISMISSAL;
}

/// The dismissed users. Each still has a grant, so the groups and the manifest bound their number.
#[derive(Debug, Default)]
pub(super) struct Dismissals(BTreeSet<BareJid>);

impl Dismissals {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        Self(Dismissal::restore(records).map(|(user, _)| user).collect())
    }

    pub(super) fn contains(&self, user: &BareJid) -> bool {
        self.0.contains(user)
    }

    pub(super) fn remove(&mut self, user: &BareJid, outbox: &mut Outbox) {
        if self.0.remove(user) {
            Dismissal::delete(user, outbox);
        }
    }

    /// Ends the dismissals of the users who no longer have a grant.
    pub(super) fn review(&mut self, info: &RoomInfo, outbox: &mut Outbox) {
        let are_groups_unknown = info.site().groups.is_none() && info.site().direct_domain.is_some();
        let has_ended =
            |user: &BareJid| !are_groups_unknown && !groups::include(info, user) && !is_declared(info, user);
        for user in self.0.extract_if(.., has_ended) {
            Dismissal::delete(&user, outbox);
        }
    }
}

fn is_declared(info: &RoomInfo, user: &BareJid) -> bool {
    info.is_declared() && info.config().affiliations.get(user).is_some_and(|value| *value >= Affiliation::Member)
}

/// Called before an admin gives `user` the affiliation `value`. A ban overrides a group by itself.
pub(super) fn record(room: &mut Room, user: &BareJid, value: Affiliation) {
    let is_member = room.affiliations.get(user).is_some_and(|row| row.value >= Affiliation::Member);
    let shuts_out = value == Affiliation::Outcast || value == Affiliation::None && room.info.config().members_only;
    let would_return =
        value == Affiliation::None && groups::include(&room.info, user) || shuts_out && is_declared(&room.info, user);
    if is_member && would_return && room.features.dismissals.0.insert(user.clone()) {
        Dismissal.save(user, &mut room.outbox);
    }
}

/// Refuses to end a membership of a private room if the user could still enter afterwards.
pub(super) fn check(view: RoomView<'_>, user: &BareJid) -> Result<(), Refusal> {
    let info = view.info;
    let own = view.affiliations.get(user).map_or(Affiliation::None, |row| row.value);
    if !info.config().members_only || own == Affiliation::Outcast {
        return Ok(());
    }
    let is_guest = info.site().is_guest(user);
    let is_domain_member = !affiliation::is_domain_entry(user)
        && view.affiliations.inherited_entry(user).is_some_and(|row| row.value == Affiliation::Member);
    let is_admitted_elsewhere =
        || view.occupants.of_account(user).filter_map(Occupant::peer).any(|peer| info.trusts(peer));
    let text = if own == Affiliation::None && info.site().is_admin(user) {
        "a service administrator may enter every room: ask the administrator of this site"
    } else if own <= Affiliation::Member && is_domain_member && !is_guest {
        "everybody in this person's domain is a member: ban the person instead"
    } else if own == Affiliation::None && is_admitted_elsewhere() {
        "another site has made this person a member: remove the person there, or ban the person"
    } else if info.config().affiliations_authoritative && is_declared(info, user) {
        "the room's manifest decides who is a member: ask its administrator to remove the person there"
    } else if info.config().has_equal_sites() && !is_guest && (is_declared(info, user) || groups::include(info, user)) {
        "a group or the room's manifest admits this person on every site: remove the person there, or ban the person"
    } else {
        return Ok(());
    };
    Err((ErrorType::Cancel, Condition::NotAllowed, text))
}

/// Tells the admin who has removed or banned an invited guest what that means for the link. The accounts close it,
/// because the person could otherwise return as a new guest.
pub(super) fn explain_closed_link(room: &mut Room, actor: &Actor, requester: &Jid, user: &BareJid) {
    let is_out = room.features.dismissals.contains(user) || room.affiliations.listed(user) == Affiliation::Outcast;
    if is_out && !actor.is_remote && room.info.site().is_guest(user) && groups::include(&room.info, user) {
        let text = "The link that admitted this guest no longer works, so the person cannot return with it. Its other \
                    guests stay. Anybody else needs a new link.";
        room.outbox
            .send(requester, notice::transient(&room.info, NoticeKind::GuestLinkClosed, None, text).to(requester));
    }
}

/// Kicks an occupant. In a private room, that also ends the membership, or `requester` learns why it stays.
pub(super) fn kick(room: &mut Room, actor: &Actor, requester: &Jid, nick: &Nick, reason: Option<String>) {
    let is_private = room.info.config().members_only && !is_conversation(room.info.jid());
    let member = room.occupants.get(nick).map(Occupant::bare).filter(|user| is_private && *user != actor.user);
    let Some(user) = member else { return role::set(room, nick, Role::None, reason, actor.nick.as_ref()) };
    let change = Change::Affiliation { user: user.clone(), value: Affiliation::None, reason: None, nick: None };
    let verdict =
        admin::validate_changes(&room.info, &room.occupants, &mut room.affiliations, actor.clone(), &[change])
            .and_then(|()| check(room.view(), &user));
    role::set(room, nick, Role::None, reason.clone(), actor.nick.as_ref());
    match verdict {
        Ok(()) => {
            affiliation::set_by_admin(room, &user, Affiliation::None, reason.as_deref(), actor.nick.as_ref());
            explain_closed_link(room, actor, requester, &user);
        }
        Err((_, _, cause)) => {
            let text = format!("{nick} can enter again, because the membership could not be ended ({cause}).");
            room.outbox
                .send(requester, notice::transient(&room.info, NoticeKind::StillMember, None, &text).to(requester));
        }
    }
}
