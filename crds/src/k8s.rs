//! The Kubernetes types that the three kinds use.
//!
//! Without the feature `kube`, small substitutes replace them. They have only the fields that this crate reads.

#[cfg(feature = "kube")]
pub use k8s_openapi::{
    ByteString,
    api::core::v1::Secret,
    apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time},
};
#[cfg(feature = "kube")]
pub use kube::KubeSchema;
#[cfg(not(feature = "kube"))]
pub use {schemars::JsonSchema as KubeSchema, substitutes::*};

#[cfg(not(feature = "kube"))]
mod substitutes {
    use std::collections::BTreeMap;

    use schemars::JsonSchema;
    use serde::{Deserialize, Serialize};

    #[derive(Clone, Debug, PartialEq, Deserialize)]
    pub struct Object<Spec, Status> {
        pub metadata: ObjectMeta,
        pub spec: Spec,
        pub status: Option<Status>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Deserialize)]
    #[serde(rename_all = "camelCase")]
    pub struct ObjectMeta {
        pub name: Option<String>,
        pub namespace: Option<String>,
        pub uid: Option<String>,
        pub generation: Option<i64>,
        pub creation_timestamp: Option<Time>,
    }

    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
    pub struct Time(#[schemars(with = "String")] pub jiff::Timestamp);

    /// A node ignores the status of a manifest.
    pub type Condition = serde_json::Value;

    #[derive(Default)]
    pub struct Secret {
        pub metadata: ObjectMeta,
        pub data: Option<BTreeMap<String, ByteString>>,
        pub string_data: Option<BTreeMap<String, String>>,
    }

    pub struct ByteString(pub Vec<u8>);
}
