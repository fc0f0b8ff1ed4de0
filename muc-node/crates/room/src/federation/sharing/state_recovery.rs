//! During a recovery, an original room asks each copy for its state (docs/internals/protocol-fleets.md), and its
//! offers wait for the response. `adoption` decides what the room takes from it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::sharing::terms::Assembly;
use warren_federation::sharing::{
    self, Entry, Header, Part, Snapshot, Source, copy, created_element, element, id_of, version_of,
};
use warren_federation::{CopyKind, Record, Retry, Version};
use warren_model::recovery::RoomProgress;
use warren_model::{Affiliation, RecordRow};
use warren_xmpp::El;

use super::access::key_of;
use super::adoption::Journal;
use super::move_to_hub::MovedFrom;
use super::{Key, Offers, Sharing};
use crate::federation::PeerFeature;
use crate::federation::repair::Gate;

/// Outlasts the re-creation of the resources after a restore, which briefly withdraws the offers.
const UNSHARED_GRACE: Duration = Duration::from_secs(15);
const NOT_SHARED: &str = "the room is no longer shared between the two sites";

/// The lost room that this one continues.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Identity {
    /// The session of that room.
    pub origin: Option<String>,
    /// The lost rooms that had preceded it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// No copy of another room is accepted any more.
    pub is_certain: bool,
    /// A recovery has created this room, and not a user who has merely chosen the same name.
    pub is_recreated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moved_from: Option<MovedFrom>,
}

impl Identity {
    pub fn sessions(&self) -> impl Iterator<Item = &String> {
        self.origin.iter().chain(&self.lost)
    }
}

impl Record for Identity {
    const KIND: &str = "identity";
}

/// Why a room takes no messages from a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Mismatch {
    OtherRoom,
    Opened,
}

impl Mismatch {
    fn text(self) -> &'static str {
        match self {
            Self::OtherRoom => {
                "another room now has this name; to get the earlier one back, destroy it and run `recover` again"
            }
            Self::Opened => "the room was members-only; make it so again, and run `recover` again",
        }
    }
}

/// What remains of one copy's state after the room has handled it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CopyReport {
    pub recovery: Box<str>,
    pub version: Version,
    /// The session by which the copy knows the room.
    pub origin: Option<String>,
    pub mismatch: Option<Mismatch>,
    /// The version of the lost room's offer that the copy had when it sent its state.
    pub lost_offer: Option<Version>,
    /// The members on the copy's site. An older state of another copy adds no others.
    pub members: BTreeSet<Key>,
    /// The number of members whom the room would adopt if it trusted the site.
    pub unconfirmed: u64,
    /// The bans that the room would adopt if it trusted the site. They stay in the offer for that site.
    pub bans: BTreeSet<BareJid>,
    /// The service-wide bans from the standby that the node has not stored yet.
    pub service_bans: BTreeSet<BareJid>,
}

impl Record for CopyReport {
    const KIND: &str = "copy-report";
}

/// A request for a copy's state.
#[derive(Debug, Default)]
struct StateRequest {
    retry: Retry,
    parts: Option<Assembly>,
    /// The service has stopped waiting for the trusted sites.
    is_due: bool,
    /// Since when the room has not been shared with the peer, in monotonic time.
    unshared_since: Option<Duration>,
}

#[derive(Debug, Default)]
pub(super) struct StateRecovery {
    pub identity: Identity,
    pub journal: Journal,
    pub reports: BTreeMap<BareJid, CopyReport>,
    requests: BTreeMap<BareJid, StateRequest>,
}

impl StateRecovery {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        Self {
            identity: Identity::restore_one(rows).unwrap_or_default(),
            journal: Journal::restore_one(rows).unwrap_or_default(),
            reports: CopyReport::restore(rows).collect(),
            requests: BTreeMap::new(),
        }
    }
}

impl PeerFeature<'_, Offers> {
    /// Whether the open recovery still needs the state of `copy`.
    pub(super) fn awaits_state_of(&self, copy: &BareJid) -> bool {
        let info = self.room.info;
        let Some(recovery) = &info.site().recovery else { return false };
        let address = copy::address(info.jid(), copy::kind_at(copy, info.site()), copy.domain().as_str(), info.site());
        !info.shares().is_copy()
            && address.as_ref() == Some(copy)
            && self.state.state_recovery.reports.get(copy).is_none_or(|it| it.recovery != recovery.id)
    }

    /// The attributes of an offer or withdrawal for `copy`.
    pub(super) fn header_for(&self, copy: &BareJid) -> Header {
        let StateRecovery { identity, reports, .. } = &self.state.state_recovery;
        let header = self.header();
        let shares = self.room.info.shares();
        let inherited = reports.get(copy).and_then(|it| it.origin.as_ref()).or(identity.origin.as_ref());
        Header {
            origin: header.origin.clone().or_else(|| inherited.cloned()),
            moved: identity.moved_from.as_ref().filter(|from| from.room == *copy).and_then(|from| from.session.clone()),
            unseen: self.state.by_copy.get(copy).and_then(|offer| offer.decisions.unseen(offer.state.version())),
            overrides: self.state.by_copy.get(copy).and_then(|offer| offer.decisions.overridden),
            relayed: shares.source.as_ref().filter(|it| it.kind == CopyKind::Invited).map(Source::version),
            is_recovering: self.awaits_state_of(copy),
            ..header
        }
    }

    /// The items of an offer that describe the original room, or stem from an earlier recovery.
    pub(super) fn snapshot_items(&self, copy: &BareJid) -> Vec<El> {
        let info = self.room.info;
        let StateRecovery { journal, reports, .. } = &self.state.state_recovery;
        let mut items = Vec::new();
        if let Some(report) = reports.get(copy) {
            let bans = report.bans.iter().filter(|user| !journal.overrides(key_of(user), report.version));
            let bans = bans.filter(|user| self.room.affiliations.listed(user) != Affiliation::Outcast);
            items.extend(bans.map(|user| Entry::plain(Affiliation::Outcast).to_element(user)));
        }
        if !info.is_declared() && !info.shares().is_copy() {
            let members = self.room.affiliations.iter().filter(|row| row.value >= Affiliation::Member);
            let local = members.filter(|row| info.site().home_domains.contains(row.jid.domain().as_str()));
            items.push(created_element(info.config().members_may_invite()));
            items.extend(local.map(|row| Entry::plain(row.value).named("local", &row.jid)));
        }
        let source = info.shares().source.as_ref();
        if source.is_some_and(|source| source.kind == CopyKind::Followed && !source.has_declared_original()) {
            items.push(El::new("relays-created"));
        }
        items
    }

    /// Whether a request to `peer` may be repeated. The service's calls and the peer's joins act as the timer.
    fn may_ask(&mut self, peer: &BareJid) -> bool {
        let timers = self.policy().peer_timers(peer);
        let retry = &mut self.state.state_recovery.requests.entry(peer.clone()).or_default().retry;
        if retry.deadline().is_none() {
            retry.start(self.now.mono);
        }
        retry.poll(timers, self.now.mono)
    }

    fn request_state(&mut self, copy: &BareJid) {
        if self.may_ask(copy) {
            let version = self.state.by_copy.get(copy).map_or(Version::NONE, |offer| offer.state.version());
            let request = self.header_for(copy).add_to(element("describe"));
            self.send_signal(copy, Some(&id_of(version)), request);
        }
    }

    /// Asks for the state of a copy that names an offer which this room has lost. Returns true if the stanza must be
    /// ignored, because the room might otherwise detach the copy, or send messages to members whom it had removed.
    pub(super) fn defers_to_recovery(&mut self, copy: &BareJid, stored: Version) -> bool {
        let known = self.state.by_copy.get(copy).map(|offer| [offer.state.version(), offer.state.acknowledged()]);
        let is_lost = self.awaits_state_of(copy) && known.is_none_or(|known| !known.contains(&stored));
        if is_lost {
            self.request_state(copy);
        }
        let report = self.state.state_recovery.reports.get(copy);
        let awaits_offer = report.is_some_and(|report| report.lost_offer == Some(stored))
            && self.state.by_copy.get(copy).is_some_and(|offer| !offer.state.is_acknowledged());
        is_lost || awaits_offer
    }
}

impl Sharing<'_> {
    pub(super) fn handle_state(&mut self, copy: &BareJid, id: &str, part: &Part) {
        let Some(recovery) = self.room.info.site().recovery.clone() else { return };
        if !self.room.offers().awaits_state_of(copy) {
            return;
        }
        let state_recovery = &mut self.room.peer_features.offers.state_recovery;
        let request = state_recovery.requests.entry(copy.clone()).or_default();
        let Ok(Some(state)) = Assembly::extend(request.parts.take(), id, part) else { return };
        if !part.is_last {
            request.parts = Some(state);
            return;
        }
        let Some(snapshot) = Snapshot::read(&part.header, &part.items, state) else {
            return self.do_without_state_of(copy);
        };
        let offer = self.room.peer_features.offers.by_copy.get(copy);
        if offer.is_some_and(|offer| offer.state.version() == snapshot.version) {
            // The copy has mistaken a delayed request for that of a restored room.
            return;
        }
        let is_trusted = |room: &BareJid| recovery.trusted.contains(room.domain().as_str());
        let expects_trusted_state = !request.is_due
            && !recovery.trusted.is_empty()
            && !state_recovery.reports.iter().any(|(room, it)| it.recovery == recovery.id && is_trusted(room));
        let report = self.adopt_snapshot(copy, &snapshot, &recovery);
        if report.unconfirmed > 0 && expects_trusted_state {
            // An offer would remove these members from the copy, although a trusted site may still confirm them.
            return;
        }
        if report.origin.is_some() && copy::kind_at(copy, self.room.info.site()) == CopyKind::Invited {
            self.store_shares(|shares| shares.follows_members = true);
        }
        let keeps_copy = report.unconfirmed > 0;
        let stays_closed = report.origin.is_some() && report.mismatch == Some(Mismatch::Opened);
        let stored = version_of(id).unwrap_or(Version::NONE);
        let lost_offer = (report.origin.is_some() && stored == snapshot.version).then_some(stored);
        self.store_copy_report(copy, CopyReport { lost_offer, ..report });
        self.maintain_sharing();
        if let Some(offer) = self.room.peer_features.offers.by_copy.get_mut(copy) {
            offer.keeps_copy |= keeps_copy;
            offer.is_members_only |= stays_closed;
            if stored == snapshot.version {
                offer.decisions.settle_lost(stored);
            }
            offer.supersede(stored, self.now);
            offer.save(copy, &mut self.room.outbox);
            self.room.federation.sharing.invalidate();
        }
    }

    /// Ends the open recovery's requests for the state of `copy`, which has none to give.
    pub(super) fn do_without_state_of(&mut self, copy: &BareJid) {
        let Some(recovery) = self.room.info.site().recovery.as_ref().map(|it| it.id.clone()) else { return };
        if self.room.offers().awaits_state_of(copy) {
            let earlier = self.room.peer_features.offers.state_recovery.reports.remove(copy).unwrap_or_default();
            self.store_copy_report(copy, CopyReport { recovery, mismatch: None, unconfirmed: 0, ..earlier });
        }
    }

    pub(super) fn store_copy_report(&mut self, copy: &BareJid, report: CopyReport) {
        report.save(copy, &mut self.room.outbox);
        let state_recovery = &mut self.room.peer_features.offers.state_recovery;
        state_recovery.requests.remove(copy);
        state_recovery.reports.insert(copy.clone(), report);
        self.room.federation.sharing.invalidate();
    }

    /// Repeats the service-wide bans until the node has them. It needs a later transaction, which a crash can prevent.
    pub(super) fn hand_over_service_bans(&mut self) {
        let site = self.room.info.site();
        self.room.federation.sharing.has_unstored_bans = false;
        let Some(recovery) = &site.recovery else { return };
        let reports = self.room.peer_features.offers.state_recovery.reports.iter_mut();
        for (copy, report) in reports.filter(|(_, report)| report.recovery == recovery.id) {
            if report.service_bans.extract_if(.., |user| site.bans.get(user).is_some()).count() > 0 {
                report.save(copy, &mut self.room.outbox);
            }
            if !report.service_bans.is_empty() {
                self.room.federation.sharing.has_unstored_bans = true;
                self.room.outbox.push(crate::Effect::RecoveredBans(report.service_bans.clone()));
            }
        }
    }

    pub(super) fn store_identity(&mut self, change: impl FnOnce(&mut Identity)) {
        let identity = &mut self.room.peer_features.offers.state_recovery.identity;
        change(identity);
        identity.save(self.room.info.jid(), &mut self.room.outbox);
    }

    pub(super) fn copy_report_of(&self, copy: &BareJid) -> Option<&CopyReport> {
        let recovery = self.room.info.site().recovery.as_ref()?;
        self.room.peer_features.offers.state_recovery.reports.get(copy).filter(|it| it.recovery == recovery.id)
    }

    /// The number of members whom the room would take from `copy` if the recovery trusted its site.
    pub(in crate::federation) fn unconfirmed_members(&self, copy: &BareJid) -> u64 {
        self.copy_report_of(copy).map_or(0, |it| it.unconfirmed)
    }

    /// Requests what the room must know before it takes messages from `peer`. Returns the progress if it takes none now.
    pub(in crate::federation) fn prepare_shared_room(&mut self, peer: &BareJid, is_copy: bool) -> Option<RoomProgress> {
        let source = self.room.info.shares().source().filter(|source| self.policy().is_allowed_peer(source));
        if let Some(source) = source.cloned()
            && !self.room.federation.sharing.has_heard_source
            && !self.room.info.shares().is_cut_off()
        {
            if self.room.offers().may_ask(&source) {
                self.room.offers().send_signal(&source, None, sharing::accepted());
            }
            return Some(RoomProgress::default());
        }
        if self.room.info.shares().source.as_ref().is_some_and(|source| source.is_withdrawn) {
            return Some(self.give_up_on(peer, None));
        }
        if !is_copy {
            // Another room may have taken the name of the lost copy.
            let is_unrelated = !self.room.info.is_declared()
                && !self.room.info.shares().is_copy()
                && !self.policy().is_uplink_candidate(peer)
                && !self.policy().allows_downlink_from(peer);
            let failure = Some(Mismatch::OtherRoom.text().to_owned());
            return is_unrelated.then(|| RoomProgress { is_done: true, failure, ..RoomProgress::default() });
        }
        if self.room.offers().awaits_state_of(peer) {
            let request = self.room.peer_features.offers.state_recovery.requests.entry(peer.clone()).or_default();
            if !std::mem::replace(&mut request.is_due, true) {
                request.retry.hurry(self.now.mono);
            }
            self.room.offers().request_state(peer);
            return Some(RoomProgress::default());
        }
        let mismatch = self.copy_report_of(peer).and_then(|it| it.mismatch);
        let offer = self.room.peer_features.offers.by_copy.get(peer);
        if mismatch.is_none() && offer.is_some_and(|offer| !offer.has_ended()) {
            return None;
        }
        let info = &self.room.info;
        let failure = match mismatch {
            Some(mismatch) => Some(mismatch.text()),
            None if self.unconfirmed_members(peer) > 0 => {
                Some("only that site knows the room's members; run `recover --trust` with it")
            }
            // Somebody has withdrawn the copy, or has removed its last member.
            None if offer.is_some() || copy::kind_at(peer, info.site()) == CopyKind::Invited => None,
            None if info.config().members_only && self.policy().allows_downlink_from(peer) => None,
            None if info.shares().is_copy() => {
                Some("the room is only a copy on this site; declare it, and run `recover` again")
            }
            None => Some(NOT_SHARED),
        };
        Some(self.give_up_on(peer, failure))
    }

    fn give_up_on(&mut self, peer: &BareJid, failure: Option<&str>) -> RoomProgress {
        let request = self.room.peer_features.offers.state_recovery.requests.entry(peer.clone()).or_default();
        if self.now.mono < *request.unshared_since.get_or_insert(self.now.mono) + UNSHARED_GRACE {
            return RoomProgress::default();
        }
        let untrusted = self.unconfirmed_members(peer);
        RoomProgress { untrusted, is_done: true, failure: failure.map(str::to_owned), ..RoomProgress::default() }
    }

    /// Whether this room and `peer` agree on the room's identity and on its members.
    pub(in crate::federation) fn shared_room_gate(&self, peer: &BareJid) -> Gate {
        let info = &self.room.info;
        if let Some(mismatch) = self.copy_report_of(peer).and_then(|it| it.mismatch) {
            return Gate::Closed(mismatch.text());
        }
        if let Some(source) = &info.shares().source {
            if source.is_withdrawn {
                return Gate::Closed(NOT_SHARED);
            }
            if self.room.federation.sharing.has_refused_source && source.room == *peer {
                return Gate::Closed("the original room is gone, and another room has its name");
            }
            // A restored copy may still admit members whom its source has removed.
            let is_standby = info.site().peers.values().any(warren_model::PeerConfig::is_primary);
            let is_in_use =
                is_standby || self.policy().is_uplink_candidate(peer) || self.room.federation.is_up(&source.room);
            let is_current =
                self.room.federation.sharing.has_heard_source || info.site().recovery.is_none() && is_in_use;
            if !is_current && source.is_cut_off() && self.room.peer_features.offers.by_copy.contains_key(peer) {
                return Gate::Closed("the original room is gone, so this site cannot tell who may read its messages");
            }
            if !is_current || source.is_cut_off() && source.room == *peer {
                return Gate::Wait;
            }
        }
        match self.room.peer_features.offers.by_copy.get(peer) {
            Some(offer) if offer.has_ended() => Gate::Closed(NOT_SHARED),
            Some(offer) if !offer.is_accepted() => Gate::Wait,
            _ => Gate::Open,
        }
    }
}
