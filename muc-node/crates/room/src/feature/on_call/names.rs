//! Finds the person whom a hand-over names, and the name that the room shows for a person.

use jid::{BareJid, Jid, ResourcePart};
use warren_model::people::{Lookup, clean_name};
use warren_model::{Affiliation, LogKind};
use warren_xmpp::{Content, El};

use crate::feature::activity;
use crate::feature::urgent::is_guest_of_any_site;
use crate::mention::{self, Source};
use crate::state::RoomView;

/// Whether `user` is a known person who may read the room. Anybody may read an open room, so that alone would accept
/// a misspelt name.
fn can_be_on_call(view: RoomView<'_>, user: &BareJid) -> bool {
    if user.node().is_none() || is_guest_of_any_site(user) {
        return false;
    }
    let is_known = view.affiliations.get(user).is_some_and(|row| row.value >= Affiliation::Member)
        || matches!(view.info.site().people.person(user), Lookup::Found(_));
    view.occupants.of_account(user).next().is_some() || is_known && activity::may_read_while_absent(view, user)
}

/// Looks up an address, or a user name of this site or of an equal site.
pub(super) fn find_account(view: RoomView<'_>, name: &str) -> Option<BareJid> {
    let name = name.strip_prefix('@').unwrap_or(name);
    let site = view.info.site();
    let addresses = if name.contains('@') {
        vec![name.to_owned()]
    } else {
        site.direct_domain.iter().chain(&site.home_domains).map(|domain| format!("{name}@{domain}")).collect()
    };
    let named = addresses.iter().filter_map(|address| BareJid::new(address).ok());
    let mut accounts = named.flat_map(|user| {
        let others = view.info.policy().other_accounts_of(&user);
        std::iter::once(user).chain(others)
    });
    accounts.find(|user| can_be_on_call(view, user))
}

/// Looks a name up like a mention. In an anonymous room, the result therefore reveals nothing about accounts.
pub(super) fn find_for_occupant(view: RoomView<'_>, author: &Jid, name: &str) -> Option<BareJid> {
    let text = format!("@{}", name.strip_prefix('@').unwrap_or(name));
    let content = Content::from_iter([El::new("body").text(&text)]);
    let source = Source { author: Some(author), peer: None, decided: &[] };
    let mentions = mention::decide(view, source, &content, LogKind::Message).unwrap_or_default();
    let whole = mentions.into_iter().find(|mention| mention.range == (0..text.chars().count()));
    let mentioned = whole.and_then(|mention| mention.user).filter(|user| can_be_on_call(view, user));
    // A mention is ambiguous if the person has accounts on several other sites.
    if mentioned.is_none() && view.info.is_non_anonymous() { find_account(view, name) } else { mentioned }
}

/// The user's nick in this room. For somebody who has never entered it, the display name or the user name.
pub(in crate::feature) fn name_of(view: RoomView<'_>, user: &BareJid) -> String {
    let present = view.occupants.of_account(user).next().map(|occupant| &*occupant.nick);
    let listed = view.affiliations.get(user).and_then(|row| row.nick.as_deref().or(row.last_nick.as_deref()));
    let display_name = if let Lookup::Found(name) = view.info.site().people.person(user) { Some(name) } else { None };
    let names = [present, listed, display_name, user.node().map(jid::NodeRef::as_str)];
    let as_nick = |name: &str| Some(ResourcePart::new(&clean_name(name)).ok()?.as_str().to_owned());
    names.into_iter().flatten().find_map(as_nick).unwrap_or_else(|| "Somebody".to_owned())
}
