//! The response of the token endpoint (RFC 6749 section 5.1).

use std::time::Duration;

use oauth2::basic::BasicTokenType;
use oauth2::{AccessToken, RefreshToken, Scope, TokenResponse};
use serde::{Deserialize, Serialize};

/// Has only the members that the node uses, because providers get the others wrong. Entra can send `expires_in` as a
/// string, and AD FS can omit `token_type`.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Tokens {
    #[serde(rename = "access_token")]
    access: AccessToken,
    #[serde(rename = "refresh_token")]
    refresh: Option<RefreshToken>,
    #[serde(rename = "id_token")]
    id: Option<String>,
}

impl Tokens {
    pub fn id_token(&self) -> Option<&str> {
        self.id.as_deref().filter(|token| !token.is_empty())
    }
}

impl TokenResponse for Tokens {
    type TokenType = BasicTokenType;

    fn access_token(&self) -> &AccessToken {
        &self.access
    }

    /// OpenID Connect Core section 3.1.3.3 allows no other type, unless the client has negotiated it.
    fn token_type(&self) -> &BasicTokenType {
        &BasicTokenType::Bearer
    }

    fn expires_in(&self) -> Option<Duration> {
        None
    }

    /// An empty token must not replace the stored one.
    fn refresh_token(&self) -> Option<&RefreshToken> {
        self.refresh.as_ref().filter(|token| !token.secret().is_empty())
    }

    fn scopes(&self) -> Option<&Vec<Scope>> {
        None
    }
}
