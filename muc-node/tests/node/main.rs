//! Tests of the `muc-node` process: startup, shutdown, recovery and command output. Most use
//! `warren_testkit::site`. Tests of component mode use a mock XMPP server (`Acceptor`) and `common::ComponentSite`.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod access;
mod account_items;
mod accounts;
mod actions;
mod api;
mod c2s;
mod capacity;
mod commands;
mod common;
mod control;
mod conversations;
mod crowd;
mod deleted_accounts;
mod destroyed_rooms;
mod docs;
mod equal_sites;
mod file_fleet;
mod file_lifecycle;
mod file_relay;
mod filtered_scans;
mod fleet_status;
mod health;
mod import;
mod memberships;
mod pairing;
mod people;
mod present_state;
mod releases;
mod reload;
mod reordered_offers;
mod restart;
mod scheduled_backup;
mod search;
mod standby;
mod start;
mod stop;
mod web;
mod wire;

mod system {
    mod administration;
    mod c2s_load;
    mod clock;
    mod copy_store;
    mod database;
    mod database_wait;
    mod declared;
    mod flow;
    mod hostile;
    mod package;
    mod real;
    mod reconnect;
    mod rolling;
    mod scale;
    mod sharing;
}
