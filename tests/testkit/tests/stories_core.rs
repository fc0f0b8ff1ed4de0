//! All stories of level `core`, on sites in memory. `STORY=part-of-a-path` picks some, at the desk.

use std::path::Path;

use warren_testkit::memory::CoreStage;
use warren_testkit::story::made::made_by_a_user;
use warren_testkit::story::{Level, load, run_all};

#[test]
fn stories_on_the_core() {
    let stories = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let report = run_all(&stories, Level::Core, CoreStage::new);
    warren_testkit::figure!("{report}");
    report.check(&stories);
}

#[test]
fn stories_on_three_nodes_for_each_site() {
    let stories = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let report = run_all(&stories, Level::Core, CoreStage::of_three);
    warren_testkit::figure!("{report}");
    report.check(&stories);
}

/// The stories of XEP-0045 once more, in rooms that somebody has made and configured in his client.
#[test]
fn stories_in_rooms_that_a_user_has_made() {
    let stories = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    let made: Vec<_> = stories
        .iter()
        .filter(|story| story.xep == 45 && !story.title.contains("declared"))
        .filter_map(|story| made_by_a_user(story).unwrap())
        .collect();
    let report = run_all(&made, Level::Core, CoreStage::new);
    warren_testkit::figure!("{report}");
    report.check(&made);
}
