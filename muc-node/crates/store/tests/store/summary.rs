//! Checks that the summary of a log is exact after every change, and that it spares readers from scanning the log.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use tempfile::TempDir;
use warren_model::log_summary::{Filter, Tag};
use warren_model::{Lane, LogKind, LogRow, RoomId, RoomRow, Row, Seq, UnixMs};
use warren_store::conformance::rows::{EPOCH, NOW, message, room, trim, work};
use warren_store::{Backend, Incarnation, LogSummary, Options, Sqlite, VisitRun, Work};

const DOMAIN: &str = "rooms.example";
const NICKS: [&str; 3] = ["a", "b", "c"];

fn tags_of(row: &LogRow) -> Vec<Tag> {
    vec![Tag::nick(&row.nick)]
}

/// A store, and a function that runs a query for one number on it.
struct Site {
    store: Box<dyn Backend>,
    lane: Lane,
    summary: LogSummary,
    number: Box<dyn Fn(&str) -> i64>,
}

impl Site {
    fn new(mut store: impl Backend + 'static, summary: LogSummary, number: impl Fn(&str) -> i64 + 'static) -> Self {
        let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
        Self { store: Box::new(store), lane, summary, number: Box::new(number) }
    }

    fn sqlite() -> Self {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("s.db");
        let store = Sqlite::open(&path, Options::default()).unwrap();
        Self::new(store, LogSummary::sqlite(path, Options::default(), tags_of), move |sql| {
            rusqlite::Connection::open(dir.path().join("s.db")).unwrap().query_row(sql, [], |row| row.get(0)).unwrap()
        })
    }

    fn commit(&mut self, work: Work) {
        self.store.commit(self.lane, &[work]).unwrap();
    }

    fn create_room(&mut self, id: u64, rows: impl IntoIterator<Item = LogRow>) {
        let rows = [Row::Room(room_row(id))].into_iter().chain(rows.into_iter().map(Row::Log));
        self.commit(work(id, rows.collect()));
    }

    /// All rows that a reader with this filter gets.
    fn read(&mut self, room: u64, filter: &Filter, max: usize) -> Vec<LogRow> {
        let mut rows: Vec<LogRow> = Vec::new();
        loop {
            let after = rows.last().map_or_default(|row| row.seq);
            let page = self.store.filtered_page(RoomId(room), after, max, filter.clone()).unwrap();
            if page.is_empty() {
                return rows;
            }
            rows.extend(page);
        }
    }
}

fn room_row(id: u64) -> RoomRow {
    room(id, &format!("r{id}@{DOMAIN}"))
}

fn by(nick: &str, seq: u64) -> LogRow {
    LogRow { nick: nick.into(), ..message(seq) }
}

#[derive(Clone, Debug)]
enum Change {
    /// Skips this many positions, so that few entries span many blocks.
    Append(u64, LogRow),
    Replace(prop::sample::Index, LogRow),
    /// Writes the position before an entry, which is mostly absent.
    FillGap(prop::sample::Index, LogRow),
    Trim(prop::sample::Index),
    Expire(prop::sample::Index),
    Summarise,
}

fn change() -> impl Strategy<Value = Change> {
    let kinds = vec![LogKind::Message, LogKind::Message, LogKind::Join, LogKind::Leave, LogKind::Role];
    let row = (prop::sample::select(kinds), 0..NICKS.len(), 0..40_usize, any::<bool>(), 0..4_u64).prop_map(
        |(kind, nick, bytes, has_author, sent_at)| {
            let row = LogRow { kind, payload: vec![7; bytes], sent_at: UnixMs(sent_at), ..by(NICKS[nick], 1) };
            if has_author { row } else { LogRow { jid: None, ..row } }
        },
    );
    let index = any::<prop::sample::Index>;
    prop_oneof![
        8 => (prop_oneof![0..2_u64, 0..400_u64], row.clone()).prop_map(|(gap, row)| Change::Append(gap, row)),
        2 => (index(), row.clone()).prop_map(|(at, row)| Change::Replace(at, row)),
        1 => (index(), row).prop_map(|(at, row)| Change::FillGap(at, row)),
        1 => index().prop_map(Change::Trim),
        2 => index().prop_map(Change::Expire),
        3 => Just(Change::Summarise),
    ]
}

fn apply(site: &mut Site, id: u64, head: &mut u64, change: Change) {
    // The subject is at position 2.
    let log = site.store.row_sizes(RoomId(id), Seq(3), usize::MAX).unwrap();
    let upsert = |seq, row| work(id, vec![Row::UpsertLog(LogRow { seq: Seq(seq), ..row })]);
    let item = match change {
        Change::Summarise => return site.summary.catch_up(DOMAIN).unwrap(),
        Change::Append(gap, row) => {
            *head += gap + 1;
            work(id, vec![Row::Log(LogRow { seq: Seq(*head), ..row })])
        }
        _ if log.is_empty() => return,
        Change::Replace(at, row) => upsert(at.get(&log).seq.0, row),
        Change::FillGap(at, row) => upsert(at.get(&log).seq.0 - 1, row),
        Change::Trim(at) => trim(id, at.get(&log).seq.0, 0),
        Change::Expire(at) => {
            let last = at.get(&log).seq;
            let runs = vec![VisitRun { first: Seq(last.0 - 1), stored_from: Seq(last.0 - 1), last }];
            Work::ExpireVisits { room: RoomId(id), shard: warren_model::Shard(1), epoch: EPOCH, runs }
        }
    };
    site.commit(item);
}

fn assert_matches_a_scan(site: &mut Site, id: u64) {
    let totals = site.store.totals(RoomId(id)).unwrap();
    let mut sizes = site.store.row_sizes(RoomId(id), Seq(0), usize::MAX).unwrap();
    sizes.retain(|row| row.seq <= totals.through);
    assert_eq!(totals.messages, sizes.iter().filter(|row| row.message).count() as u64);
    assert_eq!(totals.bytes, sizes.iter().map(|row| row.bytes).sum::<u64>());
    let visit = sizes.iter().find(|row| matches!(row.kind, LogKind::Join | LogKind::Leave));
    assert_eq!(totals.first_visit, visit.map(|row| (row.seq, row.at)));

    let log = site.store.page(RoomId(id), Seq(0), usize::MAX).unwrap();
    for (filter, max) in [
        (Filter::any_of([Tag::nick("a")]), 2),
        (Filter::any_of([Tag::nick("b"), Tag::EXPIRED_VISITS]), 100),
        (Filter { tags: Vec::new(), authorless_after: Some(UnixMs(2)) }, 100),
    ] {
        let found: BTreeSet<_> = site.read(id, &filter, max).iter().map(|row| row.seq).collect();
        let skipped = log.iter().find(|row| filter.selects(row, tags_of) && !found.contains(&row.seq));
        assert_eq!(skipped, None, "{filter:?}");
    }
}

fn check_random_changes(site: Site, cases: u32) {
    let state = std::cell::RefCell::new((site, 0));
    let config = Config { cases, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
    let result = TestRunner::new(config).run(&prop::collection::vec(change(), 40), |changes| {
        let (site, id) = &mut *state.borrow_mut();
        *id += 1;
        site.create_room(*id, [message(1), LogRow { kind: LogKind::Subject, ..message(2) }]);
        site.commit(work(*id, vec![Row::Room(RoomRow { subject_seq: Seq(2), ..room_row(*id) })]));
        let mut head = 4;
        for change in changes {
            apply(site, *id, &mut head, change);
            assert_matches_a_scan(site, *id);
        }
        Ok(())
    });
    result.unwrap();
}

fn check_rows_read(mut site: Site) {
    let filter = Filter::any_of([Tag::nick("rare")]);
    for (id, length) in [(1, 600), (2, 6000)] {
        site.create_room(id, (1..=length).map(|seq| by(if seq == 300 { "rare" } else { "a" }, seq)));
        assert_eq!(site.read(id, &filter, 1000).len() as u64, length, "a log without a summary is scanned");
        site.summary.catch_up(DOMAIN).unwrap();
        assert_eq!(site.read(id, &filter, 1000), [by("rare", 300)]);
        assert_eq!(site.store.totals(RoomId(id)).unwrap().messages, length);
    }
    assert_eq!(site.summary.rooms_behind(DOMAIN).unwrap(), []);
}

fn check_removals(mut site: Site) {
    let count =
        |site: &Site, nick| (site.number)(&format!("SELECT count(*) FROM log_tag WHERE tag = {}", Tag::nick(nick).0));
    site.create_room(1, [by("a", 1), by("b", 600), by("c", 1200)]);
    site.summary.catch_up(DOMAIN).unwrap();
    assert_eq!(NICKS.map(|nick| count(&site, nick)), [1, 1, 1]);
    site.commit(trim(1, 1, 0));
    site.commit(work(1, vec![Row::UpsertLog(by("", 600))]));
    assert_eq!(NICKS.map(|nick| count(&site, nick)), [0, 0, 1]);
    site.commit(work(1, vec![Row::RoomGone]));
    assert_eq!(count(&site, "c"), 0);
    site.summary.catch_up(DOMAIN).unwrap();
    assert_eq!((site.number)("SELECT (SELECT count(*) FROM log_tag) + (SELECT count(*) FROM log_total)"), 0);
}

#[test]
fn summary_matches_a_scan_after_every_change() {
    check_random_changes(Site::sqlite(), 16);
}

#[test]
fn rare_tag_is_found_without_reading_other_entries() {
    check_rows_read(Site::sqlite());
}

#[test]
fn tag_ends_in_the_commit_that_removes_its_entry() {
    check_removals(Site::sqlite());
}

mod system {
    use std::sync::Barrier;
    use std::time::Duration;

    use warren_model::log_summary::TagsOf;
    use warren_store::{Postgres, PostgresOptions};
    use warren_test_postgres::Server;

    use super::*;

    /// Also returns a second connection for the summary.
    fn postgres(paused: TagsOf) -> (Site, LogSummary) {
        let dsn = Server::shared().database().unwrap();
        let patience = Duration::from_secs(30);
        let options =
            PostgresOptions { connect_timeout: patience, statement_timeout: patience, idle_timeout: patience };
        let name = dsn.split(' ').find_map(|part| part.strip_prefix("dbname=")).unwrap().to_owned();
        let number = move |sql: &str| Server::shared().sql(&name, sql).unwrap().trim().parse().unwrap();
        let [summary, second] = [tags_of, paused].map(|tags| LogSummary::postgres(&dsn, options, tags).unwrap());
        (Site::new(Postgres::open(&dsn, options).unwrap(), summary, number), second)
    }

    #[test]
    fn summary_matches_a_scan_after_every_change_on_postgres() {
        check_random_changes(postgres(tags_of).0, 8);
    }

    #[test]
    fn rare_tag_is_found_without_reading_other_entries_on_postgres() {
        check_rows_read(postgres(tags_of).0);
    }

    #[test]
    fn tag_ends_in_the_commit_that_removes_its_entry_on_postgres() {
        check_removals(postgres(tags_of).0);
    }

    #[test]
    fn entry_that_is_written_while_its_block_is_being_summarised_is_found() {
        static PAUSE: Barrier = Barrier::new(2);
        // Position 1 is replaced, and position 2 is a gap.
        for seq in [1, 2] {
            let (mut site, mut summary) = postgres(|row| {
                if row.seq == Seq(3) {
                    PAUSE.wait();
                    PAUSE.wait();
                }
                tags_of(row)
            });
            site.create_room(1, [by("b", 1), by("b", 3)]);
            std::thread::scope(|scope| {
                scope.spawn(|| summary.advance(RoomId(1)).unwrap());
                PAUSE.wait();
                let write = [work(1, vec![Row::UpsertLog(by("a", seq))])];
                let (store, lane) = (&mut site.store, site.lane);
                let commit = scope.spawn(move || store.commit(lane, &write).unwrap());
                let waiting = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'";
                while !commit.is_finished() && (site.number)(waiting) == 0 {}
                PAUSE.wait();
            });
            assert_matches_a_scan(&mut site, 1);
        }
    }
}
