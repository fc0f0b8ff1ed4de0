//! Direct users while their nodes are killed and restarted, alone and in rooms that they share with other servers.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join;
use minidom::Element;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use warren_faults::three_rooms::{LOCAL_ROOM_MANIFESTS, NODES, ROOMS};
use warren_faults::{run, run_within, sort_and_summarize};
use warren_test_postgres::{Durability, Server};
use warren_testkit::direct::{Connector, Crowd, CrowdConfig, DirectClient, DirectConfig, DirectNode, PASSWORD, ROOM};
use warren_testkit::figure;
use warren_testkit::node::Node;
use warren_testkit::peers::xml::body_of;
use warren_testkit::peers::{Port, Site, World};

const PRESENCE_SESSION: &str = "urn:xmpp:presence-session:0";
/// The deadline for one step. It is generous because of busy machines.
const TIMEOUT: Duration = Duration::from_secs(40);
/// Short enough for a test to wait for it, and long enough for a client to rejoin on a busy machine.
const GRACE: &str = "reconnectGrace: 8s";

/// Three nodes, 50 users in three rooms and 100 messages a second. Each node is killed in turn, and then each is
/// restarted gracefully.
#[test]
fn crowd_sees_no_leave_and_every_message_while_nodes_fail() {
    run_within(Duration::from_mins(6), async {
        let postgres = spawn_blocking(|| Server::start(Durability::Disk)).await??;
        let url = postgres.database_url()?;
        let accounts: Vec<_> = (0..50).map(|n| format!("user{n:02}")).collect();
        let config = DirectConfig {
            accounts: accounts.clone(),
            manifests: LOCAL_ROOM_MANIFESTS.to_owned(),
            ..DirectConfig::default()
        };
        let mut nodes = Vec::new();
        for name in NODES {
            nodes.push(config.clone().shared_store(&url, name, "6s").start().await?);
        }
        let crowd = CrowdConfig {
            connectors: nodes.iter().map(DirectNode::connector).collect::<Result<_>>()?,
            accounts,
            password: PASSWORD.to_owned(),
            rooms: ROOMS.iter().map(|(room, _)| room.unwrap_or(ROOM).to_owned()).collect(),
            messages_per_second: 100,
        };
        let result = fail_each_node(&mut nodes, crowd).await;
        result.with_context(|| nodes.iter_mut().map(|node| node.child().report()).collect::<Vec<_>>().join("\n"))
    });
}

async fn fail_each_node(nodes: &mut [DirectNode], crowd: CrowdConfig) -> Result<()> {
    let rooms = crowd.rooms.clone();
    let crowd = Crowd::start(crowd).await?;
    for fault in ["kill -9", "rolling restart"] {
        for (node, room) in nodes.iter_mut().zip(&rooms) {
            wait_until_owner(node, room).await?;
            crowd.wait_until_online().await?;
            if fault == "kill -9" {
                node.child().kill().await?;
            } else {
                node.stop().await?;
            }
            crowd.wait_until_online().await?;
            node.start_again().await?;
        }
        let mut times = crowd.take_reconnect_times();
        ensure!(times.len() >= 50, "only {} users had to reconnect", times.len());
        figure!("direct users, {fault}: {} reconnects, {}", times.len(), sort_and_summarize(&mut times));
    }
    let messages = crowd.finish().await?;
    figure!("direct users: every screen has the messages of its room, {messages} in total");
    Ok(())
}

async fn wait_until_owner(node: &DirectNode, room: &str) -> Result<()> {
    let until = Instant::now() + TIMEOUT;
    while !matches!(node.get(&format!("/owner?room={room}")).await, Ok((200, _))) {
        ensure!(Instant::now() < until, "the node has not acquired {room}");
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

fn is_leave(stanza: &Element) -> bool {
    stanza.name() == "presence" && stanza.attr("type") == Some("unavailable")
}

/// The nickname in the `from` of a stanza.
fn nick(stanza: &Element) -> &str {
    stanza.attr("from").and_then(|from| from.split_once('/')).map_or("", |(_, nick)| nick)
}

/// Joins with fast reconnect (XEP-0311), and returns the response. `position` is the last annotation that the client
/// has received.
async fn join_annotated(client: &mut DirectClient, name: &str, position: Option<&Element>) -> Result<Vec<Element>> {
    let resume = position.map(|at| {
        format!(
            " type='resume' session='{}' id='{}'",
            at.attr("session").unwrap_or_default(),
            at.attr("id").unwrap_or_default()
        )
    });
    let session = format!("<presence-session xmlns='{PRESENCE_SESSION}'{}/>", resume.unwrap_or_default());
    client
        .send(&format!("<presence to='{ROOM}/{name}'><x xmlns='http://jabber.org/protocol/muc'/>{session}</presence>"))
        .await?;
    let mut response = Vec::new();
    while !response.last().is_some_and(|last: &Element| last.has_child("subject", "jabber:client")) {
        response.push(client.recv(TIMEOUT).await?.context("the connection has ended")?);
    }
    Ok(response)
}

#[test]
fn users_resume_after_a_restart_of_the_only_node() {
    run(async {
        let mut node = DirectConfig::default().clients(GRACE).start().await?;
        let (mut alice, mut hatter, mut hare) =
            (node.login("alice").await?, node.login("hatter").await?, node.login("hare").await?);
        hatter.join(ROOM, "hatter").await?;
        hare.join(ROOM, "hare").await?;
        join_annotated(&mut alice, "alice", None).await?;
        hatter.send_groupchat(ROOM, "before").await?;
        let seen = alice.expect_body("before").await?;
        let position = seen.get_child("presence-session", PRESENCE_SESSION).context("the message has no position")?;

        node.stop().await?;
        ensure!(alice.expect_stream_error().await? == "system-shutdown");
        node.start_again().await?;
        let (mut alice, mut hatter) = try_join(node.login("alice"), node.login("hatter")).await?;
        hatter.join(ROOM, "hatter").await?;
        hatter.send_groupchat(ROOM, "missed").await?;
        hatter.expect_body("missed").await?;

        // A resumed join has no reset, omits the unchanged occupant, and has the message that alice missed.
        let response = join_annotated(&mut alice, "alice", Some(position)).await?;
        ensure!(!response.iter().any(|stanza| is_leave(stanza) || nick(stanza) == "hare"), "{response:?}");
        ensure!(response.iter().filter_map(body_of).collect::<Vec<_>>() == ["missed"], "{response:?}");

        // The sessions from before the restart expire together, and only the user who has not returned leaves.
        ensure!(nick(&alice.expect("a leave", is_leave).await?) == "hare");
        hatter.send_groupchat(ROOM, "after").await?;
        alice.expect_body("after").await?;
        ensure!(!alice.collect(Duration::ZERO).await?.iter().any(is_leave));
        node.stop().await
    });
}

#[test]
fn other_servers_and_sites_see_no_leave_in_component_mode() {
    run(share_a_room(false));
}

#[test]
fn other_servers_and_sites_see_no_leave_in_s2s_mode() {
    run(share_a_room(true));
}

/// Direct users on two nodes share a room with a user of Prosody, and with a user of ejabberd on a federated site. The
/// room's owner is then killed.
async fn share_a_room(s2s: bool) -> Result<()> {
    const DOMAIN: &str = "direct.lit";
    let postgres = spawn_blocking(|| Server::start(Durability::Disk)).await??;
    let url = postgres.database_url()?;
    let world = if s2s { World::builder().s2s_mode_at(Site::Wonderland) } else { World::builder() }.start().await?;
    let clients = format!(
        "homeDomains: [wonderland.lit, {DOMAIN}]\n  clients: {{domain: {DOMAIN}, requireTls: false, {GRACE}, \
         accountsSecretRef: {{name: accounts, key: all}}}}"
    );
    let accounts = ["alice", "hatter", "hare"].map(|name| format!("{name}:{PASSWORD}")).join("\\n");
    let secret =
        format!("{{apiVersion: v1, kind: Secret, metadata: {{name: accounts}}, stringData: {{all: \"{accounts}\"}}}}");
    let (client_ports, s2s_port) = ([Port::reserve()?, Port::reserve()?], Port::reserve()?);
    let mut nodes = Vec::new();
    for (name, port) in NODES.iter().zip(&client_ports) {
        let config = Node::config(&world, Site::Wonderland)?.replace("homeDomains: [wonderland.lit]", &clients);
        let config = config.with("accounts.yaml", secret.clone()).shared_store(&url, name, "6s").client_port(port);
        nodes.push(if nodes.is_empty() || !s2s { config } else { config.s2s_port(&s2s_port) }.start().await?);
    }
    if let Some(first) = world.node_s2s(Site::Wonderland) {
        for site in Site::BOTH {
            world
                .dns(site)
                .srv_ports("xmpp-server", Site::Wonderland.rooms(), &[first.port(), s2s_port.number()])
                .await?;
        }
    }
    let vouch = format!("domains: [wonderland.lit, {DOMAIN}]");
    let denmark = Node::config(&world, Site::Denmark)?.replace("domains: [wonderland.lit]", &vouch).start().await?;
    let join = async |node: usize, name: &str| {
        let mut client = Connector::plain(client_ports[node].addr(), DOMAIN).login(name, PASSWORD).await?;
        client.join(ROOM, name).await.map(|_| client)
    };

    let mut others = try_join(world.user(Site::Wonderland, "queen"), world.user(Site::Denmark, "hamlet")).await?;
    others.0.join(ROOM, "queen", TIMEOUT).await?;
    others.1.join(denmark.room(), "hamlet", TIMEOUT).await?;
    let owner = usize::from(nodes[1].owns(ROOM).await);
    let (mut alice, _hare, mut hatter) =
        (join(owner, "alice").await?, join(owner, "hare").await?, join(1 - owner, "hatter").await?);
    alice.expect("hamlet's presence", |stanza| nick(stanza) == "hamlet").await?;
    alice.send_groupchat(ROOM, "before").await?;
    for user in [&mut others.0, &mut others.1] {
        user.expect("a direct user's message", TIMEOUT, |stanza| body_of(stanza).as_deref() == Some("before")).await?;
    }

    nodes[owner].kill9().await?;
    let mut alice = join(1 - owner, "alice").await.with_context(|| nodes[1 - owner].report())?;
    for (user, room, body) in [(&mut others.0, ROOM, "from Prosody"), (&mut others.1, denmark.room(), "from Denmark")] {
        // The user who has not returned leaves after the grace, together with alice's former session.
        ensure!(nick(&user.expect("a leave", TIMEOUT, is_leave).await?) == "hare", "in {room}");
        user.send(&format!("<message to='{room}' type='groupchat'><body>{body}</body></message>")).await?;
        alice.expect_body(body).await?;
    }
    alice.send_groupchat(ROOM, "after").await?;
    for user in [&mut others.0, &mut others.1] {
        user.expect("a direct user's message", TIMEOUT, |stanza| body_of(stanza).as_deref() == Some("after")).await?;
        user.inbox().expect_none("a further leave", Duration::ZERO, is_leave).await?;
    }
    hatter.expect_body("after").await?;
    let bodies: Vec<_> = hatter.collect(Duration::ZERO).await?.iter().filter_map(body_of).collect();
    ensure!(bodies == ["before", "from Prosody", "from Denmark"], "the surviving client has seen {bodies:?}");
    Ok(())
}
