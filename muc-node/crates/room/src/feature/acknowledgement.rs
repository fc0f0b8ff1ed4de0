//! Recognises the reactions (XEP-0444) that acknowledge an alert.

use warren_xmpp::{Content, ns};

use super::retract;

/// A larger acknowledgement neither overtakes nor is accepted from a user without voice.
pub(crate) const MAX_ACKNOWLEDGEMENT_BYTES: usize = 1 << 10;
/// A skin tone or a variation selector may follow.
const EMOJIS: [char; 2] = ['✅', '👍'];
const MAX_EMOJI_CHARS: usize = 3;

/// The stanza id of the message whose reactions `content` sets or removes.
pub(crate) fn reaction_target(content: &Content) -> Option<Box<str>> {
    let id = content.find("reactions", ns::REACTIONS)?.attr("id")?;
    retract::target(content).is_none().then(|| id.into())
}

/// For each of the reactions in `content`, whether it is one that acknowledges.
pub(super) fn reactions(content: &Content) -> Vec<bool> {
    let reactions = content.find("reactions", ns::REACTIONS).map_or_default(|list| list.children());
    let acknowledges = |emoji: &str| {
        emoji.starts_with(EMOJIS) && emoji.chars().count() <= MAX_EMOJI_CHARS && !emoji.contains(char::is_alphanumeric)
    };
    reactions.iter().map(|child| child.is("reaction", ns::REACTIONS) && acknowledges(child.text().trim())).collect()
}
