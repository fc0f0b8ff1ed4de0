//! Tests the handlers of the administration API against real node processes.

use warren_admin::grpc::Client;
use warren_admin::{Erased, ErrorKind, Outcome, Reply, Request};
use warren_model::{LoadLimits, LogRow, Seq};
use warren_room::payload::Payload;
use warren_store::{Options, Reader, Sqlite, SqliteReader};
use warren_testkit::acceptor::{Acceptor, Link};

use super::world::{assert_contains, bare};
use crate::api::client::{call, connect, error, records, send};
use crate::commands::erase::{LEFTOVER_ROOMS, populate};
use crate::common::{ALICE, BOB, ComponentSite, NodeProcess, ROOM, SECRET, TIMEOUT, groupchat, run};

const ATTIC: &str = "attic@rooms.wonderland.lit";

async fn start(site: &ComponentSite, acceptor: &Acceptor) -> (NodeProcess, Link, Client) {
    let node = site.serve();
    let link = acceptor.accept(TIMEOUT).await.unwrap();
    let api = connect(&node).await;
    (node, link, api)
}

async fn join(link: &mut Link, user: &str, room: &str) -> anyhow::Result<()> {
    link.inbox().take();
    link.join(user, &format!("{room}/{}", user.split('@').next().unwrap()), TIMEOUT).await
}

async fn expect(link: &mut Link, user: &str, text: &str) {
    let matches = |stanza: &minidom::Element| stanza.attr("to") == Some(user) && String::from(stanza).contains(text);
    link.expect(text, TIMEOUT, matches).await.unwrap();
}

async fn outcome(api: &Client, request: Request) -> Outcome {
    match call(api, request).await.pop() {
        Some(Reply::Outcome(outcome)) => outcome,
        other => panic!("{other:?}"),
    }
}

async fn erase_bob(api: &Client, dry_run: bool) -> (Vec<Erased>, Outcome) {
    let (mut rooms, mut reported_progress) = (Vec::new(), false);
    for reply in call(api, Request::Erase { user: bare(BOB), dry_run }).await {
        match reply {
            Reply::Progress(_) => reported_progress = true,
            Reply::Erased(erased) => rooms.push(erased),
            Reply::Outcome(outcome) if reported_progress => return (rooms, outcome),
            other => panic!("{other:?}"),
        }
    }
    panic!("the call has no outcome");
}

/// Tests the requests that act on rooms and users. `api` may be connected to a node that does not own the rooms.
async fn check_every_request(api: &Client, link: &mut Link) {
    let (room, user, reason) = (Some(bare(ROOM)), bare(BOB), Some("spam".to_owned()));
    join(link, ALICE, ROOM).await.unwrap();
    join(link, BOB, ROOM).await.unwrap();
    let occupants = call(api, Request::Occupants { room: bare(ROOM) }).await;
    let [Reply::Occupant(alice), Reply::Occupant(_)] = &occupants[..] else { panic!("{occupants:?}") };
    assert_eq!([alice.sessions[0].as_str(), &alice.role, &alice.affiliation], [ALICE, "moderator", "owner"]);

    for (room, place) in [(room.clone(), ROOM), (None, "1 room")] {
        let text = format!("to {place}");
        let sent = outcome(api, Request::Announce { room: room.clone(), text: text.clone() }).await;
        assert_eq!(sent.message, format!("Sent the announcement to {place}."));
        expect(link, BOB, &text).await;

        let kick = Request::Kick { room: room.clone(), user: user.clone(), reason: reason.clone() };
        assert_eq!(outcome(api, kick.clone()).await.message, format!("Removed 1 session of {user} from {place}."));
        expect(link, BOB, "307").await;
        assert_eq!(error(api, kick).await.kind, ErrorKind::NotFound);
        join(link, BOB, ROOM).await.unwrap();

        let banned =
            outcome(api, Request::Ban { room: room.clone(), user: user.clone(), reason: reason.clone() }).await;
        assert_eq!((banned.changed, banned.rooms, banned.sessions), (true, 1, 1), "{banned:?}");
        assert!(!banned.message.contains("Warning"), "{banned:?}");
        expect(link, BOB, "301").await;
        assert_contains(&join(link, BOB, ROOM).await.unwrap_err().to_string(), &["forbidden"]);
        let bans = call(api, Request::Bans { room: room.clone() }).await;
        let [Reply::Ban(ban)] = &bans[..] else { panic!("{bans:?}") };
        assert_eq!((&ban.user, &ban.room, &ban.reason), (&user, &room, &reason));
        let exported = records(api, Request::Export { jid: user.clone() }).await;
        assert_eq!(exported.iter().filter(|line| line.contains(r#""kind":"affiliation""#)).count(), 1, "{exported:?}");

        assert!(outcome(api, Request::Unban { room, user: user.clone() }).await.changed);
        join(link, BOB, ROOM).await.unwrap();
    }

    assert_eq!(error(api, Request::Announce { room: None, text: String::new() }).await.kind, ErrorKind::Invalid);
    assert_eq!(error(api, Request::Destroy { room: bare(ROOM), reason: None }).await.kind, ErrorKind::Invalid);
    assert_eq!(error(api, Request::Destroy { room: bare(ATTIC), reason: None }).await.kind, ErrorKind::NotFound);
    join(link, BOB, ATTIC).await.unwrap();
    assert_eq!(outcome(api, Request::Destroy { room: bare(ATTIC), reason }).await.sessions, 1);
    expect(link, BOB, "destroy").await;

    link.send(groupchat(BOB, ROOM, "private", "private")).await.unwrap();
    expect(link, ALICE, "private").await;
    let (preview, unchanged) = erase_bob(api, true).await;
    assert_eq!((preview[0].messages, unchanged.changed), (1, false));
    let (rooms, erased) = erase_bob(api, false).await;
    assert_eq!((rooms[0].messages, erased.changed, erased.sessions), (1, true, 1));
    assert_eq!(erase_bob(api, true).await.0, []);
    send(link, ROOM, "afterwards").await;
    assert_eq!(error(api, Request::Erase { user: bare(ROOM), dry_run: false }).await.kind, ErrorKind::Invalid);
}

#[tokio::test]
async fn every_request_works_on_sqlite() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let (_node, mut link, api) = start(&site, &acceptor).await;
    check_every_request(&api, &mut link).await;
}

/// Reads the log of [`ROOM`]. It clears each tombstone, which holds the time of the erasure and so differs by run.
fn stored_log(path: &std::path::Path) -> Vec<(LogRow, Payload)> {
    let mut store = SqliteReader::open_read_only(path).unwrap();
    let rows = store.load_room(&bare(ROOM), LoadLimits { messages: 0, bytes: 0, keys: 0 }).unwrap().unwrap();
    let decode = |mut row: LogRow| {
        let mut payload = Payload::decode(&std::mem::take(&mut row.payload)).unwrap();
        if let Payload::Message(message) = &mut payload {
            message.retracted.iter_mut().for_each(|tombstone| tombstone.clear());
        }
        (row, payload)
    };
    store.page(rows.room.id, Seq(0), 10_000).unwrap().into_iter().map(decode).collect()
}

#[tokio::test]
async fn online_erasure_equals_offline_erasure() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let (mut node, mut link, _) = start(&site, &acceptor).await;
    join(&mut link, ALICE, ROOM).await.unwrap();
    join(&mut link, BOB, ROOM).await.unwrap();
    for n in 0..300 {
        link.send(groupchat([BOB, ALICE][n % 2], ROOM, &format!("m{n}"), "text")).await.unwrap();
    }
    send(&mut link, ROOM, "before the rename").await;
    link.send(format!("<presence from='{BOB}' to='{ROOM}/Robert'/>")).await.unwrap();
    link.send(format!("<presence from='{BOB}' to='{ROOM}/Robert' type='unavailable'/>")).await.unwrap();
    send(&mut link, ROOM, "last").await;
    node.signal("TERM");
    link.wait_for_close(TIMEOUT).await.unwrap();
    assert!(node.wait_for_exit().await.success());

    let copy = site.dir.path().join("copy.db");
    std::fs::copy(site.store_path(), &copy).unwrap();
    let offline = run(&["erase", "bob@wonderland.lit", "--store", "sqlite:copy.db", "--yes"], site.dir.path()).await;
    assert_contains(&offline.out, &[&format!("{ROOM}: 150 messages, 3 other entries\n")]);

    let (_node, _link, api) = start(&site, &acceptor).await;
    let (rooms, outcome) = erase_bob(&api, false).await;
    let expected = Erased {
        room: bare(ROOM),
        messages: 150,
        other_entries: 3,
        notes: Vec::new(),
        peers: Vec::new(),
        sites: [].into(),
    };
    assert_eq!(rooms, [expected]);
    assert_contains(&offline.out, &[&outcome.message]);
    assert_eq!(stored_log(&site.store_path()), stored_log(&copy));
}

#[tokio::test]
async fn online_erasure_returns_after_destroyed_and_staged_rooms_are_deleted() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    populate(Sqlite::open(site.store_path(), Options::default()).unwrap());
    let (_node, _link, api) = start(&site, &acceptor).await;
    assert_contains(&erase_bob(&api, false).await.1.message, &["partly imported rooms"]);
    let mut store = SqliteReader::open_read_only(&site.store_path()).unwrap();
    for (room, address, _) in LEFTOVER_ROOMS {
        assert_eq!(store.page(room, Seq(0), 1).unwrap(), [], "{address}");
    }
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_test_postgres::{Durability, Server};

    use super::*;

    #[tokio::test]
    async fn every_request_works_through_a_standby_and_a_service_ban_survives_the_takeover() {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
        let url = postgres.database_url().unwrap();
        let acceptor = Acceptor::bind(SECRET).await.unwrap();
        let site = ComponentSite::for_acceptor(&acceptor);
        let serve = |name| site.command().store(&url).member(name).spawn();
        let active = serve("active");
        let mut link = acceptor.accept(TIMEOUT).await.unwrap();
        let standby = serve("standby");
        standby.wait_for_log("mesh session established").await;
        let api = connect(&standby).await;
        check_every_request(&api, &mut link).await;

        outcome(&connect(&active).await, Request::Ban { room: None, user: bare(BOB), reason: None }).await;
        active.kill().await;
        // The call blocks until the standby has taken over the room.
        assert_eq!(call(&api, Request::Occupants { room: bare(ROOM) }).await.len(), 1);
        let mut link = acceptor.accept(TIMEOUT).await.unwrap();
        assert_contains(&join(&mut link, BOB, ROOM).await.unwrap_err().to_string(), &["banned from this service"]);
    }
}
