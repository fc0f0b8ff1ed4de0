//! Queries on the in-memory model.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use jid::BareJid;
use warren_model::amendment::{Key, MAX_AMENDMENT_ROWS, Related};
use warren_model::log_summary::Totals;
use warren_model::query::Trimmed;
use warren_model::search::{Candidates, Lookup};
use warren_model::{
    Batch, Body, Lane, LogKind, LogRow, Object, RecordRow, RoomConfig, RoomId, RoomRow, RoomRows, Routed, Seq,
    Undelivered,
};

use super::{Model, Room, address};
use crate::search::lookup::MAX_ROWS;
use crate::types::{counted_bytes, scan_range};
use crate::{
    ArchiveRef, Backlog, LaneRow, LoadLimits, MAX_LOG_PAGE_BYTES, Query, QueryResult, Reader, RoomSummary, RowSize,
    Span, StoreError, WrittenRange, amendments,
};

impl Room {
    fn head(&self) -> Seq {
        self.log.last_key_value().map_or(self.row.head, |(last, _)| self.row.head.max(*last))
    }
}

/// Queries.
impl Model {
    /// Infallible version of [`Reader::read`].
    pub fn run_query(&self, query: &Query) -> QueryResult {
        match query {
            Query::Room { jid, limits: window } => QueryResult::Room {
                rows: self.load_room(jid, *window).map(Box::new),
                object: self.declaration(jid).map(|(object, _)| Box::new(object.clone())),
                tombstone: self
                    .tombstones
                    .get(jid)
                    .filter(|_| !self.addresses.contains_key(&address(jid)))
                    .cloned()
                    .map(Box::new),
            },
            // The model has no tags, and skips nothing.
            Query::Page { room, after, max } | Query::FilteredPage { room, after, max, .. } => {
                QueryResult::Log(self.page(*room, *after, *max))
            }
            Query::Totals { room } => QueryResult::Totals(self.totals(*room)),
            Query::PeerPage { room, peer, after, max } => QueryResult::PeerPage {
                rows: self.page(*room, *after, *max),
                deleted: self.rooms.get(room).and_then(|room| room.deleted_backlogs.get(peer.as_str())).copied(),
                deleted_until: self.trimmed(*room).newest.logged,
            },
            Query::Peerings { room } => QueryResult::Peerings(
                self.rooms.get(room).iter().flat_map(|room| room.peerings.values()).cloned().collect(),
            ),
            Query::Owed { room, peer, after, through } => {
                QueryResult::Owed(self.rooms.get(room).map_or_default(|room| room.owed(peer, *after, *through)))
            }
            Query::Find { room, refs: marks } => {
                QueryResult::Positions(marks.iter().map(|mark| self.find(*room, mark)).collect())
            }
            Query::Messages { room, after, before, backwards: back, max } => {
                QueryResult::Log(self.messages(*room, (*after, *before), *back, *max))
            }
            Query::Search(lookup) => QueryResult::Candidates(self.candidates(lookup)),
            Query::Related { room, keys, refs } => QueryResult::Related(self.related(*room, keys, refs)),
            Query::Trimmed { room } => QueryResult::Trimmed(self.trimmed(*room)),
            Query::RowSizes { room, after, max } => QueryResult::RowSizes(self.row_sizes(*room, *after, *max)),
            Query::OldKeys { room, keep, max } => QueryResult::Position(self.old_keys(*room, *keep, *max)),
            Query::Backlog => QueryResult::Backlog(Box::new(self.backlog())),
            Query::Occupied => QueryResult::Occupied(self.occupied()),
            Query::Rooms { domain, after, max } => QueryResult::Rooms(self.rooms(domain, after.as_ref(), *max)),
            Query::RoomSummary { domain, room } => {
                let listed = self.rooms(domain, None, usize::MAX).into_iter();
                QueryResult::Rooms(listed.filter(|summary| summary.id == *room).collect())
            }
            Query::Memberships { user, others } => QueryResult::Memberships(self.memberships(user, others)),
            Query::Recoveries => QueryResult::Recoveries(self.recoveries.values().cloned().collect()),
            Query::SharedRooms { domain, sites, after, max } => {
                QueryResult::SharedRooms(self.shared_rooms(domain, sites, after, *max))
            }
            // They are written like accounts, which the model lacks.
            Query::PeerProtocols => QueryResult::PeerProtocols(std::collections::BTreeMap::new()),
            Query::ServiceBans => QueryResult::ServiceBans(self.service_bans.values().cloned().collect()),
            Query::Digests { room, from, max } => {
                let digests = self.rooms.get(room).into_iter().flat_map(|room| room.digests.range(from..));
                QueryResult::Digests(digests.take(*max).map(|(_, digest)| digest.clone()).collect())
            }
            Query::File(query) => self.query_files(query),
            Query::Objects => QueryResult::Objects(self.objects.values().map(Into::into).collect()),
        }
    }

    fn memberships(&self, user: &BareJid, others: &[BareJid]) -> warren_model::query::Memberships {
        let rooms = || self.addresses.values().filter_map(|id| self.rooms.get(id));
        let entries = rooms().flat_map(|room| room.affiliations.values().map(move |row| (&room.row.jid, row)));
        let entries = entries.filter(|(_, row)| row.jid == *user || others.contains(&row.jid));
        let keys = warren_model::query::Memberships::record_keys(user, others);
        let records = rooms().flat_map(|room| keys.iter().map(move |key| (room, key)));
        let records = records.filter(|(room, key)| room.records.contains_key(key.as_str()));
        warren_model::query::Memberships {
            entries: entries.map(|(room, row)| (room.clone(), row.clone())).collect(),
            records: records.map(|(room, key)| (room.row.jid.clone(), key.clone())).collect(),
        }
    }

    /// Infallible version of [`Reader::load_room`].
    pub fn load_room(&self, jid: &BareJid, window: LoadLimits) -> Option<RoomRows> {
        let room = self.rooms.get(self.addresses.get(&address(jid))?)?;
        let head = room.head();
        let messages = room.log.values().rev().filter(|row| row.kind == LogKind::Message);
        let mut bytes = 0;
        let fits = |row: &&Arc<LogRow>| {
            bytes += row.payload.len();
            bytes <= window.bytes
        };
        let mut history: Vec<_> = messages.take(window.messages).take_while(fits).map(|row| (**row).clone()).collect();
        history.reverse();
        let mut occupants: Vec<_> = room.occupants.values().cloned().collect();
        occupants.sort_by_key(|o| o.join_seq);
        let mut keys: Vec<_> = if window.keys == 0 { Vec::new() } else { room.keys.values().cloned().collect() };
        keys.sort_by_key(|k| k.seq);
        Some(RoomRows {
            room: RoomRow { head, ..room.row.clone() },
            vcard: room.vcard.clone(),
            legacy_head: Seq(0),
            occupants,
            affiliations: room.affiliations.values().cloned().collect(),
            peerings: room.peerings.values().cloned().collect(),
            records: room.records.values().cloned().collect(),
            history,
            subject: room.log.get(&room.row.subject_seq).map(|row| (**row).clone()),
            fmuc_keys: keys.split_off(keys.len().saturating_sub(window.keys)),
            routed: room.routed.iter().map(|(source, n)| Routed { source: *source, n: *n }).collect(),
            undelivered: room
                .undelivered
                .iter()
                .map(|(remote, from)| Undelivered { room: room.row.id, remote: remote.clone(), from: *from })
                .collect(),
        })
    }

    /// The id of a room and the last position of its log. This is much cheaper than [`Self::load_room`].
    pub fn room_head(&self, jid: &BareJid) -> Option<(RoomId, Seq)> {
        let room = self.rooms.get(self.addresses.get(&address(jid))?)?;
        Some((room.row.id, room.head()))
    }

    fn room_jid(&self, room: RoomId) -> Option<BareJid> {
        self.rooms.get(&room).map(|r| r.row.jid.clone())
    }

    /// Infallible version of [`Reader::page`].
    pub fn page(&self, room: RoomId, after: Seq, max: usize) -> Vec<LogRow> {
        let Some(room) = self.rooms.get(&room) else { return Vec::new() };
        let mut bytes = 0;
        let within_limit = |(_, row): &(&Seq, &Arc<LogRow>)| {
            let before = bytes;
            bytes += row.payload.len();
            before < MAX_LOG_PAGE_BYTES
        };
        let rows = room.log.range((Excluded(after), Unbounded)).take(max).take_while(within_limit);
        rows.map(|(_, row)| (**row).clone()).collect()
    }

    fn find(&self, room: RoomId, mark: &ArchiveRef) -> Option<Seq> {
        let room = self.rooms.get(&room)?;
        let mut rows = room.log.range(room.row.low..).map(|(_, row)| row);
        let found = match mark {
            ArchiveRef::Row(epoch, seq) => rows.find(|row| row.seq == *seq && row.epoch == *epoch && is_archived(row)),
            ArchiveRef::Id(id) => rows.find(|row| row.id.as_ref() == Some(id) && is_archived(row)),
            ArchiveRef::Since(at) => {
                let before = rows.take_while(|row| row.at < *at).last();
                return Some(before.map_or(room.row.low, |row| row.seq.next()));
            }
        };
        found.map(|row| row.seq)
    }

    fn messages(&self, room: RoomId, (after, before): (Seq, Seq), back: bool, max: usize) -> Vec<LogRow> {
        let Some(room) = self.rooms.get(&room).filter(|_| after.next() < before) else { return Vec::new() };
        let (after, before) = scan_range(after, before, back);
        let archived =
            room.log.range((Excluded(after), Excluded(before))).map(|(_, row)| row).filter(|row| is_archived(row));
        let mut bytes = 0;
        let within_limit = |row: &&Arc<LogRow>| {
            bytes += row.payload.len();
            bytes - row.payload.len() < MAX_LOG_PAGE_BYTES
        };
        if back {
            let mut rows: Vec<_> =
                archived.rev().take(max).take_while(within_limit).map(|row| (**row).clone()).collect();
            rows.reverse();
            return rows;
        }
        archived.take(max).take_while(within_limit).map(|row| (**row).clone()).collect()
    }

    fn related(&self, id: RoomId, keys: &[Key], refs: &[ArchiveRef]) -> Related {
        let Some(room) = self.rooms.get(&id) else { return Related::default() };
        let keyed = room.log.range(room.row.low..).filter_map(|(_, row)| Some((amendments::key_of(row)?, &**row)));
        let mut found: Vec<_> = keyed.filter(|(key, _)| keys.contains(key)).collect();
        found.sort_unstable_by_key(|(key, row)| (*key, row.seq));
        let mut bytes = 0;
        let within_limit = |(_, row): &(Key, &LogRow)| {
            bytes += row.payload.len();
            bytes - row.payload.len() < MAX_LOG_PAGE_BYTES
        };
        let found = found.into_iter().rev().take(MAX_AMENDMENT_ROWS).take_while(within_limit);
        let referenced = refs.iter().filter_map(|reference| room.log.get(&self.find(id, reference)?));
        let referenced = referenced.filter(|row| is_archived(row)).map(|row| (**row).clone());
        amendments::related(found.map(|(key, row)| (key, row.clone())).collect(), referenced.collect())
    }

    /// The model has no search index, so every message is a candidate.
    fn candidates(&self, lookup: &Lookup) -> Candidates {
        let Some(room) = self.rooms.get(&lookup.room) else { return Candidates::default() };
        let rows = room.log.range(room.row.low..).map(|(_, row)| &**row);
        let rows = rows.filter(|row| row.kind == LogKind::Message && lookup.after < row.seq && row.seq < lookup.before);
        let rows: Vec<_> = if lookup.backwards {
            rows.rev().take(MAX_ROWS).cloned().collect()
        } else {
            rows.take(MAX_ROWS).cloned().collect()
        };
        Candidates { resume: rows.get(MAX_ROWS - 1).map(|row| row.seq), rows, unindexed_from: Seq(0) }
    }

    /// Infallible version of [`Reader::row_sizes`].
    pub fn row_sizes(&self, id: RoomId, after: Seq, max: usize) -> Vec<RowSize> {
        let Some(room) = self.rooms.get(&id) else { return Vec::new() };
        let undelivered = room.undelivered.values().min().copied().unwrap_or(Seq(u64::MAX));
        let spans: Vec<&Span> = self.batches.values().flatten().filter(|span| span.room == id).collect();
        let rows = room.log.range((Excluded(after), Unbounded)).filter(|(seq, _)| **seq != room.row.subject_seq);
        rows.take(max)
            .map(|(seq, row)| RowSize {
                seq: *seq,
                first: row.first_position(),
                kind: row.kind,
                at: row.at,
                sent_at: row.sent_at,
                message: row.kind == LogKind::Message,
                is_by_user: row.kind == LogKind::Message && !row.nick.is_empty(),
                bytes: counted_bytes(row),
                undelivered: *seq >= undelivered || spans.iter().any(|span| (span.first..=span.last).contains(seq)),
            })
            .collect()
    }

    fn totals(&self, id: RoomId) -> Totals {
        let Some(room) = self.rooms.get(&id) else { return Totals::default() };
        let mut totals = Totals::default();
        for row in room.log.values().filter(|row| row.seq != room.row.subject_seq) {
            totals.through = row.seq;
            totals.messages += u64::from(row.kind == LogKind::Message);
            totals.bytes += counted_bytes(row);
            if matches!(row.kind, LogKind::Join | LogKind::Leave) {
                totals.first_visit.get_or_insert((row.seq, row.at));
            }
        }
        totals
    }

    fn trimmed(&self, id: RoomId) -> Trimmed {
        let Some(room) = self.rooms.get(&id) else { return Trimmed::default() };
        let body = |key: &str| room.records.get(key).map(|record| &record.body[..]);
        let oldest = room.log.range(room.row.low..).next().map(|(_, row)| row.at);
        Trimmed::from_stored(room.row.low, body(RecordRow::TRIMMED), oldest, body(RecordRow::ALERTS_HELD))
    }

    /// Infallible version of [`Reader::old_keys`].
    pub fn old_keys(&self, room: RoomId, keep: usize, max: usize) -> Seq {
        let Some(room) = self.rooms.get(&room) else { return Seq(0) };
        let mut keys: Vec<Seq> = room.keys.values().map(|key| key.seq).collect();
        keys.sort_unstable();
        let old = keys.len().saturating_sub(keep).min(max);
        keys[..old].last().copied().unwrap_or_default()
    }

    fn written(&self, lane: Lane, after: Batch) -> Vec<WrittenRange> {
        let after = Batch(after.0.saturating_add(1));
        let batches = self.batches.range((lane, after)..=(lane, Batch(u64::MAX)));
        let spans = batches.flat_map(|((_, batch), spans)| spans.iter().map(|s| (*batch, *s)));
        spans
            .filter_map(|(batch, Span { room: id, first, last })| {
                Some(WrittenRange { room: self.room_jid(id)?, id, batch, first, last })
            })
            .collect()
    }

    /// Returns the [`LaneRow`] (the commit counter) of every node process. Fenced processes are included until
    /// [`Self::trim_batches`] deletes their rows.
    pub fn lanes(&self) -> Vec<LaneRow> {
        self.lanes.values().copied().collect()
    }

    /// Infallible version of [`Reader::backlog`].
    pub fn backlog(&self) -> Backlog {
        let written = |lane: &Lane| {
            let lane = *lane;
            self.written(lane, Batch(0)).into_iter().map(move |written| (lane, written))
        };
        Backlog {
            lanes: self.lanes(),
            written: self.lanes.keys().flat_map(written).collect(),
            watermarks: self.watermarks.iter().map(|((lane, path), batch)| (*lane, path.clone(), *batch)).collect(),
        }
    }

    /// Infallible version of [`Reader::occupied`].
    pub fn occupied(&self) -> Vec<BareJid> {
        let rooms = self.addresses.values().filter_map(|id| self.rooms.get(id));
        rooms
            .filter(|room| {
                !room.occupants.is_empty()
                    || !room.undelivered.is_empty()
                    || room.records.contains_key(RecordRow::AWAKE)
            })
            .map(|room| room.row.jid.clone())
            .collect()
    }

    fn shared_rooms(&self, domain: &str, sites: &[Box<str>; 2], after: &str, max: usize) -> Vec<BareJid> {
        let is_shared = |key: &str| key.starts_with("shares ") || key.starts_with("conversation ");
        let names_site = |key: &str| sites.iter().any(|site| key.ends_with(&format!("@{site}")));
        self.addresses
            .iter()
            .filter(|((room_domain, localpart), _)| room_domain == domain && localpart.as_str() > after)
            .filter_map(|(_, id)| self.rooms.get(id))
            .filter(|room| {
                room.peerings.keys().any(|peer| names_site(peer))
                    || room.records.keys().any(|key| names_site(key) || is_shared(key))
            })
            .take(max)
            .map(|room| room.row.jid.clone())
            .collect()
    }

    /// Infallible version of [`Reader::rooms`].
    pub fn rooms(&self, domain: &str, after: Option<&BareJid>, max: usize) -> Vec<RoomSummary> {
        let local = |jid: &BareJid| address(jid).1;
        let rooms = self.addresses.range((domain.to_owned(), String::new())..);
        rooms
            .take_while(|((d, _), _)| d == domain)
            .filter(|((_, l), _)| after.is_none_or(|a| *l > local(a)))
            .take(max)
            .filter_map(|(_, id)| self.rooms.get(id))
            .map(|r| RoomSummary {
                id: r.row.id,
                jid: r.row.jid.clone(),
                config: r.row.config.clone(),
                declared: self.declaration(&r.row.jid).map(|(_, config)| config.retention),
            })
            .collect()
    }

    /// Returns the object that declares a room, and the room's configuration in it.
    fn declaration(&self, room: &BareJid) -> Option<(&Object, &RoomConfig)> {
        self.objects.values().find_map(|object| match &object.body {
            Body::Room { jid, config, .. } if jid == room => Some((object, config)),
            _ => None,
        })
    }
}

/// Returns whether archive queries return this row.
fn is_archived(row: &LogRow) -> bool {
    matches!(row.kind, LogKind::Message | LogKind::Subject)
}

impl Reader for Model {
    fn read(&mut self, query: &Query) -> Result<QueryResult, StoreError> {
        Ok(self.run_query(query))
    }
}
