//! The elements `<conversation/>`, `<continued/>` and `<delivery/>`.

use jid::BareJid;
use warren_model::{RoomInstance, UnixMs};
use warren_xmpp::{ChildRef, El, ns};

use super::read_session;

/// Lets a neighbour create its copy, or check that its copy belongs to the same conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    pub members: [BareJid; 2],
    /// When the copy on each member's site was created, as far as the sender knows.
    pub ends: [Option<UnixMs>; 2],
    /// The sender's session.
    pub session: RoomInstance,
    /// The receiver's side has had a copy before. The element is then called `<continued/>`.
    pub is_continued: bool,
}

impl Offer {
    pub fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let member = |name| BareJid::new(&element.attr(name)?).ok().filter(|member| member.node().is_some());
        Some(Self {
            members: [member("first")?, member("second")?],
            ends: ["first-end", "second-end"].map(|name| element.attr(name)?.parse().ok().map(UnixMs)),
            session: read_session(element)?,
            is_continued: element.name == "continued",
        })
    }

    pub fn to_element(&self) -> El {
        let [first_end, second_end] = self.ends.map(|end| end.map(|end| end.0.to_string()));
        El::ns(if self.is_continued { "continued" } else { "conversation" }, ns::WARREN_FMUC)
            .attr("first", self.members[0].as_str())
            .attr("second", self.members[1].as_str())
            .attr_opt("first-end", first_end)
            .attr_opt("second-end", second_end)
            .attr("session", self.session.to_string())
    }
}

/// What has become of the receiver's messages. The values only grow, so a repeated or outdated element is harmless.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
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
