//! Tests of the fields for direct client access.

use warren_model::{Affiliation, ClientLimits, ClientsConfig, Transport};

use super::*;

const TOKEN: &str = "0123456789abcdef";

/// A site whose service has no transport, and these fields in `spec.clients`.
fn direct_site(clients: Value, room: Value) -> Declared {
    let (mut spec, mut room_spec) = (json!({"domain": "wonderland.lit"}), minimal_room());
    spec.as_object_mut().unwrap().extend(clients.as_object().unwrap().clone());
    room_spec.as_object_mut().unwrap().extend(room.as_object().unwrap().clone());
    let mut declared = site(room_spec);
    let service = json!({"domain": "rooms.wonderland.lit", "homeDomains": ["wonderland.lit"], "clients": spec});
    declared.services = vec![object("MucService", "rooms", service)];
    declared.peers.clear();
    let values = json!({
        "accounts": "# staff\nalice(sre):rabbit-hole\n\nhatter:rabbit-hole\n", "twice": "alice:a\nAlice:b", "swapped": "open sesame:bob",
        "token": TOKEN, "short": "hunter2", "oidc": "provider-secret",
    });
    declared.secrets.add(&serde_json::from_value(json!({"metadata": {"name": "c"}, "stringData": values})).unwrap());
    declared
}

fn secret(key: &str) -> Value {
    json!({"name": "c", "key": key})
}

fn refused_fields(declared: &Declared) -> Vec<String> {
    let problems = validate(declared).problems.into_iter();
    problems.filter(|problem| problem.reason != Reason::ServiceNotFound).map(|problem| problem.field).collect()
}

#[test]
fn service_with_clients_needs_no_transport_and_has_the_defaults_of_the_model() {
    let declared = direct_site(json!({}), json!({}));
    let validated = validate(&declared);
    assert_eq!(validated.problems, []);
    let service = &validated.services[0].body;
    assert_eq!((&service.transport, &service.clients), (&Transport::None, &Some(ClientsConfig::new("wonderland.lit"))));
    let stored = serde_json::to_string(service).unwrap();
    assert_eq!(&serde_json::from_str::<ServiceConfig>(&stored).unwrap(), service);
}

#[test]
fn objects_without_the_fields_are_serialised_as_before() {
    let stored = serde_json::to_string(&crate::build(&validate(&site(minimal_room())))).unwrap();
    assert!(!stored.contains("clients"), "{stored}");
}

#[test]
fn passwords_and_tokens_are_hashed_deterministically() {
    let declared = direct_site(
        json!({"accountsSecretRef": secret("accounts")}),
        json!({"webhooks": [{"name": "ci", "tokenSecretRef": secret("token")}]}),
    );
    let validated = validate(&declared);
    let objects = crate::build(&validated);
    let stored = serde_json::to_string(&objects).unwrap();
    assert!(objects.len() == 2 && !stored.contains("rabbit-hole") && !stored.contains(TOKEN), "{stored}");
    assert_eq!(objects, crate::build(&validate(&declared)));

    let accounts = &validated.services[0].body.clients.as_ref().unwrap().accounts;
    assert_eq!(accounts["alice"].groups, ["sre".into()].into());
    assert_ne!(accounts["alice"].scram.sha256, accounts["hatter"].scram.sha256, "equal passwords get different salts");
    assert_eq!(&*validated.rooms[0].body.config.clients.webhooks["ci"].nick, "ci");
}

#[test]
fn values_are_normalised_and_secrets_are_not_printed() {
    let oidc =
        json!({"issuer": "https://id.lit/a", "clientId": "w", "clientSecretRef": secret("oidc"), "scopes": ["email"]});
    let clients = json!({"publicUrl": "HTTPS://Chat.lit:443/", "oidc": oidc, "limits": {"outputQueueBytes": "1Mi"}});
    let declared = direct_site(clients, json!({"groups": [{"name": "sre", "affiliation": "Admin"}]}));
    let validated = validate(&declared);
    let clients = validated.services[0].body.clients.as_ref().unwrap();
    assert_eq!(clients.public_url.as_deref(), Some("https://chat.lit"));
    assert_eq!(clients.oidc.as_ref().unwrap().scopes, ["openid", "email"]);
    assert_eq!(clients.limits, ClientLimits { output_queue_bytes: 1 << 20, ..ClientLimits::default() });
    assert!(!format!("{clients:?}").contains("provider-secret"));
    assert_eq!(validated.rooms[0].body.config.clients.groups["sre"], Affiliation::Admin);
}

#[test]
fn ntfy_needs_only_an_address_and_its_token_is_not_printed() {
    let ntfy = json!({"url": "HTTP://Ntfy.lit:80/", "tokenSecretRef": secret("token")});
    let declared = direct_site(json!({"publicUrl": "https://chat.lit", "notifications": {"ntfy": ntfy}}), json!({}));
    let validated = validate(&declared);
    assert_eq!(validated.problems, []);
    let config = &validated.services[0].body.clients.as_ref().unwrap().notifications;
    let ntfy = config.ntfy.as_ref().unwrap();
    assert_eq!([&ntfy.url, &ntfy.public_url], ["http://ntfy.lit"; 2]);
    assert_eq!(ntfy.token.as_deref(), Some(TOKEN));
    assert!(!config.web_push && !ntfy.include_text);
    assert!(!format!("{config:?}").contains(TOKEN));
}

#[test]
fn invalid_notification_fields_are_refused() {
    for (notifications, field) in [
        (json!({"ntfy": {"url": "https://ntfy.lit/topic"}}), "ntfy.url"),
        (json!({"ntfy": {"url": "https://ntfy.lit", "publicUrl": "ntfy.lit"}}), "ntfy.publicUrl"),
        (json!({"ntfy": {"url": "https://ntfy.lit", "tokenSecretRef": secret("swapped")}}), "ntfy.tokenSecretRef.key"),
        (json!({"webPush": true, "pushOrigins": ["https://*.lit"]}), "pushOrigins[0]"),
    ] {
        let declared = direct_site(json!({"publicUrl": "https://chat.lit", "notifications": notifications}), json!({}));
        assert_eq!(refused_fields(&declared), [format!("spec.clients.notifications.{field}")]);
    }
}

#[test]
fn allowed_origins_may_have_any_scheme() {
    let origins = json!(["capacitor://localhost", "HTTPS://App.lit:443/", "Tauri://localhost:1420/"]);
    let declared = direct_site(json!({"allowedOrigins": origins}), json!({}));
    let validated = validate(&declared);
    assert_eq!(validated.problems, []);
    let allowed = &validated.services[0].body.clients.as_ref().unwrap().allowed_origins;
    assert_eq!(Vec::from_iter(allowed), ["capacitor://localhost", "https://app.lit", "tauri://localhost:1420"]);
}

#[test]
fn invalid_service_fields_are_refused() {
    let oidc = |issuer| json!({"issuer": issuer, "clientId": "w"});
    for (clients, field) in [
        (json!({"domain": "denmark.lit"}), "domain"),
        (json!({"publicUrl": "chat.lit"}), "publicUrl"),
        (json!({"publicUrl": "https://chat.lit/warren"}), "publicUrl"),
        (json!({"allowedOrigins": ["https://*.lit"]}), "allowedOrigins[0]"),
        (json!({"allowedOrigins": ["null"]}), "allowedOrigins[0]"),
        (json!({"allowedOrigins": ["file://"]}), "allowedOrigins[0]"),
        (json!({"allowedOrigins": ["capacitor://localhost/app"]}), "allowedOrigins[0]"),
        (json!({"publicUrl": "capacitor://localhost"}), "publicUrl"),
        (json!({"proxy": {"protocol": true}}), "proxy.trustedNetworks"),
        (json!({"proxy": {"trustedNetworks": ["10/8"]}}), "proxy.trustedNetworks[0]"),
        (json!({"oidc": oidc("https://id.lit")}), "publicUrl"),
        (json!({"oidc": oidc("http://id.lit"), "publicUrl": "https://chat.lit"}), "oidc.issuer"),
        (
            json!({
                "oidc": {"issuer": "https://id.lit", "clientId": "w", "allowedGroups": ["sre", " ops"]},
                "publicUrl": "https://chat.lit",
            }),
            "oidc.allowedGroups[1]",
        ),
        (json!({"accountsSecretRef": secret("twice")}), "accountsSecretRef.key"),
        (json!({"limits": {"outputQueueBytes": "1Ki"}}), "limits.outputQueueBytes"),
        (json!({"notifications": {"webPush": true}}), "publicUrl"),
        (json!({"reconnectGrace": "2d"}), "reconnectGrace"),
    ] {
        assert_eq!(refused_fields(&direct_site(clients, json!({}))), [format!("spec.clients.{field}")]);
    }
}

#[test]
fn errors_in_the_accounts_secret_name_the_line_without_quoting_it() {
    let declared = direct_site(json!({"accountsSecretRef": secret("swapped")}), json!({}));
    let message = validate(&declared).problems.remove(0).message;
    assert!(message.starts_with("line 1 of") && !message.contains("sesame"), "{message}");
}

#[test]
fn room_gets_the_default_heartbeat_and_only_the_hash_of_its_api_token() {
    let webhooks = json!([{"name": "a", "heartbeat": {}, "tokenSecretRef": secret("token")}]);
    let room = json!({"api": {"tokenSecretRef": secret("token")}, "webhooks": webhooks});
    let declared = direct_site(json!({}), room);
    let validated = validate(&declared);
    let clients = &validated.rooms[0].body.config.clients;
    let heartbeat = clients.webhooks["a"].heartbeat.as_ref().unwrap();
    assert_eq!((heartbeat.alert.as_str(), heartbeat.timeout.as_secs()), ("Watchdog", 120));
    assert_eq!(clients.api_token.unwrap().sha256, clients.webhooks["a"].token_sha256);
    assert!(!serde_json::to_string(&crate::build(&validated)).unwrap().contains(TOKEN));
}

#[test]
fn invalid_room_fields_are_refused() {
    for (room, field) in [
        (
            json!({"webhooks": [{"name": "a", "tokenSecretRef": secret("short")}]}),
            "spec.webhooks[0].tokenSecretRef.key",
        ),
        (json!({"webhooks": [{"name": "a", "nick": " ", "tokenSecretRef": secret("token")}]}), "spec.webhooks[0].nick"),
        (
            json!({"webhooks": [
                {"name": "a", "urgent": true, "urgentSeverities": ["page"], "tokenSecretRef": secret("token")},
            ]}),
            "spec.webhooks[0].urgent",
        ),
        (
            json!({"webhooks": [{"name": "a", "heartbeat": {"timeout": "0s"}, "tokenSecretRef": secret("token")}]}),
            "spec.webhooks[0].heartbeat.timeout",
        ),
        (json!({"api": {}}), "spec.api"),
        (json!({"api": {"generateSecret": true, "tokenSecretRef": secret("token")}}), "spec.api"),
        (json!({"api": {"generateSecret": true}}), "spec.api.generateSecret"),
        (json!({"api": {"tokenSecretRef": secret("short")}}), "spec.api.tokenSecretRef.key"),
    ] {
        assert_eq!(refused_fields(&direct_site(json!({}), room)), [field]);
    }
}

#[test]
fn fields_without_effect_cause_warnings() {
    let warned = |declared: &Declared| validate(declared).warnings.into_iter().map(|w| w.field).collect::<Vec<_>>();
    assert_eq!(warned(&site(json!({"serviceRef": {"name": "rooms"}, "bookmark": true}))), ["spec.bookmark"]);
    let declared = Declared { peers: site(minimal_room()).peers, ..direct_site(json!({}), json!({})) };
    assert_eq!(warned(&declared), ["spec.transport"]);
}
