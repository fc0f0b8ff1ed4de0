//! Builds the Kubernetes objects that a `MucService` owns, called its children: its Deployment, Services, certificate
//! Secret, NetworkPolicy and PodDisruptionBudget. This module performs no I/O.

mod clients;
mod inherit;
mod ip_family;
mod volumes;

use serde_json::{Value, json};
use warren_crds::MucService;
use warren_crds::build::digest;
use warren_crds::workload::{Amounts, DATABASE_CA_ENV, PodTemplate, SERVER_CA_ENV, ServiceType, StoreSpec};

use crate::{CONTROL_LABEL, NAME};

pub use inherit::{InheritedMetadata, inherited_metadata};
pub use ip_family::IpFamily;
use volumes::Volumes;

/// Port of the control listener, the gRPC server through which the operator configures a pod.
pub const CONTROL_PORT: u16 = 9190;
/// Port of the mesh, which connects the pods of one service.
pub const MESH_PORT: u16 = 9182;
/// Port for other XMPP servers in S2S mode.
const SERVER_PORT: u16 = 5269;
/// Port of the admin listener, which serves the health probes and the metrics.
pub const ADMIN_PORT: u16 = 9180;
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
const GRACE_SECONDS: u32 = 35;
/// User and group of the process.
const RUN_AS_ID: i64 = 65532;
/// The default resource requests, which suffice for a quiet service. Having requests also protects the pods under node
/// pressure, because the kubelet first evicts pods that have none.
const DEFAULT_REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "128Mi")];
/// The Deployment annotation with the operator's version and default image. When it changes, services roll out one at a
/// time.
pub const RELEASE_ANNOTATION: &str = "warren.chat/release";
/// The Deployment annotation with a digest of the service's pod settings. When it changes, the service rolls out
/// immediately.
pub const SPEC_DIGEST_ANNOTATION: &str = "warren.chat/wanted";

/// Name of the control Service, the headless Service through which the operator finds the pods of the MucService
/// `service`.
pub fn control_name(service: &str) -> String {
    service_object_name(service, "-control")
}

/// Name of the Service that other XMPP servers connect to.
pub fn public_name(service: &str) -> String {
    service_object_name(service, "")
}

/// Names of the Services that a MucService owns only with certain settings.
pub fn optional_service_names(service: &str) -> [String; 3] {
    [public_name(service), clients::clients_name(service), clients::web_name(service)]
}

/// Returns the name of a Kubernetes Service for the MucService `service`: normally `service` followed by `suffix`.
///
/// The result must be an RFC 1035 label, but a MucService's name may be too long for that, contain dots or begin with a
/// digit. Such a name is shortened, and a hash keeps it unique.
fn service_object_name(service: &str, suffix: &str) -> String {
    const MAX_LABEL_LENGTH: usize = 63;
    let name = format!("{service}{suffix}");
    if name.len() <= MAX_LABEL_LENGTH && name.starts_with(|c: char| c.is_ascii_lowercase()) && !name.contains('.') {
        return name;
    }
    let stem: String = service.replace('.', "-").chars().take(40).collect();
    format!("muc-{stem}-{}{suffix}", &digest(&service)[..8])
}

/// Host name for which the pods' certificate must be valid.
pub fn control_host(namespace: &str, service: &str) -> String {
    format!("{}.{namespace}.svc", control_name(service))
}

/// Name of the Secret with the certificate for mutual TLS between the operator and the pods. This is the Secret in
/// `spec.tls`, or else a generated one if the operator manages the pods (`spec.store` is set).
pub fn certificate_name(service: &MucService) -> Option<String> {
    let name = service.metadata.name.as_deref().unwrap_or_default();
    match &service.spec.tls {
        Some(tls) => Some(tls.secret_name.clone()),
        None => service.spec.store.as_ref().map(|_| format!("{}-tls", control_name(name))),
    }
}

/// The desired state of an object that a `MucService` owns.
#[derive(Clone, Debug, PartialEq)]
pub struct Child {
    /// `Secret`, `Service`, `Deployment`, `PodDisruptionBudget` or `NetworkPolicy`.
    pub kind: &'static str,
    /// The object's name, in the namespace of the service.
    pub name: String,
    /// The body for server-side apply. Fields that it omits are left to other managers.
    pub body: Value,
}

/// The operator's settings for the pods of all services.
#[derive(Clone, Debug, Default)]
pub struct PodDefaults {
    /// The image for services without `spec.image`.
    pub image: String,
    /// The value for services without `spec.podTemplate.omitFixedIds`.
    pub omit_fixed_ids: bool,
    /// The cluster's primary IP family.
    pub ip_family: IpFamily,
}

/// Hashes of the secret values that a node reads only at startup. They go into the pod template, so that a change of a
/// value replaces the pods.
#[derive(Clone, Copy, Debug, Default)]
pub struct SecretHashes<'a> {
    /// The hash of the database connection string.
    pub dsn: Option<&'a str>,
    /// The hash of the key that encrypts refresh tokens.
    pub token_key: Option<&'a str>,
}

/// Builds the Kubernetes objects that a MucService owns.
pub fn children(service: &MucService, defaults: &PodDefaults, hashes: SecretHashes<'_>) -> Vec<Child> {
    let mut all = vec![control_service(service)];
    if let Some(store) = &service.spec.store {
        if service.spec.tls.is_none() {
            all.push(certificate_secret(service));
        }
        if service.spec.transport.s2s.is_some() {
            all.push(public_service(service));
        }
        if let Some(spec) = &service.spec.clients {
            all.extend(clients::services(service, spec));
        }
        all.extend([deployment(service, store, defaults, hashes), network_policy(service)]);
        // A disruption budget is needed only for several pods. If `spec.replicas` is unset, an autoscaler may run
        // several.
        if store.postgres.is_some() && service.spec.replicas.is_none_or(|replicas| replicas > 1) {
            all.push(disruption_budget(service));
        }
    }
    // This leaves the spec digest alone, so services still take turns when a release changes what is inherited.
    let inherited = inherited_metadata(&service.metadata);
    for child in &mut all {
        inherited.add_to(&mut child.body["metadata"]);
        if let Some(pod) = child.body.pointer_mut("/spec/template/metadata") {
            inherited.add_to(pod);
        }
    }
    all
}

fn selector(service: &MucService) -> Value {
    json!({"app.kubernetes.io/name": "muc-node", "app.kubernetes.io/instance": service.metadata.name})
}

/// The pods' label selector in string form, as autoscalers read it from the scale subresource.
pub fn selector_text(service: &MucService) -> String {
    let name = service.metadata.name.as_deref().unwrap_or_default();
    format!("app.kubernetes.io/instance={name},app.kubernetes.io/name=muc-node")
}

fn metadata(service: &MucService, name: &str) -> Value {
    let meta = &service.metadata;
    json!({
        "name": name,
        "namespace": meta.namespace,
        "labels": {
            "app.kubernetes.io/name": "muc-node",
            "app.kubernetes.io/instance": meta.name,
            "app.kubernetes.io/part-of": "warren",
            "app.kubernetes.io/managed-by": NAME,
        },
        "ownerReferences": [{
            "apiVersion": "warren.chat/v1alpha1", "kind": "MucService", "name": meta.name, "uid": meta.uid,
            // `blockOwnerDeletion` is omitted. An API server that checks the permission to set that field rejects it
            // for up to 30 s after the owner's CRD is installed.
            "controller": true,
        }],
    })
}

fn control_service(service: &MucService) -> Child {
    let name = control_name(service.metadata.name.as_deref().unwrap_or_default());
    let mut metadata = metadata(service, &name);
    // EndpointSlices inherit the labels of their Service.
    metadata["labels"][CONTROL_LABEL] = json!(service.metadata.name);
    let mut ports = vec![json!({"name": "control", "port": CONTROL_PORT, "protocol": "TCP"})];
    if service.spec.store.as_ref().is_some_and(|store| store.postgres.is_some()) {
        // The pods connect to each other by address. Istio's sidecars route that only for a port of a headless Service.
        ports.push(json!({"name": "mesh", "port": MESH_PORT, "protocol": "TCP", "appProtocol": "tcp"}));
    }
    let mut spec = json!({
        "clusterIP": "None",
        "ports": ports,
        // Pods become ready only after they receive their configuration through this Service.
        "publishNotReadyAddresses": true,
    });
    if service.spec.store.is_some() {
        spec["selector"] = selector(service);
    }
    let body = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Child { kind: "Service", name, body }
}

/// Builds the Service to which other XMPP servers connect.
fn public_service(service: &MucService) -> Child {
    let name = public_name(service.metadata.name.as_deref().unwrap_or_default());
    let networking = service.spec.networking.clone().unwrap_or_default();
    let mut metadata = metadata(service, &name);
    metadata["annotations"] = json!(networking.annotations);
    let mut spec = json!({
        "type": networking.service_type,
        "ipFamilyPolicy": networking.ip_family_policy,
        "selector": selector(service),
        // Cluster DNS derives an SRV record from the port's name.
        "ports": [{"name": "xmpp-server", "port": SERVER_PORT, "protocol": "TCP"}],
    });
    if networking.service_type != ServiceType::ClusterIP {
        spec["externalTrafficPolicy"] = json!(networking.external_traffic_policy);
    }
    configure_load_balancer(
        &mut spec,
        networking.load_balancer_class.as_deref(),
        &networking.load_balancer_source_ranges,
    );
    if let Some(port) = networking.node_port {
        spec["ports"][0]["nodePort"] = json!(port);
    }
    let body = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Child { kind: "Service", name, body }
}

fn configure_load_balancer(spec: &mut Value, class: Option<&str>, source_ranges: &[String]) {
    if let Some(class) = class {
        spec["loadBalancerClass"] = json!(class);
    }
    if !source_ranges.is_empty() {
        spec["loadBalancerSourceRanges"] = json!(source_ranges);
    }
}

/// Builds the certificate Secret without its data, which `certificates::ensure` adds.
fn certificate_secret(service: &MucService) -> Child {
    let name = certificate_name(service).unwrap_or_default();
    let body = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata(service, &name)});
    Child { kind: "Secret", name, body }
}

/// The strategy that stops an old pod only after a new one is ready.
pub fn rolling_update() -> Value {
    json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}})
}

/// Builds the Deployment.
///
/// Any change to the pod template restarts the pods, and `spec.image` may pin an image of an earlier release. A new
/// setting must therefore leave the template of an existing service unchanged.
fn deployment(service: &MucService, store: &StoreSpec, defaults: &PodDefaults, hashes: SecretHashes<'_>) -> Child {
    let PodDefaults { image, ip_family, .. } = defaults;
    let name = service.metadata.name.clone().unwrap_or_default();
    let spec = &service.spec;
    let template = spec.pod_template.clone().unwrap_or_default();
    let mut volumes = Volumes::default();
    let certificate = certificate_name(service).unwrap_or_default();
    let [cert, key, ca] = volumes.mount_keys("tls", &certificate, ["tls.crt", "tls.key", "ca.crt"]);
    let mut env = vec![
        json!({"name": "WARREN_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}),
        json!({"name": "WARREN_CONTROL", "value": ip_family.listen_address(CONTROL_PORT)}),
        json!({"name": "WARREN_ADMIN", "value": ip_family.listen_address(ADMIN_PORT)}),
        json!({"name": "WARREN_TLS_CERT", "value": cert}),
        json!({"name": "WARREN_TLS_KEY", "value": key}),
        json!({"name": "WARREN_TLS_CA", "value": ca}),
        // The domain lets `muc-node` recognise a database that belongs to another service, and refuse to use that
        // database before it has modified anything.
        json!({"name": "WARREN_DOMAIN", "value": spec.domain}),
    ];
    if let Some(tls) = spec.transport.s2s.as_ref().and_then(|s2s| s2s.tls.as_ref()) {
        let [cert, key] = volumes.mount_keys("server-tls", &tls.secret_name, ["tls.crt", "tls.key"]);
        env.extend([
            json!({"name": "WARREN_S2S_CERT", "value": cert}),
            json!({"name": "WARREN_S2S_KEY", "value": key}),
        ]);
    }
    if let Some(ca) = spec.transport.s2s.as_ref().and_then(|s2s| s2s.ca_secret_ref.as_ref()) {
        let file = volumes.mount_key_as("server-ca", ca, "ca.crt");
        env.push(json!({"name": SERVER_CA_ENV, "value": file}));
    }
    // During a rolling update, rooms move from old pods to new ones, one pod at a time. With SQLite, the strategy is
    // `Recreate` instead, because only one process may open the database file.
    let mut strategy = rolling_update();
    if let Some(sqlite) = &store.sqlite {
        volumes.mount_claim(DATA_VOLUME, &sqlite.claim_name, DATA);
        env.push(json!({"name": "WARREN_STORE", "value": format!("sqlite:{DATA}/rooms.db")}));
        strategy = json!({"type": "Recreate"});
    }
    let mut ports = vec![
        json!({"name": "control", "containerPort": CONTROL_PORT, "protocol": "TCP"}),
        json!({"name": "admin", "containerPort": ADMIN_PORT, "protocol": "TCP"}),
    ];
    if let Some(postgres) = &store.postgres {
        let reference = &postgres.dsn_secret_ref;
        let source = json!({"secretKeyRef": {"name": reference.name, "key": reference.key}});
        let namespace = service.metadata.namespace.as_deref().unwrap_or_default();
        env.extend([
            json!({"name": "WARREN_STORE", "valueFrom": source}),
            json!({"name": "WARREN_MESH", "value": ip_family.listen_address(MESH_PORT)}),
            // Must precede `WARREN_MESH_ADDRESS`, because Kubernetes expands only variables that are defined earlier.
            json!({"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}),
            json!({"name": "WARREN_MESH_ADDRESS", "value": ip_family.pod_address(MESH_PORT)}),
            // The host name to expect in the other pods' certificates. All pods share one certificate, which they use
            // both among themselves and with the operator.
            json!({"name": "WARREN_MESH_NAME", "value": control_host(namespace, &name)}),
        ]);
        if let Some(ca) = &postgres.ca_secret_ref {
            let file = volumes.mount_key_as("database-ca", ca, "ca.crt");
            let [root, mode] = DATABASE_CA_ENV;
            env.extend([json!({"name": root, "value": file}), json!({"name": mode, "value": "verify-full"})]);
        }
        ports.push(json!({"name": "mesh", "containerPort": MESH_PORT, "protocol": "TCP"}));
    }
    if spec.transport.s2s.is_some() {
        ports.push(json!({"name": "xmpp-server", "containerPort": SERVER_PORT, "protocol": "TCP"}));
    }
    if let Some(clients) = &spec.clients {
        ports.extend(clients::container_ports(clients));
        env.extend(clients::listener_env(clients));
        env.extend(clients::mount_secrets(clients, &mut volumes));
    }
    // Validation has already rejected user-defined variables that would override the ones above.
    env.extend(template.env.iter().map(|var| json!(var)));
    let (volumes, mounts) = volumes.into_lists();
    let probe = |path: &str, seconds: u32, failures: u32| json!({"httpGet": {"path": path, "port": "admin"}, "periodSeconds": seconds, "failureThreshold": failures});
    let mut container = json!({
        "name": "muc-node",
        "image": spec.image.as_deref().unwrap_or(image),
        "args": ["serve"],
        "env": env,
        "ports": ports,
        // Probe every second. Other XMPP servers can reach a pod through the Service only after the pod is ready. With
        // slower probes, a FederatedRoom could report `Ready` before users can join it.
        "readinessProbe": probe("/ready", 1, 15),
        // `/live` checks only the event loop, so that a database outage does not restart the pods.
        "livenessProbe": probe("/live", 5, 6),
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": mounts,
        // After a failure, Kubernetes copies the end of the log into the pod's status. The operator reads the cause
        // there and reports it in the MucService's status.
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    // With SQLite, there is no other pod to which clients could reconnect.
    let drain_seconds = if spec.clients.is_some() && store.postgres.is_some() { clients::DRAIN_SECONDS } else { 0 };
    if drain_seconds > 0 {
        container["lifecycle"] = json!({"preStop": {"sleep": {"seconds": drain_seconds}}});
    }
    let resources = spec.resources.clone().unwrap_or_default();
    for (resource, amount) in DEFAULT_REQUESTS {
        // If the user has set a limit, add no default request, because Kubernetes then uses the limit as the request.
        let limits = json!(resources.limits);
        if limits[resource].is_null() {
            container["resources"]["requests"][resource] = json!(amount);
        }
    }
    for (field, amounts) in [("requests", resources.requests), ("limits", resources.limits)] {
        if let Some(Amounts { cpu, memory }) = amounts {
            let given = [("cpu", cpu), ("memory", memory)].into_iter().filter_map(|(k, v)| Some((k.to_owned(), v?)));
            for (resource, amount) in given {
                container["resources"][field][resource] = json!(amount);
            }
        }
    }
    let mut annotations = template.annotations.clone();
    for (name, hash) in [("warren.chat/database", hashes.dsn), ("warren.chat/token-key", hashes.token_key)] {
        annotations.extend(hash.map(|hash| (name.to_owned(), hash.to_owned())));
    }
    let mut metadata = metadata(service, &name);
    metadata["annotations"] = json!({
        RELEASE_ANNOTATION: format!("{} {image}", env!("CARGO_PKG_VERSION")),
        SPEC_DIGEST_ANNOTATION: digest(&(&spec.image, &spec.resources, &template, store, &spec.tls, spec.replicas, &annotations, &volumes))[..16],
    });
    let mut body = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": metadata,
        "spec": {
            "selector": {"matchLabels": selector(service)},
            "strategy": strategy,
            "minReadySeconds": 15,
            "progressDeadlineSeconds": 900,
            "template": {
                "metadata": {"labels": pod_labels(service, &template), "annotations": annotations},
                "spec": {
                    "automountServiceAccountToken": false,
                    "terminationGracePeriodSeconds": GRACE_SECONDS + drain_seconds,
                    "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
                    "topologySpreadConstraints": spread_constraints(service, &template),
                    "containers": [container],
                    "volumes": volumes,
                },
            },
        },
    });
    let pod = &mut body["spec"]["template"]["spec"];
    if !template.omit_fixed_ids.unwrap_or(defaults.omit_fixed_ids) {
        for field in ["runAsUser", "runAsGroup", "fsGroup"] {
            pod["securityContext"][field] = json!(RUN_AS_ID);
        }
    }
    for (field, value) in [
        ("nodeSelector", json!(template.node_selector)),
        ("tolerations", json!(template.tolerations)),
        ("affinity", json!(template.affinity)),
        ("imagePullSecrets", json!(template.image_pull_secrets)),
        ("priorityClassName", json!(template.priority_class_name)),
        ("serviceAccountName", json!(template.service_account_name)),
    ] {
        let given = value.as_array().is_none_or(|list| !list.is_empty())
            && value.as_object().is_none_or(|object| !object.is_empty());
        if given && !value.is_null() {
            pod[field] = value;
        }
    }
    // If `spec.replicas` is unset, the field is left to an autoscaler or to `kubectl scale` on the Deployment.
    if let Some(replicas) = spec.replicas {
        body["spec"]["replicas"] = json!(replicas);
    }
    Child { kind: "Deployment", name, body }
}

/// The user's labels and the selector's, which take precedence.
fn pod_labels(service: &MucService, template: &PodTemplate) -> Value {
    let mut labels = selector(service);
    for (key, value) in &template.labels {
        if labels.get(key).is_none() {
            labels[key] = json!(value);
        }
    }
    labels
}

/// The user's constraints, and a preference for different Kubernetes nodes unless one of them covers that.
fn spread_constraints(service: &MucService, template: &PodTemplate) -> Vec<Value> {
    const HOSTNAME: &str = "kubernetes.io/hostname";
    let mut constraints: Vec<Value> = template.topology_spread_constraints.iter().map(|given| json!(given)).collect();
    if constraints.iter().all(|constraint| constraint["topologyKey"] != HOSTNAME) {
        constraints.push(json!({"maxSkew": 1, "topologyKey": HOSTNAME, "whenUnsatisfiable": "ScheduleAnyway"}));
    }
    for constraint in constraints.iter_mut().filter(|constraint| constraint["labelSelector"].is_null()) {
        constraint["labelSelector"] = json!({"matchLabels": selector(service)});
        // Spread only the pods of the same template revision. Older pods are about to be replaced.
        if constraint["matchLabelKeys"].is_null() {
            constraint["matchLabelKeys"] = json!(["pod-template-hash"]);
        }
    }
    constraints
}

/// Builds the PodDisruptionBudget. It lets `kubectl drain` evict only one pod at a time, because the other pods must be
/// running to take over the evicted pod's rooms. An unready pod never blocks a drain.
fn disruption_budget(service: &MucService) -> Child {
    let name = service.metadata.name.clone().unwrap_or_default();
    let body = json!({
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": metadata(service, &name),
        "spec": {
            "maxUnavailable": 1,
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
            "selector": {"matchLabels": selector(service)},
        },
    });
    Child { kind: "PodDisruptionBudget", name, body }
}

/// Builds the NetworkPolicy, which restricts ingress only.
///
/// The admin port is open to any scraper, because its metrics do not name users or rooms. Egress is unrestricted,
/// because databases and XMPP servers are configured by host name, and a policy can match only addresses.
///
/// The tunnel ports of service meshes (Linkerd's 4143, Istio's 15008) stay closed. A tunnel reaches every port of a pod,
/// so it would bypass the rules below. An administrator opens it with a second policy.
fn network_policy(service: &MucService) -> Child {
    let name = service.metadata.name.clone().unwrap_or_default();
    let operators = json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/name": NAME}}});
    let port = |number: u16| json!([{"protocol": "TCP", "port": number}]);
    let mut ingress = vec![
        json!({"from": [{"podSelector": {"matchLabels": selector(service)}}], "ports": port(MESH_PORT)}),
        json!({"from": [operators], "ports": port(CONTROL_PORT)}),
        json!({"ports": port(ADMIN_PORT)}),
    ];
    if service.spec.transport.s2s.is_some() {
        ingress.push(json!({"ports": port(SERVER_PORT)}));
    }
    ingress.extend(service.spec.clients.iter().flat_map(clients::ingress_rules));
    let body = json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": metadata(service, &name),
        "spec": {
            "podSelector": {"matchLabels": selector(service)},
            "policyTypes": ["Ingress"],
            "ingress": ingress,
        },
    });
    Child { kind: "NetworkPolicy", name, body }
}

#[cfg(test)]
mod tests;
