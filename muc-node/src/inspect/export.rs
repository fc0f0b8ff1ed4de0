//! Exports the stored data of a room, or of a user in the accounts and in all rooms.

mod account;
pub(super) mod files;

use std::collections::{BTreeSet, btree_set};

use jid::BareJid;
use serde::Serialize;
use warren_admin::{Error, ErrorKind, Progress, Reply};
use warren_model::files::{FileId, FileQuery};
use warren_model::log_summary::{Filter, Tag};
use warren_model::{Affiliation, AffiliationRow, Ban, LogKind, LogRow, RoomConfig, RoomId, Seq};
use warren_room::ids::Keys;
use warren_room::payload::Payload;
use warren_room::stored_config;
use warren_store::{Reader, StoreError};

use self::files::Queue;
use super::entry::Entry;
use super::{Listing, domain, no_such_room, store_error};
use crate::args::ensure_single_user;
use crate::store::StoreUrl;
use crate::store::queries::{
    self, Author, all_rooms, imported_occupant_id, load_room, next_filtered_page, next_page, uploads,
};

/// The number of rooms between two progress reports.
const PROGRESS_STEP_ROOMS: usize = 100;

/// One line of the export. The record's `kind` field is `room`, `affiliation`, `hat` (XEP-0317), `file`, `data`, the
/// kind of a log entry, or one of those in [`account`].
#[derive(Serialize)]
struct Line<'a, T> {
    room: &'a BareJid,
    #[serde(flatten)]
    record: T,
}

#[derive(Serialize)]
struct RoomRecord {
    kind: &'static str,
    title: String,
    description: String,
    /// The user who created the room.
    by: Option<BareJid>,
    /// The subject of a user's export, by which `restore` recognises one.
    #[serde(skip_serializing_if = "Option::is_none")]
    jid: Option<BareJid>,
}

#[derive(Serialize)]
struct AffiliationRecord {
    kind: &'static str,
    jid: BareJid,
    affiliation: &'static str,
    nick: Option<Box<str>>,
    reason: Option<String>,
}

#[derive(Serialize)]
struct HatRecord {
    kind: &'static str,
    jid: BareJid,
    title: String,
}

#[derive(Serialize)]
struct LogRecord {
    #[serde(flatten)]
    entry: Entry,
    /// All child elements of a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    xml: Option<String>,
    /// The room at another site that assigned the message's id. `None` if the exported room itself assigned it.
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<BareJid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lang: Option<Box<str>>,
    /// The element that clients see in place of a retracted message.
    #[serde(skip_serializing_if = "Option::is_none")]
    tombstone: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    files: Vec<FileId>,
}

/// An export in progress. It yields one `Record` for each line.
pub struct Export {
    url: StoreUrl,
    domain: Box<str>,
    /// The room or the user.
    subject: BareJid,
    is_user: bool,
    total_rooms: usize,
    remaining_rooms: btree_set::IntoIter<BareJid>,
    current: Option<RoomExport>,
    queue: Queue,
    has_records: bool,
    /// The number of messages that have one of the user's nicknames, but no known author.
    unattributed: usize,
    finished: bool,
}

impl Export {
    /// Starts an export. `jid` is treated as a room if it has this service's domain, and otherwise as a user. `url`
    /// names the store in errors.
    ///
    /// # Errors
    /// If the store cannot be read or has no MucService.
    pub fn open(store: &mut dyn Reader, url: &StoreUrl, jid: &BareJid) -> Result<Self, Error> {
        let domain = domain(store)?;
        let is_user = jid.domain().as_str() != &*domain;
        let rooms = if is_user { all_rooms(store, &domain).map_err(store_error)? } else { [jid.clone()].into() };
        // An account and an unposted upload have no room, so their records name the service's domain.
        let mut queue = Queue::default();
        if is_user && let Ok(service) = BareJid::new(&domain) {
            let clients = queries::service(store).map_err(store_error)?.and_then(|service| service.clients);
            if let Some(name) = jid.node()
                && clients.is_some_and(|clients| *clients.domain == *jid.domain().as_str())
            {
                let records = url.accounts().and_then(|mut db| account::records(&mut db, &service, jid, name.as_str()));
                // One page each, because an avatar can be large.
                records.map_err(store_error)?.into_iter().for_each(|record| queue.push_records(vec![record]));
            }
            for file in uploads(store, jid).map_err(store_error)?.iter().filter(|file| file.room.is_none()) {
                queue.push_file(&service, file);
            }
        }
        Ok(Self {
            url: url.clone(),
            domain,
            subject: jid.clone(),
            is_user,
            total_rooms: rooms.len(),
            remaining_rooms: rooms.into_iter(),
            current: None,
            queue,
            has_records: false,
            unattributed: 0,
            finished: false,
        })
    }

    /// Starts exporting a room. Returns the records of its settings, affiliations and hats, which precede its log
    /// entries.
    fn begin_room(&mut self, store: &mut dyn Reader, jid: BareJid) -> Result<Vec<Reply>, Error> {
        let Some(rows) = load_room(store, &jid).map_err(store_error)? else {
            // A user's export visits all rooms, and skips one that was destroyed after the export began.
            return if self.is_user { Ok(Vec::new()) } else { Err(no_such_room(&jid, &self.url)) };
        };
        let (config, keys) = (stored_config(&rows.room.config).unwrap_or_default(), Keys::of(&rows));
        let is_included = |user: &BareJid| !self.is_user || *user == self.subject;
        let mut records = Vec::new();
        let by = config.owners.user_created.as_ref().and_then(|creation| creation.by.clone());
        if !self.is_user || by.as_ref() == Some(&self.subject) {
            let (title, description) = (config.title.clone(), config.description.clone());
            let user = self.is_user.then(|| self.subject.clone());
            records.push(line(&jid, RoomRecord { kind: "room", title, description, by, jid: user }));
        }
        for row in rows.affiliations.into_iter().filter(|row| is_included(&row.jid)) {
            let AffiliationRow { jid: user, value, reason, nick, .. } = row;
            let affiliation = value.as_str();
            records.push(line(&jid, AffiliationRecord { kind: "affiliation", jid: user, affiliation, nick, reason }));
        }
        for hat in config.owners.hats.values() {
            for user in hat.given_to.iter().filter(|user| is_included(user)) {
                records.push(line(&jid, HatRecord { kind: "hat", jid: user.clone(), title: hat.title.clone() }));
            }
        }
        self.current = Some(RoomExport {
            jid,
            id: rows.room.id,
            config,
            keys,
            after: Seq(0),
            nicks: BTreeSet::new(),
            is_counting: false,
            unattributed: 0,
        });
        Ok(records)
    }

    /// The record of the user's service-wide ban, if there is one. It is an affiliation whose `room` is the service's
    /// domain.
    fn service_ban(&self, store: &mut dyn Reader) -> Result<Option<Reply>, Error> {
        let ban = store.service_bans().map_err(store_error)?.get(&self.subject).cloned();
        Ok(ban.zip(BareJid::new(&self.domain).ok()).map(|(Ban { jid, reason }, service)| {
            let affiliation = Affiliation::Outcast.as_str();
            line(&service, AffiliationRecord { kind: "affiliation", jid, affiliation, nick: None, reason })
        }))
    }

    fn progress(&self) -> Option<Reply> {
        let done = self.total_rooms - self.remaining_rooms.len();
        let progress =
            || Progress { done: done as u64, total: Some(self.total_rooms as u64), unit: "rooms".to_owned() };
        done.is_multiple_of(PROGRESS_STEP_ROOMS).then(|| Reply::Progress(progress()))
    }

    fn closing_notes(&self) -> Result<Vec<Reply>, Error> {
        let mut notes = Vec::new();
        if !self.has_records {
            ensure_single_user(&self.subject).map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
            notes.push(Reply::Note(format!("nothing is stored for {} in the rooms of {}", self.subject, self.domain)));
        }
        if self.unattributed > 0 {
            notes.push(Reply::Note(format!(
                "{} more messages have one of this user's nicknames, but were imported without an author and are not \
                 included",
                self.unattributed
            )));
        }
        Ok(notes)
    }
}

impl Listing for Export {
    fn next_page(&mut self, store: &mut dyn Reader) -> Result<Option<Vec<Reply>>, Error> {
        if let Some(records) = self.queue.next_page(store).map_err(store_error)? {
            self.has_records |= !records.is_empty();
            return Ok(Some(records));
        }
        if let Some(room) = &mut self.current {
            if room.queue_page(store, self.is_user.then_some(&self.subject), &mut self.queue).map_err(store_error)? {
                return Ok(Some(Vec::new()));
            }
            self.unattributed += room.unattributed;
            self.current = None;
        }
        if let Some(jid) = self.remaining_rooms.next() {
            let mut page = self.begin_room(store, jid)?;
            self.has_records |= !page.is_empty();
            page.extend(self.progress());
            return Ok(Some(page));
        }
        if std::mem::replace(&mut self.finished, true) {
            return Ok(None);
        }
        let ban = self.service_ban(store)?;
        self.has_records |= ban.is_some();
        Ok(Some(ban.into_iter().chain(self.closing_notes()?).collect()))
    }
}

/// The position of an export within one room log.
struct RoomExport {
    jid: BareJid,
    id: RoomId,
    config: RoomConfig,
    keys: Keys,
    after: Seq,
    /// The nicknames in the exported entries of a user.
    nicks: BTreeSet<Box<str>>,
    /// Whether the export is in its second pass, which counts the entries with those nicknames and no known author.
    is_counting: bool,
    unattributed: usize,
}

impl RoomExport {
    /// Queues the next page of the room log, or only the entries of `user` in it. Returns `false` at the end.
    fn queue_page(
        &mut self,
        store: &mut dyn Reader,
        user: Option<&BareJid>,
        queue: &mut Queue,
    ) -> Result<bool, StoreError> {
        let Some(user) = user else {
            let Some(rows) = next_page(store, self.id, &mut self.after)? else { return Ok(false) };
            return self.queue_rows(store, &rows, queue).map(|()| true);
        };
        if self.is_counting {
            return self.count_unattributed(store);
        }
        let author = Author::new(user, Some(&self.config));
        let Some(mut rows) = next_filtered_page(store, self.id, &mut self.after, author.filter())? else {
            self.after = Seq(0);
            self.is_counting = true;
            return Ok(!self.nicks.is_empty());
        };
        rows.retain(|row| author.wrote(row));
        self.nicks.extend(rows.iter().map(|row| row.nick.clone()));
        self.queue_rows(store, &rows, queue).map(|()| true)
    }

    /// A file directly precedes its message, so that a truncated export has the files of all its messages.
    fn queue_rows(&self, store: &mut dyn Reader, rows: &[LogRow], queue: &mut Queue) -> Result<(), StoreError> {
        let Some((first, last)) = rows.first().zip(rows.last()) else { return Ok(()) };
        let after = Seq(first.seq.0.saturating_sub(1));
        let files = store.files(FileQuery::Posted { room: self.id, after, through: last.seq })?;
        let mut records = Vec::new();
        for row in rows {
            for file in files.iter().filter(|file| file.seq == Some(row.seq)) {
                queue.push_records(std::mem::take(&mut records));
                queue.push_file(&self.jid, file);
            }
            records.push(line(&self.jid, log_record(row, &self.keys)));
        }
        queue.push_records(records);
        Ok(())
    }

    /// Counts one page. Returns `false` at the end.
    fn count_unattributed(&mut self, store: &mut dyn Reader) -> Result<bool, StoreError> {
        let filter = Filter::any_of(self.nicks.iter().map(|nick| Tag::nick(nick)));
        let Some(rows) = next_filtered_page(store, self.id, &mut self.after, filter)? else { return Ok(false) };
        let named = rows.iter().filter(|row| row.kind != LogKind::ExpiredVisits && self.nicks.contains(&row.nick));
        self.unattributed += named.filter(|row| row.jid.is_none() && imported_occupant_id(row).is_none()).count();
        Ok(true)
    }
}

fn line(room: &BareJid, record: impl Serialize) -> Reply {
    super::record(&Line { room, record })
}

fn log_record(row: &LogRow, keys: &Keys) -> LogRecord {
    let entry = Entry::of(row, keys);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match Payload::decode(&row.payload) {
        Some(Payload::Message(message)) => LogRecord {
            entry,
            xml: Some(text(&message.content)),
            by: message.origin,
            lang: message.lang,
            tombstone: message.retracted.map(|tombstone| text(&tombstone)),
            files: message.files,
        },
        _ => LogRecord { entry, xml: None, by: None, lang: None, tombstone: None, files: Vec::new() },
    }
}
