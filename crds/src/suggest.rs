//! Spelling suggestions for "did you mean" hints.

/// Returns the candidate most similar to `given`, ignoring case, provided that at most a third of the characters
/// differ.
pub(crate) fn closest<'a>(given: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let bound = (given.chars().count() / 3).max(1);
    let given = given.to_lowercase();
    candidates
        .into_iter()
        .map(|c| (strsim::osa_distance(&given, &c.to_lowercase()), c))
        .filter(|(d, _)| *d <= bound)
        .min_by_key(|(d, _)| *d)
        .map(|(_, c)| c)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_similar_words_are_suggested() {
        let fields = ["uplink", "downlinks", "jidExposure", "collision"];
        assert_eq!(closest("uplnk", fields), Some("uplink"));
        assert_eq!(closest("upilnk", fields), Some("uplink"));
        assert_eq!(closest("jidexposure", fields), Some("jidExposure"));
        assert_eq!(closest("downlink", fields), Some("downlinks"));
        assert_eq!(closest("required", fields), None);
        assert_eq!(closest("", fields), None);
    }
}
