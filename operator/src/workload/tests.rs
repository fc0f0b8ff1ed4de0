//! Tests the child objects that are built for a `MucService`.

use super::*;
use serde_json::{Value, json};
use warren_crds::workload::ENV;

#[allow(clippy::needless_pass_by_value, reason = "callers pass a json! literal")]
fn service(more: Value) -> MucService {
    let mut spec = json!({"domain": "rooms.lit", "homeDomains": ["lit"],
        "transport": {"component": {"host": "h", "port": 1, "secretRef": {"name": "s", "key": "k"}}}});
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    serde_json::from_value(json!({"metadata": {"name": "chat", "namespace": "a", "uid": "u"}, "spec": spec})).unwrap()
}

fn children(service: &MucService) -> Children {
    super::children(service, &PodDefaults { image: "i".to_owned(), ..default() }, default())
}

fn deployment(service: &MucService) -> Value {
    children(service).workload.unwrap().body()
}

fn postgres() -> Value {
    json!({"store": {"postgres": {"dsnSecretRef": {"name": "db", "key": "dsn"}}}, "tls": {"secretName": "certs"}})
}

#[test]
fn service_without_a_store_gets_only_the_control_service() {
    let children = children(&service(json!({})));
    let control = children.services[0].clone();
    assert_eq!(children, Children { services: vec![control.clone()], ..default() });
    let spec = control.spec.unwrap();
    assert_eq!((spec.selector, spec.cluster_ip.as_deref()), (None, Some("None")));
    assert_eq!(control.metadata.labels.unwrap()[CONTROL_LABEL], "chat");
}

#[test]
fn deployment_runs_the_image_and_selects_its_own_pods() {
    let mut more = postgres();
    more["replicas"] = json!(3);
    let read = children(&service(more)).workload.unwrap().deployment;
    // The Deployment references the Secret and does not contain its value.
    assert!(json!(read).to_string().contains(r#""secretKeyRef":{"key":"dsn","name":"db"}"#));
    let spec = read.spec.unwrap();
    assert_eq!(spec.replicas, Some(3));
    let pod = spec.template.spec.unwrap();
    assert_eq!(pod.automount_service_account_token, Some(false));
    assert_eq!(pod.containers[0].image.as_deref(), Some("i"));
    assert_eq!(spec.selector.match_labels, spec.template.metadata.unwrap().labels, "it selects its own pods");
    let owner = &read.metadata.owner_references.unwrap()[0];
    assert_eq!((owner.uid.as_str(), owner.controller), ("u", Some(true)));
}

fn env(deployment: &Value) -> Vec<(String, String)> {
    let all = &deployment["spec"]["template"]["spec"]["containers"][0]["env"];
    let text = |v: &Value| v.as_str().map_or_else(|| v.to_string(), ToOwned::to_owned);
    let value = |e: &Value| text(if e["value"].is_null() { &e["valueFrom"] } else { &e["value"] });
    all.as_array().unwrap().iter().map(|e| (text(&e["name"]), value(e))).collect()
}

#[test]
fn postgres_pods_are_configured_for_the_mesh() {
    let deployment = deployment(&service(postgres()));
    let env = env(&deployment);
    let at = |name: &str| env.iter().position(|(n, _)| n == name).unwrap_or_else(|| panic!("{name}: {env:?}"));
    let value = |name: &str| env[at(name)].1.as_str();
    assert_eq!(value("WARREN_NAME"), r#"{"fieldRef":{"fieldPath":"metadata.name"}}"#);
    assert_eq!(value("WARREN_MESH"), "0.0.0.0:9182");
    assert_eq!(value("WARREN_MESH_ADDRESS"), "$(POD_IP):9182");
    assert!(at("POD_IP") < at("WARREN_MESH_ADDRESS"), "only earlier variables are expanded");
    assert_eq!(value("WARREN_MESH_NAME"), control_host("a", "chat"), "the name in the shared certificate");
    let pod = &deployment["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    assert!(
        container["ports"]
            .as_array()
            .unwrap()
            .contains(&json!({"name": "mesh", "containerPort": MESH_PORT, "protocol": "TCP"}))
    );
    assert_eq!(container["readinessProbe"]["httpGet"], json!({"path": "/ready", "port": "admin"}));
    assert_eq!(pod["terminationGracePeriodSeconds"], 35);
}

#[test]
fn pods_get_a_network_policy_and_replicated_ones_a_disruption_budget() {
    let kinds = |more: Value| {
        let all = children(&service(more));
        (all.policy.is_some(), all.budget.is_some())
    };
    let with = |replicas: i32| {
        let mut more = postgres();
        more["replicas"] = json!(replicas);
        more
    };
    assert_eq!(kinds(with(2)), (true, true));
    assert_eq!(kinds(postgres()), (true, true), "an autoscaler may run several pods");
    assert_eq!(kinds(with(1)), (true, false));
    assert_eq!(kinds(json!({"store": {"sqlite": {"claimName": "rooms"}}})), (true, false));

    let all = children(&service(with(3)));
    let [control, deployment, policy, budget] =
        [json!(all.services[0]), all.workload.unwrap().body(), json!(all.policy), json!(all.budget)];
    let labels = json!({"app.kubernetes.io/name": "muc-node", "app.kubernetes.io/instance": "chat"});
    assert_eq!(deployment["spec"]["template"]["metadata"]["labels"], labels);
    assert_eq!(
        budget["spec"],
        json!({"maxUnavailable": 1, "unhealthyPodEvictionPolicy": "AlwaysAllow", "selector": {"matchLabels": labels}})
    );
    let operator = json!({"app.kubernetes.io/name": "warren-operator"});
    assert_eq!(
        policy["spec"],
        json!({
            "podSelector": {"matchLabels": labels},
            "policyTypes": ["Ingress"],
            "ingress": [
                {"from": [{"podSelector": {"matchLabels": labels}}], "ports": [{"protocol": "TCP", "port": 9182}]},
                {"from": [{"namespaceSelector": {}, "podSelector": {"matchLabels": operator}}],
                 "ports": [{"protocol": "TCP", "port": 9190}]},
                {"ports": [{"protocol": "TCP", "port": 9180}]},
            ],
        })
    );
    for child in [control, deployment, policy, budget] {
        assert_eq!(child["metadata"]["ownerReferences"][0]["uid"], "u", "{child}");
        assert_eq!(child["metadata"]["namespace"], "a");
    }
}

#[test]
fn pod_template_settings_reach_the_deployment() {
    let mut more = postgres();
    more["resources"] = json!({"limits": {"memory": "64Mi"}});
    more["podTemplate"] = json!({
        "annotations": {"a": "b"}, "env": [{"name": "WARREN_LOG", "value": "debug"}], "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"key": "chat", "operator": "Exists"}], "imagePullSecrets": [{"name": "registry"}],
        "priorityClassName": "high", "affinity": {"nodeAffinity": {}},
    });
    let deployment = deployment(&service(more));
    let read: k8s_openapi::api::apps::v1::Deployment = serde_json::from_value(deployment.clone()).unwrap();
    let template = read.spec.unwrap().template;
    assert_eq!(template.metadata.unwrap().annotations.unwrap()["a"], "b");
    let pod = template.spec.unwrap();
    assert_eq!(pod.node_selector.unwrap()["disk"], "ssd");
    assert_eq!(pod.tolerations.unwrap()[0].operator.as_deref(), Some("Exists"));
    assert_eq!(pod.image_pull_secrets.unwrap()[0].name, "registry");
    assert_eq!(pod.priority_class_name.as_deref(), Some("high"));
    assert!(pod.affinity.unwrap().node_affinity.is_some());
    let resources = pod.containers[0].resources.clone().unwrap();
    assert_eq!(json!(resources.requests), json!({"cpu": "100m"}), "a limit suppresses the default request");
    let env = env(&deployment);
    assert!(env.contains(&("WARREN_LOG".to_owned(), "debug".to_owned())));
    // Every variable that the operator sets must be in `ENV`, the list of names that users may not set.
    let reserved = env.iter().filter(|(name, _)| name != "WARREN_LOG");
    assert!(reserved.clone().count() > 10 && reserved.clone().all(|(name, _)| ENV.contains(&name.as_str())), "{env:?}");
}

#[test]
fn certificate_secret_is_generated_without_spec_tls() {
    let mut more = postgres();
    more.as_object_mut().unwrap().remove("tls");
    let children = children(&service(more));
    assert_eq!(children.certificate.unwrap().name_any(), "chat-control-tls");
    let volume = &children.workload.unwrap().body()["spec"]["template"]["spec"]["volumes"][0]["secret"];
    assert_eq!(volume["secretName"], "chat-control-tls");
    assert!(!volume.to_string().contains("ca.key"), "pods must not mount the CA's key");
}

#[test]
fn unset_replicas_are_omitted_from_the_deployment() {
    let deployment = deployment(&service(postgres()));
    assert!(deployment["spec"].get("replicas").is_none());
}

#[test]
fn s2s_mode_exposes_the_server_port() {
    let more = json!({"transport": {"s2s": {"tls": {"secretName": "rooms-tls"}}}, "tls": {"secretName": "certs"},
        "store": {"sqlite": {"claimName": "rooms"}}, "networking": {"serviceType": "LoadBalancer", "annotations": {"a": "b"}}});
    let children = children(&service(more));
    let read = children.services[1].clone();
    let deployment = &children.workload.unwrap().body();
    let spec = read.spec.clone().unwrap();
    assert_eq!((read.name_any().as_str(), spec.type_.as_deref()), ("chat", Some("LoadBalancer")));
    assert_eq!(read.metadata.annotations.unwrap()["a"], "b");
    let pod = &deployment["spec"]["template"];
    assert_eq!(json!(spec.selector), pod["metadata"]["labels"]);
    assert_eq!(pod["spec"]["volumes"][1]["secret"]["secretName"], "rooms-tls");
    let env = env(deployment);
    assert!(env.contains(&("WARREN_S2S_CERT".to_owned(), "/etc/warren/server-tls/tls.crt".to_owned())), "{env:?}");
    assert_eq!(json!(children.policy)["spec"]["ingress"][3], json!({"ports": [{"protocol": "TCP", "port": 5269}]}));
}

#[test]
fn sqlite_uses_recreate_and_no_mesh() {
    let more = json!({"store": {"sqlite": {"claimName": "rooms"}}, "tls": {"secretName": "certs"}});
    let deployment = deployment(&service(more));
    assert_eq!(deployment["spec"]["strategy"]["type"], "Recreate");
    assert!(env(&deployment).iter().all(|(name, _)| !name.contains("MESH")), "a single node needs no mesh");
}

#[test]
fn services_get_valid_and_distinct_names_for_every_name_of_a_muc_service() {
    assert_eq!((control_name("chat").as_str(), public_name("chat").as_str()), ("chat-control", "chat"));
    assert_eq!(control_name(&"n".repeat(55)), "n".repeat(55) + "-control");
    let names = ["chat.rooms", "chat-rooms", "1st", &"n".repeat(56), &"n".repeat(63)];
    let labels: std::collections::BTreeSet<_> =
        names.iter().flat_map(|name| optional_service_names(name).into_iter().chain([control_name(name)])).collect();
    assert_eq!(labels.len(), 4 * names.len());
    for label in labels {
        assert!(label.len() <= 63 && label.starts_with(char::is_alphabetic) && !label.contains('.'), "{label}");
    }
}

fn pod_spec(more: Value, defaults: &PodDefaults) -> Value {
    super::children(&service(more), defaults, default()).workload.unwrap().body()["spec"]["template"]["spec"].take()
}

fn variable<'a>(pod: &'a Value, name: &str) -> &'a Value {
    &pod["containers"][0]["env"].as_array().unwrap().iter().find(|var| var["name"] == name).unwrap()["value"]
}

/// A changed template restarts the pods of every service after an operator upgrade, and needs an upgrade note.
#[test]
fn pod_template_of_an_existing_service_is_unchanged() {
    let defaults = PodDefaults { image: "i".to_owned(), ..default() };
    let all = super::children(&service(postgres()), &defaults, SecretHashes { dsn: Some("dsn"), token_key: None });
    let deployment = all.workload.unwrap().body();
    let template = &deployment["spec"]["template"];
    assert_eq!(&digest(template)[..16], "800a33d6aa91fd80", "{template:#}");
}

#[test]
fn pods_on_an_ipv6_cluster_listen_on_and_advertise_ipv6_addresses() {
    let pod = pod_spec(postgres(), &PodDefaults { ip_family: IpFamily::V6, ..PodDefaults::default() });
    let names = ["WARREN_ADMIN", "WARREN_CONTROL", "WARREN_MESH", "WARREN_MESH_ADDRESS"];
    assert_eq!(names.map(|name| variable(&pod, name)), ["[::]:9180", "[::]:9190", "[::]:9182", "[$(POD_IP)]:9182"]);
}

#[test]
fn fixed_ids_are_omitted_by_the_service_or_else_by_the_operator() {
    let context = |of_service: Option<bool>, omit_fixed_ids: bool| {
        let mut more = postgres();
        more["podTemplate"] = json!({"omitFixedIds": of_service});
        pod_spec(more, &PodDefaults { omit_fixed_ids, ..PodDefaults::default() })["securityContext"].take()
    };
    let omitted = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    assert_eq!([context(Some(true), false), context(None, true)], [omitted.clone(), omitted]);
    for fixed in [context(None, false), context(Some(false), true)] {
        assert_eq!(["runAsUser", "runAsGroup", "fsGroup"].map(|field| &fixed[field]), [65532; 3]);
    }
}

#[test]
fn ca_variables_name_files_that_hold_only_the_referenced_key() {
    let mut more = postgres();
    more["store"]["postgres"]["caSecretRef"] = json!({"name": "db-ca", "key": "root"});
    more["transport"] = json!({"s2s": {"caSecretRef": {"name": "xmpp-ca", "key": "root"}}});
    let pod = pod_spec(more, &PodDefaults::default());
    assert_eq!(variable(&pod, "PGSSLMODE"), "verify-full");
    for (name, secret) in [("PGSSLROOTCERT", "db-ca"), ("WARREN_S2S_CA", "xmpp-ca")] {
        let (directory, file) = variable(&pod, name).as_str().unwrap().rsplit_once('/').unwrap();
        let mounts = pod["containers"][0]["volumeMounts"].as_array().unwrap();
        let mount = mounts.iter().find(|mount| mount["mountPath"] == directory).unwrap();
        let volume = pod["volumes"].as_array().unwrap().iter().find(|volume| volume["name"] == mount["name"]).unwrap();
        assert_eq!(volume["secret"], json!({"secretName": secret, "items": [{"key": "root", "path": file}]}));
    }
}

#[test]
fn node_port_service_gets_its_port_and_traffic_policy() {
    let mut more = postgres();
    more["transport"] = json!({"s2s": {}});
    more["networking"] = json!({"serviceType": "NodePort", "nodePort": 30269, "externalTrafficPolicy": "Local"});
    let public = json!(children(&service(more)).services[1]);
    let spec = &public["spec"];
    assert_eq!([&spec["type"], &spec["externalTrafficPolicy"]], ["NodePort", "Local"]);
    assert_eq!(spec["ports"][0]["nodePort"], 30269);
}

#[test]
fn labels_service_account_and_zone_spread_reach_the_pods() {
    let mut more = postgres();
    more["podTemplate"] = json!({
        "labels": {"team": "chat", "app.kubernetes.io/name": "other"},
        "serviceAccountName": "rooms",
        "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}],
    });
    let deployment = deployment(&service(more));
    let template = &deployment["spec"]["template"];
    assert_eq!(template["metadata"]["labels"]["team"], "chat");
    assert_eq!(template["metadata"]["labels"]["app.kubernetes.io/name"], "muc-node");
    assert_eq!(template["spec"]["serviceAccountName"], "rooms");
    let constraints = template["spec"]["topologySpreadConstraints"].as_array().unwrap();
    let keys: Vec<_> = constraints.iter().map(|constraint| constraint["topologyKey"].as_str().unwrap()).collect();
    assert_eq!(keys, ["zone", "kubernetes.io/hostname"]);
    assert!(constraints.iter().all(|constraint| constraint["labelSelector"] == deployment["spec"]["selector"]));
}

#[test]
fn metadata_of_tools_changes_no_child() {
    let mut chat = service(postgres());
    let plain = children(&chat);
    let keys = [
        "app.kubernetes.io/instance",
        "app.kubernetes.io/managed-by",
        "app.kubernetes.io/part-of",
        "app.kubernetes.io/version",
        "applyset.kubernetes.io/part-of",
        "argocd.argoproj.io/tracking-id",
        "helm.sh/chart",
        "kubectl.kubernetes.io/last-applied-configuration",
        "kustomize.toolkit.fluxcd.io/name",
        "meta.helm.sh/release-name",
        "tags.datadoghq.com/version",
        crate::PAUSED_ANNOTATION,
    ];
    chat.metadata.labels = Some(keys.map(|key| (key.to_owned(), "x".to_owned())).into());
    chat.metadata.annotations.clone_from(&chat.metadata.labels);
    assert_eq!(children(&chat), plain);
}

#[test]
fn pods_inherit_metadata_unless_the_template_sets_it() {
    let mut more = postgres();
    more["podTemplate"] = json!({"labels": {"team": "own"}, "annotations": {"team": "own"}});
    let mut chat = service(more);
    let plain = deployment(&chat);
    chat.metadata.labels = Some(["team", "overwhelm.sh/cost"].map(|key| (key.to_owned(), "x".to_owned())).into());
    chat.metadata.annotations.clone_from(&chat.metadata.labels);
    let deployment = deployment(&chat);
    for field in ["labels", "annotations"] {
        let pod = &deployment["spec"]["template"]["metadata"][field];
        assert_eq!([&pod["team"], &pod["overwhelm.sh/cost"]], ["own", "x"]);
    }
    assert_eq!(deployment["spec"]["selector"], plain["spec"]["selector"]);
}

#[test]
fn misspelt_affinity_reaches_the_api_server() {
    let mut more = postgres();
    more["podTemplate"] = json!({"affinity": {"nodeAfinity": {}}});
    assert_eq!(pod_spec(more, &default())["affinity"], json!({"nodeAfinity": {}}));
}

#[test]
fn control_service_declares_the_mesh_port() {
    let control = json!(children(&service(postgres())).services[0]);
    assert_eq!(control["spec"]["ports"][1]["port"], MESH_PORT);
}
