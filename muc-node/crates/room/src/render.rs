//! How rows and occupants look on the wire, to users. One place for live delivery, join sequences and
//! replays, so that they cannot differ.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use jid::Jid;
use smallvec::SmallVec;
use warren_model::{Affiliation, Anonymity, LogKind, Role, Seq, UnixMs};
use warren_xmpp::broadcast::{Audience, SessionId, Variants};
use warren_xmpp::{Content, El, Head, MessageType, PresenceType, StanzaWriter, Template, ns};

use crate::feature::fast_reconnect::Start;
use crate::feature::join::HistoryLimits;
use crate::log::Logged;
use crate::payload::{Leave, Message, NickChange, Payload};
use crate::room::Room;
use crate::state::{Home, Occupant};

/// A message shown later than this after it was sent says so (XEP-0203).
pub(crate) const LATE: Duration = Duration::from_secs(10);

/// Bytes after which another part of a join sequence begins.
const PART: usize = 16 << 10;

/// Everything that `<item/>` can say (XEP-0045 7.2.2 ff.).
#[derive(Clone, Copy, Default)]
pub(crate) struct Item<'a> {
    pub affiliation: Affiliation,
    pub role: Role,
    pub jid: Option<&'a Jid>,
    pub nick: Option<&'a str>,
    pub actor: Option<&'a str>,
    pub reason: Option<&'a str>,
}

impl Item<'_> {
    pub(crate) fn el(&self, show_jid: bool) -> El {
        let mut item = El::new("item")
            .attr("affiliation", self.affiliation.as_str())
            .attr("role", self.role.as_str())
            .attr_opt("jid", self.jid.filter(|_| show_jid).map(Jid::as_str))
            .attr_opt("nick", self.nick);
        if let Some(actor) = self.actor {
            item = item.child(El::new("actor").attr("nick", actor));
        }
        if let Some(reason) = self.reason {
            item = item.child(El::new("reason").text(reason));
        }
        item
    }
}

/// One presence, before it is known who looks at it.
#[derive(Default)]
pub(crate) struct Presence<'a> {
    pub nick: &'a str,
    pub unavailable: bool,
    /// Nobody but the user is told.
    pub hidden: bool,
    /// Canonical bytes of what the user said.
    pub content: &'a [u8],
    pub occupant_id: &'a str,
    pub item: Item<'a>,
    pub statuses: SmallVec<[u16; 4]>,
    /// Canonical bytes of one more element in `<x/>`.
    pub more: Option<&'a [u8]>,
}

/// What a self-presence reports about the request that caused it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Reflection<'a> {
    /// Client libraries match the response to their request by this id.
    id: Option<&'a str>,
    /// The nick differs from the requested one (status 210).
    nick_modified: bool,
}

impl<'a> Reflection<'a> {
    pub(crate) fn of(request: &'a Head) -> Self {
        Self { id: request.id.as_deref(), nick_modified: request.resource_modified }
    }
}

/// Whole stanzas for one session, in parts, so that others get their turn in between.
pub(crate) struct Parts {
    to: Box<[u8]>,
    done: Vec<Bytes>,
    part: Vec<u8>,
}

impl Parts {
    pub(crate) fn to(jid: &Jid) -> Self {
        Self { to: warren_xmpp::addresses::escaped(jid), done: Vec::new(), part: Vec::with_capacity(1024) }
    }

    pub(crate) fn push(&mut self, text: &Template) {
        text.splice(&self.to, &mut self.part);
        if self.part.len() >= PART {
            self.done.push(std::mem::take(&mut self.part).into());
        }
    }

    /// With one more child, if there is one.
    fn push_with(&mut self, text: &Template, child: Option<&Bytes>) {
        match child {
            Some(child) => self.push(&text.with(child)),
            None => self.push(text),
        }
    }

    pub(crate) fn finish(mut self) -> Vec<Bytes> {
        if !self.part.is_empty() {
            self.done.push(self.part.into());
        }
        self.done
    }
}

impl Room {
    /// A presence as seen by a session that may (`full`) or may not see the real JID; `extra` status
    /// codes are for the session it is about.
    pub(crate) fn presence_text(&self, p: &Presence<'_>, full: bool, extra: &[u16], id: Option<&str>) -> Template {
        let mut x = El::ns("x", ns::MUC_USER).child(p.item.el(full));
        for code in extra.iter().chain(&p.statuses) {
            x = x.child(El::new("status").attr("code", code.to_string()));
        }
        if let Some(more) = p.more {
            x = x.raw(more);
        }
        let type_ = if p.unavailable { PresenceType::Unavailable } else { PresenceType::Available };
        let mut writer = StanzaWriter::new(type_).from(self.occupant_jid(p.nick)).id(id).raw(p.content);
        if !p.unavailable || !p.occupant_id.is_empty() {
            writer = writer.el(El::ns("occupant-id", ns::OCCUPANT_ID).attr("id", p.occupant_id));
        }
        let hats = p.item.jid.filter(|_| !p.unavailable).and_then(|user| self.hats_of(user));
        if let Some(hats) = hats {
            writer = writer.el(hats);
        }
        writer.el(x).finish()
    }

    /// A presence as its own sessions see it: with status 110 and the `extra` status codes.
    pub(crate) fn self_presence_text(&self, p: &Presence<'_>, extra: &[u16], reflection: Reflection<'_>) -> Template {
        let codes = [110].iter().chain(extra).copied().chain(reflection.nick_modified.then_some(210));
        self.presence_text(p, true, &codes.collect::<SmallVec<[u16; 5]>>(), reflection.id)
    }

    /// All variants of a presence. The sessions in `own` receive the self-presence.
    pub(crate) fn presence_variants(&self, p: &Presence<'_>, own: SmallVec<[SessionId; 2]>) -> Variants {
        self.reflected_variants(p, own, Reflection::default())
    }

    /// Like [`Self::presence_variants`], for a presence that one of the sessions in `own` has requested.
    pub(crate) fn reflected_variants(
        &self,
        p: &Presence<'_>,
        own: SmallVec<[SessionId; 2]>,
        reflection: Reflection<'_>,
    ) -> Variants {
        let full = self.presence_text(p, true, &[], None);
        let everybody = self.config.anonymity == Anonymity::NonAnonymous;
        Variants {
            plain: if everybody { full.clone() } else { self.presence_text(p, false, &[], None) },
            full: (!everybody).then_some(full),
            own: (!own.is_empty()).then(|| (own, self.self_presence_text(p, &[], reflection))),
            who: if p.hidden { Audience::Own } else { Audience::All },
        }
    }

    /// Affiliation as shown in presence: ours for those who joined here, the peer's for its users.
    pub(crate) fn shown_affiliation(&self, occupant: &Occupant) -> Affiliation {
        match &occupant.home {
            Home::Here => self.affiliation(&occupant.bare()),
            Home::Peer { affiliation, .. } => *affiliation,
        }
    }

    /// The current presence of an occupant.
    pub(crate) fn current_presence<'a>(&self, occupant: &'a Occupant) -> Presence<'a> {
        Presence {
            nick: &occupant.nick,
            hidden: occupant.hidden,
            content: occupant.presence.bytes(),
            occupant_id: &occupant.occupant_id,
            item: Item {
                affiliation: self.shown_affiliation(occupant),
                role: occupant.role,
                jid: Some(&occupant.sessions[0].jid),
                ..Item::default()
            },
            ..Presence::default()
        }
    }

    /// The occupant-id of the one whom a row is about; empty: nobody is known.
    pub(crate) fn row_occupant_id(&self, logged: &Logged) -> Cow<'_, str> {
        let (row, by) = (&logged.row, logged.brought_by(&self.jid));
        let present = self.occupants.get(&row.nick).filter(|occupant| {
            occupant.peer() == by && row.jid.as_ref().is_some_and(|jid| occupant.sessions.iter().any(|s| &s.jid == jid))
        });
        match (present, &row.jid) {
            (Some(occupant), _) => Cow::Borrowed(&*occupant.occupant_id),
            (None, Some(jid)) => Cow::Owned(self.keys.occupant_id_via(&jid.to_bare(), by).into()),
            (None, None) => Cow::Borrowed(""),
        }
    }

    /// A message or subject of the log. `history`: it is shown to a newcomer (XEP-0045 7.2.13).
    pub(crate) fn message_text(&self, logged: &Logged, message: &Message, history: bool) -> Template {
        let row = &logged.row;
        let mut writer = StanzaWriter::new(MessageType::Groupchat)
            .from_parts(self.jid.as_str(), Some(&*row.nick).filter(|nick| !nick.is_empty()))
            .id(message.id.as_deref())
            .lang(message.lang.as_deref());
        let from_afar = row.ingress.is_some() && contains(&message.content, ns::DELAY.as_bytes());
        if history || from_afar || self.now.wall.since(row.sent_at) > LATE {
            // Ours comes first and the origin's stays: clients differ in which one they believe.
            writer = writer.el(delay(self.jid.as_str(), row.sent_at));
        }
        writer = writer.raw(&message.content).leaf(
            "stanza-id",
            ns::SID,
            &[("by", self.jid.as_str()), ("id", &self.id_of(row))],
        );
        let occupant_id = self.row_occupant_id(logged);
        if !occupant_id.is_empty() {
            writer = writer.leaf("occupant-id", ns::OCCUPANT_ID, &[("id", &occupant_id)]);
        }
        writer.finish()
    }

    /// What a newcomer is sent, in the order of XEP-0045 7.1: the others, itself, history, subject. In parts of whole
    /// stanzas, so that others get their turn in between.
    pub(crate) fn join_sequence(
        &self,
        occupant: &Occupant,
        jid: &Jid,
        join_seq: Seq,
        limits: &HistoryLimits,
        request: Option<&Head>,
        start: &Start,
    ) -> Vec<Bytes> {
        let mut parts = Parts::to(jid);
        let annotated = occupant.sessions.iter().any(|session| session.jid == *jid && session.annotated);
        let position = |seq: Seq| annotated.then(|| self.annotation(seq));
        // Who is cut off in the middle of this can only go on from where he was before.
        let (before, after) = (position(start.since()), position(join_seq.min(self.head)));
        let (before, after) = (before.as_ref(), after.as_ref());
        if annotated && matches!(start, Start::Over) {
            parts.push(&StanzaWriter::new(PresenceType::Unavailable).from(self.jid.as_str()).finish());
        }
        if let Start::Since(missed) = start {
            for nick in missed.gone.iter().filter(|nick| !self.is_shown(nick)) {
                parts.push_with(&self.presence_text(&gone(nick), false, &[], None), before);
            }
        }
        let full = self.sees_real(occupant.role);
        let news = |other: &&Occupant| other.nick != occupant.nick && other.seq >= start.since();
        for other in self.occupants.visible().filter(news) {
            parts.push_with(&self.presence_text(&self.current_presence(other), full, &[], None), before);
        }
        let mut own: SmallVec<[u16; 4]> = SmallVec::new();
        if self.config.anonymity == Anonymity::NonAnonymous {
            own.push(100);
        }
        if !self.config.archive_disabled {
            // Whoever may enter later can read what is said now.
            own.push(170);
        }
        if self.is_locked() {
            own.push(201);
        }
        // With its own address, which is not that of the occupant's other clients.
        let mut myself = self.current_presence(occupant);
        myself.item.jid = Some(jid);
        let version = self.version_element(occupant, jid).map(|version| version.to_bytes());
        myself.more = version.as_deref();
        let history = self.history_for(start.since(), join_seq, limits);
        parts.push_with(
            &self.self_presence_text(&myself, &own, request.map(Reflection::of).unwrap_or_default()),
            if history.is_empty() { after } else { before },
        );
        if matches!(start, Start::Since(missed) if missed.messages > history.len()) {
            let truncated = El::ns("presence-session", ns::PRESENCE_SESSION).attr("type", "truncated");
            let message = StanzaWriter::new(MessageType::Groupchat).from(self.jid.as_str());
            parts.push(&message.el(truncated).finish());
        }
        for text in &history {
            parts.push_with(text, before);
        }
        parts.push_with(&self.subject_text(), after);
        parts.finish()
    }

    /// The messages that a newcomer may see, oldest first, within its own limits and ours.
    fn history_for(&self, after: Seq, before: Seq, limits: &HistoryLimits) -> Vec<Template> {
        let oldest = self.history_begins();
        let (mut chars, max) = (0, limits.max_chars().min(self.history_bytes()));
        let mut chosen: Vec<_> = self
            .history
            .since(limits.since(self.now.wall))
            .rev()
            .filter(|logged| after < logged.row.seq && logged.row.seq < before && logged.row.at >= oldest)
            .take(limits.max_stanzas())
            .filter_map(|logged| match &logged.payload {
                Payload::Message(message) => Some(self.message_text(logged, message, true)),
                _ => None,
            })
            .take_while(|text| {
                chars += text.len();
                chars <= max
            })
            .collect();
        chosen.reverse();
        chosen
    }

    /// The subject, always sent, empty when none was ever set (XEP-0045 7.2.15).
    pub(crate) fn subject_text(&self) -> Template {
        match self.subject.as_ref().map(|logged| (logged, &logged.payload)) {
            Some((logged, Payload::Message(message))) => self.message_text(logged, message, true),
            _ => StanzaWriter::new(MessageType::Groupchat).from(self.jid.as_str()).el(El::new("subject")).finish(),
        }
    }

    /// The text of a row as everybody sees it live, for replays. Rows that show nothing give nothing.
    pub(crate) fn row_variants(&self, logged: &Logged) -> SmallVec<[Variants; 2]> {
        let row = &logged.row;
        let occupant_id = self.row_occupant_id(logged);
        let one = |text| SmallVec::from_iter([Variants::from(text)]);
        match (&logged.payload, &row.jid) {
            // Whoever has it hears of the retraction; nobody else needs to.
            (Payload::Message(message), _) if message.retracted.is_some() => SmallVec::new(),
            (Payload::Message(message), _) => one(self.message_text(logged, message, false)),
            (Payload::Config(change), _) => one(self.config_text(&change.codes)),
            (Payload::Join(join), Some(jid)) if !join.again => {
                let p = Presence {
                    nick: &row.nick,
                    hidden: join.hidden,
                    content: join.presence.as_ref(),
                    occupant_id: &occupant_id,
                    item: Item { affiliation: join.affiliation, role: join.role, jid: Some(jid), ..Item::default() },
                    ..Presence::default()
                };
                SmallVec::from_iter([self.presence_variants(&p, SmallVec::new())])
            }
            (Payload::Leave(leave), Some(jid)) if !leave.others_stay => {
                let content = status_bytes(leave.status.as_deref());
                let p = leave_presence(&row.nick, jid, &occupant_id, leave, &content);
                SmallVec::from_iter([self.presence_variants(&p, SmallVec::new())])
            }
            (Payload::Nick(change), Some(jid)) => {
                let own = self.own_sessions(&change.new, jid);
                let [gone, here] = nick_presences(&row.nick, jid, &occupant_id, change);
                SmallVec::from_iter([self.presence_variants(&gone, own.clone()), self.presence_variants(&here, own)])
            }
            (Payload::Role(change), Some(jid)) => {
                let presence = self.occupants.get(&row.nick).map(|o| o.presence.clone()).unwrap_or_default();
                let p = Presence {
                    nick: &row.nick,
                    hidden: change.hidden,
                    content: presence.bytes(),
                    occupant_id: &occupant_id,
                    item: Item {
                        affiliation: change.affiliation,
                        role: change.role,
                        jid: Some(jid),
                        nick: None,
                        actor: change.actor.as_deref(),
                        reason: change.reason.as_deref(),
                    },
                    ..Presence::default()
                };
                let mut variants = self.presence_variants(&p, self.own_sessions(&row.nick, jid));
                if change.disappears {
                    let item = Item { role: Role::None, actor: None, reason: None, ..p.item };
                    let gone = Presence { unavailable: true, hidden: false, content: &[], item, ..p };
                    variants = Variants { own: variants.own, ..self.presence_variants(&gone, SmallVec::new()) };
                }
                SmallVec::from_iter([variants])
            }
            _ => SmallVec::new(),
        }
    }

    fn own_sessions(&self, nick: &str, jid: &Jid) -> SmallVec<[SessionId; 2]> {
        self.occupants
            .get(nick)
            .filter(|occupant| occupant.is_local() && occupant.sessions.iter().any(|s| &s.jid == jid))
            .map(Occupant::session_ids)
            .unwrap_or_default()
    }

    /// The notice of a changed configuration (XEP-0045 10.2.1).
    pub(crate) fn config_text(&self, codes: &[u16]) -> Template {
        let mut x = El::ns("x", ns::MUC_USER);
        for code in codes {
            x = x.child(El::new("status").attr("code", code.to_string()));
        }
        StanzaWriter::new(MessageType::Groupchat).from(self.jid.as_str()).el(x).finish()
    }

    /// The self-presence of a session that leaves its nick.
    pub(crate) fn self_unavailable(&self, logged: &Logged) -> Option<Template> {
        let (Payload::Leave(leave), Some(jid)) = (&logged.payload, &logged.row.jid) else { return None };
        if logged.row.kind != LogKind::Leave {
            return None;
        }
        let occupant_id = self.row_occupant_id(logged);
        let content = status_bytes(leave.status.as_deref());
        let mut p = leave_presence(&logged.row.nick, jid, &occupant_id, leave, &content);
        if let Some(moved) = &leave.moved {
            p.item = Item { nick: Some(&moved.nick), role: moved.role, ..p.item };
            p.statuses.push(303);
        }
        Some(self.presence_text(&p, true, &[110], leave.id.as_deref()))
    }
}

/// `<status/>` of an unavailable presence, as canonical bytes.
pub(crate) fn status_bytes(status: Option<&str>) -> Bytes {
    status.map(|text| Content::empty().with(El::new("status").text(text)).bytes().clone()).unwrap_or_default()
}

pub(crate) fn contains(bytes: &[u8], what: &[u8]) -> bool {
    memchr::memmem::find(bytes, what).is_some()
}

/// XEP-0203.
pub(crate) fn delay(from: &str, stamp: UnixMs) -> El {
    El::ns("delay", ns::DELAY).attr("from", from).attr("stamp", stamp.to_string())
}

/// Nobody has this nick any more.
fn gone(nick: &str) -> Presence<'_> {
    Presence { nick, unavailable: true, item: Item { role: Role::None, ..Item::default() }, ..Presence::default() }
}

/// The unavailable presence that a `Leave` row shows.
pub(crate) fn leave_presence<'a>(
    nick: &'a str,
    jid: &'a Jid,
    occupant_id: &'a str,
    leave: &'a Leave,
    content: &'a [u8],
) -> Presence<'a> {
    Presence {
        nick,
        unavailable: true,
        hidden: leave.hidden,
        content,
        occupant_id,
        item: Item {
            affiliation: leave.affiliation,
            role: Role::None,
            jid: Some(jid),
            nick: None,
            actor: leave.actor.as_deref(),
            reason: leave.reason.as_deref(),
        },
        statuses: leave.cause.status().into_iter().collect(),
        more: leave.destroy.as_ref().map(AsRef::as_ref),
    }
}

/// The two presences of a nick change (XEP-0045 7.6).
pub(crate) fn nick_presences<'a>(
    old: &'a str,
    jid: &'a Jid,
    occupant_id: &'a str,
    change: &'a NickChange,
) -> [Presence<'a>; 2] {
    let item = Item { affiliation: change.affiliation, role: change.role, jid: Some(jid), ..Item::default() };
    let gone = Presence {
        nick: old,
        unavailable: true,
        hidden: change.hidden,
        occupant_id,
        item: Item { nick: Some(&change.new), ..item },
        statuses: SmallVec::from_slice(&[303]),
        ..Presence::default()
    };
    let here = Presence {
        nick: &change.new,
        hidden: change.hidden,
        content: change.presence.as_ref(),
        occupant_id,
        item,
        ..Presence::default()
    };
    [gone, here]
}
