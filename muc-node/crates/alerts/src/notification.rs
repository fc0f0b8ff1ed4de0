//! What a monitoring system has posted to a webhook.

use serde::{Deserialize, Serialize};
use warren_model::UnixMs;

use crate::Id;

/// The present state of a group of alerts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// Identifies the group and its sender.
    pub group: Id,
    /// Whether the group's other alerts have ended.
    pub is_complete: bool,
    /// The alerts. At a bound, the first ones are taken.
    pub alerts: Vec<Report>,
}

/// One alert of a [`Notification`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Identifies the alert's labels.
    pub key: Id,
    /// Identifies the labels together with the start.
    pub occurrence: Option<Id>,
    /// When the alert began. Without it, a firing alert begins anew whenever its summary changes.
    pub start: Option<UnixMs>,
    /// When a resolved alert ended.
    pub end: Option<UnixMs>,
    /// What the sender reports.
    pub status: Status,
    /// The name of the alerting rule.
    pub name: String,
    /// One line that distinguishes the alert from the others of its rule.
    pub summary: String,
    /// The text whose `@name`s this alert addresses.
    pub addressing: String,
}

impl Report {
    /// The maximum length of [`Self::name`].
    pub const MAX_NAME_CHARS: usize = 100;
    /// The maximum length of [`Self::summary`].
    pub const MAX_SUMMARY_CHARS: usize = 300;
}

/// The state of a [`Report`], in the order in which a message lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Status {
    /// The alert is firing, and the webhook pages for it.
    Paging,
    /// The alert is firing, and pages nobody.
    Quiet,
    /// The alert has ended.
    Resolved,
}
