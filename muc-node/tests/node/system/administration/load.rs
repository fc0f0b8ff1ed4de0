//! Runs `erase`, `ban` and `backup` through the command line while a room carries 100 messages a second.

use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use minidom::Element;
use serde_json::Value;
use tokio::time::{interval, sleep};
use warren_testkit::acceptor::{Acceptor, Link};

use crate::api::client::{audit_line, send};
use crate::common::{ALICE, BOB, ComponentSite, ROOM, SECRET, TIMEOUT, groupchat, run};

const MESSAGE_INTERVAL: Duration = Duration::from_millis(10);
/// The time for which messages flow before, between and after the commands.
const PAUSE: Duration = Duration::from_secs(1);
const ERASED: &str = "carol@wonderland.lit";
const BANNED: &str = "mallory@wonderland.lit";
/// More than one page of the room log.
const ERASED_MESSAGES: usize = 1500;

/// Runs a command on the site's node, and returns its output.
async fn command(site: &ComponentSite, args: &[&str]) -> String {
    let output = run(&[args, &["--store", &site.store_url()]].concat(), site.dir.path()).await;
    assert_eq!(output.code, 0, "{args:?}: {}", output.err);
    output.out
}

/// The client ids of the load messages in the room log, in order.
async fn logged_load(site: &ComponentSite) -> Vec<String> {
    let log = command(site, &["log", ROOM, "--format", "json"]).await;
    assert!(!log.contains("secret") && !log.contains(ERASED), "the erased user is still in the log");
    let ids = log
        .lines()
        .filter_map(|line| Some(serde_json::from_str::<Value>(line).ok()?["client_id"].as_str()?.to_owned()));
    ids.filter(|id| id.starts_with("load")).collect()
}

async fn join(link: &mut Link, user: &str, nick: &str) -> anyhow::Result<()> {
    link.join(user, &format!("{ROOM}/{nick}"), TIMEOUT).await
}

async fn assert_banned(link: &mut Link) {
    let error = join(link, &format!("{BANNED}/other"), "Mallory").await.unwrap_err();
    assert!(error.to_string().contains("forbidden"), "{error}");
}

#[tokio::test]
async fn erase_ban_and_backup_under_load_lose_nothing_and_disconnect_nobody_else() {
    let acceptor = Acceptor::bind(SECRET).await.unwrap();
    let site = ComponentSite::for_acceptor(&acceptor);
    let node = site.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let carol = format!("{ERASED}/phone");
    join(&mut link, &carol, "Carol").await.unwrap();
    for n in 0..ERASED_MESSAGES {
        link.send(groupchat(&carol, ROOM, &format!("old{n}"), "secret")).await.unwrap();
    }
    for (user, nick) in [(ALICE, "Alice"), (BOB, "Bob"), (&format!("{BANNED}/phone"), "Mallory")] {
        join(&mut link, user, nick).await.unwrap();
    }
    link.inbox().take();

    let commands = async {
        sleep(PAUSE).await;
        command(&site, &["erase", ERASED, "--yes"]).await;
        sleep(PAUSE).await;
        command(&site, &["ban", BANNED, "--all-rooms"]).await;
        sleep(PAUSE).await;
        let committed = logged_load(&site).await;
        command(&site, &["backup", "backup.db"]).await;
        sleep(PAUSE).await;
        committed
    };
    let mut sent = Vec::new();
    let load = async {
        let mut ticks = interval(MESSAGE_INTERVAL);
        loop {
            ticks.tick().await;
            let id = format!("load{}", sent.len());
            link.send(groupchat(ALICE, ROOM, &id, "tea")).await.unwrap();
            sent.push(id);
        }
    };
    let committed_before_backup = tokio::select! {
        committed = commands => committed,
        () = load => unreachable!(),
    };
    assert!(sent.len() >= 400, "only {} messages were sent", sent.len());
    link.send(groupchat(ALICE, ROOM, "end", "end")).await.unwrap();
    for user in [ALICE, BOB] {
        let is_end = |stanza: &Element| stanza.attr("id") == Some("end") && stanza.attr("to") == Some(user);
        link.expect("the last message", TIMEOUT, is_end).await.unwrap();
    }

    let stanzas: Vec<_> = link.inbox().take().into_iter().map(|arrival| arrival.stanza).collect();
    for user in [ALICE, BOB] {
        let received = || stanzas.iter().filter(|stanza| stanza.attr("to") == Some(user));
        assert!(received().all(|stanza| stanza.attr("type") != Some("error")));
        let ids: Vec<_> =
            received().filter_map(|stanza| stanza.attr("id")).filter(|id| id.starts_with("load")).collect();
        assert_eq!(ids, sent, "at {user}");
        let leaves = received().filter(|stanza| stanza.attr("type") == Some("unavailable"));
        let nicks: Vec<_> = leaves.filter_map(|leave| Some(leave.attr("from")?.split_once('/')?.1)).collect();
        assert_eq!(nicks, ["Carol", "Mallory"], "at {user}");
    }
    assert_eq!(logged_load(&site).await, sent);
    assert_banned(&mut link).await;
    for command in ["erase", "ban", "backup"] {
        audit_line(&node, command, "succeeded").await;
    }
    node.kill().await;

    let (backup, restored) = (site.dir.path().join("backup.db"), ComponentSite::for_acceptor(&acceptor));
    assert_eq!(backup.metadata().unwrap().mode() & 0o777, 0o600);
    std::fs::copy(backup, restored.store_path()).unwrap();
    let _node = restored.serve();
    let mut link = acceptor.accept(TIMEOUT).await.unwrap();
    let in_backup = logged_load(&restored).await;
    assert!(in_backup.starts_with(&committed_before_backup) && sent.starts_with(&in_backup), "{in_backup:?}");
    assert_banned(&mut link).await;
    send(&mut link, ROOM, "restored").await;
}
