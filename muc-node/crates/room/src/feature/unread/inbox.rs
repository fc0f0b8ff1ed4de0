//! Lists the mentions and urgent messages that an unread count finds, and checks those that the client already knows.

use std::collections::{BTreeMap, BTreeSet};

use warren_model::{LogRow, Seq, UnixMs};
use warren_xmpp::{ChildRef, El, ns};

use crate::state::RoomInfo;

/// Applies to mentions and to urgent messages separately, so that mentions cannot displace an urgent message.
const MAX_FOUND_ITEMS: usize = 50;
const MAX_KNOWN_ITEMS: usize = 128;

#[derive(Debug)]
struct Item {
    id: Box<str>,
    at: UnixMs,
    is_urgent: bool,
    /// The stanza id of the newest correction.
    version: Option<Box<str>>,
}

#[derive(Debug, Default)]
pub(super) struct Inbox {
    /// The ids in the request. Those that [`Self::locate`] leaves here are not in the archive.
    unlocated: Vec<Box<str>>,
    known: BTreeMap<Seq, Box<str>>,
    items: BTreeMap<Seq, Item>,
    /// The messages to which the reader has reacted.
    reacted: BTreeSet<Box<str>>,
}

impl Inbox {
    pub(super) fn parse(element: &ChildRef<'_>) -> Result<Self, String> {
        let children = element.children();
        let items = children.iter().filter(|child| child.is("item", ns::WARREN_UNREAD));
        let unlocated: Vec<Box<str>> = items.filter_map(|item| item.attr("id").map(Box::from)).collect();
        if unlocated.len() > MAX_KNOWN_ITEMS {
            return Err(format!("a request may name at most {MAX_KNOWN_ITEMS} messages of the inbox"));
        }
        Ok(Self { unlocated, ..Self::default() })
    }

    pub(super) fn unlocated(&self) -> &[Box<str>] {
        &self.unlocated
    }

    /// Takes the log position of each of [`Self::unlocated`].
    pub(super) fn locate(&mut self, positions: &[Option<Seq>]) {
        for (id, position) in std::mem::take(&mut self.unlocated).into_iter().zip(positions) {
            if let Some(seq) = position {
                self.known.insert(*seq, id);
            } else {
                self.unlocated.push(id);
            }
        }
    }

    pub(super) fn is_known(&self, seq: Seq) -> bool {
        self.known.contains_key(&seq)
    }

    pub(super) fn last_known_before(&self, before: Seq) -> Option<Seq> {
        self.known.range(..before).next_back().map(|(seq, _)| *seq)
    }

    pub(super) fn note_reaction(&mut self, id: Box<str>) {
        self.reacted.insert(id);
    }

    pub(super) fn has_reaction(&self, row: &LogRow, info: &RoomInfo) -> bool {
        !self.reacted.is_empty() && self.reacted.contains(&info.id_of(row))
    }

    /// Rows must be added from the newest to the oldest.
    pub(super) fn add(&mut self, row: &LogRow, info: &RoomInfo, is_urgent: bool, version: Option<Box<str>>) {
        let known = self.known.get(&row.seq).cloned();
        if known.is_some() || self.items.values().filter(|item| item.is_urgent == is_urgent).count() < MAX_FOUND_ITEMS {
            let id = known.unwrap_or_else(|| info.id_of(row));
            self.items.insert(row.seq, Item { id, at: row.at, is_urgent, version });
        }
    }

    pub(super) fn remove(&mut self, seq: Seq) {
        self.items.remove(&seq);
    }

    /// The children of the result. `read` is the read position.
    pub(super) fn to_elements(&self, read: Seq) -> impl Iterator<Item = El> {
        let items = self.items.iter().map(move |(seq, item)| {
            El::new("item")
                .attr("id", &item.id)
                .attr("stamp", item.at.to_string())
                .attr_opt("urgent", item.is_urgent.then_some("true"))
                .attr_opt("version", item.version.as_deref())
                .attr_opt("read", (*seq <= read).then_some("true"))
        });
        let dropped = self.known.iter().filter(|(seq, _)| !self.items.contains_key(seq)).map(|(_, id)| id);
        items.chain(dropped.chain(&self.unlocated).map(|id| El::new("gone").attr("id", id)))
    }
}
