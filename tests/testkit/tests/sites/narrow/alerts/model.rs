//! Derives the open alerts from a site's log.
//!
//! The rooms order entries by versions, which depend on their clocks and stores. The model uses the order of the plan,
//! which it finds in the summaries and the message ids.

use std::collections::BTreeMap;
use std::str::FromStr;

use warren_model::{LogKind, LogRow, UnixMs};
use warren_room::command::Id;
use warren_room::payload::Payload;
use warren_xmpp::ns::WARREN_ALERTS;
use warren_xmpp::{ChildRef, Content};

use crate::narrow::fleet::number_of;
use crate::narrow::plan::STORM;

/// A notification. Its number is its index among those of all sites.
pub struct Posted {
    pub site: usize,
    pub group: usize,
    pub time: UnixMs,
    /// The start of each key that is firing.
    pub firing: BTreeMap<usize, UnixMs>,
}

impl Posted {
    pub fn labels(&self) -> impl Iterator<Item = String> {
        self.firing.iter().map(|(key, start)| label(*key, *start))
    }
}

/// The name of an alert in pages and lists.
pub fn label(key: usize, start: UnixMs) -> String {
    format!("a{key}-{}", start.0)
}

pub fn group_of(key: usize) -> usize {
    key.min(STORM) / 3
}

pub fn is_critical(key: usize) -> bool {
    !key.is_multiple_of(3)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Paging,
    Acknowledged,
    Quiet,
}

#[derive(Clone, Debug)]
pub struct Alert {
    pub label: String,
    pub state: State,
    /// Whether anybody's last mark on the alert is a withdrawal.
    pub is_withdrawn: bool,
}

#[derive(Clone, PartialEq, Eq)]
pub enum Statement {
    /// What a post has said about a key. Without a firing, it has ended the alert.
    Report {
        origin: usize,
        key: usize,
        post: usize,
        firing: Option<Firing>,
    },
    Urgent {
        id: String,
        label: String,
    },
    /// The message with this label is retracted or moderated.
    Removed(String),
    Mark(Mark),
}

#[derive(Clone, PartialEq, Eq)]
pub struct Firing {
    id: String,
    label: String,
    /// The group, the webhook and the combined message, each with the version at which the alert is in it.
    scopes: Vec<(String, u64)>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Mark {
    /// The name of the element.
    kind: String,
    /// The site of the person on call.
    person: usize,
    serial: usize,
    /// The number of posts before the mark. It never applies to a later one.
    posts: usize,
    scope: String,
    until: u64,
}

impl Statement {
    pub fn post_about(&self, site: usize, wanted: usize) -> Option<usize> {
        match *self {
            Self::Report { origin, key, post, .. } if (origin, key) == (site, wanted) => Some(post),
            _ => None,
        }
    }

    /// The id of the alert or the urgent message that the statement opens.
    pub fn opened_id(&self) -> Option<&String> {
        match self {
            Self::Report { firing: Some(Firing { id, .. }), .. } | Self::Urgent { id, .. } => Some(id),
            _ => None,
        }
    }

    pub fn removed_label(&self) -> Option<String> {
        if let Self::Removed(label) = self { Some(label.clone()) } else { None }
    }
}

fn attr<T: FromStr>(element: &ChildRef<'_>, name: &str) -> T {
    element.attr(name).and_then(|value| value.parse().ok()).expect(name)
}

fn numbers(text: &str) -> impl Iterator<Item = usize> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok())
}

/// What one row of a log says.
pub fn read(row: &LogRow, posts: &[Posted]) -> Vec<Statement> {
    let (LogKind::Message, Some(author)) = (row.kind, &row.jid) else { return Vec::new() };
    let Some(Payload::Message(message)) = Payload::decode(&row.payload) else { return Vec::new() };
    let message_id = message.id.as_deref().unwrap_or_default();
    if message.retracted.is_some() {
        return Vec::from_iter(number_of(Some(message_id)).map(|_| Statement::Removed(message_id.to_owned())));
    }
    let origin = numbers(author.domain().as_str()).next().unwrap();
    let webhook = Id::of(&[author.to_bare().as_str()]).to_string();
    let key_of = |alert: &ChildRef<'_>| usize::from_str_radix(&attr::<String>(alert, "key"), 16).unwrap();
    let mut statements = Vec::new();
    for element in Content::parse(&message.content).unwrap().iter().filter(|child| child.ns == WARREN_ALERTS) {
        match element.name {
            "firing" => statements.extend(element.children().iter().map(|alert| {
                let version = attr(&alert, "v");
                let mut scopes = vec![(attr(&alert, "group"), version), (webhook.clone(), version)];
                scopes.extend(element.attr("in").map(|combined| (combined.into(), 0)));
                let firing = Some(Firing { id: attr(&alert, "id"), label: attr(&alert, "name"), scopes });
                Statement::Report { origin, key: key_of(&alert), post: numbers(&alert.text()).next().unwrap(), firing }
            })),
            "resolved" => statements.extend(element.children().iter().map(|alert| {
                let key = key_of(&alert);
                let end = UnixMs(attr(&alert, "end"));
                let ends_it = |post: &Posted| {
                    (post.site, post.group) == (origin, group_of(key))
                        && post.time >= end
                        && !post.firing.contains_key(&key)
                };
                // A combined message has the id of its first post.
                let first = numbers(message_id).next().unwrap();
                let post = first + posts[first..].iter().position(ends_it).expect("a post that ends the alert");
                Statement::Report { origin, key, post, firing: None }
            })),
            "urgent" => statements.push(Statement::Urgent { id: attr(&element, "id"), label: message_id.to_owned() }),
            kind => {
                let scope: String = attr(&element, "scope");
                let (scope, until) = scope.split_once('-').unwrap_or((&scope, "0"));
                let [serial, posts] = numbers(message_id).collect::<Vec<_>>().try_into().unwrap();
                let until = until.parse().unwrap();
                let mark =
                    Mark { kind: kind.to_owned(), person: origin, serial, posts, scope: scope.to_owned(), until };
                statements.push(Statement::Mark(mark));
            }
        }
    }
    statements
}

/// The open alerts of a log, by their ids.
pub fn fold(rows: &[Vec<Statement>]) -> BTreeMap<String, Alert> {
    let mut last_words = BTreeMap::new();
    let mut firings = BTreeMap::<_, Vec<_>>::new();
    let mut messages = Vec::new();
    let mut marks = Vec::new();
    for statement in rows.iter().flatten() {
        match statement {
            Statement::Report { origin, key, post, firing } => {
                let last = last_words.entry((origin, *key)).or_insert((post, firing));
                if last.0 < post {
                    *last = (post, firing);
                }
                if let Some(firing) = firing {
                    firings.entry(&firing.id).or_default().push((*post, firing));
                }
            }
            Statement::Urgent { id, label } => messages.push((id, label)),
            Statement::Mark(mark) => marks.push(mark),
            Statement::Removed(_) => {}
        }
    }
    marks.sort_by_key(|mark| mark.serial);

    let state = |id: &String, unacknowledged: State| {
        let covers = |mark: &&&Mark| {
            let earlier = firings.get(id).into_iter().flatten().filter(|(post, _)| *post < mark.posts);
            let mut scopes = earlier.flat_map(|(_, firing)| &firing.scopes);
            mark.scope == *id || scopes.any(|(scope, version)| *scope == mark.scope && *version <= mark.until)
        };
        let marks = marks.iter().filter(covers);
        let last_of_each: BTreeMap<_, _> = marks.clone().map(|mark| (mark.person, mark.kind.as_str())).collect();
        let is_withdrawn = last_of_each.values().any(|kind| *kind == "withdrawn");
        if marks.clone().any(|mark| mark.kind == "closed") {
            None
        } else if last_of_each.values().any(|kind| *kind == "acknowledged") {
            Some((State::Acknowledged, is_withdrawn))
        } else {
            Some((unacknowledged, is_withdrawn))
        }
    };
    let alerts = last_words.into_iter().filter_map(|((_, key), (_, firing))| {
        let Firing { id, label, .. } = firing.as_ref()?;
        Some((id, label, state(id, if is_critical(key) { State::Paging } else { State::Quiet })?))
    });
    let messages = messages.into_iter().filter_map(|(id, label)| Some((id, label, state(id, State::Paging)?)));
    let open = alerts.chain(messages.filter(|(.., (state, _))| *state == State::Paging));
    open.map(|(id, label, (state, is_withdrawn))| (id.clone(), Alert { label: label.clone(), state, is_withdrawn }))
        .collect()
}
