//! Decides under which tags the store lists a log entry.
//!
//! An erasure and an export may skip every entry without one of the user's tags. So each name by which
//! [`super::Erasure`] recognises a user must yield a tag here. A change to these rules needs a migration that empties
//! the store's summaries.

use std::sync::LazyLock;

use memchr::memmem::Finder;
use warren_model::log_summary::Tag;
use warren_model::{LogKind, LogRow, amendment};
use warren_xmpp::Content;

use super::Moderator;
use crate::Paged;
use crate::payload::{Message, Payload};
use crate::store_tools::imported_occupant_id;

/// A payload that contains neither marker refers only to its author, and need not be decoded.
static MARKERS: LazyLock<[Finder<'_>; 2]> = LazyLock::new(|| ["moderated", "paged"].map(Finder::new));

/// The tags of everyone whom an entry names.
pub fn tags_of(row: &LogRow) -> Vec<Tag> {
    let mut tags = Vec::new();
    if row.jid.is_some() {
        tags.push(Tag::author(amendment::author(row)));
        if row.kind == LogKind::Message && MARKERS.iter().all(|marker| marker.find(&row.payload).is_none()) {
            return tags;
        }
    }
    if row.jid.is_none() || matches!(row.kind, LogKind::Join | LogKind::Leave | LogKind::Nick) {
        tags.push(Tag::nick(&row.nick));
    }
    match Payload::decode(&row.payload) {
        Some(Payload::Message(message)) => {
            if row.jid.is_none() {
                tags.extend(imported_occupant_id(&message).as_deref().map(Tag::occupant_id));
            }
            add_named(&message, &mut tags);
        }
        Some(Payload::Nick(change)) => tags.push(Tag::nick(&change.new)),
        Some(Payload::Leave(leave)) => tags.extend(leave.actor.as_deref().map(Tag::nick)),
        Some(Payload::Role(change)) => {
            tags.extend(change.actor.as_deref().map(Tag::nick));
            tags.extend(change.actor_id.as_deref().map(Tag::occupant_id));
        }
        _ => {}
    }
    tags
}

/// Adds the moderator of a removal, and the recipients of a page.
fn add_named(message: &Message, tags: &mut Vec<Tag>) {
    let tombstone = message.retracted.as_ref().and_then(|tombstone| Moderator::named_in(tombstone, "retracted"));
    for moderator in Moderator::named_in(&message.content, "retract").into_iter().chain(tombstone) {
        tags.push(match moderator {
            Moderator::OccupantId(id) => Tag::occupant_id(&id),
            Moderator::Nick(nick) => Tag::nick(&nick),
        });
    }
    if let Some(paged) = Content::parse(&message.content).ok().and_then(|content| Paged::parse(&content)) {
        tags.extend(paged.nicks().map(Tag::nick));
    }
}
