//! The manual as a site, in Chromium.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::harness::{SCREENSHOTS, Script};

#[tokio::test]
async fn manual_has_no_broken_link_and_its_search_works_offline() {
    let work = tempfile::tempdir().unwrap();
    let directory = work.path().join("manual");
    let build = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packages/manual");
    assert!(Command::new(build).arg(&directory).status().unwrap().success());
    let options = json!({ "directory": directory, "screenshots": SCREENSHOTS });
    assert!(Script::start("manual.mjs", &options).succeeded().await);
}
