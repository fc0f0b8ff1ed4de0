//! The requests for all rooms of the service.

use std::sync::Arc;

use jid::BareJid;
use warren_admin::{Error, ErrorKind, Outcome};
use warren_model::Ban;
use warren_node::admin::Impact;

use super::calls::{self, NodeCall, RoomCall};
use super::execute::{here, on_all};
use super::{counted, outcome};
use crate::admin::api::Context;

pub(super) async fn bans(context: &Arc<Context>) -> Result<Vec<Ban>, Error> {
    here(context, calls::service_bans()).await
}

pub(super) async fn ban(context: &Arc<Context>, user: &BareJid, reason: Option<String>) -> Result<Outcome, Error> {
    let impact = change_bans(context, calls::ban_from_service(user, reason)).await?;
    let summary = if impact.changed {
        let (sessions, rooms) = (counted(impact.sessions, "session"), counted(impact.rooms, "room"));
        format!("Banned {user} from all rooms, and removed {sessions} from {rooms}.")
    } else {
        format!("{user} is already banned from all rooms.")
    };
    Ok(outcome(summary, impact))
}

pub(super) async fn unban(context: &Arc<Context>, user: &BareJid) -> Result<Outcome, Error> {
    let impact = change_bans(context, calls::unban_from_service(user)).await?;
    let summary = if impact.changed {
        format!("Lifted the ban of {user} from all rooms.")
    } else {
        format!("There is no ban of {user} from all rooms.")
    };
    Ok(outcome(format!("{summary} Bans in single rooms are unchanged."), impact))
}

pub(super) async fn kick(context: &Arc<Context>, user: &BareJid, reason: Option<String>) -> Result<Outcome, Error> {
    let impact = in_occupied_rooms(context, calls::kick(user, reason)).await?;
    if !impact.changed {
        return Err(Error::new(ErrorKind::NotFound, format!("{user} is in no room: `occupants` lists the addresses")));
    }
    let (sessions, rooms) = (counted(impact.sessions, "session"), counted(impact.rooms, "room"));
    Ok(outcome(format!("Removed {sessions} of {user} from {rooms}."), impact))
}

pub(super) async fn announce(context: &Arc<Context>, text: String) -> Result<Outcome, Error> {
    let impact = in_occupied_rooms(context, calls::announce(text)).await?;
    Ok(outcome(format!("Sent the announcement to {}.", counted(impact.rooms, "room")), impact))
}

/// Stores a change to the service-wide bans, and then tells all nodes to reload the bans. If a node fails to reload,
/// the result only gets a warning, because the change is already stored and the nodes also poll the store for bans.
async fn change_bans(context: &Arc<Context>, change: NodeCall<Impact>) -> Result<Impact, Error> {
    let mut total = here(context, change).await?;
    let (enforced, failures) = on_all(context, calls::reload_bans()).await;
    total.merge(enforced);
    total.notes.extend(failures.into_iter().map(|(node, error)| {
        format!(
            "Warning: the node {node} has not confirmed the change ({error}). It applies the change within seconds of \
             reaching the store."
        )
    }));
    Ok(total)
}

/// Runs a command in every occupied room. Fails if any node fails. The error then states in how many rooms the command
/// took effect.
async fn in_occupied_rooms(context: &Arc<Context>, call: RoomCall<Impact>) -> Result<Impact, Error> {
    let (total, failures) = on_all(context, calls::in_occupied_rooms(call)).await;
    match failures.first() {
        None => Ok(total),
        Some((_, error)) if error.kind == ErrorKind::Invalid => Err(error.clone()),
        Some((_, error)) => {
            let failures: Vec<_> =
                failures.iter().map(|(node, error)| format!("on the node {node}: {error}")).collect();
            let (rooms, failures) = (counted(total.rooms, "room"), failures.join("; and "));
            Err(Error::new(error.kind, format!("the command took effect in {rooms}, but failed {failures}")))
        }
    }
}
