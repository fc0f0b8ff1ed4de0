//! Writes the records in which release 0.6.0 stores a room's alerts.

use std::collections::BTreeMap;
use std::fmt;

use ciborium::{Value, cbor};
use serde::Serialize;
use sha2::{Digest, Sha256};

use super::people::Person;
use crate::migration::values::Records;

pub type Result<T> = std::result::Result<T, ciborium::value::Error>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Id(pub u64);

impl Id {
    pub fn of(parts: &[&str]) -> Self {
        let mut hasher = Sha256::new();
        for part in parts {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        Self::from_digest(&hasher.finalize())
    }

    pub fn from_digest(digest: &[u8]) -> Self {
        Self(digest.first_chunk().copied().map_or(0, u64::from_be_bytes))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Kind {
    Alert,
    Message { needs_each: bool, is_for_all: bool },
}

/// The author of queued entries.
#[derive(Debug, Serialize)]
pub struct Source<'a> {
    pub name: &'a str,
    pub author: Person,
    pub nick: &'a str,
}

/// A critical alert, or an urgent message.
#[derive(Debug)]
pub struct Firing {
    pub id: Id,
    pub key: Id,
    /// The scope of the message that reports an alert.
    pub message: Option<Id>,
    /// Also its start.
    pub version: u64,
    pub kind: Kind,
    pub author: Person,
    pub nick: String,
    pub name: String,
    pub summary: String,
    pub named: Vec<Person>,
    pub names: Vec<String>,
}

impl Firing {
    fn details(&self) -> Result<Value> {
        let Self { version, kind, author, nick, name, summary, named, .. } = self;
        cbor!({
            "version" => version, "kind" => kind, "author" => author, "nick" => nick, "start" => version,
            "name" => name, "summary" => summary, "named" => named,
        })
    }

    pub fn entry(&self) -> Result<Value> {
        let Self { id, key, message, names, .. } = self;
        let details = self.details()?;
        cbor!({"Fired" => {
            "id" => id, "key" => key, "group" => null, "message" => message, "pages" => true, "details" => details,
            "names" => names,
        }})
    }
}

/// The entry that ends what `author` has fired under `key`.
pub fn end(author: &Person, key: Id, version: u64) -> Result<Value> {
    let source = Id::of(&[&author.jid]);
    cbor!({"Ended" => {"source" => source, "key" => key, "version" => version, "at" => version, "pages" => true}})
}

#[derive(Debug, Default)]
pub struct NewRecords {
    records: Records,
    next_serial: u64,
}

impl NewRecords {
    /// Opens an alert whose entry is at `position`, and that this site has last heard of at the time `seen`.
    pub fn open(&mut self, firing: &Firing, position: u64, seen: u64, first_page: u64) -> Result<()> {
        let Firing { id, key, version, .. } = *firing;
        let details = firing.details()?;
        let source = Id::of(&[&firing.author.jid]);
        let series = Id::of(&[&source.to_string(), &key.to_string()]);
        let domain = firing.author.jid.rsplit('@').next();
        let mut scopes = BTreeMap::from([(id, 0)]);
        scopes.extend(firing.message.map(|message| (message, 0)));
        if firing.kind == Kind::Alert {
            scopes.insert(source, version);
        }
        let origins = BTreeMap::from([(series, cbor!({"source" => source, "key" => key, "domain" => domain})?)]);
        let alert = cbor!({
            "details" => details, "pages" => true, "origins" => origins, "scopes" => scopes,
            "arrival" => {"at" => seen, "position" => position},
        })?;
        self.records.insert(format!("alert {id}"), cbor!({"Set" => [{"Alert" => [id, alert]}, first_page]})?);
        let state = cbor!({
            "source" => source, "key" => key, "version" => version,
            "state" => {"Firing" => {"alert" => id, "group" => null}}, "listed_under" => null, "seen" => seen,
        })?;
        self.records.insert(format!("alert-series {series}"), cbor!({"Set" => [{"Series" => [series, state]}, null]})?);
        Ok(())
    }

    /// Stores a person's acknowledgement of the alert `id`, and returns it as an entry.
    pub fn acknowledge(&mut self, id: Id, person: Id, nick: &str, time: u64) -> Result<Value> {
        let mark = cbor!({
            "version" => time, "kind" => "Acknowledged", "scope" => {"id" => id, "until" => 0}, "person" => person,
            "nick" => nick, "is_reaction" => true,
        })?;
        self.records.insert(format!("alert-mark {id} {person}"), cbor!({"Set" => [{"Mark" => [mark, time]}, null]})?);
        cbor!({"Marked" => mark})
    }

    /// Lets reactions to a message, its corrections and its removal apply to `scope`.
    pub fn report(&mut self, position: u64, stanza_id: &str, scope: Id, names: &[u64]) -> Result<()> {
        let record = cbor!({"Message" => {
            "position" => position, "id" => stanza_id, "scope" => {"id" => scope, "until" => 0}, "names" => names,
        }})?;
        self.records.insert(format!("alert-message {position}"), record);
        Ok(())
    }

    /// Makes the room log `entries` in hidden messages, whose ids are derived from `id`.
    pub fn queue(&mut self, source: &Source<'_>, id: &str, entries: &[Value]) -> Result<()> {
        let serial = self.next_serial;
        self.next_serial += 1;
        let queued = cbor!({
            "source" => source, "id" => id, "is_urgent" => true, "text" => null, "scope" => null,
            "summary" => {"paging" => 0, "quiet" => 0, "resolved" => 0, "lines" => []},
            "entries" => entries, "changes" => 0,
        })?;
        self.records.insert(format!("alert-queued {serial}"), cbor!({"Intake" => {"Queued" => [serial, queued]}})?);
        Ok(())
    }

    pub fn finish(self) -> Records {
        self.records
    }
}
