//! What a room reports about its ability to page people.

/// Whom a room can page, and which of its heartbeats are missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PagingStatus {
    /// The number of people whom the room can page, on all of its sites. `None` if no webhook of the room can page, or
    /// while the number is unknown.
    pub pageable: Option<u32>,
    /// The name of the person on call.
    pub on_call: Option<String>,
    /// The names of this site's webhooks whose heartbeat has stopped or has never arrived.
    pub missing_heartbeats: Vec<String>,
}
