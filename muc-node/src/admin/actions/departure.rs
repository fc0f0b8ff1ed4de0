//! Deletes an account together with its memberships, and releases its name once no site lists it any more.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use tokio::time::{Instant, sleep};
use warren_admin::{Error, ErrorKind};
use warren_model::RoomRows;
use warren_node::admin::Impact;
use warren_room::{departure_concerns, unconfirmed_departure};

use super::calls::{self, RoomCall};
use super::counted;
use super::execute::in_room;
use crate::accounts::ReservedName;
use crate::admin::api::Context;
use crate::store::queries::{has_messages_of, load_room, rooms};

/// How long `account release` waits for other sites. The rooms keep asking after it has ended.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
const CONFIRMATION_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the message of the outcome.
pub(crate) async fn delete(context: &Arc<Context>, name: &str) -> Result<String, Error> {
    let user = context.accounts()?.delete(name).await?;
    let rooms = counted(end_memberships(context, &user).await?, "room");
    Ok(format!(
        "Deleted the account {user}, and ended its private conversations and its membership of {rooms}. Its name stays \
         reserved until `account release`. Rooms keep its messages: `erase` removes them."
    ))
}

/// Returns the message of the outcome.
pub(crate) async fn release(context: &Arc<Context>, name: &str, force: bool) -> Result<String, Error> {
    let accounts = context.accounts()?;
    let ReservedName { jid: user, is_checked } = accounts.reserved_name(name).await?;
    let authored = rooms_with_messages(context, &user).await?;
    if authored > 0 && !force {
        let message = format!(
            "the name stays reserved, because a new account would count as the author of its messages in {}: run \
             `erase {user}` first, or add --force if the same person returns",
            counted(authored, "room")
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    // The deletion may have been interrupted, or somebody may have added the address to a room since.
    if !is_checked {
        end_memberships(context, &user).await?;
        accounts.record_release_check(&user).await?;
    }
    let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
    let mut waiting = unconfirmed(context, all_stored(context).await?, &user).await?;
    while !waiting.is_empty() && Instant::now() < deadline {
        sleep(CONFIRMATION_POLL_INTERVAL).await;
        waiting = unconfirmed(context, waiting.into_iter().map(|(room, _)| room).collect(), &user).await?;
    }
    let sites: BTreeSet<_> = waiting.iter().flat_map(|(_, peers)| peers).map(|peer| peer.domain().as_str()).collect();
    let sites = Vec::from_iter(sites).join(", ");
    if !waiting.is_empty() && !force {
        let message = format!(
            "the name stays reserved, because the memberships of {user} may not have ended yet on {sites}: repeat the \
             command when `peers` shows the link as up, or add --force to let a new account have them"
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    for (room, _) in &waiting {
        run(context, room, calls::abandon_departure(&user)).await?;
    }
    accounts.release(&user).await?;
    let unconfirmed = if waiting.is_empty() { String::new() } else { format!(", and its memberships on {sites}") };
    Ok(format!("Released the name {user}. A new account of that name gets what manifests grant to it{unconfirmed}."))
}

async fn rooms_with_messages(context: &Context, user: &BareJid) -> Result<u64, Error> {
    let domain = context.domain()?.to_owned();
    let mut count = 0;
    for room in context.read(move |store| rooms(store, &domain)).await? {
        let user = user.clone();
        count += u64::from(context.read(move |store| has_messages_of(store, room.id, &user)).await?);
    }
    Ok(count)
}

/// Returns the number of rooms that had `user` as a member.
async fn end_memberships(context: &Arc<Context>, user: &BareJid) -> Result<u64, Error> {
    let mut count = 0;
    for room in all_stored(context).await? {
        if inspect(context, &room, user, departure_concerns).await? {
            count += run(context, &room, calls::begin_departure(user)).await?;
        }
    }
    Ok(count)
}

/// Those of `rooms` that wait for other sites, each with the peers that have not confirmed.
async fn unconfirmed(
    context: &Context,
    rooms: Vec<BareJid>,
    user: &BareJid,
) -> Result<Vec<(BareJid, BTreeSet<BareJid>)>, Error> {
    let mut waiting = Vec::new();
    for room in rooms {
        let peers = inspect(context, &room, user, unconfirmed_departure).await?;
        if !peers.is_empty() {
            waiting.push((room, peers));
        }
    }
    Ok(waiting)
}

async fn all_stored(context: &Context) -> Result<Vec<BareJid>, Error> {
    let domain = context.domain()?.to_owned();
    Ok(context.read(move |store| rooms(store, &domain)).await?.into_iter().map(|room| room.jid).collect())
}

/// Applies `question` to a room's stored rows, so that a room which it does not concern is not loaded.
async fn inspect<T: Default + Send + 'static>(
    context: &Context,
    room: &BareJid,
    user: &BareJid,
    question: fn(&RoomRows, &BareJid) -> T,
) -> Result<T, Error> {
    let room = room.clone();
    let user = user.clone();
    context.read(move |store| Ok(load_room(store, &room)?.map_or_default(|rows| question(&rows, &user)))).await
}

/// Returns the number of changed rooms.
async fn run(context: &Arc<Context>, room: &BareJid, call: RoomCall<Impact>) -> Result<u64, Error> {
    match in_room(context, room, call).await {
        Ok(impact) => Ok(impact.rooms),
        Err(error) if error.kind == ErrorKind::NotFound => Ok(0),
        Err(error) => {
            let message = format!("the name is reserved, but {room} may still list it ({error}): repeat the command");
            Err(Error::new(error.kind, message))
        }
    }
}
