//! The downstream side of a peering (a federation of two rooms), which XEP-0289 (5.1, 5.4) calls the joining node. This
//! room stays joined to a configured upstream room, or to other software as long as it has occupants of its own. After
//! an outage or a lost stanza, it joins again and states the last id that it received. The upstream room then sends
//! only the missing log entries.

use std::collections::BTreeSet;

use jid::{BareJid, Jid};
use warren_federation::peering::Response;
use warren_federation::wire::{self, peer_occupant_jid};
use warren_federation::{Control, Event, Fmuc, Loss, PeeringEvent, PeeringReason, Restriction, Resumed, protocol};
use warren_model::{Direction, PeeringState, PeeringStatus, Row};
use warren_xmpp::{Condition, El, ErrorType, Kind, PresenceType, Stanza, StanzaError, StanzaWriter, ns};

use super::{Joins, openfire};
use crate::feature::leave;
use crate::federation::render::{self, PresenceOptions};
use crate::federation::resumption::Positions;
use crate::federation::{PeerEvent, Peering, SyncStart, Topology, presence, sequence};
use crate::io::Effect;
use crate::payload::{Cause, Leave, Payload};
use crate::state::{Nick, Target};

impl Joins<'_> {
    /// Sends this room's join to the upstream room `peer` (XEP-0289 listing 2). Extension elements state what this room
    /// has already received, so that a Warren peer can resume instead of starting over.
    pub(super) fn send_join_to_peer(&mut self, peer: &BareJid) {
        if self.probe_instead_of_join(peer) {
            return;
        }
        let rejoining = self.room.federation.peering(peer).is_some_and(Peering::is_rejoining);
        self.sender().flush_pending_leaves(peer, rejoining);
        let downstream_occupant = self
            .room
            .occupants
            .iter()
            .find(|occupant| occupant.peer().is_some_and(|from| !self.room.federation.has_uplink_to(from)));
        let first = self.room.occupants.local().find(|it| !self.room.info.conceals(it)).or(downstream_occupant);
        let content = first.map_or_default(|first| render::presence_content(&self.room.info, peer, &first.presence));
        let relayed = first.is_some_and(|first| !first.is_local());
        let first = first.map(|first| (first.sessions[0].jid.clone(), first.nick.clone()));
        let full_archive = self.topology().requests_full_archive(peer);
        if first.is_none() && !self.policy().always_joins(peer) {
            return;
        }
        let behind = self.room.resumption().time_behind();
        let needed_since = self.room.federation.outages.needed_since(peer).filter(|_| behind.is_none());
        let waiting = needed_since.map(|since| self.now.wall.since(since)).filter(|waiting| waiting.as_secs() > 0);
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        peering.record_join(first.clone());
        let sync = peering.numbering.number_join(self.now);
        let has_no_position = peering.row().rx_last.is_none();
        // The join may carry a sketch: a compact summary of which of the peer's occupants this room already knows. Omit
        // the sketch if this room may still accept the response to an earlier join, which would outdate it.
        let is_only_join = !peering.has_ambiguous_joins();
        let state = El::ns("s", ns::WARREN_FMUC)
            .attr("session", self.room.info.instance().to_string())
            .attr_opt("h", peering.row().rx_last.as_deref())
            .attr("head", self.room.info.keys().encode(self.room.info.epoch(), self.room.log.head()))
            // Rounding up errs towards resending.
            .attr_opt("behind", behind.map(|behind| (behind.as_secs() + 1).to_string()))
            .attr_opt("waiting", waiting.map(|waiting| (waiting.as_secs() + 1).to_string()));
        let mut fmuc = first.as_ref().map_or_else(wire::control_element, |(user, _)| wire::user_element(user));
        if self.policy().may_be_warren(peer) {
            let mode = if self.room.info.is_replica() { "replica" } else { "primary" };
            let offered = self.sender().offered_extensions(peer);
            let peering = protocol::opening("peering")
                .attr("mode", mode)
                .attr("node", self.room.info.instance().to_string())
                .attr_opt("always", self.policy().asks_to_stay(peer).then_some("true"))
                .attr_opt("fallback", self.policy().candidates_preferred_over(peer).next().map(|_| "true"))
                .attr_opt("namespace", self.room.info.config().namespace().filter(|_| self.policy().is_equal(peer)))
                .attr_opt("all", full_archive.then_some("true"));
            let peering = Restriction::state(self.policy().restriction_for(peer), offered.add_to(peering));
            fmuc = fmuc.child(wire::session_element(self.room.info.instance(), None)).child(peering).child(state);
            if relayed {
                fmuc = fmuc.child(El::ns("relayed", ns::WARREN_FMUC));
            }
            // Tell the peer which messages this room already has: for each room in which messages originate, list the
            // newest id seen.
            //
            // The list is needed if this room has no `h` (the last id received from this peer). It is also needed if a
            // standby upstream room is configured, because messages may have arrived through that room, and `h` does
            // not cover them.
            if self.topology().is_moving_to(peer) {
                fmuc = self.room.resumption().add_newest_messages(peer, fmuc);
            } else if has_no_position || self.policy().has_standby_uplink() {
                fmuc = sequence::add_seen_ids(&self.room.info, &self.room.federation, fmuc, |_| true);
            }
            fmuc = fmuc.child(sync).children(self.room.conversation().conversation_offer(peer));
            fmuc = fmuc.children(self.topology().stored_offer_element(peer));
            if self.room.info.standby() == Some(peer) {
                fmuc = fmuc.child(self.room.info.shares().enforced_element());
            }
            if is_only_join && !self.topology().expects_summary_from(peer) {
                fmuc = self.room.sender().presence().add_occupant_sketch(peer, fmuc);
            }
        }
        let bytes = if let Some((user, nick)) = first {
            let is_listed = self.room.sender().presence().share_listing(peer, &user, &nick);
            render::presence(
                self.room.view(),
                &nick,
                content.bytes(),
                fmuc,
                PresenceOptions { is_join: true, is_listed, change: None },
                &peer_occupant_jid(peer, &nick),
            )
        } else {
            let presence = StanzaWriter::new(PresenceType::Available).from(self.room.info.jid().as_str()).el(fmuc);
            presence.el(El::ns("x", ns::MUC)).finish().to(&Jid::from(peer.clone()))
        };
        self.room.outbox.send_to_peer(peer, bytes);
    }

    /// Handles `<resumed/>`, which starts the upstream room's response to this room's join. The rest of the response
    /// consists of the upstream room's occupants, the missed messages and finally the subject. Also chooses the
    /// position after which this room resends its own log.
    pub(in crate::federation) fn handle_resumed(&mut self, peer: &BareJid, resumed: &Resumed, fmuc: &Fmuc) {
        if !self.room.federation.is_other_sync(peer, fmuc) {
            self.room.federation.outages.on_join_response(peer);
        }
        let Some(peering) = self.room.federation.peering_mut(peer) else {
            // This room has given up its join before it knew that the peer understands `<gone/>`.
            if self.policy().is_uplink_candidate(peer) {
                self.sender().send_gone_from(peer, fmuc.sync);
            }
            return;
        };
        match peering.classify_response(fmuc.sync) {
            Response::Accept => {}
            Response::Ignore => return,
            Response::Rejoin => return self.drive_peering(peer, Event::Lost(Loss::Gap)),
        }
        // This room may have changed since the join that the peer has accepted. Its next join tells the peer.
        if let Some(mismatch) = self.policy().mismatch_with(peer, fmuc.restriction) {
            self.sender().send_gone(peer);
            return self.leave_for_restriction(peer, mismatch);
        }
        self.record_restriction(peer, fmuc.restriction);
        let unchanged = match fmuc
            .diff
            .as_ref()
            .map(|diff| presence::unchanged_occupants(self.room.view(), self.topology(), peer, diff))
        {
            Some(None) => return self.handle_outdated_sketch(peer),
            Some(Some(unchanged)) => unchanged,
            None => BTreeSet::new(),
        };
        if !self.begin_failover(peer, resumed.session) {
            return;
        }
        if resumed.follows_destruction
            && let Some(peering) = self.room.federation.peering_mut(peer)
            && peering.is_replaced_by(resumed.session)
        {
            peering.gap_ledger().restart_acknowledgements(&mut self.room.outbox);
        }
        self.room.resumption().check_response(peer, Some(resumed));
        self.room.resumption().offer_archive_to_rebuilt_relay(peer, resumed, fmuc);
        self.room.resumption().check_for_lost_entries(peer, resumed.h.as_deref());
        // The switch deletes the acknowledgements of less preferred rooms.
        let seen_limit = Positions::of(self.room, peer).seen_limit();
        self.switch_uplink(peer);
        let mut stale = self.room.occupants.nicks_of_peer(peer);
        stale.retain(|nick| !unchanged.contains(nick));
        let covered = self.room.resumption().covered_by(peer, fmuc);
        let position = self
            .room
            .resumption()
            .position_for_standby(peer, resumed, &covered)
            .or_else(|| Positions::of(self.room, peer).for_response(resumed, &fmuc.seen, seen_limit));
        let now = self.now;
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        peering.parts.covered = covered;
        let resume_point = (resumed.session, resumed.p.as_deref());
        peering.on_resumed(resume_point, (resumed.h.clone(), position), stale, now);
        if let Some(position) = position {
            peering.gap_ledger().rewind(position, &mut self.room.outbox);
        }
        let sync = SyncStart { extensions: fmuc.extensions, session: resumed.session, is_replica: false, position };
        self.room.federation().notify_features(PeerEvent::SyncStarted(peer, sync));
        self.room.sender().presence().handle_total(peer, fmuc.total);
        self.sender().compare_clocks(peer, fmuc.extensions.time);
        self.room.federation.save(peer, &mut self.room.outbox);
        self.replace_outdated_offer(peer, fmuc.extensions);
    }

    /// Starts receiving the response to this room's join from a peer without Warren's extensions. Such a peer sends no
    /// `<resumed/>` to mark the start.
    pub(in crate::federation) fn begin_plain_sync(&mut self, peer: &BareJid) {
        self.record_restriction(peer, None);
        self.room.peer_features.status.forget_peer(peer, &mut self.room.outbox);
        self.room.resumption().check_response(peer, None);
        self.switch_uplink(peer);
        let (stale, now) = (self.room.occupants.nicks_of_peer(peer), self.now);
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.begin_sync(false, stale, now);
            self.room.federation.save(peer, &mut self.room.outbox);
        }
    }

    /// Handles `<resync/>`, the upstream room's request to rejoin.
    pub(in crate::federation) fn handle_resync_request(&mut self, peer: &BareJid, sync: Option<u64>) {
        // A suspended peer has missed this room's departure, and would report an outage until it gets a response.
        if !self.topology().is_uplink_or_candidate(peer) && !self.room.federation.is_suspended_peer(peer) {
            return;
        }
        let has_left = self.room.info.standby() == Some(peer) && !self.room.federation.is_peer(peer);
        if has_left || !self.topology().needs_uplink_to(peer) || !self.topology().is_eligible_upstream(peer) {
            // This room is empty or uses another upstream room, so it does not join again, and the peer may remove this
            // room's users. Any messages that the peer has missed are sent after the next join.
            return self.sender().send_gone_from(peer, sync);
        }
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.numbering.record_resync_request(sync);
        }
        self.drive_peering(peer, Event::RejoinRequested);
    }

    /// Handles `<backlog/>`, after which this room need not wait for the rest of the response to its join.
    pub(in crate::federation) fn handle_backlog(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        let Some(peering) = self.room.federation.peering(peer) else { return };
        if peering.roster.awaits_backlog() {
            // The `<resumed/>` of a second response was lost.
            self.drive_peering(peer, Event::Lost(Loss::Gap));
        } else if peering.state() == PeeringState::Syncing
            && peering.extensions.duplex
            && self.sender().offered_extensions(peer).duplex
        {
            self.with_bulk_transfer(peer, |this| this.handle_end_of_sync(peer, fmuc));
        }
    }

    /// The response to this room's join will not end while the store is too full. The room's own messages, which may be
    /// alerts, must not wait for that.
    pub(crate) fn on_peer_waiting(&mut self, peer: &BareJid) {
        let awaits_response = |it: &Peering| it.direction() == Direction::Uplink && it.state() == PeeringState::Syncing;
        if self.room.federation.peering(peer).is_some_and(awaits_response) {
            self.handle_backlog(peer, &Fmuc { control: Some(Control::Backlog), ..Fmuc::default() });
        }
    }

    /// Handles the subject or the `<backlog/>` that ends the upstream room's part of a sync. This room then sends its
    /// own occupants and the messages that the upstream room has missed.
    pub(in crate::federation) fn handle_end_of_sync(&mut self, peer: &BareJid, fmuc: &Fmuc) {
        if openfire::is_openfire_join_stale(self.topology(), peer) {
            return self.drive_peering(peer, Event::RejoinRequested);
        }
        let now = self.now;
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        let (stale, resync_after) = peering.end_sync(fmuc, now);
        self.remove_stale_occupants(peer, stale);
        self.room.federation.save(peer, &mut self.room.outbox);
        if !fmuc.is_backlog() {
            self.room.sequence().schedule_ack(peer);
        }
        if self.room.federation.is_warren(peer) {
            self.sender().flush_pending_leaves(peer, false);
        }
        self.room.sender().presence().send_occupant_list(peer);
        self.room.delivery.start_catchup(
            Target::Peer(peer.clone()),
            resync_after,
            &self.room.info,
            &self.room.log,
            &mut self.room.outbox,
        );
        self.room.sender().sequence().start_early_copies(peer);
        self.room.peer_features.transfers.invalidate();
        self.sender().announce_path_to_root();
        self.sender().announce_maintenance_to(peer);
    }

    /// Removes the `stale` occupants: users who had joined through `peer`, but were missing from the occupant list that
    /// `peer` sent after a rejoin. An occupant who is now connected through another peer stays.
    pub(super) fn remove_stale_occupants(&mut self, peer: &BareJid, stale: BTreeSet<Nick>) {
        for nick in stale {
            if self.room.occupants.get(&nick).is_some_and(|occupant| occupant.peer() == Some(peer)) {
                leave::remove_occupant(self.room, &nick, &Leave::default());
            }
        }
    }

    /// Handles the upstream room's rejection of this room's join (XEP-0289 listing 3). This room keeps working for its
    /// local occupants.
    pub(in crate::federation) fn handle_rejection(&mut self, peer: &BareJid, explanation: &str) {
        // An equal site may have joined this room since.
        let has_joined = self.policy().is_equal(peer) && !self.room.federation.has_uplink_to(peer);
        if self.topology().is_uplink_or_candidate(peer) && !has_joined {
            self.back_off(peer, PeeringReason::rejected_by_peer(explanation));
        }
    }

    /// Marks the peering as rejected, so that this room joins the peer again only after a long backoff.
    pub(super) fn back_off(&mut self, peer: &BareJid, reason: PeeringReason) {
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.health.record_rejection(reason);
        }
        self.drive_peering(peer, Event::Rejected);
    }

    /// Handles an error stanza from a peer room.
    pub(in crate::federation) fn handle_peer_error(&mut self, peer: &BareJid, stanza: &Stanza) {
        let Some(error) = StanzaError::read(&stanza.content) else { return };
        let from_peer = error.by.as_ref().is_some_and(|by| by.to_bare() == *peer);
        if from_peer && stanza.head.kind() == Kind::Presence && error.condition == Condition::ItemNotFound {
            self.room.files().fail_file_requests(peer);
            // An equal site joins again by itself when it has the room.
            if self.policy().is_equal(peer) {
                self.drive_peering(peer, Event::DownstreamEmpty);
            }
        }
        let is_transport_error =
            error.by.as_ref().is_some_and(|by| by.domain().as_str() == &*self.room.info.site().domain)
                || [Condition::RemoteServerTimeout, Condition::RemoteServerNotFound, Condition::RecipientUnavailable]
                    .contains(&error.condition);
        if is_transport_error && !from_peer {
            let lost = self.room.log.history().iter().rev().find(|logged| {
                matches!(&logged.payload, Payload::Message(message) if message.id.is_some() && message.id == stanza.head.id)
            });
            let lost = lost.map(|logged| logged.row.seq).filter(|_| stanza.head.kind() == Kind::Message);
            self.drive_peering(peer, Event::Lost(Loss::Bounced));
            if let (Some(seq), Some(peering)) = (lost, self.room.federation.peering_mut(peer)) {
                peering.record_bounce(seq);
            }
        } else if self.room.sender().sequence().handle_primary_error(peer, stanza, &error)
            || self.room.sender().sequence().handle_peer_private_error(peer, stanza, &error)
            || self.room.removal().handle_user_refused(peer, stanza, &error)
            || self.room.removal().handle_removal_ignored(peer, stanza)
        {
            // One of these handlers has dealt with the error. It concerned a single user or message, so the peering is
            // unaffected.
        } else if self.topology().answers_pending_join(peer, stanza) {
            if error.type_ == Some(ErrorType::Wait) {
                // The peer is overloaded or failing over. A rejection's backoff would last many minutes on a slow link.
                self.drive_peering(peer, Event::Lost(Loss::Bounced));
            } else {
                self.handle_rejection(peer, &error.text.unwrap_or_else(|| format!("{:?}", error.condition)));
            }
        }
    }

    /// Handles a stanza without `<fmuc/>` from a peer room. If it is the response to this room's join, the peer does
    /// not support federation and has treated the join as an ordinary user's. This room then leaves the peer again.
    pub(in crate::federation) fn handle_non_fmuc_stanza(&mut self, peer: &BareJid, stanza: &Stanza) {
        let joining = self.room.federation.peering_state(peer) == Some(PeeringState::Joining);
        let nick = stanza.head.to.as_ref().and_then(|to| to.resource()).map(|nick| nick.as_str().to_owned());
        let from = stanza.head.from.as_ref().and_then(|from| from.resource()).map(|nick| nick.as_str().to_owned());
        if stanza.head.type_ != PresenceType::Available || !joining {
            return;
        }
        if let Some(nick) = nick.or(from).filter(|nick| self.room.occupants.get(nick).is_some()) {
            self.room.sender().sequence().announce_leave(peer, &nick);
        }
        self.handle_rejection(peer, "the room does not support federation");
    }

    /// Ends the federation with `peer` and deletes the stored peering. An upstream peer is notified that this room's
    /// users have left. A downstream peer gets `<left/>`.
    pub(in crate::federation) fn close_peering(&mut self, peer: &BareJid) {
        let Some(direction) = self.room.federation.peering(peer).map(Peering::direction) else { return };
        self.room.resumption().flush_gap_notices(peer);
        self.room.sharing().keep_backlog_for(peer);
        match direction {
            Direction::Downlink => self.sender().send_left(peer),
            Direction::Uplink => self.sender().send_gone(peer),
        }
        self.delete_peering(peer);
    }

    /// Deletes the peering without telling the peer.
    pub(super) fn delete_peering(&mut self, peer: &BareJid) {
        self.room.delivery.stop_catchup(&Target::Peer(peer.clone()));
        // Remove the peering before its occupants, so that the peer is not notified when they leave.
        self.room.federation.remove(peer, &mut self.room.outbox);
        self.forget_matching_restriction(peer);
        self.room.federation().notify_features(PeerEvent::Removed(peer));
        self.room.presence().remove_peer_occupants(peer, Cause::Left);
        self.room.outbox.persist(Row::PeeringGone(peer.clone()));
        let closed = PeeringEvent::Changed(PeeringStatus::Idle, PeeringReason::Closed);
        self.room.outbox.push(Effect::Peering(peer.clone(), closed));
    }
}

impl Topology<'_> {
    /// Whether an error stanza can be the response to this room's pending join. Errors for stanzas from before that join
    /// may still be in transit, on a slow link for minutes.
    fn answers_pending_join(self, peer: &BareJid, error: &Stanza) -> bool {
        // A Warren peer names the user whom it refuses. An error that repeats the join also contains `<peering/>`.
        let refuses_one_user = self.policy().may_be_warren(peer)
            && Fmuc::read(&error.content).is_some_and(|fmuc| fmuc.from.is_some() && !fmuc.peering);
        self.state.peering_state(peer) == Some(PeeringState::Joining)
            && error.head.kind() == Kind::Presence
            && !refuses_one_user
            && error.head.id.as_deref() != Some(super::standby::PROBE_ID)
    }
}
