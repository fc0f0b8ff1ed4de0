//! Warren's three custom resources as Rust types, with validation and conversion to configuration objects.
//!
//! ```text
//! API server ─┐                         ┌─ Problems: status, or the output of `muc-node check`
//!             ├─▶ Declared ─▶ validate ─┤
//! manifests ──┘                         └─ Validated ─▶ build ─▶ model::Object ─▶ control::Apply
//! ```
//!
//! The operator and `muc-node serve --manifests` share this pipeline, so the same manifests work with both.

pub mod bounded;
pub mod build;
pub mod clients;
#[cfg(feature = "kube")]
mod definitions;
pub mod equal_sites;
pub mod files;
mod k8s;
pub mod manifests;
pub mod pairing;
pub mod password;
pub mod peer;
pub mod problem;
#[cfg(feature = "kube")]
mod reference;
pub mod room;
pub mod secrets;
pub mod service;
pub mod status;
mod suggest;
pub mod tenants;
pub mod types;
mod units;
pub mod validate;
pub mod workload;

pub use build::build;
#[cfg(feature = "kube")]
pub use definitions::{admission_rules, crd_files, crds, crds_without_tombstones, field_schemas_file};
pub use peer::{FederationPeer, FederationPeerSpec};
pub use problem::{Problem, Reason, Resource};
#[cfg(feature = "kube")]
pub use reference::reference;
pub use room::{FederatedRoom, FederatedRoomSpec};
pub use secrets::Secrets;
pub use service::{MucService, MucServiceSpec};
pub use units::parse_duration;
pub use validate::{Declared, Validated, validate};

/// The API group of the three kinds.
pub const GROUP: &str = "warren.chat";
/// The API version that Kubernetes stores and that Warren writes.
pub const VERSION: &str = "v1";
/// Another name for [`VERSION`], which manifests and the records of Helm may have.
pub const ALPHA_VERSION: &str = "v1alpha1";
