//! Helpers that filter a room's outputs (effects), such as stanzas and store writes, for a test's assertions.

use std::ops::Deref;
use std::time::Duration;

use jid::Jid;
use warren_model::notification::{PageReached, PageReport, Turn};
use warren_model::{LogRow, Row};
use warren_room::Effect;
use warren_xmpp::broadcast::{Broadcast, Output};

/// The effects of one or more inputs, in order.
#[derive(Debug, Default)]
pub struct Effects(Vec<Effect>);

impl Effects {
    pub fn followed_by(mut self, later: Self) -> Self {
        self.0.extend(later.0);
        self
    }

    /// The recipient and text of each stanza that is addressed to a single JID.
    pub fn unicasts(&self) -> impl Iterator<Item = (&Jid, &str)> {
        self.iter().filter_map(|effect| match effect {
            Effect::Out(Output::Send { to, bytes, .. }) => Some((to, str::from_utf8(bytes).unwrap())),
            _ => None,
        })
    }

    /// The text of all [`unicasts`](Self::unicasts).
    pub fn sent(&self) -> Vec<String> {
        self.unicasts().map(|(_, text)| text.to_owned()).collect()
    }

    /// The text of the [`unicasts`](Self::unicasts) to `client`.
    pub fn sent_to(&self, client: &str) -> Vec<String> {
        self.unicasts().filter(|(to, _)| to.as_str() == client).map(|(_, text)| text.to_owned()).collect()
    }

    pub fn sent_to_peers(&self) -> Vec<String> {
        let text = |effect: &Effect| match effect {
            Effect::Out(Output::Peer { bytes, .. }) => Some(str::from_utf8(bytes).unwrap().to_owned()),
            _ => None,
        };
        self.iter().filter_map(text).collect()
    }

    pub fn broadcasts(&self) -> impl Iterator<Item = &Broadcast> {
        self.iter().filter_map(|effect| match effect {
            Effect::Out(Output::Broadcast(broadcast)) => Some(&**broadcast),
            _ => None,
        })
    }

    pub fn log_rows(&self) -> Vec<LogRow> {
        let row = |effect: &Effect| if let Effect::Persist(Row::Log(row)) = effect { Some(row.clone()) } else { None };
        self.iter().filter_map(row).collect()
    }

    /// One report for each page, which covers all of its recipients.
    pub fn page_reports(&self, retry_after: Option<Duration>) -> Vec<PageReport> {
        let report = |effect: &Effect| {
            let Effect::Push(request) = effect else { return None };
            let users = request.recipients.iter().map(|(user, _)| user.clone()).collect();
            Some(PageReport { due: request.due?, users, retry_after })
        };
        self.iter().filter_map(report).collect()
    }

    /// What the accounts report once one kind of device has each of the pages.
    pub fn pages_reached(&self, is_ntfy: bool) -> Vec<PageReached> {
        let reached = |effect: &Effect| {
            let Effect::Push(request) = effect else { return None };
            let page = request.notification.clone();
            let is_skipped = is_ntfy && page.alert.as_ref().is_some_and(|alert| alert.shared_phone != Turn::Now);
            let users = request.recipients.iter().map(|(user, _)| user.clone()).collect();
            (!is_skipped).then_some(PageReached { page, due: request.due?, users, is_ntfy })
        };
        self.iter().filter_map(reached).collect()
    }

    /// The name of the exceeded limit, for each action that the room refused because of a limit.
    pub fn exceeded_limits(&self) -> Vec<&'static str> {
        let name = |effect: &Effect| if let Effect::LimitExceeded(name) = effect { Some(*name) } else { None };
        self.iter().filter_map(name).collect()
    }
}

impl Deref for Effects {
    type Target = [Effect];

    fn deref(&self) -> &[Effect] {
        &self.0
    }
}

impl From<Vec<Effect>> for Effects {
    fn from(effects: Vec<Effect>) -> Self {
        Self(effects)
    }
}

impl FromIterator<Self> for Effects {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        parts.into_iter().fold(Self::default(), Self::followed_by)
    }
}
