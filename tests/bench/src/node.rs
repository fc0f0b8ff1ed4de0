//! The real `muc-node` with SQLite, from socket to socket; its CPU time only.

use std::ops::Range;

use anyhow::{Result, anyhow};
use jid::BareJid;
use warren_model::{
    LogKind, LogRow, RoomId, RoomInstance, RoomRow, RoomWrite, Row, Secret, Seq, Shard, UnixMs, WriteId,
};
use warren_store::{Backend, Incarnation, Options, Sqlite, Work};
use warren_testkit::peers::Ca;

use crate::server::{HOME, Tls, loopback_limit};
use crate::site::{DOMAIN, Rooms, Site, Transport};
use crate::{Bound, Limit, codec, time};

/// Rounds in which things are compared in turn: what they cost, and what the kernel charges for them, changes from one
/// moment to the next.
const ROUNDS: u64 = 7;

pub fn bounds() -> Result<Vec<Bound>> {
    let dir = tempfile::tempdir()?;
    let tls = Tls::new(&Ca::new(dir.path())?, HOME)?;
    let one = Rooms { count: 1, occupants: 1000 };
    let some = Rooms { count: 100, occupants: 50 };
    let many = Site::start(Transport::Component, Rooms { count: 1000, occupants: 5 }, None)?;
    let (ratio, message, row) = in_turn(
        (ROUNDS, 30),
        |numbers| Ok((many.flood(numbers)?, sqlite_row()?)),
        |message, row| message / (codec::pass() + row),
    )?;
    drop(many);
    Ok(vec![
        fan_out("1 room x 1,000: deliveries/CPU s : batched loopback", one, None, 0.18)?,
        fan_out("1 room x 1,000 by S2S: the same, both with TLS", one, Some(&tls), 0.25)?,
        fan_out("100 rooms x 50 by S2S: the same, both with TLS", some, Some(&tls), 0.12)?,
        Bound {
            what: "1,000 rooms x 5: a message : 1 codec pass + 1 SQLite row",
            ratio,
            limit: Limit::AtMost(5.0),
            figures: format!("{message:.0} ns : {:.0} ns (row {row:.0} ns)", message / ratio),
        },
    ])
}

/// How close the deliveries of messages come to what a socket takes.
fn fan_out(what: &'static str, rooms: Rooms, tls: Option<&Tls>, limit: f64) -> Result<Bound> {
    let transport = if tls.is_some() { Transport::Streams } else { Transport::Component };
    let site = Site::start(transport, rooms, None)?;
    let deliveries = f64::from(rooms.occupants);
    let measure = |numbers| Ok((site.flood(numbers)? / deliveries, loopback_limit(tls)?));
    let (ratio, delivery, loopback) =
        in_turn((ROUNDS, rooms.messages(200_000)), measure, |delivery, loopback| loopback / delivery)?;
    let figures = format!("{delivery:.0} ns a delivery, loopback {loopback:.0} ns");
    Ok(Bound { what, ratio, limit: Limit::AtLeast(limit), figures })
}

/// Measures two things in so many rounds of so many messages, and gives the round in the middle: its ratio, and both.
pub fn in_turn(
    (count, messages): (u64, u64),
    measure: impl Fn(Range<u64>) -> Result<(f64, f64)>,
    ratio: impl Fn(f64, f64) -> f64,
) -> Result<(f64, f64, f64)> {
    let mut rounds = Vec::new();
    for round in 0..count {
        let (ours, other) = measure(round * messages..(round + 1) * messages)?;
        rounds.push((ratio(ours, other), ours, other));
    }
    rounds.sort_by(|a, b| a.0.total_cmp(&b.0));
    Ok(rounds[rounds.len() / 2])
}

/// CPU nanoseconds of one message row, durable, as that run writes them: in turn to 1,000 rooms, in groups of 100.
fn sqlite_row() -> Result<f64> {
    const GROUP: u64 = 100;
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
        let works: Vec<_> = (0..GROUP)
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
        assert!(store.commit(ownership.lane, &works).is_ok(), "the store takes what it is measured with");
    };
    Ok(time::per_op(40, &mut group) / 100.0)
}
