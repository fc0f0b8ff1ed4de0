//! Chooses the messages that a catch-up sends when the peer's cursor is not exact.
//!
//! The sender compares its archive with the receiver's: the sums, then the newest keys, then older ranges. Its catch-up
//! waits meanwhile.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::{Group, Holdings, Key, Memo, Order, Range, Request, Response, Signal, Sum, Unread};
use warren_model::{Seq, UnixMs};

use super::Repair;

/// The first request covers this many of the sender's newest messages.
const NEWEST: usize = 16;
const MAX_REQUESTS: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Choice {
    theirs: Holdings,
    /// No entry up to this position is chosen.
    floor: Seq,
    /// The catch-up starts here at the latest.
    start: Seq,
    keys: BTreeSet<Key>,
    /// The ranges that remain, the newest last, each with the peer's digest if that is known.
    ranges: Option<Vec<(Range, Option<u64>)>>,
    request: Option<(u64, Range, Sum)>,
    requests: usize,
    repeats_at: Duration,
    pub response: Option<Response>,
    memo: Memo,
}

impl Choice {
    pub(super) fn awaits(&self, number: u64) -> bool {
        self.request.is_some_and(|(open, ..)| open == number)
    }
}

impl Repair<'_> {
    /// What this room has that `peer` may know of. Returns `None` while it reads its log.
    pub(in crate::federation) fn holdings_for(&mut self, peer: &BareJid) -> Option<Holdings> {
        if !self.prepare_index() {
            return None;
        }
        let readable = self.readable_by(peer);
        let is_shared = |group: &Group<'_>| group.is_message() & readable.share(group);
        let mut memo = Memo::default();
        let mut survey = self.archive_index().survey(&mut memo, ("shared", 0), &is_shared);
        let found = survey.first(Range::ALL, Order::Oldest).and_then(|oldest| Ok((oldest, survey.sum(Range::ALL)?)));
        let (oldest, sum) = self.or_read(found)?;
        let has_history = self.room.federation.arrival.is_late() || self.untrimmed() > UnixMs(0);
        let since = oldest.filter(|_| has_history).map_or_default(|((time, _), _)| time);
        Some(Holdings { since, digest: sum.digest() })
    }

    fn untrimmed(&self) -> UnixMs {
        self.room.peer_features.repairs.untrimmed_since()
    }

    /// Sends the join once [`Self::holdings_for`] has an answer.
    pub(in crate::federation) fn defer_join(&mut self, peer: &BareJid) {
        self.repairs().deferred_joins.insert(peer.clone());
    }

    /// Holds the catch-up to `peer` until the comparison has found what it lacks after the position `floor`.
    pub(in crate::federation) fn start_choice(&mut self, peer: &BareJid, theirs: Holdings, floor: Seq, start: Seq) {
        self.room.delivery.hold_catchup(peer, self.room.log.head());
        self.repairs().choices.insert(peer.clone(), Choice { theirs, floor, start, ..Choice::default() });
    }

    pub(super) fn continue_choices(&mut self) {
        for peer in std::mem::take(&mut self.repairs().deferred_joins) {
            if self.room.federation.peering_state(&peer) == Some(warren_model::PeeringState::Joining) {
                self.room.joins().send_join_to_peer(&peer);
            }
        }
        for (peer, mut choice) in std::mem::take(&mut self.repairs().choices) {
            if self.room.delivery.is_held(&peer) && !self.advance_choice(&peer, &mut choice) {
                self.repairs().choices.insert(peer, choice);
            }
        }
    }

    /// Returns true when the catch-up has started.
    fn advance_choice(&mut self, peer: &BareJid, choice: &mut Choice) -> bool {
        if choice.request.is_none() || choice.response.is_some() {
            let Some(ours) = self.holdings_for(peer) else { return false };
            let next = self.next_range_to_ask(peer, choice);
            let Some(next) = self.or_read(next) else { return false };
            let Some((range, sum)) = next else {
                let room = &mut *self.room;
                if let Some(peering) = room.federation.peering_mut(peer) {
                    peering.gap_ledger().rewind(choice.start, &mut room.outbox);
                    peering.parts.chosen = Some(std::mem::take(&mut choice.keys));
                    peering.parts.holdings = Some(ours);
                }
                room.delivery.release_catchup(peer, choice.start, &room.info, &room.log, &mut room.outbox);
                return true;
            };
            choice.request = Some((self.next_request_number(), range, sum));
            choice.requests += 1;
            choice.repeats_at = Duration::ZERO;
        }
        if let Some((number, range, sum)) = choice.request.filter(|_| choice.repeats_at <= self.now.mono) {
            choice.repeats_at = self.now.mono + self.policy().peer_timers(peer).retry;
            self.send_archive_signal(peer, &Signal::Request(number, Request::Choose(range, sum)));
        }
        self.repairs().wake_at(choice.repeats_at);
        false
    }

    fn next_range_to_ask(&self, peer: &BareJid, choice: &mut Choice) -> Result<Option<(Range, Sum)>, Unread> {
        let readable = self.readable_by(peer);
        let is_shared = |group: &Group<'_>| group.is_message() & readable.share(group);
        let Choice { theirs, floor, start, keys, ranges, request, requests, response, memo, .. } = choice;
        let is_due = |group: &Group<'_>| is_shared(group) & group.is_after(*floor) & !group.is_recovered();
        let index = self.archive_index();
        let all = Range((theirs.since, 0), Range::ALL.1);
        if ranges.is_none() {
            let mut shared = index.survey(memo, ("shared", 0), &is_shared);
            let is_equal = shared.sum(all)?.digest() == theirs.digest;
            let newest = shared.find(all, Order::Newest, 0, NEWEST)?;
            let split = newest.last().filter(|_| newest.len() == NEWEST).map_or(all.0, |((time, _), _)| (*time, 0));
            let halves = vec![(Range(all.0, split), None), (Range(split, all.1), None)];
            *ranges = Some(if is_equal { Vec::new() } else { halves });
        }
        let ranges = ranges.get_or_insert_default();
        let mut choose = |memo: &mut Memo, range: Range, known: &BTreeSet<Key>| {
            for ((_, key), item) in
                index.survey(memo, ("due", 0), &is_due).find(range, Order::Oldest, 0, usize::MAX >> 1)?
            {
                if !known.contains(&key) {
                    keys.insert(key);
                    *start = Seq(item.seq.0 - 1).min(*start);
                }
            }
            Ok(())
        };
        if let (Some((_, range, ours)), Some(answer)) = (*request, response.as_ref()) {
            let digest = match answer {
                Response::Equal => ours.digest(),
                Response::Keys(listed) => {
                    choose(memo, range, &listed.iter().map(|((_, key), _)| key).collect())?;
                    listed
                        .iter()
                        .fold(Sum::default(), |sum, ((_, key), (state, _))| sum.plus(Sum::of(key, state)))
                        .digest()
                }
                Response::Parts(parts, _) if *requests < MAX_REQUESTS => {
                    let first = parts.first().map_or(range.1, |(part, _)| part.0);
                    let last = parts.last().map_or(range.1, |(part, _)| part.1);
                    ranges.push((Range(range.0, first), Some(0)));
                    ranges.extend(parts.iter().map(|(part, digest)| (*part, Some(*digest))));
                    ranges.push((Range(last, range.1), Some(0)));
                    parts.iter().fold(0, |sum, (_, digest)| digest.wrapping_add(sum))
                }
                // The peer cannot tell, and drops the duplicates.
                _ => {
                    choose(memo, range, &BTreeSet::new())?;
                    0
                }
            };
            if *requests == 1 && range.1 == all.1 {
                ranges[0].1 = Some(theirs.digest.wrapping_sub(digest));
            }
            (*request, *response, *memo) = (None, None, Memo::default());
        }
        while let Some(&(range, digest)) = ranges.last() {
            let ours = index.survey(memo, ("shared", 0), &is_shared).sum(range)?;
            let has_due = range.0 < range.1 && index.survey(memo, ("due", 0), &is_due).sum(range)?.count() > 0;
            if has_due && digest == Some(0) {
                choose(memo, range, &BTreeSet::new())?;
            }
            ranges.pop();
            if has_due && digest != Some(0) && digest != Some(ours.digest()) {
                return Ok(Some((range, ours)));
            }
        }
        Ok(None)
    }
}
