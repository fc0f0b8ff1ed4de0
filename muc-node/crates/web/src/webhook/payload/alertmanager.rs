//! Alertmanager's webhook notifications, as text. Of a large group, only the first alerts are listed.

use std::collections::BTreeMap;

use serde_json::Value;

use super::json::{display, items};
use super::text::{join, lines};

const MAX_LISTED_ALERTS: usize = 10;
/// The listed alerts share this space.
const MAX_LIST_CHARS: usize = 2700;
const MAX_HEADING_CHARS: usize = 400;
/// The annotations that are shown without their name, in this order.
const PROSE_ANNOTATIONS: [&str; 3] = ["summary", "description", "message"];

type Pairs<'a> = BTreeMap<&'a str, String>;

/// A heading with the labels that all alerts share, one line for each alert, and the annotations and links that they
/// share. Firing alerts come first. The result is empty for any other format.
pub(super) fn to_text(notification: &Value) -> String {
    let alerts = items(&notification["alerts"]).filter(|alert| alert["labels"].is_object());
    let (resolved, firing): (Vec<_>, Vec<_>) = alerts.partition(|alert| is_resolved(alert));
    let alerts = [firing.as_slice(), &resolved].concat();
    // Grafana extends the format with a `message`, which its user can template.
    if alerts.is_empty() || !display(&notification["message"]).trim().is_empty() {
        return String::new();
    }
    let common_labels = pairs(&notification["commonLabels"]);
    let mut common_annotations = pairs(&notification["commonAnnotations"]);
    // Each alert's line keeps its most important annotation, even if all have the same.
    if let Some(name) = PROSE_ANNOTATIONS.iter().find(|name| alerts[0]["annotations"].get(name).is_some()) {
        common_annotations.remove(name);
    }
    let state = if firing.is_empty() { "[RESOLVED]".to_owned() } else { format!("[FIRING:{}]", firing.len()) };
    let heading = join([state, describe(common_labels.clone(), Pairs::new())], " ");
    let mut text = vec![one_line(&heading, MAX_HEADING_CHARS)];

    let listed = &alerts[..alerts.len().min(MAX_LISTED_ALERTS)];
    for alert in listed {
        let prefix = if is_resolved(alert) && !firing.is_empty() { "resolved: " } else { "" };
        let labels = without(pairs(&alert["labels"]), &common_labels);
        let description = describe(labels, without(pairs(&alert["annotations"]), &common_annotations));
        if !description.is_empty() {
            text.push(one_line(&format!("- {prefix}{description}"), MAX_LIST_CHARS / listed.len()));
        }
    }
    let left_out_by_sender = notification["truncatedAlerts"].as_u64().unwrap_or_default();
    match left_out_by_sender.saturating_add((alerts.len() - listed.len()) as u64) {
        0 => {}
        more => text.push(format!("- and {more} more")),
    }
    text.push(take_prose(&mut common_annotations, "\n"));
    text.extend(common_annotations.iter().map(|(name, value)| format!("{name}: {value}")));
    let source = &alerts[0]["generatorURL"];
    if alerts.iter().all(|alert| alert["generatorURL"] == *source) {
        text.push(display(source));
    }
    text.push(display(&notification["externalURL"]));
    lines(text)
}

/// The `severity` label of each alert that is firing.
pub(super) fn firing_severities(notification: &Value) -> impl Iterator<Item = &str> {
    let firing = items(&notification["alerts"]).filter(|alert| !is_resolved(alert));
    firing.filter_map(|alert| alert["labels"]["severity"].as_str())
}

fn is_resolved(alert: &Value) -> bool {
    alert["status"] == "resolved"
}

fn pairs(object: &Value) -> Pairs<'_> {
    object.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), display(value))).collect()
}

fn without<'a>(mut pairs: Pairs<'a>, shown: &Pairs<'_>) -> Pairs<'a> {
    pairs.retain(|name, _| !shown.contains_key(name));
    pairs
}

fn take_prose(annotations: &mut Pairs<'_>, separator: &str) -> String {
    join(PROSE_ANNOTATIONS.iter().filter_map(|name| annotations.remove(name)), separator)
}

/// The alert's name, its summary, its labels and then its other annotations, so that a cut removes those first.
fn describe(mut labels: Pairs<'_>, mut annotations: Pairs<'_>) -> String {
    let name = labels.remove("alertname").unwrap_or_default();
    let summary = PROSE_ANNOTATIONS.iter().find_map(|name| annotations.remove(name)).unwrap_or_default();
    let labels = join(labels.iter().map(|(name, value)| format!("{name}={value}")), ", ");
    let labels = if labels.is_empty() { labels } else { format!("({labels})") };
    let subject = join([join([name, summary], ": "), labels], " ");
    let prose = take_prose(&mut annotations, "; ");
    let others = annotations.iter().map(|(name, value)| format!("{name}: {value}"));
    join([subject, prose].into_iter().chain(others), "; ")
}

fn one_line(text: &str, max_chars: usize) -> String {
    let mut line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Some((end, _)) = line.char_indices().nth(max_chars) {
        line.replace_range(end.., "…");
    }
    line
}
