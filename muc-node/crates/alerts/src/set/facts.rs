//! The parts of a set that a room stores, each in its own record.

use std::collections::BTreeMap;
use std::fmt;

use litemap::LiteMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use warren_model::{Seq, UnixMs};

use crate::{Details, Id, Mark, MarkKind, Scope};

/// When and where an entry has reached this site. It decides only how long things are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// The time on this site's clock.
    pub at: UnixMs,
    /// The entry is not before this position of the log.
    pub position: Seq,
}

/// The merged [`crate::Firing`]s with one id. Its maps are sorted vectors, because a tree allocates space for eleven values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    /// The newest description.
    pub details: Details,
    /// Whether any entry has called it critical.
    pub pages: bool,
    /// Who has fired it, by the id of the series.
    #[serde(serialize_with = "write_map", deserialize_with = "read_map")]
    pub origins: LiteMap<Id, Origin>,
    /// The version at which it has joined each scope.
    #[serde(serialize_with = "write_map", deserialize_with = "read_map")]
    pub scopes: LiteMap<Id, UnixMs>,
    /// The time of its last entry, and the position of its first.
    pub arrival: Arrival,
}

impl Alert {
    /// For each scope id, the narrowest scope that has this alert.
    pub fn scopes(&self) -> impl Iterator<Item = Scope> {
        self.scopes.iter().map(|(id, first)| Scope { id: *id, until: *first })
    }
}

fn write_map<V: Serialize, S: Serializer>(map: &LiteMap<Id, V>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(map.iter())
}

fn read_map<'de, V: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<LiteMap<Id, V>, D::Error> {
    Ok(BTreeMap::deserialize(deserializer)?.into_iter().collect())
}

/// An author who has fired an alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// See [`crate::Person::source`].
    pub source: Id,
    /// See [`crate::Firing::key`].
    pub key: Id,
    /// The domain of the author's site.
    pub domain: String,
}

/// The last word of one author on one fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Series {
    /// See [`crate::Person::source`].
    pub source: Id,
    /// See [`crate::Firing::key`].
    pub key: Id,
    /// The version of that entry.
    pub version: UnixMs,
    /// What that entry says.
    pub state: SeriesState,
    /// The group that has listed it last. The webhook's own site also knows of notifications that needed no entry.
    pub listed_under: Option<Id>,
    /// When that entry arrived.
    pub seen: UnixMs,
}

impl Series {
    /// The key of a series in a set.
    pub fn id_of(source: Id, key: Id) -> Id {
        source.child(key)
    }

    pub(crate) fn alert(&self) -> Option<Id> {
        if let SeriesState::Firing { alert, .. } = self.state { Some(alert) } else { None }
    }
}

/// Of two states with the same version, the firing one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SeriesState {
    /// Nothing is firing.
    Ended {
        /// See [`crate::End::at`].
        at: UnixMs,
    },
    /// This alert is firing.
    Firing {
        /// See [`crate::Firing::id`].
        alert: Id,
        /// See [`crate::Firing::group`].
        group: Option<Id>,
    },
}

/// A later mark with the same key replaces an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkKey {
    pub(super) id: Id,
    pub(super) closes: bool,
    pub(super) person: Id,
    pub(super) until: UnixMs,
}

impl MarkKey {
    pub(super) fn of(mark: &Mark) -> Self {
        Self { id: mark.scope.id, closes: mark.kind == MarkKind::Closed, person: mark.person, until: mark.scope.until }
    }
}

/// Identifies a [`Fact`]. Its text is the key of the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// See [`Fact::Alert`].
    Alert(Id),
    /// See [`Fact::Series`].
    Series(Id),
    /// See [`Fact::Mark`].
    Mark(MarkKey),
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Alert(id) => write!(f, "alert {id}"),
            Self::Series(id) => write!(f, "alert-series {id}"),
            Self::Mark(MarkKey { id, closes, person, until }) => {
                write!(f, "alert-{} {} {person}", if closes { "close" } else { "mark" }, Scope { id, until })
            }
        }
    }
}

/// A stored part of a set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fact {
    /// An alert and its id.
    Alert(Id, Box<Alert>),
    /// A series and its id.
    Series(Id, Series),
    /// A mark and the time of its arrival.
    Mark(Mark, UnixMs),
}
