//! The test fixture: a namespace, with helpers for kubectl, helm and XMPP users.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Stdio,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader, copy},
    net::TcpListener,
    process::{Child, Command},
    sync::OnceCell,
    time::timeout,
};
use warren_cluster::{Capability, Cluster, CommandOutput, Namespace, Programs, eventually, run_longer};
use warren_testkit::peers::{User, error_of};

use super::rbac;

pub const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/warren");
pub const SITE_CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/warren-site");
pub const INSTALL_DOC: &str = include_str!("../../../../docs/install.md");
const PROSODY: &str = include_str!("../../../../examples/kubernetes/prosody.yaml");
const RESTRICTED: &str = "pod-security.kubernetes.io/enforce=restricted";
pub const ROOM: &str = "lobby@rooms.example.org";
pub const XMPP_TIMEOUT: Duration = Duration::from_secs(10);
/// Added to the test timeout, for the startup of the cluster and for rollouts that are slow by design.
const EXTRA_TIME: Duration = Duration::from_mins(5);

/// Runs a test on the shared cluster, one test at a time. Its timeout starts after the previous test has finished.
pub fn scenario(test: impl AsyncFnOnce(&'static Cluster) -> Result<()>) {
    scenario_longer(EXTRA_TIME, test);
}

/// Like [`scenario`], with `extra_time` added to the default timeout.
pub fn scenario_longer(extra_time: Duration, test: impl AsyncFnOnce(&'static Cluster) -> Result<()>) {
    static CLUSTER: OnceCell<Cluster> = OnceCell::const_new();
    let _guard = wait_for_turn();
    // The first test starts the cluster, under a separate timeout.
    run_longer(EXTRA_TIME, async { CLUSTER.get_or_try_init(Cluster::with_pods).await.map(drop) });
    run_longer(extra_time, async { test(CLUSTER.get().context("the cluster was not started")?).await });
}

/// Makes the other tests wait until the guard is dropped.
pub fn wait_for_turn() -> MutexGuard<'static, ()> {
    static SERIAL: Mutex<()> = Mutex::new(());
    SERIAL.lock().unwrap_or_else(PoisonError::into_inner)
}

pub struct World {
    cluster: &'static Cluster,
    namespace: Namespace,
    /// A kubeconfig whose context defaults to `namespace`, so that commands need no `-n`.
    kubeconfig: PathBuf,
    dir: TempDir,
    server: Option<(Child, SocketAddr)>,
    /// The domain of the users' XMPP server.
    domain: String,
    /// One JID and password per line. Accounts that are not listed have the password `secret`.
    accounts: String,
}

impl World {
    pub async fn new(cluster: &'static Cluster, tag: &str) -> Result<Self> {
        let namespace = cluster.namespace(tag).await?;
        cluster.kubectl().run(&["label", "namespace", namespace.name(), RESTRICTED]).await?;
        let (dir, domain) = (tempfile::tempdir()?, "example.org".to_owned());
        let world =
            Self { cluster, namespace, kubeconfig: PathBuf::new(), dir, server: None, domain, accounts: String::new() };
        world.with_user(cluster.admin()).await
    }

    /// Switches to the credentials in the kubeconfig `user`, and keeps the namespace.
    pub async fn with_user(mut self, user: &Path) -> Result<Self> {
        self.kubeconfig = self.dir.path().join("kubeconfig");
        std::fs::copy(user, &self.kubeconfig)?;
        self.kubectl(&["config", "set-context", "--current", "--namespace", self.name()]).await?;
        Ok(self)
    }

    pub fn name(&self) -> &str {
        self.namespace.name()
    }

    /// The domain of the users' XMPP server.
    pub fn domain(&self) -> &str {
        &self.domain
    }

    pub async fn kubectl_output(&self, args: &[&str]) -> Result<CommandOutput> {
        self.cluster.kubectl_as(&self.kubeconfig).output(args, "").await
    }

    pub async fn kubectl(&self, args: &[&str]) -> Result<String> {
        self.cluster.kubectl_as(&self.kubeconfig).run(args).await
    }

    pub async fn apply(&self, text: &str) -> Result<String> {
        self.cluster.kubectl_as(&self.kubeconfig).run_with(&["apply", "-f", "-"], text).await
    }

    pub async fn helm(&self, args: &[&str]) -> Result<String> {
        self.helm_with(args, "").await
    }

    /// Runs helm with `input` on standard input. On failure, prints the namespace's objects, events and logs, because
    /// helm's output rarely shows the cause.
    pub async fn helm_with(&self, args: &[&str], input: &str) -> Result<String> {
        let result = self.cluster.helm_as(&self.kubeconfig).run_with(args, input).await;
        if result.is_err() {
            println!(
                "{}",
                self.shell("kubectl get all,events; kubectl logs --tail=20 --prefix -l app.kubernetes.io/instance")
                    .await?
            );
        }
        result
    }

    /// Runs a shell command, such as one copied from the docs, with this cluster's kubectl and helm on the PATH.
    pub async fn shell(&self, command: &str) -> Result<String> {
        self.shell_within(Duration::from_secs(150), command).await
    }

    pub async fn shell_within(&self, limit: Duration, command: &str) -> Result<String> {
        let programs = Path::new(Programs::find()?.kubectl).parent().context("the path of kubectl has no parent")?;
        let path = format!("{}:{}", programs.display(), std::env::var("PATH")?);
        let mut sh = Command::new("sh");
        sh.args(["-c", command]).env("PATH", path).env("KUBECONFIG", &self.kubeconfig).env("HOME", self.dir.path());
        let output = timeout(limit, sh.kill_on_drop(true).output()).await.context("the command timed out")??;
        let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success(), "{command}\n{text}");
        Ok(text)
    }

    /// Runs `kubectl warren` of this build, and returns its standard output and standard error.
    pub async fn plugin(&self, args: &str) -> Result<String> {
        let plugin = Path::new(warren_testkit::node::binary()?).with_file_name("kubectl-warren");
        self.shell(&format!("'{}' {args}", plugin.display())).await
    }

    /// Installs the operator as described in docs/install.md. First deletes any CRDs that a failed test left behind.
    pub async fn install(&self) -> Result<()> {
        delete_crds(self.cluster).await?;
        self.helm(&["install", "warren", CHART, "--wait", "--timeout=50s"]).await.map(drop)
    }

    /// Uninstalls the operator. If the audit log is available, first checks that RBAC denied none of its requests.
    pub async fn uninstall(&self) -> Result<()> {
        if self.cluster.has(Capability::Audit) {
            rbac::check_no_request_denied(self.cluster, self)?;
        }
        self.remove("warren").await
    }

    /// Uninstalls a release, and fails if that takes more than 30 seconds.
    pub async fn remove(&self, release: &str) -> Result<()> {
        within(30, async { self.helm(&["uninstall", release, "--wait", "--timeout=30s"]).await.map(drop) }).await
    }

    /// Uninstalls a site. Its nodes lose their database at once, and must still exit 10 s before their grace period ends.
    /// That period is 40 s with direct clients, for whom a pod first waits 5 s.
    pub async fn remove_site(&self, release: &str) -> Result<()> {
        self.remove(release).await?;
        let start = std::time::Instant::now();
        loop {
            let running = self.kubectl(&["get", "pods", "--field-selector=status.phase=Running", "-o=name"]).await?;
            if running.is_empty() {
                println!("pods gone after the uninstallation: {:.1} s", start.elapsed().as_secs_f64());
                return Ok(());
            }
            ensure!(start.elapsed().as_secs() < 30, "pods are still running after the uninstallation: {running}");
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Starts `kubectl port-forward`, and returns the process and its local address. Dropping the process stops the
    /// forwarding.
    pub async fn forward(&self, to: &str, port: &str) -> Result<(Child, SocketAddr)> {
        let mut forward = Command::new(Programs::find()?.kubectl)
            .args(["port-forward", to, &format!(":{port}")])
            .env("KUBECONFIG", &self.kubeconfig)
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let mut lines = BufReader::new(forward.stdout.take().context("stdout is not piped")?).lines();
        let line = timeout(XMPP_TIMEOUT, lines.next_line()).await??.context("kubectl port-forward exited")?;
        let addr = line.split(' ').find_map(|word| word.parse().ok()).with_context(|| format!("no address: {line}"))?;
        // Keep draining stdout, because kubectl exits if the pipe is closed.
        tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
        Ok((forward, addr))
    }

    /// Runs `warren-talk` with `ca` as its trusted certificate. `login` is the JID, password, room and server address,
    /// separated by spaces.
    pub async fn run_warren_talk(&self, login: &str, ca: &str) -> Result<()> {
        let file = self.dir.path().join("authority.pem");
        std::fs::write(&file, ca)?;
        let program = Path::new(warren_testkit::node::binary()?).with_file_name("warren-talk");
        let flags = ["--jid", "--password", "--room", "--server"];
        let args = flags.into_iter().zip(login.split(' ')).flat_map(|(flag, value)| [flag, value]);
        let output = Command::new(program).args(args).env("SSL_CERT_FILE", file).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
        Ok(())
    }

    /// Makes later logins use the XMPP server that the Helm release `chat` deploys. Those logins use TLS and verify the
    /// certificate that the chart generated. `accounts` has one JID and password per line, as printed by a command in
    /// the chart's notes.
    pub async fn use_chart_server(&mut self, accounts: String) -> Result<()> {
        let certificate = self.chart_server_certificate().await?;
        let file = self.dir.path().join("server.pem");
        std::fs::write(&file, certificate)?;
        let (forward, server) = self.forward("service/chat-server-xmpp", "5222").await?;
        self.server = Some((forward, start_tls_proxy(server, &self.domain, file).await?));
        self.accounts = accounts;
        Ok(())
    }

    pub async fn chart_server_certificate(&self) -> Result<String> {
        let read = "go-template={{index .data \"tls.crt\" | base64decode}}";
        self.kubectl(&["get", "secret", "chat-server", "-o", read]).await
    }

    /// Deploys a Prosody that accepts Warren as a component. Users connect to it through `kubectl port-forward`.
    pub async fn start_prosody(&mut self) -> Result<()> {
        self.deploy_prosody("example.org", &[]).await
    }

    /// Deploys a Prosody with S2S enabled. Its domain is the name of its Service, so that cluster DNS resolves it.
    pub async fn start_prosody_with_s2s(&mut self) -> Result<()> {
        let changes = [
            (
                "modules_disabled = { \"tls\", \"s2s\" }",
                "modules_disabled = { \"tls\" }\n    s2s_require_encryption = false",
            ),
            ("\"offline\" }", "\"offline\", \"dialback\" }"),
            (
                "  ports: [{name: clients, port: 5222},",
                "  ports: [{name: servers, port: 5269}, {name: clients, port: 5222},",
            ),
        ];
        self.deploy_prosody(&format!("prosody.{}.svc.cluster.local", self.name()), &changes).await
    }

    async fn deploy_prosody(&mut self, domain: &str, changes: &[(&str, &str)]) -> Result<()> {
        let image = "docker.io/prosodyim/prosody:0.12";
        ensure!(PROSODY.contains(image), "examples/kubernetes/prosody.yaml uses a different image");
        // `prosodyctl reload` needs a PID file to find the server.
        let settings = "data_path = \"/var/lib/prosody\"\n";
        let with_pidfile = format!("{settings}    pidfile = \"prosody.pid\"\n");
        let mut manifest = PROSODY
            .replace(image, "localhost/prosody:1")
            .replace(settings, &with_pidfile)
            .replace("example.org", domain);
        for (from, to) in changes {
            ensure!(manifest.contains(from), "examples/kubernetes/prosody.yaml does not contain {from}");
            manifest = manifest.replace(from, to);
        }
        self.apply(&manifest).await?;
        domain.clone_into(&mut self.domain);
        self.kubectl(&["rollout", "status", "deployment/prosody", "--timeout=50s"]).await?;
        self.prosodyctl(&["register", "bob", domain, "secret"]).await?;
        self.server = Some(self.forward("service/prosody", "5222").await?);
        Ok(())
    }

    async fn prosodyctl(&self, args: &[&str]) -> Result<()> {
        let program = ["exec", "deployment/prosody", "--", "prosodyctl", "--config", "/etc/warren/prosody.cfg.lua"];
        self.kubectl(&[&program, args].concat()).await.map(drop)
    }

    /// Changes Prosody's component secret. An established component connection stays open.
    pub async fn set_component_secret(&self, secret: &str) -> Result<()> {
        let map = self.kubectl(&["get", "configmap", "prosody", "-o", "json"]).await?;
        self.apply(&map.replace("change-me", secret)).await?;
        // The kubelet refreshes mounted files once a minute. Modifying the pod triggers a refresh immediately.
        self.kubectl(&["annotate", "pod", "-l", "app.kubernetes.io/name=prosody", &format!("secret={secret}")]).await?;
        let read = [
            "exec",
            "deployment/prosody",
            "--",
            "lua5.4",
            "-e",
            "io.write(io.open('/etc/warren/prosody.cfg.lua'):read('*a'))",
        ];
        eventually("the mounted configuration has the new secret", async || {
            ensure!(self.kubectl(&read).await?.contains(secret));
            Ok(())
        })
        .await?;
        self.prosodyctl(&["reload"]).await
    }

    /// Logs in to the account `name` on the XMPP server that this fixture uses: either the Prosody from
    /// examples/kubernetes/prosody.yaml or the chart's server.
    pub async fn login(&self, name: &str) -> Result<User> {
        let (_, addr) = self.server.as_ref().context("no XMPP server was started")?;
        let jid = format!("{name}@{}", self.domain);
        let password = self.accounts.lines().find_map(|line| line.strip_prefix(&jid)).map_or("secret", str::trim);
        let mut user = User::login(*addr, &format!("{jid}/desk"), password, XMPP_TIMEOUT).await?;
        user.send_initial_presence(XMPP_TIMEOUT).await?;
        Ok(user)
    }

    /// Replaces the namespace with an empty one of the same name.
    pub async fn recreate_namespace(&self) -> Result<()> {
        self.shell(&format!("kubectl delete namespace {0} && kubectl create namespace {0}", self.name())).await?;
        self.kubectl(&["label", "namespace", self.name(), RESTRICTED]).await.map(drop)
    }

    /// Deletes the namespace. While it has pods, Kubernetes checks again only after half of their grace period, so this
    /// can take over 30 s even if they exit at once.
    pub async fn delete(self) -> Result<()> {
        self.cluster.kubectl().run(&["delete", "namespace", self.name(), "--timeout=50s"]).await?;
        Ok(())
    }
}

/// Starts a local proxy for the test clients, which do not support TLS, and returns its address. `openssl s_client`
/// performs STARTTLS with `server`, and trusts only `ca`.
async fn start_tls_proxy(server: SocketAddr, domain: &str, ca: PathBuf) -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let addr = listener.local_addr()?;
    let options =
        format!("s_client -quiet -verify_return_error -starttls xmpp -xmpphost {domain} -connect {server} -CAfile");
    tokio::spawn(async move {
        while let Ok((mut user, _)) = listener.accept().await {
            let mut openssl = Command::new("openssl");
            openssl.args(options.split(' ')).arg(&ca).stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut openssl = openssl.kill_on_drop(true).spawn().expect("openssl is installed");
            tokio::spawn(async move {
                let (mut input, mut output) = openssl.stdin.take().zip(openssl.stdout.take()).expect("both are piped");
                let (mut from_user, mut to_user) = user.split();
                tokio::select! {
                    _ = copy(&mut from_user, &mut input) => {}
                    _ = copy(&mut output, &mut to_user) => {}
                    _ = openssl.wait() => {}
                }
            });
        }
    });
    Ok(addr)
}

/// Deletes Warren's CRDs, and with them all objects of those kinds, as described in docs/install.md.
pub async fn delete_crds(cluster: &Cluster) -> Result<()> {
    let kinds =
        ["mucservices", "federationpeers", "federatedrooms", "admintickets"].map(|kind| format!("{kind}.warren.chat"));
    let policy = "validatingadmissionpolicybinding,validatingadmissionpolicy";
    cluster.kubectl().run(&["delete", policy, "admintickets.warren.chat", "--ignore-not-found"]).await?;
    let mut args = vec!["delete", "crd", "--ignore-not-found", "--timeout=30s"];
    args.extend(kinds.iter().map(String::as_str));
    cluster.kubectl().run(&args).await.map(drop)
}

/// Sends a groupchat message and waits until the room reflects it back to the sender.
pub async fn send_and_confirm(user: &mut User, room: &str, text: &str) -> Result<()> {
    let id = user.fresh_id();
    user.send(&format!("<message to='{room}' type='groupchat' id='{id}'><body>{text}</body></message>")).await?;
    let has_id = |stanza: &minidom::Element| stanza.name() == "message" && stanza.attr("id") == Some(&id);
    let response = user.expect(&format!("the reflection of {text:?}"), Duration::from_secs(3), has_id).await?;
    ensure!(error_of(&response).is_none(), "refused: {}", String::from(&response));
    Ok(())
}

pub async fn within(seconds: u64, work: impl Future<Output = Result<()>>) -> Result<()> {
    timeout(Duration::from_secs(seconds), work).await.with_context(|| format!("timed out after {seconds} s"))?
}

/// The page's first code block that contains `text`.
pub fn code_block(page: &'static str, text: &str) -> Result<&'static str> {
    let block = page.split("```").skip(1).step_by(2).find(|block| block.contains(text));
    Ok(block.and_then(|block| block.split_once('\n')).with_context(|| format!("the page lacks {text}"))?.1)
}

/// Extracts the kubectl commands from a chart's notes.
pub fn commands(notes: &str) -> Vec<String> {
    notes.lines().filter(|line| line.starts_with("kubectl ")).map(str::to_owned).collect()
}

/// Returns the names of the Warren metrics that occur in `expression`.
pub fn metrics(expression: &str) -> impl Iterator<Item = &str> {
    let words = expression.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(|word| word.starts_with("warren_"))
}
