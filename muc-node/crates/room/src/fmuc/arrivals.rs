//! Users of peers: how they come, change and go, as their nodes tell it.

use jid::{BareJid, Jid, ResourceRef};
use serde_bytes::ByteBuf;
use smallvec::smallvec;
use warren_model::{LogKind, PeeringState};
use warren_xmpp::{Condition, Content, PresenceType, Stanza, ns};

use super::wire::{Fmuc, Shown, Standing};
use crate::feature::cleaned_presence;
use crate::log::Entry;
use crate::payload::{Cause, Join, Leave, Payload};
use crate::render::Reflection;
use crate::room::Room;
use crate::state::{Home, Nick, Occupant};

impl Room {
    /// A presence about a user of the peer.
    pub(super) fn occupant_from(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        nick: &ResourceRef,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) {
        match self.peerings.get(peer).map(|peering| (peering.state(), peering.is_warren())) {
            // A plain node answers a join with its occupants at once. A Warren node begins with `resumed`: what comes
            // before that belongs to the answer to an earlier join, which was lost.
            Some((PeeringState::Joining, false)) if !self.expects_warren(peer) => self.sync_begins(peer),
            Some((PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving, _)) => {}
            _ => return,
        }
        if !self.chain(peer, fmuc) || fmuc.echo || !self.comes_by(peer, user, nick, stanza, fmuc) {
            // Our own user's echo (listing 4) says nothing new, and of another node's users only that node may speak.
            return;
        }
        if stanza.head.type_ == PresenceType::Unavailable {
            return self.departure_from(peer, user, stanza);
        }
        if stanza.head.type_ != PresenceType::Available {
            return;
        }
        match self.may_come(peer, user, nick, Shown::read(&stanza.content).standing) {
            Some(standing) => self.show_from(peer, user, nick, stanza, standing),
            // It was here under other rules.
            None => {
                if let Some(known) = self.occupants.vouched(peer, user).map(|occupant| occupant.nick.clone()) {
                    self.remove_occupant(&known, &Leave::default());
                }
            }
        }
    }

    /// What a peer's user is in this room; if it may not be here at all, its node is told.
    pub(super) fn may_come(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        there: &ResourceRef,
        claimed: Standing,
    ) -> Option<Standing> {
        if !self.may_vouch(peer, user) {
            self.refuse_user(peer, user, there.as_str(), Condition::Forbidden, "your site may not vouch for this user");
            return None;
        }
        let cause = match self.standing_here(peer, user, claimed) {
            Ok(standing) => return Some(standing),
            Err(cause) => cause,
        };
        let bare = user.to_bare();
        let entry = self.entry(&bare);
        let (affiliation, mut reason) = (self.listed(&bare), entry.and_then(|row| row.reason.clone()));
        if cause == Cause::Banned {
            // It was long ago perhaps, and several sites away: he is told where.
            let why = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
            reason = Some(format!("Banned from {}{why}", self.jid));
        }
        self.keep_out(peer, user, there.as_str(), &Leave { affiliation, cause, reason, ..Leave::default() });
        None
    }

    fn show_from(&mut self, peer: &BareJid, user: &Jid, there: &ResourceRef, stanza: &Stanza, standing: Standing) {
        let presence = cleaned_presence(&stanza.content);
        let Some(known) = self.occupants.vouched(peer, user).map(|occupant| occupant.nick.clone()) else {
            return self.admit_from(peer, user, there, &presence, standing);
        };
        if let Some(peering) = self.peerings.get_mut(peer) {
            peering.confirm(&known);
        }
        let Some(occupant) = self.occupants.get(&known) else { return };
        let Home::Peer { nick, affiliation, .. } = occupant.home.clone() else { return };
        let changed = affiliation != standing.affiliation || occupant.role != standing.role;
        let mut shown = known.clone();
        if *nick != *there.as_str() {
            shown = self.rename_from(peer, user, &known, there);
        }
        self.update_presence(&shown, presence, Reflection::default());
        if changed {
            if let Some(occupant) = self.occupants.get_mut(&shown)
                && let Home::Peer { affiliation, .. } = &mut occupant.home
            {
                *affiliation = standing.affiliation;
            }
            let Shown { reason, actor, .. } = Shown::read(&stanza.content);
            let actor = self.actor_from(peer, actor);
            self.show_role(&shown, standing.role, reason, actor);
        }
    }

    /// A user of the peer comes.
    pub(super) fn admit_from(
        &mut self,
        peer: &BareJid,
        user: &Jid,
        there: &ResourceRef,
        presence: &Content,
        standing: Standing,
    ) {
        // Openfire announces each client of an occupant separately.
        let account = user.to_bare();
        let is_same = |known: &&Occupant| known.peer() == Some(peer) && **known.nick_there() == *there.as_str();
        let same = self.occupants.of_account(&account).find(is_same);
        let same = same.filter(|_| self.is_openfire(peer)).map(|known| known.nick.clone());
        let again = same.is_some();
        let nick = same.unwrap_or_else(|| self.nick_for(peer, Some(user), there));
        let hidden = self.hides(standing.role);
        let logged = self.append(Entry {
            jid: Some(user),
            nick: &nick,
            ingress: Some(peer),
            ..Entry::new(
                LogKind::Join,
                Payload::Join(Join {
                    affiliation: standing.affiliation,
                    role: standing.role,
                    presence: ByteBuf::from(presence.bytes().to_vec()),
                    again,
                    hidden,
                }),
            )
        });
        let seq = logged.row.seq;
        if let Some(peering) = self.peerings.get_mut(peer) {
            // Somebody else may have had this nick when the sync began.
            peering.confirm(&nick);
        }
        let occupant_id = self.keys.occupant_id_via(&user.to_bare(), Some(peer));
        let home = Home::Peer { room: peer.clone(), nick: there.as_str().into(), affiliation: standing.affiliation };
        self.occupants.add(&nick, user, seq, || Occupant {
            nick: nick.clone(),
            role: standing.role,
            sessions: smallvec![],
            home,
            occupant_id,
            presence: presence.clone(),
            hidden,
            seq,
            status_changed: false,
            first_join_seq: seq,
        });
        self.persist_session(&nick, user);
        if let Some(occupant) = self.occupants.get(&nick) {
            let variants = self.presence_variants(&self.current_presence(occupant), smallvec![]);
            self.broadcast(Some(seq), variants);
        }
        self.fmuc_out(&logged);
    }

    /// A user of the peer goes, or is only renamed.
    fn departure_from(&mut self, peer: &BareJid, user: &Jid, stanza: &Stanza) {
        let Some(known) = self.occupants.vouched(peer, user).map(|occupant| occupant.nick.clone()) else { return };
        let Shown { standing, codes, nick: new, reason, actor, .. } = Shown::read(&stanza.content);
        if codes.contains(&303) {
            // Its next presence comes from the new nick anyway.
            if let Some(new) = new {
                self.rename_from(peer, user, &known, &new);
            }
            return;
        }
        // It leaves as what its node says it is.
        if self.trusts_peers()
            && let Some(occupant) = self.occupants.get_mut(&known)
            && let Home::Peer { affiliation, .. } = &mut occupant.home
        {
            *affiliation = standing.affiliation;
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
        let why = Leave { cause, status, reason, actor: self.actor_from(peer, actor), ..Leave::default() };
        if self.is_openfire(peer) {
            // It tells only of the last client that leaves.
            return self.remove_occupant(&known, &why);
        }
        self.remove_session(&known, user, &why);
    }

    fn rename_from(&mut self, peer: &BareJid, user: &Jid, known: &Nick, there: &ResourceRef) -> Nick {
        let shown = self.nick_for(peer, Some(user), there);
        if let Some(occupant) = self.occupants.get_mut(known)
            && let Home::Peer { nick, .. } = &mut occupant.home
        {
            *nick = there.as_str().into();
        }
        if shown != *known {
            self.change_nick(known, &shown);
        }
        shown
    }
}
