//! Parses the Secret that declares local accounts, and replaces each password by its SCRAM keys, so that no password
//! reaches the database.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

use aws_lc_rs::{digest, hmac, pbkdf2};
use warren_model::{DeclaredAccount, ScramCredentials, ScramKeys};

use crate::problem::{Findings, Reason};
use crate::secrets::Secrets;
use crate::types::SecretKeyRef;

const FIELD: &str = "spec.clients.accountsSecretRef";
/// Every validation of the service hashes all passwords, which takes a few milliseconds for each.
const MAX_ACCOUNTS: usize = 500;
const MAX_GROUP_NAME_BYTES: usize = 256;
const PBKDF2_ITERATIONS: NonZeroU32 = NonZeroU32::new(10_000).unwrap();
const SALT_BYTES: usize = 16;
/// The node gives this prefix to the localparts of guests.
const GUEST_PREFIX: &str = "guest-";

/// One parsed line of the Secret.
struct Line {
    name: Box<str>,
    groups: BTreeSet<Box<str>>,
    password: String,
}

/// Resolves `accountsSecretRef` to the accounts of `domain`. Errors name a line by its number and never quote it,
/// because a malformed line may hold a password in any position.
pub(super) fn resolve(
    reference: &SecretKeyRef,
    domain: &str,
    ns: &str,
    secrets: &Secrets,
    finding: &mut Findings,
) -> BTreeMap<Box<str>, DeclaredAccount> {
    let mut accounts = BTreeMap::new();
    let Some(value) = secrets.find(ns, FIELD, reference, finding) else { return accounts };
    let source = format!("{:?} in Secret {ns}/{}", reference.key, reference.name);
    let mut refuse = |message: String, remedy: &str| {
        finding.refuse(format!("{FIELD}.key"), Reason::InvalidObject, message, remedy);
    };
    let Ok(text) = std::str::from_utf8(value) else {
        refuse(format!("the value of {source} is not UTF-8 text"), "write text, not binary data");
        return accounts;
    };
    let lines = (1..).zip(text.lines().map(str::trim_start));
    let lines: Vec<(u32, &str)> = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).collect();
    if lines.len() > MAX_ACCOUNTS {
        let message = format!("{source} lists {} accounts, and the limit is {MAX_ACCOUNTS}", lines.len());
        refuse(message, "create further accounts with `muc-node account add`, or use oidc");
        return accounts;
    }
    for (number, line) in lines {
        match parse_line(line) {
            Ok(line) if accounts.contains_key(&line.name) => {
                refuse(format!("line {number} of {source} repeats an account name"), "delete one of the lines");
            }
            Ok(Line { name, groups, password }) => {
                // A random salt would change the object's digest at every validation. A salt only has to be unique.
                let seed = secrets.seal(ns, &reference.name, format!("{name}@{domain}").as_bytes()).unwrap_or_default();
                let salt = digest::digest(&digest::SHA256, seed.as_bytes());
                let scram = scram_credentials(&password, &salt.as_ref()[..SALT_BYTES], PBKDF2_ITERATIONS);
                accounts.insert(name, DeclaredAccount { groups, scram });
            }
            Err((problem, remedy)) => refuse(format!("line {number} of {source} {problem}"), remedy),
        }
    }
    accounts
}

/// Parses `name:password` or `name(group,group):password`. The error holds the problem and the remedy.
fn parse_line(line: &str) -> Result<Line, (&'static str, &'static str)> {
    const FORMAT: (&str, &str) = ("is malformed", "write name:password or name(group,group):password");
    let (name, rest) = line.split_at(line.find([':', '(']).ok_or(FORMAT)?);
    let (groups, password) = match rest.strip_prefix('(') {
        Some(rest) => rest.split_once("):").ok_or(FORMAT)?,
        None => ("", &rest[1..]),
    };
    let name = jid::NodePart::new(name).map_err(|_| {
        ("has an invalid account name", "write only the part before the @, without spaces or any of \" & ' / < >")
    })?;
    if name.as_str().starts_with(GUEST_PREFIX) || name.as_str().contains('#') {
        return Err(("has a reserved account name", "choose a name that contains no # and does not start with guest-"));
    }
    let groups = groups.split(',').map(str::trim).filter(|group| !group.is_empty());
    if !groups.clone().all(is_group_name) {
        return Err(("has an invalid group name", "write at most 256 bytes, without control characters"));
    }
    if password.trim() != password {
        return Err(("has white space around the password", "remove it"));
    }
    let password = stringprep::saslprep(password).ok().filter(|password| !password.is_empty()).ok_or((
        "has an empty or invalid password",
        "write a password without control characters or emoji, which SCRAM does not allow",
    ))?;
    Ok(Line { name: name.as_str().into(), groups: groups.map(Into::into).collect(), password: password.into_owned() })
}

pub(super) fn is_group_name(name: &str) -> bool {
    (1..=MAX_GROUP_NAME_BYTES).contains(&name.len()) && name.trim() == name && !name.contains(char::is_control)
}

/// Derives the keys of RFC 5802 section 3 from a password that SASLprep has normalised.
pub fn scram_credentials(password: &str, salt: &[u8], iterations: NonZeroU32) -> ScramCredentials {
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

#[cfg(test)]
mod tests {
    use data_encoding::BASE64;

    use super::*;

    /// The expected keys were computed with Python's `hashlib` and `hmac`, from the inputs of RFC 5802 section 5.
    #[test]
    fn scram_keys_match_an_independent_implementation() {
        let salt = BASE64.decode(b"QSXCR+Q6sek8bf92").unwrap();
        let scram = scram_credentials("pencil", &salt, NonZeroU32::new(4096).unwrap());
        let encoded = |keys: &ScramKeys| [BASE64.encode(&keys.stored_key), BASE64.encode(&keys.server_key)];
        assert_eq!(encoded(&scram.sha1), ["6dlGYMOdZcOPutkcNY8U2g7vK9Y=", "D+CSWLOshSulAsxiupA+qs2/fTE="]);
        assert_eq!(
            encoded(&scram.sha256),
            ["FO+9jBb3MUukt6jJnzjPZOWc5ow/Pu6JtPyju0aqaE8=", "qxJ1SbmSAi5EcS0J5Ck/cKAm/+Ixa+Kwp63f4OHDgzo="]
        );
    }

    #[test]
    fn passwords_and_groups_may_contain_colons() {
        let line = parse_line("Alice(sre, team:ops):a:(b):c").unwrap();
        assert_eq!((&*line.name, &*line.password), ("alice", "a:(b):c"));
        assert_eq!(line.groups, ["sre".into(), "team:ops".into()].into());
        assert_eq!(parse_line("bob:x(y):z").unwrap().password, "x(y):z");
    }

    #[test]
    fn malformed_lines_are_rejected() {
        for line in ["alice", "alice:", "alice: secret", "a@b:secret", ":secret", "alice(sre:secret", "guest-1:secret"]
        {
            assert!(parse_line(line).is_err(), "{line}");
        }
    }
}
