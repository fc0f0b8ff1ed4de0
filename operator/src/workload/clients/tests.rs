//! Tests the objects that expose the listeners for direct clients.

use serde_json::{Value, json};
use warren_crds::workload::{CLIENT_ENV, ENV};

use super::*;
use crate::workload::{PodDefaults, SecretHashes, children, optional_service_names};

/// Builds the children of a service on PostgreSQL that has these `clients` fields and no transport.
fn build(mut clients: Value, edit: impl FnOnce(&mut Value)) -> Vec<Value> {
    clients["domain"] = json!("lit");
    let mut spec = json!({"domain": "rooms.lit", "homeDomains": ["lit"], "clients": clients,
        "store": {"postgres": {"dsnSecretRef": {"name": "db", "key": "dsn"}}}});
    edit(&mut spec);
    let service = json!({"metadata": {"name": "chat", "namespace": "a", "uid": "u"}, "spec": spec});
    let hashes = SecretHashes { dsn: None, token_key: Some("hash") };
    let all = children(&serde_json::from_value(service).unwrap(), &PodDefaults::default(), hashes);
    all.services.iter().map(|service| json!(service)).chain([all.workload.unwrap().body(), json!(all.policy)]).collect()
}

fn find<'a>(all: &'a [Value], kind: &str, name: &str) -> Option<&'a Value> {
    all.iter().find(|child| child["kind"] == kind && child["metadata"]["name"] == name)
}

fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

fn every_field() -> Value {
    json!({
        "tls": {"secretName": "chat-tls"},
        "oidc": {"issuer": "https://lit", "clientId": "c", "tokenKeySecretRef": {"name": "keys", "key": "token"}},
        "networking": {
            "serviceType": "LoadBalancer", "externalTrafficPolicy": "Local", "ipFamilyPolicy": "PreferDualStack",
            "annotations": {"a": "b"}, "nodePorts": {"xmpp": 30001, "xmpps": 30002, "https": 30003},
            "web": {"annotations": {"c": "d"}, "allowedNamespaces": ["ingress"]},
        },
    })
}

#[test]
fn load_balancer_exposes_only_encrypted_ports() {
    let all = build(every_field(), |_| {});
    let labels = json!({"app.kubernetes.io/name": "muc-node", "app.kubernetes.io/instance": "chat"});
    let (clients, web) = (find(&all, "Service", "chat-clients").unwrap(), find(&all, "Service", "chat-web").unwrap());
    let expected = json!({
        "type": "LoadBalancer", "externalTrafficPolicy": "Local", "ipFamilyPolicy": "PreferDualStack",
        "selector": labels,
        "ports": [
            {"name": "xmpp-client", "port": 5222, "targetPort": "xmpp-client", "protocol": "TCP", "nodePort": 30001},
            {"name": "xmpps-client", "port": 5223, "targetPort": "xmpps-client", "protocol": "TCP", "nodePort": 30002},
            {"name": "https", "port": 443, "targetPort": "https", "protocol": "TCP", "nodePort": 30003},
        ],
    });
    assert_eq!((&clients["spec"], &clients["metadata"]["annotations"]), (&expected, &json!({"a": "b"})));
    let expected = json!({
        "type": "ClusterIP", "ipFamilyPolicy": "PreferDualStack", "selector": labels,
        "ports": [{"name": "http", "port": 80, "targetPort": "http", "protocol": "TCP"}],
    });
    assert_eq!((&web["spec"], &web["metadata"]["annotations"]), (&expected, &json!({"c": "d"})));
    assert_eq!(optional_service_names("chat")[1..], ["chat-clients", "chat-web"]);
    assert_eq!(find(&all, "Service", "chat"), None, "there is no S2S port without a transport");

    let rules = &find(&all, "NetworkPolicy", "chat").unwrap()["spec"]["ingress"].as_array().unwrap()[3..];
    let is_listed = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": ["ingress"]});
    let port = |number: u16| json!([{"protocol": "TCP", "port": number}]);
    let http = json!({"ports": port(5280), "from": [{"namespaceSelector": {"matchExpressions": [is_listed]}}]});
    assert_eq!(rules, [json!({"ports": port(5222)}), json!({"ports": port(5223)}), http, json!({"ports": port(5281)})]);
}

#[test]
fn pods_get_the_listeners_flags_and_files() {
    let all = build(every_field(), |_| {});
    let template = &find(&all, "Deployment", "chat").unwrap()["spec"]["template"];
    let env = template["spec"]["containers"][0]["env"].as_array().unwrap().iter();
    let added = env.filter(|var| !ENV.contains(&var["name"].as_str().unwrap()));
    let added: Value = added.map(|var| (var["name"].as_str().unwrap(), var["value"].clone())).collect();
    let expected = json!({
        "WARREN_C2S": "[::]:5222", "WARREN_C2S_TLS": "[::]:5223", "WARREN_HTTP": "[::]:5280", "WARREN_HTTPS": "[::]:5281",
        "WARREN_C2S_CERT": "/etc/warren/client-tls/tls.crt", "WARREN_C2S_KEY": "/etc/warren/client-tls/tls.key",
        "WARREN_TOKEN_KEY": "/etc/warren/token-key/key",
    });
    assert_eq!(added, expected);
    assert!(added.as_object().unwrap().keys().all(|name| CLIENT_ENV.contains(&name.as_str())));
    let secrets = column(&template["spec"]["volumes"], "secret");
    assert_eq!(secrets[1]["secretName"], "chat-tls");
    assert_eq!(secrets[2], json!({"secretName": "keys", "items": [{"key": "token", "path": "key"}]}));
    assert_eq!(template["metadata"]["annotations"]["warren.chat/token-key"], "hash");
}

#[test]
fn ports_follow_the_certificate_and_require_tls() {
    let ports = |clients: Value| {
        let all = build(clients, |_| {});
        let container = &find(&all, "Deployment", "chat").unwrap()["spec"]["template"]["spec"]["containers"][0];
        let service = find(&all, "Service", "chat-clients").map(|service| column(&service["spec"]["ports"], "port"));
        let closed = container["env"].as_array().unwrap().iter().filter(|var| var["value"] == "off").count();
        (column(&container["ports"], "containerPort"), service, closed)
    };
    assert_eq!(ports(json!({})), (json!([9190, 9180, 9182, 5280]), None, 3));
    let plaintext = (json!([9190, 9180, 9182, 5222, 5280]), Some(json!([5222, 80])), 2);
    assert_eq!(ports(json!({"requireTls": false})), plaintext);
}

#[test]
fn rolling_update_disconnects_the_clients_of_one_pod_at_a_time() {
    let all = build(json!({}), |_| {});
    let spec = &find(&all, "Deployment", "chat").unwrap()["spec"];
    assert_eq!(spec["strategy"]["rollingUpdate"], json!({"maxSurge": 1, "maxUnavailable": 0}));
    assert!(spec["minReadySeconds"].as_i64().unwrap() > DRAIN_SECONDS, "the previous pod has drained by then");
    let pod = &spec["template"]["spec"];
    assert_eq!(pod["containers"][0]["lifecycle"], json!({"preStop": {"sleep": {"seconds": 5}}}));
    assert_eq!(pod["terminationGracePeriodSeconds"], 40, "the delay does not shorten the shutdown");

    let single = build(json!({}), |spec| spec["store"] = json!({"sqlite": {"claimName": "rooms"}}));
    let pod = &find(&single, "Deployment", "chat").unwrap()["spec"]["template"]["spec"];
    assert!(pod["containers"][0]["lifecycle"].is_null(), "a delay would only lengthen the outage");
}

#[test]
fn settings_that_nodes_reload_do_not_restart_the_pods() {
    let deployment = |clients| find(&build(clients, |_| {}), "Deployment", "chat").cloned();
    let mut changed = every_field();
    changed["networking"] = json!({"serviceType": "NodePort"});
    changed["guests"] = json!("Open");
    changed["oidc"]["clientId"] = json!("another");
    assert_eq!(deployment(changed), deployment(every_field()));
}
