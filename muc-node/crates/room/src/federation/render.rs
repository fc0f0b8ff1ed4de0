//! Serialises room log entries and occupants as stanzas for peer rooms.

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_federation::access::Permit;
use warren_federation::wire::{self, peer_occupant_jid};
use warren_model::{Role, UnixMs};
use warren_xmpp::{Content, El, MessageType, PresenceType, StanzaWriter, ns};

use super::{Topology, attachments};
use crate::mention;
use crate::payload::{Leave, Message, RoleChange};
use crate::render::{Item, delay, status_bytes};
use crate::state::{DecodedRow, Occupants, RoomInfo, RoomView};

/// Serialises a logged message or subject for the peer that may have it. `message` is the entry's payload.
pub(super) fn message(
    topology: Topology<'_>,
    now: UnixMs,
    permit: &Permit<'_, DecodedRow>,
    message: &Message,
    fmuc: El,
    delayed: bool,
) -> Bytes {
    let info = topology.info;
    let peer = permit.peer();
    let (content, mut fmuc) =
        attachments::content_for_peer(topology, now, peer, &message.content, &message.files, fmuc);
    if message.mentions.is_some() && topology.state.is_warren(peer) {
        let linked = if topology.shares_files_with(peer) { &[] } else { message.files.as_slice() };
        fmuc = fmuc.children(mention::wire::for_peer(info, topology.occupants, message, linked));
    }
    // The peer's room may have ended its anonymity by now. A live message needs no mark, which saves bytes.
    if info.is_anonymous(permit.item())
        && (delayed || message.anonymous || info.is_non_anonymous())
        && topology.state.is_warren(peer)
    {
        fmuc = fmuc.child(El::ns("anonymous", ns::WARREN_FMUC));
    }
    let row = &permit.item().row;
    let origin = message.origin.as_ref().unwrap_or(info.jid());
    let written = message.written_at.map(wire::written_element);
    let mut writer = StanzaWriter::new(MessageType::Groupchat)
        .from(if row.nick.is_empty() { info.jid().to_string() } else { info.occupant_jid(&row.nick) })
        .id(message.id.as_deref())
        .lang(message.lang.as_deref())
        .raw(&content)
        .el(fmuc.children(written))
        .el(El::ns("stanza-id", ns::SID).attr("by", origin.as_str()).attr("id", info.id_of(row)));
    if delayed {
        writer = writer.el(delay(info.jid().as_str(), row.sent_at));
    }
    writer.finish().to(&Jid::from(peer.clone()))
}

/// The optional parts of a presence.
#[derive(Clone, Copy, Default)]
pub(super) struct PresenceOptions<'a> {
    /// Adds the XEP-0045 join element.
    pub is_join: bool,
    /// Adds the mark of [`Listings`](super::presence::Listings).
    pub is_listed: bool,
    /// Supplies the actor and reason of a role change.
    pub change: Option<&'a RoleChange>,
}

/// Serialises an occupant's presence for a peer.
pub(super) fn presence(
    view: RoomView<'_>,
    nick: &str,
    content: &[u8],
    fmuc: El,
    PresenceOptions { is_join, is_listed, change }: PresenceOptions<'_>,
    to: &Jid,
) -> Bytes {
    let fmuc = fmuc.attr_opt("listed", is_listed.then_some("true"));
    // Warren reads the address from `<fmuc/>`. Omitting its repetition makes up for the bytes of the mark.
    let omits_jid = is_listed && view.info.policy().expects_warren(&to.to_bare());
    let mut writer =
        StanzaWriter::new(PresenceType::Available).from(view.info.occupant_jid(nick)).raw(content).el(fmuc);
    if is_join {
        writer = writer.el(El::ns("x", ns::MUC));
    }
    writer.el(muc_user(view, nick, change, !omits_jid && view.info.is_non_anonymous())).finish().to(to)
}

/// Serialises a leave or kick for a peer.
pub(super) fn leave(info: &RoomInfo, peer: &BareJid, nick: &str, user: &Jid, leave: &Leave, fmuc: El) -> Bytes {
    let item = Item {
        affiliation: leave.affiliation,
        role: Role::None,
        jid: Some(user),
        nick: None,
        actor: leave.actor.as_deref(),
        reason: leave.reason.as_deref(),
    };
    let mut x = El::ns("x", ns::MUC_USER).child(item.to_element(info.is_non_anonymous()));
    if let Some(code) = leave.cause.status() {
        x = x.child(El::new("status").attr("code", code.to_string()));
    }
    let status = status_bytes(leave.status.as_deref());
    StanzaWriter::new(PresenceType::Unavailable)
        .from(info.occupant_jid(nick))
        .raw(&status)
        .el(fmuc)
        .el(x)
        .finish()
        .to(&peer_occupant_jid(peer, nick))
}

/// The JID by which peers know the author of a log entry. If the author is present with several clients, it is the JID
/// of the first one.
pub(super) fn author_jid(info: &RoomInfo, occupants: &Occupants, logged: &DecodedRow) -> Option<Jid> {
    let row = &logged.row;
    let jid = row.jid.as_ref()?;
    let occupant = occupants.get(&row.nick);
    let first = occupant.filter(|o| o.peer() == logged.author_peer(info.jid())).map(|o| &o.sessions[0].jid);
    Some(first.filter(|first| first.to_bare() == jid.to_bare()).unwrap_or(jid).clone())
}

/// The child elements of an occupant's presence to send to a peer. A peer on a low-bandwidth connection gets none. That
/// avoids sending status changes, and the queries that the peer's clients would send in response to those elements.
pub(super) fn presence_content(info: &RoomInfo, peer: &BareJid, content: &Content) -> Content {
    if info.has_slow_link(peer) { Content::empty() } else { content.clone() }
}

/// Builds the `muc#user` element with an occupant's role and affiliation for peers, including the actor and reason
/// of `change`.
fn muc_user(view: RoomView<'_>, nick: &str, change: Option<&RoleChange>, shows_jid: bool) -> El {
    let Some(occupant) = view.occupants.get(nick) else { return El::ns("x", ns::MUC_USER) };
    let item = Item {
        affiliation: view.affiliations.shown(occupant, view.info),
        role: occupant.role,
        jid: Some(&occupant.sessions[0].jid),
        nick: None,
        actor: change.and_then(|change| change.actor.as_deref()),
        reason: change.and_then(|change| change.reason.as_deref()),
    };
    El::ns("x", ns::MUC_USER).child(item.to_element(shows_jid))
}
