//! Recognises a company login that admits everybody who registers at its provider.

use super::clients::OidcConfig;

/// The issuers at which anybody can register, each as a host and the start of a path.
const PUBLIC_ISSUERS: &[&str] = &[
    "access.line.me",
    "accounts.google.com",
    "accounts.zoho.com",
    "api.login.yahoo.com",
    "appleid.apple.com",
    "auth.atlassian.com",
    "auth.globus.org",
    "cilogon.org",
    "codeberg.org",
    "discord.com",
    "dropbox.com",
    "facebook.com",
    "framagit.org",
    "gitea.com",
    "github.com",
    "gitlab.com",
    "huggingface.co",
    "id.fedoraproject.org",
    "id.twitch.tv",
    "kauth.kakao.com",
    "linkedin.com",
    "login.live.com",
    // Microsoft's tenant for personal accounts, and the names that stand for all tenants.
    "login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad",
    "login.microsoftonline.com/common",
    "login.microsoftonline.com/consumers",
    "login.microsoftonline.com/organizations",
    "login.salesforce.com",
    "orcid.org",
    "paypal.com",
    "salsa.debian.org",
    "slack.com",
];

/// The claims that every user has, or can get.
const UNRESTRICTIVE_CLAIMS: &[&str] =
    &["acr", "amr", "aud", "azp", "email_verified", "iss", "locale", "phone_number_verified", "ver"];

impl OidcConfig {
    /// Whether anybody could register at the provider and log in, although the manifest has not chosen that.
    pub fn lacks_restriction(&self) -> bool {
        !self.admit_anyone
            && is_public(&self.issuer)
            && self.allowed_groups.is_empty()
            && self.required_claims.keys().all(|name| UNRESTRICTIVE_CLAIMS.contains(&name.as_str()))
    }
}

fn is_public(issuer: &str) -> bool {
    let issuer = issuer.to_ascii_lowercase();
    let address = issuer.trim_start_matches("https://").trim_start_matches("www.");
    let (host, path) = address.split_once('/').unwrap_or((address, ""));
    let address = format!("{}/{path}/", host.trim_end_matches(":443").trim_end_matches('.'));
    PUBLIC_ISSUERS.iter().any(|public| address.strip_prefix(public).is_some_and(|rest| rest.starts_with('/')))
}
