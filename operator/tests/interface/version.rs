//! Tests that this build has a version of its own. The version is the images' tag, so `helm upgrade` from a release with
//! the same version would replace no pod.

use std::process::Command;

use serde_json::Value;

use super::{entries, read, repository, snapshot};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The major, minor and patch numbers.
fn numbers(version: &str) -> Vec<u64> {
    version.split(['.', '-', '+']).take(3).map(|number| number.parse().unwrap()).collect()
}

#[test]
fn version_is_above_that_of_the_last_release() {
    let packages = entries(&snapshot().with_file_name("charts"));
    assert!(!packages.is_empty(), "the release has no packaged charts");
    for (name, path) in packages {
        let released = name.trim_start_matches(|c: char| !c.is_ascii_digit());
        assert!(numbers(VERSION) > numbers(released), "raise the version {VERSION} above that of {}", path.display());
    }
}

#[test]
fn charts_have_the_version_of_the_programs() {
    for name in ["warren", "warren-site"] {
        let chart: Value =
            serde_saphyr::from_str(&read(&repository().join("charts").join(name).join("Chart.yaml"))).unwrap();
        assert_eq!([&chart["version"], &chart["appVersion"]], [VERSION; 2], "{name}");
    }
}

#[test]
fn programs_show_their_version_and_commit() {
    let git = Command::new("git").arg("--git-dir").arg(repository().join(".git")).args(["rev-parse", "HEAD"]).output();
    // A source archive has no repository, so only the version can be checked there.
    let commit = git.ok().filter(|git| git.status.success()).map(|git| String::from_utf8(git.stdout).unwrap());
    let expected = commit.map_or(VERSION.to_owned(), |commit| format!("{VERSION} ({})", &commit[..8]));
    for name in ["muc-node", "warren-operator", "kubectl-warren"] {
        let program = warren_testkit::node::program(name, [""; 0]).unwrap().name;
        let output = String::from_utf8(Command::new(program).arg("--version").output().unwrap().stdout).unwrap();
        assert!(output.contains(&expected), "{name} prints {output} instead of {expected}");
    }
}
