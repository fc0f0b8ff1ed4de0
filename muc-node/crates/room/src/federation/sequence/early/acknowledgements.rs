//! Tracks the newest urgent messages, and each user's first reactions to them.
//!
//! The first reaction overtakes, and so does a later one that acknowledges the message or takes that back. A reaction
//! replaces its predecessor, so that one then overtakes too, and the peer must have it first.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_model::fault::injected;
use warren_model::{RecordRow, Seq, UnixMs};
use warren_xmpp::{Content, ns};

use super::candidates::{Priority, family_of};
use super::{Candidate, PositionRecord};
use crate::feature::acknowledgement::{MAX_ACKNOWLEDGEMENT_BYTES, reaction_target};
use crate::feature::urgent;
use crate::federation::sequence::SequenceSender;
use crate::payload::Message;
use crate::render::contains;
use crate::state::{DecodedRow, Outbox};

const MAX_TARGETS: usize = 256;
const MAX_TARGET_AGE: Duration = Duration::from_hours(7 * 24);
const MAX_REACTIONS: usize = 1000;
/// The reactions of one user to one message. Later ones travel in order.
const MAX_FAMILY_REACTIONS: usize = 8;

/// An urgent message. Unlike a [`Candidate`], it is also stored if no peer needs the message.
#[derive(Debug, Serialize, Deserialize)]
struct Target {
    id: Box<str>,
    at: UnixMs,
}

impl PositionRecord for Target {
    const PREFIX: &str = "ack-target ";
}

#[derive(Debug, Serialize, Deserialize)]
struct Reaction {
    candidate: Candidate,
    may_overtake: bool,
    /// Whether the author has acknowledged the message, as of this reaction.
    #[serde(default)]
    acknowledges: bool,
}

impl PositionRecord for Reaction {
    const PREFIX: &str = "ack ";
}

#[derive(Debug, Default)]
pub(super) struct Acknowledgements {
    targets: BTreeMap<Seq, Target>,
    reactions: BTreeMap<Seq, Reaction>,
}

impl Acknowledgements {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        Self { targets: Target::restore(records).collect(), reactions: Reaction::restore(records).collect() }
    }

    /// The reactions that may overtake, newest first.
    pub(super) fn candidates(&self) -> impl Iterator<Item = (&Seq, &Candidate)> {
        self.reactions.iter().rev().filter(|(_, it)| it.may_overtake).map(|(seq, it)| (seq, &it.candidate))
    }

    pub(super) fn candidate(&self, seq: Seq) -> Option<&Candidate> {
        self.reactions.get(&seq).map(|reaction| &reaction.candidate)
    }

    /// The position of the urgent message with this stanza id.
    pub(super) fn target(&self, id: &str) -> Option<Seq> {
        self.targets.iter().rfind(|(_, target)| *target.id == *id).map(|(seq, _)| *seq)
    }

    pub(super) fn set_turn(&mut self, seq: Seq, turn: Seq, outbox: &mut Outbox) {
        if let Some(reaction) = self.reactions.get_mut(&seq) {
            reaction.candidate.turn = Some(turn);
            reaction.save(seq, outbox);
        }
    }

    /// Deletes the old targets, and the reactions that precede all remaining ones.
    fn expire(&mut self, now: UnixMs, outbox: &mut Outbox) {
        while let Some(oldest) = self.targets.first_entry().filter(|it| now.since(it.get().at) > MAX_TARGET_AGE) {
            Target::delete(oldest.remove_entry().0, outbox);
        }
        let first = self.targets.keys().next();
        while let Some(oldest) = self.reactions.first_entry().filter(|it| first.is_none_or(|first| it.key() < first)) {
            Reaction::delete(oldest.remove_entry().0, outbox);
        }
    }

    fn of_family(&self, family: u64) -> impl Iterator<Item = (&Seq, &Reaction)> {
        self.reactions.iter().filter(move |(_, reaction)| reaction.candidate.family == family)
    }

    fn let_family_overtake(&mut self, family: u64, outbox: &mut Outbox) {
        for (seq, reaction) in self.reactions.iter_mut().filter(|(_, it)| it.candidate.family == family) {
            if !reaction.may_overtake && reaction.candidate.bytes <= MAX_ACKNOWLEDGEMENT_BYTES {
                reaction.may_overtake = true;
                reaction.save(*seq, outbox);
            }
        }
    }

    /// Whether no reaction to the message at `target` can have been evicted.
    fn is_complete_since(&self, target: Seq) -> bool {
        self.reactions.len() < MAX_REACTIONS || self.reactions.range(..target).next().is_some()
    }
}

impl SequenceSender<'_> {
    /// Records a new urgent message, or a reaction to one. Returns true for a reaction that may overtake.
    pub(super) fn track_acknowledgements(&mut self, logged: &DecodedRow, message: &Message) -> bool {
        let row = &logged.row;
        if self.room.federation.conversation.is_some() || row.nick.is_empty() {
            return false;
        }
        let state = &mut self.room.federation.early.acknowledgements;
        state.expire(row.at, self.room.outbox);
        let may_be_reaction = !state.targets.is_empty() && contains(&message.content, ns::REACTIONS.as_bytes());
        let content = if may_be_reaction { Content::parse(&message.content).ok() } else { None };
        let Some((id, content)) = content.as_ref().and_then(reaction_target).zip(content) else {
            if urgent::is_urgent_bytes(&message.content) {
                let target = Target { id: self.room.info.id_of(row), at: row.at };
                target.insert(row.seq, &mut state.targets, MAX_TARGETS, self.room.outbox);
            }
            return false;
        };
        let Some(target) = state.target(&id) else { return false };
        let family = family_of(row.jid.as_ref(), &id);
        if state.of_family(family).count() >= MAX_FAMILY_REACTIONS {
            return false;
        }
        let mut previous = state.of_family(family).last().map(|(seq, reaction)| (*seq, reaction.acknowledges));
        if injected(self.room.hooks.faults().later_reactions_overtake) {
            previous = None;
        }
        let had_acknowledged = previous.is_some_and(|(_, acknowledges)| acknowledges);
        let acknowledges = content.has("acknowledged", ns::WARREN_ALERTS)
            || had_acknowledged && !content.has("withdrawn", ns::WARREN_ALERTS);
        let may_overtake = (previous.is_none() || acknowledges != had_acknowledged)
            && state.is_complete_since(target)
            && message.content.len() <= MAX_ACKNOWLEDGEMENT_BYTES;
        if may_overtake {
            state.let_family_overtake(family, self.room.outbox);
        }
        let mut candidate = Candidate::new(self.room.info, row, message, family, Priority::Acknowledgement);
        candidate.follows = previous.map(|(seq, _)| seq);
        let reaction = Reaction { candidate, may_overtake, acknowledges };
        reaction.insert(row.seq, &mut state.reactions, MAX_REACTIONS, self.room.outbox);
        may_overtake
    }
}
