//! Alertmanager's webhook notifications, as text. Of a large group, only the first alerts are listed.

use std::collections::BTreeMap;

use serde_json::Value;
use warren_node::admin::AlertState;

use super::alerts::{Member, left_out_by_sender};
use super::json::display;
use super::text::{join, lines};

const MAX_LISTED_ALERTS: usize = 10;
/// The listed alerts share this space.
const MAX_LIST_CHARS: usize = 2700;
const MAX_HEADING_CHARS: usize = 400;
/// The annotations that are shown without their name, in this order.
const PROSE_ANNOTATIONS: [&str; 3] = ["summary", "description", "message"];
/// The annotation with a team's own text, which replaces an alert's line.
const TEXT_ANNOTATION: &str = "warren_text";

type Pairs<'a> = BTreeMap<&'a str, String>;

/// A heading with the labels that all alerts share, one line for each of the first alerts, and the annotations and links
/// that they share. Records the lines in `group`. The result is empty for any other format.
pub(super) fn to_text(notification: &Value, group: &mut [Member<'_>]) -> String {
    // Grafana extends the format with a `message`, which its user can template.
    if group.is_empty() || !display(&notification["message"]).trim().is_empty() {
        return String::new();
    }
    let first = group[0].fields;
    let common_labels = pairs(&notification["commonLabels"]);
    let mut common_annotations = pairs(&notification["commonAnnotations"]);
    common_annotations.remove(TEXT_ANNOTATION);
    // Each alert's line keeps its most important annotation, even if all have the same.
    if let Some(name) = PROSE_ANNOTATIONS.iter().find(|name| first["annotations"].get(name).is_some()) {
        common_annotations.remove(name);
    }
    let firing = group.iter().filter(|member| member.alert.state != AlertState::Resolved).count();
    let state = if firing == 0 { "[RESOLVED]".to_owned() } else { format!("[FIRING:{firing}]") };
    let heading = join([state, describe(common_labels.clone(), Pairs::new())], " ");
    let mut text = vec![one_line(&heading, MAX_HEADING_CHARS)];

    let listed = group.len().min(MAX_LISTED_ALERTS);
    for Member { alert, fields } in &mut group[..listed] {
        let prefix = if alert.state == AlertState::Resolved && firing > 0 { "resolved: " } else { "" };
        let mut description = display(&fields["annotations"][TEXT_ANNOTATION]);
        if description.trim().is_empty() {
            let mut annotations = without(pairs(&fields["annotations"]), &common_annotations);
            annotations.remove(TEXT_ANNOTATION);
            description = describe(without(pairs(&fields["labels"]), &common_labels), annotations);
        }
        if !description.is_empty() {
            alert.line = Some(text.len());
            text.push(one_line(&format!("- {prefix}{description}"), MAX_LIST_CHARS / listed));
        }
    }
    match left_out_by_sender(notification).saturating_add((group.len() - listed) as u64) {
        0 => {}
        more => text.push(format!("- and {more} more")),
    }
    text.push(take_prose(&mut common_annotations, "\n"));
    text.extend(common_annotations.iter().map(|(name, value)| format!("{name}: {value}")));
    let source = &first["generatorURL"];
    if group.iter().all(|member| member.fields["generatorURL"] == *source) {
        text.push(display(source));
    }
    text.push(display(&notification["externalURL"]));
    lines(text)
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
