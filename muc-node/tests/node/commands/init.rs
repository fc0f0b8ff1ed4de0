//! Tests of `init`. `docs/system/two_machines.rs` serves what it writes.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use tokio::process::Command;
use warren_testkit::node::binary;

use crate::common::run;

#[tokio::test]
async fn init_writes_valid_private_files_and_never_replaces_them() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["init", "Ship.example", "--address", "2001:db8::1", "--rooms", "ops, no ,42,ops"];
    let output = run(&args, dir.path()).await;
    assert!(output.code == 0 && output.out.contains("https://[2001:db8::1]:5281"), "{}{}", output.out, output.err);
    let check = run(&["check", "warren"], dir.path()).await;
    assert_eq!(check.out, "warren: valid: rooms.ship.example, 3 rooms, 0 peers, 0 warnings\n");

    let key = dir.path().join("warren/clients.key");
    assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o077, 0);
    let before = fs::read(&key).unwrap();
    let again = run(&args, dir.path()).await;
    assert!(again.code == 1 && again.err.contains("is not empty"), "{}", again.err);
    assert_eq!(fs::read(&key).unwrap(), before);
}

#[tokio::test]
async fn init_explains_bad_input_and_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    for (args, remedy) in [
        (&["init", "192.0.2.1"][..], "--address"),
        (&["init", "bob@ship.example"], "write a domain"),
        (&["init", "ship.example", "--address", "ship:443"], "--https-port"),
        (&["init", "ship.example", "--rooms", "Tea Party"], "lower-case"),
        (&["init", "ship.example", "--rooms", "ops,"], "empty entry"),
        (&["init", "ship.example", "--dir", "bob's"], "--dir"),
    ] {
        let output = run(args, dir.path()).await;
        assert!(output.code != 0 && output.err.contains(remedy), "{args:?}: {}", output.err);
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn environment_with_windows_line_endings_is_named_as_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run(&["init", "ship.example"], dir.path()).await.code, 0);
    let file = dir.path().join("warren/env");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace('\n', "\r\n")).unwrap();
    for command in ["serve", "status"] {
        let script = ["-c", "set -a; . warren/env; exec \"$0\" \"$1\"", binary().unwrap(), command];
        let output = Command::new("sh").args(script).current_dir(&dir).kill_on_drop(true).output().await.unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains("Windows line endings"), "{command}: {error}");
    }
}

#[tokio::test]
async fn certificate_of_another_ca_is_replaced_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run(&["init", "ship.example"], dir.path()).await.code, 0);
    let other = warren_testkit::peers::Ca::new(&dir.path().join("other")).unwrap();
    other.issue_server_only(&["ship.example"]).unwrap();
    let installed = dir.path().join("warren/clients.crt");
    fs::copy(other.dir().join("ship.example.crt"), &installed).unwrap();
    let before = fs::read(&installed).unwrap();

    let output = run(&["certificate"], dir.path()).await;
    assert!(output.code != 0 && output.err.contains("from another CA"), "{}", output.err);
    assert_eq!(fs::read(&installed).unwrap(), before);
    assert_eq!(run(&["certificate", "--replace"], dir.path()).await.code, 0);
    assert_ne!(fs::read(&installed).unwrap(), before);
}

#[tokio::test]
async fn ca_is_readable_and_init_warns_if_it_covers_a_whole_organisation() {
    for (domain, warns) in [("example.org", true), ("example.co.uk", true), ("chat.example.org", false)] {
        let dir = tempfile::tempdir().unwrap();
        let output = run(&["init", domain, "--address", "192.0.2.2"], dir.path()).await;
        assert_eq!(output.out.contains("for every name below"), warns, "{}", output.out);
        assert_eq!(fs::metadata(dir.path().join("warren/ca.crt")).unwrap().permissions().mode() & 0o777, 0o644);
    }
}

#[tokio::test]
async fn certificate_replaces_a_ca_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join("warren").join(name);
    assert!(run(&["certificate"], dir.path()).await.err.contains("--dir"));
    assert_eq!(run(&["init", "ship.example", "--address", "192.0.2.2"], dir.path()).await.code, 0);
    let ca = fs::read(path("ca.crt")).unwrap();
    assert_eq!(run(&["certificate"], dir.path()).await.code, 0);

    let manifests = fs::read_to_string(path("warren.yaml")).unwrap();
    fs::write(path("warren.yaml"), manifests.replace("192.0.2.2", "192.0.2.3")).unwrap();
    assert!(run(&["certificate"], dir.path()).await.err.contains("is not for ship.example and 192.0.2.3"));
    fs::remove_file(path("ca.key")).unwrap();
    assert!(run(&["certificate"], dir.path()).await.err.contains("whose key is not here"));
    assert_eq!(fs::read(path("ca.crt")).unwrap(), ca);

    assert_eq!(run(&["certificate", "--replace"], dir.path()).await.code, 0);
    assert_ne!(fs::read(path("ca.crt")).unwrap(), ca);
    assert_eq!(fs::metadata(path("ca.key")).unwrap().permissions().mode() & 0o077, 0);
}
