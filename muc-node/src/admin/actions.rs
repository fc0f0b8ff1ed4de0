//! The handlers of the administration requests that act on running rooms.
//!
//! A handler runs on the node that received the request. It translates the request into commands for the node's state
//! machine ([`warren_node::admin`]), sends them to the nodes that own the rooms, and describes the result for the
//! administrator.

mod calls;
pub(crate) mod departure;
mod erase;
mod execute;
mod recover;
mod reload;
mod rooms;
mod service;
pub(crate) mod webhooks;

use std::sync::Arc;

use jid::{BareJid, NodeRef};
use warren_admin::{Error, ErrorKind, Outcome, Reply, Request};
use warren_model::Ban;
use warren_node::admin::Impact;

pub(crate) use self::execute::Execute;
pub(crate) use self::reload::reload;
pub(crate) use self::rooms::{acknowledge, alerts, audit, fetch_file, may_read, post};
use super::api::{Context, Sink};

/// Handles `Occupants`, `OnCall`, `HandOver`, `Delivery`, `Bans`, `Kick`, `Ban`, `Unban`, `Destroy`, `Announce`,
/// `Erase`, `Recover` and `EndRecovery`.
pub(crate) async fn handle(context: &Arc<Context>, request: Request, out: &Sink) -> Result<(), Error> {
    let given = |reason: Option<String>| reason.filter(|reason| !reason.is_empty());
    let outcome = match request {
        Request::Occupants { room } => return rooms::list_occupants(context, &room, out).await,
        Request::OnCall { room } => return rooms::show_on_call(context, &room, calls::on_call(), out).await,
        Request::HandOver { room, user } => {
            return rooms::show_on_call(context, &room, calls::hand_over(user), out).await;
        }
        Request::Delivery { room, id } => return rooms::show_delivery(context, &room, id, out).await,
        Request::Recover { trust, release, former_hub } => recover::start(context, trust, release, former_hub).await,
        Request::EndRecovery => recover::end(context).await,
        Request::Bans { room } => {
            let bans = match &room {
                Some(room) => rooms::bans(context, room).await?,
                None => service::bans(context).await?,
            };
            for Ban { jid: user, reason } in bans {
                out.send(Reply::Ban(warren_admin::Ban { user, room: room.clone(), reason })).await;
            }
            return Ok(());
        }
        Request::Kick { room: Some(room), user, reason } => rooms::kick(context, &room, &user, given(reason)).await,
        Request::Kick { room: None, user, reason } => service::kick(context, &user, given(reason)).await,
        Request::Ban { room, user, reason } => ban(context, room.as_ref(), &user, given(reason)).await,
        Request::Unban { room: Some(room), user } => rooms::unban(context, &room, &user).await,
        Request::Unban { room: None, user } => service::unban(context, &user).await,
        Request::Announce { room: Some(room), text } => rooms::announce(context, &room, text).await,
        Request::Announce { room: None, text } => service::announce(context, text).await,
        Request::Destroy { room, reason } => rooms::destroy(context, &room, given(reason)).await,
        Request::Erase { user, dry_run } => erase::erase(context, &user, dry_run, out).await,
        other => Err(Error::new(ErrorKind::Internal, format!("{} is not an action on rooms", other.name()))),
    };
    out.send(Reply::Outcome(outcome?)).await;
    Ok(())
}

async fn ban(
    context: &Arc<Context>,
    room: Option<&BareJid>,
    user: &BareJid,
    reason: Option<String>,
) -> Result<Outcome, Error> {
    let mut outcome = match room {
        Some(room) => rooms::ban(context, room, user, reason).await?,
        None => service::ban(context, user, reason).await?,
    };
    if let Some(warning) = misspelling(context, user).await {
        outcome.message = format!("{} Warning: {warning}", outcome.message);
    }
    Ok(outcome)
}

/// Explains why a ban probably misses the direct user whom it is meant for. The ban is stored anyway, because the
/// account may be created later. For the same reason, a failed lookup is no error.
async fn misspelling(context: &Context, banned: &BareJid) -> Option<String> {
    let users = context.domains().await.ok()?.users?;
    let domain = banned.domain().as_str();
    match banned.node().map(NodeRef::as_str) {
        Some(name) if domain == users && name != "*" && !has_account(context, name).await? => {
            Some(format!("there is no account {banned}. `account list` shows the names."))
        }
        None if has_account(context, domain).await? => {
            Some(format!("{domain} was taken for a domain. To ban the account of that name, write {domain}@{users}."))
        }
        _ => None,
    }
}

/// Returns `None` if the accounts cannot be read.
async fn has_account(context: &Context, name: &str) -> Option<bool> {
    match context.accounts().ok()?.app_passwords(name).await.map_err(Error::from) {
        Ok(_) => Some(true),
        Err(error) => (error.kind == ErrorKind::NotFound).then_some(false),
    }
}

/// Builds an outcome whose message is `summary`, followed by the notes of `impact`.
fn outcome(summary: String, impact: Impact) -> Outcome {
    let Impact { changed, rooms, sessions, notes } = impact;
    let sentences: Vec<String> = std::iter::once(summary).chain(notes).collect();
    Outcome { changed, rooms, sessions, message: sentences.join(" ") }
}

/// Formats a count with a noun that has a regular plural.
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
