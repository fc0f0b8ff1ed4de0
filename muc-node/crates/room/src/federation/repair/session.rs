//! One comparison with a source: range-based set reconciliation, oldest first, with one request at a time.

use std::collections::VecDeque;
use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::{
    Archived, Assembly, Comparison, Detail, Group, Item, Keep, MAX_KEYS, Memo, Order, Piece, Point, Points, Range,
    Request, Response, Settled, Share, Signal, State, Sum, Unread,
};
use warren_model::archive_order::Run;
use warren_model::backoff::Backoff;
use warren_model::{LogRow, Now, Seq, UnixMs};

use super::{Pull, Purpose, Repair};
use crate::state::DecodedRow;

/// After this many attempts, the recovery proceeds without a peering, and a refusal is final.
const MAX_WAITS: u32 = 5;
/// The longest delay between two attempts, as a multiple of `timers.retry`.
const MAX_DELAY_FACTOR: u32 = 8;
/// The limit on the responses of one session, beyond one for each position of the log.
const MAX_RESPONSES: u64 = 1_000_000;
/// The limit on the entries of one session with a downstream site that the administrator does not trust.
const MAX_UNTRUSTED_ENTRIES: usize = 1_000_000;
const DAY_MS: u64 = 86_400_000;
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
    points: VecDeque<(Point, Detail)>,
    /// The local entries that the source has removed.
    pub removals: VecDeque<(Seq, Archived)>,
    wants_admissions: bool,
    has_started: bool,
    /// Before this time, the session only compares the states of the entries that the room has.
    pub fetches_from: UnixMs,
    withdrawn: Vec<Range>,
    keep: Option<Keep>,
    responses: u64,
    entries: usize,
    /// For the current response, or for the next request.
    memo: Memo,
    /// The room's entries that the latest `Compare` has covered.
    shared: Sum,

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
            let Some(listed) = self.prepare_response(source, session) else { return false };
            if let (Some((_, request)), Some(response)) = (session.request.take(), session.response.take()) {
                let result = self.apply_response(source, pull, session, &request, response, &listed);
                self.repairs().lookups.remove(source);
                session.memo = Memo::default();
                if let Err(cause) = result {
                    pull.fail(&cause);
                    return true;
                }
            }
            if let Some(&(seq, _)) = session.removals.front() {
                self.read_archive(Purpose::Remove(source.clone()), seq, seq, 1);
                return false;
            }
            let mut settled = self.settled(source, session).map_or_default(std::mem::take);
            let next = self.next_archive_request(source, pull, session, &mut settled);
            if let Some(stored) = self.settled(source, session) {
                *stored = settled;
            }
            let Some(next) = self.or_read(next) else { return false };
            session.memo = Memo::default();
            let Some(request) = next else {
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

    /// Only an audit relies on earlier comparisons. A recovery judges each difference afresh.
    fn settled(&mut self, source: &BareJid, session: &Session) -> Option<&mut Settled> {
        if session.is_audit { self.repairs().audits.settled(source) } else { None }
    }

    /// Reads what the log has of the entries that the response names, and returns `None` meanwhile. For a list of keys,
    /// it returns the local entries with their times.
    fn prepare_response(&mut self, source: &BareJid, session: &mut Session) -> Option<Vec<(Point, Item)>> {
        match (&session.request, &session.response) {
            (_, Some(Response::Keys(keys))) if keys.count() <= MAX_KEYS => {
                let listed = self.entries_at(&mut session.memo, &keys.iter().map(|((time, _), _)| time).collect());
                self.or_read(listed)
            }
            (Some((number, _)), Some(Response::Entries(_, entries))) if (1..=MAX_KEYS).contains(&entries.len()) => {
                self.look_up(source, *number, entries).then(Vec::new)
            }
            _ => Some(Vec::new()),
        }
    }

    /// Chooses the ranges to compare, and what the requests state about this room.
    fn start_session(&self, source: &BareJid, pull: &Pull, session: &mut Session, audit: bool) -> Result<(), Unread> {
        // It must not follow the clock while the room reads its log.
        if audit && session.fetches_from == UnixMs(0) {
            let audited_since = self.room.peer_features.repairs.audited_since(&self.room.federation, source);
            session.fetches_from = self.wanted_since(source, pull).max(audited_since);
        }
        let Range(first, end) = session.range;
        let older = Range(first, end.min((session.fetches_from, 0)));
        let is_message = |group: &Group<'_>| group.is_message();
        let mut messages = self.archive_index().survey(&mut session.memo, ("messages", 0), &is_message);
        let oldest = messages.first(older, Order::Oldest)?;
        session.withdrawn = self.withdrawn_ranges(&mut session.memo)?;

        session.has_started = true;
        session.ranges.push(Range(first.max((session.fetches_from, 0)), end));
        if let Some((point, item)) = oldest {
            // The source must not learn the key or the time of a message that it may not have.
            let day = (UnixMs(point.0.0 - point.0.0 % DAY_MS), 0);
            let start = if self.readable_by(source).may_have(point, &item) { point } else { day.max(first) };
            session.ranges.push(Range(start, older.1));
        }
        // The range of an ordinary audit is recent in any case.
        if !session.is_audit || session.range == Range::ALL {
            session.keep = self.room.info.config().retention.max_messages.map(Keep::Newest);
        }
        Ok(())
    }

    fn next_archive_request(
        &self,
        source: &BareJid,
        pull: &Pull,
        session: &mut Session,
        settled: &mut Settled,
    ) -> Result<Option<Request>, Unread> {
        if !session.points.is_empty() {
            return Ok(Some(Request::Fetch(session.points.iter().copied().collect())));
        }
        // The room must know who may read the messages before it has any of them.
        if std::mem::take(&mut session.wants_admissions) {
            return Ok(Some(Request::Admissions));
        }
        // Equal sites also compare their subjects, and what they had before their first audit.
        let audit = session.is_audit && !self.policy().is_equal(source);
        // An audit covers the removals of all entries that the room has.
        let since = if audit { UnixMs(0) } else { self.wanted_since(source, pull) };
        if !session.has_started {
            self.start_session(source, pull, session, audit)?;
        }
        let readable = self.readable_by(source);
        let is_compared = |group: &Group<'_>| Share::from(!audit) | group.is_message();
        let is_readable = |group: &Group<'_>| readable.share(group);
        let Session { ranges, memo, .. } = session;
        let next = ranges.next_range(self.archive_index(), memo, since, [&is_compared, &is_readable], settled)?;
        let Some((range, shared)) = next else { return Ok(None) };
        session.shared = shared;
        Ok(Some(Request::Compare {
            range,
            digest: settled.expected(range, shared),
            count: shared.count(),
            no_wait: false,
            audit,
            keep: session.keep,
            withdrawn: session.withdrawn.iter().copied().filter(|period| period.overlaps(range)).collect(),
        }))
    }

    /// The trimmer lets a room exceed its retention by the recovered entries, so these need a limit of their own.
    fn is_full_of_recovered(&self) -> bool {
        let retention = self.room.info.config().retention;
        let low = self.room.peer_features.repairs.trimmed.low;
        let runs = self.room.log.order().runs().iter().filter(|run| run.last >= low);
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
        listed: &[(Point, Item)],
    ) -> Result<(), String> {
        session.responses += 1;
        if session.responses > MAX_RESPONSES + self.room.log.head().0 || session.ranges.is_overgrown() {
            return Err(MALFORMED.into());
        }
        match (request, response) {
            (_, Response::Refused(cause)) => {
                session.was_refused = true;
                return Err(cause.chars().filter(|c| c.is_ascii() && !c.is_control()).take(MAX_CAUSE_CHARS).collect());
            }
            (Request::Compare { .. } | Request::Admissions, Response::Equal) => {}
            (Request::Compare { range, .. }, Response::Parts(parts, kept_from)) => {
                if !session.ranges.divide(*range, parts) {
                    return Err(MALFORMED.into());
                }
                session.keep = session.keep.and(kept_from).map(Keep::From);
            }
            (Request::Compare { range, .. }, Response::Keys(keys)) if keys.count() <= MAX_KEYS => {
                self.choose_entries(source, pull, session, *range, &keys, listed);
            }
            (Request::Fetch(points), Response::Entries(handled, entries))
                if (1..=points.count()).contains(&handled) && entries.len() <= handled =>
            {
                let answered = session.points.drain(..handled);
                let unwanted: Vec<_> =
                    answered.filter(|(_, detail)| *detail == Detail::Id).map(|((_, key), _)| key).collect();
                session.entries += handled - unwanted.len();
                if self.is_limited_source(source) && unwanted.len() < handled {
                    if self.is_full_of_recovered() {
                        return Err("it has more messages than the room's retention keeps".into());
                    } else if session.entries > MAX_UNTRUSTED_ENTRIES {
                        return Err(
                            "one recovery takes 1,000,000 messages of a room from an untrusted site; run it again"
                                .into(),
                        );
                    }
                }
                self.accept_archive_page(source, pull, session, entries, &unwanted);
            }
            (Request::Admissions, Response::Admissions(sites)) => {
                let state = &mut self.room.federation;
                let confirmed = sites.iter().filter(|(site, since)| state.access.confirm(site, **since)).count();
                state.save_with_log(&self.room.info, &self.room.log, &mut self.room.outbox);
                if confirmed > 0 && !pull.is_called() {
                    self.announce_archive();
                }
            }
            _ => return Err(MALFORMED.into()),
        }
        Ok(())
    }

    /// Decides which of the source's entries in `range` to fetch. `listed` has the local entries with their times.
    fn choose_entries(
        &mut self,
        source: &BareJid,
        pull: &Pull,
        session: &mut Session,
        range: Range,
        keys: &Points<(State, bool)>,
        listed: &[(Point, Item)],
    ) {
        let trusted_since = self.wanted_since(source, pull).max(pull.trusted_before(self.now.wall));
        let skips_relayed = !self.is_trusted_source(source) && range.0.0 >= trusted_since;
        let mut theirs = Sum::default();
        let mut is_settled = true;
        for (point @ (time, key), (state, is_relayed)) in keys.iter() {
            theirs = theirs.plus(Sum::of(key, state));
            let copies = listed.iter().filter(|(other, _)| *other == point).map(|(_, item)| item.state);
            // An entry that the room has logged under another time is otherwise recognised by its id, after its fetch.
            let local = copies.max().or_else(|| self.archive_index().get_loaded(key).map(|item| item.state));
            let is_skipped = is_relayed && skips_relayed;
            let detail = match local {
                Some(local) => {
                    self.repairs().settled_keys.insert(key);
                    is_settled &= local >= state;
                    (local < state && !is_skipped).then_some(Detail::Whole)
                }
                None if self.was_destroyed(source, pull, point) => None,
                None if time < session.fetches_from => {
                    is_settled = false;
                    (state != State::Intact && !is_skipped).then_some(Detail::Whole)
                }
                None if is_skipped => {
                    is_settled = false;
                    (state == State::Intact && !pull.missing.contains(key)).then_some(Detail::Id)
                }
                None if !pull.is_called() && self.has_refused(source, point) => None,
                None => Some(Detail::Whole),
            };
            session.points.extend(detail.map(|detail| (point, detail)));
        }
        if is_settled
            && session.points.is_empty()
            && let Some(settled) = self.settled(source, session)
        {
            settled.insert(range, theirs, session.shared);
        }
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
