//! The source's side of a recovery. It keeps nothing between two requests.

use std::collections::VecDeque;
use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::{Archived, Item, Key, MAX_KEYS, Request, Response, Signal, State, describe_range};
use warren_model::fault::injected;
use warren_model::gcra::Rate;
use warren_model::{LogKind, LogRow, Seq, UnixMs};

use super::{Gate, Purpose, Recovery};
use crate::federation::repair::MAX_WITHDRAWALS;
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
    first_with_files: Option<Seq>,
    /// The value of [`crate::state::RoomLog::rewrites`] for which `entries` is valid.
    rewrites: u64,
}

impl Recovery<'_> {
    pub(super) fn queue_archive_request(&mut self, peer: &BareJid, number: u64, request: Request) {
        let site: Box<str> = peer.domain().as_str().into();
        // The peer repeats a request that it still needs.
        if !self.recoveries().awaits(&Purpose::Serve(site.clone())) {
            self.recoveries()
                .jobs
                .insert(site, Job { peer: peer.clone(), number, request, page: None, waiting_since: None });
        }
    }

    pub(super) fn continue_serving(&mut self) {
        for (site, mut job) in std::mem::take(&mut self.recoveries().jobs) {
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
                // Only the first response has the time, so that the pieces of repeated pages fit together.
                let is_first = matches!(job.request, Request::Compare { proofs: Some(_), .. });
                let time = if is_first { self.now.wall } else { UnixMs(0) };
                self.send_recovery_signal(&job.peer, &Signal::Response(job.number, time, response));
            }
            if is_open {
                self.recoveries().jobs.insert(site, job);
            }
        }
    }

    fn advance_job(&mut self, job: &mut Job) -> Option<Response> {
        let peer = &job.peer;
        let purpose = Purpose::Serve(peer.domain().as_str().into());
        if self.recoveries().awaits(&purpose) {
            return None;
        }
        match self.serving_gate(peer) {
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
                Some(Response::Admissions(self.room.federation.lineage.admission_times()))
            }
            Request::Admissions => Some(Response::Equal),
            _ if !self.prepare_index() => None,
            Request::Compare { range, digest, count, proofs, audit, keep, lost, withdrawn, .. } => {
                let recoveries = &mut self.room.peer_features.recoveries;
                let limiter = recoveries.comparisons.entry(peer.domain().as_str().into()).or_default();
                let ready_at = limiter.ready_at(COMPARISON_RATE);
                if ready_at > self.now.mono {
                    recoveries.wake_at(ready_at);
                    return None;
                }
                let total = recoveries.index.iter().len();
                let keep = keep.and_then(|keep| usize::try_from(keep).ok()).filter(|keep| *keep < total);
                let scanned = if proofs.is_some() { total } else { recoveries.index.range(*range).count() };
                limiter.charge(scanned + keep.unwrap_or(0), COMPARISON_RATE, self.now.mono);
                if let Some(proofs) = proofs {
                    self.accept_archive_proofs(peer, proofs, *lost);
                }
                let readable = self.readable_by(peer);
                let is_upstream = self.policy().is_uplink_candidate(peer);
                let start = self.room.federation.lineage.audit_start().after;
                let is_audited = |item: &Item| item.kind == LogKind::Message && item.seq > start;
                let messages = self.archive_index().iter().rev().filter(|(_, item)| item.kind == LogKind::Message);
                let newest_surplus = keep.and_then(|keep| messages.map(|(point, _)| *point).nth(keep));
                let is_kept = |point, item: &Item| item.kind != LogKind::Message || Some(point) > newest_surplus;
                let is_withdrawn = |point| withdrawn.iter().take(MAX_WITHDRAWALS).any(|range| range.contains(point));
                let is_readable = |point, item: &Item| {
                    readable.covers(point, item)
                        && (!audit || is_audited(item))
                        && is_kept(point, item)
                        && (readable.is_unconditional(item) || !item.is_recovered || !is_withdrawn(point))
                };
                Some(describe_range(self.archive_index(), *range, (*digest, *count), is_readable, is_upstream))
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
                if let Some(seq) = page.first_with_files {
                    self.room.files().grant_for_recovery(peer, Seq(seq.0.saturating_sub(1)));
                }
                Some(Response::Entries(page.handled, page.entries))
            }
        }
    }

    fn plan_page(&self, peer: &BareJid, keys: &[Key]) -> Page {
        let readable = self.readable_by(peer);
        let position = |key: &Key| {
            let (point, item) = self.archive_index().get(*key)?;
            readable.covers(point, &item).then_some(item.seq)
        };
        Page {
            wanted: keys.iter().take(MAX_KEYS).map(position).collect(),
            rewrites: self.room.log.rewrites(),
            ..Page::default()
        }
    }

    pub(super) fn on_entries_read(&mut self, site: &str, rows: &[LogRow]) {
        let info = &self.room.info;
        let Some(Job { peer, page: Some(page), .. }) = self.room.peer_features.recoveries.jobs.get_mut(site) else {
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
            let Some(mut entry) = archived(info, row) else { continue };
            if injected(self.room.hooks.faults().removed_text_served)
                && let Some(Payload::Message(message)) = Payload::decode(&row.payload)
            {
                entry.state = State::Intact;
                entry.xml = message.content;
            }
            if !entry.files.is_empty() {
                page.first_with_files = Some(page.first_with_files.map_or(seq, |other| other.min(seq)));
            }
            page.entries.push(entry);
            page.bytes += row.payload.len();
            if page.bytes >= max_bytes {
                page.wanted.clear();
            }
        }
    }
}

fn archived(info: &RoomInfo, row: &LogRow) -> Option<Archived> {
    let logged = DecodedRow::decode(row.clone())?;
    let Payload::Message(message) = &logged.payload else { return None };
    let state = super::index::state_of(&logged, message);
    Some(Archived {
        id: info.id_of(row),
        by: message.origin.as_ref().unwrap_or(info.jid()).clone(),
        time: row.sent_at,
        written: message.written_at,
        subject: row.kind == LogKind::Subject,
        author: row.jid.clone(),
        nick: row.nick.clone(),
        client_id: message.id.clone(),
        lang: message.lang.clone(),
        state,
        xml: message.retracted.as_ref().unwrap_or(&message.content).clone(),
        files: if state == State::Intact { message.files.clone() } else { Vec::new() },
    })
}
