//! Identifies the alerts of an Alertmanager notification, and decides which are urgent.

use std::cmp::Reverse;

use serde_json::Value;
use sha2::{Digest, Sha256};
use warren_model::UrgentPosts;
use warren_node::admin::{Alert, AlertState, Post};

use super::json::items;

/// An alert of a notification, and its JSON.
pub(super) struct Member<'a> {
    pub alert: Alert,
    pub fields: &'a Value,
}

/// The alerts in the order of their state. The newest urgent ones come first, because the others have already paged.
/// The result is empty for any other format.
pub(super) fn group<'a>(notification: &'a Value, urgent_posts: Option<&UrgentPosts>) -> Vec<Member<'a>> {
    let member = |fields: &'a Value| {
        let alert = Alert { key: key(fields), state: state(fields, urgent_posts), line: None };
        Member { alert, fields }
    };
    let alerts = items(&notification["alerts"]).filter(|fields| fields["labels"].is_object());
    let mut group: Vec<_> = alerts.map(member).collect();
    group.sort_by_key(|member| {
        let start = if member.alert.state == AlertState::Urgent { member.fields["startsAt"].as_str() } else { None };
        (member.alert.state, Reverse(start))
    });
    group
}

/// The value of [`Post::alerts`]. One alert without a key stands for the omitted ones, if they may be urgent.
pub(super) fn for_room(notification: &Value, group: &[Member<'_>], urgent_posts: Option<&UrgentPosts>) -> Vec<Alert> {
    let mut alerts: Vec<_> = group.iter().map(|member| member.alert).collect();
    alerts.retain(|alert| alert.state != AlertState::Ordinary || alert.line.is_some());
    let is_urgent = |alert: &Alert| alert.state == AlertState::Urgent;
    let limit = Post::MAX_ALERTS - 1;
    let may_hide_urgent =
        alerts.iter().any(is_urgent) || urgent_posts == Some(&UrgentPosts::All) && notification["status"] == "firing";
    let omits_urgent =
        alerts.get(limit).is_some_and(is_urgent) || may_hide_urgent && left_out_by_sender(notification) > 0;
    alerts.truncate(limit);
    if omits_urgent {
        alerts.push(Alert { key: None, state: AlertState::Urgent, line: None });
    }
    alerts
}

/// The number of alerts beyond the receiver's `max_alerts`.
pub(super) fn left_out_by_sender(notification: &Value) -> u64 {
    notification["truncatedAlerts"].as_u64().unwrap_or_default()
}

/// The fingerprint depends only on the labels, so the start distinguishes an alert that fires again. Rooms store the
/// result, so it must never change.
fn key(alert: &Value) -> Option<u64> {
    let field = |name: &str| alert[name].as_str().filter(|value| !value.is_empty());
    let digest = Sha256::digest(format!("{} {}", field("fingerprint")?, field("startsAt")?));
    digest.first_chunk().copied().map(u64::from_be_bytes)
}

fn state(alert: &Value, urgent_posts: Option<&UrgentPosts>) -> AlertState {
    let severity = alert["labels"]["severity"].as_str().map(str::to_lowercase);
    let is_listed = |listed: &String| Some(listed.to_lowercase()) == severity;
    match urgent_posts {
        _ if alert["status"] == "resolved" => AlertState::Resolved,
        Some(UrgentPosts::All) => AlertState::Urgent,
        Some(UrgentPosts::Severities(severities)) if severities.iter().any(is_listed) => AlertState::Urgent,
        _ => AlertState::Ordinary,
    }
}
