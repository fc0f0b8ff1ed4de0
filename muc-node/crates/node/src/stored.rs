//! The stored state from which a node starts, so that a restart is invisible to users.

use std::collections::BTreeMap;

use jid::BareJid;
use warren_control::Registry;
use warren_model::recovery::RecoveryRecord;
use warren_model::{NamedStandby, ObjectSummary, Secret, ServiceBans};
use warren_store::{Reader, StoreError};

/// The state that is read from the store before a node starts. Empty rooms are not included, because they are loaded on
/// first use.
#[derive(Clone, Debug, Default)]
pub struct StoredState {
    /// The stored configuration objects.
    pub registry: Registry,
    /// The rooms that have occupants or undelivered output.
    pub occupied: Vec<BareJid>,
    /// The bans that apply to all rooms.
    pub bans: ServiceBans,
    /// The key for the ids of uploads.
    pub file_key: Secret,
    /// The site's recoveries from its peers.
    pub recoveries: Vec<RecoveryRecord>,
    /// The protocol number of each Warren peer. The caller stores the changes of [`warren_room::Site::protocols`].
    pub protocols: BTreeMap<Box<str>, u32>,
    /// The standbys that the site's hubs have named. The caller reads them with the site's keys.
    pub standbys: Vec<NamedStandby>,
}

impl StoredState {
    /// Reads the state for a standalone node.
    pub fn read(store: &mut dyn Reader) -> Result<Self, StoreError> {
        Ok(Self { occupied: store.occupied()?, ..Self::objects_only(store)? })
    }

    /// Reads the state for a cluster member, which owns no rooms at first.
    pub fn objects_only(store: &mut dyn Reader) -> Result<Self, StoreError> {
        Ok(Self {
            registry: build_registry(store.objects()?),
            bans: store.service_bans()?,
            file_key: store.file_key()?,
            recoveries: store.recoveries()?,
            protocols: store.peer_protocols()?,
            occupied: Vec::new(),
            standbys: Vec::new(),
        })
    }
}

/// Builds a registry from the stored objects.
pub fn build_registry(objects: Vec<ObjectSummary>) -> Registry {
    let mut registry = Registry::default();
    for object in objects {
        let name = object.name.clone();
        if let Err(refused) = registry.apply(object) {
            // This is unexpected: every stored object passed validation, which rejects conflicts.
            tracing::warn!(%name, %refused, "ignoring a stored object that conflicts with another");
        }
    }
    registry
}
