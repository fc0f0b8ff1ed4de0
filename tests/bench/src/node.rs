//! Measures the CPU time that one `muc-node` process on SQLite needs to read messages, store them and write them to
//! their recipients.

use std::ops::Range;

use anyhow::{Result, anyhow};
use jid::BareJid;
use warren_model::{
    LogKind, LogRow, RoomId, RoomInstance, RoomRow, RoomWrite, Row, Secret, Seq, Shard, UnixMs, WriteId,
};
use warren_store::{Backend, Incarnation, Options, Sqlite, Work};
use warren_testkit::peers::Ca;

use crate::server::{HOME_DOMAIN, Tls, loopback_nanos};
use crate::site::{DOMAIN, Rooms, Site, Transport};
use crate::{Bound, Limit, codec, digest, time};

/// The number of rounds. Each round measures the node and then a baseline, such as plain socket writes. Alternating
/// keeps the two comparable while their costs and the kernel's CPU accounting vary over time.
const ROUNDS: u64 = 7;
/// The baseline has no socket, no delivery and no search index. In a profile, the writer and the event loop each take about
/// 40 % of the time, and the index and the summaries the rest.
const MAX_SMALL_ROOM_COST: f64 = 8.0;

pub fn bounds() -> Result<Vec<Bound>> {
    let dir = tempfile::tempdir()?;
    let tls = Tls::new(&Ca::new(dir.path())?, HOME_DOMAIN)?;
    let one_room = Rooms { count: 1, occupants: 1000 };
    let medium_rooms = Rooms { count: 100, occupants: 50 };
    let small_rooms = Site::start(Transport::Component, Rooms { count: 1000, occupants: 5 }, None)?;
    let (ratio, message, row) = median_round(
        (ROUNDS, 30),
        |numbers| Ok((small_rooms.flood(numbers)?, sqlite_row_nanos()?)),
        |message, row| message / (codec::decode_nanos() + digest::hmac_nanos() + row),
    )?;
    drop(small_rooms);
    Ok(vec![
        fan_out("1 room x 1,000, deliveries/CPU s : batched loopback", one_room, None, 0.18)?,
        fan_out("1 room x 1,000, S2S, deliveries/CPU s : TLS loopback", one_room, Some(&tls), 0.25)?,
        fan_out("100 rooms x 50, S2S, deliveries/CPU s : TLS loopback", medium_rooms, Some(&tls), 0.12)?,
        Bound {
            label: "1,000 rooms x 5, CPU per message : decode + HMAC + SQLite row",
            ratio,
            limit: Limit::AtMost(MAX_SMALL_ROOM_COST),
            figures: format!("{message:.0} ns : {:.0} ns (row {row:.0} ns)", message / ratio),
        },
    ])
}

/// Compares the node's deliveries per CPU second with plain writes of the same size to a loopback socket.
fn fan_out(label: &'static str, rooms: Rooms, tls: Option<&Tls>, limit: f64) -> Result<Bound> {
    let transport = if tls.is_some() { Transport::S2s } else { Transport::Component };
    let site = Site::start(transport, rooms, None)?;
    let deliveries = f64::from(rooms.occupants);
    let measure = |numbers| Ok((site.flood(numbers)? / deliveries, loopback_nanos(tls)?));
    let (ratio, delivery, loopback) =
        median_round((ROUNDS, rooms.messages_per_room(200_000)), measure, |delivery, loopback| loopback / delivery)?;
    let figures = format!("{delivery:.0} ns per delivery, loopback {loopback:.0} ns");
    Ok(Bound { label, ratio, limit: Limit::AtLeast(limit), figures })
}

/// Calls `measure` once in each of `count` rounds. Each call gets a new range of message numbers, whose length is
/// `messages`, and returns two measurements. `ratio` combines them. Returns `(ratio, first, second)` for the round with
/// the median ratio.
pub fn median_round(
    (count, messages): (u64, u64),
    measure: impl Fn(Range<u64>) -> Result<(f64, f64)>,
    ratio: impl Fn(f64, f64) -> f64,
) -> Result<(f64, f64, f64)> {
    let mut rounds = Vec::new();
    for round in 0..count {
        let (first, second) = measure(round * messages..(round + 1) * messages)?;
        rounds.push((ratio(first, second), first, second));
    }
    rounds.sort_by(|a, b| a.0.total_cmp(&b.0));
    Ok(rounds[rounds.len() / 2])
}

/// Returns the CPU nanoseconds that SQLite needs to store one message durably. It writes to 1,000 rooms in turn, as the
/// node does in [`bounds`], and commits 100 messages at a time.
fn sqlite_row_nanos() -> Result<f64> {
    const ROWS_PER_COMMIT: u64 = 100;
    const ROOMS: u64 = 1000;
    let dir = tempfile::tempdir()?;
    let mut store = Sqlite::open(dir.path().join("row.db"), Options::default())?;
    let ownership = store.take_over(Incarnation(1), UnixMs(1))?;
    let work = |write_id: u64, room: RoomId, rows: Vec<Row>| {
        Work::Room(RoomWrite {
            write_id: WriteId(write_id),
            room,
            shard: Shard(0),
            epoch: ownership.epoch,
            fresh: false,
            routed: None,
            rows,
        })
    };
    let room = |n: u64| -> Result<Work> {
        let row = RoomRow {
            id: RoomId(n << 40),
            jid: BareJid::new(&format!("r{n}@{DOMAIN}"))?,
            instance: RoomInstance::default(),
            secret: Secret::default(),
            object_uid: String::new(),
            generation: 1,
            config: Vec::new(),
            subject_seq: Seq(0),
            low: Seq(0),
            head: Seq(0),
        };
        Ok(work(n, row.id, vec![Row::Room(row)]))
    };
    let rooms = (1..=ROOMS).map(room).collect::<Result<Vec<_>>>()?;
    store.commit(ownership.lane, &rooms).map_err(|error| anyhow!("{error}"))?;
    let mut written = 0;
    let mut group = || {
        let works: Vec<_> = (0..ROWS_PER_COMMIT)
            .map(|_| {
                written += 1;
                let row = LogRow {
                    seq: Seq(written / ROOMS + 1),
                    epoch: ownership.epoch,
                    kind: LogKind::Message,
                    at: UnixMs(written),
                    sent_at: UnixMs(written),
                    jid: "alice@wonderland.lit/rabbit".parse().ok(),
                    nick: "Alice".into(),
                    ingress: None,
                    id: None,
                    payload: vec![b'x'; 300],
                };
                work(written + ROOMS, RoomId((written % ROOMS + 1) << 40), vec![Row::Log(row)])
            })
            .collect();
        assert!(store.commit(ownership.lane, &works).is_ok(), "the store rejected the sample rows");
    };
    Ok(time::nanos_per_call(40, &mut group) / 100.0)
}
