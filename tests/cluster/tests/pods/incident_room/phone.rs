//! A phone with the ntfy app.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use warren_testkit::real::ntfy::{Ntfy, Page};

/// Allows for a busy machine. A benchmark checks the time.
const PAGE_TIMEOUT: Duration = Duration::from_secs(50);

#[derive(Debug)]
pub struct Ring {
    pub at: Instant,
    pub page: Page,
}

impl Ring {
    /// The URL to which the notification's button posts.
    pub fn button(&self) -> Result<&str> {
        self.page.button.as_deref().with_context(|| format!("no button in {:?}", self.page))
    }
}

pub struct Phone {
    owner: &'static str,
    pub topic: String,
    rings: mpsc::UnboundedReceiver<Ring>,
}

impl Phone {
    pub async fn subscribe(ntfy: &Ntfy, owner: &'static str, topic: String) -> Result<Self> {
        let mut subscriber = ntfy.subscribe(&topic).await?;
        let (sender, rings) = mpsc::unbounded_channel();
        // The task ends with the ntfy server.
        tokio::spawn(async move {
            while let Ok(page) = subscriber.next_page().await {
                println!("the phone of {owner} rings: {}: {:?}", page.title, page.text);
                sender.send(Ring { at: Instant::now(), page }).ok();
            }
        });
        Ok(Self { owner, topic, rings })
    }

    /// Waits for a page whose title starts with `alert`, and skips the others.
    pub async fn expect(&mut self, alert: &str) -> Result<Ring> {
        self.expect_within(PAGE_TIMEOUT, alert).await
    }

    pub async fn expect_within(&mut self, limit: Duration, alert: &str) -> Result<Ring> {
        let deadline = Instant::now() + limit;
        loop {
            let ring = timeout_at(deadline, self.rings.recv()).await;
            let ring = ring.with_context(|| format!("{} is not paged for {alert} within {limit:?}", self.owner))?;
            let ring = ring.context("ntfy has ended the subscription")?;
            if ring.page.title.starts_with(alert) {
                return Ok(ring);
            }
        }
    }

    /// Returns the pages since the last call of any method.
    pub fn take(&mut self) -> Vec<Ring> {
        std::iter::from_fn(|| self.rings.try_recv().ok()).collect()
    }

    /// Fails if the phone has rung since the last call of any method.
    pub fn ensure_silent(&mut self) -> Result<()> {
        ensure!(!self.rings.is_closed(), "ntfy has ended the subscription");
        let rings = self.take();
        ensure!(rings.is_empty(), "the phone of {} should not have rung: {rings:?}", self.owner);
        Ok(())
    }
}
