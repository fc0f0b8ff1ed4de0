//! Size and rate limits for users and peers. `docs/reference/limits.md` describes what happens when each limit is
//! exceeded.

use serde::{Deserialize, Serialize};

/// `FederationPeer.spec.limits`, which apply to all rooms of one peer combined. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PeerLimits {
    /// The rate limit for stanzas from the peer.
    pub stanzas_per_second: Option<u32>,
    /// The rate limit for the total size of those stanzas.
    pub bytes_per_second: Option<u32>,
    /// Maximum number of local rooms that the peer may have joined at once.
    pub max_rooms: Option<u32>,
}

/// `MucService.spec.limits`, with the defaults filled in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceLimits {
    /// Maximum size of a stanza.
    pub max_stanza_bytes: u32,
    /// Maximum nesting depth of the elements in a stanza.
    pub max_stanza_depth: u32,
    /// The occupant limit of rooms that do not configure one.
    pub max_occupants: u32,
    /// Maximum size of the join history that a room caches in memory and sends to a joining occupant.
    pub max_history_bytes: u32,
    /// Maximum number of concurrent sessions of one user in one room.
    pub max_sessions_per_user: u32,
    /// Per-user rate limit for stanzas of any kind.
    pub stanzas_per_second: u32,
    /// Per-user rate limit for the total size of stanzas.
    pub bytes_per_second: u32,
    /// Per-user rate limit for fan-out: the size of each stanza times its number of recipients.
    pub sent_bytes_per_second: u32,
    /// Per-user rate limit for messages, including chat states and read markers.
    pub messages_per_second: u32,
    /// Per-user rate limit for joins, nickname changes and status changes. Leaving a room is not limited.
    pub presences_per_minute: u32,
    /// Rate limit for one user's nickname changes in one room.
    pub nicks_per_minute: u32,
    /// Per-user rate limit for subject changes.
    pub subjects_per_minute: u32,
    /// Per-user rate limit for invitations.
    pub invitations_per_minute: u32,
    /// Per-user rate limit for archive queries.
    pub archive_queries_per_minute: u32,
    /// Per-room rate limit for notifications to users who are not in the room.
    pub notifications_per_minute: u32,
    /// Limits the combined traffic of all users of one domain to this multiple of the per-user rate limits. This site's
    /// own user domains (`homeDomains`) are exempt.
    pub users_per_domain: u32,
    /// Maximum number of rooms that one user may have created. Destroyed rooms do not count.
    pub rooms_per_user: u32,
    /// Maximum number of user-created rooms in total.
    pub rooms_of_users: u32,
    /// The capacity of the database, or 0 if it is not stated.
    #[serde(skip_serializing_if = "is_zero")]
    pub store_bytes: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(bytes: &u64) -> bool {
    *bytes == 0
}

impl ServiceLimits {
    /// Effectively removes the per-user rate limits, so that one account can carry the traffic of many users, as a
    /// bridge does.
    #[must_use]
    pub fn without_rate_limits(self) -> Self {
        const UNLIMITED: u32 = 1_000_000;
        Self {
            stanzas_per_second: UNLIMITED,
            bytes_per_second: 1000 * UNLIMITED,
            sent_bytes_per_second: 1000 * UNLIMITED,
            messages_per_second: UNLIMITED,
            presences_per_minute: UNLIMITED,
            nicks_per_minute: UNLIMITED,
            subjects_per_minute: UNLIMITED,
            invitations_per_minute: UNLIMITED,
            archive_queries_per_minute: UNLIMITED,
            ..self
        }
    }
}

impl Default for ServiceLimits {
    fn default() -> Self {
        Self {
            max_stanza_bytes: 256 * 1024,
            max_stanza_depth: 64,
            max_occupants: 10_000,
            max_history_bytes: 256 * 1024,
            max_sessions_per_user: 20,
            // Allows a burst of 3,000 stanzas: three clients that start up and each send about five requests to 200
            // rooms.
            stanzas_per_second: 200,
            // Allows pasting 30 lines into an OMEMO room of 100 users, where each message is 45 KB.
            bytes_per_second: 128 * 1024,
            // 2 MiB/s is a tenth of what a Prosody server can deliver, so one user cannot delay the others. Thirty
            // lines pasted into an OMEMO room of 100 users are still delivered within a minute.
            sent_bytes_per_second: 2 << 20,
            // Allows a burst of 300 messages. That is enough for pasting 30 lines, and for three clients that each send
            // chat states and a read marker for every message, as Converse.js and Conversations do.
            messages_per_second: 20,
            // Allows three clients to join 200 rooms each, and then to change their status to away and back in all of
            // them.
            presences_per_minute: 1200,
            nicks_per_minute: 10,
            subjects_per_minute: 10,
            // "Create group chat" in Conversations invites all selected contacts at once.
            invitations_per_minute: 60,
            // Allows three clients to rejoin 200 rooms each and fetch two archive pages per room.
            archive_queries_per_minute: 1200,
            // Allows 20 messages in a room where 1,000 absent users are notified of every message.
            notifications_per_minute: 20_000,
            users_per_domain: 50,
            // Small teams create a room for each topic, and clients create one for each group chat.
            rooms_per_user: 100,
            rooms_of_users: 10_000,
            store_bytes: 0,
        }
    }
}
