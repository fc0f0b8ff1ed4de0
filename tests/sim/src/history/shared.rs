//! The record of a room that the sites share beside the main room. Every time is that of a commit, as the simulator saw
//! it, so no clock of a site affects it.

use std::collections::{BTreeMap, BTreeSet};

use crate::names::Micros;
use crate::swarm::RoomPlan;

/// The serial number of a message within its shared room. The message has `s<token>` as its id and its text.
pub type SharedToken = usize;

/// What happened in a shared room.
#[derive(Clone, Debug)]
pub struct SharedRoom {
    /// The room and its members.
    pub plan: RoomPlan,
    /// The author of each message, as an index into [`RoomPlan::members`].
    pub authors: Vec<usize>,
    /// When the source first stored each message.
    pub accepted: BTreeMap<SharedToken, Micros>,
    /// The messages that the standby hub did not get from the source.
    pub detoured: BTreeSet<SharedToken>,
    /// The changes of access on the source, in order.
    pub access: Vec<AccessChange>,
    /// The messages that reached the members.
    pub showings: Vec<Showing>,
    /// When each member last received a removal from the room, or a notice about a dropped message.
    pub refused_at: BTreeMap<usize, Micros>,
    /// What each site has stored. A site without the room has no entry.
    pub logs: BTreeMap<usize, SharedLog>,
    /// The messages that sites have deleted. The loss of a store is not a deletion.
    pub deletions: Vec<Deletion>,
    /// The source has lost the room with its store.
    pub is_source_lost: bool,
}

impl SharedRoom {
    /// The record before the run.
    pub fn new(plan: RoomPlan) -> Self {
        Self {
            plan,
            authors: Vec::new(),
            accepted: BTreeMap::new(),
            detoured: BTreeSet::new(),
            access: Vec::new(),
            showings: Vec::new(),
            refused_at: BTreeMap::new(),
            logs: BTreeMap::new(),
            deletions: Vec::new(),
            is_source_lost: false,
        }
    }

    /// The last change of a member's access up to the time `at`.
    pub fn access_at(&self, member: usize, at: Micros) -> Option<AccessChange> {
        self.access.iter().rfind(|change| change.member == member && change.at <= at).copied()
    }

    /// The site on which a message was written.
    pub fn origin(&self, token: SharedToken) -> usize {
        self.plan.members[self.authors[token]].site
    }
}

/// The messages of a shared room on one site.
#[derive(Clone, Debug, Default)]
pub struct SharedLog {
    /// The messages in the order of the log, each with the time at which the site stored it.
    pub messages: Vec<(SharedToken, Micros)>,
    /// The messages that have overtaken others. They can even precede the first sync.
    pub early: BTreeSet<SharedToken>,
}

impl SharedLog {
    /// When the site stored a message.
    pub fn stored_at(&self, token: SharedToken) -> Option<Micros> {
        self.messages.iter().find(|(stored, _)| *stored == token).map(|(_, at)| *at)
    }
}

/// A member's standing on the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The user is a member.
    Granted,
    /// The source has decided that the user is no longer a member.
    Ended,
    /// The source has lost the membership with its store, which is not a decision.
    Forgotten,
}

/// A change of a member's standing.
#[derive(Clone, Copy, Debug)]
pub struct AccessChange {
    /// The member.
    pub member: usize,
    /// The new standing.
    pub access: Access,
    /// When it changed.
    pub at: Micros,
}

/// A message that a site has sent to a member.
#[derive(Clone, Copy, Debug)]
pub struct Showing {
    /// The recipient.
    pub member: usize,
    /// The message.
    pub token: SharedToken,
    /// When it reached the member's server.
    pub at: Micros,
}

/// Messages that a site had stored and no longer has.
#[derive(Clone, Debug)]
pub struct Deletion {
    /// The site.
    pub site: usize,
    /// When the simulator noticed.
    pub at: Micros,
    /// The messages.
    pub tokens: Vec<SharedToken>,
}

/// Parses the token in a text such as `s17`.
pub fn parse_shared_token(text: &str) -> Option<SharedToken> {
    text.strip_prefix('s')?.parse().ok()
}
