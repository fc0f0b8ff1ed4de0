//! The standard streams of a command: escaped output, notes, progress and confirmation prompts.

use std::fmt::{self, Display};
use std::io::{self, BufRead, BufReader, BufWriter, IsTerminal, Read, Write};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use serde::Serialize;
use tokio::time::Instant;
use warren_admin::Progress;
use warren_terminal::{Escaped, Indented, SafeWriter};

use crate::units::Bytes;

/// The time before progress is first shown, so that quick commands show none.
const PROGRESS_DELAY: Duration = Duration::from_secs(1);
/// The minimum time between two redraws of the progress line on a terminal.
const PROGRESS_REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// The minimum time between two progress lines in a file or a pipe.
const PROGRESS_LINE_INTERVAL: Duration = Duration::from_secs(5);
const ERASE_LINE: &str = "\r\x1b[K";

/// The result of one health check. Each result is printed with its own symbol, so the output is readable without
/// colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    Ok,
    Warning,
    Error,
}

/// Which of the standard streams are terminals.
#[derive(Clone, Copy, Debug, Default)]
pub struct Terminals {
    pub input: bool,
    pub output: bool,
    pub error: bool,
}

/// The standard streams. All text is escaped here, so callers may pass user text.
///
/// After the reader of standard output has closed the pipe (`| head`), further output is discarded. A failure to write
/// to standard error is ignored, because there is nowhere left to report it.
pub struct Console {
    program: &'static str,
    input: Box<dyn BufRead + Send>,
    output: Box<dyn Write + Send>,
    error: Box<dyn Write + Send>,
    terminals: Terminals,
    colour: bool,
    output_closed: bool,
    next_progress: Option<Instant>,
    progress_visible: bool,
}

impl Console {
    pub fn standard(program: &'static str) -> Self {
        let (input, output, error) = (io::stdin(), io::stdout(), io::stderr());
        let terminals =
            Terminals { input: input.is_terminal(), output: output.is_terminal(), error: error.is_terminal() };
        let colour = terminals.output
            && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && std::env::var_os("TERM").is_some_and(|name| name != "dumb");
        let mut console = Self::new(program, BufReader::new(input), BufWriter::new(output), error, terminals);
        console.colour = colour;
        console
    }

    pub fn new(
        program: &'static str,
        input: impl BufRead + Send + 'static,
        output: impl Write + Send + 'static,
        error: impl Write + Send + 'static,
        terminals: Terminals,
    ) -> Self {
        Self {
            program,
            input: Box::new(input),
            output: Box::new(output),
            error: Box::new(error),
            terminals,
            colour: false,
            output_closed: false,
            next_progress: None,
            progress_visible: false,
        }
    }

    /// Whether a write to standard output has failed because its reader closed the pipe.
    pub fn is_output_closed(&self) -> bool {
        self.output_closed
    }

    pub fn is_output_terminal(&self) -> bool {
        self.terminals.output
    }

    /// Prints one line. Line feeds within `text` are escaped.
    pub fn line(&mut self, text: impl Display) -> anyhow::Result<()> {
        self.write(|output| writeln!(output, "{}", Escaped(text)))
    }

    /// Prints one line that starts with the result of a check.
    pub fn check(&mut self, mark: Mark, text: impl Display) -> anyhow::Result<()> {
        let (symbol, colour) = match mark {
            Mark::Ok => ('✓', 32),
            Mark::Warning => ('!', 33),
            Mark::Error => ('×', 31),
        };
        let symbol = if self.colour { format!("\x1b[1;{colour}m{symbol}\x1b[0m") } else { symbol.to_string() };
        self.write(|output| writeln!(output, "{symbol} {}", Escaped(text)))
    }

    /// Prints an indented JSON document.
    pub fn json(&mut self, value: &impl Serialize) -> anyhow::Result<()> {
        self.json_text(&serde_json::to_string_pretty(value)?)
    }

    /// Prints JSON that is already serialised.
    pub fn json_text(&mut self, json: &str) -> anyhow::Result<()> {
        self.write(|output| writeln!(SafeWriter(output), "{json}"))
    }

    /// Writes bytes without escaping them.
    pub fn binary(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        self.write(|output| output.write_all(bytes))
    }

    pub fn flush(&mut self) -> anyhow::Result<()> {
        let flushed = if self.output_closed { Ok(()) } else { self.output.flush() };
        self.tolerate_closed_pipe(flushed)
    }

    fn write(&mut self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> anyhow::Result<()> {
        if self.terminals.output {
            self.clear_progress();
        }
        let written = if self.output_closed { Ok(()) } else { write(&mut self.output) };
        self.tolerate_closed_pipe(written)
    }

    fn tolerate_closed_pipe(&mut self, result: io::Result<()>) -> anyhow::Result<()> {
        match result {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.output_closed = true,
            result => result.context("cannot write to standard output")?,
        }
        Ok(())
    }

    /// Prints a note on standard error. Standard output is flushed first, so that the two streams stay in order.
    pub fn note(&mut self, text: impl Display) -> anyhow::Result<()> {
        self.flush()?;
        self.clear_progress();
        let _ = writeln!(self.error, "{}: {}", self.program, Indented(text));
        Ok(())
    }

    /// Shows the progress of long work on standard error.
    pub fn progress(&mut self, progress: &Progress) -> anyhow::Result<()> {
        let now = Instant::now();
        if now < *self.next_progress.get_or_insert(now + PROGRESS_DELAY) {
            return Ok(());
        }
        if !self.terminals.error {
            self.next_progress = Some(now + PROGRESS_LINE_INTERVAL);
            return self.note(ProgressText(progress));
        }
        self.flush()?;
        self.next_progress = Some(now + PROGRESS_REDRAW_INTERVAL);
        self.progress_visible = true;
        let _ = write!(self.error, "{ERASE_LINE}{}", Escaped(ProgressText(progress)));
        Ok(())
    }

    fn clear_progress(&mut self) {
        if std::mem::take(&mut self.progress_visible) {
            let _ = self.error.write_all(ERASE_LINE.as_bytes());
        }
    }

    /// Describes an irreversible action, and fails unless the user then confirms it on a terminal.
    pub fn confirm(&mut self, consequence: &str) -> anyhow::Result<()> {
        ensure!(self.terminals.input && self.terminals.error, "{consequence} Add --yes to confirm");
        let _ = write!(self.error, "{} Continue? [y/N] ", Escaped(consequence));
        let mut answer = String::new();
        self.input.read_line(&mut answer).context("cannot read the answer")?;
        ensure!(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"), "cancelled; nothing was changed");
        Ok(())
    }

    /// Reads up to `max_bytes` of standard input. On a terminal, it prompts, and stops at an empty line or as soon as the
    /// text is complete.
    pub fn read_pasted(
        &mut self,
        prompt: &str,
        max_bytes: u64,
        is_complete: impl Fn(&str) -> bool,
    ) -> anyhow::Result<String> {
        if self.terminals.input {
            let _ = write!(self.error, "{prompt} (an empty line ends the input): ");
        }
        let mut input = self.input.by_ref().take(max_bytes);
        let mut text = String::new();
        loop {
            let mut line = Vec::new();
            input.read_until(b'\n', &mut line).context("cannot read standard input")?;
            text.push_str(&String::from_utf8_lossy(&line));
            if line.is_empty() || self.terminals.input && (line.trim_ascii().is_empty() || is_complete(&text)) {
                return Ok(text);
            }
        }
    }

    /// Reads one line as a password. On a terminal, it prompts twice and does not echo the input.
    pub fn read_new_password(&mut self) -> anyhow::Result<String> {
        let is_terminal = self.terminals.input;
        let _echo = is_terminal.then(HiddenInput::start);
        let mut read = |prompt: &str| {
            if is_terminal {
                let _ = write!(self.error, "{prompt}: ");
            }
            let mut line = String::new();
            self.input.read_line(&mut line).context("cannot read the password")?;
            anyhow::Ok(line.trim_end_matches(['\n', '\r']).to_owned())
        };
        let password = read("Password")?;
        // The `echo` of Windows keeps the space before `>` or `|`, and the user could then not log in.
        ensure!(is_terminal || password.trim() == password, "the input has white space around the password: remove it");
        ensure!(!is_terminal || read("Repeat the password")? == password, "the passwords differ; nothing was changed");
        Ok(password)
    }
}

/// Turns off the terminal's echo until it is dropped. It holds the previous settings.
struct HiddenInput(Termios);

impl HiddenInput {
    /// Returns `None` if standard input is not a terminal.
    fn start() -> Option<Self> {
        let previous = tcgetattr(io::stdin()).ok()?;
        let mut hidden = previous.clone();
        hidden.local_modes = (hidden.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden).ok()?;
        Some(Self(previous))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        self.clear_progress();
    }
}

struct ProgressText<'a>(&'a Progress);

impl Display for ProgressText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Progress { done, total, unit } = self.0;
        match (unit.as_str(), total) {
            ("bytes", Some(total)) => write!(f, "{} of {}", Bytes(*done), Bytes(*total)),
            ("bytes", None) => write!(f, "{} so far", Bytes(*done)),
            (_, Some(total)) => write!(f, "{done} of {total} {unit}"),
            (_, None) => write!(f, "{done} {unit} so far"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Buffer;

    async fn report_for_eight_seconds(terminals: Terminals) -> String {
        let error = Buffer::default();
        let mut console = Console::new("warren", io::empty(), io::sink(), error.clone(), terminals);
        for done in 0..8 {
            console.progress(&Progress { done, total: Some(8), unit: "rooms".to_owned() }).unwrap();
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        drop(console);
        error.text()
    }

    #[test]
    fn piped_password_loses_its_line_end_and_may_not_end_with_a_space() {
        let read = |input: &'static [u8]| {
            Console::new("warren", input, io::sink(), io::sink(), Terminals::default()).read_new_password()
        };
        assert_eq!(read(b"two words\r\n").unwrap(), "two words");
        assert!(read(b"two words \r\n").unwrap_err().to_string().contains("white space"));
    }

    #[test]
    fn pasted_text_is_prompted_for_and_ends_early_only_on_a_terminal() {
        for (is_terminal, input, expected) in
            [(true, "a\nb.\nc", "a\nb.\n"), (true, "a\n\nb.", "a\n\n"), (false, "a\n\nb.\nc", "a\n\nb.\nc")]
        {
            let error = Buffer::default();
            let terminals = Terminals { input: is_terminal, ..Terminals::default() };
            let mut console = Console::new("warren", input.as_bytes(), io::sink(), error.clone(), terminals);
            assert_eq!(console.read_pasted("Code", 100, |text| text.contains('.')).unwrap(), expected);
            assert_eq!(error.text().starts_with("Code"), is_terminal);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn progress_in_a_file_is_occasional_lines() {
        assert_eq!(
            report_for_eight_seconds(Terminals::default()).await,
            "warren: 1 of 8 rooms\nwarren: 6 of 8 rooms\n"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn progress_on_a_terminal_is_redrawn_and_finally_erased() {
        let text = report_for_eight_seconds(Terminals { error: true, ..Terminals::default() }).await;
        assert!(text.ends_with("6 of 8 rooms\r\x1b[K7 of 8 rooms\r\x1b[K") && !text.contains('\n'), "{text:?}");
    }
}
