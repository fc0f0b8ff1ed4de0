//! Finds the people whom a webhook's alert addresses.
//!
//! An entry has the names as they were written, and each site looks them up. An address would identify the occupants of
//! an anonymous room. A name that a site does not know narrows no page there.

use jid::{BareJid, Jid};
use warren_alerts::Person;
use warren_model::LogKind;
use warren_xmpp::{Content, El};

use super::person;
use crate::mention::{self, Source};
use crate::payload::Mention;
use crate::state::RoomView;

/// The name of the whole room.
const ALL: &str = "all";
const MAX_NAMES: usize = 10;
const MAX_NAME_BYTES: usize = 256;

fn find(view: RoomView<'_>, author: &Jid, peer: Option<&BareJid>, text: &str) -> (Content, Vec<Mention>) {
    let content = Content::from_iter([El::new("body").text(text)]);
    let mentions =
        mention::decide(view, Source { author: Some(author), peer, decided: &[] }, &content, LogKind::Message);
    (content, mentions.unwrap_or_default())
}

/// The `@name`s in `text`. With `@all`, or with too many, the alert is for the whole room.
pub(super) fn in_text(view: RoomView<'_>, author: &Jid, text: &str) -> Vec<String> {
    let (content, mentions) = find(view, author, None, text);
    let mut names: Vec<_> = mention::marked_names(&content, &mentions).into_iter().map(|(name, _)| name).collect();
    names.retain(|name| name.len() <= MAX_NAME_BYTES);
    names.sort_unstable();
    names.dedup();
    let is_for_all = names.len() > MAX_NAMES || mention::find_all(view, author, &content, &mentions).is_some();
    if is_for_all { vec![ALL.to_owned()] } else { names }
}

/// The people with these names. `peer` has relayed the entry. The room's own address stands for all of them.
pub(super) fn look_up(view: RoomView<'_>, author: &Jid, peer: Option<&BareJid>, names: &[String]) -> Vec<Person> {
    let look_up = |name: &String| {
        if name == ALL {
            return Some(person(view.info, view.info.jid()));
        }
        let (content, mentions) = find(view, author, peer, &format!("@{name}"));
        mention::addressed(&content, &mentions).first().map(|user| person(view.info, user))
    };
    names.iter().take(MAX_NAMES).filter_map(look_up).collect()
}
