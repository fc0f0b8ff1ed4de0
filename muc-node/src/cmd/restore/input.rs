//! Reads an export, which has one JSON object on each line.

use std::io::{BufRead, BufReader, Read};

use anyhow::{Context, bail};
use encoding_rs_io::DecodeReaderBytesBuilder;
use serde_json::Value;

/// A JSON object and the number of its line.
#[derive(Debug)]
pub struct Record {
    pub line: usize,
    pub object: Value,
}

/// Reads the records of a file. The caller must stop at the first error.
pub fn records(file: impl Read) -> impl Iterator<Item = anyhow::Result<Record>> {
    // PowerShell's `>` writes UTF-16. With `utf8_passthru`, invalid UTF-8 is an error instead of being replaced.
    let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(file);
    (1..).zip(BufReader::new(decoded).lines()).filter_map(|(line, text)| {
        let text = text.with_context(|| format!("line {line}: cannot read it as UTF-8; copy or export the file again"));
        text.and_then(|text| parse(line, &text)).transpose()
    })
}

/// Returns `None` for a blank line.
fn parse(line: usize, text: &str) -> anyhow::Result<Option<Record>> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    match serde_json::from_str(text) {
        Ok(object @ Value::Object(_)) => Ok(Some(Record { line, object })),
        Err(error) if error.is_eof() => bail!(
            "line {line}: the file is truncated, or the record continues on the next line; export the room again, or \
             undo the formatting with `jq -c .`"
        ),
        _ => bail!(
            "line {line}: expected a JSON object; the file must be the unchanged output of `muc-node export ROOM`"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: &[u8]) -> anyhow::Result<Vec<(usize, String)>> {
        records(file).map(|record| record.map(|record| (record.line, record.object.to_string()))).collect()
    }

    #[test]
    fn encodings_and_layouts_yield_the_same_records() {
        let plain = "{\"a\":\"é\"}\n{\"b\":2}\n";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| format!("\u{feff}{plain}").encode_utf16().flat_map(bytes).collect();
        for (file, lines) in [
            (Vec::from(plain), [1, 2]),
            (utf16(u16::to_le_bytes), [1, 2]),
            (utf16(u16::to_be_bytes), [1, 2]),
            ("\u{feff}{\"a\":\"é\"}\r\n{\"b\":2}".into(), [1, 2]),
            ("\n{\"a\":\"é\"}\n \n{\"b\":2}\n\n".into(), [2, 4]),
        ] {
            assert_eq!(read(&file).unwrap(), [(lines[0], "{\"a\":\"é\"}".into()), (lines[1], "{\"b\":2}".into())]);
        }
    }

    #[test]
    fn errors_name_the_line_and_the_cause() {
        for (file, expected) in [
            (&b"{}\n\n{\"a\":\"cu"[..], "line 3: the file is truncated"),
            (b"{\n  \"a\": 1\n}\n", "line 1: the file is truncated, or the record continues on the next line"),
            (b"\xef\xbb\xbf{}\n{\"a\":\"caf\xe9\"}\n", "line 2: cannot read it as UTF-8"),
            (b"{}\nmuc-node: a message from stderr\n", "line 2: expected a JSON object"),
            (b"[{}]", "line 1: expected a JSON object"),
        ] {
            let error = read(file).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
