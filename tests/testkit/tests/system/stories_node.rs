//! All stories of level `node`: each site is a `muc-node` process. `STORY=part-of-a-path` picks some, at the desk.

use std::path::Path;

use warren_testkit::loopback::NodeStage;
use warren_testkit::story::{Level, load, run_all_at_once};

/// A story waits most of the time: for processes that start, and for what must not come.
const AT_ONCE: usize = 6;

#[test]
fn stories_on_processes() {
    let stories = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let report = run_all_at_once(&stories, Level::Node, AT_ONCE, NodeStage::new);
    warren_testkit::figure!("{report}");
    report.check(&stories);
}
