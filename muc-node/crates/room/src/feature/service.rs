//! Handles an administrator's command to destroy the room or to broadcast an announcement. The command arrives as a
//! message from the service's own domain (see `service/commands.rs` in `warren_node`).

use warren_xmpp::ns;

use super::{Feature, Incoming, destroy};
use crate::io::Deletion;
use crate::notice::{self, NoticeKind};
use crate::room::Room;

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    // The transport authenticates `from`, so only the service itself can send from its domain.
    if !incoming.stanza.head.type_.is_normal_message() || *incoming.from.as_str() != *room.info.site().domain {
        return false;
    }
    let content = &incoming.stanza.content;
    if let Some(request) = content.find("destroy", ns::MUC_OWNER) {
        // An administrator's command must not destroy a room that a FederatedRoom resource declares. The service
        // checked this before it sent the command, but the resource may have been created after that check.
        if !room.info.is_declared() {
            let reason = Some(request.text()).filter(|reason| !reason.is_empty());
            destroy(room, reason.as_deref());
        }
        return true;
    }
    if let Some(body) = content.find("body", ns::CLIENT) {
        announce(room, &body.text());
    }
    true
}

/// Destroys the room for an administrator, and reserves its address.
pub(super) fn destroy(room: &mut Room, reason: Option<&str>) {
    destroy::reserve_address(room, None, None);
    destroy::destroy_room(room, Deletion::ByAdministrator, reason, None, None);
}

/// Broadcasts a notice to the local occupants, without logging it.
pub(super) fn announce(room: &mut Room, text: &str) {
    room.broadcast(None, notice::transient(&room.info, NoticeKind::Announcement, None, text));
}
