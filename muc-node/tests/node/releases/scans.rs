//! Tests that the summaries of released stores change the result of no erasure and no export.

use std::fs;

use warren_model::log_summary::{Filter, Totals};
use warren_model::{BodySummary, Seq};
use warren_muc_node::store::StoreUrl;
use warren_store::{Options, Postgres, PostgresOptions, Sqlite};

use super::fixture::{has_last_schema, load_dump, root};
use crate::filtered_scans::assert_equal_to_full_scans;

/// Checks the dumps whose path is `selected`, such as `83d0614/postgres/denmark.sql`.
pub fn check_dumps(selected: impl Fn(&str) -> bool) {
    let list = |dir| fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut redacted = 0;
    for dump in list(root()).flat_map(list).flat_map(list).filter(|file| file.extension() == Some("sql".as_ref())) {
        let name = dump.strip_prefix(root()).unwrap().to_str().unwrap();
        if !selected(name) {
            continue;
        }
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("rooms.db");
        let url = load_dump(name, &fs::read_to_string(&dump).unwrap(), &path);
        if has_last_schema(name) {
            assert_nothing_is_skipped(&url.parse().unwrap());
        }
        if url.starts_with("sqlite:") {
            drop(Sqlite::open(path, Options::default()).unwrap());
        } else {
            drop(Postgres::open(&url, PostgresOptions::default()).unwrap());
        }
        redacted += assert_equal_to_full_scans(&url.parse().unwrap());
    }
    assert!(redacted > 0, "the dumps have nothing to erase");
}

/// The module `system` checks all other dumps.
pub fn is_last_sqlite(name: &str) -> bool {
    name.starts_with("1f3afb71/") && name.contains("sqlite")
}

/// A store of the last release has no summaries, and read-only commands do not migrate it.
fn assert_nothing_is_skipped(url: &StoreUrl) {
    let mut store = url.reader().unwrap();
    for object in store.objects().unwrap() {
        let BodySummary::Service(service) = object.body else { continue };
        for room in store.rooms(&service.domain, None, 1000).unwrap() {
            let page = store.filtered_page(room.id, Seq(0), 50, Filter::default()).unwrap();
            assert_eq!(page, store.page(room.id, Seq(0), 50).unwrap());
            assert_eq!(store.totals(room.id).unwrap(), Totals::default());
        }
    }
}

#[test]
fn erasure_and_export_of_the_last_sqlite_stores_equal_a_full_scan() {
    check_dumps(is_last_sqlite);
}
