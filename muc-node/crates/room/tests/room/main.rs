//! Tests of a single room through its public interface.

// Clippy's exemption for tests does not cover their helper functions.
#![allow(clippy::unwrap_used)]

mod affiliations;
mod announcements;
mod anonymity;
mod archive;
mod attachments;
mod authors;
mod chain;
mod declared_presence;
mod equal_bans;
mod erase;
mod fleet_notices;
mod foreign_ids;
mod forms;
mod gaps;
mod groups;
mod harness;
mod inbox;
mod joins;
mod late_authors;
mod legacy_addresses;
mod listings;
mod members;
mod mentions;
mod notify;
mod on_call;
mod openfire;
mod oversight;
mod overtaking;
mod peer_throttle;
mod peering_health;
mod persistence;
mod properties;
mod push;
mod recovery;
mod remote_occupants;
mod repeats;
mod replay;
mod replicas;
mod resource_limits;
mod resync;
mod service_settings;
mod three_sites;
mod versions;
