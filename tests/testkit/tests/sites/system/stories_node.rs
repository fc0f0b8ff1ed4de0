//! Runs the scenario tests (`.story` files) with a `muc-node` process for each site and a mock XMPP server. If the
//! environment variable `STORY` is set, only the scenarios whose path contains its value run.

use std::path::Path;

use warren_testkit::loopback::NodeHarness;
use warren_testkit::story::{Level, load, run_all_concurrently};

/// The number of scenarios that run at a time. A scenario mostly waits, either for processes to start or to see that no
/// more stanzas arrive.
const CONCURRENCY: usize = 6;

#[test]
fn stories_on_processes() {
    let scenarios = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let report = run_all_concurrently(&scenarios, Level::Node, CONCURRENCY, NodeHarness::new);
    warren_testkit::figure!("{report}");
    report.check(&scenarios);
}
