//! Validates the documentation's YAML blocks that contain a Warren resource, as `muc-node check` would.

use std::fmt::Write as _;

use warren_crds::Reason;
use warren_crds::manifests::{self, Diagnostic};

use super::markdown::{Page, assert_no_problems};

const KINDS: [&str; 3] = ["MucService", "FederationPeer", "FederatedRoom"];
const API_VERSION: &str = "apiVersion: warren.chat/v1";

fn invalid_manifests(page: &Page) -> Vec<String> {
    let yaml = page.blocks.iter().filter(|block| block.language == "yaml");
    yaml.flat_map(|block| validate(&block.text)).map(|diagnostic| diagnostic.to_string()).collect()
}

/// Validates the Warren objects in one block. A block without `apiVersion` is an excerpt, and may omit required fields.
fn validate(block: &str) -> Vec<Diagnostic> {
    let documents: Vec<_> = block.split("---\n").filter(|text| KINDS.iter().any(|kind| has_kind(text, kind))).collect();
    if documents.is_empty() {
        return Vec::new();
    }
    let mut yaml = documents.join("---\n");
    let is_excerpt = !yaml.contains("apiVersion:");
    if is_excerpt {
        let _ = write!(yaml, "{API_VERSION}\nmetadata: {{name: excerpt}}\n");
    } else if !has_kind(&yaml, "MucService") {
        yaml += &service_for(block);
    }
    let mut diagnostics = manifests::parse(&[("block".into(), yaml.into_bytes())]).diagnostics;
    diagnostics.retain(|diagnostic| match diagnostic.reason {
        // Ignore these two diagnostics. The documentation expects its reader to create the Secrets, and it may show
        // fields that only the Kubernetes operator reads.
        Reason::SecretNotFound | Reason::NotRead => false,
        Reason::ServiceNotFound | Reason::PeerNotFound | Reason::AuthUndecided => !is_excerpt,
        _ => !(is_excerpt && diagnostic.message == "the field is missing"),
    });
    diagnostics
}

fn has_kind(yaml: &str, kind: &str) -> bool {
    yaml.lines().any(|line| line.strip_prefix("kind: ").and_then(|rest| rest.split(' ').next()) == Some(kind))
}

/// Builds a minimal `MucService` manifest for the peers and rooms in `block` to refer to.
fn service_for(block: &str) -> String {
    let value = |mapping: &str, key: &str| {
        let (fields, _) = block.split_once(&format!("{mapping}: {{"))?.1.split_once('}')?;
        fields.split(", ").find_map(|field| field.strip_prefix(key)?.strip_prefix(": "))
    };
    let name = value("serviceRef", "name").unwrap_or("chat");
    let room_namespace = value("metadata", "namespace").unwrap_or("default");
    let namespace = value("serviceRef", "namespace").unwrap_or(room_namespace);
    let mut spec = "domain: rooms.docs.example, homeDomains: [docs.example], transport: {s2s: {}}".to_owned();
    spec += ", clients: {domain: docs.example, publicUrl: 'https://docs.example'}";
    if block.contains("equalSites") {
        spec += ", equalSites: {caSecretRef: {name: ca, key: ca.crt}, \
                 sites: [{name: docs, domain: rooms.docs.example, address: 'docs.example:5269'}]}";
    }
    if namespace != room_namespace {
        let room = value("metadata", "name").unwrap_or_default();
        let tenant = format!("namespace: {room_namespace}, rooms: [{room}], equalSites: true");
        let _ = write!(spec, ", allowedRooms: {{tenants: [{{{tenant}}}]}}");
    }
    format!(
        "---\n{API_VERSION}\nkind: MucService\nmetadata: {{name: {name}, namespace: {namespace}}}\nspec: {{{spec}}}\n"
    )
}

#[test]
fn manifests_are_valid() {
    assert_no_problems(invalid_manifests);
}

#[test]
fn errors_in_manifests_and_excerpts_are_reported() {
    let fields = |block: &str| validate(block).into_iter().map(|diagnostic| diagnostic.field).collect::<Vec<_>>();
    let peer = "kind: FederationPeer\nspec:\n  domain: rooms.example.org\n";
    assert_eq!(fields(peer), [""; 0]);
    assert_eq!(fields(&format!("{peer}  profile: Sluggish\n")), ["spec.profile"]);
    assert_eq!(fields(&format!("{API_VERSION}\nmetadata: {{name: peer}}\n{peer}")), ["spec.vouch"]);
}
