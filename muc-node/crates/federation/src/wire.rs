//! Parses and builds the `<fmuc/>` element of XEP-0289. Warren's extensions are children of that element. A peer
//! removes the whole element before it passes a stanza to clients, so clients never see the extensions, even if the
//! peer does not support them.

mod announcement;
mod control;
pub mod conversation;
mod departure;
mod erasure;
mod extensions;
mod mention;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid, ResourcePart};
use warren_model::files::FileId;
use warren_model::{Affiliation, Role, RoomInstance, UnixMs};
use warren_xmpp::{ChildRef, Content, El, PresenceType, Stanza, ns};

use conversation::{Delivery, Offer};
use mention::parse_mention;

use crate::sharing::version_of;
use crate::status::Proof;
use crate::{Gap, OccupantDiff, OccupantSketch, Restriction, Sketch, Version};

pub use announcement::{Announcement, HandOver, Known, Topic};
pub use control::{BanSignal, Control, EarlyReceipt, EarlySignal, Outcome, Resumed, StandbySignal, Unheard};
pub use departure::DepartureSignal;
pub use erasure::{EraseSignal, SiteState, SiteStates};
pub use extensions::{EarlyOffer, Extensions, SummaryOffer};
pub use mention::{MAX_MENTIONS, Mention, range_of};

/// A message with more files, or more links to them, has only plain links. This bounds its growth on output.
pub const MAX_FILES: usize = 16;

/// A parsed `<fmuc/>` element.
#[expect(clippy::struct_excessive_bools, reason = "each is the presence of one child")]
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Fmuc {
    /// Real JID of the user the stanza is about.
    pub from: Option<Jid>,
    /// Whether that user stays in the list of people while absent.
    pub listed: Option<bool>,
    pub control: Option<Control>,
    /// The sequence id of this stanza, which identifies an entry in the sending room's log.
    pub id: Option<Box<str>>,
    /// The sequence id of the previous stanza that the sender sent to this room.
    pub p: Option<Box<str>>,
    /// An acknowledgement: the last sequence id that the sender has accepted from this room.
    pub h: Option<Box<str>>,
    pub proof: Proof,
    /// For each originating room, the stanza-id of the newest message that the sender has from it.
    pub seen: BTreeMap<BareJid, Box<str>>,
    /// In the join of a ship that moves between its hub and the standby: the same for further rooms, as hashes.
    pub newest: Option<Vec<crate::Hashes>>,
    /// In a join: the sender has the messages from upstream that are older than this.
    pub behind: Option<Duration>,
    /// In a first join: for how long the sender has been trying to join.
    pub waiting: Option<Duration>,
    /// When the originating room received the message.
    pub t: Option<UnixMs>,
    /// Identifies the current lifetime of the sending room. It changes if that room is destroyed and created again.
    pub session: Option<RoomInstance>,
    /// The number of the join, or of the join to which this stanza refers.
    pub sync: Option<u64>,
    /// The stanza is the join of a Warren peer.
    pub peering: bool,
    /// The sender joins as a replica: it shows its own users' messages only after the receiver has logged them and sent
    /// them back.
    pub replica: bool,
    /// The sender stays joined while it has no occupants.
    pub always: bool,
    /// The sender prefers another upstream room.
    pub is_fallback: bool,
    /// In a join between equal sites: the namespace of the sender's FederatedRoom.
    pub namespace: Option<Box<str>>,
    /// In a join, its response or its rejection: the sender's restriction, unless it is a copy of the receiver.
    pub restriction: Option<Restriction>,
    /// The sender requests the whole archive, including the messages of its own users.
    pub wants_full_archive: bool,
    /// With `<resumed/>`, the first value of [`Announcement::Total`].
    pub total: Option<u32>,
    pub extensions: Extensions,
    /// The files that travel with the message.
    pub attachments: Vec<FileId>,
    pub mentions: Vec<Mention>,
    /// When the message was written according to the sender's clock, if that differs from `t`.
    pub written_at: Option<UnixMs>,
    /// The number by which the receiver confirms this private message.
    pub receipt_request: Option<u64>,
    /// The presence is an echo: the receiving room joined on behalf of a user, and the response repeats that user's
    /// presence. It does not announce an occupant of the sending room.
    pub echo: bool,
    /// The user did not join the sending room directly, but through another federated room.
    pub relayed: bool,
    /// With `<resumed/>`, the first value of [`Announcement::Path`].
    pub path: Option<Vec<BareJid>>,
    /// The intended recipient of a private message. The nickname alone is not enough, because another user may take it
    /// while the message is in transit.
    pub recipient: Option<BareJid>,
    /// In a leave: the occupant stays, and the sender now identifies it by this other session.
    pub successor: Option<Jid>,
    /// With [`Control::Truncated`], the number and the period of the deleted messages.
    pub gap: Option<Gap>,
    /// The message is part of an archive transfer, and too old for the history that joining clients receive. The
    /// receiving room archives it without showing it.
    pub archive_only: bool,
    /// The message was written while the room was semi-anonymous, so only moderators may learn its author.
    pub anonymous: bool,
    /// The sender no longer pages for the message's alerts.
    pub has_ended: bool,
    /// The sender did not apply the receiver's ban of the user in `from`. If `from` is the receiving room itself, the
    /// sender instead kept a message that the receiver's moderators had removed.
    pub removal_ignored: bool,
    pub early: Option<EarlySignal>,
    pub ban: Option<BanSignal>,
    /// The version of the offer that the sender, a copy, has.
    pub stored_offer: Option<Version>,
    /// The version of the offer that the receiver must apply before this message.
    pub required_offer: Version,
    /// The members of a private conversation whose copy the receiver may create.
    pub conversation: Option<Box<Offer>>,
    pub delivery: Option<Delivery>,
    /// A compact summary of which of the receiving room's occupants the sending room already knows.
    pub sketch: Option<OccupantSketch>,
    /// The response to a `sketch` from the receiving room: the entries of that summary that are outdated. If present,
    /// the sending room lists only new and changed occupants.
    pub diff: Option<OccupantDiff>,
}

impl Fmuc {
    /// Whether the element has extensions that identify the sender as Warren.
    pub fn has_warren_extensions(&self) -> bool {
        self.id.is_some()
            || self.session.is_some()
            || self.peering
            || self.resumed().is_some()
            || self.echo
            || self.relayed
    }

    /// Drops the extensions, leaving only the content that XEP-0289 defines.
    #[must_use]
    pub fn without_extensions(self) -> Self {
        Self { from: self.from, control: self.control.filter(Control::is_standard), ..Self::default() }
    }

    pub fn resumed(&self) -> Option<&Resumed> {
        if let Some(Control::Resumed(resumed)) = &self.control { Some(resumed) } else { None }
    }

    pub fn is_backlog(&self) -> bool {
        self.control == Some(Control::Backlog)
    }

    /// Parses the first `<fmuc/>` element in `content`.
    pub fn read(content: &Content) -> Option<Self> {
        let fmuc = content.find("fmuc", ns::FMUC)?;
        let mut parsed = Self { from: fmuc.attr("from").and_then(|jid| Jid::new(&jid).ok()), ..Self::default() };
        parsed.listed = fmuc.attr("listed").and_then(|value| value.parse().ok());
        for child in fmuc.children().iter() {
            let text = |name: &str| child.attr(name).map(|value| Box::from(value.as_ref()));
            if parsed.control.is_none() {
                parsed.control = Control::parse(&child);
            }
            match (child.name, child.ns) {
                ("presence-session", ns::PRESENCE_SESSION) => {
                    parsed.id = text("id");
                    parsed.session = read_session(&child).or(parsed.session);
                }
                ("s", ns::WARREN_FMUC) => {
                    parsed.p = text("p");
                    parsed.h = text("h");
                    let seconds = |name| child.attr(name)?.parse().ok().map(Duration::from_secs);
                    (parsed.behind, parsed.waiting) = (seconds("behind"), seconds("waiting"));
                    parsed.proof = Proof::read(&child);
                    parsed.t = child.attr("t").and_then(|t| t.parse().ok());
                    parsed.session = read_session(&child).or(parsed.session);
                }
                ("peering", ns::WARREN_FMUC) => {
                    parsed.peering = true;
                    parsed.extensions = Extensions::read(&child);
                    parsed.replica = text("mode").as_deref() == Some("replica");
                    parsed.always = text("always").as_deref() == Some("true");
                    parsed.is_fallback = text("fallback").as_deref() == Some("true");
                    parsed.namespace = text("namespace");
                    parsed.restriction = Restriction::read(&child);
                    parsed.wants_full_archive = text("all").as_deref() == Some("true");
                }
                ("resumed", ns::WARREN_FMUC) => {
                    parsed.extensions = Extensions::read(&child);
                    parsed.restriction = Restriction::read(&child);
                }
                ("mismatch", ns::WARREN_FMUC) => parsed.restriction = Restriction::read(&child),
                ("sync", ns::WARREN_FMUC) => parsed.sync = child.attr("n").and_then(|n| n.parse().ok()),
                ("total", ns::WARREN_FMUC) => parsed.total = child.attr("n").and_then(|n| n.parse().ok()),
                ("gap", ns::WARREN_FMUC) => parsed.gap = Gap::read(&child),
                ("successor", ns::WARREN_FMUC) => parsed.successor = Jid::new(&child.text()).ok(),
                ("for", ns::WARREN_FMUC) => {
                    parsed.recipient = BareJid::new(&child.text()).ok();
                    parsed.receipt_request = child.attr("n").and_then(|n| n.parse().ok());
                }
                ("written", ns::WARREN_FMUC) => parsed.written_at = child.attr("t").and_then(|t| t.parse().ok()),
                ("echo", ns::WARREN_FMUC) => parsed.echo = true,
                ("relayed", ns::WARREN_FMUC) => parsed.relayed = true,
                ("seen", ns::WARREN_FMUC) => {
                    let by = child.attr("by").and_then(|by| BareJid::new(&by).ok());
                    parsed.seen.extend(by.zip(text("id")));
                }
                ("newest", ns::WARREN_FMUC) => parsed.newest = Some(crate::seen::parse_newest(&child.text())),
                ("path", ns::WARREN_FMUC) => parsed.path = Some(parse_rooms(&child.text(), MAX_PATH_ROOMS)),
                ("ban", ns::WARREN_FMUC) => {
                    let jid = child.attr("jid").and_then(|jid| BareJid::new(&jid).ok());
                    parsed.ban = BanSignal::parse(text("type").as_deref(), jid, child.attr("reason").map(Into::into));
                }
                ("copy", ns::WARREN_FMUC) => parsed.stored_offer = Some(read_offer(&child)),
                ("requires", ns::WARREN_FMUC) => parsed.required_offer = read_offer(&child),
                ("conversation" | "continued", ns::WARREN_FMUC) => {
                    parsed.conversation = Offer::parse(&child).map(Box::new);
                }
                ("delivery", ns::WARREN_FMUC) => parsed.delivery = Some(Delivery::parse(&child)),
                ("early", ns::WARREN_FMUC) => parsed.early = EarlySignal::parse(&child),
                ("file", ns::WARREN_FILES) if parsed.attachments.len() < MAX_FILES => {
                    parsed.attachments.extend(child.attr("id").and_then(|id| id.parse::<FileId>().ok()));
                }
                ("mention", ns::WARREN_FMUC) if parsed.mentions.len() < MAX_MENTIONS => {
                    parsed.mentions.push(parse_mention(&child));
                }
                ("anonymous", ns::WARREN_FMUC) => parsed.anonymous = true,
                ("ended", ns::WARREN_FMUC) => parsed.has_ended = true,
                ("past", ns::WARREN_FMUC) => parsed.archive_only = true,
                ("kept", ns::WARREN_FMUC) => parsed.removal_ignored = true,
                ("people", ns::WARREN_FMUC) => {
                    let standing = text("standing").as_deref() == Some("true");
                    parsed.sketch = Sketch::from_base64(&child.text())
                        .map(|sketch| OccupantSketch { sketch, includes_privileges: standing });
                }
                ("changed", ns::WARREN_FMUC) => {
                    let number = |text: &str| u64::from_str_radix(text, 16).ok();
                    let since = text("since").and_then(|since| number(&since));
                    let numbers = child.text().split_ascii_whitespace().filter_map(number).collect();
                    parsed.diff = since.map(|since| OccupantDiff { checksum: since, fingerprints: numbers });
                }
                // Ignore elements that later versions may add.
                _ => {}
            }
        }
        Some(parsed)
    }
}

/// Whether the content of a presence is only `<fmuc><s/></fmuc>`.
pub fn is_ack_only(content: &Content) -> bool {
    let Some(fmuc) = content.find("fmuc", ns::FMUC) else { return false };
    content.iter().count() == 1
        && fmuc.attr("from").is_none()
        && fmuc.children().iter().all(|child| child.is("s", ns::WARREN_FMUC))
}

fn read_offer(child: &ChildRef<'_>) -> Version {
    child.attr("offer").and_then(|id| version_of(&id)).unwrap_or(Version::NONE)
}

pub(crate) fn read_session(child: &ChildRef<'_>) -> Option<RoomInstance> {
    child.attr("session").and_then(|value| value.parse().ok())
}

/// The maximum number of rooms in a `<path/>`, far above the depth of any real tree.
pub(crate) const MAX_PATH_ROOMS: usize = 64;

pub(crate) fn parse_rooms(text: &str, max: usize) -> Vec<BareJid> {
    text.split_ascii_whitespace().take(max).filter_map(|room| BareJid::new(room).ok()).collect()
}

/// Builds `<changed/>`, which lists the outdated entries of the peer's occupant summary.
pub fn diff_element(diff: &OccupantDiff) -> El {
    let fingerprints: Vec<_> = diff.fingerprints.iter().map(|fingerprint| format!("{fingerprint:016x}")).collect();
    El::ns("changed", ns::WARREN_FMUC).attr("since", format!("{:016x}", diff.checksum)).text(&fingerprints.join(" "))
}

/// Builds an `<fmuc/>` element for a stanza about `user`.
pub fn user_element(user: &Jid) -> El {
    El::ns("fmuc", ns::FMUC).attr("from", user.as_str())
}

/// Builds an `<fmuc/>` element without a user, for control stanzas.
pub fn control_element() -> El {
    El::ns("fmuc", ns::FMUC)
}

/// Builds XEP-0311's `<presence-session/>`. `instance` identifies this lifetime of the room, and changes if the room is
/// recreated. `id` is the sequence id of the stanza, if it has one.
pub fn session_element(instance: RoomInstance, id: Option<&str>) -> El {
    El::ns("presence-session", ns::PRESENCE_SESSION).attr("session", instance.to_string()).attr_opt("id", id)
}

/// The affiliation and role in the `<item/>` of a presence between peers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Privileges {
    pub affiliation: Affiliation,
    pub role: Role,
}

/// The parsed `muc#user` element of a presence between peers. Absent parts have their default values.
#[derive(Debug, Default)]
pub struct MucUser {
    pub privileges: Privileges,
    /// Status codes.
    pub codes: Vec<u16>,
    /// The real JID in the item.
    pub jid: Option<Jid>,
    pub nick: Option<ResourcePart>,
    pub reason: Option<String>,
    pub actor: Option<ResourcePart>,
}

impl MucUser {
    pub fn read(content: &Content) -> Self {
        let Some(x) = content.find("x", ns::MUC_USER).map(|x| x.children()) else { return Self::default() };
        let codes = x.iter().filter(|c| c.name == "status").filter_map(|c| c.attr("code")?.parse().ok()).collect();
        let Some(item) = x.find("item", ns::MUC_USER) else { return Self { codes, ..Self::default() } };
        let inner = item.children();
        let nick = |nick: Option<Cow<'_, str>>| Some(ResourcePart::new(&nick?).ok()?.into_owned());
        Self {
            privileges: Privileges {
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

/// Returns the issuer and the value of a stanza's `<stanza-id/>`. If there are several, prefers the one that `peer`
/// issued and otherwise takes the last, because each room appends its own.
pub fn stanza_id(content: &Content, peer: &BareJid) -> Option<(BareJid, Box<str>)> {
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

/// The time of a message on this site's clock.
pub fn written_element(time: UnixMs) -> El {
    El::ns("written", ns::WARREN_FMUC).attr("t", time.to_string())
}

/// Returns the timestamp of a delayed stanza, in the format of XEP-0203 or that of the listings in XEP-0289.
pub fn delay_stamp(content: &Content) -> Option<UnixMs> {
    content
        .iter()
        .filter(|child| {
            (child.ns == ns::DELAY && matches!(child.name, "delay" | "x")) || child.is("x", ns::LEGACY_DELAY)
        })
        .find_map(|child| child.attr("stamp")?.parse().ok())
}

/// Whether a stanza is a join: an available presence with the `<x/>` element of XEP-0045 7.2.
pub fn is_join(stanza: &Stanza) -> bool {
    stanza.head.type_ == PresenceType::Available && stanza.content.has("x", ns::MUC)
}

/// Whether a stanza is the join of a federated room.
pub fn is_peer_join(stanza: &Stanza) -> bool {
    is_join(stanza) && stanza.content.has("fmuc", ns::FMUC)
}

/// The occupant JID of `nick` in the peer room.
pub fn peer_occupant_jid(peer: &BareJid, nick: &str) -> Jid {
    peer.with_resource_str(nick).map_or_else(|_| Jid::from(peer.clone()), Jid::from)
}
