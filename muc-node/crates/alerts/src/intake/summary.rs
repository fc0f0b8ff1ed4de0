//! The text of a message that combines several notifications.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Status;

const MAX_LINES: usize = 10;
const MAX_LINE_CHARS: usize = 160;

/// The numbers of changed alerts, and the most important of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The critical alerts that have begun.
    pub paging: usize,
    /// The warnings that have begun.
    pub quiet: usize,
    /// The alerts that have ended.
    pub resolved: usize,
    /// One line for each of the first alerts.
    pub lines: Vec<(Status, String)>,
}

impl Summary {
    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub(super) fn add(&mut self, status: Status, name: &str, summary: &str) {
        *match status {
            Status::Paging => &mut self.paging,
            Status::Quiet => &mut self.quiet,
            Status::Resolved => &mut self.resolved,
        } += 1;
        let mut line = crate::title(name, summary);
        if let Some((end, _)) = line.char_indices().nth(MAX_LINE_CHARS) {
            line.replace_range(end.., "…");
        }
        self.merge(Self { lines: vec![(status, line)], ..Self::default() });
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.paging += other.paging;
        self.quiet += other.quiet;
        self.resolved += other.resolved;
        self.lines.extend(other.lines);
        self.lines.sort_by_key(|(status, _)| *status);
        self.lines.truncate(MAX_LINES);
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let firing = self.paging + self.quiet;
        match (firing, self.resolved) {
            (0, resolved) => write!(f, "[RESOLVED:{resolved}]")?,
            (firing, 0) => write!(f, "[FIRING:{firing}]")?,
            (firing, resolved) => write!(f, "[FIRING:{firing}, RESOLVED:{resolved}]")?,
        }
        for (status, line) in &self.lines {
            let prefix = if *status == Status::Resolved && firing > 0 { "resolved: " } else { "" };
            write!(f, "\n- {prefix}{line}")?;
        }
        match (firing + self.resolved).saturating_sub(self.lines.len()) {
            0 => Ok(()),
            more => write!(f, "\n- and {more} more"),
        }
    }
}
