//! Stores a room's [`Access`], and corrects its periods after a loss of data or a change of the hub.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::access::{Access, Period, Present, Role};
use warren_federation::{Record, Site, is_gone};

use crate::state::{Outbox, RoomInfo};

#[derive(Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(in crate::federation) struct StoredAccess {
    #[serde(flatten)]
    access: Access,
    /// Set by a migration: the periods have not ended when a site lost its last member.
    #[serde(default)]
    ignores_members: bool,
    /// The latest recovery that has included this room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    recovery: Option<Box<str>>,
    /// The hubs of this site that have taken part, each with whether it has stopped being a peer.
    #[serde(default)]
    hubs: BTreeMap<Box<str>, bool>,
    /// The earliest period of a hub that has since stopped being a peer.
    departed: Option<Period>,
    #[serde(skip)]
    has_changed: bool,
    #[serde(skip)]
    has_ended_period: bool,
    /// A recovery has included the room since it was loaded, so no restore can precede the next one.
    #[serde(skip)]
    has_recovered: bool,
}

impl Record for StoredAccess {
    const KIND: &str = "access";
}

impl Deref for StoredAccess {
    type Target = Access;

    fn deref(&self) -> &Access {
        &self.access
    }
}

impl DerefMut for StoredAccess {
    fn deref_mut(&mut self) -> &mut Access {
        &mut self.access
    }
}

impl StoredAccess {
    /// Passes the sites with which the room is shared now to [`Access::update`].
    pub(super) fn update_periods(
        &mut self,
        shared: &BTreeSet<Box<str>>,
        present: Present,
        role_of: impl Fn(&str) -> Role,
        info: &RoomInfo,
    ) {
        self.update_hubs(shared, info.site());
        let gone = self.access.periods().filter(|(site, _)| self.hubs.get(*site) == Some(&true));
        self.departed = gone.map(|(_, period)| period).chain(self.departed).min_by_key(|period| period.head);
        self.has_ended_period |= self.access.periods().any(|(site, _)| !shared.contains(site));
        let new: Vec<_> = shared.iter().filter(|site| self.access.period(site).is_none()).cloned().collect();
        self.access.update(shared, present, role_of);
        // A period that starts during a recovery may continue one that the room has forgotten.
        if self.is_recovering(info) {
            self.doubt_periods(&new, info, false);
        }
        let shares = info.shares();
        self.access.update_source(!shares.is_copy() || shares.source().is_some(), present.head);
    }

    /// Whether a site's period has ended since the last call.
    pub(in crate::federation) fn take_ended_period(&mut self) -> bool {
        std::mem::take(&mut self.has_ended_period)
    }

    /// Returns true once for a record whose periods ignore the room's members.
    pub(super) fn take_unrecorded_exclusions(&mut self) -> bool {
        std::mem::take(&mut self.ignores_members)
    }

    /// Called when a peer reveals that the store has lost data. An open recovery has already allowed for that.
    pub(in crate::federation) fn on_loss(&mut self, info: &RoomInfo, outbox: &mut Outbox) {
        if !self.is_recovering(info) {
            let sites: Vec<_> = self.access.periods().map(|(site, _)| site.into()).collect();
            self.doubt_periods(&sites, info, false);
            self.save_changes(info, outbox);
        }
    }

    /// Called whenever the site's recovery includes this room.
    pub(in crate::federation) fn on_recovery(&mut self, info: &RoomInfo, is_promoted: bool, outbox: &mut Outbox) {
        if !self.is_recovering(info) {
            self.recovery = info.site().recovery.as_ref().map(|recovery| recovery.id.clone());
            self.has_changed = true;
            let is_repeated = std::mem::replace(&mut self.has_recovered, true);
            let sites = self.access.periods().map(|(site, _)| site);
            let sites: Vec<_> = sites.filter(|site| !is_repeated || is_released(site, info)).map(Box::from).collect();
            self.doubt_periods(&sites, info, is_promoted);
            self.save_changes(info, outbox);
        }
    }

    fn is_recovering(&self, info: &RoomInfo) -> bool {
        info.site().recovery.as_ref().is_some_and(|open| Some(&open.id) == self.recovery.as_ref())
    }

    fn doubt_periods(&mut self, sites: &[Box<str>], info: &RoomInfo, is_promoted: bool) {
        // A standby has the periods from its hub's offer.
        for site in sites.iter().filter(|_| info.primary().is_none()) {
            if is_released(site, info) {
                self.access.release(site, is_promoted);
            } else {
                self.access.doubt(site);
            }
        }
    }

    fn update_hubs(&mut self, permitted: &BTreeSet<Box<str>>, site: &Site) {
        let hubs = site.peers.values().filter(|peer| peer.subscribe || peer.standby_of().is_some());
        for hub in hubs.filter(|hub| permitted.contains(&hub.domain)) {
            self.has_changed |= self.hubs.insert(hub.domain.clone(), false).is_none();
        }
        for (hub, has_departed) in &mut self.hubs {
            *has_departed = is_gone(hub, site);
        }
    }

    pub(in crate::federation) fn is_former_hub(&self, room: &BareJid) -> bool {
        self.hubs.get(room.domain().as_str()) == Some(&true)
    }

    /// Whether `new` is on a hub, and `old` on a former one.
    pub(in crate::federation) fn replaces_hub(&self, new: &BareJid, old: &BareJid) -> bool {
        self.is_former_hub(old) && self.hubs.contains_key(new.domain().as_str())
    }

    /// Gives `site` the period of the departed hub, whose place it has taken on the route to a room's members.
    pub(in crate::federation) fn inherit_from_departed_hub(&mut self, site: &str) {
        if let Some(departed) = self.departed {
            self.access.inherit(site, departed);
        }
    }

    pub(in crate::federation) fn save_changes(&mut self, info: &RoomInfo, outbox: &mut Outbox) {
        if std::mem::take(&mut self.has_changed) | self.access.take_changed() {
            self.save(info.jid(), outbox);
        }
    }
}

fn is_released(site: &str, info: &RoomInfo) -> bool {
    info.site().recovery.as_ref().is_some_and(|recovery| recovery.released.contains(site))
}
