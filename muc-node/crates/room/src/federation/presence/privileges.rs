//! The privileges of remote users in this room, and the refusal of users and rooms that may not enter.

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_federation::wire::{self, peer_occupant_jid};
use warren_federation::{BanSignal, Event, JoinRefusal, Loss, PeeringEvent, Privileges, Restriction};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, Role};
use warren_xmpp::{Condition, El, PresenceType, StanzaWriter, ns};

use super::{Presence, PresenceSender};
use crate::feature::{leave, role};
use crate::federation::render;
use crate::io::Effect;
use crate::payload::{Cause, Leave};
use crate::state::{Affiliations, Home, Nick, RoomInfo, RoomView};

impl Presence<'_> {
    /// Checks again whether a remote occupant may be in this room, and with which privileges, after the affiliations or
    /// settings have changed. Updates or removes the occupant accordingly.
    ///
    /// `leave` describes that change. The presence that announces the update or removal shows `leave.actor` and
    /// `leave.reason`. If the occupant is removed for not being a member, `leave.cause` selects the status code.
    pub(crate) fn recheck_remote_occupant(&mut self, nick: &Nick, leave: &Leave) {
        let Some(occupant) = self.room.occupants.get(nick) else { return };
        let Home::Peer { room: peer, affiliation, .. } = occupant.home.clone() else { return };
        let (user, role) = (occupant.sessions[0].jid.clone(), occupant.role);
        if !self.policy().may_vouch(&peer, &user) {
            // A Warren peer notifies the user and its own administrators.
            if self.room.federation.is_warren(&peer) && self.room.federation.is_up(&peer) {
                let remote_nick = occupant.home_nick().clone();
                self.sender().refuse_unvouched_user(&peer, &user, &remote_nick);
            }
            return leave::remove_occupant(self.room, nick, &Leave::default());
        }
        let privileges = remote_privileges(self.room.view(), &peer, &user, Privileges { affiliation, role });
        let new_affiliation = match &privileges {
            Ok(privileges) => privileges.affiliation,
            Err(_) => self.room.affiliations.listed_unless_banned(&user.to_bare(), &self.room.info),
        };
        if let Some(occupant) = self.room.occupants.get_mut(nick)
            && let Home::Peer { affiliation, .. } = &mut occupant.home
        {
            *affiliation = new_affiliation;
        }
        match privileges {
            Ok(privileges) if privileges.affiliation == affiliation && privileges.role == role => {}
            Ok(privileges) => {
                role::publish_role_change(self.room, nick, privileges.role, leave.reason.clone(), leave.actor.clone());
            }
            Err(cause) => {
                let cause = if cause == Cause::Banned { cause } else { leave.cause };
                let leave = Leave { cause, affiliation: new_affiliation, ..leave.clone() };
                self.room.sender().sequence().send_kick_to_peer(nick, &leave);
                leave::remove_occupant(self.room, nick, &leave);
            }
        }
    }

    /// Checks the access and privileges of every remote occupant again; see [`Self::recheck_remote_occupant`].
    pub(in crate::federation) fn recheck_remote_occupants(&mut self) {
        let nicks: Vec<_> = self.room.occupants.iter().filter(|o| !o.is_local()).map(|o| o.nick.clone()).collect();
        for nick in nicks {
            self.recheck_remote_occupant(&nick, &Leave { cause: Cause::MembersOnly, ..Leave::default() });
        }
    }
}

impl PresenceSender<'_> {
    /// Notifies a peer room that one of its users was refused or removed here. For a kick or ban, the peer gets an
    /// unavailable presence and should remove the user too (XEP-0289 5.5). If the user only lacks membership, the peer
    /// gets a presence error, and the user may stay in the peer room.
    pub(in crate::federation) fn send_exclusion_to_peer(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        remote_nick: &str,
        leave: &Leave,
    ) {
        if matches!(leave.cause, Cause::Affiliation | Cause::MembersOnly) {
            return self.refuse_remote_user(
                peer,
                user,
                remote_nick,
                Condition::RegistrationRequired,
                "this room is members-only",
            );
        }
        let is_tracked = leave.cause == Cause::Banned
            && self.room.federation.is_warren(peer)
            && self.room.removal().tracks_ban_of(&user.to_bare());
        let about = wire::user_element(user).children(is_tracked.then(|| BanSignal::Tracked.to_element()));
        let bytes = render::leave(self.room.info, peer, remote_nick, user, leave, about);
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Refuses a remote user for whom the peer may not vouch.
    pub(super) fn refuse_unvouched_user(&mut self, peer: &BareJid, user: &Jid, remote_nick: &str) {
        self.room.health().record_unvouched_user(peer, user);
        let text = "your site is not allowed to vouch for this user";
        self.refuse_remote_user(peer, user, remote_nick, Condition::Forbidden, text);
    }

    /// Refuses a remote user with a presence error, as for a failed join.
    fn refuse_remote_user(&mut self, peer: &BareJid, user: &Jid, remote_nick: &str, condition: Condition, text: &str) {
        let error = warren_xmpp::error::error_element(None, warren_xmpp::ErrorType::Auth, condition, Some(text));
        let bytes = StanzaWriter::new(PresenceType::Error)
            .from(self.room.info.occupant_jid(remote_nick))
            .el(wire::user_element(user))
            .el(error)
            .finish()
            .to(&peer_occupant_jid(peer, remote_nick));
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Rejects the request of the room `peer` to federate with this room (XEP-0289 5.1, listing 3).
    pub(in crate::federation) fn reject_peer(&mut self, peer: &BareJid, refusal: JoinRefusal) {
        // Do not use `send_to_peer`: it makes the node keep state for the recipient's domain. Any domain can send a
        // join, so that state would grow without limit.
        self.room.outbox.send(&Jid::from(peer.clone()), rejection(self.room.info.jid(), peer, &refusal));
        self.room.outbox.push(Effect::Peering(peer.clone(), PeeringEvent::JoinRefused(refusal)));
    }
}

/// Returns a remote user's affiliation and role in this room, or the cause for which the user may not enter. `claimed`
/// holds the privileges that the peer reports for the user. They apply only if this room trusts its peers.
pub(in crate::federation) fn remote_privileges(
    view: RoomView<'_>,
    peer: &BareJid,
    user: &Jid,
    claimed: Privileges,
) -> Result<Privileges, Cause> {
    let affiliation = view.affiliations.listed_unless_banned(&user.to_bare(), view.info);
    if view.info.shares().delegation().is_some_and(|it| !view.info.policy().follows(peer) && it.bans(&user.to_bare())) {
        return Err(Cause::Banned);
    }
    // A copy's source enforces its own bans. Its backlog may contain messages from before such a ban.
    let is_peers_own_ban = || {
        view.info.policy().follows(peer)
            && view.info.site().bans.covering(user).is_none()
            && view.affiliations.entry_for(&user.to_bare()).is_some_and(|row| row.managed)
    };
    if affiliation == Affiliation::Outcast && !is_peers_own_ban() {
        return Err(Cause::Banned);
    }
    if view.info.trusts(peer) {
        return Ok(claimed);
    }
    if view.info.config().members_only && affiliation < Affiliation::Member {
        return Err(Cause::Affiliation);
    }
    // Preserve voice that a local moderator granted or revoked.
    let existing = view
        .occupants
        .by_peer_jid(peer, user)
        .filter(|known| view.affiliations.shown(known, view.info) == affiliation && known.role != Role::Moderator);
    Ok(Privileges {
        affiliation,
        role: existing.map_or_else(|| view.info.initial_role(affiliation), |known| known.role),
    })
}

/// Whether at least one of the peer's users could enter this room. A user counts as the peer's if this site's `vouch`
/// setting for that peer covers the user's domain.
pub(in crate::federation) fn admits_any_user_of(info: &RoomInfo, affiliations: &Affiliations, peer: &BareJid) -> bool {
    !info.config().members_only
        || info.trusts(peer)
        // The copies stay connected after a member has been erased, in order to confirm that.
        || is_conversation(info.jid())
        || affiliations.iter().any(|row| {
            row.value >= Affiliation::Member && info.policy().may_vouch_in(peer, row.jid.domain().as_str())
        })
}

/// Builds the `<reject/>` presence with which `room` refuses the join of `peer`.
pub fn rejection(room: &BareJid, peer: &BareJid, refusal: &JoinRefusal) -> Bytes {
    let mut fmuc = wire::control_element().child(El::ns("reject", ns::FMUC).text(&refusal.text_for_peer()));
    if let JoinRefusal::Restriction(mismatch) = refusal {
        fmuc = fmuc.child(Restriction::state(Some(mismatch.own), El::ns("mismatch", ns::WARREN_FMUC)));
    }
    StanzaWriter::new(PresenceType::Available).from(room.as_str()).el(fmuc).finish().to(&Jid::from(peer.clone()))
}

impl Presence<'_> {
    /// Reconnects to each Warren peer whose `vouch` setting now covers a user whom this room had refused. The peer then
    /// sends its occupants again. Otherwise the user would stay absent from this room, and the peer would keep
    /// reporting the refusal.
    pub(in crate::federation) fn readmit_vouched_users(&mut self) {
        let policy = self.room.info.policy();
        let mut repaired = Vec::new();
        for (peer, peering) in self.room.federation.peerings_mut() {
            if peering.health.refused_here().remove_if(|user| !policy.lacks_vouch(peer, user)) {
                repaired.push(peer.clone());
            }
        }
        for peer in repaired {
            if self.room.federation.is_up(&peer) && self.room.federation.is_warren(&peer) {
                self.room.joins().drive_peering(&peer, Event::Lost(Loss::VouchChanged));
            }
        }
    }
}
