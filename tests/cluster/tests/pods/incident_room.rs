//! Follows docs/incident-room.md on three Kubernetes clusters. A team is on call while parts of them fail, and while
//! each is destroyed in turn.

mod api;
mod browser;
mod chat;
mod cluster;
mod company;
mod losses;
mod outages;
mod pages;
mod phone;
mod site;
mod story;
mod writer;

use std::time::Duration;

use anyhow::{Result, ensure};
use warren_cluster::{Capability, run_longer};

use self::story::Story;
use super::world;

const PAGE: &str = include_str!("../../../../docs/incident-room.md");
/// The namespace and the group of the guide's team.
const TEAM: &str = "payments";
const OTHER_TEAM: &str = "billing";
const SITES: [&str; 3] = ["east", "west", "north"];
const MAX_MANIFEST_LINES: usize = 20;

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn team_stays_on_call_through_the_loss_of_each_cluster() {
    let _guard = world::wait_for_turn();
    run_longer(Duration::from_mins(45), async {
        let room = block("kind: FederatedRoom")?;
        ensure!(room.lines().count() <= MAX_MANIFEST_LINES && !SITES.iter().any(|name| room.contains(name)), "{room}");
        let mut story = Box::pin(Story::start()).await?;
        story.sites[0].cluster.require(&[Capability::Machines])?;
        Box::pin(play(&mut story)).await?;
        story.finish()
    });
}

async fn play(story: &mut Story) -> Result<()> {
    story.step("nobody can be paged at first", pages::nobody_to_page).await?;
    story.step("each person logs in and subscribes on one site", pages::subscribe).await?;
    // The next two steps start periods of five minutes, whose ends later steps check.
    story.step("the other team ignores an alert", pages::ignore_alert).await?;
    story.step("the room is paged, and a person leaves the group", pages::page_room_and_leave_group).await?;
    story.step("members set the topic and invite", chat::set_topic_and_invite).await?;
    story.step("an incident pages the person on call", pages::incident).await?;
    story.step("each site has the incident's timeline", pages::timeline).await?;

    // The heartbeat's timeout passes during the next three steps.
    story.step("an Alertmanager stops", outages::stop_alertmanager).await?;
    story.step("a rolling update opens no alert", outages::rolling_update).await?;
    story.step("one cut link opens no alert", outages::cut_link).await?;
    story.step("a token reads one room while its Secret exists", api::limits_of_token).await?;
    story.step("the stopped Alertmanager opens one alert", outages::missing_heartbeat).await?;
    story.step("a stopped database opens one alert", outages::stop_database).await?;
    story.step("the ignored alert has paged its room", pages::escalation).await?;
    story.step("hand-overs in a partition converge", outages::hand_over_in_partition).await?;
    story.step("people without access are not paged", pages::end_access).await?;

    for name in SITES {
        story.step(&format!("{name} is lost"), async |story| losses::lose(story, name).await).await?;
        story.step(&format!("{name} is rebuilt"), async |story| losses::rebuild(story, name).await).await?;
    }
    story.step("the rebuilt sites page the same people", pages::page_remaining_people).await?;
    story.step("the rebuilt sites have the incident's timeline", pages::timeline).await
}

fn room_of(team: &str) -> String {
    format!("{team}-incidents")
}

fn block(text: &str) -> Result<&'static str> {
    world::code_block(PAGE, text)
}
