//! Compares a set of manifests with the configuration objects that a node has applied, and computes the Apply and
//! Remove calls that make them match.

use std::collections::BTreeSet;

use warren_model::{Address, Generation, Object, ObjectName, ObjectSummary};

use crate::registry::Registry;

/// A change to the applied objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Creates or updates an object.
    Apply(Box<Object>),
    /// Puts a re-created object in the place of the deleted one, so that its room or its link is not interrupted. It is
    /// refused if [`Registry::replace`] keeps the predecessor.
    Replace {
        /// The uid of the deleted object.
        predecessor: String,
        /// Its successor.
        object: Box<Object>,
    },
    /// Removes an object.
    Remove {
        /// The object's kind, namespace and name.
        name: ObjectName,
        /// The uid, which distinguishes the object from others that had the same name.
        uid: String,
        /// The effect on the room that the object declares.
        deletion: RoomDeletion,
    },
}

impl Change {
    /// The change that applies `object`, in the place of the object with the uid `predecessor` if there is one.
    pub fn apply(object: Object, predecessor: Option<String>) -> Self {
        let object = Box::new(object);
        match predecessor {
            Some(predecessor) => Self::Replace { predecessor, object },
            None => Self::Apply(object),
        }
    }
}

/// The effect that the removal of a room's object has on the room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoomDeletion {
    /// The object's deletion policy applies.
    AsDeclared,
    /// The room is kept, regardless of that policy.
    Retain,
}

/// Sets `generation` on objects read from manifest files, as the Kubernetes API server would. An object that is already
/// in `stored` gets its stored generation, plus one if its content digest has changed. A new object keeps generation 1.
pub fn renumber(stored: &Registry, objects: Vec<Object>) -> Vec<Object> {
    let number = |mut object: Object| {
        if let Some(known) = stored.get(&object.uid) {
            let Generation(before) = known.generation;
            let changed = known.digest != object.digest;
            object.generation = Generation(if changed { before.saturating_add(1) } else { before });
        }
        object
    };
    objects.into_iter().map(number).collect()
}

/// Returns the changes that turn `stored` into `wanted`, in dependency order. Unchanged objects are omitted.
///
/// Services and federation peers are applied before the rooms that refer to them. Removals follow, and rooms are
/// removed first. There is one exception: if a wanted object reuses the name or address of an old object, the old
/// object is removed before anything is applied.
///
/// If two federation peers swap their domains, one of the changes is refused. Renaming one of the two objects avoids
/// that.
pub fn diff(stored: &Registry, wanted: Vec<Object>) -> Vec<Change> {
    let remove = |o: &ObjectSummary| Change::Remove {
        name: o.name.clone(),
        uid: o.uid.clone(),
        deletion: RoomDeletion::AsDeclared,
    };
    let uids: BTreeSet<&str> = wanted.iter().map(|o| o.uid.as_str()).collect();
    let addresses: BTreeSet<Address> = wanted.iter().map(Address::of).collect();
    let names: BTreeSet<&ObjectName> = wanted.iter().map(|o| &o.name).collect();
    let gone = stored.objects().filter(|o| !uids.contains(o.uid.as_str()));
    let (replaced, gone): (Vec<_>, Vec<_>) =
        gone.partition(|o| addresses.contains(&o.address) || names.contains(&o.name));
    let mut changes: Vec<Change> = replaced.into_iter().map(remove).collect();

    let is_new = |o: &Object| stored.get(&o.uid).is_none();
    let is_unchanged =
        |o: &Object| stored.get(&o.uid).is_some_and(|s| s.generation == o.generation && s.digest == o.digest);
    let mut applied: Vec<Object> = wanted.into_iter().filter(|o| !is_unchanged(o)).collect();
    // `ObjectKind` sorts in dependency order. Existing objects come before new ones, because an existing peer may
    // release a domain that a new peer claims.
    applied.sort_by_key(|o| (o.name.kind, is_new(o)));
    changes.extend(applied.into_iter().map(|o| Change::Apply(Box::new(o))));
    changes.extend(gone.into_iter().rev().map(remove));
    changes
}
