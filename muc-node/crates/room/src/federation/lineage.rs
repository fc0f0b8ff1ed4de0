//! What a room stores about the past of its own log: its [`Access`], its ownership epochs and its former hubs. The epochs
//! show whether the store has lost an entry that a peer names.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_federation::access::{Access, Period, Present, Role};
use warren_federation::{CLOCK_TOLERANCE, MAX_CLOCK_SKEW, Record, Site, is_gone};
use warren_model::{Epoch, Seq, UnixMs};

use crate::state::{Outbox, RoomInfo, RoomLog};

/// Where the audit begins. Before that, the room has not stored its refusals, nor every time in which it was not shared.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct AuditStart {
    pub after: Seq,
    pub time: UnixMs,
}

/// The meaning of a sequence id that this room has issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Located {
    /// The holder of the id has processed the entries up to this position.
    At(Seq),
    /// A restore or a database failover has cut the log after this position or an earlier one, and the entry was lost.
    LostAfter(Seq),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Lineage {
    #[serde(flatten)]
    pub access: Access,
    /// When an earlier room at this address was destroyed, with a margin for clock offsets that are too small to measure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destroyed_at: Option<UnixMs>,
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
    /// The ownership epochs, oldest first, each with the last position that was logged before it. None is forgotten,
    /// because a peer can return with an id from any. Only a restart or a move of the room adds one, of about 10 bytes.
    epochs: Vec<(Epoch, Seq)>,
    /// The position of the latest cut that the room has announced.
    announced_cut: Option<Seq>,
    #[serde(default)]
    pub audit_start: AuditStart,
    #[serde(skip)]
    has_changed: bool,
    #[serde(skip)]
    has_ended_period: bool,
}

impl Record for Lineage {
    const KIND: &str = "lineage";
}

impl Lineage {
    /// Passes the sites with which the room is shared now to [`Access::update`].
    pub(super) fn update_access(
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

    /// Called when the room is created at the address of a destroyed one.
    pub(super) fn record_predecessor(&mut self, destroyed_at: UnixMs, info: &RoomInfo, outbox: &mut Outbox) {
        self.destroyed_at = Some(destroyed_at.plus(CLOCK_TOLERANCE).min(outbox.now().wall));
        self.has_changed = true;
        self.save_changes(info, outbox);
    }

    /// The first timestamp that no message of an earlier room can have. An archive has the stamps of all sites' clocks.
    pub(super) fn first_own_stamp(&self) -> UnixMs {
        self.destroyed_at.map_or(UnixMs(0), |time| time.plus(MAX_CLOCK_SKEW))
    }

    /// Whether a site's period has ended since the last call.
    pub(super) fn take_ended_period(&mut self) -> bool {
        std::mem::take(&mut self.has_ended_period)
    }

    /// Returns true once for a record whose periods ignore the room's members.
    pub(super) fn take_unrecorded_exclusions(&mut self) -> bool {
        std::mem::take(&mut self.ignores_members)
    }

    /// Called when a peer reveals that the store has lost data. An open recovery has already allowed for that.
    pub(super) fn on_loss(&mut self, info: &RoomInfo, outbox: &mut Outbox) {
        if !self.is_recovering(info) {
            self.doubt_all_periods(info, false, outbox);
        }
    }

    /// Called whenever the site's recovery includes this room.
    pub(super) fn on_recovery(&mut self, info: &RoomInfo, is_promoted: bool, outbox: &mut Outbox) {
        if !self.is_recovering(info) {
            self.recovery = info.site().recovery.as_ref().map(|recovery| recovery.id.clone());
            self.has_changed = true;
            self.doubt_all_periods(info, is_promoted, outbox);
        }
    }

    fn is_recovering(&self, info: &RoomInfo) -> bool {
        info.site().recovery.as_ref().is_some_and(|open| Some(&open.id) == self.recovery.as_ref())
    }

    fn doubt_all_periods(&mut self, info: &RoomInfo, is_promoted: bool, outbox: &mut Outbox) {
        let sites: Vec<_> = self.access.periods().map(|(site, _)| site.into()).collect();
        self.doubt_periods(&sites, info, is_promoted);
        self.save_changes(info, outbox);
    }

    fn doubt_periods(&mut self, sites: &[Box<str>], info: &RoomInfo, is_promoted: bool) {
        let released = info.site().recovery.as_ref().map(|recovery| &recovery.released);
        // A standby has the periods from its hub's offer.
        for site in sites.iter().filter(|_| info.primary().is_none()) {
            if released.is_some_and(|released| released.contains(site)) {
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

    pub(super) fn is_former_hub(&self, room: &BareJid) -> bool {
        self.hubs.get(room.domain().as_str()) == Some(&true)
    }

    /// Whether `new` is on a hub, and `old` on a former one.
    pub(super) fn replaces_hub(&self, new: &BareJid, old: &BareJid) -> bool {
        self.is_former_hub(old) && self.hubs.contains_key(new.domain().as_str())
    }

    /// Gives `site` the period of the departed hub, whose place it has taken on the route to a room's members.
    pub(super) fn inherit(&mut self, site: &str) {
        if let Some(departed) = self.departed {
            self.access.inherit(site, departed);
        }
    }

    /// Stores the changes along with a new log entry. Until the log grows, a reload derives the same state, so a quiet
    /// room writes nothing.
    pub(super) fn on_append(&mut self, info: &RoomInfo, log: &RoomLog, outbox: &mut Outbox) {
        if self.epochs.last().map_or(self.access.periods().next().is_some(), |(epoch, _)| *epoch != info.epoch()) {
            self.epochs.push((info.epoch(), log.loaded_head()));
            self.has_changed = true;
        }
        self.save_changes(info, outbox);
    }

    pub(super) fn save_changes(&mut self, info: &RoomInfo, outbox: &mut Outbox) {
        if std::mem::take(&mut self.has_changed) | self.access.take_changed() {
            self.save(info.jid(), outbox);
        }
    }

    /// Decodes a sequence id. Returns `None` if it belongs to another room, or to a destroyed room of the same address.
    /// `acked` is the stored position up to which the holder of the id has acknowledged the log.
    pub(super) fn locate(&self, info: &RoomInfo, log: &RoomLog, id: &str, acked: Seq) -> Option<Located> {
        let (epoch, seq) = info.keys().decode(id.trim_end_matches('-'))?;
        let end_of_epoch = match self.epochs.iter().find(|(later, _)| *later > epoch) {
            Some((_, before)) => *before,
            None if epoch == info.epoch() => log.head(),
            None => log.loaded_head(),
        };
        // New entries reuse the positions of lost ones, in an epoch that may be higher or lower. The id of an epoch in
        // which this log has no entry is intact only if it names the head of that time.
        let has_no_entries = epoch != info.epoch()
            && self.epochs.first().is_some_and(|(first, _)| *first < epoch)
            && self.epochs.iter().all(|(written, _)| *written != epoch);
        let is_replaced = has_no_entries && acked < seq && seq < end_of_epoch && !id.ends_with('-');
        Some(if seq > end_of_epoch || is_replaced || epoch > info.epoch() && seq > acked {
            Located::LostAfter(end_of_epoch)
        } else if id.ends_with('-') {
            // The id is that of the first of two stanzas for one entry, such as a nickname change.
            Located::At(Seq(seq.0.saturating_sub(1)))
        } else {
            Located::At(seq)
        })
    }

    /// The lowest position after which the log may have been cut, if it is intact up to the position `intact`. A cut is
    /// followed by a new epoch.
    pub(super) fn earliest_cut(&self, intact: Seq) -> Option<Seq> {
        self.epochs.iter().map(|(_, before)| *before).find(|before| *before >= intact)
    }

    /// The position that the id `h` acknowledges, unless the id is foreign or its entry was lost.
    pub(super) fn acked_position(&self, info: &RoomInfo, log: &RoomLog, h: &str) -> Option<Seq> {
        match self.locate(info, log, h, Seq(0))? {
            Located::At(seq) => Some(seq),
            Located::LostAfter(_) => None,
        }
    }

    /// Returns true only once for each cut, although every peer reveals it.
    pub(super) fn is_new_cut(&mut self, after: Seq) -> bool {
        let is_new = self.announced_cut.replace(after) != Some(after);
        self.has_changed |= is_new;
        is_new
    }
}
