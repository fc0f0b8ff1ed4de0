//! The index against a plain list of entries, with blocks of several sizes.

use std::collections::BTreeSet;

use jid::BareJid;
use proptest::prelude::*;
use warren_model::digest::DigestRow;
use warren_model::{LogKind, Seq, UnixMs};

use super::*;
use crate::access::{Access, Arrival, Present, Role};

const SHIP: &str = "rooms.ship.lit";

/// A log that starts at position 1, with its stored digests. `None` is an absent row.
struct Log {
    rows: Vec<Option<Slot>>,
    digests: Vec<DigestRow>,
    blocks_read: usize,
}

impl Log {
    fn new(rows: Vec<Option<Slot>>) -> Self {
        Self { rows, digests: Vec::new(), blocks_read: 0 }
    }

    fn head(&self) -> Seq {
        Seq(self.rows.len() as u64)
    }

    fn open(&mut self, block_positions: u64) -> Index {
        let mut index = Index::new(block_positions, 0, Seq(1), self.head());
        for row in &self.digests {
            index.restore(row, self.head());
        }
        while let Some(block) = index.next_unknown(None) {
            self.read(&mut index, block, false);
        }
        index
    }

    fn read(&mut self, index: &mut Index, block: Unread, are_entries_wanted: bool) {
        self.blocks_read += 1;
        index.start_reading(block, self.head());
        while let Some((after, _)) = index.wanted_rows() {
            let later = (1..).zip(&self.rows).skip(usize::try_from(after.0).unwrap());
            let page: Vec<_> = later.filter_map(|(n, slot)| Some((Seq(n), Seq(n), Some((*slot)?)))).take(3).collect();
            if index.add_rows(page.into_iter()) {
                self.digests.extend(index.finish_reading(are_entries_wanted));
            }
        }
    }

    fn ask<T>(&mut self, index: &mut Index, question: impl Fn(&Index, &mut Memo) -> Result<T, Unread>) -> T {
        let mut memo = Memo::default();
        loop {
            match question(index, &mut memo) {
                Ok(answer) => return answer,
                Err(block) => self.read(index, block, true),
            }
        }
    }
}

fn peer() -> BareJid {
    BareJid::new(&format!("ops@{SHIP}")).unwrap()
}

fn entry(seq: u64, time: u64, site: u64, is_recovered: bool) -> Slot {
    let time = UnixMs(time);
    let arrival = if is_recovered { Arrival::Recovered(time) } else { Arrival::InSequence };
    let item = Item {
        seq: Seq(seq),
        state: State::Intact,
        kind: LogKind::Message,
        site,
        alias: 0,
        arrival,
        is_from_upstream: false,
    };
    Slot::Entry((time, entry::hash(&[&seq.to_be_bytes()])), item, time)
}

fn present(head: u64) -> Present {
    let before_history = Seq(head.saturating_sub(5));
    let now = UnixMs(head * 10);
    Present {
        now,
        head: Seq(head),
        last_at: now,
        before_history,
        history_since: UnixMs(before_history.0 * 10),
        subject: None,
    }
}

/// The room is shared with the ship, withdrawn and so on, at these positions.
fn access(changes: &BTreeSet<u64>) -> Access {
    let mut access = Access::default();
    for (number, head) in changes.iter().enumerate() {
        let shared = (number % 2 == 0).then(|| SHIP.into()).into_iter().collect();
        access.update(&shared, present(*head), |_| Role::Downstream);
    }
    access
}

/// Mostly ascending times, with backlogs, wrong clocks, equal times, notices and holes.
fn rows() -> impl Strategy<Value = Vec<Option<Slot>>> {
    prop::collection::vec((0..40_u8, 0..4000_u64), 0..400).prop_map(|draws| {
        let row = |(seq, (kind, time)): (u64, (u8, u64))| match kind {
            0 => None,
            1 => Some(Slot::Other),
            2 => Some(Slot::Notice(UnixMs(seq * 10))),
            3 => Some(entry(seq, time, 1, false)),
            4 | 5 => Some(entry(seq, time, 1, true)),
            6 => Some(entry(seq, seq * 10, site_hash(&peer()), false)),
            _ => Some(entry(seq, seq / 3 * 30 + 1, 1, false)),
        };
        (1..).zip(draws).map(row).collect()
    })
}

fn response(log: &mut Log, block_positions: u64, readable: &Readable<'_, '_>, range: Range) -> String {
    let mut index = log.open(block_positions);
    let filter = |group: &Group<'_>| readable.share(group);
    let describe = |index: &Index, memo: &mut Memo| {
        let mut survey = index.survey(memo, ("readable", 0), &filter);
        let kept_from = oldest_kept(&mut survey, 50)?;
        describe_range(&mut survey, range, Sum(1, usize::MAX), false, kept_from)
    };
    format!("{:?}", log.ask(&mut index, describe))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn response_depends_neither_on_withheld_entries_nor_on_blocks(
        rows in rows(),
        changes in prop::collection::btree_set(0..400_u64, 1..6),
        first in 0..2000_u64,
        block_positions in 2..40_u64,
    ) {
        let access = access(&changes);
        let peer = peer();
        let readable = Readable::new(access.reader(&peer, Role::Downstream, present(400)));
        let is_permitted = |slot: &Slot| matches!(slot, Slot::Entry(point, item, _) if readable.may_have(*point, item));
        let mut permitted = Log::new(rows.iter().map(|slot| slot.filter(is_permitted)).collect());
        let mut log = Log::new(rows);
        for range in [Range::ALL, Range::of_times(UnixMs(first), UnixMs(first * 2))] {
            let expected = response(&mut permitted, BLOCK_POSITIONS, &readable, range);
            prop_assert_eq!(response(&mut log, block_positions, &readable, range), expected);
        }
    }

    #[test]
    fn slices_places_and_holes_are_those_of_the_plain_log(
        rows in rows(),
        skip in 0..400_usize,
        time in 0..4000_u64,
        block_positions in 2..40_u64,
    ) {
        let mut points: Vec<_> =
            rows.iter().filter_map(|slot| if let Some(Slot::Entry(point, ..)) = slot { Some(*point) } else { None }).collect();
        points.sort_unstable();
        let has_holes = rows.iter().any(Option::is_none);
        let mut whole = Log::new(rows.clone());
        let mut log = Log::new(rows);
        log.open(block_positions);
        let mut index = log.open(block_positions);

        let slice = log.ask(&mut index, |index, memo| index.survey(memo, ("all", 0), &|_| Share::All).slice(Range::ALL, skip, 3));
        prop_assert!(slice.iter().map(|(point, _)| point).eq(points.iter().skip(skip).take(3)));
        index.unload();
        let place = log.ask(&mut index, |index, _| index.first_newer(UnixMs(time)));
        prop_assert_eq!(Ok(place), whole.open(BLOCK_POSITIONS).first_newer(UnixMs(time)));
        prop_assert_eq!(index.holes(Seq(1)) != 0, has_holes);
    }
}

#[test]
fn misdated_entries_do_not_make_a_question_read_every_block() {
    let time = |seq| if seq % 50 == 0 { 1 } else { 1_000_000 + seq };
    let mut log = Log::new((1..=10_000).map(|seq| Some(entry(seq, time(seq), 1, false))).collect());
    let mut index = log.open(100);
    log.blocks_read = 0;
    let range = Range::of_times(UnixMs(1_002_011), UnixMs(1_007_010));
    let sum = log.ask(&mut index, |index, memo| index.survey(memo, ("all", 0), &|_| Share::All).sum(range));
    assert_eq!((sum.count(), log.blocks_read), (4900, 2));
}

#[test]
fn settled_differences_beyond_the_limit_still_add_up() {
    let mut settled = Settled::default();
    for number in 0..1000 {
        settled.insert(Range::of_times(UnixMs(number * 10), UnixMs(number * 10 + 5)), Sum(3, 1), Sum(1, 1));
    }
    assert_eq!(settled.expected(Range::ALL, Sum(7, 1)), 2007);
    let mut stored = Vec::new();
    ciborium::into_writer(&settled, &mut stored).unwrap();
    assert!(stored.len() < 4000);
}
