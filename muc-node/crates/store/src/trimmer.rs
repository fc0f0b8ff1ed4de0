//! What is old goes, while everybody else goes on.
//!
//! A thread of its own looks at one room after the other, with a reader of its own. What is new at the upper end of a log the
//! writer has counted, so a row is read once when it goes, and another time only if it was there before us. Small pieces of
//! the lower end are handed to the writer: they are written with whatever is written anyway, so nobody waits for more than a
//! few rows.

use std::collections::HashMap;
use std::io;
use std::ops::AddAssign;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use jid::BareJid;
use warren_model::query::FOREIGN_IDS;
use warren_model::{Epoch, Retention, RoomId, Seq, Shard, UnixMs};

use crate::growth::Growth;
use crate::{Reader, Refused, RoomSummary, StoreError, Submitter, Weight, Work};

/// Rows that somebody may still have to be sent stay beyond the bounds if they are among so many newest ones: more are never
/// replayed.
const OWED: u64 = 10_000;
/// Rows that go in one commit: 10,000 in a second at most. Smaller steps would take more commits, and larger ones longer.
const STEP: usize = 250;
/// Rows that are counted at once.
const PAGE: usize = 1000;
/// Between two steps.
const PAUSE: Duration = Duration::from_millis(25);
/// Commits that wait come first while there are so many bytes of them.
const BUSY: usize = 4 << 20;
/// Rooms that are listed at once.
const ROOMS: usize = 100;

/// Whether a room is ours, since when, and what is kept of it.
pub type Rule = Box<dyn FnMut(&RoomSummary) -> Option<(Shard, Epoch, Retention)> + Send>;

/// An amount of deleted room log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Deleted {
    /// Entries of all kinds.
    pub entries: u64,
    /// The entries that are messages.
    pub messages: u64,
    /// Their size, as in [`Weight`].
    pub bytes: u64,
}

impl AddAssign for Deleted {
    fn add_assign(&mut self, other: Self) {
        self.entries += other.entries;
        self.messages += other.messages;
        self.bytes += other.bytes;
    }
}

/// Receives the trimmer's deletions, on the trimmer's thread.
pub trait TrimObserver: Send {
    /// A deletion has been submitted to the writer.
    fn deleted(&mut self, room: &BareJid, retention: &Retention, deleted: Deleted);

    /// The trimmer has finished a pass over the rooms.
    fn pass_finished(&mut self, now: UnixMs);
}

/// The thread.
pub struct Trimmer {
    stop: Sender<()>,
    thread: JoinHandle<()>,
}

impl Trimmer {
    /// Starts to trim the rooms of a domain, again and again, with a rest of `every` in between.
    ///
    /// # Errors
    ///
    /// When the system gives no thread.
    pub fn start(
        reader: Box<dyn Reader>,
        submitter: Submitter,
        domain: String,
        (every, clock): (Duration, fn() -> UnixMs),
        rule: Rule,
        observer: Box<dyn TrimObserver>,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let wait = move |time| match stopped.recv_timeout(time) {
            Err(RecvTimeoutError::Timeout) => Ok(()),
            _ => Err(End),
        };
        let mut rounds = Rounds { reader, submitter, domain, clock, rule, observer, wait, kept: HashMap::new() };
        let run = move || {
            // A store that was just opened has more urgent things to do.
            let mut wait = every / 5;
            while (rounds.wait)(wait).and_then(|()| rounds.round()).is_ok() {
                rounds.observer.pass_finished(clock());
                wait = every;
            }
        };
        let thread = thread::Builder::new().name("store-trimmer".to_owned()).spawn(run)?;
        Ok(Self { stop, thread })
    }

    /// Ends the thread after the step that it is at.
    pub fn stop(self) {
        drop(self.stop);
        // A panic has been reported by its thread.
        let _ = self.thread.join();
    }
}

/// The thread is to end.
struct End;

struct Rounds<W> {
    reader: Box<dyn Reader>,
    submitter: Submitter,
    domain: String,
    clock: fn() -> UnixMs,
    rule: Rule,
    observer: Box<dyn TrimObserver>,
    wait: W,
    /// Of each room of ours, with the ownership under which it was counted: others may have trimmed it before.
    kept: HashMap<RoomId, (Epoch, Kept)>,
}

impl<W: Fn(Duration) -> Result<(), End>> Rounds<W> {
    /// Looks at each room once.
    fn round(&mut self) -> Result<(), End> {
        let mut before = std::mem::take(&mut self.kept);
        let mut after = None;
        while let Ok(rooms) = self.reader.rooms(&self.domain, after.as_ref(), ROOMS) {
            let last = rooms.len() < ROOMS;
            after = rooms.last().map(|room| room.jid.clone());
            for room in rooms {
                let growth = self.submitter.growth(room.id);
                let Some((shard, epoch, keep)) = (self.rule)(&room) else { continue };
                let known = before.remove(&room.id).filter(|(counted, _)| *counted == epoch);
                let mut kept = known.map(|(_, kept)| kept).unwrap_or_default();
                kept.grow(growth, epoch);
                self.trim((&room, shard, epoch), &keep, &mut kept)?;
                self.kept.insert(room.id, (epoch, kept));
            }
            (self.wait)(PAUSE)?;
            if last {
                return Ok(());
            }
        }
        // The store could not be read: the next round goes on from what was counted.
        self.kept.extend(before);
        Ok(())
    }

    fn trim(
        &mut self,
        (room, shard, epoch): (&RoomSummary, Shard, Epoch),
        keep: &Retention,
        kept: &mut Kept,
    ) -> Result<(), End> {
        while let Ok(Old { log, keys, deleted, more }) = kept.next(&mut *self.reader, room.id, keep, (self.clock)()) {
            if log > Seq(0) || keys > Seq(0) {
                while self.submitter.backlog() > BUSY {
                    (self.wait)(PAUSE)?;
                }
                // A step that is lost is made good by the next one, which begins where the log does.
                let work = Work::Trim { room: room.id, shard, epoch, log, keys };
                if self.submitter.submit(work) == Err(Refused::Stopped) {
                    return Err(End);
                }
                if deleted.entries > 0 {
                    self.observer.deleted(&room.jid, keep, deleted);
                }
            }
            if !more {
                break;
            }
            (self.wait)(PAUSE)?;
        }
        Ok(())
    }
}

/// What may go next, as in [`Work::Trim`].
struct Old {
    log: Seq,
    keys: Seq,
    deleted: Deleted,
    /// There may be more, or something left to count.
    more: bool,
}

/// What is known of one log.
#[derive(Clone, Copy, Debug)]
struct Kept {
    /// Everything up to here is gone, or on its way.
    gone: Seq,
    /// Everything up to here is counted.
    counted: Seq,
    /// Of the first row that is left, if it is known.
    oldest: UnixMs,
    messages: u64,
    bytes: u64,
    /// There may be foreign ids that can go.
    keys: bool,
    /// There may be rows behind those that are counted.
    unread: bool,
}

impl Default for Kept {
    fn default() -> Self {
        let (gone, counted) = (Seq(0), Seq(0));
        Self { gone, counted, oldest: UnixMs(0), messages: 0, bytes: 0, keys: true, unread: true }
    }
}

impl Kept {
    /// Counts what the writer says that it has added, if it follows what was counted and no other node may have trimmed it.
    fn grow(&mut self, growth: Option<Growth>, owned_since: Epoch) {
        let Some(Growth { rows, epoch, messages, bytes, keys }) = growth else { return };
        self.keys |= keys;
        match rows {
            Some((first, last)) if first == self.counted.next() && epoch == owned_since => {
                self.counted = last;
                self.messages += messages;
                self.bytes += bytes;
            }
            _ => (self.unread, self.keys) = (true, true),
        }
    }

    /// The next step.
    fn next(
        &mut self,
        reader: &mut dyn Reader,
        room: RoomId,
        keep: &Retention,
        now: UnixMs,
    ) -> Result<Old, StoreError> {
        let rows = if self.unread { reader.weigh(room, self.counted, PAGE)? } else { Vec::new() };
        self.unread = rows.len() == PAGE;
        for row in &rows {
            self.counted = row.seq;
            self.messages += u64::from(row.message);
            self.bytes += row.bytes;
        }
        let since = keep.max_age.map(|age| now.0.saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX)));
        let since = UnixMs(since.unwrap_or_default());
        let mut old = Old { log: Seq(0), keys: Seq(0), deleted: Deleted::default(), more: self.unread };
        if self.keys {
            old.keys = reader.old_keys(room, FOREIGN_IDS, STEP)?;
            self.keys = old.keys > Seq(0);
        }
        if self.exceeds(keep) || self.oldest < since {
            (old.log, old.deleted) = self.cut(&reader.weigh(room, self.gone, STEP)?, keep, since);
        }
        old.more |= self.keys || old.log > Seq(0);
        Ok(old)
    }

    fn exceeds(&self, keep: &Retention) -> bool {
        keep.max_messages.is_some_and(|most| self.messages > u64::from(most))
            || keep.max_bytes.is_some_and(|most| self.bytes > most)
    }

    /// Selects the rows at the start of `first` that exceed the retention. Returns their last position, or 0, and their total.
    fn cut(&mut self, first: &[Weight], keep: &Retention, since: UnixMs) -> (Seq, Deleted) {
        let (mut last, mut deleted) = (Seq(0), Deleted::default());
        for row in first.iter().take_while(|row| row.seq <= self.counted) {
            self.oldest = row.at;
            let owed = row.owed
                && row.seq.0 + OWED > self.counted.0
                && keep.max_bytes.is_none_or(|most| self.bytes <= most.saturating_mul(2));
            let surplus = row.at < since || self.exceeds(keep) && !owed;
            if !surplus {
                break;
            }
            self.gone = row.seq;
            self.messages -= u64::from(row.message);
            self.bytes -= row.bytes;
            last = row.seq;
            deleted += Deleted { entries: 1, messages: row.message.into(), bytes: row.bytes };
        }
        (last, deleted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_log_is_not_read_unless_another_node_has_had_it() {
        let growth = Growth { rows: Some((Seq(1), Seq(9))), epoch: Epoch(5), messages: 8, bytes: 900, keys: false };
        for (epoch, counted) in [(5, (Seq(9), 8)), (7, (Seq(0), 0))] {
            let mut kept = Kept::default();
            kept.grow(Some(growth), Epoch(epoch));
            assert_eq!((kept.counted, kept.messages), counted);
        }
    }
}
