//! What client connections need from the account service.

use std::net::IpAddr;

use futures::future::BoxFuture;
use jid::{BareJid, FullJid};
use warren_gateway::{Login, Reachability, SaslStep};
use warren_xmpp::Stanza;

/// Authenticates users and serves their account data.
///
/// No method may block, because most run on a worker that serves many connections. Responses go through
/// [`C2s::send`](super::C2s::send).
pub trait Accounts: Send + Sync {
    /// The SASL mechanisms to offer, in order of preference. `secure` is true if the connection is encrypted, or if the
    /// service does not require that.
    fn mechanisms(&self, secure: bool) -> Vec<&'static str>;

    /// Begins an exchange with one of the offered mechanisms, for a client at the address `from`.
    fn start(&self, mechanism: &str, from: IpAddr) -> Box<dyn SaslExchange>;

    /// Reports a new session.
    fn bound(&self, session: &FullJid, login: &Login);

    /// Reports whether an account still has sessions on this node, and whether they can receive stored messages.
    fn set_reachability(&self, account: &BareJid, reachability: Reachability);

    /// Sends a session the last published items of the nodes to which it has just subscribed.
    fn subscribed(&self, session: &FullJid, nodes: &[&str]);

    /// Handles a session's stanza for an account or a conversation. The stanza must be acknowledged, but only
    /// after the response, because that limits the number of pending requests.
    fn request(&self, stanza: Stanza);

    /// Stores a message for the bare JID in its `to`, because no session has received it.
    fn undeliverable(&self, message: Stanza);

    /// Adds account data, such as the avatar's hash, to an available presence for a room.
    fn stamp_presence(&self, presence: &mut Stanza);
}

/// The server side of one SASL exchange.
pub trait SaslExchange: Send {
    /// Handles the client's next message. `data` is `None` if the client sent no initial response. The future runs on
    /// the login runtime, and must hash passwords on another thread.
    fn step(&mut self, data: Option<Vec<u8>>) -> BoxFuture<'_, SaslStep>;
}
