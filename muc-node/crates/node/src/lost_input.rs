//! Tells the users of other servers which messages to send again after a node has vanished.
//!
//! If a node's machine is disconnected or frozen, a server keeps writing into its connection to that node. Those
//! stanzas never arrive, and their senders get no error. A killed process needs no notice, because its connections are
//! reset.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_egress::Egress;
use warren_model::{Now, RoomId, UnixMs};

use crate::host::RoomHost;

/// How long after the takeover further rooms are added, because the node loads the vanished node's rooms gradually.
const LOAD_TIME: Duration = Duration::from_secs(30);
/// A server without a watchdog replaces a dead connection after about 15 minutes.
const MAX_GAP: Duration = Duration::from_mins(30);
/// A room that has logged nothing for this long before the gap gets no notice.
const MAX_QUIET_TIME: Duration = Duration::from_hours(1);

pub(crate) struct LostInput {
    ttl: Duration,
    gap: Option<Gap>,
}

struct Gap {
    start: UnixMs,
    detected_at: Duration,
    /// When a stanza from each domain first arrived again.
    ends: BTreeMap<Box<str>, UnixMs>,
    /// The rooms whose domains have been added to `untold`.
    visited: BTreeSet<RoomId>,
    untold: BTreeMap<RoomId, BTreeSet<Box<str>>>,
}

impl LostInput {
    pub(crate) fn new(ttl: Duration) -> Self {
        Self { ttl, gap: None }
    }

    /// Starts a gap, or extends the one of which some occupants have not been told.
    pub(crate) fn handle_vanished_node(&mut self, now: Now) {
        // A takeover follows the last heartbeat by one lease and a few intervals between heartbeats.
        let estimate = now.wall.minus(2 * self.ttl);
        let start = self.gap.as_ref().filter(|gap| !gap.untold.is_empty()).map_or(estimate, |gap| gap.start);
        self.gap = Some(Gap {
            start,
            detected_at: now.mono,
            ends: BTreeMap::new(),
            visited: BTreeSet::new(),
            untold: BTreeMap::new(),
        });
    }

    /// Notifies the occupants of the domains that are heard again.
    pub(crate) fn tick(&mut self, host: &RoomHost, egress: &mut Egress, now: Now) {
        let Some(gap) = &mut self.gap else { return };
        let is_loading = now.mono < gap.detected_at + LOAD_TIME;
        for room in host.rooms() {
            if is_loading && room.last_entry_at() >= gap.start.minus(MAX_QUIET_TIME) && gap.visited.insert(room.id()) {
                let domains = room.session_domains().filter(|domain| egress.direct_domain() != Some(*domain));
                gap.untold.insert(room.id(), domains.collect::<BTreeSet<_>>().into_iter().map(Box::from).collect());
            }
            let Some(domains) = gap.untold.get_mut(&room.id()) else { continue };
            let heard: Vec<_> =
                domains.extract_if(.., |domain| egress.is_heard_since(domain, gap.detected_at)).collect();
            for domain in heard {
                let end = *gap.ends.entry(domain.clone()).or_insert(now.wall);
                egress.send_notice(room.id(), &domain, room.resend_notice(gap.start, end, now.wall), now);
            }
        }
        gap.untold.retain(|_, domains| !domains.is_empty());
        if !is_loading && gap.untold.is_empty() || now.mono > gap.detected_at + MAX_GAP {
            self.gap = None;
        }
    }
}
