//! Switches that tests use to break a room on purpose or to check it more strictly.

/// Deliberate bugs that the simulator enables to verify that its checks detect them. Never set in production.
#[expect(clippy::struct_excessive_bools, reason = "the faults are independent switches")]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultInjection {
    /// Accepts a message from a federated room even if its id is a duplicate.
    pub dedup_off: bool,
    /// Omits joins when the room log is resent to a domain after an outage.
    pub join_not_replayed: bool,
    /// Logs messages under the nick of the occupant who joined first.
    pub wrong_nick: bool,
    /// Does not persist bans.
    pub ban_not_stored: bool,
    /// Logs a local user's message even if it repeats an earlier one.
    pub repeat_filter_off: bool,
    /// Reports a message as stored on a connected site without waiting for its acknowledgement.
    pub stored_when_sent: bool,
    /// Does not request the lost pieces of a file again.
    pub lost_pieces_ignored: bool,
    /// Ends a copy whose source has vanished, as if the source had withdrawn it.
    pub silence_ends_copy: bool,
    /// Sends only the join history to a peer that comes from another upstream room.
    pub failover_skips_backlog: bool,
    /// Omits every third log entry from a peer's catch-up.
    pub sync_skips_messages: bool,
    /// Lets messages reach a copy that has not yet applied a loss of access.
    pub offer_not_required: bool,
    /// Never moves a ship to the standby hub.
    pub standby_not_used: bool,
    /// Leaves the site's own messages out of a recovery.
    pub own_messages_not_recovered: bool,
    /// Does not fetch the files of recovered messages.
    pub files_not_recovered: bool,
    /// Keeps a restored message that the source of a recovery has removed.
    pub removals_not_recovered: bool,
    /// Gives a recovered message a new id.
    pub recovered_ids_replaced: bool,
    /// Leaves recovered messages out of the set of alerts.
    pub recovered_alerts_ignored: bool,
    /// Keeps paging for an alert that is acknowledged or has ended.
    pub pages_never_stop: bool,
    /// Takes a failed page for delivered.
    pub failed_pages_dropped: bool,
    /// Keeps a room for all sites on the ship where it was created.
    pub room_not_moved: bool,
    /// Applies a remote owner's ban only to the copy.
    pub ban_not_forwarded: bool,
    /// Accepts a request on behalf of an owner from any copy.
    pub any_site_acts_for_owner: bool,
    /// Logs a recovered message twice.
    pub recovered_twice: bool,
    /// Supplies the hidden text of a moderated message to a recovery.
    pub removed_text_served: bool,
    /// Adopts no members and bans in a recovery.
    pub access_not_recovered: bool,
    /// Refuses the requests of a recovery.
    pub archive_refused: bool,
    /// Keeps a ship on the standby after the hub has returned.
    pub hub_not_rejoined: bool,
    /// Omits the end of a listing from a peer's catch-up.
    pub unlisting_not_resent: bool,
    /// Does not store that a session gets presence only on request.
    pub presence_choice_not_stored: bool,
    /// Resolves the mentions of a peer's message again.
    pub peer_mentions_ignored: bool,
    /// Lets every reaction to an urgent message overtake, not only a user's first.
    pub later_reactions_overtake: bool,
    /// Is no bug: gives the index of the archive such small blocks that a short log behaves like a long one.
    pub small_archive_blocks: bool,
}

/// The test switches of a room. All are off in production.
#[derive(Debug, Default)]
pub(crate) struct TestHooks {
    faults: FaultInjection,
    checks_invariants: bool,
}

impl TestHooks {
    pub(crate) fn inject(&mut self, faults: FaultInjection) {
        self.faults = faults;
    }

    /// The requested faults. Pass each switch through [`warren_model::fault::injected`], which is always false in a
    /// build without fault injection.
    pub(crate) fn faults(&self) -> FaultInjection {
        self.faults
    }

    pub(crate) fn enable_invariant_checks(&mut self) {
        self.checks_invariants = true;
    }

    pub(crate) fn checks_invariants(&self) -> bool {
        self.checks_invariants
    }
}
