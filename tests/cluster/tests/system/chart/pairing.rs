//! Tests pairing as Helm values.

use std::{path::Path, process::Command};

use serde_json::json;

use super::{DIRECT, OPERATOR, SITE, find, objects, site, try_render};

/// A pairing code for a slow link that expires in the year 2200, and its secret.
const CODE: &str = "warren1.eyJodWIiOiJyb29tcy5ocS5saXQiLCJhZGRyZXNzZXMiOlsiaHEubGl0OjUyNjkiXSwia2V5IjoiYWJhYmFiYWJh\
    YmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYmFiYWJhYiIsInNlY3JldCI6InNlc2Ft\
    ZTAwc2VzYW1lMDBzZXNhbWUwMHNlc2FtZTAwIiwiZXhwaXJlcyI6NzI1ODExODQwMCwic2l0ZSI6InJvb21zLmV4YW1wbGUu\
    b3JnIiwidXNlcnMiOlsiZXhhbXBsZS5vcmciXSwicHJvZmlsZSI6IlNsb3ciLCJ1c2VyUm9vbXMiOnRydWV9.a53d7b7d";
const SECRET: &str = "sesame00sesame00sesame00sesame00";

#[test]
fn printed_values_render_identically_and_without_the_secret() {
    let dir = tempfile::tempdir().expect("a directory");
    let print = |flag: &str| {
        let plugin = Path::new(warren_testkit::node::binary().expect("a build")).with_file_name("kubectl-warren");
        let mut join = Command::new(plugin);
        join.args(["peer", "join", CODE, flag, "--kubeconfig"]).arg(dir.path().join("no-cluster"));
        let output = join.output().expect("the plugin runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("UTF-8 output")
    };
    let render = || {
        let file = dir.path().join("values.yaml").display().to_string();
        std::fs::write(&file, print("--print=values")).expect("a file");
        try_render(SITE, &[OPERATOR, "--set", DIRECT, "-f", &file]).expect("valid values")
    };
    let text = render();
    assert_eq!(text, render());
    assert!(!text.contains(SECRET));

    let rendered = objects(&text);
    let manifests = objects(&print("--print"));
    assert_eq!(find(&rendered, "FederationPeer hub")["spec"], find(&manifests, "FederationPeer hub")["spec"]);
    assert_eq!(find(&manifests, "Secret hub-pairing")["stringData"]["secret"], SECRET);
    assert_eq!(find(&rendered, "MucService warren")["spec"]["transport"], json!({"s2s": {}}));
}

#[test]
fn site_without_a_certificate_exposes_its_s2s_port_only_on_request() {
    for (set, expected) in
        [("serviceType=NodePort", "ClusterIP"), ("service.networking.serviceType=NodePort", "NodePort")]
    {
        let all = site(&["--set", DIRECT, "--set=pairing.enabled=true", "--set", set]);
        assert_eq!(find(&all, "MucService warren")["spec"]["networking"]["serviceType"], expected);
    }
}

#[test]
fn pairing_without_s2s_mode_is_refused() {
    for set in ["server.enabled=true", &format!("{DIRECT},clients.s2s=false")] {
        let error = try_render(SITE, &[OPERATOR, "--set=pairing.enabled=true", "--set", set]).expect_err(set);
        assert!(error.contains("pairing: it needs S2S mode"), "{error}");
    }
}
