//! Remembers which messages report which alerts, because reactions, corrections and removals name a message.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_alerts::{Alert, Scope, Set, State};
use warren_model::{Seq, UnixMs};
use warren_xmpp::Content;

use crate::mention;
use crate::payload::Message;
use crate::state::{DecodedRow, RoomInfo};

/// Beyond this number, a reaction to the oldest messages no longer acknowledges their alerts.
const MAX_MESSAGES: usize = 10_000;

/// A message with a scope. It holds no text and no address.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Reporting {
    pub position: Seq,
    /// The stanza id.
    id: Box<str>,
    scope: Scope,
    /// The [`name`] of each id by which the author can refer to the message.
    names: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Messages {
    by_position: BTreeMap<Seq, Reporting>,
    by_scope: BTreeSet<(Scope, Seq)>,
    by_id: BTreeMap<Box<str>, Seq>,
    by_name: BTreeSet<(u64, Seq)>,
    changed: BTreeSet<Seq>,
}

fn name(info: &RoomInfo, author: &BareJid, id: &str) -> u64 {
    info.keys().message_digest(author, id.as_bytes()).0
}

impl Messages {
    pub fn restore(stored: Vec<Reporting>) -> Self {
        let mut messages = Self::default();
        for message in stored {
            messages.insert(message);
        }
        messages
    }

    fn insert(&mut self, message: Reporting) {
        self.by_scope.insert((message.scope, message.position));
        self.by_id.insert(message.id.clone(), message.position);
        self.by_name.extend(message.names.iter().map(|name| (*name, message.position)));
        self.by_position.insert(message.position, message);
    }

    pub fn add(&mut self, scope: Scope, info: &RoomInfo, logged: &DecodedRow, message: &Message, content: &Content) {
        let Some(author) = logged.row.jid.as_ref().map(jid::Jid::to_bare) else { return };
        let id = info.id_of(&logged.row);
        let chosen = mention::version_ids(message, content).map(|id| name(info, &author, &id));
        let names = chosen.chain([name(info, &author, &id)]).collect();
        self.insert(Reporting { position: logged.row.seq, id, scope, names });
        self.changed.insert(logged.row.seq);
    }

    pub fn remove(&mut self, position: Seq) -> Option<Scope> {
        let message = self.by_position.remove(&position)?;
        self.by_scope.remove(&(message.scope, position));
        self.by_id.remove(&message.id);
        for name in message.names {
            self.by_name.remove(&(name, position));
        }
        self.changed.insert(position);
        Some(message.scope)
    }

    /// The scope of the message with this stanza id.
    pub fn scope_of(&self, id: &str) -> Option<Scope> {
        Some(self.by_position.get(self.by_id.get(id)?)?.scope)
    }

    /// The scope of the newest message to which its author can refer by `id`.
    pub fn scope_of_own(&self, info: &RoomInfo, author: &BareJid, id: &str) -> Option<Scope> {
        let name = name(info, author, id);
        let (_, position) = self.by_name.range((name, Seq(0))..=(name, Seq(u64::MAX))).next_back()?;
        Some(self.by_position.get(position)?.scope)
    }

    fn positions(&self, scope: Scope) -> impl DoubleEndedIterator<Item = Seq> {
        self.by_scope.range((scope, Seq(0))..=(scope, Seq(u64::MAX))).map(|(_, position)| *position)
    }

    pub fn newest(&self, scope: Scope) -> Option<Seq> {
        self.positions(scope).next_back()
    }

    pub fn first_id(&self, alert: &Alert) -> Option<&str> {
        let first_with = |scope: Scope| {
            let widest = Scope { until: UnixMs(u64::MAX), ..scope };
            self.by_scope.range((scope, Seq(0))..=(widest, Seq(u64::MAX))).next().map(|(_, position)| *position)
        };
        Some(&self.by_position.get(&alert.scopes().filter_map(first_with).min()?)?.id)
    }

    pub fn is_oversized(&self) -> bool {
        self.by_position.len() > MAX_MESSAGES + MAX_MESSAGES / 10
    }

    /// Forgets the messages without alerts, and the oldest above the bound. An open urgent message keeps its first and
    /// its newest version.
    pub fn prune(&mut self, set: &Set) {
        let mut excess = self.by_position.len().saturating_sub(MAX_MESSAGES);
        let all: Vec<_> = self.by_position.values().map(|message| (message.position, message.scope)).collect();
        for (position, scope) in all {
            let is_needed = set.state(scope.id).is_some_and(State::is_open)
                && [self.positions(scope).next(), self.newest(scope)].contains(&Some(position));
            if set.clamp(scope).is_none() || excess > 0 && !is_needed {
                self.remove(position);
                excess = excess.saturating_sub(1);
            }
        }
    }

    /// The positions that have changed since the last call, each with its message unless that has gone.
    pub fn take_changes(&mut self) -> impl Iterator<Item = (Seq, Option<&Reporting>)> {
        std::mem::take(&mut self.changed).into_iter().map(|position| (position, self.by_position.get(&position)))
    }
}
