//! Tests of the refusal records and of the rate limit on the log.

use std::fmt::{Debug, Write};
use std::sync::{Arc, mpsc};

use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use warren_model::{PeerConfig, UnixMs};
use warren_room::{Gap, GapCause, GapDirection, Loss, TransferFailure};

use super::refusals::{MAX_REFUSALS_PER_ROOM, MAX_ROOMS};
use super::*;
use crate::host::{Epochs, Settings};

const PEER: &str = "talk.denmark.lit";

/// Sends the level and the fields of each log event as one line.
struct LogCapture(mpsc::Sender<String>);

impl<S: tracing::Subscriber> Layer<S> for LogCapture {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let mut line = event.metadata().level().to_string();
        event.record(&mut |field: &Field, value: &dyn Debug| write!(line, " {field}={value:?}").unwrap());
        self.0.send(line).unwrap();
    }
}

/// A monitor of a site that has one peer, with its log at the level `info`.
struct Fixture {
    monitor: Monitor,
    site: Site,
    now: Now,
    log: mpsc::Receiver<String>,
    _subscriber: tracing::subscriber::DefaultGuard,
}

impl Fixture {
    fn new() -> Self {
        let (sender, log) = mpsc::channel();
        let subscriber = tracing_subscriber::registry().with(LogCapture(sender).with_filter(LevelFilter::INFO));
        let peers = [(PEER.into(), PeerConfig { domain: PEER.into(), ..PeerConfig::default() })].into();
        Self {
            monitor: Monitor::default(),
            site: Site { domain: "rooms.lit".into(), peers, ..Site::default() },
            now: Now { mono: Duration::from_secs(1000), wall: UnixMs(0) },
            log,
            _subscriber: tracing::subscriber::set_default(subscriber),
        }
    }

    fn observe(&mut self, room: &str, remote: &str, event: &PeeringEvent) {
        let room = BareJid::new(&format!("{room}@rooms.lit")).unwrap();
        self.monitor.observe_peering(&room, &BareJid::new(remote).unwrap(), event, &self.site, self.now);
    }

    fn advance(&mut self, seconds: u64) {
        self.now.mono += Duration::from_secs(seconds);
        self.monitor.tick(&self.site, self.now);
    }

    fn refused_rooms(&self) -> Vec<String> {
        let host = RoomHost::new(Settings::default(), Epochs::none(), Arc::default());
        self.monitor.peerings(&host).map(|peering| peering.room.to_string()).collect()
    }

    fn take_log(&self) -> Vec<String> {
        self.log.try_iter().collect()
    }
}

#[test]
fn refusal_is_logged_once_and_lasts_while_the_peer_retries() {
    let (mut fixture, refused) = (Fixture::new(), PeeringEvent::JoinRefused(JoinRefusal::NoSuchRoom));
    for _ in 0..3 {
        fixture.observe("lobyb", "elsinore@talk.denmark.lit", &refused);
        fixture.advance(81);
        assert_eq!(fixture.refused_rooms(), ["lobyb@rooms.lit"]);
    }
    let log = fixture.take_log();
    assert!(matches!(&log[..], [line] if line.starts_with("WARN") && line.contains("does not exist")), "{log:?}");
    fixture.advance(20);
    assert_eq!(fixture.refused_rooms(), [""; 0]);
}

#[test]
fn refusal_ends_when_the_remote_room_joins_any_room() {
    let (mut fixture, refused) = (Fixture::new(), PeeringEvent::JoinRefused(JoinRefusal::NoSuchRoom));
    fixture.observe("lobyb", "elsinore@talk.denmark.lit", &refused);
    fixture.observe("crypt", "graveyard@talk.denmark.lit", &refused);
    let joined = PeeringEvent::Changed(PeeringStatus::Joined, PeeringReason::Healthy);
    fixture.observe("lobby", "elsinore@talk.denmark.lit", &joined);
    assert_eq!(fixture.refused_rooms(), ["crypt@rooms.lit"]);
}

#[test]
fn floods_of_joins_leave_bounded_records_and_few_log_lines() {
    let mut fixture = Fixture::new();
    let [absent, unknown] = [JoinRefusal::NoSuchRoom, JoinRefusal::SiteNotAllowed].map(PeeringEvent::JoinRefused);
    for n in 0..6000 {
        fixture.observe(&format!("room{}", n / 20), &format!("r{n}@{PEER}"), &absent);
        fixture.observe("lobby", &format!("mallory@site{n}.lit"), &unknown);
    }
    assert_eq!(fixture.refused_rooms().len(), MAX_ROOMS * MAX_REFUSALS_PER_ROOM);
    assert_eq!((fixture.monitor.unknown_sites().count(), fixture.monitor.peers.len()), (MAX_UNKNOWN_SITES, 1));
    let log = fixture.take_log();
    assert_eq!(log.len(), 60 + 6);
    assert!(!log.concat().contains("mallory"));
}

#[test]
fn outage_of_many_peerings_is_summarised() {
    let mut fixture = Fixture::new();
    let lost = PeeringEvent::Changed(PeeringStatus::Unreachable, PeeringReason::Lost(Loss::DomainUnreachable));
    for n in 0..10_000 {
        fixture.observe(&format!("room{n}"), &format!("r{n}@{PEER}"), &lost);
    }
    let log = fixture.take_log();
    assert_eq!(log.len(), 60);
    assert_eq!(
        log[0],
        "WARN message=peering state changed room=room0@rooms.lit peer=r0@talk.denmark.lit state=Unreachable \
         reason=the peer's domain is unreachable"
    );
    fixture.advance(10);
    let log = fixture.take_log();
    assert!(matches!(&log[..], [line] if line.starts_with("WARN") && line.contains("changes=9940")), "{log:?}");
}

#[test]
fn failed_transfers_are_logged_at_a_limited_rate() {
    let mut fixture = Fixture::new();
    for _ in 0..2 {
        for _ in 0..1000 {
            fixture.observe(
                "lobby",
                "elsinore@talk.denmark.lit",
                &PeeringEvent::TransferFailed(TransferFailure::Corrupt),
            );
        }
        let log = fixture.take_log();
        assert_eq!(log.len(), 10);
        assert!(log[0].contains("room=lobby@rooms.lit peer=elsinore@talk.denmark.lit reason=its data"), "{log:?}");
        fixture.advance(60);
    }
}

#[test]
fn gap_is_logged_and_counted_with_its_size_and_period() {
    let mut fixture = Fixture::new();
    let period = ("2026-03-02T12:00:05Z".parse::<UnixMs>().unwrap(), "2026-03-02T12:01:40Z".parse().unwrap());
    for (messages, cause) in [(20, GapCause::ArchiveAge), (7, GapCause::Backlog), (0, GapCause::Unsupplied)] {
        let gap = PeeringEvent::Gap(GapDirection::Outbound, Gap { messages, period: Some(period), cause });
        fixture.observe("lobby", "elsinore@talk.denmark.lit", &gap);
    }
    let log = fixture.take_log();
    assert_eq!(log.len(), 3);
    assert!(log[0].contains("raise archive.maxAge") && log[1].contains("raise spec.backlog"), "{log:?}");
    let fields = format!(
        "room=lobby@rooms.lit peer=elsinore@talk.denmark.lit direction=\"outbound\" messages=20 first=\"{}\" last=\"{}\"",
        period.0, period.1
    );
    assert!(log[0].starts_with("WARN message=retention deleted") && log[0].ends_with(&fields), "{log:?}");
    let totals = fixture.monitor.traffic(PEER).unwrap().gaps;
    assert_eq!(totals, [GapTotals::default(), GapTotals { gaps: 2, messages: 27 }]);
}
