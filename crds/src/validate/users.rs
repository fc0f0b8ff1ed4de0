//! Checks of the lists that name users: a room's affiliations and a service's administrators.
//!
//! An entry may be a valid JID and still be unable to match the intended users, such as `*.example.net`. It gets a
//! warning instead of an error, because the JID may be meant as it is.

use std::collections::{BTreeMap, BTreeSet};

use jid::{BareJid, Jid};
use warren_model::Affiliation;

use super::{ValidationContext, namespace};
use crate::problem::{Findings, Reason};
use crate::room::{AffiliationEntry, AffiliationSpec};
use crate::service::{MucService, MucServiceSpec};

/// The domains that the manifests mention. They help to tell a plausible affiliation entry from a mistake.
#[derive(Default)]
pub(super) struct Domains<'a> {
    /// The domain of the rooms, which has no users.
    rooms: Option<&'a str>,
    /// The domains that have users according to the manifests.
    users: BTreeSet<&'a str>,
}

impl<'a> Domains<'a> {
    fn of_service(spec: &'a MucServiceSpec) -> Self {
        Self { rooms: Some(&spec.domain), users: spec.home_domains.iter().map(String::as_str).collect() }
    }

    /// Collects the service's own domains, and the user domains that its FederationPeers may relay
    /// (`spec.vouch.domains`).
    pub(super) fn of_site(service: &'a MucService, context: &ValidationContext<'a>) -> Self {
        let mut domains = Self::of_service(&service.spec);
        let peers = context.peers.in_namespace(namespace(&service.metadata));
        domains.users.extend(peers.flat_map(|peer| peer.spec.vouch.domains.iter().flatten()).map(String::as_str));
        domains
    }
}

pub(super) fn affiliations(
    entries: &[AffiliationEntry],
    domains: &Domains<'_>,
    finding: &mut Findings,
) -> BTreeMap<BareJid, Affiliation> {
    let (mut resolved, mut listed) = (BTreeMap::new(), BTreeSet::new());
    for (i, entry) in entries.iter().enumerate() {
        let field = format!("spec.affiliations.entries[{i}].jid");
        let affiliation = match entry.affiliation {
            AffiliationSpec::Owner => Affiliation::Owner,
            AffiliationSpec::Admin => Affiliation::Admin,
            AffiliationSpec::Member => Affiliation::Member,
            AffiliationSpec::Outcast => Affiliation::Outcast,
        };
        let Some(jid) = parse(&field, &entry.jid, affiliation, finding) else { continue };
        if !listed.insert(jid.clone()) {
            finding.refuse(field, Reason::InvalidObject, format!("{jid} is listed twice"), "delete one of them");
            continue;
        }
        let Some(jid) = resolve(&field, jid, affiliation, domains, finding) else { continue };
        // Two entries can resolve to the same JID, because a ban of `*@example.net` is normalised to `example.net`.
        // Only bans are normalised, so if the two affiliations differ, one of them is a ban. The ban wins.
        let existing = resolved.entry(jid.clone()).or_insert(affiliation);
        if *existing != affiliation {
            *existing = Affiliation::Outcast;
            let message = format!("{jid} is both banned and affiliated, and the ban applies");
            finding.warn(field, Reason::NeverMatches, message, "delete one of the two entries");
        }
    }
    resolved
}

pub(super) fn admins(spec: &MucServiceSpec, finding: &mut Findings) -> BTreeSet<BareJid> {
    let domains = Domains::of_service(spec);
    let admin = |(i, text): (usize, &String)| {
        let field = format!("spec.admins[{i}]");
        let jid = parse(&field, text, Affiliation::Owner, finding)?;
        resolve(&field, jid, Affiliation::Owner, &domains, finding)
    };
    spec.admins.iter().enumerate().filter_map(admin).collect()
}

/// Parses a bare JID. A domain may be a member or an outcast, but not an admin or an owner (XEP-0045 9.2).
fn parse(field: &str, text: &str, affiliation: Affiliation, finding: &mut Findings) -> Option<BareJid> {
    let (message, remedy) = match Jid::new(text) {
        Ok(jid) if jid.resource().is_some() => {
            (format!("{text:?} is not a bare JID: it has a resource"), format!("write {}", jid.to_bare()))
        }
        Ok(jid) if jid.node().is_none() && affiliation > Affiliation::Member => {
            (format!("{text:?} is not the bare JID of a user"), "write user@domain".to_owned())
        }
        Ok(jid) => return Some(jid.to_bare()),
        Err(error) => {
            let (cause, remedy) = explain(text).unwrap_or_else(|| (error.to_string(), "write user@domain".to_owned()));
            (format!("{text:?} is not a JID: {cause}"), remedy)
        }
    };
    finding.refuse(field, Reason::InvalidObject, message, remedy);
    None
}

/// Recognises common mistakes in a JID, and returns their cause and remedy. The JID parser itself reports only that
/// stringprep failed.
fn explain(text: &str) -> Option<(String, String)> {
    let (cause, remedy) = if let Some(scheme) = ["xmpp:", "mailto:"].iter().find(|scheme| text.starts_with(**scheme)) {
        let address = text[scheme.len()..].trim_start_matches('/').split('?').next().unwrap_or_default();
        (format!("it is a URI with the prefix {scheme}"), format!("write {address}, without the prefix"))
    } else if text.trim() != text {
        ("it begins or ends with white space".to_owned(), format!("write {}", text.trim()))
    } else if text.contains([',', ';', ' ', '<']) {
        ("it is a list or includes a display name".to_owned(), "write one user@domain in each entry".to_owned())
    } else {
        let domain = text.strip_prefix(['@', '.'])?;
        (format!("it begins with {:?}", &text[..1]), format!("write user@{domain}, or {domain} for the whole domain"))
    };
    Some((cause, remedy))
}

/// Returns the JID that an affiliation entry applies to, and warns if the entry is probably a mistake. Returns `None`
/// if the entry can match no user and is dropped.
fn resolve(
    field: &str,
    jid: BareJid,
    affiliation: Affiliation,
    domains: &Domains<'_>,
    finding: &mut Findings,
) -> Option<BareJid> {
    let mut warn = |message: String, remedy: String| finding.warn(field, Reason::NeverMatches, message, remedy);
    let (node, domain) = (jid.node().map(jid::NodeRef::as_str), jid.domain().as_str());
    let is_ban = affiliation == Affiliation::Outcast;
    if domain.contains(|c: char| c.is_ascii_punctuation() && !"-._[]:".contains(c)) {
        warn(
            format!("{jid} matches no user and has no effect: a domain cannot be a wildcard or a list"),
            "write one entry for each domain or user; a domain does not include its subdomains".to_owned(),
        );
        return None;
    }
    // Normalise the entry: `*@domain` becomes `domain`, and a trailing dot is removed. The JID parser may keep that
    // dot, but addresses in stanzas have none, so the entry would never match.
    let exact = if node == Some("*") { domain } else { jid.as_str() }.trim_end_matches('.');
    if exact != jid.as_str() {
        if is_ban {
            return resolve(field, BareJid::new(exact).ok()?, affiliation, domains, finding);
        }
        let (cause, remedy) = match node {
            Some("*") if affiliation > Affiliation::Member => ("* is a wildcard only in a ban", "list each user"),
            Some("*") => ("* is a wildcard only in a ban", "write the domain alone to include all its users"),
            _ => ("the domain has a trailing dot", "remove the dot"),
        };
        warn(format!("{jid} grants nothing: {cause}"), remedy.to_owned());
        return None;
    }
    // The entries below are probably mistakes and get a warning. They stay in effect, because an account or an intranet
    // host may really have such a name.
    if node.is_some_and(|node| node.contains('*')) {
        warn(
            format!("{jid} matches only an account with exactly this name: * is not a wildcard here"),
            "list each user, or write the domain alone".to_owned(),
        );
    } else if domains.rooms == Some(domain) {
        warn(
            format!("{jid} matches no user: {domain} is the domain of the rooms"),
            "write the address of the user's account".to_owned(),
        );
    } else if node.is_none() && !domain.contains(['.', ':']) && !domains.users.contains(domain) {
        warn(
            format!("{jid} has no @, so it is read as a domain and matches no user or nickname called {jid}"),
            format!("write {jid}@ followed by the domain of the user"),
        );
    }
    Some(jid)
}
