//! Who may federate with this room, who may vouch for whom, and what peers' users may do here.
//! Default deny.

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::{Affiliation, Flavour, FlavourHint, PeerRooms, RemoteMembers, Role, Vouch};
use warren_xmpp::{Condition, PresenceType, StanzaWriter, ns};

use super::wire::{self, Standing};
use crate::payload::{Cause, Leave};
use crate::room::Room;
use crate::state::{Home, Nick};

impl Room {
    /// Whether that room's domain is allow-listed at all.
    pub(super) fn peer_is_trusted(&self, peer: &BareJid) -> bool {
        peer.node().is_some() && self.site.peers.get(peer.domain().as_str()).is_some_and(|config| !config.suspended)
    }

    /// What that room is declared to speak.
    pub(super) fn hint(&self, peer: &BareJid) -> FlavourHint {
        self.site.peers.get(peer.domain().as_str()).map(|config| config.flavour).unwrap_or_default()
    }

    /// Whether that room is declared to be a Warren node.
    pub(super) fn expects_warren(&self, peer: &BareJid) -> bool {
        self.hint(peer) == FlavourHint::Warren
    }

    /// Whether that room may be one.
    pub(super) fn may_be_warren(&self, peer: &BareJid) -> bool {
        matches!(self.hint(peer), FlavourHint::Auto | FlavourHint::Warren)
    }

    /// What a node of that room speaks unless it says `peering`.
    pub(super) fn plain_flavour(&self, peer: &BareJid) -> Flavour {
        if self.is_openfire(peer) { Flavour::Openfire } else { Flavour::Xep }
    }

    /// Whether that room may join this one.
    pub(super) fn admits(&self, peer: &BareJid) -> bool {
        let Some(config) = self.site.peers.get(peer.domain().as_str()).filter(|config| !config.suspended) else {
            return false;
        };
        // Its site has this room already. People in a second one there would not hear those in the first: nobody else speaks for them.
        if self.candidates().any(|room| room.domain() == peer.domain() && room != peer) {
            return false;
        }
        let listed = self
            .config
            .federation
            .as_ref()
            .is_some_and(|federation| federation.downlinks.contains(peer.domain().as_str()));
        let admitted = match &config.rooms {
            PeerRooms::Listed => false,
            PeerRooms::Only(rooms) => self.jid.node().is_some_and(|node| rooms.contains(node.as_str())),
            // Not rooms that users have made: nobody has decided to share those.
            PeerRooms::All => self.is_declared(),
        };
        listed || admitted
    }

    /// Whether a peer may introduce that user: the domains it may vouch for are listed, and our own
    /// users are never among them.
    pub(super) fn may_vouch(&self, peer: &BareJid, user: &Jid) -> bool {
        let domain = user.domain().as_str();
        // A component may join from a bare JID, but a bare JID on a peer's own domain is a room.
        let is_room = user.is_bare() && self.site.peers.contains_key(domain);
        !is_room && self.may_vouch_in(peer, domain)
    }

    fn may_vouch_in(&self, peer: &BareJid, domain: &str) -> bool {
        if self.site.home_domains.contains(domain) || domain == &*self.site.domain {
            return false;
        }
        match self.site.peers.get(peer.domain().as_str()).map(|config| &config.vouch) {
            Some(Vouch::Any) => true,
            Some(Vouch::Domains(domains)) => domains.contains(domain),
            None => false,
        }
    }

    /// Whether a peer may bring a message under the id that some room gave it: that room itself, or whoever vouches for
    /// its domain or for one above.
    pub(super) fn may_name(&self, peer: &BareJid, room: &BareJid) -> bool {
        let domain = room.domain().as_str();
        if room == peer {
            return true;
        }
        if *domain == *self.site.domain || self.site.home_domains.contains(domain) {
            return false;
        }
        let above = domain.match_indices('.').map(|(at, _)| &domain[at + 1..]);
        std::iter::once(domain).chain(above).any(|domain| self.may_vouch_in(peer, domain))
    }

    /// Whether a peer decides the affiliation and role of its own users.
    pub(crate) fn trusts_peers(&self) -> bool {
        match self.config.federation.as_ref().and_then(|federation| federation.remote_members) {
            Some(members) => members == RemoteMembers::TrustPeer,
            // 83d0614 always trusted peers. Applying this room's lists now would evict their users and drop their backlog.
            None => self.keys.is_legacy() && self.is_declared(),
        }
    }

    /// What a peer's user is in this room, or why it is none of its occupants. `claimed` is what its node says.
    pub(super) fn standing_here(&self, peer: &BareJid, user: &Jid, claimed: Standing) -> Result<Standing, Cause> {
        let affiliation = self.listed(&user.to_bare());
        if affiliation == Affiliation::Outcast {
            return Err(Cause::Banned);
        }
        if self.trusts_peers() {
            return Ok(claimed);
        }
        if self.config.members_only && affiliation < Affiliation::Member {
            return Err(Cause::Affiliation);
        }
        // Voice that a moderator here gave or took stays.
        let given = self
            .occupants
            .vouched(peer, user)
            .filter(|known| self.shown_affiliation(known) == affiliation && known.role != Role::Moderator);
        Ok(Standing { affiliation, role: given.map_or_else(|| self.first_role(affiliation), |known| known.role) })
    }

    /// Whether anybody for whom that peer may vouch may enter.
    pub(super) fn may_enter_from(&self, peer: &BareJid) -> bool {
        !self.config.members_only
            || self.trusts_peers()
            || self
                .affiliations
                .values()
                .any(|row| row.value >= Affiliation::Member && self.may_vouch_in(peer, row.jid.domain().as_str()))
    }

    /// Lists or settings have changed: what they now make of an occupant whom a peer has brought. `why` is said if it must
    /// go for not being a member.
    pub(crate) fn review_from_afar(&mut self, nick: &Nick, why: &Leave) {
        let Some(occupant) = self.occupants.get(nick) else { return };
        let Home::Peer { room: peer, affiliation, .. } = occupant.home.clone() else { return };
        let (user, role) = (occupant.sessions[0].jid.clone(), occupant.role);
        if !self.may_vouch(&peer, &user) {
            return self.remove_occupant(nick, &Leave::default());
        }
        let standing = self.standing_here(&peer, &user, Standing { affiliation, role });
        let now = standing.as_ref().map_or_else(|_| self.listed(&user.to_bare()), |standing| standing.affiliation);
        if let Some(occupant) = self.occupants.get_mut(nick)
            && let Home::Peer { affiliation, .. } = &mut occupant.home
        {
            *affiliation = now;
        }
        match standing {
            Ok(standing) if standing.affiliation == affiliation && standing.role == role => {}
            Ok(standing) => self.show_role(nick, standing.role, why.reason.clone(), why.actor.clone()),
            Err(cause) => {
                let cause = if cause == Cause::Banned { cause } else { why.cause };
                let why = Leave { cause, affiliation: now, ..why.clone() };
                self.fmuc_kick(nick, &why);
                self.remove_occupant(nick, &why);
            }
        }
    }

    /// The same for all whom peers have brought.
    pub(crate) fn review_all_from_afar(&mut self) {
        let nicks: Vec<_> = self.occupants.iter().filter(|o| !o.is_local()).map(|o| o.nick.clone()).collect();
        for nick in nicks {
            self.review_from_afar(&nick, &Leave { cause: Cause::MembersOnly, ..Leave::default() });
        }
    }

    /// A user of a peer is not here, or no longer: its node is told. A kick or a ban is told as a removal, which the node
    /// should carry out (XEP-0289 5.5); who is no member here may well stay there.
    pub(super) fn keep_out(&mut self, peer: &BareJid, user: &Jid, there: &str, why: &Leave) {
        if matches!(why.cause, Cause::Affiliation | Cause::MembersOnly) {
            return self.refuse_user(
                peer,
                user,
                there,
                Condition::RegistrationRequired,
                "this room is for members only",
            );
        }
        let bytes = self.leave_text(peer, there, user, why, wire::about(user));
        self.send_to_peer(peer, bytes);
    }

    /// The peer may not bring that user: it is told so in the way of a failed join.
    pub(super) fn refuse_user(&mut self, peer: &BareJid, user: &Jid, there: &str, condition: Condition, text: &str) {
        let error = warren_xmpp::error::error_element(None, warren_xmpp::ErrorType::Auth, condition, Some(text));
        let bytes = StanzaWriter::new(PresenceType::Error)
            .from(self.occupant_jid(there))
            .el(wire::about(user))
            .el(error)
            .finish()
            .to(&super::joining::at_peer(peer, there));
        self.send_to_peer(peer, bytes);
    }

    /// XEP-0289 5.1, listing 3: from bare to bare, with a text for the people who run the other site.
    pub(super) fn reject(&mut self, peer: &BareJid, text: &str) {
        // Not as to a peer: this may be any domain, and there is nothing to keep for it.
        self.send(&Jid::from(peer.clone()), rejection(&self.jid, peer, text));
    }
}

/// What a room says to one that may not join it.
pub fn rejection(room: &BareJid, peer: &BareJid, text: &str) -> Bytes {
    let fmuc = wire::control().child(warren_xmpp::El::ns("reject", ns::FMUC).text(text));
    StanzaWriter::new(PresenceType::Available).from(room.as_str()).el(fmuc).finish().to(&Jid::from(peer.clone()))
}
