//! A room's list of open alerts, as the web client reads and changes it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use minidom::Element;
use tokio::time::sleep;

use super::DirectClient;
use crate::peers::xml::error_of;
use crate::poll::LONG_TIMEOUT;

const ALERTS: &str = "urn:warren:alerts:0";
const OPEN_STATES: [&str; 3] = ["paging", "acknowledged", "quiet"];
const MAX_ROWS_PER_REQUEST: usize = 200;
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);
const MAX_REPORTED_DIFFERENCES: usize = 10;

/// One row of the list.
#[derive(Clone, Debug)]
pub struct ListedAlert {
    /// Identifies the alert in [`DirectClient::mark_alert`].
    pub scope: String,
    /// It is empty for a person's urgent message.
    pub name: String,
    pub state: String,
    pub summary: String,
    pub sites: Vec<String>,
}

impl ListedAlert {
    fn parse(row: &Element) -> Self {
        let attribute = |name: &'static str| row.attr(name).unwrap_or_default().to_owned();
        let texts = |name: &'static str| row.children().filter(move |child| child.name() == name).map(Element::text);
        Self {
            scope: attribute("id"),
            name: attribute("name"),
            state: attribute("state"),
            summary: texts("summary").collect(),
            sites: texts("site").collect(),
        }
    }
}

/// A list also names the person on call.
fn rows(list: &Element) -> impl Iterator<Item = &Element> {
    list.children().filter(|child| child.name() == "alert")
}

impl DirectClient {
    /// Reads the whole list. The client need not be in the room.
    pub async fn open_alerts(&mut self, room: &str) -> Result<Vec<ListedAlert>> {
        let mut alerts = Vec::new();
        loop {
            let list = self.request_alerts(room, alerts.len()).await?;
            alerts.extend(rows(&list).map(ListedAlert::parse));
            let counts = OPEN_STATES.iter().map(|state| list.attr(*state).unwrap_or_default().parse::<usize>());
            if alerts.len() >= counts.sum::<Result<usize, _>>()? {
                return Ok(alerts);
            }
            ensure!(rows(&list).next().is_some(), "{room} lists fewer alerts than it counts");
        }
    }

    /// Fails unless the list's counts and rows match `expected`, which has the name and the state of each open alert.
    /// A wrong count costs only one request, so a test can poll a long list.
    pub async fn check_alerts(&mut self, room: &str, expected: &[(impl AsRef<str>, &str)]) -> Result<Vec<ListedAlert>> {
        let list = self.request_alerts(room, 0).await?;
        for state in OPEN_STATES {
            let wanted = expected.iter().filter(|(_, wanted)| *wanted == state).count();
            let count = list.attr(state).unwrap_or_default();
            ensure!(count == wanted.to_string(), "{room} has {count} {state} alerts instead of {wanted}");
        }
        let alerts = self.open_alerts(room).await?;
        let mut surplus = BTreeMap::<_, i32>::new();
        for alert in &alerts {
            *surplus.entry((alert.name.as_str(), alert.state.as_str())).or_default() += 1;
        }
        for (name, state) in expected {
            *surplus.entry((name.as_ref(), *state)).or_default() -= 1;
        }
        let differences: Vec<_> =
            surplus.iter().filter(|(_, rows)| **rows != 0).take(MAX_REPORTED_DIFFERENCES).collect();
        ensure!(differences.is_empty(), "{room} has too many or too few of these rows: {differences:?}");
        Ok(alerts)
    }

    /// Sends the mark `acknowledged`, `withdrawn` or `closed`. The client must be in the room.
    pub async fn mark_alert(&mut self, room: &str, mark: &str, scope: &str) -> Result<()> {
        let mark = format!("<{mark} xmlns='{ALERTS}' scope='{scope}'/>");
        self.send(&format!("<message to='{room}' type='groupchat'>{mark}</message>")).await
    }

    async fn request_alerts(&mut self, room: &str, offset: usize) -> Result<Element> {
        let request = format!("<alerts xmlns='{ALERTS}' offset='{offset}' max='{MAX_ROWS_PER_REQUEST}'/>");
        let deadline = Instant::now() + LONG_TIMEOUT;
        let mut response = self.iq("get", Some(room), &request).await?;
        // A room limits the bytes that one user reads, so a long list needs pauses.
        while error_of(&response).is_some_and(|error| error.kind == "wait") && Instant::now() < deadline {
            sleep(THROTTLED_PAUSE).await;
            response = self.iq("get", Some(room), &request).await?;
        }
        let list = response.get_child("alerts", ALERTS).filter(|_| response.attr("type") == Some("result"));
        list.cloned().with_context(|| format!("{room} lists no alerts: {}", String::from(&response)))
    }
}
