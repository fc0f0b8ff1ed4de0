//! The source's side of a comparison. It keeps nothing between two requests.

use std::collections::VecDeque;
use std::time::Duration;

use jid::BareJid;
use warren_federation::Restriction;
use warren_federation::access::{MAX_WITHDRAWALS, Permit};
use warren_federation::archive::{Archived, Item, Key, MAX_KEYS, Request, Response, Signal, State, describe_range};
use warren_model::fault::injected;
use warren_model::gcra::Rate;
use warren_model::{LogKind, LogRow, PeeringState, Seq};

use super::{Gate, Purpose, Repair};
use crate::federation::access::Permits;
use crate::payload::Payload;
use crate::state::{DecodedRow, RoomInfo};

/// A page ends with the entry that reaches this size, before compression.
const PAGE_BYTES: usize = 64 << 10;
const SLOW_PAGE_BYTES: usize = 8 << 10;

/// The entries that one site can have the room compare. That takes a few milliseconds in each second.
const COMPARISON_RATE: Rate = Rate::per_second(100_000).with_burst(Duration::from_secs(1));

/// A request that has to wait longer is dropped. The peer repeats it.
const MAX_WAIT: Duration = Duration::from_mins(10);

/// A request that waits for the index or for the store.
#[derive(Debug)]
pub(super) struct Job {
    peer: BareJid,
    number: u64,
    request: Request,
    restriction: Option<Restriction>,
    page: Option<Page>,
    /// When the peer was told to wait. The response follows as soon as the cause has ended.
    waiting_since: Option<Duration>,
}

#[derive(Debug, Default)]
struct Page {
    /// The position for each remaining key, if the peer may have the entry.
    wanted: VecDeque<Option<Seq>>,
    handled: usize,
    entries: Vec<Archived>,
    bytes: usize,
    /// The value of [`crate::state::RoomLog::rewrites`] for which `entries` is valid.
    rewrites: u64,
}

impl Repair<'_> {
    pub(super) fn queue_archive_request(
        &mut self,
        peer: &BareJid,
        number: u64,
        request: Request,
        restriction: Option<Restriction>,
    ) {
        let site: Box<str> = peer.domain().as_str().into();
        self.room.joins().lift_mismatch(peer, restriction);
        // The peer repeats a request that it still needs.
        if !self.repairs().awaits(&Purpose::Serve(site.clone())) {
            self.repairs().jobs.insert(
                site,
                Job { peer: peer.clone(), number, request, restriction, page: None, waiting_since: None },
            );
        }
    }

    pub(super) fn continue_serving(&mut self) {
        for (site, mut job) in std::mem::take(&mut self.repairs().jobs) {
            if job.waiting_since.is_some_and(|since| since + MAX_WAIT <= self.now.mono) {
                continue;
            }
            let mut response = self.advance_job(&mut job);
            let is_open = matches!(response, None | Some(Response::Wait));
            if matches!(response, Some(Response::Wait)) {
                if job.waiting_since.is_some() {
                    response = None;
                }
                job.waiting_since.get_or_insert(self.now.mono);
            }
            if let Some(response) = response {
                self.send_archive_signal(&job.peer, &Signal::Response(job.number, response));
            }
            if is_open {
                self.repairs().jobs.insert(site, job);
            }
        }
    }

    /// Whether a sync is about to deliver messages, which the occupants should get as usual.
    fn expects_sync_with(&self, peer: &BareJid) -> bool {
        let state = self.room.federation.peering_state(peer);
        matches!(state, Some(PeeringState::Joining | PeeringState::Syncing | PeeringState::Down))
    }

    fn serving_gate(&mut self, peer: &BareJid, restriction: Option<Restriction>) -> Gate {
        let gate = self.recovery_gate(peer);
        if gate != Gate::Open {
            return gate;
        }
        let is_restricted = self.policy().mismatch_with(peer, restriction).is_some()
            || self.room.federation.restrictions.mismatch(self.policy(), peer).is_some();
        let may_join =
            self.policy().allows_downlink_from(peer) && (is_restricted || self.room.permits().reader(peer).is_shared());
        let is_shared = may_join
            || self.policy().is_uplink_candidate(peer)
            || self.room.conversation().shares_ended_conversation(peer);
        if !self.policy().is_allowed_peer(peer) || !is_shared {
            Gate::Closed("the room is not shared with this site")
        } else if is_restricted {
            Gate::Closed("the room is more private on one of the two sites; give both the same spec.config")
        } else if self.policy().is_equal(peer) && !self.is_connected_to(peer) {
            // Only joins show that the peer's room is in the same namespace.
            Gate::Wait
        } else if self.room.delivery.is_syncing(peer) || self.room.offers().require_offer(peer).is_some() {
            Gate::Wait
        } else {
            self.room.conversation().record_shared_history(peer);
            Gate::Open
        }
    }

    fn advance_job(&mut self, job: &mut Job) -> Option<Response> {
        let peer = &job.peer;
        let purpose = Purpose::Serve(peer.domain().as_str().into());
        if self.repairs().awaits(&purpose) {
            return None;
        }
        match self.serving_gate(peer, job.restriction) {
            _ if injected(self.room.hooks.faults().archive_refused) => {
                return Some(Response::Refused("injected".into()));
            }
            Gate::Open => {}
            Gate::Wait => return Some(Response::Wait),
            Gate::Closed(cause) => return Some(Response::Refused(cause.into())),
        }
        match &job.request {
            Request::Compare { no_wait: false, .. } if self.expects_sync_with(peer) => Some(Response::Wait),
            Request::Admissions if self.policy().is_standby_pair(peer) => {
                let periods = self.room.federation.lineage.access.periods();
                Some(Response::Admissions(periods.map(|(site, period)| (site.into(), period.since())).collect()))
            }
            Request::Admissions => Some(Response::Equal),
            _ if !self.prepare_index() => None,
            Request::Compare { range, digest, count, proofs, audit, keep, lost, withdrawn, .. } => {
                let repairs = &mut self.room.peer_features.repairs;
                let limiter = repairs.comparisons.entry(peer.domain().as_str().into()).or_default();
                let ready_at = limiter.ready_at(COMPARISON_RATE);
                if ready_at > self.now.mono {
                    repairs.wake_at(ready_at);
                    return None;
                }
                let total = repairs.index.iter().len();
                let keep = keep.and_then(|keep| usize::try_from(keep).ok()).filter(|keep| *keep < total);
                let scanned = if proofs.is_some() { total } else { repairs.index.range(*range).count() };
                limiter.charge(scanned + keep.unwrap_or(0), COMPARISON_RATE, self.now.mono);
                if let Some(proofs) = proofs {
                    self.accept_archive_proofs(peer, proofs, *lost);
                }
                let readable = self.readable_by(peer);
                let is_upstream = self.policy().is_uplink_candidate(peer);
                let start = self.room.federation.lineage.audit_start.after;
                let is_audited = |item: &Item| item.kind == LogKind::Message && item.seq > start;
                let messages = self.archive_index().iter().rev().filter(|(_, item)| item.kind == LogKind::Message);
                let newest_surplus = keep.and_then(|keep| messages.map(|(point, _)| *point).nth(keep));
                let is_kept = |point, item: &Item| item.kind != LogKind::Message || Some(point) > newest_surplus;
                let is_withdrawn = |point| withdrawn.iter().take(MAX_WITHDRAWALS).any(|range| range.contains(point));
                let is_wanted = |point, item: &Item| {
                    let is_subject = self.room.log.subject().is_some_and(|subject| subject.row.seq == item.seq);
                    let needs_period = item.is_recovered && !is_subject && !readable.is_own(item);
                    (!audit || is_audited(item)) && is_kept(point, item) && !(needs_period && is_withdrawn(point))
                };
                Some(describe_range(self.archive_index(), *range, (*digest, *count), &readable, is_wanted, is_upstream))
            }
            Request::Fetch(keys) => {
                let current = job.page.take().filter(|page| page.rewrites == self.room.log.rewrites());
                let mut page = current.unwrap_or_else(|| self.plan_page(peer, keys));
                while page.wanted.front() == Some(&None) {
                    page.wanted.pop_front();
                    page.handled += 1;
                }
                if let Some(&Some(next)) = page.wanted.front() {
                    let last = page.wanted.iter().flatten().copied().fold(next, Seq::max);
                    self.read_archive(purpose, next, last, page.wanted.len());
                    job.page = Some(page);
                    return None;
                }
                if page.entries.iter().any(|entry| !entry.files.is_empty()) {
                    self.room.files().exchange_for_repair(peer);
                }
                Some(Response::Entries(page.handled, page.entries))
            }
        }
    }

    fn plan_page(&self, peer: &BareJid, keys: &[Key]) -> Page {
        let readable = self.readable_by(peer);
        let position = |key: &Key| {
            let (point, item) = self.archive_index().get(*key)?;
            readable.permit(point, &item).map(|permit| permit.item().seq)
        };
        Page {
            wanted: keys.iter().take(MAX_KEYS).map(position).collect(),
            rewrites: self.room.log.rewrites(),
            ..Page::default()
        }
    }

    pub(super) fn on_entries_read(&mut self, site: &str, rows: &[LogRow]) {
        let info = &self.room.info;
        let permits = Permits { info, log: &self.room.log, state: &self.room.federation, now: self.now };
        let Some(Job { peer, page: Some(page), .. }) = self.room.peer_features.repairs.jobs.get_mut(site) else {
            return;
        };
        let max_bytes = if info.has_slow_link(peer) { SLOW_PAGE_BYTES } else { PAGE_BYTES };
        let first = page.handled;
        while let Some(&Some(seq)) = page.wanted.front() {
            let row = rows.iter().find(|row| row.seq == seq);
            // If the first entry is absent, retention has deleted it. A later one needs another read.
            if row.is_none() && page.handled > first {
                return;
            }
            page.wanted.pop_front();
            page.handled += 1;
            let Some(row) = row else { continue };
            let Some(logged) = DecodedRow::decode(row.clone()) else { continue };
            let Some(mut entry) = permits.for_row(peer, &logged).and_then(|it| archived(info, &it)) else { continue };
            if injected(self.room.hooks.faults().removed_text_served)
                && let Some(Payload::Message(message)) = Payload::decode(&row.payload)
            {
                entry.state = State::Intact;
                entry.xml = message.content;
            }
            page.entries.push(entry);
            page.bytes += row.payload.len();
            if page.bytes >= max_bytes {
                page.wanted.clear();
            }
        }
    }
}

fn archived(info: &RoomInfo, permit: &Permit<'_, DecodedRow>) -> Option<Archived> {
    let logged = permit.item();
    let row = &logged.row;
    let Payload::Message(message) = &logged.payload else { return None };
    let state = super::index::state_of(logged, message);
    Some(Archived {
        id: info.id_of(row),
        by: message.origin.as_ref().unwrap_or(info.jid()).clone(),
        time: row.sent_at,
        written: message.written_at,
        subject: row.kind == LogKind::Subject,
        anonymous: info.is_anonymous(logged),
        author: row.jid.clone(),
        nick: row.nick.clone(),
        client_id: message.id.clone(),
        lang: message.lang.clone(),
        state,
        xml: message.retracted.as_ref().unwrap_or(&message.content).clone(),
        files: if state == State::Intact { message.files.clone() } else { Vec::new() },
    })
}
