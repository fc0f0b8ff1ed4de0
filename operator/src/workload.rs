//! What runs the pods of a `MucService`, pure: a Deployment, the Service by which they are found, what keeps strangers from
//! them and, of several, drains.

use serde_json::{Value, json};
use warren_crds::MucService;
use warren_crds::build::digest;
use warren_crds::workload::{Amounts, ServiceType, StoreSpec};

use crate::{CONTROL, NAME};

/// Port of the control listener.
pub const CONTROL_PORT: u16 = 9190;
/// Port of the mesh: where pods of one service reach one another.
pub const MESH_PORT: u16 = 9182;
/// Port for other servers, with `transport.s2s`.
const SERVER_PORT: u16 = 5269;
/// Port of the admin listener.
const ADMIN_PORT: u16 = 9180;
/// Where certificates are mounted: for our own processes, and for other servers.
const TLS: &str = "/etc/warren/tls";
const SERVER_TLS: &str = "/etc/warren/server-tls";
/// Where the SQLite file is.
const DATA: &str = "/var/lib/warren";
/// An orderly end takes seconds; 44 s where neither the server nor the database answers. Killed after this time, a pod loses nothing that
/// anybody was shown. Kubernetes looks again at a namespace that is deleted after half of it, however soon the pods have ended.
const GRACE_SECONDS: u32 = 35;
/// User and group of the process.
const USER: i64 = 65532;
/// What a pod is promised when nobody says more: enough for a quiet service, and so that a full machine evicts others first.
const REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "128Mi")];
/// Annotation of a Deployment: the operator's version and default image. When they change, services roll one by one.
pub const RELEASE: &str = "warren.chat/release";
/// Annotation of a Deployment: what its user last wanted; when that changes, it rolls at once.
pub const WANTED: &str = "warren.chat/wanted";

/// Name of the control Service.
pub fn control_name(service: &str) -> String {
    service_object_name(service, "-control")
}

/// Name of the Service that other XMPP servers connect to.
pub fn public_name(service: &str) -> String {
    service_object_name(service, "")
}

/// The name of a Service must be an RFC 1035 label, but that of a `MucService` may be longer, contain dots or begin with a
/// digit. Such a name is shortened and made unique by a hash.
fn service_object_name(service: &str, suffix: &str) -> String {
    const MAX_LABEL_LENGTH: usize = 63;
    let name = format!("{service}{suffix}");
    if name.len() <= MAX_LABEL_LENGTH && name.starts_with(|c: char| c.is_ascii_lowercase()) && !name.contains('.') {
        return name;
    }
    let stem: String = service.replace('.', "-").chars().take(40).collect();
    format!("muc-{stem}-{}{suffix}", &digest(&service)[..8])
}

/// Host name for which the pods' certificate is.
pub fn control_host(namespace: &str, service: &str) -> String {
    format!("{}.{namespace}.svc", control_name(service))
}

/// Name of the Secret with which control is spoken: one that is given, or ours for pods that we make.
pub fn certificate_name(service: &MucService) -> Option<String> {
    let name = service.metadata.name.as_deref().unwrap_or_default();
    match &service.spec.tls {
        Some(tls) => Some(tls.secret_name.clone()),
        None => service.spec.store.as_ref().map(|_| format!("{}-tls", control_name(name))),
    }
}

/// A child as it should be.
#[derive(Clone, Debug, PartialEq)]
pub struct Child {
    /// `Secret`, `Service`, `Deployment`, `PodDisruptionBudget` or `NetworkPolicy`.
    pub kind: &'static str,
    /// Its name, in the namespace of the service.
    pub name: String,
    /// What we say of it; other fields are others'.
    pub body: Value,
}

/// The children of a service. `image`: for services that name none; `dsn`: digits that stand for how the database is reached.
/// They are in the pods' template, so that pods are replaced when it changes.
pub fn children(service: &MucService, image: &str, dsn: Option<&str>) -> Vec<Child> {
    let mut all = vec![control(service)];
    if let Some(store) = &service.spec.store {
        if service.spec.tls.is_none() {
            all.push(certificate(service));
        }
        if service.spec.transport.s2s.is_some() {
            all.push(public(service));
        }
        all.extend([deployment(service, store, image, dsn), policy(service)]);
        // Who leaves the replicas to an autoscaler has several at times.
        if store.postgres.is_some() && service.spec.replicas.is_none_or(|replicas| replicas > 1) {
            all.push(budget(service));
        }
    }
    all
}

fn selector(service: &MucService) -> Value {
    json!({"app.kubernetes.io/name": "muc-node", "app.kubernetes.io/instance": service.metadata.name})
}

/// The same as autoscalers read it.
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
            // No blockOwnerDeletion: API servers that ask for a right to it refuse it until they know a new CRD, up to 30 s.
            "controller": true,
        }],
    })
}

fn control(service: &MucService) -> Child {
    let name = control_name(service.metadata.name.as_deref().unwrap_or_default());
    let mut metadata = metadata(service, &name);
    // Slices get the labels of their Service.
    metadata["labels"][CONTROL] = json!(service.metadata.name);
    let mut spec = json!({
        "clusterIP": "None",
        "ports": [{"name": "control", "port": CONTROL_PORT, "protocol": "TCP"}],
        // Pods become ready by being told what to do.
        "publishNotReadyAddresses": true,
    });
    if service.spec.store.is_some() {
        spec["selector"] = selector(service);
    }
    let body = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Child { kind: "Service", name, body }
}

/// Where other servers reach the rooms.
fn public(service: &MucService) -> Child {
    let name = public_name(service.metadata.name.as_deref().unwrap_or_default());
    let networking = service.spec.networking.clone().unwrap_or_default();
    let mut metadata = metadata(service, &name);
    metadata["annotations"] = json!(networking.annotations);
    let mut spec = json!({
        "type": networking.service_type,
        "ipFamilyPolicy": networking.ip_family_policy,
        "selector": selector(service),
        // DNS within the cluster makes an SRV record of this name.
        "ports": [{"name": "xmpp-server", "port": SERVER_PORT, "protocol": "TCP"}],
    });
    if networking.service_type == ServiceType::LoadBalancer {
        spec["externalTrafficPolicy"] = json!(networking.external_traffic_policy);
    }
    let body = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
    Child { kind: "Service", name, body }
}

/// What is in it is no matter of the plan.
fn certificate(service: &MucService) -> Child {
    let name = certificate_name(service).unwrap_or_default();
    let body = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata(service, &name)});
    Child { kind: "Secret", name, body }
}

fn deployment(service: &MucService, store: &StoreSpec, image: &str, dsn: Option<&str>) -> Child {
    let name = service.metadata.name.clone().unwrap_or_default();
    let spec = &service.spec;
    let template = spec.pod_template.clone().unwrap_or_default();
    // And nothing else that may be in that Secret.
    let items: Vec<_> = ["tls.crt", "tls.key", "ca.crt"].iter().map(|key| json!({"key": key, "path": key})).collect();
    let tls = json!({"secretName": certificate_name(service), "items": items});
    let mut volumes = vec![json!({"name": "tls", "secret": tls})];
    let mut mounts = vec![json!({"name": "tls", "mountPath": TLS, "readOnly": true})];
    let mut env = vec![
        json!({"name": "WARREN_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}),
        json!({"name": "WARREN_CONTROL", "value": format!("0.0.0.0:{CONTROL_PORT}")}),
        json!({"name": "WARREN_ADMIN", "value": format!("0.0.0.0:{ADMIN_PORT}")}),
        json!({"name": "WARREN_TLS_CERT", "value": format!("{TLS}/tls.crt")}),
        json!({"name": "WARREN_TLS_KEY", "value": format!("{TLS}/tls.key")}),
        json!({"name": "WARREN_TLS_CA", "value": format!("{TLS}/ca.crt")}),
        // A database that is another service's is refused before anything in it is touched.
        json!({"name": "WARREN_DOMAIN", "value": spec.domain}),
    ];
    if let Some(tls) = spec.transport.s2s.as_ref().and_then(|s2s| s2s.tls.as_ref()) {
        let items: Vec<_> = ["tls.crt", "tls.key"].iter().map(|key| json!({"key": key, "path": key})).collect();
        volumes.push(json!({"name": "server-tls", "secret": {"secretName": tls.secret_name, "items": items}}));
        mounts.push(json!({"name": "server-tls", "mountPath": SERVER_TLS, "readOnly": true}));
        env.extend([
            json!({"name": "WARREN_S2S_CERT", "value": format!("{SERVER_TLS}/tls.crt")}),
            json!({"name": "WARREN_S2S_KEY", "value": format!("{SERVER_TLS}/tls.key")}),
        ]);
    }
    // Rooms move one pod at a time; one file has one process.
    let mut strategy = json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}});
    if let Some(sqlite) = &store.sqlite {
        volumes.push(json!({"name": "data", "persistentVolumeClaim": {"claimName": sqlite.claim_name}}));
        mounts.push(json!({"name": "data", "mountPath": DATA}));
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
            json!({"name": "WARREN_MESH", "value": format!("0.0.0.0:{MESH_PORT}")}),
            // Before the variable that names it.
            json!({"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}),
            json!({"name": "WARREN_MESH_ADDRESS", "value": format!("$(POD_IP):{MESH_PORT}")}),
            // One certificate for all of them, and for control.
            json!({"name": "WARREN_MESH_NAME", "value": control_host(namespace, &name)}),
        ]);
        ports.push(json!({"name": "mesh", "containerPort": MESH_PORT, "protocol": "TCP"}));
    }
    if spec.transport.s2s.is_some() {
        ports.push(json!({"name": "xmpp-server", "containerPort": SERVER_PORT, "protocol": "TCP"}));
    }
    // `validate` refuses names that are above.
    env.extend(template.env.iter().map(|var| json!(var)));
    let probe = |path: &str, seconds: u32, failures: u32| json!({"httpGet": {"path": path, "port": "admin"}, "periodSeconds": seconds, "failureThreshold": failures});
    let mut container = json!({
        "name": "muc-node",
        "image": spec.image.as_deref().unwrap_or(image),
        "args": ["serve"],
        "env": env,
        "ports": ports,
        // Until then other servers are not led to it: a room would say Ready before people can join.
        "readinessProbe": probe("/ready", 1, 15),
        // The loop, and nothing else: a database outage must not restart anybody.
        "livenessProbe": probe("/live", 5, 6),
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
        "volumeMounts": mounts,
        // So that its last words stand in its status, and from there in that of the service.
        "terminationMessagePolicy": "FallbackToLogsOnError",
    });
    let resources = spec.resources.clone().unwrap_or_default();
    for (what, amount) in REQUESTS {
        // Where there is a limit and no request, Kubernetes promises the limit.
        let limits = json!(resources.limits);
        if limits[what].is_null() {
            container["resources"]["requests"][what] = json!(amount);
        }
    }
    for (field, amounts) in [("requests", resources.requests), ("limits", resources.limits)] {
        if let Some(Amounts { cpu, memory }) = amounts {
            let given = [("cpu", cpu), ("memory", memory)].into_iter().filter_map(|(k, v)| Some((k.to_owned(), v?)));
            for (what, amount) in given {
                container["resources"][field][what] = json!(amount);
            }
        }
    }
    let mut annotations = template.annotations.clone();
    if let Some(dsn) = dsn {
        annotations.insert("warren.chat/database".to_owned(), dsn.to_owned());
    }
    let mut metadata = metadata(service, &name);
    metadata["annotations"] = json!({
        RELEASE: format!("{} {image}", env!("CARGO_PKG_VERSION")),
        WANTED: digest(&(&spec.image, &spec.resources, &template, store, &spec.tls, spec.replicas, &annotations, &volumes))[..16],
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
                "metadata": {"labels": selector(service), "annotations": annotations},
                "spec": {
                    "automountServiceAccountToken": false,
                    "terminationGracePeriodSeconds": GRACE_SECONDS,
                    "securityContext": {
                        "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "fsGroup": USER,
                        "seccompProfile": {"type": "RuntimeDefault"},
                    },
                    "topologySpreadConstraints": [{
                        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway",
                        "labelSelector": {"matchLabels": selector(service)},
                        // Pods of the template before are on their way out and do not count.
                        "matchLabelKeys": ["pod-template-hash"],
                    }],
                    "containers": [container],
                    "volumes": volumes,
                },
            },
        },
    });
    let pod = &mut body["spec"]["template"]["spec"];
    for (field, value) in [
        ("nodeSelector", json!(template.node_selector)),
        ("tolerations", json!(template.tolerations)),
        ("affinity", json!(template.affinity)),
        ("imagePullSecrets", json!(template.image_pull_secrets)),
        ("priorityClassName", json!(template.priority_class_name)),
    ] {
        let given = value.as_array().is_none_or(|list| !list.is_empty())
            && value.as_object().is_none_or(|object| !object.is_empty());
        if given && !value.is_null() {
            pod[field] = value;
        }
    }
    // Left out, they belong to whoever scales: `kubectl scale` on the Deployment, or an autoscaler.
    if let Some(replicas) = spec.replicas {
        body["spec"]["replicas"] = json!(replicas);
    }
    Child { kind: "Deployment", name, body }
}

/// Drains take one pod at a time: it hands its rooms over, which the others must be there for. A pod that does not get
/// ready keeps nobody from emptying a machine.
fn budget(service: &MucService) -> Child {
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

/// Who may open connections to pods. The admin port tells figures without names, to whoever collects them. Where pods
/// connect to is not said here: databases and XMPP servers have names, and policies know addresses only.
fn policy(service: &MucService) -> Child {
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
