//! Entering (XEP-0045 7.2).

use bytes::Bytes;
use jid::Jid;
use smallvec::smallvec;
use warren_model::{Affiliation, Anonymity, LogKind, Role, UnixMs};
use warren_xmpp::broadcast::Variants;
use warren_xmpp::{Condition, Content, El, ErrorType, PresenceType, Stanza, StanzaWriter, ns};

use super::fast_reconnect::{presence_to_store, wants_annotation};
use super::settings::{By, Kind as Values, Setting, flag};
use super::{Feature, Incoming, cleaned_presence};
use crate::form::yes;
use crate::io::Effect;
use crate::log::Entry;
use crate::payload::{Join, Leave, Payload};
use crate::room::Room;
use crate::state::{Home, Nick, Occupant, Session};

pub(super) const FEATURE: Feature =
    Feature { vars: &[ns::MUC, ns::PRESENCE_SESSION, ns::MUC_AFFILIATIONS_VERSIONING], handle };

/// Who may enter, and as what.
pub(super) const SETTINGS: &[Setting] = &[
    Setting {
        var: "muc#roomconfig_membersonly",
        label: "For members only",
        kind: Values::Yes,
        by: By::Declaration,
        get: |config| flag(config.members_only),
        set: |config, value| {
            config.members_only = yes(value);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_moderatedroom",
        label: "Newcomers have no voice until a moderator gives it",
        kind: Values::Yes,
        by: By::Declaration,
        get: |config| flag(config.moderated),
        set: |config, value| {
            config.moderated = yes(value);
            Ok(())
        },
    },
    Setting {
        var: "muc#roomconfig_whois",
        label: "Who sees real addresses",
        kind: Values::OneOf(&[("moderators", "Moderators"), ("anyone", "Everybody")]),
        by: By::Declaration,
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
        by: By::Declaration,
        get: |config| config.password.clone().unwrap_or_default(),
        set: |config, value| {
            config.password = Some(value.to_owned()).filter(|value| !value.is_empty());
            Ok(())
        },
    },
    // After the password itself, which some clients send alone.
    Setting {
        var: "muc#roomconfig_passwordprotectedroom",
        label: "Needs the password",
        kind: Values::Yes,
        by: By::Declaration,
        get: |config| flag(config.password.is_some()),
        set: |config, value| match (yes(value), &config.password) {
            (true, None) => Err("there is no password: set one"),
            (true, Some(_)) => Ok(()),
            (false, _) => {
                config.password = None;
                Ok(())
            }
        },
    },
    Setting {
        var: "muc#roomconfig_maxusers",
        label: "Occupants at most, admins and owners not counted",
        kind: Values::Number(&[("none", "As many as the service takes"), ("10", "10"), ("50", "50"), ("200", "200")]),
        by: By::Declaration,
        get: |config| config.max_occupants.map_or_else(|| "none".to_owned(), |max| max.to_string()),
        set: |config, value| {
            config.max_occupants = value.parse().ok().filter(|max| *max > 0);
            Ok(())
        },
    },
    Setting {
        var: "muc#maxhistoryfetch",
        label: "Messages that newcomers are shown",
        kind: Values::Integer,
        by: By::Declaration,
        get: |config| config.history.max_messages.to_string(),
        set: |config, value| {
            config.history.max_messages = value.parse().unwrap_or(config.history.max_messages).min(500);
            Ok(())
        },
    },
];

/// What a newcomer wants of the history (XEP-0045 7.2.14).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryLimits {
    chars: Option<usize>,
    stanzas: Option<usize>,
    seconds: Option<u64>,
    since: Option<UnixMs>,
}

impl HistoryLimits {
    /// Reads `<history/>`; what cannot be read counts as absent.
    pub(crate) fn read(x: &Content) -> Self {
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

    /// The earliest moment of interest.
    pub(crate) fn since(&self, now: UnixMs) -> UnixMs {
        let by_seconds =
            self.seconds.map(|seconds| UnixMs(now.0.saturating_sub(seconds.saturating_mul(1000)))).unwrap_or_default();
        by_seconds.max(self.since.unwrap_or_default())
    }

    /// Messages at most.
    pub(crate) fn max_stanzas(&self) -> usize {
        self.stanzas.unwrap_or(usize::MAX)
    }

    /// Bytes of whole stanzas at most.
    pub(crate) fn max_chars(&self) -> usize {
        self.chars.unwrap_or(usize::MAX)
    }
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !incoming.is(PresenceType::Available) {
        return false;
    }
    match incoming.stanza.content.find("x", ns::MUC) {
        Some(x) => room.enter(incoming, &x.children()),
        // Presence to a room one is not in: the client believes it is (XEP-0045 7.2.18).
        None => room.not_joined(incoming),
    }
    true
}

impl Room {
    fn enter(&mut self, incoming: &Incoming<'_>, x: &Content) {
        let head = &incoming.stanza.head;
        let user = incoming.from.to_bare();
        if incoming.from.is_bare() {
            return self.refuse(head, ErrorType::Modify, Condition::JidMalformed, "join from a full JID");
        }
        let Some(nick) = incoming.nick.clone() else {
            return self.refuse(
                head,
                ErrorType::Modify,
                Condition::JidMalformed,
                "a nick is missing: join room@service/nick",
            );
        };
        let affiliation = self.affiliation(&user);
        let privileged = affiliation >= Affiliation::Admin;
        if affiliation == Affiliation::Outcast {
            return self.refuse(head, ErrorType::Auth, Condition::Forbidden, "you are banned from this room");
        }
        if let Err(why) = self.check_on_demand(&incoming.from) {
            return self.refuse(head, ErrorType::Cancel, Condition::NotAllowed, &why);
        }
        if self.config.members_only && affiliation < Affiliation::Member {
            return self.refuse(
                head,
                ErrorType::Auth,
                Condition::RegistrationRequired,
                "this room is for members only: ask somebody who is in it to invite you",
            );
        }
        if let Some(password) = &self.config.password {
            let given = x.find("password", ns::MUC).map(|child| child.text());
            // Compared in full length, so that the time taken says nothing about how much was right.
            if !given.is_some_and(|given| same(given.as_bytes(), password.as_bytes())) {
                return self.refuse(head, ErrorType::Auth, Condition::NotAuthorized, "this room needs a password");
            }
        }
        let already = incoming.sender.clone();
        if let Err((kind, condition, text)) = self.may_be_called(&user, &nick) {
            return self.refuse(head, kind, condition, text);
        }
        // Admins and owners always find a seat, and take none (7.2.9).
        let seated = |occupant: &&Occupant| self.affiliation(&occupant.bare()) < Affiliation::Admin;
        let locals = self.occupants.local().filter(seated).count();
        let limit = self.site.limits.max_occupants;
        // Only a declaration may allow more than the service does.
        let most =
            self.config.max_occupants.map_or(limit, |most| if self.is_declared() { most } else { most.min(limit) });
        if already.is_none()
            && !privileged
            && self.occupants.get(&nick).is_none()
            && locals >= usize::try_from(most).unwrap_or(usize::MAX)
        {
            let text = "this room is full";
            return self.refuse_by("maxOccupants", head, ErrorType::Wait, Condition::ServiceUnavailable, text);
        }
        let max = self.site.limits.max_sessions_per_user;
        if already.is_none() && self.other_clients(&incoming.from) >= usize::try_from(max).unwrap_or(usize::MAX) {
            let text = format!("{max} clients of yours are in this room: leave it with one of them first");
            return self.refuse_by("maxSessionsPerUser", head, ErrorType::Wait, Condition::ResourceConstraint, &text);
        }
        if let Some(old) = &already {
            // What it reads before its answer does not say how much it knows.
            self.annotate_client(&incoming.from, false);
            let alone = self.occupants.get(old).is_some_and(|occupant| occupant.sessions.len() == 1);
            if *old == nick {
                return self.rejoin(incoming, &nick);
            }
            if alone && self.occupants.get(&nick).is_none() {
                // A change of nick, then a fresh look at everything.
                if !self.count_rename(incoming) {
                    return;
                }
                self.change_nick(old, &nick);
                return self.rejoin(incoming, &nick);
            }
        }
        if self.hold_join_if_busy(&incoming.from, incoming.stanza) || self.read_missed(&incoming.from, incoming.stanza)
        {
            return;
        }
        if let Some(old) = &already {
            // It moves from one nick of this user to another; other clients of the user stay where they are.
            self.remove_session(old, &incoming.from, &Leave::default());
        }
        self.admit(incoming, &nick, affiliation, &HistoryLimits::read(x));
    }

    /// How many other clients of the same user are here, under whatever nicks, or are about to be.
    fn other_clients(&self, from: &Jid) -> usize {
        let other = |client: &&Jid| *client != from && client.node() == from.node() && client.domain() == from.domain();
        let waiting = self.join_rate.clients().filter(|client| self.occupants.nick_of(client).is_none());
        self.occupants.local_clients().chain(waiting).filter(other).count()
    }

    /// XEP-0045 7.2.1: a client that has lost its state joins again and gets everything again; the
    /// others see a change only if there is one.
    fn rejoin(&mut self, incoming: &Incoming<'_>, nick: &Nick) {
        self.says_of_itself(nick, &incoming.from, cleaned_presence(&incoming.stanza.content));
        if !self.hold_join_if_busy(&incoming.from, incoming.stanza) {
            self.answer_rejoin(&incoming.from, nick, incoming.stanza);
        }
    }

    /// Everything again, for a client that is in the room.
    pub(super) fn answer_rejoin(&mut self, from: &Jid, nick: &Nick, join: &Stanza) {
        if self.read_missed(from, join) {
            return;
        }
        self.annotate_client(from, wants_annotation(join));
        let lists = self.tell_lists(from, nick, join);
        let start = self.start(join);
        let Some(occupant) = self.occupants.get(nick) else { return };
        let limits = join.content.find("x", ns::MUC).map(|x| HistoryLimits::read(&x.children())).unwrap_or_default();
        let parts = self.join_sequence(occupant, from, self.head.next(), &limits, join.head.id.as_deref(), &start);
        self.reading.sent(from, lists + parts.iter().map(Bytes::len).sum::<usize>(), self.now.mono);
        for part in parts {
            self.send(from, part);
        }
    }

    fn admit(&mut self, incoming: &Incoming<'_>, nick: &Nick, affiliation: Affiliation, limits: &HistoryLimits) {
        let presence = cleaned_presence(&incoming.stanza.content);
        let again = self.occupants.get(nick).is_some();
        let role = self.occupants.get(nick).map_or_else(|| self.first_role(affiliation), |holder| holder.role);
        let hidden = self.occupants.get(nick).map_or_else(|| self.hides(role), |holder| holder.hidden);
        let logged = self.append(Entry {
            jid: Some(&incoming.from),
            nick,
            ..Entry::new(
                LogKind::Join,
                Payload::Join(Join { affiliation, role, presence: presence.bytes().to_vec().into(), again, hidden }),
            )
        });
        let seq = logged.row.seq;
        let occupant_id = self.keys.occupant_id(&incoming.from.to_bare(), false);
        self.occupants.add(nick, &incoming.from, seq, || Occupant {
            nick: nick.clone(),
            role,
            sessions: smallvec![],
            home: Home::Here,
            occupant_id,
            presence: presence.clone(),
            hidden,
            seq,
            status_changed: false,
            first_join_seq: seq,
        });
        if let Some(occupant) = self.occupants.get_mut(nick) {
            occupant.seq = seq;
        }
        self.says_of_itself(nick, &incoming.from, presence);
        self.occupants.annotate(&incoming.from, wants_annotation(incoming.stanza));
        let lists = self.tell_lists(&incoming.from, nick, incoming.stanza);
        self.persist_session(nick, &incoming.from);
        let start = self.start(incoming.stanza);
        let Some(occupant) = self.occupants.get(nick) else { return };
        let id = incoming.stanza.head.id.as_deref();
        let sequence = self.join_sequence(occupant, &incoming.from, seq, limits, id, &start);
        let others: smallvec::SmallVec<[_; 2]> =
            occupant.sessions.iter().filter(|s| s.join_seq != seq).map(|s| s.id).collect();
        let shown = self.current_presence(occupant);
        let variants: Option<Variants> = (!again).then(|| self.presence_variants(&shown, others));
        self.reading.sent(&incoming.from, lists + sequence.iter().map(Bytes::len).sum::<usize>(), self.now.mono);
        for part in sequence {
            self.send_logged(&incoming.from, part, seq);
        }
        if let Some(variants) = variants {
            self.broadcast(Some(seq), variants);
        }
        self.put_in_group(nick, seq);
        self.fmuc_out(&logged);
    }

    /// The role of a newcomer (XEP-0045 5.1.2).
    pub(crate) fn first_role(&self, affiliation: Affiliation) -> Role {
        match affiliation {
            Affiliation::Owner | Affiliation::Admin => Role::Moderator,
            _ if self.config.moderated && affiliation < Affiliation::Member => Role::Visitor,
            _ => Role::Participant,
        }
    }

    /// XEP-0045 7.2.18: told as a removal, so that the client knows that it is not in the room.
    fn not_joined(&mut self, incoming: &Incoming<'_>) {
        let Some(nick) = incoming.nick.as_ref().filter(|_| !self.join_rate.has(&incoming.from)) else { return };
        let item = El::new("item").attr("affiliation", self.affiliation(&incoming.from.to_bare()).as_str());
        let mut x = El::ns("x", ns::MUC_USER).child(item.attr("role", "none"));
        for code in ["110", "307", "333"] {
            x = x.child(El::new("status").attr("code", code));
        }
        let bytes = StanzaWriter::new(PresenceType::Unavailable)
            .from(self.occupant_jid(nick))
            .id(incoming.stanza.head.id.as_deref())
            .el(x)
            .finish()
            .to(&incoming.from);
        self.send(&incoming.from, bytes);
    }

    /// One client of an occupant says something of its user: that is what the others see now.
    pub(super) fn says_of_itself(&mut self, nick: &Nick, client: &Jid, presence: Content) {
        let Some(occupant) = self.occupants.get_mut(nick) else { return };
        if occupant.set_presence(client, &presence) && occupant.presence == presence {
            // The others see it already, from another client.
            self.presence_changed(nick);
        }
        self.update_presence(nick, presence);
    }

    /// Shows and remembers what an occupant looks like. Not logged: written within a second.
    pub(crate) fn update_presence(&mut self, nick: &Nick, presence: Content) {
        let Some(occupant) = self.occupants.get_mut(nick) else { return };
        if occupant.presence.bytes() == presence.bytes() {
            return;
        }
        occupant.presence = presence;
        let role = occupant.role;
        if !self.hides(role)
            && let Some(occupant) = self.occupants.get_mut(nick)
        {
            occupant.hidden = false;
        }
        self.presence_changed(nick);
        let Some(occupant) = self.occupants.get(nick) else { return };
        let variants = self.presence_variants(&self.current_presence(occupant), occupant.session_ids());
        self.broadcast(None, variants);
        self.fmuc_presence(nick);
    }

    /// Somebody looks different, which is in no log.
    pub(super) fn presence_changed(&mut self, nick: &str) {
        let Some(occupant) = self.occupants.get_mut(nick) else { return };
        occupant.seq = self.head;
        occupant.status_changed = true;
        let row = |session: &Session| warren_model::Row::Presence {
            jid: session.jid.clone(),
            nick: Box::from(nick),
            presence: presence_to_store(occupant, session),
        };
        self.fx.extend(occupant.sessions.iter().map(row).map(Effect::Lazy));
    }
}

fn same(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |acc, (x, y)| acc | (x ^ y)) == 0
}
