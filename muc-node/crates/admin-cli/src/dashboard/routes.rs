//! The dashboard's HTTP routes: the page's files, and its data as JSON.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use tokio::time::timeout;
use warren_admin::{Reply, Request, Service};

use super::guard::{Token, check_origin};

/// The timeout of a status call. It must exceed the few seconds for which the called node waits for the status of the
/// other nodes.
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);
const LIST_TIMEOUT: Duration = Duration::from_mins(1);

const JAVASCRIPT: &str = "text/javascript; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";

/// The path, media type and contents of each file of the page.
const ASSETS: [(&str, &str, &str); 10] = [
    ("/", "text/html; charset=utf-8", include_str!("../../assets/index.html")),
    ("/style.css", "text/css; charset=utf-8", include_str!("../../assets/style.css")),
    ("/icon.svg", "image/svg+xml", include_str!("../../assets/icon.svg")),
    ("/main.js", JAVASCRIPT, include_str!("../../assets/main.js")),
    ("/dom.js", JAVASCRIPT, include_str!("../../assets/dom.js")),
    ("/format.js", JAVASCRIPT, include_str!("../../assets/format.js")),
    ("/health.js", JAVASCRIPT, include_str!("../../assets/health.js")),
    ("/links.js", JAVASCRIPT, include_str!("../../assets/links.js")),
    ("/sites.js", JAVASCRIPT, include_str!("../../assets/sites.js")),
    ("/tables.js", JAVASCRIPT, include_str!("../../assets/tables.js")),
];

/// Trusted Types make the browser refuse `innerHTML` and every other way to turn a string into markup or code.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

const SECURITY_HEADERS: [(HeaderName, &str); 6] = [
    (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
    (header::CACHE_CONTROL, "no-store"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

type HttpResponse = Response<Full<Bytes>>;

pub struct Routes {
    service: Arc<dyn Service>,
    token: Token,
}

impl Routes {
    pub fn new(service: Arc<dyn Service>, token: Token) -> Self {
        Self { service, token }
    }

    pub async fn respond(&self, request: &Parts) -> HttpResponse {
        if let Err(reason) = check_origin(&request.headers) {
            return response(StatusCode::FORBIDDEN, TEXT, reason);
        }
        if ![Method::GET, Method::HEAD].contains(&request.method) {
            let mut refusal = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "The dashboard is read-only.");
            refusal.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
            return refusal;
        }
        let (call, limit) = match request.uri.path() {
            "/api/status" => (Request::Status, STATUS_TIMEOUT),
            "/api/peers" => (Request::Peers, LIST_TIMEOUT),
            "/api/rooms" => (Request::Rooms, LIST_TIMEOUT),
            path => return asset(path),
        };
        if !self.token.authorises(&request.headers) {
            let remedy = "Open the complete address that the dashboard command printed. It contains the access token.";
            let mut refusal = response(StatusCode::UNAUTHORIZED, TEXT, remedy);
            refusal.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            return refusal;
        }
        match timeout(limit, self.replies_as_json(call)).await {
            Ok(Ok(json)) => response(StatusCode::OK, "application/json", json),
            Ok(Err(error)) => response(StatusCode::BAD_GATEWAY, TEXT, error.to_string()),
            Err(_) => {
                let reason = format!("The service did not respond within {} seconds.", limit.as_secs());
                response(StatusCode::GATEWAY_TIMEOUT, TEXT, reason)
            }
        }
    }

    async fn replies_as_json(&self, request: Request) -> anyhow::Result<Vec<u8>> {
        let replies: Vec<Reply> = self.service.call(request).try_collect().await?;
        Ok(serde_json::to_vec(&replies)?)
    }
}

fn asset(path: &str) -> HttpResponse {
    match ASSETS.iter().find(|(name, ..)| *name == path) {
        Some((_, media_type, contents)) => response(StatusCode::OK, media_type, *contents),
        None => response(StatusCode::NOT_FOUND, TEXT, "There is no such page."),
    }
}

fn response(status: StatusCode, media_type: &'static str, body: impl Into<Bytes>) -> HttpResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    for (name, value) in SECURITY_HEADERS.into_iter().chain([(header::CONTENT_TYPE, media_type)]) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use http_body_util::BodyExt;
    use serde_json::json;
    use warren_admin::{Access, Replies};

    use super::*;
    use crate::testing::Fixture;

    const LOCAL: (&str, &str) = ("host", "127.0.0.1:8000");

    fn routes(service: Arc<dyn Service>) -> (Routes, String) {
        let token = Token::generate().unwrap();
        let authorization = format!("Bearer {token}");
        (Routes::new(service, token), authorization)
    }

    async fn send(routes: &Routes, method: &str, path: &str, headers: &[(&str, &str)]) -> (u16, String) {
        let request = hyper::Request::builder().method(method).uri(path);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = routes.respond(&request.body(()).unwrap().into_parts().0).await;
        assert!(response.headers()["content-security-policy"].as_bytes().starts_with(b"default-src 'none';"));
        let status = response.status().as_u16();
        (status, String::from_utf8(response.collect().await.unwrap().to_bytes().to_vec()).unwrap())
    }

    #[tokio::test]
    async fn data_needs_the_token_and_only_inspects_the_service() {
        let service = Arc::new(Fixture::replying([json!({"note": "secret"})]));
        let ((routes, valid), (_, other)) = (routes(service.clone()), routes(service.clone()));
        for path in ["/api/status", "/api/peers", "/api/rooms"] {
            assert_eq!(send(&routes, "GET", path, &[LOCAL]).await.0, 401);
            for invalid in ["Bearer ", &valid[..valid.len() - 1], &other] {
                assert_eq!(send(&routes, "GET", path, &[LOCAL, ("authorization", invalid)]).await.0, 401);
            }
            let headers = [LOCAL, ("authorization", &valid)];
            assert_eq!(send(&routes, "POST", path, &headers).await.0, 405);
            assert_eq!(send(&routes, "GET", path, &headers).await, (200, r#"[{"note":"secret"}]"#.to_owned()));
        }
        assert_eq!(service.requests().iter().map(Request::access).collect::<Vec<_>>(), [Access::Inspect; 3]);
    }

    #[tokio::test]
    async fn foreign_hosts_and_origins_are_refused_despite_the_token() {
        let (routes, token) = routes(Arc::new(Fixture::replying([])));
        for (headers, expected) in [
            (&[LOCAL, ("origin", "http://127.0.0.1:8000")][..], 200),
            (&[("host", "localhost:9000"), ("origin", "http://localhost:9000")], 200),
            (&[("host", "[::1]:9000")], 200),
            (&[], 403),
            (&[("host", "rebound.example:8000")], 403),
            (&[("host", "localhost.rebound.example")], 403),
            (&[("host", "rebound.example@localhost")], 403),
            (&[LOCAL, ("origin", "http://other.example")], 403),
            (&[LOCAL, ("origin", "http://127.0.0.1:8001")], 403),
            (&[LOCAL, ("origin", "null")], 403),
        ] {
            for path in ["/", "/api/rooms"] {
                let headers = [headers, &[("authorization", &token)]].concat();
                assert_eq!(send(&routes, "GET", path, &headers).await.0, expected, "{path} {headers:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failing_or_silent_service_is_reported() {
        struct Silent;
        impl Service for Silent {
            fn call(&self, _: Request) -> Replies {
                futures::stream::pending().boxed()
            }
        }
        let failing: Arc<dyn Service> = Arc::new(Fixture::replying([json!({"note": "partial"})]).then_failing("lost"));
        for (service, status, text) in [(failing, 502, "lost"), (Arc::new(Silent), 504, "within 10 seconds.")] {
            let (routes, token) = routes(service);
            let response = send(&routes, "GET", "/api/status", &[LOCAL, ("authorization", &token)]).await;
            assert!(response.0 == status && response.1.ends_with(text), "{response:?}");
        }
    }
}
