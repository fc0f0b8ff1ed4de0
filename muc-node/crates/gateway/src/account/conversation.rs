//! An account's membership in a private conversation, and the bookmark that represents it.

use std::cmp::Reverse;

use bytes::Bytes;
use jid::BareJid;
use warren_model::UnixMs;
use warren_xmpp::{El, MessageType, StanzaWriter, ns};

use super::{AccountData, Collection, bookmarks};
use crate::outgoing::start_tag;

/// The size limit of the conversations in the bookmark list. With the limits of the other bookmarks, it keeps the list
/// below the limit for outgoing stanzas.
const MAX_LISTED_BYTES: usize = 112 << 10;
/// The markup of a bookmark in a reply.
const BOOKMARK_OVERHEAD_BYTES: usize = 130;

/// An item of [`Collection::Conversation`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// The other member. `None` after that user has been erased.
    pub with: Option<BareJid>,
    /// The other member's display name, or else the user name. For a user of another site, the address.
    pub name: String,
    /// Whether the conversation is among the account's bookmarks.
    pub is_listed: bool,
    /// Roughly when the conversation was last used.
    pub used_at: UnixMs,
}

impl Membership {
    /// The stored form has one field on each line. The store can search for the first line.
    pub fn encode(&self) -> Vec<u8> {
        let with = self.with.as_ref().map_or("", |with| with.as_str());
        format!("{with}\n{}\n{}\n{}", self.is_listed, self.used_at.0, self.name).into_bytes()
    }

    /// Returns `None` for a malformed payload.
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let mut lines = std::str::from_utf8(payload).ok()?.split('\n');
        Some(Self {
            with: lines.next()?.parse().ok(),
            is_listed: lines.next()?.parse().ok()?,
            used_at: UnixMs(lines.next()?.parse().ok()?),
            name: lines.next()?.to_owned(),
        })
    }

    /// The element that tells a client who the other member is.
    pub fn to_element(&self) -> El {
        let element = El::ns("conversation", ns::WARREN_CONVERSATIONS);
        match &self.with {
            Some(with) => element.attr("with", with.as_str()).attr("name", &self.name),
            None => element,
        }
    }

    fn is_named_by_address(&self) -> bool {
        self.with.as_ref().is_some_and(|with| with.as_str() == self.name)
    }

    /// The name of the bookmark. It includes the user name, because anybody can choose any display name.
    pub(super) fn title(&self) -> String {
        match self.with.as_ref().and_then(|with| with.node()) {
            Some(_) if self.is_named_by_address() => self.name.clone(),
            Some(user) if user.as_str() == self.name.to_lowercase() => self.name.clone(),
            Some(user) => format!("{} ({user})", self.name),
            None => "Former user".to_owned(),
        }
    }
}

pub(super) fn find(data: &AccountData, room: &BareJid) -> Option<Membership> {
    Membership::decode(data.get(Collection::Conversation, room.as_str())?)
}

/// The most recently used of the listed conversations, as many as fit into the bookmark list.
pub(super) fn listed(data: &AccountData) -> impl Iterator<Item = (BareJid, Membership)> {
    let mut all: Vec<(BareJid, Membership)> = data
        .all(Collection::Conversation)
        .filter_map(|(room, payload)| Some((room.parse().ok()?, Membership::decode(payload)?)))
        .filter(|(_, membership)| membership.is_listed)
        .collect();
    all.sort_by_key(|(_, membership)| Reverse(membership.used_at));
    let mut bytes = 0;
    all.into_iter().take_while(move |(room, membership)| {
        let description = membership.to_element().attr("title", membership.title());
        bytes += BOOKMARK_OVERHEAD_BYTES + room.as_str().len() + description.to_bytes().len();
        bytes <= MAX_LISTED_BYTES
    })
}

/// An invitation (XEP-0249) to a conversation, for a client that would not show its bookmark.
pub(crate) struct Invitation {
    pub stanza: Bytes,
    /// Whether a client has stored a nick in the bookmark, as Gajim does when it joins.
    pub was_joined: bool,
}

/// Returns `None` unless `notification` announces the bookmark of a conversation.
pub(crate) fn invitation(notification: &[u8], account: &BareJid) -> Option<Invitation> {
    let event = start_tag(notification).children();
    let lists = event.iter().next()?.children();
    let items = lists.iter().next()?.children();
    let item = items.iter().next()?;
    let bookmark = item.children().find("conference", bookmarks::NATIVE)?.children();
    let extensions = bookmark.find("extensions", bookmarks::NATIVE)?.children();
    let with = BareJid::new(&extensions.find("conversation", ns::WARREN_CONVERSATIONS)?.attr("with")?).ok()?;
    let reason = format!("Your private conversation with {with} is in this room.");
    let x = El::ns("x", ns::CONFERENCE).attr("jid", item.attr("id")?).attr("reason", reason);
    let stanza =
        StanzaWriter::new(MessageType::Unspecified).from(with.as_str()).el(x).finish().to(&account.clone().into());
    Some(Invitation { stanza, was_joined: bookmark.has("nick", bookmarks::NATIVE) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::Change;

    #[test]
    fn full_list_keeps_the_newest_conversations_and_uses_no_account_storage() {
        let mut data = AccountData::default();
        for n in 0..1000 {
            let with = format!("user{n}@users.lit").parse().ok();
            let payload = Some(Membership { with, name: "&".repeat(20), is_listed: true, used_at: UnixMs(n) }.encode());
            data.apply(Change { collection: Collection::Conversation, id: format!("{n}@rooms.lit"), payload });
        }
        let list = bookmarks::list(&data);
        let is_listed = |room| list.contains_key(&BareJid::new(room).unwrap());
        assert_eq!(["0@rooms.lit", "999@rooms.lit"].map(is_listed), [false, true]);
        let items = list.iter().map(|(room, it)| El::new("item").attr("id", room.as_str()).child(it.to_native()));
        assert!(El::new("items").children(items).to_bytes().len() <= MAX_LISTED_BYTES);
        assert_eq!(data.bytes(), 0);
    }
}
