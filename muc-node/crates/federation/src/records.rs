//! Stores small pieces of federation state as records. A record's key is a kind and an address, and its value is CBOR.

use jid::BareJid;
use serde::Serialize;
use serde::de::DeserializeOwned;
use warren_model::{Now, RecordRow, Row};

/// Where the writes of the current input go. A room's outbox implements it.
pub trait Writer {
    /// The time of the current input.
    fn now(&self) -> Now;

    /// Writes a row to the store. All later output waits until the row is committed.
    fn persist(&mut self, row: Row);
}

/// A value that is stored for an address.
pub trait Record: Serialize + DeserializeOwned {
    /// The prefix of the keys. It must never change.
    const KIND: &str;

    /// Decodes the records of this kind. A record in another format is skipped.
    fn restore(rows: &[RecordRow]) -> impl Iterator<Item = (BareJid, Self)> {
        rows.iter().filter_map(|row| {
            let address = row.key.strip_prefix(Self::KIND)?.strip_prefix(' ')?;
            Some((BareJid::new(address).ok()?, ciborium::from_reader(&row.body[..]).ok()?))
        })
    }

    /// Decodes a record of which a room has at most one.
    fn restore_one(rows: &[RecordRow]) -> Option<Self> {
        Self::restore(rows).next().map(|(_, record)| record)
    }

    fn save(&self, address: &BareJid, outbox: &mut impl Writer) {
        outbox.persist(self.to_row(address));
    }

    fn to_row(&self, address: &BareJid) -> Row {
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut body);
        Row::Record(RecordRow { key: key(Self::KIND, address), body })
    }

    fn delete(address: &BareJid, outbox: &mut impl Writer) {
        outbox.persist(Row::RecordGone(key(Self::KIND, address)));
    }
}

pub fn key(kind: &str, address: &BareJid) -> Box<str> {
    format!("{kind} {address}").into()
}

/// Identifies one of a room's outstanding store reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ReadId(pub u64);
