//! Tests the CRDs and roles of the `warren` chart.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{STANDALONE, find, objects, render};

#[test]
fn crds_and_roles_match_the_generated_files() {
    let rendered = objects(&render(&["crds.keep=false"]));
    let find = |name: &str| find(&rendered, name);
    let generated = warren_crds::crd_files().expect("definitions");
    assert_eq!(generated.len(), 3);
    for (_, text) in generated {
        let definition: Value = serde_saphyr::from_str(&text).expect("YAML");
        let name = definition["metadata"]["name"].as_str().expect("a name");
        assert_eq!(find(&format!("CustomResourceDefinition {name}")), &definition);
    }
    let rbac = objects(include_str!("../../../../../operator/yaml/rbac.yaml"));
    let rules = |name: &str| &rbac.iter().find(|(known, _)| known == name).expect("in rbac.yaml").1["rules"];
    let cluster_rules = rules("ClusterRole warren-operator");
    assert_eq!(&find("ClusterRole warren-system:warren")["rules"], cluster_rules);
    assert_eq!(&find("Role warren-lease")["rules"], rules("Role warren-operator-lease"));

    // With `namespaces`, the operator gets the same rules in a Role per namespace, except those for the CRDs, and no
    // ClusterRole.
    let namespaced_rules = cluster_rules.as_array().expect("a list").iter();
    let namespaced_rules: Value =
        namespaced_rules.filter(|rule| rule["apiGroups"][0] != "apiextensions.k8s.io").cloned().collect();
    let namespaced = objects(&render(&["namespaces={a,b}", "rbac.aggregate=false"]));
    let roles: Vec<_> =
        namespaced.iter().filter(|(_, object)| object["rules"] == namespaced_rules).map(|(_, object)| object).collect();
    assert_eq!(
        roles.iter().map(|role| role["metadata"]["namespace"].as_str()).collect::<Vec<_>>(),
        [Some("a"), Some("b")]
    );
    assert!(!namespaced.iter().any(|(name, _)| name.starts_with("ClusterRole")), "{namespaced:?}");
}

#[test]
fn standalone_mode_renders_no_rbac_objects() {
    let kinds: BTreeSet<String> = objects(&render(&[STANDALONE]))
        .into_iter()
        .map(|(name, _)| name.split(' ').next().unwrap_or_default().to_owned())
        .collect();
    assert_eq!(kinds, ["Secret", "Service", "StatefulSet"].map(str::to_owned).into());
}
