//! The in-memory reference implementation of the store, against which the other backends are tested.

mod backlog;
mod cluster;
mod files;
mod read;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jid::{BareJid, Jid};
use warren_model::backlog::DeletedBacklog;
use warren_model::digest::DigestRow;
use warren_model::fault::injected;
use warren_model::files::FileId;
use warren_model::recovery::RecoveryRecord;
use warren_model::rows::Tombstone;
use warren_model::{
    AffiliationRow, Ban, Batch, Epoch, FmucKeyRow, Lane, LogKind, LogRow, Object, ObjectName, OccupantRow, Path,
    PeeringRow, RecordRow, RoomId, RoomRow, RoomWrite, Routed, Row, Seq, Shard, Undelivered, UnixMs,
};

use crate::types::{Spans, lane_after, next_epoch};
use crate::{
    Backend, CommitError, Incarnation, LaneRow, NodeRow, NodeState, Ownership, Reader, Resolved, Span, StoreError,
    VisitRun, Work,
};

/// An in-memory store. Clones are cheap snapshots, because rooms are copied on write.
///
/// Reads cannot fail and take `&self`. A model is not shared: [`Backend::reader`] returns a snapshot that sees no later
/// writes. Use [`crate::Memory`] to share a store between threads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Model {
    epoch: Epoch,
    last_lane: Lane,
    lanes: BTreeMap<Lane, LaneRow>,
    batches: BTreeMap<(Lane, Batch), Vec<Span>>,
    watermarks: BTreeMap<(Lane, Path), Batch>,
    objects: BTreeMap<ObjectName, Object>,
    service_bans: BTreeMap<BareJid, Ban>,
    recoveries: BTreeMap<Box<str>, RecoveryRecord>,
    rooms: BTreeMap<RoomId, Arc<Room>>,
    addresses: BTreeMap<Address, RoomId>,
    tombstones: BTreeMap<BareJid, Tombstone>,
    files: BTreeMap<FileId, Arc<files::File>>,
    nodes: BTreeMap<Incarnation, NodeRow>,
    /// The owner and epoch of each shard that has ever had an owner.
    shards: BTreeMap<Shard, (Option<Incarnation>, Epoch)>,
    faults: FaultInjection,
}

/// Safety checks to disable. Only the simulator sets them, to prove that it detects a missing check. The other backends
/// have no equivalent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultInjection {
    /// Lets a fenced node keep committing, and keep querying the outcome of its commits. The effect ends when
    /// [`Model::trim_batches`] deletes that node's commit counter ([`LaneRow`]).
    pub lane_fence_off: bool,
    /// Accept work items that carry an outdated ownership epoch for their shard.
    pub epoch_check_off: bool,
}

/// A room's domain and localpart, which is also the sort order of room lists.
type Address = (String, String);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Room {
    row: RoomRow,
    /// The shard given in the last write of `row`.
    shard: Shard,
    vcard: Vec<u8>,
    occupants: BTreeMap<(String, Box<str>), OccupantRow>,
    affiliations: BTreeMap<String, AffiliationRow>,
    peerings: BTreeMap<String, PeeringRow>,
    /// Keyed like `peerings`.
    deleted_backlogs: BTreeMap<String, DeletedBacklog>,
    records: BTreeMap<Box<str>, RecordRow>,
    log: BTreeMap<Seq, Arc<LogRow>>,
    digests: BTreeMap<Seq, DigestRow>,
    /// The ids of messages from other sites, for deduplication. The key is the issuing room, the id and the message
    /// digest. The digest is an `i64`, as in SQL, so that all backends sort these records in the same order.
    keys: BTreeMap<(String, Box<str>, i64), FmucKeyRow>,
    routed: BTreeMap<Incarnation, u64>,
    undelivered: BTreeMap<Box<str>, Seq>,
}

impl Room {
    fn new(row: RoomRow, shard: Shard) -> Self {
        Self {
            row,
            shard,
            vcard: Vec::new(),
            occupants: BTreeMap::new(),
            affiliations: BTreeMap::new(),
            peerings: BTreeMap::new(),
            deleted_backlogs: BTreeMap::new(),
            records: BTreeMap::new(),
            log: BTreeMap::new(),
            digests: BTreeMap::new(),
            keys: BTreeMap::new(),
            routed: BTreeMap::new(),
            undelivered: BTreeMap::new(),
        }
    }

    /// Stands for the triggers of the databases.
    fn delete_digests_of(&mut self, old: &LogRow) {
        if matches!(old.kind, LogKind::Message | LogKind::Subject) {
            self.digests.retain(|_, digest| !(digest.first..=digest.last).contains(&old.seq));
        }
    }

    fn delete_rows(&mut self, is_deleted: impl Fn(Seq) -> bool) {
        let deleted: Vec<_> = self.log.extract_if(.., |seq, _| is_deleted(*seq)).collect();
        for (_, row) in deleted {
            self.delete_digests_of(&row);
        }
    }

    fn expire_visits(&mut self, run: VisitRun) {
        let stored = self.log.range(run.stored_from..).take_while(|(seq, _)| **seq < run.last);
        let expired: Vec<Seq> = stored.filter(|(_, row)| row.kind.is_visit()).map(|(seq, _)| *seq).collect();
        for seq in expired {
            self.log.remove(&seq);
        }
        if let Some(last) = self.log.get_mut(&run.last).filter(|row| row.kind.is_visit()) {
            let kind = LogKind::ExpiredVisits;
            let nick = Box::default();
            *last =
                Arc::new(LogRow { kind, jid: None, nick, ingress: None, id: None, payload: run.payload(), ..**last });
        }
    }
}

fn address(jid: &BareJid) -> Address {
    (jid.domain().as_str().to_owned(), jid.node().map_or_else(String::new, |n| n.as_str().to_owned()))
}

fn session(jid: &Jid, nick: &str) -> (String, Box<str>) {
    (jid.as_str().to_owned(), nick.into())
}

/// The effects that the earlier work items of a commit will have. A commit validates all its items before applying any,
/// so each item is validated against the stored state plus these effects.
#[derive(Default)]
struct Overlay {
    /// The new address of each written room, or `None` if the room was destroyed.
    rooms: BTreeMap<RoomId, Option<Address>>,
    addresses: BTreeMap<Address, Option<RoomId>>,
    /// Rooms whose stored log was deleted.
    emptied: BTreeSet<RoomId>,
    positions: BTreeSet<(RoomId, Seq)>,
}

impl Model {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Disables safety checks for the simulator. Clones inherit the setting.
    pub fn inject_faults(&mut self, faults: FaultInjection) {
        self.faults = faults;
    }

    /// Deletes rows of a room's log as another program would, for tests of their repair.
    pub fn delete_log_rows(&mut self, room: RoomId, is_deleted: impl Fn(Seq) -> bool) {
        if let Some(room) = self.rooms.get_mut(&room) {
            Arc::make_mut(room).delete_rows(is_deleted);
        }
    }

    /// Infallible version of [`Backend::take_over`].
    pub fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Ownership {
        for lane in self.lanes.values_mut() {
            lane.open = false;
        }
        self.record_undelivered_from_batches();
        for node in self.nodes.values_mut().filter(|node| node.state == NodeState::Open) {
            node.state = NodeState::Gone;
        }
        let mut highest = self.epoch;
        for (owner, epoch) in self.shards.values_mut() {
            *owner = None;
            highest = highest.max(*epoch);
        }
        self.epoch = next_epoch(highest, now, incarnation);
        self.last_lane = lane_after(self.last_lane.0, incarnation);
        let (lane, epoch, batch) = (self.last_lane, self.epoch, Batch(0));
        self.lanes.insert(lane, LaneRow { lane, incarnation, epoch, batch, open: true });
        Ownership { epoch, lane, batch }
    }

    /// See [`Backend::commit`]. Never returns `Failed` or `Unknown`.
    pub fn commit(&mut self, lane: Lane, work: &[Work]) -> Result<Batch, CommitError> {
        self.commit_after(lane, None, work)
    }

    /// See [`Backend::commit_after`]. Never returns `Failed` or `Unknown`.
    pub fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        self.fence(lane)?;
        let opened = *self.lanes.get(&lane).ok_or(CommitError::Fenced)?;
        if known.is_some_and(|known| known != opened.batch) {
            return Err(CommitError::Fenced);
        }
        let mut overlay = Overlay::default();
        for (index, w) in work.iter().enumerate() {
            let rejected = |why| CommitError::Rejected { index: Some(index), why };
            w.check().map_err(rejected)?;
            if self.has_unknown_ownership(&opened, w) {
                return Err(CommitError::Fenced);
            }
            if self.has_moved(opened.epoch, w) {
                return Err(CommitError::StaleEpoch { index });
            }
            self.check(opened.epoch, &mut overlay, w).map_err(rejected)?;
        }
        // All items are valid, so applying them cannot fail halfway.
        let row = self.lanes.get_mut(&lane).ok_or(CommitError::Fenced)?;
        row.batch.0 += 1;
        let batch = row.batch;
        let mut spans = Spans::default();
        for w in work {
            self.apply(w, &mut spans);
        }
        if !spans.list().is_empty() {
            self.batches.insert((lane, batch), spans.list().to_vec());
        }
        Ok(batch)
    }

    /// Infallible version of [`Backend::resolve`].
    pub fn resolve(&self, lane: Lane, known: Batch) -> Resolved {
        match self.lanes.get(&lane) {
            Some(row) if self.accepts_commits(row) && row.batch.0 == known.0 + 1 => Resolved::Done(row.batch),
            Some(row) if self.accepts_commits(row) && row.batch == known => Resolved::NotDone,
            _ => Resolved::Fenced,
        }
    }

    fn fence(&self, lane: Lane) -> Result<(), CommitError> {
        if self.lanes.get(&lane).is_some_and(|l| self.accepts_commits(l)) { Ok(()) } else { Err(CommitError::Fenced) }
    }

    fn accepts_commits(&self, lane: &LaneRow) -> bool {
        lane.open || injected(self.faults.lane_fence_off)
    }

    /// Returns whether a work item carries a shard ownership epoch that the store never granted to the writing node. If
    /// so, the store has lost the commit that granted it. The check applies only to cluster nodes, for which
    /// `lane.epoch` is 0.
    ///
    /// Any fault injection disables this check. Otherwise it would reject the very writes that the injected fault is
    /// meant to let through.
    fn has_unknown_ownership(&self, lane: &LaneRow, work: &Work) -> bool {
        let Some((_, shard, epoch)) = work.required_ownership() else { return false };
        let (owner, current) = self.shards.get(&shard).copied().unwrap_or_default();
        let unknown = current < epoch || (current == epoch && owner != Some(lane.incarnation));
        lane.epoch == Epoch(0) && unknown && self.faults == FaultInjection::default()
    }

    /// Returns whether the item's shard has changed owner since the item was created. If so, the shard's ownership
    /// epoch is higher than the item's.
    ///
    /// `opened` is the epoch at which the writer took over the store. An item with a lower epoch than `opened` does not
    /// count as moved, because `check` rejects it.
    fn has_moved(&self, opened: Epoch, work: &Work) -> bool {
        let Some((_, shard, epoch)) = work.required_ownership() else { return false };
        let moved = self.shards.get(&shard).is_some_and(|(_, current)| *current > epoch);
        moved && epoch >= opened && !injected(self.faults.epoch_check_off)
    }

    fn check(&self, lane_epoch: Epoch, overlay: &mut Overlay, work: &Work) -> Result<(), String> {
        if let Some((id, _, epoch)) = work.required_ownership().filter(|(_, _, epoch)| *epoch < lane_epoch) {
            return Err(format!("room {id}: the write has epoch {epoch}, but the lane is at epoch {lane_epoch}"));
        }
        let Work::Room(RoomWrite { room: id, rows, .. }) = work else { return Ok(()) };
        let current_address = |overlay: &Overlay| match overlay.rooms.get(id) {
            Some(address) => address.clone(),
            None => self.rooms.get(id).map(|r| address(&r.row.jid)),
        };
        for row in rows {
            match row {
                Row::Room(r) => {
                    let to = address(&r.jid);
                    let holder =
                        overlay.addresses.get(&to).copied().unwrap_or_else(|| self.addresses.get(&to).copied());
                    if holder.is_some_and(|h| h != *id) {
                        return Err(format!("room {id}: its address belongs to another room"));
                    }
                    if let Some(from) = current_address(overlay) {
                        overlay.addresses.insert(from, None);
                    }
                    overlay.addresses.insert(to.clone(), Some(*id));
                    overlay.rooms.insert(*id, Some(to));
                }
                Row::RoomGone => {
                    if let Some(from) = current_address(overlay) {
                        overlay.addresses.insert(from, None);
                    }
                    overlay.rooms.insert(*id, None);
                    overlay.emptied.insert(*id);
                    overlay.positions.retain(|(room, _)| room != id);
                }
                Row::Occupant(_)
                | Row::Affiliation(_)
                | Row::Peering(_)
                | Row::Record(_)
                | Row::Log(_)
                | Row::UpsertLog(_)
                | Row::FmucKey(_)
                    if current_address(overlay).is_none() =>
                {
                    return Err(format!("room {id} is not stored"));
                }
                Row::Log(l) => {
                    let stored = !overlay.emptied.contains(id)
                        && self.rooms.get(id).is_some_and(|room| room.log.contains_key(&l.seq));
                    if stored || !overlay.positions.insert((*id, l.seq)) {
                        return Err(format!("room {id}: log position {} is taken", l.seq));
                    }
                }
                Row::UpsertLog(l) => {
                    overlay.positions.insert((*id, l.seq));
                }
                _ => {}
            }
        }
        if work.routed_to_store().is_some() && current_address(overlay).is_none() {
            return Err(format!("room {id} is not stored"));
        }
        Ok(())
    }

    fn apply(&mut self, work: &Work, spans: &mut Spans) {
        match work {
            Work::Room(RoomWrite { room, shard, rows, .. }) => {
                for row in rows {
                    self.apply_row(*room, *shard, row, spans);
                }
                if let (Some(Routed { source, n }), Some(room)) = (work.routed_to_store(), self.rooms.get_mut(room)) {
                    let highest = Arc::make_mut(room).routed.entry(source).or_default();
                    *highest = (*highest).max(n);
                }
            }
            Work::Trim { room: id, log, keys, newest, .. } => {
                let Some(room) = self.rooms.get_mut(id).map(Arc::make_mut) else { return };
                let subject = room.row.subject_seq;
                room.record_deletion(*log);
                room.delete_rows(|seq| seq <= *log && seq != subject);
                room.keys.retain(|_, key| *keys == Seq(0) || key.seq > *keys);
                if *log > Seq(0) {
                    room.row.low = room.row.low.max(log.next());
                    room.row.head = room.row.head.max(*log);
                    let record = RecordRow { key: RecordRow::TRIMMED.into(), body: newest.encode() };
                    room.records.insert(record.key.clone(), record);
                }
                self.end_files(*id, |seq| seq <= *log && seq != subject);
            }
            Work::ExpireVisits { room, runs, .. } => {
                let Some(room) = self.rooms.get_mut(room).map(Arc::make_mut) else { return };
                for run in runs {
                    room.expire_visits(*run);
                }
            }
            // Unlike the SQL backends, the model deletes all rows of a destroyed room immediately, so nothing is left
            // to purge.
            Work::Purge { .. } => {}
            Work::Watermark { lane, path, batch } => {
                if self.lanes.contains_key(lane) {
                    let mark = self.watermarks.entry((*lane, path.clone())).or_default();
                    *mark = (*mark).max(*batch);
                }
            }
            Work::Object { object, .. } => {
                self.objects.insert(object.name.clone(), (**object).clone());
            }
            Work::ObjectGone { name, .. } => {
                self.objects.remove(name);
            }
            Work::Recovery { record, .. } => {
                let stored = self.recoveries.entry(record.request.id.clone()).or_default();
                if stored.stage() <= record.stage() {
                    stored.clone_from(record);
                }
            }
            Work::ServiceBan { ban, .. } => {
                self.service_bans.insert(ban.jid.clone(), ban.clone());
            }
            Work::ServiceBanGone { jid, .. } => {
                self.service_bans.remove(jid);
            }
        }
    }

    fn apply_row(&mut self, id: RoomId, shard: Shard, row: &Row, spans: &mut Spans) {
        match row {
            Row::Room(new) => {
                self.addresses.insert(address(&new.jid), id);
                match self.rooms.get_mut(&id) {
                    None => {
                        self.rooms.insert(id, Arc::new(Room::new(new.clone(), shard)));
                    }
                    Some(room) => {
                        if room.row.jid != new.jid {
                            self.addresses.remove(&address(&room.row.jid));
                        }
                        let low = new.low.max(room.row.low);
                        let room = Arc::make_mut(room);
                        (room.row, room.shard) = (RoomRow { low, ..new.clone() }, shard);
                    }
                }
                return;
            }
            Row::RoomGone => {
                self.end_files(id, |_| true);
                if let Some(room) = self.rooms.remove(&id) {
                    self.addresses.remove(&address(&room.row.jid));
                }
                return;
            }
            Row::Tombstone(tombstone) => {
                self.tombstones.insert(tombstone.jid.clone(), tombstone.clone());
                return;
            }
            Row::File(file, change) => return self.change_file(id, *file, change),
            Row::UpsertLog(entry) => self.end_files(id, |seq| seq == entry.seq),
            _ => {}
        }
        let Some(room) = self.rooms.get_mut(&id).map(Arc::make_mut) else { return };
        match row {
            Row::Room(_) | Row::RoomGone | Row::Tombstone(_) | Row::File(..) => {}
            Row::Vcard(vcard) => room.vcard.clone_from(vcard),
            Row::Occupant(o) => {
                room.occupants.insert(session(&o.jid, &o.nick), o.clone());
            }
            Row::OccupantGone { jid, nick } => {
                room.occupants.remove(&session(jid, nick));
            }
            Row::Presence { jid, nick, presence } => {
                if let Some(o) = room.occupants.get_mut(&session(jid, nick)) {
                    o.presence.clone_from(presence);
                }
            }
            Row::Affiliation(a) => {
                room.affiliations.insert(a.jid.as_str().to_owned(), a.clone());
            }
            Row::AffiliationGone(jid) => {
                room.affiliations.remove(jid.as_str());
            }
            Row::Peering(p) => {
                room.peerings.insert(p.peer.as_str().to_owned(), p.clone());
            }
            Row::PeeringGone(peer) => {
                room.peerings.remove(peer.as_str());
                room.deleted_backlogs.remove(peer.as_str());
            }
            Row::Record(r) => {
                room.records.insert(r.key.clone(), r.clone());
            }
            Row::RecordGone(key) => {
                room.records.remove(key);
            }
            Row::Log(l) => {
                room.log.insert(l.seq, Arc::new(l.clone()));
                spans.extend(id, l.seq);
            }
            Row::UpsertLog(l) => {
                if let Some(old) = room.log.insert(l.seq, Arc::new(l.clone())) {
                    room.delete_digests_of(&old);
                }
            }
            Row::Digest(digest) => {
                room.digests.insert(digest.first, digest.clone());
            }
            Row::FmucKey(k) => {
                let key = (k.origin.as_str().to_owned(), k.id.clone(), k.digest.cast_signed());
                room.keys.entry(key).or_insert_with(|| k.clone());
            }
            Row::Delivered(remote) => {
                room.undelivered.remove(remote);
            }
        }
    }

    /// See [`Backend::trim_batches`].
    pub fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        self.fence(lane)?;
        let confirmed = |path: &Path| self.watermarks.get(&(lane, path.clone())).copied().unwrap_or_default();
        let through = awaited.iter().map(confirmed).fold(released, Batch::min);
        let before = self.batches.len();
        self.batches.retain(|(of, batch), _| *of != lane || *batch > through);
        self.lanes.retain(|_, row| row.open);
        self.watermarks.retain(|(lane, _), _| self.lanes.contains_key(lane));
        Ok((before - self.batches.len()) as u64)
    }

    /// Records what fenced or departed nodes may have failed to deliver. For each room and remote domain, this stores
    /// the first log position that such a node wrote and that the domain has not confirmed. The positions come from
    /// `batches`, which lists the log ranges of each commit. The node's entries in `batches` are then dropped.
    ///
    /// Rooms that had already moved to another node are skipped, because the move recorded their positions.
    fn record_undelivered_from_batches(&mut self) {
        let batches = std::mem::take(&mut self.batches);
        let (open_batches, closed) =
            batches.into_iter().partition(|((lane, _), _)| self.lanes.get(lane).is_some_and(|lane| lane.open));
        self.batches = open_batches;
        let closed: BTreeMap<(Lane, Batch), Vec<Span>> = closed;
        for ((lane, batch), spans) in closed {
            let Some(writer) = self.lanes.get(&lane) else { continue };
            for Span { room, first, .. } in spans {
                let Some(room) = self.rooms.get_mut(&room) else { continue };
                let owner = self.shards.get(&room.shard).and_then(|(owner, _)| *owner);
                if writer.epoch == Epoch(0) && owner != Some(writer.incarnation) {
                    continue;
                }
                let local = room.row.jid.domain().as_str();
                let marks = self.watermarks.range((lane, Path::new("", ""))..).take_while(|((of, _), _)| *of == lane);
                let marks: BTreeMap<&str, Batch> = marks
                    .filter(|((_, path), _)| *path.local == *local)
                    .map(|((_, path), confirmed)| (&*path.remote, *confirmed))
                    .collect();
                let present = room.occupants.values().filter(|occupant| occupant.peering.is_none());
                let present = present.map(|occupant| occupant.jid.domain().as_str());
                let remotes: BTreeSet<&str> = present.chain(marks.keys().copied()).collect();
                let is_unconfirmed = |remote: &&str| marks.get(*remote).is_none_or(|confirmed| batch > *confirmed);
                let unconfirmed: Vec<Box<str>> = remotes.into_iter().filter(is_unconfirmed).map(Into::into).collect();
                for remote in unconfirmed {
                    let from = Arc::make_mut(room).undelivered.entry(remote).or_insert(first);
                    *from = first.min(*from);
                }
            }
        }
    }

    /// Records the first undelivered log positions that a node reports when it gives up shards. Only rooms whose shard
    /// passes `filter` are updated.
    fn record_undelivered(&mut self, undelivered: &[Undelivered], filter: impl Fn(Shard) -> bool) {
        for Undelivered { room, remote, from } in undelivered {
            if let Some(room) = self.rooms.get_mut(room).filter(|room| filter(room.shard)) {
                let first = Arc::make_mut(room).undelivered.entry(remote.clone()).or_insert(*from);
                *first = (*from).min(*first);
            }
        }
    }
}

impl Backend for Model {
    fn reader(&self) -> Result<Box<dyn Reader>, StoreError> {
        Ok(Box::new(self.clone()))
    }
    fn take_over(&mut self, incarnation: Incarnation, now: UnixMs) -> Result<Ownership, StoreError> {
        Ok(Model::take_over(self, incarnation, now))
    }
    fn commit_after(&mut self, lane: Lane, known: Option<Batch>, work: &[Work]) -> Result<Batch, CommitError> {
        Model::commit_after(self, lane, known, work)
    }
    fn resolve(&mut self, lane: Lane, known: Batch) -> Result<Resolved, StoreError> {
        Ok(Model::resolve(self, lane, known))
    }
    fn trim_batches(&mut self, lane: Lane, released: Batch, awaited: &[Path]) -> Result<u64, CommitError> {
        Model::trim_batches(self, lane, released, awaited)
    }
}
