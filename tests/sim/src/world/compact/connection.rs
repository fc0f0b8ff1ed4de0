//! One compact connection: the codecs of both sites and the bytes between them.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use warren_compact::{Codec, Event, HelloOptions};
use warren_node::LinkReport;
use warren_xmpp::{Limits, Stanza};

use super::ENDS;
use crate::names::{Domain, Micros};
use crate::world::queue::Pid;

/// A connection. Its arrays are indexed by site.
pub(super) struct Connection {
    holders: [Pid; ENDS],
    codecs: [Codec; ENDS],
    directions: [Direction; ENDS],
    /// The number of bytes that may still arrive, in both directions together, before the connection is cut.
    lifetime_bytes: Option<u64>,
    /// Whether bytes have arrived since [`Connection::reset_progress`].
    has_moved: bool,
}

/// The data that one site has sent and the other has not decoded.
#[derive(Default)]
struct Direction {
    unsent: Vec<u8>,
    /// The bits of the first unsent byte that have been transmitted.
    sent_bits: u64,
    /// The transmitted bytes, with their arrival times.
    propagating: VecDeque<(Micros, Vec<u8>)>,
    /// The stanzas that the decoder must produce.
    expected: VecDeque<Stanza>,
}

impl Connection {
    pub fn new(holders: [Pid; ENDS], lifetime_bytes: Option<u64>) -> Self {
        let mut directions: [Direction; ENDS] = Default::default();
        let codecs = [0, 1].map(|site| {
            let mut codec = Codec::new(Domain::rooms(site).name(), Limits::default());
            codec.encode_hello(Domain::rooms(1 - site).name(), HelloOptions::default(), &mut directions[site].unsent);
            codec.set_authenticated();
            codec
        });
        Self { holders, codecs, directions, lifetime_bytes, has_moved: false }
    }

    /// The processes at the two ends.
    pub fn holders(&self) -> [Pid; ENDS] {
        self.holders
    }

    pub fn send(&mut self, site: usize, stanza: Stanza) -> Result<()> {
        self.codecs[site].encode_stanza(&stanza, &mut self.directions[site].unsent)?;
        self.directions[site].expected.push_back(stanza);
        Ok(())
    }

    pub fn unsent_bits(&self, site: usize) -> u64 {
        8 * self.directions[site].unsent.len() as u64
    }

    /// Puts `bits` from `site` on the wire. The completed bytes arrive at the time `arrival`.
    pub fn transmit(&mut self, site: usize, bits: u64, arrival: Micros) {
        let bits = (self.directions[site].sent_bits + bits).min(self.unsent_bits(site));
        let direction = &mut self.directions[site];
        let bytes: Vec<u8> = direction.unsent.drain(..usize::try_from(bits / 8).unwrap_or_default()).collect();
        direction.sent_bits = bits % 8;
        if !bytes.is_empty() {
            direction.propagating.push_back((arrival, bytes));
        }
    }

    /// Decodes the bytes from `site` that have arrived, and checks that they yield the stanzas that were sent.
    pub fn receive(&mut self, site: usize, now: Micros) -> Result<Vec<Stanza>> {
        let (direction, decoder) = (&mut self.directions[site], &mut self.codecs[1 - site]);
        while let Some((_, mut bytes)) = direction.propagating.pop_front_if(|(arrival, _)| *arrival <= now) {
            if let Some(lifetime) = &mut self.lifetime_bytes {
                bytes.truncate(usize::try_from(*lifetime).unwrap_or(usize::MAX));
                *lifetime -= bytes.len() as u64;
            }
            decoder.feed(&bytes);
            self.has_moved = true;
        }
        let mut stanzas = Vec::new();
        while let Some(event) = decoder.next()? {
            match event {
                Event::Hello(_) => {}
                Event::Stanza(stanza) => {
                    ensure!(direction.expected.pop_front().as_ref() == Some(&stanza), "{stanza:?} was not sent");
                    stanzas.push(stanza);
                }
                other => bail!("unexpected {other:?}"),
            }
        }
        Ok(stanzas)
    }

    pub fn cancel_cut(&mut self) {
        self.lifetime_bytes = None;
    }

    /// Whether the byte at which the connection is to be cut has arrived.
    pub fn has_expired(&self) -> bool {
        self.lifetime_bytes == Some(0)
    }

    pub fn has_partial_frame(&self) -> bool {
        self.codecs.iter().any(|codec| codec.unread() > 0)
    }

    /// The progress that the transport of `site` observes.
    pub fn report(&self, site: usize, round_trip: Duration) -> LinkReport {
        let Direction { unsent, propagating, .. } = &self.directions[site];
        LinkReport {
            compact: true,
            round_trip,
            pending_bytes: unsent.len() + propagating.iter().map(|(_, bytes)| bytes.len()).sum::<usize>(),
            receiving: self.codecs[site].unread() > 0,
            moved: self.has_moved,
            ..LinkReport::default()
        }
    }

    pub fn reset_progress(&mut self) {
        self.has_moved = false;
    }
}
