//! Tells the parts about everything other than a peer's stanza. The order of the calls is the order of the room's output.

use warren_federation::{Announcement, Event, Site};
use warren_model::{RecordRow, RoomConfig, Row};

use super::Federation;
use crate::federation::PeerEvent;

impl Federation<'_> {
    /// Applies a change of the site's configuration or its list of peers.
    pub(crate) fn on_site_change(&mut self, old: &Site) {
        self.room.sender().joins().forbid_pauses_after_change(old);
        self.room.conversation().reroute_conversation();
        if old.maintenance_until != self.room.info.site().maintenance_until {
            self.room.sender().joins().announce_maintenance();
        }
        self.apply_policy();
        self.room.presence().recheck_remote_occupants();
        self.room.presence().readmit_vouched_users();
        self.room.presence().renegotiate_summaries(old);
        self.room.files().reconfigure_transfers(old);
        self.room.joins().renegotiate_extensions(old);
        self.room.sequence().review_held_messages();
        self.room.sender().removal().report_lifted_service_bans(old);
        self.room.removal().extend_service_bans(old);
        if old.bans != self.room.info.site().bans || old.peers != self.room.info.site().peers {
            self.room.federation.listings.invalidate();
        } else if old.people != self.room.info.site().people {
            self.room.federation.listings.confirm_accounts(&self.room.info.site().people, &mut self.room.outbox);
        }
    }

    /// Applies a change of the room's configuration.
    pub(crate) fn on_config_change(&mut self, old: &RoomConfig) {
        self.room.federation.listings.invalidate();
        if self.room.info.config().is_retained() {
            // A change of the mode would otherwise join the upstream room again.
            self.room.joins().review_suspension();
        }
        let was_replica = old.uplink().is_some_and(|uplink| uplink.replica.is_some());
        if was_replica != self.room.info.is_replica() {
            self.room.joins().apply_mode();
        }
        self.apply_policy();
        self.room.joins().review_restrictions(old);
        self.room.presence().recheck_remote_occupants();
        self.room.joins().invite_equal_sites();
    }

    /// Handles the federation deadlines that have passed.
    pub(crate) fn tick(&mut self) {
        self.room.joins().drive_all_peerings(Event::Tick);
        self.room.sequence().replica_tick();
        self.room.peer_features.transfers.on_tick();
        self.room.sender().sequence().expire_private_messages();
        self.room.sharing().send_due_signals();
        self.room.sender().presence().send_due_totals();
        self.room.announcements().on_tick();
        self.room.joins().probe_standby_if_due();
        self.room.joins().select_uplink();
    }

    /// Resumes federation after the room was loaded from the store, by restarting the peerings that were in use. If
    /// this room is a replica, it also recovers the messages that it had sent to its primary room and that still await
    /// confirmation.
    pub(crate) fn resume(&mut self) {
        self.room.conversation().reroute_conversation();
        if self.room.federation.has_peers() {
            for logged in self.room.log.history().iter() {
                self.room.federation.outages.record_outgoing(logged);
            }
        }
        self.room.joins().review_suspension();
        self.restore_access();
        self.room.joins().drive_all_peerings(Event::Loaded);
        self.room.joins().select_uplink();
        self.room.joins().invite_equal_sites();
        self.room.sender().sequence().recover_pending_messages();
        self.room.sequence().review_held_messages();
        self.room.sender().sharing().update_disclosure(false);
    }

    /// The room stores its access only when the log grows, so the peerings and the transfers may know more.
    fn restore_access(&mut self) {
        self.room.sender().update_access();
        for peer in self.room.federation.peers().cloned().collect::<Vec<_>>() {
            let synced_after = self.room.peer_features.transfers.synced_after(&peer);
            self.room.sender().record_join(&peer, synced_after);
        }
    }

    /// Called after a change of the room's configuration or the site's list of allowed peers.
    pub(in crate::federation) fn apply_policy(&mut self) {
        self.room.federation.sharing.invalidate();
        self.room.peer_features.transfers.invalidate();
        self.room.joins().review_suspension();
        self.room.sender().sharing().update_disclosure(true);
        self.room.resumption().review_hole();
        self.room.joins().review_peerings();
    }

    /// Passes an event to everything that keeps state about peers.
    pub(in crate::federation) fn notify_features(&mut self, event: PeerEvent<'_>) {
        self.room.offers().on_peer_event(event);
        self.room.joins().notify_standby(event);
        match event {
            PeerEvent::SyncStarted(peer, sync) => {
                self.room.sender().record_join(peer, None);
                self.room.federation.access.save_changes(&self.room.info, &mut self.room.outbox);
                self.room.sender().joins().recall_sequence(peer);
                self.room.sender().joins().adopt_extensions(peer, sync.extensions);
                self.room.sender().sequence().negotiate_early_copies(peer, sync);
                self.room.repair().schedule_audit(peer, sync);
            }
            PeerEvent::Reachable(site) => self.room.sharing().resume_sharing_with(site),
            PeerEvent::Disconnected(peer) => self.room.sender().joins().recall_sequence_if_lost(peer),
            PeerEvent::Removed(_) | PeerEvent::Resumed | PeerEvent::Interrupted(_) => {}
        }
        self.room.status().on_peer_event(event);
        self.room.files().on_peer_event(event);
        self.room.erasures().on_peer_event(event);
        self.room.peer_features.departures.on_peer_event(event);
        self.room.peer_features.repairs.on_peer_event(event);
        self.room.announcements().on_peer_event(event);
    }

    /// Continues the work that does not depend on occupants. Called after each input.
    pub(crate) fn continue_background_work(&mut self) {
        let room = &mut *self.room;
        // A notice is not federated, but can take the position of a lost entry too.
        if room.log.head() > room.log.loaded_head() {
            room.federation.save_with_log(&room.info, &room.log, &mut room.outbox);
        }
        self.room.sequence().end_overflowing_peerings();
        self.room.conversation().maintain_conversation();
        self.room.sharing().maintain_sharing();
        self.room.joins().end_unshared_downlinks();
        self.room.joins().maintain_standby();
        self.room.joins().maintain_equal_sites();
        self.room.removal().continue_erasures();
        self.room.removal().continue_departures();
        self.room.repair().continue_repairs();
        self.room.sequence().forget_early_arrivals();
        self.room.files().continue_transfers();
        let progressed = self.room.peer_features.transfers.take_progressed();
        self.room.status().maintain_status(&progressed);
        for peer in self.room.peer_features.status.take_outdated_peers() {
            self.room.announcements().announce(&peer, Announcement::Sites);
        }
        if let Some(hand_over) = self.room.features.on_call.latest().cloned() {
            self.room.announcements().announce_to_all(&Announcement::OnCall(hand_over));
        }
        self.update_awake();
    }

    fn update_awake(&mut self) {
        let is_awake = self.room.peer_features.is_busy()
            // The room must notice an outage, because it pages its absent members for the other sites' messages.
            || self.room.info.config().has_equal_sites()
            // No declaration loads this room, and it must stay joined.
            || self.room.info.policy().has_uplink_from_form()
            || self.room.conversation().is_conversation_busy()
            || self.room.info.config().can_page()
            || crate::feature::alert::keeps_loaded(self.room)
            || crate::feature::retract::has_hidden_texts(self.room)
            || self.room.federation.sharing.has_unstored_bans()
            || self.room.peer_features.offers.keeps_loaded(&self.room.info);
        if std::mem::replace(&mut self.room.federation.is_awake, is_awake) != is_awake {
            self.room.outbox.persist(if is_awake { awake_row() } else { Row::RecordGone(RecordRow::AWAKE.into()) });
        }
    }
}

pub(in crate::federation) fn awake_row() -> Row {
    Row::Record(RecordRow { key: RecordRow::AWAKE.into(), body: Vec::new() })
}
