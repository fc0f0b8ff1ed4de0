//! Tests of the fields that describe the pods: CAs, environment variables, node ports and the listeners for clients.

use super::*;

const DSN: &str = "postgres://warren:secret@db/rooms";

/// Returns the refused fields of an S2S service on PostgreSQL, after `edit` has changed its spec.
fn refused_fields(dsn: &str, edit: impl FnOnce(&mut Value)) -> Vec<String> {
    let mut spec = json!({"domain": "rooms.lit", "homeDomains": ["lit"], "transport": {"s2s": {"requireTls": false}},
        "store": {"postgres": {"dsnSecretRef": {"name": "s", "key": "dsn"}}}});
    edit(&mut spec);
    let mut declared = Declared { services: vec![object("MucService", "rooms", spec)], ..Declared::default() };
    let secret = json!({"metadata": {"name": "s"}, "stringData": {"dsn": dsn, "ca": "-----BEGIN CERTIFICATE-----\n",
        "tls.crt": "c", "tls.key": "k", "token-key": "k".repeat(32)}});
    declared.secrets.add(&serde_json::from_value(secret).unwrap());
    reasons(&declared).into_iter().map(|(_, field)| field).collect()
}

fn set_cas(spec: &mut Value, name: &str, key: &str) {
    spec["store"]["postgres"]["caSecretRef"] = json!({"name": name, "key": key});
    spec["transport"]["s2s"]["caSecretRef"] = json!({"name": name, "key": key});
}

#[test]
fn ca_secret_refs_must_select_pem_certificates() {
    let both = |part| ["transport.s2s", "store.postgres"].map(|parent| format!("spec.{parent}.caSecretRef.{part}"));
    assert_eq!(refused_fields(DSN, |spec| set_cas(spec, "s", "ca")), [""; 0]);
    assert_eq!(refused_fields(DSN, |spec| set_cas(spec, "missing", "ca")), both("name"));
    assert_eq!(refused_fields(DSN, |spec| set_cas(spec, "s", "dsn")), both("key"));
}

#[test]
fn connection_string_must_not_override_the_database_ca() {
    for (dsn, overrides) in [
        ("postgres://db/rooms?sslmode=verify-ca", false),
        ("postgres://db/rooms?sslmode=require", false),
        ("postgres://user:nosslmode=disable@db/rooms", false),
        ("postgres://db/rooms?sslmode=disable", true),
        ("postgres://db/rooms?connect_timeout=3&sslmode=prefer", true),
        ("postgres://db/rooms?sslrootcert=/ca.crt", true),
        ("host=db requiressl=0", true),
        ("host=db dbname=rooms sslmode = 'allow'", true),
    ] {
        let expected = Vec::from_iter(overrides.then_some("spec.store.postgres.caSecretRef"));
        assert_eq!(refused_fields(dsn, |spec| set_cas(spec, "s", "ca")), expected, "{dsn}");
        assert_eq!(refused_fields(dsn, |_| {}), [""; 0], "{dsn} is valid without caSecretRef");
    }
}

#[test]
fn ca_variables_are_reserved_only_together_with_ca_secret_ref() {
    for name in ["PGSSLMODE", "PGSSLROOTCERT", "WARREN_S2S_CA"] {
        let set_variable = |spec: &mut Value| spec["podTemplate"] = json!({"env": [{"name": name, "value": "x"}]});
        assert_eq!(refused_fields(DSN, set_variable), [""; 0], "{name}");
        let set_both = |spec: &mut Value| {
            set_variable(spec);
            set_cas(spec, "s", "ca");
        };
        assert_eq!(refused_fields(DSN, set_both), ["spec.podTemplate.env[0].name"], "{name}");
    }
}

#[test]
fn node_port_needs_a_service_type_that_has_one() {
    let with =
        |type_| refused_fields(DSN, |spec| spec["networking"] = json!({"serviceType": type_, "nodePort": 30269}));
    assert_eq!(with("NodePort"), [""; 0]);
    assert_eq!(with("ClusterIP"), ["spec.networking.nodePort"]);
}

/// Returns the refused fields of a service that has these `clients` fields and no transport.
fn refused_client_fields(mut clients: Value) -> Vec<String> {
    clients["domain"] = json!("lit");
    let refused = refused_fields(DSN, |spec| {
        spec.as_object_mut().unwrap().remove("transport");
        spec["clients"] = clients;
    });
    refused.iter().map(|field| field.trim_start_matches("spec.clients.").to_owned()).collect()
}

#[test]
fn secrets_that_pods_mount_for_clients_must_exist() {
    assert_eq!(refused_client_fields(json!({"tls": {"secretName": "s"}})), [""; 0]);
    assert_eq!(refused_client_fields(json!({"tls": {"secretName": "missing"}})), ["tls.secretName"]);
    let with_key = |name: &str, key: &str| {
        let oidc = json!({"issuer": "https://lit", "clientId": "c", "tokenKeySecretRef": {"name": name, "key": key}});
        refused_client_fields(json!({"publicUrl": "https://chat.lit", "oidc": oidc}))
    };
    assert_eq!(with_key("s", "token-key"), [""; 0]);
    assert_eq!(with_key("missing", "token-key"), ["oidc.tokenKeySecretRef.name"]);
    assert_eq!(with_key("s", "tls.key"), ["oidc.tokenKeySecretRef.key"], "the key is too short");
}

#[test]
fn only_open_client_ports_can_be_exposed() {
    let (tls, plaintext) = (json!({"tls": {"secretName": "s"}}), json!({"requireTls": false}));
    for (clients, type_, port, refused) in [
        (&tls, "NodePort", "https", None),
        (&tls, "ClusterIP", "https", Some("networking.nodePorts.https")),
        (&tls, "NodePort", "http", Some("networking.nodePorts.http")),
        (&plaintext, "NodePort", "http", None),
        (&plaintext, "NodePort", "xmpps", Some("networking.nodePorts.xmpps")),
        (&json!({}), "LoadBalancer", "xmpp", Some("networking.serviceType")),
    ] {
        let mut clients = clients.clone();
        clients["networking"] = json!({"serviceType": type_, "nodePorts": {port: 30001}});
        assert_eq!(refused_client_fields(clients), Vec::from_iter(refused), "{type_} {port}");
    }
}

#[test]
fn listener_variables_are_reserved_only_together_with_clients() {
    let env = json!({"env": [{"name": "WARREN_HTTP", "value": "off"}]});
    assert_eq!(refused_fields(DSN, |spec| spec["podTemplate"] = env.clone()), [""; 0]);
    let set_both = |spec: &mut Value| (spec["podTemplate"], spec["clients"]) = (env, json!({"domain": "lit"}));
    assert_eq!(refused_fields(DSN, set_both), ["spec.podTemplate.env[0].name"]);
}
