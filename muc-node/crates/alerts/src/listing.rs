//! The alerts as people see them.

use serde::{Deserialize, Serialize};
use warren_model::UnixMs;

use crate::Id;

/// The state of an alert, from the most to the least pressing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum State {
    /// Critical, and not acknowledged.
    Paging,
    /// Still firing, and acknowledged.
    Acknowledged,
    /// A warning that nobody has acknowledged.
    Quiet,
    /// An urgent message that is acknowledged. A withdrawal opens it again.
    Answered,
    /// Ended by a person.
    Closed,
    /// Ended on every site that had fired it.
    Resolved,
}

impl State {
    /// Whether the list of open alerts has the alert.
    pub fn is_open(self) -> bool {
        self <= Self::Quiet
    }

    /// The name for clients and administrators.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Paging => "paging",
            Self::Acknowledged | Self::Answered => "acknowledged",
            Self::Quiet => "quiet",
            Self::Closed => "closed",
            Self::Resolved => "resolved",
        }
    }
}

/// The number of alerts in each [`State`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// See [`State::Paging`].
    pub paging: usize,
    /// See [`State::Acknowledged`].
    pub acknowledged: usize,
    /// See [`State::Quiet`].
    pub quiet: usize,
    /// The alerts of a message that are no longer open. Zero for a whole room.
    pub ended: usize,
}

impl Counts {
    /// The number of open alerts.
    pub fn open(self) -> usize {
        self.paging + self.acknowledged + self.quiet
    }

    pub(crate) fn of(&mut self, state: State) -> &mut usize {
        match state {
            State::Paging => &mut self.paging,
            State::Acknowledged => &mut self.acknowledged,
            State::Quiet => &mut self.quiet,
            State::Answered | State::Closed | State::Resolved => &mut self.ended,
        }
    }
}

/// One page of a room's alerts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// The totals of all pages.
    pub counts: Counts,
    /// By state, and then the newest first.
    pub rows: Vec<Row>,
}

impl Listing {
    /// The size of a page.
    pub const MAX_ROWS: usize = 200;
}

/// One alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// Also the scope for a mark on this alert alone.
    pub id: Id,
    /// The present state.
    pub state: State,
    /// Whether the alert is critical.
    pub pages: bool,
    /// Whether it is an urgent message. That has no name, and a summary only while it is in the join history.
    pub is_message: bool,
    /// The name of the alerting rule.
    pub name: String,
    /// One line of text.
    pub summary: String,
    /// The nick of the webhook or the person.
    pub author: String,
    /// When it began.
    pub start: UnixMs,
    /// When it was last reported, to within an hour.
    pub heard: UnixMs,
    /// The stanza id of the first message that reports it.
    pub message: Option<Box<str>>,
    /// Whether it addresses the person who reads the list.
    pub names_reader: bool,
    /// The users' domains of the sites on which it is firing, or else was. Empty for an urgent message.
    pub sites: Vec<String>,
    /// The names of some of the people whom a page for it has reached.
    pub paged: Vec<String>,
    /// The number of those people.
    pub paged_count: usize,
    /// Some of the people who have acknowledged it.
    pub acknowledged_by: Vec<Acknowledger>,
    /// The nick of a person who has closed it.
    pub closed_by: Option<String>,
}

/// A person who has acknowledged an alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledger {
    /// Empty if it is not known.
    pub nick: String,
    /// Whether this is the person who reads the list.
    pub is_reader: bool,
}

/// An alert's name and summary, as one line.
pub fn title(name: &str, summary: &str) -> String {
    let separator = if name.is_empty() || summary.is_empty() { "" } else { ": " };
    format!("{name}{separator}{summary}")
}
