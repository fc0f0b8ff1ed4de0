//! Runs the scenario tests (`.story` files) that are marked `level real`, with accounts on real Prosody and ejabberd
//! servers. If the environment variable `STORY` is set, only the scenarios whose path contains its value run.

use std::path::Path;

use warren_testkit::real::{RealHarness, Servers};
use warren_testkit::story::{Level, load, run_all};

#[test]
fn stories_with_real_users() {
    let scenarios = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let servers = Servers::start().unwrap();
    let report = run_all(&scenarios, Level::Real, |scenario| RealHarness::new(&servers, scenario));
    warren_testkit::figure!("{report}");
    report.check(&scenarios);
}
