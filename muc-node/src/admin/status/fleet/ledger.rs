//! Keeps each peer's last contact and last report in the store, so that an offline site is still known after a restart.

use std::time::Duration;

use jiff::Timestamp;
use tokio::task::{JoinHandle, spawn_blocking};
use warren_admin::{PeerSite, PeerSummary, SiteState};
use warren_model::UnixMs;
use warren_store::StoreError;
use warren_store::accounts::PeerStatusRow;

use super::{Reports, Sites};
use crate::admin::status::timestamp;
use crate::store::StoreUrl;

/// How often the last contact of a connected peer is stored. After a restart, it can be this much too early.
const CONTACT_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub(super) struct Ledger {
    sites: Sites,
    /// When the next write is due. A change resets it to zero.
    write_at: Duration,
    writing: Option<JoinHandle<Result<Sites, StoreError>>>,
}

impl Ledger {
    pub(super) fn sites(&self) -> &Sites {
        &self.sites
    }

    pub(super) fn update(&mut self, peers: &[PeerSummary], reports: &Reports, now: Timestamp) {
        let mut previous = std::mem::take(&mut self.sites);
        let mut has_changed = false;
        for peer in peers {
            let mut site = previous.remove(&peer.domain).unwrap_or_default();
            has_changed |= site.state != peer.site.state;
            site.state = peer.site.state;
            if site.state == SiteState::Connected {
                site.last_contact = Some(now);
            }
            if site.state.is_unpaired() {
                site.report = None;
                site.reported_at = None;
            } else if let Some(report) = reports.get(&peer.domain)
                && (*report != site.report || site.reported_at.is_none())
            {
                site.report.clone_from(report);
                site.reported_at = Some(now);
                site.last_contact = Some(now);
                has_changed = true;
            }
            self.sites.insert(peer.domain.clone(), site);
        }
        if has_changed || !previous.is_empty() {
            self.write_at = Duration::ZERO;
        }
    }

    /// Collects a finished write, and starts one that is due. It never waits for the store, whose outage the site must
    /// still report.
    pub(super) async fn persist(&mut self, url: &StoreUrl, now: Duration) {
        if let Some(finished) = self.writing.take_if(|writing| writing.is_finished()) {
            match finished.await {
                Ok(Ok(stored)) => fill_in(&mut self.sites, stored),
                failure => tracing::debug!(?failure, "cannot store the state of the peers"),
            }
        }
        if self.writing.is_none() && self.write_at <= now {
            self.write_at = now + CONTACT_INTERVAL;
            let url = url.clone();
            let sites = self.sites.clone();
            self.writing = Some(spawn_blocking(move || write(&url, sites)));
        }
    }
}

/// Adopts what this process has not observed itself.
fn fill_in(sites: &mut Sites, stored: Sites) {
    for (domain, stored) in stored {
        let Some(site) = sites.get_mut(&domain) else { continue };
        site.last_contact = site.last_contact.or(stored.last_contact);
        if site.reported_at.is_none() && !site.state.is_unpaired() {
            site.report = stored.report;
            site.reported_at = stored.reported_at;
        }
    }
}

/// Merges `sites` with the store, and returns the result. Blocks.
fn write(url: &StoreUrl, mut sites: Sites) -> Result<Sites, StoreError> {
    url.accounts()?.write(|transaction| {
        let stored = transaction.peer_statuses()?;
        fill_in(&mut sites, stored.iter().map(|row| (row.domain.clone(), from_row(row))).collect());
        for removed in stored.iter().filter(|row| !sites.contains_key(&row.domain)) {
            transaction.delete_peer_status(&removed.domain)?;
        }
        let known = sites.iter().filter(|(_, site)| site.last_contact.is_some());
        for row in known.map(|(domain, site)| to_row(domain, site)).filter(|row| !stored.contains(row)) {
            transaction.put_peer_status(&row)?;
        }
        Ok(sites)
    })
}

fn to_row(domain: &str, site: &PeerSite) -> PeerStatusRow {
    let millis = |time: Option<Timestamp>| UnixMs(time.and_then(|it| it.as_millisecond().try_into().ok()).unwrap_or(0));
    PeerStatusRow {
        domain: domain.to_owned(),
        last_contact: millis(site.last_contact),
        reported_at: millis(site.reported_at),
        report: serde_json::to_string(&site.report).unwrap_or_default(),
    }
}

fn from_row(row: &PeerStatusRow) -> PeerSite {
    let time = |millis: UnixMs| if millis.0 == 0 { None } else { timestamp(millis) };
    PeerSite {
        last_contact: time(row.last_contact),
        reported_at: time(row.reported_at),
        report: serde_json::from_str(&row.report).unwrap_or_default(),
        ..PeerSite::default()
    }
}
