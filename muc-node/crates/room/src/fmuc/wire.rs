//! The `fmuc` element: XEP-0289's own content, and ours inside it, which a plain
//! node strips before anybody sees it.

use std::borrow::Cow;
use std::collections::BTreeMap;

use jid::{BareJid, Jid, ResourcePart};
use warren_model::{Affiliation, Role, RoomInstance, UnixMs};
use warren_xmpp::{ChildRef, Content, El, ns};

use super::people::{Changed, People};
use super::sketch::Sketch;

/// What a `fmuc` element says.
#[expect(clippy::struct_excessive_bools, reason = "each is the presence of one child")]
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Fmuc {
    /// Real JID of the user the stanza is about.
    pub from: Option<Jid>,
    pub reject: bool,
    pub left: bool,
    /// The id of this stanza in the sender's log.
    pub id: Option<Box<str>>,
    /// The id of the stanza before it on this peering.
    pub p: Option<Box<str>>,
    /// The last id that the sender has processed from us.
    pub h: Option<Box<str>>,
    /// The newest message that the sender has of each room.
    pub seen: BTreeMap<BareJid, Box<str>>,
    /// When the message was made, as its origin says.
    pub t: Option<UnixMs>,
    /// The sender's instance.
    pub session: Option<RoomInstance>,
    /// A Warren node joins.
    pub peering: bool,
    /// It is a replica: what it says is to come back.
    pub replica: bool,
    /// It stays joined although nobody is there.
    pub always: bool,
    /// It wants all that was ever said, also by its own people.
    pub wants_all: bool,
    pub resumed: Option<Resumed>,
    pub resync: bool,
    pub synced: bool,
    /// User of its join whom the sender confirms with `synced`.
    pub with: Option<Jid>,
    /// About a user of the receiver.
    pub echo: bool,
    /// About a user who has come to the sender by way of another node.
    pub relayed: bool,
    /// The rooms between the sender and the root of its tree, if it says so.
    pub path: Option<Vec<BareJid>>,
    /// Nobody comes by the joining side any more.
    pub gone: bool,
    /// Whom a private message is for: somebody else may have his nick by now.
    pub whom: Option<BareJid>,
    /// Until when the sender's site may be away for maintenance.
    pub away: Option<UnixMs>,
    /// Some of what the receiver has missed is deleted.
    pub truncated: bool,
    /// No newcomer at the sender's would be shown this message: it is for the archive.
    pub past: bool,
    /// What the receiver's moderators have removed stays at the sender: `from`, or a message.
    pub kept: bool,
    /// Whom the sender has of the receiver's.
    pub people: Option<People>,
    /// The sender names only those of its people who are not as the receiver has them.
    pub changed: Option<Changed>,
}

/// The answer to a join of a Warren node.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Resumed {
    pub session: Option<RoomInstance>,
    /// The last id it has processed from us, if it knows us.
    pub h: Option<Box<str>>,
    /// Our last id of its, from which it continues; absent: it starts over.
    pub p: Option<Box<str>>,
}

impl Fmuc {
    /// Whether a Warren node wrote it.
    pub fn is_ours(&self) -> bool {
        self.id.is_some()
            || self.session.is_some()
            || self.peering
            || self.resumed.is_some()
            || self.echo
            || self.relayed
    }

    /// What a node of plain XEP-0289 reads.
    pub fn plain(self) -> Self {
        Self { from: self.from, reject: self.reject, left: self.left, ..Self::default() }
    }

    /// Reads the element; of several the first counts.
    pub fn read(content: &Content) -> Option<Self> {
        let fmuc = content.find("fmuc", ns::FMUC)?;
        let mut read = Self { from: fmuc.attr("from").and_then(|jid| Jid::new(&jid).ok()), ..Self::default() };
        for child in fmuc.children().iter() {
            let text = |name: &str| child.attr(name).map(|value| Box::from(value.as_ref()));
            match (child.name, child.ns) {
                ("reject", ns::FMUC) => read.reject = true,
                ("left", ns::FMUC) => read.left = true,
                ("presence-session", ns::PRESENCE_SESSION) => {
                    read.id = text("id");
                    read.truncated = text("type").as_deref() == Some("truncated");
                    read.session = instance(&child).or(read.session);
                }
                ("s", ns::WARREN_FMUC) => {
                    read.p = text("p");
                    read.h = text("h");
                    read.t = child.attr("t").and_then(|t| t.parse().ok());
                    read.session = instance(&child).or(read.session);
                }
                ("peering", ns::WARREN_FMUC) => {
                    read.peering = true;
                    read.replica = text("mode").as_deref() == Some("replica");
                    read.always = text("always").as_deref() == Some("true");
                    read.wants_all = text("all").as_deref() == Some("true");
                }
                ("resumed", ns::WARREN_FMUC) => {
                    read.resumed = Some(Resumed { session: instance(&child), h: text("h"), p: text("p") });
                }
                ("resync", ns::WARREN_FMUC) => read.resync = true,
                ("synced", ns::WARREN_FMUC) => {
                    read.synced = true;
                    read.with = child.attr("with").and_then(|jid| Jid::new(&jid).ok());
                }
                ("gone", ns::WARREN_FMUC) => read.gone = true,
                ("for", ns::WARREN_FMUC) => read.whom = BareJid::new(&child.text()).ok(),
                ("away", ns::WARREN_FMUC) => read.away = child.attr("until").and_then(|until| until.parse().ok()),
                ("echo", ns::WARREN_FMUC) => read.echo = true,
                ("relayed", ns::WARREN_FMUC) => read.relayed = true,
                ("seen", ns::WARREN_FMUC) => {
                    let by = child.attr("by").and_then(|by| BareJid::new(&by).ok());
                    read.seen.extend(by.zip(text("id")));
                }
                ("path", ns::WARREN_FMUC) => read.path = Some(rooms(&child.text())),
                ("past", ns::WARREN_FMUC) => read.past = true,
                ("kept", ns::WARREN_FMUC) => read.kept = true,
                ("people", ns::WARREN_FMUC) => {
                    let standing = text("standing").as_deref() == Some("true");
                    read.people = Sketch::read(&child.text()).map(|sketch| People { sketch, standing });
                }
                ("changed", ns::WARREN_FMUC) => {
                    let number = |text: &str| u64::from_str_radix(text, 16).ok();
                    let since = text("since").and_then(|since| number(&since));
                    let numbers = child.text().split_ascii_whitespace().filter_map(number).collect();
                    read.changed = since.map(|since| Changed { since, numbers });
                }
                // Whatever a later version adds is not for us.
                _ => {}
            }
        }
        Some(read)
    }
}

fn instance(child: &ChildRef<'_>) -> Option<RoomInstance> {
    child.attr("session").and_then(|value| value.parse().ok())
}

/// Rooms that a path names at most; nobody builds a tree that is higher.
const MAX_PATH: usize = 64;

fn rooms(text: &str) -> Vec<BareJid> {
    text.split_ascii_whitespace().take(MAX_PATH).filter_map(|room| BareJid::new(room).ok()).collect()
}

/// The rooms between the sender and the root of its tree.
pub(super) fn path(rooms: &[BareJid]) -> El {
    let rooms: Vec<_> = rooms.iter().take(MAX_PATH).map(|room| room.as_str()).collect();
    El::ns("path", ns::WARREN_FMUC).text(&rooms.join(" "))
}

pub(super) fn changed(changed: &Changed) -> El {
    let numbers: Vec<_> = changed.numbers.iter().map(|number| format!("{number:016x}")).collect();
    El::ns("changed", ns::WARREN_FMUC).attr("since", format!("{:016x}", changed.since)).text(&numbers.join(" "))
}

/// Repeats a short `h` in the long format, as the newest id that we have seen of `peer`.
///
/// A peer that went from 83d0614 to 18bf57b cannot decode its own short ids, and would send only its recent history instead of
/// the whole backlog. It does accept this element. `h` itself must stay short for a peer that still runs 83d0614.
pub(super) fn long_position(h: &str, peer: &BareJid) -> Option<El> {
    // A trailing dash marks the first of two stanzas for one row.
    let (id, dash) = h.split_at(h.trim_end_matches('-').len());
    let id = [&crate::ids::long_form(id, peer)?, dash].concat();
    Some(El::ns("seen", ns::WARREN_FMUC).attr("by", peer.as_str()).attr("id", id))
}

/// An `fmuc` element about a user.
pub(super) fn about(user: &Jid) -> El {
    El::ns("fmuc", ns::FMUC).attr("from", user.as_str())
}

/// An `fmuc` element without a user.
pub(super) fn control() -> El {
    El::ns("fmuc", ns::FMUC)
}

/// XEP-0311's annotation on the peering: which life of the room, which row.
pub(super) fn session(instance: RoomInstance, id: Option<&str>) -> El {
    El::ns("presence-session", ns::PRESENCE_SESSION).attr("session", instance.to_string()).attr_opt("id", id)
}

/// The `<item/>` that a stanza between nodes carries.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Standing {
    pub affiliation: Affiliation,
    pub role: Role,
}

/// What the `<x/>` of a presence between nodes says; what is absent is plain.
#[derive(Debug, Default)]
pub(super) struct Shown {
    pub standing: Standing,
    /// Status codes.
    pub codes: Vec<u16>,
    /// The real JID in the item.
    pub jid: Option<Jid>,
    pub nick: Option<ResourcePart>,
    pub reason: Option<String>,
    pub actor: Option<ResourcePart>,
}

impl Shown {
    pub fn read(content: &Content) -> Self {
        let Some(x) = content.find("x", ns::MUC_USER).map(|x| x.children()) else { return Self::default() };
        let codes = x.iter().filter(|c| c.name == "status").filter_map(|c| c.attr("code")?.parse().ok()).collect();
        let Some(item) = x.find("item", ns::MUC_USER) else { return Self { codes, ..Self::default() } };
        let inner = item.children();
        let nick = |nick: Option<Cow<'_, str>>| Some(ResourcePart::new(&nick?).ok()?.into_owned());
        Self {
            standing: Standing {
                affiliation: item.attr("affiliation").and_then(|a| Affiliation::parse(&a)).unwrap_or_default(),
                role: item.attr("role").and_then(|r| Role::parse(&r)).unwrap_or_default(),
            },
            codes,
            jid: item.attr("jid").and_then(|jid| Jid::new(&jid).ok()),
            nick: nick(item.attr("nick")),
            reason: inner.iter().find(|c| c.name == "reason").map(|c| c.text()),
            actor: inner.iter().find(|c| c.name == "actor").and_then(|c| nick(c.attr("nick"))),
        }
    }
}

/// The stanza-id of a stanza between nodes: who gave it, and the id. Of several the one that names the peer
/// counts, else the last: nodes write theirs behind what came from elsewhere.
pub(super) fn stanza_id(content: &Content, peer: &BareJid) -> Option<(BareJid, Box<str>)> {
    let all = content.iter().filter(|child| child.is("stanza-id", ns::SID)).filter_map(|child| {
        let by = BareJid::new(&child.attr("by")?).ok()?;
        let id: Box<str> = child.attr("id")?.as_ref().into();
        (!id.is_empty() && id.len() <= 256).then_some((by, id))
    });
    let mut last = None;
    for (by, id) in all {
        if by == *peer {
            return Some((by, id));
        }
        last = Some((by, id));
    }
    last
}

/// The stamp of a delayed stanza, in the form of XEP-0203 or as XEP-0289's listings have it.
pub(super) fn delayed(content: &Content) -> Option<UnixMs> {
    content
        .iter()
        .filter(|child| {
            (child.ns == ns::DELAY && matches!(child.name, "delay" | "x")) || child.is("x", ns::LEGACY_DELAY)
        })
        .find_map(|child| child.attr("stamp")?.parse().ok())
}
