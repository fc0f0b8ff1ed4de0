//! HTTP responses, refusals, and the security headers of every response.

use std::time::Duration;

use askama::Template;
use axum::http::header::{RETRY_AFTER, SET_COOKIE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect, Response};
use cookie::Cookie;
use warren_accounts as accounts;

use crate::site::Website;

/// The content security policy of every response but the web client's. The account page has its avatar in a `data:` URL.
const DEFAULT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
     manifest-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
const MAX_HSTS_AGE: Duration = Duration::from_hours(365 * 24);
/// HSTS ends this long before the certificate, in case the clocks differ.
const HSTS_MARGIN: Duration = Duration::from_hours(24);

/// Why a request was not carried out.
#[derive(Debug)]
pub(super) struct Refusal {
    pub status: StatusCode,
    /// The cause and the remedy, for the user.
    pub message: String,
    retry_after: Option<Duration>,
    title: Option<&'static str>,
}

impl Refusal {
    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), retry_after: None, title: None }
    }

    pub fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "there is nothing at this address")
    }

    pub fn retry_after(self, wait: Duration) -> Self {
        Self { retry_after: Some(wait), ..self }
    }

    /// Replaces the name of the status as the page's heading.
    pub fn titled(self, title: &'static str) -> Self {
        Self { title: Some(title), ..self }
    }

    /// The response for a program.
    pub fn into_text(self) -> Response {
        self.finish(format!("{}\n", self.message).into_response())
    }

    /// Gives `response` the status and the headers of this refusal.
    pub fn finish(&self, mut response: Response) -> Response {
        *response.status_mut() = self.status;
        if let Some(wait) = self.retry_after {
            response.headers_mut().insert(RETRY_AFTER, (wait.as_secs() + 1).into());
        }
        response
    }
}

/// The response for a browser.
impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let title = self.title.or(self.status.canonical_reason()).unwrap_or("Error");
        let frame = Frame { title, subtitle: "Warren", error: Some(&self.message) };
        self.finish(render(&ErrorPage { frame }))
    }
}

impl From<accounts::Error> for Refusal {
    fn from(error: accounts::Error) -> Self {
        use accounts::Error;
        let status = match error {
            Error::Invalid(_) => StatusCode::BAD_REQUEST,
            Error::NotFound(_) => StatusCode::NOT_FOUND,
            Error::Conflict(_) => StatusCode::CONFLICT,
            Error::NotAuthorized | Error::Disabled(_) | Error::Expired(_) => StatusCode::FORBIDDEN,
            Error::Throttled(_) => StatusCode::TOO_MANY_REQUESTS,
            Error::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.to_string())
    }
}

/// An internal error.
impl From<anyhow::Error> for Refusal {
    fn from(error: anyhow::Error) -> Self {
        tracing::error!("cannot handle an HTTP request: {error:#}");
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, "the request failed: the node's log has the reason")
    }
}

/// The values of `page.html`, which the other pages extend.
#[derive(Clone, Copy)]
pub(super) struct Frame<'a> {
    pub title: &'a str,
    pub subtitle: &'a str,
    error: Option<&'a str>,
}

impl<'a> Frame<'a> {
    pub fn new(title: &'a str, site: &'a Website) -> Self {
        Self { title, subtitle: site.name(), error: None }
    }

    pub fn titled_by_site(site: &'a Website) -> Self {
        Self { title: site.name(), subtitle: "Log in to chat", error: None }
    }

    pub fn with_alert(self, refusal: &'a Refusal) -> Self {
        Self { error: Some(&refusal.message), ..self }
    }

    /// The error as a sentence. Error messages start in lower case and have no full stop.
    pub fn alert(&self) -> Option<String> {
        let mut chars = self.error?.chars();
        Some(chars.next()?.to_uppercase().chain(chars).chain(['.']).collect())
    }
}

#[derive(Template)]
#[template(path = "error.html")]
struct ErrorPage<'a> {
    frame: Frame<'a>,
}

pub(super) fn render(template: &impl Template) -> Response {
    match template.render() {
        Ok(html) => Html(html).into_response(),
        Err(error) => Refusal::from(anyhow::Error::from(error)).into_text(),
    }
}

pub(super) fn redirect(location: &str) -> Response {
    Redirect::to(location).into_response()
}

pub(super) fn with_cookie(response: Response, cookie: &Cookie<'_>) -> Response {
    (AppendHeaders([(SET_COOKIE, cookie.to_string())]), response).into_response()
}

/// Adds each security header that the handler has not set. `certificate_lifetime` is known only if this node ends TLS.
pub(super) fn add_security_headers(response: &mut Response, certificate_lifetime: Option<Duration>) {
    // A WebSocket handshake has no content to protect, and every reconnect would pay for the headers.
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        return;
    }
    let headers = [
        ("content-security-policy", DEFAULT_POLICY),
        ("cache-control", "no-store"),
        ("x-content-type-options", "nosniff"),
        // With `no-referrer`, browsers would send `Origin: null` with forms.
        ("referrer-policy", "same-origin"),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
    ];
    for (name, value) in headers {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    // Under HSTS, users cannot bypass the warning about an expired certificate, and a ship may be unable to renew it.
    if let Some(lifetime) = certificate_lifetime {
        let max_age = lifetime.saturating_sub(HSTS_MARGIN).min(MAX_HSTS_AGE).as_secs();
        if let Ok(value) = HeaderValue::try_from(format!("max-age={max_age}")) {
            response.headers_mut().insert("strict-transport-security", value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_values_is_escaped() {
        let frame = Frame { title: "<i>", subtitle: "<i>", error: Some("no <b>") };
        let html = ErrorPage { frame }.render().unwrap();
        assert!(html.contains(">No &#60;b&#62;.<") && !html.contains("<i>"), "{html}");
    }
}
