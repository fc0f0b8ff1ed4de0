//! How full the store is (`docs/reference/limits.md`, "A store that fills up").

/// The space of the store, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreSpace {
    /// What the data takes.
    pub used: u64,
    /// What it can take at most.
    pub capacity: u64,
}

/// A percentage of the store's capacity. Each refuses further writers, which leaves the rest of the space to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The status warns.
    Warning = 70,
    /// Files are refused, and the guests, each foreign domain, each tenant and each peer have only a share of the remaining space.
    Shares = 75,
    /// Guests, foreign domains and the conversations in tenants' rooms are refused.
    Outsiders = 85,
    /// The site's own users are refused, and the peers' messages wait.
    Users = 90,
    /// Alerts are refused. The rest is for acknowledgements and deletions.
    Alerts = 95,
}

impl StoreSpace {
    /// The bytes that can be written before the store reaches `level`.
    pub fn below(self, level: Level) -> u64 {
        (self.capacity / 100 * level as u64).saturating_sub(self.used)
    }

    /// Whether the store is at `level` or above.
    pub fn has_reached(self, level: Level) -> bool {
        self.below(level) == 0
    }
}
