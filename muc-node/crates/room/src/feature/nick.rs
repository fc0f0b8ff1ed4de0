//! Nick validation and nick changes (XEP-0045 7.6).

use jid::BareJid;
use serde_bytes::ByteBuf;
use warren_model::gcra::{Keyed, Rate};
use warren_model::{LogKind, Row};
use warren_xmpp::{Condition, ErrorType, PresenceType, ns};

use super::{Feature, Incoming, join, leave, sanitize_presence, webhook};
use crate::confusables::is_visible;
use crate::notice;
use crate::payload::{NickChange, Payload};
use crate::render::{Reflection, nick_presences};
use crate::room::Room;
use crate::state::{Entry, Nick, Outbox, Refusal, RoomInfo, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let (Some(old), Some(new)) = (&incoming.sender, &incoming.nick) else { return false };
    if !incoming.is(PresenceType::Available) || old == new || incoming.stanza.content.has("x", ns::MUC) {
        return false;
    }
    if let Err((kind, condition, text)) = check_nick_available(room.view(), &incoming.from.to_bare(), new) {
        room.outbox.refuse(&incoming.stanza.head, kind, condition, text);
    } else if room.features.nick_rate.charge(incoming, &room.info, &mut room.outbox) {
        if let Some(occupant) = room.occupants.get_mut(old) {
            let presence = sanitize_presence(&incoming.stanza.content);
            occupant.set_presence(&incoming.from, &presence);
            occupant.presence = presence;
        }
        if room.occupants.get(new).is_some() {
            merge_occupant(room, old, new, incoming);
        } else {
            change_nick_reflected(room, old, new, Reflection::of(&incoming.stanza.head));
        }
    }
    true
}

const NICK_IN_USE: Refusal =
    (ErrorType::Cancel, Condition::Conflict, "this nick, or one that looks like it, is in use: choose another");

/// Limits the rate of each user's nick changes, according to the `nicksPerMinute` setting.
#[derive(Debug, Default)]
pub(crate) struct NickRate(Keyed<BareJid>);

impl NickRate {
    /// Counts a nick change against the user's rate limit. If the limit is exceeded, sends an error and returns false.
    /// The error is `conflict`, because clients do not mistake that condition for a removal from the room.
    pub(super) fn charge(&mut self, incoming: &Incoming<'_>, info: &RoomInfo, outbox: &mut Outbox) -> bool {
        let (now, user) = (outbox.now().mono, incoming.from.to_bare());
        let rate = Rate::per_minute(info.site().limits.nicks_per_minute.into());
        let wait = self.0.get(&user).fits_at(1, rate).saturating_sub(now);
        if !wait.is_zero() {
            let text = format!("too many nick changes: try again in {} s", wait.as_secs() + 1);
            outbox.refuse_over_limit(
                "nicksPerMinute",
                &incoming.stanza.head,
                ErrorType::Cancel,
                Condition::Conflict,
                &text,
            );
            return false;
        }
        self.0.update(&user, now, |limiter| limiter.charge(1, rate, now));
        true
    }
}

/// Checks that the nick is visible, and that no other user occupies or has reserved it or a confusable one.
pub(super) fn check_nick_available(view: RoomView<'_>, user: &BareJid, nick: &str) -> Result<(), Refusal> {
    let RoomView { info, occupants, affiliations, .. } = view;
    if !is_visible(nick) {
        return Err((ErrorType::Modify, Condition::NotAcceptable, "a nick needs a visible character"));
    }
    if occupants.confusable_with(nick).any(|holder| !holder.is_local() || holder.bare() != *user) {
        return Err(NICK_IN_USE);
    }
    if affiliations.reserved_by(nick).any(|holder| holder != user) {
        return Err((ErrorType::Cancel, Condition::Conflict, "this nick is reserved by another user"));
    }
    if webhook::reserves_nick(info, nick) {
        return Err((ErrorType::Cancel, Condition::Conflict, "this nick is reserved for a webhook: choose another"));
    }
    if notice::is_reserved_nick(info, nick) {
        return Err((ErrorType::Cancel, Condition::Conflict, "this nick is reserved for the notices of the room"));
    }
    Ok(())
}

/// Moves all sessions of `old` to the occupant `new`, which belongs to the same account.
///
/// The room logs a leave and a join for each session, because the federation protocol has no
/// event for merging two occupants.
fn merge_occupant(room: &mut Room, old: &Nick, new: &Nick, request: &Incoming<'_>) {
    let Some(mut sessions) = room.occupants.get(old).map(|occupant| occupant.sessions.clone()) else { return };
    // The session that requested the nick change moves last, because the occupant shows the presence of the last
    // session that was added.
    sessions.sort_by_key(|session| session.jid == request.from);
    for session in &sessions {
        leave::remove_moving_session(room, old, &session.jid, new);
    }
    for session in sessions {
        let logged = join::add_session(room, new, &session.jid, session.presence, None);
        room.occupants.set_annotated(&session.jid, session.annotated);
        room.occupants.set_presence_on_request(&session.jid, session.presence_on_request);
        if let Some(added) = room.occupants.get_mut(new).and_then(|occupant| occupant.sessions.last_mut()) {
            added.caches_affiliations = session.caches_affiliations;
        }
        room.occupants.persist_session(new, &session.jid, &mut room.outbox);
        if let Some(bytes) = room.view().self_presence(&session.jid, Reflection::of(&request.stanza.head)) {
            room.delivery.send_logged(&session.jid, bytes, logged.row.seq, &mut room.outbox);
        }
        room.occupants.put_in_group(new, logged.row.seq, &room.info, &mut room.outbox);
        room.federation().sequence().federate_row(&logged);
    }
}

/// Moves an occupant with all its sessions to an unused nick.
pub(crate) fn change_nick(room: &mut Room, old: &Nick, new: &Nick) {
    change_nick_reflected(room, old, new, Reflection::default());
}

/// Like [`change_nick`], for a change that the occupant requested. `reflection` holds details of the request, such as
/// its `id`, that the new self-presence repeats.
fn change_nick_reflected(room: &mut Room, old: &Nick, new: &Nick, reflection: Reflection<'_>) {
    let Some(occupant) = room.occupants.get(old) else { return };
    let jid = occupant.sessions[0].jid.clone();
    let ingress = occupant.peer().cloned();
    let change = NickChange {
        new: Box::from(&**new),
        affiliation: room.affiliations.shown(occupant, &room.info),
        role: occupant.role,
        presence: ByteBuf::from(occupant.presence.bytes().to_vec()),
        hidden: occupant.hidden,
    };
    let logged = room.append(Entry {
        jid: Some(&jid),
        nick: old,
        ingress: ingress.as_ref(),
        ..Entry::new(LogKind::Nick, Payload::Nick(change.clone()))
    });
    let seq = logged.row.seq;
    let gone: Vec<_> = room.occupants.get(old).map_or_default(|o| o.sessions.iter().map(|s| s.jid.clone()).collect());
    for jid in gone {
        room.outbox.persist(Row::OccupantGone { jid, nick: Box::from(&**old) });
    }
    room.occupants.rename(old, new);
    if let Some(occupant) = room.occupants.get_mut(new) {
        occupant.seq = seq;
    }
    room.occupants.persist(new, &mut room.outbox);
    let Some(occupant) = room.occupants.get(new) else { return };
    let own = if occupant.is_local() { occupant.session_ids() } else { smallvec::SmallVec::new() };
    let [before, after] = nick_presences(old, &jid, &occupant.occupant_id, &change);
    let before = room.view().presence_variants(&before, own.clone());
    let after = room.view().reflected_variants(&after, own, reflection);
    room.broadcast(Some(seq), before);
    room.broadcast(Some(seq), after);
    room.occupants.put_in_group(new, seq, &room.info, &mut room.outbox);
    room.federation().sequence().federate_row(&logged);
}
