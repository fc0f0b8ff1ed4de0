//! State that is shared by the paths to all remote domains.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::Event;
use crate::one_way::Latency;
use crate::outage::Notice;
use crate::peer::Profile;
use crate::settings::{Settings, Stats};

/// The settings, connection state, pending events and counters that all paths share. A *path* is the queue and state
/// for one remote domain.
#[derive(Debug)]
pub(crate) struct Context {
    pub settings: Settings,
    pub events: VecDeque<Event>,
    pub stats: Stats,
    pub link_up: bool,
    /// The node has been disconnected from the XMPP network for at least `suspect_after`, so all paths are Suspect.
    pub link_lost: bool,
    /// The number of paths that are Suspect or Down.
    pub unhealthy_paths: usize,
    /// When the node last reported that it was not reading from the network.
    pub reading_paused_at: Duration,
    /// The domains that respond to the pings of other nodes.
    pub shared_latencies: BTreeMap<Box<str>, Latency>,
    /// The notices that are due for the occupants at each domain. `Egress::queue_notices` takes them.
    pub notices: Vec<(Box<str>, Notice)>,
    /// The federated sites, by domain.
    pub peers: BTreeMap<Box<str>, Profile>,
    /// The domain of the users who connect directly.
    pub direct_domain: Option<Box<str>>,
    ping_id_prefix: String,
    last_id: u64,
    last_write: u64,
}

/// The prefix of this process's ping ids. `incarnation` is a random number chosen at startup. Only the pinged servers
/// see it, so third parties cannot forge a response.
fn prefix(incarnation: u64) -> String {
    format!("ping{incarnation:x}-")
}

/// Whether `id` is the id of a ping from one particular run of a node process, identified by its
/// [`Settings::incarnation`].
pub fn is_ping_of(incarnation: u64, id: &str) -> bool {
    id.starts_with(&prefix(incarnation))
}

impl Context {
    pub(crate) fn new(settings: Settings) -> Self {
        let prefix = prefix(settings.incarnation);
        Self {
            settings,
            events: VecDeque::new(),
            stats: Stats::default(),
            link_up: false,
            link_lost: false,
            unhealthy_paths: 0,
            reading_paused_at: Duration::ZERO,
            shared_latencies: BTreeMap::new(),
            notices: Vec::new(),
            peers: BTreeMap::new(),
            direct_domain: None,
            ping_id_prefix: prefix,
            last_id: 0,
            last_write: 0,
        }
    }

    /// Allocates the number and id of a ping. Ids are never reused, so a response that was in flight during a reconnect
    /// or restart cannot match a newer ping.
    pub(crate) fn next_ping_id(&mut self) -> (u64, String) {
        self.last_id += 1;
        (self.last_id, format!("{}{:x}", self.ping_id_prefix, self.last_id))
    }

    /// Allocates the sequence number of a write to an S2S stream. It always increases, so a late acknowledgement cannot
    /// cover a newer write.
    pub(crate) fn next_write(&mut self) -> u64 {
        self.last_write += 1;
        self.last_write
    }

    /// Allocates the id of a stanza that tests whether a client is still connected. Clients see this id, so it must not
    /// contain the secret prefix of the ping ids.
    pub(crate) fn next_ghost_check_id(&mut self) -> String {
        self.last_id += 1;
        format!("check{:x}", self.last_id)
    }

    /// Parses an id issued by [`Context::next_ping_id`]. Returns `None` for any other id.
    pub(crate) fn ping_number(&self, id: &str) -> Option<u64> {
        let digits = id.strip_prefix(self.ping_id_prefix.as_str())?;
        u64::from_str_radix(digits, 16).ok().filter(|n| *n <= self.last_id && digits == format!("{n:x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ping_number_accepts_only_issued_ids() {
        let mut cx = Context::new(Settings { incarnation: 0xab, ..Settings::default() });
        let (n, id) = cx.next_ping_id();
        assert_eq!((n, id.as_str()), (1, "pingab-1"));
        assert_eq!(cx.ping_number(&id), Some(1));
        for wrong in ["pingab-2", "pingac-1", "pingab-", "ping", "", "checkab-1", "pingab-+1"] {
            assert_eq!(cx.ping_number(wrong), None, "{wrong}");
        }
    }
}
