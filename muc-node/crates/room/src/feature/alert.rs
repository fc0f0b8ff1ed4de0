//! Treats a webhook's alerts as incidents (`docs/internals/design/0026-push.md`).
//!
//! Only the webhook's room tracks individual alerts. Other sites and clients see `<firing/>` and `<resolved/>`. Any
//! sender may use these elements, because they affect only that sender's own messages.

mod incidents;
mod names;

use std::borrow::Cow;

use warren_xmpp::{Content, El};

pub(super) use self::incidents::Incidents;
pub(super) use self::names::keep_names_of;

const NS: &str = "urn:warren:alerts:0";

/// Marks an urgent message whose pages end for everybody with the first acknowledgement.
pub(super) fn firing_element() -> El {
    El::ns("firing", NS)
}

pub(super) fn is_firing(content: &Content) -> bool {
    content.has("firing", NS)
}

/// Ends the pages of the same author's message with this `id` attribute.
pub(super) fn resolved_element(id: &str) -> El {
    El::ns("resolved", NS).attr("id", id)
}

/// The ids in a message's [`resolved_element`]s.
pub(crate) fn resolved_ids(content: &Content) -> impl Iterator<Item = Cow<'_, str>> {
    content.iter().filter(|child| child.is("resolved", NS)).filter_map(|child| child.attr("id"))
}
