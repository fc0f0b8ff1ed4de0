//! Exposes the listeners of `spec.clients`: their container ports and flags, two Services, and NetworkPolicy rules.
//!
//! Plain HTTP has a separate Service, which is never exposed. If `publicUrl` uses HTTPS, a node assumes that each HTTP
//! request has passed through a proxy that terminates TLS, and accepts passwords in it.

use k8s_openapi::api::core::v1::{ContainerPort, EnvVar, Service, ServicePort};
use k8s_openapi::api::networking::v1::{NetworkPolicyIngressRule, NetworkPolicyPeer};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use warren_crds::MucService;
use warren_crds::clients::ClientsSpec;
use warren_crds::workload::{ClientNodePorts, NetworkingSpec};

use super::objects::{container_port, default, ingress, non_empty, service_port, var};
use super::volumes::Volumes;
use super::{expose, service_object_name};

/// How long a terminating pod keeps serving before it gets SIGTERM and disconnects its clients. Meanwhile kube-proxy and
/// ingress controllers remove the pod, so that the clients' first attempt to reconnect reaches another one.
pub(super) const DRAIN_SECONDS: i64 = 5;

/// A listener of the pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Listener {
    StartTls,
    DirectTls,
    Http,
    Https,
}

impl Listener {
    const ALL: [Self; 4] = [Self::StartTls, Self::DirectTls, Self::Http, Self::Https];

    fn open(spec: &ClientsSpec) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|listener| listener.is_open(spec))
    }

    fn is_open(self, spec: &ClientsSpec) -> bool {
        match self {
            Self::StartTls => spec.tls.is_some() || allows_plaintext(spec),
            Self::DirectTls | Self::Https => spec.tls.is_some(),
            Self::Http => true,
        }
    }

    /// The port's name. Cluster DNS derives an SRV record from it.
    fn name(self) -> &'static str {
        match self {
            Self::StartTls => "xmpp-client",
            Self::DirectTls => "xmpps-client",
            Self::Http => "http",
            Self::Https => "https",
        }
    }

    fn variable(self) -> &'static str {
        match self {
            Self::StartTls => "WARREN_C2S",
            Self::DirectTls => "WARREN_C2S_TLS",
            Self::Http => "WARREN_HTTP",
            Self::Https => "WARREN_HTTPS",
        }
    }

    fn container_port(self) -> u16 {
        match self {
            Self::StartTls => 5222,
            Self::DirectTls => 5223,
            Self::Http => 5280,
            Self::Https => 5281,
        }
    }

    /// The entry for a Service. Its target is the port's name, so a pod that predates the listener gets no connections.
    fn service_port(self, node_port: Option<i32>) -> ServicePort {
        let port = match self {
            Self::StartTls | Self::DirectTls => self.container_port(),
            Self::Http => 80,
            Self::Https => 443,
        };
        let target_port = Some(IntOrString::String(self.name().into()));
        ServicePort { target_port, node_port, ..service_port(self.name(), port) }
    }

    fn node_port(self, ports: ClientNodePorts) -> Option<i32> {
        match self {
            Self::StartTls => ports.xmpp,
            Self::DirectTls => ports.xmpps,
            Self::Http => ports.http,
            Self::Https => ports.https,
        }
    }
}

fn allows_plaintext(spec: &ClientsSpec) -> bool {
    spec.require_tls == Some(false)
}

/// Name of the Service that clients connect to.
pub(super) fn clients_name(service: &str) -> String {
    service_object_name(service, "-clients")
}

/// Name of the Service that an Ingress or a Gateway connects to.
pub(super) fn web_name(service: &str) -> String {
    service_object_name(service, "-web")
}

pub(super) fn container_ports(spec: &ClientsSpec) -> impl Iterator<Item = ContainerPort> {
    Listener::open(spec).map(|listener| container_port(listener.name(), listener.container_port()))
}

/// Returns the variables for the listeners, the certificate and the key for refresh tokens, and mounts those files.
pub(super) fn environment(spec: &ClientsSpec, volumes: &mut Volumes) -> Vec<EnvVar> {
    let mut env = Vec::from(Listener::ALL.map(|listener| {
        // `[::]` accepts both IP families, on any cluster.
        let address = if listener.is_open(spec) { format!("[::]:{}", listener.container_port()) } else { "off".into() };
        var(listener.variable(), address)
    }));
    if let Some(tls) = &spec.tls {
        let [cert, key] = volumes.mount_keys("client-tls", &tls.secret_name, ["tls.crt", "tls.key"]);
        env.extend([var("WARREN_C2S_CERT", cert), var("WARREN_C2S_KEY", key)]);
    }
    if let Some(reference) = spec.oidc.as_ref().and_then(|oidc| oidc.token_key_secret_ref.as_ref()) {
        env.push(var("WARREN_TOKEN_KEY", volumes.mount_key_as("token-key", reference, "key")));
    }
    env
}

/// Builds the Service for a proxy, and the Service for clients unless it would have no port.
pub(super) fn services(service: &MucService, spec: &ClientsSpec) -> Vec<Service> {
    let name = service.name_any();
    let given = spec.networking.clone().unwrap_or_default();
    let ip_family_policy = given.ip_family_policy;
    let web = NetworkingSpec { annotations: given.web.unwrap_or_default().annotations, ip_family_policy, ..default() };
    let mut all = vec![expose(service, web_name(&name), vec![Listener::Http.service_port(None)], web)];

    let exposed = Listener::open(spec).filter(|listener| *listener != Listener::Http || allows_plaintext(spec));
    let node_ports = given.node_ports.unwrap_or_default();
    let ports = exposed.map(|listener| listener.service_port(listener.node_port(node_ports)));
    let networking = NetworkingSpec {
        service_type: given.service_type,
        external_traffic_policy: given.external_traffic_policy,
        load_balancer_class: given.load_balancer_class,
        load_balancer_source_ranges: given.load_balancer_source_ranges,
        annotations: given.annotations,
        ip_family_policy,
        ..default()
    };
    all.extend(non_empty(ports.collect()).map(|ports| expose(service, clients_name(&name), ports, networking)));
    all
}

/// The NetworkPolicy's rule for each listener.
pub(super) fn ingress_rules(spec: &ClientsSpec) -> impl Iterator<Item = NetworkPolicyIngressRule> {
    let web = spec.networking.as_ref().and_then(|networking| networking.web.as_ref());
    let proxies = web.and_then(|web| non_empty(web.allowed_namespaces.clone())).map(|names| {
        let key = "kubernetes.io/metadata.name".into();
        let is_listed = LabelSelectorRequirement { key, operator: "In".into(), values: Some(names) };
        let namespaces = LabelSelector { match_expressions: Some(vec![is_listed]), ..default() };
        NetworkPolicyPeer { namespace_selector: Some(namespaces), ..default() }
    });
    Listener::open(spec).map(move |listener| {
        ingress(listener.container_port(), if listener == Listener::Http { proxies.clone() } else { None })
    })
}

#[cfg(test)]
mod tests;
