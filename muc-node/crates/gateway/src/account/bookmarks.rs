//! One list of bookmarks in two formats: an item for each room (XEP-0402), and a single document (XEP-0048).
//!
//! The list also holds the bookmarks that rooms declare for their members. A user's change to such a bookmark is
//! stored apart from the user's own bookmarks, so that it disappears when the user stops being a member. Private
//! conversations appear in the same way.

use std::collections::BTreeMap;

use bytes::Bytes;
use jid::BareJid;
use warren_xmpp::form::is_true;
use warren_xmpp::{ChildRef, Content, El, ns};

use super::{AccountData, Collection, Edit, Membership, Refusal, conversation};

pub(super) const NATIVE: &str = "urn:xmpp:bookmarks:1";
/// The node whose only item is the whole list.
pub const LEGACY: &str = "storage:bookmarks";
/// The key in [`Collection::Private`] for the parts of the XEP-0048 document that are not rooms, such as `<url/>`.
const LEGACY_EXTRAS: &str = "{storage:bookmarks}storage";

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Bookmark {
    name: Option<String>,
    autojoin: bool,
    nick: Option<String>,
    password: Option<String>,
    /// The children of `<extensions/>`, which only XEP-0402 has.
    extensions: Bytes,
}

impl Bookmark {
    fn declared(title: &str) -> Self {
        Self { name: Some(title.to_owned()).filter(|title| !title.is_empty()), autojoin: true, ..Self::default() }
    }

    /// The mark tells the web client that the user has not chosen to join.
    fn of_membership(title: &str) -> Self {
        let extensions = El::ns("member", ns::WARREN_MEMBERS).to_bytes();
        Self { autojoin: false, extensions, ..Self::declared(title) }
    }

    /// The parts of a conversation's bookmark that the user can change.
    fn preferences(&self) -> Self {
        let extensions = Content::from_canonical(&self.extensions).unwrap_or_default();
        let extensions = extensions.filter(|child| child.ns != ns::WARREN_CONVERSATIONS).bytes().clone();
        Self { nick: self.nick.clone(), extensions, ..Self::default() }
    }

    fn of_conversation(membership: &Membership, preferences: Self) -> Self {
        let extensions = [&membership.to_element().to_bytes()[..], &preferences.extensions].concat().into();
        Self { name: Some(membership.title()), autojoin: true, extensions, ..preferences }
    }

    /// Reads a `<conference/>` element of either format.
    fn parse(conference: &ChildRef<'_>) -> Self {
        let children = conference.children();
        let text = |name| children.find(name, conference.ns).map(|child| child.text()).filter(|text| !text.is_empty());
        Self {
            name: conference.attr("name").map(String::from).filter(|name| !name.is_empty()),
            autojoin: conference.attr("autojoin").is_some_and(|value| is_true(&value)),
            nick: text("nick"),
            password: text("password"),
            extensions: children.find("extensions", NATIVE).map_or_default(|el| el.children().bytes().clone()),
        }
    }

    fn from_stored(payload: &[u8]) -> Option<Self> {
        Content::from_canonical(payload)?.iter().next().map(|conference| Self::parse(&conference))
    }

    fn fill(&self, conference: El) -> El {
        conference
            .attr_opt("name", self.name.as_ref())
            .attr("autojoin", if self.autojoin { "true" } else { "false" })
            .children(self.nick.as_ref().map(|nick| El::new("nick").text(nick)))
            .children(self.password.as_ref().map(|password| El::new("password").text(password)))
    }

    pub(super) fn to_native(&self) -> El {
        let extensions = (!self.extensions.is_empty()).then(|| El::new("extensions").raw(&self.extensions));
        self.fill(El::ns("conference", NATIVE)).children(extensions)
    }
}

/// The list as the user sees it.
pub(super) fn list(data: &AccountData) -> BTreeMap<BareJid, Bookmark> {
    let declared = data.declared().iter().filter_map(|(room, title)| {
        let bookmark = match data.get(Collection::DeclaredBookmark, room.as_str()) {
            Some(changed) => Bookmark::from_stored(changed)?,
            None if data.is_membership(room) => Bookmark::of_membership(title),
            None => Bookmark::declared(title),
        };
        Some((room.clone(), bookmark))
    });
    let conversations = conversation::listed(data).map(|(room, membership)| {
        let preferences = data.get(Collection::DeclaredBookmark, room.as_str()).and_then(Bookmark::from_stored);
        (room, Bookmark::of_conversation(&membership, preferences.unwrap_or_default()))
    });
    let own = data.all(Collection::Bookmark);
    declared
        .chain(own.filter_map(|(room, payload)| Some((room.parse().ok()?, Bookmark::from_stored(payload)?))))
        .chain(conversations)
        .collect()
}

pub(super) fn parse_room(address: Option<&str>) -> Result<BareJid, Refusal> {
    let room = address.and_then(|address| BareJid::new(address).ok());
    room.ok_or_else(|| Refusal::bad_request("a bookmark needs the address of a room, without a nickname"))
}

pub(super) fn publish(edit: &mut Edit<'_>, room: &BareJid, conference: &ChildRef<'_>) -> Result<(), Refusal> {
    put(edit, room, &Bookmark::parse(conference))
}

fn put(edit: &mut Edit<'_>, room: &BareJid, bookmark: &Bookmark) -> Result<(), Refusal> {
    let (data, id) = (edit.data(), room.as_str());
    if let Some(membership) = conversation::find(data, room) {
        let preferences = bookmark.preferences();
        if preferences == Bookmark::default() {
            edit.delete(Collection::DeclaredBookmark, id);
        } else {
            edit.put(Collection::DeclaredBookmark, id, &preferences.to_native().to_bytes())?;
        }
        // Clients clear `autojoin` when the user leaves a room. The next message must bring the conversation back.
        let membership = Membership { is_listed: bookmark.autojoin, ..membership };
        return edit.put(Collection::Conversation, id, &membership.encode());
    }
    match data.declared().get(room).filter(|_| data.get(Collection::Bookmark, id).is_none()) {
        // A client that writes the whole list repeats the bookmark.
        Some(title) if data.is_membership(room) && *bookmark == Bookmark::of_membership(title) => {
            edit.delete(Collection::DeclaredBookmark, id);
            Ok(())
        }
        // It becomes the user's own, because an open room needs no membership.
        Some(_) if data.is_membership(room) => {
            let extensions = Content::from_canonical(&bookmark.extensions).unwrap_or_default();
            let extensions = extensions.filter(|child| child.ns != ns::WARREN_MEMBERS).bytes().clone();
            edit.delete(Collection::DeclaredBookmark, id);
            edit.put(Collection::Bookmark, id, &Bookmark { extensions, ..bookmark.clone() }.to_native().to_bytes())
        }
        Some(title) if *bookmark == Bookmark::declared(title) => {
            edit.delete(Collection::DeclaredBookmark, id);
            Ok(())
        }
        Some(_) => edit.put(Collection::DeclaredBookmark, id, &bookmark.to_native().to_bytes()),
        None => edit.put(Collection::Bookmark, id, &bookmark.to_native().to_bytes()),
    }
}

pub(super) fn remove(edit: &mut Edit<'_>, room: &BareJid) -> Result<(), Refusal> {
    edit.delete(Collection::Bookmark, room.as_str());
    if conversation::find(edit.data(), room).is_some() {
        put(edit, room, &Bookmark::default())?;
    } else if edit.data().declared().contains_key(room) {
        edit.put(Collection::DeclaredBookmark, room.as_str(), b"")?;
    }
    Ok(())
}

pub(super) fn remove_all(edit: &mut Edit<'_>) -> Result<(), Refusal> {
    list(edit.data()).keys().try_for_each(|room| remove(edit, room))
}

pub(super) fn legacy_list(data: &AccountData) -> El {
    let conference =
        |(room, bookmark): (BareJid, Bookmark)| bookmark.fill(El::new("conference").attr("jid", room.as_str()));
    El::ns("storage", LEGACY)
        .children(list(data).into_iter().map(conference))
        .raw(data.get(Collection::Private, LEGACY_EXTRAS).unwrap_or_default())
}

/// Replaces the list with a XEP-0048 document. Each remaining bookmark keeps its extensions.
pub(super) fn replace_legacy_list(edit: &mut Edit<'_>, storage: &ChildRef<'_>) -> Result<(), Refusal> {
    let (children, old) = (storage.children(), list(edit.data()));
    // A client that uses private storage gets no notifications, so it omits the rooms that were declared after it read
    // the list. An omission therefore removes only the user's own bookmarks.
    edit.clear(Collection::Bookmark);
    for conference in children.iter().filter(|child| child.is("conference", LEGACY)) {
        let room = parse_room(conference.attr("jid").as_deref())?;
        let extensions = old.get(&room).map_or_default(|old| old.extensions.clone());
        put(edit, &room, &Bookmark { extensions, ..Bookmark::parse(&conference) })?;
    }
    let extras = children.filter(|child| !child.is("conference", LEGACY));
    if extras.is_empty() {
        edit.delete(Collection::Private, LEGACY_EXTRAS);
        return Ok(());
    }
    edit.put(Collection::Private, LEGACY_EXTRAS, extras.bytes())
}
