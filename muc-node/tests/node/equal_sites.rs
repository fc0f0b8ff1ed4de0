//! Three equal sites with default timers, whose manifests differ only in their own domain and web address.

mod bans;
pub mod company;
mod deleted_account;
mod heartbeats;
mod outages;
mod pages;
mod ringing;
mod rollout;
mod trust;
mod user;
