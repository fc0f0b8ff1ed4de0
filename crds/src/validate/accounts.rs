//! Parses the Secret that declares local accounts, and replaces each password by its SCRAM keys, so that no password
//! reaches the database.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest;
use warren_model::{DeclaredAccount, GUEST_PREFIX, ScramCredentials};

use crate::password::{self, HASH_PREFIX, InvalidPassword, MIN_PASSWORD_CHARS, SALT_BYTES};
use crate::problem::{Findings, Reason};
use crate::secrets::Secrets;
use crate::types::SecretKeyRef;

const FIELD: &str = "spec.clients.accountsSecretRef";
/// Every validation of the service hashes all passwords, which takes a few milliseconds for each.
const MAX_ACCOUNTS: usize = 500;
const MAX_GROUP_NAME_BYTES: usize = 256;
/// The length of an MD5 digest in Base64 without padding, the shortest hash in common use.
const MIN_FOREIGN_HASH_BYTES: usize = 22;
const MAX_LISTED_LINES: usize = 10;

/// One parsed line of the Secret.
struct Line {
    name: Box<str>,
    groups: BTreeSet<Box<str>>,
    scram: ScramCredentials,
    weakness: Option<Weakness>,
}

/// A reason to warn about a plain password. Refusing it would lock out a user for whom it works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Weakness {
    /// It looks like the hash of another program, so its text is the password and the intended one does not work.
    ForeignHash,
    /// It seems to end in a comment, which is part of the password.
    Comment,
    Short,
}

impl Weakness {
    fn of(password: &str) -> Option<Self> {
        // `$scheme$...` is the format of crypt(3) and htpasswd, and `{SCHEME}...` that of LDAP.
        let is_hash = [('$', '$'), ('{', '}')].into_iter().any(|(open, close)| {
            password.strip_prefix(open).and_then(|rest| rest.split_once(close)).is_some_and(|(scheme, hash)| {
                let is_scheme = !scheme.is_empty() && scheme.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
                is_scheme && hash.len() >= MIN_FOREIGN_HASH_BYTES
            })
        });
        if is_hash {
            Some(Self::ForeignHash)
        } else if password.contains(" #") || password.contains("\t#") {
            Some(Self::Comment)
        } else {
            (password.chars().count() < MIN_PASSWORD_CHARS).then_some(Self::Short)
        }
    }

    /// Warns once about all `lines` of `source` that have this weakness.
    fn warn(self, lines: &[u32], source: &str, finding: &mut Findings) {
        let mut list = lines.iter().take(MAX_LISTED_LINES).map(u32::to_string).collect::<Vec<_>>().join(", ");
        if lines.len() > MAX_LISTED_LINES {
            list = format!("{list} and {} more", lines.len() - MAX_LISTED_LINES);
        }
        let place = format!("{} {list} of {source}", if lines.len() == 1 { "line" } else { "lines" });
        let (message, remedy) = match self {
            Self::ForeignHash => (
                format!(
                    "{place}: the password looks like a hash from htpasswd or LDAP, but its text is used as the password"
                ),
                "write the plain password, or the line that `muc-node account hash` prints",
            ),
            Self::Comment => (
                format!("{place}: the text from # on looks like a comment, but it is part of the password"),
                "put a comment on a line of its own",
            ),
            Self::Short => (
                format!("{place}: the password has fewer than {MIN_PASSWORD_CHARS} characters"),
                "choose a longer password",
            ),
        };
        finding.warn(format!("{FIELD}.key"), Reason::WeakPassword, message, remedy);
    }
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
    let (text, _, is_damaged) = encoding_rs::UTF_8.decode(value);
    if is_damaged {
        refuse(format!("the value of {source} is not UTF-8 text"), "write text, not binary data");
        return accounts;
    }
    let text = text.replace("\r\n", "\n");
    let lines = (1..).zip(text.split(['\n', '\r']).map(str::trim_start));
    let lines: Vec<(u32, &str)> = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).collect();
    if lines.is_empty() {
        let remedy = "check the command that wrote it; to delete all declared accounts, delete accountsSecretRef";
        refuse(format!("{source} lists no accounts"), remedy);
    }
    if lines.len() > MAX_ACCOUNTS {
        let message = format!("{source} lists {} accounts, and the limit is {MAX_ACCOUNTS}", lines.len());
        refuse(message, "create further accounts with `muc-node account add`, or use oidc");
        return accounts;
    }
    // A random salt would change the object's digest at every validation. A salt only has to be unique.
    let salt = |name: &str| {
        let seed = secrets.seal(ns, &reference.name, format!("{name}@{domain}").as_bytes()).unwrap_or_default();
        digest::digest(&digest::SHA256, seed.as_bytes()).as_ref()[..SALT_BYTES].to_vec()
    };
    let mut weak_lines: BTreeMap<Weakness, Vec<u32>> = BTreeMap::new();
    for (number, line) in lines {
        match parse_line(line, salt) {
            Ok(line) if accounts.contains_key(&line.name) => {
                refuse(format!("line {number} of {source} repeats an account name"), "delete one of the lines");
            }
            Ok(Line { name, groups, scram, weakness }) => {
                if let Some(weakness) = weakness {
                    weak_lines.entry(weakness).or_default().push(number);
                }
                accounts.insert(name, DeclaredAccount { groups, scram });
            }
            Err((problem, remedy)) => refuse(format!("line {number} of {source} {problem}"), remedy),
        }
    }
    for (weakness, lines) in weak_lines {
        weakness.warn(&lines, &source, finding);
    }
    accounts
}

/// Whether `value` can be read as a list of accounts, even if some of its lines are invalid.
pub(super) fn is_list(value: &[u8]) -> bool {
    let (text, _, is_damaged) = encoding_rs::UTF_8.decode(value);
    let entries = text.split(['\n', '\r']).filter(|line| line.contains(':') && !line.trim_start().starts_with('#'));
    !is_damaged && (1..=MAX_ACCOUNTS).contains(&entries.count())
}

/// Parses `name:password` or `name(group,group):password`, where the password may be a hash. `salt` returns the salt
/// for an account's name. The error holds the problem and the remedy.
fn parse_line(line: &str, salt: impl Fn(&str) -> Vec<u8>) -> Result<Line, (&'static str, &'static str)> {
    const FORMAT: (&str, &str) = ("is malformed", "write name:password or name(group,group):password");
    let (name, rest) = line.split_at(line.find([':', '(']).ok_or(FORMAT)?);
    let (groups, password) = match rest.strip_prefix('(') {
        Some(rest) => rest.split_once("):").ok_or(FORMAT)?,
        None => ("", &rest[1..]),
    };
    let name = jid::NodePart::new(name).map_err(|_| {
        ("has an invalid account name", "write only the part before the @, without spaces or any of \" & ' / < >")
    })?;
    if name.as_str().starts_with(GUEST_PREFIX) || name.as_str().contains(['#', '*']) {
        return Err((
            "has a reserved account name",
            "choose a name that contains no # or * and does not start with guest-",
        ));
    }
    let groups = groups.split(',').map(str::trim).filter(|group| !group.is_empty());
    if !groups.clone().all(is_group_name) {
        return Err(("has an invalid group name", "write at most 256 bytes, without control characters"));
    }
    if password.trim() != password {
        return Err(("has white space around the password", "remove it"));
    }
    let (scram, weakness) = if password.starts_with(HASH_PREFIX) {
        (password::parse_hash(password).ok_or(("has a damaged hash", "copy the whole output of `account hash`"))?, None)
    } else {
        (password::hash(password, &salt(name.as_str())).map_err(InvalidPassword::explain)?, Weakness::of(password))
    };
    Ok(Line { name: name.as_str().into(), groups: groups.map(Into::into).collect(), scram, weakness })
}

/// Writes the line of the accounts Secret for an account whose password is already hashed.
///
/// # Errors
/// If the Secret cannot hold this name or these groups. The message states the problem and the remedy.
pub fn account_line(name: &str, groups: &BTreeSet<String>, hash: &str) -> Result<String, String> {
    let list = groups.iter().map(String::as_str).collect::<Vec<_>>().join(",");
    let line = if groups.is_empty() { format!("{name}:{hash}") } else { format!("{name}({list}):{hash}") };
    let parsed =
        parse_line(&line, |_| Vec::new()).map_err(|(problem, remedy)| format!("the line {problem}: {remedy}"))?;
    if password::format_hash(&parsed.scram) != hash
        || !parsed.groups.iter().map(|group| &**group).eq(groups.iter().map(String::as_str))
    {
        return Err("the Secret cannot hold this name or these groups: omit commas, colons and parentheses".to_owned());
    }
    Ok(line)
}

/// Whether a room or an account may name this group.
pub fn is_group_name(name: &str) -> bool {
    (1..=MAX_GROUP_NAME_BYTES).contains(&name.len()) && name.trim() == name && !name.contains(char::is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SALT: [u8; SALT_BYTES] = [7; SALT_BYTES];

    fn parse(line: &str) -> Option<Line> {
        parse_line(line, |_| SALT.to_vec()).ok()
    }

    #[test]
    fn hashed_line_keeps_its_own_salt() {
        let scram = password::hash("pencil", &[9; SALT_BYTES]).unwrap();
        let hash = password::format_hash(&scram);
        let line = account_line("ann", &["sre".to_owned()].into(), &hash).unwrap();
        assert_eq!(parse(&line).unwrap().scram, scram);
        assert!(parse(&line[..line.len() - 1]).is_none(), "a damaged hash is not taken for a password");
        assert!(account_line("ann:x", &BTreeSet::new(), &hash).is_err());
    }

    #[test]
    fn passwords_and_groups_may_contain_colons() {
        let line = parse("Alice(sre, team:ops):a:(b):c").unwrap();
        assert_eq!((&*line.name, Ok(line.scram)), ("alice", password::hash("a:(b):c", &SALT)));
        assert_eq!(line.groups, ["sre".into(), "team:ops".into()].into());
        assert_eq!(parse("bob:x(y):z").map(|line| line.scram), password::hash("x(y):z", &SALT).ok());
    }

    /// Returns the names of the accounts, and the warnings.
    fn read(text: &str) -> (Vec<Box<str>>, Vec<String>) {
        let mut secrets = Secrets::default();
        let secret = serde_json::json!({"metadata": {"name": "c", "namespace": "chat"}, "stringData": {"all": text}});
        secrets.add(&serde_json::from_value(secret).unwrap());
        let reference = serde_json::from_value(serde_json::json!({"name": "c", "key": "all"})).unwrap();
        let mut finding = Findings::new(crate::problem::Resource::new("MucService", "chat", "rooms"));
        let accounts = resolve(&reference, "example.org", "chat", &secrets, &mut finding);
        assert_eq!(finding.problems, []);
        (accounts.into_keys().collect(), finding.warnings.into_iter().map(|warning| warning.message).collect())
    }

    #[test]
    fn trailing_comment_is_reported() {
        let (_, warnings) = read("ann:long#enough\nbob:long-enough # the cook");
        assert!(matches!(&warnings[..], [warning] if warning.starts_with("line 2 ") && warning.contains("comment")));
    }

    #[test]
    fn any_line_end_and_a_byte_order_mark_are_read() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["\u{feff}# staff", "ann:long-enough", "bob:long-enough", ""].join(end);
            assert_eq!(read(&text), (vec!["ann".into(), "bob".into()], Vec::new()), "{end:?}");
        }
    }

    #[test]
    fn foreign_hashes_and_short_passwords_get_a_warning_that_does_not_quote_them() {
        let (accounts, warnings) = read(
            "a:$apr1$r31abcde$HqJZimcKQFAMYayBlzkrA/\r\nb:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\r\nc:§\r\n\
             d:$2y$05$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC\r\ne:$money$talks",
        );
        assert_eq!((accounts.len(), warnings.len()), (5, 2), "{warnings:?}");
        assert!(warnings[0].starts_with("lines 1, 2, 4 of") && warnings[0].contains("htpasswd"), "{warnings:?}");
        assert!(warnings[1].starts_with("line 3 of") && warnings[1].contains("fewer than 8"), "{warnings:?}");
        assert!(!warnings.concat().contains(['$', '§']));
    }

    #[test]
    fn malformed_lines_are_rejected() {
        for line in ["alice", "alice:", "alice: secret", "a@b:secret", ":secret", "alice(sre:secret", "guest-1:secret"]
        {
            assert!(parse(line).is_none(), "{line}");
        }
    }
}
