//! The subset of the personal eventing protocol (XEP-0163) that bookmarks and profiles need. The set of nodes is fixed.

use std::collections::BTreeSet;

use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, ns};

use super::profile::{self, CURRENT};
use super::{AccountData, Collection, Edit, PUBSUB_ERRORS, PUBSUB_OWNER, Refusal, Response, bookmarks};

const ACCESS_MODEL: &str = "pubsub#access_model";

#[derive(Clone, Copy)]
enum Node {
    Bookmarks,
    LegacyBookmarks,
    /// A part of the profile, which has at most one item.
    Profile(Collection),
}

impl Node {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            bookmarks::NATIVE => Self::Bookmarks,
            bookmarks::LEGACY => Self::LegacyBookmarks,
            profile::NICK => Self::Profile(Collection::Nick),
            profile::AVATAR_METADATA => Self::Profile(Collection::AvatarMetadata),
            profile::AVATAR_DATA => Self::Profile(Collection::AvatarData),
            profile::VCARD4 => Self::Profile(Collection::Vcard4),
            _ => return None,
        })
    }
}

/// The node whose items a `<pubsub/>` element requests.
pub(super) fn requested_node(pubsub: &ChildRef<'_>) -> Option<String> {
    pubsub.children().find("items", ns::PUBSUB)?.attr("node").map(String::from)
}

fn unsupported(feature: &str, text: &str) -> Refusal {
    let detail = El::ns("unsupported", PUBSUB_ERRORS).attr("feature", feature);
    Refusal::new(ErrorType::Cancel, Condition::FeatureNotImplemented, text).with_detail(detail)
}

fn no_such_node() -> Refusal {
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
        Some(Node::Profile(collection)) if is_owner || !profile::is_hidden(data, collection) => {
            let (id, payload) = data.all(collection).next().ok_or_else(no_such_node)?;
            item(id).map(|item| item.raw(payload)).into_iter().collect()
        }
        _ => return Err(no_such_node()),
    };
    Ok(Some(El::ns("pubsub", ns::PUBSUB).child(El::new("items").attr("node", name).children(items))))
}

/// Publishes or retracts an item.
pub(super) fn set(edit: &mut Edit<'_>, pubsub: &ChildRef<'_>) -> Response {
    let children = pubsub.children();
    if let Some(request) = children.find("publish", ns::PUBSUB) {
        publish(edit, &request, children.find("publish-options", ns::PUBSUB))
    } else if let Some(request) = children.find("retract", ns::PUBSUB) {
        retract(edit, &request).map(|()| None)
    } else if children.has("create", ns::PUBSUB) {
        Err(unsupported("create-nodes", "accounts of this service have a fixed set of nodes"))
    } else {
        Err(unsupported("subscribe", "only an account's own sessions receive its notifications"))
    }
}

fn publish(edit: &mut Edit<'_>, request: &ChildRef<'_>, options: Option<ChildRef<'_>>) -> Response {
    let name = request.attr("node").unwrap_or_default();
    let node = Node::named(&name).ok_or_else(|| {
        unsupported("publish", "this service stores only bookmarks, a nickname, an avatar and a vCard for an account")
    })?;
    let items = request.children();
    let item = items.find("item", ns::PUBSUB).filter(|_| items.len() == 1);
    let content = item.map(|item| item.children()).filter(|content| content.len() == 1).unwrap_or_default();
    let (Some(item), Some(payload)) = (item, content.iter().next()) else {
        return Err(invalid_payload("publish exactly one item, with exactly one element"));
    };
    if let Some(options) = options {
        set_access_model(edit, node, &options.children())?;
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
        Node::Profile(collection) if payload.ns == name || collection == Collection::Vcard4 => {
            edit.replace(collection, id, payload.bytes)?;
        }
        _ => return Err(invalid_payload("the element does not belong in this node")),
    }
    let published = El::new("publish").attr("node", &name).child(El::new("item").attr("id", id));
    Ok(Some(El::ns("pubsub", ns::PUBSUB).child(published)))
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
    for item in items.iter() {
        let id = item.attr("id");
        match node {
            Node::Bookmarks => bookmarks::remove(edit, &bookmarks::parse_room(id.as_deref())?)?,
            // The node has one item, and removing it parses every bookmark, so further ids are ignored.
            Node::LegacyBookmarks => return bookmarks::remove_all(edit),
            Node::Profile(collection) => edit.delete(collection, id.as_deref().unwrap_or(CURRENT)),
        }
    }
    Ok(())
}

/// Applies the access model in a submitted form. There are no contacts, so every model except `open` admits only the
/// owner. The form's other fields are ignored, because the nodes already behave as clients request.
fn set_access_model(edit: &mut Edit<'_>, node: Node, parent: &Content) -> Result<(), Refusal> {
    let fields = parent.find("x", ns::DATA_FORMS).map(|form| form.children()).unwrap_or_default();
    let field = fields.iter().find(|field| field.attr("var").as_deref() == Some(ACCESS_MODEL));
    let Some(model) = field.and_then(|field| Some(field.children().find("value", ns::DATA_FORMS)?.text())) else {
        return Ok(());
    };
    match (node, model.trim() == "open") {
        (Node::Profile(collection), true) => edit.delete(Collection::Hidden, collection.name()),
        (Node::Profile(collection), false) => edit.put(Collection::Hidden, collection.name(), b"")?,
        (_, true) => {
            let refusal = Refusal::new(ErrorType::Cancel, Condition::Conflict, "bookmarks are always private");
            return Err(refusal.with_detail(El::ns("precondition-not-met", PUBSUB_ERRORS)));
        }
        (_, false) => {}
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
        ("configure", true, _) => set_access_model(edit, node, &request.children())?,
        ("purge" | "delete", true, Node::Profile(collection)) => edit.clear(collection),
        ("purge" | "delete", true, _) => bookmarks::remove_all(edit)?,
        _ => return Err(unsupported("modify-affiliations", "a node has no subscribers or affiliations to manage")),
    }
    Ok(None)
}

fn configuration(data: &AccountData, node: Node) -> El {
    let (current, choices): (&str, &[&str]) = match node {
        Node::Profile(collection) if profile::is_hidden(data, collection) => ("presence", &["open", "presence"]),
        Node::Profile(_) => ("open", &["open", "presence"]),
        Node::Bookmarks | Node::LegacyBookmarks => ("whitelist", &["whitelist"]),
    };
    let value = |text: &str| El::new("value").text(text);
    let field = |var, type_, text| El::new("field").attr("var", var).attr("type", type_).child(value(text));
    let options = choices.iter().map(|choice| El::new("option").child(value(choice)));
    El::ns("x", ns::DATA_FORMS)
        .attr("type", "form")
        .child(field("FORM_TYPE", "hidden", "http://jabber.org/protocol/pubsub#node_config"))
        .child(field(ACCESS_MODEL, "list-single", current).children(options))
}
