//! Measures the delay of a new message while a backlog fills the link.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use warren_test_netns::Shape;

use super::at_most;
use super::sites::{Profile, Sent, Sites};
use super::users::Text;
use crate::Bound;

const AT_1200: Shape = Shape::new(1200, Duration::from_secs(2));
const HUB: usize = 0;
const SHIP: usize = 1;
const OTHER_SHIP: usize = 2;
const USERS_PER_SITE: usize = 2;
const TIMEOUT: Duration = Duration::from_mins(10);
const SAMPLES: u32 = 7;
/// Not a multiple of a segment's transmission time, so that the samples meet the link in different phases.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(27);
/// For this long, the backlog has the link to itself, and its rate is measured.
const UNDISTURBED_TIME: Duration = Duration::from_mins(1);

pub fn urgent() -> Result<Vec<Bound>> {
    let mut sites = connect(2, Profile::Hf, Shape::HF)?;
    let backlog = Backlog::post(&mut sites, HUB, SHIP, 10_000)?;
    let (seconds, figures) = backlog.measure(&mut sites, HUB, SHIP, Text::Urgent)?;
    Ok(vec![at_most("300 bit/s: seconds for an urgent message", seconds, 20.0, figures)])
}

pub fn live_first() -> Result<Vec<Bound>> {
    let mut sites = connect(2, Profile::HfLiveFirst, Shape::HF)?;
    let backlog = Backlog::post_during_outage(&mut sites, 10_000)?;
    let (seconds, figures) = backlog.measure(&mut sites, HUB, SHIP, Text::Prose)?;
    Ok(vec![at_most("300 bit/s: seconds for a message with LiveFirst", seconds, 30.0, figures)])
}

/// The messages of a burst are new themselves, and compete with the measured ones.
pub fn live_first_after_burst() -> Result<Vec<Bound>> {
    let mut sites = connect(2, Profile::HfLiveFirst, Shape::HF)?;
    let backlog = Backlog::post(&mut sites, HUB, SHIP, 10_000)?;
    let (seconds, figures) = backlog.measure(&mut sites, HUB, SHIP, Text::Prose)?;
    Ok(vec![at_most("300 bit/s: the same, behind a burst", seconds, 30.0, figures)])
}

pub fn against_backlog() -> Result<Vec<Bound>> {
    let mut sites = connect(2, Profile::Hf, AT_1200)?;
    let idle = sites.converse(3, Duration::from_secs(5), Text::Prose, TIMEOUT)?.median();
    let backlog = Backlog::post_during_outage(&mut sites, 2000)?;
    let (seconds, figures) = backlog.measure(&mut sites, SHIP, HUB, Text::Prose)?;
    Ok(vec![at_most(
        "1,200 bit/s: seconds against a backlog",
        seconds,
        15.0,
        format!("{figures}, idle link {idle:.1?}"),
    )])
}

pub fn through_hub() -> Result<Vec<Bound>> {
    let mut sites = connect(3, Profile::Hf, AT_1200)?;
    let outbound = Backlog::post(&mut sites, HUB, OTHER_SHIP, 2000)?;
    let inbound = Backlog::post(&mut sites, SHIP, HUB, 2000)?;
    let (seconds, figures) = outbound.measure(&mut sites, SHIP, OTHER_SHIP, Text::Urgent)?;
    inbound.ensure_unfinished(&sites)?;
    Ok(vec![at_most("1,200 bit/s: seconds for an urgent message through a hub", seconds, 30.0, figures)])
}

fn connect(count: usize, profile: Profile, shape: Shape) -> Result<Sites> {
    let mut sites = Sites::start(count, profile, shape)?;
    sites.join(USERS_PER_SITE, TIMEOUT)?;
    sites.converse(2, Duration::ZERO, Text::Prose, TIMEOUT)?;
    Ok(sites)
}

/// Messages on their way to the site `to`.
struct Backlog {
    messages: Vec<Sent>,
    to: usize,
}

impl Backlog {
    /// Returns once the site `from` has stored the messages.
    fn post(sites: &mut Sites, from: usize, to: usize, count: usize) -> Result<Self> {
        let messages = (0..count).map(|_| sites.send(from, Text::Prose)).collect::<Result<Vec<_>>>()?;
        sites.wait_at(from, &messages[count - 1], TIMEOUT)?;
        Ok(Self { messages, to })
    }

    /// The kernel keeps retransmitting the data of a closed connection. The messages are therefore posted after the
    /// connection has ended, so that the first one arrives only when the rooms have resynchronised.
    fn post_during_outage(sites: &mut Sites, count: usize) -> Result<Self> {
        sites.disconnect(TIMEOUT)?;
        let backlog = Self::post(sites, HUB, SHIP, count)?;
        sites.link().restore();
        Ok(backlog)
    }

    fn arrived(&self, sites: &Sites) -> usize {
        self.messages.iter().filter(|message| sites.arrival(self.to, message).is_some()).count()
    }

    fn ensure_unfinished(&self, sites: &Sites) -> Result<()> {
        ensure!(self.arrived(sites) < self.messages.len(), "the backlog ended during the measurement");
        Ok(())
    }

    /// Sends new messages while the backlog flows. Returns their longest delay in seconds, and a description.
    fn measure(&self, sites: &mut Sites, from: usize, to: usize, text: Text) -> Result<(f64, String)> {
        sites.wait_at(self.to, &self.messages[0], TIMEOUT)?;
        let before = self.arrived(sites);
        sleep(UNDISTURBED_TIME);
        let undisturbed = self.arrived(sites) - before;
        let start = Instant::now();
        let mut sent = Vec::new();
        for number in 0..SAMPLES {
            sleep((start + SAMPLE_INTERVAL * number).saturating_duration_since(Instant::now()));
            sent.push(sites.send(from, text)?);
        }
        let delays = sent.iter().map(|message| Ok((sites.wait_at(to, message, TIMEOUT)? - message.at).as_secs_f64()));
        let delays = delays.collect::<Result<Vec<_>>>()?;
        self.ensure_unfinished(sites)?;
        let meanwhile = self.arrived(sites) - before - undisturbed;
        ensure!(meanwhile > 0, "the backlog has stalled; the delays were {delays:.1?}");
        let figures = format!(
            "{delays:.1?}, backlog {undisturbed} messages in {UNDISTURBED_TIME:?}, then {meanwhile} in {:.0?}",
            start.elapsed()
        );
        Ok((delays.into_iter().fold(0.0, f64::max), figures))
    }
}
