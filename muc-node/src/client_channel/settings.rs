//! Publishes the configuration of direct client access to the threads that serve clients.

use std::sync::Arc;

use tokio::sync::watch;
use warren_control::Registry;
pub use warren_model::ClientSettings;

#[derive(Debug, Default)]
pub(super) struct Publisher {
    settings: watch::Sender<Option<Arc<ClientSettings>>>,
}

impl Publisher {
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Arc<ClientSettings>>> {
        self.settings.subscribe()
    }

    /// Publishes the settings of the site's service if they have changed. An unchanged registry is not copied.
    pub(super) fn update(&mut self, registry: &Registry, site: &warren_room::Site) {
        let service = registry.service(&site.domain).and_then(|service| Some((service, service.clients.as_ref()?)));
        self.settings.send_if_modified(|published| {
            let Some((service, clients)) = service else { return published.take().is_some() };
            let is_current = published.as_ref().is_some_and(|published| {
                published.service == *service
                    && published.rooms.iter().eq(registry.client_rooms())
                    && published.peers == site.peers
            });
            if !is_current {
                let rooms = registry.client_rooms().map(|(jid, room)| (jid.clone(), room.clone()));
                let (service, clients) = (service.clone(), clients.clone());
                let peers = site.peers.clone();
                *published = Some(Arc::new(ClientSettings { service, clients, rooms: rooms.collect(), peers }));
            }
            !is_current
        });
    }
}
