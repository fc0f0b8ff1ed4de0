//! Deterministic simulation of two to six Warren sites, with fault injection and a history checker.
//!
//! Site 0 has three nodes, which share one store and have direct connections to each other (the mesh). Each other site has
//! a single node. They federate over XML streams, and sites 0 and 1 optionally over the compact link. Users reach them
//! through XMPP servers, and with [`plan::Plan::with_direct_users`] also through the nodes' own gateways.
//!
//! [`run`] derives a plan from a seed: the users, the behaviour of the XMPP servers, and which fault occurs at
//! which processing step. It executes the plan in virtual time, using the production node code and an in-memory store
//! that can stall, fail and lose responses. It then ends all faults, lets the system settle, and passes the recorded
//! history to [`check`](mod@check). A seed always produces the same run.
//!
//! - `plan`: the parameters derived from a seed
//! - `swarm`: the options and the further faults that a seed draws with `--swarm`
//! - `tree`: which site joins which
//! - `fault`: the faults of the environment, and the steps at which they occur
//! - `user_action`: the actions of users and of the malicious peer
//! - `fault_injection`: deliberate bugs in the product, which the checker must detect
//! - `world`: the simulated processes, stores, mesh, links, XMPP servers and clients
//! - `pairing`: a separate simulation of the keys of paired sites, which each seed of `--swarm` also runs
//! - `history`: the externally observable record of a run, as plain data
//! - `check`: the invariants, as pure functions of the history
//! - `coverage`: the situations of failover and recovery that the runs have met

pub mod ceilings;
pub mod check;
pub mod coverage;
pub mod fault;
pub mod fault_injection;
pub mod history;
mod names;
pub mod pairing;
pub mod plan;
mod rng;
mod run;
mod stanza;
pub mod swarm;
pub mod trace;
pub mod tree;
pub mod user_action;
mod world;

pub use fault_injection::FaultInjection;
pub use run::{Outcome, run, run_plan, run_with_link};
