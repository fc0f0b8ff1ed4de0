//! The commit from which the running program was built. Only a program's `main` embeds it, so that a new commit
//! recompiles no library.

use std::sync::OnceLock;

use clap::Parser;
use clap::error::ErrorKind;
pub use warren_commit::embed_commit;

static COMMIT: OnceLock<&str> = OnceLock::new();

/// Records the program's `commit`, and parses its command line, whose `--version` then shows that commit.
pub fn parse_args<P: Parser>(commit: &'static str) -> P {
    let version = version_text(env!("CARGO_PKG_VERSION"), COMMIT.get_or_init(|| commit));
    let mut command = P::command().version(&*version.leak());
    if let Some(name) = variable_with_carriage_return() {
        let message = format!(
            "{name} ends with a carriage return, so the file that sets it probably has Windows line endings: convert \
             the file with `sed -i 's/\\r$//' FILE`, and load it again\n"
        );
        clap::Error::raw(ErrorKind::InvalidValue, message).exit();
    }
    P::from_arg_matches(&command.get_matches_mut()).unwrap_or_else(|error| error.format(&mut command).exit())
}

/// A shell keeps the carriage returns of a file that it loads. They are invisible in an error about the value.
fn variable_with_carriage_return() -> Option<String> {
    let mut affected = std::env::vars_os().filter(|(_, value)| value.as_encoded_bytes().ends_with(b"\r"));
    affected.find_map(|(name, _)| name.into_string().ok().filter(|name| name.starts_with("WARREN_")))
}

/// The abbreviated commit, or an empty string if it is unknown.
pub fn commit() -> &'static str {
    COMMIT.get().copied().unwrap_or_default()
}

/// Formats a version with its commit, such as `1.2.3 (1a2b3c4d)`.
pub(crate) fn version_text(version: &str, commit: &str) -> String {
    if commit.is_empty() { version.to_owned() } else { format!("{version} ({commit})") }
}
