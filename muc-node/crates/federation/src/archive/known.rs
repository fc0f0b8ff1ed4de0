//! The part of a log that decides about one page of fetched entries.

use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, Jid};
use warren_model::{LogRow, UnixMs};

use super::entry::{Item, Key, Point, Range, authored, hash, site_hash};

#[derive(Debug, Default)]
pub struct Known {
    items: BTreeMap<Point, Item>,
    times: BTreeMap<Key, UnixMs>,
    /// The targets of the retractions and moderations, each with its author and as a [`Key`].
    retractions: BTreeSet<u64>,
}

impl Known {
    pub fn get(&self, key: Key) -> Option<Item> {
        self.items.get(&(*self.times.get(&key)?, key)).copied()
    }

    pub fn range(&self, range: Range) -> impl Iterator<Item = &Item> {
        self.items.range(range.0..range.1.max(range.0)).map(|(_, item)| item)
    }

    /// Whether the log has this message under an id that another room has issued.
    pub fn has_alias(&self, time: UnixMs, by: &BareJid, client_id: &str, author: &Jid) -> bool {
        let is_alias = |item: &Item| item.alias == authored(client_id, Some(author)) && item.site != site_hash(by);
        self.range(Range::of_times(time, time)).any(is_alias)
    }

    /// Whether the log has a moderation of the message `id`, or a retraction by its author.
    pub fn has_retraction_of(&self, id: &str, author: Option<&Jid>) -> bool {
        !self.retractions.is_empty() && [None, author].iter().any(|by| self.retractions.contains(&authored(id, *by)))
    }

    /// Whether any logged retraction or moderation names the entry.
    pub fn is_removal_target(&self, key: Key) -> bool {
        self.retractions.contains(&key)
    }

    /// Adds an entry, or updates its state.
    pub fn add(&mut self, (time, key): Point, item: Item) {
        let time = *self.times.entry(key).or_insert(time);
        let known = self.items.entry((time, key)).or_insert(item);
        known.state = known.state.max(item.state);
    }

    /// Adds a row that retracts or moderates the message `target`.
    pub fn add_retraction(&mut self, row: &LogRow, target: &str) {
        if row.jid.is_some() || row.nick.is_empty() {
            self.retractions.extend([authored(target, row.jid.as_ref()), hash(&[target.as_bytes()])]);
        }
    }
}
