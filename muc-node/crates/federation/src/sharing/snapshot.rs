//! What a copy knows about the original room: its identity, its settings and its affiliations.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use warren_model::{Affiliation, AffiliationRow, RoomConfig};
use warren_xmpp::{ChildRef, Content, El, ns};

use super::signal::{Header, element, id_of, version_of};
use super::terms::{self, Assembly};
use crate::Version;

/// An affiliation as the original room has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub value: Affiliation,
    /// A manifest, a group or a service-wide ban sets it, so no recovery does.
    pub is_declared: bool,
}

impl Entry {
    pub fn of(row: &AffiliationRow, config: &RoomConfig) -> Self {
        Self { value: row.value, is_declared: row.managed && config.owners.user_created.is_none() }
    }

    pub fn plain(value: Affiliation) -> Self {
        Self { value, is_declared: false }
    }

    pub fn to_element(self, user: &BareJid) -> El {
        self.named(if self.value == Affiliation::Outcast { "outcast" } else { "member" }, user)
    }

    pub fn named(self, name: &str, user: &BareJid) -> El {
        El::new(name)
            .attr("jid", user.as_str())
            .attr_opt("as", (self.value > Affiliation::Member).then_some(self.value.as_str()))
            .attr_opt("declared", self.is_declared.then_some("true"))
    }
}

/// The parts of an offer that a copy keeps beside its own settings and affiliations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Notes {
    /// The `<settings/>` before the copy's own restrictions.
    pub settings: ByteBuf,
    /// No manifest declares the original room. The entries then include the users of its own site.
    pub is_created: bool,
    /// The source is itself a copy, of a room that no manifest declares.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub relays_created: bool,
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
            "relays-created" => self.relays_created = true,
            "created" => {
                self.is_created = true;
                self.members_may_invite = item.attr("invites").is_some();
            }
            "member" | "outcast" | "local" => {
                let applied = if item.name == "outcast" { Affiliation::Outcast } else { Affiliation::Member };
                let value = item.attr("as").and_then(|name| Affiliation::parse(&name)).unwrap_or(applied);
                let entry = Entry { value, is_declared: item.attr("declared").is_some() };
                if item.name == "local" || entry != Entry::plain(applied) {
                    self.entries.extend(terms::read_address(item, "jid").map(|user| (user, entry)));
                }
            }
            _ => {}
        }
    }

    /// The affiliation in the original room of an entry that is offered as a member or an outcast.
    pub fn ranked(&self, user: &BareJid, offered: Affiliation) -> Affiliation {
        match self.entries.get(user) {
            Some(entry) if offered == Affiliation::Member && user.node().is_some() => entry.value.max(offered),
            _ => offered,
        }
    }

    /// `config` with the original room's settings.
    pub fn applied_to(&self, mut config: RoomConfig) -> RoomConfig {
        for settings in Content::parse(&self.settings).unwrap_or_default().iter() {
            terms::apply_settings(&settings, &mut config);
        }
        config
    }

    #[must_use]
    pub fn with_entries<'a>(mut self, applied: impl Iterator<Item = (&'a BareJid, Affiliation)>) -> Self {
        for (user, value) in applied {
            self.entries.entry(user.clone()).or_insert(Entry::plain(value));
        }
        self
    }
}

pub fn serialised_settings(config: &RoomConfig) -> ByteBuf {
    ByteBuf::from(terms::settings_element(config, config.members_only).to_bytes().to_vec())
}

pub fn created_element(members_may_invite: bool) -> El {
    El::new("created").attr_opt("invites", members_may_invite.then_some("true"))
}

/// The room as a copy knew it before its source lost data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    /// The session of the original room.
    pub origin: String,
    /// See [`Source::lost`](super::Source::lost).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// The version of the offer, which is also its time by the source's clock.
    pub version: Version,
    /// Holds all entries.
    pub notes: Notes,
}

impl Snapshot {
    /// Returns `None` if the copy knows nothing that the source has lost.
    pub fn read(header: &Header, last_items: &Content, state: Assembly) -> Option<Self> {
        let version = version_of(&last_items.find("copy", ns::WARREN_FMUC)?.attr("offer")?)?;
        let mut notes = state.notes.with_entries(state.entries.iter().map(|(user, value)| (user, *value)));
        notes.service_bans = state.delegation.map_or_default(|delegation| delegation.bans);
        Some(Self { origin: header.origin.clone()?, lost: header.lost.clone(), version, notes })
    }

    pub fn to_parts(&self) -> Vec<El> {
        let config = self.notes.applied_to(RoomConfig::default());
        let items = std::iter::once(terms::settings_element(&config, config.members_only))
            .chain(self.notes.is_created.then(|| created_element(self.notes.members_may_invite)))
            .chain(self.notes.entries.iter().map(|(user, entry)| entry.to_element(user)))
            .chain(self.notes.service_bans.iter().map(|user| El::new("service-ban").attr("jid", user.as_str())))
            .chain([El::new("copy").attr("offer", id_of(self.version))]);
        let header = Header { origin: Some(self.origin.clone()), lost: self.lost.clone(), ..Header::default() };
        terms::split(|| header.add_to(element("state")), items)
    }
}
