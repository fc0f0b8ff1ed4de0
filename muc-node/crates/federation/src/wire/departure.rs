//! The elements `<depart/>` and `<departed/>`.

use jid::BareJid;
use warren_xmpp::{ChildRef, El, ns};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DepartureSignal {
    /// The account with this address was deleted, so its membership must end.
    Request(BareJid),
    /// The sender and the rooms behind it have ended that membership.
    Confirmation(BareJid),
}

impl DepartureSignal {
    pub fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let user = BareJid::new(&element.attr("jid")?).ok()?;
        Some(if element.name == "depart" { Self::Request(user) } else { Self::Confirmation(user) })
    }

    pub fn to_element(&self) -> El {
        let (name, user) = match self {
            Self::Request(user) => ("depart", user),
            Self::Confirmation(user) => ("departed", user),
        };
        El::ns(name, ns::WARREN_FMUC).attr("jid", user.as_str())
    }
}
