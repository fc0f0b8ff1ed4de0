//! Renders a message in its present state.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_xmpp::{El, ns};

use super::entries::{Entry, State};
use crate::state::RoomView;
use crate::store_tools::imported_occupant_id;
use crate::{attachment, body, notice};

const MAX_LISTED_VERSIONS: usize = 100;
/// The reader's own reactions do not count, because a client that lacks them would remove them with its next one.
const MAX_REACTING_OCCUPANTS: usize = 1000;
const MAX_EXCERPT_CHARS: usize = 200;
const MAX_CLIENT_ID_BYTES: usize = 256;

/// The entries that follow the original.
pub(super) fn amendments<'a>(state: &State<'a>, reader: &BareJid) -> Vec<&'a Entry> {
    if state.is_removed() {
        return state.retraction.into_iter().collect();
    }
    let mut amendments = Vec::new();
    if let Some((newest, earlier)) = state.corrections.split_last() {
        // A file ends only with its message, even if a later version omits it.
        let files = |entry: &'a Entry| entry.message().into_iter().flat_map(|message| &message.files);
        let mut known: BTreeSet<_> = files(state.original).collect();
        for correction in earlier.iter().copied() {
            let count = known.len();
            known.extend(files(correction));
            if known.len() > count {
                amendments.push(correction);
            }
        }
        amendments.push(*newest);
    }
    let (older, newest) = state.reactions.split_at(state.reactions.len().saturating_sub(MAX_REACTING_OCCUPANTS));
    let is_own = |entry: &&Entry| entry.logged.row.jid.as_ref().is_some_and(|jid| jid.to_bare() == *reader);
    amendments.extend(older.iter().copied().filter(is_own));
    amendments.extend(newest);
    amendments
}

/// Returns `None` if there is nothing to say.
pub(super) fn state_element(
    view: RoomView<'_>,
    state: &State<'_>,
    quoted: Option<&State<'_>>,
    is_complete: bool,
) -> Option<El> {
    let is_incomplete = !is_complete || state.reactions.len() > MAX_REACTING_OCCUPANTS;
    let versions = &state.corrections[state.corrections.len().saturating_sub(MAX_LISTED_VERSIONS)..];
    (is_incomplete || !versions.is_empty() || quoted.is_some()).then(|| {
        El::ns("state", ns::WARREN_STATE)
            .attr_opt("incomplete", is_incomplete.then_some("true"))
            .children(versions.iter().map(|version| with_ids(El::new("version"), version)))
            .children(quoted.map(|quoted| excerpt(view, quoted)))
    })
}

fn with_ids(element: El, entry: &Entry) -> El {
    let client_id = entry.message().and_then(|message| message.id.as_ref());
    element.attr("id", &entry.id).attr_opt("client-id", client_id.filter(|id| id.len() <= MAX_CLIENT_ID_BYTES))
}

fn excerpt(view: RoomView<'_>, state: &State<'_>) -> El {
    let logged = &state.original.logged;
    let occupant_id = match view.occupants.id_of_author(logged, view.info) {
        id if id.is_empty() => state.original.message().and_then(imported_occupant_id),
        id => Some(id.into_owned()),
    };
    let element = with_ids(El::new("excerpt"), state.original)
        .attr_opt("nick", notice::sender_nick(view.info, logged))
        .attr_opt("occupant-id", occupant_id)
        .attr_opt("jid", view.public_author(logged));
    let Some(current) = state.current() else { return element.attr("removed", "true") };
    let content = &current.content;
    let hint = content.find("spoiler", ns::SPOILER).map(|spoiler| spoiler.text());
    let element = element.attr_opt("spoiler", hint.is_some().then_some("true"));
    let text = hint.unwrap_or_else(|| {
        let text = body::without_fallback(body::whole(content).unwrap_or_default(), content);
        attachment::with_names(text, content, current.message().map_or(&[][..], |message| &message.files))
    });
    let text = text.trim();
    element.text(&text[..body::byte_offset(text, MAX_EXCERPT_CHARS)])
}
