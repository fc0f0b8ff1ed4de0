//! Writes nine years of a site's archive directly into its store.

use std::fmt::Write;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use warren_model::files::{FileChange, FileId, FileState, Quota, Variant};
use warren_model::{
    Epoch, Incarnation, LoadLimits, LogKind, LogRow, RoomId, RoomRow, RoomWrite, Row, Seq, Shard, UnixMs, WriteId,
};
use warren_room::ids::Keys;
use warren_room::payload::{Join, Leave, Message, Payload};
use warren_store::{Backend, Work};
use warren_testkit::direct::{DOMAIN, SERVICE};
use warren_xmpp::ns;

use super::{MAX_FREQUENT_SEARCH_GROWTH, MAX_GROWTH, MAX_LINEAR_GROWTH};
use crate::direct::search::text;

/// The sizes of the rooms follow 1/n², so the largest has 2,500 times the messages of the smallest.
pub const ROOMS: u32 = 50;
/// The number of users who have written one message each. Those are spread over the largest room.
pub const RARE_USERS: u32 = 41;
/// Occurs only in the message of the first rare user.
pub const RARE_WORD: &str = "jabberwocky";
/// Each message has one of them.
const FREQUENT_WORDS: [&str; 3] = ["alpha", "bravo", "delta"];
const AUTHORS: u64 = 20;
const AGE: Duration = Duration::from_hours(9 * 365 * 24);
/// Each round commits a part of every room, so that the rooms' entries are interleaved as on a real site.
const MESSAGES_PER_ROUND: u64 = 10_000;
/// The distance from a correction or a reaction to its message. The author repeats at this distance.
const DISTANCE: u64 = 2 * AUTHORS;
/// Joins and leaves remain among this many of the newest positions, unless they are older than six days.
const RECENT_POSITIONS: u64 = 5000;
const RECENT_TIME: Duration = Duration::from_hours(6 * 24);

pub fn largest_room() -> String {
    format!("room0@{SERVICE}")
}

pub fn rare_user(n: u32) -> String {
    format!("rare{n}@{DOMAIN}")
}

/// Some places in the largest room's log.
pub struct Archive {
    pub room: RoomId,
    pub head: Seq,
    /// The time of the 50th entry from the end.
    pub near_head_at: UnixMs,
    near_head_id: Box<str>,
    middle_id: Box<str>,
    middle_at: UnixMs,
}

/// An IQ, and a text that its response contains.
pub struct Request {
    pub type_: &'static str,
    pub payload: String,
    pub expected: &'static str,
}

impl Archive {
    /// What clients ask of a room, each with its name and its limit on the growth.
    pub fn requests(&self) -> Vec<(&'static str, f64, Request)> {
        let query = |field: &str, value: &str, place: &str, expected| {
            let field = if field.is_empty() {
                String::new()
            } else {
                format!("<field var='{field}'><value>{value}</value></field>")
            };
            let form = format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>");
            let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><max>50</max>{place}</set>");
            Request { type_: "set", payload: format!("<query xmlns='{}'>{form}{set}</query>", ns::MAM), expected }
        };
        let unread = |id: &str| {
            let payload = format!("<unread xmlns='{}' after='{id}' nick='Alice'/>", ns::WARREN_UNREAD);
            Request { type_: "get", payload, expected: "count=" }
        };
        let middle = format!("<before>{}</before>", self.middle_id);
        let present = format!("{{{}}}present", ns::WARREN_STATE);
        let frequent = FREQUENT_WORDS.join(" ");
        vec![
            ("newest archive page", MAX_GROWTH, query("", "", "<before/>", "<forwarded")),
            ("archive page by id", MAX_GROWTH, query("", "", &middle, "<forwarded")),
            ("archive page by time", MAX_GROWTH, query("start", &self.middle_at.to_string(), "", "<forwarded")),
            ("page of present states", MAX_GROWTH, query(&present, "true", &middle, "<amends")),
            ("unread count of a few messages", MAX_GROWTH, unread(&self.near_head_id)),
            ("unread count of half a room", MAX_GROWTH, unread(&self.middle_id)),
            // Finding no further match takes one page of the index for each 4,096 entries.
            ("search for a rare word", MAX_LINEAR_GROWTH, query("withtext", RARE_WORD, "<before/>", RARE_WORD)),
            ("search for a frequent word", MAX_GROWTH, query("withtext", FREQUENT_WORDS[0], "<before/>", "<forwarded")),
            (
                "search for three frequent words",
                MAX_FREQUENT_SEARCH_GROWTH,
                query("withtext", &frequent, "<before/>", "<fin"),
            ),
        ]
    }
}

/// The log of one room, as a function of the position.
struct Log {
    room: RoomRow,
    keys: Keys,
    epoch: Epoch,
    length: u64,
    now: UnixMs,
    has_rare_users: bool,
}

impl Log {
    fn time(&self, position: u64) -> UnixMs {
        let age = u64::try_from(AGE.as_millis()).unwrap_or(u64::MAX);
        UnixMs(self.now.0 - age / self.length * (self.length - position))
    }

    fn id(&self, position: u64) -> Box<str> {
        self.keys.encode(self.epoch, Seq(position))
    }

    /// The position of an ordinary message shortly before `position`.
    fn message_near(position: u64) -> u64 {
        position - position % AUTHORS
    }

    fn rare_user_at(&self, position: u64) -> Option<u32> {
        // No amendment names these positions.
        let spacing = Self::message_near(self.length / u64::from(RARE_USERS + 1));
        if !self.has_rare_users || position % spacing != 1 {
            return None;
        }
        u32::try_from(position / spacing).ok()?.checked_sub(1).filter(|n| *n < RARE_USERS)
    }

    /// Of 20 entries, one is a visit, two are reactions and one is a correction. One of 500 has a file.
    fn rows(&self, position: u64) -> Result<Vec<Row>> {
        let rare_user = self.rare_user_at(position);
        let nick = rare_user.map_or_else(|| format!("user{}", position / 2 % AUTHORS), |n| format!("rare{n}"));
        let at = self.time(position);
        let mut row = LogRow {
            seq: Seq(position),
            epoch: self.epoch,
            kind: LogKind::Message,
            at,
            sent_at: at,
            jid: Some(format!("{nick}@{DOMAIN}/desk").parse()?),
            nick: nick.into(),
            ingress: None,
            id: None,
            payload: Vec::new(),
        };
        if position % 20 == 7 {
            return Ok(vec![Row::UpsertLog(self.visit(row))]);
        }
        let word = if rare_user == Some(0) { RARE_WORD } else { FREQUENT_WORDS[usize::try_from(position % 3)?] };
        let mut content = format!("<body>{word} {}</body>", text(self.room.id.0 ^ position));
        match position % 20 {
            _ if position <= 2 * DISTANCE => {}
            3 | 13 => {
                let id = self.id(Self::message_near(position) - DISTANCE);
                content = format!("<reactions xmlns='{}' id='{id}'><reaction>👍</reaction></reactions>", ns::REACTIONS);
            }
            // It must name an ordinary message of the same author.
            5 => write!(content, "<replace xmlns='{}' id='m{}'/>", ns::CORRECT, position - DISTANCE - 1)?,
            _ => {}
        }
        let files = Vec::from_iter((position % 500 == 10).then(|| self.file_id(position)));
        let attachments = files.iter().map(|id| file(*id, row.seq)).collect::<Result<Vec<_>>>()?;
        let id = Some(format!("m{position}").into());
        row.payload =
            Payload::Message(Message { id, content: content.into_bytes().into(), files, ..Message::default() })
                .encode();
        Ok([Row::UpsertLog(row)].into_iter().chain(attachments.into_iter().flatten()).collect())
    }

    /// A join or a leave, or what retention leaves of an old one.
    fn visit(&self, row: LogRow) -> LogRow {
        if row.seq.0 + RECENT_POSITIONS < self.length || row.at < self.now.minus(RECENT_TIME) {
            let payload = row.seq.0.to_be_bytes().into();
            LogRow { kind: LogKind::ExpiredVisits, jid: None, nick: "".into(), payload, ..row }
        } else if row.seq.0 % 40 < 20 {
            LogRow { kind: LogKind::Join, payload: Payload::Join(Join::default()).encode(), ..row }
        } else {
            LogRow { kind: LogKind::Leave, payload: Payload::Leave(Leave::default()).encode(), ..row }
        }
    }

    fn file_id(&self, position: u64) -> FileId {
        let mut id = [0; 20];
        id[..8].copy_from_slice(&self.room.id.0.to_be_bytes());
        id[8..16].copy_from_slice(&position.to_be_bytes());
        FileId(id)
    }
}

/// A small file that has arrived completely.
fn file(id: FileId, seq: Seq) -> Result<[Row; 4]> {
    let variant = Variant::Original;
    let quota = Quota { owner_bytes: 1 << 40, site_bytes: 1 << 40 };
    let changes = [
        FileChange::Announce { source: "room@rooms.denmark.lit".parse()?, seq },
        FileChange::Reserve { variant, size: 2000, quota },
        FileChange::Chunk { variant, offset: 0, data: vec![7; 2000], checkpoint: Vec::new() },
        FileChange::State(FileState::Complete),
    ];
    Ok(changes.map(|change| Row::File(id, change)))
}

/// Replaces the rooms' logs by ones with about this many messages in all.
pub fn fill(store: &mut dyn Backend, messages: u64) -> Result<Archive> {
    let now = UnixMs(SystemTime::UNIX_EPOCH.elapsed()?.as_millis().try_into()?);
    let owner = store.take_over(Incarnation(1), now)?;
    let weight = |n: u32| 1_000_000 / u64::from(n + 1).pow(2);
    let total_weight: u64 = (0..ROOMS).map(weight).sum();
    let mut logs = Vec::new();
    for n in 0..ROOMS {
        let jid = format!("room{n}@{SERVICE}").parse()?;
        let rows =
            store.load_room(&jid, LoadLimits { messages: 0, bytes: 0, keys: 0 })?.context("the room is not stored")?;
        let length = (messages * 20 / 19 * weight(n) / total_weight).max(rows.room.head.0);
        logs.push(Log {
            keys: Keys::of(&rows),
            room: rows.room,
            epoch: owner.epoch,
            length,
            now,
            has_rare_users: n == 0,
        });
    }
    let rounds = messages.div_ceil(MESSAGES_PER_ROUND);
    for round in 0..rounds {
        let mut work = Vec::new();
        for log in &logs {
            let mut rows = Vec::new();
            for position in log.length * round / rounds + 1..=log.length * (round + 1) / rounds {
                rows.extend(log.rows(position)?);
            }
            let shard = Shard::of(&log.room.jid);
            let (room, epoch) = (log.room.id, log.epoch);
            work.push(Work::Room(RoomWrite {
                write_id: WriteId(0),
                room,
                shard,
                epoch,
                fresh: true,
                routed: None,
                rows,
            }));
        }
        store.commit(owner.lane, &work)?;
    }
    let log = &logs[0];
    let middle = Log::message_near(log.length / 2);
    Ok(Archive {
        room: log.room.id,
        head: Seq(log.length),
        near_head_at: log.time(log.length - 50),
        near_head_id: log.id(Log::message_near(log.length) - DISTANCE),
        middle_id: log.id(middle),
        middle_at: log.time(middle),
    })
}
