//! Measures the CPU time needed to write one copy of a broadcast for one recipient: `cargo run --release -p
//! warren-egress --example splice_speed`.
//!
//! The baseline is a `memcpy` of the same bytes, one stanza at a time. Only the ratio to that baseline is comparable
//! between machines. Both times are the best of many short samples, which removes noise from other processes.

// A benchmark needs a real clock, and its counts are small enough for `f64`.
#![allow(clippy::disallowed_methods, clippy::cast_precision_loss)]

use std::hint::black_box;
use std::time::{Duration, Instant};

use jid::{BareJid, Jid};
use smallvec::SmallVec;
use warren_egress::{Consumed, Egress, Settings};
use warren_model::{Batch, Now, RoomId, Seq, UnixMs};
use warren_xmpp::broadcast::{Broadcast, GroupChange, Member, Output, SessionId};
use warren_xmpp::{El, MessageType, Stanza, StanzaWriter};

/// The size of one write.
const CHUNK_BYTES: usize = 64 << 10;
const SAMPLES: usize = 300;

fn main() {
    println!("rooms x members   bytes   ns/delivery   memcpy   ratio   ns/broadcast");
    for (rooms, members, broadcasts) in [(1, 1000, 10), (1, 10_000, 1), (100, 50, 200), (1000, 5, 2000)] {
        let (spent, len) = Bench::new(rooms, members).measure(broadcasts);
        let copy = memcpy(len);
        let per = spent / f64::from(members);
        println!("{rooms:5} x {members:<9} {len:5} {per:13.1} {copy:8.1} {:7.2} {spent:9.0}", per / copy);
    }
}

struct Bench {
    egress: Egress,
    jids: Vec<BareJid>,
    members: usize,
    now: Now,
    seq: u64,
    out: Vec<u8>,
}

impl Bench {
    fn new(rooms: u32, members: u32) -> Self {
        let now = Now { mono: Duration::from_secs(1), wall: UnixMs(0) };
        let settings = Settings { path_budget: usize::MAX, link_budget: usize::MAX, ..Settings::default() };
        let mut egress = Egress::new("rooms.lit", settings);
        let member = |n: u32| Member {
            session: SessionId(n),
            jid: Jid::new(&format!("occupant{n}@capulet.lit/gajim.ABCDEFGH")).expect("an address"),
            sees_real_jids: false,
            moderator: false,
            annotated: false,
            receives_presence: true,
            join_seq: Seq(1),
        };
        let jids: Vec<_> = (0..rooms).filter_map(|n| BareJid::new(&format!("room{n}@rooms.lit")).ok()).collect();
        for (n, jid) in (0..).zip(&jids) {
            let change = GroupChange::Reset((0..members).map(member).collect());
            let change = Output::Group { remote: "capulet.lit".into(), version: Seq(1), change };
            egress.release(RoomId(n), jid, None, change, now);
        }
        egress.link_up(now);
        let members = members as usize;
        Self { egress, jids, members, now, seq: 1, out: Vec::with_capacity(2 * CHUNK_BYTES) }
    }

    /// Returns the nanoseconds per broadcast in the fastest sample, and the bytes per delivery. Each sample writes
    /// `broadcasts` broadcasts.
    fn measure(&mut self, broadcasts: usize) -> (f64, usize) {
        let (mut best, mut len) = (f64::MAX, 0);
        for _ in 0..SAMPLES {
            let prepared: Vec<_> = (0..broadcasts).map(|_| self.prepare()).collect();
            let (mut bytes, start) = (0, Instant::now());
            for (room, broadcast) in prepared {
                let at = broadcast.seq.map(|seq| Batch(seq.0));
                self.egress.release(
                    RoomId(room as u64),
                    &self.jids[room],
                    at,
                    Output::Broadcast(broadcast.into()),
                    self.now,
                );
                bytes += self.write();
            }
            let spent = start.elapsed().as_secs_f64() * 1e9 / broadcasts as f64;
            if bytes > broadcasts * self.members * 100 {
                best = best.min(spent);
                len = bytes / broadcasts / self.members;
            }
            self.pong();
        }
        (best, len)
    }

    fn prepare(&mut self) -> (usize, Broadcast) {
        self.seq += 1;
        let room = usize::try_from(self.seq).unwrap_or_default() % self.jids.len();
        let by = "room@rooms.lit";
        let plain = StanzaWriter::new(MessageType::Groupchat)
            .from("room@rooms.lit/nick")
            .id(Some("b3f9d2c4-1e6a-4f70-9a8b-5d2c1e0f7a63"))
            .el(El::new("body").text(&"Wherefore art thou so very long a message of four hundred bytes? ".repeat(4)))
            .el(El::ns("stanza-id", "urn:xmpp:sid:0").attr("by", by).attr("id", "abcdefghijklmnopqrstuvwxyz"))
            .finish();
        let seq = Some(Seq(self.seq));
        (room, Broadcast { seq, only: None, except: SmallVec::new(), variants: plain.into(), annotated: None })
    }

    fn write(&mut self) -> usize {
        let mut bytes = 0;
        while self.egress.ready() {
            self.out.clear();
            bytes += self.egress.write(&mut self.out, CHUNK_BYTES, self.now);
            black_box(&self.out);
        }
        bytes
    }

    /// Advances the clock by two seconds, and responds to the resulting ping.
    fn pong(&mut self) {
        self.now.mono += Duration::from_secs(2);
        self.egress.tick(self.now);
        self.write();
        let last = String::from_utf8_lossy(&self.out).into_owned();
        let Some((_, id)) = last.rsplit_once("type='get' id='") else { return };
        let id = id.split('\'').next().unwrap_or_default();
        let pong = format!("<iq type='result' from='capulet.lit' to='rooms.lit' id='{id}'/>");
        let pong = Stanza::parse(pong.as_bytes()).expect("a stanza");
        assert_eq!(self.egress.handle_stanza(&pong, self.now), Consumed::Yes);
        self.write();
    }
}

/// The nanoseconds needed to append one stanza of `len` bytes to a buffer.
fn memcpy(len: usize) -> f64 {
    let stanza = vec![b'x'; len];
    let mut out = Vec::with_capacity(2 * CHUNK_BYTES);
    let mut best = f64::MAX;
    for _ in 0..SAMPLES {
        let (start, mut n) = (Instant::now(), 0_u32);
        while n < 10_000 {
            out.clear();
            while out.len() < CHUNK_BYTES {
                out.extend_from_slice(black_box(&stanza));
                n += 1;
            }
            black_box(&out);
        }
        best = best.min(start.elapsed().as_secs_f64() * 1e9 / f64::from(n));
    }
    best
}
