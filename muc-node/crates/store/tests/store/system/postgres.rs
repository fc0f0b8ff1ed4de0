//! PostgreSQL-specific behaviour: opening a store, its error messages, and TLS.

use std::thread;
use std::time::Duration;

use warren_model::{RoomId, RoomWrite, Row, Seq, UnixMs};
use warren_store::conformance::rows::{ALL, NOW, bare, jid, key, message, occupant, room, work};
use warren_store::{
    Backend, Cluster, CommitError, Incarnation, Join, LoadLimits, Postgres, PostgresOptions, PostgresReader, Reader,
    Routed, StoreError, Work,
};
use warren_test_postgres::Server;

fn options() -> PostgresOptions {
    PostgresOptions { connect_timeout: Duration::from_secs(20), ..PostgresOptions::default() }
}

fn open(dsn: &str) -> Result<Postgres, StoreError> {
    Postgres::open(dsn, options())
}

/// Creates a database, and returns its connection string and name.
fn database() -> (String, String) {
    let dsn = Server::shared().database().unwrap();
    let name = dsn.split_whitespace().find_map(|word| word.strip_prefix("dbname=")).unwrap().to_owned();
    (dsn, name)
}

fn sql(database: &str, sql: &str) -> String {
    Server::shared().sql(database, sql).unwrap()
}

fn open_error(dsn: &str) -> (StoreError, String) {
    let short_timeout = PostgresOptions { connect_timeout: Duration::from_secs(1), ..options() };
    let error = Postgres::open(dsn, short_timeout).expect_err("the store must not open");
    let text = error.to_string();
    assert!(text.contains(": ") && !text.contains('\n'), "one sentence with a remedy: {text}");
    (error, text)
}

fn create_room(store: &mut Postgres) {
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "tea@rooms.lit"))])]).unwrap();
}

#[test]
fn migration_indexes_the_stored_amendments_and_can_be_repeated() {
    let (dsn, name) = database();
    let lane = warren_store::conformance::write_amendments(&mut open(&dsn).unwrap());
    sql(&name, "DROP TABLE log_amendment");
    for _ in 0..2 {
        sql(&name, "UPDATE meta SET schema = 48");
        warren_store::conformance::check_amendments(&mut open(&dsn).unwrap());
    }
    warren_store::conformance::check_file_ends_with_its_correction(&mut open(&dsn).unwrap(), lane);
}

#[test]
fn room_list_finds_declarations_by_index() {
    let (dsn, name) = database();
    let mut store = open(&dsn).unwrap();
    create_room(&mut store);
    assert_eq!(store.rooms("rooms.lit", None, 10).unwrap().len(), 1);
    // A session reports its statistics at the latest when it ends.
    drop(store);
    let was_used = |_| {
        #[expect(clippy::disallowed_methods, reason = "the server updates its statistics asynchronously")]
        thread::sleep(Duration::from_millis(100));
        sql(&name, "SELECT idx_scan FROM pg_stat_user_indexes WHERE indexrelname = 'object_room'") != "0"
    };
    assert!((0..100).any(was_used), "the query reads all objects for each room");
}

#[test]
fn writer_replaces_only_the_default_settings_for_bulk_writes() {
    for (configured, expected) in [("RESET ALL", "256kB off"), ("SET wal_init_zero = on", "256kB on")] {
        let (dsn, name) = database();
        drop(open(&dsn).unwrap());
        sql(&name, &format!("ALTER DATABASE {name} {configured}"));
        let settings = "current_setting('backend_flush_after') || ' ' || current_setting('wal_init_zero')";
        sql(&name, &format!("ALTER TABLE room ADD COLUMN settings text DEFAULT {settings}"));
        create_room(&mut open(&dsn).unwrap());
        assert_eq!(sql(&name, "SELECT settings FROM room"), expected);
    }
}

#[test]
fn the_writer_does_not_commit_asynchronously() {
    let (dsn, name) = database();
    assert_eq!(sql(&name, "SHOW synchronous_commit"), "off", "the test server disables it");
    let mut store = open(&dsn).unwrap();
    assert_eq!(store.synchronous_commit().unwrap(), "on");
    let lane = store.take_over(Incarnation(1), NOW).unwrap();
    store.resolve(lane.lane, lane.batch).unwrap();
    assert_eq!(store.synchronous_commit().unwrap(), "on", "the setting survives a reconnect");
    sql(&name, &format!("ALTER DATABASE {name} SET synchronous_commit = remote_apply"));
    assert_eq!(open(&dsn).unwrap().synchronous_commit().unwrap(), "remote_apply", "a stronger setting is kept");
}

#[test]
fn newer_schema_is_refused_unless_it_is_backward_compatible() {
    let (dsn, name) = database();
    drop(open(&dsn).unwrap());
    sql(&name, "UPDATE meta SET schema = 99, oldest = 98");
    let (error, text) = open_error(&dsn);
    assert!(matches!(error, StoreError::Newer { found: 99, .. }), "{text}");
    assert!(text.contains("127.0.0.1") && text.contains(&name), "names server and database: {text}");
    // Simulate a later release that has only added to the schema. This release must keep working, as it does during a
    // rolling upgrade.
    sql(&name, "UPDATE meta SET schema = 99, oldest = 1");
    open(&dsn).unwrap();
    sql(&name, "UPDATE meta SET schema = 1, shard_scheme = 2");
    assert!(matches!(open_error(&dsn).0, StoreError::ShardScheme { found: 2, known: 1, .. }));
    assert_eq!(sql(&name, "SELECT schema, shard_scheme FROM meta"), "1|2", "a refused store is unchanged");
    sql(&name, "UPDATE meta SET shard_scheme = 1");
    open(&dsn).unwrap();
}

#[test]
fn a_database_belongs_to_one_service() {
    let (dsn, name) = database();
    // Nodes of two services start concurrently, and exactly one service gets the database.
    let services = ["rooms.wonderland.lit", "talk.denmark.lit"];
    let stores: Vec<_> = (0..6).map(|_| open(&dsn).unwrap()).collect();
    let bind = |(n, mut store): (usize, Postgres)| thread::spawn(move || store.bind_to_service(services[n % 2]));
    let nodes: Vec<_> = stores.into_iter().enumerate().map(bind).collect();
    let results: Vec<_> = nodes.into_iter().map(|node| node.join().unwrap()).collect();
    let holder = sql(&name, "SELECT domain FROM service");
    for (n, result) in results.iter().enumerate() {
        assert_eq!(result.is_ok(), services[n % 2] == holder, "{holder} owns the database: {result:?}");
    }
    let refused = results.into_iter().find_map(Result::err).unwrap().to_string();
    for part in ["DatabaseInUse", &holder, &name, "a database of its own"] {
        assert!(refused.contains(part), "{refused}");
    }
    open(&dsn).unwrap().bind_to_service(&holder).unwrap();
}

#[test]
fn dialback_secrets_are_shared_and_rotated() {
    let (dsn, name) = database();
    let day = |n: u8| UnixMs(u64::from(n) * 86_400_000);
    let fetch = |node: u8, today: u8| {
        let mut store = open(&dsn).unwrap().cluster(options());
        let secrets = store.dialback_secrets(&[node], day(today), day(today - 30)).unwrap();
        secrets.into_iter().map(|secret| secret[0]).collect::<Vec<_>>()
    };
    let fetch_concurrently = |nodes: std::ops::Range<u8>, today: u8| {
        let results: Vec<_> = thread::scope(|scope| {
            let nodes: Vec<_> = nodes.map(|node| scope.spawn(move || fetch(node, today))).collect();
            nodes.into_iter().map(|node| node.join().unwrap()).collect()
        });
        assert!(results.iter().all(|result| *result == results[0]), "{results:?}");
        results[0].clone()
    };
    let first = fetch_concurrently(0..6, 100);
    assert_eq!(first.len(), 1);
    assert_eq!(fetch(9, 130), first, "the secret is not due for rotation");
    let second = fetch_concurrently(10..16, 131);
    assert_eq!((second.len(), second[1]), (2, first[0]));
    assert_eq!(fetch(20, 162), [20, second[0], first[0]]);
    assert_eq!(fetch(30, 193), [30, 20, second[0]], "only three secrets are kept");

    // Migrate a store from a version that had a single permanent secret.
    sql(&name, "DROP TABLE dialback; UPDATE meta SET schema = 12");
    open(&dsn).unwrap().bind_to_service("rooms.wonderland.lit").unwrap();
    sql(&name, "DROP TABLE dialback; UPDATE meta SET schema = 12; UPDATE service SET secret = '\\x07'");
    assert_eq!(fetch(40, 200), [40, 7], "the old secret is kept for nodes of that version");
}

#[test]
fn forget_deletes_forwarded_stanza_numbers_in_portions() {
    let (dsn, name) = database();
    let store = open(&dsn).unwrap();
    let mut cluster = store.cluster(options());
    let nodes = [Incarnation(7), Incarnation(8)];
    for node in nodes {
        let join = Join { name: node.to_string().into(), incarnation: node, address: "here".into() };
        cluster.join(&join).unwrap();
        let insert =
            format!("INSERT INTO routed SELECT n, '{node}', n FROM generate_series(1, 25000) AS all_of_them(n)");
        sql(&name, &insert);
    }
    assert!(cluster.leave(nodes[0]).unwrap());
    sql(&name, "DELETE FROM lane WHERE NOT open");
    assert!(!cluster.forget(nodes[1]).unwrap() && cluster.forget(nodes[0]).unwrap());
    assert_eq!(sql(&name, "SELECT count(*), min(source) FROM routed"), format!("25000|{}", nodes[1]));
    let plan = sql(&name, "ANALYZE routed; EXPLAIN SELECT room FROM routed WHERE source = 'x' ORDER BY room LIMIT 9");
    assert!(plan.contains("routed_source"), "{plan}");
    assert_eq!(sql(&name, "SELECT count(*) FROM pod"), "1");
}

#[test]
fn store_is_migrated_to_another_protocol_only_after_its_nodes_have_stopped() {
    const LEASE: Duration = Duration::from_secs(2);
    const JOIN: &str = "INSERT INTO pod (incarnation, name, address, beat, gone) VALUES";
    const HEARTBEAT: &str = "UPDATE pod SET beat = beat + 1";
    let (dsn, name) = database();
    drop(open(&dsn).unwrap());
    let versions = sql(&name, "SELECT schema, oldest FROM meta");
    sql(&name, "ALTER TABLE pod DROP COLUMN protocol; UPDATE meta SET schema = 38, oldest = 1");
    sql(&name, &format!("{JOIN} ('{}', 'earlier', 'here', 0, false)", Incarnation(7)));
    let error = thread::scope(|scope| {
        let opening = scope.spawn(|| Postgres::open_with_lease(&dsn, options(), Duration::from_mins(1)));
        while !opening.is_finished() {
            sql(&name, HEARTBEAT);
        }
        opening.join().unwrap().expect_err("a node is running")
    });
    assert!(matches!(&error, StoreError::OtherProtocol { found: 0, nodes, .. } if *nodes == ["earlier"]), "{error}");
    assert_eq!(sql(&name, "SELECT schema, oldest FROM meta"), "38|1");

    // The node has crashed, or is frozen.
    Postgres::open_with_lease(&dsn, options(), LEASE).unwrap();
    assert_eq!(sql(&name, "SELECT schema, oldest FROM meta"), versions);
    assert_eq!(sql(&name, "SELECT oldest > 38 FROM meta"), "t");
    for statement in [HEARTBEAT.to_owned(), format!("{JOIN} ('{}', 'late', 'here', 0, false)", Incarnation(8))] {
        let error = Server::shared().sql(&name, &statement).expect_err("the node has no protocol number");
        assert!(format!("{error:#}").contains("pod_protocol"), "{error:#}");
    }
}

#[test]
fn migration_is_repeated_after_a_deadlock_with_a_running_node() {
    // Takes two of the migration's locks in the opposite order. The long timeout makes the server abort the migration.
    const WRITE: &str = "DO $$ BEGIN
        SET LOCAL deadlock_timeout = '1min';
        LOCK log IN ROW EXCLUSIVE MODE;
        FOR attempt IN 1..3000 LOOP
            EXIT WHEN EXISTS (SELECT FROM pg_locks WHERE relation = 'log'::regclass AND NOT granted);
            PERFORM pg_sleep(0.01);
        END LOOP;
        LOCK room_record IN ROW EXCLUSIVE MODE;
    END $$";
    const LOCKS: &str = "SELECT count(*) FROM pg_locks WHERE relation = 'log'::regclass AND mode = 'RowExclusiveLock'";
    let (dsn, name) = database();
    drop(open(&dsn).unwrap());
    let current = sql(&name, "SELECT schema FROM meta");
    sql(&name, "UPDATE meta SET schema = 28");
    thread::scope(|scope| {
        let node = scope.spawn(|| sql(&name, WRITE));
        while sql(&name, LOCKS) == "0" {
            assert!(!node.is_finished());
        }
        open(&dsn).unwrap();
    });
    assert_eq!(sql(&name, "SELECT schema FROM meta"), current);
}

#[test]
fn migration_keys_forwarded_stanza_numbers_by_room_while_nodes_run() {
    let (dsn, name) = database();
    let mut old = open(&dsn).unwrap();
    let lane = old.take_over(Incarnation(1), NOW).unwrap().lane;
    old.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example"))])]).unwrap();
    let versions = sql(&name, "SELECT schema, oldest FROM meta");
    sql(
        &name,
        "DROP TABLE routed; UPDATE meta SET schema = 1; CREATE TABLE routed (shard int8 NOT NULL, \
         source text COLLATE \"C\" NOT NULL, n int8 NOT NULL, PRIMARY KEY (shard, source))",
    );
    // Stands in for a node of the previous version, which has prepared its statements before the migration.
    let mut cluster = old.cluster(options());
    assert!(!cluster.forget(Incarnation(7)).unwrap());
    let mut new = open(&dsn).unwrap();
    assert_eq!(sql(&name, "SELECT schema, oldest FROM meta"), versions);
    assert!(!cluster.forget(Incarnation(7)).unwrap(), "the old connection works after the migration");
    old.commit(lane, &[work(1, vec![Row::Log(message(1))])]).unwrap();
    let mut routed = work(1, vec![]);
    let n = Routed { source: Incarnation(7), n: 3 };
    if let Work::Room(RoomWrite { routed, .. }) = &mut routed {
        *routed = Some(n);
    }
    new.commit(lane, &[routed]).unwrap();
    assert_eq!(new.load_room(&bare("r@rooms.example"), ALL).unwrap().unwrap().routed, [n]);
}

#[test]
fn read_only_access_changes_nothing() {
    let open_reader = |dsn: &str| PostgresReader::open_read_only(dsn, options());
    let (dsn, name) = database();
    assert!(open_reader(&dsn).unwrap().is_none());
    assert_eq!(sql(&name, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"), "0");
    let mut store = open(&dsn).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example"))])]).unwrap();
    assert!(open_reader(&dsn).unwrap().unwrap().load_room(&bare("r@rooms.example"), ALL).unwrap().is_some());

    sql(&name, "UPDATE meta SET schema = 37");
    let error = open_reader(&dsn).expect_err("the schema is too old");
    assert!(matches!(error, StoreError::Older { found: 37, .. }), "{error}");
    assert_eq!(sql(&name, "SELECT schema FROM meta"), "37");
    sql(&name, "UPDATE meta SET schema = 99, oldest = 98");
    assert!(matches!(open_reader(&dsn), Err(StoreError::Newer { found: 99, .. })));
    sql(&name, "UPDATE meta SET schema = 99, oldest = 1");
    assert!(open_reader(&dsn).unwrap().is_some(), "a compatible newer schema is readable");
    let (dsn, name) = database();
    sql(&name, "CREATE TABLE mail (id int)");
    assert!(matches!(open_reader(&dsn), Err(StoreError::NotAStore { .. })));
}

#[test]
fn unrelated_database_is_refused_without_changes() {
    let (dsn, name) = database();
    sql(&name, "CREATE TABLE mail (id int)");
    let (error, text) = open_error(&dsn);
    assert!(matches!(error, StoreError::NotAStore { .. }) && text.contains("table mail"), "{text}");
    let (dsn, name) = database();
    sql(&name, "CREATE TABLE meta (id int)");
    assert!(matches!(open_error(&dsn).0, StoreError::NotAStore { .. }));
    assert_eq!(sql(&name, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"), "1");
    sql("postgres", "CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
    let (error, text) = open_error(&Server::shared().dsn("latin"));
    assert!(matches!(error, StoreError::NotAStore { .. }) && text.contains("LATIN1"), "{text}");
}

#[test]
fn connection_errors_give_the_cause_without_credentials() {
    let (error, text) = open_error("host=127.0.0.1 port=1 user=warren password=s3cret sslmode=disable");
    assert!(matches!(error, StoreError::Unreachable { transient: true, .. }), "{text}");
    assert!(text.contains("onnection refused") && text.contains("127.0.0.1:1/"), "{text}");
    assert!(!text.contains("s3cret") && !text.contains("warren"), "{text}");
    let (error, text) = open_error(&Server::shared().dsn("nowhere"));
    assert!(matches!(error, StoreError::Unreachable { transient: false, .. }), "{text}");
    assert!(text.contains("database \"nowhere\" does not exist"), "{text}");
    assert!(open_error("password=s3cret").1.contains("names no host"));
    assert!(open_error("host=127.0.0.1 port=1 sslmode=verify-ca").1.contains("add sslrootcert=FILE"));
    let (_, text) = open_error("host=127.0.0.1 port=1 sslmode=verify-full sslrootcert=/nowhere.pem");
    assert!(text.contains("/nowhere.pem"), "{text}");
}

#[test]
fn tls_verification_follows_sslmode() {
    let server = Server::shared();
    let (_, name) = database();
    let tls = server.tls().unwrap();
    let dsn = |host: &str, mode: &str, root: Option<&std::path::Path>| {
        let root = root.map_or_default(|file| format!("&sslrootcert={}", file.display()));
        format!("postgresql://warren@{host}:{}/{name}?sslmode={mode}{root}", server.addr().port())
    };
    let encrypted = |dsn: &str| {
        let store = open(dsn).unwrap_or_else(|error| panic!("{dsn}: {error}"));
        let uses = sql(
            &name,
            "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name = 'warren' \
             AND datname = current_database()",
        );
        drop(store);
        uses == "t"
    };
    assert!(encrypted(&dsn("localhost", "verify-full", Some(&tls.root))));
    assert!(encrypted(&dsn("127.0.0.1", "verify-ca", Some(&tls.root))));
    assert!(encrypted(&dsn("127.0.0.1", "require", None)));
    assert!(encrypted(&dsn("127.0.0.1", "prefer", None)));
    assert!(!encrypted(&dsn("127.0.0.1", "disable", None)));
    for (host, mode, root) in [
        ("127.0.0.1", "verify-full", &tls.root),
        ("localhost", "verify-full", &tls.unrelated_root),
        ("localhost", "verify-ca", &tls.unrelated_root),
        ("localhost", "require", &tls.unrelated_root),
    ] {
        let (error, text) = open_error(&dsn(host, mode, Some(root)));
        assert!(
            matches!(error, StoreError::Unreachable { transient: false, .. }) && text.contains("certificate"),
            "{mode}: {text}"
        );
    }
}

#[test]
fn many_nodes_may_start_on_an_empty_database_at_once() {
    let (dsn, _) = database();
    let lanes: Vec<_> = thread::scope(|scope| {
        let nodes: Vec<_> = (0..8)
            .map(|n| {
                let dsn = &dsn;
                scope.spawn(move || open(dsn).unwrap().take_over(Incarnation(n), NOW).unwrap().lane)
            })
            .collect();
        nodes.into_iter().map(|node| node.join().unwrap()).collect()
    });
    let mut store = open(&dsn).unwrap();
    let rows = store.backlog().unwrap().lanes;
    assert_eq!(rows.iter().filter(|row| row.open).count(), 1, "one owner");
    assert_eq!(rows.iter().map(|row| row.lane).collect::<std::collections::BTreeSet<_>>(), lanes.into_iter().collect());
}

#[test]
fn keys_may_exceed_the_index_entry_limit() {
    let (dsn, _) = database();
    let mut store = open(&dsn).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    // Pseudo-random text, so that PostgreSQL cannot compress it to fit an index entry.
    let noise = |n: usize, seed: u64| -> String {
        let mut state = seed;
        let mut next = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            char::from(b'a' + u8::try_from((state >> 33) % 26).unwrap())
        };
        (0..n).map(|_| next()).collect()
    };
    let address = format!("{}@{}/{}", noise(1023, 1), vec![noise(50, 2); 4].join("."), noise(1023, 3));
    let mut long = occupant(&address, &noise(1000, 4), 1);
    let foreign = key(&noise(5000, 5), 1, 1);
    let rows = vec![
        Row::Room(room(1, "r@rooms.example")),
        Row::Occupant(long.clone()),
        Row::FmucKey(foreign.clone()),
        Row::Log(message(1)),
    ];
    store.commit(lane, &[work(1, rows)]).unwrap();
    let presence = b"<show>dnd</show>".to_vec();
    let changed = Row::Presence { jid: jid(&address), nick: long.nick.clone(), presence: presence.clone() };
    store.commit(lane, &[work(1, vec![changed])]).unwrap();
    long.presence = presence;
    let rows = store.load_room(&bare("r@rooms.example"), ALL).unwrap().unwrap();
    assert_eq!((rows.occupants, rows.fmuc_keys), (vec![long], vec![foreign]));
}

#[test]
fn nul_character_rejects_only_its_item() {
    let (dsn, _) = database();
    let mut store = open(&dsn).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    let mut nul = message(1);
    nul.nick = "a\0b".into();
    let rows = vec![Row::Room(room(2, "s@rooms.example")), Row::Log(nul)];
    let group = [work(1, vec![Row::Room(room(1, "r@rooms.example"))]), work(2, rows)];
    match store.commit(lane, &group) {
        Err(CommitError::Rejected { index: Some(1), why }) => assert!(why.starts_with("room 2: "), "{why}"),
        other => panic!("{other:?}"),
    }
    store.commit(lane, &group[..1]).unwrap();
}

#[test]
fn corrupt_row_error_names_the_column() {
    let (dsn, name) = database();
    let mut store = open(&dsn).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    store.commit(lane, &[work(1, vec![Row::Room(room(1, "r@rooms.example")), Row::Log(message(1))])]).unwrap();
    sql(&name, "UPDATE log SET kind = 200");
    let error = store.page(RoomId(1), Seq(0), 1).unwrap_err();
    assert!(matches!(error, StoreError::Corrupt(_)), "{error}");
    assert!(error.to_string().contains("column kind: unknown value 200"), "{error}");
}

#[test]
fn moved_shard_rejects_writes_of_its_old_owner() {
    let (dsn, name) = database();
    let mut store = open(&dsn).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap();
    let rows = [work(1, vec![Row::Room(room(1, "r@rooms.example"))])];
    store.commit(lane.lane, &rows).unwrap();
    // The `work` helper writes to shard 1 with the ownership epoch `lane.epoch`. The store accepts such a write as long
    // as the shard's stored epoch is no higher.
    sql(&name, &format!("UPDATE shard SET epoch = {} WHERE id = 1", lane.epoch.0));
    store.commit(lane.lane, &rows).unwrap();
    sql(&name, "UPDATE shard SET epoch = epoch + 1");
    assert_eq!(store.commit(lane.lane, &rows), Err(CommitError::StaleEpoch { index: 0 }));
}

#[test]
fn a_page_of_a_long_log_reads_no_more_than_the_page() {
    let (dsn, name) = database();
    let mut store = open(&dsn).unwrap();
    let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
    let rows = std::iter::once(Row::Room(room(1, "r@rooms.example"))).chain((1..=5000).map(|n| Row::Log(message(n))));
    store.commit(lane, &[work(1, rows.collect())]).unwrap();
    // The server publishes a connection's statistics when it closes.
    drop(store);
    let read = || {
        sql(
            &name,
            "SELECT (SELECT coalesce(sum(idx_tup_read), 0) FROM pg_stat_user_indexes WHERE relname = 'log') + \
             (SELECT coalesce(sum(seq_tup_read), 0) FROM pg_stat_user_tables WHERE relname = 'log')",
        )
        .parse::<u64>()
        .unwrap()
    };
    let settled = || {
        let mut last = read();
        loop {
            #[expect(clippy::disallowed_methods, reason = "the server updates its statistics asynchronously")]
            thread::sleep(Duration::from_millis(300));
            let now = read();
            if now == last {
                return now;
            }
            last = now;
        }
    };
    let before = settled();
    let mut store = open(&dsn).unwrap();
    // Run more than five times, after which the server may switch to a generic plan.
    for n in 0..10 {
        assert_eq!(store.page(RoomId(1), Seq(n), 10).unwrap().len(), 10);
        let window = LoadLimits { messages: 10, bytes: usize::MAX, keys: 10 };
        assert_eq!(store.load_room(&bare("r@rooms.example"), window).unwrap().unwrap().history.len(), 10);
    }
    drop(store);
    let fetched = settled() - before;
    assert!((200..900).contains(&fetched), "{fetched} rows for 200");
}

#[test]
fn store_works_inside_a_tokio_runtime() {
    let (dsn, _) = database();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut store = open(&dsn).unwrap();
        let lane = store.take_over(Incarnation(1), NOW).unwrap().lane;
        store.commit(lane, &[]).unwrap();
        drop(store);
    });
}
