//! Tests of command output. `WARREN_GOLDEN=1 cargo test -p warren-muc-node` regenerates the golden files.

mod admin;
pub mod alerts;
mod direct_users;
pub mod erase;
mod init;
mod kick;
pub mod restore;

use std::fmt::Write as _;
use std::path::Path;

use clap::CommandFactory;
use warren_muc_node::cmd::Cli;
use warren_testkit::acceptor::Acceptor;

use crate::common::{ALICE, ComponentSite, ROOM, SECRET, TIMEOUT, eventually, groupchat, run};

fn assert_golden(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/node/golden").join(name);
    if std::env::var_os("WARREN_GOLDEN").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(expected == text, "{name} differs; if that is intended, set WARREN_GOLDEN=1\n--- actual:\n{text}");
}

fn crate_dir() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

#[tokio::test]
async fn help_matches_the_golden_file() {
    let mut text = String::new();
    let cli = Cli::command();
    let commands = cli.get_subcommands().filter(|command| !command.is_hide_set()).map(clap::Command::get_name);
    for command in [""].into_iter().chain(commands) {
        let args: Vec<&str> = [command, "--help"].into_iter().filter(|arg| !arg.is_empty()).collect();
        let output = run(&args, crate_dir()).await;
        assert_eq!((output.code, output.err.as_str()), (0, ""));
        let _ = writeln!(text, "$ muc-node {}\n{}", args.join(" "), output.out);
    }
    assert_golden("help.txt", &text);
}

#[tokio::test]
async fn invalid_arguments_exit_with_code_2() {
    for args in
        [&["serve"][..], &["serve", "--store", "rooms.db"], &["log", "no room", "--store", "sqlite:x"], &["srve"]]
    {
        let output = run(args, crate_dir()).await;
        assert_eq!(output.code, 2, "{args:?}: {}", output.err);
        assert!(output.err.contains("error:"), "{}", output.err);
    }
}

#[tokio::test]
async fn invalid_store_url_error_omits_the_password() {
    let output = run(&["serve", "--store", "postgre://warren:s3cret@db/rooms"], crate_dir()).await;
    assert!(output.code == 2 && output.err.contains("it must begin with sqlite:"), "{}", output.err);
    assert!(!output.err.contains("s3cret"), "{}", output.err);
}

#[tokio::test]
async fn check_reports_invalid_manifests() {
    let dir = tempfile::tempdir().unwrap();
    let broken = crate_dir().join("../crds/tests/broken");
    std::fs::create_dir(dir.path().join("broken")).unwrap();
    for file in ["a-service.yaml", "b-peers.yml", "c-rooms.yaml", "d-kinds.json", "e-syntax.yaml"] {
        std::fs::copy(broken.join(file), dir.path().join("broken").join(file)).unwrap();
    }
    let output = run(&["check", "broken"], dir.path()).await;
    assert_eq!((output.code, output.err.as_str()), (1, ""));
    assert_golden("check.txt", &output.out);
}

#[tokio::test]
async fn check_accepts_the_examples() {
    let examples = crate_dir().join("../examples");
    for (dir, expected) in [
        ("minimal", "valid: rooms.example.org, 1 room, 0 peers"),
        ("demo/wonderland", "valid: rooms.wonderland.lit, 1 room, 1 peer"),
        ("demo/denmark", "valid: talk.denmark.lit, 1 room, 1 peer"),
    ] {
        let output = run(&["check", dir], &examples).await;
        assert!(output.code == 0 && output.out.contains(expected), "{}{}", output.out, output.err);
    }
}

#[tokio::test]
async fn log_reports_its_first_entry_after_retention() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let yaml = std::fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
    site.write_manifest("site.yaml", &yaml.replace("  affiliations:", "  archive: {maxMessages: 5}\n  affiliations:"));
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    for n in 0..20 {
        link.send(groupchat(ALICE, ROOM, &format!("m{n}"), "tea")).await.unwrap();
    }
    link.expect("the last reflection", TIMEOUT, |s| s.attr("id") == Some("m19")).await.unwrap();
    // Retention deletes a message only after the XMPP server has confirmed its delivery. The server does that by
    // responding to the node's next ping.
    node.wait_for_log("retention deleted").await;
    let log = async || run(&["log", ROOM, "--store", &site.store_url()], crate_dir()).await;
    eventually("the deletion is committed", async || !log().await.err.is_empty()).await;
    let output = log().await;
    assert!(output.err.contains(&format!("the log of {ROOM} begins at 17")), "{}", output.err);
    assert_eq!(output.out.matches(": tea").count(), 5, "{}", output.out);
    node.kill().await;
}

#[tokio::test]
async fn log_and_rooms_print_the_stored_data() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    link.join(ALICE, &format!("{ROOM}/Alice"), TIMEOUT).await.unwrap();
    link.join(ALICE, "den@rooms.wonderland.lit/Alice", TIMEOUT).await.unwrap();
    link.send(groupchat(ALICE, ROOM, "m1", "one\nline")).await.unwrap();
    let reflection = link.expect("reflection", TIMEOUT, |s| s.attr("id") == Some("m1")).await.unwrap();
    let sid = reflection.get_child("stanza-id", "urn:xmpp:sid:0").expect("a stanza-id").attr("id").unwrap().to_owned();

    // Read-only commands take no lock, so they work while the node is running.
    let rooms = run(&["rooms", "--store", &site.store_url()], crate_dir()).await;
    assert!(rooms.out.contains("den@rooms.wonderland.lit\tmade by alice@"), "{}{}", rooms.out, rooms.err);
    assert!(rooms.out.contains(&format!("{ROOM}\tdeclared\n")), "{}", rooms.out);
    let text = run(&["log", ROOM, "--store", &site.store_url()], crate_dir()).await;
    assert_eq!(text.code, 0, "{}", text.err);
    let line = text.out.lines().find(|line| line.contains("message")).expect("a message");
    assert!(line.contains("Alice: one\\nline") && line.contains(&format!("jid={ALICE}")), "{line}");
    assert!(line.ends_with(&format!("id={sid}")), "the id differs from the reflected stanza-id: {line}");

    let json = run(&["log", ROOM, "--store", &site.store_url(), "--format", "json"], crate_dir()).await;
    let rows: Vec<serde_json::Value> = json.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let message = rows.iter().find(|row| row["kind"] == "message").expect("a message");
    assert_eq!((&message["body"], &message["client_id"]), (&"one\nline".into(), &"m1".into()));
    assert_eq!(message["id"], sid.as_str());
    assert!(rows.iter().any(|row| row["kind"] == "join" && row["nick"] == "Alice" && row["affiliation"] == "owner"));
    let after = message["seq"].to_string();
    let rest = run(&["log", ROOM, "--store", &site.store_url(), "--after", &after], crate_dir()).await;
    assert_eq!((rest.code, rest.out.as_str()), (0, ""));

    let missing = run(&["log", "attic@rooms.wonderland.lit", "--store", &site.store_url()], crate_dir()).await;
    assert!(
        missing.code == 1 && missing.err.contains("there is no room attic@rooms.wonderland.lit"),
        "{}",
        missing.err
    );
    let missing = run(&["log", ROOM, "--store", "sqlite:/no/such/file"], crate_dir()).await;
    assert!(missing.code == 1 && missing.err.contains("there is no store"), "{}", missing.err);
    node.kill().await;
    let text = run(&["log", ROOM, "--store", &site.store_url()], crate_dir()).await;
    assert!(text.code == 0 && text.out.contains("one\\nline"), "after a kill: {}", text.err);
}
