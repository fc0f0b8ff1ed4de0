//! Recognises the messages that amend another one. The store's index depends on these rules, so a change needs a
//! migration.

use warren_model::LogRow;
use warren_model::amendment::Key;

use crate::{Content, ns};

/// What a message does to another one, and the id by which it names that message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Amendment {
    /// XEP-0308. The author's client has chosen the id.
    Correction(Box<str>),
    /// XEP-0444.
    Reactions(Box<str>),
    /// XEP-0424 and XEP-0425.
    Retraction(Box<str>),
}

impl Amendment {
    /// Returns `None` for a message of its own.
    pub fn of(content: &Content) -> Option<Self> {
        let id = |name, ns| Some(Box::<str>::from(content.find(name, ns)?.attr("id")?));
        retraction_target(content)
            .map(Self::Retraction)
            .or_else(|| id("reactions", ns::REACTIONS).map(Self::Reactions))
            .or_else(|| id("replace", ns::CORRECT).filter(|id| !id.is_empty()).map(Self::Correction))
    }

    /// The key under which the store finds `row`, the log entry with this amendment.
    pub fn key(&self, row: &LogRow) -> Key {
        match self {
            Self::Correction(id) => Key::of_client_id(row, id),
            Self::Reactions(id) | Self::Retraction(id) => Key::of_stanza_id(id),
        }
    }
}

/// The id of the message that `content` retracts. Older clients use the format of XEP-0424 version 0.3.
pub fn retraction_target(content: &Content) -> Option<Box<str>> {
    let legacy = || content.find("apply-to", ns::FASTEN).filter(|apply| apply.children().has("retract", ns::RETRACT_0));
    Some(content.find("retract", ns::RETRACT).or_else(legacy)?.attr("id")?.into())
}
