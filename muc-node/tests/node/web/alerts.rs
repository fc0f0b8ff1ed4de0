//! Which of Alertmanager's notifications page, and what they show.

use serde_json::{Value, json};

use super::client::http;
use super::site::{TOKEN, WebSite};

pub const URGENT: &str = "<header name='Urgency'>high</header>";

fn alert(status: &str, severity: &str, summary: &str) -> Value {
    json!({
        "status": status,
        "labels": {"severity": severity},
        "annotations": {"summary": summary},
        "fingerprint": summary,
        "startsAt": "2026-01-01T00:00:00Z",
    })
}

/// Posts each body to a new site, and returns the messages that an occupant gets.
async fn messages<const N: usize>(webhook: &str, bodies: [Value; N]) -> [String; N] {
    let site = WebSite::on_loopback("").await;
    let mut ann = site.occupant().await;
    let mut messages = Vec::new();
    for body in bodies {
        let response = http(site.addr, &format!("POST /hooks/ops/{webhook}/{TOKEN}"), &[], &body.to_string()).await;
        assert_eq!(response.status, 200, "{response:?}");
        messages.push(ann.skip_to("<body>").await);
    }
    messages.try_into().unwrap()
}

#[tokio::test]
async fn annotation_replaces_the_line_of_an_alert_that_pages() {
    let mut down = alert("firing", "critical", "unused");
    down["annotations"]["warren_text"] = "Restart db1".into();
    let [page] =
        messages("alerts", [json!({"alerts": [down], "commonAnnotations": {"warren_text": "Restart db1"}})]).await;
    assert!(page.contains("<body>[FIRING:1]\n- Restart db1</body>") && page.contains(URGENT), "{page}");
}

#[tokio::test]
async fn severity_matches_in_any_letter_case() {
    let [page] = messages("alerts", [json!({"alerts": [alert("firing", "Critical", "down")]})]).await;
    assert!(page.contains(URGENT), "{page}");
}

#[tokio::test]
async fn urgent_alerts_come_first_and_only_their_names_count() {
    let mut alerts: Vec<_> = (0..10).map(|n| alert("firing", "warning", &format!("@bob slow {n}"))).collect();
    alerts.push(alert("firing", "critical", "old"));
    let first = json!({"alerts": alerts});
    alerts.push(alert("firing", "critical", "@Ann db1 is down"));
    alerts[11]["startsAt"] = "2026-01-01T00:05:00Z".into();
    let [_, page] = messages("alerts", [first, json!({"alerts": alerts})]).await;
    let start = "[FIRING:12]\n- @Ann db1 is down (severity=critical)\n- old (severity=critical)\n- bob slow 0";
    assert!(page.contains(start) && page.contains(URGENT), "{page}");
}

#[tokio::test]
async fn resolved_notification_does_not_page_even_if_all_posts_are_urgent() {
    let bodies = ["firing", "resolved"].map(|status| json!({"alerts": [alert(status, "info", "down")]}));
    let [page, resolution] = messages("siren", bodies).await;
    assert!(page.contains(URGENT), "{page}");
    assert!(!resolution.contains(URGENT) && resolution.contains("<resolved"), "{resolution}");
}

#[tokio::test]
async fn repeat_pages_only_with_another_start_or_with_unlisted_alerts() {
    let down = alert("firing", "critical", "down");
    let mut again = down.clone();
    again["startsAt"] = "2026-01-02T00:00:00Z".into();
    let first = json!({"alerts": [down]});
    let bodies = [first.clone(), first, json!({"alerts": [again]}), json!({"alerts": [down], "truncatedAlerts": 1})];
    assert_eq!(messages("alerts", bodies).await.map(|message| message.contains(URGENT)), [true, false, true, true]);
}

#[tokio::test]
async fn native_event_of_a_forge_is_refused_with_the_formats_that_work() {
    let site = WebSite::on_loopback("").await;
    let event = json!({"object_kind": "push", "ref": "refs/heads/main", "commits": [{"message": "Fix"}]});
    let response = http(site.addr, &format!("POST /hooks/ops/alerts/{TOKEN}"), &[], &event.to_string()).await;
    let names_formats = ["Slack", "GitLab", "Gitea", "GitHub"].iter().all(|name| response.body.contains(name));
    assert!(response.status == 400 && names_formats, "{response:?}");
}
