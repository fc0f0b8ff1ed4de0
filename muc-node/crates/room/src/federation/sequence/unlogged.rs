//! Federation traffic that bypasses the room log: private messages (XEP-0289 5.6) and kicks (5.5).
//!
//! The author of a private message is told if the next site has not confirmed it. Each room on the route watches its
//! own link. The message is not resent, because its content is never stored.

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_federation::Fmuc;
use warren_federation::wire::{self, peer_occupant_jid};
use warren_model::PeeringState;
use warren_xmpp::error::error_element;
use warren_xmpp::{Condition, El, ErrorType, Kind, MessageType, Stanza, StanzaError, StanzaWriter, ns};

use super::{Sequence, SequenceSender};
use crate::feature::private::{self, PrivateMessage};
use crate::feature::sanitize_message;
use crate::federation::{Topology, presence};
use crate::payload::Leave;
use crate::state::{Home, Nick, Occupant, Refusal};

const NO_SUCH_OCCUPANT: Refusal = (ErrorType::Cancel, Condition::ItemNotFound, "no occupant has this nickname");
const TOO_MANY_UNCONFIRMED: Refusal =
    (ErrorType::Wait, Condition::ResourceConstraint, "too many private messages wait for that site: try again later");

impl Sequence<'_> {
    /// Delivers or forwards a private message from a remote occupant. A message that is ignored gets no receipt.
    pub(super) fn handle_peer_private_message(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        let Some(author) = &fmuc.from else { return };
        let Some(to) = stanza.head.to.as_ref().and_then(|to| to.resource()) else { return };
        if !matches!(self.room.federation.peering_state(peer), Some(PeeringState::Syncing | PeeringState::Up)) {
            return;
        }
        let Some(sender) = self.room.occupants.by_peer_jid(peer, author).map(|occupant| occupant.nick.clone()) else {
            return;
        };
        let content = sanitize_message(&stanza.content);
        let message =
            PrivateMessage { author, author_nick: &sender, to: to.as_str(), head: &stanza.head, content: &content };
        let is_recipient =
            |target: &&Occupant| fmuc.recipient.as_ref().is_none_or(|recipient| *recipient == target.bare());
        let result = match self.room.occupants.get(to.as_str()).filter(is_recipient).map(Occupant::peer) {
            _ if !private::may_send_private(&self.room.info, &self.room.occupants, &sender) => {
                Err((ErrorType::Auth, Condition::Forbidden, private::NOT_ALLOWED))
            }
            None => Err(NO_SUCH_OCCUPANT),
            Some(Some(next)) if next == peer => return,
            Some(_) => private::route(self.room, message),
        };
        if let Err(refusal) = result {
            self.sender().refuse_remote_message(stanza, author, refusal);
        } else if let Some(number) = fmuc.receipt_request {
            let receipt = El::ns("received", ns::WARREN_FMUC).attr("n", number.to_string());
            self.room.sender().send_priority_control(peer, wire::control_element().child(receipt));
        }
    }
}

impl SequenceSender<'_> {
    /// Sends a private message towards the site of a remote occupant (XEP-0289 listing 11).
    pub(crate) fn send_private_to_peer(&mut self, message: PrivateMessage<'_>) -> Result<(), Refusal> {
        let PrivateMessage { author, author_nick, to, head, content } = message;
        let target = self.room.occupants.get(to).ok_or(NO_SUCH_OCCUPANT)?;
        let Home::Peer { room: peer, nick, .. } = target.home.clone() else { return Err(NO_SUCH_OCCUPANT) };
        if self.topology().is_openfire(&peer) {
            // Openfire would show the message to all occupants.
            let text = "this occupant's site does not accept private messages from other sites";
            return Err((ErrorType::Cancel, Condition::FeatureNotImplemented, text));
        }
        if !self.room.federation.is_up(&peer) {
            return Err((ErrorType::Wait, Condition::RecipientUnavailable, "this occupant's site is unreachable"));
        }
        // With `<for/>`, the peer refuses the message if another user has taken the recipient's nickname.
        let mut recipient = El::ns("for", ns::WARREN_FMUC).text(target.bare().as_str());
        // The loss of a typing notification or a read marker needs no error.
        let has_text = content.iter().any(|child| matches!(child.name, "body" | "encrypted"));
        if has_text && self.room.federation.is_warren(&peer) {
            let envelope = Envelope { peer: peer.clone(), author: author.clone(), to: to.into(), id: head.id.clone() };
            let number = self.room.federation.receipts.request(envelope, self.now.mono).ok_or(TOO_MANY_UNCONFIRMED)?;
            recipient = recipient.attr("n", number.to_string());
        }
        // Peers identify an occupant with several clients by the JID of the first one.
        let known_as = self.room.occupants.get(author_nick).map_or(author, |occupant| &occupant.sessions[0].jid);
        let bytes = StanzaWriter::from_head(head)
            .from(self.room.info.occupant_jid(author_nick))
            .raw(content.bytes())
            .el(wire::user_element(known_as).children(self.room.federation.is_warren(&peer).then_some(recipient)))
            .finish()
            .to(&peer_occupant_jid(&peer, &nick));
        self.room.presence().introduce(&peer, author_nick);
        self.room.outbox.send_to_peer(&peer, bytes);
        Ok(())
    }

    /// Refuses a remote user's message. The error goes to the peer room that relayed the message, which passes it on to
    /// `user`.
    pub(super) fn refuse_remote_message(&mut self, stanza: &Stanza, user: &Jid, (kind, condition, text): Refusal) {
        let Some((from, to)) = stanza.head.to.as_ref().zip(stanza.head.from.as_ref()) else { return };
        let bytes = StanzaWriter::new(MessageType::Error)
            .from(from.as_str())
            .id(stanza.head.id.as_deref())
            .el(wire::user_element(user))
            .el(error_element(Some(self.room.info.jid().as_str()), kind, condition, Some(text)))
            .finish()
            .to(to);
        self.room.outbox.send_to_peer(&to.to_bare(), bytes);
    }

    /// Notifies a remote occupant's peer that the occupant was removed from this room, and why.
    pub(crate) fn send_kick_to_peer(&mut self, nick: &Nick, leave: &Leave) {
        let Some(occupant) = self.room.occupants.get(nick) else { return };
        let Home::Peer { room: peer, nick: remote_nick, .. } = occupant.home.clone() else { return };
        // Send the kick once for each of the occupant's clients. A peer normally knows the occupant by the first
        // client's JID, but Openfire forgets that JID when it restarts.
        let clients: Vec<_> = occupant.sessions.iter().map(|session| session.jid.clone()).collect();
        if self.room.federation.is_up(&peer) {
            for user in clients {
                self.room.presence().send_exclusion_to_peer(&peer, &user, &remote_nick, leave);
            }
        }
    }
}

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
