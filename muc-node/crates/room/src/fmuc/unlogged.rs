//! What passes between nodes outside the log: private messages (XEP-0289 5.6) and kicks (5.5).

use jid::{BareJid, Jid};

use warren_xmpp::{Condition, Content, El, ErrorType, Kind, MessageType, Stanza, StanzaError, StanzaWriter, ns};

use super::joining::at_peer;
use super::wire::{self, Fmuc};
use crate::feature::{Incoming, NO_PRIVATE_MESSAGES, cleaned_message};
use crate::out::Refusal;
use crate::payload::Leave;
use crate::room::Room;
use crate::state::{Home, Nick, Occupant};

impl Room {
    /// Listing 11: to an occupant of another node.
    pub(crate) fn fmuc_private(
        &mut self,
        peer: &BareJid,
        nick: &str,
        sender: &Nick,
        incoming: &Incoming<'_>,
        content: &Content,
    ) {
        let head = &incoming.stanza.head;
        if self.is_openfire(peer) {
            // It would show it to everybody.
            let text = "the site of this occupant takes no private messages from other sites";
            return self.refuse(head, ErrorType::Cancel, Condition::FeatureNotImplemented, text);
        }
        if !self.is_linked(peer) {
            return self.refuse(
                head,
                ErrorType::Wait,
                Condition::RecipientUnavailable,
                "the site of this occupant cannot be reached now",
            );
        }
        let bytes = StanzaWriter::like(head)
            .from(self.occupant_jid(sender))
            .raw(content.bytes())
            .el(self.about_private(peer, nick, &incoming.from))
            .finish()
            .to(&at_peer(peer, nick));
        self.send_to_peer(peer, bytes);
    }

    /// The `fmuc` element of a private message for whoever has that nick there.
    fn about_private(&self, peer: &BareJid, there: &str, author: &Jid) -> El {
        let whom = self.occupants.by_peer_nick(peer, there).filter(|_| self.is_warren(peer));
        let whom = whom.map(|target| El::ns("for", ns::WARREN_FMUC).text(target.bare().as_str()));
        wire::about(author).children(whom)
    }

    /// A private message from a user of another node.
    pub(super) fn private_from(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        let Some(user) = &fmuc.from else { return };
        let Some(to) = stanza.head.to.as_ref().and_then(|to| to.resource()) else { return };
        if !self.is_linked(peer) {
            return;
        }
        let Some(sender) = self.occupants.vouched(peer, user).map(|occupant| occupant.nick.clone()) else { return };
        if !self.may_send_private(&sender) {
            return self.refuse_from_afar(stanza, user, (ErrorType::Auth, Condition::Forbidden, NO_PRIVATE_MESSAGES));
        }
        let content = cleaned_message(&stanza.content);
        let head = &stanza.head;
        let is_meant = |target: &&Occupant| fmuc.whom.as_ref().is_none_or(|whom| *whom == target.bare());
        match self.occupants.get(to.as_str()).filter(is_meant) {
            Some(target) if target.is_local() => {
                self.send_private(&sender, user, to.as_str(), head, &content);
            }
            // XEP-0289 5.6: each node passes it on towards its occupant.
            Some(target) => {
                let Some(next) = target.peer().filter(|next| *next != peer).cloned() else { return };
                let Home::Peer { nick, .. } = target.home.clone() else { return };
                let bytes = StanzaWriter::like(head)
                    .from(self.occupant_jid(&sender))
                    .raw(content.bytes())
                    .el(self.about_private(&next, &nick, user))
                    .finish()
                    .to(&at_peer(&next, &nick));
                self.send_to_peer(&next, bytes);
            }
            None => {
                let why = (ErrorType::Cancel, Condition::ItemNotFound, "nobody of this nick is here");
                self.refuse_from_afar(stanza, user, why);
            }
        }
    }

    /// A peer's user hears from his node that his message is not taken.
    pub(super) fn refuse_from_afar(&mut self, stanza: &Stanza, user: &Jid, (kind, condition, text): Refusal) {
        let Some((from, to)) = stanza.head.to.as_ref().zip(stanza.head.from.as_ref()) else { return };
        let bytes = StanzaWriter::new(MessageType::Error)
            .from(from.as_str())
            .id(stanza.head.id.as_deref())
            .el(wire::about(user))
            .el(warren_xmpp::error::error_element(Some(self.jid.as_str()), kind, condition, Some(text)))
            .finish()
            .to(to);
        self.send_to_peer(&to.to_bare(), bytes);
    }

    /// A peer could not deliver a private message: its author is told.
    pub(super) fn private_refused(&mut self, peer: &BareJid, stanza: &Stanza, error: &StanzaError) -> bool {
        let Some(author) = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.from) else { return false };
        let there = stanza.head.from.as_ref().and_then(|from| from.resource());
        let (Kind::Message, Some(there)) = (stanza.head.kind(), there) else { return false };
        let nick = self.nick_for(peer, None, there);
        if self.occupants.nick_of(&author).is_some() {
            let bytes = StanzaWriter::new(MessageType::Error)
                .from(self.occupant_jid(&nick))
                .id(stanza.head.id.as_deref())
                .el(error.redacted())
                .finish()
                .to(&author);
            self.send(&author, bytes);
        }
        true
    }

    /// A peer's user is removed here: its node is told why.
    pub(crate) fn fmuc_kick(&mut self, nick: &Nick, why: &Leave) {
        let Some(occupant) = self.occupants.get(nick) else { return };
        let Home::Peer { room: peer, nick: there, .. } = occupant.home.clone() else { return };
        // After a restart of an Openfire the first client is one that it does not know any more.
        let clients: Vec<_> = occupant.sessions.iter().map(|session| session.jid.clone()).collect();
        if self.is_linked(&peer) {
            for user in clients {
                self.keep_out(&peer, &user, &there, why);
            }
        }
    }
}
