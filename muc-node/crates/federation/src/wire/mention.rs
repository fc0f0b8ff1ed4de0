//! The `<mention/>` element between sites.

use std::ops::Range;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_xmpp::ChildRef;

pub const MAX_MENTIONS: usize = 100;

/// A name in a message, and the account that it means.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Mention {
    /// `None` if the name is ambiguous, its user cannot read the room, or another site withholds the address. The name
    /// must then not match a namesake.
    pub user: Option<BareJid>,
    /// The name's code points in the body. Empty for a reference without a position.
    pub range: Range<usize>,
    /// The author gave an address or a user name instead of a nick.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub by_address: bool,
    /// The message is a correction, and an earlier version has already mentioned the user.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub repeated: bool,
    /// The name is `@all`, and means every reader. `user` is then `None`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
}

impl Mention {
    pub fn is_of(&self, user: &BareJid) -> bool {
        self.all || self.names(user)
    }

    pub fn names(&self, user: &BareJid) -> bool {
        self.user.as_ref() == Some(user)
    }

    pub fn supersedes(&self, other: &Self) -> bool {
        self.range.start < other.range.end && other.range.start < self.range.end
            || self.range == other.range && self.user == other.user && self.by_address == other.by_address
    }
}

/// The attributes `begin` and `end`, or an empty range.
pub fn range_of(element: &ChildRef<'_>) -> Range<usize> {
    let offset = |name| element.attr(name)?.parse::<usize>().ok();
    offset("begin").zip(offset("end")).filter(|(begin, end)| begin < end).map_or(0..0, |(begin, end)| begin..end)
}

/// Parses a `<mention/>` child of `<fmuc/>`.
pub(crate) fn parse_mention(element: &ChildRef<'_>) -> Mention {
    Mention {
        user: element.attr("jid").and_then(|jid| BareJid::new(&jid).ok()),
        range: range_of(element),
        by_address: element.attr("by").is_some_and(|by| by == "jid"),
        repeated: element.attr("repeated").is_some_and(|value| value == "true"),
        all: element.attr("all").is_some_and(|value| value == "true"),
    }
}
