//! Decides from one snapshot of the store which devices get a notification. Each query covers many recipients.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use jid::BareJid;
use warren_gateway::account::Collection;
use warren_model::conversation::is_conversation;
use warren_model::notification::{Notification, Reason};
use warren_model::push::{Push, Target};
use warren_model::{Affiliation, ClientSettings, RoomId};
use warren_os::clock;
use warren_room::ids::Keys;
use warren_room::stored_config;
use warren_store::accounts::{ItemRow, Snapshot};

use super::choices::Choices;
use super::seen::LoggedMessage;
use super::targets;
use crate::data::{declared_bookmarks, omitted_bookmarks};
use crate::inbox::{archive_ref, find_message};
use crate::phones::Standings;
use crate::{Result, address, is_admin, name_of};

pub(super) fn select(
    db: &mut Snapshot<'_>,
    notification: &Arc<Notification>,
    recipients: &[(BareJid, Reason)],
    settings: &ClientSettings,
) -> Result<Vec<Push>> {
    let clients = &settings.clients;
    let local = recipients.iter().filter(|(user, _)| *user.domain().as_str() == *clients.domain);
    let mut audience = Audience(local.map(|(user, reason)| (name_of(user), *reason)).collect());
    let mut targets = targets::read(db, &audience.names(), settings)?;
    // A browser must show every push, so it cannot take one that removes a page.
    targets.retain(|(_, target)| !notification.is_clearing() || matches!(target, Target::Ntfy { .. }));
    if targets.is_empty() {
        return Ok(Vec::new());
    }
    audience.keep(targets.iter().map(|(name, _)| name.clone()));

    let Some(room) = db.room(&notification.room)? else { return Ok(Vec::new()) };
    let mut sources = vec![notification.room.clone()];
    if notification.is_urgent {
        // Only the room ends a page, so neither the log nor the read position matters.
        if is_conversation(&notification.room) {
            sources.extend(notification.sender.clone());
        }
    } else if let Some(id) = notification.id.as_deref() {
        let keys = Keys::new(&room.secret, &notification.room);
        let Some(entry) = find_message(db, room.id, &archive_ref(&keys, id))? else { return Ok(Vec::new()) };
        let message = LoggedMessage { room: room.id, keys: &keys, id, seq: entry.seq };
        let positions = audience.items(db, Collection::Displayed, &notification.room)?;
        audience.remove(message.seen_by(db, positions)?);
        sources.extend(entry.jid.map(jid::Jid::into_bare));
    }
    for source in &sources {
        let blocks = audience.items(db, Collection::Blocked, source)?;
        audience.remove(blocks.into_iter().map(|item| item.account));
    }
    let mut required = Affiliation::None;
    if is_conversation(&notification.room) {
        // A member's address may have passed to a new account.
        let memberships = audience.items(db, Collection::Conversation, &notification.room)?;
        audience.keep(memberships.into_iter().map(|item| item.account));
    } else if db.room_config(room.id)?.as_deref().and_then(stored_config).is_some_and(|config| config.members_only) {
        required = Affiliation::Member;
    }
    audience.apply_choices(db, notification)?;
    audience.apply_bookmark_limit(db, &notification.room, settings)?;
    audience.keep_admitted(db, notification, room.id, required, settings)?;

    targets.retain(|(name, _)| audience.0.contains_key(name));
    targets.sort_by_key(|(name, _)| Reverse(audience.0.get(name)));
    let push = |(account, target)| Push { account, target, notification: notification.clone() };
    Ok(targets.into_iter().map(push).collect())
}

/// The remaining recipients, by the name of their account.
struct Audience(HashMap<String, Reason>);

impl Audience {
    fn names(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    fn items(&self, db: &mut Snapshot<'_>, collection: Collection, id: &BareJid) -> Result<Vec<ItemRow>> {
        Ok(db.item_of_each(&self.names(), collection.name(), id.as_str())?)
    }

    fn keep(&mut self, names: impl IntoIterator<Item = String>) {
        let names: HashSet<String> = names.into_iter().collect();
        self.0.retain(|name, _| names.contains(name));
    }

    fn remove(&mut self, names: impl IntoIterator<Item = String>) {
        for name in names {
            self.0.remove(&name);
        }
    }

    fn apply_choices(&mut self, db: &mut Snapshot<'_>, notification: &Notification) -> Result<()> {
        let mut choices = Choices::read(db, &self.names())?;
        self.0.retain(|name, reason| choices.remove(name).unwrap_or_default().allow(notification, *reason));
        // An empty item hides the bookmark that the room declares. The user may have added another one since.
        let mut hidden = self.items(db, Collection::DeclaredBookmark, &notification.room)?;
        hidden.retain(|item| item.payload.is_empty() && self.0.get(&item.account) != Some(&Reason::Personal));
        let names: Vec<String> = hidden.into_iter().map(|item| item.account).collect();
        let added = db.item_of_each(&names, Collection::Bookmark.name(), notification.room.as_str())?;
        self.remove(names.into_iter().filter(|name| added.iter().all(|item| item.account != *name)));
        Ok(())
    }

    /// Removes the accounts whose room list had no space for the room.
    fn apply_bookmark_limit(&mut self, db: &mut Snapshot<'_>, room: &BareJid, settings: &ClientSettings) -> Result<()> {
        let mut names = self.names();
        names.retain(|name| self.0.get(name) == Some(&Reason::Bookmarked));
        if names.is_empty() || !omitted_bookmarks(&db.bookmarked_rooms()?).any(|omitted| omitted == room) {
            return Ok(());
        }
        let added = db.item_of_each(&names, Collection::Bookmark.name(), room.as_str())?;
        for row in db.accounts_named(&names)? {
            if added.iter().all(|item| item.account != row.name)
                && declared_bookmarks(db, &row, settings)?.iter().all(|(listed, _)| listed != room)
            {
                self.0.remove(&row.name);
            }
        }
        Ok(())
    }

    /// Keeps the accounts that may log in or be paged, are not banned, and have the `required` affiliation. The room has checked
    /// that too, but the notification may have waited since.
    fn keep_admitted(
        &mut self,
        db: &mut Snapshot<'_>,
        notification: &Notification,
        room: RoomId,
        required: Affiliation,
        settings: &ClientSettings,
    ) -> Result<()> {
        let now = clock::wall();
        let mut rows = db.accounts_named(&self.names())?;
        let standings = Standings::read(db, &rows, settings)?;
        rows.retain(|row| {
            let standing = standings.of(row, settings);
            if notification.is_urgent { standing.may_be_paged(now) } else { standing.may_log_in(now) }
        });
        let mut users = Vec::new();
        for row in &rows {
            let user = address(&row.name, &settings.clients)?;
            if !is_admin(&user, &row.groups, settings) {
                users.push(user);
            }
        }
        self.keep(rows.into_iter().map(|row| row.name));
        let Some(domain) = users.first().map(|user| BareJid::from_parts(None, user.domain())) else { return Ok(()) };
        let addresses: Vec<BareJid> = users.iter().chain([&domain]).cloned().collect();
        let bans = db.service_bans_among(&addresses)?;
        let mut affiliations: HashMap<_, _> = db.affiliations_among(room, &addresses)?.into_iter().collect();
        affiliations.retain(|_, value| *value != Affiliation::None);
        for user in &users {
            let affiliation = affiliations.get(user).or(affiliations.get(&domain)).unwrap_or(&Affiliation::None);
            if *affiliation < required || bans.contains(user) || bans.contains(&domain) {
                self.0.remove(&name_of(user));
            }
        }
        Ok(())
    }
}
