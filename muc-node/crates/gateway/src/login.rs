//! The results of a SASL exchange. The mechanisms themselves run outside this crate.

use jid::BareJid;
use warren_xmpp::error::SaslCondition;

/// An authenticated user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// The account's address.
    pub account: BareJid,
    /// Identifies the password or token that was used, so that revoking it ends only its own sessions.
    pub credential: u64,
    /// Whether the account belongs to a guest.
    pub guest: bool,
    /// The only room that an invited guest may use.
    pub room: Option<BareJid>,
}

impl Login {
    /// Whether revoking `credential` of `account` ends this login. `None` stands for all of the account's credentials.
    pub(crate) fn is_revoked_by(&self, account: &BareJid, credential: Option<u64>) -> bool {
        self.account == *account && credential.is_none_or(|credential| credential == self.credential)
    }
}

/// The server's response to one SASL message (RFC 6120 section 6.4).
pub enum SaslStep {
    /// The mechanism needs another message from the client.
    Challenge(Vec<u8>),
    /// The client is authenticated.
    Success {
        /// The authenticated user.
        login: Login,
        /// The mechanism's additional data, such as the server signature of SCRAM.
        data: Vec<u8>,
    },
    /// The attempt failed.
    Failure {
        /// The defined condition.
        condition: SaslCondition,
        /// A description for the user.
        text: String,
    },
}
