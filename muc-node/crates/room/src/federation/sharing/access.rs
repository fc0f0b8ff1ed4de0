//! Makes a copy apply a loss of access before it shows any later message.
//!
//! Until the copy has confirmed an offer that narrows access, each message for it names that offer and follows it on the
//! link. If the offer is lost, the copy treats such a message as lost too, and the resync repeats both.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_federation::sharing::{Delegation, Entry, element, id_of};
use warren_federation::{Event, Loss, Version};
use warren_model::fault::injected;
use warren_model::{Affiliation, AffiliationRow, PeeringState, RoomConfig};
use warren_xmpp::El;

use super::{Offers, Sharing};
use crate::federation::PeerFeature;

/// The hash of an entry's address. Records thus keep no address of an erased user.
pub(super) type Key = u64;

/// Stands for everybody without an entry. A members-only room bans this key.
pub(super) const EVERYBODY: Key = 0;

pub(super) fn key_of(user: &BareJid) -> Key {
    hash(user.as_str())
}

fn hash(text: &str) -> Key {
    Sha256::digest(text).iter().take(8).fold(0, |key, byte| (key << 8) | Key::from(*byte))
}

/// The entries of an offer, by their addresses.
pub(super) type Entries<'a> = BTreeMap<&'a BareJid, Entry>;

pub(super) fn entries_of<'a>(rows: impl IntoIterator<Item = &'a AffiliationRow>, config: &RoomConfig) -> Entries<'a> {
    rows.into_iter().map(|row| (&row.jid, Entry::of(row, config))).collect()
}

/// Lets service-wide bans override the entries that they cover. They count as declared, so that no recovery turns them
/// into bans from the room.
pub(super) fn with_service_bans<'a>(mut entries: Entries<'a>, bans: impl Iterator<Item = &'a BareJid>) -> Entries<'a> {
    const BANNED: Entry = Entry { value: Affiliation::Outcast, is_declared: true };
    let mut banned = BTreeSet::new();
    for user in bans {
        entries.entry(user).or_insert(BANNED);
        banned.insert(user.as_str());
    }
    for (user, entry) in entries.iter_mut().filter(|(_, entry)| entry.value != Affiliation::Outcast) {
        if banned.contains(user.as_str()) || banned.contains(user.domain().as_str()) {
            *entry = BANNED;
        }
    }
    entries
}

/// The members and the bans that an offer contains.
#[derive(Clone, Debug, Default)]
pub(super) struct Access(BTreeMap<Key, Affiliation>);

impl Access {
    pub(super) fn new(entries: &Entries<'_>, is_members_only: bool) -> Self {
        let entries = entries.iter().map(|(user, entry)| (key_of(user), entry.value.min(Affiliation::Member)));
        Self(entries.chain(is_members_only.then_some((EVERYBODY, Affiliation::Outcast))).collect())
    }

    /// Counts each site as a member who leaves whenever its own offer narrows. The standby thus learns of that before
    /// it can relay a later message.
    pub(super) fn with_delegation(mut self, delegation: Option<&Delegation>) -> Self {
        let Some(delegation) = delegation else { return self };
        let sites = delegation.sites.iter().map(|(site, terms)| format!("{site} {}", terms.requires));
        let admitted = sites.chain(delegation.admits_users.then(String::new));
        self.0.extend(admitted.map(|name| (hash(&name), Affiliation::Member)));
        self.0.extend(delegation.bans.iter().map(|user| (hash(&format!("{user} service")), Affiliation::Outcast)));
        self
    }

    pub(super) fn get(&self, key: Key) -> Affiliation {
        self.0.get(&key).copied().unwrap_or(Affiliation::None)
    }

    /// The entries that differ in `next`, with their old and their new value.
    pub(super) fn changes<'a>(&'a self, next: &'a Self) -> impl Iterator<Item = (Key, Affiliation, Affiliation)> {
        let keys = self.0.keys().chain(next.0.keys().filter(|key| !self.0.contains_key(key)));
        keys.map(|key| (*key, self.get(*key), next.get(*key))).filter(|(_, old, new)| old != new)
    }
}

impl Sharing<'_> {
    /// Whether this room may handle a message from `peer` that requires this version of the offer.
    pub(super) fn admits_message_of(&mut self, peer: &BareJid, required: Version) -> bool {
        let shares = self.room.info.shares();
        let Some(source) = shares.active_source().filter(|_| self.room.info.policy().follows(peer)) else {
            return true;
        };
        let stored = if source.room == *peer { source.version() } else { shares.enforced_version() };
        if stored >= required {
            self.room.federation.sharing.has_heard_source |= self.room.federation.has_active_uplink_to(peer);
            return true;
        }
        if matches!(self.room.federation.peering_state(peer), Some(PeeringState::Syncing | PeeringState::Up)) {
            self.room.joins().drive_peering(peer, Event::Lost(Loss::Gap));
        }
        false
    }
}

impl PeerFeature<'_, Offers> {
    /// The element that a message for `peer` needs, if any. Sends the offer first, unless it is already on its way.
    pub(in crate::federation) fn require_offer(&mut self, peer: &BareJid) -> Option<El> {
        if injected(self.room.hooks.faults().offer_not_required) {
            return None;
        }
        if self.room.info.primary().is_some() {
            return self.require_restriction(peer);
        }
        let version = self.required_version(peer)?;
        let timers = self.policy().peer_timers(peer);
        if self.state.by_copy.get_mut(peer)?.state.flush(timers, self.now) {
            self.send_offer(peer);
        }
        Some(element("requires").attr("offer", id_of(version)))
    }

    /// Repeats an offer that narrows access ahead of the response to the copy's join.
    pub(super) fn prepare_sync_with(&mut self, copy: &BareJid) {
        if self.required_version(copy).is_some()
            && let Some(offer) = self.state.by_copy.get_mut(copy)
        {
            offer.state.hurry(self.now);
            self.require_offer(copy);
        }
    }

    fn required_version(&self, copy: &BareJid) -> Option<Version> {
        let offer = self.state.by_copy.get(copy)?;
        // Until a restored relay receives its source's offer, it sends only its own users' messages.
        let can_decide = self.room.info.shares().source().is_none() || self.room.federation.sharing.has_heard_source;
        offer.unconfirmed_narrowing().max(if can_decide { offer.after_erased_version() } else { None })
    }
}
