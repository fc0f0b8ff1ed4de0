//! The steps in which a cluster is destroyed with its volumes, and rebuilt. The person on call has logged in only there.

use anyhow::{Context, Result};
use tokio::time::{Instant, sleep_until};
use warren_testkit::figure;

use super::{
    SITES,
    outages::Outage,
    pages::{LOGINS, REMAINING, SECOND_RING_WINDOW},
    site::Site,
    story::Story,
};

pub async fn lose(story: &mut Story, name: &'static str) -> Result<()> {
    let person = person_of(name)?;
    story.hand_over(name, Some(person)).await?;
    story.chat.start_writing(&story.sites, name).await?;
    let outage = Outage::prepare(story, name).await?;
    story.loss = Some(outage.clone());

    // Nothing leaves the node after this, not even a TCP reset.
    story.site(name)?.cluster.nodes()?.set_network("node1", "down").await?;
    let lost = Instant::now();
    story.chat.forget(name);
    story.sites.retain(|site| site.name != name);
    story.chat.talk_without(name).await?;
    figure!("equal sites on pods: the others hear each other within {:.1?} of the loss of {name}", lost.elapsed());
    let ring = outage.expect_alert(story, person).await?;
    figure!("equal sites on pods: a phone rings {:.1?} after the loss of {name}", ring.at - lost);

    for other in SITES.into_iter().filter(|other| *other != name) {
        let alert = format!("From-{other}-without-{name}");
        story.fire(other, &alert).await?;
        story.phone(person)?.expect(&alert).await?;
    }
    story.report_resolutions().await
}

pub async fn rebuild(story: &mut Story, name: &'static str) -> Result<()> {
    // The previous step may have failed before the loss.
    story.chat.forget(name);
    story.sites.retain(|site| site.name != name);
    story.sites.push(Box::pin(Site::start(&story.company, name)).await?);
    story.chat.open(&story.company, name).await?;
    story.loss.take().context("the site was not lost")?.expect_end(story).await?;

    let person = person_of(name)?;
    story.expect_on_call(Some(person)).await?;
    story.dismiss_pages(&[person])?;
    let alert = format!("From-new-{name}");
    story.fire(name, &alert).await?;
    let ring = story.phone(person)?.expect(&alert).await?;
    sleep_until(ring.at + SECOND_RING_WINDOW).await;
    // Neither the loss nor the return may have paged anybody else.
    story.ensure_silent(&REMAINING)?;
    story.resolve_all().await?;

    story.chat.finish_writing(&story.sites).await?;
    // No site can check a person whose login is lost.
    story.on_each_site("a clean status", async |site| site.check_health(&["PhoneUnconfirmed"]).await).await
}

fn person_of(site: &str) -> Result<&'static str> {
    Ok(LOGINS.iter().find(|(_, login)| *login == site).context("nobody logs in there")?.0)
}
