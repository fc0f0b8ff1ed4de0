//! Federation traffic that bypasses the room log: private messages (XEP-0289 5.6) and kicks (5.5).

use jid::{BareJid, Jid};
use warren_xmpp::{Condition, Content, El, ErrorType, Kind, MessageType, Stanza, StanzaError, StanzaWriter, ns};

use super::downstream::peer_occupant_jid;
use super::state::FederationState;
use super::wire::{self, Fmuc};
use super::{Federation, nicks};
use crate::feature::private::{self, PrivateMessage};
use crate::feature::{Incoming, NO_PRIVATE_MESSAGES, sanitize_message};
use crate::payload::Leave;
use crate::state::{Home, Nick, Occupant, Refusal};

impl Federation<'_> {
    /// Sends a private message to a remote occupant (XEP-0289 listing 11). That occupant is the user `recipient`, and
    /// has the nickname `nick` in the room `peer`.
    pub(crate) fn send_private_to_peer(
        &mut self,
        peer: &BareJid,
        nick: &str,
        recipient: &BareJid,
        sender: &Nick,
        incoming: &Incoming<'_>,
        content: &Content,
    ) {
        let head = &incoming.stanza.head;
        if self.topology().is_openfire(peer) {
            // Openfire would show the message to all occupants.
            let text = "this occupant's site does not accept private messages from other sites";
            return self.room.outbox.refuse(head, ErrorType::Cancel, Condition::FeatureNotImplemented, text);
        }
        if !self.room.federation.is_up(peer) {
            return self.room.outbox.refuse(
                head,
                ErrorType::Wait,
                Condition::RecipientUnavailable,
                "this occupant's site is unreachable",
            );
        }
        self.introduce(peer, sender);
        let bytes = StanzaWriter::from_head(head)
            .from(self.room.info.occupant_jid(sender))
            .raw(content.bytes())
            .el(private_message_element(&self.room.federation, peer, recipient, &incoming.from))
            .finish()
            .to(&peer_occupant_jid(peer, nick));
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Delivers or forwards a private message from a remote occupant.
    pub(super) fn handle_peer_private_message(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        let Some(user) = &fmuc.from else { return };
        let Some(to) = stanza.head.to.as_ref().and_then(|to| to.resource()) else { return };
        if !self.room.federation.is_up(peer) {
            return;
        }
        let Some(sender) = self.room.occupants.by_peer_jid(peer, user).map(|occupant| occupant.nick.clone()) else {
            return;
        };
        if !private::may_send_private(&self.room.info, &self.room.occupants, &sender) {
            return self.refuse_remote_message(
                stanza,
                user,
                (ErrorType::Auth, Condition::Forbidden, NO_PRIVATE_MESSAGES),
            );
        }
        let content = sanitize_message(&stanza.content);
        let head = &stanza.head;
        let is_recipient =
            |target: &&Occupant| fmuc.recipient.as_ref().is_none_or(|recipient| *recipient == target.bare());
        match self.room.occupants.get(to.as_str()).filter(is_recipient) {
            Some(target) if target.is_local() => {
                let message =
                    PrivateMessage { author: user, author_nick: &sender, to: to.as_str(), head, content: &content };
                self.room.features.private_messages().deliver(
                    message,
                    &self.room.info,
                    &self.room.occupants,
                    &mut self.room.outbox,
                );
            }
            // XEP-0289 5.6: each room forwards the message towards the recipient's site.
            Some(target) => {
                let Some(next) = target.peer().filter(|next| *next != peer).cloned() else { return };
                let Home::Peer { nick, .. } = target.home.clone() else { return };
                let bytes = StanzaWriter::from_head(head)
                    .from(self.room.info.occupant_jid(&sender))
                    .raw(content.bytes())
                    .el(private_message_element(&self.room.federation, &next, &target.bare(), user))
                    .finish()
                    .to(&peer_occupant_jid(&next, &nick));
                self.introduce(&next, &sender);
                self.room.outbox.send_to_peer(&next, bytes);
            }
            None => {
                let refusal = (ErrorType::Cancel, Condition::ItemNotFound, "no occupant has this nickname");
                self.refuse_remote_message(stanza, user, refusal);
            }
        }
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

    /// Passes a peer's error for a private message on to the author. Returns false if the error concerns something
    /// else.
    pub(super) fn handle_peer_private_error(&mut self, peer: &BareJid, stanza: &Stanza, error: &StanzaError) -> bool {
        let Some(author) = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.from) else { return false };
        let remote_nick = stanza.head.from.as_ref().and_then(|from| from.resource());
        let (Kind::Message, Some(remote_nick)) = (stanza.head.kind(), remote_nick) else { return false };
        let nick = nicks::local_nick_for(self.room.view(), peer, None, remote_nick);
        if self.room.occupants.nick_of(&author).is_some() {
            let bytes = StanzaWriter::new(MessageType::Error)
                .from(self.room.info.occupant_jid(&nick))
                .id(stanza.head.id.as_deref())
                .el(error.redacted())
                .finish()
                .to(&author);
            self.room.outbox.send(&author, bytes);
        }
        true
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
                self.send_exclusion_to_peer(&peer, &user, &remote_nick, leave);
            }
        }
    }
}

/// Builds the `<fmuc/>` element of a private message. For a Warren peer, `<for/>` names the intended recipient, so that
/// the peer refuses the message if another user has taken the recipient's nickname.
fn private_message_element(federation: &FederationState, peer: &BareJid, recipient: &BareJid, author: &Jid) -> El {
    let recipient = federation.is_warren(peer).then(|| El::ns("for", ns::WARREN_FMUC).text(recipient.as_str()));
    wire::user_element(author).children(recipient)
}
