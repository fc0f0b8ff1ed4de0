//! Tracks which domains may be unreachable, and the *catch-ups* in progress. In a catch-up, the room resends room log
//! rows to a domain or a federated room that missed them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_model::{LogRow, Query, Seq, UnixMs};
use warren_xmpp::broadcast::{Output, PathState, ReplayMark};

use super::{DecodedRow, Outbox, RoomInfo, RoomLog};
use crate::io::{Effect, ReadId};
use crate::reader::Reader;

/// The number of room log rows that a [`Catchup`] reads from the store at a time.
const CATCHUP_PAGE_ROWS: usize = 256;
/// The page size for a peer on a slow link, where the room's later stanzas wait for the queued pages. A peer
/// acknowledges at once after this many stanzas, so a smaller page would stall.
const SLOW_LINK_PAGE_ROWS: usize = 64;
/// The number of erased leaves and nick changes that a room remembers.
const MAX_ERASED_DEPARTURES: usize = 64;

/// The recipient to which a [`Catchup`] resends room log rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// The local occupants whose JIDs are in this domain.
    Path(Box<str>),
    /// A federated room on another site.
    Peer(BareJid),
}

/// The progress of resending room log rows to one recipient that may have missed them. See [`crate::catchup`].
#[derive(Debug)]
pub(crate) struct Catchup {
    pub target: Target,
    /// The catch-up covers the rows after this position.
    pub after: Seq,
    /// The position of the newest log row when the catch-up started. The room withholds later rows from the target
    /// until the catch-up reaches them, so those rows are not repetitions.
    pub head_at_start: Seq,
    /// The rows are live output for a peer whose link is too slow for it. No join preceded this catch-up.
    pub is_throttled_output: bool,
    /// The store read in progress. `None` while the catch-up is paused. A catch-up to a peer room pauses until the peer
    /// acknowledges the rows that were already sent.
    read: Option<ReadId>,
    /// The position of the last row that was sent.
    cursor: Seq,
    /// When that row was sent by its author. `None` before the first page.
    cursor_at: Option<UnixMs>,
    /// The position of the newest log row when the current page of rows was requested. Later rows are in `tail`.
    head_at_read: Seq,
    /// The rows appended since the current page was requested.
    tail: Vec<Arc<DecodedRow>>,
    rows_sent: usize,
    last_page_rows: usize,
}

impl Catchup {
    fn new(target: Target, after: Seq, head: Seq) -> Self {
        Self {
            target,
            after,
            head_at_start: head,
            is_throttled_output: false,
            read: None,
            cursor: after,
            cursor_at: None,
            head_at_read: head,
            tail: Vec::new(),
            rows_sent: 0,
            last_page_rows: 0,
        }
    }

    /// The ranges of room log rows that are missing from a page read from the store, because they were deleted. Each
    /// range is given by the positions just before and just after it. Expired joins and leaves are not missing.
    pub(crate) fn gaps(&self, page: &[LogRow]) -> impl Iterator<Item = (Seq, Seq)> {
        let end = page.is_empty().then(|| self.head_at_read.next());
        std::iter::once(self.cursor)
            .chain(page.iter().map(|row| row.seq))
            .zip(page.iter().map(LogRow::first_position).chain(end))
            .filter(|(after, before)| after.next() < *before)
    }

    /// Records that the rows in `page` have been sent. Returns true if another page must be read from the store.
    pub(crate) fn advance(&mut self, page: &[LogRow]) -> bool {
        let Some(last) = page.last() else { return false };
        (self.cursor, self.cursor_at) = (last.seq, Some(last.sent_at));
        self.rows_sent += page.len();
        self.last_page_rows = page.len();
        self.cursor < self.head_at_read
    }

    /// The position and the time of the last row that was sent.
    pub(crate) fn cursor(&self) -> (Seq, Option<UnixMs>) {
        (self.cursor, self.cursor_at)
    }

    /// Skips the positions up to `seq`, whose rows were deleted.
    pub(crate) fn skip_through(&mut self, seq: Seq) {
        self.cursor = self.cursor.max(seq);
    }

    pub(crate) fn rows_sent(&self) -> usize {
        self.rows_sent
    }

    /// The rows that were appended to the room log during the last store read, and that the read did not return.
    pub(crate) fn buffered(&self) -> impl Iterator<Item = &Arc<DecodedRow>> {
        self.tail.iter().filter(|logged| logged.row.seq > self.cursor)
    }

    fn read_page(&mut self, info: &RoomInfo, log: &RoomLog, outbox: &mut Outbox) {
        let (room, after) = (info.id(), self.cursor);
        let query = match &self.target {
            Target::Path(_) => Query::Page { room, after, max: CATCHUP_PAGE_ROWS },
            Target::Peer(peer) => {
                let max = if info.has_slow_link(peer) { SLOW_LINK_PAGE_ROWS } else { CATCHUP_PAGE_ROWS };
                Query::PeerPage { room, peer: peer.clone(), after, max }
            }
        };
        self.read = Some(outbox.query_store(Reader::CatchUp, query));
        self.head_at_read = log.head();
    }
}

/// Tracks the recipients to which the room is resending its log, and the domains that are not known to be reachable.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    catchups: Vec<Catchup>,
    /// The domains whose state is not `Up`, each with its state and the monotonic time at which it entered that state.
    degraded_paths: BTreeMap<Box<str>, (PathState, Duration)>,
    /// The recent leaves and nick changes of erased users, each with its expiry. The stored rows have lost their nicks,
    /// so a recipient that is catching up would otherwise keep listing those users as occupants.
    erased_departures: VecDeque<(LogRow, UnixMs)>,
}

impl Delivery {
    /// Records the reachability of the domain `remote`, as reported by the node's delivery component (egress).
    pub(crate) fn set_path_state(&mut self, remote: &str, state: PathState, now: Duration) {
        if state == PathState::Up {
            self.degraded_paths.remove(remote);
            return;
        }
        // If the same state is reported again, keep the time of the first report. That time starts the grace period
        // after which the room removes an unreachable domain's occupants.
        if self.degraded_paths.get(remote).is_none_or(|(old, _)| *old != state) {
            self.degraded_paths.insert(remote.into(), (state, now));
        }
    }

    /// Whether the domain `remote` is reachable, according to the latest report.
    pub(crate) fn path_is_up(&self, remote: &str) -> bool {
        !self.degraded_paths.contains_key(remote)
    }

    /// The unreachable domains, each with the monotonic time at which its state became `Down`.
    pub(crate) fn down_paths(&self) -> impl Iterator<Item = (&str, Duration)> {
        let down = self.degraded_paths.iter().filter(|(_, (state, _))| *state == PathState::Down);
        down.map(|(remote, (_, since))| (&**remote, *since))
    }

    /// Starts to resend the room log rows after the position `after` to `target`. This replaces a catch-up that is in
    /// progress for the same target.
    pub(crate) fn start_catchup(
        &mut self,
        target: Target,
        after: Seq,
        info: &RoomInfo,
        log: &RoomLog,
        outbox: &mut Outbox,
    ) {
        self.stop_catchup(&target);
        if let Target::Path(remote) = &target {
            outbox.push(Effect::Out(Output::Replay { remote: remote.clone(), mark: ReplayMark::Start }));
        }
        let mut catchup = Catchup::new(target, after, log.head());
        catchup.read_page(info, log, outbox);
        self.catchups.push(catchup);
    }

    /// Stops sending new rows to `peer` as they are logged. The rows after the position `after` are read from the store
    /// instead, when the peer has acknowledged most of the earlier ones.
    pub(crate) fn throttle_peer(&mut self, peer: &BareJid, after: Seq) {
        let catchup = Catchup::new(Target::Peer(peer.clone()), after, after);
        self.catchups.push(Catchup { is_throttled_output: true, last_page_rows: SLOW_LINK_PAGE_ROWS, ..catchup });
    }

    /// The catch-up that waits for this read.
    pub(crate) fn catchup_reading(&self, read: ReadId) -> Option<&Catchup> {
        self.catchups.iter().find(|catchup| catchup.read == Some(read))
    }

    /// Removes and returns the catch-up that waits for this read.
    pub(crate) fn take_catchup(&mut self, read: ReadId) -> Option<Catchup> {
        let at = self.catchups.iter().position(|catchup| catchup.read == Some(read))?;
        Some(self.catchups.remove(at))
    }

    /// Stores an unfinished catch-up that [`Self::take_catchup`] returned. It reads no further rows until
    /// [`Self::resume_catchup`] is called.
    pub(crate) fn pause_catchup(&mut self, mut catchup: Catchup) {
        // The next store read will return the buffered rows, so they need not be kept.
        catchup.tail.clear();
        catchup.read = None;
        self.catchups.push(catchup);
    }

    /// Requests the next page for the paused catch-up whose target matches, if there is one.
    pub(crate) fn resume_catchup(
        &mut self,
        matches: impl Fn(&Target) -> bool,
        info: &RoomInfo,
        log: &RoomLog,
        outbox: &mut Outbox,
    ) {
        if let Some(catchup) =
            self.catchups.iter_mut().find(|catchup| catchup.read.is_none() && matches(&catchup.target))
        {
            catchup.read_page(info, log, outbox);
        }
    }

    /// Remembers a leave or a nick change that is being erased from the store, so that catch-ups can still send it.
    pub(crate) fn keep_departure(&mut self, row: LogRow, expires: UnixMs) {
        if self.erased_departures.len() == MAX_ERASED_DEPARTURES {
            self.erased_departures.pop_front();
        }
        self.erased_departures.push_back((row, expires));
    }

    /// Puts the rows that were passed to [`Self::keep_departure`] back into a page of the stored log.
    pub(crate) fn restore_departures(&self, page: &mut [LogRow]) {
        for (row, _) in &self.erased_departures {
            if let Ok(at) = page.binary_search_by_key(&row.seq, |stored| stored.seq) {
                page[at] = row.clone();
            }
        }
    }

    /// Buffers a new room log row for each catch-up that is waiting for a store read, because that read may not return
    /// the row. Also drops the erased departures that have expired.
    pub(crate) fn on_append(&mut self, row: &Arc<DecodedRow>) {
        self.erased_departures.retain(|(_, expires)| *expires > row.row.at);
        let reading = self.catchups.iter_mut().filter(|catchup| catchup.read.is_some());
        reading.for_each(|catchup| catchup.tail.push(row.clone()));
    }

    /// The domains to which the room is currently resending its log.
    pub(crate) fn replaying(&self) -> SmallVec<Box<str>, 1> {
        self.catchups
            .iter()
            .filter_map(|catchup| match &catchup.target {
                Target::Path(remote) => Some(remote.clone()),
                Target::Peer(_) => None,
            })
            .collect()
    }

    /// Whether the room is currently resending its log to the domain `remote`.
    pub(crate) fn is_replaying(&self, remote: &str) -> bool {
        self.catchups.iter().any(|catchup| matches!(&catchup.target, Target::Path(path) if **path == *remote))
    }

    /// Whether the room is currently resending its log to the federated room `peer`.
    pub(crate) fn is_syncing(&self, peer: &BareJid) -> bool {
        self.peer_catchup(peer).is_some()
    }

    /// The position of the last row that the catch-up to `peer` has sent, if one is in progress.
    pub(crate) fn sent_to_peer_through(&self, peer: &BareJid) -> Option<Seq> {
        self.peer_catchup(peer).map(|catchup| catchup.cursor)
    }

    /// The size of the last page that the catch-up to `peer` has sent, if one is in progress.
    pub(crate) fn last_page_rows(&self, peer: &BareJid) -> Option<usize> {
        self.peer_catchup(peer).map(|catchup| catchup.last_page_rows)
    }

    fn peer_catchup(&self, peer: &BareJid) -> Option<&Catchup> {
        self.catchups.iter().find(|catchup| matches!(&catchup.target, Target::Peer(room) if room == peer))
    }

    /// Cancels the catch-up of a target, if there is one.
    pub(crate) fn stop_catchup(&mut self, target: &Target) {
        self.catchups.retain(|catchup| &catchup.target != target);
    }

    /// Whether no catch-up is in progress.
    pub(crate) fn is_idle(&self) -> bool {
        self.catchups.is_empty()
    }

    /// Sends one client a stanza that belongs to the room log row at the position `seq`.
    pub(crate) fn send_logged(&mut self, to: &Jid, bytes: Bytes, seq: Seq, outbox: &mut Outbox) {
        // If the log is being resent to the client's domain, that resend will include this row.
        if !self.is_replaying(to.domain().as_str()) {
            outbox.push(Effect::Out(Output::Send { to: to.clone(), bytes, seq: Some(seq) }));
        }
    }
}
