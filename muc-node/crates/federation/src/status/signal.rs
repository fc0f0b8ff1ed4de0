//! Parses and builds the elements with which sites exchange the delivery status.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use jid::DomainPart;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_xmpp::{ChildRef, El, ns};

use super::report::{FileStatus, State};

/// The limits on a site list, on the messages in one stanza, and on their ids and states together. They keep a stanza
/// below the smallest size limit that RFC 6120 allows.
pub const MAX_SITES: usize = 256;
pub const MAX_SITE_LIST_BYTES: usize = 6 << 10;
pub const MAX_ITEMS: usize = 16;
pub const MAX_ITEMS_BYTES: usize = 1 << 10;
const MAX_STATES_BYTES: usize = 2 << 10;
const MAX_ID_BYTES: usize = 256;

/// The attributes of `<s/>` that state what its acknowledgement proves.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Proof {
    /// The number of messages that the sender has acknowledged without showing them.
    pub refused: u64,
    /// Other rooms have joined the sender.
    pub relays: bool,
}

impl Proof {
    pub(crate) fn read(element: &ChildRef<'_>) -> Self {
        let refused = element.attr("refused").and_then(|count| count.parse().ok()).unwrap_or(0);
        Self { refused, relays: element.attr("relays").is_some() }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Signal {
    Question(Question),
    Answer(Answer),
}

impl Signal {
    /// Parses `<locate/>` or `<located/>`.
    pub(crate) fn parse(element: &ChildRef<'_>) -> Option<Self> {
        if element.name == "locate" {
            Some(Self::Question(Question::parse(element)))
        } else {
            Answer::parse(element).map(Self::Answer)
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Question {
    /// The version of the receiver's site list that the sender has.
    pub version: Option<String>,
    pub ids: Vec<Box<str>>,
}

impl Question {
    fn parse(element: &ChildRef<'_>) -> Self {
        let ids = element.children().iter().filter_map(|item| item_id(&item)).take(MAX_ITEMS).collect();
        Self { version: element.attr("ver").map(String::from), ids }
    }

    pub fn to_element(&self) -> El {
        let items = self.ids.iter().map(|id| El::new("item").attr("id", id));
        El::ns("locate", ns::WARREN_FMUC).attr_opt("ver", self.version.as_deref()).children(items)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Answer {
    pub version: String,
    /// Present if the receiver has another version.
    pub sites: Option<Vec<Arc<str>>>,
    pub items: Vec<(Box<str>, States)>,
}

impl Answer {
    fn parse(element: &ChildRef<'_>) -> Option<Self> {
        let children = element.children();
        let sites = match children.find("sites", ns::WARREN_FMUC) {
            Some(sites) => Some(parse_sites(&sites.text())?),
            None => None,
        };
        let items = children.iter().filter_map(|item| Some((item_id(&item)?, States::parse(&item.text())?)));
        Some(Self { version: element.attr("ver")?.into(), sites, items: items.take(MAX_ITEMS).collect() })
    }

    pub fn to_element(&self) -> El {
        let sites = self.sites.as_ref().map(|sites| El::new("sites").text(&sites.join(" ")));
        let items = self.items.iter().map(|(id, states)| El::new("item").attr("id", id).text(&states.0));
        El::ns("located", ns::WARREN_FMUC).attr("ver", &self.version).children(sites).children(items)
    }
}

/// The stanza id in an `<item/>`.
pub fn item_id(item: &ChildRef<'_>) -> Option<Box<str>> {
    item.attr("id").filter(|id| item.name == "item" && is_valid_id(id)).map(Box::from)
}

pub fn is_valid_id(id: &str) -> bool {
    (1..=MAX_ID_BYTES).contains(&id.len()) && !id.contains(char::is_control)
}

fn parse_sites(text: &str) -> Option<Vec<Arc<str>>> {
    if text.len() > MAX_SITE_LIST_BYTES {
        return None;
    }
    text.split_ascii_whitespace()
        .take(MAX_SITES)
        .map(|site| Some(DomainPart::new(site).ok()?.as_str().into()))
        .collect()
}

pub fn list_version(sites: &[Arc<str>]) -> String {
    HEXLOWER.encode(&Sha256::digest(sites.join(" "))[..4])
}

/// The run-length encoded states of one message on a peer and then on each site of its list, such as `29s d w60`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct States(String);

impl States {
    pub(super) fn new(states: impl Iterator<Item = State>, is_partial: bool) -> Self {
        let states: Vec<_> = states.collect();
        let runs = states.chunk_by(PartialEq::eq).map(|run| match run.len() {
            1 => encode(run[0]),
            count => format!("{count}{}", encode(run[0])),
        });
        Self(runs.chain(is_partial.then(|| "+".to_owned())).collect::<Vec<_>>().join(" "))
    }

    fn parse(text: &str) -> Option<Self> {
        let is_valid = text.len() <= MAX_STATES_BYTES
            && text.strip_suffix(" +").unwrap_or(text).split(' ').all(|run| decode(run).is_some());
        is_valid.then(|| Self(text.to_owned()))
    }

    fn all(&self) -> impl Iterator<Item = State> {
        let runs = self.0.split(' ').map_while(decode);
        runs.flat_map(|(count, state)| std::iter::repeat_n(state, count)).take(MAX_SITES + 1)
    }

    pub fn own(&self) -> Option<State> {
        self.all().next()
    }

    pub fn behind(&self) -> impl Iterator<Item = State> {
        self.all().skip(1)
    }

    pub fn is_partial(&self) -> bool {
        self.0.ends_with('+')
    }

    pub fn is_complete(&self) -> bool {
        !self.is_partial() && self.all().all(State::is_complete)
    }

    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

fn encode(state: State) -> String {
    let letter = match state {
        State::Queued(seconds) => return format!("w{seconds}"),
        State::InTransit => 'w',
        State::Stored | State::WithFiles(FileStatus::Link) => 's',
        State::WithFiles(FileStatus::Stored) => 'c',
        State::WithFiles(FileStatus::Waiting | FileStatus::Unreported) => 'f',
        State::WithFiles(FileStatus::OnRequest) => 'r',
        State::WithFiles(FileStatus::Missing) => 'x',
        State::Unreachable => 'd',
        State::Idle => 'i',
        State::Withheld => 'h',
        State::Missing => 'm',
        State::Unknown => 'u',
    };
    letter.into()
}

fn decode(run: &str) -> Option<(usize, State)> {
    let (count, rest) = run.split_at(run.find(|c: char| c.is_ascii_lowercase())?);
    let state = match rest.split_at(1) {
        ("w", "") => State::InTransit,
        ("w", seconds) => State::Queued(seconds.parse().ok()?),
        ("s", "") => State::Stored,
        ("c", "") => State::WithFiles(FileStatus::Stored),
        ("f", "") => State::WithFiles(FileStatus::Waiting),
        ("r", "") => State::WithFiles(FileStatus::OnRequest),
        ("x", "") => State::WithFiles(FileStatus::Missing),
        ("d", _) => State::Unreachable,
        ("i", _) => State::Idle,
        ("h", _) => State::Withheld,
        ("m", _) => State::Missing,
        _ => State::Unknown,
    };
    Some((if count.is_empty() { 1 } else { count.parse().ok()? }, state))
}
