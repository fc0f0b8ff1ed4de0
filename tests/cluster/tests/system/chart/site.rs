//! Tests the objects that the `warren-site` chart renders.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{CERT_MANAGER, CLOUD_NATIVE_PG, OPERATOR, PROSODY, SITE, find, helm, site, try_render};

/// Renders the `warren-site` chart and returns two values. The first holds "KIND NAME" for each StatefulSet,
/// CloudNativePG Cluster and Certificate. The second is the name of the Secret with the database connection string.
fn render_site(args: &[&str]) -> (BTreeSet<String>, Value) {
    let all = site(&[&["--set", PROSODY], args].concat());
    let service = &find(&all, "MucService warren")["spec"];
    let secret = service["store"]["postgres"]["dsnSecretRef"]["name"].clone();
    let kinds = ["StatefulSet", "Cluster", "Certificate"];
    let names = all.into_iter().map(|(name, _)| name);
    (names.filter(|name| kinds.iter().any(|kind| name.starts_with(&format!("{kind} ")))).collect(), secret)
}

#[test]
fn site_chart_uses_the_operators_in_the_cluster() {
    let names = |all: &[&str]| all.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
    let server = "StatefulSet warren-server";
    let (plain, secret) = render_site(&[]);
    assert_eq!((plain, secret), (names(&["StatefulSet warren-database", server]), json!("warren-database")));
    let (full, secret) = render_site(&[CLOUD_NATIVE_PG, CERT_MANAGER, "--set", "certificate.issuer=public"]);
    let wanted = names(&["Certificate warren-tls", "Cluster warren-database", server]);
    assert_eq!((full, secret), (wanted, json!("warren-database-app")));
    let (given, secret) = render_site(&[CLOUD_NATIVE_PG, "--set", "database.secret=ours"]);
    assert_eq!((given, secret), (names(&[server]), json!("ours")));
}

#[test]
fn site_chart_reports_missing_prerequisites() {
    let rows: &[(&[&str], &str)] = &[
        (&[], "helm install warren charts/warren"),
        (&[OPERATOR, "--set", "certificate.issuer=public"], "cert-manager is not in this cluster"),
        (&[OPERATOR, "--set", "server.enabled=false"], "Set certificate.issuer or certificate.secret"),
        (&[OPERATOR, "--set", PROSODY, "--set", "service.domain=talk.denmark.lit"], "set server.enabled=false"),
        (&[OPERATOR, "--set", "database.caSecret=ca"], "Set database.secret too"),
        (&[OPERATOR, "--set", "certificate.caSecret=ca"], "applies only to S2S mode"),
        (&[OPERATOR, "--set", "annotations.rooms.loby.a=b"], "rooms has no entry of that name"),
    ];
    for (args, remedy) in rows {
        let error = try_render(SITE, args).expect_err(remedy);
        assert!(error.contains(remedy), "{args:?}: {error}");
    }
}

#[test]
fn cloudnativepg_is_verified_and_fails_over_only_with_a_quorum() {
    let all = site(&[CLOUD_NATIVE_PG]);
    let postgres = &find(&all, "MucService warren")["spec"]["store"]["postgres"];
    assert_eq!(postgres["caSecretRef"], json!({"name": "warren-database-ca", "key": "ca.crt"}));
    let synchronous = &find(&all, "Cluster warren-database")["spec"]["postgresql"]["synchronous"];
    assert_eq!(synchronous, &json!({"method": "any", "number": 1, "failoverQuorum": true}));
    assert_eq!(find(&all, "Cluster warren-database")["spec"]["postgresql"]["parameters"]["wal_init_zero"], "off");
}

#[test]
fn cloudnativepg_without_failover_quorums_gets_no_unknown_field() {
    let all = site(&[CLOUD_NATIVE_PG, &format!("{CLOUD_NATIVE_PG}/Cluster")]);
    let synchronous = &find(&all, "Cluster warren-database")["spec"]["postgresql"]["synchronous"];
    assert_eq!(synchronous, &json!({"method": "any", "number": 1}));
}

#[test]
fn site_chart_works_as_a_subchart_with_a_condition() {
    let parent = tempfile::tempdir().expect("a directory");
    let charts = parent.path().join("charts").display().to_string();
    assert!(helm(&["package", SITE, "-d", &charts]).status.success());
    let dependency = json!({"name": "warren-site", "version": "*", "condition": "warren-site.enabled"});
    let chart = json!({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]});
    std::fs::write(parent.path().join("Chart.yaml"), chart.to_string()).expect("a file");
    for enabled in [true, false] {
        let set = format!("--set=warren-site.enabled={enabled}");
        let text = try_render(&parent.path().display().to_string(), &[OPERATOR, &set]).expect("valid values");
        assert_eq!(text.contains("kind: MucService"), enabled);
    }
}

#[test]
fn only_the_nodes_reach_the_database_and_the_component_port() {
    let nodes = json!({"app.kubernetes.io/name": "muc-node", "app.kubernetes.io/instance": "warren"});
    let nodes = json!([{"podSelector": {"matchLabels": nodes}}]);
    let (plain, replicated) = (site(&["--set", PROSODY]), site(&[CLOUD_NATIVE_PG]));
    let pods = |name: &str| find(&plain, name)["spec"]["template"]["metadata"]["labels"].clone();
    for (all, name, pods, port) in [
        (&plain, "warren-server", pods("StatefulSet warren-server"), 5347),
        (&plain, "warren-database", pods("StatefulSet warren-database"), 5432),
        (&replicated, "warren-database", json!({"cnpg.io/cluster": "warren-database"}), 5432),
    ] {
        let policy = &find(all, &format!("NetworkPolicy {name}"))["spec"];
        assert_eq!(policy["podSelector"]["matchLabels"], pods);
        let port = json!({"protocol": "TCP", "port": port});
        let rules = policy["ingress"].as_array().expect("rules").iter();
        let rules = rules.filter(|rule| rule["ports"].as_array().is_some_and(|ports| ports.contains(&port)));
        assert_eq!(rules.map(|rule| &rule["from"]).collect::<Vec<_>>(), [&nodes], "{name}");
    }
}

#[test]
fn only_extra_objects_that_are_strings_are_templates() {
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "{{ .Release.Name }}-extra"}});
    let all = site(&["--set-json", &format!("extraObjects={}", json!([object, object.to_string()]))]);
    assert_eq!(find(&all, "ConfigMap {{ .Release.Name }}-extra"), &object);
    assert_eq!(find(&all, "ConfigMap warren-extra")["apiVersion"], "v1");
}

#[test]
fn replicas_can_be_left_to_an_autoscaler() {
    let replicas = |set| find(&site(&["--set", set]), "MucService warren")["spec"].get("replicas").cloned();
    assert_eq!(replicas("replicas=null"), None);
    assert_eq!(replicas("replicas=0"), Some(json!(0)));
}

#[test]
fn networking_settings_add_to_the_service_type() {
    let set = "server.enabled=false,certificate.secret=x,serviceType=LoadBalancer,ipFamilyPolicy=PreferDualStack";
    let all = site(&["--set", set, "--set", "service.networking.externalTrafficPolicy=Local"]);
    let expected =
        json!({"serviceType": "LoadBalancer", "ipFamilyPolicy": "PreferDualStack", "externalTrafficPolicy": "Local"});
    assert_eq!(find(&all, "MucService warren")["spec"]["networking"], expected);
}

#[test]
fn helm_test_always_runs_a_pod() {
    let no_server = "server.enabled=false,certificate.secret=x";
    let account = format!("{no_server},test.jid=a@b.lit,test.passwordSecret=a,test.room=r@c.lit");
    for (set, expected) in [
        ("rooms.hall.localpart=foyer", "--room=foyer@rooms.example.org"),
        (&account, "--jid=a@b.lit"),
        (no_server, "--service=warren"),
        ("lobby.enabled=false", "--service=warren"),
        ("lobby.enabled=false,server.enabled=false,clients.enabled=true", "--service=warren"),
    ] {
        let all = site(&["--set", set]);
        let args = all.iter().filter_map(|(_, pod)| pod["spec"]["containers"][0]["args"].as_array());
        let args: Vec<_> = args.flatten().cloned().collect();
        assert!(args.contains(&json!(expected)), "{set}: {args:?}");
    }
}

/// Renders the two sites in docs/production.md and validates the resulting Warren objects.
#[test]
fn production_doc_examples_are_valid() {
    let page = include_str!("../../../../../docs/production.md");
    let blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let sites: Vec<&str> =
        blocks.filter(|block| block.contains("\ndomain: ") || block.starts_with("domain: ")).collect();
    assert_eq!(sites.len(), 2);
    let ship: Value = serde_saphyr::from_str(sites[1]).expect("YAML");
    let relayed = serde_json::from_value(ship["peers"]["hq"]["vouch"]["domains"].clone()).expect("domains");
    let relayed = warren_model::Vouch::Domains(relayed);
    assert!(relayed.covers("hq.example.org") && relayed.covers("another-ship.example.org"));
    let secrets = "{apiVersion: v1, kind: Secret, metadata: {name: warren-tls, namespace: warren-system}, stringData: {tls.crt: c, tls.key: k}}
---
{apiVersion: v1, kind: Secret, metadata: {name: warren-database-app, namespace: warren-system}, stringData: {uri: 'postgres://a@b/c'}}
---
{apiVersion: v1, kind: Secret, metadata: {name: warren-database-ca, namespace: warren-system}, stringData: {ca.crt: CA}}
";
    let ca = rcgen::generate_simple_self_signed(["ca".to_owned()]).expect("a certificate").cert.pem();
    let secrets = secrets.replace("CA", &json!(ca).to_string());
    for values in sites {
        let dir = tempfile::tempdir().expect("a directory");
        let (file, site) = (dir.path().join("values"), dir.path().join("site"));
        std::fs::write(&file, values).expect("a file");
        let file = file.display().to_string();
        let all = try_render(SITE, &[OPERATOR, CERT_MANAGER, CLOUD_NATIVE_PG, "-f", &file]).expect(values);
        let warren_objects = all.split("\n---\n").filter(|object| object.contains("\napiVersion: warren.chat/"));
        let text = warren_objects.fold(secrets.clone(), |text, object| text + "---\n" + object + "\n");
        std::fs::create_dir(&site).expect("a directory");
        std::fs::write(site.join("site.yaml"), &text).expect("a file");
        // Ignore the NotRead warnings, which are about settings that only apply to pods.
        let diagnostics = warren_crds::manifests::read(&site).diagnostics.into_iter().map(|d| d.to_string());
        let errors: Vec<_> = diagnostics.filter(|text| !text.contains("NotRead")).collect();
        assert!(errors.is_empty(), "{}\n{text}", errors.join("\n"));
    }
}
