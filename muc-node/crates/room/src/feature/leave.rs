//! Leaving a room, and the removal of occupants (XEP-0045 7.14, 8.2, 9.1, 9.4, 11.1).

use jid::Jid;
use warren_model::{LogKind, Row};
use warren_xmpp::{PresenceType, ns};

use super::{Feature, Incoming, MAX_PRESENCE_BYTES, fast_reconnect, members, notify, presence};
use crate::payload::{Cause, Leave, Moved, Payload};
use crate::render::{Reflection, leave_presence, status_bytes};
use crate::room::Room;
use crate::state::{Entry, Nick};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// An occupant can have several clients. When one leaves, the room may broadcast the presence of a remaining client
/// instead. It does so only if that presence is at most this large.
const MAX_RESTORED_PRESENCE_BYTES: usize = 4 << 10;

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.is(PresenceType::Unavailable) {
        return false;
    }
    room.features.pending_joins.remove(&incoming.from);
    if incoming.stanza.content.has("unlist", ns::WARREN_MEMBERS) {
        members::unlist(room, &incoming.from.to_bare());
    }
    // An unavailable presence from a non-occupant is ignored (XEP-0045 17.3). An occupant's session is removed
    // whichever nick the presence is addressed to, because the client has gone offline.
    if let Some(nick) = &incoming.sender {
        let mut status = incoming.stanza.content.find("status", ns::CLIENT).map(|child| child.text());
        // Truncate the status text, which will be broadcast. No rate limit applies to an unavailable presence, so its
        // size must be limited here.
        if let Some(status) = &mut status {
            status.truncate(status.floor_char_boundary(MAX_PRESENCE_BYTES));
        }
        let id = incoming.stanza.head.id.clone();
        remove_session(room, nick, &incoming.from, &Leave { status, id, ..Leave::default() });
    }
    true
}

/// Removes a session, and also the occupant if that was its last session. `details` gives the cause of the leave, and
/// any reason or status text.
pub(crate) fn remove_session(room: &mut Room, nick: &Nick, jid: &Jid, details: &Leave) {
    let Some(occupant) = room.occupants.get(nick) else { return };
    let ingress = occupant.peer().cloned();
    let others_stay = occupant.sessions.len() > 1;
    let affiliation = if occupant.is_local() {
        room.affiliation(&jid.to_bare())
    } else {
        room.affiliations.shown(occupant, &room.info)
    };
    let occupant_id = occupant.occupant_id.clone();
    let leave = Leave { affiliation, others_stay, hidden: occupant.hidden, ..details.clone() };
    if ingress.is_none() && leave.cause == Cause::Kicked {
        members::unlist(room, &jid.to_bare());
    }
    let logged = room.append(Entry {
        jid: Some(jid),
        nick,
        ingress: ingress.as_ref(),
        ..Entry::new(LogKind::Leave, Payload::Leave(leave.clone()))
    });
    let seq = logged.row.seq;
    let Some(session) = room.occupants.remove(nick, jid) else { return };
    room.outbox.persist(Row::OccupantGone { jid: jid.clone(), nick: Box::from(&**nick) });
    if ingress.is_none() {
        // Remember the nick, so that the member is notified of mentions while absent. This is done only for local
        // occupants, because otherwise every federated site would send a notification.
        notify::record_last_nick(&mut room.affiliations, &mut room.outbox, &jid.to_bare(), nick);
        if let Some(text) = room.view().render_self_unavailable(&logged) {
            // A client that is removed for technical reasons may have missed stanzas. Do not tell it that it can later
            // resume from this point in the room log (XEP-0311), because it would then never receive those stanzas.
            let is_up_to_date = session.annotated && leave.cause != Cause::Technical;
            let text =
                if is_up_to_date { text.with(&fast_reconnect::render_annotation(&room.info, seq)) } else { text };
            room.delivery.send_logged(jid, text.to(jid), seq, &mut room.outbox);
        }
        session.remove_from_group(seq, &mut room.outbox);
    }
    if !others_stay {
        let content = status_bytes(leave.status.as_deref());
        let shown = leave_presence(nick, jid, &occupant_id, &leave, &content);
        let variants = room.view().presence_variants(&shown, smallvec::SmallVec::new());
        room.broadcast(Some(seq), variants);
    }
    room.federation().sequence().federate_row(&logged);
    if ingress.is_none()
        && leave.cause == Cause::Left
        && let Some(occupant) = room.occupants.get(nick).filter(|occupant| occupant.presence == session.presence)
        && let Some(newest) = occupant.sessions.last().map(|session| session.presence.clone())
        && newest.bytes().len() <= MAX_RESTORED_PRESENCE_BYTES
    {
        // Other occupants were seeing the presence of the client that left. Show that of the newest remaining client
        // instead.
        presence::update(room, nick, newest, Reflection::default());
    }
    room.federation().joins().on_leave(ingress.as_ref());
    room.lifecycle.record_leave();
}

/// Removes a client from the nick `old`, as the first half of its move to the nick `new`. The caller adds it under
/// `new`.
pub(super) fn remove_moving_session(room: &mut Room, old: &Nick, client: &Jid, new: &str) {
    let moved = room.occupants.get(old).map(|occupant| Moved { nick: new.into(), role: occupant.role });
    remove_session(room, old, client, &Leave { moved, ..Leave::default() });
}

/// Removes an occupant with all its sessions.
pub(crate) fn remove_occupant(room: &mut Room, nick: &Nick, details: &Leave) {
    let Some(occupant) = room.occupants.get(nick) else { return };
    let jids: Vec<_> = occupant.sessions.iter().map(|session| session.jid.clone()).collect();
    for jid in jids {
        remove_session(room, nick, &jid, details);
    }
}

/// Removes all local sessions whose JIDs are in the domain `remote`, with status 333. Their clients are expected to
/// rejoin.
pub(crate) fn remove_domain(room: &mut Room, remote: &str, reason: &str) {
    let sessions: Vec<_> = room
        .occupants
        .local()
        .flat_map(|o| o.sessions.iter().map(|s| (o.nick.clone(), s.jid.clone())))
        .filter(|(_, jid)| jid.domain().as_str() == remote)
        .collect();
    for (nick, jid) in sessions {
        let leave = Leave { cause: Cause::Technical, reason: Some(reason.to_owned()), ..Leave::default() };
        remove_session(room, &nick, &jid, &leave);
    }
    room.lifecycle.expect_rejoins();
}
