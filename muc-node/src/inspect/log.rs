//! Reads a room's log, starting at a sequence number or a time.

use jid::BareJid;
use jiff::Timestamp;
use warren_admin::{Error, ErrorKind, Reply};
use warren_model::search::{Lookup, Match};
use warren_model::{ArchiveRef, LogRow, Query, QueryResult, RoomId, Seq, UnixMs};
use warren_room::ids::Keys;
use warren_room::search::SearchText;
use warren_store::{Reader, StoreError};

use super::entry::Entry;
use super::{Listing, no_such_room, record, store_error};
use crate::store::StoreUrl;
use crate::store::queries::{UNUSED_ROOM, load_room, next_page};

const MATCHES_PER_LOOKUP: usize = 256;

/// A cursor over a room's log, which yields one `Record` for each entry. It can be read again after it has reached the
/// end, and then yields the entries that were committed in the meantime.
pub struct RoomLog {
    room: BareJid,
    id: RoomId,
    keys: Keys,
    after: Seq,
    since: UnixMs,
    text: Option<SearchText>,
    retention_note: Option<String>,
}

impl RoomLog {
    /// Opens the log at the first entry whose sequence number is above `after` and that is not older than `since`.
    /// With `text`, it yields only the matching messages. `url` names the store in errors.
    ///
    /// # Errors
    /// If the store cannot be read or the room does not exist.
    pub fn open(
        store: &mut dyn Reader,
        url: &StoreUrl,
        room: &BareJid,
        after: Option<u64>,
        since: Option<Timestamp>,
        text: Option<&str>,
    ) -> Result<Self, Error> {
        let rows = load_room(store, room).map_err(store_error)?.ok_or_else(|| no_such_room(room, url))?;
        let (id, low) = (rows.room.id, rows.room.low);
        let after = Seq(after.unwrap_or(0));
        let since = since.map(|since| UnixMs(since.as_millisecond().try_into().unwrap_or(0)));
        let first = since.map_or(Ok(Seq(0)), |since| first_position(store, id, since))?;
        let retention_note = (low.0 > after.0.saturating_add(1) && first <= low).then(|| {
            format!("the log of {room} begins at {low}: retention (spec.archive) has deleted the earlier entries")
        });
        Ok(Self {
            room: room.clone(),
            id,
            keys: Keys::of(&rows),
            after: after.max(Seq(first.0.saturating_sub(1))),
            since: since.unwrap_or_default(),
            text: text.map(SearchText::parse).transpose().map_err(|why| Error::new(ErrorKind::Invalid, why))?,
            retention_note,
        })
    }

    /// Whether a manifest declares the room, but nothing is stored for it yet. If so, the cursor yields no entries
    /// until [`Self::refresh`] finds that the room has been stored.
    pub fn is_unused(&self) -> bool {
        self.id == UNUSED_ROOM
    }

    /// Looks the room up again, to notice that it was destroyed or used for the first time.
    ///
    /// # Errors
    /// If the store cannot be read or the room no longer exists.
    pub fn refresh(&mut self, store: &mut dyn Reader) -> Result<(), Error> {
        let rows = load_room(store, &self.room).map_err(store_error)?;
        let Some(rows) = rows.filter(|rows| self.is_unused() || rows.room.id == self.id) else {
            return Err(Error::new(ErrorKind::NotFound, format!("the room {} was destroyed", self.room)));
        };
        (self.id, self.keys) = (rows.room.id, Keys::of(&rows));
        Ok(())
    }
}

impl Listing for RoomLog {
    fn next_page(&mut self, store: &mut dyn Reader) -> Result<Option<Vec<Reply>>, Error> {
        if let Some(note) = self.retention_note.take() {
            return Ok(Some(vec![Reply::Note(note)]));
        }
        let rows = match &self.text {
            Some(text) => next_matches(store, self.id, text, &mut self.after),
            None => next_page(store, self.id, &mut self.after),
        };
        let Some(rows) = rows.map_err(store_error)? else { return Ok(None) };
        // If `since` is in the future, entries that are committed after `open` can still be older than it.
        let rows = rows.iter().filter(|row| row.at >= self.since);
        Ok(Some(rows.map(|row| record(&Entry::of(row, &self.keys))).collect()))
    }
}

/// Like [`next_page`], for the messages that have `text`.
fn next_matches(
    store: &mut dyn Reader,
    room: RoomId,
    text: &SearchText,
    after: &mut Seq,
) -> Result<Option<Vec<LogRow>>, StoreError> {
    let query = Query::Search(Lookup {
        room,
        terms: text.terms().collect(),
        mode: Match::All,
        after: *after,
        before: Seq(u64::MAX),
        backwards: false,
        wanted: MATCHES_PER_LOOKUP,
    });
    let QueryResult::Candidates(mut candidates) = store.read(&query)? else {
        unreachable!("the result does not match the query");
    };
    let Some(reached) = candidates.resume.or(candidates.rows.last().map(|row| row.seq)) else { return Ok(None) };
    *after = reached;
    candidates.rows.retain(|row| text.matches(row));
    Ok(Some(candidates.rows))
}

pub(crate) fn first_position(store: &mut dyn Reader, room: RoomId, since: UnixMs) -> Result<Seq, Error> {
    Ok(match store.read(&Query::Find { room, refs: vec![ArchiveRef::Since(since)] }).map_err(store_error)? {
        QueryResult::Positions(positions) => positions.into_iter().flatten().next().unwrap_or_default(),
        _ => Seq(0),
    })
}
