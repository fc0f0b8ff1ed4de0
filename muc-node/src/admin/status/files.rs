//! The space that files use, and the transfers that are waiting.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use warren_admin::{FileStatus, PeerFileStatus};
use warren_model::files::Usage;
use warren_model::{FilesConfig, PeerConfig};

use super::lock;
use super::problems::{Finding, Reason};
use crate::admin::api::Context;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The subject of a problem that concerns all files of the site.
const SUBJECT: &str = "files";

/// The configured quotas, in bytes.
#[derive(Debug)]
pub(crate) struct Quotas {
    site: u64,
    peers: BTreeMap<Box<str>, u64>,
}

impl Quotas {
    pub(super) fn new<'a>(config: &FilesConfig, peers: impl Iterator<Item = &'a PeerConfig>) -> Self {
        let peers = peers.map(|peer| (peer.domain.clone(), config.peer_quota(peer).owner_bytes));
        Self { site: config.site_quota_bytes, peers: peers.collect() }
    }

    /// The files of a deleted peer count only towards the site's total.
    pub(super) fn status(&self, usage: &Usage) -> FileStatus {
        let peers = usage.peers.iter().filter_map(|peer| {
            Some(PeerFileStatus {
                quota_bytes: *self.peers.get(peer.domain.as_str())?,
                domain: peer.domain.clone(),
                used_bytes: peer.bytes,
                waiting: peer.waiting_files,
                waiting_bytes: peer.waiting_bytes,
                over_quota: peer.over_quota_files,
            })
        });
        FileStatus { count: usage.files, used_bytes: usage.bytes, quota_bytes: self.site, peers: peers.collect() }
    }
}

/// Reads the usage periodically while files are on, so that the status and the metrics never wait for the store.
pub(crate) async fn poll(context: Arc<Context>) {
    let observations = context.health().observations();
    loop {
        let is_enabled = lock(&observations.sample).as_ref().is_some_and(|sample| sample.file_quotas.is_some());
        if is_enabled {
            #[allow(clippy::redundant_closure_for_method_calls, reason = "the path is not generic over the lifetime")]
            let usage = context.read(|store| store.file_usage()).await;
            match usage {
                Ok(usage) => *lock(&observations.file_usage) = Some(usage),
                // The status reports an outage of the store separately.
                Err(error) => tracing::debug!(%error, "cannot read the space that files use"),
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn diagnose(files: &FileStatus, findings: &mut Vec<Finding>) {
    if is_almost_full(files.used_bytes, files.quota_bytes) {
        let message = "files use at least 90 % of the site's quota, beyond which new files are refused";
        let remedy = "Raise spec.files.siteQuotaBytes of the MucService if the database has the space, or shorten the \
                      rooms' retention.";
        findings.push(Finding::warning(Reason::FileQuotaAlmostFull, SUBJECT, message, remedy));
    }
    for peer in files.peers.iter().filter(|peer| is_almost_full(peer.used_bytes, peer.quota_bytes)) {
        let message = "the peer's files use at least 90 % of their quota, beyond which they are not fetched";
        let remedy = "Raise spec.files.quotaBytes of the FederationPeer, or shorten the rooms' retention.";
        findings.push(Finding::warning(Reason::FileQuotaAlmostFull, &peer.domain, message, remedy));
    }
}

/// A quota of zero is a decision to store nothing.
fn is_almost_full(used: u64, quota: u64) -> bool {
    quota > 0 && used >= quota - quota / 10
}

#[cfg(test)]
mod tests {
    use warren_model::files::PeerUsage;

    use super::*;

    fn problems(site_bytes: u64, peer_bytes: u64) -> String {
        let quotas = Quotas { site: 1000, peers: [("hub".into(), 100), ("excluded".into(), 0)].into() };
        let peer = |domain: &str| PeerUsage { domain: domain.to_owned(), bytes: peer_bytes, ..PeerUsage::default() };
        let usage = Usage { files: 1, bytes: site_bytes, peers: ["deleted", "excluded", "hub"].map(peer).into() };
        let mut findings = Vec::new();
        diagnose(&quotas.status(&usage), &mut findings);
        findings.iter().flat_map(|found| [found.reason.name(), found.subject.as_str()]).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn quota_is_almost_full_from_nine_tenths() {
        assert_eq!(problems(899, 89), "");
        assert_eq!(problems(900, 0), "FileQuotaAlmostFull files");
        assert_eq!(problems(300, 90), "FileQuotaAlmostFull hub");
    }
}
