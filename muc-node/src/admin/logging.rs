//! Sets up the process log on standard error, as text or JSON. Untrusted text is escaped in both formats.
//!
//! The level `error` needs intervention, and `warn` needs attention. `info` covers normal operation, such as starts,
//! connections and the reachability of remote domains. `debug` and `trace` are for developers. The content of messages
//! is never logged at `info`.

use std::fs::File;
use std::io::IsTerminal;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use clap::{Args, ValueEnum};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use warren_terminal::{EscapedFields, SafeWriter};

use super::api::audit;

/// The modules of libraries that log whole WebSocket messages or SQL parameters, which include passwords and keys. No
/// filter enables them.
const SECRET_TARGETS: [&str; 3] = ["tungstenite::protocol", "tungstenite::protocol::frame", "tokio_postgres::query"];

/// The format of the process log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text if standard error is a terminal, else JSON.
    #[default]
    Auto,
    /// One line of text per event.
    Text,
    /// One line of JSON per event.
    Json,
}

/// The logging flags.
#[derive(Clone, Debug, Args)]
pub struct LogArgs {
    /// Log filter: a level (error, warn, info, debug, trace), optionally with levels for single modules, such as
    /// "info,warren_muc_node::link=debug"
    #[arg(
        id = "log_filter",
        help_heading = "Logs",
        long = "log",
        env = "WARREN_LOG",
        value_name = "FILTER",
        default_value = "info",
        global = true
    )]
    filter: String,
    /// Format of the log on standard error
    #[arg(
        id = "log_format",
        help_heading = "Logs",
        long = "log-format",
        env = "WARREN_LOG_FORMAT",
        value_name = "FORMAT",
        value_enum,
        default_value = "auto",
        global = true
    )]
    format: Format,
}

/// Installs the global logger. Call it only once.
///
/// # Errors
/// If the filter is invalid or a logger is already installed.
pub fn start(args: &LogArgs) -> anyhow::Result<()> {
    install(args, None)
}

/// Like [`start`], but appends to a file instead of standard error. The automatic format is then text.
///
/// # Errors
/// As [`start`], and if the file cannot be opened.
pub fn start_in_file(args: &LogArgs, path: &Path) -> anyhow::Result<()> {
    let file = File::options().create(true).append(true).open(path);
    install(args, Some(Arc::new(file.with_context(|| format!("cannot open the log {}", path.display()))?)))
}

fn install(args: &LogArgs, file: Option<Arc<File>>) -> anyhow::Result<()> {
    let filter = EnvFilter::try_new(&args.filter).with_context(|| {
        format!("{:?} is not a log filter; write a level such as info (--log, WARREN_LOG)", args.filter)
    })?;
    // A quieter filter must not suppress the audit lines.
    let filter = filter.add_directive(format!("{}=info", audit::TARGET).parse()?);
    let filter = SECRET_TARGETS.iter().try_fold(filter, |filter, target| {
        format!("{target}=off").parse().map(|directive| filter.add_directive(directive))
    })?;
    let is_terminal = file.is_none() && std::io::stderr().is_terminal();
    let text = match args.format {
        Format::Auto => is_terminal || file.is_some(),
        Format::Text => true,
        Format::Json => false,
    };
    let writer = match file {
        Some(file) if text => BoxMakeWriter::new(file),
        Some(file) => BoxMakeWriter::new(move || SafeWriter(file.clone())),
        None if text => BoxMakeWriter::new(std::io::stderr),
        None => BoxMakeWriter::new(|| SafeWriter(std::io::stderr())),
    };
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer);
    let started = if text {
        builder.fmt_fields(EscapedFields).with_ansi(is_terminal).try_init()
    } else {
        builder.json().flatten_event(true).with_current_span(false).try_init()
    };
    started.map_err(|e| anyhow!("logging is already initialised: {e}"))
}
