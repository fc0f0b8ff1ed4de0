//! Erases a user while the service runs.
//!
//! The handler first searches each room's stored data for the user, without involving the event loop. If a room has
//! something to erase, the node that owns the room then rewrites its room log, one page at a time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use warren_admin::{Erased, Error, ErrorKind, Outcome, Progress, Reply, SiteErasure};
use warren_model::RoomId;
use warren_model::conversation::is_conversation;
use warren_node::admin::EraseStep;
use warren_room::erasure::Report;
use warren_store::{DESTROYED_DOMAIN, StoreError};

use super::calls::{self, Erasure};
use super::execute::{in_room, on_owner};
use crate::admin::api::{Context, Sink};
use crate::inspect::store_error;
use crate::store::erase::{Findings, Totals, UserSite, delete_files, site_progress, survey};
use crate::store::queries::{all_rooms, rooms, uploads};
use crate::store::staging::STAGING_DOMAIN;

/// The shortest time between two progress reports.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How long the command waits for other sites. The rooms keep asking after it has ended.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);
const CONFIRMATION_POLL_INTERVAL: Duration = Duration::from_millis(200);
const PURGE_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for the background deletion of destroyed rooms. It deletes millions of rows in this time.
const PURGE_TIMEOUT: Duration = Duration::from_mins(5);

/// Erases the user's data, or only reports it if `dry_run` is set. Sends one `Erased` for each room that has data about
/// the user.
pub(super) async fn erase(context: &Arc<Context>, user: &BareJid, dry_run: bool, out: &Sink) -> Result<Outcome, Error> {
    let domain = context.domain()?;
    let user_site = context.read({
        let user = user.clone();
        move |store| UserSite::of(store, &user)
    });
    let mut asked = Vec::new();
    let mut eraser = Eraser { context, user, user_site: user_site.await?, out, next_report: Instant::now() };
    let (mut totals, mut sessions) = (Totals::default(), 0);
    let uploader = user.clone();
    totals.add_uploads(context.read(move |store| uploads(store, &uploader)).await?.len());

    let all = context.read({
        let domain = domain.to_owned();
        move |store| all_rooms(store, &domain)
    });
    let all = all.await?;
    let room_count = all.len() as u64;
    for (done, room) in (0..).zip(all) {
        eraser.report_progress(done, room_count, "rooms").await;
        let Some(mut found) = eraser.survey(&room).await? else { continue };
        if dry_run {
            found.report.notes.extend((found.sessions > 0).then(|| "would be removed from the room".to_owned()));
        } else if found.has_changes || found.needs_request || found.sessions > 0 {
            let Some(report) = eraser.erase_from_room(&room).await.map_err(|error| interrupted(&room, &error))? else {
                continue;
            };
            sessions += found.sessions as u64;
            found = Findings { report, has_changes: true, ..found };
        }
        let has_asked = !dry_run && (found.needs_request || is_conversation(&room));
        match totals.add(room, found) {
            Some(erased) if has_asked => asked.push(erased),
            Some(erased) => out.send(Reply::Erased(erased)).await,
            None => {}
        }
    }
    totals.ensure_user(user, domain).map_err(|error| Error::new(ErrorKind::Invalid, error.to_string()))?;
    totals.add_account(context.accounts()?.erase(user, dry_run).await?);
    eraser.report_confirmations(asked).await?;
    let leftover_rooms = eraser.delete_leftover_rooms(dry_run).await?;
    if !dry_run {
        eraser.delete_files().await?;
    }
    let is_banned = context.read(|store| store.service_bans()).await?.get(user).is_some();
    Ok(Outcome { sessions, ..totals.outcome(user, leftover_rooms, is_banned, dry_run) })
}

fn interrupted(room: &BareJid, error: &Error) -> Error {
    Error::new(error.kind, format!("the erasure stopped at {room}, and continues there if it is repeated: {error}"))
}

struct Eraser<'a> {
    context: &'a Arc<Context>,
    user: &'a BareJid,
    user_site: UserSite,
    out: &'a Sink,
    next_report: Instant,
}

impl Eraser<'_> {
    async fn survey(&self, room: &BareJid) -> Result<Option<Findings>, Error> {
        let (room, user) = (room.clone(), self.user.clone());
        let user_site = self.user_site;
        let found = self.context.read(move |store| Ok(survey(store, &room, &user, user_site))).await?;
        found.map_err(|error| match error.downcast::<StoreError>() {
            Ok(error) => store_error(error),
            Err(error) => Error::new(ErrorKind::Invalid, error.to_string()),
        })
    }

    /// Has the room's node erase the user. Returns `None` if the room was destroyed after [`Self::survey`] searched it.
    async fn erase_from_room(&mut self, room: &BareJid) -> Result<Option<Report>, Error> {
        let mut step = Box::new(EraseStep::first(self.user.clone()));
        loop {
            step = match in_room(self.context, room, calls::erase(step)).await {
                Ok(Erasure::Continues(next)) => next,
                Ok(Erasure::Complete(report)) => return Ok(Some(report)),
                Err(error) if error.kind == ErrorKind::NotFound => return Ok(None),
                Err(error) => return Err(error),
            };
            let (done, total) = step.progress();
            self.report_progress(done, total, "entries").await;
        }
    }

    /// Reports the rooms that have asked other sites, after those have had a moment to respond.
    async fn report_confirmations(&self, asked: Vec<Erased>) -> Result<(), Error> {
        let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
        for mut erased in asked {
            loop {
                let room = erased.room.clone();
                let user = self.user.clone();
                erased.sites = self.context.read(move |store| site_progress(store, &room, &user)).await?;
                if Instant::now() >= deadline || erased.sites.values().all(|state| *state != SiteErasure::Pending) {
                    break;
                }
                sleep(CONFIRMATION_POLL_INTERVAL).await;
            }
            self.out.send(Reply::Erased(erased)).await;
        }
        Ok(())
    }

    /// Deletes the partial rooms that interrupted imports have left. Then waits until their data, and that of all rooms
    /// destroyed earlier, is purged from the store. Returns the total number of these rooms.
    async fn delete_leftover_rooms(&mut self, dry_run: bool) -> Result<usize, Error> {
        let staged = self.context.read(|store| rooms(store, STAGING_DOMAIN)).await?;
        let mut remaining = self.destroyed_rooms().await?;
        remaining.extend(staged.iter().map(|room| room.id));
        let count = remaining.len();
        if dry_run {
            return Ok(count);
        }
        for room in staged {
            on_owner(self.context, &room.jid, calls::delete_staged_room(&room.jid, room.id)).await?;
        }
        let deadline = Instant::now() + PURGE_TIMEOUT;
        loop {
            remaining = &remaining & &self.destroyed_rooms().await?;
            if remaining.is_empty() {
                return Ok(count);
            }
            if Instant::now() >= deadline {
                let message = "the user is erased from all rooms, but destroyed rooms are still being deleted: repeat \
                               the command later";
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
            self.report_progress((count - remaining.len()) as u64, count as u64, "destroyed rooms").await;
            sleep(PURGE_POLL_INTERVAL).await;
        }
    }

    async fn delete_files(&self) -> Result<(), Error> {
        let url = self.context.store().clone();
        let user = self.user.clone();
        let deleted = spawn_blocking(move || delete_files(&url, &user)).await.map_err(anyhow::Error::from).flatten();
        deleted.map_err(|error| {
            let message = format!("the user is erased from all rooms, but files remain ({error}): repeat the command");
            Error::new(ErrorKind::Unavailable, message)
        })
    }

    async fn destroyed_rooms(&self) -> Result<BTreeSet<RoomId>, Error> {
        let destroyed = self.context.read(|store| rooms(store, DESTROYED_DOMAIN)).await?;
        Ok(destroyed.into_iter().map(|room| room.id).collect())
    }

    async fn report_progress(&mut self, done: u64, total: u64, unit: &str) {
        if Instant::now() >= self.next_report {
            self.out.send(Reply::Progress(Progress { done, total: Some(total), unit: unit.to_owned() })).await;
            self.next_report = Instant::now() + PROGRESS_INTERVAL;
        }
    }
}
