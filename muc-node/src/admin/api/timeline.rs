//! The call `timeline`, which any node answers from the store.

use std::sync::Arc;

use jid::BareJid;
use jiff::Timestamp;
use tokio::sync::Semaphore;
use warren_admin::{Error, ErrorKind, Event, Reply};
use warren_model::UnixMs;
use warren_room::timeline::{Cursor, Timeline};

use super::{Context, Sink};
use crate::admin::status::timestamp;
use crate::inspect::{first_position, store_error};
use crate::store::queries::{load_room, next_page};

/// Each call sorts the room's alerts in memory. Further calls wait.
const MAX_CALLS: usize = 2;

pub(super) struct Timelines(Semaphore);

impl Timelines {
    pub fn new() -> Self {
        Self(Semaphore::new(MAX_CALLS))
    }

    pub async fn read(
        &self,
        context: &Arc<Context>,
        room: BareJid,
        (from, to): (Timestamp, Timestamp),
        cursor: Option<&str>,
        out: &Sink,
    ) -> Result<(), Error> {
        let cursor = cursor.map(str::parse::<Cursor>).transpose().map_err(|why| Error::new(ErrorKind::Invalid, why))?;
        let _permit = self.0.acquire().await.expect("the semaphore is never closed");
        let readers = context.readers();
        let missing = Error::new(ErrorKind::NotFound, format!("there is no room {room}"));
        let rows = readers.run(move |store| load_room(store, &room)).await?.map_err(store_error)?.ok_or(missing)?;
        let id = rows.room.id;
        let millis = |time: Timestamp| UnixMs(time.as_millisecond().try_into().unwrap_or(0));
        let mut timeline = Timeline::new(millis(from), millis(to), cursor);
        let since = timeline.needs_log_since();
        let first = readers.run(move |store| first_position(store, id, since)).await??;
        let mut position = Some(warren_model::Seq(first.0.saturating_sub(1)));
        // Each page borrows a connection, so that a long period does not delay other calls.
        while let Some(mut after) = position {
            let read = readers.run(move |store| {
                let page = next_page(store, id, &mut after).map_err(store_error)?;
                let position = page.is_some().then_some(after);
                for row in page.into_iter().flatten() {
                    timeline.add(row);
                }
                Ok::<_, Error>((timeline, position))
            });
            (timeline, position) = read.await??;
        }
        let (events, next) = readers.run(move |_| timeline.finish()).await?;
        let events = events.into_iter().map(|event| Event {
            time: timestamp(event.time).unwrap_or(Timestamp::MAX),
            kind: event.kind.to_owned(),
            author: event.author,
            text: event.text,
            alerts: event.alerts,
            people: event.people,
        });
        let next = next.map(|cursor| cursor.to_string());
        out.send(Reply::Timeline(warren_admin::Timeline { events: events.collect(), next })).await;
        Ok(())
    }
}
