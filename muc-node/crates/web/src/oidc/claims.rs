//! The claims about a user, from an ID token and from the UserInfo endpoint.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value};
use warren_model::UnixMs;

const UNVERIFIED_EMAIL: &str = "the login provider has not verified your email address: verify it there. If the provider \
                                never sends email_verified, an administrator must change spec.clients.oidc.usernameClaim";

/// What the provider states about one user.
#[derive(Debug, Deserialize)]
pub(super) struct Claims {
    sub: String,
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl Claims {
    /// The claims of a user of whom only the subject identifier is known.
    pub fn of_subject(subject: &str) -> Self {
        Self { sub: subject.to_owned(), others: Map::new() }
    }

    pub fn subject(&self) -> &str {
        &self.sub
    }

    /// The claim `name`. If there is none, dots separate the names of nested claims, as in `realm_access.roles`.
    pub fn get(&self, name: &str) -> Option<&Value> {
        let nested = || {
            let mut path = name.split('.');
            let first = self.others.get(path.next()?)?;
            path.try_fold(first, |value, key| value.get(key))
        };
        self.others.get(name).or_else(nested).filter(|value| !is_blank(value))
    }

    /// Adds the claims of `other` that are missing here. Fails if they describe another user.
    pub fn merge(&mut self, mut other: Self) -> Result<(), String> {
        if other.sub != self.sub {
            return Err("the provider returned the claims of another user".to_owned());
        }
        if self.get("email").is_some_and(|email| other.get("email") != Some(email)) {
            // The flag describes another address.
            other.others.remove("email_verified");
        }
        self.others.retain(|_, value| !is_blank(value));
        for (name, value) in other.others {
            self.others.entry(name).or_insert(value);
        }
        Ok(())
    }

    pub fn username(&self, claim: &str) -> Result<&str, String> {
        // Some providers send the flag as a string.
        let is_true =
            |flag: &Value| *flag == true || flag.as_str().is_some_and(|text| text.eq_ignore_ascii_case("true"));
        let is_verified = self.get("email_verified").is_some_and(is_true);
        match claim {
            "sub" => Ok(&self.sub),
            "email" if !is_verified && self.get(claim).is_some() => Err(UNVERIFIED_EMAIL.to_owned()),
            _ => self.get(claim).and_then(Value::as_str).ok_or_else(|| {
                format!(
                    "the login provider sent no claim {claim}: an administrator must check usernameClaim and scopes in \
                     spec.clients.oidc"
                )
            }),
        }
    }

    pub fn authentication_time(&self) -> Option<UnixMs> {
        let time = self.get("auth_time")?;
        // It may have a fraction (RFC 7519 section 2), and some providers quote it.
        let seconds = time.as_f64().or_else(|| time.as_str()?.parse().ok())?;
        Some(UnixMs(Duration::try_from_secs_f64(seconds).ok()?.as_secs().saturating_mul(1000)))
    }

    pub fn display_name(&self) -> Option<&str> {
        self.get("name").and_then(Value::as_str)
    }

    /// Whether the provider only refers to another source for `claim` (OpenID Connect Core section 5.6.2). Entra does
    /// so for a user with more than 200 groups.
    pub fn has_overage(&self, claim: &str) -> bool {
        self.get(claim).is_none() && self.get("_claim_names").is_some_and(|names| names.get(claim).is_some())
    }

    /// The user's groups. Providers omit the claim for a user without groups.
    pub fn groups(&self, claim: &str) -> Result<Vec<String>, String> {
        let groups = match self.get(claim) {
            None => Some(Vec::new()),
            Some(Value::String(group)) => Some(vec![group.clone()]),
            Some(Value::Array(groups)) => {
                groups.iter().filter(|group| !is_blank(group)).map(|group| group.as_str().map(str::to_owned)).collect()
            }
            Some(_) => None,
        };
        groups.ok_or_else(|| {
            format!(
                "the claim {claim} is not a list of names: an administrator must check spec.clients.oidc.groupsClaim"
            )
        })
    }
}

/// OpenID Connect Core section 5.3.2 only recommends that a provider omits such a claim.
fn is_blank(value: &Value) -> bool {
    value.is_null() || *value == ""
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(value: Value) -> Claims {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn groups_may_be_absent_single_or_nested() {
        let claims = claims(json!({"sub": "1", "a.b": "sre", "realm": {"roles": ["x", "y"]}, "bad": [1]}));
        assert_eq!(claims.groups("groups").unwrap(), [""; 0]);
        assert_eq!(claims.groups("a.b").unwrap(), ["sre"]);
        assert_eq!(claims.groups("realm.roles").unwrap(), ["x", "y"]);
        assert!(claims.groups("bad").is_err());
    }

    #[test]
    fn null_and_empty_claims_give_way_to_those_of_user_info() {
        let mut ann = claims(json!({"sub": "1", "name": "", "groups": null, "roles": ""}));
        assert_eq!(ann.display_name(), None);
        assert_eq!(ann.groups("roles").unwrap(), [""; 0]);
        ann.merge(claims(json!({"sub": "1", "name": "Ann", "groups": ["sre", null, ""]}))).unwrap();
        assert_eq!(ann.display_name(), Some("Ann"));
        assert_eq!(ann.groups("groups").unwrap(), ["sre"]);
    }

    #[test]
    fn authentication_time_may_be_quoted_or_have_a_fraction() {
        let parse = |time| claims(json!({"sub": "1", "auth_time": time})).authentication_time();
        for time in [json!(1_700_000_000), json!(1_700_000_000.25), json!("1700000000")] {
            assert_eq!(parse(time), Some(UnixMs(1_700_000_000_000)));
        }
        for time in [json!(-1), json!("inf"), json!("now"), json!(null)] {
            assert_eq!(parse(time), None);
        }
    }

    #[test]
    fn unverified_email_address_is_no_username() {
        let with = |verified| claims(json!({"sub": "1", "email": "ann@example.org", "email_verified": verified}));
        assert_eq!(with(json!(true)).username("email"), Ok("ann@example.org"));
        assert_eq!(with(json!("True")).username("email"), Ok("ann@example.org"));
        assert!(with(json!(false)).username("email").is_err() && with(json!("false")).username("email").is_err());
    }

    #[test]
    fn email_address_needs_a_flag_that_describes_it() {
        let mut ann = claims(json!({"sub": "1", "email": "ann@example.org"}));
        assert!(ann.username("email").is_err());
        ann.merge(claims(json!({"sub": "1", "email": "eve@example.org", "email_verified": true}))).unwrap();
        assert!(ann.username("email").is_err());
        ann.merge(claims(json!({"sub": "1", "email": "ann@example.org", "email_verified": "true"}))).unwrap();
        assert_eq!(ann.username("email"), Ok("ann@example.org"));
    }

    #[test]
    fn claims_of_another_subject_are_not_merged() {
        let mut ann = claims(json!({"sub": "1", "name": "Ann"}));
        assert!(ann.merge(claims(json!({"sub": "2", "groups": ["admins"]}))).is_err());
        ann.merge(claims(json!({"sub": "1", "name": "Other", "groups": ["sre"]}))).unwrap();
        assert_eq!((ann.display_name(), ann.groups("groups").unwrap()), (Some("Ann"), vec!["sre".to_owned()]));
    }
}
