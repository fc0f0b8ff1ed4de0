//! Requests between occupants (XEP-0045 17.4): forwarded under an id that says nothing to the other
//! side and everything to us, so that no table of open requests exists.
//!
//! One to an occupant of another site goes to the room there, from the occupant JID of who asks, and on from there in the same way.

use jid::Jid;
use warren_xmpp::{Condition, Content, ErrorType, Kind, Stanza, StanzaError, StanzaWriter, error, ns};

use super::{Feature, Incoming};
use crate::fmuc::at_peer;
use crate::room::Room;
use crate::state::{Home, Nick, Occupant};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let (Kind::Iq, Some(nick)) = (incoming.kind(), &incoming.nick) else { return false };
    if incoming.is_request() {
        room.forward_request(incoming, nick);
    } else {
        room.forward_answer(incoming, nick);
    }
    true
}

/// The error for an IQ that a non-occupant sends to an occupant JID. Service discovery gets `bad-request` (XEP-0045
/// section 6.6). Other requests get `not-acceptable`, which tells a client that it is not joined (XEP-0410 section 3.2).
pub fn non_occupant_error(iq: &Stanza) -> (ErrorType, Condition) {
    if iq.content.has_ns(ns::DISCO_INFO) || iq.content.has_ns(ns::DISCO_ITEMS) {
        (ErrorType::Modify, Condition::BadRequest)
    } else {
        (ErrorType::Cancel, Condition::NotAcceptable)
    }
}

impl Room {
    /// The occupant of another site whose room sends this for him.
    pub(super) fn sent_by_peer(&self, from: &Jid) -> Option<&Occupant> {
        let peer = Some(from.to_bare()).filter(|peer| self.is_linked(peer))?;
        self.occupants.by_peer_nick(&peer, from.resource()?.as_str())
    }

    fn forward_request(&mut self, incoming: &Incoming<'_>, nick: &str) {
        let head = &incoming.stanza.head;
        let asker = incoming.sender.as_ref().or_else(|| Some(&self.sent_by_peer(&incoming.from)?.nick));
        let Some(asker) = asker.cloned() else {
            let (kind, condition) = non_occupant_error(incoming.stanza);
            return self.refuse(head, kind, condition, "only occupants may query occupants: join the room first");
        };
        // What a peer asks about its own occupants has gone astray, and would come back.
        let from = incoming.from.to_bare();
        let Some(target) = self.occupants.get(nick).filter(|target| target.peer() != Some(&from)) else {
            return self.refuse(head, ErrorType::Cancel, Condition::ItemNotFound, "nobody of this nick is here");
        };
        let target = match &target.home {
            Home::Peer { room, .. } if self.is_slow(room) => {
                let text = "the link to the site of this occupant is slow, and carries only messages";
                return self.refuse(head, ErrorType::Cancel, Condition::ServiceUnavailable, text);
            }
            Home::Peer { room, nick, .. } if self.is_linked(room) => at_peer(room, nick),
            Home::Peer { .. } => {
                let text = "the site of this occupant cannot be reached now";
                return self.refuse(head, ErrorType::Wait, Condition::RecipientUnavailable, text);
            }
            Home::Here => {
                // What the account answers and not the client goes to the account (practice of Prosody and ejabberd).
                let of_account = incoming.stanza.content.iter().any(|child| matches!(child.ns, ns::VCARD | ns::PUBSUB));
                let Some(session) = target.sessions.last().map(|session| session.jid.clone()) else { return };
                if of_account { session.to_bare().into() } else { session }
            }
        };
        let Some(id) =
            head.id.as_deref().and_then(|id| self.keys.forward_id(incoming.from.as_str(), target.as_str(), id))
        else {
            return self.refuse(
                head,
                ErrorType::Modify,
                Condition::BadRequest,
                "an id is missing or longer than 256 bytes",
            );
        };
        let text = StanzaWriter::new(head.type_.clone())
            .from(self.occupant_jid(&asker))
            .id(Some(&id))
            .lang(head.lang.as_deref())
            .raw(incoming.stanza.content.bytes());
        self.send_on(&target, text);
    }

    /// An answer goes to the session that asked, whoever else is here under that nick.
    fn forward_answer(&mut self, incoming: &Incoming<'_>, asker_nick: &str) {
        let head = &incoming.stanza.head;
        let (Some(id), Some(asker)) = (&head.id, self.occupants.get(asker_nick)) else { return };
        let askers: Vec<Jid> = match &asker.home {
            Home::Here => asker.sessions.iter().map(|session| session.jid.clone()).collect(),
            Home::Peer { room, nick, .. } => vec![at_peer(room, nick)],
        };
        let answered = self.keys.unforward(id, incoming.from.as_str(), askers.iter().map(Jid::as_str));
        let Some((to, id)) = answered.and_then(|(to, id)| Some((Jid::new(to).ok()?, id))) else { return };
        let Some(answerer) = self.answerer(incoming) else { return };
        let content = if head.type_.is_error() {
            let error = StanzaError::read(&incoming.stanza.content).map_or_else(
                || error::error_element(None, ErrorType::Cancel, Condition::UndefinedCondition, None),
                |error| error.redacted(),
            );
            Content::empty().with(error)
        } else {
            incoming.stanza.content.filter(|child| child.ns != ns::FMUC)
        };
        let text =
            StanzaWriter::new(head.type_.clone()).from(self.occupant_jid(&answerer)).id(Some(&id)).raw(content.bytes());
        self.send_on(&to, text);
    }

    /// Who answers: a client, its account, or the room of another site for its occupant.
    fn answerer(&self, incoming: &Incoming<'_>) -> Option<Nick> {
        let of_account = || {
            let account = incoming.from.try_as_full().err()?;
            self.occupants.of_account(account).find(|occupant| occupant.is_local())
        };
        let occupant = || self.sent_by_peer(&incoming.from).or_else(of_account).map(|occupant| occupant.nick.clone());
        incoming.sender.clone().or_else(occupant)
    }

    /// To a client, or to another site's room.
    fn send_on(&mut self, to: &Jid, text: StanzaWriter) {
        let (bytes, peer) = (text.finish().to(to), to.to_bare());
        if self.peerings.contains_key(&peer) {
            self.send_to_peer(&peer, bytes);
        } else {
            self.send(to, bytes);
        }
    }
}
