//! The subset of the personal eventing protocol (XEP-0163) that bookmarks, profiles and read positions need. The set of
//! nodes is fixed.

use std::collections::BTreeSet;

use jid::Jid;
use warren_xmpp::{ChildRef, Condition, El, ErrorType, form, ns};

use super::profile::{self, CURRENT};
use super::{AccountData, Collection, Edit, PUBSUB_ERRORS, PUBSUB_OWNER, Refusal, Response, SingleItem, bookmarks};

/// The node of the read positions (XEP-0490).
pub(super) const DISPLAYED: &str = "urn:xmpp:mds:displayed:0";
const STORED_NODES: &str = "this service stores only bookmarks, read positions, a nickname, an avatar and a vCard";
const ACCESS_MODEL: &str = "pubsub#access_model";
const OPEN: &str = "open";
const WHITELIST: &str = "whitelist";
/// There are no contacts, so every model except `open` admits only the owner.
const ACCESS_MODELS: [&str; 5] = [OPEN, "presence", "roster", "authorize", WHITELIST];

const NODES: [(&str, Node); 7] = [
    (bookmarks::NATIVE, Node::Bookmarks),
    (bookmarks::LEGACY, Node::LegacyBookmarks),
    (profile::NICK, Node::Profile(Collection::Nick)),
    (profile::AVATAR_METADATA, Node::Profile(Collection::AvatarMetadata)),
    (profile::AVATAR_DATA, Node::Profile(Collection::AvatarData)),
    (profile::VCARD4, Node::Profile(Collection::Vcard4)),
    (DISPLAYED, Node::Displayed),
];

#[derive(Clone, Copy)]
enum Node {
    Bookmarks,
    LegacyBookmarks,
    Displayed,
    /// A part of the profile, which has at most one item.
    Profile(Collection),
}

impl Node {
    fn named(name: &str) -> Option<Self> {
        NODES.into_iter().find(|(known, _)| *known == name).map(|(_, node)| node)
    }

    /// The nodes for bookmarks always exist. Any other node exists once it has an item or a configuration.
    fn exists(self, data: &AccountData) -> bool {
        match self {
            Self::Bookmarks | Self::LegacyBookmarks => true,
            Self::Displayed => data.bytes_of(Collection::Displayed) > 0,
            Self::Profile(collection) => data.all(collection).next().is_some() || profile::is_hidden(data, collection),
        }
    }

    fn access_model(self, data: &AccountData) -> &'static str {
        let Self::Profile(collection) = self else { return WHITELIST };
        let Some(stored) = data.get(Collection::Hidden, collection.name()) else { return OPEN };
        ACCESS_MODELS.into_iter().find(|model| model.as_bytes() == stored).unwrap_or("presence")
    }

    fn item_ids(self, data: &AccountData) -> Vec<String> {
        match self {
            Self::Bookmarks => bookmarks::list(data).keys().map(ToString::to_string).collect(),
            Self::LegacyBookmarks => vec![CURRENT.to_owned()],
            Self::Displayed => data.all(Collection::Displayed).map(|(id, _)| id.to_owned()).collect(),
            Self::Profile(collection) => data.all(collection).map(|(id, _)| id.to_owned()).collect(),
        }
    }
}

pub(super) fn existing_nodes(data: &AccountData) -> impl Iterator<Item = &'static str> {
    NODES.into_iter().filter(|(_, node)| node.exists(data)).map(|(name, _)| name)
}

pub(super) fn item_ids(data: &AccountData, node: &str) -> Result<Vec<String>, Refusal> {
    Node::named(node).filter(|node| node.exists(data)).map(|node| node.item_ids(data)).ok_or_else(no_such_node)
}

/// The node whose items a `<pubsub/>` element requests.
pub(super) fn requested_node(pubsub: &ChildRef<'_>) -> Option<String> {
    pubsub.children().find("items", ns::PUBSUB)?.attr("node").map(String::from)
}

/// The item that a `<pubsub/>` element publishes or retracts, if it is one read position or one bookmark.
pub(super) fn single_item(pubsub: &ChildRef<'_>) -> Option<SingleItem> {
    let children = pubsub.children();
    let request = children.find("publish", ns::PUBSUB).or_else(|| children.find("retract", ns::PUBSUB))?;
    let items = request.children();
    let item = items.iter().next().filter(|_| items.len() == 1)?;
    let id = item.attr("id");
    match Node::named(&request.attr("node")?)? {
        Node::Displayed => parse_chat(id.as_deref()).ok().map(SingleItem::Position),
        Node::Bookmarks => bookmarks::parse_room(id.as_deref()).ok().map(SingleItem::Bookmark),
        Node::LegacyBookmarks | Node::Profile(_) => None,
    }
}

fn unsupported(feature: &str, text: &str) -> Refusal {
    let detail = El::ns("unsupported", PUBSUB_ERRORS).attr("feature", feature);
    Refusal::new(ErrorType::Cancel, Condition::FeatureNotImplemented, text).with_detail(detail)
}

pub(super) fn no_such_node() -> Refusal {
    Refusal::not_found("the account has no such node")
}

/// Retrieves items. To other users, a hidden node looks like one that does not exist.
pub(super) fn get(data: &AccountData, pubsub: &ChildRef<'_>, is_owner: bool) -> Response {
    let children = pubsub.children();
    let Some(request) = children.find("items", ns::PUBSUB) else {
        return Err(unsupported("retrieve-subscriptions", "only the items of a node can be retrieved"));
    };
    let name = request.attr("node").unwrap_or_default();
    let requested = request.children();
    let wanted: BTreeSet<String> = requested.iter().filter_map(|item| item.attr("id").map(String::from)).collect();
    let is_wanted = |id: &str| requested.is_empty() || wanted.contains(id);
    let item = |id: &str| is_wanted(id).then(|| El::new("item").attr("id", id));
    let items: Vec<El> = match Node::named(&name) {
        Some(Node::Bookmarks) if is_owner => (bookmarks::list(data).iter())
            .filter_map(|(room, bookmark)| Some(item(room.as_str())?.child(bookmark.to_native())))
            .collect(),
        Some(Node::LegacyBookmarks) if is_owner => {
            item(CURRENT).map(|item| item.child(bookmarks::legacy_list(data))).into_iter().collect()
        }
        Some(Node::Displayed) if is_owner => {
            data.all(Collection::Displayed).filter_map(|(id, payload)| Some(item(id)?.raw(payload))).collect()
        }
        Some(Node::Profile(collection)) if is_owner || !profile::is_hidden(data, collection) => {
            let (id, payload) = data.all(collection).next().ok_or_else(no_such_node)?;
            item(id).map(|item| item.raw(payload)).into_iter().collect()
        }
        _ => return Err(no_such_node()),
    };
    Ok(Some(El::ns("pubsub", ns::PUBSUB).child(El::new("items").attr("node", name).children(items))))
}

/// Publishes or retracts an item, or creates a node.
pub(super) fn set(edit: &mut Edit<'_>, pubsub: &ChildRef<'_>) -> Response {
    let children = pubsub.children();
    if let Some(request) = children.find("publish", ns::PUBSUB) {
        publish(edit, &request, children.find("publish-options", ns::PUBSUB))
    } else if let Some(request) = children.find("retract", ns::PUBSUB) {
        retract(edit, &request).map(|()| None)
    } else if let Some(request) = children.find("create", ns::PUBSUB) {
        create(edit, &request, children.find("configure", ns::PUBSUB)).map(|()| None)
    } else {
        Err(unsupported("subscription-options", "a subscription has no options"))
    }
}

fn create(edit: &mut Edit<'_>, request: &ChildRef<'_>, configuration: Option<ChildRef<'_>>) -> Result<(), Refusal> {
    let node = request.attr("node").and_then(|name| Node::named(&name));
    let node = node.ok_or_else(|| Refusal::new(ErrorType::Auth, Condition::Forbidden, STORED_NODES))?;
    if node.exists(edit.data()) {
        return Err(Refusal::new(ErrorType::Cancel, Condition::Conflict, "the node exists"));
    }
    let model = configuration.as_ref().and_then(requested_access_model);
    model.map_or(Ok(()), |model| set_access_model(edit, node, &model))
}

fn publish(edit: &mut Edit<'_>, request: &ChildRef<'_>, options: Option<ChildRef<'_>>) -> Response {
    let name = request.attr("node").unwrap_or_default();
    let node = Node::named(&name).ok_or_else(|| unsupported("publish", STORED_NODES))?;
    let items = request.children();
    let item = items.find("item", ns::PUBSUB).filter(|_| items.len() == 1);
    let content = item.map(|item| item.children()).filter(|content| content.len() == 1).unwrap_or_default();
    let (Some(item), Some(payload)) = (item, content.iter().next()) else {
        return Err(invalid_payload("publish exactly one item, with exactly one element"));
    };
    // The options are preconditions for a node that exists, and configure only a new one (XEP-0060 section 7.1.5).
    if let Some(model) = options.as_ref().and_then(requested_access_model) {
        if !node.exists(edit.data()) {
            set_access_model(edit, node, &model)?;
        } else if node.access_model(edit.data()) != model {
            let text = format!("the node has the access model '{}'", node.access_model(edit.data()));
            let refusal = Refusal::new(ErrorType::Cancel, Condition::Conflict, text);
            return Err(refusal.with_detail(El::ns("precondition-not-met", PUBSUB_ERRORS)));
        }
    }
    let id = item.attr("id");
    let id = id.as_deref().unwrap_or(CURRENT);
    match node {
        Node::Bookmarks if payload.is("conference", bookmarks::NATIVE) => {
            bookmarks::publish(edit, &bookmarks::parse_room(item.attr("id").as_deref())?, &payload)?;
        }
        Node::LegacyBookmarks if payload.is("storage", bookmarks::LEGACY) => {
            bookmarks::replace_legacy_list(edit, &payload)?;
        }
        Node::Displayed if payload.is("displayed", DISPLAYED) && payload.children().has("stanza-id", ns::SID) => {
            edit.put(Collection::Displayed, parse_chat(item.attr("id").as_deref())?.as_str(), payload.bytes)?;
        }
        Node::Profile(collection) if payload.ns == name || collection == Collection::Vcard4 => {
            edit.replace(collection, id, payload.bytes)?;
        }
        _ => return Err(invalid_payload("the element does not belong in this node")),
    }
    let published = El::new("publish").attr("node", &name).child(El::new("item").attr("id", id));
    Ok(Some(El::ns("pubsub", ns::PUBSUB).child(published)))
}

fn parse_chat(id: Option<&str>) -> Result<Jid, Refusal> {
    let chat = id.and_then(|id| Jid::new(id).ok());
    chat.ok_or_else(|| Refusal::bad_request("the id of a read position must be the address of the chat"))
}

fn invalid_payload(text: &str) -> Refusal {
    Refusal::bad_request(text).with_detail(El::ns("invalid-payload", PUBSUB_ERRORS))
}

fn retract(edit: &mut Edit<'_>, request: &ChildRef<'_>) -> Result<(), Refusal> {
    let node = request.attr("node").and_then(|name| Node::named(&name)).ok_or_else(no_such_node)?;
    let items = request.children();
    if items.is_empty() {
        return Err(
            Refusal::bad_request("name the item to retract").with_detail(El::ns("item-required", PUBSUB_ERRORS))
        );
    }
    let existing: BTreeSet<String> = node.item_ids(edit.data()).into_iter().collect();
    for item in items.iter() {
        let id = item.attr("id");
        let id = match node {
            Node::Bookmarks => bookmarks::parse_room(id.as_deref())?.to_string(),
            Node::Displayed => parse_chat(id.as_deref())?.to_string(),
            Node::LegacyBookmarks | Node::Profile(_) => id.as_deref().unwrap_or(CURRENT).to_owned(),
        };
        if !existing.contains(&id) {
            return Err(Refusal::not_found("the node has no such item"));
        }
        match node {
            Node::Bookmarks => bookmarks::remove(edit, &bookmarks::parse_room(Some(&id))?)?,
            // The node has one item, and removing it parses every bookmark, so further ids are ignored.
            Node::LegacyBookmarks => return bookmarks::remove_all(edit),
            Node::Displayed => edit.delete(Collection::Displayed, &id),
            Node::Profile(collection) => edit.delete(collection, &id),
        }
    }
    Ok(())
}

/// The access model in the form that `parent` submits. The form's other fields are ignored, because the nodes already
/// behave as clients request.
fn requested_access_model(parent: &ChildRef<'_>) -> Option<String> {
    let fields = parent.children().find("x", ns::DATA_FORMS)?.children();
    form::non_blank_value(&fields, ACCESS_MODEL).map(|model| model.trim().to_owned())
}

fn set_access_model(edit: &mut Edit<'_>, node: Node, model: &str) -> Result<(), Refusal> {
    match node {
        Node::Profile(collection) if model == OPEN => edit.delete(Collection::Hidden, collection.name()),
        Node::Profile(collection) if ACCESS_MODELS.contains(&model) => {
            edit.put(Collection::Hidden, collection.name(), model.as_bytes())?;
        }
        Node::Bookmarks | Node::LegacyBookmarks | Node::Displayed if model == WHITELIST => {}
        _ => {
            let refusal =
                Refusal::new(ErrorType::Modify, Condition::NotAcceptable, "the node has no such access model");
            return Err(refusal.with_detail(El::ns("unsupported-access-model", PUBSUB_ERRORS)));
        }
    }
    Ok(())
}

/// Handles the requests of a node's owner: reading and changing the access model, and emptying the node.
pub(super) fn manage(edit: &mut Edit<'_>, pubsub: &ChildRef<'_>, is_set: bool) -> Response {
    let children = pubsub.children();
    let Some(request) = children.iter().next() else { return Err(Refusal::bad_request("the request is empty")) };
    let name = request.attr("node").unwrap_or_default();
    let node = Node::named(&name).ok_or_else(no_such_node)?;
    match (request.name, is_set, node) {
        ("configure", false, _) => {
            let configure = El::new("configure").attr("node", &name).child(configuration(edit.data(), node));
            return Ok(Some(El::ns("pubsub", PUBSUB_OWNER).child(configure)));
        }
        ("configure", true, _) => {
            if let Some(model) = requested_access_model(&request) {
                set_access_model(edit, node, &model)?;
            }
        }
        ("purge", true, Node::Profile(collection)) => edit.clear(collection),
        ("delete", true, Node::Profile(collection)) => {
            edit.clear(collection);
            edit.delete(Collection::Hidden, collection.name());
        }
        ("purge" | "delete", true, Node::Displayed) => edit.clear(Collection::Displayed),
        ("purge" | "delete", true, _) => bookmarks::remove_all(edit)?,
        _ => return Err(unsupported("modify-affiliations", "a node has no subscribers or affiliations to manage")),
    }
    Ok(None)
}

fn configuration(data: &AccountData, node: Node) -> El {
    let current = node.access_model(data);
    let choices: &[&str] = if matches!(node, Node::Profile(_)) { &ACCESS_MODELS } else { &[WHITELIST] };
    let value = |text: &str| El::new("value").text(text);
    let field = |var, type_, text| El::new("field").attr("var", var).attr("type", type_).child(value(text));
    let options = choices.iter().map(|choice| El::new("option").child(value(choice)));
    El::ns("x", ns::DATA_FORMS)
        .attr("type", "form")
        .child(field("FORM_TYPE", "hidden", "http://jabber.org/protocol/pubsub#node_config"))
        .child(field(ACCESS_MODEL, "list-single", current).children(options))
}
