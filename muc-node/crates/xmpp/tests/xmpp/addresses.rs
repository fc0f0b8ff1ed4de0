//! Tests that parsing a normalised JID again gives the same JID. Warren parses JIDs again when it receives them from
//! another node or loads them from the database.

use jid::Jid;

fn is_stable(text: &str) -> bool {
    Jid::new(text).ok().is_none_or(|jid| Jid::new(jid.as_str()).is_ok_and(|again| again == jid))
}

#[test]
fn domain_with_an_invalid_prepared_form_is_rejected() {
    // Stringprep turns the label into "ss--b". Only labels that start with "xn--" may have hyphens in the third and
    // fourth positions.
    assert!(Jid::new("mallory@ß--b.evil.lit").is_err());
    // Preparation removes this character, which leaves an empty label.
    assert!(Jid::new("mallory@\u{1806}").is_err() && Jid::new("mallory@evil.\u{1806}").is_err());
    assert_eq!(Jid::new("alice@Straße.lit").map(|jid| jid.to_string()), Ok("alice@strasse.lit".to_owned()));
}

#[test]
fn jid_preparation_is_idempotent_for_every_character() {
    let long = "x".repeat(55);
    let mut unstable = Vec::new();
    // The omitted ranges contain only ideographs, private-use characters and unassigned code points.
    for c in ('\0'..='\u{1ffff}').chain('\u{2f800}'..='\u{2faff}').chain('\u{e0000}'..='\u{e01ff}') {
        let parts =
            [format!("{c}@a.lit"), format!("a{c}\u{301}@a.lit"), format!("a.lit/{c}"), format!("a.lit/a{c}\u{301}")];
        let domains = [format!("{c}.lit"), format!("a{c}b.lit"), format!("{c}--b.lit"), format!("{long}{c}.lit")];
        unstable.extend(parts.into_iter().chain(domains).filter(|text| !is_stable(text)));
    }
    assert!(unstable.is_empty(), "{}: {:?}", unstable.len(), &unstable[..unstable.len().min(40)]);
}
