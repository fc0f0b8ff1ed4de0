//! Brings this site's accounts in line with the shared phones.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

use warren_model::phone::{Check, Phone, Phones, TopicState};
use warren_model::{ClientSettings, Secret};
use warren_os::clock;
use warren_store::accounts::{AccountKind, AccountRow, Transaction};

use super::publish::{adopt_topic, update};
use super::{NEVER_VALID, is_in_scope, is_shared_kind, is_stand_in, load};
use crate::deletion::{hash, is_reserved};
use crate::login::salt_of;
use crate::manage::display_name;
use crate::push::{accounts_with_topic, drop_topic, record_loss, revoke_topic, store_topic, stored_topic};
use crate::{Result, check_active, parse_new_name};

/// A refresh that is due sooner may be claimed by a node, and a second use of its token would look like theft.
const MAX_REFRESH_LEASE: Duration = Duration::from_secs(100);

/// Merges phones that other sites have sent.
pub(super) fn merge(tx: &mut Transaction<'_>, phones: &Phones, settings: &ClientSettings, key: &Secret) -> Result<()> {
    let stored = tx.phones(&phones.keys().cloned().collect::<Vec<_>>())?;
    let mut names_by_hash = HashMap::new();
    for (name_hash, phone) in phones {
        let old = stored.get(name_hash).cloned().unwrap_or_default();
        let new = old.merged(phone);
        tx.put_phone(name_hash, &new)?;
        let owner = new.subscription().or(old.subscription()).map(|shared| shared.user.clone());
        if owner.is_none() && names_by_hash.is_empty() {
            names_by_hash = tx.account_names()?.into_iter().map(|name| (hash(&name), name)).collect();
        }
        let name = owner.or_else(|| names_by_hash.get(name_hash).cloned());
        if let Some(name) = name.filter(|name| new != old && hash(name) == *name_hash) {
            create_stand_in(tx, &name, &new, settings, key)?;
            apply(tx, &name, &old, &new, settings)?;
        }
    }
    Ok(())
}

/// Catches up with a change of the configuration, which decides who can share a topic.
pub(crate) fn reconcile(tx: &mut Transaction<'_>, settings: &ClientSettings, key: &Secret) -> Result<()> {
    let phones = tx.phones_since(0)?;
    let names = accounts_with_topic(tx)?;
    for row in tx.accounts_named(&names)?.iter().filter(|row| is_shared_kind(row.kind)) {
        let phone = phones.get(&hash(&row.name));
        if !phone.is_some_and(|phone| phone.subscription().is_some() && is_in_scope(phone, row, settings)) {
            adopt_topic(tx, row, settings)?;
        }
    }
    let names: HashSet<String> = names.into_iter().collect();
    for phone in phones.values() {
        if let Some(shared) = phone.subscription().filter(|shared| !names.contains(&shared.user)) {
            create_stand_in(tx, &shared.user, phone, settings, key)?;
            apply(tx, &shared.user, phone, phone, settings)?;
        }
    }
    Ok(())
}

/// Applies an account's phone again, after a change to the account.
pub(crate) fn apply_stored(tx: &mut Transaction<'_>, name: &str, settings: &ClientSettings) -> Result<()> {
    let phone = load(tx, name)?;
    if phone.subscription().is_none() {
        return Ok(());
    }
    apply(tx, name, &phone, &phone, settings)
}

/// Also replaces the stand-in of a former holder of the name. Any other account stays.
fn create_stand_in(
    tx: &mut Transaction<'_>,
    name: &str,
    phone: &Phone,
    settings: &ClientSettings,
    key: &Secret,
) -> Result<()> {
    let (Some(check), Some(oidc)) = (phone.check(), &settings.clients.oidc) else { return Ok(()) };
    let mut row = AccountRow {
        issuer: Some(oidc.issuer.clone()),
        subject: Some(check.subject.clone()),
        valid_until: NEVER_VALID,
        ..AccountRow::new(name.to_owned(), AccountKind::Oidc, salt_of(name, key), clock::wall())
    };
    if !is_in_scope(phone, &row, settings)
        || tx.account_of_subject(&oidc.issuer, &check.subject)?.is_some()
        || !parse_new_name(name, &settings.clients).is_ok_and(|parsed| parsed == name)
        || is_reserved(tx, name)?
    {
        return Ok(());
    }
    match tx.account(name)? {
        Some(other) if is_stand_in(&other) && !other.disabled => tx.delete_account(name)?,
        Some(_) => {
            tracing::warn!(
                account = name,
                "cannot page a person of an equal site, because another account has the name"
            );
            return Ok(());
        }
        None => {}
    }
    Ok(tx.put_account(&mut row)?)
}

fn apply(tx: &mut Transaction<'_>, name: &str, old: &Phone, new: &Phone, settings: &ClientSettings) -> Result<()> {
    let Some(row) = tx.account(name)?.filter(|row| is_shared_kind(row.kind)) else { return Ok(()) };
    tx.touch(name)?;
    let state = new.topic.as_ref().filter(|_| is_in_scope(new, &row, settings)).map(|topic| &topic.state);
    let is_replaced = old.topic != new.topic;
    match state {
        Some(TopicState::Live(shared)) if !row.disabled => {
            let own = stored_topic(tx, name)?;
            if own.is_none_or(|own| own != shared.topic && (!shared.is_adopted || is_stand_in(&row))) {
                store_topic(tx, name, &shared.topic)?;
            }
            if let Some(check) = &shared.check {
                apply_check(tx, row, check, old.check().map(|old| old.at) != Some(check.at), settings)?;
            }
        }
        _ if is_stand_in(&row) && !row.disabled => return Ok(tx.delete_account(name)?),
        Some(TopicState::Ended) if is_replaced => drop_topic(tx, name)?,
        Some(TopicState::Revoked) if is_replaced => record_loss(tx, name)?,
        _ => {}
    }
    // The site that has barred the account may not have known this topic.
    if new.barred.is_set() && !old.barred.is_set() {
        revoke_topic(tx, name)?;
    }
    Ok(())
}

/// A login on this site can only lose groups here. Without one, the account has the groups of the check.
fn apply_check(
    tx: &mut Transaction<'_>,
    mut row: AccountRow,
    check: &Check,
    is_new: bool,
    settings: &ClientSettings,
) -> Result<()> {
    let now = clock::wall();
    if check_active(&row, &settings.clients, now).is_ok() {
        if is_new {
            row.groups.retain(|group| !check.former_groups.contains(group));
        }
        let is_in_doubt = check.is_rejected || check.due.0 <= now || is_new && row.groups != check.groups;
        if is_in_doubt && row.refresh_at.is_some_and(|at| at > now.plus(MAX_REFRESH_LEASE)) {
            row.refresh_at = Some(now);
        }
    } else {
        row.groups.clone_from(&check.groups);
        row.display_name = display_name(check.display_name.as_deref());
        // This site has lost the login that it last checked.
        if *check.site == *settings.service.domain && now < check.due.0 {
            update(tx, &row.name, |phone| {
                if let Some(check) = phone.check_mut() {
                    check.due = Reverse(now);
                }
            })?;
        }
    }
    Ok(tx.put_account(&mut row)?)
}
