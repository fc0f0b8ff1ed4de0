//! Runs the scenario tests that use real Prosody and ejabberd accounts (level `real`). The nodes connect to those
//! servers over S2S streams instead of as components.

use std::path::Path;

use warren_test_postgres::Server;
use warren_testkit::real::{RealHarness, Servers, Trusted};
use warren_testkit::story::{Level, load, run_all};

/// Runs the scenarios in `directory`, or all scenarios if the environment variable `ALL_STORIES` is set (`make soak`).
fn run_scenarios(directory: &str, trusted: Trusted, postgres: Option<&'static Server>) {
    let directory = if std::env::var_os("ALL_STORIES").is_some() { "" } else { directory };
    let scenarios =
        load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories").join(directory)).expect("the scenarios load");
    let servers = Servers::start_s2s(trusted, postgres).expect("the servers start");
    let report = run_all(&scenarios, Level::Real, |scenario| RealHarness::new(&servers, scenario));
    warren_testkit::figure!("{report}");
    report.check(&scenarios);
}

#[test]
fn stories_with_real_users_over_streams_of_our_own() {
    run_scenarios("", Trusted::Both, None);
}

#[test]
fn federation_scenarios_pass_with_dialback_only() {
    run_scenarios("xep-0289", Trusted::Neither, None);
}

#[test]
fn federation_scenarios_pass_with_a_certificate_one_way_and_dialback_the_other() {
    run_scenarios("xep-0289", Trusted::Nodes, None);
}

/// A server may connect to either of a site's nodes, and each node sends the output of the rooms that it owns.
#[test]
fn federation_scenarios_pass_with_two_nodes_per_site() {
    run_scenarios("xep-0289", Trusted::Both, Some(Server::shared()));
}
