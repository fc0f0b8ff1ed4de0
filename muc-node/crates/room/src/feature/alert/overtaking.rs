//! Keeps a site that is catching up from paging for an alert whose end it has yet to receive.

use jid::BareJid;

use crate::room::Room;
use crate::state::DecodedRow;

/// Whether the pages for an entry that has just been appended wait until [`is_catching_up`] is false for its peer.
pub(crate) fn must_wait(room: &Room, logged: &DecodedRow) -> bool {
    logged.is_recovered() || room.topology().may_have_ended(logged)
}

/// Whether older entries are still expected from `peer`, or from any peer. The result also changes with time.
pub(crate) fn is_catching_up(room: &Room, peer: Option<&BareJid>) -> bool {
    let topology = room.topology();
    let is_expected = |peer: &BareJid| {
        let is_reachable = room.delivery.path_is_up(peer.domain().as_str());
        is_reachable && (topology.awaits_backlog(peer, room.outbox.now().mono) || room.awaits_repair(peer))
    };
    match peer {
        Some(peer) => is_expected(peer),
        None => room.federation.peers().any(is_expected),
    }
}
