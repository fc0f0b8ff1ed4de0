//! Stringprep (RFC 3454) as XMPP servers apply it.
//!
//! This crate replaces the crates.io crate of the same name. That crate rejects every character that is newer than
//! Unicode 3.2, and therefore every nickname with an emoji. Like Prosody, this crate accepts such characters and leaves
//! them unchanged (RFC 3454 section 7). Folding them would merge accounts that the users' server keeps apart, such as
//! `ᵃnn` and `ann`.

mod unassigned;

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};

use idna::uts46::{AsciiDenyList, DnsLength, Hyphens, Uts46};
use unicode_bidi::{BidiClass, bidi_class};
use unicode_normalization::UnicodeNormalization;

use crate::unassigned::is_unassigned;

/// The reason why a string cannot be prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Error {
    /// This character is not allowed.
    Prohibited(char),
    /// The string violates the rules for bidirectional text (RFC 3454 section 6).
    MixedDirection,
    /// The prepared string is not a valid DNS name.
    InvalidDomain,
}

impl Display for Error {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prohibited(c) => write!(f, "the character {c:?} is not allowed"),
            Self::MixedDirection => f.write_str("left-to-right and right-to-left text are mixed"),
            Self::InvalidDomain => f.write_str("not a valid domain name"),
        }
    }
}

impl std::error::Error for Error {}

/// Prepares the resourcepart of a JID, such as a nickname (RFC 3920, appendix B).
pub fn resourceprep(text: &str) -> Result<Cow<'_, str>, Error> {
    prepare(text, Case::Keep, is_unassigned, |c| is_space(c) || c.is_ascii_control() || is_always_prohibited(c))
}

/// Prepares the localpart of a JID (RFC 3920, appendix A).
pub fn nodeprep(text: &str) -> Result<Cow<'_, str>, Error> {
    let syntax = |c| matches!(c, ' ' | '"' | '&' | '\'' | '/' | ':' | '<' | '>' | '@');
    prepare(text, Case::Fold, is_unassigned, |c| {
        syntax(c) || is_space(c) || c.is_ascii_control() || is_always_prohibited(c)
    })
}

/// Folds case and compatibility characters, including those newer than Unicode 3.2. Earlier Warren releases did this to
/// every localpart that they stored. Use this function only to look up such stored data, because folding can turn one
/// account's name into another's.
pub fn legacy_fold(localpart: &str) -> String {
    normalize(localpart, Case::Fold)
}

/// Prepares the domainpart of a JID (RFC 3491). Every spelling of a DNS name, including Punycode, yields the same
/// Unicode form (RFC 7622 section 3.2), so that addresses compare equal.
pub fn nameprep(text: &str) -> Result<Cow<'_, str>, Error> {
    let prepared = prepare_name(text)?;
    if text.is_ascii() && !prepared.contains("xn--") {
        return Ok(prepared);
    }
    // Validate the domain again after preparation. The `jid` crate validates only the input, but the prepared form is
    // parsed again on other nodes and after loading from the database. Without this check, "ß--b" would be accepted
    // here, and its prepared form "ss--b" would be rejected later. The IDNA conversion also removes more invisible
    // characters, and maps full stops such as '。' to '.'.
    let ascii = Uts46::new().to_ascii(prepared.as_bytes(), AsciiDenyList::URL, Hyphens::Check, DnsLength::Verify);
    let ascii = ascii.map_err(|_| Error::InvalidDomain)?.into_owned();
    let (unicode, valid) = idna::domain_to_unicode(&ascii);
    // Return the Unicode form only if preparing it again would leave it unchanged. Otherwise return Punycode. For
    // example, preparation turns 'ß' into "ss", which gives a different domain.
    let stable = valid.is_ok() && prepare_name(&unicode).is_ok_and(|again| again == unicode);
    Ok(Cow::Owned(if stable { unicode } else { ascii }))
}

/// Applies nameprep's mapping and checks. Unlike in a localpart, characters newer than Unicode 3.2 are folded too,
/// because IDNA (UTS 46) resolves the folded and the unfolded spelling to the same DNS name.
fn prepare_name(text: &str) -> Result<Cow<'_, str>, Error> {
    prepare(text, Case::Fold, |_| false, |c| is_space(c) || is_always_prohibited(c))
}

/// Prepares a user name or password by the rules for stored strings (RFC 4013), which prohibit unassigned code points.
///
/// PostgreSQL and its clients use a password verbatim if its preparation fails. This function must therefore reject the
/// same input as the PostgreSQL server.
pub fn saslprep(text: &str) -> Result<Cow<'_, str>, Error> {
    let mapped: String = text.chars().map(|c| if is_space(c) { ' ' } else { c }).collect();
    let is_prohibited = |c| is_unassigned(c) || is_space(c) || c.is_ascii_control() || is_always_prohibited(c);
    Ok(Cow::Owned(prepare(&mapped, Case::Keep, is_unassigned, is_prohibited)?.into_owned()))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    Keep,
    Fold,
}

/// The mapping and normalisation steps, with the tables of the current Unicode version.
fn normalize(text: &str, case: Case) -> String {
    let kept = text.chars().filter(|c| !maps_to_nothing(*c));
    match case {
        Case::Keep => kept.nfkc().collect(),
        // Fold twice, because normalisation can produce capital letters.
        Case::Fold => kept.flat_map(fold).nfkc().flat_map(fold).nfkc().collect(),
    }
}

/// Runs the stringprep steps: mapping, normalisation, and the checks for prohibited characters and bidirectional text.
///
/// Characters for which `is_opaque` holds are copied unchanged, and the text between them is normalised piece by piece.
fn prepare(
    text: &str,
    case: Case,
    is_opaque: impl Fn(char) -> bool,
    is_prohibited: impl Fn(char) -> bool,
) -> Result<Cow<'_, str>, Error> {
    let is_unchanged = |byte: &u8| match byte {
        b'a'..=b'z' | b'0'..=b'9' => true,
        b'A'..=b'Z' => case == Case::Keep,
        _ => byte.is_ascii() && !is_prohibited(char::from(*byte)),
    };
    if text.as_bytes().iter().all(is_unchanged) {
        return Ok(Cow::Borrowed(text));
    }
    let (mut prepared, mut start) = (String::with_capacity(text.len()), 0);
    for (at, opaque) in text.match_indices(is_opaque) {
        prepared.push_str(&normalize(&text[start..at], case));
        prepared.push_str(opaque);
        start = at + opaque.len();
    }
    prepared.push_str(&normalize(&text[start..], case));
    if let Some(c) = prepared.chars().find(|c| is_prohibited(*c)) {
        return Err(Error::Prohibited(c));
    }
    let is_right_to_left = |c| matches!(bidi_class(c), BidiClass::R | BidiClass::AL);
    let ends = [prepared.chars().next(), prepared.chars().next_back()];
    if prepared.contains(is_right_to_left)
        && (prepared.contains(|c| bidi_class(c) == BidiClass::L) || !ends.into_iter().flatten().all(is_right_to_left))
    {
        return Err(Error::MixedDirection);
    }
    Ok(Cow::Owned(prepared))
}

/// Case folding (RFC 3454 table B.2). The letters listed in `has_none` are left unchanged, because Unicode 3.2 did not
/// fold them.
fn fold(c: char) -> impl Iterator<Item = char> {
    let has_none = matches!(c, 'ı' | 'Ӏ' | 'Ⴀ'..='Ⴥ' | 'Ꭰ'..='Ᏼ' | 'Ⅎ' | 'Ↄ');
    let folded = (!has_none).then_some(c).into_iter().flat_map(char::to_uppercase).flat_map(char::to_lowercase);
    folded.chain(has_none.then_some(c))
}

/// The invisible characters that preparation removes (RFC 3454 table B.1).
fn maps_to_nothing(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{34f}' | '\u{1806}' | '\u{180b}'..='\u{180d}' | '\u{200b}'..='\u{200d}' | '\u{2060}'
        | '\u{fe00}'..='\u{fe0f}' | '\u{feff}')
}

/// The non-ASCII spaces (RFC 3454 table C.1.2).
fn is_space(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{1680}' | '\u{2000}'..='\u{200b}' | '\u{202f}' | '\u{205f}' | '\u{3000}')
}

/// The characters that every stringprep profile prohibits (RFC 3454 tables C.2.2 to C.9): non-ASCII controls,
/// private-use characters, non-characters, and characters that change how text is displayed.
fn is_always_prohibited(c: char) -> bool {
    matches!(c, '\u{80}'..='\u{9f}' | '\u{340}' | '\u{341}' | '\u{6dd}' | '\u{70f}' | '\u{180e}' | '\u{200c}'..='\u{200f}'
        | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2063}' | '\u{206a}'..='\u{206f}' | '\u{2ff0}'..='\u{2ffb}'
        | '\u{e000}'..='\u{f8ff}' | '\u{fdd0}'..='\u{fdef}' | '\u{feff}' | '\u{fff9}'..='\u{fffd}'
        | '\u{1d173}'..='\u{1d17a}' | '\u{e0001}' | '\u{e0020}'..='\u{e007f}' | '\u{f0000}'..)
        || u32::from(c) & 0xfffe == 0xfffe
}

#[cfg(test)]
mod tests {
    use super::{legacy_fold, nameprep, nodeprep, resourceprep, saslprep};

    #[test]
    fn resourceprep_accepts_emoji_and_rejects_prohibited_characters() {
        let prepared = |text| resourceprep(text).ok().map(std::borrow::Cow::into_owned);
        assert_eq!(prepared("🦊 Anna").as_deref(), Some("🦊 Anna"));
        assert_eq!(prepared("Ａ\u{ad}nna").as_deref(), Some("Anna"));
        for refused in ["🦊\u{7}", "🦊\u{e000}", "🦊\u{fdd0}", "🦊\u{1fffe}", "\u{2028}🦊", "אa"] {
            assert_eq!(prepared(refused), None, "{refused:?}");
        }
    }

    #[test]
    fn characters_newer_than_unicode_3_2_are_left_unchanged() {
        // A modifier letter, a squared letter, two capitals, and combining marks that NFKC would reorder or compose.
        for text in ["ᵃnn", "🄱en", "Ⱥnn", "straẞe", "x\u{1dc0}\u{323}", "a\u{1dc2}\u{301}"] {
            assert_eq!(nodeprep(text).unwrap(), text);
            assert_eq!(resourceprep(text).unwrap(), text);
        }
        assert_eq!(nodeprep("ＡᵃE\u{301}").unwrap(), "aᵃé");
    }

    #[test]
    fn legacy_fold_gives_the_localpart_that_earlier_releases_stored() {
        assert_eq!(["ᵃnn", "🄱en", "Ⱥnn", "ann"].map(legacy_fold), ["ann", "ben", "ⱥnn", "ann"]);
    }

    #[test]
    fn saslprep_rejects_characters_newer_than_unicode_3_2() {
        assert!(saslprep("🦊\u{aa}").is_err() && saslprep("ᵃ").is_err());
    }

    #[test]
    fn equivalent_spellings_are_prepared_identically() {
        assert_eq!(nodeprep("Straße").unwrap(), "strasse");
        assert_eq!(nodeprep("ℂarroll").unwrap(), "carroll");
        assert_eq!(nameprep("ΚΌΣΜΟΣ.lit").unwrap(), nameprep("κόσμος.lit").unwrap());
        assert_eq!(nameprep("XN--mnchen-3ya.lit").unwrap(), nameprep("MÜNCHEN.lit").unwrap());
        assert_eq!(nameprep("xn--strae-oqa.lit").unwrap(), "xn--strae-oqa.lit", "straße.lit would be strasse.lit");
        assert_eq!(nameprep("münchen.xn--strae-oqa.lit"), nameprep("xn--mnchen-3ya.xn--strae-oqa.lit"));
        for evil in ["evil。lit", "ev\u{2064}il.lit", "ｅｖｉｌ.lit"] {
            assert_eq!(nameprep(evil).unwrap(), "evil.lit", "{evil:?}");
        }
        assert!(["a b", "a@b", "a/b"].iter().all(|text| nodeprep(text).is_err()));
        assert_eq!(saslprep("I\u{ad}X\u{a0}").unwrap(), "IX ");
    }
}
