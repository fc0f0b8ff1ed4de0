//! Resolves nickname conflicts between sites.
//!
//! Each room has its own nicknames (XEP-0289 3). A remote user whose nickname is taken here, or confusable with one
//! that is, appears under an alias. This needs no protocol support and removes no occupant.

use jid::{BareJid, Jid, ResourcePart, ResourceRef};

use crate::feature::{nick, webhook};
use crate::room::Room;
use crate::state::{Nick, RoomView};
use crate::{confusables, notice};

/// The maximum length of a nickname (RFC 7622 3.4). Servers drop stanzas from a longer one.
const MAX_NICK_BYTES: usize = 1023;

/// Maps a nickname at the peer to the nickname shown in this room. `user` is `None` if the peer gave only the
/// nickname. Every nickname that a peer sends must pass through this function.
pub(in crate::federation) fn local_nick_for(
    view: RoomView<'_>,
    peer: &BareJid,
    user: Option<&Jid>,
    remote_nick: &ResourceRef,
) -> Nick {
    let remote_nick = remote_nick.as_str();
    if user.is_none()
        && let Some(known) = view.occupants.by_peer_nick(peer, remote_nick)
    {
        return known.nick.clone();
    }
    let current_nick = user.and_then(|user| view.occupants.by_peer_jid(peer, user)).map(|occupant| &occupant.nick);
    let bare = user.map(Jid::to_bare);
    let is_free = |nick: &str| is_free_for(view, nick, bare.as_ref(), current_nick);
    if is_free(remote_nick) { remote_nick.into() } else { first_alias(view, remote_nick, peer, is_free) }
}

/// Frees `nick` for the local `user` if the same person has it on another equal site. That site may have been lost,
/// and its occupants stay listed for a while.
pub(crate) fn reclaim_nick(room: &mut Room, user: &BareJid, nick: &str) {
    let view = room.view();
    let policy = view.info.policy();
    let Some(holder) = view.occupants.get(nick) else { return };
    let account = holder.bare();
    if let Some(peer) = holder.peer()
        && account.node() == user.node()
        && policy.is_user_of_equal_site(&account)
        && policy.is_user_of_equal_site(user)
    {
        let new = first_alias(view, nick, peer, |alias| is_free_for(view, alias, Some(&account), None));
        nick::change_nick(room, &Nick::from(nick), &new);
    }
}

fn is_free_for(view: RoomView<'_>, nick: &str, user: Option<&BareJid>, current_nick: Option<&Nick>) -> bool {
    confusables::is_visible(nick)
        && !notice::is_reserved_nick(view.info, nick)
        && !webhook::reserves_nick(view.info, nick)
        && view.occupants.confusable_with(nick).all(|holder| Some(&holder.nick) == current_nick)
        && view.affiliations.reserved_by(nick).all(|holder| Some(holder) == user)
}

fn first_alias(view: RoomView<'_>, remote_nick: &str, peer: &BareJid, is_free: impl Fn(&str) -> bool) -> Nick {
    // An alias looks like `Nick (domain) 2`. Try the numbers 1 to 9 first, and then continue
    // from a number derived from the length of the room log. Every join lengthens the log, so the search skips the
    // numbers of earlier users. It stays short even if a thousand users share a nickname.
    let numbers = (1..10).chain(view.log.head().0 + 10..);
    numbers.map(|n| alias(remote_nick, peer.domain().as_str(), n)).find(|nick| is_free(nick)).unwrap_or_default()
}

/// Maps the nickname of the moderator who performed a kick, ban or role change at the peer to the nickname shown in
/// this room.
pub(in crate::federation) fn local_actor_nick(
    view: RoomView<'_>,
    peer: &BareJid,
    actor: Option<ResourcePart>,
) -> Option<Box<str>> {
    Some(Box::from(&*local_nick_for(view, peer, None, &actor?)))
}

/// Builds the alias `Nick (domain)`, `Nick (domain) 2` and so on, truncated to fit a resourcepart.
fn alias(remote_nick: &str, domain: &str, n: u64) -> Nick {
    let number = if n > 1 { format!(" {n}") } else { String::new() };
    let suffix = format!("({domain}){number}");
    let mut end = remote_nick.len().min(MAX_NICK_BYTES.saturating_sub(suffix.len() + 1));
    while !remote_nick.is_char_boundary(end) {
        end -= 1;
    }
    let full = format!("{} {suffix}", remote_nick[..end].trim_end());
    // A nickname cannot mix right-to-left characters with a left-to-right domain (RFC 3454 6). If the alias is invalid,
    // use only the suffix.
    if ResourcePart::new(&full).is_ok_and(|prepared| prepared.as_str() == full) { full.into() } else { suffix.into() }
}

/// The original nickname, if `nick` is a peer's [`alias`] for an occupant from the site `domain`.
pub(crate) fn without_alias<'a>(nick: &'a str, domain: &str) -> Option<&'a str> {
    let (original, number) = nick.rsplit_once(&format!(" ({domain})"))?;
    let is_alias = number.is_empty() || number.strip_prefix(' ')?.parse::<u64>().is_ok();
    (is_alias && confusables::is_visible(original)).then_some(original)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alias_is_always_a_valid_resourcepart() {
        let long = "\u{5b57}".repeat(341);
        for nick in ["Alice", "\u{5d3}\u{5d5}\u{5d3}", &long, "x"] {
            for n in [1, 2, 100] {
                let alias = alias(nick, "rooms.verona.lit", n);
                assert!(
                    alias.len() <= MAX_NICK_BYTES && ResourcePart::new(&alias).is_ok_and(|p| p.as_str() == &*alias),
                    "{alias}"
                );
            }
        }
        assert_eq!(&*alias("Alice", "rooms.verona.lit", 2), "Alice (rooms.verona.lit) 2");
        assert!(alias(&long, "rooms.verona.lit", 1).len() > 1000);
    }
}
