//! Converts the records with which releases 0.3.0 to 0.5.0 have paged into a room's set of alerts.
//!
//! Each site had a record `push POSITION` for a message whose pages were repeating. Only a webhook's own site had a
//! record `incident DIGEST`, with the alerts of that message. The sites of a room are upgraded one by one, so:
//!
//! - A message whose alerts this site does not know becomes an open urgent message.
//! - The webhook's site opens the alerts, and queues an entry with them. That entry also ends the urgent message on the
//!   other sites.
//! - For alerts that were acknowledged, it only queues marks, which apply when the sender repeats those alerts.
//!
//! An unacknowledged alert whose pages had ended may have been silenced long ago, so it opens with its next repeat.

mod logged;
mod people;
mod records;

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::DeserializeOwned;

use self::logged::Logged;
use self::people::People;
use self::records::{Firing, Id, Kind, NewRecords, Source};
use super::{decode, encode, is_true};
use crate::sql::{self, Columns, Corrupt, Statement};

const RECORDS: &str = "SELECT room, key, body FROM room_record WHERE key LIKE 'push %' OR key LIKE 'incident %'";
const SERVICES: &str = "SELECT body FROM object WHERE kind = 1";
const ROOM: &str = "SELECT localpart, domain, secret, config FROM room WHERE id = ?1";
const ENTRY: &str = "SELECT seq, eff, jid, nick, payload FROM log WHERE room = ?1 AND seq = ?2";
const POSTS: &str =
    "SELECT seq, eff, jid, nick, payload FROM log WHERE room = ?1 AND at >= ?2 AND jid LIKE 'webhook#%'";
const DELETE: &str = "DELETE FROM room_record WHERE room = ?1 AND (key LIKE 'push %' OR key LIKE 'incident %')";
const INSERT: &str = "INSERT INTO room_record (room, key, body) VALUES (?1, ?2, ?3) ON CONFLICT DO NOTHING";

/// The minutes from a message's first page to each of its pages.
const PAGE_MINUTES: [u64; 6] = [0, 1, 5, 15, 60, 180];
const PAGING_PERIOD_MS: u64 = 180 * 60_000;
/// Who has acknowledged an incident was not recorded. A webhook's own marks do not count, so these have another author.
const ACKNOWLEDGER_SUFFIX: &str = ".upgrade";
const ACKNOWLEDGER_NICK: &str = "somebody";

#[derive(Debug, Deserialize)]
struct Push {
    /// The position of the message's first version.
    position: u64,
    message: Tracked,
    /// A digest, like those in `acknowledged`.
    author: u64,
    #[serde(default)]
    is_alert: bool,
    attempts: usize,
    /// The time of the last attempt, or else of the arrival.
    waiting_since: u64,
    acknowledged: BTreeSet<u64>,
}

#[derive(Debug, Deserialize)]
struct Tracked {
    /// The stanza id of the first version.
    id: String,
    /// The position of the newest version.
    seq: u64,
    /// The digests by which the author refers to the first and to the newest version.
    names: [Vec<u64>; 2],
}

impl Push {
    fn first_page(&self) -> u64 {
        let minutes = PAGE_MINUTES.iter().take(self.attempts).next_back().copied().unwrap_or(0);
        self.waiting_since.saturating_sub(minutes * 60_000)
    }
}

#[derive(Debug, Deserialize)]
struct Incident {
    author: String,
    post_id: String,
    stanza_id: Option<String>,
    opened_at: u64,
    /// `None` stands for the alerts that the sender has left out.
    firing: BTreeSet<Option<u64>>,
    is_acknowledged: bool,
}

impl Incident {
    fn webhook(&self) -> &str {
        let localpart = self.author.split('@').next().unwrap_or_default();
        localpart.strip_prefix("webhook#").unwrap_or(localpart)
    }

    /// The key of each alert, and the id that the room derives from a repeat of it.
    fn alerts(&self) -> impl Iterator<Item = (Id, Id)> {
        self.firing.iter().flatten().map(|key| (Id(*key), Id::of(&[self.webhook(), &Id(*key).to_string()])))
    }

    /// A site without a push service has no record that tells whether the other sites are still paging.
    fn is_recent(&self, now: u64) -> bool {
        !self.is_acknowledged && now.saturating_sub(self.opened_at) < PAGING_PERIOD_MS
    }
}

#[derive(Debug, Default)]
struct OldRecords {
    pushes: Vec<Push>,
    incidents: Vec<Incident>,
}

/// The rooms that have yet to be converted.
#[derive(Debug, Default)]
pub struct Conversion {
    /// `None` until the records are read.
    rooms: Option<BTreeMap<i64, OldRecords>>,
    /// The domains whose users of the same name are one person in a room for equal sites.
    equal_domains: BTreeSet<String>,
}

impl Conversion {
    pub fn queries(&self, now: u64) -> Option<Vec<Statement<'static>>> {
        let Some(rooms) = &self.rooms else { return Some([RECORDS, SERVICES].map(|it| Statement::new(it, [])).into()) };
        let (id, old) = rooms.first_key_value()?;
        let in_room = |query: &'static str, number: u64| Statement::new(query, [sql::Value::Int(*id), number.into()]);
        let mut queries = vec![Statement::new(ROOM, [sql::Value::Int(*id)])];
        queries.extend(old.pushes.iter().map(|push| in_room(ENTRY, push.message.seq)));
        let recent = old.incidents.iter().filter(|incident| incident.is_recent(now));
        queries.extend(recent.map(|incident| incident.opened_at).min().map(|time| in_room(POSTS, time)));
        Some(queries)
    }

    pub fn convert(
        &mut self,
        mut results: impl Iterator<Item = Vec<Columns>>,
        now: u64,
    ) -> Result<Vec<Statement<'static>>, Corrupt> {
        let first = results.next().unwrap_or_default();
        let Some((id, old)) = self.rooms.as_mut().and_then(BTreeMap::pop_first) else {
            self.rooms = Some(read_records(first)?);
            for mut row in results.flatten() {
                self.equal_domains.extend(people::equal_domains(&row.get::<String>()?));
            }
            return Ok(Vec::new());
        };
        let mut writes = vec![Statement::new(DELETE, [sql::Value::Int(id)])];
        let Some(mut room) = first.into_iter().next() else { return Ok(writes) };
        let localpart: String = room.get()?;
        let domain: String = room.get()?;
        let secret: Vec<u8> = room.get()?;
        let has_equal_sites = is_true(&decode(&room.get::<Vec<u8>>()?), "federation.equal_sites");
        let equal_domains = if has_equal_sites { self.equal_domains.clone() } else { BTreeSet::new() };
        let people = People::new(&secret, domain, equal_domains);
        let mut log = Vec::new();
        for row in results.flatten() {
            log.extend(Logged::read(row)?);
        }

        let records = convert_room(&old, &log, &people, now);
        let records = records.map_err(|error| Corrupt(format!("the alerts of the room {localpart}: {error}")))?;
        let insert =
            |key: String, body| Statement::new(INSERT, [sql::Value::Int(id), sql::Value::Text(key.into()), body]);
        if !records.is_empty() {
            writes.push(insert("awake".to_owned(), sql::Value::Bytes(Vec::new().into())));
        }
        writes.extend(records.into_iter().map(|(key, record)| insert(key, encode(&record))));
        Ok(writes)
    }
}

fn read_records(rows: Vec<Columns>) -> Result<BTreeMap<i64, OldRecords>, Corrupt> {
    fn parse<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
        ciborium::from_reader(body).ok()
    }
    let mut rooms = BTreeMap::<_, OldRecords>::new();
    for mut row in rows {
        let old = rooms.entry(row.get()?).or_default();
        let key: String = row.get()?;
        let body: Vec<u8> = row.get()?;
        if key.starts_with("push ") {
            old.pushes.extend(parse(&body));
        } else {
            old.incidents.extend(parse(&body));
        }
    }
    Ok(rooms)
}

fn convert_room(old: &OldRecords, log: &[Logged], people: &People, now: u64) -> records::Result<super::Records> {
    let mut new = NewRecords::default();
    let mut converted = BTreeSet::new();
    for incident in &old.incidents {
        let Some(stanza_id) = &incident.stanza_id else { continue };
        let push = old.pushes.iter().find(|push| push.message.id == *stanza_id);
        let post =
            log.iter().find(|it| it.author == incident.author && it.client_id.as_ref() == Some(&incident.post_id));
        if incident.is_acknowledged {
            acknowledge(incident, people, now, &mut new)?;
        } else if incident.firing.first() == Some(&None) && incident.firing.len() == 1 {
            // No resolution can name the remaining alerts, so the message pages until it is acknowledged.
            continue;
        } else if let Some(post) = post.filter(|_| push.is_some() || incident.is_recent(now)) {
            open_alerts(incident, stanza_id, post, push, people, now, &mut new)?;
        }
        converted.insert(stanza_id);
    }
    for push in old.pushes.iter().filter(|push| !converted.contains(&push.message.id)) {
        if let Some(message) = log.iter().find(|it| it.position == push.message.seq) {
            open_message(push, message, people, &mut new)?;
        }
    }
    Ok(new.finish())
}

fn open_message(push: &Push, message: &Logged, people: &People, new: &mut NewRecords) -> records::Result<()> {
    let id = Id::of(&[&push.message.id]);
    let named = message.named.iter().map(|named| people.person(&named.address));
    let firing = Firing {
        id,
        key: id,
        message: None,
        version: message.sent_at,
        kind: Kind::Message { needs_each: !push.is_alert, is_for_all: message.is_for_all },
        author: people::Person { id: Id(push.author), jid: message.author.clone() },
        nick: message.nick.clone(),
        name: String::new(),
        summary: String::new(),
        named: named.filter(|person| person.id != Id(push.author)).collect(),
        names: Vec::new(),
    };
    new.open(&firing, push.position, push.waiting_since, push.first_page())?;
    for person in &push.acknowledged {
        new.acknowledge(id, Id(*person), "", push.waiting_since)?;
    }
    let [first_names, newest_names] = &push.message.names;
    new.report(push.position, &push.message.id, id, first_names)?;
    if push.message.seq != push.position {
        new.report(push.message.seq, &push.message.id, id, newest_names)?;
    }
    Ok(())
}

fn open_alerts(
    incident: &Incident,
    stanza_id: &str,
    post: &Logged,
    push: Option<&Push>,
    people: &People,
    now: u64,
    new: &mut NewRecords,
) -> records::Result<()> {
    let message = Id::of(&[stanza_id]);
    let source = Source { name: incident.webhook(), author: people.person(&incident.author), nick: &post.nick };
    let (name, summary) = post.describe_alerts();
    let named = if post.is_for_all { &[][..] } else { &post.named };
    let mut entries = Vec::new();
    for (key, id) in incident.alerts() {
        let firing = Firing {
            id,
            key,
            message: Some(message),
            version: incident.opened_at,
            kind: Kind::Alert,
            author: source.author.clone(),
            nick: post.nick.clone(),
            name: name.clone(),
            summary: summary.clone(),
            named: named.iter().map(|named| people.person(&named.address)).collect(),
            names: named.iter().map(|named| named.name.clone()).collect(),
        };
        new.open(&firing, post.position, incident.opened_at, push.map_or(incident.opened_at, Push::first_page))?;
        entries.push(firing.entry()?);
    }
    entries.push(records::end(&source.author, message, now.max(post.sent_at + 1))?);
    new.report(post.position, stanza_id, message, push.map_or(&[][..], |push| &push.message.names[0]))?;
    new.queue(&source, &incident.post_id, &entries)
}

fn acknowledge(incident: &Incident, people: &People, now: u64, new: &mut NewRecords) -> records::Result<()> {
    let address = incident.author.replacen('@', &format!("{ACKNOWLEDGER_SUFFIX}@"), 1);
    let source = Source { name: incident.webhook(), author: people.person(&address), nick: ACKNOWLEDGER_NICK };
    let mut entries = Vec::new();
    for (_, id) in incident.alerts() {
        entries.push(new.acknowledge(id, source.author.id, source.nick, now)?);
    }
    new.queue(&source, &incident.post_id, &entries)
}
