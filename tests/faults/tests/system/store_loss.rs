//! One site of a federated room loses its database, or part of it, and recovers the room's messages from the other
//! site.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use warren_faults::{Client, STEP_TIMEOUT, Sites, run};
use warren_testkit::node::binary;
use warren_testkit::peers::{Site, User, World};

/// Within this time after a node's start, its users must be back in the room and must have received the messages that
/// they missed.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(40);

/// Queries the room's archive (XEP-0313), and returns the id, nickname and body of each message.
async fn query_archive(reader: &mut User, room: &str) -> Result<Vec<[String; 3]>> {
    let id = reader.fresh_id();
    reader.inbox().take();
    let query =
        "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>100</max></set></query>";
    reader.send(&format!("<iq type='set' to='{room}' id='{id}'>{query}</iq>")).await?;
    reader
        .expect("the archive", STEP_TIMEOUT, |stanza| stanza.name() == "iq" && stanza.attr("id") == Some(&id))
        .await?;
    let messages = reader.inbox().take().into_iter().filter_map(|arrival| {
        let result = arrival.stanza.get_child("result", "urn:xmpp:mam:2")?.clone();
        let message = result.get_child("forwarded", "urn:xmpp:forward:0")?.get_child("message", "jabber:client")?;
        let nick =
            message.attr("from").filter(|_| warren_testkit::peers::notice_type(message).is_none())?.split_once('/')?.1;
        Some([result.attr("id")?.into(), nick.into(), message.get_child("body", "jabber:client")?.text()])
    });
    Ok(messages.collect())
}

fn run_muc_node(args: &[&str]) -> Result<Vec<u8>> {
    let output = Command::new(binary()?).args(args).output()?;
    ensure!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

async fn send_and_wait(clients: &[Client; 2], sender: usize, text: &str) -> Result<()> {
    clients[sender].send_groupchat(text);
    clients[sender].wait_for_reflection(text, STEP_TIMEOUT).await?;
    clients[1 - sender].wait_for_message(text, STEP_TIMEOUT).await
}

/// Sends the numbered messages from the two clients in turn.
async fn exchange(sites: &Sites, clients: &[Client; 2], messages: Range<usize>) -> Result<()> {
    for n in messages {
        send_and_wait(clients, n % 2, &format!("a-{n:03}")).await.with_context(|| sites.report())?;
    }
    Ok(())
}

#[test]
fn lost_store_is_restored_from_an_export_of_the_peer() {
    run(async {
        let mut sites = Sites::start(World::start().await?, |config| config).await?;
        let clients = [sites.join(Site::Wonderland, "alice").await?, sites.join(Site::Denmark, "hamlet").await?];
        exchange(&sites, &clients, 0..40).await?;
        let [wonderland, denmark] = Site::BOTH.map(|site| sites.node(site).room());
        let mut reader = sites.world.user(Site::Denmark, "horatio").await?;
        let before = query_archive(&mut reader, denmark).await?;
        ensure!(before.len() == 40, "{before:?}");

        sites.node_mut(Site::Denmark).kill9().await?;
        let lost_store = sites.node(Site::Denmark).store();
        for suffix in ["", "-wal", "-shm"] {
            let _ = std::fs::remove_file(format!("{}{suffix}", lost_store.display()));
        }
        let url = |path: &Path| format!("sqlite:{}", path.display());
        let file = sites.world.dir().join("rabbithole.json");
        std::fs::write(
            &file,
            run_muc_node(&["export", wonderland, "--store", &url(&sites.node(Site::Wonderland).store())])?,
        )?;
        clients[0].send_groupchat("b-000");
        clients[0].wait_for_reflection("b-000", STEP_TIMEOUT).await?;
        let report = run_muc_node(&["restore", denmark, &file.to_string_lossy(), "--store", &url(&lost_store)])?;
        warren_testkit::figure!("{}", String::from_utf8_lossy(&report).trim());

        sites.node_mut(Site::Denmark).start_again().await?;
        clients[1].wait_for_message("b-000", RECOVERY_TIMEOUT).await.with_context(|| sites.report())?;
        send_and_wait(&clients, 1, "b-001").await.with_context(|| sites.report())?;
        let after = query_archive(&mut reader, denmark).await?;
        ensure!(after[..40] == before, "expected {before:?}, found {after:?}");
        let upstream = query_archive(&mut reader, wonderland).await?;
        ensure!(after == upstream && after.len() == 42, "restored: {after:?}; in {wonderland}: {upstream:?}");
        Ok(())
    });
}

#[test]
fn old_backup_catches_up_on_messages_from_remote_users() {
    run(async {
        let mut sites = Sites::start(World::start().await?, |config| config).await?;
        let clients = [sites.join(Site::Wonderland, "alice").await?, sites.join(Site::Denmark, "hamlet").await?];
        exchange(&sites, &clients, 0..10).await?;
        let store = sites.node(Site::Denmark).store();
        let copy = |from: &Path, to: &Path| -> Result<()> {
            for suffix in ["", "-wal", "-shm"] {
                let [from, to] = [from, to].map(|path| format!("{}{suffix}", path.display()));
                let _ = std::fs::remove_file(&to);
                if Path::new(&from).exists() {
                    std::fs::copy(&from, &to)?;
                }
            }
            Ok(())
        };
        let backup = sites.world.dir().join("backup.db");
        sites.node_mut(Site::Denmark).kill9().await?;
        copy(&store, &backup)?;
        sites.node_mut(Site::Denmark).start_again().await?;
        exchange(&sites, &clients, 10..30).await?;
        sites.node_mut(Site::Denmark).kill9().await?;
        copy(&backup, &store)?;
        sites.node_mut(Site::Denmark).start_again().await?;
        clients[0].send_groupchat("b-000");
        clients[1].wait_for_message("b-000", RECOVERY_TIMEOUT).await.with_context(|| sites.report())?;
        send_and_wait(&clients, 1, "b-001").await.with_context(|| sites.report())?;

        let mut reader = sites.world.user(Site::Denmark, "horatio").await?;
        let archived = query_archive(&mut reader, sites.node(Site::Denmark).room()).await?;
        let archived: Vec<_> = archived.into_iter().map(|[_, _, text]| text).collect();
        // Denmark recovers only Alice's messages from Wonderland. Hamlet's messages since the backup stay lost, because
        // Denmark does not accept messages from another site in the name of its own users.
        let remote_since_backup = (10..30).step_by(2);
        let expected: Vec<_> = (0..10).chain(remote_since_backup).map(|n| format!("a-{n:03}")).collect();
        ensure!(archived == [expected, vec!["b-000".into(), "b-001".into()]].concat(), "{archived:?}");
        Ok(())
    });
}
