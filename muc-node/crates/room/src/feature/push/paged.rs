//! The hidden entry that says whom a page has reached (`docs/reference/client-extensions.md`).
//!
//! It has no address, which would identify the occupants of an anonymous room, and no text of an alert, which a
//! moderator could not remove.

use std::fmt;
use std::str::FromStr;

use warren_alerts::{Id, Scope};
use warren_model::notification::PagedAttempt;
use warren_model::people::clean_name;
use warren_xmpp::ns::WARREN_ALERTS as NS;
use warren_xmpp::{ChildRef, Content, El};

use super::cover::MAX_LOGGED_SCOPES;

/// The people in one entry. It then has at most 4 KB.
pub(super) const MAX_RECIPIENTS: usize = 30;
const MAX_NICK_CHARS: usize = 64;

/// A page that a push service has taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paged {
    /// The number of alerts that it covers.
    pub count: u64,
    /// Starts at 1, and rises with each reminder.
    pub attempt: u8,
    /// The number of recipients, including those whom the entry does not list.
    pub people: usize,
    pub(super) sequence: Id,
    pub(super) attempts: Vec<PagedAttempt>,
    pub(super) to: Vec<Recipient>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Recipient {
    /// `None` for a person who has never entered an anonymous room.
    pub nick: Option<String>,
    /// The shared phone that has rung.
    pub phone: Option<Id>,
}

fn attr<T: FromStr>(element: &ChildRef<'_>, name: &str) -> Option<T> {
    element.attr(name)?.parse().ok()
}

impl Paged {
    /// Returns `None` unless the message has a valid `<paged/>`.
    pub fn parse(content: &Content) -> Option<Self> {
        let element = content.find("paged", NS)?;
        let children = element.children();
        let named = |name| children.iter().filter(move |child| child.is(name, NS));
        let attempt = |it: ChildRef<'_>| {
            let round = attr(&it, "round").unwrap_or_default();
            Some(PagedAttempt { scope: attr(&it, "scope")?, number: attr(&it, "attempt")?, round })
        };
        let recipient = |it: ChildRef<'_>| Recipient {
            nick: it.attr("nick").map(|nick| clean_name(&nick).chars().take(MAX_NICK_CHARS).collect()),
            phone: attr(&it, "phone"),
        };
        Some(Self {
            count: attr(&element, "alerts")?,
            attempt: attr(&element, "attempt")?,
            people: attr(&element, "people")?,
            sequence: attr(&element, "sequence")?,
            attempts: named("for").filter_map(attempt).take(MAX_LOGGED_SCOPES).collect(),
            to: named("to").map(recipient).take(MAX_RECIPIENTS).collect(),
        })
    }

    pub(super) fn to_content(&self) -> Content {
        let attempt = |it: &PagedAttempt| {
            let round = (it.round != 0).then(|| it.round.to_string());
            El::new("for").attr("scope", &it.scope).attr("attempt", it.number.to_string()).attr_opt("round", round)
        };
        let recipient = |it: &Recipient| {
            El::new("to").attr_opt("nick", it.nick.as_deref()).attr_opt("phone", it.phone.map(|id| id.to_string()))
        };
        let element = El::ns("paged", NS)
            .attr("alerts", self.count.to_string())
            .attr("attempt", self.attempt.to_string())
            .attr("people", self.people.to_string())
            .attr("sequence", self.sequence.to_string())
            .children(self.attempts.iter().map(attempt))
            .children(self.to.iter().map(recipient));
        Content::from_iter([element])
    }

    /// The entry without the recipients whose nick `is_erased`, if it has any.
    pub(crate) fn without(mut self, is_erased: impl Fn(&str) -> bool) -> Option<Content> {
        let listed = self.to.len();
        self.to.retain(|recipient| !recipient.nick.as_deref().is_some_and(&is_erased));
        (self.to.len() < listed).then(|| self.to_content())
    }

    /// The names of the listed recipients.
    pub fn nicks(&self) -> impl Iterator<Item = &str> {
        self.to.iter().filter_map(|recipient| recipient.nick.as_deref())
    }

    /// The alerts. The scope of a single one is its id.
    pub fn scopes(&self) -> impl Iterator<Item = Scope> {
        self.scoped_attempts().map(|(scope, _)| scope)
    }

    pub(super) fn scoped_attempts(&self) -> impl Iterator<Item = (Scope, &PagedAttempt)> {
        let all = self.attempts.iter().flat_map(|it| it.scope.split(' ').map(move |scope| (scope, it)));
        all.filter_map(|(scope, attempt)| Some((scope.parse().ok()?, attempt))).take(MAX_LOGGED_SCOPES)
    }
}

/// Such as "Paged Ann, Bob and 3 more for 2 alerts (reminder)".
impl fmt::Display for Paged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nicks: Vec<_> = self.nicks().collect();
        match (self.people.saturating_sub(nicks.len()), nicks.split_last()) {
            (1, None) => f.write_str("Paged 1 person"),
            (others, None) => write!(f, "Paged {others} people"),
            (0, Some((only, []))) => write!(f, "Paged {only}"),
            (0, Some((last, earlier))) => write!(f, "Paged {} and {last}", earlier.join(", ")),
            (others, Some(_)) => write!(f, "Paged {} and {others} more", nicks.join(", ")),
        }?;
        if self.count > 1 {
            write!(f, " for {} alerts", self.count)?;
        }
        f.write_str(if self.attempt > 1 { " (reminder)" } else { "" })
    }
}
