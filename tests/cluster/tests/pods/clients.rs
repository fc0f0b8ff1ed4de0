//! Tests `charts/warren-site` without Prosody: users connect to the pods directly.

use std::{
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use warren_cluster::eventually;
use warren_testkit::{
    direct::{Connector, Crowd, CrowdConfig, DirectClient, PASSWORD, files},
    figure, node,
};

use super::{
    disruption::{kill, pods, wait_for_rollout},
    talk::pause,
    world::{self, INSTALL_DOC, ROOM, SITE_CHART, World, within},
};

const DIRECT: &str = "clients.enabled=true,server.enabled=false";
const FILES: &str = "service.files.enabled=true,service.files.guestUploads=true";
const PUSH: &str = "service.clients.notifications.webPush=true";
const PEOPLE: &str =
    "service.clients.adminGroup=admins,service.clients.listAccounts=true,service.clients.guests=Invited";
pub const LOCAL_DATABASE: &str = "database.image=localhost/postgres:1,storage.size=1Gi";
const MAX_RECONNECT_TIME: Duration = Duration::from_secs(5);

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn quick_start_needs_no_xmpp_server() {
    world::scenario(async |cluster| {
        ensure!(INSTALL_DOC.contains(&format!(
            "helm install chat charts/warren-site --set {FILES} \\\n  --set {PUSH} \\\n  --set {PEOPLE}\n"
        )));
        let (system, chat) = (World::new(cluster, "operator").await?, World::new(cluster, "direct").await?);
        system.install().await?;
        let begin = Instant::now();
        let set = [FILES, PUSH, PEOPLE, LOCAL_DATABASE].join(",");
        let notes = chat.helm(&["install", "chat", SITE_CHART, "--set", &set]).await?;
        let commands = world::commands(&notes);
        let [ready, accounts, forward] = &commands[..] else { bail!("expected three commands in the notes: {notes}") };
        chat.shell(ready).await?;
        figure!("site without Prosody ready after helm install: {:.1} s", begin.elapsed().as_secs_f64());
        let output = chat.shell("helm test chat --timeout=50s").await?;
        ensure!(output.contains("has read her own message"), "{output}");

        ensure!(forward.contains(" service/chat-web ") && forward.ends_with(" 8080:80"), "{forward}");
        wait_for_rollout(&chat, "{.spec.replicas}", "2").await?;
        let (_forward, addr) = chat.forward("service/chat-web", "80").await?;
        let (code, page) = node::get(addr, "/").await?;
        ensure!(code == 200 && page.contains("password"), "{code} {page}");

        // Adding an account restarts no pod, and keeps the other passwords.
        let (before, running) = (chat.shell(accounts).await?, pods(&chat).await?);
        let set = "clients.users={alice,bob,carol},serviceType=NodePort";
        chat.helm(&["upgrade", "chat", SITE_CHART, "--reuse-values", "--set", set]).await?;
        let after = chat.shell(accounts).await?;
        let password = after.strip_prefix(&before).and_then(|line| line.strip_prefix("carol:"));
        let password = password.context("the accounts are not the previous ones and carol")?.trim_end();
        let connector = connector(&chat, "example.org").await?;
        let mut carol = eventually("carol can log in", async || {
            // Failed logins are rate limited.
            pause(2).await?;
            connector.login("carol", password).await
        })
        .await?;
        carol.join(ROOM, "Carol").await?;
        ensure!(pods(&chat).await? == running, "the pods were replaced");

        with_logs(&[&chat], file_outlives_the_pods(&chat, &mut carol, addr).await).await?;

        system.uninstall().await?;
        tokio::try_join!(within(60, chat.delete()), within(30, system.delete()))?;
        world::delete_crds(cluster).await
    });
}

/// Uploads a file through the HTTP listener at `web`, deletes all nodes, and downloads the file from each new one.
async fn file_outlives_the_pods(chat: &World, user: &mut DirectClient, web: SocketAddr) -> Result<()> {
    let volumes = chat.kubectl(&["get", "deployment/chat", "-o", "jsonpath={.spec.template.spec.volumes}"]).await?;
    ensure!(!volumes.contains("persistentVolumeClaim") && !volumes.contains("hostPath"), "{volumes}");
    let content = files::noise(3_000_000, 1);
    let slot = user.request_slot("survey.bin", content.len()).await?;
    let response = files::request_at(web, "PUT", &slot.put, &[], &content).await?;
    ensure!(response.status == 201, "the upload failed with {}: {}", response.status, response.text());
    user.post_file(ROOM, &slot.get).await?;
    user.expect_body(&slot.get).await?;

    let old = pods(chat).await?;
    chat.shell(&format!("kubectl delete pod {} --timeout=55s", old.join(" "))).await?;
    wait_for_rollout(chat, "{.status.readyReplicas}", "2").await?;
    let new = pods(chat).await?;
    ensure!(new.len() == 2 && new.iter().all(|pod| !old.contains(pod)), "{old:?} were replaced by {new:?}");
    for pod in new {
        let (_forward, addr) = chat.forward(&format!("pod/{pod}"), "5280").await?;
        let response = files::request_at(addr, "GET", &slot.get, &[], &[]).await?;
        ensure!(response.body == content, "{pod} sent status {} and {} bytes", response.status, response.body.len());
    }
    Ok(())
}

/// Three pods, 50 users and 100 messages a second, through the Service. Each pod is killed in turn, and then all are
/// replaced by a rolling update.
#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn direct_users_survive_killed_pods_and_a_rolling_update() {
    world::scenario(async |cluster| {
        let (system, chat) = (World::new(cluster, "operator").await?, World::new(cluster, "crowd").await?);
        system.install().await?;
        let accounts: Vec<_> = (0..50).map(|n| format!("user{n:02}")).collect();
        let lines: Vec<_> = accounts.iter().map(|name| format!("{name}:{PASSWORD}")).collect();
        create_secret(&chat, "accounts", &json!({"all": lines.join("\n")})).await?;
        let rooms = ["amber", "blue", "coral", "dune", "elm"];
        let values = json!({
            "replicas": 3,
            "rooms": rooms.iter().map(|name| (*name, json!({"title": name}))).collect::<Value>(),
            "service": {"clients": {"accountsSecretRef": {"name": "accounts", "key": "all"}}},
        });
        install_site(&chat, &values).await?;
        wait_until_ready(&chat, "3").await?;

        let crowd = Crowd::start(CrowdConfig {
            connectors: vec![connector(&chat, "example.org").await?],
            accounts,
            password: PASSWORD.to_owned(),
            rooms: rooms.map(|name| format!("{name}@rooms.example.org")).into(),
            messages_per_second: 100,
        });
        let result = async {
            let crowd = crowd.await?;
            for pod in pods(&chat).await? {
                kill(cluster, &chat, &pod).await?;
                // Kubernetes needs a moment to notice that the pod is no longer ready.
                pause(6).await?;
                crowd.wait_until_online().await?;
                let three = "--for=jsonpath={.status.readyReplicas}=3";
                chat.kubectl(&["wait", "deployment/chat", three, "--timeout=55s"]).await?;
            }
            let after_kills = slowest_reconnect(&crowd, "pods killed")?;

            let image = format!("localhost/next/muc-node:{}", env!("CARGO_PKG_VERSION"));
            let set = format!("service.image={image}");
            chat.helm(&["upgrade", "chat", SITE_CHART, "--reuse-values", "--set", &set]).await?;
            wait_for_rollout(&chat, "{.spec.template.spec.containers[0].image}", &image).await?;
            eventually("the old pods have exited", async || {
                ensure!(pods(&chat).await?.len() == 3);
                Ok(())
            })
            .await?;
            crowd.wait_until_online().await?;
            let slowest = after_kills.max(slowest_reconnect(&crowd, "rolling update")?);

            let messages = crowd.finish().await?;
            figure!("direct users on pods: every screen has the messages of its room, {messages} in total");
            ensure!(slowest <= MAX_RECONNECT_TIME, "a user was offline for {slowest:?}");
            Ok(())
        };
        with_logs(&[&chat], result.await).await?;

        system.uninstall().await?;
        tokio::try_join!(within(60, chat.delete()), within(30, system.delete()))?;
        world::delete_crds(cluster).await
    });
}

/// Reports the reconnects since the previous call, and returns the longest time that one took.
fn slowest_reconnect(crowd: &Crowd, fault: &str) -> Result<Duration> {
    let mut times = crowd.take_reconnect_times();
    ensure!(times.len() >= 50, "{fault}: every user must have lost a connection, but only {} did", times.len());
    times.sort();
    let (count, median, max) = (times.len(), times[times.len() / 2], times[times.len() - 1]);
    figure!("direct users, {fault}: {count} reconnects, median {median:.1?}, maximum {max:.1?}");
    Ok(max)
}

/// Installs the release `chat` without Prosody. Its Service has node ports, because `kubectl port-forward` connects to
/// one pod and ends with it.
pub async fn install_site(chat: &World, values: &Value) -> Result<()> {
    let set = format!("{DIRECT},{LOCAL_DATABASE},serviceType=NodePort");
    chat.helm_with(&["install", "chat", SITE_CHART, "--set", &set, "-f", "-"], &values.to_string()).await.map(drop)
}

pub async fn wait_until_ready(chat: &World, replicas: &str) -> Result<()> {
    chat.shell("kubectl wait mucs,froom --all --for=condition=Ready --timeout=120s").await?;
    wait_for_rollout(chat, "{.spec.replicas}", replicas).await
}

pub async fn create_secret(chat: &World, name: &str, data: &Value) -> Result<()> {
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
    chat.apply(&secret.to_string()).await.map(drop)
}

/// The address of a Kubernetes node, on which every node port is open.
pub async fn node_address(chat: &World) -> Result<IpAddr> {
    let path = r#"jsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}"#;
    let addresses = chat.kubectl(&["get", "nodes", "-o", path]).await?;
    Ok(addresses.split_whitespace().next().context("the node has no address")?.parse()?)
}

/// Connects through the node port for STARTTLS, and trusts only the certificate that the chart has generated.
pub async fn connector(chat: &World, domain: &str) -> Result<Connector> {
    let path = r#"jsonpath={.spec.ports[?(@.name=="xmpp-client")].nodePort}"#;
    let port = eventually("the Service has a node port", async || {
        Ok(chat.kubectl(&["get", "service", "chat-clients", "-o", path]).await?.parse::<u16>()?)
    })
    .await?;
    let read = r#"go-template={{index .data "tls.crt" | base64decode}}"#;
    let certificate = chat.kubectl(&["get", "secret", "chat-clients", "-o", read]).await?;
    Connector::starttls(SocketAddr::new(node_address(chat).await?, port), domain, &certificate)
}

/// Prints the state and the nodes' logs of each site if `result` is an error.
pub async fn with_logs(sites: &[&World], result: Result<()>) -> Result<()> {
    for site in sites.iter().filter(|_| result.is_err()) {
        let logs = "kubectl logs --tail=100 --prefix --timestamps -l app.kubernetes.io/name=muc-node";
        let output = site.shell(&format!("kubectl get pods,mucs,fpeer,froom -o wide; {logs}")).await;
        println!("{}", output.unwrap_or_else(|error| format!("{error:#}")));
    }
    result
}
