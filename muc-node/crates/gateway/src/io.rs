//! The types with which a [`Gateway`](crate::Gateway) talks to its caller.

use jid::{BareJid, FullJid};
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
    /// The client has to read its output first, or the node is shutting down. Ask again after writing to it.
    Backlog,
}

/// Whether an account has sessions at a gateway, and whether they receive stanzas for its bare JID.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reachability {
    /// The account has no session.
    #[default]
    Offline,
    /// The account has sessions, but none of them is available.
    Connected,
    /// A session has sent initial presence, and no unavailable presence since.
    Available,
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
    /// One of the account's sessions has changed its availability, or has ended.
    Reachability(BareJid, Reachability),
    /// Send a session the last published items of these nodes, to which it has just subscribed (XEP-0163 section 4.3.4).
    Subscribed(FullJid, Vec<&'static str>),
    /// A session has ended.
    Ended(FullJid, EndReason),
    /// Respond to an IQ request for the data of the account in its `to`, with [`Gateway::send`](crate::Gateway::send).
    /// The account service also takes a message for an account, and any stanza for a private conversation.
    AccountRequest(Stanza),
    /// Store a message for the account in its `to`, because no session has received it.
    Undelivered(Stanza),
    /// A login or a stanza was refused, because it exceeded the limit of this name.
    Refused(&'static str),
}
