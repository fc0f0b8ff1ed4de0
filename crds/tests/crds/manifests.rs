//! Tests of the manifest reader and its diagnostics.

use std::path::{Path, PathBuf};

use warren_crds::manifests::{self, Manifests, Severity};
use warren_crds::{Reason, Resource};
use warren_model::{
    Body, FilesConfig, Generation, ObjectKind, PeerConfig, RoomConfig, ServiceConfig, Transport, UrgentPolicy,
    UrgentSenders,
};

const SERVICE: &str = "\
apiVersion: warren.chat/v1
kind: MucService
metadata: {name: rooms}
spec:
  domain: rooms.wonderland.lit
  homeDomains: [wonderland.lit]
  transport: {component: {host: localhost, port: 5347, secretRef: {name: component, key: secret}}}
---
apiVersion: v1
kind: Secret
metadata: {name: component}
data: {secret: c2VzYW1l}
";

fn parse(files: &[(&str, &str)]) -> Manifests {
    let files: Vec<_> = files.iter().map(|(name, text)| (PathBuf::from(name), text.as_bytes().to_vec())).collect();
    manifests::parse(&files)
}

fn report(read: &Manifests) -> String {
    read.diagnostics.iter().map(|d| d.to_string() + "\n").collect()
}

#[test]
fn both_api_versions_give_the_same_objects() {
    let objects = |text: &str| parse(&[("a.yaml", text)]).into_objects().unwrap();
    assert_eq!(objects(&SERVICE.replace("warren.chat/v1", "warren.chat/v1alpha1")), objects(SERVICE));
}

/// Reads the manifests in `tests/broken`, which contain every kind of mistake, and compares the diagnostics with a
/// golden file. `WARREN_GOLDEN=1 cargo test` regenerates the file.
#[test]
fn report_for_broken_manifests_matches_the_golden_file() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let read = manifests::read(&here.join("broken"));
    let text = report(&read).replace(&format!("{}/", here.display()), "");
    let golden = here.join("broken/report.txt");
    if std::env::var_os("WARREN_GOLDEN").is_some() {
        std::fs::write(&golden, &text).unwrap();
    }
    let expected = std::fs::read_to_string(&golden).unwrap();
    for (actual, expected) in text.lines().zip(expected.lines()) {
        assert_eq!(actual, expected);
    }
    assert_eq!(text.lines().count(), expected.lines().count());
    assert!(!text.contains("hunter"), "values of secrets are not quoted");

    // The broken manifests must trigger every `Reason` at least once, and must yield no objects.
    for reason in Reason::ALL {
        let named = read.diagnostics.iter().any(|d| d.reason == reason);
        assert!(named, "{reason} does not occur");
    }
    let errors = read.diagnostics.iter().filter(|d| d.severity == Severity::Error);
    for error in errors.filter(|d| d.reason != Reason::UnreadableManifest) {
        assert!(error.document.is_some() && error.line.is_some(), "{error}");
        assert!(!error.remedy.is_empty(), "{error}");
    }
    assert!(read.into_objects().is_err());
}

#[test]
fn valid_manifests_are_built() {
    let room =
        "{apiVersion: warren.chat/v1, kind: FederatedRoom, metadata: {name: tea}, spec: {serviceRef: {name: rooms}}}";
    let objects = parse(&[("a.yaml", SERVICE), ("b.yaml", room)]).into_objects().unwrap();
    let [service, tea] = objects.as_slice() else { panic!("{objects:?}") };
    assert_eq!((service.name.kind, tea.name.kind), (ObjectKind::MucService, ObjectKind::FederatedRoom));
    assert_eq!((tea.name.namespace.as_str(), tea.name.name.as_str()), ("default", "tea"));
    assert_eq!(tea.generation, Generation(1));
    let Body::Service(config) = &service.body else { panic!() };
    assert!(matches!(&config.transport, Transport::Component(server) if server.secret == "sesame"));
    let Body::Room { jid, destroy_on_delete, .. } = &tea.body else { panic!() };
    assert_eq!((jid.as_str(), *destroy_on_delete), ("tea@rooms.wonderland.lit", false));

    // Building is deterministic. Rotating a secret changes the object's digest, but not its uid.
    let again = parse(&[("a.yaml", SERVICE), ("b.yaml", room)]).into_objects().unwrap();
    assert_eq!(objects, again);
    let rotated = SERVICE.replace("c2VzYW1l", "b3Blbg==");
    let rotated = parse(&[("a.yaml", &rotated), ("b.yaml", room)]).into_objects().unwrap();
    assert_eq!(rotated[0].uid, service.uid);
    assert_ne!(rotated[0].digest, service.digest);
    assert_eq!(rotated[1], objects[1]);
}

#[test]
fn a_directory_is_read_as_kubectl_reads_it() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    write("service.yaml", &format!("\u{feff}# comment\n---\n---\n{SERVICE}---\n# nothing\n"));
    write(
        "a.yml",
        "{apiVersion: warren.chat/v1, kind: FederatedRoom, metadata: {name: a}, spec: {serviceRef: {name: rooms}}}",
    );
    write(
        "b.json",
        r#"{"apiVersion": "v1", "kind": "List", "items": [{"apiVersion": "warren.chat/v1", "kind": "FederatedRoom",
            "metadata": {"name": "b", "uid": "u", "resourceVersion": "7", "generation": 3, "creationTimestamp": null},
            "spec": {"serviceRef": {"name": "rooms"}, "federation": null, "deletionPolicy": "Destroy"}}]}"#,
    );
    write("notes.txt", "not: [yaml");
    std::fs::create_dir(dir.path().join("sub.yaml")).unwrap();
    let read = manifests::read(dir.path());
    assert_eq!(report(&read), "");
    let names: Vec<_> = read.into_objects().unwrap().into_iter().map(|o| (o.name.name, o.generation)).collect();
    // The generation that an API server assigned is ignored.
    let expected = ["rooms", "a", "b"].map(|n| (n.to_owned(), Generation(1)));
    assert_eq!(names, expected);

    let one = manifests::read(&dir.path().join("service.yaml"));
    assert_eq!(one.into_objects().unwrap().len(), 1, "the path may be a single file");
}

#[test]
fn missing_and_empty_directories_are_errors() {
    let dir = tempfile::tempdir().unwrap();
    let report_for = |path: &Path| {
        let read = manifests::read(path);
        assert!(!read.is_ok());
        report(&read).replace(&dir.path().display().to_string(), "DIR")
    };
    assert_eq!(
        report_for(dir.path()),
        "DIR: error: contains no manifests (UnreadableManifest)\n  \
         help: put files *.yaml, *.yml or *.json directly into it; subdirectories are read only with --recursive\n"
    );
    assert_eq!(
        report_for(&dir.path().join("nowhere")),
        "DIR/nowhere: error: cannot be read: No such file or directory (os error 2) (UnreadableManifest)\n  \
         help: check the path and its permissions\n"
    );
}

#[test]
fn unrelated_objects_are_skipped_with_a_warning() {
    let other = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: x}, spec: {replicas: 1}}";
    let read = parse(&[("a.yaml", SERVICE), ("b.yaml", other)]);
    assert!(read.is_ok());
    assert_eq!(
        report(&read),
        "b.yaml:1:23: warning: document 1: Deployment default/x: kind: apps/v1 Deployment is not read by muc-node (NotRead)\n  \
         help: only warren.chat/v1 and v1/Secret are read\n"
    );
    assert_eq!(read.into_objects().unwrap().len(), 1);
}

#[test]
fn long_lists_are_read_and_non_list_items_are_rejected() {
    let rooms: Vec<_> = (0..5000)
        .map(|i| {
            format!(
                "{{apiVersion: warren.chat/v1, kind: FederatedRoom, metadata: {{name: r{i}}}, \
                 spec: {{serviceRef: {{name: rooms}}, title: T, affiliations: {{entries: [\
                 {{jid: alice@wonderland.lit, affiliation: Owner}}, {{jid: hatter@wonderland.lit, affiliation: Admin}}, \
                 {{jid: hare@wonderland.lit, affiliation: Member}}]}}, config: {{moderated: true, membersOnly: true}}}}}}"
            )
        })
        .collect();
    let list = format!("{{apiVersion: warren.chat/v1, kind: FederatedRoomList, items: [\n{}\n]}}", rooms.join(",\n"));
    let read = parse(&[("a.yaml", SERVICE), ("b.yaml", &list)]);
    assert_eq!(report(&read), "");
    assert_eq!(read.into_objects().unwrap().len(), 5001);

    let read = parse(&[("a.yaml", SERVICE), ("b.yaml", "{apiVersion: v1, kind: List, items: 5}")]);
    assert_eq!(read.diagnostics[0].field, "items");
    assert!(!read.is_ok());
}

/// An error in an object is not repeated for the objects that refer to it.
#[test]
fn each_error_is_reported_once() {
    let wrong = SERVICE.replace("homeDomains", "homeDomain");
    let room =
        "{apiVersion: warren.chat/v1, kind: FederatedRoom, metadata: {name: tea}, spec: {serviceRef: {name: rooms}}}";
    let peer = "{apiVersion: warren.chat/v1, kind: FederationPeer, metadata: {name: p}, spec: {domain: a.lit, vouch: {any: true}}}";
    let read = parse(&[("a.yaml", &wrong), ("b.yaml", room), ("c.yaml", peer)]);
    let named: Vec<_> = read.diagnostics.iter().map(|d| (d.resource.clone(), d.field.as_str())).collect();
    let rooms = || Some(Resource::new("MucService", "default", "rooms"));
    assert_eq!(named, [(rooms(), "spec.homeDomains"), (rooms(), "spec.homeDomain")]);
}

/// With manifest files, one node process serves all namespaces, and it identifies a peer by its domain alone.
#[test]
fn peer_domains_must_be_unique_across_manifest_namespaces() {
    let other = SERVICE
        .replace("metadata: {name: rooms}", "metadata: {name: rooms, namespace: b}")
        .replace("metadata: {name: component}", "metadata: {name: component, namespace: b}")
        .replace("rooms.wonderland.lit", "b.wonderland.lit");
    let peer = |ns: &str| {
        format!(
            "{{apiVersion: warren.chat/v1, kind: FederationPeer, metadata: {{name: p, namespace: {ns}}}, \
             spec: {{domain: talk.denmark.lit, vouch: {{any: true}}}}}}"
        )
    };
    let files = [("a", SERVICE), ("b", &other), ("c", &peer("default")), ("d", &peer("b"))];
    let read = parse(&files);
    let reasons: Vec<_> = read.diagnostics.iter().map(|d| (d.file.to_str().unwrap(), d.reason)).collect();
    assert_eq!(reasons, [("c", Reason::JidConflict), ("d", Reason::JidConflict)]);
    // The operator runs separate pods for each service, so it accepts the same resources.
    assert!(warren_crds::validate(&read.declared).problems.is_empty());
}

/// Fields that only the operator uses get a warning, and `status` is ignored.
#[test]
fn fields_for_kubernetes_get_a_warning() {
    let service = SERVICE.replace(
        "spec:\n",
        "status: {readyReplicas: 3}\nspec:\n  replicas: 3\n  store: {postgres: {dsnSecretRef: {name: component, key: secret}}}\n  tls: {secretName: tls}\n",
    );
    let read = parse(&[("a.yaml", &service)]);
    assert!(read.is_ok(), "{}", report(&read));
    let fields: Vec<_> = read.diagnostics.iter().map(|d| (d.reason, d.severity, d.field.as_str(), d.line)).collect();
    let warning = |field, line| (Reason::NotRead, Severity::Warning, field, Some(line));
    assert_eq!(fields, [warning("spec.replicas", 6), warning("spec.store", 7), warning("spec.tls", 8)]);
    assert_eq!(read.into_objects().unwrap().len(), 1);
}

/// Reads a service with direct clients, a peer and a room whose specs have these further entries.
fn site([service, peer, room]: [&str; 3]) -> Manifests {
    let clients = "transport: {s2s: {mechanisms: [External]}}, clients: {domain: a.lit, publicUrl: 'https://A.lit/'}";
    let documents = [
        ("MucService", format!("domain: rooms.a.lit, homeDomains: [a.lit], {clients}, {service}")),
        ("FederationPeer", format!("domain: rooms.b.lit, vouch: {{any: true}}, {peer}")),
        ("FederatedRoom", format!("serviceRef: {{name: a}}, {room}")),
    ];
    let documents = documents.map(|(kind, spec)| {
        format!("---\napiVersion: warren.chat/v1\nkind: {kind}\nmetadata: {{name: a}}\nspec: {{{spec}}}\n")
    });
    parse(&[("site.yaml", &documents.concat())])
}

fn configs(entries: [&str; 3]) -> (ServiceConfig, PeerConfig, RoomConfig) {
    let bodies: Vec<_> = site(entries).into_objects().unwrap().into_iter().map(|object| object.body).collect();
    let [Body::Service(service), Body::Peer(peer), Body::Room { config, .. }] = &bodies[..] else {
        panic!("{bodies:?}")
    };
    (service.clone(), peer.clone(), config.clone())
}

#[test]
fn catch_up_and_urgent_are_converted() {
    for (peer, expected) in [("profile: HF", false), ("catchUp: InOrder", false), ("catchUp: LiveFirst", true)] {
        assert_eq!(configs(["", peer, ""]).1.live_first, expected, "{peer}");
    }
    assert_eq!(configs(["", "", "config: {}"]).2.urgent, None);
    for (urgent, senders, prefix) in [
        ("", UrgentSenders::Participants, false),
        ("senders: Members, prefix: true", UrgentSenders::Members, true),
        ("senders: Moderators", UrgentSenders::Moderators, false),
        ("senders: Nobody", UrgentSenders::Nobody, false),
    ] {
        let room = format!("config: {{urgent: {{{urgent}}}}}");
        assert_eq!(configs(["", "", &room]).2.urgent, Some(UrgentPolicy { senders, prefix }));
    }
}

#[test]
fn site_without_files_is_serialised_as_before() {
    for service in ["", "files: {enabled: false, maxFileBytes: 1Mi}"] {
        let stored = serde_json::to_string(&configs([service, "profile: Slow", ""])).unwrap();
        assert!(!stored.contains("\"files\""), "{stored}");
    }
}

#[test]
fn omitted_file_limits_adapt_to_the_given_ones() {
    assert_eq!(configs(["files: {enabled: true}", "", ""]).0.files, Some(FilesConfig::new("https://a.lit")));
    for (limits, mebibytes) in [
        ("", [100, 1024, 4096]),
        ("siteQuotaBytes: 50Mi", [50, 50, 50]),
        ("userQuotaBytes: 10Mi, siteQuotaBytes: 1Ti", [10, 10, 1 << 20]),
        ("maxFileBytes: 3221225472", [3072, 3072, 4096]),
    ] {
        let files = configs([&format!("files: {{enabled: true, {limits}}}"), "", ""]).0.files.unwrap();
        let bytes = [files.max_file_bytes, files.user_quota_bytes, files.site_quota_bytes];
        assert_eq!(bytes.map(|bytes| bytes >> 20), mebibytes, "{limits}");
    }
}

#[test]
fn file_limits_of_a_peer_default_to_those_of_its_profile() {
    let files = FilesConfig::new("https://a.lit");
    for (spec, expected) in [
        ("", [100 << 20, 3 << 30]),
        ("profile: Slow", [1 << 20, 3 << 30]),
        ("profile: HF", [32 << 10, 3 << 30]),
        ("profile: HF, files: {autoFetchBytes: 0, quotaBytes: 1Gi}", [0, 1 << 30]),
    ] {
        let peer = configs(["files: {enabled: true}", spec, ""]).1;
        assert_eq!([files.auto_fetch_bytes(&peer, None), files.peer_quota(&peer).owner_bytes], expected, "{spec}");
    }
}

#[test]
fn mistakes_in_the_settings_for_files_name_a_remedy() {
    let with = |limits: &str, peer| site([&format!("files: {{enabled: true, {limits}}}"), peer, ""]);
    let without_url = SERVICE.replace("spec:\n", "spec:\n  files: {enabled: true}\n");
    for (read, is_valid, expected) in [
        (parse(&[("site.yaml", &without_url)]), false, "files need spec.clients.publicUrl"),
        (site(["files: {maxFileBytes: 1Mi}", "", ""]), false, "spec.files.enabled"),
        (with("maxFileBytes: 100", ""), false, "write 1Ki to 4Gi"),
        (with("maxFileBytes: 100MB", ""), false, "is not a size"),
        (with("siteQuotaBytes: 99Ei", ""), false, "write 1Ki to 1Pi"),
        (with("maxFileBytes: 2Gi, userQuotaBytes: 1Gi", ""), false, "raise spec.files.userQuotaBytes"),
        (with("maxFileBytes: 2Gi, siteQuotaBytes: 1Gi", ""), false, "raise spec.files.siteQuotaBytes"),
        (with("", "flavour: Openfire, files: {quotaBytes: 1Gi}"), false, "only a Warren site"),
        (site(["", "files: {quotaBytes: 1Gi}", ""]), true, "set spec.files.enabled"),
        (site(["files: {enabled: true}, resources: {limits: {memory: 256Mi}}", "", ""]), true, "at least 512Mi"),
    ] {
        let text = report(&read);
        assert!(text.contains(expected), "{expected}: {text}");
        assert_eq!(read.into_objects().is_ok(), is_valid, "{text}");
    }
}
