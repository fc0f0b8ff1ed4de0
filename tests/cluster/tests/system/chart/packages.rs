//! Tests the chart archives that the script `packages/charts` builds for publication.

use std::{path::Path, process::Command};

use warren_cluster::Programs;

use super::{CHART, OPERATOR, SITE, helm, objects, try_render};

#[test]
fn published_charts_need_no_checkout() {
    let dir = tempfile::tempdir().expect("a directory");
    let to = dir.path().display().to_string();
    let program = Path::new(Programs::find().expect("make cluster-tools").helm);
    let path = std::env::var("PATH").expect("a PATH");
    let path = format!("{}:{path}", program.parent().expect("a directory").display());
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packages/charts");
    let output = Command::new(script).args([&*to, "ghcr.io/o/warren"]).env("PATH", path).output().expect("a script");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let package = |name: &str| format!("{to}/{name}-{}.tgz", env!("CARGO_PKG_VERSION"));
    for (chart, name) in [(CHART, "warren"), (SITE, "warren-site")] {
        let packed = objects(&try_render(&package(name), &[OPERATOR]).expect(name));
        let local = objects(&try_render(chart, &[OPERATOR, "--set", "image.registry=ghcr.io/o/warren"]).expect(name));
        assert_eq!(packed, local);
    }
    // Each chart prints the command that installs the other one, from the registry that the user has chosen.
    for (registry, set) in [("ghcr.io/o/warren", &[][..]), ("ship.lit", &["--set", "image.registry=ship.lit"])] {
        let source = |chart: &str| format!("oci://{registry}/charts/{chart} --set image.registry={registry}");
        let error = try_render(&package("warren-site"), set).expect_err("no operator");
        assert!(error.contains(&format!("helm install warren {} ", source("warren"))), "{error}");
        let notes = helm(&[&["install", "warren", &package("warren"), "--dry-run=client"], set].concat()).stdout;
        let notes = String::from_utf8(notes).expect("text");
        assert!(notes.contains(&format!("helm install chat {}\n", source("warren-site"))), "{notes}");
    }
}
