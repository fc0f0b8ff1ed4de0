//! The types with which a [`Gateway`](crate::Gateway) talks to its caller.

use jid::FullJid;
use warren_xmpp::Stanza;
use warren_xmpp::direct::Event;

use crate::login::Login;
use crate::session::EndReason;

/// Identifies a connection. It is a small index, which is reused after the connection's [`Output::Close`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(pub usize);

/// Whether the caller may read from a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// It may.
    Open,
    /// The client exceeds its input rate, or too many of its stanzas are unhandled. Ask again shortly.
    Throttled,
    /// The client has to read its output first. Ask again after writing to it.
    Backlog,
}

/// An action for the caller.
#[derive(Debug)]
pub enum Output {
    /// Pass an event to the node.
    Node(Event),
    /// Write the last bytes of a stream, and close its connection.
    Close(StreamId, Vec<u8>),
    /// A session has begun.
    Bound(FullJid, Login),
    /// A session has sent its initial presence.
    Available(FullJid),
    /// A session has ended.
    Ended(FullJid, EndReason),
    /// Respond to an IQ request for the data of the account in its `to`, with [`Gateway::send`](crate::Gateway::send).
    AccountRequest(Stanza),
    /// Store a message for the account in its `to`, because a session ended without acknowledging it.
    Undelivered(Stanza),
    /// A login or a stanza was refused, because it exceeded the limit of this name.
    Refused(&'static str),
}
