//! The rooms whose critical alerts would page nobody.

use warren_node::Node;

use super::problems::{Finding, Reason};

/// The number of rooms that the status lists. Each room's resource has its own condition.
const MAX_ROOMS: usize = 20;
const MESSAGE: &str = "a critical alert would page nobody";
const REMEDY: &str = "Check spec.clients.notifications, and the room's members and groups. Then ask a member to log in \
                      and turn on notifications.";

pub(super) fn diagnose(node: &Node) -> Vec<Finding> {
    let rooms = node.rooms().filter(|room| room.pageable() == Some(0)).take(MAX_ROOMS);
    rooms.map(|room| Finding::warning(Reason::NobodyToPage, room.jid().as_str(), MESSAGE.to_owned(), REMEDY)).collect()
}
