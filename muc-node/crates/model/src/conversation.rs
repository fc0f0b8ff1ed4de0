//! The room addresses that are reserved for private conversations (docs/design/0014-conversations.md).

use jid::Jid;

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
