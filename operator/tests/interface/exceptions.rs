//! Exceptions to the rule that Warren's public interface must stay compatible. `exceptions.yaml` lists the incompatible
//! changes that are allowed.

use serde::Deserialize;

/// An entry of `exceptions.yaml`. It allows `changes` although they break compatibility with the last release.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Exception {
    reason: String,
    changes: Vec<String>,
}

/// Returns one message for each incompatible change that no exception allows, and one for each exception that matches
/// no change.
pub fn violations(exceptions: &[Exception], changes: &[String]) -> Vec<String> {
    let mut unlisted: Vec<_> = changes.iter().collect();
    let mut unused = Vec::new();
    for Exception { reason, changes } in exceptions {
        for allowed in changes {
            let before = unlisted.len();
            unlisted.retain(|change| !matches(allowed, change));
            if unlisted.len() == before {
                unused.push(format!("unused exception: {allowed} ({reason})"));
            }
        }
    }
    unlisted.iter().map(|change| format!("breaks: {change}")).chain(unused).collect()
}

fn matches(allowed: &str, change: &str) -> bool {
    let allowed = allowed.replace("VERSION", env!("CARGO_PKG_VERSION"));
    match allowed.strip_prefix("*: ") {
        Some(detail) => change.split_once(": ").is_some_and(|(_, actual)| actual == detail),
        None => change == allowed,
    }
}

#[test]
fn an_exception_allows_only_its_exact_change() {
    let exceptions: Vec<Exception> =
        serde_saphyr::from_str("[{reason: why, changes: ['a: maximum 9 -> 5', '*: removed']}]").unwrap();
    let check = |change: &str| violations(&exceptions, &["b: removed".into(), change.into()]);
    assert_eq!(check("a: maximum 9 -> 5"), [""; 0]);
    assert_eq!(check("a: maximum 9 -> 4"), ["breaks: a: maximum 9 -> 4", "unused exception: a: maximum 9 -> 5 (why)"]);
}
