//! Reads what the log has of a page of fetched entries, so that the room can accept the page in one step.
//!
//! The store finds the entries by their ids, because two sites can have logged one under different times. The log reports
//! its changes meanwhile, so the check for a duplicate cannot race with a message that arrives live.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use warren_federation::archive::{
    Archived, Group, Item, Key, Known, MAX_ID_BYTES, Memo, Order, Point, Range, Slot, Unread, key_of,
};
use warren_federation::ids::{long_form, short_form};
use warren_model::amendment::{self, Related};
use warren_model::{ArchiveRef, Query, QueryResult, Seq, UnixMs};
use warren_xmpp::Content;

use super::index::{slot_of, summarise};
use super::{Purpose, Repair};
use crate::feature::retract;
use crate::state::{DecodedRow, RoomInfo};

/// The limit on the local entries that have the same times as those of one response.
const MAX_SIMULTANEOUS_ENTRIES: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Lookup {
    /// The number of the request that the page answers.
    request: u64,
    pub used_at: Duration,
    pub known: Known,
    /// The keys of the page's entries, and of those that they retract.
    wanted: BTreeSet<Key>,
    /// The entries whose retractions have not been read yet.
    unchecked: Vec<amendment::Key>,
    is_read: bool,
    memo: Memo,
    /// For each time in the page, the result of [`warren_federation::archive::Index::first_newer`].
    places: BTreeMap<UnixMs, Option<Seq>>,
}

impl Lookup {
    /// Applies a row that the room has appended or rewritten.
    pub(super) fn follow(&mut self, logged: &DecodedRow, slot: Slot) {
        if !logged.is_recovered() {
            self.places.retain(|_, newer| newer.is_some());
        }
        if let Slot::Entry(point, item, _) = slot {
            self.known.add(point, item);
        }
        if let Some(target) = retract::target_of_row(logged) {
            self.known.add_retraction(&logged.row, &target);
        }
    }

    fn add_related(&mut self, Related { rows, cut_at }: Related, info: &RoomInfo) {
        for logged in rows.into_iter().filter_map(DecodedRow::decode) {
            if let Some((point, item)) = summarise(&logged, info).filter(|((_, key), _)| self.wanted.contains(key)) {
                self.known.add(point, item);
            }
            if let Some(target) = retract::target_of_row(&logged) {
                self.known.add_retraction(&logged.row, &target);
            }
        }
        // A key that fills a result alone is not read again. Its newest rows would have the retraction.
        let highest = self.unchecked.iter().max().copied();
        self.unchecked.retain(|key| Some(*key) <= cut_at && Some(*key) != highest);
    }
}

/// The ways in which the log can have the message `id` of the room `by`.
fn references(id: &str, by: &BareJid, info: &RoomInfo) -> impl Iterator<Item = ArchiveRef> + use<> {
    let other_form = long_form(id, by).or_else(|| short_form(id).map(Box::from));
    let position = info.keys().decode(id).map(|(epoch, seq)| ArchiveRef::Row(epoch, seq));
    [Some(id.into()), other_form].into_iter().flatten().map(ArchiveRef::Id).chain(position)
}

fn target_of(entry: &Archived) -> Option<Box<str>> {
    // Few messages are retractions, so check for the element before parsing.
    if !entry.xml.windows(b"<retract".len()).any(|bytes| bytes == b"<retract") {
        return None;
    }
    retract::target(&Content::parse(&entry.xml).ok()?).filter(|id| id.len() <= MAX_ID_BYTES)
}

impl Repair<'_> {
    /// What the log has of the page from `source` that the room is accepting.
    pub(super) fn known(&self, source: &BareJid) -> Option<&Known> {
        Some(&self.room.peer_features.repairs.lookups.get(source)?.known)
    }

    pub(super) fn known_item(&self, source: &BareJid, key: Key) -> Option<Item> {
        self.known(source)?.get(key)
    }

    /// The position of the first entry that is newer than one of the page from `source`.
    pub(super) fn first_newer(&self, source: &BareJid, time: UnixMs) -> Option<Seq> {
        let place = self.room.peer_features.repairs.lookups.get(source).and_then(|lookup| lookup.places.get(&time));
        // The room has replaced a future time by the present one, which only the last block can exceed.
        place.copied().unwrap_or_else(|| self.archive_index().first_newer(time).ok()?)
    }

    /// Returns true when [`Self::known`] has all that the response to `request` needs. The index must be ready.
    pub(super) fn look_up(&mut self, source: &BareJid, request: u64, entries: &[Archived]) -> bool {
        let Some(mut lookup) = self.repairs().lookups.remove(source).filter(|lookup| lookup.request == request) else {
            self.start_lookup(source, request, entries);
            return false;
        };
        lookup.used_at = self.now.mono;
        let is_complete = lookup.is_read && {
            let result = self.survey_page(&mut lookup, entries);
            self.or_read(result).is_some()
        };
        self.repairs().lookups.insert(source.clone(), lookup);
        is_complete
    }

    fn start_lookup(&mut self, source: &BareJid, request: u64, entries: &[Archived]) {
        let info = &self.room.info;
        let mut lookup = Lookup { request, used_at: self.now.mono, ..Lookup::default() };
        let mut refs = Vec::new();
        // The database may refuse the id of a malformed entry.
        for entry in entries.iter().filter(|entry| entry.is_well_formed(usize::MAX)) {
            lookup.unchecked.push(amendment::Key::of_stanza_id(&entry.id));
            for id in [Some(&entry.id), target_of(entry).as_ref()].into_iter().flatten() {
                lookup.wanted.insert(key_of(id, &entry.by));
                refs.extend(references(id, &entry.by, info));
            }
        }
        // Retention spares the subject, but the store does not find it by its id then.
        if let Some(subject) = self.room.log.subject() {
            lookup.follow(subject, slot_of(subject, info));
        }
        let query = Query::Related { room: info.id(), keys: lookup.unchecked.clone(), refs };
        self.repairs().lookups.insert(source.clone(), lookup);
        self.read_for_repair(Purpose::Lookup(source.clone(), request), query);
    }

    pub(super) fn on_lookup_read(&mut self, source: BareJid, request: u64, answer: QueryResult) {
        let repairs = &mut self.room.peer_features.repairs;
        let Some(lookup) = repairs.lookups.get_mut(&source).filter(|lookup| lookup.request == request) else { return };
        let room = self.room.info.id();
        match answer {
            QueryResult::Related(related) => {
                lookup.add_related(related, &self.room.info);
                // The last read covers what retention has deleted up to the earlier ones.
                let query = if lookup.unchecked.is_empty() {
                    Query::Trimmed { room }
                } else {
                    Query::Related { room, keys: lookup.unchecked.clone(), refs: Vec::new() }
                };
                self.read_for_repair(Purpose::Lookup(source, request), query);
            }
            QueryResult::Trimmed(trimmed) => {
                lookup.is_read = true;
                repairs.trimmed = trimmed;
            }
            _ => {}
        }
    }

    /// The local entries that have one of these times.
    pub(super) fn entries_at(&self, memo: &mut Memo, times: &BTreeSet<UnixMs>) -> Result<Vec<(Point, Item)>, Unread> {
        let Some((first, last)) = times.first().zip(times.last()) else { return Ok(Vec::new()) };
        let ranges: Vec<_> = times.iter().map(|time| Range::of_times(*time, *time)).collect();
        let is_listed = |group: &Group<'_>| group.is_in_any(&ranges);
        let mut survey = self.archive_index().survey(memo, ("simultaneous", 0), &is_listed);
        survey.find(Range::of_times(*first, *last), Order::Oldest, 0, MAX_SIMULTANEOUS_ENTRIES)
    }

    /// Finds the entries that may be the same under another id, and the places of the new ones.
    fn survey_page(&self, lookup: &mut Lookup, entries: &[Archived]) -> Result<(), Unread> {
        let index = self.archive_index();
        let new = entries.iter().filter(|entry| lookup.known.get(key_of(&entry.id, &entry.by)).is_none());
        let times: BTreeSet<_> = new.map(|entry| entry.time).collect();
        let Some((first, last)) = times.first().zip(times.last()) else { return Ok(()) };
        for (point, item) in self.entries_at(&mut lookup.memo, &times)? {
            lookup.known.add(point, item);
        }
        for run in self.room.log.order().runs().iter().filter(|run| run.first_at <= run.last_at) {
            let is_in_run = |group: &Group<'_>| group.is_between(run.first, run.last);
            for time in times.range(run.first_at..run.last_at) {
                let later = Range::of_times(UnixMs(time.0 + 1), run.last_at);
                let mut survey = index.survey(&mut lookup.memo, ("run", run.first.0), &is_in_run);
                if let Some((point, item)) = survey.first(later, Order::Oldest)? {
                    lookup.known.add(point, item);
                }
            }
        }
        for time in [first, last].into_iter().chain(&times) {
            if !lookup.places.contains_key(time) {
                let common = lookup.places.get(first).filter(|place| lookup.places.get(last) == Some(place));
                let place = common.copied().map_or_else(|| index.first_newer(*time), Ok)?;
                lookup.places.insert(*time, place);
            }
        }
        Ok(())
    }
}
