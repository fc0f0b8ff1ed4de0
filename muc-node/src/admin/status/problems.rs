//! The kinds of problem that the status can list. A [`Finding`] is a fault that one check has observed. The [`Tracker`]
//! reports it as a problem once it has lasted long enough, and logs when the problem begins and ends.

use std::collections::BTreeMap;
use std::time::Duration;

use warren_admin::{Problem, Severity};
use warren_model::{Now, UnixMs};

use super::timestamp;

/// A problem is logged once it has lasted this long, so that the steps of a normal start are not logged as problems.
const LOG_DELAY: Duration = Duration::from_secs(3);
/// The length at which a problem's message is cut off. A message can quote text of any length from a remote server, and
/// the operator copies it into a Kubernetes status condition.
const MAX_MESSAGE_CHARS: usize = 1000;

macro_rules! reasons {
    ($($reason:ident,)*) => {
        /// The kind of a problem. Each has a section of the same name in docs/troubleshooting.md.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Reason {
            $($reason,)*
        }

        impl Reason {
            pub(crate) const ALL: &[Self] = &[$(Self::$reason,)*];

            /// The name in the status and in the metrics, which must never change.
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Self::$reason => stringify!($reason),)*
                }
            }
        }
    };
}

// Problems of equal severity are listed in this order, which puts causes before their consequences.
reasons! {
    EventLoopHung,
    StoreReplaced,
    StoreUnavailable,
    StoreFull,
    StoreAlmostFull,
    FileQuotaAlmostFull,
    BackupTooOld,
    NoService,
    ClockJumped,
    ReloadFailed,
    WeakPassword,
    CertificateExpired,
    CertificateNameMismatch,
    CertificateExpiring,
    CertificateReloadFailed,
    LinkDown,
    ClientListenerDown,
    WebListenerDown,
    WebClientMissing,
    LoginProviderFailing,
    LoginsRefused,
    LoginUnrestricted,
    LoginGroupsMissing,
    PushServiceFailing,
    WebhookRefused,
    NobodyToPage,
    NoHeartbeat,
    MeshDisconnected,
    OneWayStream,
    DomainUnreachable,
    IdentityMismatch,
    IdentityOutdated,
    IdentityInUse,
    RecoveryNeeded,
    RecoveryRunning,
    RecoveryIncomplete,
    HistoryWithheld,
    PeerRevoked,
    InvitationExpired,
    PeerAuthenticationFailed,
    UpgradeNeeded,
    PeerProtocolError,
    PeerUnreachable,
    EqualSitesDiffer,
    StandbyInUse,
    StandbyNotReady,
    PeerRejected,
    JoinRefused,
    UsersNotVouched,
    MessagesMissing,
    LinkProfileMismatch,
    LinkBudgetSpent,
    PeerLagging,
    PeerClockSkew,
    CopyDetached,
    TooManyBookmarks,
    NtfyTopicEnded,
    PhoneUnconfirmed,
    UnknownGroup,
    AccountRequestsDelayed,
}

impl Reason {
    /// How long a finding must last to become a problem, and how long it must be absent for the problem to end. The
    /// delays hide ordinary reconnections, and keep a problem stable between two failed attempts.
    fn debounce(self) -> (Duration, Duration) {
        let (delay, linger) = match self {
            // The mesh is briefly disconnected from a node that has died, until its lease expires and it is removed.
            Self::MeshDisconnected => (15, 0),
            // During a rotation, the certificate and the key briefly mismatch, because they are replaced one by one.
            Self::CertificateReloadFailed => (8, 0),
            Self::DomainUnreachable | Self::PeerUnreachable | Self::PeerLagging => (5, 3),
            Self::PeerAuthenticationFailed | Self::PeerRejected | Self::JoinRefused | Self::UsersNotVouched => (2, 3),
            Self::StandbyNotReady => (5, 0),
            // The return of all clients after a restart causes a short queue.
            Self::AccountRequestsDelayed => (10, 3),
            // A busy machine can make a link look slow until its next probe.
            Self::LinkProfileMismatch => (60, 0),
            _ => (0, 0),
        };
        (Duration::from_secs(delay), Duration::from_secs(linger))
    }
}

/// Something that is wrong at this moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub reason: Reason,
    pub severity: Severity,
    pub subject: String,
    /// The description. It must contain no duration or counter, because the operator updates a Kubernetes status
    /// condition whenever this text changes.
    pub message: String,
    pub remedy: &'static str,
}

impl Finding {
    /// A finding that affects users now.
    pub(super) fn error(reason: Reason, subject: &str, message: impl Into<String>, remedy: &'static str) -> Self {
        let mut message = message.into();
        if let Some((end, _)) = message.char_indices().nth(MAX_MESSAGE_CHARS) {
            message.replace_range(end.., "…");
        }
        Self { reason, severity: Severity::Error, subject: subject.to_owned(), message, remedy }
    }

    /// A finding that does not affect users yet, or affects only a few users from other sites.
    pub(super) fn warning(reason: Reason, subject: &str, message: impl Into<String>, remedy: &'static str) -> Self {
        Self::error(reason, subject, message, remedy).error_if(false)
    }

    /// Makes the finding an error if `users_affected`, and otherwise a warning.
    pub(super) fn error_if(self, users_affected: bool) -> Self {
        Self { severity: if users_affected { Severity::Error } else { Severity::Warning }, ..self }
    }
}

/// The current findings, and those that disappeared only moments ago, by reason and subject.
#[derive(Debug, Default)]
pub(super) struct Tracker(BTreeMap<(Reason, String), Tracked>);

#[derive(Debug)]
struct Tracked {
    finding: Finding,
    since: UnixMs,
    first_seen: Duration,
    last_seen: Duration,
    /// The severity with which the problem was last logged.
    logged: Option<Severity>,
}

impl Tracked {
    fn duration(&self) -> Duration {
        self.last_seen.saturating_sub(self.first_seen)
    }

    fn is_problem(&self) -> bool {
        self.duration() >= self.finding.reason.debounce().0
    }

    fn log_if_changed(&mut self) {
        let Finding { reason, severity, ref subject, message: ref cause, remedy } = self.finding;
        if self.is_problem() && self.duration() >= LOG_DELAY && self.logged.replace(severity) != Some(severity) {
            tracing::warn!(reason = reason.name(), ?severity, subject, cause, remedy, "problem detected");
        }
    }

    fn to_problem(&self) -> Problem {
        let Finding { reason, severity, subject, message, remedy } = self.finding.clone();
        let (reason, remedy) = (reason.name().to_owned(), remedy.to_owned());
        Problem { reason, severity, subject, message, remedy, since: timestamp(self.since), nodes: Vec::new() }
    }
}

impl Tracker {
    /// Takes all current findings, and returns the problems, the most severe first.
    pub(super) fn update(&mut self, findings: Vec<Finding>, now: Now) -> Vec<Problem> {
        let mut current = BTreeMap::new();
        for finding in findings {
            let key = (finding.reason, finding.subject.clone());
            let (since, first_seen, logged) = match self.0.remove(&key) {
                Some(known) => (known.since, known.first_seen, known.logged),
                None => (now.wall, now.mono, None),
            };
            let mut tracked = Tracked { finding, since, first_seen, last_seen: now.mono, logged };
            tracked.log_if_changed();
            current.insert(key, tracked);
        }
        for ((reason, subject), absent) in std::mem::replace(&mut self.0, current) {
            if now.mono.saturating_sub(absent.last_seen) < reason.debounce().1 {
                self.0.insert((reason, subject), absent);
            } else if absent.logged.is_some() {
                let seconds = absent.duration().as_secs();
                tracing::info!(reason = reason.name(), subject, seconds, "problem resolved");
            }
        }
        let mut problems: Vec<_> =
            self.0.values().filter(|known| known.is_problem()).map(Tracked::to_problem).collect();
        problems.sort_by_key(|problem| problem.severity);
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Now {
        Now { mono: Duration::from_secs(seconds), wall: UnixMs(seconds * 1000) }
    }

    fn outage() -> Vec<Finding> {
        vec![Finding::error(Reason::PeerUnreachable, "talk.denmark.lit", "cause", "remedy")]
    }

    #[test]
    fn short_outage_is_not_a_problem() {
        let mut tracker = Tracker::default();
        for second in 0..20 {
            let findings = if second < 4 { outage() } else { Vec::new() };
            assert_eq!(tracker.update(findings, at(second)), [], "{second} s");
        }
    }

    #[test]
    fn problem_keeps_its_start_across_a_gap_and_ends_after_the_repair() {
        let mut tracker = Tracker::default();
        for second in 100..130 {
            let findings = if second == 110 || second >= 120 { Vec::new() } else { outage() };
            let since: Vec<_> = tracker.update(findings, at(second)).iter().map(|problem| problem.since).collect();
            let expected = if (105..122).contains(&second) { vec![timestamp(at(100).wall)] } else { Vec::new() };
            assert_eq!(since, expected, "{second} s");
        }
    }

    #[test]
    fn long_message_is_truncated() {
        let finding = Finding::error(Reason::LinkDown, "component", "é".repeat(5000), "");
        assert_eq!(finding.message.chars().count(), MAX_MESSAGE_CHARS + 1);
    }

    #[test]
    fn every_reason_has_a_troubleshooting_section() {
        let page = include_str!("../../../../docs/troubleshooting.md");
        for reason in Reason::ALL {
            assert!(page.contains(&format!("\n### {}\n", reason.name())), "{reason:?}");
        }
    }
}
