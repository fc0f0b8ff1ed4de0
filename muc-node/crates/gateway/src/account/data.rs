//! An account's stored items, and the size limits on changes to them.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_xmpp::{Condition, El, ErrorType, escape_attr};

use super::{PUBSUB_ERRORS, Refusal};

const MAX_ID_BYTES: usize = 1024;
/// What each item counts towards the limits, in addition to its id and payload.
const ITEM_OVERHEAD_BYTES: usize = 64;
/// The size limit of the declared bookmarks in a reply. With the limits of the collections that hold the user's own
/// bookmarks, it keeps the whole list below the limit for outgoing stanzas.
const MAX_DECLARED_BYTES: usize = 160 << 10;
/// The markup of a declared bookmark in a reply.
const DECLARED_OVERHEAD_BYTES: usize = 90;
/// The further markup in the bookmark of a membership.
const MEMBERSHIP_OVERHEAD_BYTES: usize = 80;

/// A kind of item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Collection {
    /// The user's own bookmarks, by room.
    Bookmark,
    /// The user's changes to the bookmarks of declared rooms and conversations. An empty payload hides the former.
    DeclaredBookmark,
    /// The nickname (XEP-0172).
    Nick,
    /// The description of the avatar (XEP-0084).
    AvatarMetadata,
    /// The image of the avatar (XEP-0084).
    AvatarData,
    /// The vCard without its photo (XEP-0054).
    Vcard,
    /// The vCard in the format of XEP-0292.
    Vcard4,
    /// The names of the collections that the user hides from other users, each with its access model.
    Hidden,
    /// Private XML (XEP-0049), by namespace and name.
    Private,
    /// The read positions (XEP-0490), by chat.
    Displayed,
    /// The blocked addresses (XEP-0191).
    Blocked,
    /// The account's [`Membership`](super::Membership) in each private conversation, by room. Other users add to it, so
    /// it counts towards no limit.
    Conversation,
}

impl Collection {
    const ALL: [Self; 12] = [
        Self::Bookmark,
        Self::DeclaredBookmark,
        Self::Nick,
        Self::AvatarMetadata,
        Self::AvatarData,
        Self::Vcard,
        Self::Vcard4,
        Self::Hidden,
        Self::Private,
        Self::Displayed,
        Self::Blocked,
        Self::Conversation,
    ];

    /// The collection's name in the store. It must never change.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bookmark => "bookmark",
            Self::DeclaredBookmark => "declared-bookmark",
            Self::Nick => "nick",
            Self::AvatarMetadata => "avatar-metadata",
            Self::AvatarData => "avatar-data",
            Self::Vcard => "vcard",
            Self::Vcard4 => "vcard4",
            Self::Hidden => "hidden",
            Self::Private => "private",
            Self::Displayed => "displayed",
            Self::Blocked => "blocked",
            Self::Conversation => "conversation",
        }
    }

    /// Returns `None` for an unknown name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|collection| collection.name() == name)
    }

    /// The size limit of the whole collection. It keeps every reply below the limit for outgoing stanzas.
    fn max_bytes(self) -> usize {
        match self {
            Self::Conversation => usize::MAX,
            Self::Displayed => 256 << 10,
            Self::AvatarData => 192 << 10,
            Self::Bookmark | Self::Private => 128 << 10,
            Self::DeclaredBookmark | Self::Blocked => 64 << 10,
            Self::Vcard | Self::Vcard4 => 16 << 10,
            Self::Nick | Self::AvatarMetadata | Self::Hidden => 4 << 10,
        }
    }
}

/// A write or a deletion of one item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The kind of item.
    pub collection: Collection,
    /// The key within the collection.
    pub id: String,
    /// `None` deletes the item.
    pub payload: Option<Vec<u8>>,
}

/// The stored items of one account, and the bookmarks that rooms declare for it.
#[derive(Clone, Default)]
pub struct AccountData {
    items: BTreeMap<Collection, BTreeMap<String, Vec<u8>>>,
    /// The title of each room.
    declared: BTreeMap<BareJid, Box<str>>,
    /// The rooms among `declared` that only list the account as a member. They have no autojoin.
    memberships: BTreeSet<BareJid>,
    declared_bytes: usize,
    omitted_bookmarks: usize,
    /// The size of the items that are stored but not loaded.
    unloaded_bytes: BTreeMap<Collection, usize>,
}

impl AccountData {
    /// Writes or deletes an item, without checking any limit.
    pub fn apply(&mut self, Change { collection, id, payload }: Change) {
        let items = self.items.entry(collection).or_default();
        match payload {
            Some(payload) => items.insert(id, payload),
            None => items.remove(&id),
        };
    }

    /// Adds the bookmark of a room that bookmarks itself for this account, unless the list is full.
    pub fn declare_bookmark(&mut self, room: BareJid, title: &str) {
        let bytes = DECLARED_OVERHEAD_BYTES + room.as_str().len() + escape_attr(title).len();
        if self.declared_bytes + bytes > MAX_DECLARED_BYTES {
            self.omitted_bookmarks += 1;
            return;
        }
        self.declared_bytes += bytes;
        self.declared.insert(room, title.into());
    }

    /// Adds the bookmark of a room that lists the account as a member. Call it after [`Self::declare_bookmark`].
    pub fn declare_membership(&mut self, room: BareJid, title: &str) {
        if !self.declared.contains_key(&room) {
            self.declared_bytes += MEMBERSHIP_OVERHEAD_BYTES;
            self.memberships.insert(room.clone());
            self.declare_bookmark(room, title);
        }
    }

    pub(super) fn is_membership(&self, room: &BareJid) -> bool {
        self.memberships.contains(room)
    }

    /// Unloads the declared bookmarks of all other rooms.
    pub fn retain_declared(&mut self, room: &BareJid) {
        self.declared.retain(|declared, _| declared == room);
    }

    /// The number of declared bookmarks that did not fit into the list.
    pub fn omitted_bookmarks(&self) -> usize {
        self.omitted_bookmarks
    }

    /// States the size of a whole collection, of which only a part is loaded. `bytes` covers its ids and payloads.
    pub fn set_stored_size(&mut self, collection: Collection, items: usize, bytes: usize) {
        let unloaded = (items * ITEM_OVERHEAD_BYTES + bytes).saturating_sub(self.loaded_bytes(collection));
        self.unloaded_bytes.insert(collection, unloaded);
    }

    /// The size that counts towards the account's limit.
    pub fn bytes(&self) -> usize {
        let counted = Collection::ALL.into_iter().filter(|kind| *kind != Collection::Conversation);
        counted.map(|kind| self.bytes_of(kind)).sum()
    }

    pub(super) fn bytes_of(&self, collection: Collection) -> usize {
        self.loaded_bytes(collection) + self.unloaded_bytes.get(&collection).copied().unwrap_or_default()
    }

    fn loaded_bytes(&self, collection: Collection) -> usize {
        self.all(collection).map(|(id, payload)| item_bytes(id, payload)).sum()
    }

    pub(super) fn get(&self, collection: Collection, id: &str) -> Option<&[u8]> {
        self.items.get(&collection)?.get(id).map(Vec::as_slice)
    }

    /// The ids and payloads of a collection, ordered by id.
    pub(super) fn all(&self, collection: Collection) -> impl Iterator<Item = (&str, &[u8])> {
        self.items.get(&collection).into_iter().flatten().map(|(id, payload)| (id.as_str(), payload.as_slice()))
    }

    pub(super) fn declared(&self) -> &BTreeMap<BareJid, Box<str>> {
        &self.declared
    }
}

fn item_bytes(id: &str, payload: &[u8]) -> usize {
    ITEM_OVERHEAD_BYTES + id.len() + payload.len()
}

/// The changes that one request makes. [`Self::data`] does not include them.
pub(super) struct Edit<'a> {
    data: &'a AccountData,
    changes: BTreeMap<(Collection, String), Option<Vec<u8>>>,
}

impl<'a> Edit<'a> {
    pub(super) fn new(data: &'a AccountData) -> Self {
        Self { data, changes: BTreeMap::new() }
    }

    pub(super) fn data(&self) -> &'a AccountData {
        self.data
    }

    pub(super) fn put(&mut self, collection: Collection, id: &str, payload: &[u8]) -> Result<(), Refusal> {
        if id.len() > MAX_ID_BYTES {
            return Err(Refusal::bad_request(&format!("the id of an item may have at most {MAX_ID_BYTES} bytes")));
        }
        self.changes.insert((collection, id.to_owned()), Some(payload.to_vec()));
        Ok(())
    }

    pub(super) fn delete(&mut self, collection: Collection, id: &str) {
        self.changes.insert((collection, id.to_owned()), None);
    }

    pub(super) fn clear(&mut self, collection: Collection) {
        for (id, _) in self.data.all(collection) {
            self.delete(collection, id);
        }
    }

    /// Makes `payload` the only item of its collection.
    pub(super) fn replace(&mut self, collection: Collection, id: &str, payload: &[u8]) -> Result<(), Refusal> {
        self.clear(collection);
        self.put(collection, id, payload)
    }

    /// Checks the limits, and returns the changes that have an effect. Data that is over a limit may still shrink.
    pub(super) fn finish(self, max_bytes: usize) -> Result<Vec<Change>, Refusal> {
        let changes: Vec<Change> = (self.changes.into_iter())
            .map(|((collection, id), payload)| Change { collection, id, payload })
            .filter(|change| self.data.get(change.collection, &change.id) != change.payload.as_deref())
            .collect();
        if changes.is_empty() {
            return Ok(changes);
        }
        let mut after = self.data.clone();
        changes.iter().cloned().for_each(|change| after.apply(change));
        let exceeded = Collection::ALL
            .into_iter()
            .map(|kind| (kind.name(), self.data.bytes_of(kind), after.bytes_of(kind), kind.max_bytes()))
            .chain([("account", self.data.bytes(), after.bytes(), max_bytes)])
            .find(|(_, before, after, max)| after > before.max(max));
        match exceeded {
            None => Ok(changes),
            Some((name, _, bytes, max)) => {
                let text = format!("the {name} storage would hold {bytes} bytes, and its limit is {max}: store less");
                let detail = El::ns("payload-too-big", PUBSUB_ERRORS);
                Err(Refusal::new(ErrorType::Modify, Condition::NotAcceptable, text).with_detail(detail))
            }
        }
    }
}
