//! Checks the entries that a source supplies, and logs them.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid, ResourcePart};
use serde_bytes::ByteBuf;
use warren_federation::archive::{Archived, MAX_ID_BYTES, Range, State, key_of};
use warren_federation::ids::{may_be_issued_by, short_form};
use warren_federation::sharing::copy;
use warren_federation::{CopyKind, Privileges, Record, origin_time};
use warren_model::archive_order::Run;
use warren_model::fault::injected;
use warren_model::{LogKind, LogRow, RemoteModeration, Role, Row, Seq, UnixMs};
use warren_xmpp::form::exceeds_chars;
use warren_xmpp::{Content, El, ns};

use super::{Pull, Recovery, Session};
use crate::feature::blocking::blocks;
use crate::feature::{
    MAX_REASON_CHARS, Moderation, message, moderation_notice, retract, sanitize_message, subject_only,
};
use crate::federation::presence;
use crate::federation::sequence::FileSource;
use crate::mention;
use crate::payload::{Message, Payload};
use crate::state::{DecodedRow, Entry};

/// An older entry is added to the archive without being shown.
const MAX_LATE_AGE: Duration = Duration::from_hours(24);

/// Why an entry is not logged.
enum Omission {
    /// The room would not have kept it.
    Unwanted,
    Untrusted,
    /// Its author is banned or not a member, or its site may not speak for that user.
    Forbidden,
    Invalid,
}

impl Recovery<'_> {
    /// Logs a page in one transaction.
    pub(super) fn accept_archive_page(
        &mut self,
        source: &BareJid,
        pull: &mut Pull,
        session: &mut Session,
        entries: Vec<Archived>,
    ) {
        let head = self.room.log.head();
        let mut subject = self.room.log.subject().map(|subject| subject.row.seq);
        for mut entry in entries {
            let key = key_of(&entry.id, &entry.by);
            if let Some((_, item)) = self.archive_index().get(key) {
                if item.state < entry.state {
                    session.removals.push_back((item.seq, entry));
                }
                continue;
            }
            let ledger = self.room.peer_features.recoveries.audits.ledger(source);
            if !pull.is_called() && ledger.is_some_and(|ledger| ledger.refusals.covers((entry.time, key))) {
                continue;
            }
            let is_trusted = self.is_trusted_source(source) || entry.time < pull.trusted_before(self.now.wall);
            match self.admit_archived(source, is_trusted, &mut entry) {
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
                // The room has lost nothing since that time, so it would have refused the message by any route.
                Err(Omission::Forbidden) if !pull.is_called() && self.is_intact_at(source, entry.time) => {
                    self.store_refusal(source, (entry.time, key));
                }
                Err(Omission::Untrusted | Omission::Forbidden)
                    if !pull.is_called() && self.may_belong_to_deleted_copy(source, &entry) =>
                {
                    self.store_refusal(source, (entry.time, key));
                }
                Err(Omission::Untrusted | Omission::Forbidden) if entry.state == State::Intact => {
                    self.count_missing(pull, session, key);
                }
                Err(Omission::Invalid) if pull.is_called() => {
                    pull.fail("some of its messages are malformed, or too large for this site");
                }
                Err(Omission::Invalid) => self.count_missing(pull, session, key),
                Err(Omission::Unwanted | Omission::Untrusted | Omission::Forbidden) => {}
            }
        }
        if self.room.log.head() == head {
            return;
        }
        let room = &mut *self.room;
        room.federation.lineage.on_append(&room.info, &room.log, &mut room.outbox);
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
    }

    /// A withdrawal deletes the copy for an invitation. The next copy has not lost what its users wrote there.
    fn may_belong_to_deleted_copy(&self, source: &BareJid, entry: &Archived) -> bool {
        let info = &self.room.info;
        copy::kind_at(info.jid(), info.site()) == CopyKind::Invited
            && !self.is_intact_at(source, entry.time)
            && info.keys().decode(&entry.id).is_none()
    }

    /// Whether `time` follows this room's latest loss.
    fn is_intact_at(&self, source: &BareJid, time: UnixMs) -> bool {
        self.room.peer_features.recoveries.audits.intact_since(source).is_some_and(|since| time >= since)
    }

    /// Returns the content to log. Applies the removals that this room knows of, and the source does not.
    fn admit_archived(&self, source: &BareJid, is_trusted: bool, entry: &mut Archived) -> Result<Content, Omission> {
        let info = &self.room.info;
        let index = self.archive_index();
        let authored = entry.client_id.as_deref().zip(entry.author.as_ref());
        // Retention spares the current subject.
        let is_newest_subject = entry.subject && self.room.log.subject().is_none_or(|it| it.row.sent_at < entry.time);
        let is_blocked = |author: &Jid| self.room.affiliations.iter().any(|member| blocks(info, &member.jid, author));
        if entry.time < self.recoverable_since() && !is_newest_subject
            || injected(self.room.hooks.faults().own_messages_not_recovered) && entry.by == *info.jid()
            || authored.is_some_and(|(id, author)| index.has_alias(entry.time, &entry.by, id, author))
            || self.room.federation.conversation.is_some()
                && (entry.subject || entry.author.as_ref().is_some_and(is_blocked))
        {
            return Err(Omission::Unwanted);
        }
        // The stored form of a stanza can be longer than the one that was received.
        let max_bytes = usize::try_from(info.site().limits.max_stanza_bytes).unwrap_or(usize::MAX).saturating_mul(2);
        if !entry.is_well_formed(max_bytes) {
            return Err(Omission::Invalid);
        }
        let content = Content::parse(&entry.xml).map_err(|_| Omission::Invalid)?;
        if !is_trusted {
            self.check_untrusted(source, entry)?;
        } else if entry.by == *info.jid()
            && let Some(nick) = presence::without_alias(&entry.nick, info.jid().domain().as_str())
            && !crate::notice::is_reserved_nick(info, nick)
        {
            entry.nick = nick.into();
        }
        let author = entry.author.as_ref();
        let is_erased = author.is_some_and(|it| self.room.peer_features.erasures.covers(&it.to_bare(), entry.time));
        let origin_id = retract::origin_id(&content);
        let client_ids = [entry.client_id.as_deref(), origin_id.as_deref()];
        let message = retract::Arrival { stanza_id: &entry.id, client_ids, author, sent_at: entry.time };
        if is_erased {
            entry.state = State::Erased;
        } else if (index.has_retraction_of(&entry.id, author) || retract::is_already_removed(self.room, &message))
            && !entry.nick.is_empty()
            || author.is_some_and(|author| retract::corrects_removed_message(self.room, author, &content))
        {
            entry.state = entry.state.max(State::Removed);
        }
        entry.time = origin_time(self.now, Some(entry.time), None);
        if entry.state != State::Intact {
            return Ok(Content::empty());
        }
        if entry.nick.is_empty() && !entry.subject {
            entry.author = None;
            return self.admit_archived_moderation(source, entry, &content);
        }
        let content =
            message::disambiguate(&sanitize_message(&content)).filter(|it| !matches!(it.ns, ns::MUC | ns::MUC_USER));
        if subject_only(&content) == entry.subject { Ok(content) } else { Err(Omission::Invalid) }
    }

    /// Applies the rules for a message that arrives through a peering.
    fn check_untrusted(&self, source: &BareJid, entry: &mut Archived) -> Result<(), Omission> {
        let author = entry.author.as_ref();
        let privileges =
            presence::remote_privileges(self.room.view(), source, author.unwrap_or(source), Privileges::default());
        let is_speech = entry.state == State::Intact && (entry.subject || !entry.nick.is_empty());
        if !self.topology().source_speaks_for(source, &entry.by, None) {
            return Err(Omission::Untrusted);
        }
        if author.is_some_and(|author| !self.policy().may_vouch(source, author)) {
            return Err(Omission::Forbidden);
        }
        if is_speech && privileges.map_err(|_| Omission::Forbidden)?.role < Role::Participant {
            return Err(Omission::Untrusted);
        }
        let is_holder =
            self.room.occupants.get(&entry.nick).is_some_and(|it| Some(it.bare()) == author.map(Jid::to_bare));
        if !is_holder && let Ok(nick) = ResourcePart::new(&entry.nick).map(std::borrow::Cow::into_owned) {
            entry.nick = Box::from(&*presence::local_nick_for(self.room.view(), source, author, &nick));
        }
        Ok(())
    }

    fn admit_archived_moderation(
        &self,
        source: &BareJid,
        entry: &Archived,
        content: &Content,
    ) -> Result<Content, Omission> {
        let moderation = Moderation::parse(content).ok_or(Omission::Invalid)?;
        let info = &self.room.info;
        if entry.by != *info.jid() && info.remote_policy(source).moderation == RemoteModeration::Ignore {
            return Err(Omission::Unwanted);
        }
        let is_own_message = short_form(&moderation.id).is_some() && may_be_issued_by(&moderation.id, source);
        if is_own_message || self.is_trusted_source(source) || self.topology().is_relaying_source(source) {
            Ok(local_notice(info.jid(), &moderation))
        } else {
            Err(Omission::Untrusted)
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
        let low = self.archive_index().low;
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
            self.place_recovered(&logged);
        }
        self.room.peer_features.status.on_logged(&logged);
        if has_files && !injected(self.room.hooks.faults().files_not_recovered) {
            self.room.files().grant_for_recovery(source, logged.row.seq);
            self.room.sequence().attach_files(&logged, content, &file_source);
        }
        let target = retract::target(content).and_then(|id| self.archive_index().get(key_of(&id, &entry.by)));
        if entry.state == State::Removed {
            retract::remember_removal(self.room, &logged);
        } else if is_late {
            self.room.outbox.push(crate::Effect::MessageLogged);
            message::publish(self.room, &logged, content);
        } else if !entry.subject && target.is_some_and(|(_, item)| item.state == State::Intact) {
            retract::apply_retraction(self.room, &logged, content);
        }
        self.maintain_index();
        logged
    }

    /// Shows a new entry before all that are newer.
    fn place_recovered(&mut self, logged: &DecodedRow) {
        let LogRow { seq, sent_at, .. } = logged.row;
        let index = &self.room.peer_features.recoveries.index;
        let after = Seq(index.first_newer(sent_at).unwrap_or(seq).0 - 1);
        let first_later = |run: &Run| {
            let later = index.range(Range::of_times(UnixMs(sent_at.0 + 1), run.last_at));
            later.map(|(_, item)| item.seq).find(|seq| run.contains(*seq))
        };
        self.room.log.order_mut().place(seq, sent_at, logged.payload.encode().len() as u64, after, first_later);
    }

    /// Removes a local entry that the source has as a tombstone.
    pub(super) fn apply_lost_removal(&mut self, source: &BareJid, logged: &DecodedRow, entry: &Archived) {
        let Payload::Message(old) = &logged.payload else { return };
        let info = &self.room.info;
        let by = old.origin.as_ref().unwrap_or(info.jid());
        let is_moderated = entry.state == State::Removed && Tombstone::parse(&entry.xml).moderation.is_some();
        let policy = is_moderated.then(|| info.remote_policy(source).moderation);
        let is_subject = self.room.log.is_current_subject(logged);
        if !self.is_trusted_source(source) && !self.topology().source_speaks_for(source, by, logged.row.jid.as_ref())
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
fn local_notice(room: &BareJid, moderation: &Moderation) -> Content {
    let by = moderation.by.as_ref().and_then(|by| by.resource()).map(|nick| (nick.as_str(), None));
    let reason = moderation.reason.as_deref().filter(|reason| !exceeds_chars(reason, MAX_REASON_CHARS));
    moderation_notice(room, &moderation.id, by, reason)
}

/// What a room adopts from another room's `<retracted/>`.
#[derive(Default)]
struct Tombstone {
    stamp: Option<UnixMs>,
    id: Option<String>,
    moderation: Option<Moderation>,
}

impl Tombstone {
    fn parse(xml: &[u8]) -> Self {
        let content = Content::parse(xml).unwrap_or_default();
        let Some(element) = content.find("retracted", ns::RETRACT) else { return Self::default() };
        let children = element.children();
        Self {
            stamp: element.attr("stamp").and_then(|stamp| stamp.parse().ok()),
            id: element.attr("id").filter(|id| id.len() <= MAX_ID_BYTES).map(String::from),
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
        let notice = self.moderation.map(|moderation| local_notice(room, &moderation)).unwrap_or_default();
        if let Some(retract) = notice.find("retract", ns::RETRACT) {
            element = element.raw(retract.children().bytes());
        }
        Content::parse(&element.to_bytes()).unwrap_or_default().bytes().to_vec().into()
    }
}
