//! Sign-up and reset links, with which a person chooses a password that no administrator knows.

use std::collections::BTreeSet;
use std::time::Duration;

use jid::BareJid;
use warren_crds::password::{self, SALT_BYTES};
use warren_model::{ClientSettings, FirstAdminLink, UnixMs};
use warren_os::clock;
use warren_store::accounts::{
    AccountKind, AccountLinkRow, AccountRow, CredentialKind, ItemRow, LinkPurpose, Snapshot, Transaction,
};

use super::credentials::{check_undamaged, link_hash, new_token, token_hash};
use super::manage::{check_groups, check_local, check_unused, new_row, put_with_password};
use super::names::{parse_chosen_name, parse_display_name};
use super::self_service::check_password_length;
use super::{Account, Accounts, Error, Result, Token, address, admins, existing, name_of, parse_name, random};

const MAX_LINK_DAYS: u64 = 30;
/// The collection of items whose ids are the times of an account's resets. No client can read or change it.
const RESETS: &str = "password-resets";
const MAX_RECORDED_RESETS: usize = 10;

/// The settings that all new links have.
#[derive(Clone, Copy, Debug)]
pub struct LinkTerms<'a> {
    /// The time after which the link expires.
    pub lifetime: Duration,
    /// The administrator in a browser. The link ends with that account's rights or password.
    pub creator: Option<&'a BareJid>,
}

/// Returns the URL of a new link at the origin `base`, and the hash of its token.
pub fn new_link_url(base: &str, purpose: LinkPurpose) -> Result<(Token, Vec<u8>)> {
    let token = new_token()?;
    let path = if purpose == LinkPurpose::Reset { "reset" } else { "join" };
    Ok((Token(format!("{base}/{path}/{}", token.expose())), token_hash(token.expose())))
}

fn new_link(purpose: LinkPurpose, token_hash: Vec<u8>, expires_at: UnixMs) -> AccountLinkRow {
    let groups = BTreeSet::new();
    AccountLinkRow { id: 0, token_hash, purpose, account: None, groups, created_by: None, expires_at, ended: false }
}

impl LinkTerms<'_> {
    fn prepare(self, purpose: LinkPurpose, settings: &ClientSettings) -> Result<(AccountLinkRow, Token)> {
        let Some(base) = &settings.clients.public_url else {
            let message = "a link needs the address of the web client: set spec.clients.publicUrl";
            return Err(Error::Invalid(message.to_owned()));
        };
        if self.lifetime.is_zero() || self.lifetime > Duration::from_hours(24 * MAX_LINK_DAYS) {
            return Err(Error::Invalid(format!("a link must expire after 1 second to {MAX_LINK_DAYS} days")));
        }
        let (url, hash) = new_link_url(base, purpose)?;
        let link = new_link(purpose, hash, clock::wall().plus(self.lifetime));
        Ok((AccountLinkRow { created_by: self.creator.map(name_of), ..link }, url))
    }
}

/// Stores a link in place of the account's earlier one.
fn insert(tx: &mut Transaction<'_>, mut link: AccountLinkRow) -> Result<AccountLinkRow> {
    if let Some(name) = &link.account {
        tx.delete_links_for(name)?;
    }
    link.id = tx.next_id();
    tx.put_account_link(&link)?;
    Ok(link)
}

/// Stores the link that the configuration declares, and ends the links for a first administrator if there is one.
pub(super) fn settle_first_admin(tx: &mut Transaction<'_>, settings: &ClientSettings) -> Result<()> {
    let now = clock::wall();
    if let Some(declared) = &settings.clients.first_admin_link
        && now < declared.expires_at
        && tx.account_link(&declared.token_hash)?.is_none()
    {
        let link = new_link(LinkPurpose::FirstAdmin, declared.token_hash.clone(), declared.expires_at);
        insert(tx, AccountLinkRow { groups: settings.clients.admin_group.iter().cloned().collect(), ..link })?;
    }
    let mut links = tx.account_links(now)?;
    links.retain(|link| link.purpose == LinkPurpose::FirstAdmin);
    if !links.is_empty() && admins::exist(tx, settings)? {
        links.into_iter().try_for_each(|link| tx.put_account_link(&AccountLinkRow { ended: true, ..link }))?;
    }
    Ok(())
}

/// Makes a store that has never had this link treat it as used.
pub fn end_declared_link(tx: &mut Transaction<'_>, declared: &FirstAdminLink) -> Result<()> {
    if tx.account_link(&declared.token_hash)?.is_none() {
        let link = new_link(LinkPurpose::FirstAdmin, declared.token_hash.clone(), declared.expires_at);
        insert(tx, AccountLinkRow { ended: true, ..link })?;
    }
    Ok(())
}

fn check_resettable(row: &AccountRow) -> Result<()> {
    check_local(row)?;
    if row.disabled {
        return Err(Error::Invalid(format!("the account {} is disabled: enable it first", row.name)));
    }
    Ok(())
}

fn password_id(db: &mut Snapshot<'_>, name: &str) -> Result<Option<u64>> {
    Ok(db.credentials(name)?.iter().find(|row| row.kind == CredentialKind::Password).map(|row| row.id))
}

fn is_usable(db: &mut Snapshot<'_>, link: &AccountLinkRow, settings: &ClientSettings) -> Result<bool> {
    if link.ended || link.expires_at <= clock::wall() {
        return Ok(false);
    }
    if let Some(creator) = &link.created_by
        && !admins::is_active_admin(db, &address(creator, &settings.clients)?, settings)?
    {
        return Ok(false);
    }
    let account = link.account.as_ref().map(|name| db.account(name)).transpose()?.flatten();
    Ok(match (link.purpose, account) {
        (LinkPurpose::SignUp, None) => true,
        (LinkPurpose::FirstAdmin, None) => {
            admins::in_admin_group(&link.groups, &settings.clients) && !admins::exist(db, settings)?
        }
        // A link ends with the password that it was meant to replace. Ids ascend.
        (LinkPurpose::Reset, Some(row)) => {
            check_resettable(&row).is_ok() && password_id(db, &row.name)?.is_none_or(|id| id < link.id)
        }
        _ => false,
    })
}

fn usable_link(db: &mut Snapshot<'_>, hash: &[u8], settings: &ClientSettings) -> Result<AccountLinkRow> {
    match db.account_link(hash)? {
        Some(link) if is_usable(db, &link, settings)? => Ok(link),
        _ => Err(Error::NotFound(
            "this link has expired, was already used or was revoked: log in if you have used it, or ask your \
             administrator for a new one. If you run this site, `muc-node account invite --admin` creates one"
                .to_owned(),
        )),
    }
}

/// The times of an account's resets, newest first.
fn resets(db: &mut Snapshot<'_>, name: &str) -> Result<Vec<UnixMs>> {
    let mut times: Vec<_> = db.items_in(name, RESETS)?.iter().filter_map(|item| item.id.parse().ok()).collect();
    times.sort_unstable();
    Ok(times.into_iter().rev().map(UnixMs).collect())
}

fn record_reset(tx: &mut Transaction<'_>, name: &str) -> Result<()> {
    for oldest in resets(tx, name)?.iter().skip(MAX_RECORDED_RESETS - 1) {
        tx.delete_item(name, RESETS, &oldest.0.to_string())?;
    }
    let id = clock::wall().0.to_string();
    Ok(tx.put_item(&ItemRow { account: name.to_owned(), collection: RESETS.to_owned(), id, payload: Vec::new() })?)
}

impl Accounts {
    /// The group that makes its members service administrators.
    pub fn admin_group(&self) -> Result<String> {
        self.current_settings()?.clients.admin_group.clone().ok_or_else(|| {
            let message = "the service has no group for administrators: set spec.clients.adminGroup to a name such as \
                           admins (the Helm value service.clients.adminGroup)";
            Error::Invalid(message.to_owned())
        })
    }

    /// Creates a sign-up link. Also returns its URL, which cannot be read again.
    pub async fn invite(
        &self,
        username: Option<&str>,
        groups: BTreeSet<String>,
        terms: LinkTerms<'_>,
    ) -> Result<(AccountLinkRow, Token)> {
        let settings = self.settings().await?;
        check_groups(&groups)?;
        let account = username.map(|name| parse_chosen_name(name, &settings.clients)).transpose()?;
        account.iter().try_for_each(|name| self.check_distinct(name))?;
        // Rooms and `spec.admins` grant rights to addresses, so the choice of a name is a choice of rights.
        if account.is_none() && !admins::in_admin_group(&groups, &settings.clients) {
            return Err(Error::Invalid("name the account: only an administrator may choose a name".to_owned()));
        }
        let (mut link, url) = terms.prepare(LinkPurpose::SignUp, &settings)?;
        let link = self.write(move |tx| {
            if let Some(name) = &account {
                check_unused(tx, name)?;
            } else if !admins::exist(tx, &settings)? {
                link.purpose = LinkPurpose::FirstAdmin;
            }
            insert(tx, AccountLinkRow { account, groups, ..link })
        });
        Ok((link.await?, url))
    }

    /// Creates a reset link. The account does not change until the link is used.
    pub async fn create_reset_link(&self, username: &str, terms: LinkTerms<'_>) -> Result<(AccountLinkRow, Token)> {
        let settings = self.settings().await?;
        let name = parse_name(username, &settings.clients)?;
        let (link, url) = terms.prepare(LinkPurpose::Reset, &settings)?;
        let link = self.write(move |tx| {
            check_resettable(&existing(tx, &name)?)?;
            insert(tx, AccountLinkRow { account: Some(name), ..link })
        });
        Ok((link.await?, url))
    }

    /// Lists the usable links, oldest first.
    pub async fn account_links(&self) -> Result<Vec<AccountLinkRow>> {
        let settings = self.settings().await?;
        self.read(move |db| {
            // One check for each creator keeps the list fast while a whole company is being invited.
            let mut links = db.account_links(clock::wall())?;
            let creators: BTreeSet<String> = links.iter().filter_map(|link| link.created_by.clone()).collect();
            for creator in creators {
                if !admins::is_active_admin(db, &address(&creator, &settings.clients)?, &settings)? {
                    links.retain(|link| link.created_by.as_ref() != Some(&creator));
                }
            }
            Ok(links)
        })
        .await
    }

    /// Ends a link that has not been used.
    pub async fn revoke_account_link(&self, id: u64) -> Result<()> {
        self.settings().await?;
        self.write(move |tx| match tx.account_links(clock::wall())?.into_iter().find(|link| link.id == id) {
            Some(link) => Ok(tx.put_account_link(&AccountLinkRow { ended: true, ..link })?),
            None => Err(Error::NotFound(format!("there is no link with the id {id}: it may have been used already"))),
        })
        .await
    }

    /// Looks up a link without using it.
    pub async fn account_link(&self, token: &str) -> Result<AccountLinkRow> {
        let settings = self.settings().await?;
        let token = token.to_owned();
        self.read(move |db| {
            let hash = link_hash(&token);
            if db.account_link(&hash)?.is_none() {
                check_undamaged(&token)?;
            }
            usable_link(db, &hash, &settings)
        })
        .await
    }

    /// Uses a link from [`Self::account_link`], and returns the account as after a login. `username` applies only if
    /// the link names no account, and `display_name` only to a sign-up.
    pub async fn redeem_account_link(
        &self,
        link: &AccountLinkRow,
        username: &str,
        display_name: &str,
        password: String,
    ) -> Result<Account> {
        let settings = self.settings().await?;
        let name = link.account.clone().map_or_else(|| parse_chosen_name(username, &settings.clients), Ok)?;
        let is_reset = link.purpose == LinkPurpose::Reset;
        if !is_reset {
            self.check_distinct(&name)?;
        }
        let display_name = if is_reset { None } else { Some(parse_display_name(display_name)?) };
        check_password_length(&password)?;
        let salt = random::<SALT_BYTES>()?;
        let keys = self.0.hashers.run(move |()| password::hash(&password, &salt)).await?;
        let keys = keys.map_err(|error| Error::Invalid(error.to_string()))?;
        let hash = link.token_hash.clone();
        let result = self.write(move |tx| {
            let link = usable_link(tx, &hash, &settings)?;
            let mut row = if is_reset {
                record_reset(tx, &name)?;
                existing(tx, &name)?
            } else {
                check_unused(tx, &name)?;
                AccountRow { display_name, groups: link.groups.clone(), ..new_row(name, AccountKind::Local) }
            };
            tx.put_account_link(&AccountLinkRow { ended: true, ..link })?;
            put_with_password(tx, &mut row, &keys)?;
            let password_id = password_id(tx, &row.name)?;
            Ok((Account { password_id, ..Account::new(&row, &settings.clients)? }, row.version))
        });
        let (account, version) = result.await?;
        // The link is spent, so a slow poll must not be reported as a failure.
        drop(self.await_rooms(version).await);
        Ok(account)
    }

    /// The times at which a link last replaced an account's password, newest first.
    pub async fn password_resets(&self, name: &str) -> Result<Vec<UnixMs>> {
        let name = name.to_owned();
        self.read(move |db| resets(db, &name)).await
    }
}
