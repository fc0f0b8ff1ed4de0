//! What one person has sent and received, across connections.

use std::collections::BTreeMap;

/// The faults that all browsers have observed.
#[derive(Debug, Default)]
pub struct Faults {
    /// The live deliveries of a message that the person had already received live.
    pub repeated: u32,
    /// The messages that have arrived under a second stanza id.
    pub stored_twice: u32,
    /// How often a room has had fewer people than before.
    pub departures: u32,
    /// The requests without a response, by the namespace of their payload.
    pub unanswered: BTreeMap<String, u32>,
    /// The responses that took over 15 s, as they can while the benchmark saturates the machine.
    pub late_responses: u32,
    /// The requests that had to be repeated.
    pub temporary_errors: u32,
    /// The connections that have ended without a request to reconnect, by cause.
    pub lost_connections: BTreeMap<String, u32>,
}

/// A message's key is its send time, in microseconds.
#[derive(Default)]
pub struct Ledger {
    /// For each room, the stanza id after which the next connection reads the archive. It hides no earlier loss.
    pub newest: BTreeMap<String, String>,
    /// The own messages that have not come back.
    pub unconfirmed: BTreeMap<u128, String>,
    /// Each message's stanza id, and whether it has arrived live.
    received: BTreeMap<u128, (String, bool)>,
    /// The people in the open room.
    present: u32,
}

impl Ledger {
    /// Returns whether the message is new.
    pub fn record(&mut self, sent: u128, id: &str, is_live: bool, faults: &mut Faults) -> bool {
        self.unconfirmed.remove(&sent);
        let Some((first_id, was_live)) = self.received.get_mut(&sent) else {
            self.received.insert(sent, (id.to_owned(), is_live));
            return true;
        };
        faults.stored_twice += u32::from(first_id != id);
        faults.repeated += u32::from(*was_live && is_live);
        *was_live |= is_live;
        false
    }

    pub fn count_present(&mut self, present: u32, faults: &mut Faults) {
        faults.departures += u32::from(present < self.present);
        self.present = present;
    }
}
