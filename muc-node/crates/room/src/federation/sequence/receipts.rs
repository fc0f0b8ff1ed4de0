//! Tells the author of a private message that the next site has not confirmed it. Each room on the route watches its
//! own link. The message is not resent, because its content is never stored.

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::wire::{self, Fmuc, peer_occupant_jid};
use warren_model::PeeringState;
use warren_xmpp::error::error_element;
use warren_xmpp::{Condition, El, ErrorType, Kind, MessageType, Stanza, StanzaError, StanzaWriter};

use super::SequenceSender;
use crate::federation::{Topology, presence};
use crate::state::Nick;

const MAX_UNCONFIRMED_PER_PEER: usize = 256;

/// The part of a private message that an error for it needs.
#[derive(Debug)]
pub(super) struct Envelope {
    /// The room to which the message was sent.
    pub peer: BareJid,
    pub author: Jid,
    /// The recipient's nickname in this room.
    pub to: Nick,
    pub id: Option<Box<str>>,
}

#[derive(Debug)]
struct Unconfirmed {
    envelope: Envelope,
    number: u64,
    sent_at: Duration,
}

impl Unconfirmed {
    fn deadline(&self, topology: Topology<'_>) -> Duration {
        let timers = topology.policy().peer_timers(&self.envelope.peer);
        let since = match topology.state.peering(&self.envelope.peer) {
            Some(peering) if peering.state() == PeeringState::Up => peering.silent_since(self.sent_at, timers),
            _ => self.sent_at,
        };
        since + timers.ack_timeout * 2
    }
}

/// The private messages that await a receipt.
#[derive(Debug, Default)]
pub(in crate::federation) struct Receipts {
    unconfirmed: Vec<Unconfirmed>,
    last_number: u64,
}

impl Receipts {
    /// Returns the number by which the peer confirms the message, or `None` if too many are unconfirmed.
    pub(super) fn request(&mut self, envelope: Envelope, now: Duration) -> Option<u64> {
        let waiting = self.unconfirmed.iter().filter(|message| message.envelope.peer == envelope.peer);
        if waiting.count() >= MAX_UNCONFIRMED_PER_PEER {
            return None;
        }
        self.last_number += 1;
        self.unconfirmed.push(Unconfirmed { envelope, number: self.last_number, sent_at: now });
        Some(self.last_number)
    }

    pub(in crate::federation) fn confirm(&mut self, peer: &BareJid, number: u64) {
        self.unconfirmed.retain(|message| message.number != number || message.envelope.peer != *peer);
    }

    pub(in crate::federation) fn deadline(&self, topology: Topology<'_>) -> Option<Duration> {
        self.unconfirmed.iter().map(|message| message.deadline(topology)).min()
    }

    fn take(&mut self, matches: impl Fn(&Envelope) -> bool) -> Option<Envelope> {
        let at = self.unconfirmed.iter().position(|message| matches(&message.envelope))?;
        Some(self.unconfirmed.remove(at).envelope)
    }
}

impl SequenceSender<'_> {
    pub(in crate::federation) fn expire_private_messages(&mut self) {
        for message in std::mem::take(&mut self.room.federation.receipts.unconfirmed) {
            if message.deadline(self.topology()) > self.now.mono {
                self.room.federation.receipts.unconfirmed.push(message);
                continue;
            }
            let site = message.envelope.peer.domain();
            let text = format!("{site} has not confirmed this message, so it may be lost: send it again later");
            let by = Some(self.room.info.jid().as_str());
            let error = error_element(by, ErrorType::Wait, Condition::RemoteServerTimeout, Some(&text));
            self.return_to_author(&message.envelope, error);
        }
    }

    /// Passes a peer's error for a private message on to the author. Returns false if the error concerns something
    /// else.
    pub(in crate::federation) fn handle_peer_private_error(
        &mut self,
        peer: &BareJid,
        stanza: &Stanza,
        error: &StanzaError,
    ) -> bool {
        let Some(author) = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.from) else { return false };
        let remote_nick = stanza.head.from.as_ref().and_then(|from| from.resource());
        let (Kind::Message, Some(remote_nick)) = (stanza.head.kind(), remote_nick) else { return false };
        let recipient = self.room.occupants.of_peer(peer).find(|known| **known.home_nick() == *remote_nick.as_str());
        let to = match recipient {
            Some(recipient) => recipient.nick.clone(),
            None => presence::local_nick_for(self.room.view(), peer, None, remote_nick),
        };
        let id = stanza.head.id.clone();
        let is_same =
            |sent: &Envelope| sent.peer == *peer && sent.id == id && sent.author.to_bare() == author.to_bare();
        let sent = self.room.federation.receipts.take(is_same);
        let envelope = sent.unwrap_or_else(|| Envelope { peer: peer.clone(), author, to, id });
        let mut error = error.redacted();
        if self.room.occupants.nick_of(&envelope.author).is_none() {
            // Without `by`, the next room would interpret a timeout as a failure of its own link.
            error = error.attr("by", self.room.info.jid().as_str());
        }
        self.return_to_author(&envelope, error);
        true
    }

    /// Sends an error to the author of a private message, or to the peer through which the author has joined.
    fn return_to_author(&mut self, Envelope { peer, author, to, id }: &Envelope, error: El) {
        let stanza =
            StanzaWriter::new(MessageType::Error).from(self.room.info.occupant_jid(to)).id(id.as_deref()).el(error);
        if self.room.occupants.nick_of(author).is_some() {
            self.room.outbox.send(author, stanza.finish().to(author));
        } else if let Some((previous, nick)) = self.topology().route_via_other_peer(peer, author)
            && self.room.federation.is_warren(&previous)
        {
            let bytes = stanza.el(wire::user_element(author)).finish().to(&peer_occupant_jid(&previous, &nick));
            self.room.outbox.send_to_peer(&previous, bytes);
        }
    }
}
