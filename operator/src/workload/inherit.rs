//! Selects the labels and annotations that a generated object inherits from its resource.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// Key prefixes, with their subdomains, that belong to Kubernetes, to Warren or to a deployment tool. A tool would adopt
/// or prune an object that has its keys, and many of their values change with each release.
const RESERVED_PREFIXES: [&str; 15] = [
    "argoproj.io",
    "cattle.io",
    "checksum",
    "fluxcd.io",
    "gke.io",
    "helm.sh",
    "k14s.io",
    "k8s.io",
    "kubernetes.io",
    "pulumi.com",
    "skaffold.dev",
    "spinnaker.io",
    "tanka.dev",
    "warren.chat",
    "werf.io",
];
/// Key names that identify a release or its tool, with any prefix.
const RESERVED_NAMES: [&str; 4] = ["chart", "heritage", "pod-template-hash", "version"];
/// The only recommended label that neither the operator sets nor a release changes.
const COMPONENT_LABEL: &str = "app.kubernetes.io/component";

/// The metadata that a resource passes on to the objects that the operator generates for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InheritedMetadata {
    /// The labels, which never include one that the operator sets.
    pub labels: BTreeMap<String, String>,
    /// The annotations, which never include one that the operator sets.
    pub annotations: BTreeMap<String, String>,
}

impl InheritedMetadata {
    /// Adds the entries to the `metadata` of an object, whose own entries take precedence.
    pub fn add_to(self, metadata: &mut ObjectMeta) {
        for (own, entries) in [(&mut metadata.labels, self.labels), (&mut metadata.annotations, self.annotations)] {
            for (key, value) in entries {
                own.get_or_insert_default().entry(key).or_insert(value);
            }
        }
    }
}

/// Returns the labels and annotations of `owner`, without those that belong to tools.
pub fn inherited_metadata(owner: &ObjectMeta) -> InheritedMetadata {
    let [labels, annotations] = [&owner.labels, &owner.annotations].map(|all| {
        let inherited = all.iter().flatten().filter(|(key, _)| is_inherited(key));
        inherited.map(|(key, value)| (key.clone(), value.clone())).collect()
    });
    InheritedMetadata { labels, annotations }
}

fn is_inherited(key: &str) -> bool {
    let (prefix, name) = key.split_once('/').unwrap_or(("", key));
    let is_below =
        |domain: &str| prefix.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
    key == COMPONENT_LABEL || !(RESERVED_NAMES.contains(&name) || RESERVED_PREFIXES.into_iter().any(is_below))
}
