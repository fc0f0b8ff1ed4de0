//! Tests each installation method in docs/install.md, from an empty cluster to a working room, and uninstallation.

use std::{
    collections::BTreeSet,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use warren_cluster::eventually;
use warren_testkit::{figure, node, peers::User};

use super::world::{self, CHART, ROOM, World, XMPP_TIMEOUT, send_and_confirm, within};

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn helm_install_and_the_component_example_yield_a_working_room() {
    world::scenario(async |cluster| {
        let system = World::new(cluster, "system").await?;
        let mut chat = World::new(cluster, "chat").await?;
        chat.start_prosody().await?;

        let begin = Instant::now();
        system.install().await?;
        figure!("helm install: {:.1} s", begin.elapsed().as_secs_f64());
        let begin = Instant::now();
        chat.apply(include_str!("../../../../examples/kubernetes/component.yaml")).await?;
        chat.shell("kubectl wait froom/lobby --for=condition=Ready --timeout=2m").await?;
        let ready = begin.elapsed();
        figure!("room Ready after kubectl apply: {:.1} s", ready.as_secs_f64());
        ensure!(ready < Duration::from_secs(30), "the room took {ready:?} to become Ready");

        let mut alice = chat.login("alice").await?;
        alice.join(ROOM, "Alice", XMPP_TIMEOUT).await?;
        send_and_confirm(&mut alice, ROOM, "hello").await?;
        if warren_cluster::nodes::is_ipv6() {
            let addresses = chat.kubectl(&["get", "pods", "-o", "jsonpath={.items[*].status.podIPs[*].ip}"]).await?;
            figure!("pod addresses: {addresses}");
            ensure!(addresses.contains(':') && !addresses.contains('.'), "the pods must have only IPv6 addresses");
        }

        // `helm test` also joins the room and sends a message. It runs in a pod, so the administrator needs no XMPP
        // client.
        chat.kubectl(&["create", "secret", "generic", "alice", "--from-literal=password=secret"]).await?;
        let secret = chat.kubectl(&["get", "secret", "alice", "-o", "json"]).await?;
        system.apply(&secret.replace(chat.name(), system.name())).await?;
        let server = format!("test.server=prosody.{}.svc:5222", chat.name());
        let room = format!("test.room={ROOM}");
        let set = ["test.jid=alice@example.org", "test.passwordSecret=alice", "test.plaintext=true", &server, &room];
        let mut args = vec!["upgrade", "warren", CHART, "--wait", "--timeout=50s"];
        args.extend(set.iter().flat_map(|value| ["--set", value]));
        system.helm(&args).await?;
        let output = system.shell("helm test warren --timeout=50s").await?;
        ensure!(output.contains("has read her own message"), "{output}");
        alice.expect("the test pod's leave", XMPP_TIMEOUT, |stanza| stanza.attr("type") == Some("unavailable")).await?;

        // Occupants stay in the room when the pod is replaced.
        let pod = chat.kubectl(&["get", "pod", "-l", "app.kubernetes.io/name=muc-node", "-o", "name"]).await?;
        let begin = Instant::now();
        chat.kubectl(&["delete", pod.trim_end(), "--timeout=50s"]).await?;
        eventually("the room reflects messages again", async || send_and_confirm(&mut alice, ROOM, "still here").await)
            .await?;
        figure!("first reflection after deleting the pod: {:.1} s", begin.elapsed().as_secs_f64());
        let mut seen = alice.inbox().take();
        seen.retain(|arrival| arrival.stanza.attr("type") == Some("unavailable"));
        ensure!(seen.is_empty(), "an occupant left: {seen:?}");

        check_aggregated_roles(&chat).await?;
        check_plugin(&chat).await?;
        eventually("all monitored metrics are exported", async || check_monitored_metrics(&system, &chat).await)
            .await?;

        // Rooms must keep working after the operator is uninstalled, and deleting the namespaces must not need the
        // operator.
        let begin = Instant::now();
        system.uninstall().await?;
        send_and_confirm(&mut alice, ROOM, "without an operator").await?;
        alice.close().await?;
        tokio::try_join!(within(30, chat.delete()), within(30, system.delete()))?;
        world::delete_crds(cluster).await?;
        figure!("uninstall and deletion of both namespaces: {:.1} s", begin.elapsed().as_secs_f64());
        Ok(())
    });
}

/// Checks the aggregated default roles: `view` can read rooms, `edit` can write them, and only `admin` can scale
/// services.
async fn check_aggregated_roles(chat: &World) -> Result<()> {
    let (rooms, scale) = ("federatedrooms.warren.chat", "mucservices.warren.chat/scale");
    for (role, verb, target, allowed) in [
        ("view", "get", rooms, true),
        ("view", "create", rooms, false),
        ("edit", "create", rooms, true),
        ("edit", "patch", scale, false),
        ("admin", "patch", scale, true),
        ("admin", "get", scale, true),
    ] {
        let user = format!("{role}er");
        let (as_user, binding) = (format!("--as={user}"), format!("{role}-{verb}"));
        chat.kubectl(&["create", "rolebinding", &binding, &format!("--clusterrole={role}"), &format!("--user={user}")])
            .await?;
        eventually(&format!("the permission of {role} to {verb} is {allowed}"), async || {
            let (resource, subresource) = target.split_once('/').unwrap_or((target, ""));
            let subresource = format!("--subresource={subresource}");
            let output = chat.kubectl_output(&["auth", "can-i", verb, resource, &subresource, &as_user]).await?;
            ensure!((output.stdout.trim() == "yes") == allowed, "{output:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Checks that `kubectl warren` works without further set-up, for the users that [`check_aggregated_roles`] has bound to
/// the built-in roles `view` and `admin`.
async fn check_plugin(chat: &World) -> Result<()> {
    let status = eventually("the status is healthy", async || chat.plugin("status --as viewer").await).await?;
    ensure!(status.contains("rooms.example.org"), "{status}");
    let ban = format!("ban mallory@example.org --room {ROOM}");
    let refused = chat.plugin(&format!("{ban} --as viewer")).await;
    ensure!(refused.as_ref().is_err_and(|error| error.to_string().contains("mucservices/moderate")), "{refused:?}");
    chat.plugin(&format!("{ban} --as adminer")).await?;
    let bans = chat.plugin(&format!("bans --room {ROOM}")).await?;
    ensure!(bans.contains("mallory@example.org"), "{bans}");
    eventually("the audit line names the caller", async || {
        let log = chat.kubectl(&["logs", "deployment/chat"]).await?;
        ensure!(log.lines().any(|line| line.contains("adminer") && line.contains("mallory@example.org")), "{log}");
        Ok(())
    })
    .await
}

/// Checks that the pods export every metric that the alerts and the dashboard use. If a metric were missing, its alert
/// would never fire and its dashboard panel would stay empty.
async fn check_monitored_metrics(system: &World, chat: &World) -> Result<()> {
    let set = "prometheusRule.enabled=true,dashboard.enabled=true";
    let only = ["-s", "templates/monitoring.yaml", "-s", "templates/dashboard.yaml"];
    let text = system.helm(&[&["template", "warren", CHART, "--set", set], &only[..]].concat()).await?;
    let referenced: BTreeSet<&str> = world::metrics(&text).collect();
    // Check that both templates were rendered. Only an alert uses the first metric, and only a dashboard panel uses the
    // second.
    ensure!(
        ["warren_operator_leads", "warren_occupants"].iter().all(|name| referenced.contains(name)),
        "{referenced:?}"
    );
    let mut exported = String::new();
    for (world, label, port) in [(system, "warren-operator", 9181), (chat, "muc-node", 9180)] {
        let label = format!("app.kubernetes.io/name={label}");
        let pod = world.kubectl(&["get", "pod", "-l", &label, "-o", "jsonpath={.items[0].metadata.name}"]).await?;
        let path = format!("/api/v1/namespaces/{}/pods/{pod}:{port}/proxy/metrics", world.name());
        exported += &world.kubectl(&["get", "--raw", &path]).await?;
    }
    let is_exported = |name: &str| {
        exported.contains(&format!("# TYPE {} ", name.trim_end_matches("_total").trim_end_matches("_bucket")))
    };
    let missing: Vec<_> = referenced.into_iter().filter(|name| !is_exported(name)).collect();
    ensure!(missing.is_empty(), "no pod exports {missing:?}");
    Ok(())
}

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn image_builds_are_reproducible() {
    world::scenario(async |_| {
        let dir = tempfile::tempdir()?;
        let bins = Path::new(node::binary()?).parent().context("the path of muc-node has no parent")?;
        let build = concat!(env!("CARGO_MANIFEST_DIR"), "/../../images/build");
        let outs = ["first", "second"].map(|name| dir.path().join(name));
        for out in &outs {
            let output = Command::new(build).args([bins, out]).output()?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        }
        for image in ["muc-node", "warren-operator", "warren-talk"] {
            let [first, second] = outs.each_ref().map(|out| std::fs::read(out.join(image).with_extension("tar")));
            ensure!(first? == second?, "two archives of {image} differ");
        }
        Ok(())
    });
}

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn standalone_install_needs_no_cluster_wide_permissions() {
    world::scenario(async |cluster| {
        let mut chat = World::new(cluster, "alone").await?;
        chat.start_prosody().await?;
        // Install as a user who administers only this namespace.
        let admin = cluster.service_account(chat.name(), "installer").await?;
        let subject = format!("--serviceaccount={}:installer", chat.name());
        chat.kubectl(&["create", "rolebinding", "installer", "--clusterrole=admin", &subject]).await?;
        let chat = chat.with_user(&admin).await?;
        let values = "standalone: {enabled: true, secrets: {component: {secret: change-me}}, service: {transport: {component: {host: prosody}}}}";
        let begin = Instant::now();
        chat.helm_with(&["install", "site", CHART, "-f", "-", "--wait", "--timeout=50s"], values).await?;
        figure!("standalone node ready after helm install: {:.1} s", begin.elapsed().as_secs_f64());
        let mut alice: User = chat.login("alice").await?;
        alice.join(ROOM, "Alice", XMPP_TIMEOUT).await.context("after helm install --wait")?;
        send_and_confirm(&mut alice, ROOM, "hello").await?;
        chat.remove("site").await?;
        alice.close().await?;
        Ok(())
    });
}

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn standalone_install_with_server_yields_a_working_room() {
    world::scenario(async |cluster| {
        let chat = World::new(cluster, "whole").await?;
        let set = "standalone.enabled=true,standalone.server.enabled=true,standalone.server.image=localhost/prosody:1";
        let begin = Instant::now();
        let notes = chat.helm(&["install", "chat", CHART, "--set", set]).await?;
        let commands = world::commands(&notes);
        let [rollout, accounts, forward] = &commands[..] else {
            bail!("expected three commands in the notes: {notes}")
        };
        chat.shell(rollout).await?;
        figure!("standalone node and XMPP server ready after helm install: {:.1} s", begin.elapsed().as_secs_f64());
        // Alice sends from the test pod, and Bob through a forwarded port. Both verify the certificate.
        let output = chat.shell("helm test chat --timeout=50s").await?;
        ensure!(output.contains("bob@example.org has read it too"), "{output}");
        let accounts = chat.shell(accounts).await?;
        let password =
            accounts.lines().find_map(|line| line.strip_prefix("bob@example.org ")).context("bob has no account")?;
        let certificate = chat.chart_server_certificate().await?;
        let (_forward, addr) = chat.forward("service/chat-server-xmpp", "5222").await?;
        chat.run_warren_talk(&format!("bob@example.org {password} {ROOM} {addr}"), &certificate).await?;
        let log = ["exec", "chat-0", "--", "/usr/bin/muc-node", "log", ROOM];
        let log = chat.kubectl(&log).await?;
        ensure!(log.contains("alice@example.org") && log.contains("bob@example.org"), "{log}");

        ensure!(forward.contains("service/chat-server-xmpp") && forward.ends_with(" 5222:5222"), "{forward}");
        let (_forward, addr) = chat.forward("service/chat-server-web", "80").await?;
        let (code, page) = node::get(addr, "/").await?;
        ensure!(code == 200 && page.contains("XMPP client") && !page.contains("<script"), "{code} {page}");

        // An upgrade keeps the generated passwords.
        chat.helm(&["upgrade", "chat", CHART, "--set", set, "--wait", "--timeout=50s"]).await?;
        ensure!(chat.shell(&commands[1]).await? == accounts, "passwords have changed");
        let moved = format!("{set},standalone.server.domain=example.net");
        let refused = chat.helm(&["upgrade", "chat", CHART, "--set", &moved]).await;
        ensure!(
            refused.is_err_and(|error| format!("{error:#}").contains("belong to example.org")),
            "the domain change was not refused"
        );
        within(30, chat.delete()).await
    });
}
