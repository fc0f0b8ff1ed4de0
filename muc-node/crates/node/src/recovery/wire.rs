//! The XML forms of a peer's list of rooms, and of the notes between the nodes of the recovering site.

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::Recovery;
use warren_model::recovery::RoomProgress;
use warren_room::recovery_call::Holding;
use warren_xmpp::{ChildRef, Content, El, Head, IqType, MessageType, Stanza, StanzaWriter, ns};

pub(super) const LIST: &str = "holdings";
/// The id of a request continues with the id of the recovery.
pub(super) const REQUEST_ID_PREFIX: &str = "holdings-";
pub(super) const MAX_PAGE_ROOMS: usize = 32;
const MAX_DETAILS_BYTES: usize = 8192;

pub(super) fn request(recovery: &Recovery, after: &str, from: &str, to: &str) -> Option<Bytes> {
    let payload = list(after).attr_opt("former", recovery.former_hub.as_deref());
    let iq = StanzaWriter::new(IqType::Get).from(from).id(Some(&format!("{REQUEST_ID_PREFIX}{}", recovery.id)));
    Some(iq.el(payload).finish().to(&Jid::new(to).ok()?))
}

pub(super) fn list(after: &str) -> El {
    warren_room::protocol::opening(LIST).attr_opt("after", (!after.is_empty()).then_some(after))
}

pub(super) fn entry(name: &str, holding: Holding) -> El {
    let yours = holding.room.node().map(jid::NodeRef::as_str).filter(|yours| *yours != name);
    El::new("room").attr("name", name).attr_opt("yours", yours).children(holding.details)
}

#[derive(Debug)]
pub(super) struct Page {
    pub after: String,
    pub entries: Vec<Entry>,
    pub has_more: bool,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub source: BareJid,
    pub room: BareJid,
    pub details: Content,
}

impl Page {
    /// Returns `None` unless the page is within the limits, and its names ascend.
    pub(super) fn parse(list: &ChildRef<'_>, peer: &str, domain: &str) -> Option<Self> {
        let after = list.attr("after").unwrap_or_default().into_owned();
        let mut previous = after.clone();
        let mut entries = Vec::new();
        for child in list.children().iter().filter(|child| child.is("room", ns::WARREN_FMUC)) {
            let name = child.attr("name")?;
            let source = BareJid::new(&format!("{name}@{peer}")).ok()?;
            let room = BareJid::new(&format!("{}@{domain}", child.attr("yours").unwrap_or(name))).ok()?;
            let details = child.children();
            let name = source.node()?.to_string();
            if name <= previous || entries.len() == MAX_PAGE_ROOMS || details.bytes().len() > MAX_DETAILS_BYTES {
                return None;
            }
            previous = name;
            entries.push(Entry { source, room, details });
        }
        let has_more = list.attr("more").is_some_and(|more| more == "true");
        (!has_more || !entries.is_empty()).then_some(Self { after, entries, has_more })
    }
}

/// It travels in [`crate::Frame::Service`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Note {
    /// To all nodes: the stored recoveries have changed.
    Changed,
    /// To the leader: the room does not exist.
    Absent(BareJid),
    /// To the leader: the answer of a room.
    Progress { id: Box<str>, room: BareJid, source: BareJid, progress: RoomProgress },
}

impl Note {
    pub(super) fn to_stanza(&self, domain: &str) -> Stanza {
        let note = El::ns("recovery", ns::WARREN_FMUC);
        let note = match self {
            Self::Changed => note,
            Self::Absent(room) => note.attr("room", room.as_str()),
            Self::Progress { id, room, source, progress } => note
                .attr("id", id)
                .attr("room", room.as_str())
                .attr("source", source.as_str())
                .attr("messages", progress.messages.to_string())
                .attr("files", progress.files.to_string())
                .attr("untrusted", progress.untrusted.to_string())
                .attr("lost-files", progress.lost_files.to_string())
                .attr_opt("done", progress.is_done.then_some("true"))
                .attr_opt("failure", progress.failure.as_deref()),
        };
        let service = Jid::new(domain).ok();
        let head = Head { from: service.clone(), to: service, ..Head::new(MessageType::Unspecified) };
        Stanza::new(head, Content::empty().with(note))
    }

    pub(super) fn parse(stanza: &Stanza, domain: &str) -> Option<Self> {
        if stanza.head.from.as_ref()?.as_str() != domain {
            return None;
        }
        let note = stanza.content.find("recovery", ns::WARREN_FMUC)?;
        let address = |name| BareJid::new(&note.attr(name)?).ok();
        let count = |name| note.attr(name)?.parse::<u64>().ok();
        let Some(room) = address("room") else { return Some(Self::Changed) };
        let Some(source) = address("source") else { return Some(Self::Absent(room)) };
        let progress = RoomProgress {
            messages: count("messages")?,
            files: count("files")?,
            untrusted: count("untrusted")?,
            lost_files: count("lost-files")?,
            is_done: note.attr("done").is_some(),
            failure: note.attr("failure").map(Into::into),
        };
        Some(Self::Progress { id: note.attr("id")?.into(), room, source, progress })
    }
}
