//! Uploads from go-sendxmpp, and on PostgreSQL.

use std::process::Stdio;

use anyhow::{Context, Result};
use tokio::process::Command;
use tokio::time::timeout;
use warren_test_postgres::Server;
use warren_testkit::direct::files::{self, noise};
use warren_testkit::direct::{DOMAIN, DirectConfig, PASSWORD, ROOM};
use warren_testkit::peers::Port;
use warren_testkit::peers::child::require;
use warren_testkit::peers::xml::body_of;

use crate::common::TIMEOUT;

#[tokio::test]
async fn go_sendxmpp_posts_a_file_in_a_room() -> Result<()> {
    require("go-sendxmpp", "go-sendxmpp")?;
    let port = Port::reserve()?;
    let node = DirectConfig::default().uploads(&port, "").start().await?;
    let mut alice = node.login("alice").await?;
    alice.join(ROOM, "Alice").await?;
    let home = tempfile::tempdir()?;
    let path = home.path().join("report.bin");
    let content = noise(300_000, 1);
    std::fs::write(&path, &content)?;

    let mut command = Command::new("go-sendxmpp");
    command.args(["--no-tls-verify", "--chatroom", "--jserver", &node.addr().to_string()]);
    command.args(["--username", &format!("hatter@{DOMAIN}"), "--password", PASSWORD, "--http-upload"]);
    command.arg(path).arg(ROOM).env("HOME", home.path()).stdin(Stdio::null()).kill_on_drop(true);
    assert!(timeout(TIMEOUT, command.status()).await??.success());
    let message = alice.expect("the file", |stanza| stanza.has_child("file", "urn:warren:files:0")).await?;
    assert!(files::get(&body_of(&message).context("the message has no body")?).await?.body == content);
    Ok(())
}

#[tokio::test]
async fn any_node_accepts_a_slot_and_serves_its_file() -> Result<()> {
    let database = Server::shared().database_url()?;
    let ports = [Port::reserve()?, Port::reserve()?];
    let config = DirectConfig::default().uploads(&ports[0], "");
    let first = config.clone().shared_store(&database, "first", "20s").start().await?;
    let config = DirectConfig { args: vec![format!("--http={}", ports[1].addr()).into()], ..config };
    let mut second = config.shared_store(&database, "second", "20s").start().await?;

    let content = noise(600_000, 1);
    let slot = first.login("alice").await?.request_slot("noise.bin", content.len()).await?;
    let response = files::request_at(ports[1].addr(), "PUT", &slot.put, &[], &content).await?;
    assert_eq!(response.status, 201, "{}", response.text());
    second.kill9().await?;
    assert!(files::get(&slot.get).await?.body == content);
    assert!(files::request("GET", &slot.get, &[("Range", "bytes=262100-")], &[]).await?.body == content[262_100..]);
    Ok(())
}

#[tokio::test]
async fn node_warns_once_if_it_cannot_turn_wal_init_zero_off() -> Result<()> {
    let server = Server::shared();
    server.sql("postgres", "CREATE ROLE unprivileged LOGIN")?;
    server.sql("postgres", "CREATE DATABASE unprivileged OWNER unprivileged")?;
    let unprivileged = format!("postgres://unprivileged@{}/unprivileged?sslmode=disable", server.addr());
    for (database, warnings) in [(server.database_url()?, 0), (unprivileged, 1)] {
        let port = Port::reserve()?;
        let mut node =
            DirectConfig::default().uploads(&port, "").shared_store(&database, "only", "20s").start().await?;
        let content = noise(600_000, 1);
        let url = node.login("alice").await?.upload("noise.bin", &content).await?;
        assert!(files::get(&url).await?.body == content);
        node.stop().await?;
        assert_eq!(node.child().log().matches("large uploads delay chat").count(), warnings, "{}", node.report());
    }
    Ok(())
}
