//! Notifications to an account's own sessions about changes to its data (XEP-0163 section 4.3).

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use jid::BareJid;
use warren_xmpp::ns::VCARD_UPDATE;
use warren_xmpp::{El, MessageType, Stanza, StanzaWriter, Template};

use super::pep::DISPLAYED;
use super::profile::{self, CURRENT};
use super::{AccountData, Collection, blocking, bookmarks};
use crate::outgoing::start_tag;

const PUBSUB_EVENT: &str = "http://jabber.org/protocol/pubsub#event";
/// The parts of the profile that have notifications: the collection, its node, and the element that announces a removal
/// when it is empty. The avatar's image has none, because clients fetch it after its metadata changes (XEP-0084).
const PROFILE: [(Collection, &str, Option<&str>); 3] = [
    (Collection::Nick, profile::NICK, Some("nick")),
    (Collection::AvatarMetadata, profile::AVATAR_METADATA, Some("metadata")),
    (Collection::Vcard4, profile::VCARD4, None),
];
/// The nodes that have notifications.
pub const EVENT_NODES: [&str; 6] =
    [bookmarks::NATIVE, bookmarks::LEGACY, profile::NICK, profile::AVATAR_METADATA, profile::VCARD4, DISPLAYED];

/// What an account's sessions know of its data, apart from the [`Positions`]. It is much smaller than the data,
/// because a node keeps one for each connected account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// A hash of each bookmark.
    bookmarks: BTreeMap<BareJid, u64>,
    blocked: BTreeSet<String>,
    /// The id and the payload of each part in [`PROFILE`].
    profile: [Option<(String, Vec<u8>)>; 3],
    /// The hash of the avatar, if other users may see it.
    avatar_hash: Option<String>,
}

/// The read positions that an account's sessions know, as a hash of each with its chat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Positions(BTreeSet<u64>);

impl Positions {
    /// The read positions in `data`.
    pub fn of(data: &AccountData) -> Self {
        Self(data.all(Collection::Displayed).map(|position| hash(&position)).collect())
    }

    /// Adopts the positions in `data`, which has all of them. Returns the notifications.
    pub fn replace_all(&mut self, data: &AccountData, account: &BareJid) -> Vec<Event> {
        let events = self.events(data, account);
        *self = Self::of(data);
        events
    }

    /// Like [`Self::replace_all`], given the old and the new state of only some positions.
    pub fn replace(&mut self, before: &AccountData, after: &AccountData, account: &BareJid) -> Vec<Event> {
        let events = self.events(after, account);
        for position in &Self::of(before).0 {
            self.0.remove(position);
        }
        self.0.extend(Self::of(after).0);
        events
    }

    fn events(&self, data: &AccountData, account: &BareJid) -> Vec<Event> {
        let moved = data.all(Collection::Displayed).filter(|position| !self.0.contains(&hash(position)));
        moved.map(|(chat, payload)| event(account, DISPLAYED, item(chat).raw(payload))).collect()
    }
}

/// A notification.
#[derive(Clone, Debug)]
pub struct Event {
    /// The message, without a recipient.
    pub message: Template,
    /// The node that has changed. The gateway delivers the message only to the sessions that subscribe to it.
    pub node: &'static str,
}

impl Event {
    /// Whether the event changes one item of a list. The other events have their node's whole content.
    pub(crate) fn is_incremental(&self) -> bool {
        [bookmarks::NATIVE, DISPLAYED].contains(&self.node)
    }

    /// Recognises a notification of `account` among the serialised stanzas of the account service.
    pub(crate) fn parse(stanza: &[u8], account: &BareJid) -> Option<Self> {
        let message = start_tag(stanza);
        if message.attr("type")? != "headline" || message.attr("from")? != account.as_str() {
            return None;
        }
        let content = message.children();
        let changes = content.find("event", PUBSUB_EVENT)?.children();
        let name = changes.find("items", PUBSUB_EVENT)?.attr("node")?;
        let node = EVENT_NODES.into_iter().find(|node| *node == name)?;
        Some(Self { message: headline(account).raw(content.bytes()).finish(), node })
    }
}

impl AccountData {
    /// Summarises the data. It does not need [`Collection::AvatarData`].
    pub fn summary(&self) -> Summary {
        Summary {
            bookmarks: bookmarks::list(self).into_iter().map(|(room, bookmark)| (room, hash(&bookmark))).collect(),
            blocked: blocking::list(self),
            profile: PROFILE
                .map(|(collection, ..)| self.all(collection).next().map(|(id, item)| (id.to_owned(), item.to_vec()))),
            avatar_hash: profile::avatar_info(self, false).map(|(hash, _)| hash),
        }
    }

    /// The notifications that bring the sessions of `account` from `known` up to date.
    pub fn events_since(&self, known: &Summary, account: &BareJid) -> Vec<Event> {
        let list = bookmarks::list(self);
        let changed = list.iter().filter(|(room, bookmark)| known.bookmarks.get(*room) != Some(&hash(bookmark)));
        let changed = changed.map(|(room, bookmark)| item(room.as_str()).child(bookmark.to_native()));
        let removed = known.bookmarks.keys().filter(|room| !list.contains_key(*room));
        let removed = removed.map(|room| El::new("retract").attr("id", room.as_str()));
        let mut events: Vec<Event> = changed.chain(removed).map(|el| event(account, bookmarks::NATIVE, el)).collect();
        if !events.is_empty() {
            events.push(event(account, bookmarks::LEGACY, item(CURRENT).child(bookmarks::legacy_list(self))));
        }
        for ((collection, node, element), known) in PROFILE.into_iter().zip(&known.profile) {
            let current = self.all(collection).next();
            let known = known.as_ref().map(|(id, payload)| (id.as_str(), payload.as_slice()));
            if current == known {
                continue;
            }
            let change = match (current, element) {
                (Some((id, payload)), _) => item(id).raw(payload),
                (None, Some(element)) => item(CURRENT).child(El::ns(element, node)),
                (None, None) => El::new("retract").attr("id", known.map_or(CURRENT, |(id, _)| id)),
            };
            events.push(event(account, node, change));
        }
        events
    }
}

impl Summary {
    /// Applies the change of one bookmark, given the data with only that item. Returns the notifications, except the one
    /// with the whole list of bookmarks.
    pub fn replace_bookmark(&mut self, before: &AccountData, after: &AccountData, account: &BareJid) -> Vec<Event> {
        let old = before.summary();
        let new = after.summary();
        for room in old.bookmarks.keys() {
            self.bookmarks.remove(room);
        }
        self.bookmarks.extend(new.bookmarks);
        after.events_since(&old, account).into_iter().filter(|event| event.node != bookmarks::LEGACY).collect()
    }

    /// The blocklist pushes (XEP-0191) that bring the account's sessions from `known` up to date.
    pub fn blocklist_pushes(&self, known: &Self) -> impl Iterator<Item = Template> {
        blocking::pushes(&known.blocked, &self.blocked)
    }

    /// The last published parts of the profile, which a session receives when it subscribes to them.
    pub fn last_published(&self, account: &BareJid) -> Vec<Event> {
        let parts = PROFILE.into_iter().zip(&self.profile);
        parts
            .filter_map(|((_, node, _), part)| {
                part.as_ref().map(|(id, payload)| event(account, node, item(id).raw(payload)))
            })
            .collect()
    }

    /// Puts the avatar's hash into an available presence, unless the client says that it has no avatar (XEP-0398
    /// section 4).
    pub fn stamp_presence(&self, presence: &mut Stanza) {
        let Some(hash) = &self.avatar_hash else { return };
        let update = presence.content.find("x", VCARD_UPDATE).map_or_default(|x| x.children());
        if update.find("photo", VCARD_UPDATE).is_some_and(|photo| photo.text().is_empty()) {
            return;
        }
        let update = El::ns("x", VCARD_UPDATE).child(El::new("photo").text(hash));
        presence.content = presence.content.filter(|child| child.ns != VCARD_UPDATE).with(update);
    }
}

fn hash(value: &impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

fn item(id: &str) -> El {
    El::new("item").attr("id", id)
}

fn headline(account: &BareJid) -> StanzaWriter {
    StanzaWriter::new(MessageType::Headline).from(account.as_str())
}

fn event(account: &BareJid, node: &'static str, change: El) -> Event {
    let event = El::ns("event", PUBSUB_EVENT).child(El::new("items").attr("node", node).child(change));
    Event { message: headline(account).el(event).finish(), node }
}
