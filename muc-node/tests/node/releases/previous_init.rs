//! Upgrades a site that the previous release's `init` has written, by the changelog's steps, while its users chat.

use anyhow::Result;
use warren_testkit::direct::{Connector, Crowd, CrowdConfig};
use warren_testkit::node::binary;
use warren_testkit::site::Site;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn site_from_init_keeps_its_occupants_and_messages() -> Result<()> {
    let accounts = ["alice", "bob", "carol", "dave"].map(str::to_owned).to_vec();
    let mut site = Site::empty("hq.lit").await;
    site.binary = std::env::var("WARREN_PREVIOUS_BINARY")?.leak();
    site.init_with_accounts("--rooms lobby", &accounts).await;
    site.start().await;
    let crowd = Crowd::start(CrowdConfig {
        connectors: vec![Connector::plain(site.addr(&site.ports.c2s), site.domain)],
        accounts,
        password: site.password.clone(),
        rooms: vec![site.room("lobby")],
        messages_per_second: 20,
    })
    .await?;
    crowd.wait_until_online().await?;

    site.back_up().await;
    site.binary = binary()?;
    let report = site.ok(&format!("check manifests --store {}", site.store)).await;
    assert!(!report.contains("warning:"), "{report}");
    let status = site.run("status").await;
    assert!(status.err.contains("and the service 0"), "{}", status.err);
    site.stop().await;
    site.start().await;

    crowd.wait_until_online().await?;
    let pauses = crowd.take_reconnect_times();
    assert_eq!(pauses.len(), 4, "each user reconnects once");
    let messages = crowd.finish().await?;
    println!("The upgrade paused the users for {pauses:.1?}, and all {messages} messages are in the archive.");
    Ok(())
}
