//! Bringing somebody up to date from the log, in order, while the room goes on: a path whose stanzas
//! were lost, or a peer that resyncs.
//!
//! A catch-up reads pages of durable rows. Rows that are appended while a page is on its way are kept
//! beside it, so that the last page is followed without a gap or a step back.

use std::sync::Arc;

use jid::BareJid;
use smallvec::SmallVec;
use warren_model::fault::injected;
use warren_model::{LogKind, LogRow, Query, Seq};
use warren_xmpp::broadcast::{Audience, Output, ReplayMark, Variants};

use crate::feature::fast_reconnect::Start;
use crate::feature::join::HistoryLimits;
use crate::fmuc::Peering;
use crate::io::{Effect, ReadId};
use crate::log::Logged;
use crate::payload::Payload;
use crate::room::Room;

/// Rows of one page.
const PAGE: usize = 256;
/// A path that lacks more rows than this, or rows that are deleted by now, is not replayed: its occupants leave with 333
/// and rejoin.
pub(crate) const REPLAY_ROWS: usize = 10_000;

/// Who is brought up to date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// The occupants of a domain.
    Path(Box<str>),
    /// A peer room.
    Peer(BareJid),
}

#[derive(Clone, Debug)]
struct Catchup {
    target: Target,
    /// `None`: a peer has not read yet what it was told.
    read: Option<ReadId>,
    /// Everything up to here has been handed over.
    cursor: Seq,
    /// Everything up to here is in the page that was asked for, if it is not full.
    asked: Seq,
    /// Rows appended since the page was asked for.
    tail: Vec<Arc<Logged>>,
    handed: usize,
    /// The room's position when it began: what is later was told by nobody yet.
    begun: Seq,
    /// It brings the rows behind this one.
    after: Seq,
}

/// The catch-ups that run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catchups {
    running: Vec<Catchup>,
    next_read: u64,
}

impl Catchups {
    /// A row was appended.
    pub(crate) fn note(&mut self, row: &Arc<Logged>) {
        let reading = self.running.iter_mut().filter(|catchup| catchup.read.is_some());
        reading.for_each(|catchup| catchup.tail.push(row.clone()));
    }

    /// Domains that are being replayed.
    pub(crate) fn replaying(&self) -> SmallVec<[Box<str>; 1]> {
        self.running
            .iter()
            .filter_map(|catchup| match &catchup.target {
                Target::Path(remote) => Some(remote.clone()),
                Target::Peer(_) => None,
            })
            .collect()
    }

    /// Whether that domain is being replayed.
    pub(crate) fn is_replaying(&self, remote: &str) -> bool {
        self.running.iter().any(|catchup| matches!(&catchup.target, Target::Path(path) if **path == *remote))
    }

    /// Whether that peer is being brought up to date.
    pub(crate) fn is_syncing(&self, peer: &BareJid) -> bool {
        self.running.iter().any(|catchup| matches!(&catchup.target, Target::Peer(room) if room == peer))
    }

    /// Gives up on a target.
    pub(crate) fn stop(&mut self, target: &Target) {
        self.running.retain(|catchup| &catchup.target != target);
    }

    /// Whether nothing runs.
    pub(crate) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }
}

impl Room {
    /// Starts to bring somebody up to date with everything after `after`; one that runs starts again.
    pub(crate) fn catch_up(&mut self, target: Target, after: Seq) {
        self.catchups.stop(&target);
        if let Target::Path(remote) = &target {
            self.fx.push(Effect::Out(Output::Replay { remote: remote.clone(), mark: ReplayMark::Start }));
        }
        let read = Some(self.ask(after));
        self.catchups.running.push(Catchup {
            target,
            read,
            cursor: after,
            asked: self.head,
            tail: Vec::new(),
            handed: 0,
            begun: self.head,
            after,
        });
    }

    fn ask(&mut self, after: Seq) -> ReadId {
        self.read(Query::Page { room: self.row.id, after, max: PAGE })
    }

    /// Asks the store.
    pub(crate) fn read(&mut self, query: Query) -> ReadId {
        self.catchups.next_read += 1;
        let read = ReadId(self.catchups.next_read);
        self.fx.push(Effect::Read { read, query });
        read
    }

    /// Rows arrived.
    pub(crate) fn page(&mut self, read: ReadId, rows: Vec<LogRow>) {
        let Some(at) = self.catchups.running.iter().position(|catchup| catchup.read == Some(read)) else { return };
        let mut catchup = self.catchups.running.remove(at);
        // What is above our head another owner has decided: we were taken over, and do not know it yet.
        let head = self.head;
        let rows: Vec<_> = rows.into_iter().filter(|row| row.seq <= head).collect();
        let (more, said) = (!rows.is_empty(), self.fx.len());
        if let Target::Peer(peer) = &catchup.target
            && catchup.handed == 0
            && catchup.cursor > Seq(0)
            && has_holes(catchup.cursor, &rows)
        {
            self.say_truncated(peer);
        }
        let mut too_much = !more && self.lacks(&catchup.target, catchup.cursor, catchup.asked.next());
        for row in rows {
            too_much |= self.lacks(&catchup.target, catchup.cursor, row.seq);
            catchup.cursor = row.seq;
            catchup.handed += 1;
            if let Some(logged) = Logged::read(row) {
                self.hand_over(&catchup.target, &logged, catchup.begun);
            }
        }
        if let Target::Peer(peer) = &catchup.target {
            self.said_at_length(peer, said);
        }
        too_much |= catchup.handed > REPLAY_ROWS && matches!(catchup.target, Target::Path(_));
        if more && catchup.cursor < catchup.asked && !too_much {
            // What was appended meanwhile will be in a later page or kept again from now on.
            catchup.tail.clear();
            catchup.read = None;
            self.catchups.running.push(catchup);
            return self.read_on(self.catchups.running.len() - 1);
        }
        let cursor = catchup.cursor;
        for logged in catchup.tail.iter().filter(|logged| logged.row.seq > cursor) {
            self.hand_over(&catchup.target, logged, catchup.begun);
        }
        match catchup.target {
            Target::Path(remote) => {
                self.replay_statuses(&remote, catchup.after);
                self.fx.push(Effect::Out(Output::Replay { remote: remote.clone(), mark: ReplayMark::End }));
                if too_much {
                    self.remove_domain(&remote, "the backlog of this room has grown too long");
                }
            }
            Target::Peer(peer) => self.sync_complete(&peer),
        }
    }

    /// Asks for the next page, unless it is for a peer that has more than one to read.
    fn read_on(&mut self, at: usize) {
        let Some(Catchup { target, cursor, .. }) = self.catchups.running.get(at) else { return };
        let (cursor, unread) = (*cursor, |peering: &Peering| peering.unacknowledged() > PAGE);
        if matches!(target, Target::Peer(peer) if self.peerings.get(peer).is_some_and(unread)) {
            return;
        }
        let (read, head) = (self.ask(cursor), self.head);
        if let Some(catchup) = self.catchups.running.get_mut(at) {
            (catchup.read, catchup.asked) = (Some(read), head);
        }
    }

    /// A peer has read something.
    pub(crate) fn tell_on(&mut self, peer: &BareJid) {
        let waits =
            |catchup: &Catchup| catchup.read.is_none() && matches!(&catchup.target, Target::Peer(to) if to == peer);
        if let Some(at) = self.catchups.running.iter().position(waits) {
            self.read_on(at);
        }
    }

    /// Whether somebody of a path would have been shown rows between these two. Positions have no holes but where old rows
    /// were deleted.
    fn lacks(&self, target: &Target, after: Seq, before: Seq) -> bool {
        let Target::Path(remote) = target else { return false };
        let mut sessions = self.occupants.local().flat_map(|occupant| &occupant.sessions);
        after.next() < before && sessions.any(|s| s.jid.domain().as_str() == &**remote && s.join_seq < before)
    }

    fn hand_over(&mut self, target: &Target, logged: &Arc<Logged>, begun: Seq) {
        match target {
            Target::Path(remote) => self.replay_row(remote, logged),
            Target::Peer(peer) => self.sync_row(peer, logged, logged.row.seq > begun),
        }
    }

    /// Resends status changes, which are not logged: they may have been lost, and a replayed join shows the old status.
    ///
    /// An occupant's own sessions are left out. A client that is rejoining takes any self-presence for the end of the
    /// occupant list, and would keep an incomplete list if its join or the response was lost.
    fn replay_statuses(&mut self, remote: &str, after: Seq) {
        let changed = self.occupants.iter().filter(|occupant| occupant.status_changed && occupant.seq >= after);
        let changed = changed.filter(|occupant| !occupant.hidden);
        let presences: Vec<_> = changed
            .map(|occupant| self.presence_variants(&self.current_presence(occupant), occupant.session_ids()))
            .map(|variants| Variants { who: Audience::Others, ..variants })
            .collect();
        for variants in presences {
            // With a position they are queued, dropped and sent again together with the rows.
            self.broadcast_on((Some(remote.into()), SmallVec::new()), Some(self.head), variants);
        }
    }

    /// One row again, for one path. A session that joined by this row gets its whole join sequence.
    fn replay_row(&mut self, remote: &str, logged: &Arc<Logged>) {
        let seq = logged.row.seq;
        if injected(self.breakage.join_not_replayed) && logged.row.kind == LogKind::Join {
            return;
        }
        for variants in self.row_variants(logged) {
            let only = Some(remote.into());
            self.broadcast_on((only, SmallVec::new()), Some(seq), variants);
        }
        let Some(jid) = logged.row.jid.as_ref().filter(|jid| jid.domain().as_str() == remote) else { return };
        if logged.row.ingress.is_some() {
            return;
        }
        let parts = match &logged.payload {
            Payload::Join(_) => self
                .occupants
                .by_jid(jid)
                .filter(|occupant| occupant.sessions.iter().any(|s| &s.jid == jid && s.join_seq == seq))
                // Nobody knows how much of the first one has arrived.
                .map(|occupant| self.join_sequence(occupant, jid, seq, &HistoryLimits::default(), None, &Start::Over)),
            Payload::Leave(_) => self.self_unavailable(logged).map(|text| vec![text.to(jid)]),
            _ => None,
        };
        for bytes in parts.into_iter().flatten() {
            self.fx.push(Effect::Out(Output::Send { to: jid.clone(), bytes, seq: Some(seq) }));
        }
    }
}

/// Whether rows are gone behind `after` and between these.
fn has_holes(after: Seq, rows: &[LogRow]) -> bool {
    let before = std::iter::once(after).chain(rows.iter().map(|row| row.seq));
    before.zip(rows).any(|(before, row)| before.next() < row.seq)
}
