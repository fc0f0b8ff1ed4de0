//! Compares a received stanza with the one that a scenario expects.
//!
//! The comparison is strict: an attribute or child that the scenario omits must be absent, unless [`OPTIONAL_PARTS`] or
//! [`SERVER_ADDITIONS`] lists it.

use std::collections::BTreeMap;
use std::fmt::Write;

use minidom::Element;

use super::harness::Level;
use super::print::inline;
use crate::peers::notice_type;

pub(super) const CLIENT: &str = "jabber:client";
const STANZAS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";
const FMUC: &str = "http://isode.com/protocol/fmuc";
const WARREN_FMUC: &str = "urn:warren:fmuc:0";
const DISCO_ITEMS: &str = "http://jabber.org/protocol/disco#items";
const PRESENCE_SESSION: &str = "urn:xmpp:presence-session:0";
const OCCUPANT_ID: &str = "urn:xmpp:occupant-id:0";
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";
const DATA: &str = "jabber:x:data";
const SID: &str = "urn:xmpp:sid:0";
pub(super) const XML: &str = "http://www.w3.org/XML/1998/namespace";

/// The parts of a received stanza that a scenario may omit. Each entry names where the part occurs, and then the part.
/// If the scenario does list such a part, it must match.
pub const OPTIONAL_PARTS: &[(&str, &str)] = &[
    ("any element", "the attribute `xml:lang`"),
    ("message, presence", "the attribute `id`; an `iq` always needs one"),
    ("message, presence, iq at a user", "the attribute `to`; the runner checks that it is the user's address"),
    ("message, presence", "`<occupant-id/>` (XEP-0421)"),
    ("fmuc", "children in urn:warren:fmuc:0 and urn:xmpp:presence-session:0 (between Warren sites)"),
    (
        "a stanza of type error",
        "all children but `<error/>` (RFC 6120 8.3.1: the error may include the original payload)",
    ),
    ("error", "the attribute `by` and the element `<text/>`"),
    ("self-presence", "`<status code='170'/>`: the room is logged, as nearly all are"),
    ("forms (jabber:x:data)", "human-readable text: `<title/>`, `<instructions/>`, the attribute `label`"),
];

/// An element that a user's XMPP server adds in transit. A scenario may omit it only when it runs against real servers
/// ([`Level::Real`]).
#[derive(Clone, Copy, Debug)]
pub struct Addition {
    /// The servers and modules that add the element.
    pub server: &'static str,
    /// The kind of stanza that the element appears in.
    pub stanza: &'static str,
    /// The element's name.
    pub name: &'static str,
    /// The element's namespace.
    pub ns: &'static str,
    /// The element's attribute that identifies who added it, such as `by`. The element may be omitted only if this
    /// attribute holds the recipient's JID or domain. The same element from any other entity counts as unexpected.
    pub origin_attribute: Option<&'static str>,
}

/// The elements that servers add to stanzas from or to their own users.
pub const SERVER_ADDITIONS: &[Addition] = &[
    Addition {
        server: "Prosody, ejabberd (archive)",
        stanza: "message",
        name: "stanza-id",
        ns: SID,
        origin_attribute: Some("by"),
    },
    Addition {
        server: "ejabberd (archive)",
        stanza: "message",
        name: "archived",
        ns: "urn:xmpp:mam:tmp",
        origin_attribute: Some("by"),
    },
    Addition {
        server: "Prosody, ejabberd (XEP-0198 queue)",
        stanza: "message",
        name: "delay",
        ns: "urn:xmpp:delay",
        origin_attribute: Some("from"),
    },
    Addition {
        server: "Prosody, ejabberd (XEP-0198 queue)",
        stanza: "presence",
        name: "delay",
        ns: "urn:xmpp:delay",
        origin_attribute: Some("from"),
    },
    Addition {
        server: "Prosody (vcard_legacy), ejabberd (vcard_xupdate)",
        stanza: "presence",
        name: "x",
        ns: "vcard-temp:x:update",
        origin_attribute: None,
    },
];

/// The element that the tests' client library adds to every presence that it sends.
const CLIENT_ADDITION: &str = "priority";

/// The children whose order is insignificant, and which are compared as sets.
const UNORDERED_CHILDREN: &[&str] = &["status", "feature", "identity", "field", "item"];

/// The values that a scenario's placeholders have taken so far. A placeholder such as `{one}` stands for a value that
/// the scenario cannot predict. It is bound at its first use and must keep that value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bindings {
    values: BTreeMap<String, String>,
    generated_count: u32,
}

/// The circumstances in which a stanza was received.
#[derive(Clone, Copy, Debug)]
pub struct MatchContext<'a> {
    /// The test environment in which the scenario runs.
    pub level: Level,
    /// The recipient's address, if the recipient is a user.
    pub user: Option<&'a jid::Jid>,
}

impl Bindings {
    /// Replaces the placeholders in a stanza to be sent with their values. A placeholder without a value first gets a
    /// new, unique one.
    pub fn fill(&mut self, element: &Element) -> Element {
        let mut filled = element.clone();
        self.fill_in(&mut filled);
        filled
    }

    /// Replaces only the placeholders that already have a value, for use in failure messages.
    pub fn substitute_bound(&self, element: &Element) -> Element {
        let mut shown = element.clone();
        replace_placeholders(&mut shown, &mut |name| self.values.get(name).cloned());
        shown
    }

    fn fill_in(&mut self, element: &mut Element) {
        replace_placeholders(element, &mut |name| {
            if name == "*" {
                return None;
            }
            if !self.values.contains_key(name) {
                self.generated_count += 1;
                self.values.insert(name.to_owned(), format!("{name}-{}", self.generated_count));
            }
            self.values.get(name).cloned()
        });
    }

    /// Matches `actual` against `template`, a string that may contain placeholders such as `{one}`. At most one of them
    /// may still lack a value, and it takes the text that it matches. If `is_id` is set, that text must differ from the
    /// values of all other placeholders. A named placeholder never matches an empty text, but the wildcard `{*}` does.
    fn unify(&mut self, template: &str, actual: &str, is_id: bool) -> Result<(), String> {
        let mut literal = String::new();
        let mut rest = template;
        let mut unbound: Option<(String, String)> = None;
        while let Some((before, name, after)) = split_placeholder(rest) {
            literal.push_str(before);
            match self.values.get(name) {
                Some(value) => literal.push_str(value),
                None if unbound.is_none() => unbound = Some((std::mem::take(&mut literal), name.to_owned())),
                None => return Err(format!("two unbound placeholders in '{template}'")),
            }
            rest = after;
        }
        literal.push_str(rest);
        let Some((prefix, name)) = unbound else {
            return if literal == actual { Ok(()) } else { Err(format!("'{actual}' instead of '{literal}'")) };
        };
        let value = actual
            .strip_prefix(&prefix)
            .and_then(|actual| actual.strip_suffix(&literal))
            .filter(|value| name == "*" || !value.is_empty());
        let value = value.ok_or_else(|| format!("'{actual}' instead of '{template}'"))?;
        if name != "*" {
            if let Some((other, _)) = self.values.iter().find(|(_, known)| is_id && *known == value) {
                return Err(format!("'{value}' for {{{name}}}, which is already {{{other}}}"));
            }
            self.values.insert(name, value.to_owned());
        }
        Ok(())
    }
}

/// Splits `text` at its first placeholder into the preceding text, the placeholder's name and the remaining text.
fn split_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    let mut from = 0;
    while let Some(open) = text[from..].find('{').map(|at| at + from) {
        let close = text[open..].find('}').map(|at| at + open)?;
        let name = &text[open + 1..close];
        let is_placeholder = name == "*"
            || (name.starts_with(|c: char| c.is_ascii_lowercase())
                && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-'));
        if is_placeholder {
            return Some((&text[..open], name, &text[close + 1..]));
        }
        from = open + 1;
    }
    None
}

fn replace_placeholders(element: &mut Element, value: &mut impl FnMut(&str) -> Option<String>) {
    let mut text = |old: &str| {
        let (mut new, mut rest) = (String::new(), old);
        while let Some((before, name, after)) = split_placeholder(rest) {
            new.push_str(before);
            match value(name) {
                Some(value) => new.push_str(&value),
                None => _ = write!(new, "{{{name}}}"),
            }
            rest = after;
        }
        new.push_str(rest);
        new
    };
    for (_, attribute) in element.attrs_mut().iter_mut() {
        *attribute = text(attribute);
    }
    for node in element.texts_mut() {
        *node = text(node);
    }
    for child in element.children_mut() {
        replace_placeholders(child, value);
    }
}

/// Compares two stanzas. If they match, adds the values of any new placeholders to `bindings`. Otherwise, the error
/// lists the differences.
pub fn compare(
    expected: &Element,
    actual: &Element,
    bindings: &mut Bindings,
    context: MatchContext<'_>,
) -> Result<(), Vec<String>> {
    let mut candidate_bindings = bindings.clone();
    let mut differences = Vec::new();
    if expected.name() != actual.name() {
        return Err(vec![format!("<{}/> instead of <{}/>", actual.name(), expected.name())]);
    }
    Comparison { context, stanza: actual }.compare_element(
        expected,
        actual,
        expected.name(),
        &mut candidate_bindings,
        &mut differences,
    );
    if differences.is_empty() {
        *bindings = candidate_bindings;
        Ok(())
    } else {
        Err(differences)
    }
}

#[derive(Clone, Copy)]
struct Comparison<'a> {
    context: MatchContext<'a>,
    stanza: &'a Element,
}

impl Comparison<'_> {
    fn compare_element(
        self,
        expected: &Element,
        actual: &Element,
        path: &str,
        bindings: &mut Bindings,
        out: &mut Vec<String>,
    ) {
        let top = std::ptr::eq(actual, self.stanza);
        self.compare_attributes(expected, actual, top, path, bindings, out);

        let expected_text = expected.text();
        let expected_text = if expected_text.trim().is_empty() { "" } else { &*expected_text };
        let is_wildcard = expected_text.trim() == "{*}";
        let actual_text = actual.text();
        let actual_text = if actual_text.trim().is_empty() { "" } else { &*actual_text };
        if !is_wildcard && let Err(reason) = bindings.unify(expected_text, actual_text, false) {
            out.push(format!("{path}: text {reason}"));
        }

        let key = |e: &Element| (e.name().to_owned(), e.ns());
        let mut kinds: Vec<(String, String)> = Vec::new();
        for child in expected.children().chain(actual.children()) {
            let kind = key(child);
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        for kind in kinds {
            let wanted: Vec<&Element> = expected.children().filter(|child| key(child) == kind).collect();
            let found: Vec<&Element> = actual.children().filter(|child| key(child) == kind).collect();
            let path = format!("{path}/{}", kind.0);
            let unmatched = if UNORDERED_CHILDREN.contains(&kind.0.as_str()) {
                self.match_unordered(&wanted, &found, &path, bindings, out)
            } else {
                self.match_in_order(&wanted, &found, actual, &path, bindings, out)
            };
            if !is_wildcard {
                for extra in unmatched.into_iter().filter(|extra| !self.is_optional(actual, extra)) {
                    out.push(format!("unexpected: {path}: {}", inline(extra)));
                }
            }
        }
    }

    fn compare_attributes(
        self,
        expected: &Element,
        actual: &Element,
        top: bool,
        path: &str,
        bindings: &mut Bindings,
        out: &mut Vec<String>,
    ) {
        for ((ns, name), expected_value) in expected.attrs() {
            let actual_value = actual.attrs().iter().find(|((other, named), _)| *other == ns && *named == name);
            match actual_value {
                None => out.push(format!("{path}: no attribute {name}")),
                Some((_, actual_value)) => {
                    if let Err(reason) = bindings.unify(expected_value, actual_value, name.as_str() == "id") {
                        out.push(format!("{path}: {name} {reason}"));
                    }
                }
            }
        }
        for ((ns, name), actual_value) in actual.attrs() {
            if expected.attrs().iter().any(|((other, named), _)| other == ns && named == name) {
                continue;
            }
            let optional = ns.as_str() == XML
                || (top && name.as_str() == "id" && actual.name() != "iq")
                || (top
                    && name.as_str() == "to"
                    && self.context.user.is_some_and(|user| *actual_value == user.as_str()))
                || (actual.is("error", CLIENT) && name.as_str() == "by")
                || (actual.ns() == DATA && name.as_str() == "label");
            if !optional {
                out.push(format!("unexpected: {path}: {name}='{actual_value}'"));
            }
        }
    }

    /// Matches children in order, skipping optional ones. Returns the children that remain unmatched.
    fn match_in_order<'e>(
        self,
        wanted: &[&Element],
        found: &[&'e Element],
        parent: &Element,
        path: &str,
        bindings: &mut Bindings,
        out: &mut Vec<String>,
    ) -> Vec<&'e Element> {
        let mut unmatched = Vec::new();
        let mut found = found.iter().copied().peekable();
        for want in wanted {
            let mut outcome = None;
            while let Some(candidate) = found.peek() {
                let (mut candidate_bindings, mut differences) = (bindings.clone(), Vec::new());
                self.compare_element(want, candidate, path, &mut candidate_bindings, &mut differences);
                if differences.is_empty() {
                    *bindings = candidate_bindings;
                    found.next();
                    outcome = Some(Vec::new());
                    break;
                }
                if self.is_optional(parent, candidate) {
                    unmatched.extend(found.next());
                } else {
                    found.next();
                    outcome = Some(differences);
                    break;
                }
            }
            match outcome {
                Some(differences) => out.extend(differences),
                None => out.push(format!("missing: {path}: {}", inline(&bindings.substitute_bound(want)))),
            }
        }
        unmatched.extend(found);
        unmatched
    }

    /// Matches children in any order. Returns the children that remain unmatched.
    fn match_unordered<'e>(
        self,
        wanted: &[&Element],
        found: &[&'e Element],
        path: &str,
        bindings: &mut Bindings,
        out: &mut Vec<String>,
    ) -> Vec<&'e Element> {
        if let Some((assigned, used)) = self.assign(wanted, found, &mut vec![false; found.len()], path, bindings) {
            *bindings = assigned;
            return found.iter().zip(used).filter_map(|(element, used)| (!used).then_some(*element)).collect();
        }
        let mut unmatched: Vec<&Element> = found.to_vec();
        for want in wanted {
            let fit = unmatched.iter().position(|candidate| {
                let (mut candidate_bindings, mut differences) = (bindings.clone(), Vec::new());
                self.compare_element(want, candidate, path, &mut candidate_bindings, &mut differences);
                differences.is_empty()
            });
            match fit {
                Some(fit) => _ = unmatched.remove(fit),
                None => out.push(format!("missing: {path}: {}", inline(&bindings.substitute_bound(want)))),
            }
        }
        if out.is_empty() {
            out.push(format!("{path}: no consistent assignment of placeholders"));
        }
        unmatched
    }

    /// Pairs each element of `wanted` with a different element of `found`, backtracking until all placeholders have
    /// consistent values. Returns the new bindings and a flag for each element of `found` that was used.
    fn assign(
        self,
        wanted: &[&Element],
        found: &[&Element],
        used: &mut Vec<bool>,
        path: &str,
        bindings: &Bindings,
    ) -> Option<(Bindings, Vec<bool>)> {
        let Some((want, rest)) = wanted.split_first() else { return Some((bindings.clone(), used.clone())) };
        for (index, candidate) in found.iter().enumerate() {
            if used[index] {
                continue;
            }
            let (mut candidate_bindings, mut differences) = (bindings.clone(), Vec::new());
            self.compare_element(want, candidate, path, &mut candidate_bindings, &mut differences);
            if differences.is_empty() {
                used[index] = true;
                if let Some(found) = self.assign(rest, found, used, path, &candidate_bindings) {
                    return Some(found);
                }
                used[index] = false;
            }
        }
        None
    }

    /// Whether the scenario may omit this child.
    fn is_optional(self, parent: &Element, child: &Element) -> bool {
        let top = std::ptr::eq(parent, self.stanza);
        let error = self.stanza.attr("type") == Some("error");
        (top && error && !child.is("error", CLIENT))
            || (top && child.is("occupant-id", OCCUPANT_ID))
            || (parent.is("fmuc", FMUC) && is_sequencing_ns(&child.ns()))
            || (parent.is("error", CLIENT) && child.is("text", STANZAS))
            || (self.stanza.name() == "presence" && child.is("status", MUC_USER) && child.attr("code") == Some("170"))
            || (parent.is("x", DATA) && (child.is("title", DATA) || child.is("instructions", DATA)))
            || (top
                && self.context.level == Level::Real
                && (self.is_server_addition(child) || is_default_priority(child)))
    }

    fn is_server_addition(self, child: &Element) -> bool {
        SERVER_ADDITIONS.iter().any(|addition| {
            self.stanza.name() == addition.stanza
                && child.is(addition.name, addition.ns)
                && addition.origin_attribute.is_none_or(|attribute| {
                    let Some(user) = self.context.user else { return false };
                    let own = [user.to_bare().to_string(), user.domain().to_string(), user.to_string()];
                    child.attr(attribute).is_some_and(|by| own.iter().any(|own| own == by))
                })
        })
    }
}

fn is_default_priority(child: &Element) -> bool {
    child.is(CLIENT_ADDITION, CLIENT) && child.text() == "0"
}

fn is_sequencing_ns(ns: &str) -> bool {
    ns == WARREN_FMUC || ns == PRESENCE_SESSION
}

/// Whether the stanza is background traffic that a scenario need not list. There are four kinds: acknowledgements
/// between sites, room list queries between sites, most notices, and the empty groupchat message with which a room
/// checks that an occupant's client is still connected.
pub fn is_housekeeping(stanza: &Element) -> bool {
    if notice_type(stanza).is_some_and(|type_| type_ != "blocked" && type_ != "announcement") {
        return true;
    }
    if stanza.get_child("query", DISCO_ITEMS).is_some() {
        return ["from", "to"].into_iter().all(|end| stanza.attr(end).is_some_and(|jid| !jid.contains(['@', '/'])));
    }
    if let Some(fmuc) = stanza.get_child("fmuc", FMUC) {
        return stanza.children().count() == 1
            && fmuc.attr("from").is_none()
            && fmuc.children().next().is_some()
            && fmuc.children().all(|child| is_sequencing_ns(&child.ns()));
    }
    stanza.name() == "message"
        && stanza.attr("type") == Some("groupchat")
        && stanza.attr("from").is_some_and(|from| !from.contains('/'))
        && stanza.children().next().is_none()
}
