//! The commands for accounts, app passwords and guest links.

mod args;

use anyhow::{Context, anyhow, ensure};
use jiff::Timestamp;
use serde::Serialize;
use warren_admin::{
    Account, AccountLink, AccountRequest, AppPassword, GuestLink, Outcome, Reply, Request, Secret, Service,
};
use warren_crds::password::{self, MAX_PASSWORD_BYTES, MIN_PASSWORD_CHARS, SALT_BYTES};

use self::args::UserArgs;
pub use self::args::{AccountCommand, AppPasswordCommand, GuestLinkCommand};
use crate::Output;
use crate::call::{Call, INCOMPLETE, variant};
use crate::change::apply;
use crate::console::Console;
use crate::list::{or_dash, print};

pub async fn account(command: &AccountCommand, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let set = |groups: &[String]| groups.iter().cloned().collect();
    let (request, output) = match command.clone() {
        AccountCommand::List(output) => return list_accounts(output, service, console).await,
        AccountCommand::Invite { name: user, groups, admin, expires: lifetime_seconds, output } => {
            let request = AccountRequest::Invite { user, groups: set(&groups), admin, lifetime_seconds };
            return create(request, output, service, console).await;
        }
        AccountCommand::Reset { user: UserArgs { name: user, output }, expires: lifetime_seconds } => {
            return create(AccountRequest::Reset { user, lifetime_seconds }, output, service, console).await;
        }
        AccountCommand::Links(output) => return list_links(output, service, console).await,
        AccountCommand::RevokeLink { id, output } => (AccountRequest::RevokeLink { id }, output),
        AccountCommand::Hash { name, groups } => return print_secret_line(&name, &groups, console),
        AccountCommand::Add { user: UserArgs { name: user, output }, groups } => {
            (AccountRequest::Add { user, password_hash: read_password(console)?, groups: set(&groups) }, output)
        }
        AccountCommand::SetPassword(UserArgs { name: user, output }) => {
            (AccountRequest::SetPassword { user, password_hash: read_password(console)? }, output)
        }
        AccountCommand::SetGroups { user: UserArgs { name: user, output }, groups, .. } => {
            (AccountRequest::SetGroups { user, groups: set(&groups) }, output)
        }
        AccountCommand::Disable(UserArgs { name: user, output }) => (AccountRequest::Disable { user }, output),
        AccountCommand::Enable(UserArgs { name: user, output }) => (AccountRequest::Enable { user }, output),
        AccountCommand::Unlink(UserArgs { name: user, output }) => (AccountRequest::Unlink { user }, output),
        AccountCommand::Delete { user: UserArgs { name: user, output }, yes } => {
            if !yes {
                console.confirm(&format!(
                    "Deleting {user} permanently deletes its credentials and data, and ends its memberships."
                ))?;
            }
            (AccountRequest::Delete { user }, output)
        }
        AccountCommand::Release { user: UserArgs { name: user, output }, force } => {
            (AccountRequest::Release { user, force }, output)
        }
    };
    apply(Request::Accounts(request), output, service, console).await
}

pub fn print_secret_line(name: &str, groups: &[String], console: &mut Console) -> anyhow::Result<()> {
    let Secret(hash) = read_password(console)?;
    let line = warren_crds::validate::account_line(name, &groups.iter().cloned().collect(), &hash);
    console.line(line.map_err(|problem| anyhow!(problem))?)
}

/// Reads a password and hashes it, so that it never leaves this process.
fn read_password(console: &mut Console) -> anyhow::Result<Secret> {
    let password = console.read_new_password()?;
    ensure!(
        password.chars().count() >= MIN_PASSWORD_CHARS && password.len() <= MAX_PASSWORD_BYTES,
        "a password needs at least {MIN_PASSWORD_CHARS} characters and at most {MAX_PASSWORD_BYTES} bytes: type it at \
         the prompt, or pass it on standard input"
    );
    let mut salt = [0; SALT_BYTES];
    getrandom::fill(&mut salt).context("cannot get random bytes from the operating system")?;
    let hash = password::hash(&password, &salt)?;
    Ok(Secret(password::format_hash(&hash)))
}

pub fn minute(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%MZ").to_string()
}

async fn list_accounts(output: Output, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let accounts =
        Call::start(service, Request::Accounts(AccountRequest::List)).all(console, variant!(Account)).await?;
    let row = |account: &Account| {
        let groups = account.groups.iter().map(String::as_str).collect::<Vec<_>>().join(",");
        [
            account.user.to_string(),
            account.source.clone(),
            account.state.clone(),
            minute(account.created),
            or_dash((!groups.is_empty()).then_some(groups)),
            account.display_name.clone().unwrap_or_default(),
        ]
    };
    let header = ["JID", "SOURCE", "STATE", "CREATED", "GROUPS", "NAME"];
    print(&accounts, header, row, "the service has no accounts", output, console)
}

async fn list_links(output: Output, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let call = Call::start(service, Request::Accounts(AccountRequest::Links));
    let links = call.all(console, variant!(AccountLink)).await?;
    let row = |link: &AccountLink| {
        [
            link.id.to_string(),
            link.purpose.clone(),
            or_dash(link.account.as_ref()),
            minute(link.expires),
            or_dash(link.created_by.as_ref()),
            link.groups.iter().map(String::as_str).collect::<Vec<_>>().join(","),
        ]
    };
    let header = ["ID", "PURPOSE", "ACCOUNT", "EXPIRES", "CREATED-BY", "GROUPS"];
    print(&links, header, row, "the service has no sign-up or reset links", output, console)
}

pub async fn app_password(
    command: &AppPasswordCommand,
    service: &dyn Service,
    console: &mut Console,
) -> anyhow::Result<()> {
    match command.clone() {
        AppPasswordCommand::List(UserArgs { name, output }) => {
            let request = Request::Accounts(AccountRequest::AppPasswords { user: name.clone() });
            let passwords = Call::start(service, request).all(console, variant!(AppPassword)).await?;
            let row = |password: &AppPassword| {
                let last_used = or_dash(password.last_used.map(minute));
                [password.id.to_string(), minute(password.created), last_used, password.label.clone()]
            };
            let if_empty = format!("{name} has no app passwords");
            print(&passwords, ["ID", "CREATED", "LAST-USED", "LABEL"], row, &if_empty, output, console)
        }
        AppPasswordCommand::Create { user: UserArgs { name: user, output }, label } => {
            create(AccountRequest::CreateAppPassword { user, label }, output, service, console).await
        }
        AppPasswordCommand::Revoke { user: UserArgs { name: user, output }, id } => {
            apply(Request::Accounts(AccountRequest::RevokeAppPassword { user, id }), output, service, console).await
        }
    }
}

pub async fn guest_link(
    command: &GuestLinkCommand,
    service: &dyn Service,
    console: &mut Console,
) -> anyhow::Result<()> {
    match command.clone() {
        GuestLinkCommand::List(output) => {
            let call = Call::start(service, Request::Accounts(AccountRequest::GuestLinks));
            let links = call.all(console, variant!(GuestLink)).await?;
            let row = |link: &GuestLink| {
                [
                    link.id.to_string(),
                    link.room.to_string(),
                    minute(link.expires),
                    format!("{}/{}", link.uses, link.max_uses),
                ]
            };
            print(&links, ["ID", "ROOM", "EXPIRES", "USED"], row, "the service has no guest links", output, console)
        }
        GuestLinkCommand::Create { room, expires: lifetime_seconds, max_uses, output } => {
            create(AccountRequest::CreateGuestLink { room, lifetime_seconds, max_uses }, output, service, console).await
        }
        GuestLinkCommand::Revoke { id, output } => {
            apply(Request::Accounts(AccountRequest::RevokeGuestLink { id }), output, service, console).await
        }
    }
}

/// The JSON output of a command that creates a secret.
#[derive(Serialize)]
struct Created {
    secret: Secret,
    outcome: Outcome,
}

/// Prints only the new secret on standard output, so that a script can capture it.
pub async fn create(
    request: AccountRequest,
    output: Output,
    service: &dyn Service,
    console: &mut Console,
) -> anyhow::Result<()> {
    let (mut call, mut secret, mut outcome) = (Call::start(service, Request::Accounts(request)), None, None);
    while let Some(reply) = call.next(console).await? {
        match reply {
            Reply::Secret(value) => secret = Some(value),
            Reply::Outcome(value) => outcome = Some(value),
            _ => {}
        }
    }
    let (secret, outcome) = secret.zip(outcome).context(INCOMPLETE)?;
    if output.is_json() {
        return console.json(&Created { secret, outcome });
    }
    console.line(secret.0)?;
    console.note(outcome.message)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{Fixture, try_parse};

    fn done() -> Fixture {
        Fixture::replying([json!({"outcome": {"changed": true, "message": "Done."}})])
    }

    #[tokio::test]
    async fn password_is_confirmed_and_only_its_hash_is_sent() {
        let run = done().on_terminal("correct horse\ncorrect horse\n").run("account add ann --groups a,b").await;
        let [Request::Accounts(AccountRequest::Add { password_hash, groups, .. })] = &run.requests[..] else {
            panic!("{run:?}");
        };
        let hash = password::parse_hash(&password_hash.0).unwrap();
        assert_eq!((password::hash("correct horse", &hash.salt), groups.len()), (Ok(hash), 2));
        assert!(!format!("{run:?}").contains(&password_hash.0) && !run.error.contains("horse"));

        for (typed, problem) in [
            ("correct horse\ncorrect house\n", "differ"),
            ("short\nshort\n", "at least 8"),
            ("סיסמה1234\nסיסמה1234\n", "text direction"),
        ] {
            let run = done().on_terminal(typed).run("account set-password ann").await;
            assert!(run.failure().contains(problem) && run.requests.is_empty(), "{run:?}");
        }
        assert!(
            try_parse("account add ann secret").is_err() && try_parse("account add ann --password secret").is_err()
        );
    }

    #[tokio::test]
    async fn hash_prints_a_line_for_the_secret_without_calling_a_node() {
        let run = done().on_terminal("correct horse\ncorrect horse\n").run("account hash ann --groups sre").await;
        assert!(run.output.starts_with("ann(sre):$scram$10000$") && run.requests.is_empty(), "{run:?}");
    }

    #[tokio::test]
    async fn removing_an_account_or_all_its_groups_must_be_explicit() {
        assert!(try_parse("account set-groups ann").is_err() && try_parse("account set-groups ann --none").is_ok());
        assert!(done().run("account delete ann").await.requests.is_empty());
        assert!(done().run("account delete ann --yes").await.succeeded());
    }

    #[tokio::test]
    async fn new_link_is_alone_on_standard_output() {
        let replies =
            [json!({"secret": "https://chat.example.org/invite/x"}), json!({"outcome": {"message": "Done."}})];
        let run = Fixture::replying(replies).run("guest-link create r@b.lit --expires 2h").await;
        assert_eq!((&*run.output, &*run.error), ("https://chat.example.org/invite/x\n", "warren: Done.\n"));
        let request =
            AccountRequest::CreateGuestLink { room: "r@b.lit".parse().unwrap(), lifetime_seconds: 7200, max_uses: 25 };
        assert_eq!(run.requests, [Request::Accounts(request)]);
    }
}
