//! The stories of level `real` again, with each site's node as a server of its own: other servers open streams to it, and it
//! opens streams to them.

use std::path::Path;

use warren_test_postgres::Server;
use warren_testkit::real::{RealStage, Servers, Trusted};
use warren_testkit::story::{Level, load, run_all};

/// Runs the scenarios in `directory`, or all with `ALL_STORIES=1` (`make soak`).
fn play(directory: &str, trusted: Trusted, shared: Option<&'static Server>) {
    let directory = if std::env::var_os("ALL_STORIES").is_some() { "" } else { directory };
    let stories = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories").join(directory)).expect("stories");
    let servers = Servers::beside_nodes(trusted, shared).expect("the servers start");
    let report = run_all(&stories, Level::Real, |story| RealStage::new(&servers, story));
    warren_testkit::figure!("{report}");
    report.check(&stories);
}

#[test]
fn stories_with_real_users_over_streams_of_our_own() {
    play("", Trusted::Both, None);
}

#[test]
fn some_of_them_with_dialback_alone() {
    play("xep-0289", Trusted::Nobody, None);
}

#[test]
fn some_of_them_with_a_certificate_one_way_and_dialback_the_other() {
    play("xep-0289", Trusted::Nodes, None);
}

/// Whichever of a site's nodes a server reaches takes its stream, and each node speaks for its own rooms.
#[test]
fn some_of_them_with_two_nodes_for_each_site() {
    play("xep-0289", Trusted::Both, Some(Server::shared()));
}
