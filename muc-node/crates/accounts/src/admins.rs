//! Decides which accounts are service administrators.

use std::collections::BTreeSet;

use jid::BareJid;
use warren_model::{ClientSettings, ClientsConfig};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{AccountKind, Snapshot};

use super::{Account, Result, address, check_active, name_of};

pub(super) fn in_admin_group(groups: &BTreeSet<String>, config: &ClientsConfig) -> bool {
    config.admin_group.as_ref().is_some_and(|group| groups.contains(group))
}

/// Whether a user with these groups is a service administrator.
pub fn is_admin(user: &BareJid, groups: &BTreeSet<String>, settings: &ClientSettings) -> bool {
    in_admin_group(groups, &settings.clients) || settings.service.staff.admins.contains(user)
}

/// Like [`is_admin`] for any address. An account that cannot log in does not count.
pub(super) fn is_active_admin(
    db: &mut Snapshot<'_>,
    user: &BareJid,
    settings: &ClientSettings,
) -> Result<bool, StoreError> {
    if *user.domain().as_str() != *settings.clients.domain {
        return Ok(settings.service.staff.admins.contains(user));
    }
    Ok(db.account(&name_of(user))?.is_some_and(|row| {
        is_admin(user, &row.groups, settings) && check_active(&row, &settings.clients, clock::wall()).is_ok()
    }))
}

/// Whether any administrator has an account, even a disabled one. It reads all accounts.
pub(super) fn exist(db: &mut Snapshot<'_>, settings: &ClientSettings) -> Result<bool> {
    for kind in [AccountKind::Declared, AccountKind::Local, AccountKind::Oidc] {
        for row in db.accounts_of_kind(kind)? {
            if is_admin(&address(&row.name, &settings.clients)?, &row.groups, settings) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl Account {
    /// Whether the account may use the administration pages. `spec.admins` alone gives no control over accounts.
    pub fn may_administer(&self, settings: &ClientSettings) -> bool {
        settings.clients.admin_group.is_some()
            && self.kind != AccountKind::Guest
            && is_admin(&self.jid, &self.groups, settings)
    }
}
