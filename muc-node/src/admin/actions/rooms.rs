//! The requests for one room.

use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_admin::{Delivery, Error, ErrorKind, Occupant, OnCall, Outcome, Reply, SiteDelivery};
use warren_model::Ban;
use warren_model::files::FileId;
use warren_node::admin::{OccupantSummary, Post, PostOutcome};
use warren_room::command::{Listing, OnCallSummary};

use super::execute::in_room;
use super::{calls, counted, outcome};
use crate::admin::api::{Context, Sink};

/// Other sites get three seconds to report on a message.
const DELIVERY_POLLS: u32 = 15;
const DELIVERY_POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn list_occupants(context: &Arc<Context>, room: &BareJid, out: &Sink) -> Result<(), Error> {
    let occupants = in_room(context, room, calls::occupants()).await?;
    for OccupantSummary { nick, sessions, role, affiliation, via } in occupants {
        let (role, affiliation) = (role.as_str().to_owned(), affiliation.as_str().to_owned());
        out.send(Reply::Occupant(Occupant { nick, sessions, role, affiliation, via })).await;
    }
    Ok(())
}

pub(super) async fn show_on_call(
    context: &Arc<Context>,
    room: &BareJid,
    call: calls::RoomCall<Option<OnCallSummary>>,
    out: &Sink,
) -> Result<(), Error> {
    let on_call = in_room(context, room, call).await?.map(|OnCallSummary { user, name }| OnCall {
        user: user.node().map(ToString::to_string),
        name: Some(name),
        address: Some(user),
    });
    out.send(Reply::OnCall(on_call.unwrap_or_default())).await;
    Ok(())
}

pub(super) async fn show_delivery(
    context: &Arc<Context>,
    room: &BareJid,
    id: Option<String>,
    out: &Sink,
) -> Result<(), Error> {
    let (id, mut report) = in_room(context, room, calls::delivery(id)).await?;
    for _ in 0..DELIVERY_POLLS {
        tokio::time::sleep(DELIVERY_POLL_INTERVAL).await;
        report = in_room(context, room, calls::delivery(Some(id.clone()))).await?.1;
        if report.as_ref().is_some_and(|report| !report.is_provisional()) {
            break;
        }
    }
    let too_slow = || Error::new(ErrorKind::Unavailable, "the store has not returned the message yet: try again");
    let report = report.ok_or_else(too_slow)?;
    let sites = report.sites.iter().map(|(site, state)| SiteDelivery {
        site: site.to_string(),
        state: state.name().to_owned(),
        link: state.link().map(str::to_owned),
        wait_seconds: state.wait_seconds(),
        file: state.file().map(str::to_owned),
    });
    out.send(Reply::Delivery(Delivery { id, sites: sites.collect(), partial: report.is_partial })).await;
    Ok(())
}

pub(super) async fn bans(context: &Arc<Context>, room: &BareJid) -> Result<Vec<Ban>, Error> {
    in_room(context, room, calls::bans()).await
}

pub(super) async fn kick(
    context: &Arc<Context>,
    room: &BareJid,
    user: &BareJid,
    reason: Option<String>,
) -> Result<Outcome, Error> {
    let impact = in_room(context, room, calls::kick(user, reason)).await?;
    Ok(outcome(format!("Removed {} of {user} from {room}.", counted(impact.sessions, "session")), impact))
}

pub(super) async fn ban(
    context: &Arc<Context>,
    room: &BareJid,
    user: &BareJid,
    reason: Option<String>,
) -> Result<Outcome, Error> {
    let impact = in_room(context, room, calls::ban(user, reason)).await?;
    let summary = if impact.changed {
        format!("Banned {user} from {room}, and removed {}.", counted(impact.sessions, "session"))
    } else {
        format!("{user} is already banned from {room}.")
    };
    Ok(outcome(summary, impact))
}

pub(super) async fn unban(context: &Arc<Context>, room: &BareJid, user: &BareJid) -> Result<Outcome, Error> {
    let impact = in_room(context, room, calls::unban(user)).await?;
    let summary = if impact.changed {
        format!("Lifted the ban of {user} in {room}.")
    } else {
        format!("{room} has no ban of {user}.")
    };
    Ok(outcome(summary, impact))
}

pub(super) async fn destroy(context: &Arc<Context>, room: &BareJid, reason: Option<String>) -> Result<Outcome, Error> {
    let impact = in_room(context, room, calls::destroy(reason)).await?;
    Ok(outcome(format!("Destroyed {room}, and removed {}.", counted(impact.sessions, "session")), impact))
}

pub(super) async fn announce(context: &Arc<Context>, room: &BareJid, text: String) -> Result<Outcome, Error> {
    let impact = in_room(context, room, calls::announce(text)).await?;
    let summary = if impact.changed {
        format!("Sent the announcement to {room}.")
    } else {
        format!("{room} has no occupants on this site, so the announcement was not sent.")
    };
    Ok(outcome(summary, impact))
}

/// Posts a webhook's message, on whichever node owns the room.
pub(crate) async fn post(context: &Arc<Context>, room: &BareJid, post: Post) -> Result<PostOutcome, Error> {
    in_room(context, room, calls::post(post)).await
}

/// Reads one page of a room's open alerts.
pub(crate) async fn alerts(context: &Arc<Context>, room: &BareJid, offset: usize) -> Result<Listing, Error> {
    in_room(context, room, calls::alerts(offset)).await
}

/// Acknowledges the alerts of a page as `user`. Returns whether that has changed anything.
pub(crate) async fn acknowledge(
    context: &Arc<Context>,
    room: &BareJid,
    user: &BareJid,
    scope: String,
) -> Result<bool, Error> {
    Ok(in_room(context, room, calls::acknowledge(user, scope)).await?.changed)
}

/// Has a room fetch one of its files from another site.
pub(crate) async fn fetch_file(context: &Arc<Context>, room: &BareJid, id: FileId) -> Result<(), Error> {
    in_room(context, room, calls::fetch_file(id)).await.map(drop)
}

/// Asks a room whether a direct user may read it.
pub(crate) async fn may_read(context: &Arc<Context>, room: &BareJid, user: &BareJid) -> Result<bool, Error> {
    in_room(context, room, calls::may_read(user)).await
}

/// Has a room start to audit its archive against the site `domain`.
pub(crate) async fn audit(context: &Arc<Context>, room: &BareJid, domain: &str) -> Result<(), Error> {
    in_room(context, room, calls::audit(domain)).await.map(drop)
}
