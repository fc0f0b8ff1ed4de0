//! `muc-node erase JID`: removes a user's messages and identity from all rooms.
//!
//! Positions, ids and times are kept, so that the archive queries of clients and peers continue to work.

use std::collections::BTreeSet;
use std::io::Write;

use anyhow::{Context, ensure};
use clap::Args;
use jid::{BareJid, Jid};
use warren_model::{Affiliation, LogKind, LogRow, RoomRows, Row, Seq, UnixMs};
use warren_room::payload::{Message, Payload};
use warren_room::{Moderation, moderation, past, stored_config};
use warren_terminal::Escaped;
use warren_xmpp::{Content, El, ns};

use crate::offline::{Offline, Target};
use crate::store::StoreUrl;
use crate::stored::{Author, all_rooms, domain, load, page};
use crate::{address, clock};

/// The arguments of `erase`.
#[derive(Clone, Debug, Args)]
pub struct EraseArgs {
    /// The user, such as alice@example.org
    #[arg(value_name = "JID", value_parser = address::bare_jid)]
    jid: BareJid,
    /// The node's store: sqlite:FILE or postgres://…
    #[arg(long, env = "WARREN_STORE", hide_env_values = true, value_name = "URL")]
    store: StoreUrl,
    /// Erase the data instead of only reporting it. No node may be running on the store
    #[arg(long)]
    yes: bool,
}

/// Erases the user's data and writes a report to `out`.
///
/// # Errors
/// The address is not that of a user, or the store fails.
pub fn run(args: &EraseArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let user = &args.jid;
    let mut store = if args.yes {
        Target::Exclusive(Offline::open(&args.store, false)?)
    } else {
        Target::ReadOnly(args.store.reader()?)
    };
    let domain = domain(store.reader())?;
    let (mut entries, mut peers, mut is_known) = (0, BTreeSet::new(), false);
    for jid in all_rooms(store.reader(), &domain)? {
        let Some(rows) = load(store.reader(), &jid)? else { continue };
        let author = Author::new(user, stored_config(&rows.room.config).as_ref());
        let mut erasure = Erasure { user, author, room: &jid, nicks: BTreeSet::new(), at: clock::wall() };
        let (messages, others) = erasure.log(&mut store, &rows)?;
        let mut notes = erasure.lists(&mut store, &rows)?;
        if messages + others > 0 {
            entries += messages + others;
            peers.extend(rows.peerings.iter().map(|peering| peering.peer.to_string()));
            notes.insert(0, format!("{messages} messages, {others} other entries"));
        }
        if !notes.is_empty() {
            is_known = true;
            writeln!(out, "{}: {}", Escaped(&jid), Escaped(notes.join("; ")))?;
            out.flush()?;
        }
    }
    if !is_known {
        address::ensure_single_user(user)?;
        ensure!(
            user.domain().as_str() != &*domain,
            "{user} is the address of a room; erase takes the address of a user"
        );
    }
    let outcome = if args.yes { "are erased" } else { "would be erased" };
    writeln!(out, "{entries} entries of {user} {outcome}. This does not cover:")?;
    if !peers.is_empty() {
        let peers: Vec<String> = peers.into_iter().collect();
        writeln!(out, "- the copies at other sites: contact the operators of {}", Escaped(peers.join(", ")))?;
    }
    writeln!(out, "- mentions and quotations in other users' messages, and the copies in their clients")?;
    writeln!(out, "- backups, and free pages of the database: run VACUUM on it")?;
    if !args.yes {
        writeln!(out, "Nothing was changed. To erase, stop the node and add --yes")?;
    }
    Ok(())
}

/// The erasure of a user from one room.
struct Erasure<'a> {
    user: &'a BareJid,
    author: Author<'a>,
    room: &'a BareJid,
    /// Every nickname that the user has had in the room.
    nicks: BTreeSet<Box<str>>,
    at: UnixMs,
}

impl Erasure<'_> {
    /// Takes the person out of the log. How many messages and how many other entries that changes.
    fn log(&mut self, store: &mut Target, rows: &RoomRows) -> anyhow::Result<(usize, usize)> {
        let id = rows.room.id;
        let mut after = Seq(0);
        while let Some(rows) = page(store.reader(), id, &mut after)? {
            for row in rows.into_iter().filter(|row| self.author.wrote(row)) {
                if let Some(Payload::Nick(change)) = Payload::decode(&row.payload) {
                    self.nicks.insert(change.new);
                }
                self.nicks.insert(row.nick);
            }
        }
        let (mut messages, mut others, mut after) = (0, 0, Seq(0));
        while !self.nicks.is_empty()
            && let Some(rows) = page(store.reader(), id, &mut after)?
        {
            let mut left = Vec::new();
            for row in rows {
                if let Some(row) = self.left_of(row)? {
                    let count = if row.kind == LogKind::Message { &mut messages } else { &mut others };
                    *count += 1;
                    left.push(Row::Past(row));
                }
            }
            store.write(id, self.room, left)?;
        }
        Ok((messages, others))
    }

    /// What is left of a row; `None`: it has nothing of the person.
    fn left_of(&self, mut row: LogRow) -> anyhow::Result<Option<LogRow>> {
        let theirs = self.author.wrote(&row);
        let payload = Payload::decode(&row.payload).with_context(|| {
            format!("entry {} of {} was written by a later version: use that one", row.seq, self.room)
        });
        let mut payload = match payload {
            Err(error) if theirs => return Err(error),
            Err(_) => return Ok(None),
            Ok(payload) => payload,
        };
        let did = |actor: Option<&str>| actor.is_some_and(|actor| self.nicks.contains(actor));
        match &mut payload {
            Payload::Message(message) if theirs => {
                let (id, origin) = (message.id.take(), message.origin.take());
                *message = Message { id, origin, ..Message::default() };
                if row.kind == LogKind::Subject {
                    message.content = El::new("subject").to_bytes().to_vec().into();
                } else {
                    message.retracted = Some(tombstone(self.at.to_string()).into());
                }
            }
            Payload::Message(message) => {
                if !self.moderated(message) {
                    return Ok(None);
                }
            }
            Payload::Join(join) if theirs => join.presence.clear(),
            Payload::Waiting(_) | Payload::GivenUp(_) if theirs => payload = Payload::Waiting(None),
            Payload::Nick(change) if theirs => {
                change.new = Box::default();
                change.presence.clear();
            }
            Payload::Leave(leave) if theirs || did(leave.actor.as_deref()) => {
                leave.reason = None;
                if theirs {
                    leave.status = None;
                }
                leave.actor = leave.actor.take().filter(|actor| !self.nicks.contains(actor));
            }
            Payload::Role(change) if theirs || did(change.actor.as_deref()) => {
                change.reason = None;
                change.actor = change.actor.take().filter(|actor| !self.nicks.contains(actor));
            }
            _ if theirs => {}
            _ => return Ok(None),
        }
        if theirs {
            (row.jid, row.nick) = (None, Box::default());
        }
        row.payload = payload.encode();
        Ok(Some(row))
    }

    /// Takes the person out of what a moderator has taken down, and of what is said about that. False: it was somebody else.
    fn moderated(&self, message: &mut Message) -> bool {
        let is_theirs =
            |by: Option<Jid>| by.is_some_and(|by| by.resource().is_some_and(|nick| self.nicks.contains(nick.as_str())));
        let told = Content::parse(&message.content).ok().and_then(|content| Moderation::read(&content));
        if let Some(told) = told.filter(|told| is_theirs(told.by.clone())) {
            message.content = moderation(self.room, &told.id, None, None).bytes().to_vec().into();
            return true;
        }
        let stone = message.retracted.as_ref().and_then(|stone| Content::parse(stone).ok());
        let Some(stone) = stone.as_ref().and_then(|stone| stone.find("retracted", ns::RETRACT)) else { return false };
        let inner = stone.children();
        let by = inner.find("moderated", ns::MODERATE).and_then(|moderated| Jid::new(&moderated.attr("by")?).ok());
        let theirs = is_theirs(by);
        if theirs {
            message.retracted = Some(tombstone(stone.attr("stamp").unwrap_or_default()).into());
        }
        theirs
    }

    /// Takes the person off the room's lists, where that is possible. Says what was there.
    fn lists(&self, store: &mut Target, rows: &RoomRows) -> anyhow::Result<Vec<String>> {
        let (mut notes, mut changes) = (Vec::new(), Vec::new());
        let mut config = stored_config(&rows.room.config).unwrap_or_default();
        if let Some(made) = config.owners.made.as_mut().filter(|made| made.by.as_ref() == Some(self.user)) {
            made.by = None;
            notes.push("made by this person".to_owned());
        }
        for hat in config.owners.hats.values_mut().filter(|hat| hat.given_to.contains(self.user)) {
            hat.given_to.remove(self.user);
            notes.push(format!("loses its hat {:?}", hat.title));
        }
        if !notes.is_empty() {
            let config = past::config_to_store(&config);
            changes.push(Row::Room(warren_model::RoomRow { config, ..rows.room.clone() }));
        }
        if let Some(row) = rows.affiliations.iter().find(|row| row.jid == *self.user) {
            let owners = rows.affiliations.iter().filter(|row| row.value == Affiliation::Owner).count();
            let stays = match row.value {
                _ if row.managed => Some("stays on its list, since a FederatedRoom says so: change that first"),
                Affiliation::Outcast => Some("stays banned, or the ban would not hold"),
                Affiliation::Owner if owners == 1 => Some("stays its owner, since there is no other: add one first"),
                _ => None,
            };
            if stays.is_none() {
                changes.push(Row::AffiliationGone(self.user.clone()));
            }
            notes.push(stays.map_or_else(|| format!("taken off its list ({})", row.value.as_str()), str::to_owned));
        }
        if rows.occupants.iter().any(|row| row.jid.to_bare() == *self.user) {
            notes.push("is in the room: do this again when the person has left".to_owned());
        }
        store.write(rows.room.id, self.room, changes)?;
        Ok(notes)
    }
}

/// What is left of a message that was taken back (XEP-0424).
fn tombstone(stamp: impl Into<String>) -> Vec<u8> {
    El::ns("retracted", ns::RETRACT).attr("stamp", stamp.into()).to_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_says_who_took_a_message_down() {
        let (user, room) = (BareJid::new("hatter@wonderland.lit").unwrap(), BareJid::new("r@rooms.lit").unwrap());
        let author = Author::new(&user, None);
        let erasure = Erasure { user: &user, author, room: &room, nicks: ["Hatter".into()].into(), at: UnixMs(0) };
        let by = |nick: &str| moderation(&room, "one", Some((nick, Some("id"))), Some("rude"));
        let stone = |nick: &str| {
            let retract = by(nick).find("retract", ns::RETRACT).unwrap().children();
            El::ns("retracted", ns::RETRACT).attr("stamp", "2026").raw(retract.bytes()).to_bytes().to_vec()
        };
        for (nick, theirs) in [("Hatter", true), ("Alice", false)] {
            let mut told = Message { content: by(nick).bytes().to_vec().into(), ..Message::default() };
            let mut left = Message { retracted: Some(stone(nick).into()), ..Message::default() };
            assert_eq!((erasure.moderated(&mut told), erasure.moderated(&mut left)), (theirs, theirs));
            for bytes in [&told.content, left.retracted.as_ref().unwrap()] {
                let text = String::from_utf8_lossy(bytes);
                assert_eq!(text.contains(nick) || text.contains("rude"), !theirs, "{text}");
                assert!(text.contains("one") || text.contains("2026"), "{text}");
            }
        }
    }
}
