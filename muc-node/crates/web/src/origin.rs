//! The service's public URL: the `Host` and `Origin` checks against it, and the cookies that are scoped to it.
//!
//! The `Host` check defeats DNS rebinding. The `Origin` check keeps other websites from opening WebSockets and from
//! submitting forms (CSRF).

use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::header::HOST;
use cookie::{Cookie, SameSite};
use url::{Host, Origin, Url};

/// The value of `spec.clients.publicUrl`.
#[derive(Debug)]
pub(super) struct PublicUrl(Url);

impl PublicUrl {
    pub fn parse(text: &str) -> Option<Self> {
        Url::parse(text).ok().map(Self)
    }

    pub fn is_https(&self) -> bool {
        self.0.scheme() == "https"
    }

    /// The URL of `path`, which is empty or starts with a slash.
    pub fn join(&self, path: &str) -> String {
        format!("{}{path}", self.0.origin().ascii_serialization())
    }

    /// The origin that a request addresses, or `None` if its `Host` is not this service's. If the URL is on loopback,
    /// every loopback address and port is accepted, so that port forwarding works.
    pub fn addressed_origin(&self, headers: &HeaderMap) -> Option<Origin> {
        let addressed = addressed_url(self.0.scheme(), headers)?;
        let origin = addressed.origin();
        (origin == self.0.origin() || is_loopback(&self.0) && is_loopback(&addressed)).then_some(origin)
    }

    /// This service's port, if a request's `Host` has the right name and another port.
    pub fn port_missing_from(&self, headers: &HeaderMap) -> Option<u16> {
        let addressed = addressed_url(self.0.scheme(), headers)?;
        self.0
            .port_or_known_default()
            .filter(|_| addressed.host() == self.0.host() && addressed.port() != self.0.port())
    }

    /// The value of one of this service's cookies.
    pub fn cookie(&self, headers: &HeaderMap, name: &str) -> Option<String> {
        crate::headers::cookie(headers, &self.cookie_name(name))
    }

    /// A cookie for this service alone. A `lifetime` of zero deletes it.
    pub fn new_cookie(&self, name: &str, value: &str, lifetime: Duration) -> Cookie<'static> {
        Cookie::build((self.cookie_name(name), value.to_owned()))
            .path("/")
            .max_age(lifetime.try_into().unwrap_or(cookie::time::Duration::MAX))
            .http_only(true)
            // `Strict` would withhold the cookies when the login provider redirects the browser back.
            .same_site(SameSite::Lax)
            .secure(self.is_https())
            .build()
    }

    /// The prefix keeps sibling domains from setting the cookie. The port separates two sites on one host, which
    /// browsers do not do.
    fn cookie_name(&self, name: &str) -> String {
        let prefix = if self.is_https() { "__Host-" } else { "" };
        let port = self.0.port().map_or_default(|port| format!("-{port}"));
        format!("{prefix}warren-{name}{port}")
    }
}

/// Whether a request's `Host` is `domain`, with any port.
pub(super) fn addresses_domain(headers: &HeaderMap, domain: &str) -> bool {
    let domain = Host::parse(domain).ok();
    addressed_url("https", headers).is_some_and(|url| url.host().map(|host| host.to_owned()) == domain)
}

/// Whether a request has a `Host` that is not an IP address.
pub(super) fn addresses_a_name(headers: &HeaderMap) -> bool {
    addressed_url("https", headers).is_some_and(|url| url.domain().is_some())
}

fn addressed_url(scheme: &str, headers: &HeaderMap) -> Option<Url> {
    let host = headers.get(HOST)?.to_str().ok().filter(|host| !host.contains(['@', '/', '\\', '?', '#']))?;
    Url::parse(&format!("{scheme}://{host}")).ok()
}

fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(domain)) => domain == "localhost",
        Some(Host::Ipv4(addr)) => addr.is_loopback(),
        Some(Host::Ipv6(addr)) => addr.is_loopback(),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepts(public_url: &str, host: &str) -> bool {
        let headers = HeaderMap::from_iter([(HOST, host.parse().unwrap())]);
        PublicUrl::parse(public_url).unwrap().addressed_origin(&headers).is_some()
    }

    #[test]
    fn host_must_be_that_of_the_public_url() {
        for host in ["chat.example.org", "CHAT.example.org:443"] {
            assert!(accepts("https://chat.example.org", host), "{host}");
        }
        for host in ["localhost", "chat.example.org:8443", "chat.example.org.test", "x@chat.example.org", ""] {
            assert!(!accepts("https://chat.example.org", host), "{host}");
        }
    }

    #[test]
    fn dropped_port_is_told_from_another_host() {
        let url = PublicUrl::parse("https://chat.example.org:8443").unwrap();
        let missing = |host: &str| url.port_missing_from(&HeaderMap::from_iter([(HOST, host.parse().unwrap())]));
        assert_eq!(["chat.example.org", "10.0.0.1:5280"].map(missing), [Some(8443), None]);
    }

    #[test]
    fn loopback_url_accepts_only_loopback_hosts() {
        for host in ["localhost:5280", "127.0.0.1:5280", "[::1]:8080"] {
            assert!(accepts("http://localhost:5280", host), "{host}");
        }
        for host in ["rebound.example:5280", "localhost.example:5280", "192.0.2.1:5280"] {
            assert!(!accepts("http://localhost:5280", host), "{host}");
        }
    }

    #[test]
    fn cookies_are_scoped_to_the_host_and_port() {
        let cookie =
            |url| PublicUrl::parse(url).unwrap().new_cookie("session", "x", Duration::from_secs(9)).to_string();
        assert_eq!(
            cookie("https://chat.example.org"),
            "__Host-warren-session=x; HttpOnly; SameSite=Lax; Secure; Path=/; Max-Age=9"
        );
        assert_eq!(cookie("http://localhost:5281"), "warren-session-5281=x; HttpOnly; SameSite=Lax; Path=/; Max-Age=9");
    }

    #[test]
    fn cookie_is_found_by_its_whole_name() {
        let header = "warren-session-5281=b; x-warren-session=é;warren-session=a=1";
        let headers = HeaderMap::from_iter([(axum::http::header::COOKIE, header.as_bytes().try_into().unwrap())]);
        let url = PublicUrl::parse("http://localhost").unwrap();
        assert_eq!(url.cookie(&headers, "session").as_deref(), Some("a=1"));
        assert_eq!(url.cookie(&headers, "login"), None);
    }
}
