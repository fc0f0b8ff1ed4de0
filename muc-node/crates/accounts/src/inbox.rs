//! Ends a waiting message together with its source.
//!
//! A notification is a copy of a message in a room's log, and an invitation refers to a room. Each is checked against
//! the store before it is delivered. A background pass, and each erasure, delete the outdated ones.

use std::time::Duration;

use jid::{BareJid, Jid};
use tokio::time::sleep;
use warren_model::{ArchiveRef, ClientSettings, LogRow, RoomId, UnixMs};
use warren_room::erasure::ErasedUsers;
use warren_room::ids::Keys;
use warren_room::payload::Payload;
use warren_store::StoreError;
use warren_store::accounts::{AccountStore, InboxRow, Snapshot};
use warren_xmpp::{Stanza, ns};

use super::{Accounts, Error, bans, blocklists, conversations};

type Result<T> = std::result::Result<T, StoreError>;

pub(super) const MESSAGE_LIFETIME: Duration = ErasedUsers::MESSAGE_LIFETIME;
const PAGE_ROWS: usize = 100;
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// The number of pages that the background pass checks in each interval. It continues there in the next one.
const PAGES_PER_SWEEP: usize = 20;

/// The account and the topic of the last message that a pass has checked.
type Position = (String, Vec<u8>);

/// The room that sent the message in its own name. `None` for a private message, which does not depend on its room.
pub(super) fn source_room(stanza: &Stanza) -> Option<BareJid> {
    let from = stanza.head.from.as_ref()?;
    let is_room = from.node().is_some() && from.is_bare() && from.domain() != stanza.head.to.as_ref()?.domain();
    is_room.then(|| from.to_bare())
}

/// The user whose invitation, or whose refusal of one, the room has forwarded.
fn author_of_invitation(stanza: &Stanza) -> Option<BareJid> {
    let children = stanza.content.find("x", ns::MUC_USER)?.children();
    let element = children.find("invite", ns::MUC_USER).or_else(|| children.find("decline", ns::MUC_USER))?;
    Jid::new(&element.attr("from")?).ok().map(Jid::into_bare)
}

/// Whether the message is current, and no ban or block has come between its sender and its recipient.
pub(super) fn is_deliverable(
    db: &mut Snapshot<'_>,
    message: &InboxRow,
    recipient: &BareJid,
    settings: &ClientSettings,
) -> Result<bool> {
    let Ok(stanza) = Stanza::parse(&message.stanza) else { return Ok(false) };
    let inviter = author_of_invitation(&stanza);
    for user in inviter.iter().chain([recipient]) {
        if bans::is_banned(db, user, settings)? {
            return Ok(false);
        }
    }
    for sender in inviter.map(Jid::from).iter().chain(&stanza.head.from) {
        if blocklists::blocks(db, recipient, sender)? {
            return Ok(false);
        }
    }
    is_current(db, message, &stanza, None)
}

/// Whether the source of the message still exists, and its author is neither `erased` nor erased by another site.
fn is_current(db: &mut Snapshot<'_>, message: &InboxRow, stanza: &Stanza, erased: Option<&BareJid>) -> Result<bool> {
    Ok(has_source(db, stanza, message.room_id)? && !has_erased_author(db, message, stanza, erased)?)
}

/// An invitation names its author by address, and a private message by occupant id. A notification names nobody, and
/// ends with its original.
fn has_erased_author(
    db: &mut Snapshot<'_>,
    message: &InboxRow,
    stanza: &Stanza,
    erased: Option<&BareJid>,
) -> Result<bool> {
    let inviter = author_of_invitation(stanza);
    if erased.is_some() && inviter.as_ref() == erased {
        return Ok(true);
    }
    let Some(address) = stanza.head.from.as_ref().map(Jid::to_bare) else { return Ok(false) };
    let Some(room) = db.room(&address)? else { return Ok(false) };
    let keys = Keys::new(&room.secret, &address);
    let sender = || Some(stanza.content.find("occupant-id", ns::OCCUPANT_ID)?.attr("id")?.into());
    let Some(author) = inviter.map(|user| keys.occupant_id(&user, true)).or_else(sender) else { return Ok(false) };
    if erased.is_some_and(|user| [false, true].into_iter().any(|is_remote| keys.occupant_id(user, is_remote) == author))
    {
        return Ok(true);
    }
    let stored_at = UnixMs(message.expires_at.0.saturating_sub(UnixMs(0).plus(MESSAGE_LIFETIME).0));
    let record = db.room_record(room.id, ErasedUsers::RECORD_KEY)?;
    Ok(record.is_some_and(|body| ErasedUsers::decode(&body).contains(&author, stored_at)))
}

/// Whether the message's room still exists and has its original. Without a `room_id`, any room at that address counts.
fn has_source(db: &mut Snapshot<'_>, stanza: &Stanza, room_id: Option<RoomId>) -> Result<bool> {
    let Some(address) = source_room(stanza) else { return Ok(true) };
    let Some(room) = db.room(&address)?.filter(|room| room_id.is_none_or(|id| id == room.id)) else {
        return Ok(false);
    };
    // Of a room's messages to an account, only a notification has an id. It is that of the original.
    let Some(id) = stanza.head.id.as_deref() else { return Ok(true) };
    Ok(find_message(db, room.id, &archive_ref(&Keys::new(&room.secret, &address), id))?.is_some())
}

pub(super) fn archive_ref(keys: &Keys, id: &str) -> ArchiveRef {
    match keys.decode(id) {
        Some((epoch, seq)) => ArchiveRef::Row(epoch, seq),
        None => ArchiveRef::Id(id.into()),
    }
}

/// Reads a message from a room's log, unless it has been removed.
pub(super) fn find_message(db: &mut Snapshot<'_>, room: RoomId, message: &ArchiveRef) -> Result<Option<LogRow>> {
    Ok(db.log_entry(room, message)?.filter(|entry| {
        matches!(Payload::decode(&entry.payload), Some(Payload::Message(message)) if message.retracted.is_none())
    }))
}

/// Checks one page of all waiting messages, and deletes those that are outdated or that `erased` has written. Returns
/// `None` after the last page.
fn sweep_page(store: &mut AccountStore, after: &Position, erased: Option<&BareJid>) -> Result<Option<Position>> {
    let mut outdated = Vec::new();
    let next = store.read(|db| -> Result<_> {
        let page = db.inbox_page(&after.0, &after.1, PAGE_ROWS)?;
        let next = page.get(PAGE_ROWS - 1).map(|last| (last.account.clone(), last.topic.clone()));
        for message in page {
            let stanza = Stanza::parse(&message.stanza);
            if !stanza.map_or(Ok(false), |stanza| is_current(db, &message, &stanza, erased))? {
                outdated.push(message);
            }
        }
        Ok(next)
    })?;
    if !outdated.is_empty() {
        store.write(|tx| outdated.iter().try_for_each(|message| tx.discard_message(message)))?;
    }
    Ok(next)
}

/// Deletes the copies of a user's messages and invitations that wait for other users, and the user's name from their
/// conversations. Call it after the user has been erased from the rooms. Blocks.
pub fn erase_waiting_copies(store: &mut AccountStore, user: &BareJid) -> Result<()> {
    let mut position = Position::default();
    while let Some(next) = sweep_page(store, &position, Some(user))? {
        position = next;
    }
    store.write(|tx| conversations::forget_user(tx, user))
}

impl Accounts {
    /// Like [`erase_waiting_copies`], but lets other reads run between the pages.
    pub(super) async fn erase_waiting_copies(&self, user: &BareJid) -> super::Result<()> {
        let mut position = Position::default();
        while let Some(next) = self.sweep_page(position, Some(user.clone())).await? {
            position = next;
        }
        let user = user.clone();
        self.write(move |tx| Ok(conversations::forget_user(tx, &user)?)).await
    }

    async fn sweep_page(&self, after: Position, erased: Option<BareJid>) -> super::Result<Option<Position>> {
        self.0.readers.run(move |store| sweep_page(store, &after, erased.as_ref())).await?.map_err(Error::from)
    }

    /// Continues the background pass at `position`, and returns the position at which to continue next time.
    pub(super) async fn sweep_inboxes(&self, mut position: Position) -> Position {
        for _ in 0..PAGES_PER_SWEEP {
            match self.sweep_page(position.clone(), None).await {
                Ok(Some(next)) => position = next,
                Ok(None) => return Position::default(),
                // The failure has been logged.
                Err(_) => break,
            }
        }
        position
    }
}

/// Deletes the outdated messages of users who stay offline. Every node does this, because the work is idempotent.
pub(super) async fn delete_outdated(accounts: Accounts) {
    let mut position = Position::default();
    loop {
        sleep(SWEEP_INTERVAL).await;
        if accounts.current_settings().is_ok() {
            position = accounts.sweep_inboxes(position).await;
        }
    }
}
