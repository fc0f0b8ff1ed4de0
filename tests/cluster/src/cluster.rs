//! The cluster that tests run against, which is either started locally or external.

use std::{
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Namespace as NamespaceObject;
use kube::{Api, Client, api::PostParams};
use warren_testkit::peers::RunDir;

use crate::{
    apiserver::ApiServer,
    audit::AuditLog,
    definitions, kubeconfig,
    kubectl::Kubectl,
    nodes::{self, Network, Nodes},
    programs::Programs,
    run::eventually_slow,
};

/// An optional feature of a cluster. Tests declare the capabilities that they need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Capability {
    /// Tests may apply CRDs. Without this capability, Warren's CRDs must already be installed.
    Crd,
    /// Tests may create roles and service account tokens.
    Rbac,
    /// Tests may use Lease objects.
    Lease,
    /// The audit log can be read: [`Cluster::audit`].
    Audit,
    /// The garbage collector deletes dependents with their owners, and namespace deletion completes.
    GarbageCollection,
    /// The cluster runs pods.
    Pods,
    /// Tests can kill processes on Kubernetes nodes and disconnect those nodes from the network: [`Cluster::nodes`].
    Machines,
    /// An earlier version of Warren can be installed. `WARREN_BEFORE` names its source directory, and the names of its
    /// images start with `localhost/next`.
    EarlierVersion,
    /// cert-manager is installed. Only an external cluster can have this capability.
    Certificates,
    /// CloudNativePG can be installed from the directory in `WARREN_CLOUDNATIVEPG`.
    CloudNativePg,
}

impl Capability {
    /// Every capability.
    pub const ALL: [Self; 10] = [
        Self::Crd,
        Self::Rbac,
        Self::Lease,
        Self::Audit,
        Self::GarbageCollection,
        Self::Pods,
        Self::Machines,
        Self::EarlierVersion,
        Self::Certificates,
        Self::CloudNativePg,
    ];
    /// The capabilities of a local [`ApiServer`], which has no nodes.
    const API_SERVER: [Self; 4] = [Self::Crd, Self::Rbac, Self::Lease, Self::Audit];

    fn name(self) -> &'static str {
        match self {
            Self::Crd => "crd",
            Self::Rbac => "rbac",
            Self::Lease => "lease",
            Self::Audit => "audit",
            Self::GarbageCollection => "gc",
            Self::Pods => "pods",
            Self::Machines => "machines",
            Self::EarlierVersion => "before",
            Self::Certificates => "certificates",
            Self::CloudNativePg => "cloudnativepg",
        }
    }
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Parses a comma-separated list such as `crd,rbac,lease`.
///
/// # Errors
/// Fails if the list is empty or contains an unknown name.
pub fn parse_capabilities(list: &str) -> Result<BTreeSet<Capability>> {
    let known = Capability::ALL.map(Capability::name).join(", ");
    let named = list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(|name| {
        let found = Capability::ALL.into_iter().find(|c| c.name() == name);
        found.with_context(|| format!("unknown capability {name}; expected one of {known}"))
    });
    let found: BTreeSet<Capability> = named.collect::<Result<_>>()?;
    if found.is_empty() {
        bail!("the list of capabilities is empty; expected at least one of {known}");
    }
    Ok(found)
}

/// The number of PersistentVolumes on the local nodes. A volume is not reused after its claim is deleted.
const VOLUME_COUNT: usize = 64;

/// A cluster and the credentials of its administrator.
#[derive(Debug)]
pub struct Cluster {
    api_server: Option<ApiServer>,
    admin: PathBuf,
    capabilities: BTreeSet<Capability>,
    programs: Programs,
    files: RunDir,
    // Declared last, so that the nodes stop after everything else is dropped.
    nodes: Option<Nodes>,
}

impl Cluster {
    /// Returns the external cluster in `WARREN_KUBECONFIG`, with the capabilities in `WARREN_CAPABILITIES`, or else
    /// starts a local API server. Applies the CRDs, which remain in an external cluster after the tests.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or rejects the CRDs.
    pub async fn find() -> Result<Self> {
        let Some(cluster) = Self::external()? else { return Self::local().await };
        if cluster.capabilities.contains(&Capability::Crd) {
            definitions::install(&cluster.kubectl()).await?;
        }
        Ok(cluster)
    }

    /// Returns a cluster that runs pods: the external cluster if one is configured, or else a local one with two
    /// Kubernetes nodes. The CRDs are not applied, because the Helm chart installs them. An external cluster must
    /// already have the images that `make images` builds. `WARREN_CAPABILITIES` also limits a local cluster.
    ///
    /// # Errors
    /// Fails if the external cluster lacks [`Capability::Pods`], or if the local nodes do not start.
    pub async fn with_pods() -> Result<Self> {
        if let Some(cluster) = Self::external()? {
            ensure!(cluster.capabilities.contains(&Capability::Pods), "WARREN_CAPABILITIES does not list pods");
            return Ok(cluster);
        }
        Self::of_nodes(Nodes::start().await?).await
    }

    /// Starts the cluster `number` on `network`, with one Kubernetes node, ignoring `WARREN_KUBECONFIG`. Tests of
    /// several clusters use this.
    ///
    /// # Errors
    /// Fails if the node does not start.
    pub async fn on_network(network: &Network, number: u8) -> Result<Self> {
        Self::of_nodes(Nodes::start_on(network, number).await?).await
    }

    async fn of_nodes(nodes: Nodes) -> Result<Self> {
        let dns_address = nodes.dns_address();
        let (programs, files, admin) = (Programs::find()?, RunDir::new()?, nodes.admin().to_owned());
        let mut capabilities: BTreeSet<_> = Capability::ALL.into();
        capabilities.remove(&Capability::Certificates);
        if nodes::earlier_version_dir().is_none() {
            capabilities.remove(&Capability::EarlierVersion);
        }
        if nodes::cloudnativepg_dir().is_none() {
            capabilities.remove(&Capability::CloudNativePg);
        }
        if let Ok(list) = std::env::var("WARREN_CAPABILITIES") {
            capabilities = &capabilities & &parse_capabilities(&list)?;
        }
        let cluster = Self { api_server: None, admin, capabilities, programs, files, nodes: Some(nodes) };
        let (rest, volume) =
            include_str!("../nodes.yaml").rsplit_once("---\n").context("nodes.yaml has only one object")?;
        let volumes = (1..=VOLUME_COUNT)
            .map(|n| volume.replace("volume-1", &format!("volume-{n}")).replace("volumes/1", &format!("volumes/{n}")));
        let all = volumes.fold(rest.replace("DNS_ADDRESS", dns_address), |all, volume| all + "---\n" + &volume);
        cluster.kubectl().run_with(&["apply", "-f", "-"], &all).await?;
        let wait = ["rollout", "status", "deployment/coredns", "-n", "kube-system", "--timeout=50s"];
        eventually_slow("CoreDNS is ready", async || cluster.kubectl().run(&wait).await).await?;
        Ok(cluster)
    }

    fn external() -> Result<Option<Self>> {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        let Some(admin) = variable("WARREN_KUBECONFIG") else { return Ok(None) };
        let (programs, files) = (Programs::find()?, RunDir::new()?);
        let list = std::env::var("WARREN_CAPABILITIES")
            .context("WARREN_KUBECONFIG is set, so WARREN_CAPABILITIES must list the capabilities of that cluster")?;
        let capabilities = parse_capabilities(&list)?;
        if let Some(local_only) = [Capability::Audit, Capability::Machines].iter().find(|c| capabilities.contains(c)) {
            bail!("WARREN_CAPABILITIES lists {local_only}, which an external cluster cannot provide");
        }
        // Check the file here, because kubectl falls back to localhost:8080 if it is missing.
        let admin = PathBuf::from(admin);
        kubeconfig::read(&admin).context("WARREN_KUBECONFIG")?;
        Ok(Some(Self { api_server: None, admin, capabilities, programs, files, nodes: None }))
    }

    /// Starts a local API server with the CRDs, ignoring `WARREN_KUBECONFIG`. Tests that kill the API server use this.
    ///
    /// # Errors
    /// Fails if the server does not start or rejects the CRDs.
    pub async fn local() -> Result<Self> {
        let cluster = Self::local_without_crds().await?;
        definitions::install(&cluster.kubectl()).await?;
        Ok(cluster)
    }

    /// Starts a local API server, for tests that install the CRDs themselves.
    ///
    /// # Errors
    /// Fails if the server does not start.
    pub async fn local_without_crds() -> Result<Self> {
        let server = ApiServer::start().await?;
        let (admin, programs, files) = (server.admin().to_owned(), Programs::find()?, RunDir::new()?);
        let capabilities = Capability::API_SERVER.into();
        Ok(Self { api_server: Some(server), admin, capabilities, programs, files, nodes: None })
    }

    /// The local API server, for tests that kill and restart it.
    ///
    /// # Errors
    /// Fails if the cluster is not a local API server.
    pub fn server(&mut self) -> Result<&mut ApiServer> {
        self.api_server.as_mut().context("this cluster is not a local API server")
    }

    /// The Kubernetes nodes of a local cluster. A test that uses them requires [`Capability::Machines`].
    ///
    /// # Errors
    /// Fails if the cluster lacks that capability.
    pub fn nodes(&self) -> Result<&Nodes> {
        self.require(&[Capability::Machines])?;
        self.nodes.as_ref().context("this cluster has no local nodes")
    }

    /// Whether the cluster has the capability.
    pub fn has(&self, capability: Capability) -> bool {
        self.capabilities.contains(&capability)
    }

    /// Checks that the cluster has every capability in `needs`.
    ///
    /// # Errors
    /// Fails if a capability is missing, so that a test never passes without having run. Exclude such a test with
    /// `--skip`.
    pub fn require(&self, needs: &[Capability]) -> Result<()> {
        let missing: Vec<_> = needs.iter().filter(|need| !self.has(**need)).map(ToString::to_string).collect();
        ensure!(
            missing.is_empty(),
            "this cluster lacks the capabilities {}: use another cluster, or exclude the test with --skip",
            missing.join(", ")
        );
        Ok(())
    }

    /// The administrator's kubeconfig file.
    pub fn admin(&self) -> &Path {
        &self.admin
    }

    /// Returns a client that authenticates as the administrator.
    ///
    /// # Errors
    /// Fails if the kubeconfig cannot be loaded.
    pub async fn client(&self) -> Result<Client> {
        kubeconfig::client(&self.admin, None).await
    }

    /// Returns a kubectl that authenticates as the administrator.
    pub fn kubectl(&self) -> Kubectl {
        self.kubectl_as(&self.admin)
    }

    /// Returns a kubectl that uses the given kubeconfig file.
    pub fn kubectl_as(&self, kubeconfig: &Path) -> Kubectl {
        Kubectl::new(self.programs.kubectl, kubeconfig, self.files.path())
    }

    /// Returns a runner for helm that uses the given kubeconfig file. Despite its name, [`Kubectl`] can run helm too.
    pub fn helm_as(&self, kubeconfig: &Path) -> Kubectl {
        Kubectl::new(self.programs.helm, kubeconfig, self.files.path())
    }

    /// The audit log. A test that reads it requires [`Capability::Audit`].
    ///
    /// # Errors
    /// Fails if the cluster lacks that capability.
    pub fn audit(&self) -> Result<AuditLog> {
        self.require(&[Capability::Audit])?;
        let log = self.api_server.as_ref().map(ApiServer::audit).or_else(|| self.nodes.as_ref().map(Nodes::audit));
        log.context("the audit log of an external cluster cannot be read")
    }

    /// Creates a namespace with a generated name that begins with `tag`.
    ///
    /// # Errors
    /// Fails if the API server rejects the request.
    pub async fn namespace(&self, tag: &str) -> Result<Namespace> {
        let mut object = NamespaceObject::default();
        object.metadata.generate_name = Some(format!("{tag}-"));
        let api: Api<NamespaceObject> = Api::all(self.client().await?);
        let name = api.create(&PostParams::default(), &object).await?.metadata.name;
        let name = name.context("the created namespace has no name")?;
        Ok(Namespace { name, delete: self.api_server.is_none().then(|| (self.programs.kubectl, self.admin.clone())) })
    }

    /// Creates a service account and returns the path of a kubeconfig file with its token, which is valid for an hour.
    /// Tests grant its permissions by binding roles to `NAMESPACE:NAME`.
    ///
    /// # Errors
    /// Fails if the API server rejects a request.
    pub async fn service_account(&self, namespace: &str, name: &str) -> Result<PathBuf> {
        let kubectl = self.kubectl();
        kubectl.run(&["create", "serviceaccount", name, "-n", namespace]).await?;
        let token = kubectl.run(&["create", "token", name, "-n", namespace, "--duration=1h"]).await?;
        let path = self.files.path().join(format!("{namespace}-{name}.kubeconfig"));
        kubeconfig::write_with_token(&path, &self.admin, name, token.trim_end())?;
        Ok(path)
    }
}

/// A namespace for one test, which is deleted when this value is dropped.
///
/// On a local [`ApiServer`], the namespace is not deleted. No controller would complete the deletion there, and all
/// data is removed with the server anyway.
#[derive(Debug)]
pub struct Namespace {
    name: String,
    delete: Option<(&'static str, PathBuf)>,
}

impl Namespace {
    /// Refers to a namespace that another program creates and deletes.
    pub fn unowned(name: String) -> Self {
        Self { name, delete: None }
    }

    /// The generated name.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if let Some((kubectl, kubeconfig)) = &self.delete {
            let args = ["delete", "namespace", &self.name, "--wait=false", "--ignore-not-found"];
            let deleted = std::process::Command::new(kubectl).args(args).env("KUBECONFIG", kubeconfig).output();
            if !deleted.is_ok_and(|output| output.status.success()) {
                eprintln!("namespace {} could not be deleted", self.name);
            }
        }
    }
}
