//! Recognises acknowledgements, which are reactions (XEP-0444) to urgent messages.

use jid::Jid;
use warren_xmpp::{Content, ns};

use super::{is_transient_message, retract};
use crate::federation::FederationState;

/// A larger reaction neither overtakes nor is accepted from a user without voice.
pub(crate) const MAX_ACKNOWLEDGEMENT_BYTES: usize = 1 << 10;
/// The longest emoji sequences have this many code points.
const MAX_EMOJI_CHARS: usize = 10;

/// The stanza id of the message whose reactions `content` sets or removes.
pub(crate) fn reaction_target(content: &Content) -> Option<Box<str>> {
    let id = content.find("reactions", ns::REACTIONS)?.attr("id")?;
    retract::target(content).is_none().then(|| id.into())
}

/// The stanza id of the message that `content` acknowledges, provided that this message is urgent.
pub(crate) fn target(content: &Content) -> Option<Box<str>> {
    let has_reaction = content.find("reactions", ns::REACTIONS)?.children().has("reaction", ns::REACTIONS);
    if has_reaction { reaction_target(content) } else { None }
}

/// Whether a sanitised message is its author's first acknowledgement of an urgent message, and has no text. A user
/// without voice is notified like any other, and may therefore send it.
pub(crate) fn needs_no_voice(federation: &FederationState, author: &Jid, content: &Content) -> bool {
    let mut payloads = content.iter().filter(|child| !matches!(child.ns, ns::SID | ns::HINTS | ns::CHAT_STATES));
    let (Some(payload), None) = (payloads.next(), payloads.next()) else { return false };
    let emojis: String = payload.children().iter().map(|reaction| reaction.text()).collect();
    content.bytes().len() <= MAX_ACKNOWLEDGEMENT_BYTES
        && emojis.chars().count() <= MAX_EMOJI_CHARS
        && !emojis.contains(char::is_alphabetic)
        && !is_transient_message(content)
        && target(content).is_some_and(|id| federation.awaits_acknowledgement(author, &id))
}
