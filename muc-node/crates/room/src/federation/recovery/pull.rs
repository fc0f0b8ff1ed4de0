//! What a room still wants from one source, and what it reports to the site's recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::archive::{Allowance, Key, Range, Signal};
use warren_federation::{Record, Site, Version};
use warren_model::files::{FileQuery, FileRow, FileState};
use warren_model::recovery::RoomProgress;
use warren_model::{Query, Seq, UnixMs};

use super::{Gate, Purpose, Recoveries, Recovery, Session};
use crate::io::Effect;
use crate::recovery_call::Call;
use crate::room::Room;

/// Further refused entries are only counted, and stay counted if another source supplies them.
const MAX_REFUSED_KEYS: usize = 2048;
/// The number of log positions whose files one read covers.
const FILE_PAGE_POSITIONS: u64 = 1024;
/// Outlasts the re-creation of the resources after a restore.
const CLOSED_GRACE: Duration = Duration::from_secs(30);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Pull {
    /// The range that remains to be compared.
    wanted: Option<Range>,
    /// The latest change that the source has reported.
    version: Version,
    pub report: Option<Report>,
    pub allowance: Allowance,
    #[serde(default)]
    suspicion: Option<Suspicion>,
    #[serde(skip)]
    pub session: Option<Session>,
    /// The running session may have passed a change.
    #[serde(skip)]
    is_outdated: bool,
    #[serde(skip)]
    needs_review: bool,
    #[serde(skip)]
    closed_at: Option<Duration>,
}

/// The steps by which a hub checks that its standby cannot supply the relayed entries of a ship.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Suspicion {
    AwaitingStandby,
    PullingFromStandby,
    ComparingAgain,
}

impl Record for Pull {
    const KIND: &str = "recovery";
}

/// The results for one recovery of the site.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Report {
    id: Box<str>,
    has_messages: bool,
    pub messages: u64,
    /// The files between these positions, the first exclusive, have not been counted yet.
    pub uncounted: Option<(Seq, Seq)>,
    files: u64,
    lost_files: u64,
    refused: BTreeSet<Key>,
    more_refused: u64,
    failure: Option<String>,
}

impl Pull {
    pub(super) fn is_busy(&self) -> bool {
        self.wanted.is_some()
    }

    /// Whether the site's recovery waits for the messages.
    fn is_called(&self) -> bool {
        self.report.as_ref().is_some_and(|report| !report.has_messages)
    }

    /// Makes the room check whether it still needs the record.
    pub(super) fn review(&mut self) {
        self.needs_review = true;
    }

    pub(super) fn has_left_nothing_out(&self) -> bool {
        self.wanted.is_some_and(|Range((since, _), _)| since == UnixMs(0))
            && self.report.as_ref().is_none_or(|report| report.refused.is_empty() && report.failure.is_none())
    }

    pub(super) fn has_refused(&self, key: Key) -> bool {
        self.report.as_ref().is_some_and(|report| report.refused.contains(&key))
    }

    fn want(&mut self, range: Range) {
        self.wanted = Some(range.union(self.wanted));
        self.is_outdated = self.session.is_some();
    }

    /// Counts an entry that the source has, but may not supply.
    pub(super) fn refuse(&mut self, key: Key) {
        let Some(report) = self.report.as_mut().filter(|report| !report.has_messages) else { return };
        if report.refused.len() < MAX_REFUSED_KEYS {
            report.refused.insert(key);
        } else {
            report.more_refused += u64::from(!report.refused.contains(&key));
        }
    }

    /// Records why the recovery from this source is incomplete.
    pub(super) fn fail(&mut self, cause: &str) {
        if let Some(report) = self.report.as_mut().filter(|report| !report.has_messages) {
            report.failure = Some(cause.into());
        }
    }
}

impl Report {
    fn progress(&self, unconfirmed_members: u64) -> RoomProgress {
        let is_done = self.has_messages && self.uncounted.is_none();
        RoomProgress {
            messages: self.messages,
            files: self.files,
            untrusted: self.refused.len() as u64 + self.more_refused + unconfirmed_members,
            lost_files: self.lost_files,
            is_done,
            failure: if is_done { self.failure.clone() } else { None },
        }
    }
}

impl Recovery<'_> {
    /// Fetches the messages that `source` has and this room lacks, while their peering is up.
    pub(in crate::federation) fn pull_archive(&mut self, source: &BareJid) {
        let pull = self.room.peer_features.recoveries.pulls.entry(source.clone()).or_default();
        pull.want(Range::ALL);
        pull.save(source, &mut self.room.outbox);
    }

    /// Compares again if `source` has relayed one of this room's own messages, which an earlier pull could not return.
    /// The message may have been on another route then, such as in a standby's backlog.
    pub(in crate::federation) fn pull_if_lost(&mut self, source: &BareJid, own_id: &str) {
        if self.room.peer_features.recoveries.pulls.contains_key(source) && self.reveals_loss(source, own_id) {
            self.pull_archive(source);
        }
    }

    /// Whether the log has lost the message that this room has issued as `own_id`, and that `source` has.
    pub(super) fn reveals_loss(&self, source: &BareJid, own_id: &str) -> bool {
        let Room { info, log, federation, .. } = &*self.room;
        self.topology().is_relaying_source(source)
            && federation.lineage.acked_position(info, log, own_id).is_none()
            && !federation.seen.contains_id(own_id)
            && !self.has_recovered(own_id, info.jid())
    }

    pub(super) fn is_trusted_source(&self, source: &BareJid) -> bool {
        self.room.info.site().recovery.as_ref().is_some_and(|it| it.trusted.contains(source.domain().as_str()))
    }

    pub(super) fn is_limited_source(&self, source: &BareJid) -> bool {
        !self.is_trusted_source(source) && !self.topology().is_relaying_source(source)
    }

    pub(super) fn handle_recovery_call(&mut self, call: &Call) {
        let Some(recovery) = &self.room.info.site().recovery else { return };
        let pull = self.room.peer_features.recoveries.pulls.entry(call.source.clone()).or_default();
        if pull.report.as_ref().is_none_or(|report| report.id != recovery.id) {
            pull.report = Some(Report { id: recovery.id.clone(), ..Report::default() });
            pull.session = None;
            pull.want(Range::ALL);
            pull.save(&call.source, &mut self.room.outbox);
        }
        self.report_recovery(&call.source);
    }

    pub(super) fn handle_changed_archive(&mut self, source: &BareJid, version: Version, range: Range) {
        if !self.room.federation.is_peer(source) || self.room.federation.conversation.is_some() {
            return;
        }
        let pull = self.room.peer_features.recoveries.pulls.entry(source.clone()).or_default();
        if std::mem::replace(&mut pull.version, version) != version {
            pull.want(range);
            pull.save(source, &mut self.room.outbox);
            if self.policy().is_uplink_candidate(source) {
                self.room.files().retry_lost_files();
            }
        }
        self.send_recovery_signal(source, &Signal::Noted(version));
    }

    fn copy_on_standby(&self) -> Option<&BareJid> {
        let standby = self.room.info.site().peers.values().find(|peer| peer.is_standby() && !peer.suspended)?;
        self.room.peer_features.offers.copy_at(&standby.domain)
    }

    /// Called if `source` has entries from upstream that this room lacks. An open recovery reports those itself.
    pub(super) fn suspect_loss(&mut self, source: &BareJid, pull: &mut Pull) {
        if pull.suspicion == Some(Suspicion::ComparingAgain) || self.copy_on_standby().is_none_or(|it| it == source) {
            self.room.outbox.push(Effect::LossDetected);
        } else if self.room.info.site().recovery.is_none() {
            pull.suspicion = Some(Suspicion::AwaitingStandby);
        }
    }

    fn check_suspicions(&mut self) {
        let pulls = &self.room.peer_features.recoveries.pulls;
        if pulls.values().all(|pull| pull.suspicion.is_none()) {
            return;
        }
        let standby = self.copy_on_standby().cloned();
        if standby
            .as_ref()
            .is_some_and(|it| !self.room.federation.is_up(it) || pulls.get(it).is_some_and(Pull::is_busy))
        {
            return;
        }
        let mut must_pull = false;
        for pull in self.room.peer_features.recoveries.pulls.values_mut().filter(|pull| !pull.is_busy()) {
            if pull.suspicion == Some(Suspicion::AwaitingStandby) && standby.is_some() {
                pull.suspicion = Some(Suspicion::PullingFromStandby);
                must_pull = true;
            } else if pull.suspicion.is_some() {
                pull.suspicion = Some(Suspicion::ComparingAgain);
                pull.want(Range::of_times(UnixMs(0), self.now.wall));
            }
        }
        if must_pull && let Some(standby) = standby {
            self.pull_archive(&standby);
        }
    }

    pub(super) fn continue_pulls(&mut self) {
        self.check_suspicions();
        let recovery = self.room.info.site().recovery.as_ref().map(|recovery| &recovery.id);
        let pulls = self.room.peer_features.recoveries.pulls.iter();
        let open = pulls.filter(|(_, pull)| {
            pull.is_busy() || pull.needs_review || pull.report.as_ref().is_some_and(|it| Some(&it.id) != recovery)
        });
        let sources: Vec<_> = open.map(|(source, _)| source.clone()).collect();
        for source in sources {
            let Some(mut pull) = self.recoveries().pulls.remove(&source) else { continue };
            let site = self.room.info.site();
            let has_ended = |report: &mut Report| site.recovery.as_ref().is_none_or(|it| it.id != report.id);
            if let Some(report) = pull.report.take_if(has_ended) {
                if !report.has_messages {
                    pull.wanted = None;
                    pull.session = None;
                }
                pull.save(&source, &mut self.room.outbox);
            }
            pull.needs_review = false;
            let has_finished = self.advance_pull(&source, &mut pull);
            if pull.report.is_none() && !self.room.federation.is_peer(&source) {
                Pull::delete(&source, &mut self.room.outbox);
            } else {
                self.recoveries().pulls.insert(source.clone(), pull);
            }
            if has_finished {
                if self.recoveries().pulls.values().any(|pull| pull.suspicion.is_some()) {
                    self.room.peer_features.recoveries.wake_at(self.now.mono);
                }
                self.review_refusals();
                self.report_recovery(&source);
            }
        }
    }

    /// Returns true if a session has ended.
    fn advance_pull(&mut self, source: &BareJid, pull: &mut Pull) -> bool {
        let Some(wanted) = pull.wanted else { return false };
        if self.room.info.site().has_older_nodes || !pull.is_called() && !self.may_pull_uncalled(source) {
            return false;
        }
        if !pull.is_called()
            && self.is_limited_source(source)
            && let Some(delay) = pull.allowance.delay(self.now.wall)
        {
            self.room.peer_features.recoveries.wake_at(self.now.mono + delay);
            return false;
        }
        let gate = match self.recovery_gate(source) {
            Gate::Open if !self.policy().is_allowed_peer(source) => {
                Gate::Closed("this site does not share the room with it")
            }
            gate => gate,
        };
        let closed_at = pull.closed_at.take().unwrap_or(self.now.mono);
        match gate {
            Gate::Wait => return false,
            Gate::Closed(_) if self.now.mono < closed_at + CLOSED_GRACE => {
                pull.closed_at = Some(closed_at);
                self.room.peer_features.recoveries.wake_at(closed_at + CLOSED_GRACE);
                return false;
            }
            Gate::Closed(cause) => pull.fail(cause),
            Gate::Open => {
                let mut session = pull.session.take().unwrap_or_else(|| {
                    if let Some(report) = pull.report.as_mut().filter(|report| !report.has_messages) {
                        report.more_refused = 0;
                    }
                    Session::new(wanted, self.is_trusted_source(source) && self.policy().is_standby_pair(source))
                });
                if !self.advance_session(source, pull, &mut session) {
                    pull.session = Some(session);
                    return false;
                }
            }
        }
        pull.session = None;
        pull.allowance.count_pull();
        pull.suspicion.take_if(|step| *step == Suspicion::ComparingAgain);
        if std::mem::take(&mut pull.is_outdated) {
            self.room.peer_features.recoveries.wake_at(self.now.mono);
        } else {
            pull.wanted = None;
        }
        // Lost messages may have returned through a sync, and still be missing elsewhere.
        let is_first = self.recoveries().pulls.values().all(|other| other.report.is_none() || other.is_called());
        if pull.is_called() && (is_first || self.is_trusted_source(source)) {
            self.schedule_recovery_announcement(source);
        }
        if pull.is_called() && gate == Gate::Open && self.is_trusted_source(source) {
            self.room.files().retry_lost_files_from(source);
        }
        if let Some(report) = &mut pull.report {
            report.has_messages = true;
        }
        pull.save(source, &mut self.room.outbox);
        true
    }

    /// The trusted sources go first, because they know which messages were removed.
    fn may_pull_uncalled(&self, source: &BareJid) -> bool {
        let mut others = self.room.peer_features.recoveries.pulls.iter();
        self.room.federation.is_up(source)
            && (self.is_trusted_source(source)
                || !others.any(|(other, pull)| pull.is_called() && self.is_trusted_source(other)))
    }

    /// Stops counting the refused entries that have arrived in another way.
    pub(super) fn review_refusals(&mut self) {
        let recoveries = &mut self.room.peer_features.recoveries;
        let mut changed = Vec::new();
        for (source, pull) in &mut recoveries.pulls {
            let Some(report) = &mut pull.report else { continue };
            if report.refused.extract_if(.., |key| recoveries.index.get(*key).is_some()).count() > 0 {
                if report.has_messages
                    && report.failure.is_none()
                    && report.progress(0).untrusted == 0
                    && let Some(peering) = self.room.federation.peering_mut(source)
                {
                    peering.gap_ledger().close_recovered_gap(&mut self.room.outbox);
                }
                pull.save(source, &mut self.room.outbox);
                changed.push(source.clone());
            }
        }
        for source in changed {
            self.report_recovery(&source);
        }
    }

    /// Reports the progress, and checks on the files. The site repeats its call until they are counted.
    fn report_recovery(&mut self, source: &BareJid) {
        let unconfirmed_members = self.room.sharing().unconfirmed_members(source);
        let Some(Pull { report: Some(report), .. }) = self.room.peer_features.recoveries.pulls.get(source) else {
            return;
        };
        let mut progress = report.progress(unconfirmed_members);
        if progress.failure.is_none() && self.is_trusted_source(source) {
            let lost = self.room.peer_features.transfers.lost_after_retry();
            progress.is_done &= lost.is_some();
            progress.lost_files = progress.lost_files.max(lost.unwrap_or(0));
        }
        self.room.outbox.push(Effect::Recovery(source.clone(), progress));
        if let Some((after, last)) = report.uncounted {
            let through = last.min(Seq(after.0 + FILE_PAGE_POSITIONS));
            let query = FileQuery::Posted { room: self.room.info.id(), after, through };
            self.read_for_recovery(Purpose::Files(source.clone(), through), Query::File(query));
        }
    }

    pub(super) fn count_recovered_files(&mut self, source: &BareJid, through: Seq, files: &[FileRow]) {
        let Some(pull) = self.room.peer_features.recoveries.pulls.get_mut(source) else { return };
        let Some(report) = &mut pull.report else { return };
        let Some((after, last)) = report.uncounted else { return };
        let files = files.iter().filter(|file| file.source.as_ref() == Some(source));
        let transfers = &self.room.peer_features.transfers;
        let outcome = |file: &FileRow| if transfers.is_overdue(file.id) { FileState::Unavailable } else { file.state };
        let files = files.filter_map(|file| Some((file.seq?, outcome(file))));
        let files: Vec<_> =
            files.filter(|(seq, _)| *seq > after && self.room.log.order().anchor_of(*seq) != *seq).collect();
        let settled = files.iter().find(|(_, state)| state.is_pending()).map_or(through, |(seq, _)| Seq(seq.0 - 1));
        if settled <= after {
            return;
        }
        for (_, state) in files.iter().filter(|(seq, _)| *seq <= settled) {
            report.files += u64::from(*state == FileState::Complete);
            report.lost_files += u64::from(matches!(state, FileState::Unavailable | FileState::OverQuota));
        }
        report.uncounted = (settled < last).then_some((settled, last));
        pull.save(source, &mut self.room.outbox);
        self.report_recovery(source);
    }
}

impl Recoveries {
    /// Whether the site is recovering, and this room does not have the messages of `source` yet.
    pub(in crate::federation) fn is_recovering_from(&self, site: &Site, source: &BareJid) -> bool {
        let Some(recovery) = &site.recovery else { return false };
        let report = self.pulls.get(source).and_then(|pull| pull.report.as_ref());
        !report.is_some_and(|report| report.id == recovery.id && report.has_messages)
    }
}
