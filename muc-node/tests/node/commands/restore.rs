//! Tests of `restore`, of retention in the restored room, and of the commands that read that room.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use warren_testkit::acceptor::Acceptor;

use crate::common::{BOB, CommandOutput, ComponentSite, ROOM, SECRET, TIMEOUT, get, run};

const ROOM_EXPORT: &str = include_str!("exports/room.json");
/// Alice's export, which includes a message in another, private room.
const USER_EXPORT: &str = include_str!("exports/user.json");
const TARGET: &str = "restored@rooms.wonderland.lit";
const STORE: &str = "sqlite:rooms.db";

async fn restore(room: &str, store: &str, dir: &Path, file: &str, flags: &[&str]) -> CommandOutput {
    fs::write(dir.join("export.json"), file).unwrap();
    run(&[&["restore", room, "export.json", "--store", store], flags].concat(), dir).await
}

fn records(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The ids and bodies of the messages and subjects.
fn conversation(text: &str) -> Vec<(Value, Value)> {
    let messages =
        records(text).into_iter().filter(|record| record["kind"] == "message" || record["kind"] == "subject");
    messages.map(|record| (record["id"].clone(), record["body"].clone())).collect()
}

async fn stored_conversation(store: &str, dir: &Path) -> Vec<(Value, Value)> {
    conversation(&run(&["log", TARGET, "--format", "json", "--store", store], dir).await.out)
}

fn first_lines(text: &str, count: usize) -> String {
    text.split_inclusive('\n').take(count).collect()
}

/// An export with one message for each body.
fn export_of(bodies: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let (room, at) = ("lobby@talk.denmark.lit", "2025-01-01T00:00:00Z");
    let messages = bodies.into_iter().enumerate().map(|(n, body)| {
        let xml = format!("<body>{}</body>", body.as_ref());
        json!({"room": room, "kind": "message", "at": at, "origin": at, "id": format!("m{n}"), "nick": "Hamlet", "xml": xml})
    });
    messages.map(|message| message.to_string() + "\n").collect()
}

#[tokio::test]
async fn an_invalid_file_names_the_line_and_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let truncated = first_lines(ROOM_EXPORT, 18) + "{\"room\":\"lobby@roo";
    let pretty: Vec<String> = records(ROOM_EXPORT).iter().map(|record| format!("{record:#}")).collect();
    let conflict = first_lines(ROOM_EXPORT, 6) + &first_lines(ROOM_EXPORT, 6).replace("federation 1", "x");
    for (file, expected) in [
        (&*truncated, "line 19: the file is truncated"),
        (USER_EXPORT, "line 6: this record belongs to trip@rooms.example.org"),
        (&first_lines(USER_EXPORT, 5), "looks like a user's export"),
        (&ROOM_EXPORT.replacen("</body>", "", 1), "line 6: invalid message: `xml` is not well-formed"),
        (&ROOM_EXPORT.replacen("\"xml\"", "\"xm\"", 1), "line 6: invalid message: missing field `xml`"),
        (&conflict, "line 12: the message has the same id as the one on line 6"),
        (&pretty.join("\n"), "undo the formatting with `jq -c .`"),
        ("", "the file has no messages"),
    ] {
        let result = restore(TARGET, STORE, dir.path(), file, &[]).await;
        assert!(result.code == 1 && result.err.contains(expected), "no {expected:?} in {}{}", result.out, result.err);
        assert!(!dir.path().join("rooms.db").exists());
    }
}

#[tokio::test]
async fn saved_and_concatenated_files_restore_each_message_once() {
    let second_half: String = ROOM_EXPORT.split_inclusive('\n').skip(15).collect();
    for file in [
        format!("\u{feff}{}\r\n", ROOM_EXPORT.replace('\n', "\r\n")),
        ROOM_EXPORT.repeat(2),
        second_half + &first_lines(ROOM_EXPORT, 20),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let result = restore(TARGET, STORE, dir.path(), &file, &[]).await;
        assert_eq!(result.code, 0, "{}", result.err);
        assert_eq!(stored_conversation(STORE, dir.path()).await, conversation(ROOM_EXPORT));
    }
}

#[tokio::test]
async fn a_dry_run_writes_nothing_and_source_room_selects_one_room() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--source-room", "lobby@rooms.example.org", "--dry-run"];
    let dry = restore(TARGET, STORE, dir.path(), USER_EXPORT, &flags).await;
    assert!(dry.code == 0 && dry.out.contains("skipped 3 records of other rooms"), "{}{}", dry.out, dry.err);
    assert!(!dir.path().join("rooms.db").exists());
    assert_eq!(restore(TARGET, STORE, dir.path(), USER_EXPORT, &flags[..2]).await.code, 0);
    assert_eq!(stored_conversation(STORE, dir.path()).await, conversation(&first_lines(USER_EXPORT, 5)));
}

/// Restores an export that was cut off at the end of a line, which `restore` cannot detect. Checks that a second
/// restore with the whole export supplies the rest.
pub async fn check_incomplete_restore_is_completed(store: &str, dir: &Path) {
    let partial = first_lines(ROOM_EXPORT, 18);
    for (file, expected) in
        [(&*partial, "Restored"), (ROOM_EXPORT, "replaces an earlier"), (ROOM_EXPORT, "nothing to do")]
    {
        let result = restore(TARGET, store, dir, file, &[]).await;
        assert!(result.code == 0 && result.out.contains(expected), "{}{}", result.out, result.err);
        assert_eq!(stored_conversation(store, dir).await, conversation(file));
    }
    let other = restore(TARGET, store, dir, &export_of(["other"]), &[]).await;
    assert!(other.code == 1 && other.err.contains("cannot merge two archives"), "{}", other.err);
    assert_eq!(stored_conversation(store, dir).await, conversation(ROOM_EXPORT));
}

#[tokio::test]
async fn restore_is_idempotent_and_completes_an_incomplete_restore() {
    check_incomplete_restore_is_completed(STORE, tempfile::tempdir().unwrap().path()).await;
}

#[tokio::test]
async fn retention_is_announced_before_writing_and_logged_and_counted_afterwards() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let dir = site.dir.path();
    let manifest = fs::read_to_string(site.manifests().join("site.yaml")).unwrap();
    site.write_manifest(
        "site.yaml",
        &manifest.replace("  affiliations:", "  archive: {maxMessages: 60}\n  affiliations:"),
    );
    let export = export_of(["tea"; 100]);
    let report = restore(ROOM, STORE, dir, &export, &["--manifests", "manifests"]).await.out;
    let (before, _) = report.split_once("Restored").unwrap();
    assert!(before.contains("(maxMessages 60) will delete the oldest 40 messages"), "{report}");

    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    // A restored room is members-only until a FederatedRoom configures it. Bob is not a member, so his successful join
    // shows that the manifest has been applied.
    link.join(BOB, &format!("{ROOM}/Bob"), TIMEOUT).await.unwrap();
    let event: Value = serde_json::from_str(&node.wait_for_log("retention deleted").await).unwrap();
    assert_eq!((&event["room"], &event["messages"]), (&ROOM.into(), &40.into()), "{event}");
    let (admin, deadline) = (node.wait_for_admin().await, Instant::now() + TIMEOUT);
    while !get(admin, "/metrics").await.1.contains("warren_retention_deleted_messages_total 40\n") {
        assert!(Instant::now() < deadline, "the deletion is not counted");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    node.kill().await;
    let again = restore(ROOM, STORE, dir, &export, &[]).await;
    assert!(again.code == 0 && again.out.contains("nothing to do"), "{}{}", again.out, again.err);

    for (command, address, code, expected) in [
        ("erase", "bob", 1, "the domain is missing"),
        ("export", "bob", 1, "the domain is missing"),
        ("erase", "bob.smith", 1, "not the address of a user"),
        ("export", "wonderland.lit", 1, "not the address of a user"),
        ("erase", ROOM, 1, "is the address of a room"),
        ("export", "bob@wonderland.example", 0, "nothing is stored for bob@wonderland.example"),
    ] {
        let result = run(&[command, address, "--store", STORE], dir).await;
        assert!(result.code == code && result.err.contains(expected), "{command} {address}: {}", result.err);
    }
}

#[tokio::test]
async fn restore_of_a_backup_points_to_the_steps_for_that() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("monday"), "SQLite format 3\0").unwrap();
    for (args, code) in [(&["monday"][..], 2), (&["/backups/rooms.db"], 2), (&[TARGET, "monday"], 1)] {
        let output = run(&[&["restore"], args, &["--store", STORE]].concat(), dir.path()).await;
        assert!(output.code == code && output.err.contains("docs/backup.md"), "{args:?}: {}", output.err);
    }
}

#[tokio::test]
async fn restore_accepts_a_local_name() {
    let site = ComponentSite::new(([127, 0, 0, 1], 1).into());
    let manifests = site.manifests().display().to_string();
    let output = restore("restored", STORE, site.dir.path(), ROOM_EXPORT, &["--manifests", &manifests]).await;
    assert!(output.out.ends_with(&format!("Restored {TARGET}.\n")), "{}{}", output.out, output.err);
}

#[tokio::test]
async fn log_escapes_untrusted_text_and_its_json_keeps_the_values() {
    let dir = tempfile::tempdir().unwrap();
    let body = "a\n\u{202e}\u{2066}\u{2028}\u{9b}";
    assert_eq!(restore(TARGET, STORE, dir.path(), &export_of([body]), &[]).await.code, 0);
    let text = run(&["log", TARGET, "--store", STORE], dir.path()).await.out;
    assert!(text.contains("Hamlet: a\\n\\u{202e}\\u{2066}\\u{2028}\\u{9b} "), "{text}");
    let json = run(&["log", TARGET, "--store", STORE, "--format", "json"], dir.path()).await.out;
    assert!(json.is_ascii(), "{json}");
    assert_eq!(records(&json)[0]["body"], body);
}
