//! Hashes passwords into the keys that a SCRAM server stores (RFC 5802), and reads and writes those keys as text.

use std::fmt;
use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use data_encoding::BASE64;
use warren_model::{ScramCredentials, ScramKeys};

/// The iteration count of every password. SCRAM shows it and the salt to unauthenticated clients, so a different
/// count or salt length would reveal that an account exists.
pub const PBKDF2_ITERATIONS: NonZeroU32 = NonZeroU32::new(10_000).unwrap();
/// The length of every salt.
pub const SALT_BYTES: usize = 16;
/// The start of a hash in text form. The iteration count follows, and then the salt and the keys in Base64.
pub const HASH_PREFIX: &str = "$scram$";

/// Commands refuse a shorter password, and the accounts Secret gets a warning for one.
pub const MIN_PASSWORD_CHARS: usize = 8;
/// The longest password that a command or the account page accepts.
pub const MAX_PASSWORD_BYTES: usize = 1024;

/// Why SCRAM cannot use a password. Its text never quotes the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidPassword {
    /// It is empty after normalisation.
    Empty,
    /// SASLprep prohibits one of its characters.
    ProhibitedCharacter,
    /// It violates the rule for bidirectional text (RFC 3454 section 6).
    MixedDirection,
}

impl InvalidPassword {
    /// What is wrong, as a predicate that starts with "has", and the remedy.
    pub fn explain(self) -> (&'static str, &'static str) {
        match self {
            Self::Empty => ("has an empty password", "write a password with visible characters"),
            Self::ProhibitedCharacter => (
                "has a password with a character that SASLprep (RFC 4013) prohibits",
                "omit control characters, emoji and other characters that are newer than Unicode 3.2",
            ),
            Self::MixedDirection => (
                "has a password that violates the rule of SASLprep (RFC 4013) on text direction",
                "start and end a password that has right-to-left letters, such as Hebrew or Arabic, with such a \
                 letter, and omit left-to-right letters; digits may stand in the middle",
            ),
        }
    }
}

impl fmt::Display for InvalidPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (problem, remedy) = self.explain();
        write!(f, "the input {problem}: {remedy}")
    }
}

impl std::error::Error for InvalidPassword {}

/// Normalises a password with SASLprep (RFC 4013) and hashes it.
///
/// # Errors
/// If the password is empty, or SASLprep refuses it.
pub fn hash(password: &str, salt: &[u8]) -> Result<ScramCredentials, InvalidPassword> {
    match stringprep::saslprep(password) {
        Ok(password) if password.is_empty() => Err(InvalidPassword::Empty),
        Ok(password) => Ok(derive(&password, salt, PBKDF2_ITERATIONS)),
        Err(stringprep::Error::MixedDirection) => Err(InvalidPassword::MixedDirection),
        Err(_) => Err(InvalidPassword::ProhibitedCharacter),
    }
}

/// Derives the keys of RFC 5802 section 3 from a password that SASLprep has normalised.
pub fn derive(password: &str, salt: &[u8], iterations: NonZeroU32) -> ScramCredentials {
    let keys = |kdf, mac: hmac::Algorithm| {
        let mut salted_password = vec![0; mac.digest_algorithm().output_len()];
        pbkdf2::derive(kdf, iterations, salt, password.as_bytes(), &mut salted_password);
        let key = hmac::Key::new(mac, &salted_password);
        let client_key = hmac::sign(&key, b"Client Key");
        ScramKeys {
            stored_key: digest::digest(mac.digest_algorithm(), client_key.as_ref()).as_ref().to_vec(),
            server_key: hmac::sign(&key, b"Server Key").as_ref().to_vec(),
        }
    };
    ScramCredentials {
        salt: salt.to_vec(),
        iterations: iterations.get(),
        sha1: keys(pbkdf2::PBKDF2_HMAC_SHA1, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
        sha256: keys(pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256),
    }
}

/// Writes a hash as text.
pub fn format_hash(ScramCredentials { salt, iterations, sha1, sha256 }: &ScramCredentials) -> String {
    let bytes = [&salt[..], &sha1.stored_key, &sha1.server_key, &sha256.stored_key, &sha256.server_key].concat();
    format!("{HASH_PREFIX}{iterations}${}", BASE64.encode(&bytes))
}

/// Reads the result of [`format_hash`].
pub fn parse_hash(text: &str) -> Option<ScramCredentials> {
    let encoded = text.strip_prefix(&format!("{HASH_PREFIX}{PBKDF2_ITERATIONS}$"))?;
    let bytes = BASE64.decode(encoded.as_bytes()).ok()?;
    let (salt, keys) = bytes.split_at_checked(SALT_BYTES)?;
    let (sha1, sha256) = keys.split_at_checked(2 * digest::SHA1_OUTPUT_LEN)?;
    let keys = |both: &[u8]| {
        let (stored_key, server_key) = both.split_at(both.len() / 2);
        ScramKeys { stored_key: stored_key.to_vec(), server_key: server_key.to_vec() }
    };
    (sha256.len() == 2 * digest::SHA256_OUTPUT_LEN).then(|| ScramCredentials {
        salt: salt.to_vec(),
        iterations: PBKDF2_ITERATIONS.get(),
        sha1: keys(sha1),
        sha256: keys(sha256),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected keys were computed with Python's `hashlib` and `hmac`, from the inputs of RFC 5802 section 5.
    #[test]
    fn scram_keys_match_an_independent_implementation() {
        let salt = BASE64.decode(b"QSXCR+Q6sek8bf92").unwrap();
        let scram = derive("pencil", &salt, NonZeroU32::new(4096).unwrap());
        let encoded = |keys: &ScramKeys| [BASE64.encode(&keys.stored_key), BASE64.encode(&keys.server_key)];
        assert_eq!(encoded(&scram.sha1), ["6dlGYMOdZcOPutkcNY8U2g7vK9Y=", "D+CSWLOshSulAsxiupA+qs2/fTE="]);
        assert_eq!(
            encoded(&scram.sha256),
            ["FO+9jBb3MUukt6jJnzjPZOWc5ow/Pu6JtPyju0aqaE8=", "qxJ1SbmSAi5EcS0J5Ck/cKAm/+Ixa+Kwp63f4OHDgzo="]
        );
    }

    #[test]
    fn refusal_names_the_rule_that_the_password_violates() {
        let refusal = |password| hash(password, &[7; SALT_BYTES]).err().map(|error| error.to_string());
        assert!(refusal("סיסמהסודית123").unwrap().contains("text direction"));
        assert!(refusal("pencil🙂").unwrap().contains("emoji"));
        assert!(refusal("\u{ad}").unwrap().contains("empty"));
        assert_eq!(refusal("סיסמה123סודית"), None);
    }

    #[test]
    fn hash_survives_its_text_form_but_no_truncation() {
        let scram = hash("pencil", &[7; SALT_BYTES]).unwrap();
        let text = format_hash(&scram);
        assert_eq!(parse_hash(&text), Some(scram));
        assert_eq!(parse_hash(&text[..text.len() - 4]), None);
        assert_eq!(parse_hash(&text.replace("$10000$", "$1$")), None);
    }
}
