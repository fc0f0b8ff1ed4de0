//! Forwards IQs between occupants (XEP-0045 17.4). The room replaces the IQ's `id` with an opaque one that encodes the
//! requester and the original `id`. It therefore needs no table of pending requests.
//!
//! An IQ for an occupant on another site goes to the federated room on that site (the peer room), which forwards it in
//! the same way. The peer room sees the requester's occupant JID as the sender.

use jid::Jid;
use warren_federation::wire::peer_occupant_jid;
use warren_xmpp::{Condition, Content, ErrorType, Kind, Stanza, StanzaError, StanzaWriter, error, ns};

use super::blocking::{self, Blocked};
use super::{Feature, Incoming};
use crate::federation::FederationState;
use crate::room::Room;
use crate::state::{Home, Nick, Occupant, Occupants, Outbox, RoomInfo};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let (Kind::Iq, Some(nick)) = (incoming.kind(), &incoming.nick) else { return false };
    if incoming.is_request() {
        forward_request(&room.info, &room.occupants, &room.federation, &mut room.outbox, incoming, nick);
    } else {
        forward_response(&room.info, &room.occupants, &room.federation, &mut room.outbox, incoming, nick);
    }
    true
}

/// The error for an IQ that a non-occupant sends to an occupant JID. Service discovery gets `bad-request` (XEP-0045
/// section 6.6). Other requests get `not-acceptable`, which tells a client that it is not joined (XEP-0410 section 3.2).
pub fn non_occupant_error(iq: &Stanza) -> (ErrorType, Condition) {
    if iq.content.has_ns(ns::DISCO_INFO) || iq.content.has_ns(ns::DISCO_ITEMS) {
        (ErrorType::Modify, Condition::BadRequest)
    } else {
        (ErrorType::Cancel, Condition::NotAcceptable)
    }
}

/// If `from` is an occupant JID in a connected federated room, returns the remote occupant that it stands for.
pub(super) fn resolve_remote_sender<'a>(
    occupants: &'a Occupants,
    federation: &FederationState,
    from: &Jid,
) -> Option<&'a Occupant> {
    let peer = Some(from.to_bare()).filter(|peer| federation.is_up(peer))?;
    occupants.by_peer_nick(&peer, from.resource()?.as_str())
}

fn forward_request(
    info: &RoomInfo,
    occupants: &Occupants,
    federation: &FederationState,
    outbox: &mut Outbox,
    incoming: &Incoming<'_>,
    nick: &str,
) {
    let head = &incoming.stanza.head;
    let local = incoming.sender.as_ref().map(|nick| (&incoming.from, nick));
    let remote =
        || resolve_remote_sender(occupants, federation, &incoming.from).map(|it| (&it.sessions[0].jid, &it.nick));
    let Some((session, requester)) = local.or_else(remote) else {
        let (kind, condition) = non_occupant_error(incoming.stanza);
        return outbox.refuse(head, kind, condition, "only occupants may query occupants: join the room first");
    };
    // Do not send a federated room's request back to that same room, because that would create a loop. A target who
    // joined through that room therefore counts as not found.
    let from = incoming.from.to_bare();
    let is_concealed = |target: &Occupant| info.conceals(target) && target.nick != *requester;
    let Some(target) = occupants.get(nick).filter(|target| target.peer() != Some(&from) && !is_concealed(target))
    else {
        return outbox.refuse(head, ErrorType::Cancel, Condition::ItemNotFound, "no occupant has this nick");
    };
    // A query needs a response, so a block that its sender must not notice cannot stop it.
    if let Err(Blocked::Openly((kind, condition, text))) =
        blocking::check(info, occupants, (session, requester), target)
    {
        return outbox.refuse(head, kind, condition, text);
    }
    let target = match &target.home {
        Home::Peer { room, .. } if info.has_slow_link(room) => {
            let text = "the link to the site of this occupant is slow, and carries only messages";
            return outbox.refuse(head, ErrorType::Cancel, Condition::ServiceUnavailable, text);
        }
        Home::Peer { room, nick, .. } if federation.is_up(room) => peer_occupant_jid(room, nick),
        Home::Peer { .. } => {
            let text = "the site of this occupant cannot be reached now";
            return outbox.refuse(head, ErrorType::Wait, Condition::RecipientUnavailable, text);
        }
        Home::Local => {
            // The occupant's server, not a client, answers vCard and pubsub requests. They therefore go to the bare
            // JID, as in Prosody and ejabberd.
            let is_for_account = incoming.stanza.content.iter().any(|child| matches!(child.ns, ns::VCARD | ns::PUBSUB));
            let Some(session) = target.sessions.last().map(|session| session.jid.clone()) else { return };
            if is_for_account { session.to_bare().into() } else { session }
        }
    };
    let Some(id) =
        head.id.as_deref().and_then(|id| info.keys().forward_id(incoming.from.as_str(), target.as_str(), id))
    else {
        return outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::BadRequest,
            "an id is missing or longer than 256 bytes",
        );
    };
    let writer = StanzaWriter::new(head.type_.clone())
        .from(info.occupant_jid(requester))
        .id(Some(&id))
        .lang(head.lang.as_deref())
        .raw(incoming.stanza.content.bytes());
    send_forwarded_iq(federation, outbox, &target, writer);
}

/// Forwards a response to the session that sent the request, and not to other sessions with the same nick.
fn forward_response(
    info: &RoomInfo,
    occupants: &Occupants,
    federation: &FederationState,
    outbox: &mut Outbox,
    incoming: &Incoming<'_>,
    requester_nick: &str,
) {
    let head = &incoming.stanza.head;
    let (Some(id), Some(requester)) = (&head.id, occupants.get(requester_nick)) else { return };
    let candidates: Vec<Jid> = match &requester.home {
        Home::Local => requester.sessions.iter().map(|session| session.jid.clone()).collect(),
        Home::Peer { room, nick, .. } => vec![peer_occupant_jid(room, nick)],
    };
    let decoded = info.keys().decode_forwarded_id(id, incoming.from.as_str(), candidates.iter().map(Jid::as_str));
    let Some((to, id)) = decoded.and_then(|(to, id)| Some((Jid::new(to).ok()?, id))) else { return };
    let Some(responder) = resolve_responder(occupants, federation, incoming) else { return };
    let content = if head.type_.is_error() {
        let error = StanzaError::read(&incoming.stanza.content).map_or_else(
            || error::error_element(None, ErrorType::Cancel, Condition::UndefinedCondition, None),
            |error| error.redacted(),
        );
        Content::empty().with(error)
    } else {
        incoming.stanza.content.filter(|child| child.ns != ns::FMUC)
    };
    let text =
        StanzaWriter::new(head.type_.clone()).from(info.occupant_jid(&responder)).id(Some(&id)).raw(content.bytes());
    send_forwarded_iq(federation, outbox, &to, text);
}

/// The nick of the occupant that an IQ response is from. The response can come from the occupant's client, from the
/// occupant's bare JID, or from the federated room that the occupant joined through.
fn resolve_responder(occupants: &Occupants, federation: &FederationState, incoming: &Incoming<'_>) -> Option<Nick> {
    let account_occupant = || {
        let account = incoming.from.try_as_full().err()?;
        occupants.of_account(account).find(|occupant| occupant.is_local())
    };
    let occupant = || {
        resolve_remote_sender(occupants, federation, &incoming.from)
            .or_else(account_occupant)
            .map(|occupant| occupant.nick.clone())
    };
    incoming.sender.clone().or_else(occupant)
}

/// Sends an IQ to a user or to a peer room, depending on the address.
fn send_forwarded_iq(federation: &FederationState, outbox: &mut Outbox, to: &Jid, writer: StanzaWriter) {
    let (bytes, peer) = (writer.finish().to(to), to.to_bare());
    if federation.is_peer(&peer) {
        outbox.send_to_peer(&peer, bytes);
    } else {
        outbox.send(to, bytes);
    }
}
