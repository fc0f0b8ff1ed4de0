//! The button of a page, which acknowledges that page's alerts without a login.
//!
//! The button's URL is a sealed [`Grant`], so no node stores anything, and ntfy does not learn the account's name.

use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac;
use axum::Extension;
use axum::extract::Path;
use axum::http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, ALLOW};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use data_encoding::BASE64URL_NOPAD;
use jid::BareJid;
use warren_admin::ErrorKind;
use warren_model::notification::Notification;
use warren_model::push::{Push, Target};

use crate::response::Refusal;
use crate::site::{CurrentSite, Website};

pub(super) const ROUTE: &str = "/ack/{token}";

/// What a button may do.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Grant {
    pub room: BareJid,
    pub account: String,
    /// Replacing the topic, as after the loss of a phone, ends the buttons that were sent to it.
    pub topic: String,
    pub scope: String,
}

impl Grant {
    pub fn url(&self, public_url: &str, site_key: &[u8; 32]) -> anyhow::Result<String> {
        let mut data = serde_json::to_vec(&[self.room.as_str(), &self.account, &self.topic, &self.scope])?;
        let nonce = derive_key(site_key)?.seal_in_place_append_tag(Aad::empty(), &mut data)?;
        let token = BASE64URL_NOPAD.encode(&[nonce.as_ref().as_slice(), &data].concat());
        Ok(format!("{public_url}/ack/{token}"))
    }

    fn open(token: &str, site_key: &[u8; 32]) -> Option<Self> {
        let mut sealed = BASE64URL_NOPAD.decode(token.as_bytes()).ok()?;
        let (nonce, data) = sealed.split_first_chunk_mut::<NONCE_LEN>()?;
        let json = derive_key(site_key).ok()?.open_in_place(Nonce::from(&*nonce), Aad::empty(), data).ok()?;
        let [room, account, topic, scope]: [String; 4] = serde_json::from_slice(json).ok()?;
        Some(Self { room: room.parse().ok()?, account, topic, scope })
    }

    /// The accounts accept this push only while they would still page the account on this topic.
    fn to_push(&self) -> Push {
        let page = Notification { is_urgent: true, count: 1, ..Notification::expired_login(self.room.clone()) };
        let target = Target::Ntfy { topic: self.topic.clone() };
        Push { account: self.account.clone(), target, notification: Arc::new(page) }
    }
}

fn derive_key(site_key: &[u8; 32]) -> anyhow::Result<RandomizedNonceKey> {
    let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, site_key), b"acknowledge\0");
    Ok(RandomizedNonceKey::new(&AES_256_GCM, key.as_ref())?)
}

pub(super) async fn press(Extension(site): CurrentSite, method: Method, Path(token): Path<String>) -> Response {
    let response = if method == Method::POST {
        acknowledge(&site, &token).await.map_or_else(Refusal::into_text, |()| StatusCode::NO_CONTENT.into_response())
    } else {
        let message = "this address belongs to the button of a page: press that button, or open the room";
        ([(ALLOW, "POST")], Refusal::new(StatusCode::METHOD_NOT_ALLOWED, message).into_text()).into_response()
    };
    // ntfy's web app posts from its own origin, and reports a failure unless it may read the status.
    ([(ACCESS_CONTROL_ALLOW_ORIGIN, "*")], response).into_response()
}

async fn acknowledge(site: &Website, token: &str) -> Result<(), Refusal> {
    // One response for all causes reveals neither the alert's state nor the account's.
    let spent = || Refusal::new(StatusCode::GONE, "this button has nothing left to acknowledge: open the room");
    let services = site.services();
    let grant = Grant::open(token, &services.accounts.site_key().await?).ok_or_else(spent)?;
    if !services.accounts.is_push_current(&grant.to_push()).await? {
        return Err(spent());
    }
    let (account, _) = services.accounts.get(&grant.account).await?;
    match services.host.acknowledge(&grant.room, &account.jid, grant.scope).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(spent()),
        Err(error) if error.kind == ErrorKind::NotFound => Err(spent()),
        Err(error) => {
            tracing::warn!(%error, "cannot acknowledge a page");
            Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "the room is unavailable: try again"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_opens_only_unchanged_and_with_its_key_and_hides_the_account() {
        let room = "ops@rooms.test".parse().unwrap();
        let grant = Grant { room, account: "annabel".into(), topic: "warren-t".into(), scope: "a-1 b".into() };
        let url = grant.url("https://chat.test", &[1; 32]).unwrap();
        let token = url.strip_prefix("https://chat.test/ack/").unwrap();
        assert_eq!(Grant::open(token, &[1; 32]), Some(grant));
        assert_eq!(Grant::open(token, &[2; 32]), None);

        let sealed = BASE64URL_NOPAD.decode(token.as_bytes()).unwrap();
        assert!(!String::from_utf8_lossy(&sealed).contains("annabel"));
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!(Grant::open(&BASE64URL_NOPAD.encode(&changed), &[1; 32]), None);
            assert_eq!(Grant::open(&BASE64URL_NOPAD.encode(&sealed[..at]), &[1; 32]), None);
        }
    }
}
