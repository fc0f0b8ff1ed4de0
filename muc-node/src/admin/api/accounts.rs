//! The handler of the administration requests that concern accounts. Any node can execute them, because the other
//! nodes learn of the changes from the store.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use warren_admin::grpc::Caller;
use warren_admin::{
    Account, AccountLink, AccountRequest, AppPassword, Error, ErrorKind, GuestLink, Outcome, Reply, Secret,
};
use warren_model::{ScramCredentials, UnixMs};
use warren_room::search::fold_name;

use super::{Context, Sink};
use crate::accounts::{self, AccountKind, AccountLinkRow, Accounts, LinkPurpose, LinkTerms, Token, WARNING_LABEL};
use crate::admin::actions::{departure, webhooks};

const PAGE_SIZE: usize = 500;

pub(super) async fn handle(
    context: &Arc<Context>,
    caller: &Caller,
    request: AccountRequest,
    out: &Sink,
) -> Result<(), Error> {
    let accounts = context.accounts()?;
    let (changed, message) = match request {
        AccountRequest::List => return list(accounts, None, String::new(), usize::MAX, out).await,
        AccountRequest::Search { text, after, max } => return list(accounts, Some(&text), after, max, out).await,
        AccountRequest::Get { user } => {
            out.send(describe(accounts, accounts.get(&user).await?)).await;
            return Ok(());
        }
        AccountRequest::Invite { user, mut groups, admin, lifetime_seconds } => {
            if admin {
                groups.insert(accounts.admin_group()?);
            }
            let link = accounts.invite(user.as_deref(), groups, terms(caller, lifetime_seconds)).await?;
            let warning = accounts.inherited_rights(link.0.account.as_deref()).await;
            (true, send_link(link, out).await + &warning)
        }
        AccountRequest::Reset { user, lifetime_seconds } => {
            (true, send_link(accounts.create_reset_link(&user, terms(caller, lifetime_seconds)).await?, out).await)
        }
        AccountRequest::Links => return list_links(accounts, out).await,
        AccountRequest::RevokeLink { id } => {
            accounts.revoke_account_link(id).await?;
            (true, format!("Revoked the link {id}."))
        }
        AccountRequest::Add { user, password_hash, groups } => {
            let account = accounts.add(&user, parse_hash(&password_hash)?, groups).await?;
            (
                true,
                format!("Created the account {}.{}", account.jid, accounts.inherited_rights(Some(&account.name)).await),
            )
        }
        AccountRequest::SetPassword { user, password_hash } => {
            accounts.set_password(&user, parse_hash(&password_hash)?).await?;
            (
                true,
                format!("Changed the password of {user}, and ended its sessions.{}", lost_pages(accounts, &user).await),
            )
        }
        AccountRequest::SetGroups { user, groups } => {
            let list = groups.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            let list = if list.is_empty() { "no group" } else { &list };
            (accounts.set_groups(&user, groups).await?, format!("{user} is a member of {list}."))
        }
        AccountRequest::Disable { user } => (accounts.set_disabled(&user, true).await?, format!("{user} is disabled.")),
        AccountRequest::Enable { user } => {
            let changed = accounts.set_disabled(&user, false).await?;
            (changed, format!("{user} is enabled.{}", lost_pages(accounts, &user).await))
        }
        AccountRequest::Unlink { user } => (
            accounts.unlink(&user).await?,
            format!("The next login with the name {user} takes over the account. Its app passwords are revoked."),
        ),
        AccountRequest::Delete { user } => (true, departure::delete(context, &user).await?),
        AccountRequest::Release { user, force } => (true, departure::release(context, &user, force).await?),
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
            let (link, url) = accounts.create_guest_link(room, terms(caller, lifetime_seconds), max_uses).await?;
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
        AccountRequest::Webhooks => return webhooks::list(context, out).await,
        AccountRequest::CreateWebhook { room, name, nick, urgency } => {
            (true, webhooks::create(context, &room, &name, nick, urgency, out).await?)
        }
        AccountRequest::RevokeWebhook { room, name } => (true, webhooks::revoke(context, &room, &name).await?),
    };
    out.send(Reply::Outcome(Outcome { changed, message, ..Outcome::default() })).await;
    Ok(())
}

/// A warning if the account has lost its ntfy topic, or nothing. The change has succeeded, so a failure is no error.
async fn lost_pages(accounts: &Accounts, user: &str) -> String {
    drop(accounts.await_changes().await);
    match accounts.get(user).await {
        Ok((account, _)) if accounts.has_lost_topic(&account.name) => {
            format!(
                "{WARNING_LABEL}ntfy pages {user} again only after they have turned it on anew on their account page."
            )
        }
        _ => String::new(),
    }
}

/// Sends up to `max` accounts whose names sort after `after`.
async fn list(
    accounts: &Accounts,
    search: Option<&str>,
    mut after: String,
    mut max: usize,
    out: &Sink,
) -> Result<(), Error> {
    let search = search.map(str::to_lowercase);
    while max > 0 {
        let mut page = accounts.list(after, PAGE_SIZE).await?;
        let Some((last, _)) = page.last() else { break };
        after = last.name.clone();
        page.retain(|(account, _)| search.as_ref().is_none_or(|text| is_match(account, text)));
        page.truncate(max);
        max -= page.len();
        for entry in page {
            out.send(describe(accounts, entry)).await;
        }
    }
    Ok(())
}

fn is_match(account: &accounts::Account, text: &str) -> bool {
    let mut fields = account.display_name.iter().chain(&account.groups).chain([&account.name]);
    let folded = fold_name(text);
    let has_text = |field: &String| field.contains(text) || !folded.is_empty() && fold_name(field).contains(&folded);
    account.kind != AccountKind::Guest && (account.jid.as_str() == text || fields.any(has_text))
}

fn describe(accounts: &Accounts, (account, refusal): (accounts::Account, Option<accounts::Error>)) -> Reply {
    let ntfy_ended = accounts.has_lost_topic(&account.name);
    let accounts::Account { jid: user, kind, display_name, groups, room, created_at, .. } = account;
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
    let created = timestamp(created_at);
    Reply::Account(Account {
        user,
        source: source.into(),
        state: state.into(),
        display_name,
        groups,
        room,
        created,
        ntfy_ended,
    })
}

fn terms(caller: &Caller, lifetime_seconds: u64) -> LinkTerms<'_> {
    let creator = match caller {
        Caller::Web { account } => Some(account),
        Caller::Local { .. } | Caller::Remote { .. } | Caller::Team { .. } => None,
    };
    LinkTerms { lifetime: Duration::from_secs(lifetime_seconds), creator }
}

/// Sends the URL of a new link, and returns the message of the outcome.
async fn send_link((link, url): (AccountLinkRow, Token), out: &Sink) -> String {
    out.send(Reply::Secret(Secret(url.expose().to_owned()))).await;
    let kind = if link.purpose == LinkPurpose::Reset { "reset" } else { "sign-up" };
    let unnamed = if link.purpose == LinkPurpose::FirstAdmin { "the first administrator" } else { "an administrator" };
    let holder = link.account.as_deref().unwrap_or(unnamed);
    let groups = Vec::from_iter(link.groups).join(", ");
    let groups = if groups.is_empty() { groups } else { format!(", as a member of {groups}") };
    let expires = timestamp(link.expires_at).strftime("%Y-%m-%dT%H:%MZ");
    format!("Created the {kind} link {} for {holder}{groups}. It works once, until {expires}.", link.id)
}

async fn list_links(accounts: &Accounts, out: &Sink) -> Result<(), Error> {
    for AccountLinkRow { id, purpose, account, groups, created_by, expires_at, .. } in accounts.account_links().await? {
        let purpose = match purpose {
            LinkPurpose::SignUp => "sign-up",
            LinkPurpose::FirstAdmin => "first-admin",
            LinkPurpose::Reset => "reset",
        };
        let expires = timestamp(expires_at);
        let link = AccountLink { id, purpose: purpose.into(), account, groups, created_by, expires };
        out.send(Reply::AccountLink(link)).await;
    }
    Ok(())
}

fn parse_hash(hash: &Secret) -> Result<ScramCredentials, Error> {
    warren_crds::password::parse_hash(&hash.0).ok_or_else(|| {
        Error::new(ErrorKind::Invalid, "the password hash is malformed: use a client of the node's release")
    })
}

fn timestamp(time: UnixMs) -> Timestamp {
    time.0.try_into().ok().and_then(|millis| Timestamp::from_millisecond(millis).ok()).unwrap_or(Timestamp::MAX)
}
