//! The stored state of sharing: the source that a copy follows, and the sites that invitations have admitted.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Affiliation, PeerConfig, RecordRow, Seq};
use warren_xmpp::El;

use super::copy;
use super::delegation::Delegation;
use super::signal::{Header, element, id_of, version_of};
use super::snapshot::Notes;
use crate::{Record, Site, Version};

/// The maximum number of bans that wait for a copy's source.
const MAX_QUEUED_BANS: usize = 256;

/// Why a site has a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyKind {
    /// The site subscribes to its hub's rooms. The copy has the name of its source.
    Followed,
    /// A user of the site, or of a site beyond it, was invited. The copy is called `NAME%DOMAIN`.
    Invited,
}

impl CopyKind {
    pub fn is_accepted_from(self, peer: &PeerConfig) -> bool {
        match self {
            Self::Followed => peer.subscribe,
            Self::Invited => peer.shares_user_rooms,
        }
    }
}

/// The room that a copy follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub room: BareJid,
    pub kind: CopyKind,
    /// Distinguishes the source from a later room at its address. `None` until an offer is complete.
    pub session: Option<String>,
    /// The session of the original room, if the source is itself a copy.
    pub origin: Option<String>,
    /// The sessions of the originals that the copy has followed until they were lost, newest first. It has their messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
    /// An earlier room at the original's address was destroyed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_destruction: bool,
    /// The id of the last complete offer or withdrawal.
    pub offer: Option<String>,
    pub is_withdrawn: bool,
    /// Set while the copy is withdrawn.
    pub local_access: Option<LocalAccess>,
    pub detachment: Option<Detachment>,
    /// The log position that the source had confirmed when the last peering with it was deleted.
    pub confirmed_through: Option<Seq>,
    /// The serial number of the last invitation that the copy has handled.
    pub last_invitation: u64,
    /// The invitees whom this site cannot reach, with the reasons, until the source has acknowledged them.
    pub undelivered: BTreeMap<BareJid, String>,
    #[serde(default)]
    pub notes: Notes,
    /// The start of the versions that the current offer overrides. A later offer with that start follows the same loss.
    pub overrides_after: Option<Version>,
    /// The room on a hub that this site has given up, until another hub's offer has arrived.
    pub former: Option<BareJid>,
    /// The users whom remote owners have banned here, each with that owner, until the source has decided.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub queued_bans: BTreeMap<BareJid, BareJid>,
    /// [`Header::relayed`] of the current offer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relayed: Option<Version>,
    /// In a relay: the source's [`Header::unseen`], which it drops as soon as the relay has confirmed the offer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unseen: Option<(Version, Version)>,
    /// In a relay: the removals and bans that the source has lost, until it has acknowledged them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub forgotten: BTreeMap<BareJid, Affiliation>,
}

impl Source {
    /// Whether a restore may have erased this version from the source.
    pub fn may_have_lost(&self, version: Version) -> bool {
        Header { unseen: self.unseen, ..Header::default() }.may_predate(self.version(), version)
    }

    /// Whether the source has yet to acknowledge a failed invitation, or something that it has lost.
    pub fn has_reports(&self) -> bool {
        !self.undelivered.is_empty() || !self.forgotten.is_empty()
    }

    pub fn version(&self) -> Version {
        self.offer.as_deref().and_then(version_of).unwrap_or(Version::NONE)
    }

    /// The session of the original room.
    pub fn original(&self) -> Option<&String> {
        self.origin.as_ref().or(self.session.as_ref())
    }

    /// Whether a manifest declares the original room, whatever the number of relays.
    pub fn has_declared_original(&self) -> bool {
        self.kind == CopyKind::Followed && !self.notes.is_created && !self.notes.relays_created
    }

    /// Whether the sender of `header` is the room that the copy follows, or relays the same original.
    pub fn is_same_room(&self, header: &Header) -> bool {
        self.session.is_none()
            || self.session == header.session
            || self.original() == header.origin.as_ref().or(header.session.as_ref())
    }

    /// Whether `header` names the session of this copy's source room as destroyed.
    pub fn is_destroyed_before(&self, header: &Header) -> bool {
        self.session.as_ref().is_some_and(|session| header.replaces.contains(session)) && !self.is_same_room(header)
    }

    /// Whether the copy has stopped joining its source.
    pub fn is_cut_off(&self) -> bool {
        matches!(self.detachment, Some(Detachment::Lost | Detachment::Released))
    }
}

/// The access that offers have granted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shares {
    pub source: Option<Source>,
    /// The domains of the peers with which invitations have shared the room.
    pub invited: BTreeSet<Box<str>>,
    /// An invitation has shared the room, and it still has members on other sites, even if no route leads to them.
    #[serde(default)]
    pub follows_members: bool,
    /// Set in the copy on a standby hub.
    pub delegation: Option<Delegation>,
    /// The version of the last restriction from the source's standby.
    #[serde(default)]
    pub restricted_at: Version,
}

impl Record for Shares {
    const KIND: &str = "shares";
}

impl Shares {
    pub fn from_records(rows: &[RecordRow]) -> Self {
        Self::restore_one(rows).unwrap_or_default()
    }

    pub fn active_source(&self) -> Option<&Source> {
        self.source.as_ref().filter(|source| !source.is_withdrawn)
    }

    /// The room that controls this one's settings, if this is a copy.
    pub fn source(&self) -> Option<&BareJid> {
        self.active_source().map(|source| &source.room)
    }

    /// Whether the room is a copy, or was one until a withdrawal.
    pub fn is_copy(&self) -> bool {
        self.source.is_some()
    }

    /// Whether this is a copy of a room that another site's user has created. Only its members have access.
    pub fn is_invited_copy(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.kind == CopyKind::Invited)
    }

    /// Whether this is such a copy that still has a source. Its end is no decision about the room.
    pub fn is_active_relay(&self) -> bool {
        self.is_invited_copy() && self.source().is_some()
    }

    /// Whether this is a copy that has lost its connection to the original room, and waits for it to return.
    pub fn is_detached(&self) -> bool {
        self.active_source().is_some_and(|source| source.detachment.is_some())
    }

    /// Whether this is a detached copy that has stopped joining its source.
    pub fn is_cut_off(&self) -> bool {
        self.active_source().is_some_and(Source::is_cut_off)
    }

    /// The log position after which a new peering with the source must resend.
    pub fn confirmed_through(&self) -> Option<Seq> {
        self.source.as_ref()?.confirmed_through
    }

    /// Whether the source is an original room that no manifest declares.
    pub fn follows_created_room(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.notes.is_created)
    }

    /// Whether an invitation lets `peer` join.
    pub(crate) fn admits(&self, peer: &PeerConfig) -> bool {
        peer.shares_user_rooms && self.invited.contains(&peer.domain)
    }

    /// Whether `peer` hosts the source, and this site no longer accepts such rooms from it.
    pub(crate) fn has_lapsed_with(&self, peer: &PeerConfig) -> bool {
        self.active_source()
            .is_some_and(|it| *it.room.domain().as_str() == *peer.domain && !it.kind.is_accepted_from(peer))
    }
}

/// Why a copy is detached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detachment {
    /// The source has vanished, or has no record of the copy.
    Lost,
    /// The source has sent `<detach/>`.
    Released,
    /// The source is a detached copy itself. The two stay connected.
    Upstream,
}

/// Who could read a copy since its withdrawal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LocalAccess {
    /// The copy was open, so any restriction is this site's own.
    Open,
    /// The copy was members-only, and nobody has written in it since.
    Members,
    /// The copy was members-only, and has messages that its source has never seen.
    MembersHaveWritten,
}

impl Shares {
    /// Whether the room is here only as a standby's copy, and so admits no local user.
    pub fn is_closed_to_users(&self) -> bool {
        self.delegation.as_ref().is_some_and(|delegation| !delegation.admits_users)
    }

    /// The last delegation that a standby's copy has received. It outlasts a withdrawal, which must not open the room.
    pub fn delegation(&self) -> Option<&Delegation> {
        self.delegation.as_ref()
    }

    pub fn original_session(&self) -> Option<&str> {
        self.source.as_ref()?.original().map(String::as_str)
    }

    /// See [`Source::follows_destruction`].
    pub fn follows_destruction(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.follows_destruction)
    }

    /// Whether the source is a rebuilt room that continues the original one.
    pub fn follows_recovered_hub(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.kind == CopyKind::Followed && source.origin.is_some())
    }

    /// The source of a copy of a hub's room, unless the hub has ended the sharing.
    fn followed_room(&self) -> Option<&BareJid> {
        let source = self.active_source()?;
        (source.kind == CopyKind::Followed && source.detachment != Some(Detachment::Released)).then_some(&source.room)
    }

    /// The hub's room, if this is its standby's copy.
    pub fn primary(&self, site: &Site) -> Option<&BareJid> {
        self.followed_room().filter(|hub| site.peers.get(hub.domain().as_str()).is_some_and(PeerConfig::is_primary))
    }

    /// The standby's copy, if this is a ship's.
    pub fn standby(&self, site: &Site) -> Option<BareJid> {
        let source = self.followed_room()?;
        let hub = site.peers.get(source.domain().as_str()).filter(|hub| hub.subscribe && !hub.suspended)?;
        let standby = site.peers.values().find(|peer| peer.standby_of() == Some(&*hub.domain) && !peer.suspended)?;
        copy::address(source, CopyKind::Followed, &standby.domain, site)
    }

    /// The latest version of the source's offer whose removals and bans are in effect.
    pub fn enforced_version(&self) -> Version {
        self.source.as_ref().map_or(Version::NONE, Source::version).max(self.restricted_at)
    }

    /// The element that states [`Self::enforced_version`] to the standby.
    pub fn enforced_element(&self) -> El {
        element("copy").attr("offer", id_of(self.enforced_version()))
    }

    pub fn can_queue_bans(&self, count: usize) -> bool {
        self.active_source().is_some_and(|source| source.queued_bans.len() + count <= MAX_QUEUED_BANS)
    }
}

impl Source {
    /// Whether the sender of `header` has taken the place of the original room or of the hub, or has lost the copy's
    /// version.
    pub fn is_replaced_by(&self, header: &Header) -> bool {
        let is_new_hub = self.kind == CopyKind::Followed && self.session.is_some() && self.session != header.session;
        let is_overridden = header
            .overrides
            .filter(|(after, _)| Some(*after) != self.overrides_after)
            .is_some_and(|(after, before)| after < self.version() && self.version() < before);
        is_new_hub || is_overridden || !self.is_same_room(header)
    }

    pub fn knows_more_than(&self, header: &Header, id: Option<&str>) -> bool {
        self.is_replaced_by(header) || id.and_then(version_of).is_some_and(|it| header.may_predate(it, self.version()))
    }
}
