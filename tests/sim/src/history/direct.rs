//! The record of the users who connect directly to a site's nodes.

use std::ops::Range;

use crate::names::Micros;

/// The serial number of a direct user's message. The message has `d<token>` as its id and its text.
pub type DirectToken = usize;

/// A message that a direct user wrote.
#[derive(Clone, Debug, Default)]
pub struct DirectMessage {
    /// The author, as an index into [`DirectHistory::users`].
    pub user: usize,
    /// The message has an `origin-id` (XEP-0359).
    pub has_origin_id: bool,
    /// How often the client has sent the message.
    pub copies: usize,
    /// A node has acknowledged the message (XEP-0198), so the client does not send it again.
    pub acknowledged: bool,
    /// The client has received an error for the message.
    pub refused: bool,
}

/// A direct user.
#[derive(Clone, Debug, Default)]
pub struct DirectUser {
    /// The account's address.
    pub account: String,
    /// The site that has the account.
    pub site: usize,
    /// The full JID of the session that is in the room at the end of the run.
    pub session: Option<String>,
    /// The stanza ids of the messages that the client displays, in order.
    pub screen: Vec<Box<str>>,
    /// The stanza ids of other users' messages that one session received twice.
    pub repeated: Vec<Box<str>>,
    /// The periods from the last input on one connection until the client was in the room again.
    pub absences: Vec<Range<Micros>>,
    /// When other direct users of the site saw this user leave, without a kick.
    pub seen_to_leave: Vec<Micros>,
}

/// What the direct users did and saw.
#[derive(Clone, Debug, Default)]
pub struct DirectHistory {
    /// The users.
    pub users: Vec<DirectUser>,
    /// Their messages, indexed by token.
    pub messages: Vec<DirectMessage>,
    /// The value of `clients.reconnectGrace`.
    pub reconnect_grace: Micros,
    /// The occurrences of the situations that the run should cover.
    pub counts: DirectCounts,
}

/// How often the direct users met the situations that matter.
#[derive(Clone, Copy, Debug, Default)]
pub struct DirectCounts {
    /// Messages that a node acknowledged.
    pub acknowledged: u64,
    /// Errors for messages.
    pub refused: u64,
    /// Messages that a client sent again.
    pub resent: u64,
    /// Sessions that a client resumed.
    pub resumed: u64,
    /// Messages that a client read from the archive.
    pub caught_up: u64,
    /// Streams that a node closed because it was cut off from its site.
    pub cut_off: u64,
}

impl DirectCounts {
    /// Each count with its name.
    pub fn named(self) -> [(&'static str, u64); 6] {
        [
            ("acknowledged", self.acknowledged),
            ("refused", self.refused),
            ("resent", self.resent),
            ("resumed", self.resumed),
            ("caught up", self.caught_up),
            ("cut off", self.cut_off),
        ]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: Self) {
        self.acknowledged += other.acknowledged;
        self.refused += other.refused;
        self.resent += other.resent;
        self.resumed += other.resumed;
        self.caught_up += other.caught_up;
        self.cut_off += other.cut_off;
    }
}

/// Parses the token in a text such as `d17` or `d17 @rose`.
pub fn parse_direct_token(text: &str) -> Option<DirectToken> {
    text.strip_prefix('d')?.split(' ').next()?.parse().ok()
}
