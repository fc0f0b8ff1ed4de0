//! The data that clients keep on their account: bookmarks, read positions, a blocklist, a profile and private XML.
//! There is no contact list.
//!
//! The caller loads an [`AccountData`], passes it to [`handle`] with an IQ, stores the resulting [`Change`]s and sends
//! the reply. Notifications do not come from requests. The caller keeps a [`Summary`] of what the account's sessions
//! know, and [`AccountData::events_since`] describes the difference. This also covers changes that another node or a
//! manifest has made. [`Positions`] does the same for the read positions.

mod archive;
mod blocking;
mod bookmarks;
mod conversation;
mod data;
mod disco;
mod events;
mod inbox;
mod pep;
mod profile;
pub mod sasl;
pub(crate) mod subscription;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::conversation::is_conversation;
use warren_xmpp::error::error_element;
use warren_xmpp::{ChildRef, Condition, El, ErrorType, IqType, Stanza, StanzaWriter, ns, result_reply};

use self::blocking::BLOCKING;
pub use self::bookmarks::LEGACY as LEGACY_BOOKMARKS;
pub use self::conversation::Membership;
pub(crate) use self::conversation::{Invitation, invitation};
use self::data::Edit;
pub use self::data::{AccountData, Change, Collection};
pub use self::events::{EVENT_NODES, Event, Positions, Summary};
pub use self::inbox::OfflineMessage;
pub use self::profile::Avatar;

const ROSTER: &str = "jabber:iq:roster";
const PRIVATE: &str = "jabber:iq:private";
const PUBSUB_ERRORS: &str = "http://jabber.org/protocol/pubsub#errors";
const PUBSUB_OWNER: &str = "http://jabber.org/protocol/pubsub#owner";

/// The features that clients expect in the service discovery of the users' domain.
pub const SERVER_FEATURES: &[&str] = &[ns::VCARD, PRIVATE, ROSTER, BLOCKING, "msgoffline"];

/// The part of the stored data that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// The reply does not depend on the account, so an empty [`AccountData`] will do.
    Nothing,
    /// Only [`Collection::Displayed`].
    Positions,
    /// Everything except [`Collection::AvatarData`].
    Items,
    /// Everything.
    Avatar,
    /// Everything, and the request may change it.
    Write,
}

impl Needs {
    /// Classifies an IQ get or set that is addressed to an account.
    pub fn of(iq: &Stanza) -> Self {
        let Some(payload) = iq.content.iter().next() else { return Self::Nothing };
        match payload.ns {
            ns::VCARD | ns::PUBSUB | PUBSUB_OWNER | PRIVATE | BLOCKING if iq.head.type_ == IqType::Set => {
                if is_from_owner(iq) {
                    Self::Write
                } else {
                    Self::Nothing
                }
            }
            ns::VCARD => Self::Avatar,
            ns::DISCO_ITEMS if is_from_owner(iq) => Self::Avatar,
            ns::DISCO_INFO if is_from_owner(iq) && payload.attr("node").is_some() => Self::Avatar,
            ns::PUBSUB => match pep::requested_node(&payload).as_deref() {
                Some(profile::AVATAR_DATA) => Self::Avatar,
                Some(pep::DISPLAYED) => Self::Positions,
                _ => Self::Items,
            },
            PUBSUB_OWNER | PRIVATE | BLOCKING => Self::Items,
            _ => Self::Nothing,
        }
    }
}

/// The only item that a request changes. [`handle`] then needs no other item, but the [size of each
/// collection](AccountData::set_stored_size).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SingleItem {
    /// The read position in a chat.
    Position(Jid),
    /// The bookmark of a room.
    Bookmark(BareJid),
}

impl SingleItem {
    /// Classifies an IQ. The bookmarks of conversations are excluded, because they compete for the places in the list.
    pub fn of(iq: &Stanza) -> Option<Self> {
        let payload = iq.content.iter().next()?;
        if payload.ns != ns::PUBSUB || Needs::of(iq) != Needs::Write {
            return None;
        }
        pep::single_item(&payload).filter(|item| !matches!(item, Self::Bookmark(room) if is_conversation(room)))
    }
}

/// Whether an IQ names the node of the read positions.
pub fn concerns_positions(iq: &Stanza) -> bool {
    let names_node = |element: &ChildRef<'_>| element.attr("node").as_deref() == Some(pep::DISPLAYED);
    iq.content.iter().any(|payload| names_node(&payload) || payload.children().iter().any(|child| names_node(&child)))
}

/// The result of a request.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The reply. It may be sent only after `changes` are stored.
    pub reply: Option<Bytes>,
    /// The items to write or delete.
    pub changes: Vec<Change>,
}

/// Answers an IQ get or set whose `to` is the bare JID of the account that `data` belongs to. The sender is one of the
/// account's sessions, another user, or a room that relays the request of an occupant.
///
/// For an account that does not exist, pass empty data: the replies then do not reveal whether it exists. A request
/// that would grow the data beyond `max_bytes` is refused.
pub fn handle(data: &AccountData, iq: &Stanza, max_bytes: usize) -> Outcome {
    let mut edit = Edit::new(data);
    let result = dispatch(&mut edit, iq).and_then(|payload| Ok((payload, edit.finish(max_bytes)?)));
    match result {
        Ok((payload, changes)) => Outcome { reply: result_reply(&iq.head, payload), changes },
        Err(refusal) => Outcome { reply: refusal.reply_to(iq), changes: Vec::new() },
    }
}

fn is_from_owner(iq: &Stanza) -> bool {
    iq.head.from.as_ref().is_some_and(|from| iq.head.to == Some(Jid::from(from.to_bare())))
}

/// The payload of an IQ result, or the reason for an IQ error.
type Response = Result<Option<El>, Refusal>;

fn dispatch(edit: &mut Edit<'_>, iq: &Stanza) -> Response {
    let Some(payload) = iq.content.iter().next() else { return Err(Refusal::bad_request("the IQ has no payload")) };
    let (is_owner, is_set) = (is_from_owner(iq), iq.head.type_ == IqType::Set);
    let account = iq.head.to.as_ref().map_or("", Jid::as_str);
    match (payload.ns, is_set) {
        (ns::VCARD, false) => profile::vcard(edit.data(), is_owner),
        (ns::PUBSUB, false) => pep::get(edit.data(), &payload, is_owner),
        (ns::VCARD | ns::PUBSUB | PUBSUB_OWNER | PRIVATE | ROSTER | BLOCKING, _) if !is_owner => {
            Err(Refusal::new(ErrorType::Auth, Condition::Forbidden, "only the owner of the account may do this"))
        }
        (ns::VCARD, true) => profile::set_vcard(edit, &payload).map(|()| None),
        (ns::PUBSUB, true) => pep::set(edit, &payload),
        (PUBSUB_OWNER, _) => pep::manage(edit, &payload, is_set),
        (PRIVATE, _) => private_storage(edit, &payload, is_set),
        (BLOCKING, false) => Ok(Some(blocking::get(edit.data()))),
        (BLOCKING, true) => blocking::set(edit, &payload),
        (ROSTER, false) => Ok(Some(El::ns("query", ROSTER))),
        (ROSTER, true) => Err(Refusal::new(
            ErrorType::Cancel,
            Condition::NotAllowed,
            "this service has only group chats, and keeps no contact list",
        )),
        (ns::DISCO_INFO, false) if is_owner => disco::info(edit.data(), &payload, account),
        (ns::DISCO_ITEMS, false) if is_owner => disco::items(edit.data(), &payload, account),
        // The list must not reveal whether the account exists (XEP-0030 section 8).
        (ns::DISCO_ITEMS, false) => Ok(Some(El::ns("query", ns::DISCO_ITEMS).attr_opt("node", payload.attr("node")))),
        (ns::MAM, _) if is_owner && payload.name == "query" => archive::query(&payload, is_set),
        _ => Err(Refusal::new(
            ErrorType::Cancel,
            Condition::ServiceUnavailable,
            "accounts of this service have only bookmarks, a profile and private storage",
        )),
    }
}

/// Private XML storage (XEP-0049).
fn private_storage(edit: &mut Edit<'_>, query: &ChildRef<'_>, is_set: bool) -> Response {
    let children = query.children();
    let element = children.iter().next().filter(|child| children.len() == 1 && child.ns != PRIVATE);
    let Some(element) = element else {
        let text = "the query must hold exactly one element, with a namespace of its own";
        return Err(Refusal::new(ErrorType::Modify, Condition::NotAcceptable, text));
    };
    let (reply, key) = (El::ns("query", PRIVATE), format!("{{{}}}{}", element.ns, element.name));
    match (element.is("storage", bookmarks::LEGACY), is_set) {
        (true, false) => return Ok(Some(reply.child(bookmarks::legacy_list(edit.data())))),
        (false, false) => {
            return Ok(Some(reply.raw(edit.data().get(Collection::Private, &key).unwrap_or(element.bytes))));
        }
        (true, true) => bookmarks::replace_legacy_list(edit, &element)?,
        (false, true) => edit.put(Collection::Private, &key, element.bytes)?,
    }
    Ok(None)
}

/// The reason for an error reply.
#[derive(Debug)]
struct Refusal {
    type_: ErrorType,
    condition: Condition,
    text: String,
    /// The application-specific condition of XEP-0060.
    detail: Option<Box<El>>,
}

impl Refusal {
    fn new(type_: ErrorType, condition: Condition, text: impl Into<String>) -> Self {
        Self { type_, condition, text: text.into(), detail: None }
    }

    fn bad_request(text: &str) -> Self {
        Self::new(ErrorType::Modify, Condition::BadRequest, text)
    }

    fn not_found(text: &str) -> Self {
        Self::new(ErrorType::Cancel, Condition::ItemNotFound, text)
    }

    fn with_detail(self, detail: El) -> Self {
        Self { detail: Some(Box::new(detail)), ..self }
    }

    fn reply_to(self, iq: &Stanza) -> Option<Bytes> {
        let (account, sender) = (iq.head.to.as_ref()?, iq.head.from.as_ref()?);
        let error =
            error_element(None, self.type_, self.condition, Some(&self.text)).children(self.detail.map(|el| *el));
        Some(
            StanzaWriter::new(IqType::Error)
                .from(account.as_str())
                .id(iq.head.id.as_deref())
                .el(error)
                .finish()
                .to(sender),
        )
    }
}
