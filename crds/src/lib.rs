//! Warren's three custom resources as Rust types, with validation and conversion to configuration objects.
//!
//! ```text
//! API server ─┐                         ┌─ Problems: status, or the output of `muc-node check`
//!             ├─▶ Declared ─▶ validate ─┤
//! manifests ──┘                         └─ Validated ─▶ build ─▶ model::Object ─▶ control::Apply
//! ```
//!
//! The operator and `muc-node serve --manifests` share this pipeline, so the same manifests work with both.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{CustomResourceDefinition, JSON};
use kube::CustomResourceExt;

pub mod build;
#[cfg(test)]
#[allow(clippy::needless_pass_by_value, reason = "callers pass json! literals")]
mod cel;
pub mod clients;
mod deprecated;
pub mod files;
pub mod manifests;
pub mod pairing;
pub mod password;
pub mod peer;
pub mod problem;
mod reference;
pub mod room;
pub mod secrets;
pub mod service;
pub mod status;
mod suggest;
pub mod types;
mod units;
pub mod validate;
pub mod workload;

pub use build::build;
pub use peer::{FederationPeer, FederationPeerSpec};
pub use problem::{Problem, Reason, Resource};
pub use reference::reference;
pub use room::{FederatedRoom, FederatedRoomSpec};
pub use secrets::Secrets;
pub use service::{MucService, MucServiceSpec};
pub use validate::{Declared, Validated, validate};

/// The API group of the three kinds.
pub const GROUP: &str = "warren.chat";
/// The API version of the three kinds.
pub const VERSION: &str = "v1alpha1";

/// Returns the CustomResourceDefinitions of the three kinds.
pub fn crds() -> [CustomResourceDefinition; 3] {
    [MucService::crd(), FederationPeer::crd(), FederatedRoom::crd()].map(|mut crd| {
        let schemas =
            crd.spec.versions.iter_mut().filter_map(|version| version.schema.as_mut()?.open_api_v3_schema.as_mut());
        for status in schemas.filter_map(|schema| schema.properties.as_mut()?.get_mut("status")) {
            status.default = Some(JSON(pending_status()));
        }
        crd
    })
}

/// The default status of an object that no operator has reconciled yet.
fn pending_status() -> serde_json::Value {
    serde_json::json!({"conditions": [{
        "type": "Ready", "status": "Unknown", "reason": "Pending", "lastTransitionTime": "1970-01-01T00:00:00Z",
        "message": "no operator has looked at it yet: is warren-operator running, and does it watch this namespace?",
    }]})
}

/// Returns the name and contents of each generated file in `crds/yaml`.
///
/// # Errors
/// Fails if a definition cannot be serialised as YAML. A test serialises all three, so this should not happen.
pub fn crd_files() -> Result<Vec<(String, String)>, serde_saphyr::ser::Error> {
    let file = |crd: &CustomResourceDefinition| {
        let yaml = serde_saphyr::to_string(crd)?;
        let note = "# Generated from crds/src by `cargo run -p warren-crds --example generate`. Do not edit.\n";
        Ok((format!("{}.yaml", crd.spec.names.plural), format!("{note}{yaml}")))
    };
    crds().iter().map(file).collect()
}
