//! The reasons for which a stanza does not reach a conversation, and their stanza errors.

use bytes::Bytes;
use warren_gateway::{BLOCKED_BY_SENDER, blocked_error};
use warren_room::conversation::NOT_A_MEMBER;
use warren_store::StoreError;
use warren_xmpp::{Condition, ErrorType, Head, error_reply};

use crate::{BANNED, Error};

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("{NOT_A_MEMBER}")]
    NotAMember,
    #[error("guests cannot start private conversations: log in with an account")]
    Guest,
    #[error("{BANNED}")]
    Banned,
    #[error("the administrator has switched private conversations off")]
    SwitchedOff,
    #[error("a private conversation needs the address of another user")]
    NoRecipient,
    #[error("this site has no such user: check the address")]
    NoSuchUser,
    #[error("this conversation has ended, because the other user was removed")]
    Ended,
    #[error("this conversation has ended: start a new one")]
    EndedElsewhere,
    #[error("this site has no private conversations with users of {0}: check the address, or ask the administrator")]
    NoRoute(String),
    #[error("{BLOCKED_BY_SENDER}")]
    Blocking,
    #[error("this user cannot receive your messages")]
    Undeliverable,
    #[error("a private conversation takes only messages that it may store, and no invitations")]
    Unsupported,
    #[error("all addresses for this conversation are in use: ask the administrator to destroy the earlier ones")]
    NoAddress,
    #[error("you have started too many conversations: try again in a minute")]
    TooManyStarts,
    #[error("too many requests for private conversations: try again in a moment")]
    Busy,
    #[error(transparent)]
    Failed(#[from] Error),
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        Self::Failed(error.into())
    }
}

impl Refusal {
    pub fn reply_to(&self, request: &Head) -> Option<Bytes> {
        let (type_, condition) = match self {
            Self::NotAMember | Self::Guest | Self::Banned => (ErrorType::Auth, Condition::Forbidden),
            Self::SwitchedOff | Self::Unsupported | Self::NoAddress | Self::NoRoute(_) => {
                (ErrorType::Cancel, Condition::NotAllowed)
            }
            Self::NoRecipient => (ErrorType::Modify, Condition::BadRequest),
            Self::NoSuchUser => (ErrorType::Cancel, Condition::ItemNotFound),
            Self::Ended | Self::EndedElsewhere => (ErrorType::Cancel, Condition::Gone { new_address: None }),
            Self::Blocking => return blocked_error(request),
            Self::Undeliverable => (ErrorType::Cancel, Condition::ServiceUnavailable),
            Self::TooManyStarts | Self::Busy => (ErrorType::Wait, Condition::ResourceConstraint),
            // As the response to a self-ping, this condition does not make a client leave the room (XEP-0410).
            Self::Failed(_) => (ErrorType::Wait, Condition::RemoteServerTimeout),
        };
        error_reply(request, None, type_, condition, Some(&self.to_string()))
    }

    /// Whether the user is a member who may read the conversation, but not write in it.
    pub fn is_read_only(&self) -> bool {
        matches!(
            self,
            Self::Blocking
                | Self::Undeliverable
                | Self::Ended
                | Self::EndedElsewhere
                | Self::SwitchedOff
                | Self::NoRoute(_)
        )
    }
}
