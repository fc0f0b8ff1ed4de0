//! Logs the entries of a source that the room admits, and applies the removals that it has lost.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid, ResourcePart};
use serde_bytes::ByteBuf;
use warren_federation::archive::{Archived, Key, MAX_ID_BYTES, Range, State, key_of};
use warren_federation::{Record, Refusal, origin_time};
use warren_model::archive_order::Run;
use warren_model::fault::injected;
use warren_model::{LogKind, LogRow, RemoteModeration, Row, Seq, UnixMs};
use warren_xmpp::form::exceeds_chars;
use warren_xmpp::{Content, El, ns};

use super::{Pull, Repair, Session};
use crate::feature::{
    MAX_REASON_CHARS, Moderation, foreign_moderator_id, message, moderation_notice, retract, sanitize_message,
    subject_only,
};
use crate::federation::admission::{self, Candidate, Kind, Route};
use crate::federation::attachments::{FileSource, attach_files};
use crate::federation::presence;
use crate::mention;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, Entry};

/// An older entry is added to the archive without being shown.
const MAX_LATE_AGE: Duration = Duration::from_hours(24);

impl Repair<'_> {
    /// Logs a page in one transaction. The room has asked only for the ids of the entries in `unwanted`.
    pub(super) fn accept_archive_page(
        &mut self,
        source: &BareJid,
        pull: &mut Pull,
        session: &mut Session,
        entries: Vec<Archived>,
        unwanted: &[Key],
    ) {
        let head = self.room.log.head();
        let mut subject = self.room.log.subject().map(|subject| subject.row.seq);
        for mut entry in entries {
            let key = key_of(&entry.id, &entry.by);
            if let Some(item) = self.known_item(source, key) {
                self.repairs().settled_keys.insert(key);
                if item.state < entry.state && !unwanted.contains(&key) {
                    session.removals.push_back((item.seq, entry));
                }
                continue;
            }
            if unwanted.contains(&key) {
                if entry.state == State::Intact && !self.has_deleted(source, pull, &entry) {
                    self.count_missing(source, pull, session, key);
                }
                continue;
            }
            if entry.time < session.fetches_from || !pull.is_called() && self.has_refused(source, (entry.time, key)) {
                continue;
            }
            if entry.is_only_removal()
                || self.has_alias_of(source, &entry)
                || injected(self.room.hooks.faults().own_messages_not_recovered) && entry.by == *self.room.info.jid()
            {
                continue;
            }
            match self.admit_archived(source, pull, &mut entry) {
                Ok(content) => {
                    pull.allowance.count_entry(entry.xml.len());
                    let is_late = self.is_late(source, &entry);
                    if is_late {
                        self.show_changed_subject(&mut subject);
                    }
                    let logged = self.log_recovered(source, &entry, &content, is_late);
                    if injected(self.room.hooks.faults().recovered_twice) {
                        entry.id = format!("{}-2", entry.id).into();
                        self.log_recovered(source, &entry, &content, is_late);
                    }
                    let is_shown = entry.state == State::Intact && content.has("body", ns::CLIENT);
                    self.note_recovered(source, entry.time, u64::from(is_shown && !is_late));
                    session.fetched_messages += u64::from(entry.state == State::Intact);
                    if let Some(report) = &mut pull.report {
                        report.messages += u64::from(entry.state == State::Intact);
                        if matches!(&logged.payload, Payload::Message(message) if !message.files.is_empty()) {
                            report.uncounted.get_or_insert((head, head)).1 = logged.row.seq;
                        }
                    }
                }
                Err(reason) => self.handle_refused_entry(source, pull, session, &entry, reason),
            }
        }
        if self.room.log.head() == head {
            return;
        }
        let room = &mut *self.room;
        room.federation.save_with_log(&room.info, &room.log, &mut room.outbox);
        room.federation.recovered.save(&mut room.outbox);
        room.outbox.persist(Row::Record(room.log.order().to_record()));
        room.log.trim_history(&room.info);
        pull.save(source, &mut room.outbox);
        self.show_changed_subject(&mut subject);
    }

    /// `shown` is the position of the subject that the occupants have.
    fn show_changed_subject(&mut self, shown: &mut Option<Seq>) {
        let room = &mut *self.room;
        let current = room.log.subject().map(|subject| subject.row.seq);
        if std::mem::replace(shown, current) != current {
            room.info.persist(&room.log, &mut room.outbox);
            self.show_recovered_subject();
        }
    }

    /// Whether the occupants are to get the entry like any delayed message. They may have seen one that the site has lost.
    fn is_late(&self, source: &BareJid, entry: &Archived) -> bool {
        entry.state == State::Intact
            && !entry.subject
            && entry.by != *self.room.info.jid()
            && entry.time >= self.now.wall.minus(MAX_LATE_AGE)
            && self.is_intact_at(source, entry.time)
            && self.room.federation.seen.find(&entry.id, Some(&entry.by)).is_none()
    }

    /// Whether the log has the entry under an id that another room has issued.
    fn has_alias_of(&self, source: &BareJid, entry: &Archived) -> bool {
        let authored = entry.client_id.as_deref().zip(entry.author.as_ref());
        authored
            .zip(self.known(source))
            .is_some_and(|((id, author), known)| known.has_alias(entry.time, &entry.by, id, author))
    }

    fn handle_refused_entry(
        &mut self,
        source: &BareJid,
        pull: &mut Pull,
        session: &mut Session,
        entry: &Archived,
        reason: Refusal,
    ) {
        admission::report(&mut self.room.outbox, source, reason);
        let key = key_of(&entry.id, &entry.by);
        match reason {
            // The room has lost nothing since that time, so it would have refused the message by any route.
            Refusal::NotVouched | Refusal::NotAdmitted
                if !pull.is_called() && self.is_intact_at(source, entry.time) =>
            {
                self.store_refusal(source, (entry.time, key));
            }
            Refusal::NotVouched | Refusal::NotAdmitted | Refusal::WrongRoute | Refusal::NoVoice
                if entry.state == State::Intact =>
            {
                self.count_missing(source, pull, session, key);
            }
            Refusal::Malformed if pull.is_called() => {
                pull.fail("some of its messages are malformed, or too large for this site");
            }
            Refusal::Malformed => self.count_missing(source, pull, session, key),
            // Another source may have been unable to supply the entry, and no recovery could fetch it now.
            Refusal::Expired if !self.is_limited_source(source) => drop(self.repairs().settled_keys.insert(key)),
            _ => {}
        }
    }

    /// Whether `time` follows this room's latest loss.
    pub(super) fn is_intact_at(&self, source: &BareJid, time: UnixMs) -> bool {
        self.room.peer_features.repairs.audits.intact_since(source).is_some_and(|since| time >= since)
    }

    /// Returns the content to log. An entry that this room knows to be removed or erased becomes a tombstone.
    fn admit_archived(&mut self, source: &BareJid, pull: &Pull, entry: &mut Archived) -> Result<Content, Refusal> {
        let bounds = self.bounds_for(source, pull, entry);
        let parsed = self.parse_archived(entry)?;
        let is_notice = entry.state == State::Intact && entry.nick.is_empty() && !entry.subject;
        let moderation = is_notice.then(|| Moderation::parse(&parsed).ok_or(Refusal::Malformed)).transpose()?;
        let mut candidate = Candidate {
            peer: source,
            route: Route::Comparison(bounds),
            kind: match &moderation {
                Some(moderation) => Kind::Moderation(moderation),
                None if entry.state != State::Intact => Kind::Tombstone,
                None if entry.subject => Kind::Subject,
                None => Kind::Message,
            },
            stanza_id: Some((&entry.by, &entry.id)),
            client_id: entry.client_id.as_deref(),
            author: entry.author.as_ref(),
            sent_at: entry.time,
            content: &parsed,
        };
        match admission::admit(self.room, &candidate) {
            Err(reason @ (Refusal::Erased | Refusal::Removed)) => {
                candidate.kind = Kind::Tombstone;
                candidate.author = candidate.author.filter(|_| reason == Refusal::Removed);
                admission::admit(self.room, &candidate)?;
                admission::report(&mut self.room.outbox, source, reason);
                entry.state = if reason == Refusal::Erased { State::Erased } else { State::Removed };
            }
            verdict => verdict?,
        }
        self.localise_nick(source, bounds.is_trusted, entry);
        // Only its time places the entry in a site's periods, and the clock of a rebuilt site may be behind.
        if !(pull.is_called() && bounds.is_trusted) {
            entry.time = origin_time(self.now, Some(entry.time), None);
        }
        if entry.state != State::Intact {
            return Ok(Content::empty());
        }
        if let Some(moderation) = moderation {
            entry.author = None;
            return Ok(local_notice(self.room.info.jid(), &moderation, foreign_moderator_id(&parsed).as_deref()));
        }
        let content =
            message::disambiguate(&sanitize_message(&parsed)).filter(|it| !matches!(it.ns, ns::MUC | ns::MUC_USER));
        if subject_only(&content) == entry.subject { Ok(content) } else { Err(Refusal::Malformed) }
    }

    fn parse_archived(&self, entry: &Archived) -> Result<Content, Refusal> {
        // The stored form of a stanza can be longer than the one that was received.
        let max_bytes = usize::try_from(self.room.info.site().limits.max_stanza_bytes).unwrap_or(usize::MAX);
        if !entry.is_well_formed(max_bytes.saturating_mul(2)) {
            return Err(Refusal::Malformed);
        }
        Content::parse(&entry.xml).map_err(|_| Refusal::Malformed)
    }

    /// A source without special trust cannot choose the nickname of another occupant.
    fn localise_nick(&self, source: &BareJid, is_trusted: bool, entry: &mut Archived) {
        let info = &self.room.info;
        let author = entry.author.as_ref();
        if is_trusted {
            if entry.by == *info.jid()
                && let Some(nick) = presence::without_alias(&entry.nick, info.jid().domain().as_str())
                && !crate::notice::is_reserved_nick(info, nick)
            {
                entry.nick = nick.into();
            }
        } else if self.room.occupants.get(&entry.nick).is_none_or(|it| Some(it.bare()) != author.map(Jid::to_bare))
            && let Ok(nick) = ResourcePart::new(&entry.nick).map(std::borrow::Cow::into_owned)
        {
            entry.nick = Box::from(&*presence::local_nick_for(self.room.view(), source, author, &nick));
        }
    }

    fn log_recovered(
        &mut self,
        source: &BareJid,
        entry: &Archived,
        content: &Content,
        is_late: bool,
    ) -> Arc<DecodedRow> {
        let info = &self.room.info;
        let author = if entry.state == State::Erased { None } else { entry.author.as_ref() };
        let file_source = FileSource::Peer { room: source.clone(), announced: entry.files.clone() };
        let mut message = Message {
            id: entry.client_id.clone(),
            lang: entry.lang.clone(),
            origin: Some(entry.by.clone()),
            content: content.bytes().to_vec().into(),
            written_at: entry.written.map(|time| time.min(self.now.wall)),
            files: file_source.files(info.site(), author, content, entry.kind()),
            recovered: true,
            late: is_late,
            anonymous: entry.anonymous,
            ..Message::default()
        };
        if is_late {
            let mentions = mention::Source { author, peer: Some(source), decided: &[] };
            message.mentions = mention::decide(self.room.view(), mentions, content, entry.kind());
        }
        if entry.state != State::Intact {
            self.clear_archived(&mut message, entry.kind(), entry);
        }
        let has_files = !message.files.is_empty();
        let ingress = (entry.by != *info.jid()).then_some(source);
        let low = self.room.peer_features.repairs.trimmed.low;
        let is_hole = self.room.federation.lineage.acked_position(info, &self.room.log, &entry.id).is_some();
        self.room.federation.recovered.insert(
            key_of(&entry.id, &entry.by),
            info.keys().decode(&entry.id),
            low,
            is_hole,
        );
        let logged = self.room.append(Entry {
            jid: author,
            nick: if entry.state == State::Erased { "" } else { &entry.nick },
            ingress,
            id: (!injected(self.room.hooks.faults().recovered_ids_replaced)).then(|| entry.id.clone()),
            sent_at: Some(entry.time),
            ..Entry::new(entry.kind(), Payload::Message(message))
        });
        if !is_late {
            self.place_recovered(source, &logged);
        }
        self.room.peer_features.status.on_logged(&logged);
        if has_files && !injected(self.room.hooks.faults().files_not_recovered) {
            self.room.files().exchange_for_repair(source);
            attach_files(self.room, &logged, &file_source);
        }
        let target = retract::target(content).map(|id| key_of(&id, &entry.by));
        let removed = target.filter(|_| author.is_some() || entry.nick.is_empty());
        self.repairs().settled_keys.extend(removed.into_iter().chain([key_of(&entry.id, &entry.by)]));
        let target = target.and_then(|key| self.known_item(source, key));
        if entry.state == State::Removed {
            retract::remember_removal(self.room, &logged);
        } else if is_late {
            self.room.outbox.push(crate::Effect::MessageLogged);
            message::publish(self.room, &logged, content);
        } else if !entry.subject && target.is_some_and(|item| item.state == State::Intact) {
            retract::apply_retraction(self.room, &logged, content);
        }
        self.maintain_index();
        logged
    }

    /// Shows a new entry before all that are newer.
    fn place_recovered(&mut self, source: &BareJid, logged: &DecodedRow) {
        let LogRow { seq, sent_at, .. } = logged.row;
        let after = Seq(self.first_newer(source, sent_at).unwrap_or(seq).0 - 1);
        let lookup = self.room.peer_features.repairs.lookups.get(source);
        let first_later = |run: &Run| {
            let later = lookup?.known.range(Range::of_times(UnixMs(sent_at.0 + 1), run.last_at));
            later.map(|item| item.seq).find(|seq| run.contains(*seq))
        };
        self.room.log.order_mut().place(seq, sent_at, logged.payload.encode().len() as u64, after, first_later);
    }

    /// Removes a local entry that the source has as a tombstone.
    pub(super) fn apply_lost_removal(&mut self, source: &BareJid, logged: &DecodedRow, entry: &Archived) {
        let Payload::Message(old) = &logged.payload else { return };
        let info = &self.room.info;
        let by = old.origin.as_ref().unwrap_or(info.jid());
        let speaks_for_author =
            self.is_trusted_source(source) || self.topology().source_speaks_for(source, by, logged.row.jid.as_ref());
        // A relaying source may moderate any message, so its other tombstones count as moderations.
        let is_moderated =
            entry.state == State::Removed && (!speaks_for_author || Tombstone::parse(&entry.xml).moderation.is_some());
        let policy = is_moderated.then(|| info.remote_policy(source).moderation);
        let is_subject = self.room.log.is_current_subject(logged);
        if !(speaks_for_author || is_moderated && self.topology().is_relaying_source(source))
            || injected(self.room.hooks.faults().removals_not_recovered)
            || super::index::state_of(logged, old) >= entry.state
            || policy == Some(RemoteModeration::Ignore)
            || is_subject && entry.state == State::Removed
        {
            return;
        }
        let mut message = old.clone();
        self.clear_archived(&mut message, logged.row.kind, entry);
        if policy == Some(RemoteModeration::Hide) {
            message.content.clone_from(&old.content);
            retract::keep_text_for_now(self.room, logged.row.seq, &mut message);
        }
        let mut row = LogRow { payload: Payload::Message(message).encode(), ..logged.row.clone() };
        if entry.state == State::Erased {
            row.jid = None;
            row.nick = Box::default();
        }
        self.room.log.rewrite(row, &mut self.room.outbox);
        retract::remember_removal(self.room, logged);
        retract::repeat_lookups(self.room);
        self.room.sender().sequence().recall(logged);
        self.note_recovered(source, logged.row.sent_at, 0);
        if is_subject {
            self.show_recovered_subject();
        }
    }

    /// Turns `message` into the tombstone that `entry` describes.
    fn clear_archived(&self, message: &mut Message, kind: LogKind, entry: &Archived) {
        message.content.clear();
        message.files.clear();
        message.mentions = None;
        if kind == LogKind::Subject && entry.state == State::Erased {
            message.content = El::new("subject").to_bytes().to_vec().into();
        } else {
            message.retracted = Some(Tombstone::parse(&entry.xml).render(self.room.info.jid(), self.now.wall));
        }
    }

    fn show_recovered_subject(&mut self) {
        if let Some(subject) = self.room.log.subject()
            && let Payload::Message(message) = &subject.payload
        {
            let stanza = self.room.view().render_message(subject, message, false);
            self.room.broadcast(None, stanza);
        }
    }
}

/// A moderation notice that names the moderator as an occupant of `room`.
fn local_notice(room: &BareJid, moderation: &Moderation, occupant_id: Option<&str>) -> Content {
    let by = moderation.by.as_ref().and_then(|by| by.resource()).map(|nick| (nick.as_str(), occupant_id));
    let reason = moderation.reason.as_deref().filter(|reason| !exceeds_chars(reason, MAX_REASON_CHARS));
    moderation_notice(room, &moderation.id, by, reason)
}

/// What a room adopts from another room's `<retracted/>`.
#[derive(Default)]
struct Tombstone {
    stamp: Option<UnixMs>,
    id: Option<String>,
    moderation: Option<Moderation>,
    moderator_id: Option<Box<str>>,
}

impl Tombstone {
    fn parse(xml: &[u8]) -> Self {
        let content = Content::parse(xml).unwrap_or_default();
        let Some(element) = content.find("retracted", ns::RETRACT) else { return Self::default() };
        let children = element.children();
        Self {
            stamp: element.attr("stamp").and_then(|stamp| stamp.parse().ok()),
            id: element.attr("id").filter(|id| id.len() <= MAX_ID_BYTES).map(String::from),
            moderator_id: foreign_moderator_id(&content),
            moderation: children.find("moderated", ns::MODERATE).map(|moderated| Moderation {
                id: String::new(),
                by: moderated.attr("by").and_then(|by| Jid::new(&by).ok()),
                reason: children.iter().find(|child| child.name == "reason").map(|reason| reason.text()),
            }),
        }
    }

    fn render(self, room: &BareJid, now: UnixMs) -> ByteBuf {
        let stamp = self.stamp.unwrap_or(now);
        let mut element = El::ns("retracted", ns::RETRACT).attr("stamp", stamp.to_string()).attr_opt("id", self.id);
        let notice =
            self.moderation.map_or_default(|moderation| local_notice(room, &moderation, self.moderator_id.as_deref()));
        if let Some(retract) = notice.find("retract", ns::RETRACT) {
            element = element.raw(retract.children().bytes());
        }
        Content::parse(&element.to_bytes()).unwrap_or_default().bytes().to_vec().into()
    }
}
