//! The `<unheard/>` element, which reports that a site does not show a message.

use jid::{BareJid, Jid};
use warren_xmpp::{ChildRef, El, ns};

/// What the refusing room has done with a user's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// It holds them until its `vouch` setting covers the user.
    Held,
    Dropped,
    /// It has published the messages that it held.
    Published,
}

impl Outcome {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Dropped => "dropped",
            Self::Published => "published",
        }
    }
}

/// A parsed `<unheard/>` element.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Unheard {
    pub user: Jid,
    /// The refusing room.
    pub by: BareJid,
    pub outcome: Outcome,
}

impl Unheard {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let type_ = element.attr("type")?;
        let outcome =
            [Outcome::Held, Outcome::Dropped, Outcome::Published].into_iter().find(|o| o.as_str() == type_)?;
        Some(Self {
            user: Jid::new(&element.attr("jid")?).ok()?,
            by: BareJid::new(&element.attr("by")?).ok()?,
            outcome,
        })
    }

    pub fn to_element(&self) -> El {
        let element = El::ns("unheard", ns::WARREN_FMUC).attr("type", self.outcome.as_str());
        element.attr("jid", self.user.as_str()).attr("by", self.by.as_str())
    }
}
