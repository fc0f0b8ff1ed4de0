//! Decides which of the provider's users may use the service.

use serde_json::Value;
use warren_model::OidcConfig;

use super::claims::Claims;

/// Checks `allowedGroups` and `requiredClaims`. The error is meant for the log, because it describes the configuration.
pub(super) fn check(config: &OidcConfig, claims: &Claims, groups: &[String]) -> Result<(), String> {
    // The store can hold such a configuration from before it was refused.
    if config.lacks_restriction() {
        return Err("anybody can register at the provider, and spec.clients.oidc has no restriction".to_owned());
    }
    if !config.allowed_groups.is_empty() && !groups.iter().any(|group| config.allowed_groups.contains(group)) {
        return Err("the user is in none of the allowedGroups".to_owned());
    }
    for (name, required) in &config.required_claims {
        let is_met = match name.as_str() {
            "sub" => claims.subject() == required,
            _ => claims.get(name).is_some_and(|value| has_value(value, required)),
        };
        if !is_met {
            return Err(format!("the user's claim {name} does not have the value in requiredClaims"));
        }
    }
    Ok(())
}

fn has_value(claim: &Value, required: &str) -> bool {
    match claim {
        Value::String(text) => text == required,
        Value::Bool(_) | Value::Number(_) => required.parse::<Value>().is_ok_and(|required| required == *claim),
        Value::Array(items) => items.iter().any(|item| has_value(item, required)),
        Value::Null | Value::Object(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_required_claim_must_have_its_value() {
        let claims = json!({"sub": "1", "hd": "example.org", "staff": true, "realm": {"roles": ["a", "chat"]}});
        let claims: Claims = serde_json::from_value(claims).unwrap();
        let admits = |name: &str, value: &str| {
            let mut config = OidcConfig::new("https://id.example", "chat");
            config.required_claims = [("hd".into(), "example.org".into()), (name.into(), value.into())].into();
            check(&config, &claims, &[]).is_ok()
        };
        assert!(admits("staff", "true") && admits("realm.roles", "chat") && admits("sub", "1"));
        assert!(!admits("staff", "false") && !admits("realm.roles", "b") && !admits("absent", ""));
        assert!(!admits("hd", "example"));
    }

    #[test]
    fn stored_public_provider_admits_nobody_until_the_manifest_chooses() {
        let open = OidcConfig::new("https://gitlab.com", "chat");
        assert!(check(&open, &Claims::of_subject("1"), &[]).is_err());
        assert!(check(&OidcConfig { admit_anyone: true, ..open }, &Claims::of_subject("1"), &[]).is_ok());
    }
}
