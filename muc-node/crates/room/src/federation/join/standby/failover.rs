//! Moves a ship's copy to the standby, and back to the hub.
//!
//! Most outages are those of the ship's own link. The copy therefore has no peering with the standby until that has
//! responded to a probe, and such an outage leaves no trace of the standby in notices, delivery status or backlogs.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::{Event, Loss, Record, Retry, wire};
use warren_model::fault::injected;
use warren_model::{Direction, Flavour, PeeringState, RecordRow, RoomInstance};
use warren_xmpp::{El, PresenceType, StanzaWriter, ns};

use crate::federation::join::Joins;
use crate::federation::{Peering, Topology};
use crate::notice::{self, Fact, NoticeKind, Wording};

/// The stanza id of a probe, by which an error is told from the rejection of a join.
pub(in crate::federation::join) const PROBE_ID: &str = "probe";
/// The hub's site must be unreachable for at least this long, so that its restart moves no ship.
const MIN_OUTAGE: Duration = Duration::from_secs(5);

/// Exists from the join of the standby until the hub has completed a response.
#[derive(Serialize, Deserialize)]
struct Mark;

impl Record for Mark {
    const KIND: &str = "failover";
}

/// The times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Failover {
    /// The rooms of the hub and of its standby.
    upstreams: Option<[BareJid; 2]>,
    /// The copy may have messages that its position in the hub's log does not cover.
    pub is_marked: bool,
    failing_since: Option<Duration>,
    /// When to start probing the standby.
    probe_at: Option<Duration>,
    probes: Retry,
    /// The copy may join the hub until this time, although it is joined to the standby.
    ready_until: Duration,
    /// The standby's occupants have changed while a join of the hub with their sketch was on its way.
    is_sketch_outdated: bool,
}

impl Failover {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        Self { is_marked: Mark::restore(rows).next().is_some(), ..Self::default() }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.probes.deadline().or(self.probe_at)
    }

    pub(super) fn has_standby(&self) -> bool {
        self.upstreams.is_some()
    }

    pub(super) fn is_upstream(&self, room: &BareJid) -> bool {
        self.upstreams.as_ref().is_some_and(|rooms| rooms.contains(room))
    }

    /// If the standby was unreachable too, the ship's own link has returned, and the hub gets another chance.
    pub(super) fn on_reachable(&mut self, site: &str) {
        if self.upstreams.iter().flatten().any(|room| room.domain().as_str() == site) {
            self.stop_probing();
        }
    }

    fn stop_probing(&mut self) {
        self.failing_since = None;
        self.probe_at = None;
        self.probes = Retry::default();
    }
}

impl<'a> Topology<'a> {
    /// The standby, if a join of the hub `peer` summarises the occupants who are known through it. Both list the same people.
    pub(in crate::federation) fn standby_with_occupants_of(self, peer: &BareJid) -> Option<&'a BareJid> {
        if self.is_served_by_standby(peer) && !self.state.standby.failover.is_sketch_outdated {
            self.info.standby()
        } else {
            None
        }
    }
}

impl Joins<'_> {
    fn failover(&mut self) -> &mut Failover {
        &mut self.room.federation.standby.failover
    }

    fn is_joined_to(&self, room: &BareJid) -> bool {
        matches!(self.room.federation.peering_state(room), Some(PeeringState::Syncing | PeeringState::Up))
    }

    pub(super) fn maintain_failover(&mut self) {
        let info = &self.room.info;
        let Some((hub, standby)) = info.shares().source().zip(info.standby()) else {
            *self.failover() = Failover { is_marked: self.failover().is_marked, ..Failover::default() };
            return;
        };
        let failover = &self.room.federation.standby.failover;
        let is_hub_reachable = self.room.delivery.path_is_up(hub.domain().as_str());
        let is_unchanged =
            failover.failing_since.is_none() && failover.is_upstream(hub) && failover.is_upstream(standby);
        if is_unchanged && is_hub_reachable && self.is_joined_to(hub) && !self.room.federation.is_peer(standby) {
            return;
        }
        let hub = hub.clone();
        let standby = standby.clone();
        if matches!(self.room.federation.peering_state(&standby), Some(PeeringState::Idle | PeeringState::Rejected)) {
            self.close_peering(&standby);
        }
        let now = self.now.mono;
        if is_hub_reachable && self.is_joined_to(&hub) || self.room.federation.is_peer(&standby) {
            self.failover().stop_probing();
        } else {
            let since = *self.failover().failing_since.get_or_insert(now);
            let timers = self.policy().peer_timers(&hub);
            self.failover().probe_at = Some(match self.room.federation.peering(&hub) {
                Some(peering) if is_hub_reachable => peering.silent_since(since, timers) + timers.ack_timeout,
                _ => since + MIN_OUTAGE.max(timers.ack_timeout / 6),
            });
        }
        self.failover().upstreams = Some([hub, standby]);
    }

    /// Called for a tick, before which the node reports the delays of the links.
    pub(in crate::federation) fn probe_standby_if_due(&mut self) {
        let Some(standby) = self.room.info.standby().cloned() else { return };
        let timers = self.policy().peer_timers(&standby);
        let now = self.now.mono;
        let failover = self.failover();
        if failover.probes.deadline().is_none() && failover.probe_at.is_some_and(|at| at <= now) {
            failover.probes.start(now);
        }
        if failover.probes.poll(timers, now) && !injected(self.room.hooks.faults().standby_not_used) {
            self.probe(&standby, None);
        }
    }

    fn probe(&mut self, peer: &BareJid, stored_offer: Option<El>) {
        let fmuc = wire::control_element().child(El::ns("probe", ns::WARREN_FMUC)).children(stored_offer);
        let presence = StanzaWriter::new(PresenceType::Available).from(self.room.info.jid().as_str());
        self.room.outbox.send_to_peer(peer, presence.id(Some(PROBE_ID)).el(fmuc).finish().to(peer));
    }

    /// Replaces a join of the hub while the standby serves this copy. Returns false if the join must be sent.
    pub(in crate::federation::join) fn probe_instead_of_join(&mut self, peer: &BareJid) -> bool {
        if !self.topology().is_served_by_standby(peer)
            || self.now.mono < self.room.federation.standby.failover.ready_until
        {
            return false;
        }
        self.probe(peer, self.topology().stored_offer_element(peer));
        true
    }

    pub(super) fn handle_ready(&mut self, peer: &BareJid, origin: Option<&str>, follows_destruction: bool) {
        let Some([hub, standby]) = self.failover().upstreams.clone() else { return };
        // The one of the two that has missed a destruction would return the deleted messages.
        let needs_same_room = self.room.info.config().members_only
            || follows_destruction
            || self.room.info.shares().follows_destruction();
        if *peer == hub && self.room.federation.is_peer(&standby) {
            if self.room.federation.standby.failover.ready_until <= self.now.mono
                && !injected(self.room.hooks.faults().hub_not_rejoined)
            {
                self.failover().ready_until = self.now.mono + self.policy().peer_timers(peer).ack_timeout;
                self.retry_hub(peer);
            }
        } else if *peer == standby
            && self.failover().probes.deadline().is_some()
            && (!needs_same_room || self.room.info.shares().original_session() == origin)
        {
            self.join_standby(&hub, &standby);
        }
    }

    /// Repeats the probe of the hub after an offer, because a recovering hub ignores a copy that lacks its offer.
    pub(in crate::federation) fn probe_after_offer(&mut self, hub: &BareJid) {
        if self.topology().is_served_by_standby(hub)
            && self.room.federation.standby.failover.ready_until <= self.now.mono
        {
            self.retry_hub(hub);
        }
    }

    /// Handles a response whose occupants are relative to a list that this room no longer has.
    pub(in crate::federation::join) fn handle_outdated_sketch(&mut self, peer: &BareJid) {
        if self.topology().standby_with_occupants_of(peer).is_some() {
            self.failover().is_sketch_outdated = true;
            self.retry_hub(peer);
        } else {
            self.drive_peering(peer, Event::Lost(Loss::Gap));
        }
    }

    /// Probes or joins the hub without waiting for a response to the last attempt.
    fn retry_hub(&mut self, hub: &BareJid) {
        if let Some(peering) = self.room.federation.peering_mut(hub) {
            peering.numbering.abandon_join();
        }
        self.drive_peering(hub, Event::RejoinRequested);
    }

    fn join_standby(&mut self, hub: &BareJid, standby: &BareJid) {
        if !std::mem::replace(&mut self.failover().is_marked, true) {
            Mark.save(self.room.info.jid(), &mut self.room.outbox);
        }
        if self.is_joined_to(hub) {
            self.drive_peering(hub, Event::Lost(Loss::DomainUnreachable));
        }
        let confirmed = self.room.federation.peering(hub).map(|peering| peering.row().tx_acked);
        let confirmed = confirmed.unwrap_or_else(|| self.topology().upstream_confirmed_position(&self.room.log));
        let peering = Peering::new(standby, Direction::Uplink, Flavour::Warren, confirmed, self.now);
        self.room.federation.peering_or_insert(standby, || peering);
        self.drive_peering(standby, Event::JoinNeeded);
    }

    /// Called when `peer` starts its response to a join. Returns false if the copy must not sync with it.
    pub(in crate::federation::join) fn begin_failover(
        &mut self,
        peer: &BareJid,
        session: Option<RoomInstance>,
    ) -> bool {
        let Some([hub, _]) = self.failover().upstreams.clone().filter(|[_, standby]| standby == peer) else {
            return true;
        };
        let known = self.room.federation.peering(peer).and_then(|peering| peering.row().peer_session);
        if known.is_some() && known != session {
            // Only a probe shows whether the standby's new copy is one of the same room.
            self.close_peering(peer);
            return false;
        }
        // A join that is still on its way to the hub does not name what the standby will deliver.
        if let Some(peering) = self.room.federation.peering_mut(&hub) {
            peering.numbering.number_join(self.now);
        }
        self.failover().ready_until = Duration::ZERO;
        self.failover().is_sketch_outdated = false;
        if known.is_none() && self.room.occupants.any_local() && self.room.info.config().announces_outages() {
            let site = peer.domain().as_str();
            let text = format!("This room continues through the standby hub {site}.");
            notice::post(self.room, NoticeKind::Standby, peer, Wording::new(&text, Fact::new("standby").site(site)));
        }
        true
    }

    pub(super) fn end_failover(&mut self, peer: &BareJid) {
        if self.room.info.shares().source() == Some(peer) && std::mem::take(&mut self.failover().is_marked) {
            Mark::delete(self.room.info.jid(), &mut self.room.outbox);
            self.room.sharing().forget_restriction();
            self.room.resumption().offer_archive_after_failover();
        }
    }
}

impl Topology<'_> {
    /// Whether the join of `peer` follows a move between the hub and the standby.
    pub(in crate::federation) fn is_moving_to(self, peer: &BareJid) -> bool {
        self.state.standby.failover.is_marked && self.info.policy().follows(peer)
    }
}
