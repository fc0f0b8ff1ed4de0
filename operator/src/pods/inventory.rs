//! The objects that the pods of one service have reported or acknowledged.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use warren_control::ObjectReport;
use warren_model::{Body, Generation, Object, ObjectKind, ObjectName};

#[derive(Default)]
pub(super) struct Inventory {
    reports: BTreeMap<ObjectName, ObjectReport>,
    /// The uid, generation and digest of each object that the pods have acknowledged.
    acked: HashMap<ObjectName, (String, Generation, String)>,
    /// The objects that may have been restricted since their acknowledgement. A report can predate that.
    restricted: HashSet<ObjectName>,
    /// The uid of each room that has been both declared and in the pods during the current connection.
    witnessed: HashMap<ObjectName, String>,
    /// The rooms whose desired version the pods had stored when `count_current_rooms` last ran.
    current_rooms: HashSet<ObjectName>,
    /// The rooms that `count_current_rooms` must check again, because their desired or stored version may have changed.
    uncounted_rooms: HashSet<ObjectName>,
}

impl Inventory {
    /// Records a report, and returns whether it may change the object's status.
    pub fn record_report(&mut self, report: ObjectReport) -> bool {
        let (name, before) = (report.name.clone(), self.reports.remove(&report.name));
        // Ignore differences in generation, digest and shard. A new generation or digest only confirms an apply call
        // that the operator made itself.
        let changed = before.is_none_or(|before| {
            ObjectReport { generation: report.generation, digest: report.digest.clone(), shard: report.shard, ..before }
                != report
        });
        self.invalidate(&name);
        self.reports.insert(name, report);
        changed
    }

    /// Records that the pods have stored `object`.
    pub fn record_ack(&mut self, object: &Object) {
        self.acked.insert(object.name.clone(), (object.uid.clone(), object.generation, object.digest.clone()));
        self.restricted.remove(&object.name);
        self.invalidate(&object.name);
        self.witness(object);
    }

    /// Records that the pods' version of an object may now differ from every version of its resource.
    pub fn record_restriction(&mut self, name: &ObjectName) {
        self.restricted.insert(name.clone());
        self.invalidate(name);
    }

    /// Records that the pods have the declared `object`. Only rooms that a deletion would destroy are of interest.
    pub fn witness(&mut self, object: &Object) {
        if matches!(object.body, Body::Room { destroy_on_delete: true, .. }) {
            self.witnessed.insert(object.name.clone(), object.uid.clone());
        }
    }

    /// Whether [`Inventory::witness`] has seen this room since the connection began.
    pub fn has_witnessed(&self, name: &ObjectName, uid: &str) -> bool {
        self.witnessed.get(name).is_some_and(|known| known == uid)
    }

    /// Records that the pods no longer have an object.
    pub fn remove(&mut self, name: &ObjectName) {
        self.reports.remove(name);
        self.acked.remove(name);
        self.restricted.remove(name);
        self.witnessed.remove(name);
        self.current_rooms.remove(name);
        self.uncounted_rooms.remove(name);
    }

    /// Begins a connection, and discards the reports about objects that are not in `names`.
    pub fn retain_reports(&mut self, names: &BTreeSet<ObjectName>) {
        self.reports.retain(|name, _| names.contains(name));
        self.witnessed.clear();
        self.invalidate_current_rooms();
    }

    /// Discards all acknowledgements.
    pub fn forget_acks(&mut self) {
        self.acked.clear();
        self.invalidate_current_rooms();
    }

    fn invalidate_current_rooms(&mut self) {
        self.uncounted_rooms.extend(self.current_rooms.drain());
    }

    /// Makes the next [`Inventory::count_current_rooms`] check this room again. Other kinds of object are ignored.
    pub fn invalidate(&mut self, name: &ObjectName) {
        if name.kind == ObjectKind::FederatedRoom {
            self.uncounted_rooms.insert(name.clone());
        }
    }

    /// Returns the latest report about `object`, unless it concerns an earlier object of the same name.
    pub fn report(&self, object: &Object) -> Option<&ObjectReport> {
        self.reports.get(&object.name).filter(|report| report.uid == object.uid)
    }

    /// Whether the pods report that a room exceeds its permission, and have acknowledged no later generation.
    pub fn exceeds_permission(&self, name: &ObjectName) -> bool {
        let report = self.reports.get(name).filter(|report| report.exceeds_permission);
        report.is_some_and(|report| self.generation(name, &report.uid) == Some(report.generation))
    }

    /// Returns all reports.
    pub fn reports(&self) -> impl Iterator<Item = &ObjectReport> {
        self.reports.values()
    }

    /// Returns the reports about MucServices, without visiting those about rooms.
    pub fn service_reports(&self) -> impl Iterator<Item = &ObjectReport> {
        let kind = ObjectKind::MucService;
        let first = ObjectName { kind, namespace: String::new(), name: String::new() };
        self.reports.range(first..).map(|(_, report)| report).take_while(move |report| report.name.kind == kind)
    }

    /// Returns the generation that the pods have of the object with this name and uid.
    pub fn generation(&self, name: &ObjectName, uid: &str) -> Option<Generation> {
        let acked = self.acked.get(name).filter(|(known, ..)| known == uid).map(|(_, generation, _)| *generation);
        let reported = self.reports.get(name).filter(|report| report.uid == uid).map(|report| report.generation);
        acked.max(reported)
    }

    /// Returns the uid of the object that the pods have under `name`.
    pub fn uid(&self, name: &ObjectName) -> Option<&String> {
        self.acked.get(name).map(|(uid, ..)| uid).or_else(|| self.reports.get(name).map(|report| &report.uid))
    }

    /// Whether the pods have durably stored this version of the object.
    pub fn is_current(&self, object: &Object) -> bool {
        let acked = self.acked.get(&object.name).filter(|(uid, ..)| *uid == object.uid);
        let acked = acked.map(|(_, generation, digest)| (*generation, digest));
        let reported = self.report(object).map(|report| (report.generation, &report.digest));
        !self.restricted.contains(&object.name)
            && acked.into_iter().chain(reported).any(|version| version == (object.generation, &object.digest))
    }

    /// Counts the rooms whose `desired` version the pods have stored. It looks up only the rooms that have changed since
    /// the previous count.
    pub fn count_current_rooms<'a>(&mut self, mut desired: impl FnMut(&ObjectName) -> Option<&'a Object>) -> usize {
        for name in std::mem::take(&mut self.uncounted_rooms) {
            if desired(&name).is_some_and(|object| self.is_current(object)) {
                self.current_rooms.insert(name);
            } else {
                self.current_rooms.remove(&name);
            }
        }
        self.current_rooms.len()
    }
}

#[cfg(test)]
mod tests {
    use warren_model::RoomConfig;

    use super::*;

    fn room(number: usize) -> Object {
        Object {
            name: ObjectName {
                kind: ObjectKind::FederatedRoom,
                namespace: "chat".to_owned(),
                name: number.to_string(),
            },
            uid: number.to_string(),
            generation: Generation(1),
            digest: "d".to_owned(),
            body: Body::Room {
                jid: "tea@rooms.lit".parse().unwrap(),
                config: RoomConfig::default(),
                destroy_on_delete: false,
            },
        }
    }

    /// Returns the count, and the number of rooms that were looked up for it.
    fn count(inventory: &mut Inventory, desired: &[Object]) -> (usize, usize) {
        let mut lookups = 0;
        let count = inventory.count_current_rooms(|name| {
            lookups += 1;
            desired.iter().find(|room| room.name == *name)
        });
        (count, lookups)
    }

    #[test]
    fn object_with_another_digest_is_not_current() {
        let mut inventory = Inventory::default();
        let room = room(0);
        inventory.record_ack(&room);
        assert!(inventory.is_current(&room));
        assert!(!inventory.is_current(&Object { digest: "rotated".to_owned(), ..room }));
    }

    #[test]
    fn counting_rooms_looks_up_only_those_that_have_changed() {
        let mut inventory = Inventory::default();
        let mut desired: Vec<_> = (0..50).map(room).collect();
        for (earlier, room) in desired.iter().enumerate() {
            inventory.record_ack(room);
            assert_eq!(count(&mut inventory, &desired), (earlier + 1, 1));
        }
        desired[0].generation = Generation(2);
        inventory.invalidate(&desired[0].name);
        assert_eq!(count(&mut inventory, &desired), (49, 1), "the pods lack the edit");
        inventory.remove(&desired[1].name);
        assert_eq!(count(&mut inventory, &desired), (48, 0));
        inventory.forget_acks();
        assert_eq!(count(&mut inventory, &desired), (0, 48));
    }
}
