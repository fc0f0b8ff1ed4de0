//! What moderators of other sites may do here, and what people are told when it does not happen: nobody talks to
//! a site that does not hear him without knowing it.

use jid::{BareJid, Jid};
use warren_model::{Affiliation, PeeringState, RemoteKick, RemoteModeration, RemotePolicy};
use warren_xmpp::broadcast::{Audience, Variants};
use warren_xmpp::{Condition, El, ErrorType, Kind, MessageType, PresenceType, Stanza, StanzaError, StanzaWriter, ns};

use super::wire::{self, Fmuc, Shown};
use crate::feature::{MAX_REASON_CHARS, Moderation};
use crate::form::exceeds_chars;
use crate::payload::{Cause, Leave};
use crate::room::Room;
use crate::state::{Home, Nick};

impl Room {
    /// What moderators of that peer may do here.
    pub(crate) fn remote_policy(&self, peer: &BareJid) -> RemotePolicy {
        let domain = peer.domain().as_str();
        let for_room = self.config.federation.as_ref().and_then(|federation| federation.remote.get(domain));
        for_room.or_else(|| self.site.peers.get(domain).map(|config| &config.remote)).copied().unwrap_or_default()
    }

    /// A message was taken down at the peer. Gives the same in the words of this room, if it counts here.
    pub(super) fn moderated_from(
        &mut self,
        peer: &BareJid,
        stanza: &Stanza,
        moderation: &Moderation,
    ) -> Option<Stanza> {
        if self.remote_policy(peer).moderation == RemoteModeration::Ignore {
            self.refuse_removal(peer, wire::about(&Jid::from(peer.clone())));
            return None;
        }
        let by = moderation.by.as_ref().and_then(|by| by.resource());
        let by = self.actor_from(peer, by.map(ToOwned::to_owned));
        let known =
            by.as_deref().and_then(|nick| self.occupants.get(nick)).map(|occupant| occupant.occupant_id.clone());
        let by = by.as_deref().map(|nick| (nick, known.as_deref()));
        let reason = moderation.reason.as_deref().filter(|reason| !exceeds_chars(reason, MAX_REASON_CHARS));
        let ours = self.moderation(&moderation.id, by, reason);
        let rest = stanza.content.filter(|child| matches!(child.ns, ns::FMUC | ns::SID | ns::DELAY));
        Some(Stanza::new(stanza.head.clone(), rest.concat(&ours)))
    }

    /// XEP-0289 5.5: our own user was kicked elsewhere, and so leaves here. A ban there is a kick here: our
    /// lists are ours. So he may come again, and is removed again as soon as the peer is told. True: the stanza is dealt with.
    pub(super) fn kicked_from_afar(&mut self, peer: &BareJid, user: &Jid, stanza: &Stanza, fmuc: &Fmuc) -> bool {
        let Shown { codes, reason, actor, .. } = Shown::read(&stanza.content);
        let removal = stanza.head.type_ == PresenceType::Unavailable
            && codes.iter().any(|code| matches!(code, 307 | 301 | 321 | 322));
        let in_touch = matches!(
            self.state_of(peer),
            // He may be the first to come, and so the one for whom the peer was joined.
            Some(PeeringState::Joining | PeeringState::Syncing | PeeringState::Up)
        );
        // Somebody who had joined the peer itself, and perhaps this room as well.
        let theirs = fmuc.id.is_some() && !fmuc.relayed;
        if !removal || !in_touch || theirs {
            return false;
        }
        let Some(nick) = self.occupants.by_jid(user).map(|occupant| occupant.nick.clone()) else {
            let Some((home, there)) = self.home_beyond(peer, user) else { return false };
            self.chain(peer, fmuc);
            if self.remote_policy(peer).kick == RemoteKick::Honour {
                // His own site removes him, or not.
                let cause = if codes.contains(&301) { Cause::Banned } else { Cause::Kicked };
                let actor = self.actor_from(peer, actor);
                self.keep_out(&home, user, &there, &Leave { cause, reason, actor, ..Leave::default() });
            }
            return true;
        };
        self.chain(peer, fmuc);
        if self.is_on_demand() && !codes.contains(&307) {
            self.shut_out(peer, user, reason.as_deref().unwrap_or("You may not enter that room"));
            return true;
        }
        let actor = self.actor_from(peer, actor);
        if self.remote_policy(peer).kick == RemoteKick::Honour {
            if let Some(peering) = self.peerings.get_mut(peer).filter(|peering| peering.is_openfire()) {
                peering.lingers(user.clone(), nick.clone());
            }
            self.remove_occupant(&nick, &Leave { cause: Cause::Kicked, reason, actor, ..Leave::default() });
        } else if codes.contains(&307) {
            // He comes again at once.
            self.announce(peer, &nick, self.is_uplink(peer));
        } else if self.note_unheard(peer, user) {
            self.refuse_removal(peer, wire::about(user));
            let why = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
            let text = match actor {
                Some(by) => format!(
                    "Banned from {peer} by {by}{why}, and still here: {nick}. Nobody there hears what this user says."
                ),
                // An old ban.
                None => format!("{nick} is here, and nobody in {peer} hears what this user says{why}."),
            };
            let text = self.notice(&text);
            self.broadcast(None, text);
        }
        true
    }

    /// The site of a user whom another peer than this one has brought, and his nick there.
    fn home_beyond(&self, peer: &BareJid, user: &Jid) -> Option<(BareJid, Nick)> {
        let others = self.peerings.keys().filter(|other| *other != peer);
        others.filter_map(|other| self.occupants.vouched(other, user)).find_map(|occupant| match &occupant.home {
            Home::Peer { room, nick, .. } => Some((room.clone(), nick.clone())),
            Home::Here => None,
        })
    }

    /// The peer does not let one of our users in, who is told so: everybody else here hears him.
    pub(super) fn kept_out_by(&mut self, peer: &BareJid, stanza: &Stanza, error: &StanzaError) -> bool {
        let Some(user) = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.from) else { return false };
        if stanza.head.kind() != Kind::Presence
            || ![Condition::RegistrationRequired, Condition::Forbidden].contains(&error.condition)
            || !matches!(self.state_of(peer), Some(PeeringState::Syncing | PeeringState::Up))
            || self.occupants.by_jid(&user).is_none()
        {
            return false;
        }
        let why = match error.condition {
            Condition::RegistrationRequired => "That room is for its members",
            _ => "That site does not admit you",
        };
        if self.is_on_demand() {
            self.shut_out(peer, &user, why);
        } else if self.note_unheard(peer, &user) {
            let text = format!("What you say here is not heard in {peer}. {why}.");
            let bytes = self.notice(&text).to(&user);
            self.send(&user, bytes);
        }
        true
    }

    /// A room on demand is another site's: that says who reads what is said there.
    fn shut_out(&mut self, peer: &BareJid, user: &Jid, why: &str) {
        let reason = format!("{why}. If that has changed, join {peer} itself.");
        self.set_affiliation(&user.to_bare(), Affiliation::Outcast, Some(&reason), None, false);
    }

    /// A user is told that the peer does not hear him. True: for the first time since he came.
    fn note_unheard(&mut self, peer: &BareJid, user: &Jid) -> bool {
        let occupants = &self.occupants;
        let peering = self.peerings.get_mut(peer);
        peering.is_some_and(|peering| peering.note_unheard(user, |known| occupants.join_seq(known)))
    }

    /// What the peer's moderators want does not happen here. `about`: the user who stays, or the peer if it is a message.
    fn refuse_removal(&mut self, peer: &BareJid, about: El) {
        if !self.is_warren(peer) {
            return;
        }
        let error = warren_xmpp::error::error_element(None, ErrorType::Cancel, Condition::NotAllowed, None);
        let about = about.child(El::ns("kept", ns::WARREN_FMUC));
        let text = StanzaWriter::new(MessageType::Error).from(self.jid.as_str()).el(about).el(error);
        let bytes = text.finish().to(&Jid::from(peer.clone()));
        self.send_to_peer(peer, bytes);
    }

    /// The other side of [`Self::refuse_removal`]: moderators are told. True: it was one.
    pub(super) fn removal_refused_by(&mut self, peer: &BareJid, stanza: &Stanza) -> bool {
        let fmuc = Fmuc::read(&stanza.content).filter(|fmuc| fmuc.kept && self.is_linked(peer));
        let Some(about) = fmuc.and_then(|fmuc| fmuc.from) else { return false };
        if self.occupants.vouched(peer, &about).is_some() {
            // Others have removed him, not this site.
            return true;
        }
        let now = self.now.mono;
        let text = if about.to_bare() == self.jid {
            if !self.peerings.get_mut(peer).is_some_and(|peering| peering.once_a_minute("kept", now)) {
                return true;
            }
            format!("{peer} keeps messages that are taken down here.")
        } else if self.affiliation(&about.to_bare()) != Affiliation::Outcast {
            return true;
        } else {
            format!("{} stays in {peer}, and is not heard here.", about.to_bare())
        };
        let text = self.notice(&text);
        self.broadcast(None, Variants { who: Audience::Moderators, ..text.into() });
        true
    }

    /// Some of what was said at a peer while it was away is deleted there: people hear it before they read the rest.
    pub(super) fn truncated_by(&mut self, peer: &BareJid) {
        let now = self.now.mono;
        if self.peerings.get_mut(peer).is_some_and(|peering| peering.once_a_minute("truncated", now)) {
            let text =
                format!("Some of what was said in {peer} meanwhile has been deleted there, and is missing here.");
            self.broadcast(None, self.notice(&text));
        }
    }

    /// Something that the room says to some, and that is not kept.
    fn notice(&self, text: &str) -> warren_xmpp::Template {
        let writer = StanzaWriter::new(MessageType::Groupchat).from(self.jid.as_str());
        writer.el(El::new("body").text(text)).finish()
    }
}
