//! Describes the links to other sites to the site's own accounts (`docs/reference/client-extensions.md`).

use bytes::Bytes;
use warren_egress::{Egress, LinkReport};
use warren_model::PeerConfig;
use warren_room::Site;
use warren_xmpp::broadcast::PathState;
use warren_xmpp::{Condition, El, ErrorType, IqType, Stanza, error_reply, ns, result_reply};

const MAX_NAMED_SITES: usize = 64;

/// Whether the stanza asks for the links.
pub(super) fn accepts(stanza: &Stanza) -> bool {
    stanza.head.type_ == IqType::Get && stanza.content.find("links", ns::WARREN_LINKS).is_some()
}

/// Lists the site's main links, and those to the sites that the request names. An account thus learns of no other peer.
pub(super) fn respond(request: &Stanza, site: &Site, egress: &Egress) -> Option<Bytes> {
    if !request.head.from.as_ref().is_some_and(|from| site.is_account(from)) {
        let text = "only the accounts of this site may ask for its links";
        return error_reply(&request.head, None, ErrorType::Auth, Condition::Forbidden, Some(text));
    }
    let children = request.content.find("links", ns::WARREN_LINKS)?.children();
    let named: Vec<_> = children.iter().take(MAX_NAMED_SITES).filter_map(|child| child.attr("domain")).collect();
    let is_wanted = |peer: &&PeerConfig| is_main(peer, site) || named.iter().any(|domain| **domain == *peer.domain);
    let links = site.peers.values().filter(is_wanted).filter_map(|peer| match egress.link_report(&peer.domain) {
        Some(report) => describe(peer, report),
        None if egress.state(&peer.domain) == PathState::Up => None,
        None => Some(El::new("site").attr("domain", &*peer.domain).attr("unreachable", "true")),
    });
    let has_main = site.peers.values().any(|peer| is_main(peer, site));
    let response = El::ns("links", ns::WARREN_LINKS).attr_opt("main", has_main.then_some("true")).children(links);
    result_reply(&request.head, Some(response))
}

/// Whether the link concerns all users: it leads to a hub, or to a hub's only site.
fn is_main(peer: &PeerConfig, site: &Site) -> bool {
    peer.subscribe || peer.standby_of().is_some() || peer.offers_rooms && site.peers.len() == 1
}

/// Returns `None` if the link has neither a measurement nor a budget.
fn describe(peer: &PeerConfig, LinkReport { bearer, usage, .. }: LinkReport) -> Option<El> {
    if bearer.is_none() && usage.budget_bytes.is_none() {
        return None;
    }
    let is_slow = bearer.map_or(peer.slow, |bearer| bearer.is_slow);
    let rated = bearer.filter(|bearer| bearer.bits_per_second > 0);
    let element = El::new("site")
        .attr("domain", &*peer.domain)
        .attr("speed", if is_slow { "slow" } else { "fast" })
        .attr_opt("rate", rated.map(|bearer| bearer.bits_per_second.to_string()))
        .attr_opt("at-least", rated.is_some_and(|bearer| bearer.is_lower_bound).then_some("true"))
        .attr("today", usage.bytes.to_string())
        .attr_opt("budget", usage.budget_bytes.map(|bytes| bytes.to_string()))
        .attr_opt("spent", usage.is_spent.then_some("true"));
    Some(element)
}
