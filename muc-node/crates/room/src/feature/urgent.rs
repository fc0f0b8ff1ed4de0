//! Decides whether a local sender's message is urgent, which the header `Urgency: high` (XEP-0131) expresses.
//!
//! The room in which a message is written checks the sender's right and rate. If either check fails, the message is
//! sent without the header. Other sites and clients therefore rely on the header alone.

use std::sync::LazyLock;
use std::time::Duration;

use jid::{BareJid, Jid};
use memchr::memmem::Finder;
use warren_model::gcra::{Keyed, Rate};
use warren_model::{Affiliation, GUEST_PREFIX, Role, RoomConfig, UrgentPolicy, UrgentSenders};
use warren_xmpp::form::is_true;
use warren_xmpp::{ChildRef, Content, El, ns};

use super::settings::{ControlledBy, Kind, Setting, flag};
use crate::body;
use crate::notice::{self, NoticeKind};
use crate::room::Room;
use crate::state::DecodedRow;

/// The first word of a message that requests urgency, if the room enables that. It stays in the text, because most
/// clients do not show the header.
const PREFIX: &str = "!urgent";
/// The limit for one user in one room. Senders share no limit, so none can use up another's allowance.
pub(super) const MAX_URGENT_PER_MINUTE: u64 = 5;

pub(super) const SENDERS_FIELD: &str = "{urn:warren:fmuc:0}urgent-senders";

pub(super) const SETTINGS: &[Setting] = &[
    Setting {
        var: SENDERS_FIELD,
        label: "Who may send urgent messages",
        kind: Kind::OneOf(&[
            ("participants", "Everyone who may write"),
            ("members", "Members and moderators"),
            ("moderators", "Moderators"),
            ("none", "Nobody"),
        ]),
        controlled_by: ControlledBy::DeclarationIf(|config| config.urgent.is_some()),
        get: |config| config.urgent_policy().senders.as_str().to_owned(),
        set: |config, value| {
            change_policy(config, |policy| policy.senders = UrgentSenders::from_name(value));
            Ok(())
        },
    },
    Setting {
        var: "{urn:warren:fmuc:0}urgent-prefix",
        label: "Treat messages that start with !urgent as urgent",
        kind: Kind::Boolean,
        controlled_by: ControlledBy::DeclarationIf(|config| config.urgent.is_some()),
        get: |config| flag(config.urgent_policy().prefix),
        set: |config, value| {
            change_policy(config, |policy| policy.prefix = is_true(value));
            Ok(())
        },
    },
];

/// The policy from a FederatedRoom outlives the resource, until an owner chooses a different one.
fn change_policy(config: &mut RoomConfig, change: impl FnOnce(&mut UrgentPolicy)) {
    let mut policy = config.urgent_policy();
    change(&mut policy);
    if policy != config.urgent_policy() {
        config.urgent = None;
        config.owners.urgent = policy;
    }
}

/// The rate at which each sender has sent urgent messages.
#[derive(Debug, Default)]
pub(super) struct UrgentRates(Keyed<BareJid>);

impl UrgentRates {
    /// Counts an urgent message and returns true, unless it would exceed the limit.
    pub(super) fn admit(&mut self, sender: &BareJid, now: Duration) -> bool {
        const RATE: Rate = Rate::per_minute(MAX_URGENT_PER_MINUTE);
        let fits = self.0.get(sender).fits_at(1, RATE) <= now;
        if fits {
            self.0.update(sender, now, |limiter| limiter.charge(1, RATE, now));
        }
        fits
    }
}

/// Whether a message has the header `Urgency: high`.
pub(crate) fn is_urgent(content: &Content) -> bool {
    let is_high = |header: ChildRef<'_>| is_urgency(&header) && header.text().trim() == "high";
    any_header(content, is_high)
}

/// [`is_urgent`] for the serialised content of a logged message.
pub(crate) fn is_urgent_bytes(content: &[u8]) -> bool {
    // This runs for every message, and building the finder takes longer than the search.
    static HEADERS: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(ns::SHIM));
    HEADERS.find(content).is_some() && Content::parse(content).is_ok_and(|content| is_urgent(&content))
}

/// Whether a logged message causes an urgent notification. A correction would repeat that of its original, and a
/// guest cannot page, whichever header another site has let through.
pub(super) fn is_page(logged: &DecodedRow, content: &Content) -> bool {
    is_urgent(content)
        && !content.has_ns(ns::CORRECT)
        && logged.row.jid.as_ref().is_some_and(|author| !is_guest_of_any_site(author))
}

/// The name alone decides, so that all sites agree and the sender gets the reason for a refusal.
pub(crate) fn is_guest_of_any_site(user: &Jid) -> bool {
    user.as_str().starts_with(GUEST_PREFIX)
}

/// Returns a local user's message, with the header exactly if the user requests urgency and may have it. Tells the
/// sender about a refusal.
pub(super) fn apply_policy(room: &mut Room, sender: &Jid, role: Role, content: Content) -> Content {
    let policy = room.info.config().urgent_policy();
    let is_requested = is_urgent(&content) || (policy.prefix && has_prefix(&content));
    if !is_requested {
        return content;
    }
    let user = sender.to_bare();
    let reason = if let Some(rule) = violated_rule(room, sender, role) {
        rule.to_owned()
    } else if room.features.urgent_rates.admit(&user, room.outbox.now().mono) {
        return with_header(&content);
    } else {
        format!("you can send {MAX_URGENT_PER_MINUTE} urgent messages a minute")
    };
    let text = format!("Your message is not marked as urgent, because {reason}. It travels as an ordinary message.");
    room.outbox.send(sender, notice::transient(&room.info, NoticeKind::NotUrgent, None, &text).to(sender));
    replace_urgency(&content, None)
}

pub(super) fn violated_rule(room: &Room, sender: &Jid, role: Role) -> Option<&'static str> {
    let affiliation = room.affiliation(&sender.to_bare());
    match room.info.config().urgent_policy().senders {
        _ if is_guest_of_any_site(sender) => Some("guests may not do that"),
        UrgentSenders::Nobody => Some("this room does not allow that"),
        UrgentSenders::Moderators if role < Role::Moderator => Some("only moderators may do that here"),
        UrgentSenders::Members if role < Role::Moderator && affiliation < Affiliation::Member => {
            Some("only members may do that here")
        }
        _ => None,
    }
}

fn has_prefix(content: &Content) -> bool {
    let Some(body) = content.find("body", ns::CLIENT) else { return false };
    let text = body::without_fallback(body.text(), content);
    let Some((start, rest)) = text.trim_start().split_at_checked(PREFIX.len()) else { return false };
    start.eq_ignore_ascii_case(PREFIX) && !rest.starts_with(char::is_alphanumeric)
}

/// Marks a message as urgent.
pub(super) fn with_header(content: &Content) -> Content {
    replace_urgency(content, Some(El::new("header").attr("name", "Urgency").text("high")))
}

/// Removes or rewrites an `Urgency` header that deviates from XEP-0131. A client with looser rules for case or white
/// space could otherwise show a message as urgent that no room has checked.
pub(super) fn normalize(content: Content) -> Content {
    let is_inexact = |header: ChildRef<'_>| resembles_urgency(&header) && !is_exact_urgency(&header);
    if !any_header(&content, is_inexact) {
        content
    } else if is_urgent(&content) {
        with_header(&content)
    } else {
        replace_urgency(&content, None)
    }
}

/// The part of a message that [`apply_policy`] never changes.
pub(super) fn without_headers(content: &Content) -> Content {
    if has_headers(content) { content.filter(|child| !is_header_list(child)) } else { content.clone() }
}

/// Keeps the other headers.
fn replace_urgency(content: &Content, urgency: Option<El>) -> Content {
    let mut headers = Vec::new();
    for list in content.iter().filter(is_header_list) {
        for header in list.children().iter().filter(|child| child.is("header", ns::SHIM) && !resembles_urgency(child)) {
            headers.push(El::new("header").attr_opt("name", header.attr("name").as_deref()).text(&header.text()));
        }
    }
    headers.extend(urgency);
    let rest = without_headers(content);
    if headers.is_empty() { rest } else { rest.with(El::ns("headers", ns::SHIM).children(headers)) }
}

/// Few messages have headers, and this test is faster than an iteration over the children.
fn has_headers(content: &Content) -> bool {
    content.has("headers", ns::SHIM)
}

fn any_header(content: &Content, test: impl Fn(ChildRef<'_>) -> bool) -> bool {
    has_headers(content) && content.iter().filter(is_header_list).any(|list| list.children().iter().any(&test))
}

fn is_header_list(child: &ChildRef<'_>) -> bool {
    child.is("headers", ns::SHIM)
}

fn is_urgency(child: &ChildRef<'_>) -> bool {
    child.is("header", ns::SHIM) && child.attr("name").as_deref() == Some("Urgency")
}

fn resembles_urgency(child: &ChildRef<'_>) -> bool {
    let name = child.attr("name").unwrap_or_default();
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).eq("urgency".chars())
}

fn is_exact_urgency(child: &ChildRef<'_>) -> bool {
    is_urgency(child) && child.children().is_empty() && matches!(&*child.text(), "high" | "medium" | "low")
}
