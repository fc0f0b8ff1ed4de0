//! Handles the presence in which a peer reports that one of its occupants has joined, changed or left.

use jid::{BareJid, Jid, ResourceRef};
use serde_bytes::ByteBuf;
use smallvec::SmallVec;
use warren_federation::{Fmuc, MucUser, Privileges};
use warren_model::{LogKind, PeeringState};
use warren_xmpp::{Content, PresenceType, Stanza, ns};

use super::{Presence, nicks, privileges};
use crate::feature::{leave, nick, presence, role, sanitize_presence};
use crate::payload::{Cause, Join, Leave, Payload};
use crate::render::Reflection;
use crate::state::{Entry, Home, Nick, Occupant};

impl Presence<'_> {
    /// Handles a peer's presence about one of its users.
    pub(in crate::federation) fn handle_remote_presence(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        nick: &ResourceRef,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) {
        match self.room.federation.peering(peer).map(|peering| (peering.state(), peering.is_warren())) {
            // This room is waiting for the response to its join. If the peer lacks Warren's extensions, this presence
            // starts that response. A Warren peer starts its response with `<resumed/>`, so a presence that arrives
            // first belongs to an earlier join and is ignored.
            Some((PeeringState::Joining, false)) if !self.policy().expects_warren(peer) => {
                self.room.joins().begin_plain_sync(peer);
            }
            Some((PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving, _)) => {}
            _ => return,
        }
        if !self.room.sequence().accept_sequenced(peer, fmuc)
            || fmuc.echo
            || !self.room.joins().resolve_occupant_route(peer, user, nick, stanza, fmuc)
        {
            // Ignore the presence in three cases: it is out of sequence, it only echoes the user named in this room's
            // join (XEP-0289 listing 4), or it is about an occupant who did not join through this peer.
            return;
        }
        if stanza.head.type_ == PresenceType::Unavailable {
            if fmuc.listed == Some(false) {
                return self.handle_unlisting(peer, &user.to_bare());
            }
            if let Some(successor) = &fmuc.successor {
                self.add_successor(peer, user, successor);
            }
            return self.handle_remote_leave(peer, user, stanza);
        }
        if stanza.head.type_ != PresenceType::Available {
            return;
        }
        match self.authorize_remote_user(peer, user, nick, MucUser::read(&stanza.content).privileges) {
            Some(privileges) => {
                if fmuc.listed == Some(true) {
                    self.handle_listing(peer, user, nick);
                }
                self.upsert_remote_occupant(peer, user, nick, stanza, privileges);
            }
            // The user may not enter, but may already be an occupant who was admitted under earlier rules.
            None => {
                if let Some(known) = self.room.occupants.by_peer_jid(peer, user).map(|occupant| occupant.nick.clone()) {
                    leave::remove_occupant(self.room, &known, &Leave::default());
                }
            }
        }
    }

    /// Returns a remote user's privileges in this room. If the user may not enter, notifies the peer and returns
    /// `None`.
    pub(in crate::federation) fn authorize_remote_user(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        remote_nick: &ResourceRef,
        claimed: Privileges,
    ) -> Option<Privileges> {
        if !self.policy().may_vouch(peer, user) {
            self.sender().refuse_unvouched_user(peer, user, remote_nick.as_str());
            return None;
        }
        let cause = match privileges::remote_privileges(self.room.view(), peer, user, claimed) {
            Ok(privileges) => return Some(privileges),
            Err(cause) => cause,
        };
        let bare = user.to_bare();
        let affiliation = self.room.affiliations.listed_unless_banned(&bare, &self.room.info);
        let mut reason = match self.room.info.site().bans.covering(user) {
            Some(ban) => ban.reason.clone(),
            None => self.room.affiliations.entry_for(&bare).and_then(|row| row.reason.clone()),
        };
        if cause == Cause::Banned {
            // Name the banning room, because the ban may be old and the user may be several sites away.
            let suffix = reason.map_or_default(|reason| format!(": {reason}"));
            reason = Some(format!("Banned from {}{suffix}", self.room.info.jid()));
        }
        self.sender().send_exclusion_to_peer(
            peer,
            user,
            remote_nick.as_str(),
            &Leave { affiliation, cause, reason, ..Leave::default() },
        );
        None
    }

    /// Adds a remote occupant, or updates its nickname, presence and privileges.
    fn upsert_remote_occupant(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        remote_nick: &ResourceRef,
        stanza: &Stanza,
        privileges: Privileges,
    ) {
        let presence = sanitize_presence(&stanza.content);
        let Some(known) = self.room.occupants.by_peer_jid(peer, user).map(|occupant| occupant.nick.clone()) else {
            return self.add_remote_occupant(peer, user, remote_nick, &presence, privileges);
        };
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.roster.confirm(&known);
        }
        let Some(occupant) = self.room.occupants.get(&known) else { return };
        let Home::Peer { nick, affiliation, .. } = occupant.home.clone() else { return };
        let changed = affiliation != privileges.affiliation || occupant.role != privileges.role;
        let mut local_nick = known.clone();
        if *nick != *remote_nick.as_str() {
            local_nick = self.rename_remote_occupant(peer, user, &known, remote_nick);
        }
        presence::update(self.room, &local_nick, presence, Reflection::default());
        if changed {
            if let Some(occupant) = self.room.occupants.get_mut(&local_nick)
                && let Home::Peer { affiliation, .. } = &mut occupant.home
            {
                *affiliation = privileges.affiliation;
            }
            let MucUser { reason, actor, .. } = MucUser::read(&stanza.content);
            let actor = nicks::local_actor_nick(self.room.view(), peer, actor);
            role::publish_role_change(self.room, &local_nick, privileges.role, reason, actor);
        }
    }

    /// Adds `successor` as a further session of the remote occupant `user`, so that the occupant stays when `user`
    /// leaves. The successor must belong to the same account, which has already been admitted.
    fn add_successor(&mut self, peer: &BareJid, user: &Jid, successor: &Jid) {
        let is_known = self.room.occupants.by_jid(successor).is_some()
            || self.room.occupants.by_peer_jid(peer, successor).is_some()
            || self.topology().occupant_via_other_peer(peer, successor).is_some();
        let is_valid = successor.to_bare() == user.to_bare() && !is_known;
        let Some(occupant) = self.room.occupants.by_peer_jid(peer, user).filter(|_| is_valid).cloned() else { return };
        let Home::Peer { affiliation, .. } = occupant.home else { return };
        let (nick, presence) = (occupant.nick.clone(), ByteBuf::from(occupant.presence.bytes().to_vec()));
        let join =
            Join { affiliation, role: occupant.role, presence, again: true, hidden: occupant.hidden, history: None };
        let logged = self.room.append(Entry {
            jid: Some(successor),
            nick: &nick,
            ingress: Some(peer),
            ..Entry::new(LogKind::Join, Payload::Join(join))
        });
        self.room.occupants.add(&nick, successor, logged.row.seq, || occupant);
        self.room.occupants.persist_session(&nick, successor, &mut self.room.outbox);
        self.room.sequence().federate_row(&logged);
    }

    /// Adds a remote user to the room, and logs and broadcasts the join.
    pub(in crate::federation) fn add_remote_occupant(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        remote_nick: &ResourceRef,
        presence: &Content,
        privileges: Privileges,
    ) {
        // Openfire announces each client of an occupant separately.
        let account = user.to_bare();
        let is_same = |known: &&Occupant| known.peer() == Some(peer) && **known.home_nick() == *remote_nick.as_str();
        let same = self.room.occupants.of_account(&account).find(is_same);
        let same = same.filter(|_| self.topology().is_openfire(peer)).map(|known| known.nick.clone());
        let is_extra_session = same.is_some();
        let nick = same.unwrap_or_else(|| nicks::local_nick_for(self.room.view(), peer, Some(user), remote_nick));
        let hidden = self.room.info.hides_role(privileges.role);
        let logged = self.room.append(Entry {
            jid: Some(user),
            nick: &nick,
            ingress: Some(peer),
            ..Entry::new(
                LogKind::Join,
                Payload::Join(Join {
                    affiliation: privileges.affiliation,
                    role: privileges.role,
                    presence: ByteBuf::from(presence.bytes().to_vec()),
                    again: is_extra_session,
                    hidden,
                    history: None,
                }),
            )
        });
        let seq = logged.row.seq;
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            // The peer may be resending its occupant list, after which this room removes all unconfirmed nicknames.
            // This nickname may still be unconfirmed from its previous holder. Confirm it, so that the new occupant is
            // not removed.
            peering.roster.confirm(&nick);
        }
        let occupant_id = self.room.info.keys().occupant_id_via(&user.to_bare(), Some(peer));
        let home =
            Home::Peer { room: peer.clone(), nick: remote_nick.as_str().into(), affiliation: privileges.affiliation };
        self.room.occupants.add(&nick, user, seq, || Occupant {
            nick: nick.clone(),
            role: privileges.role,
            sessions: SmallVec::new(),
            home,
            occupant_id,
            presence: presence.clone(),
            hidden,
            seq,
            status_changed: false,
            first_join_seq: seq,
        });
        self.room.occupants.persist_session(&nick, user, &mut self.room.outbox);
        if let Some(occupant) = self.room.occupants.get(&nick) {
            let variants =
                self.room.view().presence_variants(&self.room.view().current_presence(occupant), SmallVec::new());
            self.room.broadcast(Some(seq), variants);
        }
        self.room.sequence().federate_row(&logged);
    }

    /// Handles a remote occupant's unavailable presence, which is a leave or the first half of a nickname change.
    fn handle_remote_leave(&mut self, peer: &BareJid, user: &Jid, stanza: &Stanza) {
        let Some(known) = self.room.occupants.by_peer_jid(peer, user).map(|occupant| occupant.nick.clone()) else {
            // After a nickname change (status 303), the user is still in the peer room.
            if !MucUser::read(&stanza.content).codes.contains(&303)
                && let Some(peering) = self.room.federation.peering_mut(peer)
                && peering.health.refused_here().remove_if(|refused| refused == user)
            {
                self.room.joins().on_leave(Some(peer));
            }
            return;
        };
        let MucUser { privileges, codes, nick: new, reason, actor, .. } = MucUser::read(&stanza.content);
        if codes.contains(&303) {
            // Status 303 is a nickname change. If this stanza lacks the new nickname, the occupant's next presence
            // triggers the rename.
            if let Some(new) = new {
                self.rename_remote_occupant(peer, user, &known, &new);
            }
            return;
        }
        // Adopt the affiliation that the peer reports, so that the leave shows it to the local occupants.
        if self.room.info.trusts(peer)
            && let Some(occupant) = self.room.occupants.get_mut(&known)
            && let Home::Peer { affiliation, .. } = &mut occupant.home
        {
            *affiliation = privileges.affiliation;
        }
        let cause = match () {
            () if codes.contains(&307) => Cause::Kicked,
            () if codes.contains(&301) => Cause::Banned,
            () if codes.contains(&321) => Cause::Affiliation,
            () if codes.contains(&322) => Cause::MembersOnly,
            () if codes.contains(&333) => Cause::Technical,
            () => Cause::Left,
        };
        let status = stanza.content.find("status", ns::CLIENT).map(|child| child.text());
        let leave = Leave {
            cause,
            status,
            reason,
            actor: nicks::local_actor_nick(self.room.view(), peer, actor),
            ..Leave::default()
        };
        if self.topology().is_openfire(peer) {
            // Openfire reports a leave only when an occupant's last session ends, so remove all sessions.
            return leave::remove_occupant(self.room, &known, &leave);
        }
        leave::remove_session(self.room, &known, user, &leave);
    }

    fn rename_remote_occupant(&mut self, peer: &BareJid, user: &Jid, known: &Nick, remote_nick: &ResourceRef) -> Nick {
        let local_nick = nicks::local_nick_for(self.room.view(), peer, Some(user), remote_nick);
        if let Some(occupant) = self.room.occupants.get_mut(known)
            && let Home::Peer { nick, .. } = &mut occupant.home
        {
            *nick = remote_nick.as_str().into();
        }
        if local_nick != *known {
            nick::change_nick(self.room, known, &local_nick);
        }
        local_nick
    }
}

impl Presence<'_> {
    pub(in crate::federation) fn remove_peer_occupants(&mut self, peer: &BareJid, cause: Cause) {
        let nicks: Vec<_> = self.room.occupants.of_peer(peer).map(|occupant| occupant.nick.clone()).collect();
        for nick in nicks {
            leave::remove_occupant(self.room, &nick, &Leave { cause, ..Leave::default() });
        }
    }
}
