//! The room addresses that are reserved for private conversations (docs/internals/design/0014-conversations.md).

use std::collections::{BTreeMap, BTreeSet};

use jid::Jid;

use crate::PeerConfig;
use crate::peer::route_to;

/// The start of a conversation's localpart.
pub const PREFIX: &str = "dm~";
/// The number of lower-case Base32 characters that follow the prefix.
pub const HASH_CHARS: usize = 26;

/// Whether only a conversation may have this localpart.
pub fn is_reserved(localpart: &str) -> bool {
    localpart.strip_prefix(PREFIX).is_some_and(|hash| {
        hash.len() == HASH_CHARS && hash.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'2'..=b'7'))
    })
}

/// Whether an address at the room service is that of a conversation, or of one of its occupants.
pub fn is_conversation(address: &Jid) -> bool {
    address.node().is_some_and(|localpart| is_reserved(localpart.as_str()))
}

/// The domain of the peer that carries the conversations with `user`. `service` and `home_domains` are this site's own.
pub fn next_site<'a>(
    user: &Jid,
    service: &str,
    home_domains: &BTreeSet<Box<str>>,
    peers: &'a BTreeMap<Box<str>, PeerConfig>,
) -> Option<&'a str> {
    let domain = user.domain().as_str();
    if domain == service || home_domains.contains(domain) || peers.contains_key(domain) {
        return None;
    }
    route_to(peers, domain).filter(|peer| peer.shares_user_rooms).map(|peer| &*peer.domain)
}
