//! Asks the recipient's account before a message from another site enters a conversation.
//!
//! The stanzas wait in memory. The room has not acknowledged them, so the peer resends them if they are lost.

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::{Fmuc, wire};
use warren_model::{LogKind, UnixMs};
use warren_xmpp::{ChildRef, Content, El, IqType, Kind, Stanza, StanzaWriter, ns};

use super::{Conversation, CopyState};
use crate::feature::blocking::blocks;
use crate::feature::conversation::bare_retraction;
use crate::feature::{is_transient_message, sanitize_message, subject_only};

/// The limit on the waiting stanzas. Dropping further ones causes a resync.
const MAX_WAITING_BYTES: usize = 1 << 20;
/// The number of refused messages that a copy remembers by id. A time stands for the earlier ones.
const MAX_REFUSED_IDS: usize = 256;
const MAX_ID_BYTES: usize = 128;
pub(super) const ACCOUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// What the copy of a conversation asks the account of its local member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The other member. `None` if that user has been erased, so that the account must forget the address too.
    pub from: Option<BareJid>,
    /// Whether a message to be stored has arrived, and not only a typing notification or the like.
    pub is_stored: bool,
    /// Set if the copy replaces a lost one that was created at this time, and asks only whether the account was its
    /// member. [`Verdict::Refused`] then means that there is no account yet.
    pub returns_since: Option<UnixMs>,
}

impl Arrival {
    /// Returns `None` for any other stanza.
    pub fn parse(stanza: &Stanza) -> Option<Self> {
        let element = stanza.content.find("arrival", ns::WARREN_CONVERSATIONS)?;
        let from = element.attr("from").and_then(|from| BareJid::new(&from).ok());
        let returns_since = element.attr("since").and_then(|since| since.parse().ok()).map(UnixMs);
        Some(Self { from, is_stored: element.attr("stored").is_some(), returns_since })
    }

    fn to_element(&self) -> El {
        El::ns("arrival", ns::WARREN_CONVERSATIONS)
            .attr_opt("from", self.from.as_ref().map(|from| from.as_str()))
            .attr_opt("since", self.returns_since.map(|since| since.0.to_string()))
            .attr_opt("stored", self.is_stored.then_some("true"))
    }
}

/// The account's response to an [`Arrival`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The account is a member, and takes the messages.
    Accepted,
    /// The account takes no messages from this sender at present.
    Refused,
    /// No account is or can become the member.
    Gone,
}

impl Verdict {
    fn name(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Refused => "refused",
            Self::Gone => "gone",
        }
    }

    /// The payload of the IQ result.
    pub fn to_element(self) -> El {
        El::ns(self.name(), ns::WARREN_CONVERSATIONS)
    }

    fn parse(element: &ChildRef<'_>) -> Option<Self> {
        [Self::Accepted, Self::Refused, Self::Gone]
            .into_iter()
            .find(|it| element.is(it.name(), ns::WARREN_CONVERSATIONS))
    }
}

#[derive(Debug)]
struct Question {
    id: String,
    arrival: Arrival,
    /// The number of waiting stanzas that the response covers.
    stanzas: usize,
    deadline: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Gate {
    waiting: Vec<Stanza>,
    waiting_bytes: usize,
    question: Option<Question>,
    questions: u64,
    /// Set while the room handles the stanzas that have waited.
    verdict: Option<Verdict>,
    /// The released message that the room is handling.
    current: Released,
}

/// What identifies a message if a new neighbour sends it again.
#[derive(Clone, Debug, Default)]
struct Released {
    id: Option<Box<str>>,
    /// By the author's clock. `None` for an early copy, because older messages are still to come.
    sent_at: Option<UnixMs>,
    is_delayed: bool,
}

impl CopyState {
    /// The other member's messages arrive in order, so each one up to a refused one was logged or refused.
    fn has_refused(&self, message: &Released) -> bool {
        message.id.as_ref().is_some_and(|id| self.refused_ids.contains(id))
            || message.is_delayed && message.sent_at.is_some_and(|at| Some(at) <= self.refused_through)
    }

    fn record_refusal(&mut self, message: Released) {
        self.refused_ids.extend(message.id);
        if self.refused_ids.len() > MAX_REFUSED_IDS {
            self.refused_ids.pop_front();
            self.refused_through = self.refused_through.max(message.sent_at);
        }
    }
}

impl Gate {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.question.as_ref().map(|question| question.deadline)
    }

    /// Drops the waiting stanzas, and ignores the response to the open question.
    pub(super) fn clear(&mut self) {
        *self = Self { questions: self.questions, ..Self::default() };
    }

    /// Returns true if the peer's stanza must not be handled now.
    pub(super) fn intercept(&mut self, stanza: &Stanza) -> bool {
        match self.verdict {
            Some(Verdict::Accepted) => false,
            // A sequenced message must be acknowledged. `admit_conversation_entry` keeps it out of the log.
            Some(_) => is_message(stanza) && !is_sequenced(stanza),
            None if self.waiting.is_empty() && !is_message(stanza) => false,
            None => {
                if self.waiting_bytes < MAX_WAITING_BYTES {
                    let stanza = Stanza::new(stanza.head.clone(), stanza.content.clone());
                    self.waiting_bytes += stanza.memory_size();
                    self.waiting.push(stanza);
                }
                true
            }
        }
    }
}

fn is_message(stanza: &Stanza) -> bool {
    stanza.head.kind() == Kind::Message && !stanza.head.type_.is_error() && !subject_only(&stanza.content)
}

fn is_stored(stanza: &Stanza) -> bool {
    is_message(stanza) && !is_transient_message(&sanitize_message(&stanza.content)) && is_sequenced(stanza)
}

fn is_sequenced(stanza: &Stanza) -> bool {
    Fmuc::read(&stanza.content).is_some_and(|fmuc| fmuc.id.is_some())
}

impl Conversation<'_> {
    /// Sends the next question to the local member's account, or repeats an unanswered one.
    pub(super) fn ask_account(&mut self) {
        let must_forget = self.account_must_forget_member();
        let account = self.member(true).cloned();
        let from = self.member(false).cloned();
        let Some(conversation) = &mut self.room.federation.conversation else { return };
        let history_since = if must_forget { None } else { conversation.history_since };
        let returns_since = conversation.state.returns_since().or(history_since);
        let must_ask = must_forget || conversation.must_ask_return && returns_since.is_some();
        let gate = &mut conversation.gate;
        gate.question.take_if(|question| question.deadline <= self.now.mono);
        if gate.question.is_some() || gate.waiting.is_empty() && !must_ask {
            return;
        }
        let stanzas = gate.waiting.len();
        let Some(account) = account else { return self.apply_verdict(Verdict::Gone, stanzas) };
        gate.questions += 1;
        let id = format!("arrival-{}-{}", self.now.wall.0, gate.questions);
        let arrival = Arrival { from, is_stored: gate.waiting.iter().any(is_stored), returns_since };
        let request = StanzaWriter::new(IqType::Set).from(self.room.info.jid().as_str()).id(Some(&*id));
        self.room.outbox.send(&account, request.el(arrival.to_element()).finish().to(&account));
        gate.question = Some(Question { id, arrival, stanzas, deadline: self.now.mono + ACCOUNT_TIMEOUT });
    }

    /// Handles an IQ response from the local member's bare JID, which no client can send.
    pub(super) fn handle_account_response(&mut self, response: &Stanza) {
        let Some(verdict) = response.content.iter().find_map(|child| Verdict::parse(&child)) else { return };
        self.handle_resend_response(response.head.id.as_deref(), verdict);
        let Some(conversation) = &mut self.room.federation.conversation else { return };
        let is_awaited = |question: &mut Question| response.head.id.as_deref() == Some(&*question.id);
        let Some(question) = conversation.gate.question.take_if(is_awaited) else { return };
        conversation.state.is_name_forgotten |= question.arrival.from.is_none();
        if question.arrival.returns_since.is_some() {
            conversation.must_ask_return = false;
            return self.decide_return(verdict);
        }
        self.apply_verdict(verdict, question.stanzas);
    }

    fn apply_verdict(&mut self, verdict: Verdict, stanzas: usize) {
        let Some(conversation) = &mut self.room.federation.conversation else { return };
        conversation.state.is_claimed |= verdict == Verdict::Accepted;
        conversation.state.has_ended |= verdict == Verdict::Gone;
        let gate = &mut conversation.gate;
        let released: Vec<_> = gate.waiting.drain(..stanzas).collect();
        gate.waiting_bytes = gate.waiting.iter().map(Stanza::memory_size).sum();
        gate.verdict = Some(verdict);
        for stanza in &released {
            if let Some((conversation, from)) =
                self.room.federation.conversation.as_mut().zip(stanza.head.from.as_ref())
            {
                let id = wire::stanza_id(&stanza.content, &from.to_bare()).map(|(_, id)| id);
                let sent_at = Fmuc::read(&stanza.content).filter(|fmuc| fmuc.early.is_none()).and_then(|fmuc| fmuc.t);
                conversation.gate.current = Released {
                    id: id.filter(|id| id.len() <= MAX_ID_BYTES),
                    sent_at: sent_at.filter(|at| warren_federation::is_plausible_timestamp(self.now, *at)),
                    is_delayed: wire::delay_stamp(&stanza.content).is_some(),
                };
            }
            self.room.handle_stanza(stanza);
        }
        if let Some(conversation) = &mut self.room.federation.conversation {
            conversation.gate.verdict = None;
            conversation.gate.current = Released::default();
        }
    }

    /// The part of a peer's new message or subject that may enter the log, if any. Counts a refused message. `author`
    /// is `None` for a room's moderation.
    pub(in crate::federation) fn admit_conversation_entry(
        &mut self,
        kind: LogKind,
        author: Option<&Jid>,
        content: Content,
    ) -> Option<Content> {
        let Some(conversation) = &self.room.federation.conversation else { return Some(content) };
        if kind != LogKind::Message {
            return None;
        }
        let Some(side) = conversation.state.local_side() else { return Some(content) };
        let message = conversation.gate.current.clone();
        if conversation.state.has_refused(&message) {
            return None;
        }
        // The account has checked only the sender's bare JID.
        let is_blocked = self.member(true).zip(author).is_some_and(|(to, from)| blocks(&self.room.info, to, from));
        if conversation.gate.verdict == Some(Verdict::Accepted) && !is_blocked {
            return Some(content);
        }
        let retraction = author.and_then(|_| bare_retraction(&content));
        if retraction.is_none() {
            let state = &mut self.room.federation.conversation.as_mut()?.state;
            state.sides[side].refused += 1;
            state.record_refusal(message);
        }
        retraction
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_refused_message_stays_refused_when_it_is_sent_again() {
        let message = |n: u64| Released { id: Some(n.to_string().into()), sent_at: Some(UnixMs(n)), is_delayed: true };
        let mut state = CopyState::default();
        (1..=1000).for_each(|n| state.record_refusal(message(n)));
        assert_eq!(state.refused_ids.len(), MAX_REFUSED_IDS);
        assert!((1..=1000).all(|n| state.has_refused(&message(n))));
        assert!(!state.has_refused(&message(1001)));
    }
}
