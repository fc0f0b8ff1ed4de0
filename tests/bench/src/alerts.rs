//! Alerts from their post to the room's list and to a real ntfy, on loopback and with default settings.

mod intake;
mod pages;
mod sender;
mod sites;

use anyhow::Result;

pub use self::sender::notification;
use crate::Bound;

/// Selects all measurements.
const ALL: &str = "alerts";
const STORM: &str = "alerts-storm";
const DELAY: &str = "alerts-delay";
const RATE: &str = "alerts-rate";
const OUTAGE: &str = "alerts-outage";
const MEMORY: &str = "alerts-memory";
pub const NAMES: [&str; 6] = [ALL, STORM, DELAY, RATE, OUTAGE, MEMORY];

/// Runs the named measurements.
pub fn bounds(names: &[String]) -> Result<Vec<Bound>> {
    let wanted = |name: &str| names.iter().any(|wanted| wanted == name || wanted == ALL);
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        // The outage is two minutes of waiting, which the shorter measurements use.
        let outage = async { if wanted(OUTAGE) { Box::pin(pages::after_outage()).await.map(Some) } else { Ok(None) } };
        let others = async {
            let mut bounds = Vec::new();
            if wanted(STORM) {
                bounds.extend(Box::pin(pages::in_storm()).await?);
            }
            if wanted(DELAY) {
                bounds.push(Box::pin(pages::beside_warnings()).await?);
            }
            if wanted(MEMORY) {
                bounds.extend(Box::pin(intake::memory()).await?);
            }
            Ok(bounds)
        };
        let (mut bounds, outage) = tokio::try_join!(others, outage)?;
        bounds.extend(outage);
        if wanted(RATE) {
            bounds.push(Box::pin(intake::rate()).await?);
        }
        Ok(bounds)
    })
}

/// Converts a count for a [`Bound`].
fn figure(count: usize) -> f64 {
    u32::try_from(count).map_or(f64::INFINITY, f64::from)
}
