//! Collects one page of an archive query, in as many store reads as it takes.

use std::collections::{BTreeMap, VecDeque};

use jid::Jid;
use warren_model::query::MAX_SCAN_POSITIONS;
use warren_model::{ArchiveRef, LogRow, Query, QueryResult, Seq, UnixMs};
use warren_xmpp::{Condition, El, ErrorType, Head, ns};
use xmpp_parsers::mam::Fin;
use xmpp_parsers::rsm::{First, SetResult};

use super::may_read;
use super::present::Present;
use super::query::{ArchiveQuery, Author, Page, Requester};
use super::render::render_archive_result;
use super::search::Search;
use crate::federation::FederationState;
use crate::payload::Payload;
use crate::render::StanzaChunks;
use crate::state::{DecodedRow, Outbox, Refusal, RoomInfo, RoomView};

/// The number of messages per read when a query filters by author or counts its matches.
const SCAN_BATCH_ROWS: usize = 256;
/// The maximum number of messages that a query with a filter scans. The client's query for the next page
/// continues where the scan stopped.
pub(super) const MAX_SCANNED_ROWS: usize = 10_000;
/// The maximum number of messages that one query scans to count its matches. Beyond this, the result omits the count
/// (XEP-0059 section 2.2).
const MAX_COUNTED_ROWS: usize = 50_000;

/// The state of a running query.
#[derive(Debug)]
pub(super) struct RunningQuery {
    pub head: Head,
    /// Whether the requester may see the authors of anonymous messages.
    is_moderator: bool,
    /// `None` for a metadata request, which needs only the first and the last message.
    page: Option<Page>,
    search: Option<Search>,
    present: Option<Box<Present>>,
    /// The start and the exclusive end of the requested time.
    period: (UnixMs, UnixMs),
    /// The ranges that remain to be scanned, in order.
    scans: VecDeque<Scan>,
    found: Vec<LogRow>,
    bytes: usize,
    /// Whether the query stopped early, because the page reached its size limit in bytes or the scan exceeded
    /// [`MAX_COUNTED_ROWS`].
    truncated: bool,
    scanned_rows: usize,
    /// The number of messages that have matched so far, if the query counts them.
    matches: usize,
    /// The stanza id of the last scanned message, if the scan stopped at [`MAX_SCANNED_ROWS`]. The client's next page
    /// continues from this id.
    stopped_at: Option<Box<str>>,
}

impl RunningQuery {
    /// Returns the state and the first store read of `query`, which is `None` for a metadata request.
    pub(super) fn start(
        head: Head,
        query: Option<ArchiveQuery>,
        requester: &Requester<'_>,
        view: RoomView<'_>,
        federation: &FederationState,
    ) -> (Self, Query) {
        let mut request = Self {
            head,
            is_moderator: requester.is_moderator,
            page: None,
            search: None,
            present: None,
            period: (UnixMs(0), UnixMs(u64::MAX)),
            scans: VecDeque::new(),
            found: Vec::new(),
            bytes: 0,
            truncated: false,
            scanned_rows: 0,
            matches: 0,
            stopped_at: None,
        };
        let whole_archive = [UnixMs(0), UnixMs(u64::MAX)].map(ArchiveRef::Since);
        let mut refs = whole_archive.to_vec();
        if let Some(ArchiveQuery { start, end, ids, search, present, page }) = query {
            refs = [start, end].map(ArchiveRef::Since).into();
            refs.extend(ids.iter().map(|id| federation.lookup_key(id, view.info)));
            request.period = (start, end);
            request.page = Some(page);
            request.search = search.map(|criterion| Search::new(criterion, present.is_none()));
            request.present = present.map(|selection| Box::new(Present::new(selection)));
        }
        // A lookup skips expired entries by itself. That saves a read in each of the rooms that a user searches.
        if request.search.is_some() && refs == whole_archive {
            request.scans = plan_scans(request.page.as_ref(), &[Seq(0), view.log.head().next()], request.period, view);
        }
        let read = request.next_read(view).unwrap_or(Query::Find { room: view.info.id(), refs });
        (request, read)
    }

    /// The requester, if the query returns messages.
    pub(super) fn reader(&self) -> Option<&Jid> {
        self.page.as_ref().and(self.head.from.as_ref())
    }

    /// Handles the result of the latest store read. Returns the next read, or `None` if the page is finished.
    pub(super) fn advance(
        &mut self,
        answer: &mut QueryResult,
        view: RoomView<'_>,
        federation: &FederationState,
    ) -> Result<Option<Query>, Refusal> {
        if (self.search.is_some() || self.present.is_some())
            && let Some(reader) = &self.head.from
        {
            // Such a query can take many reads, and the user may have lost access meanwhile.
            may_read(view, reader).map_err(|reason| (ErrorType::Auth, Condition::Forbidden, reason))?;
        }
        let is_handled = self.present.as_mut().is_some_and(|present| present.on_read(answer, view));
        let mut batch = if is_handled { None } else { self.advance_scan(answer, view)? };
        if let Some(present) = &mut self.present {
            if let Some(batch) = batch {
                present.examine(batch, self.scans.front().map_or(0, |scan| scan.max), view);
            }
            if let Some(query) = present.next_read(view, federation) {
                return Ok(Some(query));
            }
            batch = present.take_batch();
        }
        if let Some(batch) = batch {
            self.collect(batch, view.info);
        }
        Ok(self.next_read(view).or_else(|| {
            let present = self.present.as_mut()?;
            present.complete(&self.found[..self.found.len().min(self.page.as_ref()?.max)]);
            present.next_read(view, federation)
        }))
    }

    fn advance_scan(&mut self, answer: &mut QueryResult, view: RoomView<'_>) -> Result<Option<Batch>, Refusal> {
        let author = self.page.as_ref().and_then(|page| page.author.as_ref());
        Ok(match (answer, self.scans.front(), &mut self.search) {
            (QueryResult::Positions(positions), ..) => {
                // The start and the end of the period precede the bounds.
                let bounds = 2 + self.page.as_ref().map_or(0, |page| page.bounds.0 + page.bounds.1);
                let required = if self.present.is_some() { bounds } else { positions.len() };
                if positions.iter().take(required).any(Option::is_none) {
                    let text = "the query refers to a message that is not in the archive";
                    return Err((ErrorType::Cancel, Condition::ItemNotFound, text));
                }
                let found: Vec<_> = positions.iter().copied().flatten().collect();
                let lacks_all_selected = found.len() == bounds && positions.len() > bounds;
                if !lacks_all_selected {
                    self.scans = plan_scans(self.page.as_ref(), &found, self.period, view);
                }
                None
            }
            (QueryResult::Log(rows), Some(scan), None) => {
                Some(Batch::from_log(std::mem::take(rows), *scan, author, view.info))
            }
            (QueryResult::Candidates(candidates), Some(scan), Some(search)) => {
                search.advance(candidates, *scan, author, view)
            }
            _ => None,
        })
    }

    fn next_read(&mut self, view: RoomView<'_>) -> Option<Query> {
        if self.truncated || self.stopped_at.is_some() {
            return None;
        }
        // The scans of one page, or of one end of the archive, share their limit.
        for scan in &mut self.scans {
            let wanted = self.page.as_ref().map_or(usize::from(scan.backwards), |page| page.max) + 1;
            scan.max = scan.max.min(wanted.saturating_sub(self.found.len()));
        }
        self.scans.retain(|scan| scan.max > 0 && scan.after.next() < scan.before);
        let scan = *self.scans.front()?;
        let author = self.page.as_ref().and_then(|page| page.author.as_ref());
        if let Some(search) = &self.search {
            return Some(search.query(scan, author, view));
        }
        let is_counting = self.page.as_ref().is_some_and(|page| page.index.is_some());
        let Scan { after, before, backwards, max, filters_time } = scan;
        let max = if author.is_some() || is_counting || filters_time {
            SCAN_BATCH_ROWS
        } else if self.present.is_some() {
            // Amendments are no results. The more of them the scan has met, the further it reads ahead.
            SCAN_BATCH_ROWS.min(max + max / 2 + self.scanned_rows.saturating_sub(self.found.len()))
        } else {
            max
        };
        Some(Query::Messages { room: view.info.id(), after, before, backwards, max })
    }

    /// Adds a batch from the first range in `scans` to the results. That range then shrinks to its unread part.
    fn collect(&mut self, mut batch: Batch, info: &RoomInfo) {
        if let Some(Page { author: Some(Author::User(user)), .. }) = &self.page
            && !self.is_moderator
            && self.head.from.as_ref().is_none_or(|reader| reader.to_bare() != user.to_bare())
        {
            batch.matches.retain(|row| DecodedRow::decode(row.clone()).is_some_and(|it| !info.is_anonymous(&it)));
        }
        let Some(scan) = self.scans.front_mut() else { return };
        if scan.backwards {
            scan.before = batch.reached;
        } else {
            scan.after = batch.reached;
        }
        self.scanned_rows += batch.scanned_rows;
        let filters_time = scan.filters_time;
        let period = self.period.0..self.period.1;
        let matching = batch.matches.into_iter().filter(|row| !filters_time || period.contains(&row.sent_at));
        if let Some(Page { index: Some(index), max, .. }) = self.page {
            for row in matching {
                // The page consists of consecutive matches, starting at `index`. Earlier and later matches are only
                // counted.
                let is_next = self.matches == index.saturating_add(self.found.len());
                let fits = self.found.is_empty() || self.bytes + row.payload.len() <= info.max_history_bytes();
                self.matches += 1;
                if is_next && fits && self.found.len() < max {
                    self.bytes += row.payload.len();
                    self.found.push(row);
                }
            }
            self.truncated = self.scanned_rows > MAX_COUNTED_ROWS;
            return;
        }
        for row in matching.take(scan.max) {
            self.bytes += row.payload.len();
            self.truncated = self.bytes > info.max_history_bytes() && !self.found.is_empty();
            if self.truncated {
                return;
            }
            scan.max -= 1;
            self.found.push(row);
        }
        if scan.max > 0 && self.scanned_rows >= MAX_SCANNED_ROWS {
            self.stopped_at = batch.last_id;
        }
    }

    /// Sends the messages that were found, followed by the result of the IQ.
    pub(super) fn send_results(mut self, view: RoomView<'_>, outbox: &mut Outbox) {
        let Some(to) = self.head.from.clone() else { return };
        let Some(page) = self.page.take() else {
            let end = |name, row: &LogRow| {
                let at = DecodedRow::decode(row.clone()).map_or(row.at, |logged| logged.archived_at());
                El::new(name).attr("id", view.info.id_of(row)).attr("timestamp", at.to_string())
            };
            let first = self.found.first().map(|row| end("start", row));
            let ends = first.into_iter().chain(self.found.last().map(|row| end("end", row)));
            return outbox.send_result(&self.head, Some(El::ns("metadata", ns::MAM).children(ends)));
        };
        if page.index.is_some() && self.truncated && page.max > 0 && self.found.is_empty() {
            let text = "this index is too far into the archive: page with before or after instead";
            return outbox.refuse(&self.head, ErrorType::Cancel, Condition::FeatureNotImplemented, text);
        }
        let mut has_more = match page.index {
            Some(index) => self.matches > index.saturating_add(self.found.len()),
            None => self.found.len() > page.max,
        };
        self.found.truncate(page.max);
        let mut states = BTreeMap::new();
        if let Some(present) = &self.present {
            let reader = to.to_bare();
            let mut bytes = 0;
            for row in &self.found {
                let parts = present.parts(row.seq, &reader, view);
                bytes += parts.iter().map(|part| part.logged.row.payload.len()).sum::<usize>();
                if bytes > view.info.max_history_bytes() && !states.is_empty() {
                    has_more = true;
                    break;
                }
                states.insert(row.seq, parts);
            }
            self.found.truncate(states.len());
        }
        self.found.sort_by_cached_key(|row| view.log.order().rank(row.seq));
        let complete = !has_more && !self.truncated && self.stopped_at.is_none();
        let is_whole_result = complete && page.bounds == (0, 0);
        let id = |row: Option<&LogRow>| row.map(|row| String::from(view.info.id_of(row)));
        let (mut first, mut last) = (id(self.found.first()), id(self.found.last()));
        if !has_more && let Some(stopped) = self.stopped_at {
            // The scan reached its row limit before the page was full. Report the last scanned message as the page
            // boundary, so that the next page continues from there.
            let end = if page.backwards { &mut first } else { &mut last };
            *end = Some(stopped.into());
        }
        let (index, count) = match page.index {
            Some(index) => (Some(index), (!self.truncated).then_some(self.matches)),
            None => (is_whole_result.then_some(0), is_whole_result.then_some(self.found.len())),
        };
        let set = SetResult { first: first.map(|item| First { index, item }), last, count };
        let mut chunks = StanzaChunks::for_recipient(&to);
        if page.flip {
            self.found.reverse();
        }
        let mut push = |logged: &DecodedRow, annotation| {
            if let Payload::Message(message) = &logged.payload {
                let full = self.is_moderator || !view.info.is_anonymous(logged);
                let queryid = page.queryid.as_deref();
                chunks.push(&render_archive_result(view, logged, message, &to, queryid, full, annotation));
            }
        };
        for row in self.found {
            if let Some(parts) = states.remove(&row.seq) {
                for part in parts {
                    push(part.logged, part.annotation);
                }
            } else if let Some(logged) = DecodedRow::decode(row) {
                push(&logged, None);
            }
        }
        let chunks = chunks.finish();
        outbox.charge_reply(&to, chunks.iter().map(bytes::Bytes::len).sum());
        for part in chunks {
            outbox.send(&to, part);
        }
        outbox.send_result(&self.head, Some(El::typed(Fin { complete, set })));
    }
}

/// A scan for up to `max` messages between two log positions, both exclusive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scan {
    pub after: Seq,
    pub before: Seq,
    pub backwards: bool,
    pub max: usize,
    /// The range holds recovered messages, of which only some were sent in the requested time.
    pub filters_time: bool,
}

impl Scan {
    fn contains(&self, seq: Seq) -> bool {
        self.after < seq && seq < self.before
    }
}

/// The outcome of reading a part of a [`Scan`].
#[derive(Debug)]
pub(super) struct Batch {
    /// The messages that pass the query's filters, in the direction of the scan.
    pub matches: Vec<LogRow>,
    /// The position from which the scan continues, exclusively.
    pub reached: Seq,
    pub scanned_rows: usize,
    /// The stanza id of the last scanned message.
    pub last_id: Option<Box<str>>,
}

impl Batch {
    /// Filters the result of a [`Query::Messages`].
    fn from_log(mut rows: Vec<LogRow>, scan: Scan, author: Option<&Author>, info: &RoomInfo) -> Self {
        let limit = if scan.backwards {
            rows.reverse();
            scan.before.0.saturating_sub(MAX_SCAN_POSITIONS)
        } else {
            scan.after.0.saturating_add(MAX_SCAN_POSITIONS)
        };
        Self {
            reached: rows.last().map_or(Seq(limit), |row| row.seq),
            scanned_rows: rows.len(),
            last_id: rows.last().map(|row| info.id_of(row)),
            matches: rows.into_iter().filter(|row| author.is_none_or(|author| author.wrote(row))).collect(),
        }
    }
}

/// Determines the ranges of the room log that a query must scan. `positions` holds the log positions of the query's
/// start time and end time, followed by those of the message ids in [`ArchiveQuery::ids`].
fn plan_scans(page: Option<&Page>, positions: &[Seq], period: (UnixMs, UnixMs), view: RoomView<'_>) -> VecDeque<Scan> {
    let [start, end, ids @ ..] = positions else { return VecDeque::new() };
    let bounds = page.map_or((0, 0), |page| page.bounds);
    let (lower_bounds, ids) = ids.split_at(bounds.0);
    let (upper_bounds, selected) = ids.split_at(bounds.1);
    let order = view.log.order();
    let mut segments = order.segments(view.log.head().next());
    if let Some(&bound) = lower_bounds.iter().max_by_key(|seq| order.rank(**seq)) {
        segments.drain(..segments.partition_point(|it| order.rank(Seq(it.before.0 - 1)) <= order.rank(bound)));
        if let Some(first) = segments.first_mut().filter(|it| (it.after..it.before).contains(&bound)) {
            first.after = bound;
        }
    }
    if let Some(&bound) = upper_bounds.iter().min_by_key(|seq| order.rank(**seq)) {
        segments.truncate(segments.partition_point(|it| order.rank(it.after.next()) < order.rank(bound)));
        if let Some(last) = segments.last_mut().filter(|it| (it.after.next()..it.before).contains(&bound)) {
            last.before = bound;
        }
    }
    let in_period = segments.into_iter().filter_map(|segment| {
        let scan = Scan { after: segment.after, before: segment.before, backwards: false, max: 1, filters_time: false };
        let Some((first, last)) = segment.period else {
            return Some(Scan {
                after: scan.after.max(Seq(start.0.saturating_sub(1))),
                before: scan.before.min(*end),
                ..scan
            });
        };
        (last >= period.0 && first < period.1)
            .then_some(Scan { filters_time: first < period.0 || last >= period.1, ..scan })
    });
    let mut scans: Vec<_> = in_period.collect();
    let Some(page) = page else {
        return scans.iter().copied().chain(scans.iter().rev().map(|scan| Scan { backwards: true, ..*scan })).collect();
    };
    if selected.is_empty() {
        for scan in &mut scans {
            scan.backwards = page.backwards;
            scan.max = page.max + 1;
        }
    } else {
        let mut selected = selected.to_vec();
        selected.sort_by_cached_key(|seq| order.rank(*seq));
        selected.dedup();
        let only = |seq: Seq| {
            scans.iter().find(|scan| scan.contains(seq)).map(|scan| Scan {
                after: Seq(seq.0 - 1),
                before: seq.next(),
                ..*scan
            })
        };
        scans = selected.into_iter().filter_map(only).collect();
    }
    if page.backwards {
        scans.reverse();
    }
    scans.into()
}
