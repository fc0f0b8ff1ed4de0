//! Test cases for the CEL rules of the CRDs. Each case violates exactly one rule.

use serde_json::{Value, json};

/// A test case that violates one rule.
pub struct RuleCase {
    pub kind: &'static str,
    /// The path of the field that has the rule. Empty for a rule on the whole object.
    pub field: &'static str,
    /// The expected error message.
    pub message: &'static str,
    /// A merge patch on [`base`] whose result must be accepted.
    pub valid_patch: fn() -> Value,
    /// A merge patch to apply on top of `valid_patch`. The result must be rejected.
    pub invalid_patch: fn() -> Value,
    /// Whether the valid object is stored first, so that the invalid one is an update.
    pub update: bool,
}

const NAME_TOO_LONG: &str = "metadata.name must be at most 63 characters long, because it is used in labels";
const VOUCH: &str = "set exactly one of domains and any: true";
const ROOMS: &str = "set exactly one of localparts and all: true";
const TRANSPORT: &str = "set exactly one of component and s2s";
const CLIENT_DOMAIN: &str = "clients.domain must be one of homeDomains";
const STORE: &str = "set exactly one of sqlite and postgres";
const ONE_POD: &str = "SQLite supports only one pod: set replicas: 1, or use store.postgres";
const REQUIRED: &str = "each peer in required must also be in uplink.candidates or downlinks";
const LOCALPART: &str = "localpart may not be added or removed later: delete and re-create";
const EXPOSURE: &str =
    "a federated semi-anonymous room must set federation.jidExposure, which controls who may see real JIDs";

fn empty_patch() -> Value {
    json!({})
}

fn too_long() -> Value {
    json!({"metadata": {"name": "n".repeat(64)}})
}

fn just_fits() -> Value {
    json!({"metadata": {"name": "n".repeat(63)}})
}

fn on_sqlite() -> Value {
    json!({"spec": {"store": {"sqlite": {"claimName": "rooms"}}, "tls": {"secretName": "certificates"}, "replicas": 1}})
}

fn only_clients() -> Value {
    json!({"spec": {"transport": null, "homeDomains": ["wonderland.lit"], "clients": {"domain": "wonderland.lit"}}})
}

const fn create(
    kind: &'static str,
    field: &'static str,
    message: &'static str,
    valid_patch: fn() -> Value,
    invalid_patch: fn() -> Value,
) -> RuleCase {
    RuleCase { kind, field, message, valid_patch, invalid_patch, update: false }
}

const fn update(
    kind: &'static str,
    field: &'static str,
    message: &'static str,
    valid_patch: fn() -> Value,
    invalid_patch: fn() -> Value,
) -> RuleCase {
    RuleCase { kind, field, message, valid_patch, invalid_patch, update: true }
}

pub const CASES: &[RuleCase] = &[
    create("MucService", "", NAME_TOO_LONG, just_fits, too_long),
    update(
        "MucService",
        "spec.domain",
        "domain is immutable: delete and re-create",
        empty_patch,
        || json!({"spec": {"domain": "other.wonderland.lit"}}),
    ),
    create("MucService", "spec.transport", TRANSPORT, empty_patch, || json!({"spec": {"transport": {"s2s": {}}}})),
    create(
        "MucService",
        "spec.transport",
        TRANSPORT,
        empty_patch,
        || json!({"spec": {"transport": {"component": null}}}),
    ),
    create("MucService", "spec", "set transport, clients or both", only_clients, || json!({"spec": {"clients": null}})),
    create(
        "MucService",
        "spec",
        CLIENT_DOMAIN,
        only_clients,
        || json!({"spec": {"clients": {"domain": "denmark.lit"}}}),
    ),
    create("MucService", "spec.store", STORE, on_sqlite, || json!({"spec": {"store": {"sqlite": null}}})),
    create(
        "MucService",
        "spec.store",
        STORE,
        on_sqlite,
        || json!({"spec": {"store": {"postgres": {"dsnSecretRef": {"name": "db", "key": "dsn"}}}}}),
    ),
    create("MucService", "spec", ONE_POD, on_sqlite, || json!({"spec": {"replicas": 2}})),
    create("FederationPeer", "", NAME_TOO_LONG, just_fits, too_long),
    create(
        "FederationPeer",
        "spec.domain",
        "domain must be in lower case",
        empty_patch,
        || json!({"spec": {"domain": "Talk.denmark.lit"}}),
    ),
    create("FederationPeer", "spec.vouch", VOUCH, empty_patch, || json!({"spec": {"vouch": {"any": null}}})),
    create("FederationPeer", "spec.vouch", VOUCH, empty_patch, || json!({"spec": {"vouch": {"any": false}}})),
    create(
        "FederationPeer",
        "spec.vouch",
        VOUCH,
        || json!({"spec": {"vouch": {"any": false, "domains": ["denmark.lit"]}}}),
        || json!({"spec": {"vouch": {"any": true}}}),
    ),
    create("FederationPeer", "spec.rooms", ROOMS, empty_patch, || json!({"spec": {"rooms": {}}})),
    create(
        "FederationPeer",
        "spec.rooms",
        ROOMS,
        || json!({"spec": {"rooms": {"localparts": ["tea"]}}}),
        || json!({"spec": {"rooms": {"all": true}}}),
    ),
    create("FederationPeer", "spec.theirRooms", ROOMS, empty_patch, || json!({"spec": {"theirRooms": {}}})),
    create("FederatedRoom", "", NAME_TOO_LONG, just_fits, too_long),
    create(
        "FederatedRoom",
        "spec.federation",
        REQUIRED,
        || {
            json!({"spec": {"federation": {
                "jidExposure": "Real", "downlinks": [{"peer": "denmark"}], "required": ["denmark"],
            }}})
        },
        || json!({"spec": {"federation": {"required": ["verona"]}}}),
    ),
    update(
        "FederatedRoom",
        "spec.localpart",
        "localpart is immutable: delete and re-create",
        || json!({"spec": {"localpart": "tea"}}),
        || json!({"spec": {"localpart": "coffee"}}),
    ),
    update("FederatedRoom", "spec", LOCALPART, empty_patch, || json!({"spec": {"localpart": "coffee"}})),
    update(
        "FederatedRoom",
        "spec",
        LOCALPART,
        || json!({"spec": {"localpart": "tea"}}),
        || json!({"spec": {"localpart": null}}),
    ),
    update(
        "FederatedRoom",
        "spec.serviceRef",
        "serviceRef is immutable: delete and re-create",
        empty_patch,
        || json!({"spec": {"serviceRef": {"name": "other"}}}),
    ),
    create("FederatedRoom", "spec", EXPOSURE, empty_patch, || json!({"spec": {"federation": {}}})),
    create(
        "FederatedRoom",
        "spec",
        EXPOSURE,
        || json!({"spec": {"federation": {}, "config": {"anonymity": "NonAnonymous"}}}),
        || json!({"spec": {"config": {"anonymity": "SemiAnonymous"}}}),
    ),
    create(
        "FederatedRoom",
        "spec",
        EXPOSURE,
        || json!({"spec": {"federation": {"jidExposure": "Real"}}}),
        || json!({"spec": {"federation": {"jidExposure": null}}}),
    ),
];

/// Returns a minimal valid object of the kind, without a name.
pub fn base(kind: &str) -> Value {
    let spec = match kind {
        "MucService" => json!({
            "domain": "rooms.wonderland.lit",
            "homeDomains": ["wonderland.lit"],
            "transport": {"component": {
                "host": "localhost", "port": 5347, "secretRef": {"name": "component", "key": "secret"},
            }},
        }),
        "FederationPeer" => json!({"domain": "talk.denmark.lit", "vouch": {"any": true}}),
        "FederatedRoom" => json!({"serviceRef": {"name": "rooms"}}),
        _ => unreachable!("{kind} is none of the three kinds"),
    };
    let version = format!("{}/{}", warren_crds::GROUP, warren_crds::VERSION);
    json!({"apiVersion": version, "kind": kind, "metadata": {}, "spec": spec})
}

/// Applies `change` to `object` as a JSON merge patch (RFC 7396), in which null removes a field.
pub fn merged(object: &Value, change: &Value) -> Value {
    let (Value::Object(object), Value::Object(change)) = (object, change) else { return change.clone() };
    let mut object = object.clone();
    for (key, value) in change {
        if value.is_null() {
            object.remove(key);
        } else {
            let old = object.remove(key).unwrap_or_else(empty_patch);
            object.insert(key.clone(), merged(&old, value));
        }
    }
    Value::Object(object)
}
