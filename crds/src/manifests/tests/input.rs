//! Tests of value notations, file encodings and common typing mistakes in manifests.

use std::time::Duration;

use super::*;

#[test]
fn kubernetes_durations_are_accepted() {
    for (text, expected) in
        [("0", None), ("'0'", None), ("1h30m", Some(90)), ("1.5h", Some(90)), ("24h0m0s", Some(1440))]
    {
        let config = service_config(service(&format!("archive: {{maxAge: {text}}}")).read());
        assert_eq!(config.retention.max_age, expected.map(Duration::from_mins), "{text}");
    }
    assert_eq!(service_config(service("timers: {domainGrace: 0}").read()).timers.domain_grace, Duration::ZERO);
}

#[test]
fn kubernetes_quantities_are_accepted() {
    let config = service_config(
        service("archive: {maxBytes: 10Mi}\nlimits: {maxStanzaBytes: 128Ki, bytesPerSecond: 1M}").read(),
    );
    assert_eq!(config.retention.max_bytes, Some(10 << 20));
    assert_eq!((config.limits.max_stanza_bytes, config.limits.bytes_per_second), (128 << 10, 1_000_000));
    assert_eq!(peer("limits: {bytesPerSecond: 1.5Ki}").read().diagnostics, []);

    let manifests = service("resources: {limits: {cpu: 2, memory: 1073741824}}").read();
    let limits = manifests.declared.services[0].spec.resources.clone().unwrap().limits.unwrap();
    assert_eq!((limits.cpu.as_deref(), limits.memory.as_deref()), (Some("2"), Some("1073741824")));
}

/// For a size that is written as a string, such as `1Mi`, an API server checks only the syntax and not the range.
#[test]
fn validation_checks_the_range_of_quantities_from_an_api_server() {
    let mut declared = Site::default().read().declared;
    let spec = &mut declared.services[0].spec;
    spec.limits =
        serde_json::from_value(serde_json::json!({"maxStanzaBytes": "1Mi", "bytesPerSecond": "4Ei"})).unwrap();
    spec.archive = serde_json::from_value(serde_json::json!({"maxBytes": "4Gi"})).unwrap();
    declared.peers[0].spec.limits = serde_json::from_value(serde_json::json!({"bytesPerSecond": "1"})).unwrap();
    let mut fields: Vec<_> =
        crate::validate(&declared).problems.into_iter().filter(|p| p.because.is_none()).map(|p| p.field).collect();
    fields.sort();
    let bytes_per_second = "spec.limits.bytesPerSecond";
    assert_eq!(fields, ["spec.archive.maxBytes", bytes_per_second, bytes_per_second, "spec.limits.maxStanzaBytes"]);
}

#[test]
fn errors_in_values_name_the_line_the_field_and_the_cause() {
    for (lines, field, cause) in [
        ("archive: {maxAge: 30}", "spec.archive.maxAge", "has no unit"),
        ("archive: {maxAge: 30 days}", "spec.archive.maxAge", "no spaces"),
        ("archive: {maxAge: 1.5}", "spec.archive.maxAge", "with a unit"),
        ("archive: {maxBytes: 10MB}", "spec.archive.maxBytes", "such as 10Mi"),
        ("archive: {maxBytes: 10m}", "spec.archive.maxBytes", "such as 10Mi"),
        ("archive: {maxBytes: 4Gi}", "spec.archive.maxBytes", "out of bounds"),
        ("resources: {limits: {memory: 1GB}}", "spec.resources.limits.memory", "not a quantity"),
        ("maintenanceUntil: 2026-12-24", "spec.maintenanceUntil", "RFC 3339"),
        ("maintenanceUntil: 2026-12-24 22:00", "spec.maintenanceUntil", "time zone"),
    ] {
        assert_eq!(assert_single_diagnostic(&service(lines).read(), Severity::Error, field, cause).line, Some(9));
    }
}

#[test]
fn errors_in_domains_and_hosts_name_the_cause() {
    let replaced = |old: &str, new: &str| read(Site::default().text().replace(old, new));
    for (domain, cause) in [
        ("rooms.example.org.", "remove the trailing dot"),
        ("xmpp:rooms.example.org", "remove the prefix xmpp:"),
        ("'*.example.org'", "wildcards"),
        ("rooms.example.org:5269", "port"),
    ] {
        assert_single_diagnostic(&replaced("rooms.example.org", domain), Severity::Error, "spec.domain", cause);
    }
    let secret = "\n---\n{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {k: v}}";
    for host in ["'[::1]'", "[ '::1' ]"] {
        let component = format!("component: {{host: {host}, port: 5347, secretRef: {{name: s, key: k}}}}");
        let manifests = read(Site::default().text().replace("s2s: {mechanisms: [External]}", &component) + secret);
        assert_single_diagnostic(&manifests, Severity::Error, "spec.transport.component.host", "without brackets");
    }
    let endpoint = peer("endpoints: [{host: 'rooms.example.net:5269', port: 5269}]").read();
    assert_single_diagnostic(&endpoint, Severity::Warning, "spec.endpoints[0].host", "the port in its own field");
}

#[test]
fn severity_that_is_an_expression_gets_a_warning() {
    let secret = "---\napiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {token: 0123456789abcdef}\n";
    let service = "clients: {domain: example.org}";
    let room = "webhooks: [{name: a, tokenSecretRef: {name: s, key: token}, urgentSeverities: ['a|b', 'priority=P1']}]";
    let manifests = read(Site { service, room, peer: "" }.text() + secret);
    assert_single_diagnostic(&manifests, Severity::Warning, "spec.webhooks[0].urgentSeverities[1]", "every alert page");
}

#[test]
fn peer_entries_that_match_nothing_get_a_warning() {
    let vouch = read(Site::default().text().replace("[example.net]", "[rooms.example.net]"));
    assert_single_diagnostic(&vouch, Severity::Warning, "spec.vouch.domains[0]", "not the domain of its users");

    let field = "spec.rooms.localparts[0]";
    assert_single_diagnostic(
        &peer("rooms: {localparts: [loby]}").read(),
        Severity::Warning,
        field,
        "did you mean \"lobby\"",
    );
    assert_single_diagnostic(&peer("rooms: {localparts: ['*']}").read(), Severity::Warning, field, "all: true");
    let undeclared = |service| Site { service, peer: "rooms: {localparts: [garden]}", room: "" }.read();
    assert_single_diagnostic(&undeclared("roomCreation: Nobody"), Severity::Warning, field, "declare the room");
    assert_eq!(undeclared("roomCreation: HomeUsers").diagnostics, [], "a user may create the room");
}

#[test]
fn a_hash_that_cuts_a_title_short_gets_a_warning() {
    for title in ["#general", "Room #1"] {
        assert_single_diagnostic(
            &room(&format!("title: {title}")).read(),
            Severity::Warning,
            "spec.title",
            "begins a comment",
        );
    }
    for title in ["'#general'", "'Room #1'", "C#", "Lobby # shown in clients"] {
        assert_eq!(room(&format!("title: {title}")).read().diagnostics, [], "{title}");
    }
}

#[test]
fn encodings_and_line_endings_of_windows_give_the_same_objects() {
    let text = room("title: Café 🐇\ndescription: |\n  one\n  two").text();
    let expected = read(text.clone()).into_objects().unwrap();
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |unit: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(unit).collect::<Vec<_>>();
    for bytes in
        [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), windows.clone().into(), text.replace('\n', "\r").into()]
    {
        assert_eq!(read(bytes).into_objects().unwrap(), expected);
    }
    let windows_1252 = encoding_rs::WINDOWS_1252.encode(&text).0.into_owned();
    let utf32 = windows.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
    let without_mark = utf16(u16::to_le_bytes)[2..2 * 10].to_vec();
    let zero_filled = text.replace("Café", "\0\0\0\0").into_bytes();
    for (bytes, line) in [(windows_1252, 24), (utf32, 1), (without_mark, 1), (zero_filled, 24)] {
        assert_eq!(assert_single_diagnostic(&read(bytes), Severity::Error, "", "save it as UTF-8").line, Some(line));
    }
}

#[test]
fn errors_in_the_layout_name_the_line_and_the_cause() {
    let text = Site::default().text();
    for (text, line, cause) in [
        (text.replacen("---\n", "", 1), 10, "the separator --- is missing"),
        (text.replace("  vouch", "\tvouch"), 16, "tabs"),
        (room("title: Support: billing").text(), 24, "contains a colon"),
        (room("title: a\ntitle: b").text(), 25, "merge the two fields"),
        (room("affiliations: {entries: [{jid: *@spam.example}]}").text(), 24, "in quotes"),
    ] {
        let manifests = read(text);
        let error = manifests.diagnostics.iter().find(|d| d.reason == Reason::UnreadableManifest).expect(cause);
        assert!(error.line == Some(line) && error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn repeated_entries_and_empty_lists_are_refused() {
    for (site, field, cause) in [
        (
            room("groups: [{name: a, affiliation: Member}, {name: a, affiliation: Owner}]"),
            "spec.groups[1]",
            "same name",
        ),
        (service("recovery: {id: a, trust: [a.lit, a.lit]}"), "spec.recovery.trust[1]", "same value"),
        (room("federation: {uplink: {candidates: []}}"), "spec.federation.uplink.candidates", "at least 1"),
    ] {
        assert_single_diagnostic(&site.read(), Severity::Error, field, cause);
    }
}

#[test]
fn a_misspelt_field_ends_no_access_of_other_domains() {
    let grants = |typo: &str| {
        let service = format!("clients: {{domain: example.org, openTo: [a.lit]}}\n{typo}");
        Site { service: &service, peer: "", room: &format!("openTo: [b.lit]\n{typo}") }.read().grants([])
    };
    assert_eq!(grants("titel: Tea"), grants(""));
}

#[test]
fn lock_files_of_editors_and_metadata_files_of_macos_are_skipped() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    std::fs::write(path("site.yaml"), Site::default().text()).unwrap();
    std::fs::write(path("._site.yaml"), b"\x00\x05\x16\x07\xff").unwrap();
    std::os::unix::fs::symlink("alice@host.1234", path(".#site.yaml")).unwrap();
    let manifests = crate::manifests::read(directory.path());
    assert_eq!(manifests.diagnostics, []);
    assert_eq!(manifests.into_objects().unwrap().len(), 3);
}

#[test]
fn presence_broadcast_reaches_the_room_configuration() {
    let roles = |config: &str| room_config(room(config).read()).presence_broadcast;
    assert_eq!(roles("config: {presenceBroadcast: [Moderator]}"), Some([warren_model::Role::Moderator].into()));
    assert_eq!(roles("config: {presenceBroadcast: []}"), Some([].into()));
    assert_eq!(roles("config: {}"), None);
    let lower_case = room("config: {presenceBroadcast: [visitor]}").read();
    assert_single_diagnostic(
        &lower_case,
        Severity::Error,
        "spec.config.presenceBroadcast[0]",
        "did you mean \"Visitor\"",
    );
}

#[test]
fn vouch_accepts_a_wildcard_only_as_the_whole_first_label() {
    let vouch = |entry: &str| read(Site::default().text().replace("[example.net]", &format!("['{entry}']")));
    assert!(vouch("*.example.org").is_ok(), "a suffix may include the site's own domains");
    for entry in ["*", "*example.net", "ship*.example.net", "a.*.net", "*.*.net"] {
        assert_single_diagnostic(&vouch(entry), Severity::Error, "spec.vouch.domains[0]", "whole first label");
    }
    assert!(!vouch("*.").is_ok());
}
