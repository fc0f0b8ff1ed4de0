//! The calls `rooms`, `log` and `export`. Any node can answer them from the store, whichever node owns a room.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jid::BareJid;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use warren_admin::{Error, ErrorKind, Reply};
use warren_model::ObjectName;
use warren_store::Reader;

use super::task::partition;
use super::{Context, Sink, Task};
use crate::inspect::{Catalog, Export, Listing, RoomLog};

/// The maximum number of concurrent `rooms` calls, each of which holds the whole room list in memory. Further calls
/// wait.
const MAX_ROOM_LISTINGS: usize = 2;
/// A `rooms` call fails if its client reads nothing for this long, because other `rooms` calls may be waiting for it.
const ROOM_LIST_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of configuration objects that `read_catalog` reads at a time. The event loop is blocked meanwhile.
const OBJECTS_PER_JOB: usize = 1000;
/// The time that a node has to list its loaded rooms.
const LOADED_ROOMS_TIMEOUT: Duration = Duration::from_secs(5);
/// How often `log --follow` polls for new entries.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(250);
/// How often `log --follow` checks that the room still exists, which costs more than a poll.
const EXISTENCE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Lists the rooms that one node has in memory.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct LoadedRooms {}

#[derive(Serialize, Deserialize)]
pub(super) struct Occupancy {
    local: usize,
    remote: usize,
}

impl Task for LoadedRooms {
    const NAME: &'static str = "loadedRooms";
    type Output = Vec<(BareJid, Occupancy)>;

    async fn run(self, context: &Arc<Context>) -> Result<Self::Output, Error> {
        let occupancy = |room: &warren_room::Room| {
            let (local, remote) = room.occupant_counts();
            (room.jid().clone(), Occupancy { local, remote })
        };
        context.on_loop(move |driver| driver.node().rooms().map(occupancy).collect()).await
    }
}

/// Answers `rooms`. The semaphore limits concurrent calls, because each call sorts the whole room list in memory.
pub(super) struct RoomListings(Semaphore);

impl RoomListings {
    pub fn new() -> Self {
        Self(Semaphore::new(MAX_ROOM_LISTINGS))
    }

    pub async fn list(&self, context: &Arc<Context>, out: &Sink) -> Result<(), Error> {
        let _permit = self.0.acquire().await.expect("the semaphore is never closed");
        let catalog = read_catalog(context).await?;
        let results = context.on_all(LoadedRooms {}, LOADED_ROOMS_TIMEOUT).await;
        let (reports, notes) = partition(results, "occupant counts of the rooms");
        let loaded: BTreeMap<_, _> = reports
            .iter()
            .flat_map(|(node, rooms)| rooms.iter().map(move |(room, occupancy)| (room, (node, occupancy))))
            .collect();
        for mut room in catalog.into_rooms() {
            if let Some((node, occupancy)) = loaded.get(&room.room) {
                room.node = Some((*node).clone());
                (room.local_occupants, room.remote_occupants) = (occupancy.local as u64, occupancy.remote as u64);
            }
            timeout(ROOM_LIST_STALL_TIMEOUT, out.send(Reply::Room(room))).await.map_err(|_| {
                Error::new(ErrorKind::Unavailable, "the client stopped reading the room list: run the command again")
            })?;
        }
        for note in notes {
            out.send(Reply::Note(note)).await;
        }
        Ok(())
    }
}

/// Lists the rooms that manifests declare and the rooms that are in the store. The declared rooms come from the event
/// loop's in-memory index, because reading them from the store would parse every manifest.
async fn read_catalog(context: &Context) -> Result<Catalog, Error> {
    let (mut catalog, mut after) = (Catalog::default(), None::<ObjectName>);
    loop {
        (catalog, after) = context
            .on_loop(move |driver| {
                let page = driver.node().registry().objects_after(after.as_ref()).take(OBJECTS_PER_JOB);
                let last = page.inspect(|object| catalog.add_declaration(object)).last();
                (catalog, last.map(|object| object.name.clone()))
            })
            .await?;
        if after.is_none() {
            break;
        }
    }
    let mut more = true;
    while more {
        let domain = context.domain()?.to_owned();
        let page =
            context.readers().run(move |store| catalog.add_stored_page(store, &domain).map(|more| (catalog, more)));
        (catalog, more) = page.await??;
    }
    Ok(catalog)
}

pub(super) async fn export(context: &Context, jid: BareJid, out: &Sink) -> Result<(), Error> {
    let url = context.store().clone();
    let export = context.readers().run(move |store| Export::open(store, &url, &jid)).await??;
    Cursor::new(export).send_remaining(context, out).await
}

pub(super) async fn log(
    context: &Context,
    room: BareJid,
    after: Option<u64>,
    since: Option<Timestamp>,
    text: Option<String>,
    follow: bool,
    out: &Sink,
) -> Result<(), Error> {
    let url = context.store().clone();
    let log =
        context.readers().run(move |store| RoomLog::open(store, &url, &room, after, since, text.as_deref())).await??;
    let log = Cursor::new(log);
    if follow { follow_log(context, &log, out).await } else { log.send_remaining(context, out).await }
}

/// Sends new log entries as they are committed. Polls the store, so it works whichever node owns the room. An outage of
/// the store pauses the output.
async fn follow_log(context: &Context, log: &Cursor<RoomLog>, out: &Sink) -> Result<(), Error> {
    let (mut next_check, mut is_paused) = (Instant::now() + EXISTENCE_CHECK_INTERVAL, false);
    loop {
        let mut result = log.send_remaining(context, out).await;
        let is_check_due = Instant::now() >= next_check;
        if is_check_due {
            next_check = Instant::now() + EXISTENCE_CHECK_INTERVAL;
        }
        if result.is_ok() {
            let refresh = move |log: &mut RoomLog, store: &mut dyn Reader| {
                if is_check_due || log.is_unused() { log.refresh(store) } else { Ok(()) }
            };
            result = log.step(context, refresh).await;
        }
        match result {
            Ok(()) => is_paused = false,
            Err(error) if error.kind != ErrorKind::Unavailable => return Err(error),
            Err(_) if is_paused => {}
            Err(error) => {
                is_paused = true;
                out.send(Reply::Note(format!("waiting for the store: {error}"))).await;
            }
        }
        sleep(FOLLOW_INTERVAL).await;
    }
}

/// A listing that borrows a store connection for each page, so that a slow client holds none.
struct Cursor<L>(Arc<Mutex<L>>);

impl<L: Listing + Send + 'static> Cursor<L> {
    fn new(listing: L) -> Self {
        Self(Arc::new(Mutex::new(listing)))
    }

    async fn step<T: Send + 'static>(
        &self,
        context: &Context,
        step: impl FnOnce(&mut L, &mut dyn Reader) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let listing = self.0.clone();
        context
            .readers()
            .run(move |store| step(&mut listing.lock().unwrap_or_else(PoisonError::into_inner), store))
            .await?
    }

    async fn send_remaining(&self, context: &Context, out: &Sink) -> Result<(), Error> {
        while let Some(page) = self.step(context, L::next_page).await? {
            for reply in page {
                out.send(reply).await;
            }
        }
        Ok(())
    }
}
