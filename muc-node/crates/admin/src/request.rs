//! The requests of the administration API, and the permission that each needs.

use jid::BareJid;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{AccountRequest, Secret};

/// An administration request. Each variant names the [`Reply`](crate::Reply) variant that answers it. Any call may also
/// yield [`Reply::Progress`](crate::Reply::Progress) and [`Reply::Note`](crate::Reply::Note).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Request {
    /// Reports the health of all nodes, in one `Status`.
    Status,
    /// Reports the domains that complete local names, in one `Domains`.
    Domains,
    /// Lists the peerings, one `Peering` each.
    Peers,
    /// Reports the settings that pairing needs, in one `Site`.
    Site,
    /// Tests a peer. Yields one `CheckStep` for each step, up to the first one that fails.
    CheckPeer {
        /// The name or the domain of the FederationPeer.
        peer: String,
    },
    /// Replaces the key with which the site authenticates to paired sites. Yields one `Outcome`.
    RotateKey,
    /// Ends the pairings with a site permanently, with or without its FederationPeer. Yields one `Outcome`.
    RevokePeer {
        /// The site's room domain.
        domain: String,
    },
    /// Reads the site's keys and pairings, in one `Secret`.
    SaveIdentity,
    /// Records that the result of `SaveIdentity` is safe. Yields nothing.
    RecordIdentity {
        /// The pin of its newest key.
        key: String,
    },
    /// Merges a saved identity into the store. Yields one `Outcome`.
    RestoreIdentity {
        /// A text that contains the result of `SaveIdentity`.
        identity: Secret,
    },
    /// Starts a recovery from the peers, which replaces an open one. Yields one `Outcome`.
    Recover {
        /// The names or domains of the peers to trust in addition to the site's hub and standby.
        trust: Vec<String>,
        /// The names or domains of the peers that may have the messages which this site withholds after a loss.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        release: Vec<String>,
        /// The room domain of a lost hub that a hub with another name replaces.
        former_hub: Option<String>,
    },
    /// Ends the latest recovery, and accepts its result. Yields one `Outcome`.
    EndRecovery,
    /// Ends the pause of deletion by age after a jump of the clock. Yields one `Outcome`.
    ConfirmClock {
        /// The current time. The node refuses the call if its clock disagrees.
        time: Timestamp,
    },
    /// Lists the rooms in the order of their addresses, one `Room` each.
    Rooms,
    /// Lists a room's occupants, one `Occupant` each.
    Occupants {
        /// The room's address.
        room: BareJid,
    },
    /// Lists the open alerts by room, the most pressing first, one `Alert` each.
    Alerts {
        /// The room, or `None` for all rooms.
        room: Option<BareJid>,
    },
    /// Shows who is on call. Yields one `OnCall`.
    OnCall {
        /// The room's address.
        room: BareJid,
    },
    /// Puts a person on call. Yields one `OnCall`.
    HandOver {
        /// The room's address.
        room: BareJid,
        /// A user name or an address, or `None` for nobody.
        user: Option<String>,
    },
    /// Reads one page of what has happened in a room. Yields one `Timeline`.
    Timeline {
        /// The room's address.
        room: BareJid,
        /// The start of the period.
        from: Timestamp,
        /// The exclusive end of the period.
        to: Option<Timestamp>,
        /// The `next` of the previous page.
        cursor: Option<String>,
    },
    /// Shows on which sites a message is stored. Yields one `Delivery`.
    Delivery {
        /// The room's address.
        room: BareJid,
        /// The message's stanza id. The default is the newest message from this site.
        id: Option<String>,
    },
    /// Reads a room log, one `Record` for each entry.
    Log {
        /// The room's address.
        room: BareJid,
        /// Skips the entries up to and including this position.
        after: Option<u64>,
        /// Skips the entries that were logged before this time.
        since: Option<Timestamp>,
        /// Keeps the call open and yields new entries as they are committed.
        follow: bool,
    },
    /// Like `Log`, for the messages that match a text.
    Search {
        /// The room's address.
        room: BareJid,
        /// The words to find.
        text: String,
        /// Skips the entries up to and including this position.
        after: Option<u64>,
        /// Skips the entries that were logged before this time.
        since: Option<Timestamp>,
        /// Keeps the call open and yields new matches as they are committed.
        follow: bool,
    },
    /// Reads the stored data of a user or a room, one `Record` for each line of the export format.
    Export {
        /// The address of the user or the room.
        jid: BareJid,
    },
    /// Lists bans, one `Ban` each.
    Bans {
        /// The room, or `None` for the bans that apply to the whole service.
        room: Option<BareJid>,
    },
    /// Removes a user's sessions from rooms, and ends the membership of those that are private. Yields one `Outcome`.
    Kick {
        /// The room, or `None` for all rooms.
        room: Option<BareJid>,
        /// The user's address.
        user: BareJid,
        /// The reason that the occupants see.
        reason: Option<String>,
    },
    /// Bans a user or a domain, and removes their sessions. Yields one `Outcome`.
    Ban {
        /// The room, or `None` for all rooms, including those created later.
        room: Option<BareJid>,
        /// The address of the user or the domain.
        user: BareJid,
        /// The reason that the occupants see.
        reason: Option<String>,
    },
    /// Lifts a ban. Yields one `Outcome`.
    Unban {
        /// The room, or `None` for the ban that applies to the whole service.
        room: Option<BareJid>,
        /// The address of the user or the domain.
        user: BareJid,
    },
    /// Destroys a room that no FederatedRoom declares. Yields one `Outcome`.
    Destroy {
        /// The room's address.
        room: BareJid,
        /// The reason that the occupants see.
        reason: Option<String>,
    },
    /// Sends a message to the local occupants of rooms. Yields one `Outcome`.
    Announce {
        /// The room, or `None` for all occupied rooms.
        room: Option<BareJid>,
        /// The message body.
        text: String,
    },
    /// Erases a user's messages and identity. Yields an `Erased` for each affected room, and then one `Outcome`.
    Erase {
        /// The user's address.
        user: BareJid,
        /// Reports what would be erased, and changes nothing.
        dry_run: bool,
    },
    /// Reads a consistent copy of the SQLite database. Yields the file as `Data`, and then one `Outcome`.
    Backup,
    /// Records that the caller has just saved a complete backup. Yields no reply.
    RecordBackup,
    /// Applies the manifests of the node that receives the call. Yields one `Outcome`.
    Reload,
    /// Lists or changes accounts, app passwords or guest links.
    Accounts(AccountRequest),
}

/// The class of permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reads the state of the service, including room addresses, but nothing about users.
    Inspect,
    /// Reads messages or the real addresses of users.
    ReadPersonalData,
    /// Changes rooms or stored data.
    Change,
    /// Changes accounts or creates credentials, which lets the caller log in as any user.
    ManageAccounts,
}

impl Access {
    /// Whether a call of this class changes something, so that it must be neither retried nor cancelled.
    pub fn is_change(self) -> bool {
        matches!(self, Self::Change | Self::ManageAccounts)
    }
}

impl Request {
    /// The command's name, as it appears on the command line and in audit lines.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Domains => "domains",
            Self::Peers => "peers",
            Self::Site => "peer",
            Self::CheckPeer { .. } => "peer check",
            Self::RotateKey => "peer rotate-key",
            Self::RevokePeer { .. } => "peer revoke",
            Self::SaveIdentity | Self::RecordIdentity { .. } => "peer save-identity",
            Self::RestoreIdentity { .. } => "peer restore-identity",
            Self::Recover { .. } => "recover",
            Self::EndRecovery => "recover --end",
            Self::ConfirmClock { .. } => "confirm-clock",
            Self::Rooms => "rooms",
            Self::Occupants { .. } => "occupants",
            Self::Alerts { .. } => "alerts",
            Self::OnCall { .. } | Self::HandOver { .. } => "on-call",
            Self::Timeline { .. } => "timeline",
            Self::Delivery { .. } => "delivery",
            Self::Log { .. } | Self::Search { .. } => "log",
            Self::Export { .. } => "export",
            Self::Bans { .. } => "bans",
            Self::Kick { .. } => "kick",
            Self::Ban { .. } => "ban",
            Self::Unban { .. } => "unban",
            Self::Destroy { .. } => "destroy",
            Self::Announce { .. } => "announce",
            Self::Erase { .. } => "erase",
            Self::Backup => "backup",
            Self::RecordBackup => "record-backup",
            Self::Reload => "reload",
            Self::Accounts(request) => request.name(),
        }
    }

    /// The permission that the caller needs.
    pub fn access(&self) -> Access {
        match self {
            Self::Status | Self::Domains | Self::Peers | Self::Rooms | Self::Site | Self::CheckPeer { .. } => {
                Access::Inspect
            }
            Self::Occupants { .. }
            | Self::Alerts { .. }
            | Self::OnCall { .. }
            | Self::Timeline { .. }
            | Self::Delivery { .. }
            | Self::Log { .. }
            | Self::Search { .. }
            | Self::Export { .. }
            | Self::Bans { .. }
            | Self::RecordBackup
            | Self::Backup => Access::ReadPersonalData,
            Self::Kick { .. }
            | Self::Ban { .. }
            | Self::Unban { .. }
            | Self::Destroy { .. }
            | Self::Announce { .. }
            | Self::HandOver { .. }
            | Self::Erase { .. }
            | Self::RotateKey
            | Self::RevokePeer { .. }
            | Self::ConfirmClock { .. }
            | Self::Recover { .. }
            | Self::EndRecovery
            | Self::Reload => Access::Change,
            // The site key lets its holder speak for every user of the site.
            Self::SaveIdentity | Self::RecordIdentity { .. } | Self::RestoreIdentity { .. } => Access::ManageAccounts,
            Self::Accounts(request) => request.access(),
        }
    }
}
