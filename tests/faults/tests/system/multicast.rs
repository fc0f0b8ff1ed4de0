//! Prosody and ejabberd copy the stanzas of rooms with our modules, and these or the servers themselves restart.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;
use warren_faults::{Crowd, SOON, Sites, account::account, run};
use warren_testkit::peers::{Site, World, ejabberd::MULTICAST};

const EVERY: Duration = Duration::from_millis(10);

async fn world() -> Result<World> {
    World::builder().prosody(|config| config.module("admin_shell")).start().await
}

async fn set_modules(world: &mut World, loaded: bool) -> Result<()> {
    let verb = if loaded { "load" } else { "unload" };
    world.prosody.shell(&format!("module:{verb}('component_multicast', 'wonderland.lit')")).await?;
    world.ejabberd.set_module(MULTICAST, loaded.then_some("{}")).await
}

/// When the module of a server was started, as it tells a component.
async fn started(world: &World, site: Site) -> Result<u64> {
    let mut component = world.component(site).await?;
    let answer = component.ping(site.domain(), "p", SOON).await?;
    component.close().await?;
    let started = answer.children().find_map(|offer| offer.attr("started"));
    Ok(started.with_context(|| String::from(&answer))?.parse()?)
}

#[test]
fn the_modules_tell_that_they_were_away() {
    run(async {
        let mut world = world().await?;
        for site in Site::BOTH {
            let before = started(&world, site).await?;
            // Prosody handles no stanza during a reload.
            world.prosody.shell("module:reload('component_multicast', 'wonderland.lit')").await?;
            ensure!(started(&world, site).await? == before, "{site:?} would have messages sent again for nothing");
            set_modules(&mut world, false).await?;
            set_modules(&mut world, true).await?;
            ensure!(started(&world, site).await? != before, "{site:?} does not tell");
        }
        world.stop().await
    });
}

#[test]
fn nothing_is_left_out_when_the_modules_restart_between_two_pings() {
    run(async {
        let sites = Sites::start(world().await?, |config| config.replace("pingInterval: 500ms", "pingInterval: 5s"));
        let mut sites = sites.await?;
        let mut crowd = Crowd::joins(&sites, 2, EVERY).await?;
        for loaded in [false, true] {
            crowd.talks(sleep(Duration::from_millis(500))).await;
            crowd.talks(set_modules(&mut sites.world, loaded)).await?;
        }
        crowd.speaks_again(None).await?;
        all_have_read_everything(&crowd).await.with_context(|| sites.report())?;
        // Among other things: what has come twice has the same id.
        account(&sites, &crowd, &[]).await?;
        sites.stop().await
    });
}

#[test]
fn people_talk_again_when_their_servers_have_restarted() {
    run(async {
        let mut sites = Sites::start(world().await?, |config| config).await?;
        let mut before = Crowd::joins(&sites, 2, EVERY).await?;
        before.speaks_again(None).await?;
        all_have_read_everything(&before).await?;
        let World { prosody, ejabberd, .. } = &mut sites.world;
        prosody.child().kill().await?;
        ejabberd.child().kill().await?;
        tokio::try_join!(prosody.start_again(), ejabberd.start_again())?;
        // The nodes find out that these people are gone, and tell each other.
        let end = tokio::time::Instant::now() + 3 * SOON;
        for site in Site::BOTH {
            while sites.agreed(SOON).await?.count(site, "leave") < before.people.len() {
                ensure!(tokio::time::Instant::now() < end, "ghosts stay at {site:?}\n{}", sites.report());
                sleep(Duration::from_millis(200)).await;
            }
        }
        let mut after = Crowd::joins_room(&sites, None, 2..4, EVERY).await?;
        after.speaks_again(None).await?;
        all_have_read_everything(&after).await.with_context(|| sites.report())?;
        ensure!(after.people.iter().all(|person| person.record().repeats() == 0), "a message was shown twice");
        sites.stop().await
    });
}

async fn all_have_read_everything(crowd: &Crowd) -> Result<()> {
    for number in 0..crowd.sent {
        let speaker = &crowd.people[number % crowd.people.len()];
        let body = warren_faults::crowd::body(&speaker.name, number);
        speaker.reflected(&body, SOON).await?;
        for other in crowd.people.iter().filter(|other| other.name != speaker.name) {
            other.reads(&body, SOON).await?;
        }
    }
    Ok(())
}
