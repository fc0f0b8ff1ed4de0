//! The manifests of pairing, as far as validation and the command lines share them.

use warren_model::Vouch;

/// Finds an entry of `entries` that has a domain in common with `others`. Both are lists as in `spec.vouch.domains`.
pub fn overlap<'a>(entries: &'a [String], others: &[String]) -> Option<&'a String> {
    let covers = |entry: &str, other: &str| {
        entry == other || entry.starts_with('*') && Vouch::Domains([entry.into()].into()).covers(other)
    };
    entries.iter().find(|entry| others.iter().any(|other| covers(entry, other) || covers(other, entry)))
}

/// Formats a manifest as one YAML document.
pub fn to_yaml(manifest: &serde_json::Value) -> Result<String, serde_saphyr::ser::Error> {
    serde_saphyr::to_string(manifest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domains_overlap_by_whole_labels() {
        for (a, b, expected) in [
            ("a.fleet.lit", "a.fleet.lit", true),
            ("a.fleet.lit", "*.fleet.lit", true),
            ("*.a.fleet.lit", "*.fleet.lit", true),
            ("a.fleet.lit", "fleet.lit", false),
            ("a.starfleet.lit", "*.fleet.lit", false),
        ] {
            assert_eq!(overlap(&[a.to_owned()], &[b.to_owned()]).is_some(), expected, "{a} {b}");
            assert_eq!(overlap(&[b.to_owned()], &[a.to_owned()]).is_some(), expected, "{b} {a}");
        }
    }
}
