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

    /// Publishes the settings of the service `domain` if they have changed. An unchanged registry is not copied.
    pub(super) fn update(&mut self, registry: &Registry, domain: &str) {
        let service = registry.service(domain).and_then(|service| Some((service, service.clients.as_ref()?)));
        self.settings.send_if_modified(|published| {
            let Some((service, clients)) = service else { return published.take().is_some() };
            let is_current = published.as_ref().is_some_and(|published| {
                published.service == *service
                    && published.rooms.iter().eq(registry.client_rooms())
                    && published.peers.len() == registry.peers().count()
                    && registry.peers().all(|peer| published.peers.get(&peer.domain) == Some(peer))
            });
            if !is_current {
                let rooms = registry.client_rooms().map(|(jid, room)| (jid.clone(), room.clone()));
                let (service, clients) = (service.clone(), clients.clone());
                let peers = registry.peers().map(|peer| (peer.domain.clone(), peer.clone())).collect();
                *published = Some(Arc::new(ClientSettings { service, clients, rooms: rooms.collect(), peers }));
            }
            !is_current
        });
    }
}
