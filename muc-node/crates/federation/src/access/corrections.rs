//! Moves the start of a site's current period. A room that has lost its data, or has taken another room's place, starts
//! each period too late. It learns the real start from the other one of a hub and its standby.

use warren_model::{Seq, UnixMs};

use super::{Access, Period, Present};

impl Access {
    /// Extends a site's new period back to the position `loss`, at which the room has forgotten the site's members.
    /// A withdrawal since then was an error, because the site has had members all the time.
    pub fn undo_withdrawal(&mut self, site: &str, loss: Seq) {
        if let Some(period) = self.current.get_mut(site) {
            period.joined_after = period.joined_after.into_iter().chain([loss]).min();
            self.has_changed = true;
        }
    }

    /// On a standby: adopts the period of the hub, which starts at the time `since`. `before` is the position before the
    /// first message of the join history from that time on, if there is one.
    pub fn adopt(&mut self, site: &str, since: UnixMs, before: Option<Seq>, present: Present) {
        if let Some(period) = self.current.get_mut(site) {
            let Present { head, last_at, .. } = present;
            *period =
                Period { head, last_at, history: before, since: Some(since), is_backdated: true, ..Period::default() };
            self.has_changed = true;
        }
    }

    /// Gives a site the period of another one, whose place it has taken, if that starts earlier.
    pub fn inherit(&mut self, site: &str, earlier: Period) {
        if let Some(period) = self.current.get_mut(site).filter(|period| earlier.head < period.head) {
            *period =
                Period { joined_after: period.joined_after.into_iter().chain(earlier.joined_after).min(), ..earlier };
            self.has_changed = true;
        }
    }
}
