//! The webhooks whose posts this node has refused recently. Senders such as Alertmanager tell nobody about that.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use jid::BareJid;

use super::lock;
use super::problems::{Finding, Reason};

/// How long a refusal is reported. A successful post does not end that, because it may be about other alerts.
/// Alertmanager repeats a refused notification every five minutes by default.
const REPORT_PERIOD: Duration = Duration::from_mins(10);
/// The number of webhooks that the status lists. The metrics and the log have the refusals of all.
const MAX_WEBHOOKS: usize = 20;

#[derive(Debug)]
struct Refusal {
    cause: String,
    at: Duration,
}

/// The last refusal of each webhook, by its name and room.
#[derive(Debug, Default)]
pub(crate) struct RefusedPosts(Mutex<BTreeMap<String, Refusal>>);

impl RefusedPosts {
    /// Records the refusal of a post that had a valid token.
    pub fn record(&self, room: &BareJid, webhook: &str, cause: &str, now: Duration) {
        let mut refusals = lock(&self.0);
        refusals.insert(format!("{room}/{webhook}"), Refusal { cause: cause.to_owned(), at: now });
        if refusals.len() > MAX_WEBHOOKS
            && let Some(oldest) = refusals.iter().min_by_key(|(_, refusal)| refusal.at).map(|(key, _)| key.clone())
        {
            refusals.remove(&oldest);
        }
    }

    pub(super) fn diagnose(&self, now: Duration, findings: &mut Vec<Finding>) {
        let remedy = "Remove the cause, and check that the sender has repeated its post. The log has each refusal.";
        let mut refusals = lock(&self.0);
        refusals.retain(|_, refusal| now.saturating_sub(refusal.at) < REPORT_PERIOD);
        findings.extend(refusals.iter().map(|(webhook, Refusal { cause, .. })| {
            Finding::warning(Reason::WebhookRefused, webhook, format!("a post was refused: {cause}"), remedy)
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(posts: &RefusedPosts, minute: u64) -> Vec<(String, String)> {
        let mut findings = Vec::new();
        posts.diagnose(Duration::from_mins(minute), &mut findings);
        findings.into_iter().map(|finding| (finding.subject, finding.message)).collect()
    }

    #[test]
    fn last_refusal_of_a_webhook_is_reported_for_ten_minutes() {
        let posts = RefusedPosts::default();
        let room = BareJid::new("ops@rooms.example").unwrap();
        posts.record(&room, "alerts", "too large", Duration::from_mins(1));
        posts.record(&room, "alerts", "too many alerts", Duration::from_mins(5));
        let expected = ("ops@rooms.example/alerts".to_owned(), "a post was refused: too many alerts".to_owned());
        assert_eq!(findings(&posts, 14), [expected]);
        assert_eq!(findings(&posts, 15), []);
    }

    #[test]
    fn only_the_most_recently_refused_webhooks_are_listed() {
        let posts = RefusedPosts::default();
        let room = BareJid::new("ops@rooms.example").unwrap();
        for second in 100..200 {
            posts.record(&room, &second.to_string(), "too large", Duration::from_secs(second));
        }
        let listed = findings(&posts, 4);
        assert_eq!((listed.len(), listed[0].0.as_str()), (MAX_WEBHOOKS, "ops@rooms.example/180"));
    }
}
