//! The call with which an administrator accepts a jump of the clock.

use jiff::Timestamp;
use warren_admin::{Error, ErrorKind, Outcome, Reply};
use warren_model::UnixMs;
use warren_model::clock_guard::{SiteTime, TOLERANCE};

use super::{Context, Sink};
use crate::clock;

/// Stores this node's time as the site's, if it agrees with `time`, which the administrator has read from another clock.
pub(super) async fn run(context: &Context, time: Timestamp, out: &Sink) -> Result<(), Error> {
    context.domain()?;
    let now = clock::wall();
    let stated = UnixMs(u64::try_from(time.as_millisecond()).unwrap_or_default());
    if now.since(stated).max(stated.since(now)) > TOLERANCE {
        let message = format!(
            "the clock of the node {} shows {now}, not {time}: correct that clock, or the time in the command",
            context.name()
        );
        return Err(Error::new(ErrorKind::Invalid, message));
    }
    let url = context.store().clone();
    let site_clock = context.health().clock().clone();
    let changed = site_clock.read().pause.is_some();
    let store = move || {
        url.accounts()?.write(|tx| tx.set_site_time(SiteTime::at(now)))?;
        anyhow::Ok(site_clock.sync(&url)?)
    };
    let result = tokio::task::spawn_blocking(store).await.unwrap_or_else(|panic| Err(panic.into()));
    result.map_err(|error| Error::new(ErrorKind::Unavailable, format!("cannot store the time: {error:#}")))?;
    let message =
        format!("The site trusts the time {now}. Each node whose clock agrees deletes by age within a minute.");
    out.send(Reply::Outcome(Outcome { changed, message, ..Outcome::default() })).await;
    Ok(())
}
