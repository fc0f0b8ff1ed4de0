//! The state of this site and of its peers. The page is read-only, because manifests declare them.

use anyhow::Context;
use askama::Template;
use axum::response::Response;
use warren_admin::{PeerSummary, PeeringState, Reply, Request, Severity, SiteState, Status};

use super::access::Viewer;
use super::{Feedback, show};
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin/sites";

#[derive(Template)]
#[template(path = "admin/sites.html")]
struct SitesPage<'a> {
    name: &'a str,
    status: &'a Status,
}

/// The CSS class of a peer's badge.
fn class(peer: &PeerSummary) -> &'static str {
    match peer.site.state {
        SiteState::Connected if peer.state >= PeeringState::Degraded => "bad",
        SiteState::Connected => "good",
        SiteState::Offline | SiteState::Refused | SiteState::Expired => "bad",
        _ => "neutral",
    }
}

fn link(peer: &PeerSummary) -> Option<String> {
    peer.link?.describe()
}

/// Turns a reason such as `StoreUnavailable` into "Store unavailable".
fn words(reason: &str) -> String {
    let mut text = String::new();
    for c in reason.chars() {
        if c.is_ascii_uppercase() && !text.is_empty() {
            text.extend([' ', c.to_ascii_lowercase()]);
        } else {
            text.push(c);
        }
    }
    text
}

pub(super) async fn page(Viewer(admin): Viewer) -> Result<Response, Refusal> {
    let select = |reply| if let Reply::Status(status) = reply { Some(status) } else { None };
    let mut status = admin.call(Request::Status, select).await?.pop().context("the node returned no status")?;
    status.peers.sort_by_key(|peer| (peer.site.state, peer.site.problems().is_empty()));
    show(&admin, PATH, &Feedback::default(), &SitesPage { name: admin.site().name(), status: &status })
}
