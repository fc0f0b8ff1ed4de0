//! Builds the Deployment of a service.
//!
//! Any change to the pod template restarts the pods. A new setting must therefore leave the template of an existing
//! service unchanged.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment};
use k8s_openapi::api::core::v1::{
    Capabilities, Container, ContainerPort, EnvVar, EnvVarSource, Lifecycle, LifecycleHandler, LocalObjectReference,
    PodSecurityContext, PodSpec, PodTemplateSpec, ResourceRequirements, SeccompProfile, SecretKeySelector,
    SecurityContext, SleepAction, Toleration,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString::Int;
use kube::ResourceExt;
use serde_json::{Value, json};
use warren_crds::MucService;
use warren_crds::build::digest;
use warren_crds::workload::{DATABASE_CA_ENV, PodField, PodTemplate, ResourcesSpec, SERVER_CA_ENV, StoreSpec};

use super::objects::{container_port, default, field_var, labels, matching, non_empty, probe, var, variant};
use super::volumes::Volumes;
use super::{
    ADMIN_PORT, CONTROL_PORT, IpFamily, MESH_PORT, PodDefaults, SERVER_PORT, SecretHashes, certificate_name, clients,
    control_host, inherited_metadata, metadata, selector,
};

/// The Deployment annotation with the operator's version and default image. When it changes, services roll out one at a
/// time.
pub const RELEASE_ANNOTATION: &str = "warren.chat/release";
/// The Deployment annotation with a digest of the service's pod settings. When it changes, the service rolls out
/// immediately.
pub const SPEC_DIGEST_ANNOTATION: &str = "warren.chat/wanted";
/// Name of the volume with the SQLite file.
pub const DATA_VOLUME: &str = "data";
/// Mount path of that volume.
const DATA: &str = "/var/lib/warren";
/// The pods' termination grace period. A graceful shutdown normally takes a few seconds. If neither the XMPP server nor
/// the database responds, it takes 44 s, so Kubernetes kills the pod first. That is safe, because everything that a
/// client has seen is already stored.
///
/// A longer period would slow down namespace deletion: Kubernetes waits for half of the period before it checks the
/// namespace again, even if the pods exit sooner.
const GRACE_SECONDS: i64 = 35;
/// User and group of the process.
const RUN_AS_ID: i64 = 65532;
/// The default resource requests, which suffice for a quiet service. Having requests also protects the pods under node
/// pressure, because the kubelet first evicts pods that have none.
const DEFAULT_REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "128Mi")];

/// A Deployment, and the pod settings that the MucService holds without a schema. Those stay JSON, because a conversion
/// would silently drop a misspelt field, which the API server refuses.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Workload {
    /// The Deployment without those settings.
    pub deployment: Deployment,
    affinity: Option<PodField>,
    spread_constraints: Vec<Value>,
}

impl Workload {
    /// The body for server-side apply.
    pub fn body(&self) -> Value {
        let mut body = json!(self.deployment);
        let pod = &mut body["spec"]["template"]["spec"];
        pod["topologySpreadConstraints"] = json!(self.spread_constraints);
        if let Some(affinity) = &self.affinity {
            pod["affinity"] = json!(affinity);
        }
        body
    }
}

/// Returns the image of a Deployment's only container.
pub fn image_of(deployment: &Deployment) -> Option<&str> {
    deployment.spec.as_ref()?.template.spec.as_ref()?.containers.first()?.image.as_deref()
}

/// The strategy that stops an old pod only after a new one is ready.
pub fn rolling_update() -> DeploymentStrategy {
    let limits = RollingUpdateDeployment { max_surge: Some(Int(1)), max_unavailable: Some(Int(0)) };
    DeploymentStrategy { type_: Some("RollingUpdate".into()), rolling_update: Some(limits) }
}

/// The strategy that stops all old pods first.
pub fn recreate() -> DeploymentStrategy {
    DeploymentStrategy { type_: Some("Recreate".into()), rolling_update: None }
}

pub(super) fn build(
    service: &MucService,
    store: &StoreSpec,
    defaults: &PodDefaults,
    hashes: SecretHashes<'_>,
) -> Workload {
    let spec = &service.spec;
    let template = spec.pod_template.clone().unwrap_or_default();
    let pod = pod(service, store, &template, defaults);
    let mut annotations = template.annotations.clone();
    for (name, hash) in [("warren.chat/database", hashes.dsn), ("warren.chat/token-key", hashes.token_key)] {
        annotations.extend(hash.map(|hash| (name.to_owned(), hash.to_owned())));
    }
    // The digest omits the inherited metadata, so services still take turns when a release changes what is inherited.
    let settings =
        (&spec.image, &spec.resources, &template, store, &spec.tls, spec.replicas, &annotations, &pod.volumes);
    let mut metadata = metadata(service, service.name_any());
    metadata.annotations.get_or_insert_default().extend(labels([
        (RELEASE_ANNOTATION, &format!("{} {}", env!("CARGO_PKG_VERSION"), defaults.image)),
        (SPEC_DIGEST_ANNOTATION, &digest(&settings)[..16]),
    ]));
    let pod_labels = template.labels.clone().into_iter().chain(selector(service)).collect();
    let mut pod_metadata = ObjectMeta { labels: Some(pod_labels), annotations: Some(annotations), ..default() };
    inherited_metadata(&service.metadata).add_to(&mut pod_metadata);
    let spec = DeploymentSpec {
        // If `spec.replicas` is unset, the field is left to an autoscaler or to `kubectl scale` on the Deployment.
        replicas: spec.replicas,
        selector: matching(selector(service)),
        // Only one process may open an SQLite file.
        strategy: Some(if store.sqlite.is_some() { recreate() } else { rolling_update() }),
        min_ready_seconds: Some(15),
        progress_deadline_seconds: Some(900),
        template: PodTemplateSpec { metadata: Some(pod_metadata), spec: Some(pod) },
        ..default()
    };
    Workload {
        deployment: Deployment { metadata, spec: Some(spec), status: None },
        spread_constraints: spread_constraints(service, &template),
        affinity: template.affinity.and_then(non_empty),
    }
}

fn pod(service: &MucService, store: &StoreSpec, template: &PodTemplate, defaults: &PodDefaults) -> PodSpec {
    let spec = &service.spec;
    let mut volumes = Volumes::default();
    let mut env = environment(service, store, defaults.ip_family, &mut volumes);
    // Validation has already rejected user-defined variables that would override the operator's.
    env.extend(template.env.iter().map(|given| var(&given.name, &given.value)));
    // With SQLite, there is no other pod to which clients could reconnect.
    let drain = (spec.clients.is_some() && store.postgres.is_some()).then_some(clients::DRAIN_SECONDS);
    let pre_stop = drain.map(|seconds| LifecycleHandler { sleep: Some(SleepAction { seconds }), ..default() });
    let container = Container {
        name: "muc-node".into(),
        image: Some(spec.image.as_ref().unwrap_or(&defaults.image).clone()),
        args: Some(vec!["serve".into()]),
        env: Some(env),
        ports: Some(ports(service, store)),
        // Probe every second. Other XMPP servers can reach a pod through the Service only after the pod is ready. With
        // slower probes, a FederatedRoom could report `Ready` before users can join it.
        readiness_probe: Some(probe("/ready", 1, 15)),
        // `/live` checks only the event loop, so that a database outage does not restart the pods.
        liveness_probe: Some(probe("/live", 5, 6)),
        lifecycle: non_empty(Lifecycle { pre_stop, ..default() }),
        resources: Some(resources(spec.resources.clone().unwrap_or_default())),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            read_only_root_filesystem: Some(true),
            capabilities: Some(Capabilities { drop: Some(vec!["ALL".into()]), add: None }),
            ..default()
        }),
        volume_mounts: Some(volumes.mounts),
        // After a failure, Kubernetes copies the end of the log into the pod's status. The operator reads the cause
        // there and reports it in the MucService's status.
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        ..default()
    };
    let id = (!template.omit_fixed_ids.unwrap_or(defaults.omit_fixed_ids)).then_some(RUN_AS_ID);
    let tolerations = template.tolerations.iter().cloned().map(|given| Toleration {
        key: given.key,
        operator: given.operator.map(variant),
        value: given.value,
        effect: given.effect.map(variant),
        toleration_seconds: given.toleration_seconds.map(i64::from),
    });
    let pull_secrets = template.image_pull_secrets.iter().map(|it| LocalObjectReference { name: it.name.clone() });
    PodSpec {
        automount_service_account_token: Some(false),
        termination_grace_period_seconds: Some(GRACE_SECONDS + drain.unwrap_or_default()),
        security_context: Some(PodSecurityContext {
            run_as_non_root: Some(true),
            run_as_user: id,
            run_as_group: id,
            fs_group: id,
            seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".into(), ..default() }),
            ..default()
        }),
        containers: vec![container],
        volumes: Some(volumes.sources),
        node_selector: non_empty(template.node_selector.clone()),
        tolerations: non_empty(tolerations.collect()),
        image_pull_secrets: non_empty(pull_secrets.collect()),
        priority_class_name: template.priority_class_name.clone(),
        service_account_name: template.service_account_name.clone(),
        ..default()
    }
}

/// Returns the node's variables, and mounts the files that they name.
fn environment(service: &MucService, store: &StoreSpec, family: IpFamily, volumes: &mut Volumes) -> Vec<EnvVar> {
    let certificate = certificate_name(service).unwrap_or_default();
    let [cert, key, ca] = volumes.mount_keys("tls", &certificate, ["tls.crt", "tls.key", "ca.crt"]);
    let mut env = vec![
        field_var("WARREN_NAME", "metadata.name"),
        var("WARREN_CONTROL", family.listen_address(CONTROL_PORT)),
        var("WARREN_ADMIN", family.listen_address(ADMIN_PORT)),
        var("WARREN_TLS_CERT", cert),
        var("WARREN_TLS_KEY", key),
        var("WARREN_TLS_CA", ca),
        // The domain lets `muc-node` recognise a database that belongs to another service, and refuse to use that
        // database before it has modified anything.
        var("WARREN_DOMAIN", &service.spec.domain),
    ];
    let s2s = service.spec.transport.s2s.as_ref();
    if let Some(tls) = s2s.and_then(|s2s| s2s.tls.as_ref()) {
        let [cert, key] = volumes.mount_keys("server-tls", &tls.secret_name, ["tls.crt", "tls.key"]);
        env.extend([var("WARREN_S2S_CERT", cert), var("WARREN_S2S_KEY", key)]);
    }
    if let Some(ca) = s2s.and_then(|s2s| s2s.ca_secret_ref.as_ref()) {
        env.push(var(SERVER_CA_ENV, volumes.mount_key_as("server-ca", ca, "ca.crt")));
    }
    if let Some(sqlite) = &store.sqlite {
        volumes.mount_claim(DATA_VOLUME, &sqlite.claim_name, DATA);
        env.push(var("WARREN_STORE", format!("sqlite:{DATA}/rooms.db")));
    }
    if let Some(postgres) = &store.postgres {
        let dsn = postgres.dsn_secret_ref.clone();
        let secret_key_ref = Some(SecretKeySelector { name: dsn.name, key: dsn.key, optional: None });
        let value_from = Some(EnvVarSource { secret_key_ref, ..default() });
        env.extend([
            EnvVar { name: "WARREN_STORE".into(), value_from, value: None },
            var("WARREN_MESH", family.listen_address(MESH_PORT)),
            // Must precede `WARREN_MESH_ADDRESS`, because Kubernetes expands only variables that are defined earlier.
            field_var("POD_IP", "status.podIP"),
            var("WARREN_MESH_ADDRESS", family.pod_address(MESH_PORT)),
            // The host name to expect in the other pods' certificates. All pods share one certificate, which they use
            // both among themselves and with the operator.
            var("WARREN_MESH_NAME", control_host(&service.namespace().unwrap_or_default(), &service.name_any())),
        ]);
        if let Some(ca) = &postgres.ca_secret_ref {
            let [root, mode] = DATABASE_CA_ENV;
            env.extend([var(root, volumes.mount_key_as("database-ca", ca, "ca.crt")), var(mode, "verify-full")]);
        }
    }
    env.extend(service.spec.clients.iter().flat_map(|spec| clients::environment(spec, volumes)));
    env
}

fn ports(service: &MucService, store: &StoreSpec) -> Vec<ContainerPort> {
    let mut ports = vec![container_port("control", CONTROL_PORT), container_port("admin", ADMIN_PORT)];
    ports.extend(store.postgres.as_ref().map(|_| container_port("mesh", MESH_PORT)));
    ports.extend(service.spec.transport.s2s.as_ref().map(|_| container_port("xmpp-server", SERVER_PORT)));
    ports.extend(service.spec.clients.iter().flat_map(clients::container_ports));
    ports
}

fn resources(given: ResourcesSpec) -> ResourceRequirements {
    let [mut requests, limits] = [given.requests, given.limits].map(|amounts| {
        let amounts = amounts.into_iter().flat_map(|it| [("cpu", it.cpu), ("memory", it.memory)]);
        amounts.filter_map(|(name, amount)| Some((name.to_owned(), Quantity(amount?)))).collect::<BTreeMap<_, _>>()
    });
    // If the user has set a limit, add no default request, because Kubernetes then uses the limit as the request.
    for (name, amount) in DEFAULT_REQUESTS.into_iter().filter(|(name, _)| !limits.contains_key(*name)) {
        requests.entry(name.into()).or_insert_with(|| Quantity(amount.into()));
    }
    ResourceRequirements { requests: non_empty(requests), limits: non_empty(limits), claims: None }
}

/// The user's constraints, and a preference for different Kubernetes nodes unless one of them covers that.
fn spread_constraints(service: &MucService, template: &PodTemplate) -> Vec<Value> {
    const HOSTNAME: &str = "kubernetes.io/hostname";
    let mut constraints: Vec<Value> = template.topology_spread_constraints.iter().map(|given| json!(given)).collect();
    if constraints.iter().all(|constraint| constraint["topologyKey"] != HOSTNAME) {
        constraints.push(json!({"maxSkew": 1, "topologyKey": HOSTNAME, "whenUnsatisfiable": "ScheduleAnyway"}));
    }
    for constraint in constraints.iter_mut().filter(|constraint| constraint["labelSelector"].is_null()) {
        constraint["labelSelector"] = json!(matching(selector(service)));
        // Spread only the pods of the same template revision. Older pods are about to be replaced.
        if constraint["matchLabelKeys"].is_null() {
            constraint["matchLabelKeys"] = json!(["pod-template-hash"]);
        }
    }
    constraints
}
