//! `kubectl warren peer`: keeps the objects of a pairing in the cluster.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::{DeleteParams, PostParams};
use tokio::time::{sleep, timeout};
use warren_admin::{Error, ErrorKind, Reply, Request, Service, Site};
use warren_admin_cli::peer::{self, Manifests, PeerArgs, PeerCommand, Resources, secret_name};
use warren_crds::FederationPeer;

use super::{Args, PROGRAM, Target, only_service, plain, remark};
use crate::conditions::{get, names as n};
use crate::dereference::peer_secrets;
use crate::gateway::client::GatewayClient;
use crate::workload::public_name;

const MANAGED_BY_LABEL: &str = "app.kubernetes.io/managed-by";
const MANAGER: &str = "kubectl-warren";
/// How long a command waits for its change to reach the nodes.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn run(args: &Args, peer_args: &PeerArgs) -> anyhow::Result<ExitCode> {
    let may_replace = match peer_args.ensure_command(PROGRAM)? {
        PeerCommand::Invite(invite) => invite.options.replace,
        PeerCommand::Join(join) => join.options.replace,
        _ => false,
    };
    match Installation::find(args, may_replace).await {
        Ok(installation) => peer::run(peer_args, &installation.gateway, &installation, PROGRAM).await,
        Err(error) => {
            let namespace = match &args.namespace {
                Some(namespace) => namespace.clone(),
                None => Target::new(args).await.map_or_default(|target| target.namespace),
            };
            let missing = Missing { reason: format!("{error:#}"), namespace };
            peer::run(peer_args, &missing, &missing, PROGRAM).await
        }
    }
}

/// A MucService and its namespace.
struct Installation {
    target: Target,
    service: String,
    gateway: GatewayClient,
    may_replace: bool,
}

impl Installation {
    async fn find(args: &Args, may_replace: bool) -> anyhow::Result<Self> {
        let target = Target::new(args).await?;
        let service = only_service(target.services().await?, &target.namespace)?;
        let gateway = GatewayClient::new(target.client.clone(), &service)?;
        Ok(Self { target, service: service.name_any(), gateway, may_replace })
    }

    async fn write_secret(&self, mut secret: core::Secret) -> anyhow::Result<()> {
        let secrets = self.target.api::<core::Secret>();
        let name = secret.name_any();
        secret.labels_mut().insert(MANAGED_BY_LABEL.to_owned(), MANAGER.to_owned());
        let Some(existing) = secrets.get_opt(&name).await.map_err(plain)? else {
            return secrets.create(&PostParams::default(), &secret).await.map(drop).map_err(plain);
        };
        ensure!(
            self.may_replace || manager(&existing) == Some(MANAGER),
            "the Secret {name} exists: choose another --name, or add --replace to overwrite it"
        );
        let changed = core::Secret { string_data: secret.string_data, ..existing };
        secrets.replace(&name, &PostParams::default(), &changed).await.map(drop).map_err(plain)
    }

    /// Creates `peer`, or replaces it if it has a resource version.
    async fn write_peer(&self, peer: &FederationPeer, params: &PostParams) -> anyhow::Result<()> {
        let peers = self.target.api::<FederationPeer>();
        let written = match peer.resource_version() {
            Some(_) => peers.replace(&peer.name_any(), params, peer).await,
            None => peers.create(params, peer).await,
        };
        written.map(drop).map_err(plain)
    }

    /// Waits for the operator's first `Ready` condition on the peer's current spec.
    async fn await_verdict(&self, name: &str) -> Condition {
        loop {
            if let Ok(peer) = self.target.api::<FederationPeer>().get(name).await
                && let Some(ready) = peer.status.as_ref().and_then(|status| get(&status.conditions, n::READY))
                && ready.observed_generation == peer.metadata.generation
            {
                return ready.clone();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the FederationPeer as the API server would store it.
    async fn await_removal(&self, name: &str) {
        let lacks_peer = async |reply| matches!(reply, Reply::Site(site) if site.peers.iter().all(|p| p.name != name));
        while !self.gateway.call(Request::Site).try_any(&lacks_peer).await.unwrap_or_default() {
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Resources for Installation {
    async fn apply(&self, _: &Site, manifests: &Manifests) -> anyhow::Result<String> {
        let name = manifests.name();
        let mut peer: FederationPeer = serde_json::from_value(manifests.peer.clone())?;
        let existing = self.target.api::<FederationPeer>().get_opt(name).await.map_err(plain)?;
        let verb = if existing.is_some() { "Replaced" } else { "Created" };
        if let Some(existing) = existing {
            // The shared command has checked only the peers that the nodes have received.
            ensure!(self.may_replace, "the FederationPeer {name} exists: add --replace to overwrite it");
            if let Some(manager) = manager(&existing) {
                bail!(
                    "{manager} manages the FederationPeer {name}: add --print or --print=values, and change it there"
                );
            }
            peer.metadata = existing.metadata;
        }
        // A peer that the API server refuses must leave no Secret behind.
        self.write_peer(&peer, &PostParams { dry_run: true, ..PostParams::default() }).await?;
        if let Some(secret) = &manifests.secret {
            self.write_secret(serde_json::from_value(secret.clone())?).await?;
        }
        self.write_peer(&peer, &PostParams::default()).await?;

        // An error from here on would lose the pairing code, which `invite` has yet to print.
        let done = format!("{verb} the FederationPeer {}/{name}", self.target.namespace);
        Ok(match timeout(CHANGE_TIMEOUT, self.await_verdict(name)).await {
            Ok(ready) if ready.status == "True" => format!("{done}."),
            Ok(ready) => format!("{done}, but it is not ready ({}): {}", ready.reason, ready.message),
            Err(_) => format!("{done}, but the operator has not applied it yet: see `{PROGRAM} peers`."),
        })
    }

    async fn delete(&self, _: &Site, name: &str) -> anyhow::Result<String> {
        let peers = self.target.api::<FederationPeer>();
        let peer = peers.get(name).await.map_err(plain)?;
        peers.delete(name, &DeleteParams::default()).await.map_err(plain)?;
        if let Some(manager) = manager(&peer) {
            remark(format_args!("{manager} manages the FederationPeer {name}: remove it there too"));
        }
        let secret = secret_name(name);
        if peer_secrets(&peer).iter().any(|(_, used)| *used == secret)
            && let Err(error) = self.target.api::<core::Secret>().delete(&secret, &DeleteParams::default()).await
        {
            remark(format_args!("cannot delete the Secret {secret}: {}", plain(error)));
        }
        timeout(CHANGE_TIMEOUT, self.await_removal(name)).await.ok().with_context(|| {
            format!("the FederationPeer {name} is deleted, but the nodes may still accept it: check the operator's log")
        })?;
        Ok(format!("Deleted the FederationPeer {}/{name}.", self.target.namespace))
    }

    async fn is_address_temporary(&self, host: &str) -> bool {
        let service = self.target.api::<core::Service>().get(&public_name(&self.service)).await;
        service.is_ok_and(|service| is_assigned(service, host))
    }

    async fn default_address(&self) -> Option<String> {
        let service = self.target.api::<core::Service>().get(&public_name(&self.service)).await.ok()?;
        let port = service.spec?.ports?.first()?.port;
        let ingress = service.status?.load_balancer?.ingress?.into_iter().next()?;
        let host = ingress.ip.or(ingress.hostname)?;
        Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
    }
}

/// Whether the cluster has chosen `host` for the Service. Each provider has its own annotation to request an address.
fn is_assigned(service: core::Service, host: &str) -> bool {
    let is_annotated = service.annotations().values().any(|value| value.split(',').any(|part| part.trim() == host));
    let spec = service.spec.unwrap_or_default();
    let ingress = service.status.and_then(|status| status.load_balancer?.ingress).unwrap_or_default();
    let mut assigned = ingress.into_iter().flat_map(|at| [at.ip, at.hostname]).chain([spec.cluster_ip]).flatten();
    !is_annotated && spec.load_balancer_ip.as_deref() != Some(host) && assigned.any(|address| address == host)
}

/// The tool that manages an object, such as Helm.
fn manager(object: &impl ResourceExt) -> Option<&str> {
    object.labels().get(MANAGED_BY_LABEL).map(String::as_str)
}

/// Defers the reason why there is no service until a command needs one. `join --print` works before the installation.
struct Missing {
    reason: String,
    namespace: String,
}

impl Service for Missing {
    fn call(&self, _: Request) -> BoxStream<'static, Result<Reply, Error>> {
        stream::iter([Err(Error::new(ErrorKind::Unavailable, self.reason.clone()))]).boxed()
    }
}

impl Resources for Missing {
    async fn apply(&self, _: &Site, _: &Manifests) -> anyhow::Result<String> {
        bail!("{}", self.reason)
    }

    async fn delete(&self, _: &Site, _: &str) -> anyhow::Result<String> {
        bail!("{}", self.reason)
    }

    fn default_namespace(&self) -> String {
        self.namespace.clone()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_address_that_the_cluster_has_chosen_is_temporary() {
        let service = json!({
            "metadata": {"annotations": {"metallb.io/loadBalancerIPs": "2001:db8::1, 192.0.2.10"}},
            "spec": {"clusterIP": "10.0.0.1"},
            "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}, {"ip": "192.0.2.10"}, {"hostname": "a1.lb.example"}]}},
        });
        let is_temporary = |host| is_assigned(serde_json::from_value(service.clone()).unwrap(), host);
        assert_eq!(["192.0.2.1", "a1.lb.example", "10.0.0.1"].map(is_temporary), [true; 3]);
        assert_eq!(["192.0.2.10", "hub.example.org"].map(is_temporary), [false; 2]);
    }
}
