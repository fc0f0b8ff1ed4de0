//! Computes the desired state of objects: resolves their references, validates them and builds their configuration.
//! After a change, it does this only for the objects that the change can affect.
//!
//! | Change | Validated again |
//! | --- | --- |
//! | A room, or its Secret | That room. If another room becomes the oldest with some JID, all rooms with that JID. |
//! | A service or a peer, or its Secret | All services and peers, and the rooms of each *site* that has changed |
//!
//! A site consists of the MucServices and FederationPeers in one namespace. The result is always the same as if all
//! objects had been validated together.

#[cfg(test)]
pub(crate) mod fixture;
mod rooms;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use kube::Resource as _;
use warren_crds::validate::{RoomListCheck, RoomValidator, unusable_by_rooms};
use warren_crds::{FederatedRoom, Resource};
use warren_model::{Generation, ObjectKind, ObjectName};

use self::rooms::Rooms;
use crate::build::{Item, build_rooms, build_sites, object_name, unreadable_item};
use crate::changes::Batch;
use crate::dereference::{Snapshot, Source, room_secrets};
use crate::validate::{add_warnings, validate_rooms, validate_sites};
use crate::workload::PodDefaults;

/// The effects of one batch of changes.
#[derive(Debug, Default)]
pub struct Update {
    /// The new desired state of each object that was validated, or `None` if the object was deleted. It may be equal to
    /// the previous state.
    pub items: BTreeMap<ObjectName, Option<Item>>,
    /// The existing rooms whose own spec or Secret has been edited.
    pub edited_rooms: BTreeSet<ObjectName>,
    /// The objects that reference a changed Secret.
    pub secret_users: BTreeSet<ObjectName>,
}

/// The properties of a service or a peer on which the validation of rooms depends.
#[derive(Debug, PartialEq, Eq)]
struct Revision {
    uid: String,
    generation: Generation,
    refused: bool,
    waiting: bool,
}

/// Computes the desired state of all objects incrementally.
pub struct Planner {
    defaults: PodDefaults,
    snapshot: Snapshot,
    /// The services and peers. These items do not include the warnings from `room_lists`, which `check_room_lists` adds
    /// to a copy.
    sites: BTreeMap<ObjectName, (Item, Revision)>,
    /// The services and peers whose errors make their rooms invalid.
    refused: BTreeSet<Resource>,
    /// The services and peers that depend on an unread Secret.
    waiting: BTreeSet<ObjectName>,
    /// For each peer with `spec.rooms.localparts`: the entries of that list that match no room.
    room_lists: BTreeMap<ObjectName, RoomListCheck>,
    rooms: Rooms,
}

impl Planner {
    /// Creates a planner that knows no objects.
    pub fn new(defaults: PodDefaults) -> Self {
        Self {
            defaults,
            snapshot: Snapshot::default(),
            sites: BTreeMap::new(),
            refused: BTreeSet::new(),
            waiting: BTreeSet::new(),
            room_lists: BTreeMap::new(),
            rooms: Rooms::default(),
        }
    }

    /// Reads the changed objects from `source`, and validates those that the changes affect.
    pub fn update(&mut self, source: &impl Source, batch: &Batch) -> Update {
        let mut update = Update::default();
        for secret in &batch.secrets {
            let was_read = !self.snapshot.is_pending(secret);
            let users = self.snapshot.refresh_secret(source, secret);
            update.edited_rooms.extend(users.iter().filter(|user| was_read && is_room(user)).cloned());
            update.secret_users.extend(users);
        }
        let (mut rooms, sites): (BTreeSet<_>, BTreeSet<_>) =
            batch.objects.iter().chain(&update.secret_users).cloned().partition(is_room);
        for name in batch.objects.iter().filter(|name| is_room(name)) {
            self.read_room(source, name, &mut update);
        }
        if !sites.is_empty() {
            self.snapshot.refresh_sites(source);
            for namespace in self.plan_sites(&mut update) {
                rooms.extend(self.rooms.of_site(&namespace).cloned());
            }
        }
        self.plan_rooms(rooms, &mut update);
        self.check_room_lists(&mut update);
        update
    }

    /// Copies one room from `source` into `self.rooms`. A room that was deleted or fails to deserialise needs no
    /// validation, and is added to `update` immediately.
    fn read_room(&mut self, source: &impl Source, name: &ObjectName, update: &mut Update) {
        // An object counts as deleted even while another controller's finalizer delays its removal.
        let found = source.room(name).filter(|room| room.meta().deletion_timestamp.is_none());
        let room = match found.as_deref().map(|parsed| &parsed.0) {
            Some(Ok(room)) => Some(room),
            Some(Err(invalid)) => {
                update.items.insert(name.clone(), Some(unreadable_item(name.clone(), invalid)));
                None
            }
            None => {
                update.items.insert(name.clone(), None);
                None
            }
        };
        if room.is_some_and(|room| self.rooms.get(name).is_some() || has_outdated_status(room)) {
            update.edited_rooms.insert(name.clone());
        }
        self.snapshot.set_references(source, name, room.map_or_default(room_secrets));
        self.rooms.set(name, room.cloned());
    }

    /// Validates all services and peers. Returns the namespaces whose rooms may be affected.
    fn plan_sites(&mut self, update: &mut Update) -> BTreeSet<String> {
        let (validated, findings) = validate_sites(&self.snapshot);
        self.refused = unusable_by_rooms(&validated.problems);
        self.waiting.clone_from(&findings.waiting);
        let refused: BTreeSet<_> = self.refused.iter().filter_map(Resource::object_name).collect();
        let mut before = std::mem::take(&mut self.sites);
        let mut changed = BTreeSet::new();
        for item in build_sites(&self.snapshot, &validated, findings, &self.defaults) {
            let revision = Revision {
                uid: item.uid.clone(),
                generation: item.generation,
                refused: refused.contains(&item.name),
                waiting: self.waiting.contains(&item.name),
            };
            if before.remove(&item.name).is_none_or(|(_, before)| before != revision) {
                changed.insert(item.name.namespace.clone());
            }
            update.items.insert(item.name.clone(), Some(item.clone()));
            self.sites.insert(item.name.clone(), (item, revision));
        }
        for name in before.into_keys() {
            self.room_lists.remove(&name);
            changed.insert(name.namespace.clone());
            update.items.insert(name, None);
        }
        changed
    }

    /// Validates the rooms in `names`. Also validates each room that may have won or lost a conflict with another room
    /// over the same address.
    fn plan_rooms(&mut self, mut names: BTreeSet<ObjectName>, update: &mut Update) {
        let validator = RoomValidator::new(self.snapshot.declared(), &self.refused);
        for name in &names {
            let address = self.rooms.get(name).and_then(|room| validator.address(room));
            self.rooms.claim(name, address);
        }
        names.extend(self.rooms.take_contested());
        // Of several rooms with the same address, the oldest in each namespace holds it. The validator detects a
        // conflict only if it also sees those.
        let addresses: BTreeSet<_> = names.iter().filter_map(|name| Some(self.rooms.claim_of(name)?.0)).collect();
        let holders: Vec<_> = addresses.into_iter().flat_map(|address| self.rooms.holders(address)).collect();
        names.extend(holders);
        let rooms: Vec<_> = names.iter().filter_map(|name| self.rooms.get(name)).collect();
        let (validated, findings) = validate_rooms(&self.snapshot, &validator, &rooms, &self.waiting);
        let items = build_rooms(&self.snapshot, &rooms, &validated, findings, |name| self.rooms.claim_of(name));
        update.items.extend(items.into_iter().map(|item| (item.name.clone(), Some(item))));
    }

    /// Warns about entries of a peer's `spec.rooms.localparts` that match no room. A peer is checked again if it was
    /// just validated, or if the services in its namespace have gained or lost a room.
    fn check_room_lists(&mut self, update: &mut Update) {
        let (added, none) = (self.rooms.take_added_localparts(), BTreeSet::new());
        let declared = self.snapshot.declared();
        for peer in &declared.peers {
            let name = object_name(ObjectKind::FederationPeer, &peer.metadata);
            let added = added.get(&name.namespace);
            let has_list = peer.spec.rooms.as_ref().is_some_and(|rooms| rooms.localparts.is_some());
            if !has_list {
                self.room_lists.remove(&name);
            } else if added.is_some() || update.items.contains_key(&name) {
                let Some((item, _)) = self.sites.get(&name) else { continue };
                let check = self.room_lists.entry(name.clone()).or_default();
                check.update(peer, self.rooms.localparts(&name.namespace), added.unwrap_or(&none));
                let mut item = item.clone();
                add_warnings(&mut item.warnings, &check.warnings(peer, declared));
                update.items.insert(name, Some(item));
            }
        }
    }
}

fn is_room(name: &ObjectName) -> bool {
    name.kind == ObjectKind::FederatedRoom
}

/// Whether the room was edited after an operator last reported its status.
fn has_outdated_status(room: &FederatedRoom) -> bool {
    let observed = room.status.as_ref().and_then(|status| status.observed_generation);
    observed.is_some() && observed != room.metadata.generation
}
