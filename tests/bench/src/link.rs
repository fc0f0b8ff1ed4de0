//! Measures the bytes and delays of a federated room between sites, over links from 75 bit/s to 10 Mbit/s.
//!
//! The nodes run in network namespaces, and use TLS over a [`ShapedLink`]. The figures depend on the link and not on
//! the machine, so their bounds are absolute. The measurements mostly wait, and therefore all run at the same time.

mod audit;
mod auto;
mod files;
mod long_audit;
mod overtaking;
mod page;
mod paired;
mod peers;
mod previous;
mod reconnect;
mod rough;
mod sites;
mod storm;
mod users;

use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use warren_test_netns::{Shape, ShapedLink, Traffic};

use self::paired::{HUB, SHIP, Setup};
use self::sites::{Profile, Sites};
use self::users::Text;
use crate::{Bound, Limit};

const GROUPS: [&str; 3] = ["link", "link-auto", "link-rough"];
/// The sites of all measurements would otherwise start at once, and compete for the CPU.
const START_INTERVAL: Duration = Duration::from_secs(4);
type Measurement = fn() -> Result<Vec<Bound>>;
/// A name also selects the measurements whose names continue it after a hyphen.
const MEASUREMENTS: &[(&str, Measurement)] = &[
    ("link-auto-pairing", || Ok(auto::pairing_on_hf())),
    ("link-auto-pairing", || Ok(auto::pairing_on_hf_with_normal())),
    ("link-auto-pairing", || Ok(auto::pairing_on_lossy_radio())),
    ("link-auto-backlog", || Ok(auto::catch_up("Radio: seconds for 200 late messages, slowest run", Setup::Default))),
    ("link-auto-backlog", || Ok(auto::catch_up("Radio, profile Normal: the same", Setup::Profile("normal")))),
    ("link-auto-photograph", || Ok(auto::chat_beside_photograph())),
    ("link-auto-fall", || {
        Ok(auto::urgent_after_fall("Fall, hub's file, 8 KiB: seconds for urgent messages", HUB, 8 << 10, 60.0))
    }),
    ("link-auto-fall", || Ok(auto::urgent_after_fall("Fall, ship's file, 8 KiB: the same", SHIP, 8 << 10, 60.0))),
    ("link-auto-fall", || Ok(auto::urgent_after_fall("Fall, hub's file, 64 KiB: the same", HUB, 64 << 10, 120.0))),
    ("link-auto-fall", || Ok(auto::urgent_after_fall("Fall, ship's file, 64 KiB: the same", SHIP, 64 << 10, 120.0))),
    ("link-auto-rise", || Ok(auto::file_after_rise())),
    ("link-auto-address", || Ok(auto::urgent_after_new_address())),
    ("link-auto-address", || Ok(auto::return_to_first_address())),
    ("link-auto-idle", || Ok(auto::idle_bytes("Satellite: idle megabytes a day", Shape::SATELLITE, 0.3))),
    ("link-auto-idle", || Ok(auto::idle_bytes("Fast: idle megabytes a day", Shape::FAST, 1.0))),
    ("link-auto-message", peers::bytes_per_frequent_message),
    ("link-auto-message", peers::bytes_per_rare_message),
    ("link-auto-budget", auto::budget),
    ("link-auto-changes", || Ok(auto::random_changes())),
    ("link-rough-long", || Ok(rough::long_round_trip())),
    ("link-rough-bursts", || Ok(rough::bursts_of_loss())),
    ("link-rough-shared", || Ok(rough::beside_download())),
    ("link-rough-asymmetric", || Ok(rough::file_each_way())),
    ("link-rough-windows", || Ok(rough::short_windows())),
    ("link-rough-nat", || Ok(rough::idle_behind_nat())),
    ("link-rough-proxy", || Ok(rough::outage_behind_proxy())),
    ("link-bytes", compact_bytes),
    ("link-bytes", xml_bytes),
    ("link-300", at_300_bits_per_second),
    ("link-75", at_75_bits_per_second),
    ("link-outage", outage_of_ordinary_link),
    ("link-outage", outage_of_compact_link),
    ("link-urgent", overtaking::urgent),
    ("link-live", overtaking::live_first),
    ("link-burst", overtaking::live_first_after_burst),
    ("link-duplex", overtaking::against_backlog),
    ("link-hub", overtaking::through_hub),
    ("link-page", page::delays),
    ("link-page", page::bytes),
    ("link-storm", storm::urgent_message),
    ("link-cut", reconnect::against_backlog),
    ("link-rooms", reconnect::quiet_rooms),
    ("link-audit", audit::daily_bytes),
    ("link-audit", audit::large_room),
    ("link-conversations", reconnect::quiet_conversations),
    ("link-preview", files::preview),
    ("link-file", files::rate_and_delay),
    ("link-resume", files::through_outages),
    ("long-audit", long_audit::bounds),
    ("peers", peers::compare),
    ("previous", || previous::compare(["CPU time of a message, this build : release", "Its bytes"], &[])),
    ("previous", || previous::compare(["Profile Slow: the same CPU time", "Its bytes"], &["--profile=slow"])),
];

const USERS_PER_SITE: usize = 20;
/// The time after which the sites have acknowledged everything that they received.
const SETTLE_TIME: Duration = Duration::from_secs(40);
const IDLE_MINUTES: u32 = 6;

/// The names of these benchmarks on the command line.
pub fn names() -> Vec<&'static str> {
    let mut names: Vec<_> = GROUPS.into_iter().chain(MEASUREMENTS.iter().map(|(name, _)| *name)).collect();
    names.dedup();
    names
}

/// Runs the measurements that `selected` names.
pub fn bounds(selected: &[String]) -> Result<Vec<Bound>> {
    let is_selected =
        |name: &str| selected.iter().any(|selected| format!("{name}-").starts_with(&format!("{selected}-")));
    let running: Vec<_> = MEASUREMENTS
        .iter()
        .filter(|(name, _)| is_selected(name))
        .map(|(name, measure)| (*name, thread::spawn(*measure)))
        .inspect(|_| sleep(START_INTERVAL))
        .collect();
    let mut bounds = Vec::new();
    for (label, thread) in running {
        match thread.join().map_err(|_| anyhow!("{label} panicked"))? {
            Ok(measured) => bounds.extend(measured),
            // The other measurements take minutes, so their results are still reported.
            Err(error) => bounds.push(at_most(label, f64::INFINITY, 0.0, format!("{error:#}"))),
        }
    }
    Ok(bounds)
}

/// The TCP payload of a pair of sites.
struct Bytes {
    cold_start: Traffic,
    beyond_prose: f64,
    beyond_random_text: f64,
    idle: Traffic,
}

impl Bytes {
    fn measure(profile: Profile) -> Result<Self> {
        let mut sites = Sites::start(2, profile, Shape::FAST)?;
        sites.join(USERS_PER_SITE, Duration::from_mins(5))?;
        let cold_start = sites.link().traffic();
        sleep(SETTLE_TIME);
        let beyond_prose = bytes_beyond_text(&mut sites, Text::Prose)?;
        let beyond_random_text = bytes_beyond_text(&mut sites, Text::Random)?;
        let before = sites.link().traffic();
        sleep(Duration::from_mins(IDLE_MINUTES.into()));
        let idle = sites.link().traffic().since(before);
        // A link that had been closed meanwhile would also be silent.
        sites.converse(2, Duration::ZERO, Text::Prose, Duration::from_secs(10)).context("after the idle period")?;
        Ok(Self { cold_start, beyond_prose, beyond_random_text, idle })
    }

    fn idle_per_minute(&self) -> f64 {
        f64::from(self.idle.payload_bytes) / f64::from(IDLE_MINUTES)
    }
}

/// Sends one message a second, and returns the payload per message that exceeds the length of its text.
fn bytes_beyond_text(sites: &mut Sites, text: Text) -> Result<f64> {
    const MESSAGES: u32 = 80;
    let before = sites.link().traffic();
    let conversation = sites.converse(MESSAGES, Duration::from_secs(1), text, Duration::from_mins(1))?;
    sleep(SETTLE_TIME);
    let payload = sites.link().traffic().since(before).payload_bytes;
    Ok((f64::from(payload) - f64::from(conversation.text_bytes)) / f64::from(MESSAGES))
}

fn compact_bytes() -> Result<Vec<Bound>> {
    let bytes = Bytes::measure(Profile::Slow)?;
    let cold_start = bytes.cold_start.payload_bytes.into();
    Ok(vec![
        at_most("Slow: bytes per message beyond its text", bytes.beyond_prose, 100.0, String::new()),
        at_most("Slow: the same, with incompressible text", bytes.beyond_random_text, 100.0, String::new()),
        at_most("Slow: bytes until both sites see all users", cold_start, 8000.0, describe(bytes.cold_start)),
        at_most("Slow: idle bytes per minute", bytes.idle_per_minute(), 100.0, describe(bytes.idle)),
    ])
}

fn xml_bytes() -> Result<Vec<Bound>> {
    let bytes = Bytes::measure(Profile::Default)?;
    let cold_start = bytes.cold_start.payload_bytes.into();
    Ok(vec![
        information("XML: bytes per message beyond its text", bytes.beyond_prose, String::new()),
        information("XML: bytes until both sites see all users", cold_start, describe(bytes.cold_start)),
        information("XML: idle bytes per minute", bytes.idle_per_minute(), describe(bytes.idle)),
    ])
}

fn at_300_bits_per_second() -> Result<Vec<Bound>> {
    let mut sites = Sites::start(2, Profile::Hf, Shape::HF)?;
    let join = sites.join(USERS_PER_SITE, Duration::from_mins(10))?;
    let traffic = sites.link().traffic();
    let talk = sites.converse(21, Duration::from_secs(15), Text::Prose, Duration::from_mins(3))?;
    Ok(vec![
        at_most("300 bit/s: seconds to join", join.as_secs_f64(), 300.0, describe(traffic)),
        at_most("300 bit/s: median delay in seconds", talk.median().as_secs_f64(), 10.0, talk.describe()),
    ])
}

fn at_75_bits_per_second() -> Result<Vec<Bound>> {
    let mut sites = Sites::start(2, Profile::Hf, Shape::new(75, Duration::from_secs(20)))?;
    let join = sites.join(5, Duration::from_mins(30))?;
    let traffic = sites.link().traffic();
    let talk = sites.converse(5, Duration::from_mins(1), Text::Prose, Duration::from_mins(10))?;
    Ok(vec![
        information("75 bit/s: seconds to join", join.as_secs_f64(), describe(traffic)),
        information("75 bit/s: median delay in seconds", talk.median().as_secs_f64(), talk.describe()),
    ])
}

fn outage_of_ordinary_link() -> Result<Vec<Bound>> {
    let (seconds, figures) = recovery(Profile::Default)?;
    Ok(vec![at_most("XML: seconds from end of outage to first late message", seconds, 10.0, figures)])
}

fn outage_of_compact_link() -> Result<Vec<Bound>> {
    let (seconds, figures) = recovery(Profile::Slow)?;
    Ok(vec![information("Slow: seconds from end of outage to first late message", seconds, figures)])
}

/// Cuts the link silently while both sites keep talking. Returns the seconds from the link's return until both sites
/// have a late message, and a description. The variable `OUTAGE_SECONDS` overrides the outage's length.
fn recovery(profile: Profile) -> Result<(f64, String)> {
    const MESSAGES_PER_SITE: u32 = 5;
    let outage = match std::env::var("OUTAGE_SECONDS") {
        Ok(seconds) => Duration::from_secs(seconds.parse().context("OUTAGE_SECONDS must be a whole number")?),
        Err(_) => Duration::from_mins(10),
    };
    let mut sites = Sites::start(2, profile, Shape::FAST)?;
    sites.join(USERS_PER_SITE, Duration::from_mins(5))?;
    sites.converse(2, Duration::ZERO, Text::Prose, Duration::from_secs(30))?;
    sites.link().cut();
    let mut late = Vec::new();
    for _ in 0..MESSAGES_PER_SITE {
        late.push([sites.send(0, Text::Prose)?, sites.send(1, Text::Prose)?]);
        sleep(outage / MESSAGES_PER_SITE);
    }
    sites.link().restore();
    let restored_at = Instant::now();
    let mut delays = Vec::new();
    for messages in &late {
        let [down, up] = messages.each_ref().map(|message| sites.wait_for(message, Duration::from_mins(5)));
        delays.push(down?.max(up?) - restored_at);
    }
    let last = delays.iter().max().context("no message was sent")?;
    Ok((delays[0].as_secs_f64(), format!("outage of {outage:?}, last late message after {last:.1?}")))
}

fn describe(traffic: Traffic) -> String {
    let Traffic { packets, ip_bytes, payload_bytes } = traffic;
    format!("{payload_bytes} bytes of payload, {ip_bytes} in {packets} packets, MTU {}", ShapedLink::MTU)
}

fn at_most(label: &'static str, value: f64, limit: f64, figures: String) -> Bound {
    Bound { label, ratio: value, limit: Limit::AtMost(limit), figures }
}

fn information(label: &'static str, value: f64, figures: String) -> Bound {
    Bound { label, ratio: value, limit: Limit::Informational, figures }
}

#[cfg(test)]
mod system {
    use super::*;

    /// Retransmitted segments count as payload, so the limit also shows that the kernel sends few duplicates.
    #[test]
    fn two_sites_join_and_talk_at_2400_bits_per_second() -> Result<()> {
        let mut sites = Sites::start(2, Profile::Hf, Shape::new(2400, Duration::from_secs(1)))?;
        sites.join(5, Duration::from_mins(2))?;
        sites.converse(2, Duration::ZERO, Text::Prose, Duration::from_mins(1))?;
        let traffic = sites.link().traffic();
        anyhow::ensure!(traffic.payload_bytes <= 6000, "{}", describe(traffic));
        Ok(())
    }
}
