//! Tests that every value has an effect, and that the schemas reject exactly the invalid values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{
    CERT_MANAGER, CHART, DIRECT, GATEWAY_API, OPERATOR, PROSODY, REPOSITORY, SERVER, SITE, STANDALONE, objects,
    try_render,
};

/// A test case for one Helm value: its path, a non-default setting, and the other `--set` arguments that the value
/// needs to take effect. Lists and maps are set as a whole.
type ValueCase = (&'static str, Value, &'static [&'static str]);

/// The settings that make `helm test` log in to an account.
const HELM_TEST: &[&str] = &[
    "test.jid=a@b.lit",
    "test.passwordSecret=alice",
    "test.room=r@c.lit",
    "test.readerJid=c@b.lit",
    "test.readerPasswordSecret=carol",
];

fn peers() -> Value {
    json!({"wonderland": {"domain": "rooms.wonderland.lit", "vouch": {"domains": ["wonderland.lit"]}}})
}

/// The cases for the values that both charts have.
fn common_cases() -> Vec<ValueCase> {
    let digest = format!("sha256:{}", "a".repeat(64));
    vec![
        ("image.registry", json!("ghcr.io/warren"), &[]),
        ("image.tag", json!("9.9"), &[]),
        ("image.digest", json!(digest), &[]),
        ("image.digests", json!({"warren-talk": digest}), HELM_TEST),
        ("commonLabels", json!({"a": "b"}), &[]),
        ("commonAnnotations", json!({"a": "b"}), &[]),
        ("global.imageRegistry", json!("mirror.lit"), &[]),
        ("hooks.podAnnotations", json!({"a": "b"}), HELM_TEST),
        ("podLabels", json!({"a": "b"}), &[]),
        (
            "topologySpreadConstraints",
            json!([{"maxSkew": 1, "topologyKey": "a", "whenUnsatisfiable": "DoNotSchedule"}]),
            &[],
        ),
        ("hooks.resources.requests", json!({"cpu": "9"}), HELM_TEST),
        ("hooks.resources.limits", json!({"cpu": "9"}), HELM_TEST),
        ("image.pullPolicy", json!("Always"), &[]),
        ("image.pullSecrets", json!(["registry"]), &[]),
        ("nodeSelector", json!({"a": "b"}), &[]),
        ("tolerations", json!([{"key": "a"}]), &[]),
        ("affinity", json!({"nodeAffinity": {}}), &[]),
        ("priorityClassName", json!("high"), &[]),
        ("omitFixedIds", json!(true), &[]),
        ("test.jid", json!("x@b.lit"), HELM_TEST),
        ("test.passwordSecret", json!("bob"), HELM_TEST),
        ("test.readerJid", json!("x@b.lit"), HELM_TEST),
        ("test.readerPasswordSecret", json!("bob"), HELM_TEST),
        ("test.room", json!("x@c.lit"), HELM_TEST),
        ("test.server", json!("prosody:5222"), HELM_TEST),
        ("test.plaintext", json!(true), HELM_TEST),
    ]
}

fn site_chart_cases() -> Vec<ValueCase> {
    let no_server: &[&str] = &["server.enabled=false", "certificate.secret=x"];
    let ingress: &[&str] = &[DIRECT, "clients.publicUrl=https://chat.lit"];
    let with_ingress: &[&str] = &[DIRECT, "clients.publicUrl=https://chat.lit", "clients.ingress.enabled=true"];
    let route: &[&str] = &[DIRECT, "clients.publicUrl=https://chat.lit", "clients.httpRoute.parentRefs[0].name=a"];
    let with_route: &[&str] = &[
        DIRECT,
        "clients.publicUrl=https://chat.lit,clients.httpRoute.enabled=true,clients.httpRoute.parentRefs[0].name=a",
    ];
    vec![
        ("domain", json!("denmark.lit"), &[]),
        ("replicas", json!(3), &[]),
        ("rooms", json!({"elsinore": {"title": "Castle"}}), &[]),
        ("peers", peers(), &[PROSODY]),
        ("pairing.enabled", json!(true), &[DIRECT]),
        ("service", json!({"admins": ["hamlet@denmark.lit"]}), &[]),
        ("serviceType", json!("LoadBalancer"), no_server),
        ("serviceType", json!("LoadBalancer"), &[]),
        ("loadBalancerClass", json!("a"), &["serviceType=LoadBalancer"]),
        ("loadBalancerSourceRanges", json!(["192.0.2.0/24"]), &["serviceType=LoadBalancer"]),
        ("certificate.issuer", json!("public"), &[]),
        ("certificate.issuerKind", json!("Issuer"), &["certificate.issuer=public"]),
        ("certificate.issuerGroup", json!("issuers.lit"), &["certificate.issuer=public"]),
        ("certificate.rotationPolicy", json!("Never"), &["certificate.issuer=public"]),
        ("lobby.enabled", json!(false), &[]),
        ("serviceAccount.create", json!(true), &[]),
        ("serviceAccount.name", json!("rooms"), &[]),
        ("serviceAccount.annotations", json!({"a": "b"}), &["serviceAccount.create=true"]),
        ("certificate.secret", json!("certificate"), &[]),
        ("database.secret", json!("rooms-db-app"), &[]),
        ("certificate.caSecret", json!("ca"), no_server),
        ("database.caSecret", json!("ca"), &["database.secret=x"]),
        ("database.kind", json!("cloudnativepg"), &[]),
        ("database.failoverQuorum", json!(false), &["database.kind=cloudnativepg"]),
        ("database.key", json!("dsn"), &["database.secret=x"]),
        ("database.maxConnections", json!(300), &[]),
        ("database.cluster", json!({"instances": 5}), &["database.kind=cloudnativepg"]),
        (
            "database.scheduledBackup",
            json!({"schedule": "@daily", "method": "volumeSnapshot"}),
            &["database.kind=cloudnativepg,database.cluster.backup.volumeSnapshot.className=a"],
        ),
        ("backup.claimName", json!("dumps"), &[]),
        ("backup.schedule", json!("@hourly"), &["backup.claimName=dumps"]),
        ("backup.keep", json!(2), &["backup.claimName=dumps"]),
        ("backup.maxAge", json!("2h"), &["backup.claimName=dumps"]),
        ("backup.restore", json!("latest"), &["backup.claimName=dumps"]),
        ("annotations.service", json!({"a": "b"}), &[]),
        ("annotations.rooms", json!({"lobby": {"a": "b"}}), &[]),
        ("annotations.peers", json!({"a": {"a": "b"}}), &[PROSODY, "peers.a.domain=a.lit,peers.a.vouch.any=true"]),
        ("extraObjects", json!([{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}}]), &[]),
        ("prefixRoomNames", json!(true), &[]),
        ("ipFamilyPolicy", json!("PreferDualStack"), &[]),
        ("ipFamilyPolicy", json!("PreferDualStack"), no_server),
        ("secrets.generate", json!(false), &[DIRECT]),
        ("networkPolicy.enabled", json!(false), &[]),
        ("networkPolicy.databaseClients", json!([{"podSelector": {}}]), &[]),
        ("database.image", json!("postgres:18"), &[]),
        ("database.resources.requests", json!({"cpu": "9"}), &[]),
        ("clients.enabled", json!(true), no_server),
        ("clients.users", json!([]), &[DIRECT]),
        ("clients.publicUrl", json!("https://chat.lit"), &[DIRECT]),
        ("clients.oidc", json!({"issuer": "https://login.lit", "clientId": "chat"}), &[DIRECT]),
        ("clients.s2s", json!(false), &[DIRECT, "certificate.secret=x"]),
        ("clients.ingress.enabled", json!(true), ingress),
        ("clients.ingress.className", json!("nginx"), with_ingress),
        ("clients.ingress.annotations", json!({"a": "b"}), with_ingress),
        ("clients.ingress.tlsSecret", json!("web"), with_ingress),
        ("clients.httpRoute.enabled", json!(true), route),
        ("clients.httpRoute.parentRefs", json!([{"name": "a"}, {"name": "b"}]), with_route),
        ("server.enabled", json!(true), &[]),
        ("server.users", json!(["hamlet"]), &[PROSODY]),
        ("server.image", json!("prosody:13"), &[PROSODY]),
        ("server.resources.requests", json!({"cpu": "9"}), &[PROSODY]),
        ("server.watchDomains", json!(["rooms.wonderland.lit"]), &[PROSODY]),
        ("server.webClient", json!("https://denmark.lit/converse"), &[PROSODY]),
        ("storage.size", json!("9Gi"), &[]),
        ("storage.className", json!("fast"), &[]),
    ]
}

fn equal_sites_cases() -> Vec<ValueCase> {
    const FIRST_SITE: &str = "equalSites.sites[0].name=a,equalSites.sites[0].domain=a.lit";
    const SECOND_SITE: &str = "equalSites.sites[1].name=b,equalSites.sites[1].domain=b.lit";
    let with_issuer: &[&str] = &[DIRECT, FIRST_SITE, "equalSites.site=a", "equalSites.issuer=sites"];
    let with_secret: &[&str] = &[DIRECT, FIRST_SITE, "equalSites.site=a", "equalSites.secret=sites"];
    let sites = json!([{"name": "a", "domain": "a.lit", "address": "192.0.2.1:5269"}]);
    vec![
        ("equalSites.site", json!("b"), &[DIRECT, FIRST_SITE, SECOND_SITE, "equalSites.site=a", "equalSites.secret=x"]),
        ("equalSites.sites", sites, with_secret),
        ("equalSites.issuer", json!("other"), with_issuer),
        ("equalSites.issuerKind", json!("StepIssuer"), with_issuer),
        ("equalSites.issuerGroup", json!("issuers.lit"), with_issuer),
        ("equalSites.secret", json!("other"), with_secret),
        ("equalSites.caSecret", json!("ca"), with_secret),
    ]
}

fn operator_chart_cases() -> Vec<ValueCase> {
    let standalone: &[&str] = &[STANDALONE];
    let server: &[&str] = &[STANDALONE, SERVER];
    let exposed: &[&str] = &[STANDALONE, SERVER, "standalone.server.serviceType=LoadBalancer"];
    vec![
        ("log", json!("debug"), &[]),
        ("resources.requests", json!({"cpu": "9"}), &[]),
        ("podAnnotations", json!({"a": "b"}), &[]),
        ("replicas", json!(1), &[]),
        ("namespaces", json!(["a", "b"]), &[]),
        ("statusRate", json!(100), &[]),
        ("crds.enabled", json!(false), &[]),
        ("crds.keep", json!(false), &[]),
        ("rbac.aggregate", json!(false), &[]),
        ("gateway.enabled", json!(false), &[]),
        ("gateway.subjects", json!([{"kind": "Group", "name": "chat-team"}]), &[]),
        ("standalone.enabled", json!(true), &[]),
        ("standalone.service", json!({"domain": "talk.denmark.lit"}), standalone),
        ("standalone.rooms", json!({"elsinore": {"title": "Castle"}}), standalone),
        ("standalone.peers", peers(), standalone),
        ("standalone.secrets", json!({"component": {"secret": "x"}}), standalone),
        ("standalone.manifestsSecret", json!("more"), standalone),
        ("standalone.storage.size", json!("9Gi"), standalone),
        ("standalone.storage.className", json!("fast"), standalone),
        ("standalone.server.enabled", json!(true), standalone),
        ("standalone.server.domain", json!("denmark.lit"), server),
        ("standalone.server.users", json!(["hamlet"]), server),
        ("standalone.server.image", json!("prosody:13"), server),
        ("standalone.server.resources.requests", json!({"cpu": "9"}), server),
        ("standalone.server.tlsSecret", json!("certificate"), server),
        ("standalone.server.serviceType", json!("LoadBalancer"), server),
        ("standalone.server.loadBalancerClass", json!("a"), exposed),
        ("standalone.server.loadBalancerSourceRanges", json!(["192.0.2.0/24"]), exposed),
        ("standalone.server.webClient", json!("https://denmark.lit/converse"), server),
        ("ipFamilyPolicy", json!("PreferDualStack"), standalone),
        ("secrets.generate", json!(false), server),
        ("networkPolicy.enabled", json!(false), server),
        ("podMonitor.enabled", json!(true), &[]),
        ("podMonitor.interval", json!("9s"), &["podMonitor.enabled=true"]),
        ("podMonitor.labels", json!({"a": "b"}), &["podMonitor.enabled=true"]),
        ("prometheusRule.enabled", json!(true), &[]),
        ("prometheusRule.labels", json!({"a": "b"}), &["prometheusRule.enabled=true"]),
        ("prometheusRule.runbookUrl", json!("https://denmark.lit/warren"), &["prometheusRule.enabled=true"]),
        ("dashboard.enabled", json!(true), &[]),
        ("dashboard.labels", json!({"a": "b"}), &["dashboard.enabled=true"]),
    ]
}

/// Collects the paths of all leaf values: scalars, lists and empty maps.
fn leaves(path: &str, value: &Value, found: &mut BTreeSet<String>) {
    // These maps count as leaves, because the chart does not define their keys.
    let opaque = [
        "standalone.service",
        "standalone.rooms",
        "standalone.secrets",
        "resources.requests",
        "resources.limits",
        "dashboard.labels",
    ];
    match value.as_object().filter(|map| !map.is_empty() && !opaque.iter().any(|opaque| path.ends_with(opaque))) {
        Some(map) => {
            for (key, value) in map {
                leaves(format!("{path}.{key}").trim_start_matches('.'), value, found);
            }
        }
        None => drop(found.insert(path.to_owned())),
    }
}

#[test]
fn every_value_changes_the_output() {
    for (chart, mut values) in
        [(CHART, operator_chart_cases()), (SITE, [site_chart_cases(), equal_sites_cases()].concat())]
    {
        values.extend(common_cases());
        let text = std::fs::read_to_string(format!("{chart}/values.yaml")).expect("values.yaml");
        let mut declared = BTreeSet::new();
        leaves("", &serde_saphyr::from_str(&text).expect("YAML"), &mut declared);
        let tested: BTreeSet<String> = values.iter().map(|(path, ..)| (*path).to_owned()).collect();
        assert_eq!(declared, tested, "the cases must cover exactly the values in {chart}/values.yaml");
        let render = |set: &[&str], more: &[&str]| {
            let set = set.iter().flat_map(|value| ["--set", value]);
            let args: Vec<&str> =
                [OPERATOR, CERT_MANAGER, GATEWAY_API].into_iter().chain(set).chain(more.iter().copied()).collect();
            objects(&try_render(chart, &args).unwrap_or_else(|error| panic!("{args:?}: {error}")))
        };
        // Each case compares the chart's output with a baseline, which is rendered with only the settings in `with`.
        // This map caches the baselines, because most cases have an empty `with`.
        let mut unchanged = BTreeMap::new();
        for (path, value, with) in values {
            // Drop any --set of the same path, because helm gives --set precedence over --set-json.
            let others: Vec<&str> =
                with.iter().copied().filter(|other| !other.starts_with(&format!("{path}="))).collect();
            let changed = render(&others, &["--set-json", &format!("{path}={value}")]);
            let unchanged = unchanged.entry(with).or_insert_with(|| render(with, &[]));
            assert!(changed != *unchanged, "{path} changes nothing");
        }
    }
}

#[test]
fn misspelt_value_is_rejected_by_name() {
    let operator = "replica image.repo crds.keeep standalone.room standalone.storage.sice test.jdi podMonitor.x";
    let site = "replica room certificate.isuer database.dsn clients.enable clients.ingress.host server.user storage.sice image.repo";
    for (chart, paths) in [(CHART, operator), (SITE, site)] {
        for path in paths.split(' ') {
            let error = try_render(chart, &[OPERATOR, "--set", &format!("{path}=1")]).expect_err(path);
            let key = path.rsplit('.').next().unwrap_or(path);
            assert!(error.contains(key), "{path}: {error}");
        }
    }
}

#[test]
fn rooms_peers_and_service_are_validated_against_the_crds() {
    for (setting, culprit) in [
        ("rooms.board.membersOnly=true", "membersOnly"),
        ("rooms.board.config.membersOnly=maybe", "membersOnly"),
        ("rooms.board.config.anonymity=Sometimes", "anonymity"),
        ("rooms.board.affiliations.entries[0].jid=a@b.lit", "affiliation"),
        ("peers.ship.domain=rooms.ship.lit", "vouch"),
        ("service.admin[0]=a@b.lit", "admin"),
        ("service.archive.maxAge=forever", "maxAge"),
        ("service.replicas=-1", "replicas"),
    ] {
        for (chart, prefix) in [(SITE, ""), (CHART, "standalone.")] {
            let error = try_render(chart, &[OPERATOR, "--set", &format!("{prefix}{setting}")]).expect_err(setting);
            assert!(error.contains("schema") && error.contains(culprit), "{setting}: {error}");
        }
    }
}

/// Uses the `spec` of each resource in `examples` as a value, together with fields that are null or numeric.
#[test]
fn valid_specs_pass_the_schemas() {
    let mut values = json!({
        "rooms": {"empty": {}, "nulls": {"title": null, "config": {"anonymity": null}, "archive": {"maxAge": 0}}},
        "peers": {},
    });
    let mut services = Vec::new();
    let mut paths = vec![std::path::PathBuf::from(format!("{REPOSITORY}/examples"))];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().expect("a directory").map(|entry| entry.expect("an entry").path()));
        } else if path.extension().is_some_and(|extension| extension == "yaml") {
            let text = std::fs::read_to_string(&path).expect("text");
            for (n, object) in serde_saphyr::from_multiple::<Value>(&text).expect("YAML").into_iter().enumerate() {
                let (name, spec) = (format!("example-{}-{n}", services.len()), object["spec"].clone());
                match object["kind"].as_str() {
                    Some("FederatedRoom") => values["rooms"][name] = spec,
                    Some("FederationPeer") => values["peers"][name] = spec,
                    Some("MucService") => services.push(spec),
                    _ => {}
                }
            }
        }
    }
    assert!(services.len() > 1 && values["peers"] != json!({}), "the examples were not found");
    // The peers of a component have no `auth`, which the services in S2S mode require.
    for peer in values["peers"].as_object_mut().expect("peers").values_mut().filter(|peer| peer["auth"].is_null()) {
        peer["auth"] = json!({"mechanism": "External"});
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    values["server"] = json!({"enabled": false});
    for mut service in services {
        // The chart rejects `service.clients.domain`, and uses the top-level values `clients.enabled` and `domain`.
        let clients = service.get_mut("clients").and_then(|clients| clients.as_object_mut());
        let is_direct = clients.and_then(|clients| clients.remove("domain")).is_some();
        values["clients"] = json!({"enabled": is_direct});
        values["certificate"] = if is_direct { json!({"secret": "tls"}) } else { json!({}) };
        values["service"] = service;
        std::fs::write(&file, values.to_string()).expect("a file");
        try_render(SITE, &[OPERATOR, "-f", &file.path().display().to_string()]).expect("valid values");
    }
}

#[test]
fn default_values_of_the_last_release_are_accepted() {
    for (chart, name, set) in [(CHART, "warren", ""), (SITE, "warren-site", PROSODY)] {
        let expected = Ok(try_render(chart, &[OPERATOR, "--set", set]).expect(name));
        let values = format!("{REPOSITORY}/tests/releases/1f3afb71/interface/charts/{name}/values.yaml");
        assert_eq!(try_render(chart, &[OPERATOR, "-f", &values]), expected);
    }
}
