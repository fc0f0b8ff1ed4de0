//! The leader's work on the open recovery: which peers it asks, and in which order the rooms use them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use jid::BareJid;
use warren_model::recovery::{RecoveryRecord, SourceProgress, SourceState};
use warren_model::{PeerConfig, Recovery, StandbyRole};
use warren_room::Site;
use warren_room::recovery_call::Call;

use super::records::is_first_source;
use super::source::Source;
use super::wire;

/// A recovery stays open for this long after its set of peers has changed, because their objects arrive one by one.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// How long a recovery waits for an ordinary sync with another peer to bring the entries that it has left out.
const LEFT_OUT_WAIT: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(super) struct Run {
    /// The recovery with its progress at the last poll, which is newer than the stored one.
    pub record: RecoveryRecord,
    pub sources: BTreeMap<Box<str>, Source>,
    /// The peers that cannot connect without a pairing, and that the recovery does not wait for.
    pub unpaired: BTreeSet<Box<str>>,
    settled_at: Duration,
    /// When a peer was last seen unfinished.
    active_at: Duration,
    /// When to ask all peers for their rooms again.
    relist_at: Option<Duration>,
}

#[derive(Debug, Default)]
pub(super) struct Due {
    /// Requests for a page, each with the domain of its peer.
    pub requests: Vec<(Box<str>, Bytes)>,
    pub calls: Vec<(BareJid, Call)>,
}

impl Run {
    pub(super) fn new(record: RecoveryRecord) -> Self {
        Self {
            record,
            sources: BTreeMap::new(),
            unpaired: BTreeSet::new(),
            settled_at: Duration::ZERO,
            active_at: Duration::ZERO,
            relist_at: None,
        }
    }

    /// Repeats the listing once the peers have had time to accept a room that is shared again.
    pub(super) fn schedule_relisting(&mut self, now: Duration) {
        self.relist_at = Some(now + SETTLE_TIME);
    }

    pub(super) fn is_finished(&self, now: Duration) -> bool {
        let sources = &self.sources;
        let may_improve = sources.len() > 1 && self.record.sources.values().any(|source| source.untrusted > 0);
        if may_improve && now < self.active_at + LEFT_OUT_WAIT {
            return false;
        }
        self.settled_at <= now
            && self.relist_at.is_none()
            && !sources.is_empty()
            && sources.values().all(|source| source.progress().state.is_final())
    }

    /// A room finishes with each trusted peer before it begins with the next peer, which then has little to add.
    pub(super) fn poll(&mut self, recovery: &Recovery, site: &Site, now: Duration) -> Due {
        let mut peers: Vec<_> = site
            .peers
            .values()
            .filter(|peer| is_source(peer, &self.record) && !self.unpaired.contains(&peer.domain))
            .collect();
        let is_asked = |domain: &str| peers.iter().any(|peer| *peer.domain == *domain);
        if self.sources.extract_if(.., |domain, _| !is_asked(domain)).count() > 0 {
            self.settled_at = now + SETTLE_TIME;
        }
        if self.relist_at.take_if(|at| *at <= now).is_some() {
            self.sources.values_mut().for_each(|source| *source = Source::new(None, now));
            self.record.undeclared.clear();
        }
        // The audit must still name a removed peer that may have supplied something.
        self.record.sources.retain(|domain, source| is_asked(domain) || source.rooms > 0);
        peers.sort_by_key(|peer| (!is_first_source(peer), !recovery.trusted.contains(&peer.domain), peer.profile()));

        let mut due = Due::default();
        let mut busy_rooms = BTreeSet::new();
        let mut awaits_list = false;
        for peer in peers {
            let domain = &peer.domain;
            let source = self.sources.entry(domain.clone()).or_insert_with(|| {
                self.settled_at = now + SETTLE_TIME;
                Source::new(self.record.sources.get(domain), now)
            });
            if let Some(after) = source.poll_listing(peer.timers, now)
                && let Some(request) = wire::request(recovery, after, &site.domain, domain)
            {
                due.requests.push((domain.clone(), request));
            }
            let may_begin = |room: &BareJid| !awaits_list && !busy_rooms.contains(room);
            due.calls.extend(source.poll_calls(&recovery.id, may_begin, peer.timers, now));
            let is_trusted = recovery.trusted.contains(domain);
            if is_trusted && !source.is_stalled(peer.timers, now) {
                awaits_list |= source.is_listing();
                busy_rooms.extend(source.unfinished_rooms().cloned());
            }
            let progress = SourceProgress { is_trusted, ..source.progress() };
            if !progress.state.is_final() {
                self.active_at = now;
            }
            self.record.sources.insert(domain.clone(), progress);
        }
        due
    }
}

fn is_source(peer: &PeerConfig, record: &RecoveryRecord) -> bool {
    let is_revoked = peer.streams.pairing.as_ref().is_some_and(|pairing| pairing.policy.is_revoked);
    // The rooms of equal sites recover by themselves.
    if peer.is_equal || peer.suspended || is_revoked || record.request.former_hub.as_ref() == Some(&peer.domain) {
        return false;
    }
    let state = |domain: &str| record.sources.get(domain).map_or_default(|source| source.state);
    match &peer.standby {
        _ if record.request.trust.contains(&peer.domain) => true,
        // A ship connects to the standby only while the hub is away.
        Some(StandbyRole::Ship) => false,
        // The hub gets everything that its standby has, so a ship does not wait for a silent standby.
        Some(StandbyRole::StandbyOf { hub }) => {
            state(hub) != SourceState::Done || state(&peer.domain) != SourceState::Waiting
        }
        _ => true,
    }
}
