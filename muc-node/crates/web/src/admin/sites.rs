//! The state of this site and of its peers. The page is read-only, because manifests declare them.

use anyhow::Context;
use askama::Template;
use axum::response::Response;
use warren_admin::{PeerSummary, PeeringState, Reply, Request, Severity, SiteState, Status};
use warren_model::people::People;

use super::{Admin, Feedback, show};
use crate::response::Refusal;

pub(super) const PATH: &str = "/admin/sites";

#[derive(Template)]
#[template(path = "admin/sites.html")]
struct SitesPage<'a> {
    name: &'a str,
    status: &'a Status,
    people: &'a People,
}

/// The text and the CSS class of a peer's badge.
fn badge(peer: &PeerSummary) -> (&'static str, &'static str) {
    match peer.site.state {
        SiteState::Connected if peer.state >= PeeringState::Degraded => ("Partly connected", "bad"),
        SiteState::Connected => ("Connected", "good"),
        SiteState::Offline => ("Unreachable", "bad"),
        SiteState::Refused => ("Refused", "bad"),
        SiteState::Expired => ("Code expired", "bad"),
        SiteState::Revoked => ("Revoked", "neutral"),
        SiteState::Suspended => ("Suspended", "neutral"),
        SiteState::Invited => ("Invited", "neutral"),
        SiteState::Idle => ("Not in use", "neutral"),
        SiteState::Untested | SiteState::Unknown => ("No contact yet", "neutral"),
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

pub(super) async fn page(admin: Admin) -> Result<Response, Refusal> {
    let select = |reply| if let Reply::Status(status) = reply { Some(status) } else { None };
    let mut status = admin.call(Request::Status, select).await?.pop().context("the node returned no status")?;
    status.peers.sort_by_key(|peer| (peer.site.state, peer.site.problems().is_empty()));
    let people = admin.site().services().accounts.people().await;
    show(&admin, PATH, &Feedback::default(), &SitesPage { name: admin.site().name(), status: &status, people: &people })
}
