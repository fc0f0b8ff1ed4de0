//! How long a room says nothing when a node is killed.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::load::Numbers;
use crate::site::{Heard, Site, message};

/// Between two messages to the room that is looked at; as often one goes to another room.
const EVERY: Duration = Duration::from_millis(10);
/// From the moment that all is well until the kill; each time a little more.
const BEFORE: Duration = Duration::from_millis(300);
const LATER: Duration = Duration::from_millis(37);
/// Longer than any gap may be.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The room that is looked at.
const WATCHED: u32 = 0;

/// Kills the node with the link so often and starts it again. The gaps in order of length.
pub fn kills(site: &mut Site, rooms: u32, numbers: &mut Numbers, times: u32) -> Result<Vec<Duration>> {
    let mut gaps = Vec::new();
    for time in 0..times {
        let owner = site.owner()?;
        let mut talk = Talk { site, others: rooms, numbers };
        talk.until(BEFORE + LATER * time, |_| false)?;
        talk.site.nodes[owner].kill9()?;
        let killed = Instant::now();
        talk.site.link_again()?;
        // What was sent before may have been reflected before.
        let after = talk.numbers.next();
        let said = talk.until(TIMEOUT, |heard| heard.room == WATCHED && heard.n > after)?;
        let said = said.with_context(|| format!("the room says nothing for {TIMEOUT:?} after a kill"))?;
        gaps.push(said.saturating_duration_since(killed));
        site.nodes[owner].start_again()?;
    }
    ensure!(!gaps.is_empty(), "nobody was killed");
    gaps.sort();
    Ok(gaps)
}

/// Light load.
struct Talk<'a> {
    site: &'a mut Site,
    others: u32,
    numbers: &'a mut Numbers,
}

impl Talk<'_> {
    /// For so long, or until something is heard that is waited for: when it was.
    fn until(&mut self, most: Duration, is_it: impl Fn(&Heard) -> bool) -> Result<Option<Instant>> {
        let begin = Instant::now();
        let mut next = begin;
        while begin.elapsed() < most {
            let mut out = String::new();
            let n = self.numbers.next();
            message(&mut out, WATCHED, n);
            message(&mut out, u32::try_from(n % u64::from(self.others))?, n);
            self.site.send(out)?;
            next += EVERY;
            while let Ok(some) = self.site.heard.recv_timeout(next.saturating_duration_since(Instant::now())) {
                if let Some(heard) = some.iter().find(|heard| is_it(heard)) {
                    return Ok(Some(heard.at));
                }
            }
        }
        Ok(None)
    }
}
