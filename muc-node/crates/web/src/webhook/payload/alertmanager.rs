//! Alertmanager's webhook notifications, as text. Of a large group, only the first alerts are listed.

use std::collections::BTreeMap;

use serde_json::Value;
use warren_node::admin::{Post, Status};

use super::Error;
use super::alerts::{Group, left_out_by_sender};
use super::grafana::Template;
use super::json::display;
use super::text::{cut, join, lines, one_line};

const MAX_LISTED_ALERTS: usize = 10;
/// The listed alerts share this space.
const MAX_LIST_CHARS: usize = 2700;
const MAX_HEADING_CHARS: usize = 400;
/// The annotations that are shown without their name, in this order.
pub(super) const PROSE_ANNOTATIONS: [&str; 3] = ["summary", "description", "message"];
/// The annotation with a team's own text, which replaces an alert's line.
pub(super) const TEXT_ANNOTATION: &str = "warren_text";
/// The links of an alert, and their labels. Only Grafana sends more than the first.
const LINKS: [(&str, &str); 4] =
    [("generatorURL", ""), ("silenceURL", "Silence:"), ("dashboardURL", "Dashboard:"), ("panelURL", "Panel:")];

type Pairs<'a> = BTreeMap<&'a str, String>;

/// The sender's own message, or else the list of alerts. A text that needs several messages starts with that list.
pub(super) fn to_text(group: &Group<'_>) -> Result<String, Error> {
    let text = match Template::of(&group.fields) {
        Template::Title(title) => lines([one_line(&title, MAX_HEADING_CHARS), list(group)?]),
        Template::Message(message) if message.chars().count() <= Post::MAX_MESSAGE_CHARS => message,
        Template::Message(message) => lines([list(group)?, message]),
    };
    Ok(cut(text, Post::MAX_TEXT_CHARS))
}

/// A heading with the labels that all alerts share, one line for each of the first alerts, and the annotations and links
/// that they share.
fn list(group: &Group<'_>) -> Result<String, Error> {
    let members = &group.members[..group.members.len().min(MAX_LISTED_ALERTS)];
    let common_labels = pairs(&group.fields["commonLabels"]);
    let mut common_annotations = pairs(&group.fields["commonAnnotations"]);
    common_annotations.remove(TEXT_ANNOTATION);
    let firing = group.counts.paging + group.counts.quiet;
    let state = if firing == 0 { "[RESOLVED]".to_owned() } else { format!("[FIRING:{firing}]") };
    let heading = join([state, describe(common_labels.clone(), Pairs::new())], " ");
    let mut text = vec![one_line(&heading, MAX_HEADING_CHARS)];

    let mut shared_links = LINKS.map(|_| String::new());
    for (index, member) in members.iter().enumerate() {
        let alert = member.fields.to_value()?;
        let links = LINKS.map(|(field, _)| display(&alert[field]));
        if index == 0 {
            // Each alert's line keeps its most important annotation, even if all have the same.
            if let Some(name) = PROSE_ANNOTATIONS.iter().find(|name| alert["annotations"].get(name).is_some()) {
                common_annotations.remove(name);
            }
            shared_links = links;
        } else {
            shared_links
                .iter_mut()
                .zip(links)
                .filter(|(shared, own)| **shared != *own)
                .for_each(|(url, _)| url.clear());
        }
        let prefix = if member.report.status == Status::Resolved && firing > 0 { "resolved: " } else { "" };
        let description = describe_alert(&alert, &common_labels, &common_annotations);
        if !description.is_empty() {
            text.push(one_line(&format!("- {prefix}{description}"), MAX_LIST_CHARS / members.len()));
        }
    }
    let unlisted = firing + group.counts.resolved - members.len();
    match left_out_by_sender(&group.fields).saturating_add(unlisted as u64) {
        0 => {}
        more => text.push(format!("- and {more} more")),
    }
    text.push(take_prose(&mut common_annotations, "\n"));
    text.extend(common_annotations.into_iter().map(|(name, value)| join([format!("{name}:"), value], " ")));
    let links = LINKS.into_iter().zip(shared_links).filter(|(_, url)| !url.is_empty());
    text.extend(links.map(|((_, label), url)| join([label.to_owned(), url], " ")));
    text.push(display(&group.fields["externalURL"]));
    Ok(lines(text))
}

fn describe_alert(alert: &Value, common_labels: &Pairs<'_>, common_annotations: &Pairs<'_>) -> String {
    let own_text = display(&alert["annotations"][TEXT_ANNOTATION]);
    if !own_text.trim().is_empty() {
        return own_text;
    }
    let mut annotations = without(pairs(&alert["annotations"]), common_annotations);
    annotations.remove(TEXT_ANNOTATION);
    // Grafana adds the results of the rule's queries.
    let values = join(pairs(&alert["values"]).iter().map(|(name, value)| format!("{name}={value}")), ", ");
    join([describe(without(pairs(&alert["labels"]), common_labels), annotations), values], "; ")
}

pub(super) fn pairs(object: &Value) -> Pairs<'_> {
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
