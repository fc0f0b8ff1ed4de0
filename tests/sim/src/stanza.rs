//! Builds the stanzas that simulated clients and servers send, and inspects those that they receive.

use jid::{BareJid, Jid};
use warren_xmpp::stanza::{Content, Head};
use warren_xmpp::writer::El;
use warren_xmpp::{Condition, ErrorType, IqType, MessageType, PresenceType, Stanza, StanzaType, error_reply, ns};

use crate::history::{AdminCommand, MessageKind, Notice, Token};
use crate::names::bare;

fn build(type_: impl Into<StanzaType>, from: &Jid, to: &Jid, id: Option<&str>, content: Content) -> Stanza {
    let head = Head { from: Some(from.clone()), to: Some(to.clone()), id: id.map(Into::into), ..Head::new(type_) };
    Stanza::new(head, content)
}

/// Returns the occupant JID `room/nick`.
pub fn occupant(room: &BareJid, nick: &str) -> Jid {
    room.with_resource_str(nick).map_or_else(|_| Jid::from(room.clone()), Jid::from)
}

/// Builds a join presence.
pub fn join(from: &Jid, room: &BareJid, nick: &str) -> Stanza {
    let content = Content::from_iter([El::ns("x", ns::MUC)]);
    build(PresenceType::Available, from, &occupant(room, nick), None, content)
}

/// Builds a nick change.
pub fn rename(from: &Jid, room: &BareJid, nick: &str) -> Stanza {
    build(PresenceType::Available, from, &occupant(room, nick), None, Content::empty())
}

/// Builds a leave presence.
pub fn leave(from: &Jid, room: &BareJid, nick: &str) -> Stanza {
    build(PresenceType::Unavailable, from, &occupant(room, nick), None, Content::empty())
}

/// Builds a message that has `m<token>` as both its id and its text.
pub fn user_message(from: &Jid, room: &BareJid, token: Token, kind: &MessageKind) -> Stanza {
    let text = format!("m{token}");
    let (name, to, type_) = match kind {
        MessageKind::Groupchat => ("body", Jid::from(room.clone()), MessageType::Groupchat),
        MessageKind::Subject => ("subject", Jid::from(room.clone()), MessageType::Groupchat),
        MessageKind::Private(nick) => ("body", occupant(room, nick), MessageType::Chat),
    };
    build(type_, from, &to, Some(&text), Content::from_iter([El::new(name).text(&text)]))
}

/// Adds the header `Urgency: high` (XEP-0131).
pub fn mark_urgent(stanza: Stanza) -> Stanza {
    let header = El::new("header").attr("name", "Urgency").text("high");
    Stanza::new(stanza.head, stanza.content.with(El::ns("headers", ns::SHIM).child(header)))
}

/// Adds a reaction (XEP-0444) to the message with the stanza id `target`.
pub fn add_reaction(stanza: Stanza, target: &str) -> Stanza {
    let reactions = El::ns("reactions", ns::REACTIONS).attr("id", target).child(El::new("reaction").text("✅"));
    Stanza::new(stanza.head, stanza.content.with(reactions))
}

/// Extra content that a misbehaving user adds to a message.
#[derive(Clone, Debug)]
pub enum Tampering {
    /// Padding of this many bytes.
    Padding(usize),
    /// Elements that only the room may generate: an `<fmuc/>` element that names another author (XEP-0289), the marker
    /// of a notice, a stanza id and an occupant id. Both ids are set to `id`, which is copied from another message.
    RoomElements { id: Box<str>, room: BareJid },
}

/// Adds the extra content to `stanza`.
pub fn tamper(stanza: Stanza, tampering: &Tampering) -> Stanza {
    let Stanza { head, content, .. } = stanza;
    let content = match tampering {
        Tampering::Padding(size) => content.with(El::ns("pad", "urn:example:pad").text(&"x".repeat(*size))),
        Tampering::RoomElements { id, room } => content
            .with(El::ns("stanza-id", ns::SID).attr("by", room.as_str()).attr("id", &**id))
            .with(El::ns("occupant-id", ns::OCCUPANT_ID).attr("id", &**id))
            .with(El::ns("notice", ns::WARREN_FMUC).attr("type", "restored"))
            .with(El::ns("fmuc", ns::FMUC).attr("from", "alice@wonderland.lit/r0")),
    };
    Stanza::new(head, content)
}

/// Builds a forged error message.
pub fn forged_error(from: &Jid, to: &Jid, id: &str, kind: ErrorType, condition: Condition) -> Stanza {
    let error = warren_xmpp::error::error_element(None, kind, condition, None);
    build(MessageType::Error, from, to, Some(id), Content::from_iter([error]))
}

/// The address of the malicious peer's room.
pub const MALICIOUS_ROOM: &str = "mirror@rooms.looking.glass";

/// A stanza that the malicious peer forges.
#[derive(Clone, Debug)]
pub struct ForgedStanza {
    /// A serial number, which makes the text unique.
    pub number: u64,
    /// The claimed sender.
    pub user: Jid,
    /// The claimed sender's nick.
    pub nick: String,
    /// A stanza id copied from a genuine message.
    pub id: Option<Box<str>>,
    /// The room that is claimed to have assigned `id`.
    pub by: BareJid,
    /// The claimed timestamp.
    pub stamp: Option<&'static str>,
    /// Whether the stanza claims that the user is an owner.
    pub owner: bool,
    /// `presence`, `unavailable`, or the name of the message's text element (`body` or `subject`).
    pub kind: &'static str,
}

impl ForgedStanza {
    /// Builds the XEP-0289 stanza, addressed to `room`.
    pub fn to_stanza(&self, room: &BareJid) -> Stanza {
        let peer_room = bare(MALICIOUS_ROOM);
        let from = occupant(&peer_room, &self.nick);
        let s = El::ns("s", ns::WARREN_FMUC).attr_opt("t", self.stamp);
        let fmuc = El::ns("fmuc", ns::FMUC).attr("from", self.user.as_str()).child(s);
        let content = Content::from_iter([fmuc]);
        let to = occupant(room, &self.nick);
        let item = El::new("item").attr("affiliation", "owner").attr("role", "moderator");
        let owner_item = self.owner.then(|| El::ns("x", ns::MUC_USER).child(item));
        let content = owner_item.into_iter().fold(content, Content::with);
        match self.kind {
            "presence" => build(PresenceType::Available, &from, &to, None, content.with(El::ns("x", ns::MUC))),
            "unavailable" => build(PresenceType::Unavailable, &from, &to, None, content),
            name => {
                let text = format!("lie{}", self.number);
                let mut content = content.with(El::new(name).text(&text));
                if let Some(id) = &self.id {
                    content = content.with(El::ns("stanza-id", ns::SID).attr("by", self.by.as_str()).attr("id", &**id));
                }
                if let Some(stamp) = self.stamp {
                    content =
                        content.with(El::ns("delay", ns::DELAY).attr("from", peer_room.as_str()).attr("stamp", stamp));
                }
                build(MessageType::Groupchat, &from, &Jid::from(room.clone()), Some(&text), content)
            }
        }
    }
}

/// Returns the subject in a message, unless it is absent or empty.
pub fn subject_text(content: &Content) -> Option<String> {
    content.find("subject", ns::CLIENT).map(|subject| subject.text()).filter(|text| !text.is_empty())
}

/// Builds an owner's request to kick, ban or unban (XEP-0045 8.2, 9.1).
pub fn admin_request(from: &Jid, room: &BareJid, command: &AdminCommand, number: usize) -> Stanza {
    let item = match command {
        AdminCommand::Ban(user) => El::new("item").attr("affiliation", "outcast").attr("jid", user),
        AdminCommand::Unban(user) => El::new("item").attr("affiliation", "none").attr("jid", user),
        AdminCommand::Kick(nick) => El::new("item").attr("role", "none").attr("nick", nick),
    };
    let content = Content::from_iter([El::ns("query", ns::MUC_ADMIN).child(item)]);
    build(IqType::Set, from, &Jid::from(room.clone()), Some(&format!("order{number}")), content)
}

/// Builds a self-ping, with which a client checks that it is still in the room (XEP-0410).
pub fn self_ping(from: &Jid, room: &BareJid, nick: &str, id: &str) -> Stanza {
    let content = Content::from_iter([El::ns("ping", ns::PING)]);
    build(IqType::Get, from, &occupant(room, nick), Some(id), content)
}

/// Builds a request for the sites that share a room.
pub fn sites_query(from: &Jid, room: &BareJid) -> Stanza {
    build(IqType::Get, from, room, Some("sites"), Content::from_iter([El::ns("sites", ns::WARREN_SITES)]))
}

/// Builds the response to a ping.
pub fn pong(ping: &Stanza) -> Option<Stanza> {
    let (from, to) = (ping.head.to.as_ref()?, ping.head.from.as_ref()?);
    Some(build(IqType::Result, from, to, ping.head.id.as_deref(), Content::empty()))
}

/// Builds a server's error reply to `stanza`. Returns `None` if the stanza must not be bounced.
pub fn bounce(stanza: &Stanza, by: Option<&str>, kind: ErrorType, condition: Condition) -> Option<Stanza> {
    Stanza::parse(&error_reply(&stanza.head, by, kind, condition, None)?).ok()
}

pub fn is_groupchat(stanza: &Stanza) -> bool {
    stanza.head.type_ == MessageType::Groupchat
}

/// Whether `stanza` is a ping that the room service sends to a remote domain to confirm that its earlier stanzas were
/// delivered.
pub fn is_path_ping(stanza: &Stanza) -> bool {
    stanza.head.type_ == IqType::Get
        && stanza.head.id.as_deref().is_some_and(|id| id.starts_with("ping"))
        && stanza.head.from.as_ref().is_some_and(|from| from.node().is_none())
}

/// Whether `stanza` is one room's request to join a room on another site and federate with it.
pub fn is_peering_join(stanza: &Stanza) -> bool {
    let fmuc = stanza.content.find("fmuc", ns::FMUC).map(|fmuc| fmuc.children());
    fmuc.is_some_and(|fmuc| fmuc.has("peering", ns::WARREN_FMUC))
}

/// Whether a peer sends a message only for the archive, as part of its whole log.
pub fn is_archive_only(stanza: &Stanza) -> bool {
    stanza.content.find("fmuc", ns::FMUC).is_some_and(|fmuc| fmuc.children().has("past", ns::WARREN_FMUC))
}

/// Parses the token in a text such as `m17`.
pub fn parse_token(text: &str) -> Option<Token> {
    text.strip_prefix('m')?.parse().ok()
}

/// Returns the token in a message's body or subject.
pub fn message_token(content: &Content) -> Option<Token> {
    parse_token(&content.find("body", ns::CLIENT).or_else(|| content.find("subject", ns::CLIENT))?.text())
}

/// Parses a room's notice.
pub fn parse_notice(content: &Content) -> Option<Notice> {
    let marker = content.find("notice", ns::WARREN_FMUC)?;
    let facts = marker.children();
    let late = facts.iter().find(|fact| fact.attr("type").is_some_and(|type_| type_ == "received-late"));
    let late = late.and_then(|fact| fact.attr("messages")?.parse().ok());
    let attr = |name| marker.attr(name).unwrap_or_default().into_owned();
    Some(Notice { type_: attr("type"), peer: attr("peer"), late: late.unwrap_or_default() })
}

/// Returns the delay stamp that `room` added, in Unix milliseconds.
pub fn stamp(content: &Content, room: &BareJid) -> Option<u64> {
    let delays = content.iter().filter(|child| child.is("delay", ns::DELAY));
    let delay = delays.into_iter().find(|delay| delay.attr("from").is_some_and(|from| *from == *room.as_str()))?;
    let at: warren_model::UnixMs = delay.attr("stamp")?.parse().ok()?;
    Some(at.0)
}

/// Returns the stanza id (XEP-0359) that the room `by` assigned.
pub fn stanza_id(stanza: &Stanza, by: &BareJid) -> Option<Box<str>> {
    let children = stanza.content.iter().filter(|child| child.is("stanza-id", ns::SID));
    let is_by_room =
        |child: &warren_xmpp::stanza::ChildRef<'_>| child.attr("by").is_some_and(|assigner| *assigner == *by.as_str());
    children.filter(is_by_room).find_map(|child| child.attr("id").map(|id| Box::from(&*id)))
}

/// Returns the status codes of a presence, and the nick in its `item` element.
pub fn status_codes(content: &Content) -> (Vec<u16>, Option<String>) {
    let Some(x) = content.find("x", ns::MUC_USER) else { return (Vec::new(), None) };
    let children = x.children();
    let codes = children.iter().filter(|c| c.name == "status").filter_map(|c| c.attr("code")?.parse().ok()).collect();
    let nick = children.find("item", ns::MUC_USER).and_then(|item| item.attr("nick").map(Into::into));
    (codes, nick)
}
