//! A room that has lost data cannot know when it was shared with each site, or withdrawn from it. Neither a site's report
//! nor a clock can tell it. It therefore withholds its recovered entries from a downstream site until its standby confirms
//! the site's period, or the administrator *releases* them.

use serde::{Deserialize, Serialize};
use warren_model::{Seq, UnixMs};

use super::{Access, Period, Reader};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Doubt {
    /// As far as the room knows, the site lacks none of the withheld entries.
    Harmless,
    /// The site's archive has differed since this time.
    Withheld(UnixMs),
    Released,
}

impl Period {
    /// `with_sequence` includes the earlier entries that were not recovered.
    fn released(self, with_sequence: bool) -> Self {
        let joined_after = with_sequence.then_some(Seq(0)).or(self.joined_after);
        Self { since: Some(UnixMs(0)), joined_after, is_backdated: true, ..self }
    }
}

impl Reader<'_, '_> {
    /// What the peer may have after [`Access::release`]. `None` unless the room doubts its period.
    pub fn if_released(self, is_promoted: bool) -> Option<Self> {
        let current = self.current.filter(|_| self.is_doubted)?.released(is_promoted && self.ended.is_empty());
        Some(Self { current: Some(current), is_doubted: false, ..self })
    }
}

impl Access {
    /// Called for each site when the room learns that it has lost data.
    pub fn doubt(&mut self, site: &str) {
        let Some(period) = self.current.get_mut(site) else { return };
        period.is_confirmed = false;
        if !self.is_doubted(site) {
            self.set_doubt(site, Doubt::Harmless);
        }
        self.has_changed = true;
    }

    /// Lets a site have all recovered entries. A room that `is_promoted` has all its earlier ones from the former hub,
    /// and releases those too.
    pub fn release(&mut self, site: &str, is_promoted: bool) {
        let Some(period) = self.current.get_mut(site) else { return };
        *period = period.released(is_promoted && !self.ended.contains_key(site));
        self.set_doubt(site, Doubt::Released);
        self.has_changed = true;
    }

    /// Adopts the start that the standby has kept through this room's loss. A later start follows a withdrawal. An equal
    /// one may only be this room's own, which the standby has adopted, so the earlier entries remain in doubt.
    ///
    /// Returns whether the site may now have more.
    pub fn confirm(&mut self, site: &str, since: UnixMs) -> bool {
        let is_doubted = self.is_doubted(site);
        let Some(period) = self.current.get_mut(site).filter(|it| is_doubted && !it.is_confirmed) else { return false };
        if since != period.since() {
            self.doubts.remove(site);
        }
        *period = Period { since: Some(since), is_confirmed: true, is_backdated: true, ..*period };
        self.has_changed = true;
        true
    }

    /// Called for a site that was once withdrawn. A slow clock can date a later message into that time, so the recovered
    /// entries outside the site's periods are in doubt, even if the room knows those periods.
    pub fn doubt_withdrawal(&mut self, site: &str) {
        if let Some(period) = self.current.get_mut(site).filter(|_| !self.doubts.contains_key(site)) {
            period.is_confirmed = true;
            self.set_doubt(site, Doubt::Harmless);
        }
    }

    /// Whether [`Self::confirm`] could change anything for this site.
    pub fn awaits_confirmation(&self, site: &str) -> bool {
        self.is_doubted(site) && self.period(site).is_some_and(|period| !period.is_confirmed)
    }

    /// Records whether a doubted site seems to lack withheld entries.
    pub fn record_comparison(&mut self, site: &str, lacks_entries: bool, now: UnixMs) {
        match (self.doubts.get(site), lacks_entries) {
            (Some(Doubt::Harmless), true) => self.set_doubt(site, Doubt::Withheld(now)),
            (Some(Doubt::Withheld(_)), false) => self.set_doubt(site, Doubt::Harmless),
            _ => {}
        }
    }

    /// Since when the site has lacked entries that only a release would let it have.
    pub fn withheld_at(&self, site: &str) -> Option<UnixMs> {
        if let Doubt::Withheld(at) = self.doubts.get(site)? { Some(*at) } else { None }
    }

    pub(super) fn is_doubted(&self, site: &str) -> bool {
        self.doubts.get(site).is_some_and(|doubt| *doubt != Doubt::Released)
    }

    /// Called when a site's period ends. Returns whether it was in doubt.
    pub(super) fn end_doubt(&mut self, site: &str) -> bool {
        self.doubts.remove(site).is_some_and(|doubt| doubt != Doubt::Released)
    }

    fn set_doubt(&mut self, site: &str, doubt: Doubt) {
        self.has_changed |= self.doubts.insert(site.into(), doubt) != Some(doubt);
    }
}
