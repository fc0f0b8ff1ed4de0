//! The calls that describe the site for `peer invite` and `peer join`, and that replace its key.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use warren_admin::{DeclaredPeer, Error, ErrorKind, Outcome, Reply, Site};
use warren_crds::pairing::pin;
use warren_model::{Address, BodySummary, Pairing, Secret, Transport, Vouch};
use warren_node::Node;
use warren_store::accounts::AccountStore;

use super::{Context, Sink, Task};
use crate::entropy;
use crate::link::s2s::pairing::keyring::Keys;

const NODE_TIMEOUT: Duration = Duration::from_secs(4);

/// A task without any work. A node of an earlier release refuses it as unknown.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SupportsPairing {}

impl Task for SupportsPairing {
    const NAME: &'static str = "supportsPairing";
    type Output = ();

    fn run(self, _: &Arc<Context>) -> impl Future<Output = Result<(), Error>> {
        std::future::ready(Ok(()))
    }
}

pub(super) async fn site(context: &Arc<Context>, out: &Sink) -> Result<(), Error> {
    let mut site = context.on_loop(|driver| describe(driver.node())).await?;
    site.manifests = context.manifests().map(|path| path.display().to_string());
    let nodes = context.on_all(SupportsPairing {}, NODE_TIMEOUT).await;
    if let Some(error) = nodes.into_iter().find_map(|(_, result)| result.err()) {
        site.obstacle.get_or_insert(format!("every node must support pairing, but {error}"));
    }
    if site.obstacle.is_none() {
        site.key = with_store(context, |store| Ok(pin(&Keys::read(store)?.own[0]))).await?;
    }
    out.send(Reply::Site(site)).await;
    Ok(())
}

/// The part of a [`Site`] that the configuration determines.
pub(super) fn describe(node: &Node) -> Site {
    let mut site = Site { domain: node.domain().to_owned(), ..Site::default() };
    site.user_domains = node.site().home_domains.iter().map(ToString::to_string).collect();
    for object in node.registry().objects() {
        match &object.body {
            BodySummary::Service(service) => {
                site.namespace.clone_from(&object.name.namespace);
                if !matches!(service.transport, Transport::S2s(_)) {
                    let obstacle = "pairing needs S2S mode: set `transport: {s2s: {}}` in the MucService \
                                    (Helm value: pairing.enabled=true)";
                    site.obstacle = Some(obstacle.to_owned());
                }
            }
            BodySummary::Peer(peer) => site.peers.push(DeclaredPeer {
                name: object.name.name.clone(),
                domain: peer.domain.to_string(),
                user_domains: match &peer.vouch {
                    Vouch::Domains(domains) => domains.iter().map(ToString::to_string).collect(),
                    Vouch::Any => Vec::new(),
                },
                code: peer.streams.pairing.as_ref().map(|pairing| pairing.code.to_string()),
                is_hub: peer.streams.pairing.as_ref().is_some_and(Pairing::is_hub),
            }),
            BodySummary::Room { shareability, .. } => {
                if let Address::Room(room) = &object.address
                    && shareability.lacks_jid_exposure()
                {
                    site.rooms_without_jid_exposure.extend(room.node().map(ToString::to_string));
                }
            }
        }
    }
    site
}

pub(super) async fn rotate_key(context: &Context, out: &Sink) -> Result<(), Error> {
    context.domain()?;
    let rotate = |store: &mut AccountStore| {
        let seed = Secret(entropy::bytes()?);
        store.write(|write| write.add_pairing_key(&seed))?;
        Ok(pin(&seed))
    };
    let message = format!(
        "The site key is now {}. \
         Connected sites learn it within seconds, and the others when they next connect. \
         Back up the store: an earlier backup lacks this key.",
        with_store(context, rotate).await?
    );
    out.send(Reply::Outcome(Outcome { changed: true, message, ..Outcome::default() })).await;
    Ok(())
}

async fn with_store(context: &Context, job: fn(&mut AccountStore) -> anyhow::Result<String>) -> Result<String, Error> {
    let url = context.store().clone();
    let result = tokio::task::spawn_blocking(move || job(&mut url.accounts()?)).await;
    let result = result.unwrap_or_else(|panic| Err(panic.into()));
    result.map_err(|error| Error::new(ErrorKind::Unavailable, format!("cannot access the site key: {error:#}")))
}
