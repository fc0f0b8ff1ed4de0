//! What a stanza is for, as far as that decides whether a store that is filling up takes it.

use warren_xmpp::{IqType, Kind, MessageType, PresenceType, Stanza, ns};

use crate::feature::{Moderation, acknowledgement, alert, is_transient_message, retract, subject_only, urgent};

/// The largest acknowledgement, retraction or subject that counts as [`Purpose::Upkeep`], with a peer's additions.
const MAX_UPKEEP_BYTES: usize = 2 << 10;

/// The kinds of write between which a store that is filling up distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// An ordinary message.
    Chat,
    /// An urgent message, or the post of a webhook.
    Alert,
    /// A join, an acknowledgement, a deletion, or a change of the room or its members.
    Upkeep,
}

impl Purpose {
    /// Returns `None` for a stanza that stores nothing, or that ends a session.
    pub fn of(stanza: &Stanza) -> Option<Self> {
        let Stanza { head, content, .. } = stanza;
        if head.type_ != MessageType::Groupchat {
            let is_change = head.type_ == IqType::Set && !content.has_ns(ns::MAM);
            let is_invitation =
                head.kind() == Kind::Message && !head.type_.is_error() && content.has("x", ns::MUC_USER);
            return (is_change || is_invitation || head.type_ == PresenceType::Available).then_some(Self::Upkeep);
        }
        let is_upkeep = content.bytes().len() <= MAX_UPKEEP_BYTES
            && (acknowledgement::reaction_target(content).is_some()
                || alert::has_marks(content)
                || retract::target(content).is_some()
                || Moderation::parse(content).is_some()
                || subject_only(content));
        if is_upkeep {
            Some(Self::Upkeep)
        } else if urgent::is_urgent(content) || alert::is_from_webhook(content) {
            Some(Self::Alert)
        } else {
            // A peer's `<fmuc/>` is not part of the message.
            let own = content.filter(|child| child.ns != ns::FMUC);
            (subject_only(content) || !is_transient_message(&own)).then_some(Self::Chat)
        }
    }
}
