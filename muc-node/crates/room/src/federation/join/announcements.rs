//! Keeps a connected peer informed of this room's path, total, maintenance and outages (`docs/internals/protocol.md`).
//!
//! Each of these values has a version, and is repeated until the peer reports that version. A sync replaces or clears
//! them all, so the join and its response each name a version that outdates the earlier ones.
//!
//! Before a site goes down for maintenance, it tells its peers when it will be back. Until that time, the peers
//! keep that site's users as occupants and show them as away.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::BareJid;
use warren_federation::{Announcement, Known, Published, Report, Topic, Version, wire};
use warren_model::{Now, PeeringState, UnixMs};
use warren_xmpp::{Content, El};

use super::{JoinSender, Joins};
use crate::feature::presence;
use crate::federation::{PeerEvent, PeerFeature};
use crate::render::Reflection;

/// The announcements to and from one peer since the last sync.
#[derive(Debug, Default)]
struct Exchange {
    /// The sync has outdated this room's versions up to this one.
    sent_floor: Version,
    sent: BTreeMap<Topic, Published<Option<Announcement>>>,
    /// The same for the peer's versions.
    received_floor: Version,
    received: BTreeMap<Topic, Version>,
}

/// The exchanges with the Warren peers that have synced since the room was loaded.
#[derive(Debug, Default)]
pub(in crate::federation) struct Announcements {
    peers: BTreeMap<BareJid, Exchange>,
    /// No repetition is due before this time. It spares a hub a pass over all peers after each input.
    deadline: Option<Duration>,
}

impl Announcements {
    pub(in crate::federation) fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    /// The version for this room's join or its response to one. It is at least that of every earlier announcement.
    pub(super) fn floor_for(&self, peer: &BareJid, now: Now) -> Version {
        let versions = self
            .peers
            .get(peer)
            .into_iter()
            .flat_map(|exchange| exchange.sent.values().map(Published::version).chain([exchange.sent_floor]));
        versions.fold(Version(now.wall.0), Version::max)
    }
}

impl PeerFeature<'_, Announcements> {
    pub(in crate::federation) fn on_peer_event(&mut self, event: PeerEvent<'_>) {
        match event {
            PeerEvent::SyncStarted(peer, sync) => {
                let sent_floor = self.state.floor_for(peer, self.now);
                self.state.peers.remove(peer);
                if self.room.federation.is_warren(peer) {
                    let received_floor = sync.extensions.versions;
                    self.state
                        .peers
                        .insert(peer.clone(), Exchange { sent_floor, received_floor, ..Exchange::default() });
                }
            }
            PeerEvent::Removed(peer) => drop(self.state.peers.remove(peer)),
            PeerEvent::Interrupted(site) | PeerEvent::Reachable(site) => {
                let peers = self.state.peers.iter_mut().filter(|(peer, _)| peer.domain().as_str() == site);
                for published in peers.flat_map(|(_, exchange)| exchange.sent.values_mut()) {
                    published.hurry(self.now);
                }
                self.schedule();
            }
            PeerEvent::Disconnected(_) | PeerEvent::Resumed => self.schedule(),
        }
    }

    /// Sends `peer` a value that replaces the previous one of its topic.
    pub(in crate::federation) fn announce(&mut self, peer: &BareJid, announcement: Announcement) {
        let Some(exchange) = self.state.peers.get_mut(peer) else { return };
        let published = exchange.sent.entry(announcement.topic()).or_default();
        let is_event = announcement == Announcement::Sites;
        published.set(Some(announcement), self.now);
        if is_event || published.version() <= exchange.sent_floor {
            published.overtake(exchange.sent_floor, self.now);
        }
        self.send_due_to(peer);
    }

    /// Announces a value to each connected peer to which it is new.
    pub(in crate::federation) fn announce_to_all(&mut self, announcement: &Announcement) {
        let is_due = |(peer, exchange): &(&BareJid, &Exchange)| {
            let sent = exchange.sent.get(&announcement.topic()).and_then(|published| published.value().as_ref());
            sent != Some(announcement) && self.room.federation.is_up(peer)
        };
        let due: Vec<_> = self.state.peers.iter().filter(is_due).map(|(peer, _)| peer.clone()).collect();
        for peer in due {
            self.announce(&peer, announcement.clone());
        }
    }

    /// Responds to a peer's announcement, and returns whether it replaces the known value.
    pub(in crate::federation) fn accept(
        &mut self,
        peer: &BareJid,
        announcement: &Announcement,
        version: Version,
    ) -> bool {
        let topic = announcement.topic();
        // The peer repeats a value that this room cannot keep yet. The end of a sync clears the maintenance.
        let is_ready = match self.room.federation.peering_state(peer) {
            Some(PeeringState::Up | PeeringState::Leaving) => true,
            Some(PeeringState::Syncing) => topic != Topic::Away,
            _ => false,
        };
        let Some(exchange) = self.state.peers.get_mut(peer).filter(|_| is_ready) else { return false };
        let known = exchange.received.entry(topic).or_insert(exchange.received_floor);
        let is_newer = version > *known;
        *known = version.max(*known);
        let response = Known { topic, version: *known }.to_element();
        self.send_control(peer, wire::control_element().child(response));
        is_newer
    }

    pub(in crate::federation) fn handle_known(&mut self, peer: &BareJid, Known { topic, version }: Known) {
        let Some(published) = self.state.peers.get_mut(peer).and_then(|it| it.sent.get_mut(&topic)) else { return };
        // Every value derives from the room's present state, so a lost version has nothing to adopt.
        if published.on_report(version, self.now) == Report::Ahead {
            published.overtake(version, self.now);
        }
        self.send_due_to(peer);
    }

    /// Sends the repetitions that are due.
    pub(in crate::federation) fn on_tick(&mut self) {
        if self.state.deadline.is_none_or(|at| at > self.now.mono) {
            return;
        }
        for peer in self.state.peers.keys().cloned().collect::<Vec<_>>() {
            self.send_due_to(&peer);
        }
        self.schedule();
    }

    fn send_due_to(&mut self, peer: &BareJid) {
        let timers = self.policy().peer_timers(peer);
        let Some(exchange) = self.state.peers.get_mut(peer) else { return };
        if !self.room.federation.is_up(peer) {
            return;
        }
        let mut due = Vec::new();
        for published in exchange.sent.values_mut() {
            if published.flush(timers, self.now) {
                due.extend(published.value().as_ref().map(|value| value.to_element(Some(published.version()))));
            }
            self.state.deadline = self.state.deadline.into_iter().chain(published.deadline()).min();
        }
        for element in due {
            self.send_control(peer, wire::control_element().child(element));
        }
    }

    fn schedule(&mut self) {
        let connected = self.state.peers.iter().filter(|(peer, _)| self.room.federation.is_up(peer));
        self.state.deadline = connected.flat_map(|(_, it)| it.sent.values()).filter_map(Published::deadline).min();
    }
}

impl Joins<'_> {
    /// Shows the peer's occupants as away during the maintenance of its site. Their real presence is restored when the
    /// two rooms exchange their occupant lists again afterwards.
    pub(super) fn show_peer_occupants_away(&mut self, peer: &BareJid) {
        let Some(until) = self.room.federation.peering(peer).map(|peering| peering.row().away_until.to_string()) else {
            return;
        };
        let status = format!("Maintenance until {} UTC", until.get(..16).unwrap_or(&until).replace('T', " "));
        let away = Content::empty().with(El::new("show").text("xa")).with(El::new("status").text(&status));
        for nick in self.room.occupants.nicks_of_peer(peer) {
            presence::update(self.room, &nick, away.clone(), Reflection::default());
        }
    }
}

impl JoinSender<'_> {
    /// Notifies all peers that this site's maintenance was scheduled, moved or cancelled.
    pub(in crate::federation) fn announce_maintenance(&mut self) {
        let until = self.room.info.site().maintenance_until.unwrap_or(self.now.wall);
        for peer in
            self.room.federation.peers().filter(|peer| self.room.federation.is_up(peer)).cloned().collect::<Vec<_>>()
        {
            self.send_away(&peer, until);
        }
    }

    /// Announces this site's scheduled maintenance, if there is any, to a peer that has just connected.
    pub(super) fn announce_maintenance_to(&mut self, peer: &BareJid) {
        if let Some(until) = self.room.info.site().maintenance_until.filter(|until| *until > self.now.wall) {
            self.send_away(peer, until);
        }
    }

    fn send_away(&mut self, peer: &BareJid, until: UnixMs) {
        if self.room.federation.is_warren(peer) {
            self.room.announcements().announce(peer, Announcement::Away(until));
        }
    }

    /// Handles a peer's announcement that its site will be down for maintenance until `until`.
    pub(in crate::federation) fn handle_peer_maintenance(&mut self, peer: &BareJid, until: UnixMs) {
        let now = self.now;
        if let Some(peering) = self.room.federation.peering_mut(peer) {
            peering.set_away_until(until, now);
            self.room.federation.save(peer, self.room.outbox);
        }
    }
}
