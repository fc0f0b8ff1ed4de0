//! Builds the Kubernetes objects that a `MucService` owns, called its children: its Deployment, Services, certificate
//! Secret, NetworkPolicy and PodDisruptionBudget. This module performs no I/O.

mod clients;
mod deployment;
mod inherit;
mod ip_family;
mod objects;
mod volumes;

use k8s_openapi::api::core::v1::{Secret, Service, ServicePort, ServiceSpec};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer, NetworkPolicySpec};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::{Resource, ResourceExt};
use warren_crds::MucService;
use warren_crds::build::digest;
use warren_crds::workload::{NetworkingSpec, ServiceType};

use crate::{CONTROL_LABEL, NAME};

pub use deployment::{
    DATA_VOLUME, RELEASE_ANNOTATION, SPEC_DIGEST_ANNOTATION, Workload, image_of, recreate, rolling_update,
};
pub use inherit::{InheritedMetadata, inherited_metadata};
pub use ip_family::IpFamily;
use objects::{Labels, default, ingress, labels, matching, non_empty, service_port, variant};

/// Port of the control listener, the gRPC server through which the operator configures a pod.
pub const CONTROL_PORT: u16 = 9190;
/// Port of the mesh, which connects the pods of one service.
pub const MESH_PORT: u16 = 9182;
/// Port for other XMPP servers in S2S mode.
const SERVER_PORT: u16 = 5269;
/// Port of the admin listener, which serves the health probes and the metrics.
pub const ADMIN_PORT: u16 = 9180;

/// Name of the control Service, the headless Service through which the operator finds the pods of the MucService
/// `service`.
pub fn control_name(service: &str) -> String {
    service_object_name(service, "-control")
}

/// Name of the Service that other XMPP servers connect to.
pub fn public_name(service: &str) -> String {
    service_object_name(service, "")
}

/// Names of the Services that a MucService owns only with certain settings.
pub fn optional_service_names(service: &str) -> [String; 3] {
    [public_name(service), clients::clients_name(service), clients::web_name(service)]
}

/// Returns the name of a Kubernetes Service for the MucService `service`: normally `service` followed by `suffix`.
///
/// The result must be an RFC 1035 label, but a MucService's name may be too long for that, contain dots or begin with a
/// digit. Such a name is shortened, and a hash keeps it unique.
fn service_object_name(service: &str, suffix: &str) -> String {
    const MAX_LABEL_LENGTH: usize = 63;
    let name = format!("{service}{suffix}");
    if name.len() <= MAX_LABEL_LENGTH && name.starts_with(|c: char| c.is_ascii_lowercase()) && !name.contains('.') {
        return name;
    }
    let stem: String = service.replace('.', "-").chars().take(40).collect();
    format!("muc-{stem}-{}{suffix}", &digest(&service)[..8])
}

/// Host name for which the pods' certificate must be valid.
pub fn control_host(namespace: &str, service: &str) -> String {
    format!("{}.{namespace}.svc", control_name(service))
}

/// Name of the Secret with the certificate for mutual TLS between the operator and the pods. This is the Secret in
/// `spec.tls`, or else a generated one if the operator manages the pods (`spec.store` is set).
pub fn certificate_name(service: &MucService) -> Option<String> {
    let name = service.metadata.name.as_deref().unwrap_or_default();
    match &service.spec.tls {
        Some(tls) => Some(tls.secret_name.clone()),
        None => service.spec.store.as_ref().map(|_| format!("{}-tls", control_name(name))),
    }
}

/// The desired state of the objects that a `MucService` owns. Fields that they omit are left to other managers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Children {
    /// The certificate's Secret without its data, which `certificates::ensure` adds.
    pub certificate: Option<Secret>,
    /// The Services, starting with the control Service.
    pub services: Vec<Service>,
    /// The Deployment.
    pub workload: Option<Workload>,
    /// The NetworkPolicy.
    pub policy: Option<NetworkPolicy>,
    /// The PodDisruptionBudget.
    pub budget: Option<PodDisruptionBudget>,
}

/// The operator's settings for the pods of all services.
#[derive(Clone, Debug, Default)]
pub struct PodDefaults {
    /// The image for services without `spec.image`.
    pub image: String,
    /// The value for services without `spec.podTemplate.omitFixedIds`.
    pub omit_fixed_ids: bool,
    /// The cluster's primary IP family.
    pub ip_family: IpFamily,
}

/// Hashes of the secret values that a node reads only at startup. They go into the pod template, so that a change of a
/// value replaces the pods.
#[derive(Clone, Copy, Debug, Default)]
pub struct SecretHashes<'a> {
    /// The hash of the database connection string.
    pub dsn: Option<&'a str>,
    /// The hash of the key that encrypts refresh tokens.
    pub token_key: Option<&'a str>,
}

/// Builds the Kubernetes objects that a MucService owns.
pub fn children(service: &MucService, defaults: &PodDefaults, hashes: SecretHashes<'_>) -> Children {
    let spec = &service.spec;
    let mut services = vec![control_service(service)];
    let Some(store) = &spec.store else { return Children { services, ..default() } };
    services.extend(spec.transport.s2s.as_ref().map(|_| public_service(service)));
    services.extend(spec.clients.iter().flat_map(|spec| clients::services(service, spec)));
    let secret = || Secret { metadata: metadata(service, certificate_name(service).unwrap_or_default()), ..default() };
    // If `spec.replicas` is unset, an autoscaler may run several pods.
    let has_several_pods = store.postgres.is_some() && spec.replicas.is_none_or(|replicas| replicas > 1);
    Children {
        certificate: spec.tls.is_none().then(secret),
        services,
        workload: Some(deployment::build(service, store, defaults, hashes)),
        policy: Some(network_policy(service)),
        budget: has_several_pods.then(|| disruption_budget(service)),
    }
}

fn selector(service: &MucService) -> Labels {
    labels([("app.kubernetes.io/name", "muc-node"), ("app.kubernetes.io/instance", &service.name_any())])
}

/// The pods' label selector in string form, as autoscalers read it from the scale subresource.
pub fn selector_text(service: &MucService) -> String {
    let name = service.metadata.name.as_deref().unwrap_or_default();
    format!("app.kubernetes.io/instance={name},app.kubernetes.io/name=muc-node")
}

fn metadata(service: &MucService, name: String) -> ObjectMeta {
    let mut own = selector(service);
    own.extend(labels([("app.kubernetes.io/part-of", "warren"), ("app.kubernetes.io/managed-by", NAME)]));
    let mut metadata = ObjectMeta {
        name: Some(name),
        namespace: service.namespace(),
        labels: Some(own),
        // The reference omits `blockOwnerDeletion`. An API server that checks the permission to set that field rejects
        // it for up to 30 s after the owner's CRD is installed.
        owner_references: service.controller_owner_ref(&()).map(|owner| vec![owner]),
        ..default()
    };
    inherited_metadata(&service.metadata).add_to(&mut metadata);
    metadata
}

fn control_service(service: &MucService) -> Service {
    let store = service.spec.store.as_ref();
    let mut metadata = metadata(service, control_name(&service.name_any()));
    // EndpointSlices inherit the labels of their Service.
    metadata.labels.get_or_insert_default().insert(CONTROL_LABEL.into(), service.name_any());
    let mut ports = vec![service_port("control", CONTROL_PORT)];
    if store.is_some_and(|store| store.postgres.is_some()) {
        // The pods connect to each other by address. Istio's sidecars route that only for a port of a headless Service.
        ports.push(ServicePort { app_protocol: Some("tcp".into()), ..service_port("mesh", MESH_PORT) });
    }
    let spec = ServiceSpec {
        cluster_ip: Some("None".into()),
        ports: Some(ports),
        // Pods become ready only after they receive their configuration through this Service.
        publish_not_ready_addresses: Some(true),
        selector: store.map(|_| selector(service)),
        ..default()
    };
    Service { metadata, spec: Some(spec), status: None }
}

/// Builds the Service to which other XMPP servers connect.
fn public_service(service: &MucService) -> Service {
    let networking = service.spec.networking.clone().unwrap_or_default();
    // Cluster DNS derives an SRV record from the port's name.
    let port = ServicePort { node_port: networking.node_port, ..service_port("xmpp-server", SERVER_PORT) };
    expose(service, public_name(&service.name_any()), vec![port], networking)
}

/// Builds a Service that leads to the ready pods.
fn expose(service: &MucService, name: String, ports: Vec<ServicePort>, networking: NetworkingSpec) -> Service {
    let mut metadata = metadata(service, name);
    metadata.annotations.get_or_insert_default().extend(networking.annotations);
    let is_external = networking.service_type != ServiceType::ClusterIP;
    let spec = ServiceSpec {
        type_: Some(variant(networking.service_type)),
        ip_family_policy: Some(variant(networking.ip_family_policy)),
        external_traffic_policy: is_external.then(|| variant(networking.external_traffic_policy)),
        load_balancer_class: networking.load_balancer_class,
        load_balancer_source_ranges: non_empty(networking.load_balancer_source_ranges),
        selector: Some(selector(service)),
        ports: Some(ports),
        ..default()
    };
    Service { metadata, spec: Some(spec), status: None }
}

/// Builds the PodDisruptionBudget. It lets `kubectl drain` evict only one pod at a time, because the other pods must be
/// running to take over the evicted pod's rooms. An unready pod never blocks a drain.
fn disruption_budget(service: &MucService) -> PodDisruptionBudget {
    let spec = PodDisruptionBudgetSpec {
        max_unavailable: Some(IntOrString::Int(1)),
        unhealthy_pod_eviction_policy: Some("AlwaysAllow".into()),
        selector: Some(matching(selector(service))),
        ..default()
    };
    PodDisruptionBudget { metadata: metadata(service, service.name_any()), spec: Some(spec), status: None }
}

/// Builds the NetworkPolicy, which restricts ingress only.
///
/// The admin port is open to any scraper, because its metrics do not name users or rooms. Egress is unrestricted,
/// because databases and XMPP servers are configured by host name, and a policy can match only addresses.
///
/// The tunnel ports of service meshes (Linkerd's 4143, Istio's 15008) stay closed. A tunnel reaches every port of a pod,
/// so it would bypass the rules below. An administrator opens it with a second policy.
fn network_policy(service: &MucService) -> NetworkPolicy {
    let pods = |labels| NetworkPolicyPeer { pod_selector: Some(matching(labels)), ..default() };
    let operators =
        NetworkPolicyPeer { namespace_selector: Some(default()), ..pods(labels([("app.kubernetes.io/name", NAME)])) };
    let mut rules = vec![
        ingress(MESH_PORT, Some(pods(selector(service)))),
        ingress(CONTROL_PORT, Some(operators)),
        ingress(ADMIN_PORT, None),
    ];
    rules.extend(service.spec.transport.s2s.as_ref().map(|_| ingress(SERVER_PORT, None)));
    rules.extend(service.spec.clients.iter().flat_map(clients::ingress_rules));
    let spec = NetworkPolicySpec {
        pod_selector: Some(matching(selector(service))),
        policy_types: Some(vec!["Ingress".into()]),
        ingress: Some(rules),
        egress: None,
    };
    NetworkPolicy { metadata: metadata(service, service.name_any()), spec: Some(spec) }
}

#[cfg(test)]
mod tests;
