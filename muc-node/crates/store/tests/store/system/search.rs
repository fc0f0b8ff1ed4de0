//! The search index on PostgreSQL.

use std::sync::Barrier;
use std::time::Duration;

use warren_model::Row;
use warren_store::conformance::rows::{message, work};
use warren_store::{Backend, Options, Postgres, PostgresOptions, SearchIndex, Sqlite, TermsOf, copy_store};
use warren_test_postgres::Server;

use crate::search::{self, ROOM, Select, copies, fill, terms_of};

/// Also returns a function that runs a query.
fn open(dsn: &str, terms_of: TermsOf) -> (Postgres, SearchIndex, impl Fn(&str) -> String + use<>) {
    let patience = Duration::from_secs(30);
    let options = PostgresOptions { connect_timeout: patience, statement_timeout: patience, idle_timeout: patience };
    let name = dsn.split(' ').find_map(|part| part.strip_prefix("dbname=")).unwrap().to_owned();
    let sql = move |sql: &str| Server::shared().sql(&name, sql).unwrap();
    (Postgres::open(dsn, options).unwrap(), SearchIndex::postgres(dsn, options, terms_of).unwrap(), sql)
}

/// Implements [`Select`].
fn select(sql: impl Fn(&str) -> String, query: &str) -> Vec<Vec<u8>> {
    let rows = sql(&format!("SELECT 'x' || encode(coalesce(postings, ''), 'hex') FROM ({query}) AS selected"));
    let byte = |row: &str, at| u8::from_str_radix(&row[at..at + 2], 16).unwrap();
    rows.lines().map(|row| (1..row.len()).step_by(2).map(|at| byte(row, at)).collect()).collect()
}

fn on_postgres(case: impl FnOnce(&mut dyn Backend, &mut SearchIndex, Select<'_>)) {
    let (mut store, mut index, sql) = open(&Server::shared().database().unwrap(), terms_of);
    case(&mut store, &mut index, &|query| select(&sql, query));
}

#[test]
fn search_index_follows_the_log_on_postgres() {
    on_postgres(search::index_follows_the_log);
}

#[test]
fn last_segment_is_merged_every_eight_blocks_on_postgres() {
    on_postgres(search::last_segment_is_merged_every_eight_blocks);
}

#[test]
fn lookups_resume_across_a_long_log_on_postgres() {
    on_postgres(search::lookups_resume_across_a_long_log);
}

#[test]
fn expiring_visits_keep_the_index_on_postgres() {
    on_postgres(search::expiring_visits_keep_the_index);
}

#[test]
fn copied_search_index_needs_no_rebuild() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rooms.db");
    fill(&mut Sqlite::open(&path, Options::default()).unwrap());
    search::update(&mut SearchIndex::sqlite(&path, Options::default(), terms_of));
    let dsn = Server::shared().database().unwrap();
    copy_store(&path, &dsn).unwrap();
    let (mut store, mut index, sql) = open(&dsn, terms_of);
    assert_eq!(index.rooms_behind("rooms.example").unwrap(), []);
    assert_eq!(copies(&|query| select(&sql, query), "n500"), 2);
    search::assert_complete(&mut store);
}

#[test]
fn message_that_is_removed_while_it_is_being_indexed_leaves_no_terms() {
    static PAUSE: Barrier = Barrier::new(2);
    let (mut store, mut index, sql) = open(&Server::shared().database().unwrap(), |row| {
        if row.seq.0 == 1 {
            PAUSE.wait();
            PAUSE.wait();
        }
        terms_of(row)
    });
    let lane = fill(&mut store);
    let indexing = std::thread::spawn(move || index.advance(ROOM).unwrap());
    PAUSE.wait();
    let removal = std::thread::spawn(move || store.commit(lane, &[work(1, vec![Row::UpsertLog(message(1))])]).unwrap());
    let waiting =
        "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'";
    while !removal.is_finished() && sql(waiting) == "0" {}
    PAUSE.wait();
    indexing.join().unwrap();
    removal.join().unwrap();
    assert_eq!(["n1", "n65"].map(|word| copies(&|query| select(&sql, query), word)), [0, 1]);
}
