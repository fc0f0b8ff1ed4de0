//! Reads a notification of Alertmanager or Grafana, and reports its alerts to the room.

use std::cmp::Reverse;

use jiff::Timestamp;
use serde_json::Value;
use sha2::{Digest, Sha256};
use warren_model::{UnixMs, UrgentPosts};
use warren_node::admin::{Id, Notification, Post, Report, Status};

use super::Error;
use super::alertmanager::{PROSE_ANNOTATIONS, TEXT_ANNOTATION, pairs};
use super::grafana::Names;
use super::json::{Raw, display};
use super::text::{join, lines, one_line};

/// The limit for each status. A room keeps no more alerts of one webhook open.
const MAX_REPORTS: usize = 20_000;
/// The name of an alert without the label `alertname`.
const DEFAULT_NAME: &str = "Alert";
/// The fields that describe the whole group.
const GROUP_FIELDS: [&str; 9] = [
    "status",
    "groupKey",
    "externalURL",
    "groupLabels",
    "commonLabels",
    "commonAnnotations",
    "truncatedAlerts",
    "title",
    "message",
];

/// The alerts of one notification.
pub(super) struct Group<'a> {
    /// An object with the [`GROUP_FIELDS`].
    pub fields: Value,
    /// Paging alerts come first, and the newest of them first, because the others have already paged.
    pub members: Vec<Member<'a>>,
    /// The number of alerts with each status, including those beyond [`MAX_REPORTS`].
    pub counts: Counts,
    /// The report that stands for the alerts beyond the sender's `max_alerts`.
    omitted: Option<Report>,
    has_malformed_alert: bool,
    /// Whether an alert that pages begins, continues or ends.
    pub is_pressing: bool,
}

pub(super) struct Member<'a> {
    pub report: Report,
    pub fields: Raw<'a>,
}

#[derive(Default)]
pub(super) struct Counts {
    pub paging: usize,
    pub quiet: usize,
    pub resolved: usize,
}

impl<'a> Group<'a> {
    /// Returns `None` for any other format.
    pub fn read(body: Raw<'a>, urgent_posts: Option<&UrgentPosts>) -> Result<Option<Self>, Error> {
        let [alerts] = body.fields(["alerts"])?;
        if !alerts.is_array() {
            return Ok(None);
        }
        let fields = GROUP_FIELDS.into_iter().zip(body.fields(GROUP_FIELDS)?);
        let fields: Value = fields.map(|(name, raw)| Ok((name, raw.to_value()?))).collect::<Result<_, Error>>()?;
        let omitted = omitted_alerts(&fields, urgent_posts);
        let mut names = Names::of_template(&fields);
        let mut group = Self {
            fields,
            members: Vec::new(),
            counts: Counts::default(),
            is_pressing: omitted.is_some(),
            omitted,
            has_malformed_alert: false,
        };
        alerts.for_each_item(|raw| {
            let alert = raw.to_value()?;
            if alert["labels"].is_object() {
                names.exclude_those_of(&alert);
                group.add(&alert, raw, urgent_posts);
            } else {
                group.has_malformed_alert = true;
            }
            Ok(())
        })?;
        group.members.sort_by_key(|Member { report, .. }| {
            (report.status, Reverse(if report.status == Status::Paging { report.start } else { None }))
        });
        let shared = names.into_addressing();
        let reports = group.members.iter_mut().map(|member| &mut member.report).chain(&mut group.omitted);
        for report in reports.filter(|report| report.status != Status::Resolved) {
            report.addressing = lines([std::mem::take(&mut report.addressing), shared.clone()]);
        }
        Ok((!group.members.is_empty()).then_some(group))
    }

    fn add(&mut self, alert: &Value, fields: Raw<'a>, urgent_posts: Option<&UrgentPosts>) {
        let is_urgent = urgent_posts.is_some_and(|posts| posts.includes(&display(&alert["labels"]["severity"])));
        let state = alert["status"].as_str().or(self.fields["status"].as_str()).unwrap_or_default();
        let (status, count) = if state.eq_ignore_ascii_case("resolved") {
            (Status::Resolved, &mut self.counts.resolved)
        } else if is_urgent {
            (Status::Paging, &mut self.counts.paging)
        } else {
            (Status::Quiet, &mut self.counts.quiet)
        };
        *count += 1;
        self.is_pressing |= is_urgent;
        if *count <= MAX_REPORTS {
            self.members.push(Member { report: report(alert, status, &self.fields), fields });
        }
    }

    /// Whether [`MAX_REPORTS`] keeps a change from the room. A complete notification also ends the alerts that it omits.
    pub fn has_surplus(&self) -> bool {
        self.has_surplus_firing() || self.counts.resolved > MAX_REPORTS && !self.is_complete()
    }

    fn has_surplus_firing(&self) -> bool {
        self.counts.paging.max(self.counts.quiet) > MAX_REPORTS
    }

    /// Posts without a `groupKey` need not be related, so none of them ends the alerts of another.
    fn is_complete(&self) -> bool {
        !display(&self.fields["groupKey"]).is_empty()
            && left_out_by_sender(&self.fields) == 0
            && !self.has_malformed_alert
            && !self.has_surplus_firing()
    }

    pub fn into_notification(self) -> Notification {
        let group = Id::of(&[&display(&self.fields["groupKey"]), &display(&self.fields["externalURL"])]);
        let is_complete = self.is_complete();
        let mut alerts: Vec<_> = self.members.into_iter().map(|member| member.report).collect();
        if let Some(omitted) = self.omitted {
            alerts.insert(self.counts.paging.min(MAX_REPORTS), omitted);
        }
        alerts.shrink_to_fit();
        Notification { group, is_complete, alerts }
    }
}

/// The number of alerts beyond the receiver's `max_alerts`.
pub(super) fn left_out_by_sender(group: &Value) -> u64 {
    group["truncatedAlerts"].as_u64().unwrap_or_default()
}

/// One alert for those that the sender has left out, unless they cannot be urgent. The sender derives `status` and
/// `commonLabels` from the remaining alerts, so only the group's labels and its route describe the others.
fn omitted_alerts(group: &Value, urgent_posts: Option<&UrgentPosts>) -> Option<Report> {
    let urgent_posts = urgent_posts?;
    let count = left_out_by_sender(group);
    let group_key = display(&group["groupKey"]);
    let severity = group["groupLabels"]["severity"].as_str().or_else(|| severity_of_route(&group_key));
    if count == 0 || severity.is_some_and(|severity| !urgent_posts.includes(severity)) {
        return None;
    }
    let noun = if count == 1 { "alert" } else { "alerts" };
    let text = format!("The sender left out {count} {noun} that may be urgent: remove its max_alerts");
    let labels = &group["groupLabels"];
    Some(Report {
        key: Id::of(&["omitted", &group_key]),
        occurrence: None,
        start: None,
        end: None,
        status: Status::Paging,
        name: name(labels),
        summary: with_labels(&text, labels, group),
        addressing: String::new(),
    })
}

/// A group's key starts with the matchers of its route, as in `{}/{severity="warning"}:{alertname="Slow"}`.
fn severity_of_route(group_key: &str) -> Option<&str> {
    let (_, rest) = ["{severity=\"", ",severity=\""].into_iter().find_map(|matcher| group_key.split_once(matcher))?;
    Some(rest.split_once('"')?.0)
}

fn report(alert: &Value, status: Status, group: &Value) -> Report {
    let is_resolved = status == Status::Resolved;
    Report {
        key: key(alert),
        occurrence: occurrence(alert),
        start: time(&alert["startsAt"]),
        // The end of a firing alert is only the time at which it would expire.
        end: if is_resolved { time(&alert["endsAt"]) } else { None },
        status,
        name: name(&alert["labels"]),
        summary: summary(alert, group),
        addressing: if is_resolved { String::new() } else { addressing(alert, group) },
    }
}

fn key(alert: &Value) -> Id {
    let fingerprint = display(&alert["fingerprint"]);
    if !fingerprint.is_empty() {
        return Id::of(&[&fingerprint]);
    }
    let labels = pairs(&alert["labels"]);
    Id::of(&labels.iter().flat_map(|(name, value)| [*name, value.as_str()]).collect::<Vec<_>>())
}

/// The fingerprint depends only on the labels, so the start distinguishes an alert that fires again. Rooms store the
/// result, so it must never change.
fn occurrence(alert: &Value) -> Option<Id> {
    let field = |name: &str| alert[name].as_str().filter(|value| !value.is_empty());
    let digest = Sha256::digest(format!("{} {}", field("fingerprint")?, field("startsAt")?));
    digest.first_chunk().copied().map(u64::from_be_bytes).map(Id)
}

/// Go writes a time that is not set as the year 1.
fn time(value: &Value) -> Option<UnixMs> {
    let millis = u64::try_from(value.as_str()?.parse::<Timestamp>().ok()?.as_millisecond()).ok()?;
    (millis > 0).then_some(UnixMs(millis))
}

fn name(labels: &Value) -> String {
    let name = one_line(&display(&labels["alertname"]), Report::MAX_NAME_CHARS);
    if name.is_empty() { DEFAULT_NAME.to_owned() } else { name }
}

fn summary(alert: &Value, group: &Value) -> String {
    let annotation = |name: &str| one_line(&display(&alert["annotations"][name]), Report::MAX_SUMMARY_CHARS);
    let own_text = annotation(TEXT_ANNOTATION);
    if !own_text.is_empty() {
        return own_text;
    }
    let prose = PROSE_ANNOTATIONS.into_iter().map(annotation).find(|text| !text.is_empty());
    with_labels(&prose.unwrap_or_default(), &alert["labels"], group)
}

/// Appends the labels to `text`, which leaves them at least half of the space. Those that differ within the group come
/// first, and then those that differ between groups.
fn with_labels(text: &str, labels: &Value, group: &Value) -> String {
    let mut labels: Vec<_> = pairs(labels).into_iter().collect();
    labels.retain(|(name, _)| !matches!(*name, "alertname" | "severity"));
    labels
        .sort_by_key(|(name, _)| (group["commonLabels"].get(name).is_some(), group["groupLabels"].get(name).is_none()));
    let labels = join(labels.iter().map(|(name, value)| format!("{name}={value}")), ", ");
    let max_chars = Report::MAX_SUMMARY_CHARS;
    if labels.is_empty() || text.is_empty() {
        return one_line(&format!("{text}{labels}"), max_chars);
    }
    let max_chars = max_chars - " ()".len();
    let labels = one_line(&labels, max_chars - text.chars().count().min(max_chars / 2));
    format!("{} ({labels})", one_line(text, max_chars - labels.chars().count()))
}

/// The labels and annotations with an `@`. A team's own text replaces those that the group does not share.
fn addressing(alert: &Value, group: &Value) -> String {
    let has_own_text = !display(&alert["annotations"][TEXT_ANNOTATION]).trim().is_empty();
    let mut found = Vec::new();
    for (own, common) in [("annotations", "commonAnnotations"), ("labels", "commonLabels")] {
        for (name, value) in alert[own].as_object().into_iter().flatten() {
            let is_shown = !has_own_text || name == TEXT_ANNOTATION || group[common].get(name).is_some();
            if let Some(text) = value.as_str().filter(|text| is_shown && text.contains('@')) {
                found.push(format!("- {}", one_line(text, Post::MAX_MESSAGE_CHARS)));
            }
        }
    }
    lines(found)
}
