//! The test fixture: runs operators and nodes as processes. Operators have only the permissions in
//! operator/yaml/rbac.yaml.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::{Result, bail, ensure};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{Instant, sleep},
};
use warren_cluster::{Capability, Cluster, Kubectl, Namespace, run_longer, shared};
use warren_testkit::{
    acceptor::Acceptor,
    node::{self, Serve, sqlite},
    peers::{Child, Port, child::Program},
};

pub const SECRET: &str = "sesame";
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
pub const REQUIRED_CAPABILITIES: &[Capability] = &[Capability::Crd, Capability::Rbac, Capability::Lease];
/// The longest wait for a status condition or for a process to exit.
const TIMEOUT: Duration = Duration::from_secs(40);

/// A namespace with a service account for the operator.
pub struct World {
    pub kubectl: Kubectl,
    pub namespace: Namespace,
    operator: PathBuf,
    dir: TempDir,
}

/// The guard of a lock that makes tests run one at a time, because several at once overload two CPU cores. Dropping the
/// guard lets the next test start.
pub type CpuGuard = MutexGuard<'static, ()>;

pub static CPU_LOCK: Mutex<()> = Mutex::const_new(());
static RBAC_LOCK: Mutex<()> = Mutex::const_new(());

/// Runs a scenario on the shared cluster. Waiting for the CPU lock does not count towards its timeout.
pub fn scenario(test: impl AsyncFnOnce(&'static Cluster) -> Result<()>) {
    scenario_with_guard(async |cluster, _guard| test(cluster).await);
}

/// Like [`scenario`], but passes the guard to the test, which can release it before a long idle phase.
pub fn scenario_with_guard(test: impl AsyncFnOnce(&'static Cluster, CpuGuard) -> Result<()>) {
    let guard = CPU_LOCK.blocking_lock();
    shared(async |cluster| test(cluster, guard).await);
}

/// Runs a scenario on a dedicated API server, which it may kill. `idle` is added to the timeout, for a phase in which
/// the scenario only waits.
pub fn dedicated_scenario(idle: Duration, test: impl AsyncFnOnce(Cluster, CpuGuard) -> Result<()>) {
    let guard = CPU_LOCK.blocking_lock();
    run_longer(idle, async { test(Cluster::local().await?, guard).await });
}

/// An operator or node process, which is killed when this value is dropped.
pub struct Process {
    child: Child,
    pub admin: SocketAddr,
}

/// Returns a loopback address whose port stays reserved until the test program exits.
pub fn free_addr() -> Result<SocketAddr> {
    Ok(Box::leak(Box::new(Port::reserve()?)).addr())
}

impl World {
    pub async fn new(cluster: &Cluster, tag: &str) -> Result<Self> {
        let namespace = cluster.namespace(tag).await?;
        let name = namespace.name().to_owned();
        let operator = cluster.service_account(&name, "warren-operator").await?;
        let rbac = include_str!("../../../../../operator/yaml/rbac.yaml");
        // Bind the same roles to this namespace's service account, under a unique binding name.
        let binding = "kind: ClusterRoleBinding\nmetadata:\n  name: warren-operator";
        ensure!(rbac.contains(binding), "rbac.yaml does not contain the expected ClusterRoleBinding");
        let rbac = rbac.replace(binding, &format!("{binding}-{name}")).replace("warren-system", &name);
        let kubectl = cluster.kubectl();
        // Of two simultaneous applies, one would fail to create the ClusterRole.
        let _guard = RBAC_LOCK.lock().await;
        kubectl.run_with(&["apply", "-f", "-"], &rbac).await?;
        Ok(Self { kubectl, namespace, operator, dir: tempfile::tempdir()? })
    }

    pub fn name(&self) -> &str {
        self.namespace.name()
    }

    /// The service's domain, which is unique to this test.
    pub fn domain(&self) -> String {
        format!("{}.wonderland.lit", self.name())
    }

    /// The operator's user name in the audit log.
    pub fn user(&self) -> String {
        format!("system:serviceaccount:{}:warren-operator", self.name())
    }

    /// Starts an operator that watches this namespace, or all namespaces.
    pub fn operator(&self, name: &str, all_namespaces: bool) -> Result<Process> {
        let namespace = ["--namespace", self.name()];
        self.operator_with(name, if all_namespaces { &[] } else { &namespace })
    }

    /// Starts an operator with additional arguments.
    pub fn operator_with(&self, name: &str, more: &[&str]) -> Result<Process> {
        let admin = free_addr()?;
        let file = self.operator.display().to_string();
        let mut args = ["--kubeconfig", &file, "--lease-namespace", self.name(), "--name", name, "--control-plaintext"]
            .map(str::to_owned)
            .to_vec();
        args.extend(["--admin".to_owned(), admin.to_string()]);
        args.extend(more.iter().map(|arg| (*arg).to_owned()));
        Process::start("warren-operator", node::program("warren-operator", args)?, admin)
    }

    /// Starts a node on SQLite that gets its configuration from the operator. Nodes with the same name use the same
    /// store.
    pub fn node(&self, name: &str, control: SocketAddr) -> Result<Process> {
        self.node_with(name, control, &["--control-plaintext"])
    }

    /// Starts such a node with the arguments `more`, which must say how its control listener is secured.
    pub fn node_with(&self, name: &str, control: SocketAddr, more: &[&str]) -> Result<Process> {
        let serve = Serve::new(&sqlite(&self.dir.path().join(format!("{name}.db")))).flag("name", name);
        Process::node(serve.flag("control", control).flag("c2s", "off").flag("http", "off").args(more))
    }

    /// Starts one of several nodes that share a PostgreSQL store. Each needs a unique name.
    pub fn postgres_node(name: &str, control: SocketAddr, store: &str) -> Result<Process> {
        Process::node(
            Serve::new(store).member(name).controlled().flag("control", control).flag("reconnect-max", "200ms"),
        )
    }

    /// Starts a node whose control listener requires mutual TLS, and stores the operator's credentials in the Secret
    /// `certificates`.
    pub async fn node_with_tls(&self, name: &str, control: SocketAddr) -> Result<Process> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)?;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let host = format!("chat-control.{}.svc", self.name());
        let cert = CertificateParams::new(vec![host])?.signed_by(&key, &ca)?;
        let texts = [("tls.crt", cert.pem()), ("tls.key", key.serialize_pem()), ("ca.crt", ca.pem())];
        let mut files = Vec::new();
        let mut secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "certificates"}});
        for (file, text) in texts {
            let path = self.dir.path().join(file);
            std::fs::write(&path, &text)?;
            secret["stringData"][file] = json!(text);
            files.push(path.display().to_string());
        }
        self.apply(&secret).await?;
        let tls = ["--tls-cert", &files[0], "--tls-key", &files[1], "--tls-ca", &files[2]];
        self.node_with(name, control, &tls)
    }

    pub async fn apply(&self, object: &Value) -> Result<()> {
        self.kubectl.run_with(&["apply", "-n", self.name(), "-f", "-"], &object.to_string()).await.map(drop)
    }

    /// Creates a MucService that connects to the fake XMPP server `acceptor`, and the Secret for that connection. The
    /// operator deploys no pods for it. Instead, an EndpointSlice points to one node that listens at `control`.
    pub async fn service(&self, acceptor: &Acceptor, control: SocketAddr) -> Result<()> {
        let server = acceptor.addr()?;
        self.apply(&secret("component", SECRET)).await?;
        self.apply(&service(&self.domain(), server)).await?;
        self.apply(&slice("chat", control.port())).await
    }

    /// Returns a MucService with three operator-managed pods, without applying it. Creates the Secrets that it
    /// references.
    pub async fn workload(&self, name: &str, dsn: &str) -> Result<Value> {
        self.apply(&secret("component", SECRET)).await?;
        self.apply(&secret(&format!("{name}-database"), dsn)).await?;
        let pem = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "certificates"},
            "stringData": {"tls.crt": "c", "tls.key": "k", "ca.crt": "a"}});
        self.apply(&pem).await?;
        let mut chat = service(&self.domain(), free_addr()?);
        chat["metadata"]["name"] = json!(name);
        let dsn = json!({"name": format!("{name}-database"), "key": "secret"});
        chat["spec"]["store"] = json!({"postgres": {"dsnSecretRef": dsn}});
        chat["spec"]["tls"] = json!({"secretName": "certificates"});
        chat["spec"]["replicas"] = json!(3);
        Ok(chat)
    }

    pub async fn get(&self, kind: &str, name: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.kubectl.run(&["get", kind, name, "-n", self.name(), "-o", "json"]).await?)?)
    }

    /// Waits until the condition `type_` has `status` for the object's current generation, and returns the condition.
    pub async fn wait_for_condition(&self, kind: &str, name: &str, type_: &str, status: &str) -> Result<Value> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let object = self.get(kind, name).await?;
            let found = condition(&object, type_);
            let current = found["observedGeneration"] == object["metadata"]["generation"];
            if current && found["status"] == status {
                return Ok(found);
            }
            ensure!(Instant::now() < deadline, "{kind} {name} did not reach {type_}={status}: {}", object["status"]);
            sleep(Duration::from_millis(100)).await;
        }
    }
}

pub fn condition(object: &Value, type_: &str) -> Value {
    let all = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
    all.into_iter().find(|c| c["type"] == type_).unwrap_or_default()
}

#[allow(clippy::needless_pass_by_value, reason = "callers pass a json! literal")]
pub fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "warren.chat/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

pub fn secret(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"secret": value}})
}

pub fn service(domain: &str, server: SocketAddr) -> Value {
    object(
        "MucService",
        "chat",
        json!({"domain": domain, "homeDomains": ["wonderland.lit"], "transport": {"component": {
            "host": server.ip().to_string(), "port": server.port(), "secretRef": {"name": "component", "key": "secret"},
        }}}),
    )
}

pub fn room(name: &str, extra_spec: &Value) -> Value {
    let mut spec = json!({"serviceRef": {"name": "chat"}});
    if let (Some(spec), Some(extra_spec)) = (spec.as_object_mut(), extra_spec.as_object()) {
        spec.extend(extra_spec.clone());
    }
    object("FederatedRoom", name, spec)
}

/// Returns an EndpointSlice that points the operator to a node on the local `port`. It uses a host name under
/// `localhost`, because the API server rejects loopback IP addresses.
pub fn slice(service: &str, port: u16) -> Value {
    nth_slice(service, 1, port)
}

/// Returns the `n`th EndpointSlice of a service, with one pod.
pub fn nth_slice(service: &str, n: usize, port: u16) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "FQDN",
        "metadata": {"name": format!("{service}-control-{n}"), "labels": {
            "warren.chat/control": service, "kubernetes.io/service-name": format!("{service}-control"),
        }},
        "ports": [{"name": "control", "port": port}],
        "endpoints": [{"addresses": ["pod-0.localhost"]}],
    })
}

impl Process {
    fn node(serve: Serve) -> Result<Self> {
        let admin = free_addr()?;
        Self::start("muc-node", serve.admin(admin).program()?, admin)
    }

    /// Starts a program of this build, or the one in `WARREN_PROGRAM_DIR`, with which `make bench` selects a release build.
    fn start(name: &str, mut program: Program, admin: SocketAddr) -> Result<Self> {
        if let Some(dir) = std::env::var("WARREN_PROGRAM_DIR").ok().filter(|dir| !dir.is_empty()) {
            program.name = format!("{dir}/{name}").leak();
        }
        Ok(Self { child: Child::start(program)?, admin })
    }

    pub fn log(&self) -> String {
        self.child.log()
    }

    pub fn signal(&mut self, name: &str) -> Result<()> {
        self.child.signal(name)
    }

    /// Waits for the process to exit, and returns whether it succeeded.
    pub async fn wait_for_exit(&mut self) -> Result<bool> {
        Ok(self.child.wait(TIMEOUT).await?.success())
    }

    /// Resident memory in MiB.
    pub fn resident(&self) -> Result<u64> {
        Ok(self.child.resident()? >> 20)
    }

    /// The CPU time that all threads have used, including those that have exited.
    pub fn cpu(&self) -> Result<Duration> {
        self.child.cpu_time()
    }

    /// The sum of a metric over its labels.
    pub async fn metric(&self, name: &str) -> Result<f64> {
        let (_, body) = node::get(self.admin, "/metrics").await?;
        let lines =
            body.lines().filter(|line| line.strip_prefix(name).is_some_and(|rest| rest.starts_with([' ', '{'])));
        let values: Vec<f64> = lines.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect();
        if values.is_empty() {
            bail!("there is no metric {name}:\n{body}");
        }
        Ok(values.iter().sum())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.child.report());
        }
    }
}
