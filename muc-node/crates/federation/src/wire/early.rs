//! The `<early/>` element, which marks and confirms a message that overtakes a backlog.

use warren_xmpp::{ChildRef, El, ns};

/// The response to an early copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlyReceipt {
    /// The stanza id of the message.
    pub id: Box<str>,
    pub is_stored: bool,
}

impl EarlyReceipt {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let is_stored = match &*element.attr("type")? {
            "stored" => true,
            "refused" => false,
            _ => return None,
        };
        Some(Self { id: element.attr("id")?.into(), is_stored })
    }

    pub fn to_element(&self) -> El {
        let outcome = if self.is_stored { "stored" } else { "refused" };
        El::ns("early", ns::WARREN_FMUC).attr("type", outcome).attr("id", &self.id)
    }
}

/// The `<early/>` element in a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EarlySignal {
    /// An early copy. Only a replica gets it in the sequence, at its position in the primary's log.
    Copy,
    /// Replaces a message in the sequence, because the receiver has stored its early copy.
    Turn,
    /// Replaces a retracted message in the sequence, because it was queued or the receiver may have its early copy.
    Withdrawn,
}

impl EarlySignal {
    pub(super) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        match element.attr("type").as_deref() {
            None => Some(Self::Copy),
            Some("turn") => Some(Self::Turn),
            Some("withdrawn") => Some(Self::Withdrawn),
            Some(_) => None,
        }
    }

    pub fn to_element(&self) -> El {
        let early = El::ns("early", ns::WARREN_FMUC);
        match self {
            Self::Copy => early,
            Self::Turn => early.attr("type", "turn"),
            Self::Withdrawn => early.attr("type", "withdrawn"),
        }
    }
}
