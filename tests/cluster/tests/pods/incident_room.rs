//! Follows docs/incident-room.md on three Kubernetes clusters, and destroys each of them in turn.

mod browser;
mod cluster;
mod company;
mod site;
mod writer;

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use tokio::time::timeout;
use warren_cluster::{Capability, Cluster, eventually_slow, run_longer};
use warren_testkit::{
    figure,
    peers::body_of,
    real::alertmanager::{firing, resolved},
};

use self::{company::Company, site::Site, writer::Writer};
use super::world;

const PAGE: &str = include_str!("../../../../docs/incident-room.md");
const ROOM: &str = "payments-incidents";
const SITES: [&str; 3] = ["east", "west", "north"];
/// Allows for a busy machine. A benchmark checks the time.
const FAILOVER_TIMEOUT: Duration = Duration::from_mins(1);
/// Covers the first repeat of a page, which follows after one minute.
const PAGE_TIMEOUT: Duration = Duration::from_mins(2);
/// Each notice about a gap has one of these phrases.
const GAP_PHRASES: [&str; 3] = ["missing", "will not", "may not have"];

/// The name and the state of each alert that every site must list.
type OpenAlerts = Vec<(String, &'static str)>;

#[test]
#[ignore = "needs root, containerd and minutes: make cluster-test"]
fn room_survives_the_loss_of_each_cluster() {
    let _guard = world::wait_for_turn();
    run_longer(Duration::from_mins(45), async {
        let company = Company::start().await?;
        check_inputs(&company)?;
        let mut clusters = try_join_all(SITES.map(|name| Box::pin(cluster::start(&company, name)))).await?;
        clusters[0].require(&[Capability::Machines])?;
        let result = Box::pin(lose_each_cluster(&company, &mut clusters)).await;
        if result.is_err() {
            for cluster in &clusters {
                cluster::print_state(cluster).await;
            }
        }
        result
    });
}

async fn lose_each_cluster(company: &Company, clusters: &mut Vec<Cluster>) -> Result<()> {
    expect_clean_status(clusters).await?;
    let mut sites = Vec::new();
    for (name, cluster) in SITES.into_iter().zip(clusters.iter()) {
        sites.push(Site::open(company, name, cluster).await?);
    }
    let mut stored = BTreeSet::new();
    let mut alerts = OpenAlerts::new();
    for (index, name) in SITES.into_iter().enumerate() {
        let round = lose_and_rebuild(company, clusters, &mut sites, index, &mut stored, &mut alerts);
        round.await.with_context(|| format!("in the loss of {name}"))?;
        println!("after the return of {name}, each site has the same {} messages", stored.len());
    }
    Ok(())
}

fn check_inputs(company: &Company) -> Result<()> {
    let first = company.values(SITES[0])?;
    for name in &SITES[1..] {
        let other = company.values(name)?;
        let differences = first.lines().zip(other.lines()).filter(|(left, right)| left != right).count();
        ensure!(differences == 1 && first.lines().count() == other.lines().count(), "{first}\n{other}");
    }
    let room = block("kind: FederatedRoom")?;
    ensure!(room.lines().count() <= 20 && !SITES.iter().any(|name| room.contains(name)), "{room}");
    Ok(())
}

/// `stored` collects the messages that must be on every site, as [`key`] names them.
async fn lose_and_rebuild(
    company: &Company,
    clusters: &mut Vec<Cluster>,
    sites: &mut Vec<Site>,
    index: usize,
    stored: &mut BTreeSet<String>,
    alerts: &mut OpenAlerts,
) -> Result<()> {
    let name = SITES[index];
    let mut writers = Vec::new();
    for site in sites.iter_mut() {
        let label = format!("{}-before-{name}", site.name);
        writers.push(Writer::start(site.connect_writer().await?, site.room.clone(), label.clone()));
        site.alertmanager.report(&[firing(&label, "warning")]).await?;
        alerts.push((label.clone(), "quiet"));
        stored.insert(format!("[FIRING:1] {label}"));
        stored.insert(site.share_file(&label).await?);
    }
    expect_everywhere(sites, stored).await?;

    // Nothing leaves the node after this, not even a TCP reset.
    clusters[index].nodes()?.set_network("node1", "down").await?;
    let begin = Instant::now();
    drop(writers.remove(index));
    drop(sites.remove(index));
    drop(clusters.remove(index));
    let [first, second] = sites.get_disjoint_mut([0, 1])?;
    stored.insert(exchange(first, second, &format!("text {name} is lost")).await?);
    stored.insert(exchange(second, first, &format!("text {name} is indeed lost")).await?);
    figure!("equal sites on pods: the others hear each other within {:.1?} of the loss of {name}", begin.elapsed());
    stored.insert(second.share_file(&format!("without-{name}")).await?);
    page_and_stop(first, second, name, alerts).await?;

    clusters.insert(index, Box::pin(cluster::start(company, name)).await?);
    sites.insert(index, Site::open(company, name, &clusters[index]).await?);
    for site in sites.iter_mut() {
        site.reconnect_member().await?;
    }
    for writer in writers {
        stored.extend(writer.finish().await?);
    }
    expect_everywhere(sites, stored).await?;
    // Each site must also have what only another site's archive shows.
    for site in sites.iter_mut() {
        stored.extend(site.archive().await?.iter().filter_map(|body| key(body)));
    }
    expect_everywhere(sites, stored).await?;
    expect_alerts(sites.iter_mut(), alerts).await?;
    expect_clean_status(clusters).await
}

async fn expect_clean_status(clusters: &[Cluster]) -> Result<()> {
    for cluster in clusters {
        eventually_slow("the status is clean", async || cluster::check_status(cluster).await).await?;
    }
    Ok(())
}

async fn exchange(sender: &mut Site, receiver: &mut Site, text: &str) -> Result<String> {
    sender.member.send_groupchat(&sender.room, text).await?;
    receiver.member.expect_within(FAILOVER_TIMEOUT, text, |it| body_of(it).as_deref() == Some(text)).await?;
    Ok(text.to_owned())
}

/// Fires three alerts. The pages of the first two are stopped, and would otherwise repeat before that of the third.
async fn page_and_stop(first: &mut Site, second: &mut Site, lost: &str, alerts: &mut OpenAlerts) -> Result<()> {
    let [acknowledged, ended, ignored] = ["acknowledged", "resolved", "ignored"].map(|fate| format!("{fate}-{lost}"));
    first.alertmanager.report(&[firing(&acknowledged, "critical")]).await?;
    expect_page([first, second], &acknowledged).await?;
    second.acknowledge(&acknowledged).await?;
    alerts.push((acknowledged, "acknowledged"));
    expect_alerts([&mut *first, &mut *second], alerts).await?;

    let alert = firing(&ended, "critical");
    second.alertmanager.report(std::slice::from_ref(&alert)).await?;
    expect_page([first, second], &ended).await?;
    second.alertmanager.report(&[resolved(&alert)]).await?;
    expect_alerts([&mut *first, &mut *second], alerts).await?;

    second.alertmanager.report(&[firing(&ignored, "critical")]).await?;
    expect_page([first, second], &ignored).await?;
    expect_page([first, second], &ignored).await.context("in the repeat")?;
    // This must last, or the repeat after five minutes fails the next outage.
    first.acknowledge(&ignored).await?;
    alerts.push((ignored, "acknowledged"));
    Ok(())
}

/// Fails unless the next page from each site is for `alert` alone.
async fn expect_page(sites: [&mut Site; 2], alert: &str) -> Result<()> {
    for site in sites {
        let page = timeout(PAGE_TIMEOUT, site.phone.next_page()).await;
        let page = page.with_context(|| format!("{} does not page for {alert}", site.name))??;
        let is_expected = page.text.contains(alert) && page.count() == 1;
        ensure!(is_expected, "{} should page for {alert}, but sends {page:?}", site.name);
    }
    Ok(())
}

async fn expect_alerts(sites: impl IntoIterator<Item = &mut Site>, alerts: &OpenAlerts) -> Result<()> {
    for site in sites {
        site.expect_alerts(alerts).await?;
    }
    Ok(())
}

/// Waits until each archive has each message once and no notice of a gap, and each site serves the files itself.
async fn expect_everywhere(sites: &mut [Site], messages: &BTreeSet<String>) -> Result<()> {
    for site in sites {
        let archive = eventually_slow(&format!("{} has every message", site.name), async || {
            let archive = site.archive().await?;
            let keys: BTreeSet<_> = archive.iter().filter_map(|body| key(body)).collect();
            let absent: Vec<_> = messages.difference(&keys).collect();
            ensure!(absent.is_empty(), "it lacks {absent:?}");
            Ok(archive)
        })
        .await?;
        let mut keys = BTreeSet::new();
        for body in &archive {
            ensure!(!GAP_PHRASES.iter().any(|phrase| body.contains(phrase)), "{} claims: {body}", site.name);
            ensure!(key(body).is_none_or(|key| keys.insert(key)), "{} has {body:?} twice", site.name);
            if body.starts_with("https://") {
                eventually_slow(&format!("{} serves {body}", site.name), async || site.check_file(body).await).await?;
            }
        }
    }
    Ok(())
}

/// Identifies a message on all sites: by its text, its file's name or its alert. A site's own notices have no key.
fn key(body: &str) -> Option<String> {
    if body.starts_with("https://") {
        body.rsplit('/').next().map(str::to_owned)
    } else if body.starts_with("[FIRING") || body.starts_with("[RESOLVED") {
        Some(body.split_whitespace().take(2).collect::<Vec<_>>().join(" "))
    } else {
        body.starts_with("text ").then(|| body.to_owned())
    }
}

fn block(text: &str) -> Result<&'static str> {
    world::code_block(PAGE, text)
}
