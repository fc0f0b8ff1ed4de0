//! The disk of a site is gone. Another one that shares the room has all that was said.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use warren_faults::{Client, SOON, Sites, run};
use warren_testkit::node::binary;
use warren_testkit::peers::{Site, User, World};

/// From the start of the node until its people are back, and have what they missed.
const BACK: Duration = Duration::from_secs(40);

/// Id, nick and text of each message, as the archive answers (XEP-0313).
async fn archive(reader: &mut User, room: &str) -> Result<Vec<[String; 3]>> {
    let id = reader.fresh_id();
    reader.inbox().take();
    let query =
        "<query xmlns='urn:xmpp:mam:2'><set xmlns='http://jabber.org/protocol/rsm'><max>100</max></set></query>";
    reader.send(&format!("<iq type='set' to='{room}' id='{id}'>{query}</iq>")).await?;
    reader.expect("the archive", SOON, |stanza| stanza.name() == "iq" && stanza.attr("id") == Some(&id)).await?;
    let said = reader.inbox().take().into_iter().filter_map(|arrival| {
        let result = arrival.stanza.get_child("result", "urn:xmpp:mam:2")?.clone();
        let said = result.get_child("forwarded", "urn:xmpp:forward:0")?.get_child("message", "jabber:client")?;
        let nick = said.attr("from")?.split_once('/')?.1;
        Some([result.attr("id")?.into(), nick.into(), said.get_child("body", "jabber:client")?.text()])
    });
    Ok(said.collect())
}

fn muc_node(args: &[&str]) -> Result<Vec<u8>> {
    let done = Command::new(binary()?).args(args).output()?;
    ensure!(done.status.success(), "{args:?}: {}", String::from_utf8_lossy(&done.stderr));
    Ok(done.stdout)
}

async fn says(people: &[Client; 2], speaker: usize, text: &str) -> Result<()> {
    people[speaker].say(text);
    people[speaker].reflected(text, SOON).await?;
    people[1 - speaker].reads(text, SOON).await
}

/// They take turns.
async fn talk(sites: &Sites, people: &[Client; 2], messages: Range<usize>) -> Result<()> {
    for n in messages {
        says(people, n % 2, &format!("a-{n:03}")).await.with_context(|| sites.report())?;
    }
    Ok(())
}

#[test]
fn a_site_whose_store_is_gone_has_its_archive_back() {
    run(async {
        let mut sites = Sites::start(World::start().await?, |config| config).await?;
        let people = [sites.joins(Site::Wonderland, "alice").await?, sites.joins(Site::Denmark, "hamlet").await?];
        talk(&sites, &people, 0..40).await?;
        let [wonderland, denmark] = Site::BOTH.map(|site| sites.node(site).room());
        let mut reader = sites.world.user(Site::Denmark, "horatio").await?;
        let before = archive(&mut reader, denmark).await?;
        ensure!(before.len() == 40, "{before:?}");

        sites.node_mut(Site::Denmark).kill9().await?;
        let lost = sites.node(Site::Denmark).store();
        for end in ["", "-wal", "-shm"] {
            let _ = std::fs::remove_file(format!("{}{end}", lost.display()));
        }
        let url = |path: &Path| format!("sqlite:{}", path.display());
        let file = sites.world.dir().join("rabbithole.json");
        std::fs::write(
            &file,
            muc_node(&["export", wonderland, "--store", &url(&sites.node(Site::Wonderland).store())])?,
        )?;
        people[0].say("b-000");
        people[0].reflected("b-000", SOON).await?;
        let report = muc_node(&["restore", denmark, &file.to_string_lossy(), "--store", &url(&lost)])?;
        warren_testkit::figure!("{}", String::from_utf8_lossy(&report).trim());

        sites.node_mut(Site::Denmark).start_again().await?;
        people[1].reads("b-000", BACK).await.with_context(|| sites.report())?;
        says(&people, 1, "b-001").await.with_context(|| sites.report())?;
        let after = archive(&mut reader, denmark).await?;
        ensure!(after[..40] == before, "{after:?} and not {before:?}");
        let there = archive(&mut reader, wonderland).await?;
        ensure!(after == there && after.len() == 42, "{after:?} and in {wonderland} {there:?}");
        Ok(())
    });
}

#[test]
fn an_old_backup_gets_what_others_have_said_since() {
    run(async {
        let mut sites = Sites::start(World::start().await?, |config| config).await?;
        let people = [sites.joins(Site::Wonderland, "alice").await?, sites.joins(Site::Denmark, "hamlet").await?];
        talk(&sites, &people, 0..10).await?;
        let store = sites.node(Site::Denmark).store();
        let copy = |from: &Path, to: &Path| -> Result<()> {
            for end in ["", "-wal", "-shm"] {
                let [from, to] = [from, to].map(|path| format!("{}{end}", path.display()));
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
        talk(&sites, &people, 10..30).await?;
        sites.node_mut(Site::Denmark).kill9().await?;
        copy(&backup, &store)?;
        sites.node_mut(Site::Denmark).start_again().await?;
        people[0].say("b-000");
        people[1].reads("b-000", BACK).await.with_context(|| sites.report())?;
        says(&people, 1, "b-001").await.with_context(|| sites.report())?;

        let mut reader = sites.world.user(Site::Denmark, "horatio").await?;
        let said = archive(&mut reader, sites.node(Site::Denmark).room()).await?;
        let said: Vec<_> = said.into_iter().map(|[_, _, text]| text).collect();
        // What its own people have said no other site may tell.
        let since = (10..30).step_by(2);
        let expected: Vec<_> = (0..10).chain(since).map(|n| format!("a-{n:03}")).collect();
        ensure!(said == [expected, vec!["b-000".into(), "b-001".into()]].concat(), "{said:?}");
        Ok(())
    });
}
