//! Decides from one snapshot of the store what a user may do in a conversation.
//!
//! Each of the two accounts holds a [`Membership`] among its items, so deleting or erasing the account ends it. Reading
//! needs the user's own membership, and writing needs both.

use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_gateway::account::{Collection, Membership};
use warren_model::{ClientSettings, GUEST_PREFIX};
use warren_os::clock;
use warren_room::conversation::addresses;
use warren_store::StoreError;
use warren_store::accounts::{AccountKind, AccountRow, ItemRow, Snapshot, Transaction};

use super::Refusal;
use crate::blocklists::blocks;
use crate::{bans, name_of};

/// The precision of [`Membership::used_at`]. Other messages within this time cause no account write.
const USE_INTERVAL: Duration = Duration::from_hours(1);

#[derive(Clone)]
pub(super) enum Target {
    Room(BareJid),
    /// The current conversation with this user, which is started if there is none.
    User(BareJid),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    /// A join or a query.
    Read,
    /// A message that is not stored, such as a typing notification. It changes no bookmark.
    Signal,
    /// Bookmarks the conversation for the user.
    Start,
    /// A stored message. It bookmarks the conversation for both users.
    Write,
}

#[derive(Clone)]
pub(super) struct Request {
    pub session: Jid,
    /// The account of `session`.
    pub user: BareJid,
    pub target: Target,
    pub intent: Intent,
    pub settings: Arc<ClientSettings>,
}

/// A granted request.
pub(super) struct Access {
    pub room: BareJid,
    pub own: Membership,
    /// Whether the request starts the conversation.
    pub is_new: bool,
    pub is_room_stored: bool,
    /// The memberships that must be stored first.
    pub writes: Vec<ItemRow>,
}

impl Request {
    pub fn check(&self, db: &mut Snapshot<'_>) -> Result<Access, Refusal> {
        match &self.target {
            Target::Room(room) => {
                let own = membership(db, &self.user, room)?.ok_or(Refusal::NotAMember)?;
                if self.intent == Intent::Read {
                    let is_room_stored = db.room(room)?.is_some();
                    return Ok(Access { room: room.clone(), own, is_new: false, is_room_stored, writes: Vec::new() });
                }
                let with = own.with.clone().ok_or(Refusal::Ended)?;
                if with.domain() != self.user.domain() {
                    return self.check_remote(db, &with, Some(room));
                }
                let sender = self.sender(db)?;
                let theirs = membership(db, &with, room)?.ok_or(Refusal::Ended)?;
                let recipient = Self::recipient(db, &with)?.ok_or(Refusal::Undeliverable)?;
                self.grant(db, room.clone(), &with, [&sender, &recipient], Some([own, theirs]))
            }
            Target::User(with) if *with == self.user => Err(Refusal::NoRecipient),
            Target::User(with) if with.domain() != self.user.domain() => self.check_remote(db, with, None),
            Target::User(with) => {
                let sender = self.sender(db)?;
                let recipient = Self::recipient(db, with)?.ok_or(Refusal::NoSuchUser)?;
                let (room, stored) = self.locate(db, with)?;
                self.grant(db, room, with, [&sender, &recipient], stored)
            }
        }
    }

    /// The user's account, if the user may write to anybody.
    pub fn sender(&self, db: &mut Snapshot<'_>) -> Result<AccountRow, Refusal> {
        let name = name_of(&self.user);
        if self.settings.clients.conversations_disabled {
            Err(Refusal::SwitchedOff)
        } else if name.starts_with(GUEST_PREFIX) {
            Err(Refusal::Guest)
        } else if bans::is_banned(db, &self.user, &self.settings)? {
            Err(Refusal::Banned)
        } else {
            db.account(&name)?.ok_or(Refusal::NotAMember)
        }
    }

    /// The account at the address `with`, if it can receive messages.
    fn recipient(db: &mut Snapshot<'_>, with: &BareJid) -> Result<Option<AccountRow>, StoreError> {
        Ok(db.account(&name_of(with))?.filter(|row| !row.disabled && row.kind != AccountKind::Guest))
    }

    /// Finds the conversation of which both accounts are members, or else an unused address for it.
    fn locate(&self, db: &mut Snapshot<'_>, with: &BareJid) -> Result<(BareJid, Option<[Membership; 2]>), Refusal> {
        for item in db.items_headed(&name_of(&self.user), Collection::Conversation.name(), with.as_str())? {
            if let Ok(room) = BareJid::new(&item.id)
                && let Some(own) = Membership::decode(&item.payload)
                && let Some(theirs) = membership(db, with, &room)?
            {
                return Ok((room, Some([own, theirs])));
            }
        }
        for room in addresses([&self.user, with], &self.settings.service.domain) {
            let is_used = db.room(&room)?.is_some()
                || db.is_declared(&room)?
                || membership(db, &self.user, &room)?.is_some()
                || membership(db, with, &room)?.is_some();
            if !is_used {
                return Ok((room, None));
            }
        }
        Err(Refusal::NoAddress)
    }

    /// Applies the blocklists, and brings the `stored` memberships of the sender and the recipient up to date.
    fn grant(
        &self,
        db: &mut Snapshot<'_>,
        room: BareJid,
        with: &BareJid,
        [sender, recipient]: [&AccountRow; 2],
        stored: Option<[Membership; 2]>,
    ) -> Result<Access, Refusal> {
        let is_new = stored.is_none();
        // A block does not keep either user from opening the messages that they already have.
        if is_new || self.intent != Intent::Start {
            if blocks(db, &self.user, with)? {
                return Err(Refusal::Blocking);
            }
            if blocks(db, with, &self.session)? {
                return Err(Refusal::Undeliverable);
            }
        }
        let [old_own, old_theirs] = stored.unwrap_or_default();
        let mut own = Membership { with: Some(with.clone()), name: shown_name(recipient), ..old_own };
        let mut theirs = Membership { with: Some(self.user.clone()), name: shown_name(sender), ..old_theirs };
        if self.intent != Intent::Signal {
            mark_used(&mut own);
        }
        if self.intent == Intent::Write {
            mark_used(&mut theirs);
        }
        let changed = [(sender, &own, old_own), (recipient, &theirs, old_theirs)];
        let writes =
            changed.into_iter().filter(|(_, new, old)| *new != old).map(|(account, new, _)| item(account, &room, new));
        Ok(Access { writes: writes.collect(), is_room_stored: db.room(&room)?.is_some(), room, own, is_new })
    }
}

pub(super) fn item(account: &AccountRow, room: &BareJid, membership: &Membership) -> ItemRow {
    ItemRow {
        account: account.name.clone(),
        collection: Collection::Conversation.name().to_owned(),
        id: room.to_string(),
        payload: membership.encode(),
    }
}

pub(crate) fn membership(
    db: &mut Snapshot<'_>,
    user: &BareJid,
    room: &BareJid,
) -> Result<Option<Membership>, StoreError> {
    let item = db.item(&name_of(user), Collection::Conversation.name(), room.as_str())?;
    Ok(item.and_then(|item| Membership::decode(&item.payload)))
}

pub(super) fn mark_used(membership: &mut Membership) {
    let now = clock::wall();
    if !membership.is_listed || now.since(membership.used_at) >= USE_INTERVAL {
        membership.is_listed = true;
        membership.used_at = now;
    }
}

/// A provider's name for the user can hold the two noncharacters that XML forbids.
fn shown_name(account: &AccountRow) -> String {
    account.display_name.as_ref().unwrap_or(&account.name).replace(['\u{fffe}', '\u{ffff}'], "")
}

/// Removes the address and the name of an erased user from the memberships of the other users.
pub(crate) fn forget_user(tx: &mut Transaction<'_>, user: &BareJid) -> Result<(), StoreError> {
    for item in tx.all_items_headed(Collection::Conversation.name(), user.as_str())? {
        let old = Membership::decode(&item.payload).unwrap_or_default();
        let payload = Membership { with: None, name: String::new(), ..old }.encode();
        tx.put_item(&ItemRow { payload, ..item })?;
    }
    Ok(())
}
