//! Reads and edits the blocklist (XEP-0191).

use std::collections::BTreeSet;

use jid::Jid;
use warren_xmpp::{ChildRef, El, IqType, StanzaWriter, Template};
pub(super) use xmpp_parsers::ns::BLOCKING;

use super::{AccountData, Collection, Edit, Refusal, Response};

pub(super) fn list(data: &AccountData) -> BTreeSet<String> {
    data.all(Collection::Blocked).map(|(user, _)| user.to_owned()).collect()
}

pub(super) fn get(data: &AccountData) -> El {
    element("blocklist", &list(data))
}

pub(super) fn set(edit: &mut Edit<'_>, request: &ChildRef<'_>) -> Response {
    let parse = |item: ChildRef<'_>| {
        let user = item.attr("jid").and_then(|jid| Jid::new(&jid).ok());
        user.ok_or_else(|| Refusal::bad_request("each item needs a valid address in its 'jid' attribute"))
    };
    let items = request.children();
    let users: Vec<_> = items.iter().filter(|child| child.is("item", BLOCKING)).map(parse).collect::<Result<_, _>>()?;
    match (request.name, users.is_empty()) {
        ("block", false) => users.iter().try_for_each(|user| edit.put(Collection::Blocked, user.as_str(), b""))?,
        ("unblock", false) => users.iter().for_each(|user| edit.delete(Collection::Blocked, user.as_str())),
        ("unblock", true) => edit.clear(Collection::Blocked),
        _ => return Err(Refusal::bad_request("name at least one user to block")),
    }
    Ok(None)
}

/// The pushes that bring a session from the list `known` to `current`.
pub(super) fn pushes(known: &BTreeSet<String>, current: &BTreeSet<String>) -> impl Iterator<Item = Template> + use<> {
    [("block", current - known), ("unblock", known - current)]
        .into_iter()
        .filter(|(_, users)| !users.is_empty())
        .map(|(name, users)| StanzaWriter::new(IqType::Set).id(Some(name)).el(element(name, &users)).finish())
}

fn element(name: &'static str, users: &BTreeSet<String>) -> El {
    El::ns(name, BLOCKING).children(users.iter().map(|user| El::new("item").attr("jid", user)))
}
