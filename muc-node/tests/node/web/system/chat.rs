//! The web client in Chromium, and the deprecated page for Converse.js.

use serde_json::json;
use warren_testkit::node::binary;
use warren_testkit::peers::Port;

use super::harness::{SCREENSHOTS, Script};
use crate::web::dev::Dev;

/// The script starts its own sites, because it kills them and cuts their link.
#[tokio::test]
async fn web_client_serves_a_team_on_two_sites() {
    let reserved: Vec<_> = (0..10).map(|_| Port::reserve().unwrap()).collect();
    let ports: Vec<_> = reserved.iter().map(Port::number).collect();
    let thorough = std::env::var_os("FULL_SIZE").is_some();
    let options =
        json!({ "binary": binary().unwrap(), "ports": ports, "screenshots": SCREENSHOTS, "thorough": thorough });
    let mut script = Script::start("chat.mjs", &options);
    while let Some(line) = script.read().await {
        println!("{line}");
    }
    assert!(script.succeeded().await);
}

#[tokio::test]
async fn guest_talks_through_a_converse_directory() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/browser/node_modules/converse.js/dist");
    let dev = Dev::start(&["--web-client", directory]).await;
    let options = json!({ "url": format!("http://localhost:{}", dev.sites[0].port()), "screenshots": SCREENSHOTS });
    assert!(Script::start("converse-page.mjs", &options).succeeded().await);
    dev.stop().await;
}
