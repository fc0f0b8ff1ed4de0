//! The steps of the monitoring systems and of the people on call, and the checks of the lists of alerts.

mod faults;
mod model;
mod pages;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use warren_model::{RoomConfig, UnixMs, UrgentPosts, Webhook};
use warren_node::admin::Command;
use warren_room::command::{Id, Notification, Post, Report, RoomCommand, Status};
use warren_xmpp::ns::WARREN_ALERTS as NS;
use warren_xmpp::{IqType, ns};

use self::model::{Posted, State, group_of, is_critical, label};
use self::pages::{PAGE_DEADLINE, Watch};
use super::deliberate::accounts_of;
use super::fleet::{Fleet, TRUE_CLOCK_OFFSET};
use super::oracle::{Failure, fail};
use super::plan::{Change, Response, STORM, Step};
use crate::federation::world::{room, user};

const STORM_ALERTS: usize = 30;
const WEBHOOK: &str = "alerts";

#[derive(Default)]
pub struct Alerts {
    /// One for each site. Empty in a plan without alerts.
    watches: Vec<Watch>,
    backups: Vec<Watch>,
    posts: Vec<Posted>,
    /// For a site and a key, the number of the post whose end must reach every site.
    ends: BTreeMap<(usize, usize), usize>,
    /// The ids of the alerts that any log has had as acknowledged or ended, and the labels of those that a post has ended.
    silenced: BTreeSet<String>,
    responses: usize,
    /// For each site, the row of its last acknowledgement, and the elements that withdraw it.
    withdrawals: BTreeMap<usize, (String, String)>,
    has_closes: bool,
    pub has_withdrawals: bool,
    /// The first violation during the plan.
    pub failure: Option<Failure>,
}

/// The response to a client's request for the open alerts.
struct List {
    rows: Vec<Row>,
    all_scopes: String,
}

struct Row {
    id: String,
    /// `None` for an urgent message.
    label: Option<String>,
    state: State,
    message: Option<String>,
    is_acknowledged_by_reader: bool,
}

impl List {
    fn labels(&self) -> BTreeSet<String> {
        self.rows.iter().filter_map(|row| row.label.clone()).collect()
    }

    fn states(&self) -> BTreeMap<String, State> {
        self.rows.iter().map(|row| (row.id.clone(), row.state)).collect()
    }
}

impl Alerts {
    pub fn adapt(&self, config: &mut RoomConfig) {
        if !self.watches.is_empty() {
            let webhook = Webhook {
                nick: "Alerts".into(),
                token_sha256: [0; 32],
                urgent: Some(UrgentPosts::All),
                heartbeat: None,
            };
            config.clients.webhooks.insert(WEBHOOK.into(), webhook);
        }
    }

    pub fn on_backup(&mut self, site: usize) {
        if let Some(watch) = self.watches.get(site) {
            self.backups[site] = watch.clone();
        }
    }

    pub fn on_loss(&mut self, site: usize, has_backup: bool) {
        if let Some(watch) = self.watches.get_mut(site) {
            watch.rewind(if has_backup { self.backups[site].clone() } else { Watch::default() });
            self.ends.retain(|(origin, _), _| *origin != site);
            self.withdrawals.remove(&site);
        }
    }

    pub fn on_restart(&mut self, site: usize, now: Duration) {
        if let Some(watch) = self.watches.get_mut(site) {
            watch.on_restart(now);
        }
    }

    /// The last post of each group on each site, which is what its sender holds to be true.
    fn last_posts(&self) -> BTreeMap<(usize, usize), &Posted> {
        self.posts.iter().map(|post| ((post.site, post.group), post)).collect()
    }

    fn note(&mut self, result: Result<(), Failure>) {
        self.failure = self.failure.take().or(result.err());
    }
}

/// Each site has another person on call, because accounts with one name are one person on equal sites.
pub fn on_call(site: usize) -> String {
    user(site, 1 + site)
}

impl Fleet {
    pub fn enable_alerts(&mut self) {
        self.alerts.watches = vec![Watch::default(); self.shape.sites()];
        self.alerts.backups = self.alerts.watches.clone();
        self.enable_pages();
        (0..self.shape.sites()).for_each(|site| self.perform(Step::BackUp(site)));
    }

    pub fn notify(&mut self, site: usize, change: Change, key: usize) {
        let keys = if key == STORM { STORM..STORM + STORM_ALERTS } else { key..key + 1 };
        let group = group_of(key);
        let number = self.alerts.posts.len();
        let clock = self.network.now(site).wall.minus(self.network.clock_offsets[site]).plus(TRUE_CLOCK_OFFSET);
        // Leaves room for the end of an unlisted alert, just after its start.
        let time = self.alerts.posts.last().map_or(clock, |last| clock.max(UnixMs(last.time.0 + 2)));
        let last_posts = self.alerts.last_posts();
        let previous = last_posts.get(&(site, group));
        let mut firing = previous.map_or_default(|post| post.firing.clone());
        let earlier_labels: BTreeSet<_> = previous.iter().flat_map(|post| post.labels()).collect();
        let mut ended = BTreeMap::new();
        for key in keys {
            let start = match change {
                Change::Fire => Some(time),
                Change::Share => {
                    let starts = last_posts.values().filter_map(|post| post.firing.get(&key).copied());
                    starts.max().filter(|start| previous.is_none_or(|previous| previous.time < *start))
                }
                Change::Repeat => None,
                Change::Resolve | Change::Unlist => {
                    ended.extend(firing.remove_entry(&key));
                    None
                }
            };
            firing.extend(start.map(|start| (key, start)));
        }
        // A site that has lost an alert cannot miss it in a list.
        if change == Change::Resolve || !self.losses.contains(&site) {
            self.alerts.ends.extend(ended.keys().map(|key| ((site, *key), number)));
        }
        let report = |key: usize, start: UnixMs, status| Report {
            key: Id(key as u64),
            occurrence: Some(Id::of(&[&label(key, start)])),
            start: Some(start),
            end: (status == Status::Resolved).then_some(time),
            status,
            name: label(key, start),
            summary: format!("p{number}"),
            addressing: String::new(),
        };
        let status = |key| if is_critical(key) { Status::Paging } else { Status::Quiet };
        let mut alerts: Vec<_> = firing.iter().map(|(key, start)| report(*key, *start, status(*key))).collect();
        if change == Change::Resolve {
            alerts.extend(ended.iter().map(|(key, start)| report(*key, *start, Status::Resolved)));
        }
        let post = Post {
            webhook: WEBHOOK.into(),
            domain: accounts_of(site),
            id: format!("p{number}"),
            text: format!("group {group}"),
            urgent: false,
            notification: Some(Notification { group: Id(group as u64), is_complete: true, alerts }),
        };
        let posted = Posted { site, group, time, firing };
        let labels: BTreeSet<_> = posted.labels().collect();
        self.alerts.silenced.extend(earlier_labels.difference(&labels).cloned());
        self.alerts.posts.push(posted);
        self.alerts.watches[site].on_post(self.network.now);
        self.network.admin(site, Command::Room(room(site), RoomCommand::Post(post))).unwrap();
        let listed = self.list(site).map_or_default(|list| list.labels());
        if let Some(label) = labels.difference(&listed).next() {
            self.alerts.note(fail("alert not opened", format!("{label} on site {site}")));
        }
    }

    pub fn respond(&mut self, site: usize, response: Response, number: usize) {
        let Some(list) = self.list(site) else { return };
        let marks = |name: &str, scopes: &str| {
            let marks = scopes.split_whitespace().map(|scope| format!("<{name} xmlns='{NS}' scope='{scope}'/>"));
            marks.collect::<Vec<_>>().concat()
        };
        let reactions =
            |id: &str, children: &str| format!("<reactions xmlns='{}' id='{id}'>{children}</reactions>", ns::REACTIONS);
        let is_for_all = matches!(response, Response::AcknowledgeAll | Response::CloseAll);
        let is_target = |row: &&Row| match response {
            Response::AcknowledgeAll | Response::CloseAll => row.label.is_some(),
            Response::React => row.message.is_some() && !row.is_acknowledged_by_reader,
            _ => true,
        };
        let (id, children) = if response == Response::Withdraw {
            let Some(withdrawal) = self.alerts.withdrawals.remove(&site) else { return };
            self.alerts.has_withdrawals = true;
            withdrawal
        } else {
            let Some(row) = list.rows.iter().filter(is_target).cycle().nth(number) else { return };
            let scopes = if is_for_all { &list.all_scopes } else { &row.id };
            let message = row.message.as_deref().unwrap_or_default();
            let (children, withdrawal) = match response {
                Response::Close | Response::CloseAll => (marks("closed", scopes), None),
                Response::React => (reactions(message, "<reaction>✅</reaction>"), Some(reactions(message, ""))),
                _ => (marks("acknowledged", scopes), Some(marks("withdrawn", scopes))),
            };
            self.alerts.has_closes |= withdrawal.is_none();
            self.alerts.withdrawals.extend(withdrawal.map(|it| (site, (row.id.clone(), it))));
            (row.id.clone(), children)
        };
        self.join_as(site, &on_call(site), &format!("duty{site}"));
        self.alerts.responses += 1;
        let attributes = format!("type='groupchat' id='k{}-{}'", self.alerts.responses, self.alerts.posts.len());
        self.send_as(site, &on_call(site), "message", &attributes, &children);
        let is_unchanged = |row: &Row| match response {
            Response::Withdraw => row.is_acknowledged_by_reader,
            Response::Close | Response::CloseAll => true,
            _ => !row.is_acknowledged_by_reader,
        };
        let rows = if let Some(list) = self.list(site) {
            list.rows
        } else {
            // After many requests in one instant, the user's rate limits delay the next. Alerts can arrive meanwhile.
            self.network.advance(Duration::from_secs(1));
            let rows = self.list(site).unwrap().rows.into_iter();
            rows.filter(|row| list.rows.iter().any(|known| known.id == row.id)).collect()
        };
        let mut targets = rows.iter().filter(|row| row.id == id || is_for_all && row.label.is_some());
        if let Some(row) = targets.find(|row| is_unchanged(row)) {
            self.alerts.note(fail("response ignored", format!("{response:?} for {} on site {site}", row.id)));
        }
    }

    /// Asks for the open alerts as a client does, and compares them with the model. `None` if the site lacks the room.
    fn list(&mut self, site: usize) -> Option<List> {
        let reader = if self.shape.has_people(site) { on_call(site) } else { user(site, 0) };
        let request = format!("<alerts xmlns='{NS}' max='200'/>");
        let responses = self.send_as(site, &reader, "iq", "type='get' id='alerts'", &request);
        let result = responses.iter().filter(|it| it.head.type_ == IqType::Result);
        let alerts = result.into_iter().find_map(|it| it.content.find("alerts", NS))?;
        let children = alerts.children();
        let rows = children.iter().filter(|child| child.is("alert", NS)).map(|row| Row {
            id: row.attr("id").unwrap().into(),
            label: row.attr("urgent").is_none().then(|| row.attr("name").unwrap().into()),
            state: match &*row.attr("state").unwrap() {
                "paging" => State::Paging,
                "acknowledged" => State::Acknowledged,
                "quiet" => State::Quiet,
                other => panic!("the list has an alert in the state {other}"),
            },
            message: row.attr("message").map(Into::into),
            is_acknowledged_by_reader: row.children().iter().any(|by| by.name == "by" && by.attr("own").is_some()),
        });
        let list = List { rows: rows.collect(), all_scopes: alerts.attr("all").unwrap_or_default().into() };
        self.observe();
        let result = self.compare_with_model(site, &list);
        self.alerts.note(result);
        Some(list)
    }

    fn compare_with_model(&self, site: usize, list: &List) -> Result<(), Failure> {
        // An alert that is closed and then repeated gets a new row for each site.
        if !self.alerts.has_closes && list.labels().len() < list.rows.iter().filter(|row| row.label.is_some()).count() {
            return fail("alert listed twice", format!("site {site}"));
        }
        let watch = &self.alerts.watches[site];
        let expected: BTreeMap<_, _> = watch.open.iter().map(|(id, alert)| (id.clone(), alert.state)).collect();
        let listed = list.states();
        match expected.keys().chain(listed.keys()).find(|id| expected.get(*id) != listed.get(*id)) {
            Some(id) if watch.is_logged(self.network.now) => {
                let details =
                    format!("{id} on site {site} is {:?} instead of {:?}", listed.get(id), watch.open.get(id));
                fail("list differs from the log", details)
            }
            _ => Ok(()),
        }
    }

    /// Returns the list that all sites have.
    fn common_list(&mut self) -> Result<List, Failure> {
        let first = self.list(0).unwrap();
        match (1..self.shape.sites()).find(|site| self.list(*site).unwrap().states() != first.states()) {
            Some(site) => fail("lists differ", format!("sites 0 and {site}")),
            None => Ok(first),
        }
    }

    /// Once the sites have exchanged their logs, they have one list. It agrees with the senders after their next repeat.
    pub fn check_alerts(&mut self) -> Result<(), Failure> {
        if self.alerts.watches.is_empty() {
            return Ok(());
        }
        self.common_list()?;
        for (&(site, key), &post) in &self.alerts.ends {
            if self.alerts.watches[site].last_post_about(site, key).is_none_or(|last| last < post) {
                return fail("end not logged", format!("key {key} of p{post} on site {site}"));
            }
        }
        for (site, group) in self.alerts.last_posts().into_keys().collect::<Vec<_>>() {
            let key = (0..=STORM).find(|key| group_of(*key) == group).unwrap();
            self.perform(Step::Notify(site, Change::Repeat, key));
        }
        self.advance(2 * PAGE_DEADLINE);
        let listed = self.common_list()?.labels();
        let firing = self.alerts.last_posts().into_values().flat_map(Posted::labels).collect();
        match listed.symmetric_difference(&firing).next() {
            Some(label) => fail("list differs from the senders", label.clone()),
            None => Ok(()),
        }
    }
}
