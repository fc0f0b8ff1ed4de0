//! Lists each room to which somebody has added or invited an account in that account's bookmarks, without autojoin.
//!
//! An invitation reaches only some devices, and expires. The membership is stored in the room, so every device finds it.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use jid::BareJid;
use warren_model::conversation::is_conversation;
use warren_model::{ClientSettings, RoomId};
use warren_os::clock;
use warren_room::{display_name, stored_config};
use warren_store::accounts::{AccountKind, AccountRow, MembershipRow, Snapshot};

use super::{Accounts, Error, Result, address, invitations};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The number of connected accounts in one check, which is one query. Further ones take turns.
const ACCOUNTS_PER_CHECK: usize = 128;

/// The rooms with their titles. Their creators know them, and a manifest decides by itself whether its room has a bookmark.
pub(super) fn rooms(
    db: &mut Snapshot<'_>,
    row: &AccountRow,
    settings: &ClientSettings,
) -> Result<Vec<(BareJid, String)>> {
    if row.kind == AccountKind::Guest {
        return Ok(Vec::new());
    }
    let user = address(&row.name, &settings.clients)?;
    let describe = |MembershipRow { room, config, is_managed }| {
        let config = stored_config(&config)?;
        let is_added = match &config.owners.user_created {
            Some(creation) => creation.by.as_ref() != Some(&user) && config.bookmark().is_none(),
            None => !is_managed,
        };
        let title = display_name(&room, &config.title).into_owned();
        (is_added && !is_conversation(&room)).then_some((room, title))
    };
    let mut rooms: Vec<_> = db.memberships(&user, &settings.service.domain)?.into_iter().filter_map(describe).collect();
    rooms.extend(invitations::rooms(db, &row.name)?);
    Ok(rooms)
}

/// Notices changes for the connected accounts. Rooms on any node make them, so no version of an account reflects them.
#[derive(Default)]
pub(super) struct Watcher {
    /// The accounts that the current round has yet to check.
    remaining: Vec<BareJid>,
    /// When the next check is due, in monotonic time.
    due: Duration,
}

impl Watcher {
    /// Returns the accounts that must be reloaded.
    pub async fn poll(&mut self, accounts: &Accounts) -> Result<Vec<BareJid>> {
        let now = clock::now().mono;
        if now < self.due {
            return Ok(Vec::new());
        }
        self.due = now + CHECK_INTERVAL;
        if self.remaining.is_empty() {
            self.remaining.extend(accounts.online().accounts().cloned());
        }
        let users = self.remaining.split_off(self.remaining.len().saturating_sub(ACCOUNTS_PER_CHECK));
        if users.is_empty() {
            return Ok(users);
        }
        let mut current: HashMap<_, BTreeSet<RoomId>> = users.iter().map(|it| (it.clone(), BTreeSet::new())).collect();
        let rows = accounts.0.poller.run(move |store| store.read(|db| db.member_rooms(&users))).await?;
        for (user, room) in rows.map_err(|error| Error::Unavailable(error.to_string()))? {
            current.entry(user).or_default().insert(room);
        }
        let online = accounts.online();
        current.retain(|user, rooms| online.has_other_memberships(user, rooms));
        Ok(current.into_keys().collect())
    }
}
