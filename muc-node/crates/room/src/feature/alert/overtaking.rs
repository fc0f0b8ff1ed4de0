//! Keeps a site that is catching up from paging for an alert whose end it has yet to receive.

use warren_alerts::{Id, State};
use warren_xmpp::Content;

use super::{Alerts, wire};
use crate::room::Room;
use crate::state::{DecodedRow, RoomView};

/// Why the pages for an entry wait.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// A peer has sent the entry with `<ended/>`.
    AnnouncedEnd,
    /// The entry comes from an archive or from the join history of other software, which do not say what has ended.
    CatchUp,
}

/// Notes that the entry which the room appends next has arrived with `<ended/>`.
pub(crate) fn announce_end(room: &mut Room) {
    room.features.alerts.holds.ended_entry = Some(room.log.head().next());
}

/// `logged` has just been appended.
pub(super) fn wait_for(room: &Room, logged: &DecodedRow) -> Option<Wait> {
    if room.features.alerts.holds.ended_entry == Some(logged.row.seq) {
        return Some(Wait::AnnouncedEnd);
    }
    (logged.is_recovered() || room.topology().is_foreign_history(logged)).then_some(Wait::CatchUp)
}

/// Whether any peer is sending older entries, or is about to. The result also changes with time.
pub(super) fn expects_entries(room: &Room) -> bool {
    let topology = room.topology();
    room.federation.peers().any(|peer| {
        let is_reachable = room.delivery.path_is_up(peer.domain().as_str());
        is_reachable && (topology.awaits_backlog(peer, room.outbox.now().mono) || room.awaits_repair(peer))
    })
}

impl Alerts {
    /// Postpones the first pages of the alerts that the entry `content` has `touched`.
    pub(super) fn hold(&mut self, wait: Wait, touched: Vec<Id>, content: &Content, view: RoomView<'_>) {
        let announced = match wait {
            Wait::AnnouncedEnd => wire::paging_ids(content),
            Wait::CatchUp => {
                self.holds.note_progress(view.now.mono);
                Vec::new()
            }
        };
        for id in touched {
            if self.set.state(id) == Some(State::Paging) && self.schedule.since(id).is_none() {
                self.holds.add(id, announced.contains(&id), view.now.mono);
            }
        }
    }

    /// Whether an entry fires `alerts`, and a peer is to page for none of them.
    pub(crate) fn have_ended(&self, alerts: &[Id]) -> bool {
        let has_ended = |id: &Id| self.set.state(*id) != Some(State::Paging) || self.holds.is_end_announced(*id);
        !alerts.is_empty() && alerts.iter().all(has_ended)
    }
}
