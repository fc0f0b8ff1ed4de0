//! The rooms of one session. The session's presences add rooms, and each room's response decides whether it is in.

use std::collections::BTreeMap;

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_xmpp::direct::split_stanzas;
use warren_xmpp::{PresenceType, Stanza, ns};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Membership {
    /// The session has sent presence, and the room has not responded yet.
    Joining,
    Joined,
    /// The room has refused or removed the session. It still gets an unavailable presence at the end, because a later
    /// join may have crossed that response.
    Out,
}

/// The addresses that must get an unavailable presence when a session ends (RFC 6121 section 4.6).
#[derive(Debug, Default)]
pub(super) struct Rooms(BTreeMap<BareJid, Membership>);

impl Rooms {
    /// Records an available presence for `room`. Returns false if the session would be in more than `max` rooms.
    pub(super) fn join(&mut self, room: BareJid, max: usize) -> bool {
        if self.is_in(&room) {
            return true;
        }
        // Other users start conversations, so those must not use up the limit. The accounts admit only members to them.
        let counted = self.0.iter().filter(|(room, it)| **it != Membership::Out && !is_conversation(room));
        if self.0.len() >= max && !is_conversation(&room) && counted.count() >= max {
            return false;
        }
        self.0.insert(room, Membership::Joining);
        true
    }

    /// Forgets a room that the session is out of, if there are more than `max` rooms. It must get its unavailable
    /// presence now.
    pub(super) fn evict(&mut self, max: usize) -> Option<BareJid> {
        if self.0.len() <= max {
            return None;
        }
        self.0.extract_if(.., |_, membership| *membership == Membership::Out).next().map(|(room, _)| room)
    }

    pub(super) fn leave(&mut self, room: &BareJid) {
        self.0.remove(room);
    }

    /// Follows the errors and self-presences among the stanzas that rooms send to the session.
    pub(super) fn observe(&mut self, stanzas: &[u8]) {
        for presence in split_stanzas(stanzas).filter(|stanza| stanza.starts_with(b"<presence")) {
            // A join brings the presences of all occupants, which need not be parsed.
            let text = std::str::from_utf8(presence).unwrap_or_default();
            if (text.contains("code='110'") || text.contains("<error"))
                && let Ok(presence) = Stanza::parse(presence)
            {
                self.observe_presence(&presence);
            }
        }
    }

    fn observe_presence(&mut self, presence: &Stanza) {
        let Some(membership) = presence.head.from.as_ref().and_then(|from| self.0.get_mut(&from.to_bare())) else {
            return;
        };
        let statuses = presence.content.find("x", ns::MUC_USER).map_or_default(|x| x.children());
        let has_status = |code| statuses.iter().any(|status| status.attr("code").as_deref() == Some(code));
        let type_ = &presence.head.type_;
        // An error for an occupant refuses only a change of its nickname or status. Status 303 is such a change.
        let is_refused = type_.is_error() && *membership == Membership::Joining;
        let is_removed = *type_ == PresenceType::Unavailable && has_status("110") && !has_status("303");
        if is_refused || is_removed {
            *membership = Membership::Out;
        } else if *type_ == PresenceType::Available && has_status("110") {
            *membership = Membership::Joined;
        }
    }

    /// Whether the session is in `room`, or is joining it.
    pub(super) fn is_in(&self, room: &BareJid) -> bool {
        self.0.get(room).is_some_and(|membership| *membership != Membership::Out)
    }

    /// Whether `room` will get an unavailable presence when the session ends.
    pub(super) fn contains(&self, room: &BareJid) -> bool {
        self.0.contains_key(room)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes and returns all rooms.
    pub(super) fn take(&mut self) -> impl Iterator<Item = BareJid> + use<> {
        std::mem::take(&mut self.0).into_keys()
    }
}
