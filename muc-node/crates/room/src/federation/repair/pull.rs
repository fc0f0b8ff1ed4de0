//! What a room still wants from one source, and what it reports to the site's recovery.

use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::archive::{Allowance, Key, Missing, Range, Signal};
use warren_federation::{Record, Site, Version};
use warren_model::files::{FileQuery, FileRow, FileState};
use warren_model::recovery::RoomProgress;
use warren_model::{PeeringState, Query, Seq, UnixMs};

use super::{Gate, Purpose, Repair, Repairs, Session};
use crate::federation::Peering;
use crate::io::Effect;
use crate::recovery_call::Call;
use crate::room::Room;

/// How long after a recovery an upstream source stays trusted for earlier messages. It may have to recover them itself.
const TRUST_LIFETIME: Duration = Duration::from_hours(30 * 24);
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
    /// The range that remains to be compared for an audit.
    audited: Option<Range>,
    #[serde(default)]
    pub missing: Missing,
    /// The start of the last recovery that has trusted this source, if the source relays other sites' messages.
    trusted_before: Option<UnixMs>,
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
    failure: Option<String>,
}

impl Pull {
    pub(super) fn is_busy(&self) -> bool {
        self.wanted.is_some() || self.audited.is_some()
    }

    /// Whether the site's recovery waits for the messages.
    pub(super) fn is_called(&self) -> bool {
        self.report.as_ref().is_some_and(|report| !report.has_messages)
    }

    /// The time before which an earlier recovery has trusted the source with any entry.
    pub(super) fn trusted_before(&self, now: UnixMs) -> UnixMs {
        self.trusted_before.filter(|start| now.since(*start) < TRUST_LIFETIME).unwrap_or_default()
    }

    /// Makes the room check whether it still needs the record.
    pub(super) fn review(&mut self) {
        self.needs_review = true;
    }

    pub(super) fn has_left_nothing_out(&self) -> bool {
        self.wanted.is_some_and(|Range((since, _), _)| since == UnixMs(0))
            && self.missing.count() == 0
            && self.report.as_ref().is_none_or(|report| report.failure.is_none())
    }

    fn want(&mut self, range: Range) {
        self.wanted = Some(range.union(self.wanted));
        self.is_outdated |= self.session.as_ref().is_some_and(|session| !session.is_audit);
    }

    /// Records why the recovery from this source is incomplete.
    pub(super) fn fail(&mut self, cause: &str) {
        if let Some(report) = self.report.as_mut().filter(|report| !report.has_messages) {
            report.failure = Some(cause.into());
        }
    }
}

impl Report {
    fn progress(&self, untrusted: u64) -> RoomProgress {
        let is_done = self.has_messages && self.uncounted.is_none();
        RoomProgress {
            messages: self.messages,
            files: self.files,
            untrusted,
            lost_files: self.lost_files,
            is_done,
            failure: if is_done { self.failure.clone() } else { None },
        }
    }
}

impl Repair<'_> {
    /// Fetches the messages that `source` has and this room lacks, while the two are connected.
    pub(in crate::federation) fn pull_archive(&mut self, source: &BareJid) {
        let pull = self.room.peer_features.repairs.pulls.entry(source.clone()).or_default();
        pull.want(Range::ALL);
        pull.save(source, &mut self.room.outbox);
    }

    /// Like [`Self::pull_archive`], for the messages that an audit covers.
    pub(super) fn pull_for_audit(&mut self, source: &BareJid, range: Range) {
        let pull = self.room.peer_features.repairs.pulls.entry(source.clone()).or_default();
        pull.audited = Some(range.union(pull.audited));
        pull.is_outdated |= pull.session.as_ref().is_some_and(|session| session.is_audit);
        pull.save(source, &mut self.room.outbox);
    }

    /// Compares the archives if `source` has relayed one of this room's own messages that the log lacks. Without the
    /// audit, only a source that the room has asked before is asked again.
    pub(in crate::federation) fn pull_if_lost(&mut self, source: &BareJid, own_id: &str, sent_at: UnixMs) {
        if !self.reveals_loss(source, own_id) {
            return;
        }
        if self.is_audited_with(source) {
            self.audit_message_at(source, sent_at);
        } else if self.room.peer_features.repairs.pulls.contains_key(source) {
            self.pull_archive(source);
        }
    }

    /// Whether the log has lost the message that this room has issued as `own_id`, and that `source` has.
    fn reveals_loss(&self, source: &BareJid, own_id: &str) -> bool {
        let Room { info, log, federation, .. } = &*self.room;
        self.topology().is_relaying_source(source)
            && federation.lineage.acked_position(info, log, own_id).is_none()
            && !federation.seen.contains_id(own_id)
            && !self.has_recovered(own_id, info.jid())
    }

    pub(super) fn is_trusted_source(&self, source: &BareJid) -> bool {
        self.room.info.site().recovery.as_ref().is_some_and(|it| it.trusted.contains(source.domain().as_str()))
            || self.policy().is_equal(source)
    }

    pub(super) fn is_limited_source(&self, source: &BareJid) -> bool {
        !self.is_trusted_source(source) && !self.topology().is_relaying_source(source)
    }

    pub(super) fn handle_recovery_call(&mut self, call: &Call) {
        let Some(recovery) = &self.room.info.site().recovery else { return };
        let pull = self.room.peer_features.repairs.pulls.entry(call.source.clone()).or_default();
        if pull.report.as_ref().is_none_or(|report| report.id != recovery.id) {
            pull.report = Some(Report { id: recovery.id.clone(), ..Report::default() });
            pull.session = None;
            pull.missing = Missing::default();
            pull.want(Range::ALL);
            pull.save(&call.source, &mut self.room.outbox);
            let is_promoted = self.topology().is_promoted();
            self.room.federation.access.on_recovery(&self.room.info, is_promoted, &mut self.room.outbox);
            self.room.joins().invite_forgotten_peer(&call.source);
            self.room.files().verify_files();
        }
        self.report_recovery(&call.source);
    }

    pub(super) fn handle_changed_archive(&mut self, source: &BareJid, version: Version, range: Range) {
        if !self.room.federation.is_peer(source) || self.room.federation.conversation.is_some() {
            return;
        }
        let pull = self.room.peer_features.repairs.pulls.entry(source.clone()).or_default();
        if std::mem::replace(&mut pull.version, version) != version {
            pull.want(range);
            pull.save(source, &mut self.room.outbox);
            if self.policy().is_uplink_candidate(source) {
                self.room.files().retry_lost_files();
            }
        }
        self.send_archive_signal(source, &Signal::Noted(version));
    }

    pub(super) fn continue_pulls(&mut self) {
        let recovery = self.room.info.site().recovery.as_ref().map(|recovery| &recovery.id);
        let pulls = self.room.peer_features.repairs.pulls.iter();
        let open = pulls.filter(|(_, pull)| {
            pull.is_busy() || pull.needs_review || pull.report.as_ref().is_some_and(|it| Some(&it.id) != recovery)
        });
        let sources: Vec<_> = open.map(|(source, _)| source.clone()).collect();
        for source in sources {
            let Some(mut pull) = self.repairs().pulls.remove(&source) else { continue };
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
            // A source that has returned to its preferred upstream room deletes this peering, so no recovery could
            // fetch the missing entries from it.
            let has_returned = |it: &Peering| it.joined_as_fallback() && it.state() == PeeringState::Idle;
            if self.room.federation.peering(&source).is_some_and(has_returned) && pull.missing.count() > 0 {
                pull.missing = Missing::default();
                pull.save(&source, &mut self.room.outbox);
            }
            let finished = self.advance_pull(&source, &mut pull);
            let is_running = pull.is_busy() && self.is_connected_to(&source);
            if pull.report.is_none() && !self.room.federation.is_peer(&source) && !is_running {
                Pull::delete(&source, &mut self.room.outbox);
            } else {
                self.repairs().pulls.insert(source.clone(), pull);
            }
            let settled = std::mem::take(&mut self.repairs().settled_keys);
            if !settled.is_empty() {
                self.forget_missing(|_, key| settled.contains(&key));
            }
            if let Some(session) = finished {
                self.report_recovery(&source);
                self.follow_up(&source, &session);
            }
        }
    }

    fn follow_up(&mut self, source: &BareJid, session: &Session) {
        if session.is_audit {
            self.finish_audit_pull(source, session.fetched_messages, session.was_refused);
            self.room.files().retry_lost_files();
        }
        if session.has_found_missing {
            let others = self.room.federation.peers().filter(|peer| {
                *peer != source && self.room.federation.is_up(peer) && self.topology().is_relaying_source(peer)
            });
            for other in others.cloned().collect::<Vec<_>>() {
                if session.is_audit && self.is_audited_with(&other) {
                    self.pull_for_audit(&other, session.range);
                } else if !session.is_audit {
                    self.pull_archive(&other);
                }
            }
        }
        let repairs = &mut self.room.peer_features.repairs;
        repairs.audits.review();
        if repairs.pulls.values().any(Pull::is_busy) {
            repairs.wake_at(self.now.mono);
        }
    }

    /// Returns the session if it has ended.
    fn advance_pull(&mut self, source: &BareJid, pull: &mut Pull) -> Option<Session> {
        // An audit waits for its peering, which may never return. It must not hold up another pull.
        if pull.wanted.is_some() && !self.is_audited_with(source) {
            pull.session.take_if(|session| session.is_audit);
        }
        let is_audit = pull.session.as_ref().map_or(pull.wanted.is_none(), |session| session.is_audit);
        let range = if is_audit { pull.audited } else { pull.wanted }?;
        if !pull.is_called() && !self.may_pull_uncalled(source)
            || is_audit && !self.is_audited_with(source)
            || pull.session.is_none() && self.awaits_equal_source(source)
        {
            return None;
        }
        if !pull.is_called()
            && self.is_limited_source(source)
            && let Some(delay) = pull.allowance.delay(self.now.wall)
        {
            self.room.peer_features.repairs.wake_at(self.now.mono + delay);
            return None;
        }
        let gate = match self.recovery_gate(source) {
            Gate::Open if !self.policy().is_allowed_peer(source) => {
                Gate::Closed("this site does not share the room with it")
            }
            gate => gate,
        };
        let closed_at = pull.closed_at.take().unwrap_or(self.now.mono);
        match gate {
            Gate::Wait => return None,
            Gate::Closed(_) if self.now.mono < closed_at + CLOSED_GRACE => {
                pull.closed_at = Some(closed_at);
                self.room.peer_features.repairs.wake_at(closed_at + CLOSED_GRACE);
                return None;
            }
            Gate::Closed(_) | Gate::Open => {}
        }
        let mut session = pull.session.take().unwrap_or_else(|| {
            if range == Range::ALL {
                pull.missing.recount();
            }
            let access = &self.room.federation.access;
            let wants_admissions = self.policy().is_own_standby(source)
                && access
                    .periods()
                    .any(|(site, _)| site != source.domain().as_str() && access.awaits_confirmation(site));
            Session::new(range, is_audit, wants_admissions)
        });
        if let Gate::Closed(cause) = gate {
            pull.fail(cause);
            session.was_refused = true;
        } else if !self.advance_session(source, pull, &mut session) {
            pull.session = Some(session);
            return None;
        }
        pull.allowance.count_pull();
        if !std::mem::take(&mut pull.is_outdated) {
            *(if is_audit { &mut pull.audited } else { &mut pull.wanted }) = None;
        }
        if pull.is_called() {
            self.finish_called_pull(source, pull, gate);
        }
        pull.save(source, &mut self.room.outbox);
        Some(session)
    }

    fn finish_called_pull(&mut self, source: &BareJid, pull: &mut Pull, gate: Gate) {
        // Lost messages may have returned through a sync, and still be missing elsewhere.
        let is_first = self.repairs().pulls.values().all(|other| other.report.is_none() || other.is_called());
        if is_first || self.is_trusted_source(source) {
            self.schedule_recovery_announcement(source);
        }
        if gate == Gate::Open && self.is_trusted_source(source) {
            self.room.files().retry_lost_files_from(source);
        }
        let stays_trusted = self.is_trusted_source(source) && self.topology().is_relaying_source(source);
        pull.trusted_before = self.room.info.site().recovery.as_ref().filter(|_| stays_trusted).map(|it| it.started);
        if let Some(report) = &mut pull.report {
            report.has_messages = true;
        }
    }

    /// Equal sites have nearly the same archive, so a second one has little to add after the first.
    fn awaits_equal_source(&self, source: &BareJid) -> bool {
        let mut others = self.room.peer_features.repairs.pulls.iter();
        self.policy().is_equal(source)
            && others.any(|(other, pull)| {
                pull.session.is_some() && self.policy().is_equal(other) && self.room.federation.is_up(other)
            })
    }

    /// The trusted sources go first, because they know which messages were removed.
    fn may_pull_uncalled(&self, source: &BareJid) -> bool {
        let mut others = self.room.peer_features.repairs.pulls.iter();
        self.is_connected_to(source)
            && (self.is_trusted_source(source)
                || !others.any(|(other, pull)| pull.is_called() && self.is_trusted_source(other)))
    }

    /// Called when the room has logged or refused a peer's message in sequence.
    pub(in crate::federation) fn stop_missing(&mut self, arrived: Key) {
        if self.repairs().pulls.values().any(|pull| pull.missing.count() > 0) {
            self.forget_missing(|_, key| key == arrived);
        }
    }

    /// Called when the room has refused a message of `peer`. A comparison that overtook it may have counted it.
    pub(super) fn stop_missing_from(&mut self, peer: &BareJid, refused: Key) {
        if self.repairs().pulls.get(peer).is_some_and(|pull| pull.missing.count() > 0) {
            self.forget_missing(|source, key| source == peer && key == refused);
        }
    }

    /// Stops counting the missing entries that have arrived in another way.
    fn forget_missing(&mut self, has_arrived: impl Fn(&BareJid, Key) -> bool) {
        let mut pulls = std::mem::take(&mut self.repairs().pulls);
        let mut changed = Vec::new();
        for (source, pull) in &mut pulls {
            if !pull.missing.remove_if(|key| has_arrived(source, key)) {
                continue;
            }
            if pull.report.as_ref().is_some_and(|report| report.has_messages && report.failure.is_none())
                && pull.missing.count() == 0
                && let Some(peering) = self.room.federation.peering_mut(source)
            {
                peering.gap_ledger().close_recovered_gap(&mut self.room.outbox);
            }
            pull.save(source, &mut self.room.outbox);
            changed.push(source.clone());
        }
        self.repairs().pulls = pulls;
        for source in changed {
            self.report_recovery(&source);
        }
    }

    /// Reports the progress, and checks on the files. The site repeats its call until they are counted.
    fn report_recovery(&mut self, source: &BareJid) {
        let unconfirmed_members = self.room.sharing().unconfirmed_members(source);
        let Some(Pull { report: Some(report), missing, .. }) = self.room.peer_features.repairs.pulls.get(source) else {
            return;
        };
        let mut progress = report.progress(missing.count() + unconfirmed_members);
        if progress.failure.is_none() && self.is_trusted_source(source) {
            let lost = self.room.peer_features.transfers.lost_after_retry();
            progress.is_done &= lost.is_some();
            progress.lost_files = progress.lost_files.max(lost.unwrap_or(0));
        }
        self.room.outbox.push(Effect::Recovery(source.clone(), progress));
        if let Some((after, last)) = report.uncounted {
            let through = last.min(Seq(after.0 + FILE_PAGE_POSITIONS));
            let query = FileQuery::Posted { room: self.room.info.id(), after, through };
            self.read_for_repair(Purpose::Files(source.clone(), through), Query::File(query));
        }
    }

    pub(super) fn count_recovered_files(&mut self, source: &BareJid, through: Seq, files: &[FileRow]) {
        let Some(pull) = self.room.peer_features.repairs.pulls.get_mut(source) else { return };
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

impl Room {
    /// Whether the room is fetching lost entries from `source`, or is about to.
    pub(crate) fn awaits_repair(&self, source: &BareJid) -> bool {
        let repairs = &self.peer_features.repairs;
        let is_connected = self.federation.is_up(source) || self.topology().is_reached_through_equal_site(source);
        let is_pulling = match repairs.pulls.get(source) {
            Some(pull) if pull.is_called() => return true,
            // A pull from an equal site may be waiting for another one.
            Some(pull) => pull.session.is_some() || pull.is_busy() && self.info.policy().is_equal(source),
            None => self.info.site().recovery.is_some(),
        };
        is_connected && (is_pulling || repairs.audits.will_compare_soon(source, self.outbox.now().mono))
    }
}

impl Repairs {
    /// Whether the site is recovering, and this room does not have the messages of `source` yet.
    pub(in crate::federation) fn is_recovering_from(&self, site: &Site, source: &BareJid) -> bool {
        let Some(recovery) = &site.recovery else { return false };
        let report = self.pulls.get(source).and_then(|pull| pull.report.as_ref());
        !report.is_some_and(|report| report.id == recovery.id && report.has_messages)
    }
}
