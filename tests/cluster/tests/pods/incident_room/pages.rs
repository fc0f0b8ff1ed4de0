//! The steps in which people subscribe, are paged and respond.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep, timeout};
use warren_testkit::{figure, real::alertmanager::firing};

use super::{
    OTHER_TEAM, TEAM,
    api::Api,
    block, cluster,
    phone::Phone,
    story::{Story, soon},
};

/// Each person, and the only site on which they ever log in.
pub const LOGINS: [(&str, &str); 7] = [
    ("ann", "east"),
    ("bob", "west"),
    ("cara", "north"),
    ("dave", "east"),
    ("erin", "west"),
    ("fay", "west"),
    ("gus", "north"),
];
/// The members of the guide's team who keep their access.
pub const REMAINING: [&str; 3] = ["ann", "bob", "cara"];
/// Dave is disabled, and Erin leaves the group.
const LEAVING: [&str; 2] = ["dave", "erin"];
/// Covers the time for which the last site defers a page, and ends before the first reminder.
pub const SECOND_RING_WINDOW: Duration = Duration::from_secs(15);
const ESCALATION_DELAY: Duration = Duration::from_mins(5);
const ESCALATION_TOLERANCE: Duration = Duration::from_secs(45);
/// The default of `refreshInterval`, and a margin.
const GROUP_CHECK_TIMEOUT: Duration = Duration::from_mins(7);
/// An acknowledgement that a site has accepted is on all sites after this time.
const ACKNOWLEDGEMENT_TIME: Duration = Duration::from_secs(3);
const CLEAR_TIMEOUT: Duration = Duration::from_secs(30);
const REMARK: &str = "I am rolling back";

pub async fn nobody_to_page(story: &mut Story) -> Result<()> {
    story
        .on_each_site("the report that nobody can be paged", async |site| {
            let path = "{.status.conditions[?(@.type=='Paging')].reason}";
            cluster::check_room(&site.cluster, TEAM, path, "NobodyToPage").await?;
            let problems = cluster::problems(&site.cluster).await?;
            ensure!(problems.iter().any(|reason| reason == "NobodyToPage"), "status reports {problems:?}");
            Ok(())
        })
        .await
}

pub async fn subscribe(story: &mut Story) -> Result<()> {
    for (person, site) in LOGINS {
        let topic = story.company.log_in(site, person).await?.create_ntfy_topic().await?;
        story.phones.insert(person, Phone::subscribe(&story.company.ntfy, person, topic).await?);
    }
    expect_pageable(story, TEAM, REMAINING.len() + LEAVING.len()).await?;
    expect_pageable(story, OTHER_TEAM, 2).await?;
    story.on_each_site("a clean status", async |site| site.check_health(&[]).await).await?;
    // The sites have started one after another, which is no outage.
    story.expect_alerts(&[]).await
}

async fn expect_pageable(story: &Story, team: &str, people: usize) -> Result<()> {
    let count = people.to_string();
    let what = "the number of people who can be paged";
    story
        .on_each_site(what, async |site| cluster::check_room(&site.cluster, team, "{.status.pageable}", &count).await)
        .await
}

pub async fn ignore_alert(story: &mut Story) -> Result<()> {
    Api::open(&story.company, &story.site("east")?.cluster, OTHER_TEAM).await?.set_on_call(Some("fay")).await?;
    story
        .on_each_site("the other team's person on call", async |site| {
            Api::open(&story.company, &site.cluster, OTHER_TEAM).await?.check_on_call(Some("fay")).await
        })
        .await?;
    let sender = story.site("north")?.start_sender(&story.company, OTHER_TEAM).await?;
    story.ignored_since = Some(Instant::now());
    sender.process.report(&[firing("InvoicesLate", "critical")]).await?;
    story.phone("fay")?.expect("InvoicesLate").await.map(drop)
}

pub async fn escalation(story: &mut Story) -> Result<()> {
    let fired = story.ignored_since.context("the other team has no alert")?;
    let latest = ESCALATION_DELAY + ESCALATION_TOLERANCE;
    let ring = story.phone("gus")?.expect_within(latest.saturating_sub(fired.elapsed()), "InvoicesLate").await?;
    let delay = ring.at - fired;
    ensure!((ESCALATION_DELAY..latest).contains(&delay), "the room was paged after {delay:.0?}");
    press(story, ring.button()?).await
}

pub async fn page_room_and_leave_group(story: &mut Story) -> Result<()> {
    page_room(story, "west", "NobodyIsOnCall", &[&REMAINING[..], &LEAVING].concat()).await?;
    story.company.remove_from_groups("erin").await
}

/// Fires an alert while nobody is on call. It must ring each of these people's phones once.
async fn page_room(story: &mut Story, site: &'static str, alert: &str, people: &[&str]) -> Result<()> {
    story.dismiss_pages(people)?;
    story.fire(site, alert).await?;
    for person in people {
        story.phone(person)?.expect(alert).await?;
    }
    sleep(SECOND_RING_WINDOW).await;
    story.ensure_silent(people)?;
    story.resolve_all().await
}

pub async fn end_access(story: &mut Story) -> Result<()> {
    let west = &story.site("west")?.cluster;
    let path = "--for=jsonpath={.status.pageable}=4";
    let wait = format!("kubectl wait froom --all -n {TEAM} '{path}' --timeout={}s", GROUP_CHECK_TIMEOUT.as_secs());
    story.company.shell(west.admin(), &wait).await.context("west has not noticed that erin has left the group")?;
    // Dave has never logged in on north.
    cluster::plugin(&story.site("north")?.cluster, &["account", "disable", "dave"]).await?;
    expect_pageable(story, TEAM, REMAINING.len()).await?;
    story.dismiss_pages(&LEAVING)?;
    page_remaining_people(story).await
}

/// The other phones must have been silent ever since their owners lost access.
pub async fn page_remaining_people(story: &mut Story) -> Result<()> {
    story.hand_over("north", None).await?;
    page_room(story, "east", "EverybodyIsNeeded", &REMAINING).await?;
    story.ensure_silent(&LEAVING)?;
    expect_pageable(story, TEAM, REMAINING.len()).await
}

pub async fn incident(story: &mut Story) -> Result<()> {
    let topic = story.phone("ann")?.topic.clone();
    let mut clears = story.company.ntfy.subscribe(&topic).await?;
    // Ann has never logged in on west.
    story.chat.say("west", "/oncall @ann").await?;
    story.expect_on_call(Some("ann")).await?;
    let everybody = [&REMAINING[..], &LEAVING].concat();
    story.dismiss_pages(&everybody)?;

    story.fire("north", "DiskFull").await?;
    let disk = story.phone("ann")?.expect("DiskFull").await?;
    let link = disk.button()?;
    misuse(story, link).await?;
    sleep(SECOND_RING_WINDOW).await;
    story.ensure_silent(&everybody)?;
    story.expect_alerts(&[("DiskFull", "paging")]).await?;
    expect_paged(story, "DiskFull", "ann").await?;

    story.fire("west", "ApiDown").await?;
    let api = story.phone("ann")?.expect("ApiDown").await?;
    expect_paged(story, "ApiDown", "ann").await?;
    press(story, link).await?;
    let pressed = Instant::now();
    story.expect_alerts(&[("DiskFull", "acknowledged"), ("ApiDown", "paging")]).await?;
    figure!("equal sites on pods: all sites have the button's acknowledgement within {:.1?}", pressed.elapsed());

    story.chat.say("east", REMARK).await?;
    story.hand_over("east", Some("bob")).await?;
    let handed_over = story.phone("bob")?.expect("ApiDown").await?;
    expect_paged(story, "ApiDown", "bob").await?;
    press(story, handed_over.button()?).await?;
    story.expect_alerts(&[("DiskFull", "acknowledged"), ("ApiDown", "acknowledged")]).await?;
    story.resolve_all().await?;
    let mut shown = BTreeSet::from([&disk.page.sequence, &api.page.sequence]);
    while !shown.is_empty() {
        let cleared = timeout(CLEAR_TIMEOUT, clears.next_clear()).await;
        shown.remove(&cleared.with_context(|| format!("the phone of ann still shows {shown:?}"))??);
    }

    story.fire("north", "DiskFull").await?;
    story.phone("bob")?.expect("DiskFull").await?;
    ensure!(press(story, link).await.is_err(), "the link of an alert that has ended is accepted");
    sleep(ACKNOWLEDGEMENT_TIME).await;
    story.expect_alerts(&[("DiskFull", "paging")]).await.context("after the link of an alert that has ended")?;
    story.resolve_all().await
}

/// Does what the ntfy app does for the notification's button.
pub async fn press(story: &Story, link: &str) -> Result<()> {
    story.company.anonymous_browser()?.request(link, &["--request", "POST"]).await.map(drop)
}

/// Uses the button's link in ways that must neither acknowledge nor reveal anything.
async fn misuse(story: &Story, link: &str) -> Result<()> {
    let browser = story.company.anonymous_browser()?;
    let (_, preview) = browser.exchange(link, &[]).await?;
    ensure!(!preview.contains("DiskFull") && !preview.contains(TEAM), "a GET of the link reveals {preview}");
    let cut_off = link.get(..link.len() - 4).context("the link is not ASCII")?;
    ensure!(press(story, cut_off).await.is_err(), "an incomplete link is accepted");
    let token = link.rsplit('/').next().unwrap_or_default();
    story.on_each_site("the refusal of the link's token", async |site| site.api.check_refusal(token).await).await
}

async fn expect_paged(story: &Story, name: &str, person: &str) -> Result<()> {
    story
        .on_each_site("the record of the page", async |site| {
            let alerts = site.api.critical_alerts().await?;
            let alert = alerts.iter().find(|alert| alert.name == name).context("the alert is not listed")?;
            ensure!(alert.paged.iter().any(|paged| paged == person), "{alert:?}");
            Ok(())
        })
        .await
}

pub async fn timeline(story: &mut Story) -> Result<()> {
    let expected = [
        "handOver ann",
        "alert DiskFull",
        "page DiskFull ann",
        "alert ApiDown",
        "page ApiDown ann",
        "acknowledged DiskFull ann",
        &format!("message {REMARK}"),
        "handOver bob",
        "page ApiDown bob",
        "acknowledged ApiDown bob",
    ];
    story
        .on_each_site("the timeline", async |site| {
            let events = site.api.timeline().await?;
            let start = events.iter().position(|event| event == expected[0]);
            let incident = start.and_then(|start| events.get(start..start + expected.len()));
            ensure!(incident.is_some_and(|incident| incident == expected), "{events:#?}");
            for ended in ["resolved DiskFull", "resolved ApiDown"] {
                ensure!(events.iter().any(|event| event == ended), "{events:#?}");
            }
            Ok(())
        })
        .await?;

    let north = story.site("north")?.cluster.admin();
    let markdown = soon("the guide's curl", async || story.company.shell(north, block("curl -H")?).await).await?;
    println!("{markdown}");
    ensure!(["DiskFull", "ApiDown", REMARK].iter().all(|text| markdown.contains(text)), "{markdown}");
    Ok(())
}
