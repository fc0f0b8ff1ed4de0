//! The `<ban/>` element.

use jid::BareJid;
use warren_xmpp::{El, ns};

/// The `type` of a `<ban/>` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BanSignal {
    /// The stanza bans a user, and its sender will report the end of the ban.
    Tracked,
    /// The sender asks whether this user is still banned. Only a ban that has ended gets a response.
    Query(BareJid),
    /// The ban of this user or domain has ended.
    Lifted(BareJid),
}

impl BanSignal {
    pub(super) fn parse(type_: Option<&str>, jid: Option<BareJid>) -> Option<Self> {
        match type_? {
            "tracked" => Some(Self::Tracked),
            "query" => jid.map(Self::Query),
            "lifted" => jid.map(Self::Lifted),
            _ => None,
        }
    }

    pub fn to_element(&self) -> El {
        let (type_, jid) = match self {
            Self::Tracked => ("tracked", None),
            Self::Query(jid) => ("query", Some(jid.as_str())),
            Self::Lifted(jid) => ("lifted", Some(jid.as_str())),
        };
        El::ns("ban", ns::WARREN_FMUC).attr("type", type_).attr_opt("jid", jid)
    }
}
