//! XML helpers for tests: a stream parser that is independent of Warren's codec, and accessors for parts of stanzas.

use anyhow::{Context, Result, anyhow, ensure};
use minidom::Element;
use rxml::{Event, Parse, Parser, error::EndOrError};

/// The parser rejects deeper nesting, because `minidom` drops elements recursively and could overflow the stack.
pub const MAX_DEPTH: usize = 2_000;

/// A complete item on an XML stream.
#[derive(Debug)]
pub enum Incoming {
    /// The stream header, as an element without children.
    Header(Element),
    /// A complete top-level element.
    Stanza(Element),
    /// The end of the stream.
    End,
}

/// An incremental parser for an XML stream.
#[derive(Debug, Default)]
pub struct StreamReader {
    parser: Parser,
    depth: usize,
    stack: Vec<Element>,
}

impl StreamReader {
    /// Parses the next bytes, and returns the items that they complete.
    ///
    /// # Errors
    /// Fails if the XML is not well-formed or is nested deeper than [`MAX_DEPTH`].
    pub fn feed(&mut self, mut bytes: &[u8]) -> Result<Vec<Incoming>> {
        let mut complete = Vec::new();
        loop {
            let event = match self.parser.parse(&mut bytes, false) {
                Ok(Some(event)) => event,
                Ok(None) | Err(EndOrError::NeedMoreData) => return Ok(complete),
                Err(EndOrError::Error(error)) => return Err(anyhow!("not well-formed: {error}")),
            };
            match event {
                Event::XmlDeclaration(..) => {}
                Event::StartElement(_, (ns, name), attrs) => {
                    let mut element = Element::builder(name.as_str(), ns.as_str()).build();
                    *element.attrs_mut() = attrs;
                    if self.depth == 0 {
                        complete.push(Incoming::Header(element));
                    } else {
                        self.stack.push(element);
                    }
                    self.depth += 1;
                    ensure!(self.depth <= MAX_DEPTH, "nested deeper than {MAX_DEPTH} levels");
                }
                Event::Text(_, text) => {
                    if let Some(top) = self.stack.last_mut() {
                        top.append_text(text);
                    }
                }
                Event::EndElement(_) => {
                    self.depth -= 1;
                    match (self.stack.pop(), self.stack.last_mut()) {
                        (Some(child), Some(parent)) => {
                            parent.append_child(child);
                        }
                        (Some(stanza), None) => complete.push(Incoming::Stanza(stanza)),
                        (None, _) => complete.push(Incoming::End),
                    }
                }
            }
        }
    }
}

/// Parses one stanza. The default namespace is `jabber:client`.
///
/// # Errors
/// Fails if the XML is not well-formed.
pub fn element(xml: &str) -> Result<Element> {
    Element::from_reader_with_prefixes(xml.as_bytes(), Some("jabber:client".to_owned()))
        .with_context(|| format!("not well-formed: {xml}"))
}

/// The error of a stanza of type `error`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StanzaError {
    /// The error type, such as `cancel` or `wait`.
    pub kind: String,
    /// The defined condition, such as `service-unavailable`.
    pub condition: String,
    /// The entity that generated the error, if the `by` attribute is present.
    pub by: Option<String>,
    /// The human-readable text.
    pub text: Option<String>,
    /// Names of application-specific conditions.
    pub extra: Vec<String>,
}

/// Extracts the error from a stanza in any content namespace. Returns `None` if the stanza is not an error.
pub fn error_of(stanza: &Element) -> Option<StanzaError> {
    const NS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";
    if stanza.attr("type") != Some("error") {
        return None;
    }
    let error = stanza.children().find(|child| child.name() == "error")?;
    let defined = |child: &&Element| child.has_ns(NS) && child.name() != "text";
    Some(StanzaError {
        kind: error.attr("type").unwrap_or_default().to_owned(),
        condition: error.children().find(defined).map_or_default(|child| child.name().to_owned()),
        by: error.attr("by").map(str::to_owned),
        text: error.children().find(|child| child.is("text", NS)).map(Element::text),
        extra: error.children().filter(|child| !child.has_ns(NS)).map(|child| child.name().to_owned()).collect(),
    })
}

/// The `<body/>` of a message in any content namespace. Returns `None` for error messages.
pub fn body_of(stanza: &Element) -> Option<String> {
    if stanza.name() != "message" || stanza.attr("type") == Some("error") {
        return None;
    }
    stanza.children().find(|child| child.name() == "body").map(Element::text)
}

/// If the stanza is a notice of a room, returns the notice's type, such as `unreachable`.
pub fn notice_type(stanza: &Element) -> Option<&str> {
    stanza.get_child("notice", "urn:warren:fmuc:0")?.attr("type")
}
