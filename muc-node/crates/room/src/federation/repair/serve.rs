//! The source's side of a comparison. It keeps nothing between two requests.

use std::collections::VecDeque;
use std::time::Duration;

use jid::BareJid;
use warren_federation::Restriction;
use warren_federation::access::{MAX_WITHDRAWALS, Permit};
use warren_federation::archive::{
    Archived, Detail, Group, Keep, MAX_KEYS, Memo, Order, Point, Points, Range, Readable, Request, Response, Share,
    Signal, State, Sum, Unread, describe_range, oldest_kept,
};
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

/// The entries that one site can have the room visit. That takes some tens of milliseconds in each second.
const COMPARISON_RATE: Rate = Rate::per_second(1_000_000).with_burst(Duration::from_secs(1));
/// Reading a row from the store costs as much as this many visits.
const VISITS_PER_ROW: u64 = 25;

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
    memo: Memo,
    /// When the peer was told to wait. The response follows as soon as the cause has ended.
    waiting_since: Option<Duration>,
}

#[derive(Debug, Default)]
struct Page {
    /// The position for each remaining key, if the peer may have the entry.
    wanted: VecDeque<Option<(Seq, Detail)>>,
    handled: usize,
    entries: Vec<(Seq, Archived)>,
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
        if self.repairs().awaits(&Purpose::Serve(site.clone())) {
            return;
        }
        // The reads for a long archive can outlast the peer's patience.
        let earlier = self.repairs().jobs.remove(&site).filter(|job| job.request == request && job.peer == *peer);
        let memo = earlier.map_or_default(|job| job.memo);
        let job = Job { peer: peer.clone(), number, request, restriction, page: None, memo, waiting_since: None };
        self.repairs().jobs.insert(site, job);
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
                // The peer may have less access afterwards.
                job.memo = Memo::default();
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
                let periods = self.room.federation.access.periods();
                Some(Response::Admissions(periods.map(|(site, period)| (site.into(), period.since())).collect()))
            }
            Request::Admissions => Some(Response::Equal),
            _ if !self.prepare_index() => None,
            Request::Compare { .. } => self.within_rate(job, Self::compare_for),
            Request::Fetch(_) => {
                let current = job.page.take().filter(|page| page.rewrites == self.room.log.rewrites());
                let mut page = current.or_else(|| self.within_rate(job, |this, job| this.plan_page(job)))?;
                while page.wanted.front() == Some(&None) {
                    page.wanted.pop_front();
                    page.handled += 1;
                }
                if let Some(&Some((next, _))) = page.wanted.front() {
                    let last = page.wanted.iter().flatten().map(|(seq, _)| *seq).fold(next, Seq::max);
                    self.read_archive(purpose, next, last, page.wanted.len());
                    job.page = Some(page);
                    return None;
                }
                if page.entries.iter().any(|(_, entry)| !entry.files.is_empty()) {
                    self.room.files().exchange_for_repair(&job.peer);
                }
                // The request has the entries of one millisecond in the order of their keys, which are hashes.
                page.entries.sort_by_cached_key(|(seq, entry)| (entry.time, self.room.log.order().rank(*seq)));
                Some(Response::Entries(page.handled, page.entries.into_iter().map(|(_, entry)| entry).collect()))
            }
        }
    }

    /// Asks the index for the peer of `job`, once that site's earlier questions allow it.
    fn within_rate<T>(
        &mut self,
        job: &mut Job,
        ask: impl FnOnce(&mut Self, &mut Job) -> Result<T, Unread>,
    ) -> Option<T> {
        let site: Box<str> = job.peer.domain().as_str().into();
        let ready_at = self.repairs().comparisons.entry(site.clone()).or_default().ready_at(COMPARISON_RATE);
        if ready_at > self.now.mono {
            self.repairs().wake_at(ready_at);
            return None;
        }
        let was_reading = self.room.is_reading_archive();
        let answer = ask(self, job);
        let answer = self.or_read(answer);
        let started_read = if was_reading { None } else { self.archive_index().wanted_rows() };
        let reads = started_read.map_or(0, |(_, rows)| usize::try_from(rows * VISITS_PER_ROW).unwrap_or_default());
        let limiter = self.room.peer_features.repairs.comparisons.entry(site).or_default();
        limiter.charge(job.memo.take_work() + reads, COMPARISON_RATE, self.now.mono);
        answer
    }

    fn compare_for(&mut self, job: &mut Job) -> Result<Response, Unread> {
        let Job { peer, memo, request, .. } = job;
        let Request::Compare { range, digest, count, audit, keep, ref withdrawn, .. } = *request else {
            return Ok(Response::Equal);
        };
        let site = peer.domain().as_str();
        let access = &mut self.room.federation.access;
        // A standby has the periods from its hub's offer, and doubts none.
        if (!withdrawn.is_empty() || access.has_ended_period(site)) && self.room.info.primary().is_none() {
            access.doubt_withdrawal(site);
        }
        // A report has only the times of the messages around a withdrawal, so it covers more than the room's own record.
        let withdrawn = if self.room.permits().reader(peer).knows_withdrawals() { &[][..] } else { withdrawn };
        let index = self.archive_index();
        let start = self.room.federation.lineage.audit_start.after;
        let first_kept = |memo: &mut Memo, name, readable: &Readable<'_, '_>| match keep {
            Some(Keep::Newest(max)) => {
                let is_counted = |group: &Group<'_>| group.is_message() & readable.share(group);
                oldest_kept(&mut index.survey(memo, (name, 0), &is_counted), usize::try_from(max).unwrap_or(usize::MAX))
            }
            Some(Keep::From(point)) => Ok(Some(point)),
            None => Ok(None),
        };
        let readable = self.readable_by(peer);
        let released = self.readable_if_released(peer);
        let subject = self.room.log.subject().map_or(Seq(0), |subject| subject.row.seq);
        let is_withdrawn = |group: &Group<'_>| {
            let is_subject = !group.is_message() & group.is_between(subject, subject);
            let is_in_range = withdrawn.iter().take(MAX_WITHDRAWALS).map(|range| group.is_in(*range)).max();
            group.is_recovered() & !is_subject & !readable.is_own(group) & is_in_range.unwrap_or(Share::None)
        };
        let is_asked = |group: &Group<'_>, kept_from: Option<Point>| {
            let is_audited = Share::from(!audit) | group.is_message() & group.is_after(start);
            let is_kept = !group.is_message() | group.is_in(Range(kept_from.unwrap_or_default(), Range::ALL.1));
            is_audited & is_kept
        };

        // The peer may already have what the room withholds. Equal sums show that, and reveal nothing else.
        let (mut is_equal, mut lacks_withheld) = (false, None);
        if let Some(released) = &released {
            let kept_from = first_kept(memo, "released", released)?;
            let is_due = |group: &Group<'_>| is_asked(group, kept_from) & released.share(group);
            let is_omitted = |group: &Group<'_>| !readable.share(group) | is_withdrawn(group);
            let is_doubted = |group: &Group<'_>| group.is_message() & released.share(group) & is_omitted(group);
            let is_withheld = |group: &Group<'_>| is_asked(group, kept_from) & is_doubted(group);
            let withheld = index.survey(memo, ("withheld", 0), &is_withheld).sum(range)?.count();
            is_equal = index.survey(memo, ("due", 0), &is_due).sum(range)?.digest() == digest;
            if !is_equal && withheld > 0 {
                lacks_withheld = Some(true);
            } else if withheld == index.survey(memo, ("doubted", 0), &is_doubted).sum(Range::ALL)?.count() {
                lacks_withheld = Some(false);
            }
        }
        let response = if is_equal {
            Response::Equal
        } else {
            let kept_from = first_kept(memo, "messages", &readable)?;
            let is_wanted = |group: &Group<'_>| {
                is_asked(group, kept_from) & !is_withdrawn(group) & is_served(&readable, released.as_ref(), group)
            };
            let is_upstream = self.policy().is_uplink_candidate(peer);
            let mut wanted = index.survey(memo, ("wanted", 0), &is_wanted);
            describe_range(&mut wanted, range, Sum(digest, count), is_upstream, kept_from)?
        };
        let access = &mut self.room.federation.access;
        if let Some(lacks_withheld) = lacks_withheld {
            access.record_comparison(site, lacks_withheld, self.now.wall);
        }
        access.save_changes(&self.room.info, &mut self.room.outbox);
        Ok(response)
    }

    fn readable_if_released<'peer>(&self, peer: &'peer BareJid) -> Option<Readable<'_, 'peer>> {
        self.room.permits().reader(peer).if_released(self.topology().is_promoted()).map(Readable::new)
    }

    fn plan_page(&self, job: &mut Job) -> Result<Page, Unread> {
        let mut page = Page { rewrites: self.room.log.rewrites(), ..Page::default() };
        let Request::Fetch(points) = &job.request else { return Ok(page) };
        let ranges = ranges_of(points);
        let Some(range) = ranges.iter().copied().reduce(|all, range| range.union(Some(all))) else { return Ok(page) };
        let readable = self.readable_by(&job.peer);
        let released = self.readable_if_released(&job.peer);
        let is_wanted = |group: &Group<'_>| group.is_in_any(&ranges) & is_served(&readable, released.as_ref(), group);
        let mut survey = self.archive_index().survey(&mut job.memo, ("fetched", 0), &is_wanted);
        // The log can have an entry more than once.
        let found = survey.find(range, Order::Oldest, 0, 8 * MAX_KEYS)?;
        let position = |(point, detail): (Point, Detail)| {
            let first = found.get(found.partition_point(|(other, _)| *other < point));
            first.filter(|(other, _)| *other == point).map(|(_, item)| (item.seq, detail))
        };
        page.wanted = points.iter().take(MAX_KEYS).map(position).collect();
        Ok(page)
    }

    pub(super) fn on_entries_read(&mut self, site: &str, rows: &[LogRow]) {
        let is_promoted = self.topology().is_promoted();
        let info = &self.room.info;
        let permits = Permits { info, log: &self.room.log, state: &self.room.federation, now: self.now };
        let Some(Job { peer, page: Some(page), .. }) = self.room.peer_features.repairs.jobs.get_mut(site) else {
            return;
        };
        let max_bytes = if info.has_slow_link(peer) { SLOW_PAGE_BYTES } else { PAGE_BYTES };
        let first = page.handled;
        while let Some(&Some((seq, detail))) = page.wanted.front() {
            let row = rows.iter().find(|row| row.seq == seq);
            // If the first entry is absent, retention has deleted it. A later one needs another read.
            if row.is_none() && page.handled > first {
                return;
            }
            page.wanted.pop_front();
            page.handled += 1;
            let Some(row) = row else { continue };
            let Some(logged) = DecodedRow::decode(row.clone()) else { continue };
            let removal = || {
                let released = permits.reader(peer).if_released(is_promoted)?;
                archived(info, &released.permit(permits.entry_of(peer, &logged), &*logged)?)?.into_removal()
            };
            let whole = permits.for_row(peer, &logged).and_then(|permit| archived(info, &permit));
            let Some(mut entry) = whole.or_else(removal) else { continue };
            if injected(self.room.hooks.faults().removed_text_served)
                && let Some(Payload::Message(message)) = Payload::decode(&row.payload)
            {
                entry.state = State::Intact;
                entry.xml = message.content;
            }
            if detail == Detail::Id {
                page.entries.push((seq, entry.without_content()));
                continue;
            }
            page.entries.push((seq, entry));
            page.bytes += row.payload.len();
            if page.bytes >= max_bytes {
                page.wanted.clear();
            }
        }
    }
}

/// A removal must reach a peer that has the entry, even while the room doubts that peer's period.
fn is_served(readable: &Readable<'_, '_>, released: Option<&Readable<'_, '_>>, group: &Group<'_>) -> Share {
    readable.share(group) | released.map_or(Share::None, |released| group.is_removed() & released.share(group))
}

/// An ascending range for each of the points that one request can name.
fn ranges_of(points: &Points<Detail>) -> Vec<Range> {
    let points = points.iter().take(MAX_KEYS);
    let mut ranges: Vec<_> = points.map(|((time, key), _)| Range((time, key), (time, key.saturating_add(1)))).collect();
    ranges.sort_unstable_by_key(|range| range.0);
    ranges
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
