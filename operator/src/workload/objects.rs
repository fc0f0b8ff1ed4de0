//! Constructors for the small Kubernetes types that the children consist of.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    ContainerPort, EnvVar, EnvVarSource, HTTPGetAction, ObjectFieldSelector, Probe, ServicePort,
};
use k8s_openapi::api::networking::v1::{NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

pub(super) type Labels = BTreeMap<String, String>;

pub(super) fn default<T: Default>() -> T {
    T::default()
}

/// Omits an empty collection. An applied field would belong to the operator even if it were empty.
pub(super) fn non_empty<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}

/// The text of a unit variant whose name Kubernetes uses too.
pub(super) fn variant(value: impl std::fmt::Debug) -> String {
    format!("{value:?}")
}

pub(super) fn labels<const N: usize>(entries: [(&str, &str); N]) -> Labels {
    entries.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

pub(super) fn matching(labels: Labels) -> LabelSelector {
    LabelSelector { match_labels: Some(labels), ..default() }
}

pub(super) fn var(name: &str, value: impl Into<String>) -> EnvVar {
    EnvVar { name: name.into(), value: Some(value.into()), ..default() }
}

/// A variable with a field of the pod.
pub(super) fn field_var(name: &str, path: &str) -> EnvVar {
    let field_ref = Some(ObjectFieldSelector { field_path: path.into(), ..default() });
    EnvVar { name: name.into(), value_from: Some(EnvVarSource { field_ref, ..default() }), ..default() }
}

pub(super) fn container_port(name: &str, port: u16) -> ContainerPort {
    ContainerPort { name: Some(name.into()), container_port: port.into(), protocol: Some("TCP".into()), ..default() }
}

pub(super) fn service_port(name: &str, port: u16) -> ServicePort {
    ServicePort { name: Some(name.into()), port: port.into(), protocol: Some("TCP".into()), ..default() }
}

/// A probe of the admin listener.
pub(super) fn probe(path: &str, period_seconds: i32, failures: i32) -> Probe {
    let get = HTTPGetAction { path: Some(path.into()), port: IntOrString::String("admin".into()), ..default() };
    Probe { http_get: Some(get), period_seconds: Some(period_seconds), failure_threshold: Some(failures), ..default() }
}

/// A rule that opens `port` to the peer `from`, or else to any source.
pub(super) fn ingress(port: u16, from: Option<NetworkPolicyPeer>) -> NetworkPolicyIngressRule {
    let port =
        NetworkPolicyPort { protocol: Some("TCP".into()), port: Some(IntOrString::Int(port.into())), ..default() };
    NetworkPolicyIngressRule { from: from.map(|peer| vec![peer]), ports: Some(vec![port]) }
}
