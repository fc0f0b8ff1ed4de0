//! The quick start in a browser.

use serde_json::json;

use super::harness::{SCREENSHOTS, Script};
use crate::web::dev::Dev;

#[tokio::test]
async fn users_of_two_dev_sites_talk_in_the_browser() {
    let dev = Dev::start(&["--two-sites"]).await;
    let urls: Vec<_> = dev.sites.iter().map(|site| format!("http://localhost:{}", site.port())).collect();
    assert!(Script::start("quick-start.mjs", &json!({ "urls": urls, "screenshots": SCREENSHOTS })).succeeded().await);
    dev.stop().await;
}
