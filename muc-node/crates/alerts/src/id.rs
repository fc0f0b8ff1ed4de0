//! The names of alerts, and of several alerts at once.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_model::UnixMs;

/// A digest that names an alert, a group, a webhook or a person. Its text has 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Id(pub u64);

impl Id {
    pub(crate) const MIN: Self = Self(0);
    pub(crate) const MAX: Self = Self(u64::MAX);

    /// Hashes `parts`. Logs and records hold the result, so it must never change.
    pub fn of(parts: &[&str]) -> Self {
        let mut hasher = Sha256::new();
        for part in parts {
            hasher.update((part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        Self(hasher.finalize().first_chunk().copied().map_or(0, u64::from_be_bytes))
    }

    /// The id of `name` among the things that belong to this one.
    #[must_use]
    pub fn child(self, name: impl fmt::Display) -> Self {
        Self::of(&[&self.to_string(), &name.to_string()])
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for Id {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

/// The alerts to which a mark applies: those that had joined `id` at the version `until`.
///
/// An alert joins its group and its webhook at the version of its first entry. It belongs to its own id, and to that of
/// a combined message, from version zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Scope {
    /// An alert, a combined message, a group or a webhook.
    pub id: Id,
    /// Excludes the alerts that have fired later.
    pub until: UnixMs,
}

impl From<Id> for Scope {
    fn from(id: Id) -> Self {
        Self { id, until: UnixMs(0) }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.until.0 {
            0 => self.id.fmt(f),
            until => write!(f, "{}-{until}", self.id),
        }
    }
}

impl FromStr for Scope {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (id, until) = text.split_once('-').unwrap_or((text, "0"));
        Ok(Self { id: id.parse()?, until: UnixMs(until.parse()?) })
    }
}
