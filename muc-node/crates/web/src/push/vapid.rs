//! The signature that identifies the site to a Web Push service (RFC 8292).

use std::collections::BTreeMap;

use aws_lc_rs::agreement::{ECDH_P256, PrivateKey};
use aws_lc_rs::encoding::{AsDer, Pkcs8V1Der};
use aws_lc_rs::hmac;
use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::json;
use warren_model::UnixMs;

/// Half of the allowed maximum, which tolerates a clock that is wrong in either direction.
const TOKEN_LIFETIME_HOURS: u64 = 12;
const MAX_CACHED_TOKENS: usize = 256;
/// The RFC makes the contact optional, but Apple requires one, and refuses a private name such as `ship.local`.
const DEFAULT_CONTACT: &str = "https://warren.chat";

pub(super) struct VapidKey {
    private: EncodingKey,
    /// The uncompressed point, in base64url.
    pub public: String,
}

impl VapidKey {
    /// The derivation must never change, because each subscription is bound to the public key.
    pub fn derive(site_key: &[u8; 32]) -> anyhow::Result<Self> {
        let scalar = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, site_key), b"VAPID key");
        // Only the library's ECDH type can compute the public key of a scalar. The encoding is the same for ECDSA.
        let key = PrivateKey::from_private_key(&ECDH_P256, scalar.as_ref())?;
        let der: Pkcs8V1Der<'_> = key.as_der()?;
        let public = BASE64URL_NOPAD.encode(key.compute_public_key()?.as_ref());
        Ok(Self { private: EncodingKey::from_ec_der(der.as_ref()), public })
    }
}

/// The tokens of the current hour. Their reuse lets a service cache the verification (RFC 8292 section 5).
#[derive(Default)]
pub(super) struct Tokens {
    hour: u64,
    by_origin: BTreeMap<String, String>,
}

impl Tokens {
    /// The `Authorization` header for the service at `origin`.
    pub fn authorization(
        &mut self,
        site_key: &[u8; 32],
        contact: Option<&str>,
        origin: &str,
        now: UnixMs,
    ) -> anyhow::Result<String> {
        let hour = now.0 / 3_600_000;
        if hour != self.hour || self.by_origin.len() >= MAX_CACHED_TOKENS {
            *self = Self { hour, by_origin: BTreeMap::new() };
        }
        if let Some(value) = self.by_origin.get(origin) {
            return Ok(value.clone());
        }
        let key = VapidKey::derive(site_key)?;
        let claims = json!({"aud": origin, "exp": (hour + TOKEN_LIFETIME_HOURS) * 3600, "sub": contact.unwrap_or(DEFAULT_CONTACT)});
        let token = jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims, &key.private)?;
        let value = format!("vapid t={token}, k={}", key.public);
        self.by_origin.insert(origin.to_owned(), value.clone());
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_depends_only_on_the_site_key() {
        let expected = "BBdSkvmb52Q7LYuIklDw3s6xxwVOxc2uzeOsGI3DTw3Eq9P2oDUFHALtSpa9YopHoYHFLwfLS6WNnVd1USE7rag";
        assert_eq!(VapidKey::derive(&[7; 32]).unwrap().public, expected);
    }

    #[test]
    fn token_is_reused_for_one_service_and_one_hour() {
        let mut tokens = Tokens::default();
        let mut get = |origin, ms| tokens.authorization(&[7; 32], None, origin, UnixMs(ms)).unwrap();
        let first = get("https://a.test", 0);
        assert_ne!(first, get("https://b.test", 0));
        assert_eq!(first, get("https://a.test", 3_599_999));
        assert_ne!(first, get("https://a.test", 3_600_000));
    }
}
