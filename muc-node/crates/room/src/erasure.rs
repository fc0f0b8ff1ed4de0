//! The rules for erasing a user's messages and identity from one room. They apply both in a running room and in the
//! command that edits the store offline.
//!
//! Each erased entry keeps its position in the room log, its id and its time, so that the archive queries of clients
//! and federated sites continue to work.

mod tags;

use std::collections::BTreeSet;
use std::fmt;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_model::log_summary::{Filter, Tag};
use warren_model::{Affiliation, AffiliationRow, LogKind, LogRow, RoomConfig, Seq, UnixMs};
use warren_xmpp::{Content, El, ns};

use crate::Paged;
use crate::feature::{Moderation, foreign_occupant_id, moderation_notice};
use crate::ids::Keys;
use crate::payload::{Message, Payload, RoleChange};
use crate::store_tools::{Author, prosody_occupant_id};

pub use self::tags::tags_of;
pub use crate::feature::alert::erased_alert_rows;
pub use crate::feature::erased_users::ErasedUsers;
pub use crate::feature::on_call::erased_on_call_row;
pub use crate::federation::presence::listing_removal;
pub use crate::federation::removal::{request_rows, stored_site_states};
pub use warren_federation::{SiteState, SiteStates};

/// The erasure of a user from one room.
///
/// An erasure takes two passes over the room log, oldest entry first. Call [`Self::begin`], then [`Self::collect_nicks`]
/// on each page, and then [`Self::redact_page`] on each page. Before a page, the store may skip the entries that
/// [`Self::filter`] does not select at that moment.
///
/// That order makes it safe to repeat an interrupted erasure. Some entries name the user only by nick, for example as
/// the moderator of a kick. A later entry always links that nick to the user's JID, and is redacted later. A repeated
/// erasure therefore still finds the nick.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Erasure {
    user: BareJid,
    /// Every nickname that the user has had in the room.
    nicks: BTreeSet<Box<str>>,
    /// Those of `nicks` that another user has at the position which the second pass has reached.
    #[serde(default)]
    nicks_of_others: BTreeSet<Box<str>>,
    /// The user's occupant ids (XEP-0421), by which a moderation identifies its moderator.
    #[serde(default)]
    occupant_ids: BTreeSet<Box<str>>,
    #[serde(default)]
    has_moderated: bool,
    /// The latest time of the user's entries. It is in the future if the clock was set back since.
    #[serde(default)]
    latest_at: UnixMs,
    #[serde(default)]
    started_at: UnixMs,
    report: Report,
}

/// A pass of an [`Erasure`] over the room log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pass {
    /// See [`Erasure::collect_nicks`].
    CollectNicks,
    /// See [`Erasure::redact_page`].
    Redact,
}

/// How a removal names its moderator (XEP-0425). An imported moderation may have only a nickname.
enum Moderator {
    OccupantId(String),
    Nick(String),
}

impl Moderator {
    /// Reads the element `name` in `xml`.
    fn named_in(xml: &[u8], name: &str) -> Option<Self> {
        let content = Content::parse(xml).ok()?;
        let details = content.find(name, ns::RETRACT)?.children();
        let moderated = details.find("moderated", ns::MODERATE)?;
        let children = moderated.children();
        if let Some(id) = children.find("occupant-id", ns::OCCUPANT_ID).and_then(|element| element.attr("id")) {
            return Some(Self::OccupantId(id.into()));
        }
        Some(Self::Nick(Jid::new(&moderated.attr("by")?).ok()?.resource()?.as_str().to_owned()))
    }
}

/// The result of an [`Erasure`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The number of changed messages.
    pub messages: u64,
    /// The number of other changed log entries.
    pub other_entries: u64,
    /// Sentences for the administrator that describe other changes, and any data of the user that was not erased.
    pub notes: Vec<String>,
}

/// A log entry of the user has a format that this release does not know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableEntry {
    room: BareJid,
    seq: Seq,
}

impl fmt::Display for UnreadableEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} of {} was written by a later version: erase with that version", self.seq, self.room)
    }
}

impl std::error::Error for UnreadableEntry {}

impl Erasure {
    /// The note for a user who is an occupant at the end of the erasure.
    pub const STILL_PRESENT: &str = "is in the room: repeat the command after the user has left";

    /// Starts the erasure of `user`.
    pub fn new(user: BareJid) -> Self {
        Self {
            user,
            nicks: BTreeSet::new(),
            nicks_of_others: BTreeSet::new(),
            occupant_ids: BTreeSet::new(),
            has_moderated: false,
            latest_at: UnixMs(0),
            started_at: UnixMs(0),
            report: Report::default(),
        }
    }

    /// Adds the ids that the user has in other sites' rooms. A moderation that arrived late has only one of those.
    pub(crate) fn known_as(mut self, ids: &[Box<str>]) -> Self {
        self.occupant_ids.extend(ids.iter().filter_map(|id| foreign_occupant_id(id)));
        self
    }

    /// The user who is being erased.
    pub fn user(&self) -> &BareJid {
        &self.user
    }

    /// Computes the user's occupant ids in the room.
    pub fn begin(&mut self, config: &RoomConfig, keys: &Keys, now: UnixMs) {
        self.started_at = now;
        self.occupant_ids.extend([false, true].map(|is_remote| keys.occupant_id(&self.user, is_remote)));
        self.occupant_ids
            .extend(config.owners.occupant_id_salt.as_ref().map(|salt| prosody_occupant_id(salt, &self.user)));
    }

    /// The entries that can affect `pass` from the current position on.
    pub fn filter(&self, pass: Pass) -> Filter {
        let ids = self.occupant_ids.iter().map(|id| Tag::occupant_id(id));
        let mut filter = Filter::any_of(ids.chain([Tag::author(self.user.as_str())]));
        match pass {
            // An earlier time has no effect on `until`.
            Pass::CollectNicks => filter.authorless_after = Some(self.started_at),
            Pass::Redact => filter.tags.extend(self.nicks.iter().map(|nick| Tag::nick(nick))),
        }
        if !self.nicks_of_others.is_empty() {
            filter.tags.push(Tag::EXPIRED_VISITS);
        }
        filter
    }

    /// Records the user's nicknames and further occupant ids in one page of the room log.
    pub fn collect_nicks(&mut self, page: &[LogRow], config: &RoomConfig, keys: &Keys) {
        let author = Author::new(&self.user, Some(config));
        for row in page.iter().filter(|row| author.wrote(row)) {
            if let Some(Payload::Nick(change)) = Payload::decode(&row.payload) {
                self.nicks.insert(change.new);
            }
            self.nicks.insert(row.nick.clone());
            if keys.is_legacy() {
                self.occupant_ids.insert(keys.occupant_id_via(&self.user, row.ingress.as_ref()));
            }
        }
        // The log may have nothing else of a moderator, because joins and leaves expire.
        for row in page.iter().filter(|row| row.kind == LogKind::Role || row.nick.is_empty()) {
            self.has_moderated |= match Payload::decode(&row.payload) {
                Some(Payload::Message(notice)) => self.is_moderator_in(&notice.content, "retract"),
                Some(Payload::Role(change)) => self.is_actor_of(&change),
                _ => false,
            };
        }
        // An interrupted erasure may already have removed the author from an entry.
        let may_be_own = |row: &&LogRow| author.wrote(row) || row.is_local_without_author();
        self.latest_at = page.iter().filter(may_be_own).map(|row| row.sent_at).fold(self.latest_at, UnixMs::max);
    }

    /// The time up to which other sites must erase the user's messages.
    pub fn until(&self, now: UnixMs) -> UnixMs {
        self.latest_at.max(now)
    }

    /// Whether [`Self::collect_nicks`] has found any entry of the user.
    pub fn has_entries(&self) -> bool {
        !self.nicks.is_empty() || self.has_moderated
    }

    /// Returns the entries of `page` that contain data of the user, with that data removed.
    ///
    /// # Errors
    /// If an entry of the user cannot be decoded.
    pub fn redact_page(
        &mut self,
        page: &[LogRow],
        room: &BareJid,
        config: &RoomConfig,
        now: UnixMs,
    ) -> Result<Vec<LogRow>, UnreadableEntry> {
        let user = self.user.clone();
        let author = Author::new(&user, Some(config));
        let mut redacted = Vec::new();
        for row in page {
            let is_by_user = author.wrote(row);
            redacted.extend(self.redact(row, is_by_user, room, now)?);
            self.follow_nicks(row, is_by_user);
        }
        let messages = redacted.iter().filter(|row| row.kind == LogKind::Message).count();
        self.report.messages += messages as u64;
        self.report.other_entries += (redacted.len() - messages) as u64;
        Ok(redacted)
    }

    /// Removes the user as the room's creator and as the holder of hats (XEP-0317). Returns whether `config` changed.
    pub fn redact_config(&mut self, config: &mut RoomConfig) -> bool {
        let notes_before = self.report.notes.len();
        if let Some(creation) = &mut config.owners.user_created
            && creation.by.take_if(|by| *by == self.user).is_some()
        {
            self.note("created by this user");
        }
        for hat in config.owners.hats.values_mut() {
            if hat.given_to.remove(&self.user) {
                self.note(format!("loses the hat {:?}", hat.title));
            }
        }
        self.report.notes.len() > notes_before
    }

    /// Decides whether the user's entry in the affiliation list can be removed, and notes the decision in the report.
    /// Returns true if the caller must remove the entry.
    pub fn review_affiliation<'a>(&mut self, list: impl IntoIterator<Item = &'a AffiliationRow>) -> bool {
        let (mut own, mut owners) = (None, 0);
        for row in list {
            owners += usize::from(row.value == Affiliation::Owner);
            if row.jid == self.user {
                own = Some(row);
            }
        }
        let Some(row) = own else { return false };
        let kept_because = match row.value {
            _ if row.managed && !row.is_from_group() => {
                "keeps the affiliation that a FederatedRoom declares: change that first"
            }
            Affiliation::Outcast => "stays banned, because a ban needs the JID",
            Affiliation::Owner if owners == 1 => "stays the only owner: add another owner first",
            value => {
                self.note(format!("loses the affiliation ({})", value.as_str()));
                return true;
            }
        };
        self.note(kept_because);
        false
    }

    /// Adds a note to the report.
    pub fn note(&mut self, note: impl Into<String>) {
        self.report.notes.push(note.into());
    }

    /// The changes so far.
    pub fn into_report(self) -> Report {
        self.report
    }

    /// Whether `nick` is the user's at the current position. That is assumed unless the log shows another holder,
    /// because an interrupted erasure may have redacted the user's join.
    fn has_nick(&self, nick: &str) -> bool {
        self.nicks.contains(nick) && !self.nicks_of_others.contains(nick)
    }

    fn is_actor_of(&self, change: &RoleChange) -> bool {
        match &change.actor_id {
            Some(id) => self.occupant_ids.contains(id),
            None => change.actor.as_deref().is_some_and(|actor| self.has_nick(actor)),
        }
    }

    /// Tracks which of the user's nicknames another user has after `row`.
    fn follow_nicks(&mut self, row: &LogRow, is_by_user: bool) {
        if row.kind == LogKind::ExpiredVisits {
            // Any nickname may have returned to the user meanwhile.
            self.nicks_of_others.clear();
        }
        if row.jid.is_none() || !matches!(row.kind, LogKind::Join | LogKind::Leave | LogKind::Nick) {
            return;
        }
        let taken = match Payload::decode(&row.payload) {
            Some(Payload::Leave(leave)) if leave.others_stay => return,
            Some(Payload::Join(_)) => Some(row.nick.clone()),
            Some(Payload::Nick(change)) => Some(change.new),
            _ => None,
        };
        self.nicks_of_others.remove(&row.nick);
        if let Some(nick) = taken.filter(|nick| !is_by_user && self.nicks.contains(nick)) {
            self.nicks_of_others.insert(nick);
        }
    }

    /// Whether the element `name` in `xml` names the user as a moderator.
    fn is_moderator_in(&self, xml: &[u8], name: &str) -> bool {
        Moderator::named_in(xml, name).is_some_and(|moderator| match moderator {
            Moderator::OccupantId(id) => self.occupant_ids.contains(id.as_str()),
            Moderator::Nick(nick) => self.nicks.contains(nick.as_str()),
        })
    }

    /// Returns the room log entry with the user's data removed, or `None` if the entry contains no data of the user.
    fn redact(
        &self,
        row: &LogRow,
        is_by_user: bool,
        room: &BareJid,
        now: UnixMs,
    ) -> Result<Option<LogRow>, UnreadableEntry> {
        let Some(mut payload) = Payload::decode(&row.payload) else {
            return if is_by_user { Err(UnreadableEntry { room: room.clone(), seq: row.seq }) } else { Ok(None) };
        };
        let is_actor = |actor: Option<&str>| actor.is_some_and(|actor| self.has_nick(actor));
        match &mut payload {
            Payload::Message(message) if is_by_user => {
                let (id, origin) = (message.id.take(), message.origin.take());
                *message = Message {
                    id,
                    origin,
                    early: message.early,
                    recovered: message.recovered,
                    late: message.late,
                    ..Message::default()
                };
                if row.kind == LogKind::Subject {
                    message.content = El::new("subject").to_bytes().to_vec().into();
                } else {
                    message.retracted = Some(tombstone(now.to_string()).into());
                }
            }
            Payload::Message(message) => {
                if !self.redact_moderation(message, room) && !self.redact_recipients(message) {
                    return Ok(None);
                }
            }
            Payload::Join(join) if is_by_user => join.presence.clear(),
            Payload::Waiting(_) | Payload::GivenUp(_) if is_by_user => payload = Payload::Waiting(None),
            Payload::Nick(change) if is_by_user => {
                change.new = Box::default();
                change.presence.clear();
            }
            Payload::Leave(leave) if is_by_user || is_actor(leave.actor.as_deref()) => {
                leave.reason = None;
                if is_by_user {
                    leave.status = None;
                    if let Some(moved) = &mut leave.moved {
                        moved.nick = Box::default();
                    }
                }
                leave.actor = leave.actor.take().filter(|actor| !self.has_nick(actor));
            }
            Payload::Role(change) if is_by_user || self.is_actor_of(change) => {
                change.reason = None;
                if self.is_actor_of(change) {
                    change.actor = None;
                    change.actor_id = None;
                }
            }
            _ if is_by_user => {}
            _ => return Ok(None),
        }
        let mut row = LogRow { payload: payload.encode(), ..row.clone() };
        if is_by_user {
            (row.jid, row.nick) = (None, Box::default());
        }
        Ok(Some(row))
    }

    /// Removes the user from a list of those whom a page has reached. Returns whether anything was removed.
    fn redact_recipients(&self, message: &mut Message) -> bool {
        let paged = Content::parse(&message.content).ok().and_then(|content| Paged::parse(&content));
        let Some(content) = paged.and_then(|paged| paged.without(|nick| self.has_nick(nick))) else { return false };
        message.content = content.bytes().to_vec().into();
        true
    }

    /// Removes the moderator's name and reason from `message`, if the user being erased is that moderator (XEP-0425).
    /// `message` can be the room's notice of a moderation, or the tombstone of a moderated message. Returns whether
    /// anything was removed.
    fn redact_moderation(&self, message: &mut Message, room: &BareJid) -> bool {
        let notice = Content::parse(&message.content).ok().and_then(|content| Moderation::parse(&content));
        if let Some(notice) = notice.filter(|_| self.is_moderator_in(&message.content, "retract")) {
            message.content = moderation_notice(room, &notice.id, None, None).bytes().to_vec().into();
            return true;
        }
        let retracted = message.retracted.as_ref().and_then(|retracted| Content::parse(retracted).ok());
        let Some(retracted) = retracted.as_ref().and_then(|retracted| retracted.find("retracted", ns::RETRACT)) else {
            return false;
        };
        let is_by_user = self.is_moderator_in(retracted.bytes, "retracted");
        if is_by_user {
            message.retracted = Some(tombstone(retracted.attr("stamp").unwrap_or_default()).into());
        }
        is_by_user
    }
}

/// The tombstone of a retracted message (XEP-0424).
fn tombstone(stamp: impl Into<String>) -> Vec<u8> {
    El::ns("retracted", ns::RETRACT).attr("stamp", stamp.into()).to_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erasure_removes_the_moderator_from_notices_and_tombstones() {
        let (user, room) = (BareJid::new("hatter@wonderland.lit").unwrap(), BareJid::new("r@rooms.lit").unwrap());
        let erasure = Erasure { nicks: ["Hatter".into()].into(), ..Erasure::new(user) };
        let by = |nick: &str| moderation_notice(&room, "one", Some((nick, None)), Some("rude"));
        let retracted_by = |nick: &str| {
            let retract = by(nick).find("retract", ns::RETRACT).unwrap().children();
            El::ns("retracted", ns::RETRACT).attr("stamp", "2026").raw(retract.bytes()).to_bytes().to_vec()
        };
        for (nick, is_erased) in [("Hatter", true), ("Alice", false)] {
            let mut notice = Message { content: by(nick).bytes().to_vec().into(), ..Message::default() };
            let mut moderated = Message { retracted: Some(retracted_by(nick).into()), ..Message::default() };
            assert_eq!(
                (erasure.redact_moderation(&mut notice, &room), erasure.redact_moderation(&mut moderated, &room)),
                (is_erased, is_erased)
            );
            for bytes in [&notice.content, moderated.retracted.as_ref().unwrap()] {
                let text = String::from_utf8_lossy(bytes);
                assert_eq!(text.contains(nick) || text.contains("rude"), !is_erased, "{text}");
                assert!(text.contains("one") || text.contains("2026"), "{text}");
            }
        }
    }
}
