//! Federation traffic that bypasses the room log: private messages (XEP-0289 5.6) and kicks (5.5).

use jid::{BareJid, Jid};
use warren_federation::wire::{self, Fmuc, peer_occupant_jid};
use warren_model::PeeringState;
use warren_xmpp::{Condition, El, ErrorType, MessageType, Stanza, StanzaWriter, ns};

use super::receipts::Envelope;
use super::{Sequence, SequenceSender};
use crate::feature::private::{self, PrivateMessage};
use crate::feature::sanitize_message;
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
        if has_text && self.room.federation.peering(&peer).is_some_and(|peering| peering.extensions.receipts) {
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
            .el(warren_xmpp::error::error_element(Some(self.room.info.jid().as_str()), kind, condition, Some(text)))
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
