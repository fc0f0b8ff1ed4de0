//! The ntfy section of the account page, and the page that its QR code opens on a phone.

use askama::Template;
use axum::Extension;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Response;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use warren_accounts::{Account, AccountKind};
use warren_model::push::Target;

use crate::push;
use crate::response::{Frame, Refusal, render};
use crate::session::Session;
use crate::site::{CurrentSite, Website};

/// ntfy's limit.
const MAX_TOPIC_BYTES: usize = 64;

pub(super) fn is_offered(site: &Website, account: &Account) -> bool {
    site.clients().notifications.ntfy.is_some() && account.kind != AccountKind::Guest
}

/// The values of `ntfy-topic.html`.
pub(super) struct Topic<'a> {
    site: &'a Website,
    pub server: &'a str,
    pub name: String,
}

impl<'a> Topic<'a> {
    /// `None` if the site has no ntfy server.
    pub fn new(site: &'a Website, name: String) -> Option<Self> {
        Some(Self { site, server: &site.clients().notifications.ntfy.as_ref()?.public_url, name })
    }

    /// The link that subscribes ntfy's Android app.
    pub fn app_link(&self) -> String {
        let (scheme, host) = self.server.split_once("://").unwrap_or_default();
        let display = utf8_percent_encode(self.site.name(), NON_ALPHANUMERIC);
        let secure = if scheme == "http" { "&secure=false" } else { "" };
        format!("ntfy://{host}/{}?display={display}{secure}", self.name)
    }

    /// The QR code leads to [`page`], because iOS and some camera apps do not open an `ntfy:` link.
    pub fn page_url(&self) -> Option<String> {
        Some(self.site.public_url().ok()?.join(&format!("/ntfy/{}", self.name)))
    }
}

#[derive(Template)]
#[template(path = "ntfy.html")]
struct NtfyPage<'a> {
    frame: Frame<'a>,
    topic: Topic<'a>,
}

/// Needs no login. It only repeats the topic in its URL, and does not reveal whether that one is in use.
pub(super) async fn page(Extension(site): CurrentSite, Path(name): Path<String>) -> Result<Response, Refusal> {
    if name.len() > MAX_TOPIC_BYTES || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        return Err(Refusal::not_found());
    }
    let topic = Topic::new(&site, name).ok_or_else(Refusal::not_found)?;
    Ok(render(&NtfyPage { frame: Frame::new("Notifications through ntfy", &site), topic }))
}

/// A button of the section.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    On,
    Replace,
    Test,
    Off,
}

impl Action {
    pub fn confirmation(self) -> Option<&'static str> {
        match self {
            Self::Replace => Some("You have a new topic. Subscribe to it on each of your devices."),
            Self::Test => Some("The ntfy server has accepted a test page. Check that your phone has rung."),
            Self::On | Self::Off => None,
        }
    }

    /// Returns the address to which to redirect.
    pub async fn apply(self, site: &Website, Session { account, token }: &Session) -> Result<&'static str, Refusal> {
        if !is_offered(site, account) {
            let message = "this account cannot use ntfy: ask the site's administrator";
            return Err(Refusal::new(StatusCode::FORBIDDEN, message));
        }
        let accounts = &site.services().accounts;
        let target = accounts.ntfy_topic(account).await?.map(|topic| Target::Ntfy { topic });
        match (self, target) {
            (Self::On, None) | (Self::Replace, _) => accounts.replace_ntfy_topic(account, token).await?,
            (Self::Off, Some(target)) => accounts.remove_push_target(&account.name, &target).await?,
            (Self::Off, None) => accounts.accept_lost_topic(account).await?,
            (Self::On, Some(_)) => {}
            (Self::Test, Some(target)) => {
                accounts.admit_push_test(account)?;
                let sent = push::send_test(site, &account.name, &target).await;
                sent.map_err(|cause| Refusal::new(StatusCode::BAD_GATEWAY, cause))?;
            }
            (Self::Test, None) => return Err(Refusal::new(StatusCode::NOT_FOUND, "turn ntfy on first")),
        }
        Ok(match self {
            Self::Replace => "/account?ntfy=replace#ntfy",
            Self::Test => "/account?ntfy=test#ntfy",
            Self::On | Self::Off => "/account#ntfy",
        })
    }
}
