//! Federation with rooms on other sites (XEP-0289), with exactly-once delivery into each site's room log.
//!
//! A room resends from its log any entry that a peer has missed. The receiving room commits each entry and its id in
//! one transaction, so it knows exactly what it has received. `docs/protocol.md` specifies the protocol.
//!
//! A *downstream* room joins an *upstream* room; XEP-0289 calls them the joining and the joined node. Their
//! relationship is a *peering*: an *uplink* for the downstream room, and a *downlink* for the upstream room. Each join
//! starts a *sync*, in which both rooms send their occupants and the messages that the other lacks. A *resync* repeats
//! that after an outage or a gap in the ids.
//!
//! A *Warren* peer supports the protocol extensions, and a *plain* peer implements only XEP-0289. "Listing N" refers to
//! the examples of that XEP.
//!
//! [`FederationState`] owns the data. [`Federation`] borrows the whole room to apply what peers send, and [`Sender`]
//! borrows only enough to send to them. Two read-only types make the decisions: [`policy::Policy`] uses only the
//! configuration, and [`Topology`] also uses the current peerings.
//!
//! - `wire`: the `<fmuc/>` element and its extensions
//! - `control`: the control stanzas
//! - `feature`: the interface for the features that build on the protocol
//! - `sender`: the type that sends to peers
//! - `peering`: the state machine of one peering
//! - `policy`: which rooms may join, and which users a peer may vouch for
//! - `admission`: the privileges of remote users, and their refusal
//! - `downstream`, `upstream`: the two sides of a join
//! - `extensions`: negotiation in a join
//! - `clock`: the offset of a peer's clock
//! - `uplinks`: selection of the upstream room, and failover
//! - `standby`: the standby hub of a fleet
//! - `tree`: cycle detection, and occupants whose route changes
//! - `outbound`, `inbound`, `ingest`: sending, receiving and logging entries
//! - `position`, `lineage`: where a sync starts
//! - `continuity`: whether the room lacks messages after a failover or a loss of data
//! - `resync`: resending the entries that a peer has missed
//! - `early`: messages that overtake a backlog
//! - `gap`: reports of missing messages
//! - `link`: delays and interruptions of the link to a peer's site
//! - `reconnect`: peerings that outlast an outage without a sync, and the order of the syncs on a slow link
//! - `render`: serialisation of entries and occupants for peers
//! - `dispatch`: classification of incoming stanzas
//! - `remote_occupants`: presence of the peers' users
//! - `reconcile`, `sketch`: occupant list reconciliation
//! - `summary`: a total instead of the occupants of other sites
//! - `listings`: the absent people of other sites
//! - `seen`: deduplication of messages that arrive by several routes
//! - `replica`: primary-replica mode
//! - `nicks`: nickname conflicts
//! - `unlogged`: private messages and kicks, which bypass the room log
//! - `receipts`: errors for private messages that a peer has not confirmed
//! - `moderation`: kicks, bans and message moderation across sites
//! - `remote_bans`: the remembered bans of other sites
//! - `held`, `unheard`: messages that this room refuses, and the notification of their authors
//! - `status`: the sites on which a message is stored
//! - `outage`: notices about outages and late messages
//! - `disclosure`: the statement of the sites with which the room is shared
//! - `records`: storage for the state of `remote_bans`, `held`, `outage` and `disclosure`
//! - `conversation`: private conversations between users of different sites
//! - `erasures`: the erasure of a user on the other sites
//! - `recovery`: fetches the messages that a site has lost from its peers
//! - `files`: the replication of files
//! - `awake`: the mark of a room that must be loaded although it is empty
//! - `announcements`: values of which a connected peer should have the latest
//! - `maintenance`: announced downtime of a site
//! - `on_demand`: local rooms that are created to join a peer's room
//! - `shared`: the form fields that list and configure federated rooms
//! - `sharing`: offers, with which a room creates its copies on other sites
//! - `holding`: the rooms that a site holds for a recovering peer
//! - `versioned`: state of which a peer should have the latest value
//! - `stored_copy`: recognises a copy without loading it
//! - `health`, `reason`: the state of each peering and its cause, for administrators
//! - `attachments`: the list of a message's files
//! - `openfire`: workarounds for Openfire
//! - `throttle`: limits on bulk transfers and on peerings per service

mod admission;
mod announcements;
mod attachments;
mod awake;
mod clock;
mod continuity;
pub(crate) mod conversation;
pub(crate) mod disclosure;
mod dispatch;
mod downstream;
mod early;
pub(crate) mod erasures;
mod extensions;
mod feature;
mod files;
mod gap;
mod health;
mod held;
pub(crate) mod holding;
mod inbound;
mod ingest;
mod lineage;
mod link;
pub(crate) mod listings;
mod maintenance;
mod moderation;
mod nicks;
pub(crate) mod on_demand;
mod openfire;
pub(crate) mod outage;
mod outbound;
mod position;
mod recall;
mod receipts;
mod reconcile;
pub(crate) mod reconnect;
mod recovery;
mod remote_bans;
mod remote_occupants;
mod render;
mod replica;
mod resync;
mod seen;
mod sender;
pub(crate) mod shared;
pub(crate) mod sharing;
mod standby;
mod state;
pub(crate) mod status;
mod summary;
mod throttle;
mod topology;
mod tree;
mod unheard;
mod unlogged;
mod uplinks;
mod upstream;

use jid::BareJid;
use warren_federation::peering::{Action, Event, PeeringContext};
use warren_federation::policy::Policy;
use warren_federation::reason::Loss;
use warren_model::{Direction, Now, PeeringState, RoomConfig};
use warren_xmpp::broadcast::PathState;

use feature::PeerEvent;
use state::Peering;

use crate::feature::leave;
use crate::io::Site;
use crate::payload::{Cause, Leave};
use crate::room::Room;
use crate::state::Target;

pub use admission::rejection;
pub(crate) use feature::PeerFeatures;
pub(crate) use inbound::advanced_subject_time;
pub use ingest::digest;
pub(crate) use state::FederationState;
pub(crate) use topology::Topology;

/// Runs the federation protocol on a borrowed room. It is returned by [`Room::federation`].
///
/// It needs the whole room, because a peer's stanza has the same consequences as a local user's: it appends to the log,
/// changes the occupants and is broadcast.
pub(crate) struct Federation<'a> {
    room: &'a mut Room,
    now: Now,
}

impl<'a> Federation<'a> {
    pub(crate) fn new(room: &'a mut Room) -> Self {
        Self { now: room.outbox.now(), room }
    }

    fn policy(&self) -> Policy<'_> {
        self.room.info.policy()
    }

    fn topology(&self) -> Topology<'_> {
        self.room.topology()
    }

    /// Applies a change of the site's configuration or its list of peers.
    pub(crate) fn on_site_change(&mut self, old: &Site) {
        self.sender().forbid_pauses_after_change(old);
        self.reroute_conversation();
        if old.maintenance_until != self.room.info.site().maintenance_until {
            self.sender().announce_maintenance();
        }
        self.apply_policy();
        self.recheck_remote_occupants();
        self.readmit_vouched_users();
        self.renegotiate_summaries(old);
        self.files().reconfigure_transfers(old);
        self.renegotiate_files(old);
        self.review_held_messages();
        self.sender().report_lifted_service_bans(old);
        if old.bans != self.room.info.site().bans || old.peers != self.room.info.site().peers {
            self.room.federation.listings.invalidate();
        } else if old.people != self.room.info.site().people {
            self.room.federation.listings.confirm_accounts(&self.room.info.site().people, &mut self.room.outbox);
        }
    }

    /// Applies a change of the room's configuration.
    pub(crate) fn on_config_change(&mut self, old: &RoomConfig) {
        self.room.federation.listings.invalidate();
        let was_replica = old.uplink().is_some_and(|uplink| uplink.replica.is_some());
        if was_replica != self.room.info.is_replica() {
            self.apply_mode();
        }
        self.apply_policy();
        self.recheck_remote_occupants();
    }

    /// Passes an event to a peering and performs the resulting actions.
    fn drive_peering(&mut self, peer: &BareJid, event: Event) {
        let Some((direction, before)) =
            self.room.federation.peering(peer).map(|known| (known.direction(), known.state()))
        else {
            return;
        };
        let allowed = match direction {
            Direction::Uplink => self.topology().is_eligible_upstream(peer),
            Direction::Downlink => self.policy().is_uplink_candidate(peer) || self.policy().allows_downlink_from(peer),
        };
        let context = PeeringContext {
            now: self.now,
            timers: self.policy().peer_timers(peer),
            allowed,
            needed: self.topology().needs_uplink_to(peer),
            sent_through: self.room.delivery.sent_to_peer_through(peer).unwrap_or(self.room.log.head()),
            next_transfer_at: throttle::next_transfer_at(&self.room.outbox, peer),
        };
        let Some(peering) = self.room.federation.peering_mut(peer) else { return };
        for action in peering.handle(event, &context) {
            match action {
                Action::Save => self.room.federation.save(peer, &mut self.room.outbox),
                Action::Join => self.with_bulk_transfer(peer, |this| this.send_join_to_peer(peer)),
                Action::RequestRejoin => self.send_resync_request(peer),
                Action::Resume => self.with_bulk_transfer(peer, |this| this.sender().resume_plain_peer(peer)),
                Action::SendDeferred => self.send_deferred_response(peer),
                Action::Acknowledge => self.sender().send_ack_to_peer(peer),
                // Openfire gets an unavailable presence for each occupant instead of `<left/>`. If one of its users
                // joins just before a `<left/>` arrives, Openfire stops federating and never joins again.
                Action::SendLeft if self.topology().is_openfire(peer) => self.sender().flush_pending_leaves(peer, true),
                Action::SendLeft => self.sender().send_left(peer),
                Action::StopCatchUp => self.room.delivery.stop_catchup(&Target::Peer(peer.clone())),
                Action::ContinueCatchUp => self.sender().resume_peer_catchup(peer),
                Action::MeasureClock => self.sender().send_clock(peer, None, false),
                Action::PostGapNotices => self.post_gap_notices(peer),
                Action::ShowAway => self.show_peer_occupants_away(peer),
                Action::RemoveOccupants | Action::ExpireOccupants if self.topology().is_returning_ship(peer) => {}
                Action::RemoveOccupants => self.remove_peer_occupants(peer, Cause::Left),
                Action::ExpireOccupants => self.remove_peer_occupants(peer, Cause::Technical),
                Action::Close => self.close_peering(peer),
            }
        }
        if before == PeeringState::Up
            && let Some(peering) = self.room.federation.peering(peer).filter(|peering| peering.state() != before)
        {
            peering.save_rows_in_transit(&mut self.room.outbox);
            self.notify_features(PeerEvent::Disconnected(peer));
        }
        let has_changed = self.room.federation.peering_state(peer) != Some(before);
        if has_changed {
            self.room.peer_features.transfers.invalidate();
        }
        if direction == Direction::Uplink && has_changed {
            self.select_uplink();
            self.sender().announce_path_to_root();
            self.sender().schedule_totals();
        }
    }

    fn drive_all_peerings(&mut self, event: Event) {
        let peers: Vec<_> = self.room.federation.peers().cloned().collect();
        for peer in peers {
            self.drive_peering(&peer, event);
        }
    }

    fn remove_peer_occupants(&mut self, peer: &BareJid, cause: Cause) {
        let nicks: Vec<_> = self.room.occupants.of_peer(peer).map(|occupant| occupant.nick.clone()).collect();
        for nick in nicks {
            leave::remove_occupant(self.room, &nick, &Leave { cause, ..Leave::default() });
        }
    }

    /// Handles the federation deadlines that have passed.
    pub(crate) fn tick(&mut self) {
        self.drive_all_peerings(Event::Tick);
        self.replica_tick();
        self.room.peer_features.transfers.on_tick();
        self.sender().expire_private_messages();
        self.send_due_signals();
        self.sender().send_due_totals();
        self.announcements().on_tick();
        self.probe_standby_if_due();
        self.select_uplink();
    }

    /// Resumes federation after the room was loaded from the store, by restarting the peerings that were in use. If
    /// this room is a replica, it also recovers the messages that it had sent to its primary room and that still await
    /// confirmation.
    pub(crate) fn resume(&mut self) {
        self.reroute_conversation();
        if self.room.federation.has_peers() {
            for logged in self.room.log.history().iter() {
                self.room.federation.outages.outgoing.record(logged);
            }
        }
        self.drive_all_peerings(Event::Loaded);
        self.select_uplink();
        self.sender().recover_pending_messages();
        self.review_held_messages();
        self.sender().update_disclosure(false);
    }

    /// Closes the peerings that are no longer allowed and joins an upstream room if necessary. Called after a change of
    /// the room's configuration or the site's list of allowed peers.
    fn apply_policy(&mut self) {
        self.room.federation.sharing.invalidate();
        self.room.peer_features.transfers.invalidate();
        self.sender().update_disclosure(true);
        self.review_hole();
        let lapsed: Vec<_> = self
            .room
            .federation
            .peerings()
            .filter(|(peer, peering)| match peering.direction() {
                Direction::Uplink => !self.policy().is_uplink_candidate(peer) || !self.policy().is_allowed_peer(peer),
                Direction::Downlink => !self.policy().allows_downlink_from(peer),
            })
            .filter(|(_, peering)| peering.state() != PeeringState::Idle)
            .map(|(peer, _)| peer.clone())
            .collect();
        for peer in lapsed {
            self.close_peering(&peer);
        }
        // Notify the upstream rooms to which this room no longer needs to stay joined. Normally, an upstream room ends
        // the peering by itself when it sees this room's last occupant leave. But the previous configuration may have
        // kept this room joined while it was empty, and then no occupant is left to leave.
        let unneeded = |peer: &&BareJid| {
            self.room.federation.has_uplink_to(peer)
                && !self.topology().needs_uplink_to(peer)
                && self.room.federation.is_up(peer)
        };
        for peer in self.room.federation.peers().filter(unneeded).cloned().collect::<Vec<_>>() {
            self.sender().send_gone(&peer);
        }
        self.leave_unneeded_uplinks();
        self.select_uplink();
    }

    /// Called when this room becomes a replica, or stops being one. A replica lets its upstream room order all
    /// messages. This room joins the upstream room again to announce the new mode. If it has become a replica, it also
    /// disconnects the downstream rooms that are not replicas.
    fn apply_mode(&mut self) {
        if !self.room.info.is_replica() {
            self.publish_pending_locally();
        }
        let peers: Vec<_> = self.room.federation.peers().cloned().collect();
        for peer in peers {
            if self.room.federation.has_uplink_to(&peer) {
                self.drive_peering(&peer, Event::RejoinRequested);
            } else if self.room.info.is_replica()
                && !self.room.federation.peering(&peer).is_some_and(Peering::is_replica)
            {
                self.close_peering(&peer);
            }
        }
    }

    /// Closes all peerings because the room is ending.
    pub(crate) fn close_all(&mut self) {
        self.offers().withdraw_all_offers();
        let peers: Vec<_> = self.room.federation.peers().cloned().collect();
        for peer in peers {
            self.close_peering(&peer);
        }
    }

    /// Notifies the peerings with rooms on the domain `remote` that this domain has become reachable or unreachable.
    pub(crate) fn on_path_change(&mut self, remote: &str, state: PathState) {
        let event = match state {
            PathState::Up => {
                self.notify_features(PeerEvent::Reachable(remote));
                self.resume_paused_peerings(remote);
                Event::Reachable
            }
            // A standby must not offer its ships a route to the hub that has probably failed.
            PathState::Suspect if self.room.info.primary().is_none_or(|hub| hub.domain().as_str() != remote) => return,
            PathState::Suspect | PathState::Down => {
                self.pause_quiet_peerings(remote);
                Event::Lost(Loss::DomainUnreachable)
            }
        };
        // A domain that becomes reachable normally triggers an immediate retry. Skip that for upstream rooms if this
        // room is already joined to one. Otherwise a flapping connection would make this room switch its upstream room
        // again and again. A ship only probes its hub.
        let keeps_backoff = |peer: &BareJid| {
            state == PathState::Up
                && self.room.federation.has_uplink_to(peer)
                && !self.topology().path_to_root().is_empty()
                && self.room.info.standby().is_none()
        };
        let on_path =
            self.room.federation.peers().filter(|peer| peer.domain().as_str() == remote && !keeps_backoff(peer));
        let peers: Vec<_> = on_path.cloned().collect();
        for peer in peers {
            self.drive_peering(&peer, event);
        }
    }

    /// Called after an occupant has left. If the downstream room of a peering now has no occupants, that peering
    /// becomes idle (XEP-0289 listing 10). `ingress` is the peer through which the occupant had joined, or `None` for a
    /// local occupant.
    pub(crate) fn on_leave(&mut self, ingress: Option<&BareJid>) {
        if let Some(peer) = ingress {
            if self.room.federation.has_uplink_to(peer) {
                return;
            }
            // A peer whose users this room refuses is not empty. If this room ended the peering, that peer would rejoin.
            let has_refused_users = self.room.federation.peering(peer).is_some_and(Peering::has_unvouched_users);
            if !self.room.occupants.any_of_peer(peer) && !has_refused_users {
                self.drive_peering(peer, Event::LastOccupantLeft);
            }
        }
        self.leave_unneeded_uplinks();
    }
}
