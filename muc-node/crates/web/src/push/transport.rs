//! One request to a push service, and the meaning of its response.

use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use aws_lc_rs::hmac;
use data_encoding::BASE64URL_NOPAD;
use hyper::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE};
use hyper::http::request::Builder;
use hyper::{Method, Request, Response, StatusCode};
use warren_model::notification::{Notification, PagedAlert};
use warren_model::push::Target;
use warren_model::{NotificationsConfig, NtfyConfig};
use warren_os::clock;

use super::queue::MAX_URGENT_REQUESTS;
use super::service::{NTFY_IS_OFF, Service, allowed_url};
use super::{content, encryption, vapid};
use crate::acknowledge::Grant;
use crate::http_client::{HttpClient, retry_after};
use crate::site::Website;

/// A slow service may deliver a notification whose request has timed out, and a retry would then duplicate it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a Web Push service keeps a notification for a device that is offline. It cannot be withdrawn meanwhile.
const TTL_SECONDS: u32 = 3600;
const EXPIRED_LOGIN_TTL_SECONDS: u32 = 7 * 24 * 3600;
/// A `Topic` header has at most 32 characters of base64url.
const TOPIC_BYTES: usize = 24;
/// The code in the body of the 429 with which ntfy responds after several requests with an invalid token.
const NTFY_TOO_MANY_AUTH_FAILURES: u64 = 42909;
/// The code for an address that has used too many new topics. ntfy's list of exempt hosts does not apply to it.
const NTFY_TOO_MANY_TOPICS: u64 = 42911;

/// Why a notification was not delivered to its service.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    #[error("the notification is no longer needed")]
    Obsolete,
    #[error("the push service has ended this subscription: turn notifications on again")]
    Gone,
    /// Another attempt would fail too, until an administrator repairs the cause.
    #[error("{0}")]
    Refused(String),
    /// The duration is that of `Retry-After`, or zero.
    #[error("{0}")]
    Throttled(String, Duration),
    #[error("{0}")]
    Unavailable(String, Duration),
}

/// The connections and tokens for one version of the settings.
#[derive(Default)]
pub(super) struct Transport {
    config: NotificationsConfig,
    /// A separate client, because the administrator's CA replaces the public ones.
    vendors: OnceLock<anyhow::Result<HttpClient>>,
    others: OnceLock<anyhow::Result<HttpClient>>,
    tokens: Mutex<vapid::Tokens>,
}

impl Transport {
    pub fn new(config: NotificationsConfig) -> Self {
        Self { config, ..Self::default() }
    }

    pub fn config(&self) -> &NotificationsConfig {
        &self.config
    }

    pub async fn post(
        &self,
        site: &Website,
        account: &str,
        target: &Target,
        notification: Option<&Notification>,
    ) -> Result<(), Failure> {
        let request = match target {
            Target::Ntfy { topic } => match notification {
                Some(Notification { alert: Some(alert), attempt, .. }) if alert.has_ended => {
                    return self.clear(topic, alert, *attempt).await;
                }
                _ => self.ntfy_request(site, account, topic, notification).await?,
            },
            Target::Browser { endpoint, p256dh, auth } => {
                self.web_push_request(site, endpoint, p256dh, auth, notification).await?
            }
        };
        let service = Service::of(target);
        interpret(&service, &self.send(&service, request).await?)
    }

    /// Dismisses the notifications of an alert's attempts. They stay in the app's history.
    async fn clear(&self, topic: &str, alert: &PagedAlert, last_attempt: u8) -> Result<(), Failure> {
        for attempt in (1..=last_attempt).rev() {
            let path = format!("{topic}/{}/clear", content::sequence_id(alert, attempt));
            let request = ntfy_builder(self.ntfy()?, Method::PUT, &path).body(Vec::new()).map_err(cannot_encode)?;
            let response = self.send(&Service::Ntfy, request).await?;
            // ntfy has this route from version 2.16 on. An older one delivers pages all the same.
            if response.status() == StatusCode::NOT_FOUND {
                return Err(Failure::Obsolete);
            }
            interpret(&Service::Ntfy, &response)?;
        }
        Ok(())
    }

    async fn send(&self, service: &Service, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Failure> {
        let client = match service {
            Service::Vendor(_) => self.vendors.get_or_init(|| HttpClient::new(None, MAX_URGENT_REQUESTS)),
            _ => self.others.get_or_init(|| HttpClient::new(self.config.ca.as_deref(), MAX_URGENT_REQUESTS)),
        };
        let client = client.as_ref().map_err(|error| Failure::Refused(format!("{error:#}")))?;
        let response = client.send_within(RESPONSE_TIMEOUT, request).await;
        response.map_err(|error| Failure::Unavailable(format!("cannot reach {service}: {error:#}"), Duration::ZERO))
    }

    fn ntfy(&self) -> Result<&NtfyConfig, Failure> {
        self.config.ntfy.as_ref().ok_or_else(|| Failure::Refused(NTFY_IS_OFF.to_owned()))
    }

    /// Uses ntfy's JSON form, which keeps the topic out of the URL, and thus out of the logs of proxies.
    async fn ntfy_request(
        &self,
        site: &Website,
        account: &str,
        topic: &str,
        notification: Option<&Notification>,
    ) -> Result<Request<Vec<u8>>, Failure> {
        let config = self.ntfy()?;
        let public_url = site.clients().public_url.as_deref().unwrap_or_default();
        let mut body = content::for_ntfy(notification, config, topic, &format!("{public_url}/chat"));
        if let Some(Notification { alert: Some(alert), room, .. }) = notification {
            let grant = Grant {
                room: room.clone(),
                account: account.to_owned(),
                topic: topic.to_owned(),
                scope: alert.scope.clone(),
            };
            let url = grant.url(public_url, &site_key(site).await?).map_err(cannot_encode)?;
            body["actions"] = content::ntfy_button(&url);
        }
        let request = ntfy_builder(config, Method::POST, "").header(CONTENT_TYPE, "application/json");
        request.body(body.to_string().into_bytes()).map_err(cannot_encode)
    }

    async fn web_push_request(
        &self,
        site: &Website,
        endpoint: &str,
        p256dh: &[u8],
        auth: &[u8],
        notification: Option<&Notification>,
    ) -> Result<Request<Vec<u8>>, Failure> {
        let url = allowed_url(&self.config, endpoint).map_err(Failure::Refused)?;
        let site_key = site_key(site).await?;
        let authorization = (self.tokens.lock().unwrap_or_else(PoisonError::into_inner))
            .authorization(
                &site_key,
                self.config.contact.as_deref(),
                &url.origin().ascii_serialization(),
                clock::wall(),
            )
            .map_err(cannot_encode)?;
        let is_expired_login = notification.is_some_and(Notification::is_expired_login);
        let mut request = Request::post(url.as_str())
            .header(AUTHORIZATION, authorization)
            .header(CONTENT_TYPE, "application/octet-stream")
            .header(CONTENT_ENCODING, "aes128gcm")
            .header("TTL", if is_expired_login { EXPIRED_LOGIN_TTL_SECONDS } else { TTL_SECONDS })
            // A dozing Android phone delays any other level by minutes.
            .header("Urgency", if is_expired_login { "normal" } else { "high" });
        if let Some(Notification { is_urgent: true, id: Some(id), room, .. }) = notification {
            // A repeat replaces the copy that still waits for the device. The key hides which users share a message.
            let topic = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, auth), format!("{room}/{id}").as_bytes());
            request = request.header("Topic", BASE64URL_NOPAD.encode(&topic.as_ref()[..TOPIC_BYTES]));
        }
        let plaintext = content::for_browser(notification).to_string();
        let body = encryption::encrypt(plaintext.as_bytes(), p256dh, auth).map_err(cannot_encode)?;
        request.body(body).map_err(cannot_encode)
    }
}

async fn site_key(site: &Website) -> Result<[u8; 32], Failure> {
    site.services().accounts.site_key().await.map_err(|error| Failure::Unavailable(error.to_string(), Duration::ZERO))
}

fn ntfy_builder(config: &NtfyConfig, method: Method, path: &str) -> Builder {
    let request = Request::builder().method(method).uri(format!("{}/{path}", config.url));
    match &config.token {
        Some(token) => request.header(AUTHORIZATION, format!("Bearer {token}")),
        None => request,
    }
}

fn cannot_encode(error: impl Into<anyhow::Error>) -> Failure {
    Failure::Refused(format!("cannot encode the notification: {:#}", error.into()))
}

fn ntfy_code(response: &Response<Vec<u8>>) -> Option<u64> {
    serde_json::from_slice::<serde_json::Value>(response.body()).ok()?["code"].as_u64()
}

fn interpret(service: &Service, response: &Response<Vec<u8>>) -> Result<(), Failure> {
    let status = response.status();
    let cause = format!("{service} responded with {status}");
    let wait = retry_after(response).unwrap_or_default();
    let is_ntfy = *service == Service::Ntfy;
    Err(match status.as_u16() {
        200..=299 => return Ok(()),
        300..=399 => Failure::Refused(format!("{cause}, and redirects are not followed")),
        401 | 403 | 429 if is_ntfy && (status != 429 || ntfy_code(response) == Some(NTFY_TOO_MANY_AUTH_FAILURES)) => {
            Failure::Refused(format!("{cause}: the site needs a token that may write to the topics warren-*"))
        }
        // ntfy creates topics on demand, so these codes come from a wrong address or a proxy.
        404 | 410 if !is_ntfy => Failure::Gone,
        429 if is_ntfy && ntfy_code(response) == Some(NTFY_TOO_MANY_TOPICS) => {
            Failure::Throttled(format!("{cause}: set its visitor-topic-creation-limit-burst to 0"), wait)
        }
        429 if is_ntfy => {
            Failure::Throttled(format!("{cause}: add the nodes to its visitor-request-limit-exempt-hosts"), wait)
        }
        // Microsoft throttles with 406.
        406 | 429 => Failure::Throttled(cause, wait),
        408 | 500.. => Failure::Unavailable(cause, wait),
        _ => Failure::Refused(cause),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(service: &Service, status: u16, body: &str) -> Failure {
        let response = Response::builder().status(status).header("Retry-After", "7").body(body.into()).unwrap();
        interpret(service, &response).unwrap_err()
    }

    #[test]
    fn throttling_by_microsoft_is_retried() {
        let failure = failure(&Service::Vendor("*.notify.windows.com"), 406, "");
        assert!(matches!(failure, Failure::Throttled(_, wait) if wait == Duration::from_secs(7)), "{failure:?}");
    }

    #[test]
    fn lockout_by_ntfy_blames_the_token_and_its_rate_limit_does_not() {
        assert!(failure(&Service::Ntfy, 429, r#"{"code":42909}"#).to_string().contains("needs a token"));
        assert!(failure(&Service::Ntfy, 429, r#"{"code":42901}"#).to_string().contains("exempt-hosts"));
    }

    #[test]
    fn limit_on_new_topics_names_its_own_setting() {
        let failure = failure(&Service::Ntfy, 429, r#"{"code":42911}"#);
        assert!(matches!(failure, Failure::Throttled(cause, _) if cause.contains("topic-creation-limit-burst")));
    }
}
