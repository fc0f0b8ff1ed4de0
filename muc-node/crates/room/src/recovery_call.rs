//! What the service and a room tell each other during a site's recovery.

use jid::BareJid;
use warren_xmpp::{Content, El, Head, MessageType, Stanza, ns};

use crate::io::Site;

/// A room that this site holds for a recovering peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The room's address on the recovering site.
    pub room: BareJid,
    /// What that site needs to create the room. It arrives there as [`Call::details`].
    pub details: Option<El>,
}

/// The service's request to recover a room from one source. It is repeated until the room has finished, and the room
/// answers each with [`crate::Effect::Recovery`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The id of the recovery.
    pub id: Box<str>,
    /// The peer's room.
    pub source: BareJid,
    /// The peer's description of the room, which the service has not checked.
    pub details: Content,
}

impl Call {
    /// Returns `None` unless the stanza is a call of this site's service for the open recovery.
    pub fn read(stanza: &Stanza, site: &Site) -> Option<Self> {
        let recovery = site.recovery.as_ref()?;
        if !stanza.head.type_.is_normal_message() || *stanza.head.from.as_ref()?.as_str() != *site.domain {
            return None;
        }
        let call = stanza.content.find("recover", ns::WARREN_FMUC)?;
        if *call.attr("id")? != *recovery.id {
            return None;
        }
        let source = BareJid::new(&call.attr("source")?).ok()?;
        Some(Self { id: recovery.id.clone(), source, details: call.children() })
    }

    /// The internal stanza that takes the call to `room` on any node.
    pub fn to_stanza(&self, room: &BareJid) -> Stanza {
        let service = BareJid::from_parts(None, room.domain());
        let head =
            Head { from: Some(service.into()), to: Some(room.clone().into()), ..Head::new(MessageType::Unspecified) };
        let call = El::ns("recover", ns::WARREN_FMUC).attr("id", &self.id).attr("source", self.source.as_str());
        Stanza::new(head, Content::empty().with(call.raw(self.details.bytes())))
    }
}
