//! The behaviour that the account tables must have on both databases.
#![allow(
    clippy::redundant_closure_for_method_calls,
    reason = "a method path is not generic over the snapshot's lifetime"
)]

use std::thread;

use tempfile::TempDir;
use warren_model::clock_guard::SiteTime;
use warren_model::phone::Phone;
use warren_model::rows::Tombstone;
use warren_model::{
    Affiliation, AffiliationRow, ArchiveRef, Lane, LoadLimits, Query, QueryResult, RoomId, Row, Secret, Seq, UnixMs,
};
use warren_store::accounts::{
    AccountKind, AccountRow, AccountStore, CredentialKind, CredentialRow, GuestLinkRow, InboxRow, ItemRow, Snapshot,
    SubscriptionRow, Transaction,
};
use warren_store::conformance::rows::{self, EPOCH, NOW, bare, room, trim, work};
use warren_store::{Backend, Incarnation, Options, Sqlite, StoreError, Work};

type Connect<'a> = &'a (dyn Fn() -> AccountStore + Sync);

fn write<T>(store: &mut AccountStore, body: impl FnOnce(&mut Transaction<'_>) -> Result<T, StoreError>) -> T {
    store.write(body).unwrap()
}

fn read<T>(store: &mut AccountStore, body: impl FnOnce(&mut Snapshot<'_>) -> Result<T, StoreError>) -> T {
    store.read(body).unwrap()
}

fn account(name: &str) -> AccountRow {
    AccountRow::new(name.to_owned(), AccountKind::Local, (vec![0, 1, 255], 10_000), NOW)
}

fn session(id: u64, account: &str, expires_at: UnixMs) -> CredentialRow {
    CredentialRow {
        id,
        account: account.to_owned(),
        kind: CredentialKind::Session,
        label: String::new(),
        token_hash: Some(account.into()),
        scram_keys: vec![7; 104],
        created_at: NOW,
        expires_at: Some(expires_at),
        last_used_at: None,
    }
}

fn message(id: u64, account: &str, topic: u8, expires_at: UnixMs) -> InboxRow {
    let stanza = id.to_string().into_bytes();
    InboxRow {
        account: account.to_owned(),
        topic: vec![topic],
        id,
        invitation: topic == 0,
        expires_at,
        stanza,
        room_id: None,
    }
}

fn item(account: &str, collection: &str) -> ItemRow {
    ItemRow { account: account.to_owned(), collection: collection.to_owned(), id: "é?".into(), payload: vec![0, 200] }
}

fn names(rows: Vec<AccountRow>) -> Vec<String> {
    rows.into_iter().map(|row| row.name).collect()
}

fn suite(backend: &mut dyn Backend, connect: Connect<'_>) {
    rows_round_trip(connect);
    failed_transaction_changes_nothing(connect);
    changes_and_deletions_are_visible_to_other_connections(connect);
    inbox_is_ordered_deduplicated_and_taken_once(connect);
    only_expired_rows_are_deleted(connect);
    concurrent_writes_are_serialised(connect);
    deletions_are_listed_while_their_record_is_complete(connect);
    networks_are_bounded_and_end_with_their_account(connect);
    inbox_pages_cover_all_accounts(connect);
    endpoint_belongs_to_one_session_and_ends_with_it(connect);
    link_usage_adds_up_per_peer_and_day(connect);
    phones_are_listed_by_their_last_change(connect);
    let lane = backend.take_over(Incarnation(1), NOW).unwrap().lane;
    let mut commit = |work: Work| {
        backend.commit(lane, &[work]).unwrap();
    };
    undeclared_affiliations_are_found(&mut commit, connect);
    references_follow_their_room(&mut commit, connect);
    bulk_queries_return_each_row_once(connect);
    tombstone_is_kept_whatever_the_clocks_show(backend, lane, connect);
}

fn phones_are_listed_by_their_last_change(connect: Connect<'_>) {
    let store = &mut connect();
    let mut barred = Phone::default();
    barred.barred.set(true, NOW);
    write(store, |tx| ["a", "b"].iter().try_for_each(|key| tx.put_phone(key, &Phone::default())));
    let known = read(store, |db| db.meta()).version;
    write(store, |tx| tx.put_phone("a", &barred));
    assert_eq!(read(store, |db| db.phones_since(known)), [("a".to_owned(), barred)].into());
    assert_eq!(read(store, |db| db.phones_since(0)).len(), 2);
    assert_eq!(read(store, |db| db.phones(&["b".into(), "c".into()])), [("b".to_owned(), Phone::default())].into());
}

fn link_usage_adds_up_per_peer_and_day(connect: Connect<'_>) {
    let add = |domain, day, bytes| write(&mut connect(), |tx| tx.add_link_usage(domain, day, bytes));
    assert_eq!([add("a.lit", 7, 5 << 30), add("b.lit", 7, 1), add("a.lit", 8, 2)], [5 << 30, 1, 2]);
    assert_eq!(add("a.lit", 7, 3), (5 << 30) + 3);
    write(&mut connect(), |tx| tx.delete_link_usage(8));
    assert_eq!([add("a.lit", 7, 0), add("a.lit", 8, 0)], [0, 2]);
}

fn endpoint_belongs_to_one_session_and_ends_with_it(connect: Connect<'_>) {
    let store = &mut connect();
    let expiry = UnixMs(NOW.0 + 1);
    let names = ["first".to_owned(), "second".to_owned()];
    for (id, name) in (9000..).zip(&names) {
        let row = SubscriptionRow { session: id, account: name.clone(), endpoint: "e".into(), keys: vec![0, 255] };
        write(store, |tx| tx.put_credential(&session(id, name, NOW)));
        write(store, |tx| tx.put_subscription(&row));
        assert!(read(store, |db| db.subscriptions(&names, NOW)).is_empty());
        write(store, |tx| tx.put_credential(&session(id, name, expiry)));
        assert!(read(store, |db| db.subscriptions(&names, NOW)) == [row], "extending a session keeps its subscription");
    }
    write(store, |tx| tx.delete_subscription("first", "e"));
    write(store, |tx| tx.delete_subscriptions("first"));
    assert!(write(store, |tx| tx.take_expired_subscriptions(NOW, 9)).is_empty());
    assert!(read(store, |db| db.subscription(b"second")).is_some());
    write(store, |tx| tx.delete_credential(&session(9001, "second", expiry)));
    assert!(read(store, |db| db.subscription(b"second")).is_none());
}

fn bulk_queries_return_each_row_once(connect: Connect<'_>) {
    let store = &mut connect();
    let names: Vec<String> = (0..130).map(|n| format!("bulk{n}")).collect();
    write(store, |tx| names.iter().try_for_each(|name| tx.put_account(&mut account(name))));
    write(store, |tx| names.iter().try_for_each(|name| tx.put_item(&item(name, "bulk"))));
    for count in [0, 1, 3, 17, 130] {
        assert_eq!(read(store, |db| db.accounts_named(&names[..count])).len(), count);
        assert_eq!(read(store, |db| db.item_of_each(&names[..count], "bulk", "é?")).len(), count);
    }
    let users = [bare("bulk0@example.org"), bare("bulk1@example.org")];
    assert!(read(store, |db| db.service_bans_among(&users)).is_empty());
    assert!(read(store, |db| db.affiliations_among(RoomId(1), &users)).is_empty());
}

fn rows_round_trip(connect: Connect<'_>) {
    let mut row = AccountRow {
        kind: AccountKind::Oidc,
        disabled: true,
        groups: ["a,\"b\"".to_owned(), "é".to_owned()].into(),
        display_name: Some("Ann".into()),
        issuer: Some("https://id.example".into()),
        subject: Some("17".into()),
        room: Some(bare("tea@rooms.example")),
        link: Some(3),
        valid_until: Some(UnixMs(9)),
        refresh_at: Some(UnixMs(5)),
        refresh_token: Some(vec![0, 9]),
        ..account("ann")
    };
    let key = write(&mut connect(), |tx| tx.put_account(&mut row).map(|()| tx.site_key_or(Secret([1; 32]))));
    let store = &mut connect();
    assert!(read(store, |db| db.account("ann")) == Some(row.clone()));
    assert!(read(store, |db| db.account_of_subject("https://id.example", "17")) == Some(row.clone()));
    assert!(read(store, |db| db.account_of_subject("https://other.example", "17")).is_none());
    assert_eq!(write(store, |tx| Ok(tx.site_key_or(Secret([2; 32])))), key, "the first key stays");

    assert_eq!(names(read(store, |db| db.due_refreshes(UnixMs(5), 9))), ["ann"]);
    write(store, |tx| tx.postpone_refresh("ann", UnixMs(6)));
    assert!(read(store, |db| db.due_refreshes(UnixMs(5), 9)).is_empty());

    for since in [Some(UnixMs(3)), Some(UnixMs(4)), None] {
        write(store, |tx| tx.set_rejected_since("ann", since));
        assert_eq!(read(store, |db| db.rejected_since("ann")), since);
        assert_eq!(read(store, |db| db.count_rejected()), u64::from(since.is_some()));
        assert_eq!(read(store, |db| db.count_refreshed()), 1);
    }

    let mut twin = AccountRow { name: "twin".into(), ..row };
    assert!(store.write(|tx| tx.put_account(&mut twin)).is_err(), "a subject has only one account");
    assert_eq!(names(read(store, |db| db.accounts("", 9))), ["ann"], "the connection works after the error");
}

fn failed_transaction_changes_nothing(connect: Connect<'_>) {
    let store = &mut connect();
    let before = read(store, |db| db.meta());
    let result: Result<(), StoreError> = store.write(|tx| {
        tx.put_account(&mut account("undone"))?;
        Err(StoreError::Failed("refused".into()))
    });
    assert!(result.is_err() && read(store, |db| db.account("undone")).is_none());
    assert_eq!(read(store, |db| db.meta()), before);
}

fn changes_and_deletions_are_visible_to_other_connections(connect: Connect<'_>) {
    let (writer, poller) = (&mut connect(), &mut connect());
    let start = read(poller, |db| db.meta()).version;
    write(writer, |tx| ["bob", "cy"].into_iter().try_for_each(|name| tx.put_account(&mut account(name))));
    write(writer, |tx| {
        let id = tx.next_id();
        tx.put_credential(&session(id, "bob", UnixMs(u64::MAX >> 1)))?;
        tx.put_message(&message(id, "bob", 0, UnixMs(u64::MAX >> 1)))?;
        ["avatar", "bookmark"].into_iter().try_for_each(|collection| tx.put_item(&item("bob", collection)))
    });
    assert_eq!(names(read(poller, |db| db.changed_since(start, 9))), ["cy", "bob"]);
    assert!(read(poller, |db| db.items("bob", Some("avatar"))) == [item("bob", "bookmark")]);
    assert_eq!(read(poller, |db| db.session(b"bob")).unwrap().account, "bob");

    let seen = read(poller, |db| db.meta()).version;
    write(writer, |tx| tx.delete_account("bob"));
    assert!(read(poller, |db| db.meta()).last_deletion > seen);
    assert!(read(poller, |db| Ok(db.account("bob")?.is_none()
        && db.credentials("bob")?.is_empty()
        && db.items("bob", None)?.is_empty()
        && db.count_inbox("bob")? == 0)));
}

fn inbox_is_ordered_deduplicated_and_taken_once(connect: Connect<'_>) {
    let store = &mut connect();
    for (id, topic, expires_at) in [(1, 0, 50), (2, 2, 50), (3, 1, 50), (4, 0, 50), (5, 3, 10)] {
        write(store, |tx| tx.put_message(&message(id, "cy", topic, UnixMs(expires_at))));
    }
    assert_eq!(read(store, |db| db.inbox_topics("cy", false)), [[2], [1], [3]]);
    write(store, |tx| tx.delete_message("cy", &[2]));
    let taken = write(store, |tx| tx.take_inbox("cy", UnixMs(10)));
    assert_eq!(taken.iter().map(|message| message.id).collect::<Vec<_>>(), [3, 4]);
    assert!(write(&mut connect(), |tx| tx.take_inbox("cy", UnixMs(0))).is_empty());
}

fn only_expired_rows_are_deleted(connect: Connect<'_>) {
    let store = &mut connect();
    for (name, expires_at) in [("early", UnixMs(10)), ("late", UnixMs(11))] {
        write(store, |tx| {
            let (id, room) = (tx.next_id(), bare("tea@rooms.example"));
            let guest = AccountRow { kind: AccountKind::Guest, link: Some(id), ..account(name) };
            tx.put_account(&mut AccountRow { valid_until: Some(expires_at), ..guest })?;
            tx.put_credential(&session(id, name, expires_at))?;
            tx.put_message(&message(id, name, 1, expires_at))?;
            let token_hash = name.into();
            tx.put_guest_link(&GuestLinkRow {
                id,
                token_hash,
                room,
                created_at: NOW,
                expires_at,
                max_uses: 1,
                uses: 1,
                room_id: None,
                declared: false,
            })
        });
    }
    assert_eq!(write(store, |tx| tx.delete_expired(UnixMs(10), 9)), 3);
    for (name, remains) in [("early", false), ("late", true)] {
        let found = read(store, |db| {
            Ok([
                db.session(name.as_bytes())?.is_some(),
                db.count_inbox(name)? > 0,
                db.guest_link(name.as_bytes())?.is_some(),
            ])
        });
        assert_eq!(found, [remains; 3], "{name}");
    }
    assert_eq!(names(read(store, |db| db.expired_guests(UnixMs(10), 9))), ["early"]);
    let link = read(store, |db| db.guest_links(UnixMs(10))).pop().unwrap();
    assert_eq!(names(read(store, |db| db.guests_of_link(link.id))), ["late"]);
    assert_eq!(read(store, |db| db.count_uninvited_guests()), 0);
}

fn concurrent_writes_are_serialised(connect: Connect<'_>) {
    write(&mut connect(), |tx| tx.put_account(&mut AccountRow { iterations: 0, ..account("counter") }));
    let increment = |tx: &mut Transaction<'_>| {
        let mut row = tx.account("counter")?.unwrap();
        row.iterations += 1;
        tx.put_account(&mut row)
    };
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                let store = &mut connect();
                (0..10).for_each(|_| write(store, increment));
            });
        }
    });
    assert_eq!(read(&mut connect(), |db| db.account("counter")).unwrap().iterations, 30);
}

fn deletions_are_listed_while_their_record_is_complete(connect: Connect<'_>) {
    let store = &mut connect();
    let start = read(store, |db| db.meta()).version;
    write(store, |tx| tx.delete_account("early"));
    let middle = read(store, |db| db.meta()).version;
    write(store, |tx| tx.delete_account("late"));
    assert_eq!(read(store, |db| db.deleted_since(start)).unwrap(), ["late", "early"]);
    write(store, |tx| tx.forget_deletions(middle));
    assert_eq!(read(store, |db| db.deleted_since(start)), None);
    assert_eq!(read(store, |db| db.deleted_since(middle)).unwrap(), ["late"]);
}

fn networks_are_bounded_and_end_with_their_account(connect: Connect<'_>) {
    let store = &mut connect();
    write(store, |tx| {
        tx.put_account(&mut account("dee"))?;
        tx.put_network("nobody", &[33], UnixMs(33))?;
        (1..=33).chain([33]).try_for_each(|n| tx.put_network("dee", &[n], UnixMs(n.into())))
    });
    let count = |store: &mut AccountStore, n: u8| read(store, |db| db.accounts_of_network(&[n], UnixMs(0), 9)).len();
    assert_eq!([1, 2, 33].map(|n| count(store, n)), [0, 1, 1]);
    assert_eq!(read(store, |db| db.accounts_of_network(&[33], UnixMs(32), 9)), [("dee".to_owned(), UnixMs(33))]);
    assert_eq!(read(store, |db| db.accounts_of_network(&[33], UnixMs(33), 9)), []);
    assert_eq!(write(store, |tx| tx.delete_expired(UnixMs(2), 9)), 1);
    write(store, |tx| tx.delete_account("dee"));
    assert_eq!(count(store, 33), 0);
}

fn inbox_pages_cover_all_accounts(connect: Connect<'_>) {
    let store = &mut connect();
    let messages = [message(1, "x", 2, NOW), message(2, "x", 3, NOW), message(3, "y", 1, NOW)];
    write(store, |tx| messages.iter().try_for_each(|message| tx.put_message(message)));
    assert!(read(store, |db| db.inbox_page("", &[], 1)) == messages[..1]);
    assert!(read(store, |db| db.inbox_page("x", &[2], 9)) == messages[1..]);
    write(store, |tx| tx.discard_message(&message(9, "x", 2, NOW)).and(tx.discard_message(&messages[1])));
    assert!(read(store, |db| db.inbox("x")) == messages[..1]);
}

fn references_follow_their_room(commit: &mut dyn FnMut(Work), connect: Connect<'_>) {
    let (store, address) = (&mut connect(), bare("meeting@rooms.example"));
    let entries = [1, 2].map(rows::message);
    commit(work(7, [Row::Room(room(7, address.as_str()))].into_iter().chain(entries.clone().map(Row::Log)).collect()));
    commit(trim(7, 1, 0));
    let mut entry = |seq| read(store, |db| db.log_entry(RoomId(7), &ArchiveRef::Row(EPOCH, Seq(seq))));
    assert_eq!([entry(1), entry(2)], [None, Some(entries[1].clone())]);
    assert!(!read(store, |db| db.is_declared(&address)));

    let unbound = read(store, |db| db.guest_links_without_room()).pop().unwrap();
    let link = GuestLinkRow { room: address.clone(), room_id: Some(RoomId(7)), declared: true, ..unbound };
    write(store, |tx| tx.put_guest_link(&link));
    assert!(read(store, |db| db.guest_links_without_room()).is_empty());
    commit(work(7, vec![Row::RoomGone]));
    commit(work(8, vec![Row::Room(room(8, address.as_str()))]));
    assert!(read(store, |db| db.guest_links_without_room()) == [link]);
    assert_eq!(read(store, |db| db.room(&address)).unwrap().id, RoomId(8));
}

fn undeclared_affiliations_are_found(commit: &mut dyn FnMut(Work), connect: Connect<'_>) {
    let entry = AffiliationRow::new(bare("ann@example.org"), Affiliation::Admin);
    for (id, name, managed) in [(1, "tea@rooms.example", false), (2, "cake@rooms.example", true)] {
        let rows = vec![Row::Room(room(id, name)), Row::Affiliation(AffiliationRow { managed, ..entry.clone() })];
        commit(work(id, rows));
    }
    let found = read(&mut connect(), |db| db.undeclared_affiliations(&entry.jid));
    assert_eq!(found, [(bare("tea@rooms.example"), Affiliation::Admin)]);
}

fn tombstone_is_kept_whatever_the_clocks_show(backend: &mut dyn Backend, lane: Lane, connect: Connect<'_>) {
    let store = &mut connect();
    assert_eq!(read(store, |db| db.site_time()), None);
    let tombstone = |name, destroyed_at| Tombstone { destroyed_at, ..Tombstone::without_room(bare(name)) };
    let old = tombstone("old@rooms.example", NOW);
    let new = tombstone("new@rooms.example", NOW.plus(Tombstone::LIFETIME * 730));
    for (id, trusted) in [(20, NOW), (21, NOW.plus(Tombstone::LIFETIME))] {
        let time = SiteTime { trusted, paused_for: Tombstone::LIFETIME };
        write(store, |tx| tx.set_site_time(time));
        assert_eq!(read(store, |db| db.site_time()), Some(time));
        let rows = [Row::Room(room(id, "new@rooms.example")), Row::Tombstone(old.clone()), Row::Tombstone(new.clone())];
        backend.commit(lane, &[work(id, rows.into_iter().chain([Row::RoomGone]).collect())]).unwrap();
        let limits = LoadLimits { messages: 0, bytes: 0, keys: 0 };
        let found = backend.read(&Query::Room { jid: old.jid.clone(), limits }).unwrap();
        assert!(matches!(found, QueryResult::Room { tombstone: Some(_), .. }));
    }
}

#[test]
fn sqlite_accounts_conform() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("warren.db");
    let mut backend = Sqlite::open(&path, Options::default()).unwrap();
    suite(&mut backend, &|| AccountStore::sqlite(&path, Options::default()));
}

mod system {
    use std::time::Duration;

    use warren_store::{Postgres, PostgresOptions};
    use warren_test_postgres::Server;

    use super::*;

    #[test]
    fn postgres_accounts_conform() {
        let patience = Duration::from_secs(30);
        let options =
            PostgresOptions { connect_timeout: patience, statement_timeout: patience, idle_timeout: patience };
        let dsn = Server::shared().database().unwrap();
        let connect = || AccountStore::postgres(&dsn, options).unwrap();
        suite(&mut Postgres::open(&dsn, options).unwrap(), &connect);
    }

    /// The server keeps the plan of a prepared statement until the table's next analysis.
    #[test]
    fn login_reads_only_its_own_rooms_after_the_site_has_grown() {
        let patience = Duration::from_secs(30);
        let options =
            PostgresOptions { connect_timeout: patience, statement_timeout: patience, idle_timeout: patience };
        let dsn = Server::shared().database().unwrap();
        let name = dsn.split(' ').find_map(|part| part.strip_prefix("dbname=")).unwrap();
        let sql = |sql: &str| Server::shared().sql(name, sql).unwrap();
        Postgres::open(&dsn, options).unwrap();
        let add_rooms = || {
            sql("INSERT INTO room (id, shard, domain, localpart, birth, secret, object_uid, generation, config, \
                 subject_seq, low, head) SELECT n, 1, 'rooms.example', 'r' || n, '', '', '', 0, '', 0, 1, 0 \
                 FROM generate_series(1, 2000) AS n; \
                 INSERT INTO affiliation (room, jid, value, managed) \
                 SELECT n, 'u' || n || '@example.org', 3, false FROM generate_series(1, 2000) AS n; \
                 INSERT INTO room_record (room, key, body) \
                 VALUES (2000, 'bookmark', 'all Tea')")
        };
        let mut store = AccountStore::postgres(&dsn, options).unwrap();
        let user = bare("u2000@example.org");
        let mut log_in = || {
            read(&mut store, |db| {
                let memberships = db.memberships(&user, "rooms.example")?;
                let affiliations = [db.undeclared_affiliations(&user)?.len(), db.bookmarked_affiliations(&user)?.len()];
                Ok((memberships.len(), affiliations, db.bookmarked_rooms()?.len()))
            })
        };
        sql("ALTER TABLE room SET (autovacuum_enabled = false); ANALYZE");
        (0..10).for_each(|_| assert_eq!(log_in(), (0, [0; 2], 0)));
        add_rooms();
        assert_eq!(log_in(), (1, [1; 2], 1));

        // A backend reports its statistics when it ends.
        sql("SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity \
             WHERE datname = current_database() AND pid <> pg_backend_pid()");
        let rooms = sql("SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = 'room'");
        assert!((3..100).contains(&rooms.parse::<u32>().unwrap()), "the login read {rooms} rooms");
    }

    fn two_connections() -> [AccountStore; 2] {
        let patience = Duration::from_secs(30);
        let options =
            PostgresOptions { connect_timeout: patience, statement_timeout: patience, idle_timeout: patience };
        let dsn = Server::shared().database().unwrap();
        Postgres::open(&dsn, options).unwrap();
        [(); 2].map(|()| AccountStore::postgres(&dsn, options).unwrap())
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the deletion needs time to reach the lock")]
    fn position_needs_no_lock_and_does_not_outlive_its_account() {
        let [mut positions, mut other] = two_connections();
        write(&mut other, |tx| tx.put_account(&mut account("ann")));
        let keys = [("ann", "chat"), ("nobody", "chat")].into();
        let item = |text: &str| ItemRow {
            account: "ann".into(),
            collection: "displayed".into(),
            id: "chat".into(),
            payload: text.into(),
        };
        let payload = "<a b='\"\\ü'/>";
        write(&mut other, |_| positions.write_positions(|tx| tx.put(&[item(payload)])));
        thread::scope(|scope| {
            let written = positions.write_positions(|tx| {
                let stored = tx.lock("displayed", &keys)?;
                assert_eq!(stored, [("ann".to_owned(), vec![("chat".to_owned(), Some(payload.into()))])].into());
                tx.delete("ann", "displayed", "chat")?;
                scope.spawn(|| write(&mut other, |tx| tx.delete_account("ann")));
                thread::sleep(Duration::from_millis(300));
                tx.put(&[ItemRow { id: "other".into(), ..item("<a/>") }])
            });
            written.unwrap();
        });
        assert!(read(&mut other, |db| db.items("ann", None)).is_empty());
    }

    #[test]
    fn reader_of_position_batches_notices_when_it_has_missed_some() {
        let [mut writer, mut reader] = two_connections();
        let mut announce = |name: &str| writer.write_positions(|tx| tx.announce(&[name.to_owned()].into())).unwrap();
        let mut batches = |known| {
            let batches = read(&mut reader, |db| db.position_batches(known));
            (batches.last, batches.accounts.map(|all| all.into_values().flatten().collect::<Vec<_>>().join(" ")))
        };
        assert_eq!(batches(None), (0, None));
        assert_eq!(batches(Some(0)), (0, Some(String::new())));
        assert_eq!([announce("ann"), announce("bob")], [Some(1), Some(2)]);
        assert_eq!(batches(Some(0)), (2, Some("ann bob".to_owned())));
        assert_eq!(batches(Some(1)), (2, Some("bob".to_owned())));
        assert_eq!(batches(Some(3)), (2, None), "the database has lost a commit");
        (0..1024).for_each(|_| assert!(announce("cy").is_some()));
        assert_eq!([batches(Some(0)), batches(Some(2))], [(1026, None), (1026, None)]);
        assert_eq!(batches(Some(1025)), (1026, Some("cy".to_owned())));
    }
}
