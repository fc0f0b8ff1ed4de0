//! Tests the values of docs/platform.md.

use serde_json::{Value, json};

use super::{
    CERT_MANAGER, CHART, DIRECT, GATEWAY_API, OPERATOR, PROSODY, SERVER, SITE, STANDALONE, find, helm,
    lifecycle::REGISTRY,
    objects,
    release::{Releases, scenario},
    site, try_render,
};

const COMMON: &str = "--set=commonLabels.team=chat,commonAnnotations.owner=ann";

fn assert_common(metadata: &Value, name: &str) {
    assert!(metadata["labels"]["team"] == "chat" && metadata["annotations"]["owner"] == "ann", "{name}: {metadata}");
}

#[test]
fn common_labels_and_annotations_reach_every_object_and_template() {
    let extra = |name| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
    let extras =
        format!("--set-json=extraObjects={}", json!([extra("a"), format!("{}\n---\n{}", extra("b"), extra("c"))]));
    let direct = "--set=database.kind=cloudnativepg,database.cluster.backup.barmanObjectStore.a=b,\
        database.scheduledBackup.schedule=@daily,clients.publicUrl=https://chat.lit,clients.ingress.enabled=true,\
        clients.httpRoute.enabled=true,clients.httpRoute.parentRefs[0].name=a,service.files.enabled=true";
    for (chart, args) in [
        (CHART, &["--set=podMonitor.enabled=true,prometheusRule.enabled=true,dashboard.enabled=true"][..]),
        (CHART, &["--set", STANDALONE, "--set", SERVER]),
        (
            SITE,
            &["--set=backup.claimName=a,serviceAccount.create=true,certificate.issuer=a", "--set", PROSODY, &extras],
        ),
        (SITE, &["--set", DIRECT, direct]),
    ] {
        let always = [OPERATOR, CERT_MANAGER, GATEWAY_API, COMMON, "--set=hooks.podAnnotations.inject=off"];
        for (name, object) in objects(&try_render(chart, &[&always, args].concat()).expect(chart)) {
            assert_common(&object["metadata"], &name);
            let spec = &object["spec"];
            let (template, is_short_lived) = match object["kind"].as_str() {
                Some("Pod") => (&object["metadata"], true),
                Some("Job") => (&spec["template"]["metadata"], true),
                Some("CronJob") => {
                    assert_common(&spec["jobTemplate"]["metadata"], &name);
                    (&spec["jobTemplate"]["spec"]["template"]["metadata"], true)
                }
                Some("Deployment" | "StatefulSet") => (&spec["template"]["metadata"], false),
                Some("Certificate") => (&spec["secretTemplate"], false),
                Some("Cluster") => (&spec["inheritedMetadata"], false),
                _ => continue,
            };
            assert_common(template, &name);
            assert_eq!(template["annotations"]["inject"] == "off", is_short_lived, "{name}");
        }
    }
}

#[test]
fn generated_secrets_and_new_claims_get_the_common_labels() {
    scenario(async |cluster| {
        let releases = Releases::new(cluster).await?;
        releases.helm(&["install", "chat", SITE, "--set", DIRECT, REGISTRY, COMMON]).await?;
        let all = releases.list("secrets,statefulsets").await?;
        for name in ["Secret chat-clients", "Secret chat-database"] {
            assert_common(&all[name]["metadata"], name);
        }
        assert_common(&all["StatefulSet chat-database"]["spec"]["volumeClaimTemplates"][0]["metadata"], "the claim");

        // The API server would refuse a change of the claim template.
        releases.helm(&["upgrade", "chat", SITE, "--reuse-values", "--set=commonLabels.team=ops"]).await?;
        assert_eq!(releases.list("secrets").await?["Secret chat-clients"]["metadata"]["labels"]["team"], "ops");
        Ok(())
    });
}

#[test]
fn global_registry_replaces_only_the_default_registries() {
    let images = |set| {
        let always = "--set=global.imageRegistry=mirror.lit/a,image.tag=v1,backup.claimName=a,backup.restore=latest";
        let text = try_render(SITE, &[OPERATOR, "--skip-tests", always, "--set", PROSODY, "--set", set]).expect(set);
        let mut images: Vec<_> = text.lines().filter_map(|line| line.trim().strip_prefix("image: ")).collect();
        images.sort_unstable();
        images.dedup();
        images.join(" ")
    };
    assert_eq!(
        images("replicas=2"),
        "mirror.lit/a/library/postgres:17 mirror.lit/a/prosodyim/prosody:0.12 mirror.lit/a/warren-operator:v1"
    );
    assert_eq!(
        images("image.registry=own.lit,database.image=postgres:17.2,server.image=localhost:5000/prosody"),
        "localhost:5000/prosody mirror.lit/a/library/postgres:17.2 own.lit/warren-operator:v1"
    );
}

#[test]
fn command_that_installs_the_other_chart_selects_the_same_images() {
    let set = "--set-string=global.imageRegistry=mirror.lit,image.tag=7,image.pullSecrets={a,b}";
    let notes = helm(&["install", "warren", CHART, "--dry-run=client", "--set=crds.enabled=false", set]).stdout;
    for text in [String::from_utf8(notes).expect("text"), try_render(SITE, &[set]).expect_err("no operator")] {
        let flags =
            "--set global.imageRegistry=mirror.lit --set-string image.tag=7 --set-string 'image.pullSecrets={a,b}'";
        assert!(text.contains(flags), "{text}");
    }
}

#[test]
fn load_balancer_values_reach_only_load_balancers() {
    let set = "--set=serviceType=LoadBalancer,loadBalancerClass=a.lit/b,loadBalancerSourceRanges={192.0.2.0/24}";
    let fields = |spec: &Value| json!([spec["loadBalancerClass"], spec["loadBalancerSourceRanges"]]);
    let both = json!(["a.lit/b", ["192.0.2.0/24"]]);
    assert_eq!(fields(&find(&site(&[set, "--set", PROSODY]), "Service warren-server-xmpp")["spec"]), both);
    for (more, for_servers) in [
        ("certificate.secret=a", both.clone()),
        ("certificate.secret=a,service.networking.loadBalancerClass=own", json!(["own", ["192.0.2.0/24"]])),
        ("pairing.enabled=true", json!([null, null])),
    ] {
        let all = site(&[set, "--set", DIRECT, "--set", more]);
        let spec = &find(&all, "MucService warren")["spec"];
        assert_eq!(fields(&spec["clients"]["networking"]), both, "{more}");
        assert_eq!(fields(&spec["networking"]), for_servers, "{more}");
    }
}
