//! Answers for a room that no longer exists. Its tombstone, and then the next room at its address, name the destroyed
//! sessions to the copies. The tombstone of a copy objects to the offers that precede its withdrawal.

use bytes::Bytes;
use jid::BareJid;
use warren_federation::sharing::copy::{kind_at, withdrawal_version};
use warren_federation::sharing::{self, Header, Objection, Signal, Withdrawal, element, id_of, presence, version_of};
use warren_federation::{Control, CopyKind, Fmuc, Site, Version, wire};
use warren_model::Row;
use warren_model::conversation::is_conversation;
use warren_model::rows::Tombstone;
use warren_xmpp::{PresenceType, Stanza};

use super::{Offers, Sharing};
use crate::feature::destroy;
use crate::federation::predecessor::Predecessor;
use crate::federation::{PeerFeature, conversation};
use crate::io::Deletion;
use crate::payload::Leave;
use crate::room::Room;

/// The response for a room that `tombstone` has replaced, if the stanza comes from its former source or copy.
pub fn response_from_tombstone(tombstone: &Tombstone, stanza: &Stanza, site: &Site) -> Option<Bytes> {
    let peer = stanza.head.from.as_ref().filter(|_| stanza.head.type_ == PresenceType::Available)?.to_bare();
    site.peers.get(peer.domain().as_str()).filter(|peer| !peer.suspended)?;
    let fmuc = Fmuc::read(&stanza.content)?;
    if is_conversation(&tombstone.jid) {
        return fmuc.conversation.filter(|offer| offer.is_continued).and_then(|_| conversation::refusal(stanza, site));
    }
    let withdrawn_at = tombstone.withdrawal.map(Version);
    let (version, response) = if let Some(Control::Sharing(Signal::Offer(part))) = &fmuc.control {
        let offered = version_of(stanza.head.id.as_deref()?)?;
        let stored = withdrawn_at.filter(|stored| part.header.may_predate(offered, *stored))?;
        let is_deleted = kind_at(&tombstone.jid, site) == CopyKind::Invited;
        let relayed = Predecessor::of(tombstone).and_then(|it| it.relayed);
        (stored, Objection { is_deleted, relayed, ..Objection::default() }.to_element())
    } else if let Some(version) = withdrawal_version(stanza) {
        (Some(version).filter(|it| Some(*it) <= withdrawn_at)?, sharing::accepted())
    } else {
        let stored = fmuc.stored_offer?;
        let replaces = Predecessor::of(tombstone).filter(|it| !it.sessions.is_empty())?.sessions;
        (stored, Header { replaces, ..Header::default() }.add_to(element("unknown")))
    };
    Some(presence(&tombstone.jid, &peer, Some(&id_of(version)), wire::control_element().child(response)))
}

impl Room {
    /// The sessions whose copies end with this room.
    pub(in crate::federation) fn ended_sessions(&self) -> impl Iterator<Item = String> {
        let continued = self.peer_features.offers.state_recovery.identity.sessions().cloned();
        let sessions = std::iter::once(self.info.instance().to_string()).chain(continued);
        sessions.filter(|_| !self.info.shares().is_active_relay())
    }
}

impl<'a> PeerFeature<'a, Offers> {
    /// The value of [`Header::replaces`]. Neither a relay nor a standby decides about the room.
    pub(super) fn destroyed_sessions(&self) -> &'a [String] {
        let info = self.room.info;
        let is_relay = kind_at(info.jid(), info.site()) == CopyKind::Invited || info.shares().delegation().is_some();
        match &self.room.federation.predecessor {
            Some(predecessor) if !is_relay => &predecessor.sessions,
            _ => &[],
        }
    }

    /// Returns true if `copy` may follow a destroyed room, and must not take part until it has seen [`Header::replaces`].
    /// The copy has the offer `stored`, and names the entry `h` if it joins.
    pub(super) fn suspects_destroyed_source(&mut self, copy: &BareJid, stored: Version, h: Option<&str>) -> bool {
        if self.destroyed_sessions().is_empty()
            || h.is_some_and(|h| self.room.info.keys().decode(h.trim_end_matches('-')).is_some())
        {
            return false;
        }
        match self.state.by_copy.get_mut(copy) {
            Some(offer) if offer.state.version() == stored => return false,
            Some(offer) => offer.state.hurry(self.now),
            None => self.send_unknown(copy, Some(&id_of(stored))),
        }
        true
    }

    pub(super) fn send_unknown(&mut self, copy: &BareJid, id: Option<&str>) {
        let header = Header { replaces: self.destroyed_sessions().to_vec(), ..Header::default() };
        self.send_signal(copy, id, header.add_to(element("unknown")));
    }
}

impl Sharing<'_> {
    /// Ends the copy if `header` names the destruction of its source, and returns whether it does. A repeated offer then
    /// creates a new copy.
    pub(super) fn ends_for_successor(&mut self, peer: &BareJid, id: Option<&str>, header: &Header) -> bool {
        let source = self.room.info.shares().active_source();
        let Some(source) = source.filter(|it| it.room == *peer && it.is_destroyed_before(header)).cloned() else {
            return false;
        };
        let id = id.filter(|id| version_of(id) > Some(Version::NONE)).or(source.offer.as_deref());
        self.apply_withdrawal(&source, id, Withdrawal::Destroyed);
        true
    }

    /// Stores the withdrawal of a copy that this site has never had or has deleted, because an older offer may still be on
    /// its way. The room exists only for that write.
    pub(crate) fn store_early_withdrawal(&mut self, stanza: &Stanza, version: Version, earlier: Option<Tombstone>) {
        let tombstone = earlier.unwrap_or_else(|| Tombstone::without_room(self.room.info.jid().clone()));
        self.room.outbox.persist(Row::Tombstone(Tombstone { withdrawal: Some(version.0), ..tombstone }));
        if let Some(source) = &stanza.head.from {
            self.room.offers().send_signal(&source.to_bare(), Some(&id_of(version)), sharing::accepted());
        }
        destroy::close_and_delete(self.room, Deletion::Withdrawn, &Leave::default(), None);
    }
}
