//! Continues a conversation after a site on its route was lost or replaced.
//!
//! The copies on the two members' sites, the *ends*, identify the conversation. A copy accepts a new neighbour that
//! leads to the same ends, and sends it all messages again. A lost end *returns* only in a recovery of its site, and
//! only if its account is the same person. If the conversation has ended before that, only its history returns.

use std::time::Duration;

use jid::BareJid;
use warren_federation::sharing::copy::with_parents;
use warren_federation::wire::conversation::{Delivery, Offer};
use warren_federation::{Record, Site, is_gone, wire};
use warren_model::recovery::{MAX_DURATION, RoomProgress};
use warren_model::{Affiliation, PeerConfig, RoomInstance, RoomRows, UnixMs, Vouch};
use warren_xmpp::El;

use super::{Conversation, ConversationState, CopyState, Verdict, route};
use crate::federation::repair::Gate;
use crate::recovery_call::{Call, Holding};

/// Stands for an end whose time of creation is unknown.
const UNDATED: UnixMs = UnixMs(0);

/// How long a returning copy waits for the site's administrator to start a recovery.
const RECOVERY_GRACE: Duration = Duration::from_hours(2);

const ENDED: &str = "the conversation has ended, or its account on this site is a new one";
const NO_ACCOUNT: &str = "the conversation's user has no account; if it is a declared or company account, run \
                          `recover` again once it exists";

impl CopyState {
    /// When the lost copy that this one replaces was created, until an account has proved to be its member.
    pub fn returns_since(&self) -> Option<UnixMs> {
        self.returned_at.and(self.sides[self.local_side()?].end)
    }

    pub(super) fn ends(&self) -> [Option<UnixMs>; 2] {
        self.sides.each_ref().map(|side| side.end)
    }

    /// Whether the local member has started this copy, and the neighbour on `side` names an earlier one.
    pub(super) fn replaces_lost_end(&self, side: usize, offer: &Offer) -> bool {
        let has_connected = self.sides[side].session.is_some() || self.sides[side].end.is_some();
        self.local_side().is_some_and(|local| offer.ends[local].is_some()) && !has_connected
    }

    /// Takes the identity of the conversation from its first offer. If that names the local end, the copy returns.
    pub(super) fn adopt(&mut self, side: usize, offer: &Offer, now: UnixMs) {
        if let Some(local) = self.local_side().filter(|local| offer.ends[*local].is_some()) {
            self.sides[local].end = offer.ends[local];
            self.returned_at = Some(now);
        }
        self.merge(side, offer);
        self.sides[side].is_continued = offer.is_continued;
    }

    /// Takes the ends from an offer of the neighbour on `side`. Returns false if it belongs to another conversation.
    pub(super) fn merge(&mut self, side: usize, offer: &Offer) -> bool {
        let differs = |(ours, theirs): (Option<UnixMs>, Option<UnixMs>)| ours.zip(theirs).is_some_and(|(a, b)| a != b);
        if self.sides[side].session != Some(offer.session) && self.ends().into_iter().zip(offer.ends).any(differs) {
            return false;
        }
        let near = &mut self.sides[side];
        near.session = near.session.and(Some(offer.session));
        if near.end.is_none() || offer.ends[side] > Some(UNDATED) {
            near.end = offer.ends[side];
        }
        let far = &mut self.sides[1 - side];
        far.is_continued |= far.end.is_none() && offer.ends[1 - side].is_some();
        if far.end <= Some(UNDATED) {
            far.end = far.end.max(offer.ends[1 - side]);
        }
        true
    }

    /// Replaces each neighbour that is no longer a peer by the site that now leads to its member. If that member's
    /// account was lost with a replaced hub, the conversation ends.
    fn reroute(&mut self, room: &BareJid, members: &[BareJid; 2], site: &Site) {
        let Some(rooms) = route::neighbours(room, members, site) else { return };
        for ((side, new), member) in self.sides.iter_mut().zip(rooms).zip(members) {
            let Some((old, new)) = side.room.as_ref().zip(new) else { continue };
            let Some(peer) = site.peers.get(new.domain().as_str()).filter(|peer| !peer.is_standby()) else { continue };
            let is_own_ship = peer.offers_rooms && peer.vouch != Vouch::Any;
            let is_new_hub = peer.subscribe && *old != new && is_gone(old.domain().as_str(), site);
            let hosts_member = |room: &BareJid| hosts_users(room.domain().as_str(), member.domain().as_str(), site);
            if is_new_hub && hosts_member(old) && !hosts_member(&new) {
                side.is_closed = true;
                self.has_ended = true;
            } else if !self.has_ended && (is_own_ship || is_new_hub) {
                side.room = Some(new);
            }
        }
    }

    fn offer(&self, side: usize, members: [BareJid; 2], session: RoomInstance) -> Option<El> {
        let is_continued = self.sides[side].session.is_some() || self.sides[side].is_continued;
        let offer = Offer { members, ends: self.ends(), session, is_continued };
        (!is_continued || !self.has_ended || self.sides[side].lost_at.is_some()).then(|| offer.to_element())
    }
}

fn pair<'a>(members: impl Iterator<Item = &'a BareJid>) -> Option<[BareJid; 2]> {
    let mut members: Vec<_> = members.cloned().collect();
    members.sort_by(|a, b| a.as_str().cmp(b.as_str()));
    members.try_into().ok()
}

/// Whether the peer with the room domain `peer` has the accounts of the domain `users`. A hub also lists those that it
/// only relays.
fn hosts_users(peer: &str, users: &str, site: &Site) -> bool {
    let lists =
        |config: &PeerConfig| !config.subscribe && matches!(&config.vouch, Vouch::Domains(it) if it.contains(users));
    with_parents(peer).take(2).any(|domain| domain == users) || site.peers.get(peer).is_some_and(lists)
}

/// See [`crate::holding`].
pub(in crate::federation) fn holding(rows: &RoomRows, site: &Site, asker: &str) -> Option<Holding> {
    let mut state = CopyState::restore_one(&rows.records)?;
    let members = pair(rows.affiliations.iter().filter(|row| row.value >= Affiliation::Member).map(|row| &row.jid))?;
    state.reroute(&rows.room.jid, &members, site);
    let side =
        state.sides.iter().position(|it| it.room.as_ref().is_some_and(|room| room.domain().as_str() == asker))?;
    // Only the member's own site misses a conversation that has ended.
    let is_end = hosts_users(asker, members[side].domain().as_str(), site);
    if state.returned_at.is_some() || state.has_ended && !(is_end && state.sides[side].session.is_some()) {
        return None;
    }
    Some(Holding { room: state.sides[side].room.clone()?, details: state.offer(side, members, rows.room.instance) })
}

impl Conversation<'_> {
    /// The element from which `peer` creates its copy, or creates it again.
    pub(in crate::federation) fn conversation_offer(&self, peer: &BareJid) -> Option<El> {
        let state = &self.room.federation.conversation.as_ref()?.state;
        state.offer(state.side_of(peer)?, pair(self.members())?, self.room.info.instance())
    }

    /// Tells a connected neighbour the ends, if no join or request to join does.
    pub(super) fn announce_ends(&mut self, peer: &BareJid) {
        if let Some(offer) = self.conversation_offer(peer) {
            self.room.sender().send_control(peer, wire::control_element().child(offer));
        }
    }

    pub(in crate::federation) fn reroute_conversation(&mut self) {
        if self.room.federation.conversation.is_some()
            && let Some(members) = pair(self.members())
            && let Some(conversation) = &mut self.room.federation.conversation
        {
            conversation.state.reroute(self.room.info.jid(), &members, self.room.info.site());
        }
    }

    /// Holds a returning copy back until a recovery starts. Ends it if none does, or if its user writes first.
    pub(super) fn await_recovery(&mut self) {
        let Some(ConversationState { state, must_ask_return, .. }) = self.room.federation.conversation.as_deref_mut()
        else {
            return;
        };
        let Some(returned_at) = state.returned_at else { return };
        state.is_recovered |= self.room.info.site().recovery.is_some();
        *must_ask_return &= state.is_recovered;
        let has_written = state.is_claimed && self.room.log.history().iter().next().is_some();
        if !state.is_recovered && (has_written || self.now.wall.since(returned_at) >= RECOVERY_GRACE) {
            self.decide_return(Verdict::Gone);
        }
    }

    /// Handles the account's statement of whether it is the lost copy's member.
    pub(super) fn decide_return(&mut self, verdict: Verdict) {
        let Some(conversation) = &mut self.room.federation.conversation else { return };
        let state = &mut conversation.state;
        let Some((returned_at, local)) = state.returned_at.zip(state.local_side()) else {
            conversation.history_verdict = conversation.history_since.and(Some(verdict));
            return;
        };
        // A company account exists only after its first login.
        conversation.lacks_account = verdict == Verdict::Refused && self.now.wall.since(returned_at) < MAX_DURATION;
        if conversation.lacks_account {
            return;
        }
        state.returned_at = None;
        if verdict == Verdict::Accepted {
            state.is_claimed = true;
        } else {
            state.is_address_used = true;
            state.close(1 - local);
            // An idle neighbour sends nothing that this copy could refuse.
            if let Some(peer) = state.sides[1 - local].room.clone()
                && self.policy().is_allowed_peer(&peer)
            {
                let closed = Delivery { is_closed: true, ..Delivery::default() };
                self.room.sender().send_control(&peer, wire::control_element().child(closed.to_element()));
            }
        }
    }

    pub(in crate::federation) fn prepare_conversation(&mut self, call: &Call) -> Option<RoomProgress> {
        let offer = route::called_offer(call, self.room.info.jid(), self.room.info.site());
        if let Some(offer) = &offer {
            self.start_if_new(offer, &call.source);
        }
        let done = |failure: Option<&str>| {
            Some(RoomProgress { is_done: true, failure: failure.map(str::to_owned), ..RoomProgress::default() })
        };
        let is_up = self.room.federation.is_up(&call.source) && !self.room.delivery.is_syncing(&call.source);
        let has_local_member = self.member(true).is_some();
        let Some(conversation) = &mut self.room.federation.conversation else { return done(Some(ENDED)) };
        let state = &conversation.state;
        if state.returned_at.is_some() {
            conversation.must_ask_return = true;
            let lacks_account = std::mem::take(&mut conversation.lacks_account);
            return if lacks_account { done(Some(NO_ACCOUNT)) } else { Some(RoomProgress::default()) };
        }
        if state.side_of(&call.source).is_none() {
            let Some(local) = state.local_side() else { return done(None) };
            let Some(since) = offer.and_then(|offer| offer.ends[local]) else { return done(Some(ENDED)) };
            if !has_local_member {
                return done(Some(ENDED));
            }
            if state.must_resend() {
                return Some(RoomProgress::default());
            }
            // The recovered messages have been delivered already.
            conversation.state.has_resent = true;
            conversation.history_since.get_or_insert(since);
            conversation.must_ask_return = conversation.history_verdict.is_none();
            match conversation.history_verdict {
                None => Some(RoomProgress::default()),
                Some(Verdict::Accepted) => {
                    self.record_shared_history(&call.source);
                    None
                }
                Some(verdict) => {
                    conversation.history_verdict = None;
                    done(Some(if verdict == Verdict::Gone { ENDED } else { NO_ACCOUNT }))
                }
            }
        } else if !is_up {
            Some(RoomProgress::default())
        } else if state.local_side().is_none() {
            // The syncs with its neighbours give a relay all messages.
            done(None)
        } else {
            None
        }
    }

    /// Called before a recovery passes messages to or from `peer`.
    pub(in crate::federation) fn record_shared_history(&mut self, peer: &BareJid) {
        let Some(conversation) = &mut self.room.federation.conversation else { return };
        for side in &mut conversation.state.sides {
            side.shares_history |= side.is_closed && side.room.as_ref() == Some(peer);
        }
        self.store_conversation();
    }

    /// Whether the loss of this copy or of `peer` has ended the conversation, and its messages may still be recovered.
    pub(in crate::federation) fn shares_ended_conversation(&self, peer: &BareJid) -> bool {
        let Some(conversation) = &self.room.federation.conversation else { return false };
        conversation.state.sides.iter().filter(|side| side.room.as_ref() == Some(peer)).any(|side| {
            conversation.history_verdict == Some(Verdict::Accepted)
                || side.lost_at.is_some_and(|lost_at| self.now.wall.since(lost_at) < MAX_DURATION)
        })
    }

    /// A neighbour is connected only if it belongs to the same conversation.
    pub(in crate::federation) fn conversation_gate(&self, peer: &BareJid) -> Gate {
        let federation = &self.room.federation;
        match federation.conversation.as_ref().and_then(|it| it.state.side_of(peer)) {
            Some(_) if federation.is_up(peer) => Gate::Open,
            Some(_) => Gate::Wait,
            None if self.shares_ended_conversation(peer) => Gate::Open,
            None => Gate::Closed(ENDED),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn site_hosts_the_users_of_its_parent_domain_and_of_those_that_it_lists() {
        let ship = PeerConfig { vouch: Vouch::Domains(["crew.ship.lit".into()].into()), ..PeerConfig::default() };
        let site = Site { peers: [("rooms.ship.lit".into(), ship)].into(), ..Site::default() };
        let hosted =
            ["ship.lit", "crew.ship.lit", "other.lit"].map(|users| hosts_users("rooms.ship.lit", users, &site));
        assert_eq!(hosted, [true, true, false]);
    }
}
