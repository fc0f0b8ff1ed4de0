//! A room offers itself to another site, which then keeps a *copy* that stays joined (docs/protocol-fleets.md).
//!
//! - `offers`: what a room offers to each site, repeated until that site has stored it
//! - `copy`: the creation of a copy, and how it follows its *source*
//! - `invitations`: invitations for users of other sites
//! - `terms`: the content of an offer, and its XML form

pub mod copy;
mod invitations;
mod offers;
mod terms;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_model::conversation::is_conversation;
use warren_model::{PeerConfig, RecordRow};
use warren_xmpp::{El, Kind, PresenceType, Stanza, StanzaWriter, ns};

use super::records::Record;
use super::versioned::Retry;
use super::{Federation, wire};

/// Why a site has a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyKind {
    /// The site subscribes to its hub's rooms. The copy has the name of its source.
    Followed,
    /// A user of the site, or of a site beyond it, was invited. The copy is called `NAME%DOMAIN`.
    Invited,
}

impl CopyKind {
    fn is_accepted_from(self, peer: &PeerConfig) -> bool {
        match self {
            Self::Followed => peer.subscribe,
            Self::Invited => peer.shares_user_rooms,
        }
    }
}

/// The room that a copy follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Source {
    room: BareJid,
    kind: CopyKind,
    /// Distinguishes the source from a later room at its address. `None` until an offer is complete.
    session: Option<String>,
    /// The id of the last complete offer.
    offer: Option<String>,
    is_withdrawn: bool,
    /// The serial number of the last invitation that the copy has handled.
    last_invitation: u64,
    /// The invitees whom this site cannot reach, with the reasons, until the source has acknowledged them.
    undelivered: BTreeMap<BareJid, String>,
}

/// The access that offers have granted. It is a record instead of a part of the configuration, where an earlier release
/// would drop it when it rewrites the row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shares {
    source: Option<Source>,
    /// The domains of the peers with which invitations have shared the room.
    invited: BTreeSet<Box<str>>,
}

impl Record for Shares {
    const KIND: &str = "shares";
}

impl Shares {
    pub(crate) fn from_records(rows: &[RecordRow]) -> Self {
        Self::restore(rows).next().map(|(_, shares)| shares).unwrap_or_default()
    }

    fn active_source(&self) -> Option<&Source> {
        self.source.as_ref().filter(|source| !source.is_withdrawn)
    }

    /// The room that controls this one's settings, if this is a copy.
    pub(crate) fn source(&self) -> Option<&BareJid> {
        self.active_source().map(|source| &source.room)
    }

    /// Whether the room is a copy, or was one until a withdrawal.
    pub(crate) fn is_copy(&self) -> bool {
        self.source.is_some()
    }

    /// Whether this is a copy of a room that another site's user has created. Only its members have access.
    pub(crate) fn is_invited_copy(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.kind == CopyKind::Invited)
    }

    /// Whether an invitation lets `peer` join.
    pub(super) fn admits(&self, peer: &PeerConfig) -> bool {
        peer.shares_user_rooms && self.invited.contains(&peer.domain)
    }

    /// Whether `peer` hosts the source, and this site no longer accepts such rooms from it.
    pub(super) fn has_lapsed_with(&self, peer: &PeerConfig) -> bool {
        self.active_source()
            .is_some_and(|it| *it.room.domain().as_str() == *peer.domain && !it.kind.is_accepted_from(peer))
    }
}

/// The progress of a room's offers, and of those that it receives.
#[derive(Debug, Default)]
pub(crate) struct Sharing {
    /// The offers, by the address of the copy.
    offers: BTreeMap<BareJid, offers::Offer>,
    /// Whether the offers reflect the room's settings, its affiliations and the site's peers.
    is_current: bool,
    /// The parts of the source's offer that have arrived so far.
    incoming: Option<terms::Assembly>,
    /// Repeats [`Source::undelivered`].
    reports: Retry,
}

impl Sharing {
    pub(super) fn restore(rows: &[RecordRow]) -> Self {
        Self { offers: offers::Offer::restore(rows).collect(), ..Self::default() }
    }

    /// Makes the room compare its offers with its state after the current input.
    pub(crate) fn invalidate(&mut self) {
        self.is_current = false;
    }

    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.offers.values().filter_map(|offer| offer.retry.deadline()).chain(self.reports.deadline()).min()
    }

    /// The domains to which the room offers itself.
    pub(crate) fn domains(&self) -> impl Iterator<Item = &str> {
        self.offers.keys().map(|copy| copy.domain().as_str())
    }

    /// Whether the room must stay loaded. It has to notice changes of the peers, and each load costs a resync per site.
    pub(crate) fn keeps_loaded(&self, shares: &Shares) -> bool {
        !self.offers.is_empty() || shares.source().is_some()
    }
}

impl Federation<'_> {
    /// Sees each stanza first. Returns true if the stanza needs no further handling.
    pub(crate) fn intercept_for_sharing(&mut self, stanza: &Stanza, from: &Jid) -> bool {
        if stanza.head.kind() != Kind::Presence || is_conversation(self.room.info.jid()) {
            return false;
        }
        if self.room.info.site().peers.get(from.domain().as_str()).is_none_or(|peer| peer.suspended) {
            return false;
        }
        if stanza.head.type_.is_error() {
            let peer = from.to_bare();
            return self.handle_error_from_copy(&peer, stanza) || self.handle_error_from_source(&peer, stanza);
        }
        let Err(peer) = from.try_as_full() else { return false };
        let Some(children) = stanza.content.find("fmuc", ns::FMUC).map(|fmuc| fmuc.children()) else { return false };
        if children.has("reject", ns::FMUC) && self.room.info.shares().source() == Some(peer) {
            // The source may not know that this copy exists.
            self.report_stored_offer(peer);
        }
        let Some(signal) = children.iter().find(|child| child.ns == ns::WARREN_FMUC) else { return false };
        match signal.name {
            "subscribe" => self.check_copies_at(peer.domain().as_str()),
            "offer" => self.handle_offer(peer, stanza, &signal),
            "withdraw" => self.handle_withdrawal(peer, stanza, &signal),
            "check" => self.report_stored_offer(peer),
            "accepted" => self.handle_acceptance(peer, stanza.head.id.as_deref()),
            "undelivered" => self.handle_undelivered(peer, &signal),
            "noted" => self.handle_noted(peer, &signal),
            "gone" => {
                self.repeat_offer(peer);
                return false;
            }
            _ => return false,
        }
        true
    }

    /// Brings the offers up to date. Called after each input.
    pub(crate) fn maintain_sharing(&mut self) {
        if std::mem::replace(&mut self.room.federation.sharing.is_current, true) {
            return;
        }
        if self.room.info.is_declared() {
            // A FederatedRoom has taken over the address, and alone decides with whom the room is shared.
            self.change_shares(|shares| *shares = Shares::default());
        }
        self.end_unused_shares();
        self.update_offers();
        if self.room.info.shares().active_source().is_some_and(|source| !source.undelivered.is_empty()) {
            self.room.federation.sharing.reports.start(self.now.mono);
        }
    }

    fn change_shares(&mut self, change: impl FnOnce(&mut Shares)) {
        let mut shares = self.room.info.shares().clone();
        change(&mut shares);
        if shares != *self.room.info.shares() {
            shares.save(self.room.info.jid(), &mut self.room.outbox);
            self.room.info.set_shares(shares);
            self.apply_policy();
        }
    }

    fn change_source(&mut self, change: impl FnOnce(&mut Source)) {
        self.change_shares(|shares| {
            if let Some(source) = &mut shares.source {
                change(source);
            }
        });
    }

    fn send_signal(&mut self, peer: &BareJid, id: Option<&str>, signal: El) {
        let presence = StanzaWriter::new(PresenceType::Available).from(self.room.info.jid().as_str()).id(id);
        self.room.outbox.send_to_peer(peer, presence.el(wire::control_element().child(signal)).finish().to(peer));
    }
}

fn signal(name: &str) -> El {
    El::ns(name, ns::WARREN_FMUC)
}

/// The maximum length of an invitation's reason, and of another site's explanation for a refusal.
const MAX_REASON_CHARS: usize = 300;

fn truncate(text: &str, max_chars: usize) -> String {
    text.chars().take(max_chars).collect()
}
