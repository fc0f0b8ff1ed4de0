//! One comparison with a source: range-based set reconciliation, oldest first, with one request at a time.

use std::collections::VecDeque;
use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::{
    Archived, Assembly, Comparison, Item, Key, MAX_ENTRIES, MAX_KEYS, Piece, Point, Range, Request, Response, Signal,
    State,
};
use warren_model::archive_order::Run;
use warren_model::backoff::Backoff;
use warren_model::{LogKind, LogRow, Now, Seq, UnixMs};

use super::{Pull, Purpose, Repair};
use crate::state::DecodedRow;

/// After this many attempts, the recovery proceeds without a peering, and a refusal is final.
const MAX_WAITS: u32 = 5;
/// The longest delay between two attempts, as a multiple of `timers.retry`.
const MAX_DELAY_FACTOR: u32 = 8;
/// The limit on the responses and entries of one session.
const MAX_STEPS: usize = 2 * MAX_ENTRIES;
const MAX_CAUSE_CHARS: usize = 200;
const MALFORMED: &str = "its responses do not follow the protocol";

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
#[derive(Debug, Default)]
pub(super) struct Session {
    pub range: Range,
    /// The session covers only the messages since both sites support the audit, and no subjects.
    pub is_audit: bool,
    pub fetched_messages: u64,
    pub has_found_missing: bool,
    pub was_refused: bool,

    ranges: Comparison,
    /// The entries to fetch.
    keys: VecDeque<Key>,
    /// The local entries that the source has removed.
    pub removals: VecDeque<(Seq, Archived)>,
    wants_admissions: bool,
    has_sent_proofs: bool,
    /// Before this point, the session only compares the states of the entries that the room has.
    fetches_from: Point,
    withdrawn: Vec<Range>,
    steps: usize,

    request: Option<(u64, Request)>,
    assembly: Assembly,
    pub response: Option<Response>,
    /// When the request was last sent, or a piece of its response arrived.
    active_at: Duration,
    /// The request is repeated this long after that.
    delay: Duration,
    timeouts: Backoff,
    waits: Backoff,
}

impl Session {
    pub(super) fn new(range: Range, is_audit: bool, wants_admissions: bool) -> Self {
        Self { range, is_audit, wants_admissions, ..Self::default() }
    }

    /// Repeats the request now, because it may have been lost.
    pub(super) fn hurry(&mut self) {
        self.delay = Duration::ZERO;
        self.timeouts.reset();
    }

    /// Keeps the response to the current request, and returns any other signal.
    pub(super) fn receive(&mut self, piece: Piece, now: Now) -> Option<Signal> {
        let signal = if piece.is_whole() {
            piece.into_signal()
        } else {
            self.active_at = now.mono;
            self.assembly.add(piece)
        };
        match signal? {
            Signal::Response(number, response) if self.request.as_ref().is_some_and(|it| it.0 == number) => {
                self.response = Some(response);
                None
            }
            other => Some(other),
        }
    }
}

impl Repair<'_> {
    /// Handles a response, and sends the request that is due. Returns true when the session has ended.
    pub(super) fn advance_session(&mut self, source: &BareJid, pull: &mut Pull, session: &mut Session) -> bool {
        let timers = self.policy().peer_timers(source);
        let max_delay = timers.retry * MAX_DELAY_FACTOR;
        let may_retry = session.waits.attempts() < MAX_WAITS;
        let may_pass = |it: &mut Response| {
            matches!(it, Response::Wait) || may_retry && matches!(it, Response::Refused(_) | Response::NoRoom)
        };
        if session.response.take_if(may_pass).is_some() {
            session.timeouts.reset();
            session.active_at = self.now.mono;
            session.delay = session.waits.advance(timers.retry / 5, max_delay);
        }
        if matches!(session.response, Some(Response::NoRoom)) {
            return true;
        }
        if session.request.is_none() || session.response.is_some() {
            if !self.prepare_index() {
                return false;
            }
            if let (Some((_, request)), Some(response)) = (session.request.take(), session.response.take())
                && let Err(cause) = self.apply_response(source, pull, session, &request, response)
            {
                pull.fail(&cause);
                return true;
            }
            if let Some(&(seq, _)) = session.removals.front() {
                self.read_archive(Purpose::Remove(source.clone()), seq, seq, 1);
                return false;
            }
            let Some(request) = self.next_archive_request(source, pull, session) else {
                if !session.is_audit
                    && pull.has_left_nothing_out()
                    && let Some(peering) = self.room.federation.peering_mut(source)
                {
                    peering.gap_ledger().close_recovered_gap(&mut self.room.outbox);
                }
                return true;
            };
            // A response to a request from before a restart must not match.
            let last = &mut self.room.peer_features.repairs.last_request;
            *last = (*last + 1).max(self.now.wall.0.saturating_mul(1000));
            session.request = Some((*last, request));
            session.hurry();
        }
        if session.active_at + session.delay <= self.now.mono
            && let Some((number, mut request)) = session.request.clone()
        {
            if let Request::Compare { no_wait, .. } = &mut request {
                *no_wait = session.waits.attempts() >= MAX_WAITS;
            }
            self.send_archive_signal(source, &Signal::Request(number, request));
            session.active_at = self.now.mono;
            session.delay = session.timeouts.advance(timers.retry, max_delay);
        }
        self.repairs().wake_at(session.active_at + session.delay);
        false
    }

    fn next_archive_request(&self, source: &BareJid, pull: &Pull, session: &mut Session) -> Option<Request> {
        if !session.keys.is_empty() {
            return Some(Request::Fetch(session.keys.iter().copied().collect()));
        }
        // The room must know who may read the messages before it has any of them.
        if std::mem::take(&mut session.wants_admissions) {
            return Some(Request::Admissions);
        }
        // Equal sites also compare their subjects, and what they had before their first audit.
        let audit = session.is_audit && !self.policy().is_equal(source);
        // An audit covers the removals of all entries that the room has.
        let since = if audit { UnixMs(0) } else { self.wanted_since(source, pull) };
        if !session.has_sent_proofs {
            if audit {
                let audited_since = self.room.peer_features.repairs.audited_since(&self.room.federation, source);
                session.fetches_from = (self.wanted_since(source, pull).max(audited_since), 0);
            }
            let Range(first, end) = session.range;
            session.ranges.push(Range(first.max(session.fetches_from), end));
            let older = Range(first, end.min(session.fetches_from));
            if let Some((oldest, _)) = self.archive_index().range(older).find(|(_, it)| it.kind == LogKind::Message) {
                session.ranges.push(Range(*oldest, older.1));
            }
            session.withdrawn = self.withdrawn_ranges();
        }
        let is_compared = |item: &Item| !audit || item.kind == LogKind::Message;
        let (range, digest, count) = session.ranges.next_range(self.archive_index(), since, is_compared)?;
        let proofs = (!std::mem::replace(&mut session.has_sent_proofs, true)).then(|| self.archive_proofs());
        // The range of an ordinary audit is recent in any case.
        let may_be_old = !session.is_audit || session.range == Range::ALL;
        let keep = self.room.info.config().retention.max_messages.filter(|_| may_be_old);
        let lost = proofs.is_some() && self.room.federation.lineage.was_recovered();
        let withdrawn = session.withdrawn.iter().copied().filter(|period| period.overlaps(range)).collect();
        Some(Request::Compare { range, digest, count, proofs, no_wait: false, audit, keep, lost, withdrawn })
    }

    /// The trimmer lets a room exceed its retention by the recovered entries, so these need a limit of their own.
    fn is_full_of_recovered(&self) -> bool {
        let retention = self.room.info.config().retention;
        let runs = self.room.log.order().runs().iter().filter(|run| run.last >= self.archive_index().low);
        retention.max_messages.is_some_and(|max| runs.clone().map(Run::entries).sum::<u64>() >= u64::from(max))
            || retention.max_bytes.is_some_and(|max| runs.map(|run| run.bytes).sum::<u64>() >= max)
    }

    fn apply_response(
        &mut self,
        source: &BareJid,
        pull: &mut Pull,
        session: &mut Session,
        request: &Request,
        response: Response,
    ) -> Result<(), String> {
        session.steps += 1;
        if session.steps > MAX_STEPS || session.ranges.is_overgrown() {
            return Err(MALFORMED.into());
        }
        match (request, response) {
            (_, Response::Refused(cause)) => {
                session.was_refused = true;
                return Err(cause.chars().filter(|c| c.is_ascii() && !c.is_control()).take(MAX_CAUSE_CHARS).collect());
            }
            (Request::Compare { .. } | Request::Admissions, Response::Equal) => {}
            (Request::Compare { range, .. }, Response::Parts(parts, lacks_older)) => {
                if !session.ranges.divide(*range, parts) {
                    return Err(MALFORMED.into());
                }
                if lacks_older {
                    pull.fail("only the newest 500,000 messages of a room can be recovered");
                }
            }
            (Request::Compare { range, .. }, Response::Keys(keys)) if keys.len() <= MAX_KEYS => {
                // The list has no times, so the entries of a range that has partly expired are judged one by one.
                let skips_relayed = !self.is_trusted_source(source)
                    && range.0.0 >= self.wanted_since(source, pull).max(pull.trusted_before(self.now.wall));
                for (key, state, is_relayed) in keys {
                    let local = self.archive_index().get(key).map(|(_, item)| item.state);
                    if local.is_none() && range.0 < session.fetches_from {
                        continue;
                    }
                    let is_refused = local.is_none() && !pull.is_called() && self.has_refused_key(source, key);
                    if is_relayed && skips_relayed {
                        if local.is_none() && state == State::Intact {
                            self.count_missing(pull, session, key);
                        }
                    } else if local < Some(state) && !is_refused {
                        session.keys.push_back(key);
                    }
                }
            }
            (Request::Fetch(keys), Response::Entries(handled, entries))
                if (1..=keys.len()).contains(&handled) && entries.len() <= handled =>
            {
                if self.is_limited_source(source) && self.is_full_of_recovered() {
                    return Err("it has more messages than the room's retention keeps".into());
                }
                session.keys.drain(..handled);
                session.steps += entries.len();
                self.accept_archive_page(source, pull, session, entries);
            }
            (Request::Admissions, Response::Admissions(sites)) => {
                self.confirm_periods(sites.iter().map(|(site, since)| (&**site, *since)));
            }
            _ => return Err(MALFORMED.into()),
        }
        Ok(())
    }

    pub(super) fn on_removal_read(&mut self, source: &BareJid, mut rows: Vec<LogRow>) {
        let session = self.repairs().pulls.get_mut(source).and_then(|pull| pull.session.as_mut());
        let row = rows.pop();
        let is_wanted = |(seq, _): &mut (Seq, Archived)| row.as_ref().is_none_or(|row| row.seq == *seq);
        if let Some((_, entry)) = session.and_then(|session| session.removals.pop_front_if(is_wanted))
            && let Some(logged) = row.and_then(DecodedRow::decode)
        {
            self.apply_lost_removal(source, &logged, &entry);
        }
    }
}
