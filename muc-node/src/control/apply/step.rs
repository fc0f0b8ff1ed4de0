//! One change to the stored objects, with its description for logs and for `check --store`.

use std::fmt;

use jid::BareJid;
use warren_control::{Change, Registry};
use warren_model::{Address, BodySummary, ObjectName};

/// A change and what it does.
#[derive(Debug)]
pub struct Step {
    pub change: Change,
    pub action: Action,
}

/// What a change does to an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Add,
    Update,
    /// Removes the object. If it is a FederatedRoom, the room and its data are kept.
    Remove,
    /// Removes the object and deletes this room with its archive.
    Destroy(BareJid),
}

impl Step {
    pub fn new(change: Change, stored: &Registry) -> Self {
        let action = match &change {
            Change::Apply(object) if stored.get(&object.uid).is_some() => Action::Update,
            Change::Apply(_) | Change::Replace { .. } => Action::Add,
            Change::Remove { uid, .. } => match stored.get(uid).map(|object| (&object.address, &object.body)) {
                Some((Address::Room(jid), BodySummary::Room { destroy_on_delete: true, .. })) => {
                    Action::Destroy(jid.clone())
                }
                _ => Action::Remove,
            },
        };
        Self { change, action }
    }

    pub fn name(&self) -> &ObjectName {
        match &self.change {
            Change::Apply(object) | Change::Replace { object, .. } => &object.name,
            Change::Remove { name, .. } => name,
        }
    }

    pub fn is_removal(&self) -> bool {
        matches!(self.change, Change::Remove { .. })
    }
}

impl Action {
    /// Logs that the action was carried out.
    pub fn log(&self, object: &ObjectName) {
        match self {
            Self::Add => tracing::info!(%object, "object added"),
            Self::Update => tracing::info!(%object, "object changed"),
            Self::Remove => tracing::info!(%object, "object removed"),
            Self::Destroy(room) => tracing::warn!(%object, %room, "object removed and its room destroyed"),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        match &self.action {
            Action::Add => write!(f, "add {name}"),
            Action::Update => write!(f, "change {name}"),
            Action::Remove => write!(f, "remove {name}"),
            Action::Destroy(room) => write!(f, "remove {name} and destroy {room} with its archive"),
        }
    }
}
