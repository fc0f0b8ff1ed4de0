//! Escapes untrusted text in terminal output and log lines.
//!
//! Nicknames, messages and error texts come from remote parties. Printed as they are, they can start a new log line, send
//! commands to the terminal, or reorder the text around them. Every Warren program prints through this crate:
//!
//! - [`Escaped`] and [`Indented`] format a single value.
//! - [`SafeWriter`] wraps a whole output stream, either text or JSON.
//! - [`EscapedFields`] formats the fields of text logs.

use std::fmt::{self, Display, Write as _};
use std::io;

use icu_properties::props::{DefaultIgnorableCodePoint, GeneralCategory, JoinControl, VariationSelector};
use icu_properties::{CodePointMapData, CodePointSetData};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Whether a character is a control character, a line separator, or invisible (which includes the bidirectional controls).
///
/// Joiners and variation selectors are exempt because emoji, Persian and the Indic scripts need them.
pub fn needs_escape(c: char) -> bool {
    use GeneralCategory::{Control, Format, LineSeparator, ParagraphSeparator};
    if c.is_ascii() {
        return c.is_ascii_control();
    }
    if CodePointSetData::new::<JoinControl>().contains(c) || CodePointSetData::new::<VariationSelector>().contains(c) {
        return false;
    }
    matches!(CodePointMapData::<GeneralCategory>::new().get(c), Control | Format | LineSeparator | ParagraphSeparator)
        || CodePointSetData::new::<DefaultIgnorableCodePoint>().contains(c)
}

/// Displays a value on one line, with unsafe characters written as `\n` or `\u{202e}`.
///
/// Backslashes are not escaped, so escaping a value twice does not change it again.
#[derive(Clone, Copy, Debug)]
pub struct Escaped<T>(pub T);

impl<T: Display> Display for Escaped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.0.to_string();
        text.chars().try_for_each(|c| if needs_escape(c) { c.escape_default().fmt(f) } else { f.write_char(c) })
    }
}

/// Displays a value that may span several lines, such as an error with diagnostics.
///
/// Each line is [`Escaped`]. Every line after the first is indented, so that it cannot pass for a separate message.
#[derive(Clone, Copy, Debug)]
pub struct Indented<T>(pub T);

impl<T: Display> Display for Indented<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, line) in self.0.to_string().split('\n').enumerate() {
            if index > 0 {
                f.write_str(if line.starts_with("  ") { "\n" } else { "\n  " })?;
            }
            write!(f, "{}", Escaped(line))?;
        }
        Ok(())
    }
}

/// An output stream that replaces unsafe characters with `\uXXXX`. JSON passes through with the same parsed values.
///
/// Line feeds and tabs are not replaced, because they structure the output. In text output, untrusted values must
/// therefore also be wrapped in [`Escaped`]. Each write must consist of whole UTF-8 characters, which `write!` and
/// `serde_json` guarantee.
#[derive(Debug)]
pub struct SafeWriter<W>(pub W);

impl<W: io::Write> io::Write for SafeWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let is_unsafe = |c: char| needs_escape(c) && !matches!(c, '\n' | '\t');
        let mut text = String::from_utf8_lossy(bytes);
        if text.contains(is_unsafe) {
            let mut escaped = String::with_capacity(text.len());
            for c in text.chars() {
                if is_unsafe(c) {
                    for unit in c.encode_utf16(&mut [0; 2]) {
                        write!(escaped, "\\u{unit:04x}").map_err(io::Error::other)?;
                    }
                } else {
                    escaped.push(c);
                }
            }
            text = escaped.into();
        }
        // A single write keeps the log lines of concurrent threads apart.
        self.0.write_all(text.as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Formats the message and fields of a text log event as `tracing-subscriber` does, but [`Escaped`].
#[derive(Clone, Copy, Debug)]
pub struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        write!(writer, "{}", Escaped(text))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::{Arc, Mutex};

    use super::*;

    const HOSTILE: &str = "a\nb\r\t\u{1b}[2J\u{7f}\u{85}\u{9b}\u{61c}\u{200b}\u{200f}\u{2028}\u{2029}\u{202e}\u{2066}\u{3164}\u{feff}\u{e0041}";

    #[derive(Clone, Default)]
    struct Buffer(Arc<Mutex<Vec<u8>>>);

    impl Buffer {
        fn text(&self) -> String {
            String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
        }
    }

    impl io::Write for Buffer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn assert_printable_line(text: &str) {
        assert!(text.strip_suffix('\n').unwrap_or(text).chars().all(|c| matches!(c, ' '..='~')), "{text:?}");
    }

    #[test]
    fn controls_separators_and_invisible_characters_are_escaped() {
        assert_printable_line(&Escaped(HOSTILE).to_string());
        assert_eq!(Escaped("a\n\u{202e}b").to_string(), "a\\n\\u{202e}b");
    }

    #[test]
    fn ordinary_text_of_any_script_is_unchanged() {
        for text in ["Grüße e\u{301}", "שלום", "می\u{200c}خواهم", "👩\u{200d}🚀 ❤\u{fe0f}", "你好\u{3000}", "C:\\new"]
        {
            assert_eq!(Escaped(text).to_string(), text);
        }
    }

    #[test]
    fn continuation_lines_are_indented() {
        assert_eq!(Indented("error\nINFO forged\r\n  help: x").to_string(), "error\n  INFO forged\\r\n  help: x");
    }

    #[test]
    fn json_keeps_its_parsed_values() {
        let value = serde_json::json!({ HOSTILE: [HOSTILE, "\\\u{202e}"] });
        let mut out = SafeWriter(Buffer::default());
        serde_json::to_writer(&mut out, &value).unwrap();
        writeln!(out).unwrap();
        assert_printable_line(&out.0.text());
        assert_eq!(serde_json::from_str::<serde_json::Value>(&out.0.text()).unwrap(), value);
    }

    #[test]
    fn a_text_log_event_is_one_line() {
        let buffer = Buffer::default();
        let sink = buffer.clone();
        let logs = tracing_subscriber::fmt().fmt_fields(EscapedFields).with_ansi(false);
        tracing::subscriber::with_default(logs.with_writer(move || sink.clone()).finish(), || {
            let _span = tracing::info_span!("stream", peer = %HOSTILE).entered();
            tracing::warn!(error = %HOSTILE, "closed: {HOSTILE}");
        });
        assert_printable_line(&buffer.text());
        assert_eq!(buffer.text().matches("a\\nb").count(), 3, "{}", buffer.text());
    }
}
