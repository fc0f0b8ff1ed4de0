//! Service discovery of an account and its nodes, for the account's owner (XEP-0030, XEP-0060 section 5).

use warren_model::GUEST_PREFIX;
use warren_xmpp::{ChildRef, El, ns};

use super::{AccountData, Response, pep};

/// The features of an account. Gajim uses XEP-0402 bookmarks only with `#compat-pep`, `config-node-max` and
/// `publish-options`. Dino and Converse.js look for `#compat`. Dino 0.4 crashes when it queries the archive of a room,
/// unless the account advertises an archive too. Monal ignores all bookmarks without `create-nodes` and `subscribe`.
const ACCOUNT_FEATURES: &[&str] = &[
    ns::DISCO_INFO,
    ns::DISCO_ITEMS,
    ns::MAM,
    ns::PUBSUB,
    "http://jabber.org/protocol/pubsub#access-open",
    "http://jabber.org/protocol/pubsub#access-presence",
    "http://jabber.org/protocol/pubsub#access-whitelist",
    "http://jabber.org/protocol/pubsub#auto-create",
    "http://jabber.org/protocol/pubsub#auto-subscribe",
    "http://jabber.org/protocol/pubsub#config-node",
    "http://jabber.org/protocol/pubsub#config-node-max",
    "http://jabber.org/protocol/pubsub#create-nodes",
    "http://jabber.org/protocol/pubsub#delete-items",
    "http://jabber.org/protocol/pubsub#delete-nodes",
    "http://jabber.org/protocol/pubsub#filtered-notifications",
    "http://jabber.org/protocol/pubsub#item-ids",
    "http://jabber.org/protocol/pubsub#last-published",
    "http://jabber.org/protocol/pubsub#multi-items",
    "http://jabber.org/protocol/pubsub#persistent-items",
    "http://jabber.org/protocol/pubsub#publish",
    "http://jabber.org/protocol/pubsub#publish-options",
    "http://jabber.org/protocol/pubsub#purge-nodes",
    "http://jabber.org/protocol/pubsub#retract-items",
    "http://jabber.org/protocol/pubsub#retrieve-items",
    "http://jabber.org/protocol/pubsub#subscribe",
    "urn:xmpp:bookmarks:1#compat",
    "urn:xmpp:bookmarks:1#compat-pep",
    "urn:xmpp:bookmarks-conversion:0",
    "urn:xmpp:pep-vcard-conversion:0",
    ns::VCARD,
    ns::WARREN_CONVERSATIONS,
    ns::WARREN_PEOPLE,
];

pub(super) fn info(data: &AccountData, query: &ChildRef<'_>, account: &str) -> Response {
    let identity = |category, type_| El::new("identity").attr("category", category).attr("type", type_);
    let feature = |var: &str| El::new("feature").attr("var", var);
    let result = El::ns("query", ns::DISCO_INFO);
    if let Some(node) = query.attr("node") {
        if !pep::existing_nodes(data).any(|name| name == node) {
            return Err(pep::no_such_node());
        }
        return Ok(Some(result.attr("node", node).child(identity("pubsub", "leaf")).child(feature(ns::PUBSUB))));
    }
    let type_ = if account.starts_with(GUEST_PREFIX) { "anonymous" } else { "registered" };
    let features = ACCOUNT_FEATURES.iter().copied().map(feature);
    Ok(Some(result.child(identity("account", type_)).child(identity("pubsub", "pep")).children(features)))
}

pub(super) fn items(data: &AccountData, query: &ChildRef<'_>, account: &str) -> Response {
    let item = || El::new("item").attr("jid", account);
    let result = El::ns("query", ns::DISCO_ITEMS);
    Ok(Some(match query.attr("node") {
        None => result.children(pep::existing_nodes(data).map(|node| item().attr("node", node))),
        Some(node) => {
            let ids = pep::item_ids(data, &node)?;
            result.attr("node", node).children(ids.iter().map(|id| item().attr("name", id)))
        }
    }))
}
