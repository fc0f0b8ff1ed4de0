//! Tests that an erasure and an export that skip log entries have the results of a full scan.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::config::OccupantIdSalt;
use warren_model::{
    Epoch, Incarnation, LoadLimits, LogKind, LogRow, Query, QueryResult, RoomConfig, RoomId, RoomInstance, RoomRow,
    RoomRows, RoomWrite, Row, Secret, Seq, Shard, UnixMs, WriteId,
};
use warren_muc_node::inspect::{self, Export};
use warren_muc_node::store::StoreUrl;
use warren_room::erasure::{Erasure, Pass, Report, tags_of};
use warren_room::ids::Keys;
use warren_room::payload::{Join, Leave, Message, NickChange, Payload, RoleChange};
use warren_room::store_tools::{config_to_store, prosody_occupant_id};
use warren_room::stored_config;
use warren_store::{Backend, Options, Reader, Sqlite, StoreError, Work};
use warren_xmpp::ns;

const DOMAIN: &str = "rooms.wonderland.lit";
const NO_HISTORY: LoadLimits = LoadLimits { messages: 0, bytes: 0, keys: 0 };
const NICKS: [&str; 6] = ["Ann", "Bob", "Cy", "Di", "Ed", "Flo"];
const USERS: usize = 8;
/// The time of the erasure. Some generated entries are later.
const NOW: UnixMs = UnixMs(95);

/// How a [`Scanner`] answers [`Query::FilteredPage`].
#[derive(Clone, Copy, Debug)]
enum Skipping {
    Nothing,
    /// What the store's summary allows. A page has one row, so that the store can skip after each.
    BySummary,
    /// Every entry that the filter does not select. This finds a missing tag even between entries that have theirs.
    Everything,
}

struct Scanner<'a>(&'a mut dyn Reader, Skipping);

impl Reader for Scanner<'_> {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        let Query::FilteredPage { room, after, max, filter } = query else { return self.0.read(query) };
        Ok(QueryResult::Log(match self.1 {
            Skipping::Nothing => self.0.page(*room, *after, *max)?,
            Skipping::BySummary => self.0.filtered_page(*room, *after, 1, filter.clone())?,
            Skipping::Everything => {
                let mut after = *after;
                loop {
                    let page = self.0.page(*room, after, 4)?;
                    let Some(last) = page.last() else { break page };
                    after = last.seq;
                    if let Some(row) = page.into_iter().find(|row| filter.selects(row, tags_of)) {
                        break vec![row];
                    }
                }
            }
        }))
    }
}

/// Everything that the scan of an erasure decides.
#[derive(Debug, PartialEq)]
struct Erased {
    rows: Vec<LogRow>,
    has_entries: bool,
    until: UnixMs,
    report: Report,
}

fn erase(store: &mut dyn Reader, room: &RoomRows, user: &BareJid) -> Erased {
    let config = stored_config(&room.room.config).unwrap_or_default();
    let keys = Keys::of(room);
    let mut erasure = Erasure::new(user.clone());
    erasure.begin(&config, &keys, NOW);
    let mut rows = Vec::new();
    for pass in [Pass::CollectNicks, Pass::Redact] {
        let mut after = Seq(0);
        while (pass == Pass::CollectNicks || erasure.has_entries())
            && let page = store.filtered_page(room.room.id, after, 1000, erasure.filter(pass)).unwrap()
            && let Some(last) = page.last()
        {
            after = last.seq;
            match pass {
                Pass::CollectNicks => erasure.collect_nicks(&page, &config, &keys),
                Pass::Redact => rows.extend(erasure.redact_page(&page, &room.room.jid, &config, NOW).unwrap()),
            }
        }
    }
    Erased { rows, has_entries: erasure.has_entries(), until: erasure.until(NOW), report: erasure.into_report() }
}

fn export(store: &mut dyn Reader, url: &StoreUrl, user: &BareJid) -> Vec<String> {
    let mut lines = Vec::new();
    let export = Export::open(store, url, user).unwrap();
    let add = |reply| serde_json::to_string(&reply).map(|line| lines.push(line)).map_err(Into::into);
    inspect::for_each(export, store, add).unwrap();
    lines
}

/// Summarises a migrated store, and compares the results for each user in its logs. Returns the number of redacted
/// entries.
pub fn assert_equal_to_full_scans(url: &StoreUrl) -> usize {
    let mut store = url.reader().unwrap();
    let service = store.objects().unwrap().into_iter().find_map(|object| match object.body {
        warren_model::BodySummary::Service(service) => Some(service),
        _ => None,
    });
    let domain = service.unwrap().domain;
    url.log_summary().unwrap().catch_up(&domain).unwrap();
    let mut rooms = Vec::new();
    let mut users = BTreeSet::new();
    for room in store.rooms(&domain, None, 1000).unwrap() {
        let log = store.page(room.id, Seq(0), usize::MAX).unwrap();
        assert!(store.totals(room.id).unwrap().through >= log.last().map_or_default(|row| row.seq));
        users.extend(log.iter().filter_map(|row| Some(row.jid.as_ref()?.to_bare())));
        rooms.push(store.load_room(&room.jid, NO_HISTORY).unwrap().unwrap());
    }
    let mut redacted = 0;
    for user in users.iter().filter(|user| user.node().is_some() && *user.domain().as_str() != *domain) {
        let mut results = |skipping| {
            let mut store = Scanner(&mut *store, skipping);
            let erased: Vec<_> = rooms.iter().map(|room| erase(&mut store, room, user)).collect();
            (erased, export(&mut store, url, user))
        };
        let expected = results(Skipping::Nothing);
        for skipping in [Skipping::BySummary, Skipping::Everything] {
            let found = results(skipping);
            for (found, expected) in found.0.iter().zip(&expected.0) {
                assert_eq!(found, expected, "{user}, {url}, {skipping:?}");
            }
            assert_eq!(found.1, expected.1, "{user}, {url}, {skipping:?}");
        }
        redacted += expected.0.iter().map(|erased| erased.rows.len()).sum::<usize>();
    }
    redacted
}

/// Generates entries in which people appear in every way that an erasure recognises.
struct Generator {
    rng: fastrand::Rng,
    keys: Keys,
    salt: OccupantIdSalt,
}

impl Generator {
    fn user(&mut self) -> BareJid {
        format!("user{}@wonderland.lit", self.rng.usize(..USERS)).parse().unwrap()
    }

    fn nick(&mut self) -> &'static str {
        NICKS[self.rng.usize(..NICKS.len())]
    }

    fn occupant_id(&mut self) -> Box<str> {
        let user = self.user();
        if self.rng.bool() { prosody_occupant_id(&self.salt, &user) } else { self.keys.occupant_id(&user, true) }
    }

    fn occupant_id_element(&mut self) -> String {
        if self.rng.bool() {
            format!("<occupant-id xmlns='{}' id='{}'/>", ns::OCCUPANT_ID, self.occupant_id())
        } else {
            String::new()
        }
    }

    fn removal(&mut self, name: &str) -> String {
        let by = format!("r@{DOMAIN}/{}", self.nick());
        let moderated =
            format!("<moderated xmlns='{}' by='{by}'>{}</moderated>", ns::MODERATE, self.occupant_id_element());
        format!("<{name} xmlns='{}' id='m' stamp='2026'>{moderated}<reason>rude</reason></{name}>", ns::RETRACT)
    }

    fn page(&mut self) -> String {
        let counts = "alerts='1' attempt='1' people='1' sequence='0123456789abcdef'";
        format!("<paged xmlns='{}' {counts}><to nick='{}'/></paged>", ns::WARREN_ALERTS, self.nick())
    }

    fn event(&mut self) -> (LogKind, Payload) {
        let message = |content: String, tombstone: Option<String>| {
            let retracted = tombstone.map(|tombstone| tombstone.into_bytes().into());
            Payload::Message(Message { content: content.into_bytes().into(), retracted, ..Message::default() })
        };
        let actor = self.rng.bool().then(|| self.nick().into());
        match self.rng.u8(..11) {
            0 => (LogKind::Message, message(format!("<body>hi</body>{}", self.occupant_id_element()), None)),
            1 => (LogKind::Message, message(self.removal("retract"), None)),
            2 => (LogKind::Message, message(String::new(), Some(self.removal("retracted")))),
            3 => (LogKind::Message, message(self.page(), None)),
            4 => (LogKind::Subject, message("<subject>tea</subject>".to_owned(), None)),
            5 => (LogKind::Waiting, Payload::Waiting(Some(Message::default()))),
            6 => (LogKind::Leave, Payload::Leave(Leave { actor, reason: Some("rude".into()), ..Leave::default() })),
            7 => (LogKind::Nick, Payload::Nick(NickChange { new: self.nick().into(), ..NickChange::default() })),
            8 => {
                let actor_id = self.rng.bool().then(|| self.occupant_id());
                (LogKind::Role, Payload::Role(RoleChange { actor, actor_id, ..RoleChange::default() }))
            }
            _ => (LogKind::Join, Payload::Join(Join::default())),
        }
    }

    fn entry(&mut self, seq: u64) -> LogRow {
        let (kind, payload) = self.event();
        let row = LogRow {
            seq: Seq(seq),
            epoch: Epoch(1),
            kind,
            at: UnixMs(seq),
            sent_at: UnixMs(self.rng.u64(..100)),
            jid: Some(self.user().with_resource_str("desk").unwrap().into()),
            nick: self.nick().into(),
            ingress: None,
            id: None,
            payload: payload.encode(),
        };
        let anonymous = LogRow { jid: None, nick: "".into(), ..row.clone() };
        match self.rng.u8(..10) {
            0 => LogRow { kind: LogKind::ExpiredVisits, payload: seq.to_be_bytes().into(), ..anonymous },
            1 | 2 => anonymous,
            3 | 4 => LogRow { jid: None, ..row },
            _ => row,
        }
    }
}

#[test]
fn erasure_and_export_of_random_logs_equal_a_full_scan() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rooms.db");
    let mut store = Sqlite::open(&path, Options::default()).unwrap();
    let owner = store.take_over(Incarnation(1), NOW).unwrap();
    let salt = OccupantIdSalt("salt".into());
    let mut config = RoomConfig::default();
    config.owners.occupant_id_salt = Some(salt.clone());
    let mut work = vec![crate::commands::erase::service()];
    for seed in 1..=24 {
        let jid: BareJid = format!("r{seed}@{DOMAIN}").parse().unwrap();
        let keys = Keys::new(&Secret::default(), &jid);
        let mut generator = Generator { rng: fastrand::Rng::with_seed(seed), keys, salt: salt.clone() };
        let room = RoomRow {
            id: RoomId(seed),
            jid: jid.clone(),
            instance: RoomInstance(seed.into()),
            secret: Secret::default(),
            object_uid: String::new(),
            generation: 0,
            config: config_to_store(&config),
            subject_seq: Seq(0),
            low: Seq(0),
            head: Seq(0),
        };
        // Distant positions spread the entries over many blocks of the summary.
        let log = (1..=4 + 2 * seed).map(|n| Row::Log(generator.entry(n * 200)));
        let rows = [Row::Room(room)].into_iter().chain(log).collect();
        let shard = Shard::of(&jid);
        let write = RoomWrite {
            write_id: WriteId(0),
            room: RoomId(seed),
            shard,
            epoch: owner.epoch,
            fresh: true,
            routed: None,
            rows,
        };
        work.push(Work::Room(write));
    }
    store.commit(owner.lane, &work).unwrap();
    let url = format!("sqlite:{}", path.display()).parse().unwrap();
    assert!(assert_equal_to_full_scans(&url) > 400);
}
