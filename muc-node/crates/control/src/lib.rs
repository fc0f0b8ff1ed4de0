//! Applies, removes, lists and watches a node's configuration objects.
//!
//! All configuration reaches a node through this crate, either from `muc-node serve --manifests` or from the operator
//! over gRPC. The objects are the output of `crds::build`, with secrets resolved and without Kubernetes types.
//!
//! [`Registry`] holds the applied objects and performs no I/O, so the caller must persist an accepted change before
//! reporting success. [`renumber`] and [`diff`] turn a set of manifests into changes. The `grpc` feature adds
//! [`grpc::Client`] and [`grpc::serve`]. Both use this crate's plain Rust types instead of the generated protobuf
//! types.

mod diff;
#[cfg(feature = "grpc")]
pub mod grpc;
mod registry;
mod report;

pub use diff::{Change, RoomDeletion, diff, renumber};
pub use registry::{Applied, Refused, Registry};
pub use report::{ApplyOutcome, CallError, ObjectReport, PeeringReport, Refusal, UndeclaredOwners};
