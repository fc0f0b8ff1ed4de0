//! The reasons for which a room does not log a peer's message.

use std::fmt;

/// Why a peer's message does not enter the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The message is malformed, or too large for this site.
    Malformed,
    /// Retention has deleted the message, or would have.
    Expired,
    /// The message belongs to an earlier room at this address, which was destroyed.
    Destroyed,
    /// Its author was erased.
    Erased,
    /// Its retraction or moderation has arrived first, or it corrects a removed message.
    Removed,
    /// The recipient of a private conversation does not accept it.
    Declined,
    /// The peer may not relay for the site on which the message was written.
    WrongRoute,
    /// The peer's `vouch` setting does not cover the author.
    NotVouched,
    /// The author is banned, or is not a member.
    NotAdmitted,
    /// The author is a visitor in a moderated room.
    NoVoice,
    /// It is a moderation, and this room ignores those of the peer.
    ModerationIgnored,
}

impl Refusal {
    /// The value of the metric's label `reason`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::Expired => "expired",
            Self::Destroyed => "destroyed",
            Self::Erased => "erased",
            Self::Removed => "removed",
            Self::Declined => "declined",
            Self::WrongRoute => "wrong_route",
            Self::NotVouched => "not_vouched",
            Self::NotAdmitted => "not_admitted",
            Self::NoVoice => "no_voice",
            Self::ModerationIgnored => "moderation_ignored",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "it is malformed, or exceeds this site's maxStanzaBytes",
            Self::Expired => "it is older than what this site's retention has kept",
            Self::Destroyed => "it belongs to a destroyed room; only `recover --trust` with that site takes it",
            Self::Erased => "its author was erased",
            Self::Removed => "it was retracted or moderated",
            Self::Declined => "the recipient does not accept it",
            Self::WrongRoute => "the peer does not speak for the site where it was written",
            Self::NotVouched => "spec.vouch of the FederationPeer does not cover its author",
            Self::NotAdmitted => "its author is banned or is not a member",
            Self::NoVoice => "its author may not speak in this room",
            Self::ModerationIgnored => "this room ignores the peer's moderators",
        })
    }
}
