//! The upstream side of a peering, which accepts the joins of other rooms. XEP-0289 (5.1, 5.4) calls it the joined
//! node.

use std::time::Duration;

use jid::{BareJid, Jid, ResourceRef};
use warren_federation::peering::{DeferredResponse, JoinRequest, JoinStamp};
use warren_federation::{
    Announcement, Event, Fmuc, JoinRefusal, Loss, OccupantDiff, Privileges, Restriction, protocol, wire,
};
use warren_model::fault::injected;
use warren_model::{Direction, Flavour, PeeringState};
use warren_xmpp::{El, Stanza, ns};

use super::{JoinSender, Joins, throttle};
use crate::federation::resumption::{Positions, Start};
use crate::federation::{PeerEvent, Peering, SyncStart, Topology, presence, sequence};
use crate::notice;
use crate::payload::HistoryLimits;
use crate::room::Room;
use crate::state::Target;

impl Joins<'_> {
    /// Handles a downstream room's join, which starts a peering or resumes it after an outage. `joining_user` is the
    /// JID and nickname of the user on whose behalf the room joins, or `None` if the downstream room is empty.
    pub(in crate::federation) fn handle_peer_join(
        &mut self,
        peer: &BareJid,
        joining_user: Option<(&Jid, &ResourceRef)>,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) {
        self.with_bulk_transfer(peer, |this| this.answer_join(peer, joining_user, stanza, fmuc));
    }

    fn answer_join(
        &mut self,
        peer: &BareJid,
        joining_user: Option<(&Jid, &ResourceRef)>,
        stanza: &Stanza,
        fmuc: &Fmuc,
    ) {
        match peer_rejection_reason(self.topology(), peer, fmuc) {
            // The peer will accept this room's join, so neither needs to back off.
            Some(JoinRefusal::MutualJoin) if self.policy().is_equal(peer) => {
                return self.drive_peering(peer, Event::RejoinRequested);
            }
            Some(JoinRefusal::Restriction(mismatch)) => return self.refuse_restriction(peer, mismatch),
            // A peering from before a handover can never resume, and would count as an outage.
            Some(reason @ JoinRefusal::OtherRoom) => {
                self.drive_peering(peer, Event::DownstreamEmpty);
                return self.room.sender().presence().reject_peer(peer, reason);
            }
            Some(reason) => return self.room.sender().presence().reject_peer(peer, reason),
            None => {}
        }
        if fmuc.peering && self.sender().defer_if_throttled(peer, || DeferredResponse::Join(Box::new(stanza.clone()))) {
            return;
        }
        if !fmuc.peering && throttle::next_transfer_at(&self.room.outbox, peer) > self.now.mono {
            return self.reject_throttled_join(peer);
        }
        // Reject a peer without Warren's extensions if the user named in its join may not enter. A Warren peer
        // (`fmuc.peering`) joins on behalf of all its users, so it is accepted, and `handle_remote_presence` below
        // refuses only that one user.
        if let Some((user, nick)) = joining_user
            && !fmuc.peering
            && self.room.presence().authorize_remote_user(peer, user, nick, Privileges::default()).is_none()
        {
            let refusal = if self.policy().lacks_vouch(peer, user) {
                JoinRefusal::NotVouched(user.domain().as_str().into())
            } else {
                JoinRefusal::UserNotAdmitted
            };
            // Without a rejection, Openfire would wait indefinitely and hold back all later joins.
            return self.room.sender().presence().reject_peer(peer, refusal);
        }
        if !presence::admits_any_user_of(&self.room.info, &self.room.affiliations, peer) {
            return self.room.sender().presence().reject_peer(peer, JoinRefusal::NoMember);
        }
        if !self.reserve_peering_slot(peer) {
            return self.room.sender().presence().reject_peer(peer, JoinRefusal::TooManyPeerings);
        }
        self.record_restriction(peer, fmuc.restriction);
        let user = joining_user.map(|(user, _)| user);
        let evidence = Positions::of(self.room, peer).participation_start(user);
        self.room.sender().record_join(peer, evidence);
        let mut start = Positions::of(self.room, peer).for_join(fmuc, user);
        if !start.continues && fmuc.behind.is_some() && injected(self.room.hooks.faults().failover_skips_backlog) {
            start.position = None;
        }
        let position = start.position;
        let join = self.build_join_request(peer, fmuc, start);
        let (head, now) = (self.room.log.head(), self.now);
        let (flavour, wants_full_archive, h) = (join.flavour, join.wants_full_archive, join.h.clone());
        let covered = self.room.resumption().covered_by(peer, fmuc);
        let fresh = || Peering::new(peer, Direction::Downlink, flavour, head, now);
        let peering = self.room.federation.peering_or_insert(peer, fresh);
        if let Some(position) = position {
            peering.gap_ledger().rewind(position, &mut self.room.outbox);
        }
        peering.parts.covered = covered;
        // The peer has rounded `behind` up to the next second.
        peering.parts.current_until = fmuc.behind.map(|behind| now.wall.minus(behind).plus(Duration::from_secs(1)));
        let rx_last = peering.accept_join(join, now);
        let stamp = fmuc.sync.zip(fmuc.extensions.time).map(|(number, time)| JoinStamp(number, time));
        if let Some(stamp) = stamp {
            peering.numbering.advance_newest_join(stamp);
        }
        let warren = peering.is_warren();
        let extensions = fmuc.extensions;
        let sync = SyncStart { extensions, session: fmuc.session, is_replica: fmuc.replica, position };
        self.room.federation().notify_features(PeerEvent::SyncStarted(peer, sync));
        self.room.sender().presence().negotiate_summary(peer, extensions.summary);
        self.room.federation.outages.on_peer_join(peer, warren);
        self.room.delivery.stop_catchup(&Target::Peer(peer.clone()));
        self.room.federation.save(peer, &mut self.room.outbox);
        // If the peer gets the whole archive, send the occupants after the messages instead of now. The timestamps in
        // the peer's log must ascend. The peer logs each occupant's join with the current time, so it could not log
        // older messages afterwards.
        let (nicks, diff) = if wants_full_archive || self.room.federation.summarises_for(peer) {
            Default::default()
        } else {
            presence::diff_occupants(self.room.view(), peer, fmuc.sketch.as_ref())
        };
        if warren {
            let accepted = self.sender().accepted_extensions(peer, extensions);
            let has_nothing = rx_last.is_none() && Positions::of(self.room, peer).has_no_message_of_peer(fmuc);
            let resumed = protocol::opening("resumed")
                .attr("session", self.room.info.instance().to_string())
                .attr_opt("h", rx_last.as_deref())
                .attr_opt("p", h)
                .attr_opt(
                    "remembers",
                    self.room.resumption().remembered_period().map(|period| period.as_secs().to_string()),
                )
                .attr_opt("destroyed", self.room.federation.predecessor.as_ref().map(|_| "true"))
                .attr_opt("none", has_nothing.then_some("true"))
                .attr_opt("complete", start.is_complete.map(|is_complete| is_complete.to_string()));
            let resumed = Restriction::state(fmuc.restriction.and(self.policy().restriction_for(peer)), resumed);
            self.sender().send_resumed(peer, accepted.add_to(resumed), fmuc, diff.as_ref());
        }
        self.sender().compare_clocks(peer, extensions.time);
        self.room.resumption().check_for_lost_entries(peer, fmuc.h.as_deref());
        // XEP-0289 listing 4: the existing occupants come first and the joining user last, as in a local join.
        for nick in nicks {
            self.room.sender().sequence().announce_occupant(peer, &nick, false);
        }
        if let Some((user, nick)) = joining_user {
            // An outdated join may predate the end of the user's listing, which no later sync would repeat.
            let may_be_unlisted = stamp.is_some_and(|stamp| self.room.federation.listings.has_ended_since(peer, stamp));
            let listed = if may_be_unlisted { None } else { fmuc.listed };
            self.room.presence().handle_remote_presence(
                peer,
                user,
                nick,
                stanza,
                &Fmuc { id: None, p: None, listed, ..fmuc.clone() },
            );
        }
        if let Some(local) = joining_user
            .and_then(|(user, _)| self.room.occupants.by_peer_jid(peer, user))
            .map(|known| known.nick.clone())
        {
            self.room.sender().sequence().announce_occupant_or_echo(peer, &local, false, warren);
            // The user named in the join may have left the peer room since the join was sent. If the user is still
            // there, a Warren peer confirms that in `<synced/>`, at the end of its occupant list. Without that
            // confirmation, this mark causes the user to be removed.
            if let Some(peering) = self.room.federation.peering_mut(peer).filter(|_| warren) {
                peering.roster.mark_stale(local);
            }
        }
        if let Some(seq) = position {
            self.room.delivery.start_catchup(
                Target::Peer(peer.clone()),
                seq,
                &self.room.info,
                &self.room.log,
                &mut self.room.outbox,
            );
            return self.room.sender().sequence().start_early_copies(peer);
        }
        // Openfire gets no history, because it would either discard it or show it as new messages.
        if !self.topology().is_openfire(peer) {
            self.sender().send_history_to_peer(peer, stanza);
        }
        self.room.sender().sequence().send_subject_to_peer(peer);
        self.room.sender().sequence().start_early_copies(peer);
    }

    fn build_join_request(&self, peer: &BareJid, fmuc: &Fmuc, start: Start) -> JoinRequest {
        let Room { info, log, occupants, .. } = &*self.room;
        JoinRequest {
            flavour: if fmuc.peering { Flavour::Warren } else { self.topology().plain_flavour(peer) },
            replica: fmuc.replica,
            always: fmuc.always,
            is_fallback: fmuc.is_fallback,
            wants_full_archive: Positions::of(self.room, peer).grants_full_archive(fmuc),
            session: fmuc.session,
            number: fmuc.sync,
            h: fmuc.h.clone().filter(|_| start.continues),
            position: start.position.unwrap_or_else(|| log.position_before_history(info, self.now)),
            skip_before: start.skip_before,
            stale: occupants.nicks_of_peer(peer),
        }
    }

    /// Handles `<synced/>`, which the downstream room sends after its occupant list and missed messages. Removes the
    /// occupants who had joined through that room but are missing from the list.
    pub(in crate::federation) fn handle_synced(&mut self, peer: &BareJid, confirmed_user: Option<&Jid>, fmuc: &Fmuc) {
        let Some(peering) =
            self.room.federation.peering_mut(peer).filter(|peering| peering.state() == PeeringState::Up)
        else {
            return;
        };
        if peering.numbering.is_other_sync(fmuc.sync) {
            return;
        }
        if fmuc.p.is_some() && fmuc.p != peering.row().rx_last {
            return self.drive_peering(peer, Event::Lost(Loss::Gap));
        }
        let Some(mut stale) = peering.roster.end_occupant_list(fmuc.diff.as_ref()) else {
            return self.drive_peering(peer, Event::Lost(Loss::Gap));
        };
        self.room.federation.outages.on_synced(peer);
        if let Some(confirmed_user) = confirmed_user
            && let Some(confirmed) = self.room.occupants.by_peer_jid(peer, confirmed_user)
        {
            stale.remove(&confirmed.nick);
        }
        self.remove_stale_occupants(peer, stale);
        let refused = |user| presence::remote_privileges(self.room.view(), peer, user, Privileges::default()).is_err();
        let always_joined = self.room.federation.peering(peer).is_some_and(Peering::is_always_joined);
        if confirmed_user.is_some_and(refused) && !self.room.occupants.any_of_peer(peer) && !always_joined {
            // None of the peer's users may enter. A rejection makes the peer back off instead of retrying soon.
            self.room.sender().presence().reject_peer(peer, JoinRefusal::NoUserAdmitted);
            return self.drive_peering(peer, Event::DownstreamEmpty);
        }
        self.sender().announce_maintenance_to(peer);
        self.on_leave(Some(peer));
    }

    /// A quiet room that is declared on another site may not have noticed that this one has lost their peering. The copy
    /// of an offered room learns that from the offer.
    pub(in crate::federation) fn invite_forgotten_peer(&mut self, peer: &BareJid) {
        let info = &self.room.info;
        let gets_offers = info.site().peers.get(peer.domain().as_str()).is_none_or(|config| config.offers_rooms);
        if !self.room.federation.is_peer(peer)
            && !gets_offers
            && info.config().owners.user_created.is_none()
            && !self.policy().is_uplink_candidate(peer)
            && self.policy().allows_downlink_from(peer)
        {
            self.send_resync_request(peer);
        }
    }

    /// Asks the downstream room to join again, because only a join makes the two rooms resend what the other has
    /// missed.
    pub(in crate::federation) fn send_resync_request(&mut self, peer: &BareJid) {
        let fmuc = wire::control_element().child(
            protocol::opening("resync")
                .attr("session", self.room.info.instance().to_string())
                .attr_opt("id", self.room.federation.peering(peer).and_then(|peering| peering.row().rx_last.clone())),
        );
        let fmuc =
            fmuc.children(self.sender().sync_element(peer)).children(self.room.conversation().conversation_offer(peer));
        self.room.sender().send_control(peer, fmuc);
    }
}

impl JoinSender<'_> {
    /// Starts the response to a Warren peer's join with `<resumed/>` and this room's chain of upstream rooms.
    ///
    /// If the join reported the newest messages that the peer has (`<seen/>`), the response reports the newest messages
    /// that this room has. If the join included a summary of the occupants that the peer knows, `diff` holds the
    /// outdated entries of that summary.
    fn send_resumed(&mut self, peer: &BareJid, resumed: El, fmuc: &Fmuc, diff: Option<&OccupantDiff>) {
        let path = self.topology().path_to_root();
        let mut element =
            wire::control_element().child(resumed).child(Announcement::Path(path.clone()).to_element(None));
        if !fmuc.seen.is_empty() || fmuc.newest.is_some() {
            // The peer can resend only messages of the rooms that it has named, so a summary omits all other sites.
            let lists_all = !self.room.federation.summarises_for(peer) && fmuc.newest.is_none();
            let is_wanted = |origin: &BareJid| lists_all || origin == peer || fmuc.seen.contains_key(origin);
            element = sequence::add_seen_ids(self.room.info, self.room.federation, element, is_wanted);
        }
        element = element.children(self.room.presence().take_total(peer).map(|total| total.to_element(None)));
        element = element.children(self.sync_element(peer));
        self.room.send_control(peer, element.children(diff.map(wire::diff_element)));
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.set_path_to_root(&path);
        }
    }

    /// Sends the occupants, the missed messages and the subject to a downstream peer that is reachable again. This is
    /// for peers without Warren's extensions, which cannot be asked to join again.
    pub(super) fn resume_plain_peer(&mut self, peer: &BareJid) {
        self.flush_pending_leaves(peer, false);
        self.announce_all_occupants(peer);
        if let Some(after) = self.room.federation.peering(peer).map(|peering| peering.send.resync_after()) {
            self.room.delivery.start_catchup(
                Target::Peer(peer.clone()),
                after,
                self.room.info,
                self.room.log,
                self.room.outbox,
            );
        }
    }

    /// Sends the peer the recent messages, within the limits of the `<history/>` element in its join.
    fn send_history_to_peer(&mut self, peer: &BareJid, stanza: &Stanza) {
        let limits = stanza.content.find("x", ns::MUC).map_or_default(|x| HistoryLimits::parse(&x.children()));
        let since = limits.since(self.now.wall).max(self.room.info.history_cutoff(self.now));
        let rows: Vec<_> = self
            .room
            .log
            .history()
            .since(since)
            .rev()
            .filter(|logged| !self.room.federation.peer_already_has(peer, logged) && !notice::is_local_only(logged))
            .take(limits.max_stanzas())
            .cloned()
            .collect();
        self.room.sequence().send_in_turn_order(peer, &rows);
    }

    pub(in crate::federation) fn sync_element(&self, peer: &BareJid) -> Option<El> {
        self.room.federation.peering(peer)?.numbering.sync_element()
    }

    /// Sends `<left/>`, which tells a downstream room that the peering is closed (XEP-0289 listing 10).
    pub(super) fn send_left(&mut self, peer: &BareJid) {
        self.room.send_control(peer, wire::control_element().child(El::ns("left", ns::FMUC)));
    }
}

/// Returns the reason for rejecting the peer room's join, if there is one that does not depend on the joining user.
fn peer_rejection_reason(topology: Topology<'_>, peer: &BareJid, fmuc: &Fmuc) -> Option<JoinRefusal> {
    if let Err(refusal) = topology.check_namespace(peer, fmuc) {
        return Some(refusal);
    }
    if topology.state.has_active_uplink_to(peer)
        && !topology.policy().wins_upstream_tiebreak(peer)
        && !topology.is_openfire(peer)
    {
        return Some(JoinRefusal::MutualJoin);
    }
    if let Some(via) = topology.cycle_via(peer) {
        return Some(JoinRefusal::Cycle(via));
    }
    if !topology.policy().allows_downlink_from(peer) && !topology.policy().is_uplink_candidate(peer) {
        return Some(topology.policy().refusal_for(peer));
    }
    if let Some(mismatch) = topology.policy().mismatch_with(peer, fmuc.restriction) {
        return Some(JoinRefusal::Restriction(mismatch));
    }
    let is_for_replicas = topology.info.is_replica() && !fmuc.replica;
    is_for_replicas.then_some(JoinRefusal::ReplicasOnly)
}

impl Topology<'_> {
    /// Whether an ordinary join is a request to federate, which is how a peer without Warren's extensions asks.
    ///
    /// An active Warren peer also sends presences that look like joins, but they only announce its occupants. Treating
    /// one as a request would reset the peering. That peer's real requests contain `<peering/>`.
    pub(in crate::federation) fn is_plain_join(self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) -> bool {
        let in_use = self.state.peering(peer).is_some_and(|it| it.is_warren() && it.state() != PeeringState::Idle);
        let expected =
            !self.is_uplink_or_candidate(peer) || super::openfire::is_reverse_openfire_join(self, peer, stanza);
        !fmuc.has_warren_extensions() && !self.state.is_up(peer) && expected && !in_use
    }
}
