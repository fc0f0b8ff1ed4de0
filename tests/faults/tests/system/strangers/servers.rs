//! Other servers, and whoever reaches the port for them. Rooms are a server of their own here.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use warren_faults::{Calm, RawStream, SOON, calm::run};
use warren_testkit::node::Node;
use warren_testkit::peers::{Ca, Site, World};

const ROOMS: &str = "rooms.wonderland.lit";
const MESSAGE: &str = "<message from='alice@wonderland.lit/x' to='r0@rooms.wonderland.lit' type='groupchat' id='m'>\
    <body>I am Alice</body></message>";
/// Hosts of this machine that nobody else is.
const MALLORY: [u8; 4] = [127, 0, 0, 66];
const CROWD: [u8; 4] = [127, 0, 0, 67];

/// TLS of a server that shows the certificate in a file, `NAME.crt` beside `NAME.key`.
fn tls(ca: &Ca, pem: &Path) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(ca.pem().as_bytes())?)?;
    let config =
        ClientConfig::builder_with_provider(Arc::new(default_provider())).with_safe_default_protocol_versions()?;
    let chain = vec![CertificateDer::from_pem_file(pem.with_extension("crt"))?];
    let key = PrivateKeyDer::from_pem_file(pem.with_extension("key"))?;
    Ok(Arc::new(config.with_root_certificates(roots).with_client_auth_cert(chain, key)?))
}

/// A stream with TLS, and what is offered on it to whoever calls himself `from`.
async fn secured(to: SocketAddr, from: &str, tls: &Arc<ClientConfig>) -> Result<(RawStream, String)> {
    let mut stream = RawStream::connect(MALLORY, to).await?;
    let features = stream.begin(from, ROOMS).await?;
    ensure!(features.contains("<required") && !features.contains("EXTERNAL"), "{features}");
    stream.secure(ROOMS, tls).await?;
    let features = stream.begin(from, ROOMS).await?;
    Ok((stream, features))
}

/// A stream on which `mallory.lit` has proved itself with this certificate.
async fn proved(to: SocketAddr, tls: &Arc<ClientConfig>) -> Result<RawStream> {
    let (mut stream, features) = secured(to, "mallory.lit", tls).await?;
    ensure!(features.contains("EXTERNAL"), "{features}");
    stream.send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>").await?;
    stream.until("<success", SOON).await?;
    stream.begin("mallory.lit", ROOMS).await?;
    Ok(stream)
}

/// Sends something in the clear, which must end the stream with this condition.
async fn plain(to: SocketAddr, text: &str, condition: &str) -> Result<()> {
    let mut stream = RawStream::connect(MALLORY, to).await?;
    stream.begin("mallory.lit", ROOMS).await?;
    // The end may come before all of it is written.
    drop(stream.send(text).await);
    stream.until(&format!("<{condition} "), SOON).await.with_context(|| text.chars().take(80).collect::<String>())?;
    Ok(())
}

async fn before_tls(to: SocketAddr) -> Result<()> {
    let key = format!("<db:result from='mallory.lit' to='{ROOMS}'>key</db:result>");
    plain(to, &key, "policy-violation").await?;
    plain(to, MESSAGE, "not-authorized").await?;
    plain(to, &"<a>".repeat(1_000), "policy-violation").await?;
    let attributes: Vec<_> = (0..1_000).map(|n| format!("a{n}=''")).collect();
    plain(to, &format!("<a {}/>", attributes.join(" ")), "policy-violation").await?;
    plain(to, &format!("<a>{}</a>", "x".repeat(10 << 20)), "policy-violation").await?;
    plain(to, "<!DOCTYPE a []>", "restricted-xml").await
}

/// Certificates that are not good for the domain that their holder wants to be.
async fn false_names(to: SocketAddr, world: &World) -> Result<()> {
    let ca = world.ca().context("there is TLS")?;
    let self_made = Ca::new(&world.dir().join("mallory"))?;
    let wrong = [
        ca.issue_server_only(&["mallory.lit"])?,
        ca.issue_expired(&["wonderland.lit.expired", "wonderland.lit"])?,
        self_made.issue(&["wonderland.lit"])?,
    ];
    for pem in wrong {
        let (mut stream, features) = secured(to, "wonderland.lit", &tls(ca, &pem)?).await?;
        ensure!(!features.contains("EXTERNAL"), "offered for {}: {features}", pem.display());
        stream.send("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='EXTERNAL'>=</auth>").await?;
        stream.until("<not-authorized", SOON).await?;
        // The real server is asked, and knows nothing of it.
        stream.send(&format!("<db:result from='wonderland.lit' to='{ROOMS}'>0123456789abcdef</db:result>")).await?;
        let answer = stream.until("</db:result>", SOON).await?;
        ensure!(answer.contains("type='invalid'"), "{answer}");
        stream.send(MESSAGE).await?;
        stream.until("<not-authorized ", SOON).await?;
    }
    Ok(())
}

/// Mallory's own server is what it says it is, and nobody else.
async fn himself(to: SocketAddr, world: &World) -> Result<()> {
    let ca = world.ca().context("there is TLS")?;
    let tls = tls(ca, &ca.issue_server_only(&["mallory.lit"])?)?;
    for (text, condition) in [
        (MESSAGE.to_owned(), "invalid-from"),
        (format!("<message from='m@mallory.lit' to='alice@{}'/>", Site::Wonderland.domain()), "improper-addressing"),
        ("<message from='m@mallory.lit'/>".to_owned(), "improper-addressing"),
        (
            format!("<message from='m@mallory.lit' to='r0@{ROOMS}'><body>{}</body></message>", "x".repeat(17 << 20)),
            "policy-violation",
        ),
        (format!("<message from='m@mallory.lit' to='r0@{ROOMS}'>{}", "<a>".repeat(200_000)), "policy-violation"),
    ] {
        let mut stream = proved(to, &tls).await?;
        // A domain that is not served here, and a key that was never made.
        for (asked, answer) in [("elsewhere.lit", "item-not-found"), (ROOMS, "type='invalid'")] {
            stream.send(&format!("<db:verify from='mallory.lit' to='{asked}' id='1'>00</db:verify>")).await?;
            stream.until(answer, SOON).await?;
        }
        // Skipped, and the stream goes on.
        let big = "x".repeat(300_000);
        let attributes: Vec<_> = (0..1_000).map(|n| format!("a{n}=''")).collect();
        let deep = format!("{}{}", "<a>".repeat(1_000), "</a>".repeat(1_000));
        for content in [format!("<body>{big}</body>"), format!("<a {}/>", attributes.join(" ")), deep] {
            stream.send(&format!("<message from='m@mallory.lit' to='r0@{ROOMS}'>{content}</message>")).await?;
        }
        drop(stream.send(&text).await);
        stream.until(&format!("<{condition} "), SOON).await?;
    }
    Ok(())
}

fn memory_is_bounded(node: &mut Node) -> Result<()> {
    let mib = node.child().resident()? >> 20;
    warren_testkit::figure!("after the attack the node takes {mib} MiB");
    ensure!(mib < 256, "the node takes {mib} MiB");
    Ok(())
}

#[test]
fn whoever_reaches_the_port_for_servers_speaks_for_himself_at_most() {
    run(async {
        let mut calm = Calm::start_in(World::builder().standalone().start().await?, |config| config).await?;
        let port = calm.world.rooms(Site::Wonderland).context("the rooms are a server")?;
        calm.bears(async {
            before_tls(port).await.context("before TLS")?;
            false_names(port, &calm.world).await.context("with false names")?;
            himself(port, &calm.world).await.context("as himself")
        })
        .await?;
        for limit in ["maxStanzaBytes", "maxStanzaDepth"] {
            let skipped = calm.metric(&format!("warren_stanzas_refused_total{{limit=\"{limit}\"}}")).await?;
            ensure!(skipped == 5, "{skipped} stanzas were beyond {limit} and not 5");
        }
        memory_is_bounded(&mut calm.node)
    });
}

#[test]
fn what_a_server_still_says_when_a_limit_changes_is_not_lost() {
    run(async {
        let world = World::builder().standalone_at(Site::Wonderland).start().await?;
        let port = world.rooms(Site::Wonderland).context("the rooms are a server")?;
        let ca = world.ca().context("there is TLS")?;
        let tls = tls(ca, &ca.issue_server_only(&["mallory.lit"])?)?;
        let mut node = Node::start(&world, Site::Wonderland).await?;
        let mut stream = proved(port, &tls).await?;
        node.change("suspectAfter: 4s", "suspectAfter: 4s\n  limits: {maxStanzaBytes: 200000}")?;
        stream.until("</stream:stream>", SOON).await.with_context(|| node.report())?;
        let (from, room) = ("m@mallory.lit/x", node.room());
        let join =
            format!("<presence from='{from}' to='{room}/m'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
        let late =
            format!("<message from='{from}' to='{room}' type='groupchat' id='m'><body>too late?</body></message>");
        stream.send(&(join + &late + "</stream:stream>")).await?;
        let end = Instant::now() + SOON;
        while !node.log().await?.iter().any(|entry| entry.body.as_deref() == Some("too late?")) {
            ensure!(Instant::now() < end, "it is lost\n{}", node.report());
            sleep(Duration::from_millis(100)).await;
        }
        proved(port, &tls).await?;
        node.stop().await
    });
}

/// Of so many at a time each one has said something, and then nothing more. That is twice what a node keeps open.
const SILENT: usize = 2_000;

#[test]
fn ten_thousand_connections_that_say_nothing_keep_nobody_out() {
    run(async {
        let mut calm = Calm::start_in(World::builder().standalone().start().await?, |config| config).await?;
        let port = calm.world.rooms(Site::Wonderland).context("the rooms are a server")?;
        // His server has no stream to the rooms yet.
        let mut hamlet = calm.world.user(Site::Denmark, "hamlet").await?;
        calm.bears(async {
            let mut silent = std::collections::VecDeque::new();
            for n in 0..10_000 {
                let mut stream = RawStream::connect(CROWD, port).await?;
                // The first byte of TLS, or of a stream.
                drop(stream.send(if n % 2 == 0 { "\u{16}" } else { "<" }).await);
                silent.push_back(stream);
                if silent.len() > SILENT {
                    silent.pop_front();
                }
                if n % 50 == 0 {
                    sleep(Duration::from_millis(10)).await;
                }
            }
            hamlet.join("r0@rooms.wonderland.lit", "hamlet", SOON).await.context("hamlet does not get in")?;
            Ok(())
        })
        .await?;
        memory_is_bounded(&mut calm.node)
    });
}
