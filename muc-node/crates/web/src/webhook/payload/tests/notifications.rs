//! What a notification reports to its room.

use warren_model::{UnixMs, UrgentPosts};
use warren_node::admin::{Id, Notification, Report, Status};

use super::*;
use crate::webhook::payload::{Message, to_message};

fn message(body: &Value) -> Message {
    let critical = UrgentPosts::Severities(["critical".to_owned()].into());
    to_message(JSON, body.to_string().as_bytes(), Some(&critical)).unwrap()
}

fn notification(body: &Value) -> Notification {
    message(body).notification.unwrap()
}

fn report(alert: &Value) -> Report {
    notification(&json!({"alerts": [alert]})).alerts.remove(0)
}

fn alert(status: &str, severity: &str, summary: &str) -> Value {
    json!({"status": status, "labels": {"severity": severity}, "annotations": {"summary": summary}, "fingerprint": summary})
}

#[test]
fn times_are_instants_and_the_zero_time_is_none() {
    let times = |status, start, end| {
        let report = report(&json!({"status": status, "labels": {}, "startsAt": start, "endsAt": end}));
        (report.start, report.end)
    };
    let instant = Some(UnixMs(1_767_225_600_123));
    assert_eq!(
        times("resolved", "2026-01-01T00:00:00.123456789Z", "2026-01-01T05:30:00.123+05:30"),
        (instant, instant)
    );
    assert_eq!(times("resolved", "0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z"), (None, None));
    assert_eq!(times("firing", "yesterday", "2026-01-01T00:00:00Z"), (None, None));
}

#[test]
fn fingerprint_or_else_the_labels_identify_an_alert() {
    let key = |fingerprint: &str, labels: Value| report(&json!({"fingerprint": fingerprint, "labels": labels})).key;
    assert_eq!(key("f", json!({"a": "1"})), key("f", json!({"a": "2"})));
    assert_ne!(key("", json!({"a": "1"})), key("", json!({"a": "2"})));
    assert_ne!(key("", json!({"a": "b1"})), key("", json!({"ab": "1"})));
    let alert = json!({"fingerprint": "f", "startsAt": "2026-01-01T00:00:00Z", "labels": {}});
    assert_eq!(report(&alert).occurrence, Some(Id(0x9601_0708_5ec4_d80b)));
}

#[test]
fn notification_is_complete_only_with_a_group_key_and_all_its_alerts() {
    let down = alert("firing", "critical", "down");
    assert!(notification(&json!({"groupKey": "a", "alerts": [down], "truncatedAlerts": 0})).is_complete);
    for body in [
        json!({"alerts": [down]}),
        json!({"groupKey": "", "alerts": [down]}),
        json!({"groupKey": "a", "alerts": [down], "truncatedAlerts": 1}),
        json!({"groupKey": "a", "alerts": [down, {"labels": null}]}),
    ] {
        assert!(!notification(&body).is_complete, "{body}");
    }
}

#[test]
fn omitted_alerts_page_unless_their_group_or_route_has_another_severity() {
    for (group_key, group_labels, pages) in [
        ("{}:{}", json!({}), true),
        (r#"{}:{severity="critical"}"#, json!({"severity": "critical"}), true),
        (r#"{}/{old_severity="warning",severity=~"warning|critical"}:{}"#, json!({}), true),
        (r#"{}:{a="b", severity="warning"}"#, json!({"a": "b", "severity": "warning"}), false),
        (r#"{}/{env="prod",severity="warning"}:{}"#, json!({}), false),
    ] {
        let body = json!({
            "groupKey": group_key, "groupLabels": group_labels, "status": "resolved", "truncatedAlerts": 3,
            "commonLabels": {"severity": "warning"}, "alerts": [alert("resolved", "warning", "slow")],
        });
        assert_eq!(notification(&body).alerts[0].status == Status::Paging, pages, "{group_key}");
        assert_eq!(message(&body).is_pressing, pages);
    }
}

#[test]
fn summary_keeps_the_distinguishing_labels_beside_a_long_text() {
    let labels = json!({"alertname": "é".repeat(500), "a": "x".repeat(500), "cluster": "north", "pod": "db1"});
    let alert = json!({"labels": labels, "annotations": {"description": "Disk\n\u{1}full ".repeat(100)}});
    let common = json!({"a": labels["a"], "cluster": "north"});
    let body = json!({"alerts": [alert], "commonLabels": common, "groupLabels": {"cluster": "north"}});
    let Report { name, summary, .. } = notification(&body).alerts.remove(0);
    assert!(
        summary.starts_with("Disk \u{fffd}full") && summary.contains("… (pod=db1, cluster=north, a=x"),
        "{summary}"
    );
    assert_eq!([name, summary].map(|text| text.chars().count()), [Report::MAX_NAME_CHARS, Report::MAX_SUMMARY_CHARS]);
}

#[test]
fn name_in_a_template_counts_for_all_alerts_unless_it_quotes_one() {
    let alerts = [alert("firing", "critical", "down"), alert("resolved", "warning", "@bob, it is slow")];
    let addressing =
        |message: &str| notification(&json!({"alerts": alerts, "message": message})).alerts.remove(0).addressing;
    assert_eq!(addressing("down\nResolved: @bob, it is slow"), "");
    assert_eq!(addressing("@tina: down; @bob, it is slow"), "@tina: down; bob, it is slow");
    let default = "**Firing**\n\nValue: B=9\nLabels:\nAnnotations:\n - summary = @bob, it is slow\n";
    assert_eq!(addressing(&format!("{default}\nCall @tina")), "Call @tina");
}

#[test]
fn list_replaces_the_default_message_of_grafana_and_keeps_its_values_and_links() {
    let mut down = alert("firing", "critical", "down");
    down["values"] = json!({"B": 9.5});
    down["silenceURL"] = "https://g.example/silence".into();
    let message = "**Firing**\n\nValue: B=9.5\nLabels:\nAnnotations:\nSilence: https://g.example/silence\n";
    assert_lines(
        &json!({"title": "Shop", "message": message, "alerts": [down]}),
        &["Shop", "[FIRING:1]", "- down (severity=critical); B=9.5", "Silence: https://g.example/silence"],
    );
}

#[test]
fn long_text_costs_no_alert_and_follows_the_list() {
    let alerts = [alert("firing", "warning", "slow"), alert("firing", "critical", "down")];
    let long = "x".repeat(2 << 20);
    for body in
        [json!({"alerts": alerts, "message": long}), json!({"alerts": alerts, "commonAnnotations": {"a": long}})]
    {
        let message = message(&body);
        assert!(message.text.starts_with("[FIRING:2]\n- down") && message.text.ends_with('…'));
        assert_eq!(message.notification.unwrap().alerts.len(), 2);
    }
}

#[test]
fn critical_alert_after_more_warnings_than_a_room_keeps_is_reported_first() {
    let mut alerts = vec![json!({"labels": {}}); 20_001];
    alerts.push(alert("firing", "critical", "down"));
    let message = message(&json!({"groupKey": "a", "alerts": alerts}));
    let notification = message.notification.unwrap();
    assert!(message.has_surplus && !notification.is_complete);
    assert_eq!((notification.alerts.len(), notification.alerts[0].status), (20_001, Status::Paging));
}
