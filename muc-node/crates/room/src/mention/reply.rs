//! Treats a reply (XEP-0461) as a mention of the author to whom it replies.

use jid::Jid;
use warren_xmpp::{Content, ns};

use super::resolve::Resolver;
use super::{Source, references};
use crate::payload::Mention;
use crate::state::RoomView;

/// The mention that a reply adds to `mentions`.
pub(super) fn mention(
    view: RoomView<'_>,
    source: Source<'_>,
    content: &Content,
    mentions: &[Mention],
) -> Option<Mention> {
    let reply = content.find("reply", ns::REPLY)?;
    let resolver = Resolver::new(view, source);
    let by_nick = || {
        // Another user may have the nick by now, so a peer's decision or a leading reference to an account prevails.
        if !source.decided.is_empty() || references(content).any(|(jid, range)| jid.is_bare() && range.start == 0) {
            return None;
        }
        resolver.reference(&Jid::new(&reply.attr("to")?).ok()?).filter(|mention| !mention.by_address)?.user
    };
    let user = resolver.recent_author_of(&reply.attr("id")?).or_else(by_nick)?;
    let is_author = source.author.is_some_and(|author| author.to_bare() == user);
    // In an anonymous room, a match between the author and an address would confirm a guess.
    let is_mentioned = mentions
        .iter()
        .any(|known| known.user.as_ref() == Some(&user) && (!known.by_address || view.info.is_non_anonymous()));
    (!is_author && !is_mentioned).then(|| Mention { user: Some(user), ..Mention::default() })
}
