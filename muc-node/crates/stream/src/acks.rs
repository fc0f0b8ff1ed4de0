//! Acknowledgements (XEP-0198). We give them, so that another server can tell its users what was lost with us; and ask for them, so
//! that people are not shown twice what had arrived when a stream ends. Streams are not resumed.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use warren_xmpp::{El, elements, ns};

/// What has come since the other server asked for acknowledgements.
#[derive(Default)]
pub(crate) struct Acks {
    /// For each stanza that is not acknowledged, in order. The stanza has a clone ([`warren_xmpp::Pending`]).
    waiting: VecDeque<Arc<()>>,
    /// Stanzas before those; begins anew after `u32::MAX` (XEP-0198 section 4).
    handled: u32,
}

impl Acks {
    /// Counts a stanza, which is handled as soon as nobody has what is returned.
    pub fn count(&mut self) -> Arc<()> {
        let stanza = Arc::default();
        self.waiting.push_back(Arc::clone(&stanza));
        stanza
    }

    /// Looks what is handled by now. True: more than before.
    pub fn rise(&mut self) -> bool {
        let before = self.handled;
        while self.waiting.pop_front_if(|stanza| Arc::strong_count(stanza) == 1).is_some() {
            self.handled = self.handled.wrapping_add(1);
        }
        self.handled != before
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn to_bytes(&self) -> Bytes {
        El::ns("a", ns::STREAM_MANAGEMENT).attr("h", self.handled.to_string()).to_bytes()
    }
}

/// Writes that are remembered for a server that is behind, or never answers. Beyond that the newest one stands for several.
const MAX_WRITES: usize = 1024;

/// What we have sent since we asked for acknowledgements. One request is under way at a time.
#[derive(Default)]
pub(crate) struct Sent {
    /// Counted as the server's `h` is.
    stanzas: u32,
    /// Writes that are not acknowledged, each with the count of stanzas at its end.
    writes: VecDeque<(u64, u32)>,
    /// The server has answered our last request, or `<enable/>`.
    answered: bool,
    /// There was a write since the last request.
    due: bool,
}

impl Sent {
    pub fn count(&mut self, stanzas: &[u8], write: Option<u64>) {
        self.stanzas = elements(stanzas).fold(self.stanzas, |count, _| count.wrapping_add(1));
        if let Some(write) = write {
            self.writes.truncate(MAX_WRITES - 1);
            self.writes.push_back((write, self.stanzas));
            self.due = true;
        }
    }

    /// `<r/>`, if one is to be sent now.
    pub fn request(&mut self) -> Option<Bytes> {
        (self.answered && self.due).then(|| {
            (self.answered, self.due) = (false, false);
            El::ns("r", ns::STREAM_MANAGEMENT).to_bytes()
        })
    }

    /// The server has handled so many stanzas. Returns the last write that this covers. More than were sent cover none.
    pub fn handled(&mut self, h: u32) -> Option<u64> {
        self.answered = true;
        let behind = |count: u32| self.stanzas.wrapping_sub(count);
        let covered = self.writes.iter().take_while(|(_, end)| behind(*end) >= behind(h)).count();
        self.writes.drain(..covered).next_back().map(|(write, _)| write)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_count_wraps_and_a_wrong_one_covers_nothing() {
        let mut sent = Sent { stanzas: u32::MAX - 2, ..Sent::default() };
        sent.count(b"<iq/><message><body/></message>", Some(1));
        sent.count(b"<iq/><iq/>", Some(2));
        assert_eq!([2, u32::MAX - 1, 0, 1].map(|h| sent.handled(h)), [None, None, Some(1), Some(2)]);
    }

    #[test]
    fn a_server_that_never_answers_fills_no_memory() {
        let mut sent = Sent::default();
        (1..=5000).for_each(|write| sent.count(b"<iq/>", Some(write)));
        assert_eq!((sent.writes.len(), sent.request()), (MAX_WRITES, None));
        assert_eq!([4999, 5000].map(|h| sent.handled(h)), [Some(1023), Some(5000)]);
    }
}
