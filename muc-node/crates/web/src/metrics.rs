//! The metrics of the HTTP and HTTPS listeners.

use axum::http::StatusCode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use super::push::PushMetrics;

type ByStatus = Family<[(&'static str, u16); 1], Counter>;

/// Clones share the same values.
#[derive(Clone, Debug, Default)]
pub struct WebMetrics {
    responses: ByStatus,
    webhook_refusals: ByStatus,
    pub(super) push: PushMetrics,
}

impl WebMetrics {
    pub fn register(&self, registry: &mut Registry) {
        // A family without series would be missing from the output.
        drop(self.responses.get_or_create(&[("code", StatusCode::OK.as_u16())]));
        registry.register(
            "http_responses",
            "Responses to browsers and webhooks, by status code",
            self.responses.clone(),
        );
        // An alert on the increase would miss the first refusal of a series that did not exist before.
        for code in [400, 408, 413, 429, 503] {
            drop(self.webhook_refusals.get_or_create(&[("code", code)]));
        }
        registry.register(
            "webhook_refusals",
            "Refused posts that had a valid token, by status code",
            self.webhook_refusals.clone(),
        );
        self.push.register(registry);
    }

    pub(super) fn count_response(&self, status: StatusCode) {
        self.responses.get_or_create(&[("code", status.as_u16())]).inc();
    }

    pub(super) fn count_webhook_refusal(&self, status: StatusCode) {
        self.webhook_refusals.get_or_create(&[("code", status.as_u16())]).inc();
    }
}
