//! Misbehaving servers and unauthenticated connections on the port of a node in S2S mode.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use warren_faults::{Bystanders, RawStream, STEP_TIMEOUT, run};
use warren_testkit::node::Node;
use warren_testkit::peers::{Ca, Site, World};

const SERVICE: &str = "rooms.wonderland.lit";
const SPOOFED_MESSAGE: &str = "<message from='alice@wonderland.lit/x' to='r0@rooms.wonderland.lit' type='groupchat' id='m'>\
    <body>I am Alice</body></message>";
/// Loopback source addresses that nothing else in the test uses, so that the node sees separate hosts.
const ATTACKER_IP: [u8; 4] = [127, 0, 0, 66];
const IDLE_CONNECTIONS_IP: [u8; 4] = [127, 0, 0, 67];

/// Returns a TLS client configuration that trusts `ca`. Its client certificate and key are read from the path `pem`,
/// with the extension replaced by `.crt` and `.key`.
fn client_config(ca: &Ca, pem: &Path) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(ca.pem().as_bytes())?)?;
    let config =
        ClientConfig::builder_with_provider(Arc::new(default_provider())).with_safe_default_protocol_versions()?;
    let chain = vec![CertificateDer::from_pem_file(pem.with_extension("crt"))?];
    let key = PrivateKeyDer::from_pem_file(pem.with_extension("key"))?;
    Ok(Arc::new(config.with_root_certificates(roots).with_client_auth_cert(chain, key)?))
}

/// Opens a stream that claims the domain `from` and negotiates TLS. Also returns the features offered after the
/// handshake.
async fn tls_stream(to: SocketAddr, from: &str, tls: &Arc<ClientConfig>) -> Result<(RawStream, String)> {
    let mut stream = RawStream::connect(ATTACKER_IP, to).await?;
    let features = stream.open_stream(from, SERVICE).await?;
    ensure!(features.contains("<required") && !features.contains("EXTERNAL"), "{features}");
    stream.start_tls(SERVICE, tls).await?;
    let features = stream.open_stream(from, SERVICE).await?;
    Ok((stream, features))
}

/// Opens a stream that is authenticated as `mallory.lit` by SASL EXTERNAL.
async fn authenticated_stream(to: SocketAddr, tls: &Arc<ClientConfig>) -> Result<RawStream> {
    let (mut stream, features) = tls_stream(to, "mallory.lit", tls).await?;
    ensure!(features.contains("EXTERNAL"), "{features}");
    stream.send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>").await?;
    stream.read_until("<success", STEP_TIMEOUT).await?;
    stream.open_stream("mallory.lit", SERVICE).await?;
    Ok(stream)
}

/// Sends `text` before STARTTLS, and expects a stream error with `condition`.
async fn expect_stream_error(to: SocketAddr, text: &str, condition: &str) -> Result<()> {
    let mut stream = RawStream::connect(ATTACKER_IP, to).await?;
    stream.open_stream("mallory.lit", SERVICE).await?;
    // The node may close the stream before the write completes.
    drop(stream.send(text).await);
    stream
        .read_until(&format!("<{condition} "), STEP_TIMEOUT)
        .await
        .with_context(|| text.chars().take(80).collect::<String>())?;
    Ok(())
}

async fn check_invalid_input_before_tls(to: SocketAddr) -> Result<()> {
    let key = format!("<db:result from='mallory.lit' to='{SERVICE}'>key</db:result>");
    expect_stream_error(to, &key, "policy-violation").await?;
    expect_stream_error(to, SPOOFED_MESSAGE, "not-authorized").await?;
    expect_stream_error(to, &"<a>".repeat(1_000), "policy-violation").await?;
    let attributes: Vec<_> = (0..1_000).map(|n| format!("a{n}=''")).collect();
    expect_stream_error(to, &format!("<a {}/>", attributes.join(" ")), "policy-violation").await?;
    expect_stream_error(to, &format!("<a>{}</a>", "x".repeat(10 << 20)), "policy-violation").await?;
    expect_stream_error(to, "<!DOCTYPE a []>", "restricted-xml").await
}

/// Checks that a server cannot authenticate as `wonderland.lit` with a certificate for another name, an expired
/// certificate, or a certificate from an untrusted CA.
async fn check_impersonation(to: SocketAddr, world: &World) -> Result<()> {
    let ca = world.ca().context("TLS is disabled")?;
    let untrusted_ca = Ca::new(&world.dir().join("mallory"))?;
    let invalid = [
        ca.issue_server_only(&["mallory.lit"])?,
        ca.issue_expired(&["wonderland.lit.expired", "wonderland.lit"])?,
        untrusted_ca.issue(&["wonderland.lit"])?,
    ];
    for pem in invalid {
        let (mut stream, features) = tls_stream(to, "wonderland.lit", &client_config(ca, &pem)?).await?;
        ensure!(!features.contains("EXTERNAL"), "offered for {}: {features}", pem.display());
        stream.send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>").await?;
        stream.read_until("<not-authorized", STEP_TIMEOUT).await?;
        // Try dialback with an invented key. The node asks the real server of `wonderland.lit`, which denies having
        // issued the key.
        stream.send(&format!("<db:result from='wonderland.lit' to='{SERVICE}'>0123456789abcdef</db:result>")).await?;
        let response = stream.read_until("</db:result>", STEP_TIMEOUT).await?;
        ensure!(response.contains("type='invalid'"), "{response}");
        stream.send(SPOOFED_MESSAGE).await?;
        stream.read_until("<not-authorized ", STEP_TIMEOUT).await?;
    }
    Ok(())
}

/// Checks that an authenticated server is still restricted to its own domain and to the stanza limits.
async fn check_authenticated_abuse(to: SocketAddr, world: &World) -> Result<()> {
    let ca = world.ca().context("TLS is disabled")?;
    let tls = client_config(ca, &ca.issue_server_only(&["mallory.lit"])?)?;
    for (text, condition) in [
        (SPOOFED_MESSAGE.to_owned(), "invalid-from"),
        (format!("<message from='m@mallory.lit' to='alice@{}'/>", Site::Wonderland.domain()), "improper-addressing"),
        ("<message from='m@mallory.lit'/>".to_owned(), "improper-addressing"),
        (
            format!("<message from='m@mallory.lit' to='r0@{SERVICE}'><body>{}</body></message>", "x".repeat(17 << 20)),
            "policy-violation",
        ),
        (format!("<message from='m@mallory.lit' to='r0@{SERVICE}'>{}", "<a>".repeat(200_000)), "policy-violation"),
    ] {
        let mut stream = authenticated_stream(to, &tls).await?;
        // A dialback verification request must fail for a domain that the node does not serve, and for a key that the
        // node never issued.
        for (domain, expected) in [("elsewhere.lit", "item-not-found"), (SERVICE, "type='invalid'")] {
            stream.send(&format!("<db:verify from='mallory.lit' to='{domain}' id='1'>00</db:verify>")).await?;
            stream.read_until(expected, STEP_TIMEOUT).await?;
        }
        // The node skips these stanzas, which exceed its limits, and keeps the stream open.
        let big = "x".repeat(300_000);
        let attributes: Vec<_> = (0..1_000).map(|n| format!("a{n}=''")).collect();
        let deep = format!("{}{}", "<a>".repeat(1_000), "</a>".repeat(1_000));
        for content in [format!("<body>{big}</body>"), format!("<a {}/>", attributes.join(" ")), deep] {
            stream.send(&format!("<message from='m@mallory.lit' to='r0@{SERVICE}'>{content}</message>")).await?;
        }
        drop(stream.send(&text).await);
        stream.read_until(&format!("<{condition} "), STEP_TIMEOUT).await?;
    }
    Ok(())
}

fn check_memory(node: &mut Node) -> Result<()> {
    let mib = node.child().resident()? >> 20;
    warren_testkit::figure!("after the attack the node uses {mib} MiB");
    ensure!(mib < 256, "the node uses {mib} MiB");
    Ok(())
}

#[test]
fn s2s_port_rejects_impersonation_and_invalid_input() {
    run(async {
        let mut bystanders = Bystanders::start_in(World::builder().s2s_mode().start().await?, |config| config).await?;
        let port = bystanders.world.node_s2s(Site::Wonderland).context("the site is not in S2S mode")?;
        bystanders
            .check_unaffected_by(async {
                check_invalid_input_before_tls(port).await.context("before TLS")?;
                check_impersonation(port, &bystanders.world).await.context("impersonating another domain")?;
                check_authenticated_abuse(port, &bystanders.world).await.context("after authentication")
            })
            .await?;
        for limit in ["maxStanzaBytes", "maxStanzaDepth"] {
            let skipped = bystanders.metric(&format!("warren_stanzas_refused_total{{limit=\"{limit}\"}}")).await?;
            ensure!(skipped == 5, "{skipped} stanzas exceeded {limit}, expected 5");
        }
        check_memory(&mut bystanders.node)
    });
}

#[test]
fn stanzas_in_flight_when_a_limit_change_closes_the_stream_are_handled() {
    run(async {
        let world = World::builder().s2s_mode_at(Site::Wonderland).start().await?;
        let port = world.node_s2s(Site::Wonderland).context("the site is not in S2S mode")?;
        let ca = world.ca().context("TLS is disabled")?;
        let tls = client_config(ca, &ca.issue_server_only(&["mallory.lit"])?)?;
        let mut node = Node::start(&world, Site::Wonderland).await?;
        let mut stream = authenticated_stream(port, &tls).await?;
        node.edit_manifests("suspectAfter: 4s", "suspectAfter: 4s\n  limits: {maxStanzaBytes: 200000}")?;
        stream.read_until("</stream:stream>", STEP_TIMEOUT).await.with_context(|| node.report())?;
        let (from, room) = ("m@mallory.lit/x", node.room());
        let join =
            format!("<presence from='{from}' to='{room}/m'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
        let late =
            format!("<message from='{from}' to='{room}' type='groupchat' id='m'><body>too late?</body></message>");
        stream.send(&(join + &late + "</stream:stream>")).await?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        while !node.log().await?.iter().any(|entry| entry.body.as_deref() == Some("too late?")) {
            ensure!(Instant::now() < deadline, "the late message was lost\n{}", node.report());
            sleep(Duration::from_millis(100)).await;
        }
        authenticated_stream(port, &tls).await?;
        node.stop().await
    });
}

/// The number of connections that the test holds open at a time. Each sends one byte and then stays idle. This is twice
/// the node's limit on unauthenticated connections.
const MAX_IDLE_CONNECTIONS: usize = 2_000;

#[test]
fn idle_connections_do_not_lock_out_other_servers() {
    run(async {
        let mut bystanders = Bystanders::start_in(World::builder().s2s_mode().start().await?, |config| config).await?;
        let port = bystanders.world.node_s2s(Site::Wonderland).context("the site is not in S2S mode")?;
        // Hamlet's server has no stream to the node yet, so it has to connect during the attack.
        let mut hamlet = bystanders.world.user(Site::Denmark, "hamlet").await?;
        bystanders
            .check_unaffected_by(async {
                let mut idle = std::collections::VecDeque::new();
                for n in 0..10_000 {
                    let mut stream = RawStream::connect(IDLE_CONNECTIONS_IP, port).await?;
                    // Send the first byte of a TLS handshake or of an XML stream.
                    drop(stream.send(if n % 2 == 0 { "\u{16}" } else { "<" }).await);
                    idle.push_back(stream);
                    if idle.len() > MAX_IDLE_CONNECTIONS {
                        idle.pop_front();
                    }
                    if n % 50 == 0 {
                        sleep(Duration::from_millis(10)).await;
                    }
                }
                hamlet
                    .join("r0@rooms.wonderland.lit", "hamlet", STEP_TIMEOUT)
                    .await
                    .context("hamlet could not join")?;
                Ok(())
            })
            .await?;
        check_memory(&mut bystanders.node)
    });
}
