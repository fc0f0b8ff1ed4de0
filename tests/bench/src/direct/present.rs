//! Compares the node's CPU time for a page of messages in their present state with that for a plain page.

use std::fmt::Write;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use memchr::memmem;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use warren_model::{Incarnation, LoadLimits, LogKind, LogRow, RoomWrite, Row, Seq, Shard, UnixMs, WriteId};
use warren_room::ids::Keys;
use warren_room::payload::{Message, Payload};
use warren_store::{Backend, Work};
use warren_test_postgres::Server as Database;
use warren_testkit::direct::{DOMAIN, Socket};
use warren_xmpp::ns;

use super::load::wait_until_idle;
use super::search::{start_with_archive, text};
use super::server::room_jid;
use crate::time::CpuSnapshot;
use crate::{Bound, Limit};

const ENTRIES: u64 = 1_000_000;
const ENTRIES_PER_COMMIT: u64 = 10_000;
const AUTHORS: u64 = 20;
const PAGE_MESSAGES: usize = 50;
const ROUNDS: usize = 9;
const PAGES_PER_ROUND: usize = 200;
/// The distance from an amendment or a reply to its message, in entries. The author of an entry repeats at both.
const NEAR: u64 = AUTHORS;
const FAR: u64 = 2000 + AUTHORS;
const MAX_RATIO: f64 = 2.0;

pub async fn on_sqlite() -> Result<Bound> {
    compare("node CPU for 50 present states : a plain page, 1,000,000 entries, SQLite", None).await
}

pub async fn on_postgres() -> Result<Bound> {
    let database = Database::shared().database_url()?;
    compare("node CPU for 50 present states : a plain page, 1,000,000 entries, PostgreSQL", Some(database)).await
}

async fn compare(label: &'static str, database: Option<String>) -> Result<Bound> {
    let mut cursors = Vec::new();
    let (node, _) = start_with_archive(database, 1, |store| fill(store, &mut cursors)).await?;
    let mut socket = node.login("alice").await?.into_socket();
    read_page(&mut socket, "", true).await?;
    wait_until_idle(node.pid()).await?;
    let mut rounds = Vec::new();
    let mut amendments = 0;
    // No page is read twice, so neither kind finds its rows in a cache that the other has filled.
    for cursors in cursors.chunks(2 * PAGES_PER_ROUND) {
        let mut times = [Duration::ZERO; 2];
        for (is_present, cursors) in [false, true].into_iter().zip(cursors.chunks(PAGES_PER_ROUND)) {
            let before = CpuSnapshot::of(&[node.pid()])?;
            for cursor in cursors {
                amendments += read_page(&mut socket, cursor, is_present).await?;
            }
            times[usize::from(is_present)] = before.until(&CpuSnapshot::of(&[node.pid()])?);
        }
        rounds.push((times[1].div_duration_f64(times[0]), times));
    }
    ensure!(amendments > 0, "the pages have no amendments");
    rounds.sort_by(|a, b| a.0.total_cmp(&b.0));
    let (ratio, times) = rounds[ROUNDS / 2];
    let pages = u32::try_from(PAGES_PER_ROUND)?;
    let [plain, present] = times.map(|time| time / pages);
    let figures = format!("{present:.0?} : {plain:.0?}, {} amendments a page", amendments / (ROUNDS * PAGES_PER_ROUND));
    Ok(Bound { label, ratio, limit: Limit::AtMost(MAX_RATIO), figures })
}

/// As long as the ids of the web client.
fn client_id(position: u64) -> String {
    format!("{:024x}", position.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// Of 100 entries, 10 are reactions, 5 corrections and 5 replies. One in five of each is far from its message.
fn content(position: u64, stanza_id: impl Fn(u64) -> Box<str>) -> String {
    let slot = position % 100;
    let distance = if slot < 20 { FAR } else { NEAR };
    let is_correction = [15, 27, 50, 66, 84].contains(&slot);
    let body = format!("<body>{}</body>", text(position));
    let mut content = match slot % 20 {
        _ if position <= FAR + 1 => body,
        3 | 13 => {
            let id = stanza_id(position - distance - 1);
            format!("<reactions xmlns='{}' id='{id}'><reaction>👍</reaction></reactions>", ns::REACTIONS)
        }
        9 => format!("{body}<reply xmlns='{}' id='{}'/>", ns::REPLY, stanza_id(position - distance - 1)),
        _ if is_correction => {
            format!("{body}<replace xmlns='{}' id='{}'/>", ns::CORRECT, client_id(position - distance))
        }
        _ => body,
    };
    let _ = write!(content, "<origin-id xmlns='{}' id='{}'/>", ns::SID, client_id(position));
    content
}

/// Appends the entries directly to the store, and collects the stanza ids before which the pages end.
fn fill(store: &mut dyn Backend, cursors: &mut Vec<Box<str>>) -> Result<()> {
    let owner = store.take_over(Incarnation(1), UnixMs(0))?;
    let rows = store.load_room(&room_jid(0).parse()?, LoadLimits { messages: 0, bytes: 0, keys: 0 })?;
    let rows = rows.context("the room is not stored")?;
    let keys = Keys::of(&rows);
    let room = rows.room;
    let join = store.page(room.id, Seq(0), 100)?.pop().context("the log is empty")?;
    let stanza_id = |position: u64| keys.encode(join.epoch, Seq(room.head.0 + position));
    let entry = |position: u64| {
        let content = content(position, stanza_id).into_bytes().into();
        let message = Message { id: Some(client_id(position).into()), content, ..Message::default() };
        let nick = format!("user{}", position % AUTHORS);
        anyhow::Ok(Row::UpsertLog(LogRow {
            seq: Seq(room.head.0 + position),
            kind: LogKind::Message,
            jid: Some(format!("{nick}@{DOMAIN}/desk").parse()?),
            nick: nick.into(),
            payload: Payload::Message(message).encode(),
            ..join.clone()
        }))
    };
    for commit in 0..ENTRIES / ENTRIES_PER_COMMIT {
        let positions = (1..=ENTRIES_PER_COMMIT).map(|offset| commit * ENTRIES_PER_COMMIT + offset);
        let write = RoomWrite {
            write_id: WriteId(0),
            room: room.id,
            shard: Shard::of(&room.jid),
            epoch: owner.epoch,
            fresh: true,
            routed: None,
            rows: positions.map(entry).collect::<Result<_>>()?,
        };
        store.commit(owner.lane, &[Work::Room(write)])?;
    }
    // The step has no factor in common with the range, so the pages are spread over the room.
    let positions = (1..).map(|page| 2 * FAR + page * 618_031 % (ENTRIES - 2 * FAR));
    cursors.extend(positions.take(2 * ROUNDS * PAGES_PER_ROUND).map(stanza_id));
    Ok(())
}

/// Reads the page before `cursor`, and returns the number of its amendments.
async fn read_page(socket: &mut Box<dyn Socket>, cursor: &str, is_present: bool) -> Result<usize> {
    let field = format!("<field var='{{{}}}present'><value>{is_present}</value></field>", ns::WARREN_STATE);
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
    let set = format!(
        "<set xmlns='http://jabber.org/protocol/rsm'><max>{PAGE_MESSAGES}</max><before>{cursor}</before></set>"
    );
    let request =
        format!("<iq type='set' id='p' to='{}'><query xmlns='{}'>{form}{set}</query></iq>", room_jid(0), ns::MAM);
    socket.write_all(request.as_bytes()).await?;
    socket.flush().await?;
    let mut received = Vec::with_capacity(1 << 17);
    while memmem::find(&received, b"</fin>").is_none() {
        let read = timeout(Duration::from_secs(30), socket.read_buf(&mut received)).await;
        ensure!(matches!(read, Ok(Ok(1..))), "the query did not finish: {}", String::from_utf8_lossy(&received));
    }
    let amendments = memmem::find_iter(&received, "<amends").count();
    let messages = memmem::find_iter(&received, "<forwarded").count() - amendments;
    ensure!(messages == PAGE_MESSAGES, "a page has {messages} messages");
    ensure!(memmem::find(&received, b"incomplete").is_none(), "a state is incomplete");
    Ok(amendments)
}
