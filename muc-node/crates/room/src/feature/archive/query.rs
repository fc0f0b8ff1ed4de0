//! Parses and validates archive queries (XEP-0313 section 4).

use std::time::Duration;

use jid::{BareJid, Jid};
use warren_model::{LogRow, UnixMs};
use warren_xmpp::form::{Field, FieldType, form, is_true};
use warren_xmpp::typed::{self, Paged};
use warren_xmpp::{ChildRef, Condition, El, ErrorType, ns, rsm};
use xmpp_parsers::data_forms_validate::{Datatype, Method, Validate};
use xmpp_parsers::rsm::SetQuery;

use super::present::Selection;
use super::search::Criterion;
use crate::search::{SearchText, fold_name};
use crate::state::Refusal;

/// The number of messages in a page if the query does not specify one.
const DEFAULT_PAGE_SIZE: usize = 50;
/// The maximum number of messages in a page, and of message ids in one query.
const MAX_PAGE_SIZE: usize = 100;
/// The search field of XEP-0431.
const FULLTEXT_FIELD: &str = "{urn:xmpp:fulltext:0}fulltext";
/// The name that ejabberd uses for the search field.
const WITHTEXT_FIELD: &str = "withtext";
/// Selects the reactions (XEP-0444) to the messages with the given stanza ids.
const REACTIONS_FIELD: &str = "{urn:warren:fmuc:0}reactions-to";
/// Asks for messages in their present state.
const PRESENT_FIELD: &str = "{urn:warren:state:0}present";

/// A validated archive query.
#[derive(Debug)]
pub(super) struct ArchiveQuery {
    /// The time range. The end is exclusive.
    pub start: UnixMs,
    pub end: UnixMs,
    /// The message ids that the query names, in three groups: the lower bounds (`after`), the upper bounds (`before`),
    /// and the individually requested messages. [`Page::bounds`] gives the sizes of the first two groups.
    pub ids: Vec<String>,
    pub search: Option<Criterion>,
    /// Set if the query asks for messages in their present state.
    pub present: Option<Selection>,
    pub page: Page,
}

/// The page that a query requests.
#[derive(Debug)]
pub(super) struct Page {
    pub queryid: Option<String>,
    pub flip: bool,
    /// Whether the page is taken from the end of the range.
    pub backwards: bool,
    pub max: usize,
    /// The number of matches to skip before the page starts (XEP-0059 `<index/>`). If set, the room also counts all
    /// matches. A query that requests only the count has `Some(0)`.
    pub index: Option<usize>,
    pub author: Option<Author>,
    /// How many of [`ArchiveQuery::ids`] are lower bounds (`after`), and how many of the following ones are upper
    /// bounds (`before`). The remaining ids request individual messages.
    pub bounds: (usize, usize),
}

/// The `with` filter.
#[derive(Debug)]
pub(super) enum Author {
    Nick(String),
    /// A nickname after [`fold_name`].
    FoldedNick(String),
    User(Jid),
}

impl Author {
    pub(super) fn wrote(&self, row: &LogRow) -> bool {
        match (self, &row.jid) {
            (Self::Nick(nick), _) => *row.nick == **nick,
            (Self::FoldedNick(nick), _) => fold_name(&row.nick) == *nick,
            (Self::User(user), Some(jid)) if user.is_bare() => jid.to_bare() == user.to_bare(),
            (Self::User(user), jid) => Some(user) == jid.as_ref(),
        }
    }

    /// Makes a nickname match in any case and with any accents, unless it has only punctuation.
    fn folded(self) -> Self {
        match &self {
            Self::Nick(nick) if !fold_name(nick).is_empty() => Self::FoldedNick(fold_name(nick)),
            _ => self,
        }
    }
}

/// The sender of a query.
pub(super) struct Requester<'a> {
    pub jid: &'a Jid,
    pub sees_real_jids: bool,
    /// A moderator also sees the authors of anonymous messages.
    pub is_moderator: bool,
}

/// The form that lists the supported filters (section 4.1.5).
pub(super) fn filter_form() -> El {
    let open = Validate { datatype: Some(Datatype::String), method: Some(Method::Open), list_range: None };
    let id_fields = ["ids", REACTIONS_FIELD]
        .map(|var| El::typed(Field { validate: Some(open.clone()), ..Field::new(var, FieldType::ListMulti) }));
    let text_fields = ["start", "end", "before-id", "after-id", FULLTEXT_FIELD, WITHTEXT_FIELD]
        .map(|var| El::new("field").attr("var", var));
    let present = El::new("field").attr("var", PRESENT_FIELD).attr("type", "boolean");
    let form = El::typed(form(ns::MAM, [Field::new("with", FieldType::JidSingle)]));
    form.children(text_fields).children(id_fields).child(present)
}

impl ArchiveQuery {
    pub(super) fn parse(query: &ChildRef<'_>, room: &BareJid, requester: &Requester<'_>) -> Result<Self, Refusal> {
        let Paged { request: query, has_invalid_number } =
            typed::parse_archive_query(query).map_err(|_| bad_request("the query is malformed"))?;
        let (mut start, mut end, mut by) = (UnixMs(0), UnixMs(u64::MAX), None);
        let (mut lower, mut upper, mut selected) = (Vec::new(), Vec::new(), Vec::new());
        let mut words = Vec::new();
        let mut targets = Vec::new();
        let mut is_present = false;
        for Field { var, mut values, .. } in query.form.into_iter().flat_map(|form| form.fields) {
            values.retain(|value| !value.trim().is_empty());
            let Some(first) = values.first() else { continue };
            match var.as_deref().unwrap_or_default() {
                // A field without a `var` only holds text for display.
                "" => {}
                "include-groupchat" if is_true(first) => {}
                "start" => start = timestamp(first)?,
                "end" => end = timestamp(first)?.plus(Duration::from_millis(1)),
                "with" => by = author(first, room, requester)?,
                "after-id" => lower.extend(values),
                "before-id" => upper.extend(values),
                "ids" => selected.extend(values),
                FULLTEXT_FIELD | WITHTEXT_FIELD => words.extend(values),
                REACTIONS_FIELD => targets.extend(values),
                PRESENT_FIELD => is_present = is_true(first),
                _ => {
                    let text = "unsupported filter: use with, start, end, before-id, after-id, ids or withtext";
                    return Err((ErrorType::Cancel, Condition::FeatureNotImplemented, text));
                }
            }
        }

        if has_invalid_number {
            return Err(bad_request("max and index must be non-negative integers"));
        }
        let SetQuery { max, after, before, index } = query.set.unwrap_or(rsm::UNPAGED);
        let backwards = before.is_some();
        let before = before.filter(|id| !id.is_empty());
        let counts_only = max == Some(0) && after.is_none() && before.is_none();
        lower.extend(after);
        upper.extend(before);
        if lower.len() + upper.len() + selected.len() + targets.len() > MAX_PAGE_SIZE {
            return Err(bad_request("a query may name at most 100 ids"));
        }
        if is_present && (index.is_some() || counts_only || !targets.is_empty()) {
            return Err(bad_request("a query for present states cannot count, nor use index or reactions-to"));
        }
        // If the query selects messages by id and sets no `max`, make the page large enough for all of them.
        let default_max = if selected.is_empty() { DEFAULT_PAGE_SIZE } else { MAX_PAGE_SIZE };
        let page = Page {
            queryid: query.queryid.map(|id| id.0),
            flip: query.flip_page,
            backwards,
            max: max.unwrap_or(default_max).min(MAX_PAGE_SIZE),
            index: index.or(counts_only.then_some(0)),
            author: if is_present { by.map(Author::folded) } else { by },
            bounds: (lower.len(), upper.len()),
        };
        let search = match (words.is_empty(), targets.is_empty()) {
            (true, true) => (is_present && page.author.is_some()).then_some(Criterion::Author),
            (false, true) => Some(Criterion::Text(SearchText::parse(&words.join(" ")).map_err(bad_request)?)),
            (true, false) => Some(Criterion::ReactionsTo(targets)),
            (false, false) => return Err(bad_request("reactions have no text: use either reactions-to or a search")),
        };
        let present = is_present.then_some(match (words.is_empty(), selected.is_empty()) {
            (false, _) => Selection::Current,
            (true, false) => Selection::Any,
            (true, true) => Selection::Original,
        });
        Ok(Self { start, end, ids: [lower, upper, selected].concat(), search, present, page })
    }
}

fn bad_request(text: &'static str) -> Refusal {
    (ErrorType::Modify, Condition::BadRequest, text)
}

fn timestamp(text: &str) -> Result<UnixMs, Refusal> {
    text.parse().map_err(|_| bad_request("start and end must be XEP-0082 date-times, such as 2024-05-01T12:00:00Z"))
}

/// Parses the `with` filter of a query. Returns `None` for the room's own JID, which matches every message.
fn author(with: &str, room: &BareJid, requester: &Requester<'_>) -> Result<Option<Author>, Refusal> {
    let jid = Jid::new(with.trim()).map_err(|_| (ErrorType::Modify, Condition::JidMalformed, "with is not a JID"))?;
    let bare = jid.to_bare();
    if bare == *room {
        Ok(jid.resource().map(|nick| Author::Nick(nick.to_string())))
    } else if requester.sees_real_jids || bare == requester.jid.to_bare() {
        Ok(Some(Author::User(jid)))
    } else {
        Err((ErrorType::Auth, Condition::Forbidden, "real JIDs are hidden in this room: filter by room/nick instead"))
    }
}
