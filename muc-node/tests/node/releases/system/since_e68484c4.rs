//! Upgrade tests of direct clients and the compact link, which release 18bf57b does not have.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::sleep;
use warren_faults::compact::{TIMEOUT, exchange, wait_for_encoding};
use warren_faults::three_rooms::{LOCAL_ROOM_MANIFESTS, NODES, ROOMS};
use warren_test_postgres::Server;
use warren_testkit::direct::{Crowd, CrowdConfig, DirectClient, DirectConfig, DirectNode, PASSWORD, ROOM};
use warren_testkit::node::binary;
use warren_testkit::peers::Site;

use super::super::fixture::Fixture;
use super::super::network::descendant;
use super::{check_mixed_federation, previous_binary, start_slow_sites};

/// Long enough that a busy machine does not cause a takeover.
pub const TTL: &str = "20s";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub async fn wait_until_owner(node: &DirectNode, room: &str) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !matches!(node.get(&format!("/owner?room={room}")).await, Ok((200, _))) {
        ensure!(Instant::now() < deadline, "{room} has not moved to its node");
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Each of three nodes hosts one room, and each room has users on all nodes. In a mixed cluster, stanzas therefore
/// travel from each release to the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn direct_users_see_no_leave_and_every_message_during_a_rolling_upgrade() -> Result<()> {
    let url = Server::shared().database_url()?;
    let accounts: Vec<_> = (0..12).map(|n| format!("user{n:02}")).collect();
    let config = DirectConfig {
        binary: Some(previous_binary()),
        accounts: accounts.clone(),
        manifests: LOCAL_ROOM_MANIFESTS.to_owned(),
        ..DirectConfig::default()
    };
    let mut nodes = Vec::new();
    for name in NODES {
        nodes.push(config.clone().shared_store(&url, name, TTL).start().await?);
    }
    let crowd = CrowdConfig {
        connectors: nodes.iter().map(DirectNode::connector).collect::<Result<_>>()?,
        accounts,
        password: PASSWORD.to_owned(),
        rooms: ROOMS.iter().map(|(room, _)| room.unwrap_or(ROOM).to_owned()).collect(),
        messages_per_second: 20,
    };
    let result = replace_nodes(&mut nodes, crowd).await;
    result.with_context(|| nodes.iter_mut().map(|node| node.child().report()).collect::<Vec<_>>().join("\n"))
}

async fn replace_nodes(nodes: &mut [DirectNode], crowd: CrowdConfig) -> Result<()> {
    let (old, new) = (previous_binary(), binary()?);
    let rooms = crowd.rooms.clone();
    let crowd = Crowd::start(crowd).await?;
    // The third step is a rollback, which starts the previous release on the migrated store.
    for (slot, binary) in [(0, new), (1, new), (0, old), (2, new), (0, new)] {
        nodes[slot].stop().await?;
        crowd.wait_until_online().await?;
        nodes[slot].start_again_with(binary).await?;
        wait_until_owner(&nodes[slot], &rooms[slot]).await?;
        crowd.wait_until_online().await?;
    }
    crowd.finish().await.map(drop)
}

/// Runs `muc-node account` with the password on its standard input.
async fn account_command(binary: &str, socket: &Path, args: &[&str]) -> Result<()> {
    let mut command = Command::new(binary);
    command.arg("account").args(args).arg("--socket").arg(socket).stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    // A command that needs no password can exit before this write.
    drop(child.stdin.take().unwrap().write_all(PASSWORD.as_bytes()).await);
    let output = child.wait_with_output().await?;
    ensure!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

async fn log_in_when_known(node: &DirectNode, name: &str) -> Result<DirectClient> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match node.login(name).await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_secs(1)).await,
            result => return result,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn account_changes_on_either_release_take_effect_on_the_other() -> Result<()> {
    let url = Server::shared().database_url()?;
    let dir = tempfile::tempdir()?;
    let mut nodes = Vec::new();
    for (name, binary) in [("old", previous_binary()), ("new", binary()?)] {
        let socket = dir.path().join(format!("{name}.sock"));
        let args = vec!["--socket".into(), socket.clone().into()];
        let config = DirectConfig { binary: Some(binary), args, ..DirectConfig::default() };
        nodes.push((config.shared_store(&url, name, TTL).start().await?, binary, socket));
    }
    for (name, here, there) in [("dodo", 0, 1), ("lory", 1, 0)] {
        let (node, binary, socket) = &nodes[here];
        account_command(binary, socket, &["add", name]).await?;
        let mut remote = log_in_when_known(&nodes[there].0, name).await?;
        remote.iq("set", None, "<vCard xmlns='vcard-temp'><FN>A bird</FN></vCard>").await?;
        let vcard = node.login(name).await?.iq("get", None, "<vCard xmlns='vcard-temp'/>").await?;
        ensure!(descendant(&vcard, "FN").is_some_and(|name| name.text() == "A bird"), "{}", String::from(&vcard));

        account_command(binary, socket, &["delete", name, "--yes"]).await?;
        remote.expect_stream_error().await.with_context(|| format!("the deleted account {name} stays connected"))?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn announced_outage_ends_once_while_the_peer_runs_the_previous_release() {
    check_mixed_federation(&Fixture::named("e68484c4/sqlite")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release's binary in WARREN_PREVIOUS_BINARY; run `make test-upgrade`"]
async fn a_slow_peer_on_the_previous_release_uses_the_compact_link() {
    for old in Site::BOTH {
        let (sites, clients) = start_slow_sites(old).await;
        for site in Site::BOTH {
            wait_for_encoding(sites.node(site), "compact").await.unwrap();
        }
        let exchanged = exchange(&clients, "over the compact link").await;
        exchanged.unwrap_or_else(|error| panic!("{error:#}\n{}", sites.report()));
        sites.converged_logs(TIMEOUT).await.unwrap();
    }
}
