//! Numeric codes for stored enums. They are part of the stored format, so existing codes must never change.

use warren_model::files::{FileState, Variant};
use warren_model::{Affiliation, Direction, Flavour, LogKind, Notify, ObjectKind, PeeringState, Role};

use crate::accounts::{AccountKind, CredentialKind, LinkPurpose};

/// An enum that is stored as a small integer.
pub trait Code: Sized + Copy {
    /// Returns the variant's code.
    fn code(self) -> u8;
    /// Returns the variant for a code, or `None` if a later version added that code.
    fn from_code(n: u8) -> Option<Self>;
}

macro_rules! codes {
    ($($ty:ident { $($variant:ident = $n:literal),+ $(,)? })+) => {$(
        impl Code for $ty {
            fn code(self) -> u8 {
                match self { $(Self::$variant => $n),+ }
            }
            fn from_code(n: u8) -> Option<Self> {
                Some(match n { $($n => Self::$variant,)+ _ => return None })
            }
        }
    )+};
}

codes! {
    Role { None = 0, Visitor = 1, Participant = 2, Moderator = 3 }
    Affiliation { Outcast = 0, None = 1, Member = 2, Admin = 3, Owner = 4 }
    Notify { Mentions = 0, Everything = 1, Nothing = 2 }
    Direction { Uplink = 0, Downlink = 1 }
    Flavour { Xep = 0, Warren = 1, Openfire = 2 }
    PeeringState { Idle = 0, Joining = 1, Up = 2, Down = 3, Syncing = 4, Leaving = 5, Rejected = 6 }
    ObjectKind { MucService = 1, FederationPeer = 2, FederatedRoom = 3 }
    AccountKind { Local = 0, Declared = 1, Oidc = 2, Guest = 3 }
    CredentialKind { Password = 0, AppPassword = 1, Session = 2 }
    LinkPurpose { SignUp = 0, FirstAdmin = 1, Reset = 2 }
    Variant { Preview = 0, Reduced = 1, Original = 2 }
    FileState {
        Reserved = 0, Uploading = 1, Complete = 2, Waiting = 3, Requested = 4, OnRequest = 5, OverQuota = 6,
        Unavailable = 7,
    }
}

impl Code for LogKind {
    fn code(self) -> u8 {
        // `warren_model` assigns these numbers, because message ids use them too.
        self as u8
    }
    fn from_code(n: u8) -> Option<Self> {
        Self::from_number(n)
    }
}
