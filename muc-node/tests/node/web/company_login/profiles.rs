//! How the providers that the tests cannot run differ from each other.

use serde_json::{Value, json};

use self::Place::{IdToken, UserInfo};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Place {
    IdToken,
    UserInfo,
}

/// What a provider sends.
#[derive(Clone, Copy)]
pub enum Document {
    Metadata,
    Tokens,
    IdToken,
    UserInfo,
}

const BOTH: &[Place] = &[IdToken, UserInfo];

/// When a login yields a refresh token.
#[derive(Clone, Copy)]
pub enum Offline {
    /// With the scope `offline_access`.
    Scope,
    /// With `access_type=offline`, if the user is asked for consent.
    AccessTypeAndConsent,
    Always,
}

/// What the revocation of a refresh token invalidates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Revocation {
    Unsupported,
    OneToken,
    AllTokensOfUser,
}

#[derive(Clone, Copy)]
pub struct Profile {
    /// The fields of `spec.clients.oidc` that docs/company-login.md gives for the provider.
    pub settings: &'static str,
    /// What follows the origin in the issuer.
    pub issuer_path: &'static str,
    pub content_type: &'static str,
    /// Rewrites a standard document.
    pub dialect: fn(Document, &mut Value),
    /// `scopes_supported`. Any other scope is refused.
    pub scopes: &'static [&'static str],
    /// The part of `claims_supported` that can name a user.
    pub listed_claims: &'static [&'static str],
    /// Each claim, the scope that it needs, and where it appears.
    pub claims: &'static [(&'static str, &'static str, &'static [Place])],
    /// Whether `preferred_username` looks like an email address.
    pub username_has_domain: bool,
    /// With more groups, `_claim_names` replaces the claim.
    pub max_groups: usize,
    pub offline: Offline,
    /// Whether a refresh replaces the refresh token.
    pub rotates_tokens: bool,
    pub revocation: Revocation,
    /// The error, with status 400, for a refresh token that is no longer valid.
    pub revoked_token: &'static str,
    /// The error, with status 401, for a wrong client secret.
    pub wrong_secret: &'static str,
}

/// Dex with its own password database, which has no `preferred_username`. From the `server` package of Dex 2.45.
pub const DEX: Profile = Profile {
    settings: "scopes: [profile, email, groups, offline_access], usernameClaim: email",
    issuer_path: "",
    content_type: "application/json",
    dialect: |_, _| {},
    scopes: &["openid", "email", "groups", "profile", "offline_access"],
    listed_claims: &["email", "preferred_username"],
    claims: &[("email", "email", BOTH), ("email_verified", "email", BOTH), ("groups", "groups", BOTH)],
    username_has_domain: false,
    max_groups: usize::MAX,
    offline: Offline::Scope,
    rotates_tokens: true,
    revocation: Revocation::Unsupported,
    revoked_token: "invalid_request",
    wrong_secret: "invalid_client",
};

/// From Google's discovery document and its guides to OpenID Connect and OAuth 2.0.
pub const GOOGLE: Profile = Profile {
    settings: "",
    scopes: &["openid", "email", "profile"],
    listed_claims: &["email"],
    claims: &[("email", "email", BOTH), ("email_verified", "email", BOTH), ("hd", "openid", BOTH)],
    offline: Offline::AccessTypeAndConsent,
    rotates_tokens: false,
    revocation: Revocation::AllTokensOfUser,
    revoked_token: "invalid_grant",
    ..DEX
};

/// From GitLab's discovery document, its guide to OpenID Connect, and Doorkeeper, the library that it uses.
pub const GITLAB: Profile = Profile {
    settings: "",
    scopes: &["api", "read_user", "openid", "profile", "email"],
    claims: &[("preferred_username", "openid", BOTH), ("groups", "openid", &[UserInfo])],
    offline: Offline::Always,
    revocation: Revocation::OneToken,
    revoked_token: "invalid_grant",
    ..DEX
};

/// From Microsoft's reference of ID token claims. A token that a policy has ended needs the user's interaction.
pub const ENTRA: Profile = Profile {
    settings: "",
    scopes: &["openid", "profile", "email", "offline_access"],
    claims: &[("preferred_username", "profile", &[IdToken]), ("groups", "openid", &[IdToken])],
    username_has_domain: true,
    max_groups: 200,
    revoked_token: "interaction_required",
    ..DEX
};

/// Entra's older endpoints quote their numbers.
pub const ENTRA_V1: Profile = Profile {
    settings: "usernameClaim: upn",
    issuer_path: "/tenant/",
    dialect: |document, value| match document {
        Document::Tokens => extend(value, &json!({"expires_in": "3599", "expires_on": "1733519689"})),
        Document::IdToken => rename(value, "preferred_username", "upn"),
        _ => {}
    },
    ..ENTRA
};

/// AD FS has only the subject at its UserInfo endpoint, and sends a single group as a string.
pub const AD_FS: Profile = Profile {
    settings: "usernameClaim: upn, scopes: [allatclaims]",
    issuer_path: "/adfs",
    claims: &[("preferred_username", "openid", &[IdToken]), ("groups", "allatclaims", &[IdToken])],
    content_type: "application/json;charset=UTF-8",
    scopes: &["openid", "profile", "email", "allatclaims"],
    listed_claims: &["upn", "unique_name"],
    offline: Offline::Always,
    rotates_tokens: false,
    revoked_token: "invalid_grant",
    dialect: |document, value| match document {
        Document::Tokens if value["refresh_token"].is_null() => remove(value, "token_type"),
        Document::Tokens => value["token_type"] = "bearer".into(),
        Document::IdToken => {
            rename(value, "preferred_username", "upn");
            if let Some([group]) = value["groups"].as_array().map(Vec::as_slice) {
                value["groups"] = group.clone();
            }
        }
        _ => {}
    },
    ..ENTRA
};

/// Okta's organisation server has the groups only at its UserInfo endpoint.
pub const OKTA: Profile = Profile {
    settings: "scopes: [profile, groups, offline_access]",
    claims: &[("preferred_username", "profile", BOTH), ("groups", "groups", &[UserInfo])],
    username_has_domain: true,
    rotates_tokens: false,
    revocation: Revocation::OneToken,
    revoked_token: "invalid_grant",
    ..DEX
};

/// Auth0 has no `preferred_username`. An Action adds the groups, under a name with dots.
pub const AUTH0: Profile = Profile {
    settings: "groupsClaim: 'https://example.test/groups'",
    issuer_path: "/",
    scopes: ENTRA.scopes,
    listed_claims: &["email", "nickname"],
    claims: &[("email", "email", BOTH), ("email_verified", "email", BOTH), ("groups", "openid", BOTH)],
    dialect: |_, value| rename(value, "groups", "https://example.test/groups"),
    ..OKTA
};

/// Keycloak with an audience mapper.
pub const KEYCLOAK: Profile = Profile {
    settings: "",
    issuer_path: "/realms/staff",
    scopes: ENTRA.scopes,
    claims: &[("preferred_username", "profile", BOTH), ("groups", "openid", BOTH)],
    revocation: Revocation::OneToken,
    revoked_token: "invalid_grant",
    dialect: |document, value| match document {
        Document::IdToken => extend(value, &json!({"aud": ["chat", "account"], "azp": "chat"})),
        Document::Tokens => extend(value, &json!({"refresh_expires_in": 0, "not-before-policy": 0})),
        _ => {}
    },
    ..DEX
};

/// An unverified or empty address does not matter while another claim names the user.
pub const AUTHENTIK: Profile = Profile {
    issuer_path: "/application/o/chat/",
    dialect: |document, value| {
        if matches!(document, Document::IdToken | Document::UserInfo) {
            extend(value, &json!({"email": "", "email_verified": false, "name": ""}));
        }
    },
    ..KEYCLOAK
};

/// Cognito lists no claims, lacks the scope `offline_access`, and can quote `email_verified`.
pub const COGNITO: Profile = Profile {
    settings: "scopes: [profile, email], usernameClaim: email, groupsClaim: 'cognito:groups'",
    issuer_path: "/eu-west-1_pool",
    scopes: &["openid", "email", "phone", "profile"],
    claims: &[("email", "email", BOTH), ("email_verified", "email", BOTH), ("groups", "openid", &[IdToken])],
    offline: Offline::Always,
    dialect: |document, value| match document {
        Document::Metadata => remove(value, "claims_supported"),
        Document::IdToken | Document::UserInfo => {
            rename(value, "groups", "cognito:groups");
            value["email_verified"] = "true".into();
        }
        Document::Tokens => {}
    },
    ..OKTA
};

/// A provider that writes `null` or an empty string for each member without a value.
pub const WRITES_BLANKS: Profile = Profile {
    claims: &[("preferred_username", "profile", &[UserInfo]), ("groups", "openid", &[UserInfo])],
    rotates_tokens: false,
    dialect: |document, value| match document {
        Document::Metadata => value["token_endpoint_auth_methods_supported"] = Value::Null,
        Document::Tokens if value["refresh_token"].is_null() => {
            extend(value, &json!({"refresh_token": "", "id_token": ""}));
        }
        Document::Tokens => extend(value, &json!({"token_type": null, "expires_in": null, "scope": null})),
        Document::IdToken => extend(value, &json!({"preferred_username": "", "groups": null, "azp": null})),
        Document::UserInfo => extend(value, &json!({"name": null, "email": null})),
    },
    ..KEYCLOAK
};

/// A provider that is careless about types.
pub const MISTYPES: Profile = Profile {
    content_type: "text/plain",
    dialect: |document, value| match document {
        Document::Metadata => value["userinfo_endpoint"] = "".into(),
        Document::Tokens => extend(value, &json!({"token_type": "BEARER", "expires_in": 3599.5, "scope": ["openid"]})),
        _ => {}
    },
    ..KEYCLOAK
};

fn extend(document: &mut Value, members: &Value) {
    document.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
}

fn remove(document: &mut Value, name: &str) {
    document.as_object_mut().unwrap().remove(name);
}

fn rename(document: &mut Value, from: &str, to: &str) {
    if let Some(value) = document.as_object_mut().unwrap().remove(from) {
        document[to] = value;
    }
}
