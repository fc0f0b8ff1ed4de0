//! The compact link between real nodes: negotiation, fallback to XML, clusters, and invalid input.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use warren_compact::{Codec, HelloOptions};
use warren_faults::compact::{TIMEOUT, exchange, metric, wait_for_encoding, wait_for_metric, with_peer_fields};
use warren_faults::{Client, Sites, run};
use warren_test_postgres::{Durability, Server};
use warren_testkit::node::{Config, Node};
use warren_testkit::peers::Site::{Denmark, Wonderland};
use warren_testkit::peers::{Mode, Port, World};
use warren_xmpp::Limits;

const SLOW: &str = "profile: Slow";

fn slow(config: Config) -> Config {
    with_peer_fields(config, &[SLOW])
}

async fn join_both(sites: &Sites) -> Result<[Client; 2]> {
    let clients = [sites.join(Wonderland, "alice").await?, sites.join(Denmark, "hamlet").await?];
    let sees_hamlet =
        clients[0].wait_until("hamlet's join", TIMEOUT, |it| it.joins.iter().any(|join| join.0 == "hamlet"));
    sees_hamlet.await.with_context(|| sites.report())?;
    Ok(clients)
}

/// Restarts both nodes with these fields in their FederationPeer objects. The occupants stay.
async fn restart(sites: &mut Sites, fields: [&[&str]; 2]) -> Result<()> {
    for node in &mut sites.nodes {
        node.stop().await?;
    }
    for (site, fields) in [Wonderland, Denmark].into_iter().zip(fields) {
        *sites.node_mut(site) = with_peer_fields(Node::config(&sites.world, site)?, fields).start().await?;
    }
    Ok(())
}

async fn expect_encoding(sites: &Sites, clients: &[Client; 2], label: &str, encoding: &str) -> Result<()> {
    exchange(clients, label).await.with_context(|| format!("{label}\n{}", sites.report()))?;
    for node in &sites.nodes {
        wait_for_encoding(node, encoding).await.context(label.to_owned())?;
    }
    Ok(())
}

async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !condition().await {
        ensure!(Instant::now() < deadline, "timed out waiting until {description}");
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// The sites find each other through SRV records for STARTTLS.
#[test]
fn both_profiles_and_the_authentication_rules_decide_the_encoding() {
    run(async {
        let mut sites = Sites::start(World::builder().s2s_mode().start().await?, slow).await?;
        let clients = join_both(&sites).await?;
        expect_encoding(&sites, &clients, "slow", "compact").await?;
        wait_until("one connection is left", async || sites.world.proxies().counters().live == 1).await?;
        for name in ["sent_bytes", "received_bytes", "rate_bytes_per_second", "round_trip_seconds"] {
            wait_for_metric(sites.node(Denmark), &format!("warren_peer_link_{name}"), Wonderland.rooms()).await?;
        }

        let dialback = [SLOW, "auth: {mechanism: Dialback}"];
        for (label, fields, encoding) in [
            ("mixed", [&["profile: HF"][..], &[SLOW]], "compact"),
            ("dialback", [&dialback, &dialback], "compact"),
            ("one side", [&[], &[SLOW]], "xml"),
        ] {
            restart(&mut sites, fields).await?;
            expect_encoding(&sites, &clients, label, encoding).await?;
        }

        // Wonderland cannot dial any more, so it must make Denmark reconnect.
        sites.world.outgoing(Wonderland).set(Mode::Refuse);
        let domain = format!("  domain: {}\n", Denmark.rooms());
        sites.node_mut(Wonderland).edit_manifests(&domain, &format!("{domain}  {SLOW}\n"))?;
        expect_encoding(&sites, &clients, "reloaded", "compact").await?;

        let wrong_pin = format!("auth: {{pinnedSha256: [\"{}\"]}}", "00".repeat(32));
        restart(&mut sites, [&[SLOW, &wrong_pin], &[SLOW]]).await?;
        for node in &sites.nodes {
            wait_for_metric(node, "warren_problems", "PeerAuthenticationFailed\",severity=\"error").await?;
            ensure!(!node.report().contains("compact link established"), "{}", node.report());
        }
        Ok(())
    });
}

/// Wonderland's node is a component, so Denmark's node connects to Prosody.
#[test]
fn a_slow_peer_behind_prosody_gets_xml_and_is_probed_at_most_once() {
    run(async {
        let sites = Sites::start(World::builder().s2s_mode_at(Denmark).start().await?, slow).await?;
        let clients = join_both(&sites).await?;
        exchange(&clients, "first").await.with_context(|| sites.report())?;
        wait_for_encoding(sites.node(Denmark), "xml").await?;
        let proxy = sites.world.link(Denmark, Wonderland.rooms())?;
        let before = proxy.counters().accepted;
        proxy.reset_all();
        exchange(&clients, "second").await.with_context(|| sites.report())?;
        let connections = proxy.counters().accepted - before;
        ensure!(connections == 1, "{connections} connections for one stream\n{}", sites.report());
        Ok(())
    });
}

/// Wonderland has three nodes. First only Denmark can dial, and then only Wonderland.
#[test]
fn a_site_that_can_only_dial_out_survives_the_death_of_the_holder() {
    run(async {
        let postgres = spawn_blocking(|| Server::start(Durability::Disk)).await??;
        let (url, world) = (postgres.database_url()?, World::builder().s2s_mode().start().await?);
        let (ports, mut nodes) = ([Port::reserve()?, Port::reserve()?, Port::reserve()?], Vec::new());
        let numbers = ports.each_ref().map(Port::number);
        world.dns(Wonderland).srv_ports("xmpp-server", Wonderland.rooms(), &numbers).await?;
        world.outgoing(Wonderland).set(Mode::Refuse);
        for (name, port) in ["a", "b", "c"].into_iter().zip(&ports) {
            nodes.push(
                slow(Node::config(&world, Wonderland)?).shared_store(&url, name, "5s").s2s_port(port).start().await?,
            );
        }
        let spread = async || {
            let shards = nodes.iter().map(|node| metric(node, "warren_shards_owned", ""));
            let shards = futures::future::join_all(shards).await;
            shards.iter().all(|owned| (1200.0..1550.0).contains(owned))
        };
        wait_until("the shards are spread", spread).await?;
        if let Some(owner) =
            futures::future::join_all(nodes.iter().map(Node::owns_room)).await.iter().position(|owns| *owns)
        {
            nodes.swap(0, owner);
            // Denmark reaches only the nodes that do not host the room, so the room's output has to be relayed.
            let others: Vec<_> = numbers.into_iter().filter(|port| *port != numbers[owner]).collect();
            world.dns(Denmark).srv_ports("xmpp-server", Wonderland.rooms(), &others).await?;
            world.dns(Wonderland).srv_ports("xmpp-server", Wonderland.rooms(), &[numbers[owner]]).await?;
        }
        ensure!(nodes[0].owns_room().await, "no node owns the room");
        let mut others = nodes.split_off(1);
        nodes.push(slow(Node::config(&world, Denmark)?).start().await?);
        let mut sites = Sites { nodes, world };
        let clients = join_both(&sites).await?;
        expect_encoding(&sites, &clients, "relayed", "compact").await?;

        let holder = others.iter().position(|node| node.report().contains("compact link established"));
        let holder = holder.context("the room's owner holds the link")?;
        clients[0].send_groupchat("during the kill");
        others[holder].kill9().await?;
        expect_encoding(&sites, &clients, "after the kill", "compact").await?;
        clients[1].wait_for_message("during the kill", TIMEOUT).await?;

        sites.node_mut(Denmark).stop().await?;
        let nowhere = Port::reserve()?;
        sites.world.dns(Denmark).srv("xmpp-server", Wonderland.rooms(), nowhere.number()).await?;
        sites.node_mut(Denmark).start_again().await?;
        sites.world.outgoing(Wonderland).heal();
        expect_encoding(&sites, &clients, "the cluster dials", "compact").await?;
        wait_until("one connection is left", async || sites.world.outgoing(Wonderland).counters().live == 1).await?;
        sites.converged_logs(TIMEOUT).await.map(drop)
    });
}

/// Connects to Wonderland's node with Denmark's certificate, sends `chunks` after the hello, and returns the response.
async fn send_as_denmark(world: &World, chunks: &[u8]) -> Result<String> {
    let ca = world.ca().context("TLS is disabled")?;
    let file = |extension: &str| ca.dir().join(format!("{}.{extension}", Denmark.rooms()));
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(ca.path())?)?;
    let mut config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![CertificateDer::from_pem_file(file("crt"))?],
            PrivateKeyDer::from_pem_file(file("key"))?,
        )?;
    config.alpn_protocols = vec![warren_compact::ALPN.to_vec()];
    let socket = TcpStream::connect(world.node_s2s(Wonderland).context("the site is not in S2S mode")?).await?;
    let mut tls = TlsConnector::from(Arc::new(config)).connect(Wonderland.rooms().try_into()?, socket).await?;
    let mut hello = Vec::new();
    Codec::new(Denmark.rooms(), Limits::default()).encode_hello(
        Wonderland.rooms(),
        HelloOptions::default(),
        &mut hello,
    );
    let mut response = vec![0; 1 << 10];
    for byte in hello {
        // A chunk of one byte.
        tls.write_all(&[1 << 2, byte]).await?;
    }
    ensure!(tls.read(&mut response).await? > 0, "the node did not answer the hello");
    tls.write_all(chunks).await?;
    response.clear();
    // The node closes the connection without a TLS alert, which is an error here.
    drop(timeout(TIMEOUT, tls.read_to_end(&mut response)).await?);
    Ok(String::from_utf8_lossy(&response).into_owned())
}

#[test]
fn invalid_input_closes_the_link_with_an_error_and_loses_no_message() {
    run(async {
        let sites = Sites::start(World::builder().s2s_mode().start().await?, slow).await?;
        let clients = join_both(&sites).await?;
        for (chunks, error) in [
            (&[0x0c, 0x12, 0x01, 0xff][..], "malformed frame"),
            (&[0x14, 0x12, 0xff, 0xff, 0xff, 0x7f], "exceeds the limit"),
        ] {
            let (response, exchanged) = tokio::join!(send_as_denmark(&sites.world, chunks), exchange(&clients, error));
            exchanged.with_context(|| sites.report())?;
            let response = response?;
            ensure!(response.contains(error), "{response:?}");
            wait_until("the node has logged the error", async || sites.node(Wonderland).report().contains(error))
                .await?;
        }
        wait_for_metric(sites.node(Wonderland), "warren_problems", "PeerProtocolError\",severity=\"warning").await?;
        expect_encoding(&sites, &clients, "afterwards", "compact").await?;
        sites.converged_logs(TIMEOUT).await?;
        ensure!(clients.iter().all(|client| client.record().duplicates() == 0), "a message arrived twice");
        Ok(())
    });
}
