//! Workarounds for the ways in which Openfire (4.6 and later) deviates from XEP-0289. `docs/openfire.md` lists the
//! effects that users can see.

use std::collections::BTreeSet;

use jid::{BareJid, Jid, ResourcePart};
use warren_federation::peering::DeferredResponse;
use warren_federation::wire::{self, peer_occupant_jid};
use warren_federation::{Control, Fmuc, MucUser};
use warren_model::{Direction, FlavourHint, PeeringState};
use warren_xmpp::{El, IqType, PresenceType, Stanza, StanzaWriter, ns};

use super::{JoinSender, Joins};
use crate::feature::leave;
use crate::federation::{Peering, Topology, render};
use crate::payload::Leave;

/// The IQ id of the query for Openfire's occupant list.
pub(in crate::federation) const OCCUPANT_QUERY_ID: &str = "warren-who";

impl Joins<'_> {
    /// Handles Openfire's response to the occupant query: removes the occupants from that peer who are not listed. An
    /// empty list is ignored, because a hidden room lists no occupants.
    pub(in crate::federation) fn handle_openfire_occupants(&mut self, peer: &BareJid, stanza: &Stanza) {
        let now = self.now.mono;
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        let Some(query_head) = peering.roster.take_occupant_query_head() else { return };
        peering.record_received(now);
        let Some(query) = stanza.content.find("query", ns::DISCO_ITEMS) else { return };
        let nick = |jid: &str| Some(Jid::new(jid).ok()?.resource()?.as_str().to_owned());
        let listed: BTreeSet<String> = query.children().iter().filter_map(|item| nick(&item.attr("jid")?)).collect();
        let gone: Vec<_> = self
            .room
            .occupants
            .of_peer(peer)
            .filter(|occupant| occupant.first_join_seq <= query_head && !listed.contains(&**occupant.home_nick()))
            .map(|occupant| occupant.nick.clone())
            .collect();
        for nick in gone.iter().filter(|_| !listed.is_empty()) {
            leave::remove_occupant(self.room, nick, &Leave::default());
        }
    }
}

impl JoinSender<'_> {
    /// Marks the peer as Openfire if the configuration or this stanza identifies it as such.
    pub(in crate::federation) fn detect_openfire(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        let openfire = match self.policy().flavour_hint(peer) {
            FlavourHint::Openfire => true,
            FlavourHint::Auto => !fmuc.has_warren_extensions() && is_from_openfire(peer, stanza, fmuc),
            FlavourHint::Warren | FlavourHint::Xep => false,
        };
        let known = self.room.federation.peering_mut(peer).filter(|peering| openfire && !peering.is_warren());
        if known.is_some_and(Peering::mark_as_openfire) {
            self.room.federation.save(peer, self.room.outbox);
        }
    }

    /// Sends this room's occupants and subject to an Openfire room that has joined this one. This happens whenever a
    /// user joins through that room. A restarted Openfire does not federate again until it has received the occupants
    /// and the subject. A user's join does not show whether Openfire has restarted, but the repetition is harmless.
    pub(in crate::federation) fn repeat_openfire_join_response(&mut self, peer: &BareJid) {
        let has_joined = |peering: &Peering| peering.is_openfire() && peering.direction() == Direction::Downlink;
        if !self.room.federation.is_up(peer) || !self.room.federation.peering(peer).is_some_and(has_joined) {
            return;
        }
        if self.defer_if_throttled(peer, || DeferredResponse::OpenfireJoins) {
            return;
        }
        let mark = self.room.outbox.mark();
        self.announce_all_occupants(peer);
        self.room.sequence().send_subject_to_peer(peer);
        self.query_openfire_occupants(peer);
        self.charge_bulk_transfer(peer, mark);
    }

    /// Resends all occupants to an upstream Openfire that has sent its subject unprompted.
    ///
    /// Such a subject may mean that Openfire has restarted and forgotten this room's occupants. After a restart,
    /// Openfire treats the next user's join as a new request to federate, and ends its response with the subject. If
    /// Openfire did not restart, the repeated presences are harmless.
    pub(in crate::federation) fn reannounce_to_openfire(&mut self, peer: &BareJid) {
        let (is_up, now) = (self.room.federation.is_up(peer), self.now.mono);
        let peering = self.room.federation.peering_mut(peer).filter(|peering| is_up && peering.is_openfire());
        if peering
            .is_some_and(|peering| peering.direction() == Direction::Uplink && peering.allow_notice("forgotten", now))
        {
            let mark = self.room.outbox.mark();
            self.announce_all_occupants(peer);
            self.charge_bulk_transfer(peer, mark);
        }
    }

    /// Sends the peer a presence for every occupant, except those who joined through that peer.
    pub(in crate::federation) fn announce_all_occupants(&mut self, peer: &BareJid) {
        let uplink = self.topology().is_uplink_or_candidate(peer);
        let others = self.room.occupants.iter().filter(|occupant| occupant.peer() != Some(peer));
        let nicks: Vec<_> = others.map(|occupant| occupant.nick.clone()).collect();
        for nick in nicks {
            self.room.sequence().announce_occupant(peer, &nick, uplink);
        }
    }

    /// Queries Openfire's occupant list, because Openfire does not report the users that it lost in a restart.
    fn query_openfire_occupants(&mut self, peer: &BareJid) {
        let head = self.room.log.head();
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        peering.roster.record_occupant_query(head);
        let query = El::ns("query", ns::DISCO_ITEMS);
        let text =
            StanzaWriter::new(IqType::Get).from(self.room.info.jid().as_str()).id(Some(OCCUPANT_QUERY_ID)).el(query);
        let bytes = text.finish().to(&Jid::from(peer.clone()));
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Sends the unavailable presences that were queued for the peer, for example while it was unreachable. If the peer
    /// is Openfire and `include_present` is set, also sends one for each current occupant.
    ///
    /// Openfire has two quirks that matter here. First, it ignores the join of a user that it considers present, so
    /// every user must leave before this room joins again. Second, it keeps listing a kicked user until that user joins
    /// and leaves once more. An upstream Openfire therefore gets an available presence before each queued unavailable
    /// one.
    pub(super) fn flush_pending_leaves(&mut self, peer: &BareJid, include_present: bool) {
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        let (leaves, is_uplink) = (peering.roster.take_pending_leaves(), peering.direction() == Direction::Uplink);
        let (openfire, warren) = (self.topology().is_openfire(peer), self.room.federation.is_warren(peer));
        let is_present = |user: &Jid| {
            self.room.occupants.by_jid(user).or_else(|| self.topology().occupant_via_other_peer(peer, user)).is_some()
        };
        // Do not tell a Warren peer that a user left if that user has since returned. The two rooms exchange their
        // current occupant lists anyway.
        let leaves: Vec<_> = leaves.into_iter().filter(|(user, _)| !warren || !is_present(user)).collect();
        for (user, nick) in leaves {
            if openfire && is_uplink {
                let x = El::ns("x", ns::MUC_USER)
                    .child(El::new("item").attr("affiliation", "none").attr("role", "participant"));
                let text = StanzaWriter::new(PresenceType::Available)
                    .from(self.room.info.occupant_jid(&nick))
                    .el(wire::user_element(&user))
                    .el(x);
                let bytes = text.finish().to(&peer_occupant_jid(peer, &nick));
                self.room.outbox.send_to_peer(peer, bytes);
            }
            let bytes = render::leave(self.room.info, peer, &nick, &user, &Leave::default(), wire::user_element(&user));
            self.room.outbox.send_to_peer(peer, bytes);
        }
        if openfire && include_present {
            self.announce_all_leaves(peer);
        }
    }
}

/// Returns the user that an Openfire presence is about, and the user's nickname at the peer. A kick or role change
/// comes from the moderator or the room, and names the affected user only in its `<item/>`.
pub(in crate::federation) fn openfire_presence_target(
    topology: Topology<'_>,
    peer: &BareJid,
    from: &Jid,
    stanza: &Stanza,
    fmuc: &Fmuc,
) -> Option<(Jid, ResourcePart)> {
    let sender = fmuc.from.clone().filter(|user| user.to_bare() != *peer);
    let item_jid = MucUser::read(&stanza.content).jid.filter(|user| user.to_bare() != *peer && !user.is_bare());
    let user = item_jid.or_else(|| sender.clone())?;
    let known = || {
        let direct = topology.occupants.by_peer_jid(peer, &user).or_else(|| topology.occupants.by_jid(&user));
        direct.or_else(|| topology.occupant_via_other_peer(peer, &user))
    };
    let nick = match from.resource().filter(|_| sender.as_ref() == Some(&user)) {
        Some(nick) => nick.to_owned(),
        None => ResourcePart::new(known()?.home_nick()).ok()?.into_owned(),
    };
    Some((user, nick))
}

/// Whether this stanza is a join from Openfire in the wrong direction: this room is configured to join Openfire, but
/// Openfire is joining this room. This room accepts such a join, because Openfire would reject or ignore this room's
/// own join.
pub(super) fn is_reverse_openfire_join(topology: Topology<'_>, peer: &BareJid, stanza: &Stanza) -> bool {
    let idle = !matches!(topology.state.peering_state(peer), Some(PeeringState::Syncing | PeeringState::Up));
    // Only a join is addressed to a full JID. When Openfire merely lists its occupants, it addresses the bare room JID.
    idle && topology.is_openfire(peer) && stanza.head.to.as_ref().is_some_and(|to| !to.is_bare())
}

/// Whether this room must join Openfire again. This room joins on behalf of one of its users. If that user has since
/// left or changed nickname, Openfire would keep listing the old occupant indefinitely.
pub(super) fn is_openfire_join_stale(topology: Topology<'_>, peer: &BareJid) -> bool {
    let has_join_user = topology.state.peering(peer).is_some_and(|peering| peering.roster.join_user().is_some());
    has_join_user && topology.is_openfire(peer) && topology.join_user_nick(peer).is_none()
}

/// Detects traits that only Openfire's stanzas have: an occupant JID where a real JID belongs, an occupant id
/// (XEP-0421), or a rejection addressed to an occupant.
fn is_from_openfire(peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) -> bool {
    let of_room = |jid: Jid| !jid.is_bare() && jid.to_bare() == *peer;
    MucUser::read(&stanza.content).jid.is_some_and(of_room)
        || fmuc.from.clone().is_some_and(of_room)
        || stanza.content.has("occupant-id", ns::OCCUPANT_ID)
        || matches!(fmuc.control, Some(Control::Reject(_))) && stanza.head.to.as_ref().is_some_and(|to| !to.is_bare())
}
