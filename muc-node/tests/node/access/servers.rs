//! Which servers the node trusts and connects to. Every name resolves to a listener that the test has started.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use warren_testkit::site::{SERVICE_FILE, Site, manifest};

use crate::common::TIMEOUT;

async fn plain_site() -> Site {
    let site = Site::new("hq.lit").await;
    site.edit(SERVICE_FILE, "s2s: {}", "s2s: {requireTls: false}");
    site
}

/// Publishes a new listener as the server of `domain`, and presents a dialback key of that domain to the site. Returns
/// whether the node connects to the listener to verify the key, instead of refusing it.
async fn is_dialled_back(site: &Site, domain: &str) -> bool {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    site.dns.srv("xmpp-server", domain, listener.local_addr().unwrap().port()).await.unwrap();
    let mut stream = TcpStream::connect(site.ports.s2s.addr()).await.unwrap();
    let addresses = format!("from='{domain}' to='rooms.{}'", site.domain);
    let request = format!(
        "<stream:stream xmlns='jabber:server' xmlns:db='jabber:server:dialback' \
         xmlns:stream='http://etherx.jabber.org/streams' {addresses} version='1.0'><db:result {addresses}>00</db:result>"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let refusal = async {
        let mut received = Vec::new();
        while !String::from_utf8_lossy(&received).contains("</db:result>") {
            assert!(stream.read_buf(&mut received).await.unwrap() > 0, "{}", String::from_utf8_lossy(&received));
        }
    };
    let outcome = async {
        tokio::select! {
            _ = listener.accept() => true,
            () = refusal => timeout(Duration::from_millis(100), listener.accept()).await.is_ok(),
        }
    };
    timeout(TIMEOUT, outcome).await.unwrap()
}

#[tokio::test]
async fn loopback_is_dialled_only_for_a_domain_that_a_manifest_names() {
    let mut site = plain_site().await;
    site.start().await;
    assert!(!is_dialled_back(&site, "stranger.lit").await);

    site.declare_room(
        "ops",
        "affiliations: {entries: [{jid: eve@partner.lit, affiliation: Member}]}, openTo: ['*.fleet.lit']",
    );
    site.ok("reload").await;
    assert!(is_dialled_back(&site, "partner.lit").await);
    assert!(is_dialled_back(&site, "a.fleet.lit").await);

    site.declare_room("ops", "affiliations: {entries: []}, openTo: ['*']");
    site.ok("reload").await;
    assert!(!is_dialled_back(&site, "b.fleet.lit").await);
}

fn declare_peer(site: &Site, auth: &str) {
    let spec = format!("domain: rooms.ship.lit, vouch: {{domains: [ship.lit]}}, {auth}");
    site.write("ship.yaml", &manifest("FederationPeer", "ship", &spec));
}

#[tokio::test]
async fn peer_gets_dialback_only_if_its_manifest_names_it() {
    let mut site = plain_site().await;
    for undecided in ["", "auth: {requireTls: false}"] {
        declare_peer(&site, undecided);
        let checked = site.run("check manifests").await;
        assert!(checked.code == 1 && checked.out.contains("write auth: {mechanism: External}"), "{}", checked.out);
        site.assert_fails("serve --manifests manifests --admin off", "AuthUndecided").await;
        assert!(!site.path("rooms.db").exists(), "an upgrade must stop before it migrates the store");
    }
    declare_peer(&site, "auth: {mechanism: External}");
    site.start().await;
    assert!(!is_dialled_back(&site, "rooms.ship.lit").await);
    declare_peer(&site, "auth: {mechanism: Dialback}");
    site.ok("reload").await;
    assert!(is_dialled_back(&site, "rooms.ship.lit").await);
}
