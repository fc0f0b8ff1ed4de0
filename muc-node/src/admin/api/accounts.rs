//! The handler of the administration requests that concern accounts. Any node can execute them, because the other
//! nodes learn of the changes from the store.

use std::time::Duration;

use jiff::Timestamp;
use warren_admin::{Account, AccountRequest, AppPassword, Error, ErrorKind, GuestLink, Outcome, Reply, Secret};
use warren_model::{ScramCredentials, UnixMs};

use super::{Context, Sink};
use crate::accounts::{self, AccountKind, Accounts};

const PAGE_SIZE: usize = 500;

pub(super) async fn handle(context: &Context, request: AccountRequest, out: &Sink) -> Result<(), Error> {
    let accounts = context.accounts()?;
    let (changed, message) = match request {
        AccountRequest::List => return list(accounts, out).await,
        AccountRequest::Add { user, password_hash, groups } => {
            let account = accounts.add(&user, parse_hash(&password_hash)?, groups).await?;
            (true, format!("Created the account {}.", account.jid))
        }
        AccountRequest::SetPassword { user, password_hash } => {
            accounts.set_password(&user, parse_hash(&password_hash)?).await?;
            (true, format!("Changed the password of {user}, and ended its sessions."))
        }
        AccountRequest::SetGroups { user, groups } => {
            let list = groups.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            let list = if list.is_empty() { "no group" } else { &list };
            (accounts.set_groups(&user, groups).await?, format!("{user} is a member of {list}."))
        }
        AccountRequest::Disable { user } => (accounts.set_disabled(&user, true).await?, format!("{user} is disabled.")),
        AccountRequest::Enable { user } => (accounts.set_disabled(&user, false).await?, format!("{user} is enabled.")),
        AccountRequest::Unlink { user } => (
            accounts.unlink(&user).await?,
            format!("The next login with the name {user} takes over the account. Its app passwords are revoked."),
        ),
        AccountRequest::Delete { user } => {
            let accounts::Account { jid, kind, .. } = accounts.delete(&user).await?;
            let mut message = format!(
                "Deleted the account {jid}. Rooms keep its messages and the affiliations that name it, which a new \
                 account of that name would get: `erase` removes them. Its private conversations have ended."
            );
            if kind == AccountKind::Oidc {
                message.push_str(" The user's next login through the identity provider creates the account again.");
            }
            (true, message)
        }
        AccountRequest::AppPasswords { user } => {
            for accounts::AppPassword { id, label, created_at, last_used_at } in accounts.app_passwords(&user).await? {
                let (created, last_used) = (timestamp(created_at), last_used_at.map(timestamp));
                out.send(Reply::AppPassword(AppPassword { id, label, created, last_used })).await;
            }
            return Ok(());
        }
        AccountRequest::CreateAppPassword { user, label } => {
            let password = accounts.create_app_password(&user, &label).await?;
            out.send(Reply::Secret(Secret(password.expose().to_owned()))).await;
            (true, format!("Created an app password for {user}. It cannot be shown again."))
        }
        AccountRequest::RevokeAppPassword { user, id } => {
            accounts.revoke_app_password(&user, id).await?;
            (true, format!("Revoked the app password {id} of {user}."))
        }
        AccountRequest::GuestLinks => {
            for accounts::GuestLink { id, room, expires_at, uses, max_uses } in accounts.guest_links().await? {
                out.send(Reply::GuestLink(GuestLink { id, room, expires: timestamp(expires_at), uses, max_uses }))
                    .await;
            }
            return Ok(());
        }
        AccountRequest::CreateGuestLink { room, lifetime_seconds, max_uses } => {
            let (link, url) = accounts.create_guest_link(room, Duration::from_secs(lifetime_seconds), max_uses).await?;
            out.send(Reply::Secret(Secret(url.expose().to_owned()))).await;
            let accounts::GuestLink { id, room, expires_at, .. } = link;
            let expires = timestamp(expires_at).strftime("%Y-%m-%dT%H:%MZ");
            (
                true,
                format!("Created the guest link {id} for {room}. It expires at {expires}, and cannot be shown again."),
            )
        }
        AccountRequest::RevokeGuestLink { id } => {
            let guests = accounts.revoke_guest_link(id).await?;
            (true, format!("Revoked the guest link {id}. Guests who lose their access: {guests}."))
        }
    };
    out.send(Reply::Outcome(Outcome { changed, message, ..Outcome::default() })).await;
    Ok(())
}

async fn list(accounts: &Accounts, out: &Sink) -> Result<(), Error> {
    let mut after = String::new();
    loop {
        let page = accounts.list(after, PAGE_SIZE).await?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        after = last.name.clone();
        for (accounts::Account { jid: user, kind, display_name, groups, room, created_at, .. }, refusal) in page {
            let source = match kind {
                AccountKind::Local => "local",
                AccountKind::Declared => "secret",
                AccountKind::Oidc => "oidc",
                AccountKind::Guest => "guest",
            };
            let state = match refusal {
                None => "active",
                Some(accounts::Error::Expired(_)) => "expired",
                Some(_) => "disabled",
            };
            let (source, state, created) = (source.to_owned(), state.to_owned(), timestamp(created_at));
            out.send(Reply::Account(Account { user, source, state, display_name, groups, room, created })).await;
        }
    }
}

fn parse_hash(hash: &Secret) -> Result<ScramCredentials, Error> {
    warren_crds::password::parse_hash(&hash.0).ok_or_else(|| {
        Error::new(ErrorKind::Invalid, "the password hash is malformed: use a client of the node's release")
    })
}

fn timestamp(time: UnixMs) -> Timestamp {
    time.0.try_into().ok().and_then(|millis| Timestamp::from_millisecond(millis).ok()).unwrap_or(Timestamp::MAX)
}
