//! Field types that the three kinds share.

use std::borrow::Cow;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

pub use crate::deprecated::LabelsSpec;
use crate::k8s::KubeSchema;
use crate::units;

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

/// A duration in the notation of Kubernetes, such as `500ms`, `1h30m` or `0`, with the additional unit `d`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DurationText(#[serde(deserialize_with = "units::text")] pub String);

impl DurationText {
    /// The duration, rounded up to milliseconds. `None` if the text is malformed or exceeds 64 bits of milliseconds.
    pub fn parse(&self) -> Option<Duration> {
        units::parse_duration(&self.0)
    }
}

/// Formats a duration in the largest unit that needs no fraction.
pub(crate) fn format_duration(d: Duration) -> String {
    let ms = d.as_millis();
    for (unit, millis) in [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)] {
        if ms >= millis && ms.is_multiple_of(millis) {
            return format!("{}{unit}", ms / millis);
        }
    }
    if ms == 0 { "0s".to_owned() } else { format!("{ms}ms") }
}

impl JsonSchema for DurationText {
    fn inline_schema() -> bool {
        true
    }
    fn schema_name() -> Cow<'static, str> {
        "DurationText".into()
    }
    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        // The bounds apply only to integers. They allow just 0, the only duration that needs no unit.
        let mut schema = json_schema!({"minimum": 0, "maximum": 0});
        units::int_or_string(&mut schema, units::DURATION);
        schema
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_written_without_fractions() {
        for text in ["0s", "500ms", "1500ms", "35s", "10m", "90s", "36h", "2d"] {
            assert_eq!(format_duration(DurationText(text.to_owned()).parse().unwrap()), text);
        }
    }
}
