//! Tests the listeners for direct clients: TLS, resumption, limits, reconfiguration and shutdown.

use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use warren_testkit::direct::{Connector, DOMAIN, DirectClient, DirectConfig, DirectNode, PASSWORD, ROOM};
use warren_testkit::peers::Ca;

use crate::common::eventually;

pub async fn join(node: &DirectNode, name: &str) -> Result<DirectClient> {
    let mut client = node.login(name).await?;
    client.join(ROOM, name).await?;
    Ok(client)
}

fn is_leave(stanza: &minidom::Element) -> bool {
    stanza.attr("type") == Some("unavailable")
}

async fn read_to_end(mut socket: TcpStream) -> Result<String> {
    let mut text = String::new();
    timeout(Duration::from_mins(1), socket.read_to_string(&mut text)).await??;
    Ok(text)
}

#[tokio::test]
async fn clients_on_both_listeners_and_all_workers_share_a_room() -> Result<()> {
    let accounts: Vec<_> = (0..8).map(|n| format!("user{n}")).collect();
    let args = ["--c2s-workers", "3"].map(Into::into).into();
    let node = DirectConfig { accounts: accounts.clone(), args, ..DirectConfig::default() }.start().await?;
    let connectors = [node.connector()?, Connector::direct_tls(node.tls_addr(), DOMAIN, node.ca().pem())?];
    let mut clients = Vec::new();
    for (name, connector) in accounts.iter().zip(connectors.iter().cycle()) {
        let mut client = connector.login(name, PASSWORD).await?;
        client.join(ROOM, name).await?;
        clients.push(client);
    }
    let mut first = clients.remove(0);
    first
        .send(&format!("<message from='user1@{DOMAIN}/x' to='{ROOM}' type='groupchat'><body>tea</body></message>"))
        .await?;
    first.close().await?;
    for client in &mut clients {
        let message = client.expect_body("tea").await?;
        assert_eq!((message.attr("from"), message.attr("to")), (Some(&*format!("{ROOM}/user0")), Some(client.jid())));
        client.expect("the leave", is_leave).await?;
    }
    let refusal = Connector::plain(node.addr(), DOMAIN).login("user0", PASSWORD).await.err().unwrap();
    ensure!(refusal.to_string().contains("encryption-required"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn resumed_client_misses_nothing_and_is_never_seen_to_leave() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let (mut alice, mut hatter) = (join(&node, "alice").await?, join(&node, "hatter").await?);
    let id = alice.enable_resumption().await?;
    hatter.send_groupchat(ROOM, "before").await?;
    alice.expect_body("before").await?;
    let received = alice.received_stanzas();
    drop(alice);
    hatter.send_groupchat(ROOM, "during").await?;
    hatter.expect_body("during").await?;

    let mut alice = node.connector()?.connect().await?;
    alice.authenticate("alice", PASSWORD).await?;
    assert_eq!(alice.resume(&id, received).await?.name(), "resumed");
    alice.expect_body("during").await?;
    assert_eq!(alice.received_stanzas(), received + 1);
    alice.send_groupchat(ROOM, "after").await?;
    alice.send("<r xmlns='urn:xmpp:sm:3'/>").await?;
    alice.expect("the acknowledgement", |element| element.name() == "a" && element.attr("h") == Some("1")).await?;
    hatter.expect_body("after").await?;
    ensure!(!hatter.collect(Duration::ZERO).await?.iter().any(is_leave), "alice has left");
    Ok(())
}

#[tokio::test]
async fn shutdown_tells_clients_to_reconnect_and_keeps_their_occupants() -> Result<()> {
    let mut node = DirectConfig::default().start().await?;
    let (mut alice, _hatter) = (join(&node, "alice").await?, join(&node, "hatter").await?);
    node.stop().await?;
    assert_eq!(alice.expect_stream_error().await?, "system-shutdown");
    ensure!(!alice.collect(Duration::ZERO).await?.iter().any(is_leave), "an occupant has left");
    node.start_again().await?;
    let hatter = format!("{ROOM}/hatter");
    join(&node, "alice").await?.expect("the hatter's presence", |stanza| stanza.attr("from") == Some(&hatter)).await?;
    Ok(())
}

#[tokio::test]
async fn connection_limits_refuse_with_a_stream_error() -> Result<()> {
    let config = DirectConfig::default().clients("limits: {maxConnections: 1, maxUnauthenticatedPerAddress: 1}");
    let node = config.start().await?;
    let alice = node.login("alice").await?;
    let refusal = node.connector()?.login("hatter", PASSWORD).await.err().unwrap();
    ensure!(refusal.to_string().contains("resource-constraint"), "{refusal}");
    alice.close().await?;
    eventually("the connection is released", async || node.login("hatter").await.is_ok()).await;

    let (older, newer) = (TcpStream::connect(node.addr()).await?, TcpStream::connect(node.addr()).await?);
    let series = "warren_client_refused_total{limit=\"maxUnauthenticatedPerAddress\"}";
    eventually("one is closed", async || node.metric(series).await.is_ok_and(|count| count > 0)).await;
    // The timers of both connections expire together, so the node may close either one.
    let closed = tokio::select! { text = read_to_end(older) => text?, text = read_to_end(newer) => text? };
    ensure!(closed.contains("<stream:error>"));
    Ok(())
}

#[tokio::test]
async fn reload_enables_the_proxy_protocol_and_shortens_the_login_timeout() -> Result<()> {
    let mut node = DirectConfig::default().start().await?;
    let lines = ["loginTimeout: 5s", "proxy: {protocol: true, trustedNetworks: [127.0.0.0/8]}"];
    node.reconfigure(|config| config.clients.extend(lines.map(str::to_owned)))?;
    let connect = async || {
        let mut socket = TcpStream::connect(node.addr()).await?;
        socket.write_all(b"PROXY TCP4 192.0.2.7 127.0.0.1 50000 5222\r\n").await?;
        anyhow::Ok(socket)
    };
    let is_accepted = async || DirectClient::open(Box::new(connect().await.unwrap()), DOMAIN).await.is_ok();
    eventually("the header is accepted", is_accepted).await;
    ensure!(node.connector()?.connect().await.is_err(), "a trusted proxy has connected without a header");
    ensure!(read_to_end(connect().await?).await?.contains("<connection-timeout"));
    Ok(())
}

#[tokio::test]
async fn renewed_certificate_is_served_without_ending_sessions() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let mut alice = join(&node, "alice").await?;
    let renewed = Ca::new(node.ca().dir())?;
    renewed.issue_server_only(&[DOMAIN])?;
    let connector = Connector::starttls(node.addr(), DOMAIN, renewed.pem())?;
    eventually("the new certificate is served", async || connector.connect().await.is_ok()).await;
    alice.send_groupchat(ROOM, "still here").await?;
    alice.expect_body("still here").await?;
    node.metric("warren_certificate_expiry_timestamp_seconds{purpose=\"clients\"}").await.map(drop)
}

#[tokio::test]
async fn client_without_resumption_that_closes_its_connection_leaves_after_its_last_message() -> Result<()> {
    let config = DirectConfig::default().clients("reconnectGrace: 1h").service("limits: {messagesPerSecond: 10000}");
    let node = config.start().await?;
    let (mut alice, mut hatter) = (join(&node, "alice").await?, join(&node, "hatter").await?);
    // The node reflects the first messages to a closed connection before it has read the last ones.
    let message = |n| format!("<message to='{ROOM}' type='groupchat'><body>{n}</body></message>");
    alice.send(&(0..400).map(message).collect::<String>()).await?;
    drop(alice);
    hatter.expect("the leave", is_leave).await?;
    let received = hatter.collect(Duration::ZERO).await?;
    assert_eq!(received.iter().filter(|stanza| stanza.has_child("body", "jabber:client")).count(), 400);
    Ok(())
}

#[tokio::test]
async fn unavailable_presence_without_a_recipient_leaves_the_rooms() -> Result<()> {
    let node = DirectConfig::default().start().await?;
    let (mut alice, mut hatter) = (join(&node, "alice").await?, join(&node, "hatter").await?);
    alice.send("<presence type='unavailable'><status>late</status></presence>").await?;
    ensure!(String::from(&hatter.expect("the leave", is_leave).await?).contains("late"));
    alice.join(ROOM, "alice").await.map(drop)
}

mod system {
    use std::process::Stdio;

    use tokio::process::Command;
    use warren_testkit::peers::child::require;

    use super::*;

    /// go-sendxmpp exits without closing its stream, and all its runs use the same nickname.
    #[tokio::test]
    async fn go_sendxmpp_posts_from_two_accounts_in_a_row() -> Result<()> {
        require("go-sendxmpp", "go-sendxmpp")?;
        let accounts = ["reader", "first", "second"].map(Into::into).into();
        let node = DirectConfig { accounts, ..DirectConfig::default() }.clients("reconnectGrace: 1h").start().await?;
        let mut reader = join(&node, "reader").await?;
        for name in ["first", "second"] {
            let mut child = Command::new("go-sendxmpp")
                .args(["--no-tls-verify", "--chatroom", "--jserver", &node.addr().to_string()])
                .args(["--username", &format!("{name}@{DOMAIN}"), "--password", PASSWORD, ROOM])
                .env("HOME", node.ca().dir())
                .stdin(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            child.stdin.take().unwrap().write_all(name.as_bytes()).await?;
            ensure!(child.wait().await?.success(), "go-sendxmpp has failed");
            reader.expect_body(name).await?;
        }
        Ok(())
    }
}
