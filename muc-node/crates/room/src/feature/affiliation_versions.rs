//! Lists of affiliations by version (XEP-0463): a client that keeps them hears, when it joins, what has changed since, and then of each
//! change. So it knows whom to encrypt for without asking for four lists.
//!
//! A version is a sum over the lists themselves: a room that comes into memory needs to have kept nothing, and lists that are the same again
//! have the same version. Who may not read who is banned has versions in which nobody is.

use std::collections::{BTreeSet, VecDeque};

use jid::{BareJid, Jid};
use warren_model::Affiliation;
use warren_xmpp::{Condition, El, ErrorType, Head, MessageType, Stanza, StanzaWriter, Template, error_reply, ns};

use crate::room::Room;
use crate::state::{Nick, Occupant};

/// Changes that are remembered. Who has missed more gets all lists.
const CHANGES: usize = 256;
/// Bytes of items after which another message begins.
const PART: usize = 64 << 10;

/// Of the lists without and with those who are banned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Version([u128; 2]);

impl Version {
    fn text(self, bans: bool) -> String {
        data_encoding::BASE64URL_NOPAD.encode(&self.0[usize::from(bans)].to_be_bytes())
    }
}

/// What is known of the lists' past.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// `None`: nobody has asked since the room was loaded.
    now: Option<Version>,
    /// Whose affiliation has changed, and the version before; the newest last.
    changes: VecDeque<(BareJid, Version)>,
    /// What clients have been told, if something has changed since.
    told: Option<Version>,
}

impl Versions {
    /// Whose affiliation has changed since that version; `None`: that is not known.
    fn since(&self, version: &str, bans: bool) -> Option<BTreeSet<&BareJid>> {
        let first = self.changes.iter().rposition(|(_, before)| before.text(bans) == version)?;
        let view = |version: &Version| version.0[usize::from(bans)];
        let after = self.changes.iter().skip(1).map(|(_, before)| before).chain(&self.now);
        let changes = self.changes.iter().zip(after).skip(first);
        Some(changes.filter(|((_, before), after)| view(before) != view(after)).map(|((user, _), _)| user).collect())
    }
}

pub(super) fn seen(value: Affiliation, bans: bool) -> Affiliation {
    if bans { value } else { value.max(Affiliation::None) }
}

impl Room {
    fn version(&self) -> Version {
        let sum = || {
            let rows = self.affiliations.values();
            rows.fold(Version::default(), |sum, row| self.version_with(sum, &row.jid, Affiliation::None, row.value))
        };
        self.versions.now.unwrap_or_else(sum)
    }

    /// The version after somebody's affiliation has changed.
    fn version_with(&self, Version(sums): Version, user: &BareJid, old: Affiliation, new: Affiliation) -> Version {
        let part = |value: Affiliation| {
            if value == Affiliation::None { 0 } else { self.keys.affiliation(user, value) }
        };
        let change = |bans: bool| part(seen(new, bans)).wrapping_sub(part(seen(old, bans)));
        Version([sums[0].wrapping_add(change(false)), sums[1].wrapping_add(change(true))])
    }

    /// The affiliation of a user in the lists, as somebody sees it who may read them, without or with those who are banned.
    pub(super) fn affiliation_seen(&self, user: &BareJid, bans: bool) -> Affiliation {
        seen(self.affiliations.get(user).map(|row| row.value).unwrap_or_default(), bans)
    }

    /// Whether an occupant sees who is banned; `None`: not even who is a member.
    pub(super) fn reads_bans(&self, occupant: &Occupant) -> Option<bool> {
        let may_list = |wanted| self.may_list(self.affiliation(&occupant.bare()), occupant.role, wanted);
        may_list(Affiliation::Owner).then(|| may_list(Affiliation::Outcast))
    }

    /// `until` for the presence of a client that keeps the lists.
    pub(crate) fn version_element(&self, occupant: &Occupant, client: &Jid) -> Option<El> {
        let keeps = occupant.sessions.iter().any(|session| session.keeps_lists && session.jid == *client);
        let bans = self.reads_bans(occupant).filter(|_| keeps)?;
        Some(El::ns("mav", ns::MUC_AFFILIATIONS_VERSIONING).attr("until", self.version().text(bans)))
    }

    fn lists_text(&self, since: Option<&str>, until: &str, items: impl IntoIterator<Item = El>) -> Template {
        let version = El::ns("mav", ns::MUC_AFFILIATIONS_VERSIONING).attr_opt("since", since).attr("until", until);
        let x = El::ns("x", ns::MUC_USER).child(version).children(items);
        StanzaWriter::new(MessageType::Unspecified).from(self.jid.as_str()).el(x).finish()
    }

    /// Somebody's affiliation is about to become another one.
    pub(super) fn affiliation_changes(&mut self, user: &BareJid, new: Affiliation) {
        let old = self.affiliation_seen(user, true);
        if old == new {
            return;
        }
        self.note_change(user, old);
        let mut sessions = self.occupants.local().flat_map(|occupant| &occupant.sessions);
        if self.versions.now.is_none() && !sessions.any(|session| session.keeps_lists) {
            return;
        }
        let before = self.version();
        self.versions.now = Some(self.version_with(before, user, old, new));
        self.versions.told.get_or_insert(before);
        if self.versions.changes.len() == CHANGES {
            self.versions.changes.pop_front();
        }
        self.versions.changes.push_back((user.clone(), before));
    }

    /// A request has been carried out: clients that keep the lists are told what it has changed, if that is remembered.
    pub(super) fn tell_versions(&mut self) {
        let Some(before) = self.versions.told.take() else { return };
        let texts = [false, true].map(|bans| {
            let (since, until) = (before.text(bans), self.version().text(bans));
            let users = self.versions.since(&since, bans).filter(|_| since != until).unwrap_or_default();
            let items: Vec<_> = users.into_iter().map(|user| item(user, self.affiliation_seen(user, bans))).collect();
            if items.is_empty() { Vec::new() } else { self.lists_in_parts(Some(since), &until, items) }
        });
        self.send_to_readers(true, &texts);
    }

    /// What a client that joins is told of the lists, before it sees anybody, if it asks. Returns how many bytes that is.
    pub(super) fn tell_lists(&mut self, client: &Jid, nick: &Nick, join: &Stanza) -> usize {
        let asked = join.content.find("x", ns::MUC).map(|x| x.children());
        let asked = asked.as_ref().and_then(|x| x.find("mav", ns::MUC_AFFILIATIONS_VERSIONING));
        let bans = self.occupants.get(nick).and_then(|occupant| self.reads_bans(occupant));
        let keeps = asked.is_some() && bans.is_some();
        let session = self.occupants.get_mut(nick).and_then(|o| o.sessions.iter_mut().find(|s| s.jid == *client));
        if session.is_some_and(|session| std::mem::replace(&mut session.keeps_lists, keeps) != keeps) {
            self.persist_session(nick, client);
        }
        let Some(asked) = asked else { return 0 };
        let Some(bans) = bans else {
            let head =
                Head { type_: MessageType::Unspecified.into(), to: Some(self.jid.clone().into()), ..join.head.clone() };
            let why = Some("you may not read who has which affiliation here");
            let error = error_reply(&head, Some(self.jid.as_str()), ErrorType::Auth, Condition::Forbidden, why);
            if let Some(error) = error {
                self.send(client, error);
            }
            return 0;
        };
        let now = self.version();
        self.versions.now = Some(now);
        let (until, since) = (now.text(bans), asked.attr("since"));
        if since.as_deref() == Some(&*until) {
            return 0;
        }
        let value = |user: &BareJid| self.affiliation_seen(user, bans);
        let changed = since.as_deref().and_then(|since| self.versions.since(since, bans));
        let since = since.filter(|_| changed.is_some()).map(String::from);
        let items: Vec<El> = if let Some(users) = changed {
            users.into_iter().map(|user| item(user, value(user))).collect()
        } else {
            let all = self.affiliations.keys().map(|user| (user, value(user)));
            all.filter(|(_, value)| *value != Affiliation::None).map(|(user, value)| item(user, value)).collect()
        };
        let texts = self.lists_in_parts(since, &until, items);
        let mut bytes = 0;
        for text in texts {
            let text = text.to(client);
            bytes += text.len();
            self.send(client, text);
        }
        bytes
    }

    /// Long lists come in several messages, with versions between them that nobody knows later.
    fn lists_in_parts(&self, mut since: Option<String>, until: &str, items: Vec<El>) -> Vec<Template> {
        let (mut texts, mut part, mut size) = (Vec::new(), Vec::new(), 0);
        let last = items.len();
        for (n, item) in (1..).zip(items) {
            size += item.to_bytes().len();
            part.push(item);
            if size >= PART && n < last {
                let between = format!("{until}.{n}");
                texts.push(self.lists_text(since.as_deref(), &between, std::mem::take(&mut part)));
                (since, size) = (Some(between), 0);
            }
        }
        texts.push(self.lists_text(since.as_deref(), until, part));
        texts
    }
}

pub(super) fn item(user: &BareJid, value: Affiliation) -> El {
    El::new("item").attr("affiliation", value.as_str()).attr("jid", user.as_str())
}
