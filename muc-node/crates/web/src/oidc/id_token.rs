//! Validates ID tokens (OpenID Connect Core section 3.1.3.7) against the provider's published keys.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation};
use serde::Deserialize;
use serde_json::Value;

use super::claims::Claims;

/// The tolerated difference between the provider's clock and this node's.
const CLOCK_SKEW_SECONDS: u64 = 60;
/// Google's tokens have either form. The first is that of its discovery document.
const GOOGLE_ISSUERS: [&str; 2] = ["https://accounts.google.com", "accounts.google.com"];

/// Why an ID token is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Invalid {
    #[error("it is malformed, or not signed with a supported public-key algorithm")]
    Unsigned,
    /// Fetching the keys again may help, because the provider may have rotated them.
    #[error("none of the provider's keys has signed it")]
    UnknownKey,
    #[error("it has expired or is not valid yet: check the clocks")]
    Expired,
    #[error("it comes from another issuer")]
    Issuer,
    #[error("it is meant for another client")]
    Audience,
    #[error("it belongs to another login")]
    Nonce,
    #[error("its claims are malformed: {0}")]
    Claims(String),
}

/// What a token must match.
#[derive(Clone, Copy)]
pub(super) struct Expected<'a> {
    pub issuer: &'a str,
    pub client_id: &'a str,
    /// `None` for a token from a refresh, which need not have a nonce.
    pub nonce: Option<&'a str>,
}

/// A JSON Web Key Set. Keys that are symmetric, meant for encryption or of an unknown type are left out.
#[derive(Deserialize)]
#[serde(from = "KeySetDocument")]
pub(super) struct Keys(Vec<(Option<String>, DecodingKey)>);

#[derive(Deserialize)]
struct KeySetDocument {
    keys: Vec<Value>,
}

impl From<KeySetDocument> for Keys {
    fn from(document: KeySetDocument) -> Self {
        let usable = document.keys.into_iter().filter_map(|key| {
            let jwk: Jwk = serde_json::from_value(key).ok()?;
            let key = DecodingKey::from_jwk(&jwk).ok()?;
            let signs = jwk.common.public_key_use.is_none_or(|usage| usage == PublicKeyUse::Signature);
            (signs && key.family() != AlgorithmFamily::Hmac).then_some((jwk.common.key_id, key))
        });
        Self(usable.collect())
    }
}

impl Keys {
    pub fn verify(&self, token: &str, expected: Expected<'_>) -> Result<Claims, Invalid> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Invalid::Unsigned)?;
        if header.alg.family() == AlgorithmFamily::Hmac {
            return Err(Invalid::Unsigned);
        }
        let mut validation = Validation::new(header.alg);
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        if expected.issuer == GOOGLE_ISSUERS[0] {
            validation.set_issuer(&GOOGLE_ISSUERS);
        } else {
            validation.set_issuer(&[expected.issuer]);
        }
        validation.set_audience(&[expected.client_id]);
        (validation.leeway, validation.validate_nbf) = (CLOCK_SKEW_SECONDS, true);

        for (id, key) in &self.0 {
            if key.family() != header.alg.family() || header.kid.is_some() && *id != header.kid {
                continue;
            }
            match jsonwebtoken::decode::<Claims>(token, key, &validation) {
                Ok(token) => return check_binding(token.claims, expected),
                Err(error) => match error.kind() {
                    ErrorKind::InvalidSignature => {}
                    ErrorKind::ExpiredSignature | ErrorKind::ImmatureSignature => return Err(Invalid::Expired),
                    ErrorKind::InvalidIssuer => return Err(Invalid::Issuer),
                    ErrorKind::InvalidAudience => return Err(Invalid::Audience),
                    _ => return Err(Invalid::Claims(error.to_string())),
                },
            }
        }
        Err(Invalid::UnknownKey)
    }
}

/// Checks that the token was issued to this client, and for this login.
fn check_binding(claims: Claims, expected: Expected<'_>) -> Result<Claims, Invalid> {
    if claims.get("azp").is_some_and(|party| party != expected.client_id) {
        return Err(Invalid::Audience);
    }
    if expected.nonce.is_some_and(|nonce| claims.get("nonce").is_none_or(|claimed| claimed != nonce)) {
        return Err(Invalid::Nonce);
    }
    Ok(claims)
}

#[cfg(test)]
mod tests {
    use data_encoding::BASE64URL_NOPAD;
    use jsonwebtoken::{Algorithm, EncodingKey, Header, get_current_timestamp};
    use serde_json::json;

    use super::*;

    const EXPECTED: Expected<'_> = Expected { issuer: "https://id.example", client_id: "chat", nonce: Some("n") };

    fn new_key() -> EncodingKey {
        let der = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_der();
        EncodingKey::from_ec_der(&der)
    }

    fn published(key: &EncodingKey) -> Keys {
        let public = Jwk::from_encoding_key(key, Algorithm::ES256).unwrap();
        let symmetric = json!({"kty": "oct", "k": BASE64URL_NOPAD.encode(&[7; 32])});
        serde_json::from_value(json!({"keys": [{"kty": "future"}, symmetric, public]})).unwrap()
    }

    fn valid_claims() -> Value {
        json!({"iss": EXPECTED.issuer, "aud": "chat", "sub": "1", "nonce": "n", "exp": get_current_timestamp() + 3600})
    }

    #[test]
    fn each_claim_is_checked() {
        let key = new_key();
        let verify = |name: &str, value: Value| {
            let mut claims = valid_claims();
            claims[name] = value;
            claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
            let token = jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims, &key).unwrap();
            published(&key).verify(&token, EXPECTED).err()
        };
        assert_eq!(verify("aud", json!(["other", "chat"])), None);
        assert_eq!(verify("exp", json!(get_current_timestamp() - 120)), Some(Invalid::Expired));
        assert_eq!(verify("nbf", json!(get_current_timestamp() + 3000)), Some(Invalid::Expired));
        assert_eq!(verify("iss", json!("https://other.example")), Some(Invalid::Issuer));
        assert_eq!(verify("aud", json!("other")), Some(Invalid::Audience));
        assert_eq!(verify("azp", json!("other")), Some(Invalid::Audience));
        assert_eq!(verify("nonce", json!("other")), Some(Invalid::Nonce));
        for required in ["exp", "iss", "aud", "sub", "nonce"] {
            assert!(verify(required, Value::Null).is_some(), "{required}");
        }
    }

    #[test]
    fn only_google_may_omit_the_scheme_of_its_issuer() {
        let key = new_key();
        let verify = |issuer, claimed: &str| {
            let mut claims = valid_claims();
            claims["iss"] = claimed.into();
            let token = jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims, &key).unwrap();
            published(&key).verify(&token, Expected { issuer, ..EXPECTED }).err()
        };
        assert_eq!(verify("https://accounts.google.com", "https://accounts.google.com"), None);
        assert_eq!(verify("https://accounts.google.com", "accounts.google.com"), None);
        assert_eq!(verify("https://id.example", "id.example"), Some(Invalid::Issuer));
        assert_eq!(verify("https://id.example", "accounts.google.com"), Some(Invalid::Issuer));
    }

    #[test]
    fn token_needs_a_signature_by_a_published_public_key() {
        let keys = published(&new_key());
        let signed = |alg, key: &EncodingKey| jsonwebtoken::encode(&Header::new(alg), &valid_claims(), key).unwrap();
        let encode = |part: Value| BASE64URL_NOPAD.encode(part.to_string().as_bytes());
        let unsigned = format!("{}.{}.", encode(json!({"alg": "none"})), encode(valid_claims()));
        let symmetric = signed(Algorithm::HS256, &EncodingKey::from_secret(&[7; 32]).unwrap());
        assert_eq!(keys.verify(&unsigned, EXPECTED).err(), Some(Invalid::Unsigned));
        assert_eq!(keys.verify(&symmetric, EXPECTED).err(), Some(Invalid::Unsigned));
        assert_eq!(keys.verify(&signed(Algorithm::ES256, &new_key()), EXPECTED).err(), Some(Invalid::UnknownKey));
    }
}
