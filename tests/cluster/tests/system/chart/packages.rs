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
    let error = try_render(&package("warren-site"), &[]).expect_err("no operator");
    assert!(error.contains("helm install warren oci://ghcr.io/o/warren/charts/warren "), "{error}");
    let notes = helm(&["install", "warren", &package("warren"), "--dry-run=client"]).stdout;
    let notes = String::from_utf8(notes).expect("text");
    assert!(notes.contains("helm install chat oci://ghcr.io/o/warren/charts/warren-site\n"), "{notes}");
    let error = try_render(&package("warren-site"), &["--set", "image.registry=ship.lit"]).expect_err("no operator");
    assert!(error.contains("helm install warren oci://ship.lit/charts/warren "), "{error}");
}
