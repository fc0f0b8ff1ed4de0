//! Stores how much each party has written into a store that is filling up, so that a restart renews no share.

use std::collections::BTreeMap;

use warren_model::capacity::{Level, StoreSpace};
use warren_store::StoreError;

use super::StoreUrl;

type Shares = BTreeMap<Box<str>, u64>;

/// It connects only when something has changed, so a store with enough space needs no further connection.
pub(super) struct StoredShares {
    url: StoreUrl,
    /// `None` until the store has been read since it last crossed [`Level::Shares`].
    stored: Option<Shares>,
    is_tight: bool,
}

impl StoredShares {
    pub(super) fn new(url: StoreUrl) -> Self {
        Self { url, stored: None, is_tight: false }
    }

    /// Stores what this node has `counted`, or renews all shares if the store has space. Returns the stored shares.
    pub(super) fn update(&mut self, space: StoreSpace, counted: &Shares) -> Result<Shares, StoreError> {
        let is_tight = space.has_reached(Level::Shares);
        if std::mem::replace(&mut self.is_tight, is_tight) != is_tight {
            self.stored = None;
        }
        let has_grown =
            |stored: &Shares, name: &str, bytes: u64| is_tight && stored.get(name).is_none_or(|known| *known < bytes);
        if let Some(stored) = &self.stored
            && !counted.iter().any(|(name, bytes)| has_grown(stored, name, *bytes))
        {
            return Ok(stored.clone());
        }
        let stored = self.url.accounts()?.write(|tx| {
            let stored = tx.shares()?;
            if !is_tight && !stored.is_empty() {
                tx.clear_shares()?;
            }
            for (name, bytes) in counted.iter().filter(|(name, bytes)| has_grown(&stored, name, **bytes)) {
                tx.raise_share(name, *bytes)?;
            }
            tx.shares()
        })?;
        Ok(self.stored.insert(stored).clone())
    }
}
