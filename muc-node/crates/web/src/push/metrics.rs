//! Counts each queued notification once, when it leaves the queue.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use super::service::Service;

#[derive(Clone, Copy)]
pub(super) enum Outcome {
    Sent,
    Obsolete,
    Gone,
    Refused,
    Expired,
    Overflow,
    /// A page has left the queue for a temporary reason, and its room will request it again.
    Postponed,
}

impl Outcome {
    const ALL: [Self; 7] =
        [Self::Sent, Self::Obsolete, Self::Gone, Self::Refused, Self::Expired, Self::Overflow, Self::Postponed];

    fn label(self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Obsolete => "obsolete",
            Self::Gone => "gone",
            Self::Refused => "refused",
            Self::Expired => "expired",
            Self::Overflow => "overflow",
            Self::Postponed => "postponed",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PushMetrics(Family<[(&'static str, &'static str); 2], Counter>);

impl PushMetrics {
    pub fn register(&self, registry: &mut Registry) {
        // An alert on the increase would miss the first event of a series that did not exist before.
        for outcome in Outcome::ALL {
            self.counter(&Service::Ntfy, outcome);
            self.counter(&Service::Other(String::new()), outcome);
        }
        self.unrouted();
        registry.register("push_notifications", "Notifications for devices, by channel and outcome", self.0.clone());
    }

    /// Counts a message that was dropped before its devices were looked up.
    pub(super) fn unrouted(&self) -> Counter {
        self.0.get_or_create(&[("channel", "unknown"), ("outcome", "dropped")]).clone()
    }

    pub(super) fn counter(&self, service: &Service, outcome: Outcome) -> Counter {
        let channel = if *service == Service::Ntfy { "ntfy" } else { "web_push" };
        self.0.get_or_create(&[("channel", channel), ("outcome", outcome.label())]).clone()
    }
}
