//! Renders room log rows and occupants as stanzas for users. Live delivery, the response to a join and resends after an
//! outage share this code, so that their output cannot differ.

use bytes::Bytes;
use jid::Jid;
use smallvec::SmallVec;
use warren_model::{Affiliation, Anonymity, LogKind, Role, Seq, UnixMs};
use warren_xmpp::broadcast::{Audience, SessionId, Variants};
use warren_xmpp::{Content, El, Head, MessageType, PresenceType, StanzaWriter, Template, ns};

use crate::feature::fast_reconnect::{self, JoinMode};
use crate::feature::{affiliation_versions, hats, webhook};
use crate::payload::{Cause, HistoryLimits, Leave, Message, NickChange, Payload};
use crate::state::{DecodedRow, Occupant, Occupants, RoomInfo, RoomView};
use crate::{attachment, mention, notice};

pub(crate) use warren_federation::DELAY_THRESHOLD;

/// The size at which [`StanzaChunks`] starts a new chunk.
const CHUNK_BYTES: usize = 16 << 10;

/// The attributes and children of a MUC `<item/>` (XEP-0045 7.2.2 ff.).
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
    pub(crate) fn to_element(self, show_jid: bool) -> El {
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

/// An occupant's presence, independent of the recipient.
#[derive(Default)]
pub(crate) struct Presence<'a> {
    pub nick: &'a str,
    pub unavailable: bool,
    /// Only the occupant's own sessions receive the presence.
    pub hidden: bool,
    /// The serialised child elements that the user supplied.
    pub content: &'a [u8],
    pub occupant_id: &'a str,
    pub item: Item<'a>,
    pub statuses: SmallVec<u16, 4>,
    /// A serialised element to add to the `<x/>` of the `muc#user` namespace.
    pub extra_child: Option<&'a [u8]>,
}

/// The details of a client's presence that the room repeats in the self-presence with which it responds.
#[derive(Clone, Copy, Default)]
pub(crate) struct Reflection<'a> {
    /// The `id` attribute of the client's presence. Client libraries use it to match the response to their request.
    id: Option<&'a str>,
    /// The nick differs from the requested one (status 210).
    nick_modified: bool,
}

impl<'a> Reflection<'a> {
    pub(crate) fn of(request: &'a Head) -> Self {
        Self { id: request.id.as_deref(), nick_modified: request.resource_modified }
    }
}

/// Collects stanzas for one client into chunks of limited size, so that output for other recipients can be sent between
/// the chunks. A chunk always ends at a stanza boundary.
pub(crate) struct StanzaChunks {
    to: Box<[u8]>,
    finished: Vec<Bytes>,
    current: Vec<u8>,
}

impl StanzaChunks {
    pub(crate) fn for_recipient(jid: &Jid) -> Self {
        Self { to: warren_xmpp::addresses::escaped(jid), finished: Vec::new(), current: Vec::with_capacity(1024) }
    }

    pub(crate) fn push(&mut self, stanza: &Template) {
        stanza.splice(&self.to, &mut self.current);
        if self.current.len() >= CHUNK_BYTES {
            self.finished.push(std::mem::take(&mut self.current).into());
        }
    }

    /// Appends a stanza, with `child` added to it if given.
    fn push_with(&mut self, stanza: &Template, child: Option<&Bytes>) {
        match child {
            Some(child) => self.push(&stanza.with(child)),
            None => self.push(stanza),
        }
    }

    pub(crate) fn finish(mut self) -> Vec<Bytes> {
        if !self.current.is_empty() {
            self.finished.push(self.current.into());
        }
        self.finished
    }
}

impl RoomView<'_> {
    /// The current self-presence of a local client, addressed to it.
    pub(crate) fn self_presence(self, client: &Jid, reflection: Reflection<'_>) -> Option<Bytes> {
        let mut presence = self.current_presence(self.occupants.by_jid(client)?);
        presence.item.jid = Some(client);
        Some(self.render_self_presence(&presence, &[], reflection).to(client))
    }

    /// Renders a presence. `full` includes the real JID, and `extra` adds status codes for a self-presence.
    pub(crate) fn render_presence(self, p: &Presence<'_>, full: bool, extra: &[u16], id: Option<&str>) -> Template {
        let mut x = El::ns("x", ns::MUC_USER).child(p.item.to_element(full));
        for code in extra.iter().chain(&p.statuses) {
            x = x.child(El::new("status").attr("code", code.to_string()));
        }
        if let Some(child) = p.extra_child {
            x = x.raw(child);
        }
        let type_ = if p.unavailable { PresenceType::Unavailable } else { PresenceType::Available };
        let mut writer = StanzaWriter::new(type_).from(self.info.occupant_jid(p.nick)).id(id).raw(p.content);
        if !p.unavailable || !p.occupant_id.is_empty() {
            writer = writer.el(El::ns("occupant-id", ns::OCCUPANT_ID).attr("id", p.occupant_id));
        }
        let hats = p.item.jid.filter(|_| !p.unavailable).and_then(|user| hats::hats_of(self.info, user));
        if let Some(hats) = hats {
            writer = writer.el(hats);
        }
        writer.el(x).finish()
    }

    /// Renders a presence for the occupant's own sessions, with status 110 and the `extra` status codes.
    fn render_self_presence(self, p: &Presence<'_>, extra: &[u16], reflection: Reflection<'_>) -> Template {
        let codes = [110].iter().chain(extra).copied().chain(reflection.nick_modified.then_some(210));
        self.render_presence(p, true, &codes.collect::<SmallVec<u16, 5>>(), reflection.id)
    }

    /// Renders a presence for each kind of recipient: with the real JID, without it, and as a self-presence for the
    /// sessions in `own`.
    pub(crate) fn presence_variants(self, p: &Presence<'_>, own: SmallVec<SessionId, 2>) -> Variants {
        self.reflected_variants(p, own, Reflection::default())
    }

    /// Like [`Self::presence_variants`], for a change that one of the sessions in `own` has requested. `reflection`
    /// holds the details of that request, such as its `id`, and the self-presence repeats them.
    pub(crate) fn reflected_variants(
        self,
        p: &Presence<'_>,
        own: SmallVec<SessionId, 2>,
        reflection: Reflection<'_>,
    ) -> Variants {
        let full = self.render_presence(p, true, &[], None);
        let is_non_anonymous = self.info.config().anonymity == Anonymity::NonAnonymous;
        Variants {
            plain: if is_non_anonymous { full.clone() } else { self.render_presence(p, false, &[], None) },
            full: (!is_non_anonymous).then_some(full),
            own: (!own.is_empty()).then(|| (own, self.render_self_presence(p, &[], reflection))),
            audience: if p.hidden { Audience::Own } else { Audience::Presence },
        }
    }

    /// The current presence of an occupant.
    pub(crate) fn current_presence(self, occupant: &Occupant) -> Presence<'_> {
        Presence {
            nick: &occupant.nick,
            hidden: occupant.hidden,
            content: occupant.presence.bytes(),
            occupant_id: &occupant.occupant_id,
            item: Item {
                affiliation: self.affiliations.shown(occupant, self.info),
                role: occupant.role,
                jid: Some(&occupant.sessions[0].jid),
                ..Item::default()
            },
            ..Presence::default()
        }
    }

    /// Renders a logged message or subject. `history` is true if it is part of the response to a join, where it always
    /// gets a `<delay/>` (XEP-0045 7.2.13).
    pub(crate) fn render_message(self, logged: &DecodedRow, message: &Message, history: bool) -> Template {
        let row = &logged.row;
        let mut writer = StanzaWriter::new(MessageType::Groupchat)
            .from_parts(self.info.jid().as_str(), notice::sender_nick(self.info, logged))
            .id(message.id.as_deref())
            .lang(message.lang.as_deref());
        let has_remote_delay = row.ingress.is_some() && contains(&message.content, ns::DELAY.as_bytes());
        if history || has_remote_delay || self.now.wall.since(logged.written_at()) > DELAY_THRESHOLD {
            // Put this room's `<delay/>` first, and keep the one that the message's original site added. Clients differ
            // in which of the two they use.
            writer = writer.el(delay(self.info.jid().as_str(), logged.written_at()));
        }
        writer = writer.raw(&attachment::for_clients(self, message)).leaf(
            "stanza-id",
            ns::SID,
            &[("by", self.info.jid().as_str()), ("id", &self.info.id_of(row))],
        );
        for element in mention::wire::for_clients(self, logged, message, &mention::of(self, row, message)) {
            writer = writer.el(element);
        }
        let occupant_id = self.occupants.id_of_author(logged, self.info);
        if !occupant_id.is_empty() {
            writer = writer.leaf("occupant-id", ns::OCCUPANT_ID, &[("id", &occupant_id)]);
        }
        if let Some(account) = self.public_author(logged) {
            writer = writer.leaf("author", ns::WARREN_FMUC, &[("jid", account)]);
        }
        writer.finish()
    }

    /// The bare JID of a message's author, if every reader may see it. Clients get it in `<author/>`, whose namespace
    /// every release has removed from the messages of users and peers.
    pub(crate) fn public_author(self, logged: &DecodedRow) -> Option<&str> {
        let user = logged.row.jid.as_ref()?;
        if self.info.is_anonymous(logged) || logged.row.nick.is_empty() || webhook::is_webhook(self.occupants, user) {
            return None;
        }
        user.as_str().split('/').next()
    }

    /// Renders the response to a join, in the order of XEP-0045 7.1: the other occupants, the self-presence, the
    /// history and the subject. Returns chunks of whole stanzas, so that other output can be sent between them.
    pub(crate) fn render_join_sequence(
        self,
        occupant: &Occupant,
        jid: &Jid,
        join_seq: Seq,
        limits: &HistoryLimits,
        request: Option<&Head>,
        mode: &JoinMode,
    ) -> Vec<Bytes> {
        let mut chunks = StanzaChunks::for_recipient(jid);
        let annotated = occupant.sessions.iter().any(|session| session.jid == *jid && session.annotated);
        let position = |seq: Seq| annotated.then(|| fast_reconnect::render_annotation(self.info, seq));
        // If the client uses XEP-0311, each stanza carries a room log position from which the client can resume. Use
        // the client's old position (`before`) until it has been sent everything that it missed, and only then the new
        // one (`after`). If it disconnects during this response, it therefore resumes from the old position.
        let (before, after) = (position(mode.since()), position(join_seq.min(self.log.head())));
        let (before, after) = (before.as_ref(), after.as_ref());
        if annotated && matches!(mode, JoinMode::Reset) {
            chunks.push(&StanzaWriter::new(PresenceType::Unavailable).from(self.info.jid().as_str()).finish());
        }
        if let JoinMode::Resume(missed) = mode {
            for nick in missed.departed.iter().filter(|nick| !self.occupants.is_visible(nick)) {
                chunks.push_with(&self.render_presence(&departed_presence(nick), false, &[], None), before);
            }
        }
        let full = self.info.sees_real_jids(occupant.role);
        let has_changed = |other: &&Occupant| other.nick != occupant.nick && other.seq >= mode.since();
        if !occupant.sessions.iter().any(|session| session.jid == *jid && session.presence_on_request) {
            for other in self.occupants.visible().filter(has_changed) {
                chunks.push_with(&self.render_presence(&self.current_presence(other), full, &[], None), before);
            }
        }
        let mut own_statuses: SmallVec<u16, 4> = SmallVec::new();
        if self.info.config().anonymity == Anonymity::NonAnonymous {
            own_statuses.push(100);
        }
        if !self.info.config().archive_disabled {
            // Status 170 warns that the room is logged: users who join later can read the archive.
            own_statuses.push(170);
        }
        if self.info.is_locked() {
            own_statuses.push(201);
        }
        // Show this client its own full JID. `current_presence` fills in the JID of the occupant's first client, which
        // may be a different one.
        let mut own_presence = self.current_presence(occupant);
        own_presence.item.jid = Some(jid);
        let version = affiliation_versions::version_element(self.info, self.affiliations, occupant, jid)
            .map(|version| version.to_bytes());
        own_presence.extra_child = version.as_deref();
        let history = self.render_history(mode.since(), join_seq, limits);
        chunks.push_with(
            &self.render_self_presence(&own_presence, &own_statuses, request.map_or_default(Reflection::of)),
            if history.is_empty() { after } else { before },
        );
        if matches!(mode, JoinMode::Resume(missed) if missed.messages > history.len()) {
            let truncated = El::ns("presence-session", ns::PRESENCE_SESSION).attr("type", "truncated");
            let message = StanzaWriter::new(MessageType::Groupchat).from(self.info.jid().as_str());
            chunks.push(&message.el(truncated).finish());
        }
        for text in &history {
            chunks.push_with(text, before);
        }
        chunks.push_with(&self.render_subject(), after);
        chunks.finish()
    }

    /// Renders the history for a joining client: the messages between the log positions `after` and `before`, in log
    /// order. If they exceed the client's or the room's limits, the oldest are omitted.
    fn render_history(self, after: Seq, before: Seq, limits: &HistoryLimits) -> Vec<Template> {
        let oldest = self.info.history_cutoff(self.now);
        let (mut chars, max) = (0, limits.max_chars().min(self.info.max_history_bytes()));
        let mut chosen: Vec<_> = self
            .log
            .shown_history(limits.since(self.now.wall), self.info)
            .into_iter()
            .rev()
            .filter(|logged| after < logged.row.seq && logged.row.seq < before && logged.archived_at() >= oldest)
            .filter(|logged| after == Seq(0) || !logged.is_silent())
            .take(limits.max_stanzas())
            .filter_map(|logged| match &logged.payload {
                Payload::Message(message) => Some(self.render_message(logged, message, true)),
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

    /// Renders the subject. An empty one is sent if none was ever set (XEP-0045 7.2.15).
    fn render_subject(self) -> Template {
        match self.log.subject().map(|logged| (logged, &logged.payload)) {
            Some((logged, Payload::Message(message))) => self.render_message(logged, message, true),
            _ => {
                StanzaWriter::new(MessageType::Groupchat).from(self.info.jid().as_str()).el(El::new("subject")).finish()
            }
        }
    }

    /// Renders the stanzas that were broadcast when this room log row was appended, so that they can be sent again. The
    /// result is empty for rows that occupants do not see.
    pub(crate) fn row_variants(self, logged: &DecodedRow) -> SmallVec<Variants, 2> {
        let row = &logged.row;
        let occupant_id = self.occupants.id_of_author(logged, self.info);
        let one = |text| SmallVec::from_iter([Variants::from(text)]);
        match (&logged.payload, &row.jid) {
            // A retracted message is not resent. The retraction is a later row of the log, so clients that already have
            // the message still learn of it.
            (Payload::Message(message), _) if message.retracted.is_some() || message.is_silent() => SmallVec::new(),
            (Payload::Message(message), _) => one(self.render_message(logged, message, false)),
            (Payload::Config(change), _) => one(render_config_notice(self.info, &change.codes)),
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
                let own = own_sessions(self.occupants, &change.new, jid);
                let [gone, here] = nick_presences(&row.nick, jid, &occupant_id, change);
                SmallVec::from_iter([self.presence_variants(&gone, own.clone()), self.presence_variants(&here, own)])
            }
            (Payload::Role(change), Some(jid)) => {
                let presence = self.occupants.get(&row.nick).map_or_default(|o| o.presence.clone());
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
                let mut variants = self.presence_variants(&p, own_sessions(self.occupants, &row.nick, jid));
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

    /// The self-presence of a session that leaves its nick.
    pub(crate) fn render_self_unavailable(self, logged: &DecodedRow) -> Option<Template> {
        let (Payload::Leave(leave), Some(jid)) = (&logged.payload, &logged.row.jid) else { return None };
        if logged.row.kind != LogKind::Leave {
            return None;
        }
        let occupant_id = self.occupants.id_of_author(logged, self.info);
        let content = status_bytes(leave.status.as_deref());
        let mut p = leave_presence(&logged.row.nick, jid, &occupant_id, leave, &content);
        if let Some(moved) = &leave.moved {
            p.item = Item { nick: Some(&moved.nick), role: moved.role, ..p.item };
            p.statuses.push(303);
        }
        Some(self.render_presence(&p, true, &[110], leave.id.as_deref()))
    }
}

fn own_sessions(occupants: &Occupants, nick: &str, jid: &Jid) -> SmallVec<SessionId, 2> {
    occupants
        .get(nick)
        .filter(|occupant| occupant.is_local() && occupant.sessions.iter().any(|s| &s.jid == jid))
        .map_or_default(Occupant::session_ids)
}

/// Renders the notice of a configuration change (XEP-0045 10.2.1).
pub(crate) fn render_config_notice(info: &RoomInfo, codes: &[u16]) -> Template {
    let mut x = El::ns("x", ns::MUC_USER);
    for code in codes {
        x = x.child(El::new("status").attr("code", code.to_string()));
    }
    StanzaWriter::new(MessageType::Groupchat).from(info.jid().as_str()).el(x).finish()
}

/// The serialised `<status/>` element of an unavailable presence. Empty if there is no status text.
pub(crate) fn status_bytes(status: Option<&str>) -> Bytes {
    status.map_or_default(|text| Content::empty().with(El::new("status").text(text)).bytes().clone())
}

pub(crate) fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    memchr::memmem::find(bytes, needle).is_some()
}

/// A `<delay/>` element (XEP-0203).
pub(crate) fn delay(from: &str, stamp: UnixMs) -> El {
    El::ns("delay", ns::DELAY).attr("from", from).attr("stamp", stamp.to_string())
}

/// An unavailable presence for a nick that is no longer in use.
fn departed_presence(nick: &str) -> Presence<'_> {
    Presence { nick, unavailable: true, item: Item { role: Role::None, ..Item::default() }, ..Presence::default() }
}

/// The unavailable presence for a `Leave` row.
pub(crate) fn leave_presence<'a>(
    nick: &'a str,
    jid: &'a Jid,
    occupant_id: &'a str,
    leave: &'a Leave,
    content: &'a [u8],
) -> Presence<'a> {
    let cause = if leave.banned_remotely { Cause::Banned } else { leave.cause };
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
        statuses: cause.status().into_iter().collect(),
        extra_child: leave.destroy.as_ref().map(AsRef::as_ref),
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
        statuses: SmallVec::from([303]),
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
