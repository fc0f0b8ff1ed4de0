//! The test harness: a room host and a mock store whose operations complete or fail only when the test triggers them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_model::{
    Affiliation, Batch, Completion, Epoch, FlavourHint, Generation, History, Incarnation, Lane, LogKind, LogRow, Now,
    PeerConfig, PeerRooms, Query, QueryResult, RoomConfig, RoomCreation, RoomId, RoomInstance, RoomRows, RoomWrite,
    Routed, Row, Secret, Seq, UnixMs, Vouch, WriteId,
};
use warren_room::{Effect, NewRoom, ReadId, Site};
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::{Output, PathState};

use crate::host::{Epochs, Out, RoomHost, Settings};

pub const ROOM: &str = "balcony@rooms.lit";
pub const START: Duration = Duration::from_secs(1000);

pub struct Submitted {
    pub write_id: WriteId,
    room: RoomId,
    fresh: bool,
    routed: Option<Routed>,
    pub rows: Vec<Row>,
}

/// The mock store's data for one room.
#[derive(Clone)]
struct Stored {
    rows: RoomRows,
    log: Vec<LogRow>,
}

pub struct World {
    pub host: RoomHost,
    settings: Settings,
    pub now: Duration,
    stored: BTreeMap<RoomId, Stored>,
    batch: u64,
    /// Submitted writes that have not completed, in order.
    pub queue: VecDeque<Submitted>,
    /// Rooms with a failed write. Their later writes fail too, until the first write after a reload (`fresh`) arrives.
    failed_rooms: BTreeSet<RoomId>,
    /// The room configuration that the store returns with every load, as if from a FederatedRoom object.
    pub declared: Option<NewRoom>,
    pub loads: VecDeque<(ReadId, BareJid)>,
    /// The reads for archive queries, which a test answers itself.
    pub archive_reads: VecDeque<ReadId>,
    pub reads: VecDeque<(RoomId, ReadId, Seq, usize)>,
    /// The host's outputs other than writes, loads and reads, as text, since the last [`World::take_output`].
    pub output: Vec<String>,
    /// The log positions that each room has broadcast, excluding entries that were resent to one domain.
    pub broadcast_seqs: BTreeMap<RoomId, Vec<Seq>>,
    pub replayed: Vec<Seq>,
    pub trace: Vec<String>,
    /// The forwarded stanzas that the simulated other nodes keep until the host acknowledges them.
    pub retained: BTreeMap<(Incarnation, u64), Stanza>,
    /// The routed stanzas that the host has deferred, which later ones may overtake.
    deferred: BTreeSet<(Incarnation, u64)>,
    /// For each forwarded stanza, the number of acknowledgements that the host still owes. Each resend adds one.
    pub pending_acks: BTreeMap<(Incarnation, u64), u32>,
    last_n: u64,
    /// The current epoch of the test room's shard.
    pub epoch: Epoch,
    /// The stanzas that the host returned as [`Out::Unhandled`].
    pub returned: Vec<Stanza>,
}

/// The site configuration. If `peer` is `Some`, the site has one peer, and the boolean is whether that peer is
/// suspended.
pub fn site(peer: Option<bool>) -> Site {
    let peer = peer.map(|suspended| PeerConfig {
        domain: "rooms.verona.lit".into(),
        vouch: Vouch::Any,
        rooms: PeerRooms::All,
        flavour: FlavourHint::Warren,
        suspended,
        ..PeerConfig::default()
    });
    Site {
        domain: "rooms.lit".into(),
        home_domains: ["capulet.lit".into(), "montague.lit".into()].into(),
        peers: peer.into_iter().map(|peer| (peer.domain.clone(), peer)).collect(),
        room_creation: RoomCreation::Nobody,
        ..Site::default()
    }
}

pub fn settings() -> Settings {
    Settings { check_invariants: true, ..Settings::default() }
}

pub fn room(name: &str) -> BareJid {
    BareJid::new(name).unwrap()
}

pub fn declared(name: &str, instance: u128, generation: i64) -> NewRoom {
    let config = RoomConfig {
        title: format!("Balcony {generation}"),
        history: History { max_messages: 20, max_age: None },
        affiliations: [(room("owner@capulet.lit"), Affiliation::Owner)].into(),
        federation: Some(warren_model::FederationConfig::default()),
        ..RoomConfig::default()
    };
    NewRoom {
        predecessor: None,
        jid: room(name),
        instance: RoomInstance(instance << 65 | 7),
        secret: Secret([7; 32]),
        uid: "uid-1".into(),
        generation: Generation(generation),
        config: Arc::new(config),
    }
}

impl World {
    pub fn new(settings: Settings) -> Self {
        Self {
            host: RoomHost::new(settings, Epochs::all(Epoch(9)), Arc::new(site(None))),
            settings,
            now: START,
            stored: BTreeMap::new(),
            batch: 0,
            queue: VecDeque::new(),
            failed_rooms: BTreeSet::new(),
            declared: None,
            loads: VecDeque::new(),
            archive_reads: VecDeque::new(),
            reads: VecDeque::new(),
            output: Vec::new(),
            broadcast_seqs: BTreeMap::new(),
            replayed: Vec::new(),
            trace: Vec::new(),
            retained: BTreeMap::new(),
            deferred: BTreeSet::new(),
            pending_acks: BTreeMap::new(),
            last_n: 0,
            epoch: Epoch(9),
            returned: Vec::new(),
        }
    }

    /// Simulates a restart: replaces the host and discards pending operations, but keeps the stored data.
    pub fn restart(&mut self, site: Site) {
        self.epoch.0 += 1;
        self.host = RoomHost::new(self.settings, Epochs::all(self.epoch), Arc::new(site));
        self.queue.clear();
        self.loads.clear();
        self.reads.clear();
        self.failed_rooms.clear();
        self.pending_acks.clear();
    }

    /// A world with one stored room, which Romeo and Juliet have joined.
    pub fn with_two_occupants(settings: Settings) -> Self {
        let mut world = Self::new(settings);
        world.declare(declared(ROOM, 1, 1));
        world.join("romeo@montague.lit/garden", "Romeo");
        world.join("juliet@capulet.lit/window", "Juliet");
        world.drain();
        world.output.clear();
        world
    }

    /// Calls the host at the current time, and records its output.
    pub fn call(&mut self, f: impl FnOnce(&mut RoomHost, Now)) {
        let wall = UnixMs(1_700_000_000_000 + u64::try_from(self.now.as_millis()).unwrap());
        f(&mut self.host, Now { mono: self.now, wall });
        while let Some(out) = self.host.poll() {
            self.trace.push(format!("{out:?}"));
            self.record_output(out);
        }
    }

    pub fn declare(&mut self, declared: NewRoom) {
        self.call(|host, now| host.declare(declared, now));
    }

    pub fn complete(&mut self, completion: Completion) {
        self.call(|host, now| host.handle_completion(completion, now));
    }

    pub fn set_path_state(&mut self, remote: &str, state: PathState) {
        self.call(|host, now| host.set_path_state(remote, state, now));
    }

    /// Makes the host load the test room.
    pub fn wake(&mut self) {
        self.call(|host, now| host.wake(room(ROOM), now));
    }

    /// Requests a replay of the test room's log.
    pub fn replay(&mut self, remote: &str, after: Seq) {
        self.call(|host, now| host.replay(room(ROOM), remote.into(), after, now));
    }

    /// Freezes the test room's shard.
    pub fn freeze(&mut self) {
        self.call(|host, now| host.freeze(vec![shard()], now));
    }

    /// Cancels the freeze of the test room's shard.
    pub fn thaw(&mut self) {
        self.call(|host, now| host.thaw(vec![shard()], now));
    }

    /// Takes the test room's shard away from the host.
    pub fn lose_shard(&mut self) {
        self.call(|host, _| host.lose_shards(&[shard()].into()));
    }

    fn record_output(&mut self, out: Out) {
        match out {
            Out::Read { read, query: Query::Room { jid, .. } } => self.loads.push_back((read, jid)),
            Out::Absent(_) | Out::PeerJoinedAbsent { .. } => {}
            Out::Write(RoomWrite { write_id, room, shard, epoch, fresh, routed, rows }) => {
                assert_eq!(epoch, self.epoch);
                assert!(shard.0 < warren_model::ids::SHARDS && (!rows.is_empty() || routed.is_some()));
                if fresh {
                    self.failed_rooms.remove(&room);
                }
                self.queue.push_back(Submitted { write_id, room, fresh, routed, rows });
            }
            Out::Read { read, query: Query::Page { room, after, max } } => {
                self.reads.push_back((room, read, after, max));
            }
            Out::Read { read, query: Query::Find { .. } | Query::Messages { .. } | Query::Trimmed { .. } } => {
                self.archive_reads.push_back(read);
            }
            Out::Release { room, effects, at, .. } => {
                let head = self.stored.get(&room).map_or(Seq(u64::MAX), |stored| stored.rows.room.head);
                for effect in effects {
                    match &effect {
                        Effect::Out(Output::Broadcast(broadcast)) => {
                            assert!(
                                broadcast.seq.is_none_or(|seq| seq <= head),
                                "{broadcast:?} was released before its commit"
                            );
                            if let Some(seq) = broadcast.seq {
                                if broadcast.only.is_some() {
                                    self.replayed.push(seq);
                                } else {
                                    assert!(at.is_some(), "a new row without a batch: {broadcast:?}");
                                    self.broadcast_seqs.entry(room).or_default().push(seq);
                                }
                            }
                            self.output.push(format!("broadcast {}", text(&broadcast.variants.plain.bytes)));
                        }
                        Effect::Out(Output::Send { to, bytes, seq }) => {
                            assert!(seq.is_none_or(|seq| seq <= head), "{effect:?} was released before its commit");
                            self.output.push(format!("to {to}: {}", text(bytes)));
                        }
                        Effect::Out(Output::Group { remote, version, change }) => {
                            assert!(*version <= head);
                            self.output.push(format!("group {remote} {change:?}"));
                        }
                        Effect::Persist(_) | Effect::Lazy(_) | Effect::Read { .. } => {
                            panic!("{effect:?} must not be released")
                        }
                        Effect::Out(output) => self.output.push(format!("{output:?}")),
                        Effect::ConfigChanged(_)
                        | Effect::LimitExceeded(_)
                        | Effect::MessageLogged
                        | Effect::Push(_)
                        | Effect::Peering(..)
                        | Effect::PeerMessageLogged { .. }
                        | Effect::Deleted(_)
                        | Effect::RestoreDetected(_)
                        | Effect::LossDetected
                        | Effect::RecoveredBans(_)
                        | Effect::Recovery(..)
                        | Effect::AffiliationChanged => {}
                    }
                }
            }
            Out::Handled(Routed { source, n }) => {
                let pending = self.pending_acks.get_mut(&(source, n)).filter(|pending| **pending > 0);
                *pending.unwrap_or_else(|| panic!("stanza {n} from {source} was acknowledged too often")) -= 1;
                self.retained.remove(&(source, n));
                self.output.push(format!("handled {n}"));
            }
            Out::Deferred(Routed { source, n }) => {
                self.deferred.insert((source, n));
                self.output.push(format!("deferred {n}"));
            }
            Out::Unhandled(stanza) => {
                self.output.push(format!("returned: {}", stanza.head.id.as_deref().unwrap_or_default()));
                self.returned.push(Arc::unwrap_or_clone(stanza));
            }
            Out::Reply(bytes) => self.output.push(format!("reply {}", text(&bytes))),
            Out::HandledWithReply(routed, bytes) => {
                // Like `Router::handle_refusal`, the source passes on only the first reply.
                if self.retained.contains_key(&(routed.source, routed.n)) {
                    self.output.push(format!("reply {}", text(&bytes)));
                }
                self.record_output(Out::Handled(routed));
            }
            other => self.output.push(format!("{other:?}")),
        }
    }

    pub fn stanza(&mut self, xml: &str) {
        let stanza = Stanza::parse(xml.as_bytes()).unwrap();
        let room = stanza.head.to.as_ref().unwrap().to_bare();
        self.call(|host, now| host.handle_stanza(room, stanza.into(), None, now));
    }

    /// Passes a stanza to the host as if the node `source` had forwarded it, and returns its sequence number.
    pub fn route(&mut self, source: u128, xml: &str) -> u64 {
        self.last_n += 1;
        self.retained.insert((Incarnation(source), self.last_n), Stanza::parse(xml.as_bytes()).unwrap());
        self.resend(source, self.last_n);
        self.last_n
    }

    /// Resends the unacknowledged stanzas of `source`, starting at sequence number `from`.
    pub fn resend(&mut self, source: u128, from: u64) {
        let source = Incarnation(source);
        let retained: Vec<_> =
            self.retained.range((source, from)..=(source, u64::MAX)).map(|(k, s)| (*k, s.clone())).collect();
        for ((source, n), stanza) in retained {
            let room = stanza.head.to.as_ref().unwrap().to_bare();
            *self.pending_acks.entry((source, n)).or_default() += 1;
            self.call(|host, now| host.handle_stanza(room, stanza.into(), Some(Routed { source, n }), now));
        }
    }

    /// The ids of the unacknowledged stanzas that the room's next owner will skip as duplicates. It skips a stanza if
    /// the store has the same or a higher sequence number from the same forwarding node. Such a stanza was either
    /// stored, or caused no write. In the second case, the crash may have lost its response.
    pub fn overtaken(&self) -> Vec<String> {
        let stored = self.stored.values().flat_map(|stored| &stored.rows.routed);
        stored
            .flat_map(|row| self.retained.range((row.source, 0)..=(row.source, row.n)))
            .filter_map(|(_, stanza)| stanza.head.id.as_ref().map(ToString::to_string))
            .collect()
    }

    /// Acquires the test room's shard at the next epoch. Acknowledgements for earlier inputs are no longer expected.
    pub fn reacquire_shard(&mut self) {
        self.epoch.0 += 1;
        self.pending_acks.clear();
        self.failed_rooms.clear();
        let acquired = vec![(shard(), self.epoch)];
        self.call(|host, _| host.acquire_shards(acquired));
    }

    /// Passes the stanzas that the host returned as [`Out::Unhandled`] to the host again.
    pub fn resubmit_returned(&mut self) {
        for stanza in std::mem::take(&mut self.returned) {
            let room = stanza.head.to.as_ref().unwrap().to_bare();
            self.call(|host, now| host.handle_stanza(room, stanza.into(), None, now));
        }
    }

    /// The sequence numbers of the forwarded stanzas that have not been acknowledged.
    pub fn unacknowledged(&self) -> Vec<u64> {
        self.pending_acks.iter().filter(|(_, pending)| **pending > 0).map(|((_, n), _)| *n).collect()
    }

    pub fn join(&mut self, from: &str, nick: &str) {
        self.join_at(ROOM, from, nick);
    }

    pub fn join_at(&mut self, room: &str, from: &str, nick: &str) {
        let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
        self.stanza(&format!("<presence from='{from}' to='{room}/{nick}' id='join-{nick}'>{x}</presence>"));
    }

    pub fn send_message(&mut self, from: &str, body: &str) {
        self.stanza(&message(from, body));
    }

    pub fn iq(&mut self, from: &str, id: &str) {
        let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        self.stanza(&format!("<iq from='{from}' to='{ROOM}' type='get' id='{id}'>{query}</iq>"));
    }

    /// Commits the oldest pending write. Returns false if there is none.
    pub fn commit(&mut self) -> bool {
        let Some(answer) = self.commit_silently() else { return false };
        self.complete(answer);
        true
    }

    /// Commits the oldest pending write, and returns its completion without delivering it to the host.
    pub fn commit_silently(&mut self) -> Option<Completion> {
        let Submitted { write_id, room, fresh, routed, rows } = self.queue.pop_front()?;
        if self.failed_rooms.contains(&room) && !fresh {
            return Some(Completion::Failed { write_id, reason: "an earlier write failed".into() });
        }
        self.batch += 1;
        for row in rows {
            self.store(room, row);
        }
        if let Some(Routed { source, n }) = routed
            && let Some(stored) = self.stored.get_mut(&room)
        {
            let old = stored.rows.routed.iter().find(|old| old.source == source).map(|old| old.n);
            let was_deferred = self.deferred.contains(&(source, n));
            assert!(old < Some(n) || was_deferred, "{n} of {source} is handled after {old:?}");
            stored.rows.routed.retain(|old| old.source != source);
            stored.rows.routed.push(Routed { source, n: n.max(old.unwrap_or(0)) });
        }
        Some(Completion::Done { write_id, lane: Lane(3), batch: Batch(self.batch) })
    }

    /// Fails the oldest pending write. Returns false if there is none.
    pub fn fail(&mut self) -> bool {
        let Some(Submitted { write_id, room, .. }) = self.queue.pop_front() else { return false };
        // Later writes of this room must fail too, unless the first write after a reload (`fresh`) is already queued.
        if !self.queue.iter().any(|later| later.room == room && later.fresh) {
            self.failed_rooms.insert(room);
        }
        self.complete(Completion::Failed { write_id, reason: "no".into() });
        true
    }

    fn store(&mut self, id: RoomId, row: Row) {
        if let Row::Room(row) = row {
            let stored =
                self.stored.entry(id).or_insert_with(|| Stored { rows: RoomRows::empty(row.clone()), log: vec![] });
            let head = stored.rows.room.head.max(row.head);
            stored.rows.room = row;
            stored.rows.room.head = head;
            return;
        }
        if matches!(row, Row::Tombstone(_)) {
            // This store does not keep tombstones. The scenario tests cover them.
            return;
        }
        if row == Row::RoomGone {
            self.stored.remove(&id);
            return;
        }
        let stored = self.stored.get_mut(&id).expect("the room row must be written first");
        let rows = &mut stored.rows;
        match row {
            Row::Occupant(row) => {
                rows.occupants.retain(|old| (&old.jid, &old.nick) != (&row.jid, &row.nick));
                rows.occupants.push(row);
                rows.occupants.sort_by_key(|row| row.join_seq);
            }
            Row::OccupantGone { jid, nick } => rows.occupants.retain(|old| (&old.jid, &old.nick) != (&jid, &nick)),
            Row::Presence { jid, nick, presence } => {
                for old in rows.occupants.iter_mut().filter(|old| (&old.jid, &old.nick) == (&jid, &nick)) {
                    old.presence.clone_from(&presence);
                }
            }
            Row::Affiliation(row) => {
                rows.affiliations.retain(|old| old.jid != row.jid);
                rows.affiliations.push(row);
            }
            Row::AffiliationGone(jid) => rows.affiliations.retain(|old| old.jid != jid),
            Row::Log(row) => {
                assert_eq!(row.seq, rows.room.head.next(), "gap or duplicate position in the room log");
                rows.room.head = row.seq;
                if row.kind == LogKind::Message {
                    rows.history.push(row.clone());
                }
                if row.kind == LogKind::Subject {
                    rows.subject = Some(row.clone());
                }
                stored.log.push(row);
            }
            Row::Peering(row) => {
                rows.peerings.retain(|old| old.peer != row.peer);
                rows.peerings.push(row);
            }
            Row::PeeringGone(peer) => rows.peerings.retain(|old| old.peer != peer),
            Row::Record(row) => {
                rows.records.retain(|old| old.key != row.key);
                rows.records.push(row);
            }
            Row::RecordGone(key) => rows.records.retain(|old| old.key != key),
            other => panic!("the mock store does not support {other:?}"),
        }
    }

    pub fn load(&mut self) -> bool {
        let Some((read, room)) = self.loads.pop_front() else { return false };
        let stored = self.stored.values().find(|stored| stored.rows.room.jid == room);
        let rows = stored.map(|stored| Box::new(stored.rows.clone()));
        let declared = self.declared.clone();
        self.call(|host, now| host.handle_loaded(read, rows, declared, None, now));
        true
    }

    pub fn fail_load(&mut self) -> bool {
        let Some((read, _)) = self.loads.pop_front() else { return false };
        self.call(|host, now| host.handle_read_result(read, Err("no".into()), now));
        true
    }

    pub fn read(&mut self) -> bool {
        let Some((room, read, after, max)) = self.reads.pop_front() else { return false };
        let log = self.stored.get(&room).map_or_default(|stored| stored.log.as_slice());
        let rows = log.iter().filter(|row| row.seq > after).take(max).cloned().collect();
        self.call(|host, now| host.handle_read_result(read, Ok(QueryResult::Log(rows)), now));
        true
    }

    pub fn fail_read(&mut self) -> bool {
        let Some((_, read, _, _)) = self.reads.pop_front() else { return false };
        self.call(|host, now| host.handle_read_result(read, Err("no".into()), now));
        true
    }

    /// Completes all pending store operations successfully.
    pub fn drain(&mut self) {
        while self.load() || self.commit() || self.read() {}
    }

    /// Advances the clock to the next deadline. Returns false if there is none.
    pub fn advance_to_deadline(&mut self) -> bool {
        let Some(at) = self.host.next_deadline() else { return false };
        self.advance(at.saturating_sub(self.now));
        true
    }

    pub fn advance(&mut self, time: Duration) {
        self.now += time;
        self.call(RoomHost::tick);
        assert!(self.host.next_deadline().is_none_or(|at| at > self.now), "a deadline is still due after the tick");
    }

    pub fn log(&self, name: &str) -> &[LogRow] {
        let jid = room(name);
        self.stored.values().find(|stored| stored.rows.room.jid == jid).map_or_default(|stored| stored.log.as_slice())
    }

    pub fn stored_sessions(&self, name: &str) -> Vec<(String, String)> {
        let jid = room(name);
        let stored = self.stored.values().find(|stored| stored.rows.room.jid == jid);
        let rows = stored.map_or_default(|stored| stored.rows.occupants.as_slice());
        rows.iter().map(|row| (row.nick.to_string(), row.jid.to_string())).collect()
    }

    pub fn id(&self, name: &str) -> Option<RoomId> {
        let jid = room(name);
        self.stored.iter().find(|(_, stored)| stored.rows.room.jid == jid).map(|(id, _)| *id)
    }

    /// Returns and clears the recorded output.
    pub fn take_output(&mut self) -> String {
        std::mem::take(&mut self.output).join("\n")
    }
}

/// The shard of the test room.
pub fn shard() -> warren_model::Shard {
    warren_model::Shard::of(&room(ROOM))
}

/// A groupchat message to the test room.
pub fn message(from: &str, body: &str) -> String {
    format!("<message from='{from}' to='{ROOM}' type='groupchat' id='{body}'><body>{body}</body></message>")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
