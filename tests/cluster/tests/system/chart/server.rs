//! Runs the installed Prosody with the configuration and modules that the charts render.

use std::{fs, path::PathBuf, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;
use warren_cluster::{eventually, run};
use warren_testkit::{
    node::{self, NodeProcess, Serve, sqlite},
    peers::{Child, Port, User, child::Program, error_of},
};

use super::{SERVER, STANDALONE, find, objects, render};

const TIMEOUT: Duration = Duration::from_mins(1);
const COMPONENT_SECRET: &str = "secret";

/// A local stand-in for the chart's Prosody pod. Its volumes are in a temporary directory, and its ports are on
/// loopback.
struct Pod {
    dir: TempDir,
    clients: Port,
    component: Port,
    web: Port,
}

impl Pod {
    fn new() -> Result<Self> {
        let (clients, component, web) = (Port::reserve()?, Port::reserve()?, Port::reserve()?);
        let pod = Self { dir: tempfile::tempdir()?, clients, component, web };
        for volume in ["warren", "warren-users", "warren-tls", "data", "manifests"] {
            fs::create_dir(pod.path(volume))?;
        }
        let tls = rcgen::generate_simple_self_signed(["example.org".to_owned(), "rooms.example.org".to_owned()])?;
        fs::write(pod.path("warren-tls/tls.crt"), tls.cert.pem())?;
        fs::write(pod.path("warren-tls/tls.key"), tls.signing_key.serialize_pem())?;
        Ok(pod)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn deliver_password(&self, user: &str) -> Result<()> {
        Ok(fs::write(self.path("warren-users").join(user), format!("password-of-{user}"))?)
    }

    /// Starts Prosody with `users`, a comma-separated list, as the value `server.users`.
    async fn start(&self, users: &str) -> Result<Child> {
        let all = objects(&render(&[STANDALONE, SERVER, &format!("standalone.server.users={{{users}}}")]));
        let root = self.dir.path().display();
        let test_settings = format!(
            "run_as_root = true\ninterfaces = {{ \"127.0.0.1\" }}\nc2s_ports = {{ {} }}\nhttp_ports = {{ {} }}\n\
             modules_disabled = {{ \"s2s\", \"dialback\" }}\nallow_unencrypted_plain_auth = true\n\
             c2s_require_encryption = false",
            self.clients.number(),
            self.web.number()
        );
        for (name, text) in find(&all, "ConfigMap warren-server")["data"].as_object().context("no files")? {
            let text = text
                .as_str()
                .context("not text")?
                .replace("/etc/warren-web", "/etc/warren")
                .replace("/etc/", &format!("{root}/"))
                .replace("/var/lib/prosody", &format!("{root}/data"))
                .replace(r#"{ "*", "::" }"#, r#"{ "127.0.0.1" }"#)
                .replace("{ 5347 }", &format!("{{ {} }}", self.component.number()))
                .replace("c2s_require_encryption = true", &test_settings);
            fs::write(self.path("warren").join(name), text)?;
        }
        let mut child = Child::start(Program {
            name: "prosody",
            packages: "prosody",
            args: vec!["--config".into(), self.path("warren/prosody.cfg.lua").into(), "-F".into()],
            env: vec![("COMPONENT_SECRET", COMPONENT_SECRET.into())],
            logs: Vec::new(),
        })?;
        child.wait_for_stream(self.clients.addr(), "jabber:client", "example.org", TIMEOUT).await?;
        Ok(child)
    }

    /// Runs `prosodyctl adduser`, as the charts' `NOTES.txt` tells administrators to.
    async fn add_user(&self, user: &str) -> Result<()> {
        let mut command = tokio::process::Command::new("prosodyctl");
        command.arg("--config").arg(self.path("warren/prosody.cfg.lua"));
        command.args(["adduser", &format!("{user}@example.org")]).env("COMPONENT_SECRET", COMPONENT_SECRET);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
        let password_twice = format!("password-of-{user}\n").repeat(2);
        child.stdin.take().context("stdin is piped")?.write_all(password_twice.as_bytes()).await?;
        let output = child.wait_with_output().await?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }

    async fn login(&self, user: &str) -> Result<User> {
        User::login(self.clients.addr(), &format!("{user}@example.org"), &format!("password-of-{user}"), TIMEOUT).await
    }

    /// Starts a node with the manifests of the standalone chart.
    fn start_node(&self) -> Result<NodeProcess> {
        let all = objects(&render(&[STANDALONE, SERVER]));
        let manifests = find(&all, "Secret warren-manifests")["stringData"]["warren.yaml"].as_str();
        let manifests = manifests
            .context("no manifests")?
            .replace("warren-component", "127.0.0.1")
            .replace("5347", &self.component.number().to_string());
        let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: server}\nstringData";
        let manifests = format!("{manifests}---\n{secret}: {{component: {COMPONENT_SECRET}}}\n");
        fs::write(self.path("manifests/all.yaml"), manifests)?;
        Ok(Serve::new(&sqlite(&self.path("rooms.db"))).path("manifests", self.path("manifests")).spawn())
    }
}

#[test]
fn removed_users_are_deleted_and_other_accounts_stay() {
    run(async {
        let pod = Pod::new()?;
        pod.deliver_password("alice")?;
        pod.deliver_password("bob")?;
        let mut prosody = pod.start("alice,bob").await?;
        pod.login("bob").await.with_context(|| prosody.report())?;
        pod.add_user("admin").await.with_context(|| prosody.report())?;
        // The readiness probe requests this page.
        let (code, page) = node::get(pod.web.addr(), "/").await?;
        ensure!(code == 200 && page.contains("Log in with an XMPP client"), "{code} {page}");
        prosody.stop(TIMEOUT).await?;

        // Simulate a Secret volume that the kubelet has not updated yet: it still has Bob's password, and lacks
        // Carol's.
        let prosody = pod.start("alice,carol").await?;
        for (user, exists) in [("alice", true), ("admin", true), ("bob", false), ("carol", false)] {
            ensure!(pod.login(user).await.is_ok() == exists, "{user}: {}", prosody.report());
        }
        pod.deliver_password("carol")?;
        eventually("Carol's account exists", async || pod.login("carol").await.map(drop)).await
    });
}

#[test]
fn a_join_waits_for_the_node_after_a_restart() {
    run(async {
        let pod = Pod::new()?;
        pod.deliver_password("alice")?;
        // The node must connect to Prosody only after Alice has sent her join. Start the node now and suspend it,
        // because resuming it is much faster than starting it then.
        let node = pod.start_node()?;
        node.wait_for_log("cannot connect to the server").await;
        node.signal("STOP");
        let prosody = pod.start("alice").await?;
        let mut alice = pod.login("alice").await?;
        let occupant = "lobby@rooms.example.org/Alice";
        alice
            .send(&format!("<presence to='{occupant}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"))
            .await?;
        alice.send("<iq type='get' id='after' to='example.org'><ping xmlns='urn:xmpp:ping'/></iq>").await?;
        alice.expect("the server's pong", TIMEOUT, |stanza| stanza.attr("id") == Some("after")).await?;

        node.signal("CONT");
        let presence = alice.expect("the join's result", TIMEOUT, |stanza| stanza.attr("from") == Some(occupant));
        let presence = presence.await.with_context(|| prosody.report())?;
        ensure!(error_of(&presence).is_none(), "{}", String::from(&presence));
        Ok(())
    });
}
