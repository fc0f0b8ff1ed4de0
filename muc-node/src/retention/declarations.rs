//! Finds the retention limits of a room that `import` or `restore` is about to write.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{bail, ensure};
use jid::BareJid;
use warren_model::{Body, Object, Retention, ServiceConfig};
use warren_store::Reader;

use crate::control::apply::DepthArgs;
use crate::store::queries;

/// The MucService and the FederatedRooms that a node will run with, which determine each room's retention limits.
pub struct Declarations {
    pub service: Option<ServiceConfig>,
    /// The retention of each FederatedRoom in the manifests. `None` if no manifests were given, in which case the
    /// FederatedRooms in the store apply.
    manifest_rooms: Option<BTreeMap<BareJid, Retention>>,
}

impl Declarations {
    /// Reads the directory of manifests if one is given, and the store otherwise.
    pub fn load(store: &mut dyn Reader, directory: Option<&Path>, depth: DepthArgs) -> anyhow::Result<Self> {
        let stored = queries::service(store)?;
        let Some(directory) = directory else {
            return Ok(Self { service: stored, manifest_rooms: None });
        };
        let shown = directory.display();
        let Ok(objects) = depth.read(directory).into_objects() else {
            bail!("the manifests in {shown} are invalid: run `muc-node check {shown}` for details");
        };
        let (mut services, mut rooms) = (Vec::new(), BTreeMap::new());
        for object in objects {
            match object.body {
                Body::Service(service) => services.push(service),
                Body::Room { jid, config, .. } => drop(rooms.insert(jid, config.retention)),
                Body::Peer(_) => {}
            }
        }
        let Ok([service]) = <[_; 1]>::try_from(services) else {
            bail!("the manifests in {shown} must contain exactly one MucService");
        };
        if let Some(stored) = stored {
            let (stored_domain, declared_domain) = (&stored.domain, &service.domain);
            ensure!(
                stored_domain == declared_domain,
                "this store belongs to {stored_domain}, but the manifests in {shown} declare {declared_domain}"
            );
        }
        Ok(Self { service: Some(service), manifest_rooms: Some(rooms) })
    }

    /// The retention that will apply to a room.
    pub fn retention(&self, store: &mut dyn Reader, room: &BareJid) -> anyhow::Result<Retention> {
        let declared = match &self.manifest_rooms {
            Some(rooms) => rooms.get(room).copied(),
            None => match store.declaration(room)? {
                Some(Object { body: Body::Room { config, .. }, .. }) => Some(config.retention),
                _ => None,
            },
        };
        Ok(declared.or(self.service.as_ref().map(|service| service.retention)).unwrap_or_default())
    }
}
