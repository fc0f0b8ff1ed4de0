//! Test data builders, and a helper that reads a store's entire contents.

use std::collections::BTreeMap;

use jid::{BareJid, Jid};
use warren_model::{
    Affiliation, AffiliationRow, Batch, Direction, Epoch, Flavour, FmucKeyRow, Generation, Lane, LogKind, LogRow,
    Notify, Object, ObjectKind, ObjectName, ObjectSummary, OccupantRow, Path, PeerConfig, PeerRooms, PeeringRow,
    PeeringState, Role, RoomConfig, RoomId, RoomInstance, RoomRow, RoomRows, RoomWrite, Row, Secret, Seq, Shard,
    UnixMs, Vouch, WriteId,
};

use crate::{Backlog, LaneRow, LoadLimits, Reader, RoomSummary, Work, WrittenRange};

/// The ownership epoch of the suite's writes. It is the epoch that a node gets when it takes over a new store at
/// [`NOW`].
pub const EPOCH: Epoch = Epoch(1_700_000_000);
/// The time at which the suite takes over a store.
pub const NOW: UnixMs = UnixMs(1_700_000_000_000);
/// Passed as `known` to `Cluster::move_shards`, which skips shards that were written after that commit number. With
/// this value, it skips none.
pub const ALL_KNOWN: Batch = Batch(u64::MAX);
/// Limits for loading a room that are large enough for everything that the suite writes.
pub const ALL: LoadLimits = LoadLimits { messages: 10_000, bytes: usize::MAX, keys: 10_000 };

/// Parses a bare JID.
pub fn bare(text: &str) -> BareJid {
    BareJid::new(text).expect("the suite's addresses are valid")
}

/// Parses a JID.
pub fn jid(text: &str) -> Jid {
    Jid::new(text).expect("the suite's addresses are valid")
}

/// Returns a room with the id `n`.
pub fn room(n: u64, address: &str) -> RoomRow {
    RoomRow {
        id: RoomId(n),
        jid: bare(address),
        instance: RoomInstance(u128::MAX - u128::from(n)),
        secret: Secret([0xa5; 32]),
        object_uid: format!("uid-{n}"),
        generation: -3,
        config: vec![0, 255, 10],
        subject_seq: Seq(0),
        low: Seq(1),
        head: Seq(0),
    }
}

/// Returns a groupchat message at the log position `seq`.
pub fn message(seq: u64) -> LogRow {
    LogRow {
        seq: Seq(seq),
        epoch: EPOCH,
        kind: LogKind::Message,
        at: UnixMs(NOW.0.saturating_add(seq)),
        sent_at: UnixMs(NOW.0.saturating_sub(seq)),
        jid: Some(jid("romeo@montague.example/orchard")),
        nick: "Romeo".into(),
        ingress: None,
        id: None,
        payload: format!("<body>{seq}</body>").into_bytes(),
    }
}

/// Returns a local session that joined at the log position `join`.
pub fn occupant(address: &str, nick: &str, join: u64) -> OccupantRow {
    OccupantRow {
        jid: jid(address),
        nick: nick.into(),
        role: Role::Moderator,
        peering: None,
        peer_nick: None,
        peer_affiliation: Affiliation::None,
        join_seq: Seq(join),
        seq: Seq(join),
        presence: b"<show>away</show>".to_vec(),
    }
}

/// Returns an affiliation with all optional fields set.
pub fn affiliation(address: &str, value: Affiliation) -> AffiliationRow {
    AffiliationRow {
        jid: bare(address),
        value,
        reason: Some("because \u{1f41a}".to_owned()),
        managed: true,
        nick: Some("\u{1f41a}".into()),
        notify: Notify::Everything,
        last_nick: Some("Hermit crab".into()),
        legacy_jid: value == Affiliation::Outcast,
    }
}

/// Returns the state of an established federation in which the room `peer` has joined the local room.
pub fn peering(peer: &str) -> PeeringRow {
    PeeringRow {
        peer: bare(peer),
        direction: Direction::Downlink,
        flavour: Flavour::Warren,
        state: PeeringState::Up,
        peer_session: Some(RoomInstance(7)),
        rx_last: Some("id-1".into()),
        tx_acked: Seq(5),
        since: NOW,
        away_until: NOW,
    }
}

/// Returns the deduplication key of a message from another site.
pub fn key(id: &str, digest: u64, seq: u64) -> FmucKeyRow {
    FmucKeyRow { origin: bare("room@far.example"), id: id.into(), digest, seq: Seq(seq), at: NOW }
}

/// Returns a work item that writes rows of a room, with the write id 0.
pub fn work(room: u64, rows: Vec<Row>) -> Work {
    work_with_id(0, room, rows)
}

/// Returns a work item that deletes a room's log up to position `log`. It also deletes the recorded ids of messages
/// from other sites up to position `keys`.
pub fn trim(room: u64, log: u64, keys: u64) -> Work {
    Work::Trim {
        room: RoomId(room),
        shard: Shard(1),
        epoch: EPOCH,
        log: Seq(log),
        keys: Seq(keys),
        newest: warren_model::query::DeletedTimes::at(UnixMs(log)),
    }
}

/// Like [`work`], with the given write id.
pub fn work_with_id(write_id: u64, room: u64, rows: Vec<Row>) -> Work {
    let room = RoomId(room);
    Work::Room(RoomWrite {
        write_id: WriteId(write_id),
        room,
        shard: Shard(1),
        epoch: EPOCH,
        fresh: false,
        routed: None,
        rows,
    })
}

/// Returns a `FederatedRoom`, or a `FederationPeer` if the name contains a `-`.
pub fn object(name: &str, generation: i64) -> Object {
    let peer = name.contains('-');
    Object {
        name: ObjectName {
            kind: if peer { ObjectKind::FederationPeer } else { ObjectKind::FederatedRoom },
            namespace: "verona".to_owned(),
            name: name.to_owned(),
        },
        uid: format!("uid of {name}"),
        generation: Generation(generation),
        digest: "d1ge57".to_owned(),
        body: if peer {
            warren_model::Body::Peer(PeerConfig {
                domain: "far.example".into(),
                vouch: Vouch::Domains(["far.example".into()].into()),
                rooms: PeerRooms::All,
                flavour: warren_model::FlavourHint::Warren,
                suspended: true,
                ..PeerConfig::default()
            })
        } else {
            warren_model::Body::Room {
                jid: bare(&format!("{name}@rooms.example")),
                config: RoomConfig {
                    title: "Plätze \"🌍\"".to_owned(),
                    password: Some("p4ss".to_owned()),
                    affiliations: BTreeMap::from([(bare("juliet@capulet.example"), Affiliation::Owner)]),
                    ..RoomConfig::default()
                },
                destroy_on_delete: true,
            }
        },
    }
}

/// A store's contents, as far as queries can observe them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreContents {
    /// The record of each node process's sequence of commits.
    pub lanes: Vec<LaneRow>,
    /// The last commit whose delivery is confirmed, for each node process and remote domain.
    pub watermarks: Vec<(Lane, Path, Batch)>,
    /// The log ranges written by commits whose delivery is unconfirmed.
    pub written: Vec<(Lane, WrittenRange)>,
    /// All configuration objects.
    pub objects: Vec<ObjectSummary>,
    /// All rooms of the requested domains.
    pub rooms: Vec<RoomSummary>,
    /// The rooms that have occupants or undelivered entries.
    pub occupied: Vec<BareJid>,
    /// The loaded rows and the log of each room.
    pub contents: Vec<(RoomRows, Vec<LogRow>)>,
}

/// Reads a store's contents, including the rooms of the given domains.
pub fn read_contents(reader: &mut dyn Reader, domains: &[&str], window: LoadLimits) -> StoreContents {
    let Backlog { lanes, written, watermarks } = reader.backlog().expect("backlog");
    let rooms =
        domains.iter().flat_map(|domain| reader.rooms(domain, None, usize::MAX).expect("rooms")).collect::<Vec<_>>();
    let contents = rooms
        .iter()
        .map(|room| {
            let rows = reader.load_room(&room.jid, window).expect("load_room").expect("a listed room exists");
            for row in &rows.affiliations {
                let query = crate::Query::Memberships { user: row.jid.clone(), others: vec![room.jid.clone()] };
                let Ok(crate::QueryResult::Memberships(found)) = reader.read(&query) else {
                    panic!("{query:?} failed")
                };
                assert!(found.entries.contains(&(room.jid.clone(), row.clone())), "{query:?}");
            }
            (rows, reader.page(room.id, Seq(0), usize::MAX).expect("page"))
        })
        .collect();
    StoreContents {
        watermarks,
        objects: reader.objects().expect("objects"),
        occupied: reader.occupied().expect("occupied"),
        lanes,
        written,
        rooms,
        contents,
    }
}
