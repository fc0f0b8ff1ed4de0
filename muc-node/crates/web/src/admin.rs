//! The administration pages. They read and change everything through the administration API, which audits each call.

mod access;
mod guests;
mod invitations;
mod people;
mod rooms;
mod sites;
mod webhooks;

use askama::Template;
use axum::Router;
use axum::response::Response;
use axum::routing::get;
use warren_accounts::WARNING_LABEL;
use warren_admin::Reply;

use self::access::Admin;
use crate::response::{Frame, Refusal, redirect, render};

const TABS: [(&str, &str); 5] = [
    (people::PATH, "People"),
    (invitations::PATH, "Invitations"),
    (guests::PATH, "Guests"),
    (webhooks::PATH, "Webhooks"),
    (sites::PATH, "Sites"),
];
const PAGE_ROWS: usize = 50;
const DAY_SECONDS: u64 = 24 * 60 * 60;

/// A handler reaches the API only through [`Admin`], which checks the login.
pub(super) fn routes() -> Router {
    Router::new()
        .route(people::PATH, get(people::list))
        .route("/admin/person", get(people::page).post(people::submit))
        .route(invitations::PATH, get(invitations::page).post(invitations::submit))
        .route(guests::PATH, get(guests::page).post(guests::submit))
        .route(webhooks::PATH, get(webhooks::page).post(webhooks::submit))
        .route(sites::PATH, get(sites::page))
        .route("/admin/confirm", get(async || redirect(people::PATH)).post(access::confirm))
}

/// The result of a form, which is shown above the page.
#[derive(Default)]
struct Feedback {
    confirmation: Option<String>,
    /// The URL of a new link.
    link: Option<String>,
    /// The link is not for a phone, and gets no QR code.
    is_for_program: bool,
    warning: Option<String>,
    refusal: Option<Refusal>,
}

impl Feedback {
    fn new(result: Result<Vec<Reply>, Refusal>, confirmation: impl Into<String>) -> Self {
        match result {
            Ok(replies) => {
                let url = |reply| if let Reply::Secret(url) = reply { Some(url.0) } else { None };
                let warning = replies.iter().find_map(|reply| match reply {
                    Reply::Outcome(outcome) => Some(outcome.message.split_once(WARNING_LABEL)?.1.to_owned()),
                    _ => None,
                });
                let link = replies.into_iter().find_map(url);
                Self { confirmation: Some(confirmation.into()), link, warning, ..Self::default() }
            }
            Err(refusal) => refusal.into(),
        }
    }
}

impl From<Refusal> for Feedback {
    fn from(refusal: Refusal) -> Self {
        Self { refusal: Some(refusal), ..Self::default() }
    }
}

#[derive(Template)]
#[template(path = "admin/layout.html")]
struct Layout<'a> {
    frame: Frame<'a>,
    tab: &'a str,
    feedback: &'a Feedback,
    content: String,
}

impl Layout<'_> {
    fn is_current(&self, path: &str) -> bool {
        self.tab == path
    }
}

fn show(admin: &Admin, tab: &str, feedback: &Feedback, content: &impl Template) -> Result<Response, Refusal> {
    let content = content.render().map_err(anyhow::Error::from)?;
    let page = Layout { frame: Frame::new("Administration", admin.site()), tab, feedback, content };
    Ok(match &feedback.refusal {
        Some(refusal) => refusal.finish(render(&Layout { frame: page.frame.with_alert(refusal), ..page })),
        None => render(&page),
    })
}
