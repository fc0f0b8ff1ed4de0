//! Changes a site's MucService and FederationPeer at the moments when its room is loading or moving, and checks at the
//! end that every node and the room use what the store holds.
//!
//! The changes only raise limits that a run never reaches, so the other checks are unaffected. Like a real service's
//! `archive` settings, the new limit also changes the FederatedRoom's configuration, but not its generation.

use warren_control::Change;
use warren_model::{Body, BodySummary, Generation, LoadLimits, Object, Query, QueryResult};
use warren_node::Input;
use warren_room::Site;

use super::World;
use super::queue::Event;
use crate::names::{Location, MS, Micros, room};

/// The chance, in percent, that a load or a move of the room coincides with a change.
const CHANGE_PERCENT: u64 = 50;
/// The lowest limit on messages that a change sets. Each change adds the time, so that the limit identifies it.
const MIN_MESSAGE_LIMIT: u32 = 1_000_000;

impl World {
    /// Perhaps submits a change to one of the site's nodes. Returns how long to delay the operation that is in
    /// progress, so that the change can overtake it.
    pub(super) fn maybe_reconfigure(&mut self, site: usize) -> Micros {
        if !self.plan.reconfigures || !self.faults_enabled || !self.rng.percent(CHANGE_PERCENT) {
            return 0;
        }
        let node = self.rng.index(self.sites[site].nodes.len());
        let Some(pid) = self.process(Location { site, node }).map(|process| process.pid) else { return 0 };
        let limit = MIN_MESSAGE_LIMIT.saturating_add(u32::try_from(self.now / MS).unwrap_or(u32::MAX));
        self.trace.line(self.now, || format!("{}: RECONFIGURE to the limit {limit}", pid.at));
        for mut object in self.stored_objects(site) {
            object.digest = limit.to_string();
            match &mut object.body {
                Body::Service(service) => service.retention.max_messages = Some(limit),
                Body::Peer(peer) => peer.backlog.max_messages = limit.into(),
                Body::Room { config, .. } => config.retention.max_messages = Some(limit),
            }
            if !matches!(object.body, Body::Room { .. }) {
                object.generation = Generation(limit.into());
            }
            let input = Input::Change { call: limit.into(), change: Change::Apply(Box::new(object)) };
            self.schedule_in(0, Event::Input(pid, Box::new(input)));
        }
        self.rng.below(100 * MS)
    }

    /// Records an error for each node or room whose configuration differs from the stored one.
    pub(super) fn check_configuration(&mut self) {
        for site in self.plan.tree.sites() {
            let objects = self.stored_objects(site);
            for process in self.sites[site].nodes.iter().filter_map(|slot| slot.process.as_ref()) {
                let hosted = process.node.room(&room(site));
                for object in &objects {
                    let is_current_in = |used: &Site| match &object.body {
                        Body::Service(service) => used.retention == Some(service.retention),
                        Body::Peer(peer) => used.peers.get(&peer.domain).is_some_and(|used| {
                            let mut on_fast_bearer = peer.clone();
                            on_fast_bearer.adapt_to_fast_bearer();
                            used == peer || *used == on_fast_bearer
                        }),
                        Body::Room { config, .. } => {
                            hosted.is_none_or(|room| room.config().retention == config.retention)
                        }
                    };
                    if !is_current_in(process.node.site()) || hosted.is_some_and(|room| !is_current_in(room.site())) {
                        self.history.errors.push(format!("{} uses an outdated {}", process.pid.at, object.name));
                    }
                }
            }
        }
    }

    pub(super) fn stored_objects(&self, site: usize) -> Vec<Object> {
        let store = self.sites[site].store.durable();
        let mut objects = Vec::new();
        if let QueryResult::Objects(summaries) = store.run_query(&Query::Objects) {
            for summary in summaries {
                let body = match summary.body {
                    BodySummary::Service(service) => Body::Service(*service),
                    BodySummary::Peer(peer) => Body::Peer(*peer),
                    BodySummary::Room { .. } => continue,
                };
                let (name, uid, generation, digest) = (summary.name, summary.uid, summary.generation, summary.digest);
                objects.push(Object { name, uid, generation, digest, body });
            }
        }
        let limits = LoadLimits { messages: 0, bytes: 0, keys: 0 };
        if let QueryResult::Room { object: Some(object), .. } =
            store.run_query(&Query::Room { jid: room(site), limits })
        {
            objects.push(*object);
        }
        objects
    }
}
