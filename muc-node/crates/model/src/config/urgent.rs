//! The settings for urgent messages, which pass the backlog on the links between sites.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Who may send urgent messages in a room, and how.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UrgentPolicy {
    /// The local users who may send them.
    pub senders: UrgentSenders,
    /// Whether a text prefix marks a message as urgent, for clients that cannot set the header.
    pub prefix: bool,
}

impl UrgentPolicy {
    /// Whether both settings have their defaults.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The users who may send urgent messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum UrgentSenders {
    /// Occupants with voice.
    #[default]
    Participants,
    /// Moderators, and users whose affiliation is at least member.
    Members,
    /// Moderators.
    Moderators,
    /// No user. A webhook follows its own setting.
    Nobody,
}

impl UrgentSenders {
    /// The value in the configuration form and in an offer.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Participants => "participants",
            Self::Members => "members",
            Self::Moderators => "moderators",
            Self::Nobody => "none",
        }
    }

    /// The inverse of [`Self::as_str`]. An unknown value permits nobody.
    pub fn from_name(name: &str) -> Self {
        match name {
            "participants" => Self::Participants,
            "members" => Self::Members,
            "moderators" => Self::Moderators,
            _ => Self::Nobody,
        }
    }
}

/// The posts of a webhook that are urgent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UrgentPosts {
    /// Every post.
    All,
    /// Alertmanager notifications in which a firing alert has one of these values in its `severity` label.
    Severities(BTreeSet<String>),
}

/// A space separates only these, because a severity such as `very high` can contain one.
const COMMON_SEVERITIES: [&str; 12] =
    ["alert", "and", "critical", "emergency", "error", "fatal", "high", "info", "major", "or", "page", "warning"];

impl UrgentPosts {
    /// What to do about an error of [`Self::check_severity`].
    pub const SEVERITY_REMEDY: &str = "list the values of the label severity, such as critical and page";

    /// Whether an alert with this `severity` label pages. The label is empty if the alert has none.
    pub fn includes(&self, severity: &str) -> bool {
        let Self::Severities(entries) = self else { return true };
        let severity = severity.trim().to_lowercase();
        let includes = |entry: &String| {
            let entry = entry.trim().to_lowercase();
            // When in doubt, page.
            entry == severity || severities(&entry).is_none_or(|listed| listed.contains(&severity.as_str()))
        };
        entries.iter().any(includes)
    }

    /// # Errors
    /// If an entry of [`Self::Severities`] is a pattern, a negation or the matcher of another label.
    pub fn check_severity(entry: &str) -> Result<(), String> {
        match severities(&entry.to_lowercase()) {
            Some(listed) if !listed.is_empty() => Ok(()),
            Some(_) => Err(format!("{entry:?} names no severity")),
            None => Err(format!("{entry:?} is not a severity, and would make every alert page")),
        }
    }
}

/// The severities in an entry in lower case. People also write a list there, or a matcher as in Alertmanager's routes.
/// Returns `None` for an expression that a list cannot replace.
fn severities(entry: &str) -> Option<Vec<&str>> {
    let mut listed = Vec::new();
    for part in entry.split([',', ';', '|']) {
        let mut value = unwrapped(part);
        if let Some(rest) = value.strip_prefix("severity").map(unwrapped)
            && rest.starts_with(['=', ':'])
        {
            value = unwrapped(rest.trim_start_matches(['=', ':', '~']));
        }
        if value.contains(['=', '*', '?', '<', '>', '\\']) || value.starts_with('!') {
            return None;
        }
        if value.split_whitespace().all(|word| COMMON_SEVERITIES.contains(&word)) {
            listed.extend(value.split_whitespace());
        } else {
            listed.push(value);
        }
    }
    Some(listed)
}

fn unwrapped(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || "\"'`()[]{}^$".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paging(entry: &str) -> Vec<&'static str> {
        let posts = UrgentPosts::Severities([entry.to_owned()].into());
        ["Critical", "page ", "warning", "high", "very high", ""]
            .into_iter()
            .filter(|label| posts.includes(label))
            .collect()
    }

    #[test]
    fn list_or_matcher_in_one_entry_pages_like_its_values() {
        for entry in ["critical", "CRITICAL ", "severity=critical", r#"{severity = "critical"}"#, "severity: critical"]
        {
            assert_eq!((paging(entry), UrgentPosts::check_severity(entry)), (vec!["Critical"], Ok(())), "{entry}");
        }
        for entry in
            ["critical, page", "critical|page", "critical page", "[critical,page,]", r#"severity=~"^(critical|page)$""#]
        {
            assert_eq!(
                (paging(entry), UrgentPosts::check_severity(entry)),
                (vec!["Critical", "page "], Ok(())),
                "{entry}"
            );
        }
        assert_eq!(paging("Very high"), ["very high"]);
    }

    #[test]
    fn other_expression_is_an_error_and_pages_for_every_alert() {
        for entry in ["*", "crit.*", "severity!=info", "priority=P1", ">=warning"] {
            assert!(UrgentPosts::check_severity(entry).is_err() && paging(entry).len() == 6, "{entry}");
        }
        assert!(UrgentPosts::check_severity(" ").is_err());
    }
}
