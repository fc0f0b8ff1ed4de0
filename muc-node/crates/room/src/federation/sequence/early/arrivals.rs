//! The stored record of the messages that arrived early. It is separate from the recent ids in `seen`, because any
//! number of messages may arrive between an early copy and its turn.

use std::collections::{BTreeMap, HashMap, VecDeque};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::backlog::EARLY_RECORD_PREFIX;
use warren_model::{RecordRow, Seq, UnixMs};
use warren_xmpp::Content;

use super::PositionRecord;
use crate::federation::sequence::ingest::digest;
use crate::state::Outbox;

/// The limits on the messages that await their turn.
const MAX_WAITING_PER_SITE: usize = 4000;
const MAX_WAITING: usize = 16_000;
/// Urgent messages may exceed both limits by this number, so that live chat cannot crowd them out.
const URGENT_RESERVE: usize = 1000;
pub(super) const MAX_ARRIVALS: usize = MAX_WAITING + URGENT_RESERVE;
const MAX_WITHDRAWN_IDS: usize = 256;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Arrival {
    pub peer: BareJid,
    pub origin: BareJid,
    pub id: Box<str>,
    pub digest: u64,
    pub at: UnixMs,
    /// The record stays after the turn, until the other peers have acknowledged it.
    pub turn: Option<Seq>,
}

impl PositionRecord for Arrival {
    const PREFIX: &str = EARLY_RECORD_PREFIX;
}

#[derive(Debug, Default)]
pub(super) struct Arrivals {
    by_position: BTreeMap<Seq, Arrival>,
    /// The positions of the messages that await their turn, by stanza id.
    waiting: HashMap<Box<str>, Seq>,
    /// Hashes of the ids of recently retracted messages. The sequence can pass an early copy on the link.
    withdrawn: VecDeque<u64>,
}

impl Arrivals {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        let by_position: BTreeMap<_, _> = Arrival::restore(records).collect();
        let waiting = by_position.iter().filter(|(_, arrival)| arrival.turn.is_none());
        let waiting = waiting.map(|(seq, arrival)| (arrival.id.clone(), *seq)).collect();
        Self { by_position, waiting, withdrawn: VecDeque::new() }
    }

    pub(super) fn get(&self, seq: Seq) -> Option<&Arrival> {
        self.by_position.get(&seq)
    }

    pub(super) fn waiting(&self, id: &str) -> Option<&Arrival> {
        self.get(*self.waiting.get(id)?)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arrival> {
        self.by_position.values()
    }

    pub(super) fn oldest(&self) -> Option<(Seq, &Arrival)> {
        self.by_position.first_key_value().map(|(seq, arrival)| (*seq, arrival))
    }

    pub(super) fn has_space_for(&self, peer: &BareJid, is_urgent: bool) -> bool {
        let reserve = if is_urgent { URGENT_RESERVE } else { 0 };
        let of_site = self.by_position.values().filter(|it| it.turn.is_none() && it.peer.domain() == peer.domain());
        self.waiting.len() < MAX_WAITING_PER_SITE
            || self.waiting.len() < MAX_WAITING + reserve && of_site.count() < MAX_WAITING_PER_SITE + reserve
    }

    pub(super) fn insert(&mut self, seq: Seq, arrival: Arrival, outbox: &mut Outbox) {
        if self.by_position.len() >= MAX_ARRIVALS
            && let Some((&oldest, _)) = self.by_position.iter().find(|(_, arrival)| arrival.turn.is_some())
        {
            self.remove(oldest, outbox);
        }
        arrival.save(seq, outbox);
        self.waiting.insert(arrival.id.clone(), seq);
        self.by_position.insert(seq, arrival);
    }

    /// Ends the wait of a message. Returns its position and its record.
    pub(super) fn set_turn(&mut self, id: &str, turn: Seq, outbox: &mut Outbox) -> Option<(Seq, Arrival)> {
        let seq = self.waiting.remove(id)?;
        let arrival = self.by_position.get_mut(&seq)?;
        arrival.turn = Some(turn);
        arrival.save(seq, outbox);
        Some((seq, arrival.clone()))
    }

    pub(super) fn remove(&mut self, seq: Seq, outbox: &mut Outbox) {
        if let Some(arrival) = self.by_position.remove(&seq).filter(|arrival| arrival.turn.is_none()) {
            self.waiting.remove(&arrival.id);
        }
        Arrival::delete(seq, outbox);
    }

    pub(super) fn withdraw(&mut self, id: &str) {
        if self.withdrawn.len() == MAX_WITHDRAWN_IDS {
            self.withdrawn.pop_front();
        }
        self.withdrawn.push_back(digest(Some(id), &Content::empty()));
    }

    pub fn is_withdrawn(&self, id: &str) -> bool {
        self.withdrawn.contains(&digest(Some(id), &Content::empty()))
    }
}
