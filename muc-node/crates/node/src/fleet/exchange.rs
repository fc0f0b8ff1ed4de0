//! The two ends of the exchange of reports between a site and its hub.

use std::time::Duration;

use warren_model::{Now, PeerTimers};
use warren_room::versioned::{self, Published, Received, Retry, Version};
use warren_xmpp::El;

use super::Report;

/// The number of changes that a site reports without delay.
const CHANGE_BURST: u32 = 4;
/// The interval between further changes, as a multiple of `timers.ackTimeout`.
const CHANGE_INTERVAL_ACK_TIMEOUTS: u32 = 6;

/// A site's end.
#[derive(Debug, Default)]
pub(super) struct Reporter {
    published: Published<Report>,
    /// The theoretical arrival time of the next change (GCRA).
    next_change: Duration,
}

impl Reporter {
    /// Returns the report if it must be sent now.
    pub(super) fn poll(&mut self, report: &Report, timers: PeerTimers, now: Now) -> Option<El> {
        let interval = timers.ack_timeout * CHANGE_INTERVAL_ACK_TIMEOUTS;
        // Earlier changes may have been charged under longer timers.
        self.next_change = self.next_change.min(now.mono + interval * CHANGE_BURST);
        if self.next_change <= now.mono + interval * (CHANGE_BURST - 1) && self.published.set(report.clone(), now) {
            self.next_change = self.next_change.max(now.mono) + interval;
        }
        if self.published.poll(timers, now) { self.current() } else { None }
    }

    /// `None` before the first poll.
    pub(super) fn current(&self) -> Option<El> {
        (self.version() != Version::NONE).then(|| self.published.value().to_element(self.version()))
    }

    pub(super) fn version(&self) -> Version {
        self.published.version()
    }

    pub(super) fn on_acknowledged(&mut self, stored: Version, now: Now) {
        if self.published.on_report(stored, now) == versioned::Report::Ahead {
            self.published.overtake(stored, now);
        }
    }

    /// The hub takes no reports. It will ask once it does.
    pub(super) fn on_refused(&mut self) {
        self.published.pause();
    }

    pub(super) fn hurry(&mut self, now: Now) {
        self.published.hurry(now);
    }
}

/// A hub's end. It asks once, because the site may have sent its last change to an earlier process.
#[derive(Debug, Default)]
pub(super) struct Collector {
    received: Received<Report>,
    /// `None` until the site is reachable.
    request: Option<Retry>,
    is_refused: bool,
}

impl Collector {
    /// Returns true if the request must be sent now. The first attempt lets the rooms reconnect first.
    pub(super) fn poll(&mut self, timers: PeerTimers, now: Now) -> bool {
        let request = self.request.get_or_insert_with(|| {
            let mut retry = Retry::default();
            retry.start(now.mono + timers.retry);
            retry
        });
        request.poll(timers, now.mono)
    }

    /// Returns the version to acknowledge.
    pub(super) fn on_report(&mut self, report: Report, version: Version) -> Version {
        self.received.update(report, version);
        self.received.version()
    }

    /// Handles the response to the request. `None` means that the site does not report.
    pub(super) fn on_response(&mut self, response: Option<(Report, Version)>) {
        self.request = Some(Retry::default());
        self.is_refused = response.is_none();
        if let Some((report, version)) = response {
            self.received.update(report, version);
        }
    }

    pub(super) fn hurry(&mut self, now: Now) {
        if let Some(request) = &mut self.request {
            request.hurry(now.mono);
        }
    }

    pub(super) fn has_responded(&self) -> bool {
        self.is_refused || self.report().is_some()
    }

    pub(super) fn report(&self) -> Option<&Report> {
        (self.received.version() != Version::NONE).then(|| self.received.value())
    }
}
