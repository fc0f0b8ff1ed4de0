//! The cluster that tests run against: ours, or one that is given.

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
    apiserver::ApiServer, audit::AuditLog, definitions, kubeconfig, kubectl::Kubectl, nodes, nodes::Nodes,
    programs::Programs,
};

/// What a cluster can do. Tests name what they need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Capability {
    /// Definitions of kinds may be applied; without it those of ours must be there.
    Crd,
    /// Roles, and service accounts' tokens.
    Rbac,
    /// Leases.
    Lease,
    /// The audit log can be read: [`Cluster::audit`].
    Audit,
    /// Objects go with their owners, and deleted namespaces go.
    GarbageCollection,
    /// Pods run.
    Pods,
    /// Processes on nodes can be killed, and cables pulled: [`Cluster::nodes`].
    Machines,
    /// An earlier version can be installed: `WARREN_BEFORE` is its source, and its images are in `localhost/before`.
    Before,
    /// cert-manager issues certificates. None of our own has it.
    Certificates,
}

impl Capability {
    /// All there are.
    pub const ALL: [Self; 9] = [
        Self::Crd,
        Self::Rbac,
        Self::Lease,
        Self::Audit,
        Self::GarbageCollection,
        Self::Pods,
        Self::Machines,
        Self::Before,
        Self::Certificates,
    ];
    /// What an [`ApiServer`] alone can do.
    const OURS: [Self; 4] = [Self::Crd, Self::Rbac, Self::Lease, Self::Audit];

    fn name(self) -> &'static str {
        match self {
            Self::Crd => "crd",
            Self::Rbac => "rbac",
            Self::Lease => "lease",
            Self::Audit => "audit",
            Self::GarbageCollection => "gc",
            Self::Pods => "pods",
            Self::Machines => "machines",
            Self::Before => "before",
            Self::Certificates => "certificates",
        }
    }
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Reads a list such as `crd,rbac,lease`.
///
/// # Errors
/// When a name is unknown, or there is none.
pub fn capabilities(list: &str) -> Result<BTreeSet<Capability>> {
    let known = Capability::ALL.map(Capability::name).join(", ");
    let named = list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(|name| {
        let found = Capability::ALL.into_iter().find(|c| c.name() == name);
        found.with_context(|| format!("there is no capability {name}; known are {known}"))
    });
    let found: BTreeSet<Capability> = named.collect::<Result<_>>()?;
    if found.is_empty() {
        bail!("a cluster without capabilities cannot run any test; known are {known}");
    }
    Ok(found)
}

/// Volumes of our own nodes; each is used once.
const VOLUMES: usize = 12;

/// A cluster with the definitions of the three kinds, and its administrator.
#[derive(Debug)]
pub struct Cluster {
    ours: Option<ApiServer>,
    admin: PathBuf,
    capabilities: BTreeSet<Capability>,
    programs: Programs,
    files: RunDir,
    // Last: it ends when nobody writes any more.
    nodes: Option<Nodes>,
}

impl Cluster {
    /// The cluster that `WARREN_KUBECONFIG` names, with the capabilities that `WARREN_CAPABILITIES` lists; without it,
    /// one of our own. The definitions are applied; in a cluster that is not ours they stay.
    ///
    /// # Errors
    /// When there is none, or it does not take the definitions.
    pub async fn find() -> Result<Self> {
        let Some(cluster) = Self::given()? else { return Self::own().await };
        if cluster.capabilities.contains(&Capability::Crd) {
            definitions::install(&cluster.kubectl()).await?;
        }
        Ok(cluster)
    }

    /// A cluster whose pods run: the one that is given, or else nodes of our own. The definitions are not there: the chart
    /// brings them. Images are those of `make images`, which a given cluster must have.
    ///
    /// # Errors
    /// When the given one has no pods, or ours do not start.
    pub async fn with_pods() -> Result<Self> {
        if let Some(cluster) = Self::given()? {
            ensure!(cluster.capabilities.contains(&Capability::Pods), "WARREN_CAPABILITIES does not list pods");
            return Ok(cluster);
        }
        let nodes = Nodes::start().await?;
        let (programs, files, admin) = (Programs::find()?, RunDir::new()?, nodes.admin().to_owned());
        let mut capabilities: BTreeSet<_> = Capability::ALL.into();
        capabilities.remove(&Capability::Certificates);
        if nodes::before().is_none() {
            capabilities.remove(&Capability::Before);
        }
        let cluster = Self { ours: None, admin, capabilities, programs, files, nodes: Some(nodes) };
        let (rest, volume) = include_str!("../nodes.yaml").rsplit_once("---\n").context("nodes.yaml is one object")?;
        let volumes = (1..=VOLUMES)
            .map(|n| volume.replace("volume-1", &format!("volume-{n}")).replace("volumes/1", &format!("volumes/{n}")));
        let all = volumes.fold(rest.to_owned(), |all, volume| all + "---\n" + &volume);
        cluster.kubectl().run_with(&["apply", "-f", "-"], &all).await?;
        cluster
            .kubectl()
            .run(&["rollout", "status", "deployment/coredns", "-n", "kube-system", "--timeout=50s"])
            .await?;
        Ok(cluster)
    }

    fn given() -> Result<Option<Self>> {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        let Some(admin) = variable("WARREN_KUBECONFIG") else { return Ok(None) };
        let (programs, files) = (Programs::find()?, RunDir::new()?);
        let list = std::env::var("WARREN_CAPABILITIES")
            .context("WARREN_KUBECONFIG is set: then WARREN_CAPABILITIES says what that cluster can do")?;
        let capabilities = capabilities(&list)?;
        if let Some(ours) = [Capability::Audit, Capability::Machines].iter().find(|ours| capabilities.contains(ours)) {
            bail!("WARREN_CAPABILITIES lists {ours}: only a cluster that the tests have started has that");
        }
        // kubectl would take a missing file for a cluster on localhost:8080.
        let admin = PathBuf::from(admin);
        kubeconfig::read(&admin).context("WARREN_KUBECONFIG")?;
        Ok(Some(Self { ours: None, admin, capabilities, programs, files, nodes: None }))
    }

    /// A cluster of our own, whatever the environment names, with the definitions: for tests that kill its server.
    ///
    /// # Errors
    /// When it does not start, or does not take the definitions.
    pub async fn own() -> Result<Self> {
        let server = ApiServer::start().await?;
        let (admin, programs, files) = (server.admin().to_owned(), Programs::find()?, RunDir::new()?);
        let capabilities = Capability::OURS.into();
        let cluster = Self { ours: Some(server), admin, capabilities, programs, files, nodes: None };
        definitions::install(&cluster.kubectl()).await?;
        Ok(cluster)
    }

    /// The server, to be killed and started again.
    ///
    /// # Errors
    /// When the cluster is not ours.
    pub fn server(&mut self) -> Result<&mut ApiServer> {
        self.ours.as_mut().context("the server of this cluster is not ours")
    }

    /// The machines; a test that needs them says so with [`Capability::Machines`].
    ///
    /// # Errors
    /// When they are not ours.
    pub fn nodes(&self) -> Result<&Nodes> {
        self.nodes.as_ref().context("the nodes of this cluster are not ours")
    }

    /// Whether the cluster can do this.
    pub fn has(&self, capability: Capability) -> bool {
        self.capabilities.contains(&capability)
    }

    /// Checks that the cluster has all of `needs`.
    ///
    /// # Errors
    /// When a capability is missing. The test fails rather than passes without having run; leave it out with `--skip`.
    pub fn require(&self, needs: &[Capability]) -> Result<()> {
        let missing: Vec<_> = needs.iter().filter(|need| !self.has(**need)).map(ToString::to_string).collect();
        ensure!(
            missing.is_empty(),
            "this cluster has no {}: use another cluster, or leave the test out with --skip",
            missing.join(", ")
        );
        Ok(())
    }

    /// Kubeconfig file of the administrator.
    pub fn admin(&self) -> &Path {
        &self.admin
    }

    /// A client for the administrator.
    ///
    /// # Errors
    /// When the kubeconfig makes none.
    pub async fn client(&self) -> Result<Client> {
        kubeconfig::client(&self.admin, None).await
    }

    /// kubectl for the administrator.
    pub fn kubectl(&self) -> Kubectl {
        self.kubectl_as(&self.admin)
    }

    /// kubectl for the user of a kubeconfig file.
    pub fn kubectl_as(&self, kubeconfig: &Path) -> Kubectl {
        Kubectl::new(self.programs.kubectl, kubeconfig, self.files.path())
    }

    /// helm for the user of a kubeconfig file: it is run as kubectl is.
    pub fn helm_as(&self, kubeconfig: &Path) -> Kubectl {
        Kubectl::new(self.programs.helm, kubeconfig, self.files.path())
    }

    /// Who asked for what; a test that asks needs [`Capability::Audit`].
    ///
    /// # Errors
    /// When the cluster is not ours.
    pub fn audit(&self) -> Result<AuditLog> {
        let ours = self.ours.as_ref().map(ApiServer::audit).or_else(|| self.nodes.as_ref().map(Nodes::audit));
        ours.context("the audit log of this cluster cannot be read")
    }

    /// Makes a namespace with a new name that begins with `tag`.
    ///
    /// # Errors
    /// When the server refuses it.
    pub async fn namespace(&self, tag: &str) -> Result<Namespace> {
        let mut object = NamespaceObject::default();
        object.metadata.generate_name = Some(format!("{tag}-"));
        let api: Api<NamespaceObject> = Api::all(self.client().await?);
        let name = api.create(&PostParams::default(), &object).await?.metadata.name;
        let name = name.context("the server has given a namespace no name")?;
        Ok(Namespace { name, delete: self.ours.is_none().then(|| (self.programs.kubectl, self.admin.clone())) })
    }

    /// Makes a service account and returns the path of a kubeconfig file with a token for it, good for an hour. What it
    /// may do, tests say with roles for `NAMESPACE:NAME`.
    ///
    /// # Errors
    /// When the server refuses it.
    pub async fn service_account(&self, namespace: &str, name: &str) -> Result<PathBuf> {
        let kubectl = self.kubectl();
        kubectl.run(&["create", "serviceaccount", name, "-n", namespace]).await?;
        let token = kubectl.run(&["create", "token", name, "-n", namespace, "--duration=1h"]).await?;
        let path = self.files.path().join(format!("{namespace}-{name}.kubeconfig"));
        kubeconfig::write_like(&path, &self.admin, name, token.trim_end())?;
        Ok(path)
    }
}

/// A namespace of one test. In a cluster that is not ours it is deleted when this value is dropped; in ours nothing
/// would clear it, and all goes with the server.
#[derive(Debug)]
pub struct Namespace {
    name: String,
    delete: Option<(&'static str, PathBuf)>,
}

impl Namespace {
    /// Its name.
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
