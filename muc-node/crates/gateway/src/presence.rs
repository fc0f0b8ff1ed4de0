//! What a session's own presence says: whether it is available, and which notifications it wants.
//!
//! A session subscribes to a node of its account by listing `NODE+notify` among its entity capabilities (XEP-0163
//! section 4.2). Capabilities are not cached across sessions, so their hash need not be verified.

use jid::BareJid;
use warren_xmpp::{Content, El, IqType, Stanza, StanzaWriter, Template, ns};
use xmpp_parsers::ns::{BOOKMARKS, BOOKMARKS2, CAPS};

use crate::account::{EVENT_NODES, Event, Invitation};
use crate::notification::NotificationFormat;

/// Maximum size of the events that wait for a session's first subscription.
const MAX_MISSED_BYTES: usize = 32 << 10;

#[derive(Default)]
pub(crate) struct PresenceState {
    available: bool,
    format: NotificationFormat,
    /// The service discovery node of the latest capabilities (XEP-0115 section 6.2).
    capabilities: Option<Box<str>>,
    /// The number of queries for capabilities so far.
    queries: u32,
    /// The id of the latest query, until the client has responded.
    pending_query: Option<Box<str>>,
    subscriptions: Vec<&'static str>,
    /// The nodes to which the session has subscribed with a request.
    requested: Vec<&'static str>,
    /// The events since the login, until the session's first presence has shown its subscriptions. A client reads its
    /// data before that, and would otherwise not learn of a change in between.
    missed: Option<Vec<Event>>,
    /// The nodes whose events did not fit into `missed`.
    overflowed: Vec<&'static str>,
}

impl PresenceState {
    pub fn new() -> Self {
        Self { missed: Some(Vec::new()), ..Self::default() }
    }

    pub fn is_available(&self) -> bool {
        self.available
    }

    pub fn notification_format(&self) -> NotificationFormat {
        self.format
    }

    pub fn is_web_client(&self) -> bool {
        self.capabilities.as_ref().is_some_and(|node| node.starts_with("urn:warren:web-client:"))
    }

    pub fn is_subscribed(&self, node: &str) -> bool {
        self.subscriptions.contains(&node) || self.requested.contains(&node)
    }

    pub fn set_subscribed(&mut self, node: &'static str, is_subscribed: bool) {
        self.requested.retain(|other| *other != node);
        self.requested.extend(is_subscribed.then_some(node));
    }

    /// Keeps the event if the session's subscriptions are still unknown.
    pub fn keep_if_missed(&mut self, event: &Event) {
        let Some(missed) = self.missed.as_mut().filter(|_| event.is_incremental()) else { return };
        if missed.iter().chain([event]).map(|event| event.message.bytes.len()).sum::<usize>() <= MAX_MISSED_BYTES {
            missed.push(event.clone());
        } else if !self.overflowed.contains(&event.node) {
            self.overflowed.push(event.node);
        }
    }

    /// Removes the kept events, and returns those to which the session has subscribed. Returns `None` if they are
    /// incomplete.
    pub fn take_missed(&mut self) -> Option<Vec<Event>> {
        let is_complete = !std::mem::take(&mut self.overflowed).iter().any(|node| self.is_subscribed(node));
        let events = self.missed.take().into_iter().flatten().filter(|event| self.is_subscribed(event.node));
        is_complete.then(|| events.collect())
    }

    /// Whether the bookmark alone would not show the conversation. profanity reads its bookmarks only at login. Gajim
    /// rejoins a room that its user has closed, but keeps it hidden until it restarts.
    pub fn needs(&self, invitation: &Invitation) -> bool {
        let follows_bookmarks = self.is_subscribed(BOOKMARKS) || self.is_subscribed(BOOKMARKS2);
        let is_gajim = self.capabilities.as_ref().is_some_and(|node| node.starts_with("https://gajim.org#"));
        !follows_bookmarks || is_gajim && invitation.was_joined
    }

    /// Handles an available presence. Returns a query for the session if its capabilities have changed.
    pub fn set_available(&mut self, presence: &Content, account: &BareJid) -> Option<Template> {
        self.available = true;
        self.format = NotificationFormat::for_client(presence);
        let Some(caps) = presence.find("c", CAPS) else {
            self.missed.take_if(|_| self.pending_query.is_none());
            return None;
        };
        let node = format!("{}#{}", caps.attr("node")?, caps.attr("ver")?);
        if self.capabilities.as_deref() == Some(&node) {
            return None;
        }
        self.queries = self.queries.wrapping_add(1);
        self.pending_query = Some(format!("caps-{}", self.queries).into());
        let query = El::ns("query", ns::DISCO_INFO).attr("node", &node);
        self.capabilities = Some(node.into());
        Some(StanzaWriter::new(IqType::Get).from(account.as_str()).id(self.pending_query.as_deref()).el(query).finish())
    }

    pub fn set_unavailable(&mut self) {
        *self = Self { queries: self.queries, ..Self::default() };
    }

    /// Handles an IQ response for the server. If it has the session's capabilities, returns the nodes to which it
    /// newly subscribes the session.
    pub fn handle_response(&mut self, response: &Stanza) -> Option<Vec<&'static str>> {
        self.pending_query.take_if(|id| response.head.id.as_ref() == Some(id))?;
        let features = response.content.find("query", ns::DISCO_INFO).map_or_default(|query| query.children());
        let vars: Vec<_> = features.iter().filter_map(|feature| feature.attr("var")).collect();
        let is_wanted = |node: &&str| vars.iter().any(|var| var.strip_suffix("+notify") == Some(*node));
        let previous = std::mem::replace(&mut self.subscriptions, EVENT_NODES.into_iter().filter(is_wanted).collect());
        Some(self.subscriptions.iter().copied().filter(|node| !previous.contains(node)).collect())
    }
}
