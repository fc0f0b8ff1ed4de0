//! Tests the settings that apply to every pod of the charts.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    CHART, CLOUD_NATIVE_PG, OPERATOR, PROSODY, SERVER, SITE, STANDALONE, find, helm, objects, site, try_render,
};

/// Returns the rendered pod templates. A change to a template restarts its pods.
fn pod_templates(chart: &str, set: &str) -> BTreeMap<String, Value> {
    let all = objects(&try_render(chart, &[OPERATOR, "--no-hooks", "--set", set]).expect(set)).into_iter();
    let templates = all.map(|(name, object)| (name, object["spec"]["template"].clone()));
    templates.filter(|(_, template)| !template.is_null()).collect()
}

#[test]
fn pods_restart_for_their_configuration_but_not_for_a_chart_version() {
    let dir = tempfile::tempdir().expect("a directory");
    let to = dir.path().display().to_string();
    let with_server = format!("image.tag=v1,{STANDALONE},{SERVER}");
    for (chart, name, set) in [
        (CHART, "warren", "image.tag=v1"),
        (CHART, "warren", &with_server),
        (SITE, "warren-site", "image.tag=v1,server.enabled=true"),
    ] {
        let output = helm(&["package", chart, "-d", &to, "--version=9.9.9", "--app-version=9.9.9"]);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(pod_templates(chart, set), pod_templates(&format!("{to}/{name}-9.9.9.tgz"), set));
    }
    let baseline = pod_templates(SITE, PROSODY);
    assert_eq!(pod_templates(SITE, &format!("{PROSODY},serviceType=LoadBalancer")), baseline);
    assert_ne!(
        pod_templates(SITE, &format!("{PROSODY},server.users={{hamlet}}")),
        baseline,
        "the server creates accounts at startup, so it must restart"
    );
}

/// A pod without resource requests is evicted first under node pressure. A quota can require both requests and limits.
#[test]
fn all_pods_have_resources_labels_and_scheduling_settings() {
    let scheduling = json!({"nodeSelector": {"a": "b"}, "tolerations": [{"key": "a"}], "priorityClassName": "high"});
    let affinity = json!({"nodeAffinity": {"required": 1}, "podAntiAffinity": {"required": 2}});
    let mut values = scheduling.clone();
    values["affinity"] = affinity.clone();
    values["podLabels"] = json!({"team": "chat", "app.kubernetes.io/instance": "other"});
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("values").display().to_string();
    std::fs::write(&file, values.to_string()).expect("a file");
    let assert_scheduling = |pod: &Value, name: &str| {
        for (field, value) in scheduling.as_object().expect("an object") {
            assert_eq!(&pod[field], value, "{field} of {name}");
        }
        assert_eq!(pod["affinity"], affinity, "{name}");
    };
    let with_server = ["--set", STANDALONE, "--set", SERVER];
    let mut seen = 0;
    for (chart, set) in [(CHART, &[][..]), (CHART, &with_server), (SITE, &["--set", PROSODY])] {
        for (name, object) in objects(&try_render(chart, &[&[OPERATOR, "-f", &file], set].concat()).expect(chart)) {
            let pod = if object["kind"] == "Pod" { &object["spec"] } else { &object["spec"]["template"]["spec"] };
            let Some(container) = pod["containers"].get(0) else { continue };
            assert_scheduling(pod, &name);
            assert!(container["resources"]["requests"]["cpu"].is_string(), "{name}");
            assert!(container["resources"]["limits"]["memory"].is_string(), "{name}");
            let template = if object["kind"] == "Pod" { &object } else { &object["spec"]["template"] };
            assert_eq!(template["metadata"]["labels"]["team"], "chat", "{name}");
            assert_eq!(template["metadata"]["labels"]["app.kubernetes.io/instance"], "warren", "{name}");
            seen += 1;
        }
    }
    assert_eq!(
        seen,
        1 + 4 + 5,
        "expected the operator; a node, a server and two hooks; a database, a server and three hooks"
    );

    let site = site(&[CLOUD_NATIVE_PG, "-f", &file]);
    let spec = |name: &str| &find(&site, name)["spec"];
    assert_scheduling(&spec("MucService warren")["podTemplate"], "the MucService");
    let cluster = spec("Cluster warren-database");
    for spec in [spec("MucService warren"), cluster] {
        assert!(spec["resources"]["limits"]["memory"].is_string(), "{spec}");
    }
    assert!(cluster["resources"]["requests"]["cpu"].is_string() && cluster["priorityClassName"] == "high", "{cluster}");
    let expected = json!({"nodeSelector": {"a": "b"}, "tolerations": [{"key": "a"}], "nodeAffinity": {"required": 1},
        "additionalPodAntiAffinity": {"required": 2}});
    assert_eq!(cluster["affinity"], expected);
}

#[test]
fn no_pod_has_a_fixed_id_on_openshift() {
    let standalone = format!("{STANDALONE},{SERVER}");
    for (chart, set) in [(CHART, "log=info"), (CHART, &standalone), (SITE, PROSODY)] {
        let has_ids = |omit: &str| {
            let text = try_render(chart, &[OPERATOR, "--set", set, "--set", omit]).expect(set);
            ["runAsUser: ", "runAsGroup: ", "fsGroup: "].map(|field| text.contains(field))
        };
        assert_eq!((has_ids("omitFixedIds=false"), has_ids("omitFixedIds=true")), ([true; 3], [false; 3]), "{set}");
    }
    let all = site(&["--set", "omitFixedIds=true,service.podTemplate.priorityClassName=high"]);
    let nodes = &find(&all, "MucService warren")["spec"]["podTemplate"];
    assert_eq!(nodes, &json!({"omitFixedIds": true, "priorityClassName": "high"}));
}

#[test]
fn default_limit_does_not_cap_a_larger_request() {
    let all = site(&["--set", "database.resources.requests.memory=8Gi"]);
    let resources =
        &find(&all, "StatefulSet warren-database")["spec"]["template"]["spec"]["containers"][0]["resources"];
    assert_eq!(resources, &json!({"requests": {"cpu": "100m", "memory": "8Gi"}}));
}

#[test]
fn pod_template_of_the_nodes_adds_to_the_settings_of_all_pods() {
    let own = json!({"env": [{"name": "A", "value": "b"}], "nodeSelector": {"c": "d"}, "imagePullSecrets": [{"name": "own"}]});
    let all =
        site(&["--set=image.pullSecrets={all},nodeSelector.a=b", &format!("--set-json=service.podTemplate={own}")]);
    let expected = json!({
        "env": own["env"],
        "nodeSelector": {"a": "b", "c": "d"},
        "imagePullSecrets": [{"name": "own"}, {"name": "all"}],
    });
    assert_eq!(find(&all, "MucService warren")["spec"]["podTemplate"], expected);
}

#[test]
fn each_image_has_its_own_digest() {
    let [operator, node] = ["a", "b"].map(|digit| format!("sha256:{}", digit.repeat(64)));
    let templates =
        pod_templates(CHART, &format!("image.tag=v1,image.digest={operator},image.digests.muc-node={node}"));
    let container = &templates["Deployment warren"]["spec"]["containers"][0];
    assert_eq!(container["image"], format!("localhost/warren-operator:v1@{operator}"));
    let node_image = json!({"name": "WARREN_IMAGE", "value": format!("localhost/muc-node:v1@{node}")});
    assert!(container["env"].as_array().expect("variables").contains(&node_image), "{container}");
}
