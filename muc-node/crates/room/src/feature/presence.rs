//! Presence updates of occupants (XEP-0045 7.7) and presence probes (17.3).

use jid::Jid;
use warren_xmpp::{Content, StanzaType, ns};

use super::{Feature, Incoming, sanitize_presence};
use crate::render::Reflection;
use crate::room::{Parts, Room};
use crate::state::{Nick, Outbox, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    use warren_xmpp::PresenceType::{Available, Probe, Subscribe, Subscribed, Unsubscribe, Unsubscribed};

    let StanzaType::Presence(type_) = incoming.stanza.head.type_ else { return false };
    match (type_, &incoming.sender) {
        (Available, Some(nick)) if !incoming.stanza.content.has("x", ns::MUC) => {
            let (presence, reflection) =
                (sanitize_presence(&incoming.stanza.content), Reflection::of(&incoming.stanza.head));
            let unchanged = room.occupants.get(nick).is_some_and(|occupant| occupant.presence == presence);
            set_client_presence(room, nick, &incoming.from, presence, reflection);
            // An unchanged presence is not broadcast, but the client may still be waiting for its self-presence.
            if unchanged && let Some(bytes) = room.view().self_presence(&incoming.from, reflection) {
                room.outbox.send(&incoming.from, bytes);
            }
            true
        }
        // Drop subscriptions, because a room has no roster. Drop probes from non-occupants, who must not learn who is
        // in the room.
        (Subscribe | Subscribed | Unsubscribe | Unsubscribed, _) | (Probe, None) => true,
        (Probe, Some(_)) => {
            let Parts { view, outbox, .. } = room.split();
            answer_probe(view, outbox, incoming);
            true
        }
        _ => false,
    }
}

/// Records the presence of one client. An occupant can have several clients, and the room now shows this presence for
/// the occupant.
pub(super) fn set_client_presence(
    room: &mut Room,
    nick: &Nick,
    client: &Jid,
    presence: Content,
    reflection: Reflection<'_>,
) {
    let Some(occupant) = room.occupants.get_mut(nick) else { return };
    if occupant.set_presence(client, &presence) && occupant.presence == presence {
        // Another client of this occupant has already broadcast the same presence, so only the stored session changes.
        room.occupants.persist_presence_change(nick, &room.log, &mut room.outbox);
    }
    update(room, nick, presence, reflection);
}

/// Broadcasts the occupant's presence if it has changed.
pub(crate) fn update(room: &mut Room, nick: &Nick, presence: Content, reflection: Reflection<'_>) {
    let Some(occupant) = room.occupants.get_mut(nick) else { return };
    if occupant.presence == presence {
        return;
    }
    occupant.presence = presence;
    let role = occupant.role;
    if !room.info.hides_role(role) {
        room.occupants.set_hidden(nick, false);
    }
    room.occupants.persist_presence_change(nick, &room.log, &mut room.outbox);
    let Some(occupant) = room.occupants.get(nick) else { return };
    let variants =
        room.view().reflected_variants(&room.view().current_presence(occupant), occupant.session_ids(), reflection);
    room.broadcast(None, variants);
    room.federation().sender().sequence().federate_presence(nick);
}

fn answer_probe(view: RoomView<'_>, outbox: &mut Outbox, incoming: &Incoming<'_>) {
    let (Some(target), Some(sender)) = (&incoming.nick, &incoming.sender) else { return };
    let (Some(occupant), Some(requester)) = (view.occupants.get(target), view.occupants.get(sender)) else {
        return;
    };
    if occupant.hidden && target != sender {
        return;
    }
    let text = view.render_presence(
        &view.current_presence(occupant),
        view.info.sees_real_jids(requester.role),
        &[],
        incoming.stanza.head.id.as_deref(),
    );
    let bytes = text.to(&incoming.from);
    outbox.send(&incoming.from, bytes);
}
