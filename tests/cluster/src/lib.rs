//! A real API server for tests.
//!
//! Tests know a [`Cluster`]: a kubeconfig and a list of [`Capability`]s. [`shared`] gives all tests of a binary one: the
//! cluster that `WARREN_KUBECONFIG` names, with the capabilities that `WARREN_CAPABILITIES` lists, or else an
//! [`ApiServer`] of our own, etcd and kube-apiserver on free ports of 127.0.0.1. There no pods run and no controllers
//! act: tests play their parts, nothing is garbage collected, and namespaces are never gone. A test that needs what the
//! cluster cannot do fails ([`Cluster::require`]).
//!
//! A test that breaks the server starts one of its own ([`alone`]).

pub mod apiserver;
pub mod audit;
pub mod cluster;
pub mod definitions;
pub mod kubeconfig;
pub mod kubectl;
pub mod nodes;
pub mod pki;
pub mod programs;
pub mod run;

pub use apiserver::ApiServer;
pub use audit::{AuditLog, Request};
pub use cluster::{Capability, Cluster, Namespace};
pub use kubectl::{Answer, Kubectl};
pub use nodes::Nodes;
pub use programs::Programs;
pub use run::{alone, eventually, run, run_longer, shared};
