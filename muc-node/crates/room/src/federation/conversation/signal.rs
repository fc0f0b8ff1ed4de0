//! The elements `<conversation/>` and `<delivery/>`.

use jid::BareJid;
use warren_xmpp::{ChildRef, El, ns};

pub(in crate::federation) fn parse_members(element: &ChildRef<'_>) -> Option<Box<[BareJid; 2]>> {
    let member = |name| BareJid::new(&element.attr(name)?).ok().filter(|member| member.node().is_some());
    Some(Box::new([member("first")?, member("second")?]))
}

pub(super) fn members_element([first, second]: [&BareJid; 2]) -> El {
    El::ns("conversation", ns::WARREN_FMUC).attr("first", first.as_str()).attr("second", second.as_str())
}

/// What has become of the receiver's messages. The values only grow, so a repeated or outdated element is harmless.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::federation) struct Delivery {
    /// The number of messages that the recipient's account has refused.
    pub refused: u64,
    pub has_ended: bool,
    /// The sender will never connect to the receiver. This ends the conversation too.
    pub is_closed: bool,
    /// An earlier conversation has the address, so none of the receiver's messages was delivered.
    pub is_address_used: bool,
}

impl Delivery {
    pub fn parse(element: &ChildRef<'_>) -> Self {
        let is_set = |name| element.attr(name).as_deref() == Some("true");
        Self {
            refused: element.attr("refused").and_then(|count| count.parse().ok()).unwrap_or_default(),
            has_ended: is_set("ended"),
            is_closed: is_set("closed"),
            is_address_used: is_set("used"),
        }
    }

    pub fn to_element(self) -> El {
        El::ns("delivery", ns::WARREN_FMUC)
            .attr_opt("refused", (self.refused > 0).then(|| self.refused.to_string()))
            .attr_opt("ended", self.has_ended.then_some("true"))
            .attr_opt("closed", self.is_closed.then_some("true"))
            .attr_opt("used", self.is_address_used.then_some("true"))
    }
}
