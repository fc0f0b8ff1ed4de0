//! Requests to the provider.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::BoxFuture;
use hyper::StatusCode;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use oauth2::{AsyncHttpClient, HttpRequest, HttpResponse};
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use url::Url;

use super::error::Error;
use crate::http_client::{HttpClient, retry_after};

pub(super) struct Http {
    client: HttpClient,
    https_only: bool,
    /// The time that the provider's last `Retry-After` has named.
    retry_at: Mutex<Instant>,
}

impl Http {
    /// Trusts the certificates in `ca` (PEM), or else the system's CAs. Without `https_only`, plain HTTP is allowed too.
    pub fn new(ca: Option<&str>, https_only: bool) -> anyhow::Result<Self> {
        // Connections are not reused. If a refresh met one that the provider has just closed, the node could not tell
        // whether the refresh token was spent.
        Ok(Self { client: HttpClient::new(ca, 0)?, https_only, retry_at: Mutex::new(Instant::now()) })
    }

    /// How much longer the provider has asked not to be contacted.
    pub fn retry_after(&self) -> Duration {
        self.retry_at().saturating_duration_since(Instant::now())
    }

    pub async fn get_json<T: DeserializeOwned>(&self, url: &Url) -> anyhow::Result<T> {
        parse_json(url, &self.send(json_request(url).body(Vec::new())?).await?)
    }

    /// Returns `None` if the endpoint refuses the access token (RFC 6750 section 3.1).
    pub async fn get_protected_json<T: DeserializeOwned>(&self, url: &Url, token: &str) -> anyhow::Result<Option<T>> {
        let request = json_request(url).header(AUTHORIZATION, format!("Bearer {token}"));
        let response = self.send(request.body(Vec::new())?).await?;
        match response.status() {
            StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(None),
            _ => parse_json(url, &response).map(Some),
        }
    }

    async fn send(&self, request: HttpRequest) -> anyhow::Result<HttpResponse> {
        let url = request.uri().clone();
        ensure!(url.scheme_str() == Some("https") || !self.https_only, "cannot fetch {url}: the URL is not HTTPS");
        let response = self.client.send(request).await.with_context(|| format!("cannot fetch {url}"))?;
        if matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE)
            && let Some(wait) = retry_after(&response)
        {
            *self.retry_at() = Instant::now() + wait;
        }
        Ok(response)
    }

    fn retry_at(&self) -> MutexGuard<'_, Instant> {
        self.retry_at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn json_request(url: &Url) -> hyper::http::request::Builder {
    hyper::Request::get(url.as_str()).header(ACCEPT, "application/json")
}

fn parse_json<T: DeserializeOwned>(url: &Url, response: &HttpResponse) -> anyhow::Result<T> {
    ensure!(response.status().is_success(), "{url} responded with {}", response.status());
    serde_json::from_slice(response.body()).with_context(|| format!("{url} sent an unexpected response"))
}

/// Interprets error responses itself, because the library's errors lack the status code.
impl<'c> AsyncHttpClient<'c> for Http {
    type Error = Error;
    type Future = BoxFuture<'c, Result<HttpResponse, Error>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let mut response = self.send(request).await?;
            // The library would refuse JSON that is labelled as anything else.
            response.headers_mut().remove(CONTENT_TYPE);
            match response.status() {
                StatusCode::OK => Ok(response),
                status => Err(Error::of_response(status, response.body())),
            }
        })
    }
}
