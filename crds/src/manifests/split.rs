//! Splits a file into documents before parsing, so that a syntax error in one does not hide the others.

/// One unparsed document of a file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RawDocument {
    pub(super) text: String,
    /// The number of lines in the file before this document.
    pub(super) line_offset: usize,
}

/// Splits a YAML or JSON file as kubectl does. `---` at the start of a line begins a document, and a file that starts
/// with `{` may contain several JSON values. Documents that contain only comments are dropped.
pub(super) fn documents(text: &str) -> Vec<RawDocument> {
    let documents = if text.trim_start().starts_with('{') { json(text) } else { None };
    documents.unwrap_or_else(|| yaml(text))
}

/// Splits a sequence of JSON values. Returns `None` if the text is not valid JSON.
fn json(text: &str) -> Option<Vec<RawDocument>> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<serde::de::IgnoredAny>();
    let mut documents = Vec::new();
    loop {
        let from = values.byte_offset();
        match values.next() {
            None => return Some(documents),
            Some(Err(_)) => return None,
            Some(Ok(_)) => documents.push(RawDocument {
                line_offset: text[..from].matches('\n').count(),
                text: text[from..values.byte_offset()].to_owned(),
            }),
        }
    }
}

fn yaml(text: &str) -> Vec<RawDocument> {
    let mut documents = vec![RawDocument { text: String::new(), line_offset: 0 }];
    for (number, line) in text.split_inclusive('\n').enumerate() {
        let rest = line.strip_prefix("---").filter(|r| r.is_empty() || r.starts_with([' ', '\t', '\n']));
        match (rest, documents.last_mut()) {
            // Text after `---` on the same line belongs to the new document. Replacing `---` with three spaces keeps
            // the column numbers of that text correct.
            (Some(rest), _) => documents.push(RawDocument { text: format!("   {rest}"), line_offset: number }),
            (None, Some(document)) => document.text.push_str(line),
            (None, None) => {}
        }
    }
    documents.retain(|p| !is_blank(&p.text));
    documents
}

/// Whether a document holds nothing but comments, directives and the end marker.
fn is_blank(text: &str) -> bool {
    text.lines().all(|l| {
        let l = l.trim();
        l.is_empty() || l.starts_with(['#', '%']) || l == "..."
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split_trimmed(text: &str) -> Vec<(usize, String)> {
        documents(text).into_iter().map(|p| (p.line_offset, p.text.trim().to_owned())).collect()
    }

    fn expect(documents: &[(usize, &str)]) -> Vec<(usize, String)> {
        documents.iter().map(|(n, t)| (*n, (*t).to_owned())).collect()
    }

    #[test]
    fn yaml_is_split_at_document_markers() {
        assert_eq!(split_trimmed("a: 1\n---\nb: 2\n"), expect(&[(0, "a: 1"), (1, "b: 2")]));
        assert_eq!(split_trimmed("---\na: 1\n--- # two\nb: 2"), expect(&[(0, "a: 1"), (2, "# two\nb: 2")]));
        assert_eq!(split_trimmed("---\n# none\n---\n\n---\na: 1\n---\n"), expect(&[(4, "a: 1")]));
        assert_eq!(split_trimmed("%YAML 1.2\n---\na: 1\n...\n"), expect(&[(1, "a: 1\n...")]));
        assert_eq!(split_trimmed("a: |\n  ---\n  x\n"), expect(&[(0, "a: |\n  ---\n  x")]), "indented: not a marker");
        assert_eq!(split_trimmed("----\n").len(), 1, "four dashes are not a marker");
        assert_eq!(split_trimmed(""), expect(&[]));
    }

    #[test]
    fn json_is_split_into_values() {
        assert_eq!(split_trimmed("{\"a\": 1}\n{\"b\":\n2}\n"), expect(&[(0, "{\"a\": 1}"), (0, "{\"b\":\n2}")]));
        assert_eq!(split_trimmed(" {a: 1}\n---\nb: 2\n"), expect(&[(0, "{a: 1}"), (1, "b: 2")]), "falls back to YAML");
    }
}
