//! Joining a room (XEP-0045 7.2). Admission checks bans first, then membership, the password, the nick and the limits.

use std::sync::Arc;

use bytes::Bytes;
use jid::Jid;
use smallvec::SmallVec;
use subtle::ConstantTimeEq;
use warren_model::fault::injected;
use warren_model::{Affiliation, Anonymity, LogKind, UnixMs};
use warren_xmpp::broadcast::Variants;
use warren_xmpp::form::is_true;
use warren_xmpp::{Condition, Content, El, ErrorType, PresenceType, Stanza, StanzaWriter, ns};

use super::fast_reconnect::{self, wants_annotation};
use super::pending_joins::PendingJoins;
use super::settings::{ControlledBy, Kind as Values, Setting, flag};
use super::{Feature, Incoming, affiliation_versions, leave, members, nick, oversight, presence, sanitize_presence};
use crate::federation::sharing;
use crate::payload::{HistoryLimits, Join, Payload};
use crate::render::Reflection;
use crate::room::Room;
use crate::state::{Affiliations, DecodedRow, Entry, Home, Nick, Occupant, Occupants, Outbox, RoomInfo};

pub(super) const FEATURE: Feature =
    Feature { vars: &[ns::MUC, ns::PRESENCE_SESSION, ns::MUC_AFFILIATIONS_VERSIONING], handle };

/// The settings for admission, initial roles, anonymity and the join history.
pub(super) const SETTINGS: &[Setting] = &[
    Setting {
        var: "muc#roomconfig_membersonly",
        label: "Members only",
        kind: Values::Boolean,
        controlled_by: ControlledBy::Declaration,
        get: |config| flag(config.members_only),
        set: |config, value| {
            config.members_only = is_true(value);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_moderatedroom",
        label: "Moderated (non-members need voice from a moderator to speak)",
        kind: Values::Boolean,
        controlled_by: ControlledBy::Declaration,
        get: |config| flag(config.moderated),
        set: |config, value| {
            config.moderated = is_true(value);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_whois",
        label: "Who may see real JIDs",
        kind: Values::OneOf(&[("moderators", "Moderators"), ("anyone", "Anyone")]),
        controlled_by: ControlledBy::Declaration,
        get: |config| if config.anonymity == Anonymity::NonAnonymous { "anyone" } else { "moderators" }.to_owned(),
        set: |config, value| {
            config.anonymity = if value == "anyone" { Anonymity::NonAnonymous } else { Anonymity::SemiAnonymous };
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_roomsecret",
        label: "Password",
        kind: Values::Secret(256),
        controlled_by: ControlledBy::Declaration,
        get: |config| config.password.clone().unwrap_or_default(),
        set: |config, value| {
            config.password = Some(value.to_owned()).filter(|value| !value.is_empty());
            Ok(())
        },
    },
    // This setting must be applied after `muc#roomconfig_roomsecret`, because it acts on the new password: `true` fails
    // if there is no password, and `false` clears the password. Some clients submit only the password and omit this
    // field.
    Setting {
        var: "muc#roomconfig_passwordprotectedroom",
        label: "Require the password",
        kind: Values::Boolean,
        controlled_by: ControlledBy::Declaration,
        get: |config| flag(config.password.is_some()),
        set: |config, value| match (is_true(value), &config.password) {
            (true, None) => Err("no password is set: enter one"),
            (true, Some(_)) => Ok(()),
            (false, _) => {
                config.password = None;
                Ok(())
            }
        },
    },
    Setting {
        var: "muc#roomconfig_maxusers",
        label: "Maximum number of occupants (admins and owners may exceed it)",
        kind: Values::Number(&[("none", "Service limit"), ("10", "10"), ("50", "50"), ("200", "200")]),
        controlled_by: ControlledBy::Declaration,
        get: |config| config.max_occupants.map_or_else(|| "none".to_owned(), |max| max.to_string()),
        set: |config, value| {
            config.max_occupants = value.parse().ok().filter(|max| *max > 0);
            Ok(())
        },
    },
    Setting {
        var: "muc#maxhistoryfetch",
        label: "Maximum number of history messages sent on join",
        kind: Values::Integer,
        controlled_by: ControlledBy::Declaration,
        get: |config| config.history.max_messages.to_string(),
        set: |config, value| {
            config.history.max_messages = value.parse().unwrap_or(config.history.max_messages).min(500);
            Ok(())
        },
    },
];

impl HistoryLimits {
    /// Parses `<history/>`. Invalid attributes are ignored.
    pub(crate) fn parse(x: &Content) -> Self {
        let Some(history) = x.find("history", ns::MUC) else { return Self::default() };
        let number = |name: &str| history.attr(name).and_then(|value| value.trim().parse::<u64>().ok());
        let size = |name: &str| number(name).map(|n| usize::try_from(n).unwrap_or(usize::MAX));
        Self {
            chars: size("maxchars"),
            stanzas: size("maxstanzas"),
            seconds: number("seconds"),
            since: history.attr("since").and_then(|value| value.trim().parse().ok()),
        }
    }

    /// The earliest requested timestamp, combining the `seconds` and `since` attributes.
    pub(crate) fn since(&self, now: UnixMs) -> UnixMs {
        let by_seconds =
            self.seconds.map_or_default(|seconds| UnixMs(now.0.saturating_sub(seconds.saturating_mul(1000))));
        by_seconds.max(self.since.unwrap_or_default())
    }

    pub(crate) fn max_stanzas(&self) -> usize {
        self.stanzas.unwrap_or(usize::MAX)
    }

    /// The client's `maxchars` limit on the total size of the history stanzas. The room measures that size in bytes.
    pub(crate) fn max_chars(&self) -> usize {
        self.chars.unwrap_or(usize::MAX)
    }
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.is(PresenceType::Available) {
        return false;
    }
    match incoming.stanza.content.find("x", ns::MUC) {
        Some(x) => admit(room, incoming, &x.children()),
        // A presence update from a non-occupant, whose client wrongly assumes that it is joined (XEP-0045 7.2.18).
        None => {
            send_not_joined(&room.info, &room.affiliations, &room.features.pending_joins, &mut room.outbox, incoming);
        }
    }
    true
}

/// Checks whether the user may join under the requested nick, and adds the session if so. The join is postponed if the
/// user is over a rate limit, or if the room must first read its log from the store.
fn admit(room: &mut Room, incoming: &Incoming<'_>, x: &Content) {
    let head = &incoming.stanza.head;
    let user = incoming.from.to_bare();
    let Some(nick) = incoming.nick.clone().or_else(|| incoming.sender.clone()) else {
        return room.outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::JidMalformed,
            "a nick is missing: join room@service/nick",
        );
    };
    let affiliation = room.affiliation(&user);
    if affiliation == Affiliation::Outcast {
        let text = if room.info.shares().is_closed_to_users() {
            "this site keeps the room only as a standby: ask the hub's administrator to share it with this site"
        } else {
            "you are banned from this room"
        };
        return room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, text);
    }
    if let Some(text) = room.federation().sender().removal().check_remote_ban(&user) {
        return room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, &text);
    }
    if let Err(reason) = sharing::check_on_demand_access(&room.info, &incoming.from) {
        return room.outbox.refuse(head, ErrorType::Cancel, Condition::NotAllowed, &reason);
    }
    if room.info.config().members_only && affiliation < Affiliation::Member {
        return room.outbox.refuse(
            head,
            ErrorType::Auth,
            Condition::RegistrationRequired,
            "this room is for members only: ask an occupant for an invitation",
        );
    }
    // A client that is in the room has already been admitted, and may omit the password when it rejoins.
    if let Some(password) = room.info.config().password.as_ref().filter(|_| incoming.sender.is_none()) {
        let given = x.find("password", ns::MUC).map(|child| child.text());
        // Compare in constant time, so that timing does not reveal a matching prefix.
        if !given.is_some_and(|given| given.as_bytes().ct_eq(password.as_bytes()).into()) {
            return room.outbox.refuse(head, ErrorType::Auth, Condition::NotAuthorized, "this room needs a password");
        }
    }
    let current_nick = incoming.sender.clone();
    crate::federation::reclaim_nick(room, &user, &nick);
    if let Err((kind, condition, text)) = nick::check_nick_available(room.view(), &user, &nick) {
        return room.outbox.refuse(head, kind, condition, text);
    }
    let is_only_session =
        current_nick.as_ref().and_then(|old| room.occupants.get(old)).is_some_and(|old| old.sessions.len() == 1);
    let adds_occupant = !is_only_session && room.occupants.get(&nick).is_none();
    // Admins and owners count as occupants, but may exceed the limit (7.2.9).
    if adds_occupant && affiliation < Affiliation::Admin && is_full(&room.info, &room.occupants) {
        let text = "this room is full";
        return room.outbox.refuse_over_limit(
            "maxOccupants",
            head,
            ErrorType::Wait,
            Condition::ServiceUnavailable,
            text,
        );
    }
    let max = room.info.site().limits.max_sessions_per_user;
    if current_nick.is_none()
        && count_other_clients(&room.occupants, &room.features.pending_joins, &incoming.from)
            >= usize::try_from(max).unwrap_or(usize::MAX)
    {
        let text = format!("you already have {max} clients in this room: leave it with one of them first");
        return room.outbox.refuse_over_limit(
            "maxSessionsPerUser",
            head,
            ErrorType::Wait,
            Condition::ResourceConstraint,
            &text,
        );
    }
    if let Some(old) = &current_nick {
        // This client is already in the room, but its new join suggests that it has lost its state. Until the room has
        // answered the join, stop adding resume positions (XEP-0311) to the client's stanzas. If the client resumed
        // from such a position later, the room would wrongly assume that it already has the room's state.
        fast_reconnect::annotate_client(room, &incoming.from, false);
        if *old == nick {
            return rejoin(room, incoming, &nick);
        }
        if is_only_session && room.occupants.get(&nick).is_none() {
            // Treat the join as a nick change followed by a rejoin.
            if !room.features.nick_rate.charge(incoming, &room.info, &mut room.outbox) {
                return;
            }
            nick::change_nick(room, old, &nick);
            return rejoin(room, incoming, &nick);
        }
    }
    if room.features.pending_joins.hold_if_throttled(&incoming.from, incoming.stanza, &room.outbox)
        || fast_reconnect::hold_join(room, &incoming.from, incoming.stanza)
    {
        return;
    }
    if let Some(old) = &current_nick {
        if !room.features.nick_rate.charge(incoming, &room.info, &mut room.outbox) {
            return;
        }
        // Only this client moves to the new nick. The account's other clients keep their nicks.
        leave::remove_moving_session(room, old, &incoming.from, &nick);
    }
    complete_join(room, incoming, &nick, &HistoryLimits::parse(x));
}

/// Whether the local occupants have reached the room's limit.
fn is_full(info: &RoomInfo, occupants: &Occupants) -> bool {
    let default = info.site().limits.max_occupants;
    // The room's own limit is capped at the service-wide one, unless a FederatedRoom resource declares the room.
    let max =
        info.config().max_occupants.map_or(default, |max| if info.is_declared() { max } else { max.min(default) });
    occupants.local_len() >= usize::try_from(max).unwrap_or(usize::MAX)
}

/// The number of the account's other clients that are in the room, under any nick, or whose joins are pending.
fn count_other_clients(occupants: &Occupants, pending_joins: &PendingJoins, from: &Jid) -> usize {
    let account = from.to_bare();
    let pending = pending_joins.clients_of(&account).filter(|client| occupants.nick_of(client).is_none());
    occupants.local_clients_of(&account).chain(pending).filter(|client| *client != from).count()
}

/// Handles a join from a client that is already in the room but may have lost its state (XEP-0045 7.2.1). Other
/// occupants are notified only if its presence changed.
fn rejoin(room: &mut Room, incoming: &Incoming<'_>, nick: &Nick) {
    presence::set_client_presence(
        room,
        nick,
        &incoming.from,
        sanitize_presence(&incoming.stanza.content),
        Reflection::default(),
    );
    if !room.features.pending_joins.hold_if_throttled(&incoming.from, incoming.stanza, &room.outbox) {
        answer_rejoin(room, &incoming.from, nick, incoming.stanza);
    }
}

/// Answers a join from a client that is already in the room, by sending it the room's state again.
pub(super) fn answer_rejoin(room: &mut Room, from: &Jid, nick: &Nick, join: &Stanza) {
    if fast_reconnect::hold_join(room, from, join) {
        return;
    }
    fast_reconnect::annotate_client(room, from, wants_annotation(join));
    if members::apply_join_options(room, from, nick, join) {
        room.occupants.persist_session(nick, from, &mut room.outbox);
        room.occupants.put_in_group(nick, room.log.head(), &room.info, &mut room.outbox);
    }
    let list_bytes = affiliation_versions::send_list_on_join(room, from, nick, join);
    let mode = room.features.reconnects.take_join_mode(join);
    let Some(occupant) = room.occupants.get(nick) else { return };
    let limits = join.content.find("x", ns::MUC).map_or_default(|x| HistoryLimits::parse(&x.children()));
    let parts =
        room.view().render_join_sequence(occupant, from, room.log.head().next(), &limits, Some(&join.head), &mode);
    room.outbox.charge_reply(from, list_bytes + parts.iter().map(Bytes::len).sum::<usize>());
    for part in parts {
        room.outbox.send(from, part);
    }
}

/// Logs a join and adds the session, creating the occupant if the nick is unused. The caller must store the session and
/// announce the join.
pub(super) fn add_session(
    room: &mut Room,
    nick: &Nick,
    client: &Jid,
    presence: Content,
    history: Option<HistoryLimits>,
) -> Arc<DecodedRow> {
    let account = client.to_bare();
    let affiliation = room.affiliation(&account);
    let again = room.occupants.get(nick).is_some();
    let role = room.occupants.get(nick).map_or_else(|| room.info.initial_role(affiliation), |holder| holder.role);
    let hidden = room.occupants.get(nick).map_or_else(|| room.info.hides_role(role), |holder| holder.hidden);
    let logged = room.append(Entry {
        jid: Some(client),
        nick,
        ..Entry::new(
            LogKind::Join,
            Payload::Join(Join {
                affiliation,
                role,
                presence: presence.bytes().to_vec().into(),
                again,
                hidden,
                history: history.map(Box::new),
            }),
        )
    });
    let seq = logged.row.seq;
    let occupant_id = room.info.keys().occupant_id(&account, false);
    room.occupants.add(nick, client, seq, || Occupant {
        nick: nick.clone(),
        role,
        sessions: SmallVec::new(),
        home: Home::Local,
        occupant_id,
        presence: presence.clone(),
        hidden,
        seq,
        status_changed: false,
        first_join_seq: seq,
    });
    if let Some(occupant) = room.occupants.get_mut(nick) {
        occupant.seq = seq;
    }
    presence::set_client_presence(room, nick, client, presence, Reflection::default());
    logged
}

fn complete_join(room: &mut Room, incoming: &Incoming<'_>, nick: &Nick, limits: &HistoryLimits) {
    let is_additional_session = room.occupants.get(nick).is_some();
    let history = (*limits != HistoryLimits::default()).then(|| limits.clone());
    let logged = add_session(room, nick, &incoming.from, sanitize_presence(&incoming.stanza.content), history);
    let seq = logged.row.seq;
    room.occupants.set_annotated(&incoming.from, wants_annotation(incoming.stanza));
    members::apply_join_options(room, &incoming.from, nick, incoming.stanza);
    let list_bytes = affiliation_versions::send_list_on_join(room, &incoming.from, nick, incoming.stanza);
    room.occupants.persist_session(nick, &incoming.from, &mut room.outbox);
    if injected(room.hooks.faults().presence_choice_not_stored)
        && room.occupants.set_presence_on_request(&incoming.from, false)
    {
        room.occupants.persist_session(nick, &incoming.from, &mut room.outbox);
        room.occupants.set_presence_on_request(&incoming.from, true);
    }
    let mode = room.features.reconnects.take_join_mode(incoming.stanza);
    let Some(occupant) = room.occupants.get(nick) else { return };
    let sequence =
        room.view().render_join_sequence(occupant, &incoming.from, seq, limits, Some(&incoming.stanza.head), &mode);
    let others: SmallVec<_, 2> = occupant.sessions.iter().filter(|s| s.join_seq != seq).map(|s| s.id).collect();
    let shown = room.view().current_presence(occupant);
    let variants: Option<Variants> =
        (!is_additional_session && !shown.hidden).then(|| room.view().presence_variants(&shown, others));
    room.outbox.charge_reply(&incoming.from, list_bytes + sequence.iter().map(Bytes::len).sum::<usize>());
    for part in sequence {
        room.delivery.send_logged(&incoming.from, part, seq, &mut room.outbox);
    }
    if let Some(variants) = variants {
        room.broadcast(Some(seq), variants);
    }
    room.occupants.put_in_group(nick, seq, &room.info, &mut room.outbox);
    room.federation().sequence().federate_row(&logged);
    oversight::note_presence(room, &incoming.from.to_bare());
    // Otherwise the statement follows the client's first archive query.
    if room.info.config().archive_disabled {
        room.federation().sender().sharing().disclose_to(&incoming.from);
    }
}

/// Sends a kick presence to a non-occupant, so that its client learns that it is not joined (XEP-0045 7.2.18).
fn send_not_joined(
    info: &RoomInfo,
    affiliations: &Affiliations,
    pending_joins: &PendingJoins,
    outbox: &mut Outbox,
    incoming: &Incoming<'_>,
) {
    let Some(nick) = incoming.nick.as_ref().filter(|_| !pending_joins.contains(&incoming.from)) else {
        return;
    };
    let item = El::new("item").attr("affiliation", affiliations.effective(&incoming.from.to_bare(), info).as_str());
    let mut x = El::ns("x", ns::MUC_USER).child(item.attr("role", "none"));
    for code in ["110", "307", "333"] {
        x = x.child(El::new("status").attr("code", code));
    }
    let bytes = StanzaWriter::new(PresenceType::Unavailable)
        .from(info.occupant_jid(nick))
        .id(incoming.stanza.head.id.as_deref())
        .el(x)
        .finish()
        .to(&incoming.from);
    outbox.send(&incoming.from, bytes);
}
