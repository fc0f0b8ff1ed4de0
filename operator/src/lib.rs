//! The Kubernetes operator, which is the only part of Warren that uses the API server.
//!
//! ```text
//! API server ─▶ dereference ─▶ validate ─▶ build ─▶ apply ──▶ pods (gRPC), Deployments, Services
//!                (stores)       (crds)      (plan)   report ─▶ status, Events   ◀── reports of pods
//! ```
//!
//! The [`planner`] runs `dereference`, `validate` and `build` for the objects that a change can affect, and so maintains
//! the [`build::Plan`], the desired state of all objects. `apply` and `report` then reconcile one object at a time, each
//! from its own [`queue`] with back-off. Of these five steps, only [`dereference`], [`apply`] and [`report`] use the API
//! client, and they make their decisions in pure functions. The work for one room does not depend on the number of rooms.
//!
//! All replicas of the operator watch the API server, but only the holder of the [`lease`] configures pods and writes
//! to the API server, apart from what the [`gateway`] needs to authenticate the users of the kubectl [`plugin`].
//! The operator is not in the data path: while it is down, rooms keep running with their current configuration.

pub mod admin;
pub mod api;
pub mod apply;
mod attention;
pub mod build;
pub mod certificates;
pub mod changes;
pub mod chart;
mod children;
pub mod cli;
pub mod conditions;
pub mod dereference;
pub mod diagnosis;
pub mod engine;
pub mod error;
pub mod gateway;
pub mod lease;
pub mod metrics;
mod migration;
pub mod node_health;
pub mod nodes;
pub mod planner;
pub mod plugin;
pub mod pods;
mod protocol_change;
pub mod queue;
pub mod reason;
mod removal;
pub mod report;
pub mod rollout;
pub mod secrets;
mod stored_defaults;
pub mod stores;
pub mod tokens;
mod trial;
mod unapplied;
pub mod unlisted_peers;
pub mod validate;
pub mod workload;

/// The operator's name as a field manager, as the reporting controller of Events, and in the `managed-by` label.
pub const NAME: &str = "warren-operator";
/// The annotation that pauses an object: while it is `true`, changes to the spec are not applied.
pub const PAUSED_ANNOTATION: &str = "warren.chat/paused";
/// The annotation with which an administrator accepts another store for a MucService. Its value is that store's identity.
pub const ACCEPT_STORE_ANNOTATION: &str = "warren.chat/accept-store";
/// The label on a control Service, the headless Service through which the operator finds the pods of a MucService. The
/// EndpointSlices of that Service inherit the label. Its value is the name of the MucService.
pub const CONTROL_LABEL: &str = "warren.chat/control";
