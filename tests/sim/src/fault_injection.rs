//! Deliberate bugs in the product. The simulator must detect each of them, which shows that its checks work.

/// A safety rule to disable, selected with `--breakage`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultInjection {
    /// A room's output is sent without waiting until the changes that caused it are committed.
    BarrierOff,
    /// If a write to the store fails, the stanza that caused it is dropped instead of handled again.
    InputsNotKept,
    /// A log entry counts as delivered as soon as it is written to the connection, without waiting for a ping to
    /// confirm it.
    WatermarkMovedOnWrite,
    /// Output for the federated room on the other site, including acknowledgements, is sent before the changes that
    /// caused it are committed.
    PeerOutputBeforeCommit,
    /// A message from the other site is accepted even if it is a duplicate.
    DedupOff,
    /// A restarted node reuses the epoch of its first process. The epoch must increase with each new process, because
    /// message ids are derived from it and would otherwise repeat.
    EpochNotRaised,
    /// When a room resends log entries because their delivery was not confirmed, it omits the joins.
    JoinNotReplayed,
    /// A response to a ping counts as proof that all earlier stanzas were delivered, even if an earlier ping got no
    /// response.
    ChainIgnored,
    /// A node keeps acting after its lease has expired, although another node may have taken over its rooms.
    NoLease,
    /// The store accepts commits from a node whose rooms another node has taken over (fencing is disabled).
    FenceOff,
    /// The store accepts writes with an outdated ownership epoch, which come from a node that no longer owns the room.
    EpochCheckOff,
    /// Messages are logged under the nick of the occupant who joined first.
    WrongNick,
    /// A ban is not written to the store.
    BanNotStored,
    /// A direct client's stanza is acknowledged when the gateway has read it.
    AckOnReceipt,
    /// A room logs a message again when its sender repeats it with the same `origin-id`.
    RepeatFilterOff,
    /// The delivery status reports a message as stored as soon as it is sent. It needs `--delivery`.
    StoredWhenSent,
    /// A room does not request the lost pieces of a file again. It needs `--files`.
    LostPiecesIgnored,
    /// A site deletes a copy whose source has vanished or forgotten it. It needs `--swarm`.
    SilenceEndsCopy,
    /// A room that fails over to another upstream room gets only the join history. It needs `--swarm`.
    FailoverSkipsBacklog,
    /// A copy shows messages before it has applied an earlier loss of access. It needs `--swarm`.
    OfferNotRequired,
    /// A hub that has restarted does not ask its sites for their reports. It needs `--swarm`.
    ReportsNotRequested,
    /// A site ignores a peer that compares its lists of people after a restart. It needs `--swarm`.
    ListResetsIgnored,
    /// The leader does not store the lists of people, so the other nodes lack them. It needs `--swarm`.
    ListsNotStored,
    /// A node reads earlier lists of people from its store, with the highest version. It needs `--swarm`.
    OutdatedListsRelayed,
    /// A room's request for the sites behind a peer gets no answer. It needs `--swarm`.
    SiteListsLost,
    /// A ship never moves to the standby hub. It needs `--swarm`.
    StandbyNotUsed,
    /// A recovery leaves out the site's own messages. It needs `--swarm`.
    OwnMessagesNotRecovered,
    /// A room does not fetch the files of recovered messages. It needs `--swarm`.
    FilesNotRecovered,
    /// A restored room keeps a message that was removed after the backup. It needs `--swarm`.
    RemovalsNotRecovered,
    /// A recovered message gets a new id. It needs `--swarm`.
    RecoveredIdsReplaced,
    /// A room for all sites stays on the ship where it was created. It needs `--swarm`.
    RoomNotMoved,
    /// A remote owner's ban stays in the copy. It needs `--swarm`.
    BanNotForwarded,
    /// A source accepts a request for an owner from another site's copy. It needs `--swarm`.
    AnySiteActsForOwner,
    /// A room logs a recovered message twice. It needs `--swarm`.
    RecoveredTwice,
    /// A source supplies the hidden text of a moderated message. It needs `--swarm`.
    RemovedTextServed,
    /// A recovery adopts no members and bans. It needs `--swarm`.
    AccessNotRecovered,
    /// A source refuses the requests of a recovery. It needs `--swarm`.
    ArchiveRefused,
    /// A ship stays on the standby after the hub has returned. It needs `--swarm`.
    HubNotRejoined,
    /// A catch-up omits that a user has left the list of people. It needs `--swarm`.
    UnlistingNotResent,
    /// A room that is loaded again sends all presences to a session that declined them. It needs `--swarm`.
    PresenceChoiceNotStored,
    /// Each site resolves the mentions of a message again. It needs `--swarm`.
    PeerMentionsIgnored,
    /// Every reaction to an urgent message overtakes. It needs `--delivery` and `--reactions`.
    LaterReactionsOvertake,
}

impl FaultInjection {
    /// All variants.
    pub const ALL: [Self; 42] = [
        Self::BarrierOff,
        Self::InputsNotKept,
        Self::WatermarkMovedOnWrite,
        Self::PeerOutputBeforeCommit,
        Self::DedupOff,
        Self::EpochNotRaised,
        Self::JoinNotReplayed,
        Self::ChainIgnored,
        Self::NoLease,
        Self::FenceOff,
        Self::EpochCheckOff,
        Self::WrongNick,
        Self::BanNotStored,
        Self::AckOnReceipt,
        Self::RepeatFilterOff,
        Self::StoredWhenSent,
        Self::LostPiecesIgnored,
        Self::SilenceEndsCopy,
        Self::FailoverSkipsBacklog,
        Self::OfferNotRequired,
        Self::ReportsNotRequested,
        Self::ListResetsIgnored,
        Self::ListsNotStored,
        Self::OutdatedListsRelayed,
        Self::SiteListsLost,
        Self::StandbyNotUsed,
        Self::OwnMessagesNotRecovered,
        Self::FilesNotRecovered,
        Self::RemovalsNotRecovered,
        Self::RecoveredIdsReplaced,
        Self::RoomNotMoved,
        Self::BanNotForwarded,
        Self::AnySiteActsForOwner,
        Self::RecoveredTwice,
        Self::RemovedTextServed,
        Self::AccessNotRecovered,
        Self::ArchiveRefused,
        Self::HubNotRejoined,
        Self::UnlistingNotResent,
        Self::PresenceChoiceNotStored,
        Self::PeerMentionsIgnored,
        Self::LaterReactionsOvertake,
    ];

    /// Returns the value of `--breakage` that selects this variant.
    pub fn name(self) -> &'static str {
        match self {
            Self::BarrierOff => "barrier-off",
            Self::InputsNotKept => "inputs-not-kept",
            Self::WatermarkMovedOnWrite => "watermark-moved-on-write",
            Self::PeerOutputBeforeCommit => "h-before-commit",
            Self::DedupOff => "dedup-off",
            Self::EpochNotRaised => "epoch-not-raised",
            Self::JoinNotReplayed => "join-not-replayed",
            Self::ChainIgnored => "chain-ignored",
            Self::NoLease => "no-lease",
            Self::FenceOff => "fence-off",
            Self::EpochCheckOff => "epoch-check-off",
            Self::WrongNick => "wrong-nick",
            Self::BanNotStored => "ban-not-stored",
            Self::AckOnReceipt => "ack-on-receipt",
            Self::RepeatFilterOff => "repeat-filter-off",
            Self::StoredWhenSent => "stored-when-sent",
            Self::LostPiecesIgnored => "lost-pieces-ignored",
            Self::SilenceEndsCopy => "silence-ends-copy",
            Self::FailoverSkipsBacklog => "failover-skips-backlog",
            Self::OfferNotRequired => "offer-not-required",
            Self::ReportsNotRequested => "reports-not-requested",
            Self::ListResetsIgnored => "list-resets-ignored",
            Self::ListsNotStored => "lists-not-stored",
            Self::OutdatedListsRelayed => "outdated-lists-relayed",
            Self::SiteListsLost => "site-lists-lost",
            Self::StandbyNotUsed => "standby-not-used",
            Self::OwnMessagesNotRecovered => "own-messages-not-recovered",
            Self::FilesNotRecovered => "files-not-recovered",
            Self::RemovalsNotRecovered => "removals-not-recovered",
            Self::RecoveredIdsReplaced => "recovered-ids-replaced",
            Self::RoomNotMoved => "room-not-moved",
            Self::BanNotForwarded => "ban-not-forwarded",
            Self::AnySiteActsForOwner => "any-site-acts-for-owner",
            Self::RecoveredTwice => "recovered-twice",
            Self::RemovedTextServed => "removed-text-served",
            Self::AccessNotRecovered => "access-not-recovered",
            Self::ArchiveRefused => "archive-refused",
            Self::HubNotRejoined => "hub-not-rejoined",
            Self::UnlistingNotResent => "unlisting-not-resent",
            Self::PresenceChoiceNotStored => "presence-choice-not-stored",
            Self::PeerMentionsIgnored => "peer-mentions-ignored",
            Self::LaterReactionsOvertake => "later-reactions-overtake",
        }
    }

    /// Parses a value of `--breakage`.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|injection| injection.name() == name)
    }

    /// Returns the switches that enable `injection` in the rooms and in the node code that hosts them. With an odd
    /// `seed`, the short logs of a run behave like long ones in a comparison.
    pub fn shard(injection: Option<Self>, seed: u64) -> warren_node::host::FaultInjection {
        warren_node::host::FaultInjection {
            barrier_off: injection == Some(Self::BarrierOff),
            drop_failed_inputs: injection == Some(Self::InputsNotKept),
            peer_output_before_commit: injection == Some(Self::PeerOutputBeforeCommit),
            reports_not_requested: injection == Some(Self::ReportsNotRequested),
            list_resets_ignored: injection == Some(Self::ListResetsIgnored),
            room: warren_room::FaultInjection {
                dedup_off: injection == Some(Self::DedupOff),
                join_not_replayed: injection == Some(Self::JoinNotReplayed),
                wrong_nick: injection == Some(Self::WrongNick),
                ban_not_stored: injection == Some(Self::BanNotStored),
                repeat_filter_off: injection == Some(Self::RepeatFilterOff),
                stored_when_sent: injection == Some(Self::StoredWhenSent),
                lost_pieces_ignored: injection == Some(Self::LostPiecesIgnored),
                silence_ends_copy: injection == Some(Self::SilenceEndsCopy),
                failover_skips_backlog: injection == Some(Self::FailoverSkipsBacklog),
                offer_not_required: injection == Some(Self::OfferNotRequired),
                standby_not_used: injection == Some(Self::StandbyNotUsed),
                own_messages_not_recovered: injection == Some(Self::OwnMessagesNotRecovered),
                files_not_recovered: injection == Some(Self::FilesNotRecovered),
                removals_not_recovered: injection == Some(Self::RemovalsNotRecovered),
                recovered_ids_replaced: injection == Some(Self::RecoveredIdsReplaced),
                room_not_moved: injection == Some(Self::RoomNotMoved),
                ban_not_forwarded: injection == Some(Self::BanNotForwarded),
                any_site_acts_for_owner: injection == Some(Self::AnySiteActsForOwner),
                recovered_twice: injection == Some(Self::RecoveredTwice),
                removed_text_served: injection == Some(Self::RemovedTextServed),
                access_not_recovered: injection == Some(Self::AccessNotRecovered),
                archive_refused: injection == Some(Self::ArchiveRefused),
                hub_not_rejoined: injection == Some(Self::HubNotRejoined),
                unlisting_not_resent: injection == Some(Self::UnlistingNotResent),
                presence_choice_not_stored: injection == Some(Self::PresenceChoiceNotStored),
                peer_mentions_ignored: injection == Some(Self::PeerMentionsIgnored),
                later_reactions_overtake: injection == Some(Self::LaterReactionsOvertake),
                small_archive_blocks: seed % 2 == 1,
                ..warren_room::FaultInjection::default()
            },
        }
    }

    /// Returns the switches that enable `injection` in the store.
    pub fn store(injection: Option<Self>) -> warren_store::FaultInjection {
        warren_store::FaultInjection {
            lane_fence_off: injection == Some(Self::FenceOff),
            epoch_check_off: injection == Some(Self::EpochCheckOff),
        }
    }

    /// Returns the switches that enable `injection` in the `egress` crate, which delivers the rooms' output.
    pub fn egress(injection: Option<Self>) -> warren_egress::FaultInjection {
        warren_egress::FaultInjection {
            watermark_moved_on_write: injection == Some(Self::WatermarkMovedOnWrite),
            chain_ignored: injection == Some(Self::ChainIgnored),
        }
    }
}
