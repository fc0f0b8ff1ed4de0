//! The activity indicator for room searches (XEP-0502). Only public, open, persistent rooms publish it.
//!
//! This module also selects the recipients of activity notifications (XEP-0437).

use jid::BareJid;
use warren_model::{Affiliation, AffiliationRow, Now};
use warren_xmpp::form::{Field, FieldExt, FieldType, field};
use warren_xmpp::ns;

use super::pending_joins::PendingJoins;
use super::{archive, notify, oversight};
use crate::state::{RoomInfo, RoomLog, RoomView};

/// The users to notify of activity while they are not in the room. Each is a member or has registered a nick, matches
/// `filter`, accepts notifications and may read the room.
pub(crate) fn absent_notifiable_users(
    view: RoomView<'_>,
    pending_joins: &PendingJoins,
    filter: impl Fn(&BareJid) -> bool,
) -> Vec<BareJid> {
    let is_member_or_registered = |row: &&AffiliationRow| row.value >= Affiliation::Member || row.nick.is_some();
    let rows = view
        .affiliations
        .iter()
        .filter(is_member_or_registered)
        .filter(|row| notify::accepts_notifications(view.info, row));
    let users = rows.map(|row| &row.jid).filter(|user| filter(user) && may_read_while_absent(view, user));
    users.filter(|user| !notify::is_present(view.occupants, pending_joins, user)).cloned().collect()
}

/// Whether a user may get the room's messages without being an occupant. A service administrator's rank does not count
/// in a private room, because a notification leaves no notice there. A member needs no password, which an invitation
/// discloses anyway.
pub(crate) fn may_read_while_absent(view: RoomView<'_>, user: &BareJid) -> bool {
    let is_member_with_password =
        view.info.config().password.is_some() && view.affiliation(user) >= Affiliation::Member;
    (is_member_with_password || archive::may_read(view, user).is_ok()) && !oversight::is_overseer(view, user)
}

/// The activity field for disco#info, or `None` if the room is not public, open and persistent.
pub(super) fn activity_field(info: &RoomInfo, log: &RoomLog, now: Now) -> Option<Field> {
    let config = info.config();
    let temporary = config.owners.user_created.as_ref().is_some_and(|made| made.temporary);
    let open = !config.members_only && config.password.is_none() && !config.owners.hidden && !temporary;
    let rate = format!("{:.2}", log.messages_per_hour(now.wall));
    open.then(|| field(ns::MESSAGE_ACTIVITY, FieldType::TextSingle, [rate]).label("Messages per hour"))
}
