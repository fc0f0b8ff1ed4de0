//! Field types that the three kinds share.

use std::collections::BTreeMap;

use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::k8s::KubeSchema;

/// The pattern for a [`DOMAIN`] that may start with `*.`.
pub(crate) const DOMAIN_OR_SUFFIX: &str = r"^(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$";
/// The pattern for a [`DOMAIN_OR_SUFFIX`], or `*`.
pub(crate) const DOMAIN_OR_WILDCARD: &str =
    r"^(\*|(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*)$";
/// The pattern for host names and XMPP domains: lower case, in A-label form.
pub(crate) const DOMAIN: &str = r"^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$";
/// The pattern for localparts. It excludes the ASCII characters that RFC 7622 forbids; validation checks the rest.
pub(crate) const LOCALPART: &str = r#"^[^\x00-\x20"&'/:<>@\x7F]+$"#;
/// The pattern for names of Kubernetes objects.
pub(crate) const OBJECT_NAME: &str = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$";

/// The schema of a string map with at most 16 entries, such as labels or annotations.
pub(crate) fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object", "maxProperties": 16, "additionalProperties": {"type": "string", "maxLength": 1024}
    })
}

/// A reference to a key of a Secret in the namespace of the referring object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecretKeyRef {
    /// The name of the Secret, in the same namespace.
    #[schemars(length(min = 1, max = 253), regex(pattern = OBJECT_NAME))]
    pub name: String,
    /// The key in the Secret's `data` or `stringData`. A password or token must not end with a line break.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// A label selector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct LabelsSpec {
    /// Labels that an object must have. At most 16.
    #[serde(default)]
    #[schemars(schema_with = "labels")]
    pub match_labels: BTreeMap<String, String>,
}
