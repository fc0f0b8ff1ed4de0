//! Mentions of people who are not in the room.
//!
//! Such a mention reaches a direct user who may enter the room. The sender gets one hint for every such name, which
//! reveals neither a ban nor whether the account exists.

use jid::{BareJid, Jid};
use warren_model::Affiliation;
use warren_model::conversation::is_conversation;
use warren_model::people::{Lookup, clean_name};
use warren_xmpp::Content;

use super::urgent::is_guest_of_any_site;
use crate::mention;
use crate::notice::{self, Fact, NoticeKind, Wording};
use crate::payload::{Mention, Payload};
use crate::room::Room;
use crate::state::{DecodedRow, RoomInfo};

const MAX_HINTED_NAMES: usize = 5;

fn mentions_leave_room(info: &RoomInfo) -> bool {
    info.is_non_anonymous() && info.config().password.is_none() && !is_conversation(info.jid())
}

/// Whether a mention notifies `user` without belonging to the room. The caller checks that the user may read it, and that
/// the author is no guest.
pub(super) fn are_reachable(info: &RoomInfo, user: &BareJid) -> bool {
    let site = info.site();
    mentions_leave_room(info) && site.is_account(user) && matches!(site.people.person(user), Lookup::Found(_))
}

/// Tells a local sender which `@name`s in a logged message belong to nobody in the room.
pub(super) fn send_hint(room: &mut Room, sender: &Jid, logged: &DecodedRow, content: &Content) {
    let Payload::Message(message) = &logged.payload else { return };
    let Some(mentions) = &message.mentions else { return };
    if is_conversation(room.info.jid()) {
        return;
    }
    let mut names = Vec::new();
    for (name, mention) in mention::marked_names(content, mentions) {
        let name = clean_name(&name);
        if is_outsider(room, &mention) && !names.contains(&name) && names.len() < MAX_HINTED_NAMES {
            names.push(name);
        }
    }
    if names.is_empty() {
        return;
    }
    let (fact, outcome) =
        if mentions_leave_room(&room.info) && !room.info.config().members_only && !is_guest_of_any_site(sender) {
            ("outsider", "may not see your message. People outside this room are notified only if they may enter it")
        } else {
            ("not-notified", "will not be notified. Here, a mention reaches only the people in the room")
        };
    let text = Wording::from(&format!("{} {outcome}.", names.join(", ")));
    let text = names.iter().fold(text, |text, name| text.with(Fact::new(fact).user(name)));
    room.outbox.send(sender, notice::transient(&room.info, NoticeKind::Outsiders, None, text).to(sender));
}

fn is_outsider(room: &Room, mention: &Mention) -> bool {
    let Some(user) = &mention.user else { return true };
    // An anonymous room does not highlight an address, and a hint would show whether it is a member's.
    if mention.repeated || mention.by_address && !room.info.is_non_anonymous() {
        return false;
    }
    room.occupants.of_account(user).all(|occupant| occupant.hidden)
        && room.affiliations.get(user).is_none_or(|row| row.value == Affiliation::Outcast)
        && room.federation.listings.remote(user).is_none()
}
