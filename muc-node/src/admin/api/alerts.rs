//! The call `alerts`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_admin::{Alert, Error, ErrorKind, Reply};
use warren_room::command::{Listing, Row};

use super::task::partition;
use super::{Context, Sink, Task};
use crate::admin::actions;
use crate::admin::status::timestamp;

/// The time that a node has to name its rooms with open alerts.
const ROOMS_TIMEOUT: Duration = Duration::from_secs(5);

/// Lists one node's rooms that have open alerts. Such a room stays in memory.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct RoomsWithAlerts {}

impl Task for RoomsWithAlerts {
    const NAME: &'static str = "roomsWithAlerts";
    type Output = Vec<BareJid>;

    async fn run(self, context: &Arc<Context>) -> Result<Self::Output, Error> {
        let address = |room: &warren_room::Room| (room.alert_counts().open() > 0).then(|| room.jid().clone());
        context.on_loop(move |driver| driver.node().rooms().filter_map(address).collect()).await
    }
}

pub(super) async fn list(context: &Arc<Context>, room: Option<BareJid>, out: &Sink) -> Result<(), Error> {
    if let Some(room) = room {
        return list_room(context, &room, out).await;
    }
    // Unlike in other lists, a missing part is an error, because it would look like the absence of alerts.
    let (reports, failures) = partition(context.on_all(RoomsWithAlerts {}, ROOMS_TIMEOUT).await, "alerts");
    if let Some(failure) = failures.into_iter().next() {
        return Err(Error::new(ErrorKind::Unavailable, format!("{failure}: repeat the command, or name a room")));
    }
    for room in reports.into_iter().flat_map(|(_, rooms)| rooms).collect::<BTreeSet<_>>() {
        match list_room(context, &room, out).await {
            // The room has been destroyed meanwhile.
            Err(error) if error.kind == ErrorKind::NotFound => {}
            result => result?,
        }
    }
    Ok(())
}

async fn list_room(context: &Arc<Context>, room: &BareJid, out: &Sink) -> Result<(), Error> {
    // An alert that fires meanwhile shifts the later ones to the next page.
    let mut listed = BTreeSet::new();
    for offset in (0..).step_by(Listing::MAX_ROWS) {
        let Listing { counts, rows } = actions::alerts(context, room, offset).await?;
        for row in rows.into_iter().filter(|row| listed.insert(row.id)) {
            out.send(Reply::Alert(Box::new(convert(room, row)))).await;
        }
        if offset + Listing::MAX_ROWS >= counts.open() {
            break;
        }
    }
    Ok(())
}

fn convert(room: &BareJid, row: Row) -> Alert {
    Alert {
        room: room.clone(),
        id: row.id.to_string(),
        state: row.state.as_str().to_owned(),
        critical: row.pages,
        name: (!row.is_message).then_some(row.name),
        summary: row.summary,
        author: row.author,
        sites: row.sites,
        start: timestamp(row.start),
        last_heard: timestamp(row.heard),
        paged: row.paged,
        acknowledged_by: row.acknowledged_by.into_iter().map(|person| person.nick).collect(),
        message: row.message.map(String::from),
    }
}
