//! What a copy can tell its source about the room after a loss: the identity, the settings and the affiliations.
//!
//! The source's administrator may start the recovery after its first offers have replaced all that. A copy therefore
//! saves its state before it follows a source that has evidently lost data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use warren_model::{Affiliation, AffiliationRow, RoomConfig, UnixMs};
use warren_xmpp::{ChildRef, Content, El, ns};

use super::signal::{Header, element, id_of, version_of};
use super::terms::{self, Assembly};
use super::{CopyKind, Source};
use crate::feature::affiliation;
use crate::federation::Federation;
use crate::federation::records::Record;
use crate::federation::versioned::Version;

/// How long a copy keeps the state from before a loss.
const LIFETIME: Duration = Duration::from_hours(30 * 24);

/// An affiliation as the original room has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub value: Affiliation,
    /// A manifest or a group grants it, so no recovery does.
    pub is_declared: bool,
}

impl Entry {
    pub(super) fn of(row: &AffiliationRow, config: &RoomConfig) -> Self {
        Self { value: row.value, is_declared: row.managed && config.owners.user_created.is_none() }
    }

    pub(super) fn plain(value: Affiliation) -> Self {
        Self { value, is_declared: false }
    }

    pub(super) fn to_element(self, user: &BareJid) -> El {
        self.named(if self.value == Affiliation::Outcast { "outcast" } else { "member" }, user)
    }

    pub(super) fn named(self, name: &str, user: &BareJid) -> El {
        El::new(name)
            .attr("jid", user.as_str())
            .attr_opt("as", (self.value > Affiliation::Member).then_some(self.value.as_str()))
            .attr_opt("declared", self.is_declared.then_some("true"))
    }
}

/// The parts of an offer that a copy keeps beside its own settings and affiliations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    /// The `<settings/>` before the copy's own restrictions.
    settings: ByteBuf,
    /// No manifest declares the original room. The entries then include the users of its own site.
    pub is_created: bool,
    pub members_may_invite: bool,
    /// The source lets owners and admins act from this copy.
    pub grants_ranks: bool,
    pub entries: BTreeMap<BareJid, Entry>,
    /// Empty except in an [`Snapshot`] of the standby.
    pub service_bans: BTreeSet<BareJid>,
}

impl Notes {
    pub(super) fn read(&mut self, item: &ChildRef<'_>) {
        match item.name {
            "settings" => {
                let mut config = RoomConfig::default();
                terms::apply_settings(item, &mut config);
                self.settings = serialised_settings(&config);
            }
            "remote-owners" => self.grants_ranks = true,
            "created" => {
                self.is_created = true;
                self.members_may_invite = item.attr("invites").is_some();
            }
            "member" | "outcast" | "local" => {
                let applied = if item.name == "outcast" { Affiliation::Outcast } else { Affiliation::Member };
                let value = item.attr("as").and_then(|name| Affiliation::parse(&name)).unwrap_or(applied);
                let entry = Entry { value, is_declared: item.attr("declared").is_some() };
                if item.name == "local" || entry != Entry::plain(applied) {
                    self.entries.extend(terms::address(item, "jid").map(|user| (user, entry)));
                }
            }
            _ => {}
        }
    }

    /// The affiliation in the original room of an entry that is offered as a member or an outcast.
    pub(super) fn ranked(&self, user: &BareJid, offered: Affiliation) -> Affiliation {
        match self.entries.get(user) {
            Some(entry) if offered == Affiliation::Member && user.node().is_some() => entry.value.max(offered),
            _ => offered,
        }
    }

    /// `config` with the original room's settings.
    pub(super) fn applied_to(&self, mut config: RoomConfig) -> RoomConfig {
        for settings in Content::parse(&self.settings).unwrap_or_default().iter() {
            terms::apply_settings(&settings, &mut config);
        }
        config
    }

    fn with_entries<'a>(mut self, applied: impl Iterator<Item = (&'a BareJid, Affiliation)>) -> Self {
        for (user, value) in applied {
            self.entries.entry(user.clone()).or_insert(Entry::plain(value));
        }
        self
    }
}

pub(super) fn serialised_settings(config: &RoomConfig) -> ByteBuf {
    ByteBuf::from(terms::settings_element(config, config.members_only).to_bytes().to_vec())
}

pub(super) fn created_element(members_may_invite: bool) -> El {
    El::new("created").attr_opt("invites", members_may_invite.then_some("true"))
}

/// The room as a copy knew it before its source lost data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Snapshot {
    /// The session of the original room.
    pub origin: String,
    /// The version of the offer, which is also its time by the source's clock.
    pub version: Version,
    /// Holds all entries.
    pub notes: Notes,
}

impl Snapshot {
    /// Returns `None` if the copy knows nothing that the source has lost.
    pub(super) fn read(header: &Header, last_items: &Content, state: Assembly) -> Option<Self> {
        let version = version_of(&last_items.find("copy", ns::WARREN_FMUC)?.attr("offer")?)?;
        let mut notes = state.notes.with_entries(state.entries.iter().map(|(user, value)| (user, *value)));
        notes.service_bans = state.delegation.map(|delegation| delegation.bans).unwrap_or_default();
        Some(Self { origin: header.origin.clone()?, version, notes })
    }

    fn to_parts(&self) -> Vec<El> {
        let config = self.notes.applied_to(RoomConfig::default());
        let items = std::iter::once(terms::settings_element(&config, config.members_only))
            .chain(self.notes.is_created.then(|| created_element(self.notes.members_may_invite)))
            .chain(self.notes.entries.iter().map(|(user, entry)| entry.to_element(user)))
            .chain(self.notes.service_bans.iter().map(|user| El::new("service-ban").attr("jid", user.as_str())))
            .chain([El::new("copy").attr("offer", id_of(self.version))]);
        terms::split(|| element("state").attr("origin", &self.origin), items)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SavedSnapshot {
    pub snapshot: Snapshot,
    pub source: BareJid,
    saved_at: UnixMs,
}

impl Record for SavedSnapshot {
    const KIND: &str = "snapshot";
}

impl Source {
    /// Whether the sender of `header` has taken the place of the original room or of the hub, or has lost the copy's
    /// version.
    pub(super) fn is_replaced_by(&self, header: &Header) -> bool {
        let is_new_hub = self.kind == CopyKind::Followed && self.session.is_some() && self.session != header.session;
        let is_overridden = header
            .overrides
            .filter(|(after, _)| Some(*after) != self.overrides_after)
            .is_some_and(|(after, before)| after < self.version() && self.version() < before);
        is_new_hub || is_overridden || !self.is_same_room(header)
    }

    fn knows_more_than(&self, header: &Header, id: Option<&str>) -> bool {
        self.is_replaced_by(header) || id.and_then(version_of).is_some_and(|it| header.may_predate(it, self.version()))
    }
}

impl Federation<'_> {
    fn current_snapshot(&self) -> Option<Snapshot> {
        let source = self.room.info.shares().active_source()?;
        let mut notes = source.notes.clone().with_entries(self.offered_entries().map(|row| (&row.jid, row.value)));
        if notes.settings.is_empty() {
            // Release 0.2.0 has stored the offer.
            notes.settings = serialised_settings(self.room.info.config());
        }
        notes.service_bans =
            self.room.info.shares().delegation().map(|delegation| delegation.bans.clone()).unwrap_or_default();
        Some(Snapshot { origin: source.original()?.clone(), version: source.version(), notes })
    }

    pub(super) fn save_snapshot(&mut self) {
        let Some((snapshot, source)) = self.current_snapshot().zip(self.room.info.shares().source().cloned()) else {
            return;
        };
        let saved = SavedSnapshot { snapshot, source, saved_at: self.now.wall };
        saved.save(self.room.info.jid(), &mut self.room.outbox);
        self.room.federation.sharing.saved = Some(Box::new(saved));
    }

    pub(super) fn expire_snapshot(&mut self) {
        let now = self.room.info.site().expiry_time(self.now.wall);
        if self.room.federation.sharing.saved.take_if(|saved| now.since(saved.saved_at) > LIFETIME).is_some() {
            SavedSnapshot::delete(self.room.info.jid(), &mut self.room.outbox);
        }
    }

    /// Keeps a recovery from returning the membership of an erased user.
    pub(super) fn forget_in_snapshot(&mut self, user: &BareJid) {
        if self.room.affiliations.get(user).is_none() {
            self.store_source(|source| source.notes.entries.retain(|known, _| known != user));
        }
        if let Some(saved) = &mut self.room.federation.sharing.saved
            && saved.snapshot.notes.entries.get(user).is_some_and(|entry| entry.value != Affiliation::Outcast)
        {
            saved.snapshot.notes.entries.remove(user);
            saved.save(self.room.info.jid(), &mut self.room.outbox);
        }
    }

    /// Responds with the copy's state instead of following a recovering source that lacks it. Returns whether it has.
    pub(super) fn informs_recovering_source(&mut self, peer: &BareJid, id: Option<&str>, header: &Header) -> bool {
        let source = self.room.info.shares().active_source();
        let must_inform = header.is_recovering && source.is_some_and(|source| source.knows_more_than(header, id));
        if must_inform {
            self.send_state(peer, id, header);
        }
        must_inform
    }

    pub(super) fn send_state(&mut self, peer: &BareJid, id: Option<&str>, header: &Header) {
        self.follow_new_hub(peer, header);
        self.expire_snapshot();
        let source = self.room.info.shares().source.as_ref();
        let Some(source) = source.filter(|it| it.room == *peer && self.policy().is_allowed_peer(peer)) else { return };
        let stored = id_of(source.version());
        let parts = if source.knows_more_than(header, id) {
            self.room.federation.sharing.has_sent_state = true;
            self.current_snapshot().map(|snapshot| snapshot.to_parts())
        } else {
            self.room.federation.sharing.saved.as_ref().map(|saved| saved.snapshot.to_parts())
        };
        for part in parts.unwrap_or_else(|| vec![element("state").child(El::new("settings"))]) {
            self.offers().send_signal(peer, Some(&stored), part);
        }
    }

    /// Makes the bans of this site's users its own, if a new source merely does not know them.
    pub(super) fn keep_forgotten_bans(&mut self, offered: &BTreeMap<BareJid, Affiliation>) {
        let home = &self.room.info.site().home_domains;
        let bans = self.offered_entries().filter(|row| row.value == Affiliation::Outcast).map(|row| &row.jid);
        let is_forgotten = |user: &&BareJid| home.contains(user.domain().as_str()) && !offered.contains_key(*user);
        for user in bans.filter(is_forgotten).cloned().collect::<Vec<_>>() {
            affiliation::set(self.room, &user, Affiliation::Outcast, None, None, false);
        }
    }
}
