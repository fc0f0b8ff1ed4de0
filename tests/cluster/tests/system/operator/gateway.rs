//! Tests `kubectl warren` through the API server's service proxy, with the chart's roles and admission policy.

use std::{
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    time::timeout,
};
use warren_cluster::{Cluster, eventually, pod_network::POD_IP};
use warren_testkit::{
    acceptor::{Acceptor, Link},
    node,
};

use super::world::{Process, SECRET, WAIT_TIMEOUT, World, dedicated_scenario, free_addr, room, service};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/warren");
const HATTER: &str = "hatter@wonderland.lit";

/// A running service with the room `tea`, and two operator replicas.
struct Site {
    cluster: Cluster,
    world: World,
    node: Process,
    link: Link,
    /// The operator's leader and standby. Each has the address of its gateway, which serves `kubectl warren`.
    operators: Vec<(Process, SocketAddr)>,
    tea: String,
}

impl Site {
    async fn start(cluster: Cluster) -> Result<Self> {
        let world = World::new(&cluster, "gateway").await?;
        let template = ["template", "warren", CHART, "-n", world.name(), "-s", "templates/gateway.yaml"];
        let objects = cluster.helm_as(cluster.admin()).run(&template).await?;
        let objects = objects + "\n---\n" + include_str!("../../../../../operator/yaml/roles.yaml");
        world.kubectl.run_with(&["apply", "-f", "-"], &objects).await?;
        // The service proxy accepts only an endpoint that is the address of a pod.
        let spec = json!({"serviceAccountName": "warren-operator", "containers": [{"name": "c", "image": "none"}]});
        world
            .apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "operator"}, "spec": spec}))
            .await?;
        let status = json!({"status": {"podIP": POD_IP, "podIPs": [{"ip": POD_IP}]}}).to_string();
        let patch =
            ["patch", "pod/operator", "-n", world.name(), "--subresource=status", "--type=merge", "-p", &status];
        world.kubectl.run(&patch).await?;

        let (acceptor, control) = (Acceptor::bind(SECRET).await?, free_addr()?);
        let node = world.node_with_tls("node", control).await?;
        world.service(&acceptor, control).await?;
        let mut chat = service(&world.domain(), acceptor.addr()?);
        chat["spec"]["tls"] = json!({"secretName": "certificates"});
        world.apply(&chat).await?;
        world.apply(&room("tea", &json!({}))).await?;
        let start = |name| {
            let (addr, service) = (free_addr()?, format!("--gateway-service={}/warren-gateway", world.name()));
            anyhow::Ok((
                world.operator_with(name, &["--namespace", world.name(), &format!("--gateway={addr}"), &service])?,
                addr,
            ))
        };
        let leader = start("leader")?;
        let mut link = acceptor.accept(WAIT_TIMEOUT * 2).await.with_context(|| leader.0.log() + &node.log())?;
        let operators = vec![leader, start("standby")?];
        world.wait_for_condition("froom", "tea", "Ready", "True").await?;
        let tea = format!("tea@{}", world.domain());
        link.join(&format!("{HATTER}/hat"), &format!("{tea}/Hatter"), WAIT_TIMEOUT).await?;
        Ok(Self { cluster, world, node, link, operators, tea })
    }

    /// Makes one replica the only endpoint of the gateway's Service, and waits until it serves calls.
    async fn route_to(&self, replica: usize) -> Result<()> {
        let pod = json!({"kind": "Pod", "namespace": self.world.name(), "name": "operator"});
        let ports = json!([{"name": "gateway", "port": self.operators[replica].1.port()}]);
        let endpoints = json!({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "warren-gateway"},
            "subsets": [{"addresses": [{"ip": POD_IP, "targetRef": pod}], "ports": ports}]});
        self.world.apply(&endpoints).await?;
        eventually("the gateway serves calls", async || self.run(self.cluster.admin(), &["status"]).await.map(drop))
            .await
    }

    async fn grant(&self, namespace: &str, role: &str, subject: &str) -> Result<()> {
        let name = format!("{role}-{}", subject.replace(['=', ':'], "-"));
        let (role, subject) = (format!("--clusterrole={role}"), format!("--{subject}"));
        self.world.kubectl.run(&["create", "rolebinding", &name, "-n", namespace, &role, &subject]).await.map(drop)
    }

    fn command(&self, user: &Path, args: &[&str]) -> Result<Command> {
        let mut command = Command::new(node::program("kubectl-warren", args)?.name);
        command.args(args).args(["-n", self.world.name()]).env("KUBECONFIG", user);
        command.stdin(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    /// Runs a command that must succeed, and returns its standard output.
    async fn run(&self, user: &Path, args: &[&str]) -> Result<String> {
        let output = self.command(user, args)?.output().await?;
        ensure!(output.status.success(), "{args:?}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs a command that must fail with an error that contains `expected`.
    async fn refused(&self, user: &Path, args: &[&str], expected: &str) -> Result<()> {
        let output = self.command(user, args)?.output().await?;
        let has_cause = String::from_utf8_lossy(&output.stderr).contains(expected);
        ensure!(!output.status.success() && output.stdout.is_empty() && has_cause, "{args:?}: {output:?}");
        Ok(())
    }
}

/// The steps share one site, because starting it takes longer than all of them.
#[test]
fn plugin_calls_are_authenticated_authorised_and_audited() {
    dedicated_scenario(Duration::from_mins(2), async |cluster, _guard| {
        let mut site = Site::start(cluster).await?;
        site.route_to(1).await?;
        let viewer = viewer_inspects_and_is_refused_the_rest(&site).await?;
        user_of_another_namespace_is_refused(&mut site).await?;
        log_and_backup_are_streamed(&site).await?;
        site.route_to(0).await?;
        administrator_with_a_certificate_bans_under_their_name(&mut site).await?;
        retained_room_is_listed_as_undeclared(&site, &viewer).await?;
        all_namespaces_are_covered_on_request(&site).await?;
        first_administrator_is_invited(&site, &viewer).await?;
        one_of_several_services_is_selected(&site, &viewer).await?;
        ticket_in_another_name_is_impossible(&site, &viewer).await?;

        site.operators.clear();
        site.refused(&viewer, &["status", "--service", "chat"], "cannot reach the operator").await?;
        let rooms = site.run(&viewer, &["rooms"]).await?;
        ensure!(rooms.contains(&site.tea), "rooms must work without the operator: {rooms}");
        Ok(())
    });
}

async fn all_namespaces_are_covered_on_request(site: &Site) -> Result<()> {
    let admin = site.cluster.admin();
    let elsewhere = site.cluster.namespace("elsewhere").await?;
    let create = ["create", "-n", elsewhere.name(), "-f", "-"];
    site.world.kubectl.run_with(&create, &room("cellar", &json!({})).to_string()).await?;
    let rooms = site.run(admin, &["rooms", "-A"]).await?;
    let has_row = rooms.lines().any(|row| row.starts_with(elsewhere.name()) && row.contains("cellar"));
    ensure!(rooms.starts_with("NAMESPACE") && has_row && rooms.contains(&site.tea), "{rooms}");
    let status = site.run(admin, &["status", "-A"]).await?;
    ensure!(status.starts_with(&format!("MucService {}/chat\n", site.world.name())), "{status}");
    site.refused(admin, &["ban", HATTER, "--room", &site.tea, "-A"], "pass -n").await
}

/// Creates a ServiceAccount with the role `warren-view`, checks what it may run, and returns its kubeconfig.
async fn viewer_inspects_and_is_refused_the_rest(site: &Site) -> Result<PathBuf> {
    let namespace = site.world.name();
    let viewer = site.cluster.service_account(namespace, "viewer").await?;
    site.grant(namespace, "warren-view", &format!("serviceaccount={namespace}:viewer")).await?;
    let status: Value = serde_json::from_str(&site.run(&viewer, &["status", "-o", "json"]).await?)?;
    ensure!(status["nodes"][0]["name"] == "node" && status["problems"] == json!([]), "{status}");
    ensure!(site.run(&viewer, &["peers", "-o", "json"]).await?.trim() == "[]");
    ensure!(site.run(&viewer, &["rooms", "-o", "wide"]).await?.contains(&site.tea));
    site.refused(&viewer, &["ban", HATTER, "--room", &site.tea], "create mucservices/moderate").await?;
    site.refused(&viewer, &["log", &site.tea], "create mucservices/personaldata").await?;
    site.refused(&viewer, &["export", HATTER], "create mucservices/personaldata").await?;
    site.refused(&viewer, &["account", "list"], "create mucservices/personaldata").await?;
    site.refused(&viewer, &["account", "disable", "hatter"], "create mucservices/accounts").await?;

    // The same user, with an exec plugin that prints the token.
    let mut config: Value = serde_json::from_slice(&std::fs::read(&viewer)?)?;
    let (user, version) = (&mut config["users"][0]["user"], "client.authentication.k8s.io/v1");
    let credential = json!({"apiVersion": version, "kind": "ExecCredential", "status": {"token": user["token"]}});
    *user = json!({"exec": {"apiVersion": version, "command": "echo", "args": [credential.to_string()],
        "interactiveMode": "Never"}});
    let with_plugin = viewer.with_extension("exec");
    std::fs::write(&with_plugin, config.to_string())?;
    site.run(&with_plugin, &["status"]).await?;
    Ok(viewer)
}

async fn user_of_another_namespace_is_refused(site: &mut Site) -> Result<()> {
    let (queen, elsewhere) = (site.cluster.server()?.user("queen", None)?, site.cluster.namespace("other").await?);
    for role in ["warren-view", "warren-admin"] {
        site.grant(elsewhere.name(), role, "user=queen").await?;
    }
    let ban = ["ban", HATTER, "--all-rooms"];
    site.refused(&queen, &["status"], "forbidden").await?;
    // The API server itself refused that call. With `warren-view` in this namespace, the next call reaches the
    // operator. The operator must refuse it, because the user has `warren-admin` only in the other namespace.
    site.grant(site.world.name(), "warren-view", "user=queen").await?;
    site.refused(&queen, &ban, "user \"queen\" may not run ban").await
}

async fn log_and_backup_are_streamed(site: &Site) -> Result<()> {
    let admin = site.cluster.admin();
    let mut follow = site.command(admin, &["log", &site.tea, "--follow"])?.stdout(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(follow.stdout.take().context("no standard output")?).lines();
    // The second message is sent only after the command has printed the first. This proves that the output is streamed.
    for text in ["first-cup", "second-cup"] {
        let to = &site.tea;
        site.link
            .send(format!("<message type='groupchat' from='{HATTER}/hat' to='{to}'><body>{text}</body></message>"))
            .await?;
        while !timeout(WAIT_TIMEOUT, lines.next_line()).await??.context("log --follow has ended")?.contains(text) {}
    }

    let dir = tempfile::tempdir()?;
    let file = dir.path().join("backup.db").display().to_string();
    site.run(admin, &["backup", &file]).await?;
    ensure!(std::fs::metadata(&file)?.permissions().mode() & 0o777 == 0o600);
    let restored = node::log(&site.tea, &format!("sqlite:{file}")).await?;
    ensure!(format!("{restored:?}").contains("second-cup"), "{restored:?}");
    Ok(())
}

async fn administrator_with_a_certificate_bans_under_their_name(site: &mut Site) -> Result<()> {
    let alice = site.cluster.server()?.user("alice@example.org", Some("moderators"))?;
    for role in ["warren-view", "warren-admin"] {
        site.grant(site.world.name(), role, "group=moderators").await?;
    }
    site.run(&alice, &["ban", HATTER, "--room", &site.tea]).await?;
    site.link.expect("the ban", WAIT_TIMEOUT, |stanza| stanza.attr("type") == Some("unavailable")).await?;
    eventually("the audit line names the caller", async || {
        let log = site.node.log();
        let bans: Vec<_> =
            log.lines().filter(|line| line.contains("administration call") && line.contains(HATTER)).collect();
        ensure!(matches!(bans[..], [only] if only.contains("alice@example.org") && only.contains("ban")), "{log}");
        Ok(())
    })
    .await
}

async fn retained_room_is_listed_as_undeclared(site: &Site, viewer: &Path) -> Result<()> {
    site.world.apply(&room("cellar", &json!({"deletionPolicy": "Retain"}))).await?;
    site.world.wait_for_condition("froom", "cellar", "Ready", "True").await?;
    site.world.kubectl.run(&["delete", "froom", "cellar", "-n", site.world.name()]).await?;
    eventually("the room is listed as undeclared", async || {
        let table = site.run(viewer, &["rooms"]).await?;
        ensure!(table.lines().any(|line| line.starts_with("cellar@") && line.contains("Undeclared")), "{table}");
        Ok(())
    })
    .await
}

async fn first_administrator_is_invited(site: &Site, viewer: &Path) -> Result<()> {
    let clients = json!({"domain": "chat.lit", "publicUrl": "https://chat.lit", "adminGroup": "admins"});
    let patch = json!({"spec": {"homeDomains": ["wonderland.lit", "chat.lit"], "clients": clients}}).to_string();
    site.world.kubectl.run(&["patch", "mucs/chat", "-n", site.world.name(), "--type=merge", "-p", &patch]).await?;
    let invite = ["account", "invite", "--admin"];
    let link = eventually("the node creates a link", async || site.run(site.cluster.admin(), &invite).await).await?;
    ensure!(link.starts_with("https://chat.lit/join/") && link.lines().count() == 1, "{link}");
    site.refused(viewer, &invite, "create mucservices/accounts").await?;
    let links = site.run(site.cluster.admin(), &["account", "links"]).await?;
    ensure!(links.matches("first-admin").count() == 1, "{links}");
    Ok(())
}

async fn one_of_several_services_is_selected(site: &Site, viewer: &Path) -> Result<()> {
    let mut second = service("second.wonderland.lit", free_addr()?);
    second["metadata"]["name"] = json!("second");
    site.world.apply(&second).await?;
    site.world.wait_for_condition("mucs", "second", "Ready", "False").await?;
    site.refused(viewer, &["status"], "pass --service with one of: chat, second").await?;
    site.run(viewer, &["status", "--service", "chat"]).await?;
    let output = site.command(viewer, &["status", "--service", "second"])?.output().await?;
    let names_cause = String::from_utf8_lossy(&output.stdout).contains("has no running pod");
    ensure!(!output.status.success() && names_cause, "{output:?}");
    Ok(())
}

async fn ticket_in_another_name_is_impossible(site: &Site, viewer: &Path) -> Result<()> {
    let (namespace, kubectl) = (site.world.name(), site.cluster.kubectl_as(viewer));
    let left = site.world.kubectl.run(&["get", "admintickets", "-n", namespace, "-o", "name"]).await?;
    ensure!(left.is_empty(), "used tickets must be deleted: {left}");

    let review: Value = serde_json::from_str(&kubectl.run(&["auth", "whoami", "-o", "json"]).await?)?;
    let ticket = |change: Option<(&str, Value)>| {
        let mut user = review["status"]["userInfo"].clone();
        if let Some((field, value)) = change {
            user[field] = value;
        }
        let spec = json!({"user": user, "call": ""});
        json!({"apiVersion": "warren.chat/v1alpha1", "kind": "AdminTicket", "metadata": {"name": "t"}, "spec": spec})
    };
    let create = ["create", "-n", namespace, "--dry-run=server", "-f", "-"];
    kubectl.run_with(&create, &ticket(None).to_string()).await?;
    for change in
        [("username", json!("alice")), ("uid", json!("1")), ("groups", json!(["moderators"])), ("extra", json!({}))]
    {
        let error = kubectl.expect_failure(&create, &ticket(Some(change)).to_string()).await?;
        ensure!(error.contains("must be the user who creates the ticket"), "{error}");
    }

    site.world.kubectl.run(&["delete", "validatingadmissionpolicybinding", "admintickets.warren.chat"]).await?;
    let status = ["status", "--service", "chat"];
    eventually("calls are refused without the policy", async || site.refused(viewer, &status, "is not in force").await)
        .await?;
    site.world.kubectl.run(&["delete", "crd", "admintickets.warren.chat"]).await?;
    eventually("the missing CRD is named", async || site.refused(viewer, &status, "is not installed").await).await
}
