//! The client for outgoing HTTP requests. It follows no redirects, and limits each response in size and time.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, anyhow};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{HeaderValue, RETRY_AFTER, USER_AGENT};
use hyper::{Request, Response};
use hyper_rustls::{ConfigBuilderExt, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{HttpConnector, capture_connection};
use hyper_util::client::legacy::{Builder, Client};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use tokio::time::timeout;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use warren_store::CertificateVerifier;

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Includes the DNS lookup and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// One response must not stop the refreshes of company logins for so long that they all end.
const MAX_RETRY_AFTER: Duration = Duration::from_mins(15);

type Pool<C> = OnceLock<Client<HttpsConnector<C>, Full<Bytes>>>;

pub(super) struct HttpClient {
    tls: ClientConfig,
    builder: Builder,
    /// The proxy that `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY` select. It is the same for all hosts that use one.
    proxies: Matcher,
    direct: Pool<HttpConnector>,
    proxied: Pool<Tunnel<HttpsConnector<HttpConnector>>>,
}

impl HttpClient {
    /// Trusts the certificates in `ca` (PEM), or else the system's CAs.
    pub fn new(ca: Option<&str>, max_idle_connections_per_host: usize) -> anyhow::Result<Self> {
        let crypto = aws_lc_rs::default_provider();
        let algorithms = crypto.signature_verification_algorithms;
        let tls = ClientConfig::builder_with_provider(Arc::new(crypto)).with_safe_default_protocol_versions()?;
        let tls = match ca {
            Some(pem) => {
                let roots = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>();
                let verifier = CertificateVerifier::trusting(roots.context("caSecretRef")?, true, algorithms);
                tls.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
            }
            None => tls.with_native_roots().context("cannot load the system's CA certificates")?,
        };
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_max_idle_per_host(max_idle_connections_per_host);
        Ok(Self {
            tls: tls.with_no_client_auth(),
            builder,
            proxies: Matcher::from_env(),
            direct: OnceLock::new(),
            proxied: OnceLock::new(),
        })
    }

    /// An error never contains the URL's path, which can be a secret.
    pub async fn send(&self, request: Request<Vec<u8>>) -> anyhow::Result<Response<Vec<u8>>> {
        self.send_within(REQUEST_TIMEOUT, request).await
    }

    /// Like [`Self::send`], with another timeout. An unreachable server still fails after [`CONNECT_TIMEOUT`].
    pub async fn send_within(
        &self,
        limit: Duration,
        mut request: Request<Vec<u8>>,
    ) -> anyhow::Result<Response<Vec<u8>>> {
        request
            .headers_mut()
            .insert(USER_AGENT, HeaderValue::from_static(concat!("warren/", env!("CARGO_PKG_VERSION"))));
        let mut connection = capture_connection(&mut request);
        let is_unreachable =
            async { timeout(CONNECT_TIMEOUT, connection.wait_for_connection_metadata()).await.is_err() };
        let exchange = async {
            let (head, body) = self.connect_and_send(request.map(Full::from)).await?.into_parts();
            let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await.map_err(anyhow::Error::from_boxed)?;
            Ok(Response::from_parts(head, body.to_bytes().into()))
        };
        let timed_out = |_| Err(anyhow!("no response within {} s", limit.as_secs()));
        tokio::select! {
            result = timeout(limit, exchange) => result.unwrap_or_else(timed_out),
            true = is_unreachable => Err(anyhow!("no connection within {} s", CONNECT_TIMEOUT.as_secs())),
        }
    }

    async fn connect_and_send(&self, request: Request<Full<Bytes>>) -> anyhow::Result<Response<Incoming>> {
        let connector =
            || HttpsConnectorBuilder::new().with_tls_config(self.tls.clone()).https_or_http().enable_http1();
        // Plain HTTP is meant for the local network, and must not leave it.
        let is_https = request.uri().scheme_str() == Some("https");
        let proxy = if is_https { self.proxies.intercept(request.uri()) } else { None };
        let Some(proxy) = proxy else {
            return Ok(self.direct.get_or_init(|| self.builder.build(connector().build())).request(request).await?);
        };
        let client = self.proxied.get_or_init(|| {
            let mut tunnel = Tunnel::new(proxy.uri().clone(), connector().build());
            if let Some(credentials) = proxy.basic_auth() {
                tunnel = tunnel.with_auth(credentials.clone());
            }
            self.builder.build(connector().wrap_connector(tunnel))
        });
        client.request(request).await.with_context(|| format!("through the proxy {}", proxy.uri()))
    }
}

pub(super) fn retry_after(response: &Response<Vec<u8>>) -> Option<Duration> {
    parse_retry_after(response.headers().get(RETRY_AFTER)?, Timestamp::now())
}

/// Reads a number of seconds or a date (RFC 9110 section 10.2.3).
fn parse_retry_after(value: &HeaderValue, now: Timestamp) -> Option<Duration> {
    let text = value.to_str().ok()?;
    let wait = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => DateTimeParser::new().parse_timestamp(text).ok()?.duration_since(now).try_into().ok()?,
    };
    Some(wait.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date_and_has_a_limit() {
        let parse = |text| parse_retry_after(&HeaderValue::from_static(text), "2026-01-05T10:00:00Z".parse().unwrap());
        assert_eq!(parse("90"), Some(Duration::from_secs(90)));
        assert_eq!(parse("Mon, 05 Jan 2026 10:02:00 GMT"), Some(Duration::from_mins(2)));
        assert_eq!(parse("18446744073709551615"), Some(MAX_RETRY_AFTER));
        assert_eq!(parse("Mon, 05 Jan 2026 09:00:00 GMT"), None);
        assert_eq!(parse("soon"), None);
    }
}
