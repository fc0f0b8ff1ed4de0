//! The status of this node: its store, connections, certificates, peers and problems.

pub(crate) mod backup;
mod certificates;
mod clock_jump;
mod domains;
mod equal_sites;
pub(crate) mod files;
pub(crate) mod fleet;
mod heartbeats;
pub(crate) mod identity;
pub(crate) mod links;
pub(crate) mod monitor;
mod node;
mod pageable;
mod peers;
mod people;
mod problems;
mod protocols;
mod recovery;
mod sample;
mod site_identity;
mod site_state;
pub(crate) mod standby;
mod store;
#[cfg(test)]
mod tests;
mod web;
mod webhooks;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use warren_admin::{FileStatus, NodeStatus, PeerSite, Problem, Status, StoreStatus};
use warren_model::files::Usage;
use warren_model::{Now, UnixMs};
use warren_store::accounts::BackupTimes;

pub(crate) use self::certificates::{CertificateState, Purpose};
pub(crate) use self::domains::Scope;
pub(crate) use self::peers::{PeerSample, peerings};
pub(crate) use self::problems::Reason;
pub(crate) use self::sample::Sample;
pub(crate) use self::store::Space;
pub use self::store::StoreHealth;

use self::people::PeopleObservations;
use self::problems::Tracker;
use self::web::WebObservations;
use super::health::Health;
use crate::clock;

/// The latest observations of the event loop and of the monitor thread, and the problems that were derived from them.
#[derive(Debug)]
pub(crate) struct Observations {
    started: UnixMs,
    store_id: OnceLock<String>,
    sample: Mutex<Option<Arc<Sample>>>,
    certificates: Mutex<Vec<CertificateState>>,
    file_usage: Mutex<Option<Usage>>,
    backup: Mutex<Option<BackupTimes>>,
    fleet: Mutex<Arc<fleet::Sites>>,
    reload_error: Mutex<Option<String>>,
    web: WebObservations,
    people: PeopleObservations,
    tracker: Mutex<Tracker>,
}

impl Default for Observations {
    fn default() -> Self {
        Self {
            started: clock::wall(),
            store_id: OnceLock::new(),
            sample: Mutex::default(),
            certificates: Mutex::default(),
            file_usage: Mutex::default(),
            backup: Mutex::default(),
            fleet: Mutex::default(),
            reload_error: Mutex::default(),
            web: WebObservations::default(),
            people: PeopleObservations::default(),
            tracker: Mutex::default(),
        }
    }
}

impl Observations {
    /// Replaces the event loop's sample.
    pub(crate) fn set_sample(&self, sample: Sample) {
        *lock(&self.sample) = Some(Arc::new(sample));
    }

    /// Whether the link to the peer `domain` has used its daily budget.
    pub(crate) fn is_budget_spent(&self, domain: &str) -> bool {
        let sample = lock(&self.sample).clone().unwrap_or_default();
        let peer = sample.peers.iter().find(|peer| peer.summary.domain == domain);
        peer.and_then(|peer| peer.summary.link?.today).is_some_and(|today| today.spent)
    }

    /// What the whole site knows about its peers. It is empty unless this node is the leader.
    pub(crate) fn fleet(&self) -> Arc<fleet::Sites> {
        lock(&self.fleet).clone()
    }

    /// The state of the HTTP listeners and of the company login.
    pub(crate) fn web(&self) -> &WebObservations {
        &self.web
    }

    /// What the accounts know about the people whom rooms name.
    pub(crate) fn people(&self) -> &PeopleObservations {
        &self.people
    }

    /// Records why the last reload of the manifests failed, or with `None` that it succeeded.
    pub(crate) fn set_reload_error(&self, error: Option<String>) {
        *lock(&self.reload_error) = error;
    }
}

/// Everything that the status and the metrics show, at one moment.
#[derive(Debug)]
pub(crate) struct Snapshot {
    /// The event loop's latest sample. It has default values until the event loop has started.
    pub sample: Arc<Sample>,
    /// The certificates that are in use.
    pub certificates: Vec<CertificateState>,
    /// `None` if files are off, or if the store has not reported their usage yet.
    pub files: Option<FileStatus>,
    /// `None` if the site expects no backups, or if the store has not reported their times yet.
    pub backup: Option<BackupTimes>,
    /// The current problems, the most severe first. Their `nodes` field is not filled in.
    pub problems: Vec<Problem>,
}

impl Snapshot {
    /// Derives the current problems, and logs those that have begun or ended.
    pub(crate) fn take(health: &Health, now: Now) -> Self {
        let observations = health.observations();
        let sample = lock(&observations.sample).clone().unwrap_or_default();
        let mut certificates = lock(&observations.certificates).clone();
        certificates.retain(|certificate| certificate.purpose() != Purpose::S2s || sample.uses_s2s);

        let mut findings = Vec::new();
        node::diagnose(health, &sample, lock(&observations.reload_error).as_deref(), &mut findings);
        findings.extend(if health.is_store_open() {
            health.store().diagnose(now.mono)
        } else {
            Some(health.store().not_open())
        });
        findings.extend(health.clock().read().pause.map(clock_jump::diagnose));
        let quotas = sample.file_quotas.as_ref();
        let files = quotas.and_then(|quotas| lock(&observations.file_usage).as_ref().map(|usage| quotas.status(usage)));
        if let Some(files) = &files {
            files::diagnose(files, &mut findings);
        }
        let backup = sample.backup_max_age.and(*lock(&observations.backup));
        if let (Some(times), Some(max_age)) = (backup, sample.backup_max_age) {
            findings.extend(backup::diagnose(times, max_age, now.wall));
        }
        findings.extend(sample.pairing_findings.iter().cloned());
        findings.extend(sample.recovery_findings.iter().cloned());
        findings.extend(sample.paging_findings.iter().cloned());
        observations.web.diagnose(&mut findings);
        observations.web.refused_posts().diagnose(now.mono, &mut findings);
        findings.extend(observations.web.diagnose_passwords());
        if sample.clients.is_some() {
            findings.extend(observations.web.diagnose_bookmarks());
            findings.extend(observations.web.diagnose_lost_topics());
            findings.extend(observations.web.diagnose_account_delay());
        }
        findings.extend(sample.clients.as_ref().and_then(|clients| observations.web.diagnose_web_client(clients)));
        for certificate in &certificates {
            certificate.diagnose(&sample.domain, now.wall, &mut findings);
            if let (Purpose::Clients, Some(clients)) = (certificate.purpose(), &sample.clients) {
                observations.web.diagnose_names(clients, certificate, &mut findings);
            }
        }
        // While the node is disconnected from the XMPP network, every domain is unreachable. Listing them all would
        // only hide that cause.
        if health.is_link_online() {
            domains::diagnose(&sample, &mut findings);
            peers::diagnose(&sample, &mut findings);
            recovery::explain_refusals(&mut findings);
        }
        if sample.clients.is_some() {
            observations.people.diagnose(&mut findings);
        }
        let problems = lock(&observations.tracker).update(findings, now);
        Self { sample, certificates, files, backup, problems }
    }

    /// Whether any current problem has one of these reasons.
    fn has_problem(&self, reasons: &[Reason]) -> bool {
        self.problems.iter().any(|problem| reasons.iter().any(|reason| problem.reason == reason.name()))
    }

    pub(crate) fn is_store_available(&self) -> bool {
        !self.has_problem(&[Reason::StoreUnavailable, Reason::StoreReplaced, Reason::StoreFull])
    }

    pub(crate) fn has_manifest_reload_failed(&self) -> bool {
        self.has_problem(&[Reason::ReloadFailed])
    }
}

/// The status of the node `name`, whose store is at `store_location`. It waits for neither the event loop nor the store.
pub(crate) fn local(health: &Health, name: &str, store_location: &str) -> Status {
    let snapshot = Snapshot::take(health, clock::now());
    let sample = &snapshot.sample;
    let node = NodeStatus {
        name: name.to_owned(),
        responded: true,
        supports_fleets: true,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: warren_admin_cli::build::commit().to_owned(),
        started: timestamp(health.observations().started),
        ready: health.unready_reasons().is_empty(),
        shards: sample.shards as u64,
        rooms: sample.rooms as u64,
        sessions: sample.sessions as u64,
        copies: sample.copies as u64,
        store: StoreStatus {
            location: store_location.to_owned(),
            id: health.observations().store_id.get().cloned().unwrap_or_default(),
            available: snapshot.is_store_available(),
            backlog_bytes: sample.store_backlog_bytes as u64,
        },
        connections: node::connections(health, sample),
        certificates: snapshot.certificates.iter().filter_map(CertificateState::summary).collect(),
    };
    let fleet = health.observations().fleet();
    let mut peers: Vec<_> = sample.peers.iter().map(|peer| peer.summary.clone()).collect();
    for peer in &mut peers {
        if let Some(known) = fleet.get(&peer.domain) {
            peer.site = PeerSite { state: peer.site.state, expires: peer.site.expires, ..known.clone() };
        }
    }
    let reported_here = |problem| Problem { nodes: vec![name.to_owned()], ..problem };
    Status {
        domain: sample.domain.clone(),
        site_names: BTreeMap::new(),
        nodes: vec![node],
        peers,
        removed_peers: sample.removed_peers.clone(),
        files: snapshot.files,
        recovery: sample.recovery.clone(),
        problems: snapshot.problems.into_iter().map(reported_here).collect(),
    }
}

/// Locks the mutex and ignores poisoning. Use it only for state that a panic cannot leave inconsistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn timestamp(time: UnixMs) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(time.0).ok()?).ok()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
