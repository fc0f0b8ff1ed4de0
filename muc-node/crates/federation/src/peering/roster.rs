//! The exchange of occupant lists that follows a join.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::Jid;
use warren_model::{RoomInstance, Seq};

use super::plain::MAX_PENDING_LEAVES;
use super::sync::Backlog;
use crate::{Nick, OccupantDiff, OccupantSketch};

/// The exchange of occupant lists that follows a join.
#[derive(Clone, Debug, Default)]
pub struct RosterSync {
    /// The occupants who came from this peer and have not yet appeared in its new occupant list. Any who are still in
    /// this set at the end of the list are removed from the room.
    pub(super) stale: BTreeSet<Nick>,
    /// Upstream side: when the first current message arrived after the join. The peer sends those only after its list, so
    /// they do not postpone the timeout for it.
    pub(super) live_since: Option<Duration>,
    /// Whether the peer resumes an earlier peering, and so sends only the entries after the last one that this room
    /// received. False if the peer starts over.
    pub(super) is_resync: bool,
    /// Downstream side: set from `<backlog/>` until the subject.
    pub(super) backlog: Option<Backlog>,
    /// Downstream side: the JID and nickname of the user on whose behalf this room sent its last join.
    pub(super) join_user: Option<(Jid, Nick)>,
    /// Downstream side: the `session` id from the peer's `<resumed/>`, which changes if the peer room is recreated. It
    /// is kept here until the peer's response to the join is complete, and persisted only then.
    pub(super) pending_session: Option<RoomInstance>,
    /// Downstream side: a compact summary of which of this room's occupants the peer already knows. The peer sends it
    /// in its response to the join.
    pub(super) sketch_received: Option<OccupantSketch>,
    /// Downstream side: the entries of `sketch_received` that are out of date. This room reports them to the peer in
    /// `<synced/>`, the stanza that ends its occupant list.
    pub(super) occupant_diff: Option<OccupantDiff>,
    /// Upstream side: describes the summary in which this room told the peer which of the peer's occupants it already
    /// knows. Holds the summary's checksum, and maps each occupant's hash in the summary to the nickname. The peer
    /// reports outdated occupants by hash.
    pub(super) sketch_sent: (u64, BTreeMap<u64, Nick>),
    /// The users who have left this room but whom the peer may still list, so this room must still send their
    /// unavailable presence. Either they left while the peering was not up, or an Openfire peer kicked them. Openfire
    /// keeps listing the users that it kicks.
    pub(super) pending_leaves: BTreeMap<Jid, Nick>,
    /// The position of the newest log entry at the time when this room asked an Openfire peer for its occupant list. An
    /// occupant whose join was logged after this position may be missing from the response for that reason alone.
    /// `None` if no query is pending.
    pub(super) occupant_query_head: Option<Seq>,
}

impl RosterSync {
    /// Downstream side: whether the peering is up, and the response to the join is still arriving.
    pub fn awaits_backlog(&self) -> bool {
        self.backlog.is_some()
    }

    pub fn end_backlog(&mut self) {
        self.backlog = None;
    }

    /// Downstream side: takes the occupant summary that [`Self::store_sketch`] stored, if any.
    pub fn take_sketch(&mut self) -> Option<OccupantSketch> {
        self.sketch_received.take()
    }

    /// Downstream side: the peer has sent a summary of the occupants that it knows, and `diff` lists the outdated
    /// entries. Stores `diff` until this room sends it in `<synced/>`.
    pub fn set_occupant_diff(&mut self, diff: Option<OccupantDiff>) {
        self.occupant_diff = diff;
    }

    /// Downstream side: takes the value that [`Self::set_occupant_diff`] stored.
    pub fn take_occupant_diff(&mut self) -> Option<OccupantDiff> {
        self.occupant_diff.take()
    }

    /// Downstream side: the user on whose behalf this room sent its pending join.
    pub fn join_user(&self) -> Option<&(Jid, Nick)> {
        self.join_user.as_ref()
    }

    /// Downstream side: whether the current sync continues an earlier one.
    pub fn is_resync(&self) -> bool {
        self.is_resync
    }

    /// Upstream side: handles the end of the peer's occupant list, and returns the occupants who have left.
    ///
    /// This room may have sent the peer a summary of the occupants that it already knows. The peer then lists only the
    /// changes, and `diff` names the outdated entries of the summary. Returns `None` if `diff` refers to a different
    /// summary.
    pub fn end_occupant_list(&mut self, diff: Option<&OccupantDiff>) -> Option<BTreeSet<Nick>> {
        let (checksum, known) = std::mem::take(&mut self.sketch_sent);
        if let Some(diff) = diff {
            if diff.checksum != checksum {
                return None;
            }
            for (_, nick) in known.iter().filter(|(fingerprint, _)| !diff.fingerprints.contains(fingerprint)) {
                self.stale.remove(nick);
            }
        }
        Some(std::mem::take(&mut self.stale))
    }

    /// Marks an occupant as possibly gone. The occupant is removed when the peer has finished listing its occupants,
    /// unless the peer confirms that the occupant is present.
    pub fn mark_stale(&mut self, nick: Nick) {
        self.stale.insert(nick);
    }

    /// Records that the peer has listed an occupant, who is therefore kept when the list ends.
    pub fn confirm(&mut self, nick: &Nick) {
        self.stale.remove(nick);
    }

    /// Queues an unavailable presence for a user who has left, but whom the peer may still list.
    pub fn queue_leave(&mut self, user: Jid, nick: Nick) {
        if self.pending_leaves.len() < MAX_PENDING_LEAVES {
            self.pending_leaves.insert(user, nick);
        }
    }

    /// Takes the users whose unavailable presence is queued for the peer.
    pub fn take_pending_leaves(&mut self) -> BTreeMap<Jid, Nick> {
        std::mem::take(&mut self.pending_leaves)
    }

    /// Records that Openfire was asked for its occupant list when the newest log entry was at `head`. Users who join
    /// later may be missing from the response.
    pub fn record_occupant_query(&mut self, head: Seq) {
        self.occupant_query_head = Some(head);
    }

    /// Ends the pending query for Openfire's occupant list. Returns the position that was newest in this room's log
    /// when the query was sent, or `None` if no query is pending.
    pub fn take_occupant_query_head(&mut self) -> Option<Seq> {
        self.occupant_query_head.take()
    }

    /// Records that a current message has arrived from the peer.
    pub fn record_live_message(&mut self, now: Duration) {
        self.live_since.get_or_insert(now);
    }
}
