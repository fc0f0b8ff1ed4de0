//! Records this site's changes in the shared phones, within the transaction that makes each change.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use warren_model::phone::{Check, Phone, Subscription, Topic, TopicState, next_version};
use warren_model::{ClientSettings, UnixMs};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{AccountRow, Snapshot, Transaction};

use super::{is_in_scope, is_shared_kind, load, scope};
use crate::deletion::hash;
use crate::push::{allows_pages, stored_topic};
use crate::{Error, check_active};

type Result<T = ()> = std::result::Result<T, StoreError>;

/// The most bytes in each of a check's two lists of groups. A phone then fits into one request.
const MAX_GROUP_BYTES: usize = 2 << 10;
/// A check gets this `due` if the provider has rejected a token that may come from a backup. Pages continue, as for a
/// lost login, until a later check replaces it or [`confirm_rejection`] ends them.
const DOUBTED: Reverse<UnixMs> = Reverse(UnixMs(0));

/// Stores the result of `change`, if it differs.
pub(super) fn update(tx: &mut Transaction<'_>, name: &str, change: impl FnOnce(&mut Phone)) -> Result {
    let old = load(tx, name)?;
    let mut new = old.clone();
    change(&mut new);
    if new == old {
        return Ok(());
    }
    tx.put_phone(&hash(name), &new)?;
    tx.touch(name)
}

/// Refuses a new device for a person whom no site would page.
pub(crate) fn check_unbarred(db: &mut Snapshot<'_>, row: &AccountRow, settings: &ClientSettings) -> crate::Result<()> {
    if settings.service.equal_sites.is_some() && is_shared_kind(row.kind) && load(db, &row.name)?.barred.is_set() {
        return Err(Error::Disabled(format!(
            "you get no pages, because your account was disabled or deleted on another site: ask the service's \
             administrator to run `account enable {}`",
            row.name
        )));
    }
    Ok(())
}

/// Ends the pages of a disabled or deleted account on all sites.
pub(crate) fn bar(tx: &mut Transaction<'_>, row: &AccountRow, settings: &ClientSettings) -> Result {
    if settings.service.equal_sites.is_none() || !is_shared_kind(row.kind) {
        return Ok(());
    }
    update(tx, &row.name, |phone| phone.barred.set(true, clock::wall()))
}

/// Reverses [`bar`], whichever site has called it. Returns whether that was a change.
pub(crate) fn lift_bar(tx: &mut Transaction<'_>, name: &str) -> Result<bool> {
    let is_barred = load(tx, name)?.barred.is_set();
    if is_barred {
        update(tx, name, |phone| phone.barred.set(false, clock::wall()))?;
    }
    Ok(is_barred)
}

/// Shares the topic that the account's user has just created.
pub(crate) fn new_topic(tx: &mut Transaction<'_>, row: &AccountRow, settings: &ClientSettings) -> Result {
    put_topic(tx, row, settings, false)
}

fn put_topic(tx: &mut Transaction<'_>, row: &AccountRow, settings: &ClientSettings, is_adopted: bool) -> Result {
    let (Some(scope), Some(topic)) = (scope(row, settings), stored_topic(tx, &row.name)?) else { return Ok(()) };
    let now = clock::wall();
    update(tx, &row.name, |phone| {
        let known = phone.topic.as_ref().map_or_default(|topic| topic.version);
        // An adopted topic may come from a backup, and must lose against whatever the person has done since.
        let version = next_version(known, if is_adopted { UnixMs(0) } else { now });
        let check = new_check(row, phone.check(), &BTreeSet::new(), settings, now);
        let subscription = Subscription { user: row.name.clone(), topic, is_adopted, check };
        phone.topic = Some(Topic { version, state: TopicState::Live(Box::new(subscription)), scope });
    })?;
    follow_choices(tx, &row.name)
}

/// Shares a topic that was created before the site had equal sites, or under another address of the ntfy server.
pub(super) fn adopt_topic(tx: &mut Transaction<'_>, row: &AccountRow, settings: &ClientSettings) -> Result {
    if check_active(row, &settings.clients, clock::wall()).is_err() {
        return Ok(());
    }
    let phone = load(tx, &row.name)?;
    let is_unshared = match phone.subscription() {
        Some(shared) => {
            !is_in_scope(&phone, row, settings) && stored_topic(tx, &row.name)?.as_ref() == Some(&shared.topic)
        }
        None => true,
    };
    if is_unshared { put_topic(tx, row, settings, true) } else { Ok(()) }
}

/// Call this before the account's stored topic is deleted or replaced. `end` is the topic's last state.
pub(crate) fn end_topic(tx: &mut Transaction<'_>, name: &str, end: TopicState) -> Result {
    let Some(own) = stored_topic(tx, name)? else { return Ok(()) };
    update(tx, name, |phone| {
        if phone.subscription().is_some_and(|shared| shared.topic == own)
            && let Some(topic) = &mut phone.topic
        {
            topic.state = end;
        }
    })
}

/// Like [`end_topic`], and also ends a topic that another site has adopted.
pub(crate) fn turn_off(tx: &mut Transaction<'_>, row: &AccountRow, settings: &ClientSettings) -> Result {
    end_topic(tx, &row.name, TopicState::Ended)?;
    update(tx, &row.name, |phone| {
        if is_in_scope(phone, row, settings)
            && let Some(topic) = &mut phone.topic
        {
            topic.state = TopicState::Ended;
        }
    })
}

/// Shares whether the account's preferences on this site silence pages.
pub(crate) fn follow_choices(tx: &mut Transaction<'_>, name: &str) -> Result {
    let is_quiet = !allows_pages(tx, name)?;
    update(tx, name, |phone| {
        if phone.subscription().is_some() && phone.quiet.is_set() != is_quiet {
            phone.quiet.set(is_quiet, clock::wall());
        }
    })
}

/// Records a company login, which has changed the account's row from `before` to `row`.
pub(crate) fn login(
    tx: &mut Transaction<'_>,
    before: &AccountRow,
    row: &AccountRow,
    settings: &ClientSettings,
) -> Result {
    confirm(tx, before, row, settings, |_, _| true)?;
    follow_choices(tx, &row.name)
}

/// Like [`login`]. A refresh that changes nothing is shared only after half of the last check's validity. A new token
/// counts as a change, so that [`reject`] can recognise a restored one.
pub(crate) fn refresh(
    tx: &mut Transaction<'_>,
    before: &AccountRow,
    row: &AccountRow,
    settings: &ClientSettings,
) -> Result {
    confirm(tx, before, row, settings, |old, new| {
        let is_stale = old.is_rejected || old.due.0.since(new.at) < new.due.0.since(new.at) / 2;
        // Two sites may get different groups from the provider, and must not overwrite each other in turns.
        let is_changed = if old.site == new.site {
            old.groups != new.groups || new.due.0 < old.due.0 || before.refresh_token != row.refresh_token
        } else {
            before.groups != row.groups && old.groups != new.groups
        };
        is_stale || is_changed
    })
}

/// `is_news` decides whether the new check replaces the shared one.
fn confirm(
    tx: &mut Transaction<'_>,
    before: &AccountRow,
    row: &AccountRow,
    settings: &ClientSettings,
    is_news: impl FnOnce(&Check, &Check) -> bool,
) -> Result {
    if settings.service.equal_sites.is_none() {
        return Ok(());
    }
    adopt_topic(tx, row, settings)?;
    let now = clock::wall();
    // Without a login, the account has had the groups that another site got from the provider.
    let had_login = check_active(before, &settings.clients, now).is_ok();
    let left = if had_login { &before.groups - &row.groups } else { BTreeSet::new() };
    update(tx, &row.name, |phone| {
        if is_in_scope(phone, row, settings)
            && let Some(old) = phone.check_mut()
            && let Some(new) = new_check(row, Some(&*old), &left, settings, now)
            && is_news(old, &new)
        {
            *old = new;
        }
    })
}

/// Records the provider's first rejection of an account, whose row is still unchanged. `alone_since` is the node's start,
/// unless it has caught up with an equal site since.
pub(crate) fn reject(
    tx: &mut Transaction<'_>,
    row: &AccountRow,
    settings: &ClientSettings,
    alone_since: Option<UnixMs>,
) -> Result {
    let now = clock::wall();
    update(tx, &row.name, |phone| {
        if !is_in_scope(phone, row, settings) {
            return;
        }
        let Some(check) = phone.check_mut() else { return };
        // A restored site has a token that it has used and replaced since. That rejection says nothing about the person,
        // so it does not count against a later check by this same site.
        let is_own = *check.site == *settings.service.domain;
        if is_own && row.valid_until.is_some_and(|until| until < check.due.0) {
            return;
        }
        if !is_known_as_latest(check, settings, alone_since) {
            check.due = DOUBTED;
            return;
        }
        if !is_own {
            check.at = next_version(check.at, now);
        }
        mark_rejected(check, now);
    })
}

/// A restore may have lost a later check. Only an equal site can tell, unless the check follows the node's start.
pub(super) fn is_known_as_latest(check: &Check, settings: &ClientSettings, alone_since: Option<UnixMs>) -> bool {
    alone_since.is_none_or(|start| *check.site == *settings.service.domain && start <= check.at)
}

pub(super) fn is_doubted(check: &Check) -> bool {
    check.due == DOUBTED && !check.is_rejected
}

/// Call this if the doubted check of the time `at` is the latest. The rejected token then was too.
pub(super) fn confirm_rejection(tx: &mut Transaction<'_>, name: &str, at: UnixMs) -> Result {
    update(tx, name, |phone| {
        if let Some(check) = phone.check_mut().filter(|check| check.at == at && is_doubted(check)) {
            mark_rejected(check, clock::wall());
        }
    })
}

fn mark_rejected(check: &mut Check, now: UnixMs) {
    check.is_rejected = true;
    check.due = Reverse(now);
    check.asked_at = None;
}

/// `None` unless the account logs in through the provider. `left` has the groups that it has just lost.
fn new_check(
    row: &AccountRow,
    previous: Option<&Check>,
    left: &BTreeSet<String>,
    settings: &ClientSettings,
    now: UnixMs,
) -> Option<Check> {
    let former = previous.map_or_else(|| left.clone(), |previous| left | &previous.former_groups);
    Some(Check {
        at: next_version(previous.map_or_default(|previous| previous.at), now),
        is_rejected: false,
        due: Reverse(row.valid_until?),
        asked_at: None,
        site: settings.service.domain.to_string(),
        subject: row.subject.clone()?,
        display_name: row.display_name.clone(),
        groups: limit_groups(&row.groups, settings),
        former_groups: limit_groups(&(&former - &row.groups), settings),
    })
}

/// Some providers list hundreds of groups. Those that rooms name then come first.
fn limit_groups(groups: &BTreeSet<String>, settings: &ClientSettings) -> BTreeSet<String> {
    let cost = |group: &String| group.len() + 2;
    if groups.iter().map(cost).sum::<usize>() <= MAX_GROUP_BYTES {
        return groups.clone();
    }
    let named: BTreeSet<&str> =
        settings.rooms.values().flat_map(|room| room.clients.groups.keys()).map(|name| &**name).collect();
    let (used, unused): (Vec<_>, Vec<_>) = groups.iter().partition(|group| named.contains(group.as_str()));
    if used.iter().copied().map(cost).sum::<usize>() > MAX_GROUP_BYTES {
        tracing::warn!("a person has too many of the rooms' groups to share them all with the equal sites");
    }
    let mut bytes = 0;
    let fitting = used.into_iter().chain(unused).take_while(|group| {
        bytes += cost(group);
        bytes <= MAX_GROUP_BYTES
    });
    fitting.cloned().collect()
}
