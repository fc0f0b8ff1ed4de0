//! Compares the public interface of this build with the snapshot of the last release in `tests/releases`.
//!
//! The interface consists of the CRDs, Helm values, command lines, metrics and admin routes. Each part is converted to
//! a JSON Schema, so that one comparison can find anything that was removed, accepts fewer values or has a new default.
//! `tests/releases/snapshot-interface` writes the snapshot.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod compare;
mod exceptions;
mod files;
mod programs;
mod version;

use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use compare::compare;
use exceptions::violations;

fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// The entries of a directory, sorted by name.
fn entries(directory: &Path) -> Vec<(String, PathBuf)> {
    let entries = std::fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    let mut entries: Vec<_> =
        entries.map(Result::unwrap).map(|entry| (entry.file_name().into_string().unwrap(), entry.path())).collect();
    entries.sort();
    entries
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The schema of an object with these properties.
fn object<K: Into<String>>(properties: impl IntoIterator<Item = (K, Value)>) -> Value {
    json!({"properties": properties.into_iter().map(|(name, schema)| (name.into(), schema)).collect::<Map<_, _>>()})
}

/// Represents a set of names as a schema with one property for each, so that the comparison reports a removed name.
fn names<K: Into<String>>(names: impl IntoIterator<Item = K>) -> Value {
    object(names.into_iter().map(|name| (name, json!({}))))
}

/// The snapshot of the last release, which is the only one that has one.
fn snapshot() -> PathBuf {
    let releases = entries(&repository().join("tests/releases"));
    let mut snapshots: Vec<_> = releases.into_iter().map(|(_, path)| path.join("interface")).collect();
    snapshots.retain(|path| path.exists());
    assert_eq!(snapshots.len(), 1, "keep only the last release's interface: {snapshots:?}");
    snapshots.remove(0)
}

#[tokio::test]
async fn interface_is_compatible_with_the_last_release() {
    let snapshot = snapshot();
    let mut current = files::interface(repository());
    current.extend(programs::current(&snapshot).await);
    let mut released = files::interface(&snapshot);
    released.extend(programs::released(&snapshot));
    for part in ["MucService", "FederationPeer", "FederatedRoom", "muc-node", "warren-operator"] {
        assert!(released.contains_key(part), "the snapshot lacks {part}");
    }
    let mut changes = compare(&object(released), &object(current));

    // These rules repeat checks of the validator, so they reject nothing that worked.
    let repeated = warren_crds::admission_rules();
    changes.retain(|change| !change.split_once(": new rule ").is_some_and(|(_, rule)| repeated.contains(rule)));

    let exceptions = read(&repository().join("operator/tests/interface/exceptions.yaml"));
    let report = violations(&serde_saphyr::from_str::<Vec<_>>(&exceptions).unwrap(), &changes);
    assert!(
        report.is_empty(),
        "{}\n\nKeep what the release's user docs show. If users gain from a change, add it to \
         operator/tests/interface/exceptions.yaml, and its upgrade step to CHANGELOG.md.",
        report.join("\n")
    );
}
