//! Stanza errors (RFC 6120 section 8.3) and stream errors (section 4.9).

use bytes::Bytes;
use jid::Jid;
use minidom::Element;
/// The defined condition of a SASL failure (RFC 6120 section 6.5).
pub use xmpp_parsers::sasl::DefinedCondition as SaslCondition;
/// The defined condition of a stanza error (RFC 6120 section 8.3.3).
pub use xmpp_parsers::stanza_error::DefinedCondition as Condition;
/// The defined condition of a stream error (RFC 6120 section 4.9.3).
pub use xmpp_parsers::stream_error::DefinedCondition as StreamCondition;

use crate::envelope::without_payload;
use crate::limits::Limits;
use crate::ns;
use crate::stanza::{ChildRef, Content, Head, Kind, Stanza};
use crate::stanza_type::{IqType, PresenceType, StanzaType};
use crate::walk::elements;
use crate::writer::{El, StanzaWriter};

/// The recovery action that a stanza error suggests to the sender (RFC 6120 section 8.3.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorType {
    /// Retry after providing credentials.
    Auth,
    /// Do not retry.
    Cancel,
    /// Proceed: the condition was only a warning.
    Continue,
    /// Retry after changing the data sent.
    Modify,
    /// Retry after waiting.
    Wait,
}

impl ErrorType {
    /// The value of the attribute `type`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Auth => "auth",
            Self::Cancel => "cancel",
            Self::Continue => "continue",
            Self::Modify => "modify",
            Self::Wait => "wait",
        }
    }

    /// Parses the attribute `type`.
    pub fn parse(s: &str) -> Option<Self> {
        [Self::Auth, Self::Cancel, Self::Continue, Self::Modify, Self::Wait].into_iter().find(|t| t.as_str() == s)
    }
}

/// A received stanza error. Parsing is lenient: missing and unknown parts get defaults.
#[derive(Debug, Clone, PartialEq)]
pub struct StanzaError {
    /// The condition, or `UndefinedCondition` if it is missing or unknown. The address inside `gone` and `redirect`
    /// is not read.
    pub condition: Condition,
    /// The name of the condition as received, which may be one that RFC 6120 does not define.
    condition_name: Option<Box<str>>,
    /// The error type, or `None` if it is missing or unknown.
    pub type_: Option<ErrorType>,
    /// The entity that generated the error (RFC 6120 section 8.3.1).
    pub by: Option<Jid>,
    /// The human-readable text.
    pub text: Option<String>,
}

impl StanzaError {
    /// Parses the `error` child of a stanza's content. Returns `None` if there is no such child.
    pub fn read(content: &Content) -> Option<Self> {
        content.find("error", ns::CLIENT).map(|error| Self::from_element(&error))
    }

    /// Parses an `error` element.
    pub fn from_element(error: &ChildRef<'_>) -> Self {
        let children = error.children();
        let name =
            children.iter().find(|child| child.ns == ns::STANZAS && child.name != "text").map(|child| child.name);
        let condition = name.and_then(|name| Condition::try_from(Element::bare(name, ns::STANZAS)).ok());
        Self {
            condition: condition.unwrap_or(Condition::UndefinedCondition),
            condition_name: name.map(Into::into),
            type_: error.attr("type").and_then(|t| ErrorType::parse(&t)),
            by: error.attr("by").and_then(|by| Jid::new(&by).ok()),
            text: children.find("text", ns::STANZAS).map(|text| text.text()),
        }
    }

    /// The `error` element to relay to another occupant. It has only the type and the condition, because `by` and the
    /// text may reveal a real JID.
    pub fn redacted(&self) -> El {
        let type_ = self.type_.unwrap_or(ErrorType::Cancel);
        let condition = match &self.condition_name {
            Some(name) => El::ns(name, ns::STANZAS),
            None => condition_element(Condition::UndefinedCondition),
        };
        El::new("error").attr("type", type_.as_str()).child(condition)
    }
}

/// Builds the XML element for a stanza error condition. For `gone` and `redirect`, its text is the new address.
pub fn condition_element(condition: Condition) -> El {
    let element = Element::from(condition);
    El::ns(element.name(), ns::STANZAS).text(&element.text())
}

/// Builds an `error` element (RFC 6120 section 8.3.2).
pub fn error_element(by: Option<&str>, kind: ErrorType, condition: Condition, text: Option<&str>) -> El {
    let error = El::new("error").attr("type", kind.as_str()).attr_opt("by", by).child(condition_element(condition));
    match text {
        Some(text) => error.child(El::ns("text", ns::STANZAS).attr("xml:lang", "en").text(text)),
        None => error,
    }
}

/// Builds the error reply to a stanza, with `from` and `to` swapped and the same id.
///
/// Returns `None` if the stanza has no sender, or if it is an error or an IQ result, which must not be answered (RFC
/// 6120 sections 8.2.3 and 8.3.1).
pub fn error_reply(
    head: &Head,
    by: Option<&str>,
    kind: ErrorType,
    condition: Condition,
    text: Option<&str>,
) -> Option<Bytes> {
    if head.type_.is_error() || head.type_ == IqType::Result {
        return None;
    }
    let to = head.from.as_ref()?;
    let mut writer = StanzaWriter::new(StanzaType::error(head.kind()));
    if let Some(from) = &head.to {
        writer = writer.from(from.as_str());
    }
    writer = writer.id(head.id.as_deref());
    if head.kind() == Kind::Presence && head.type_ != PresenceType::Subscribe {
        // Some clients need this element to associate the error with a room (XEP-0045 section 7.2). They would report
        // a refused contact request as a failed join.
        writer = writer.el(El::ns("x", ns::MUC));
    }
    Some(writer.el(error_element(by, kind, condition, text)).finish().to(to))
}

/// Builds the result for an IQ request. A result larger than [`Limits::MAX_OUTGOING_BYTES`] is replaced by an error,
/// because such a large stanza would make the XMPP server close the connection.
pub fn result_reply(head: &Head, payload: Option<El>) -> Option<Bytes> {
    let (from, to) = (head.to.as_ref()?, head.from.as_ref()?);
    let mut writer = StanzaWriter::new(IqType::Result).from(from.as_str()).id(head.id.as_deref());
    if let Some(payload) = payload {
        writer = writer.el(payload);
    }
    let bytes = writer.finish().to(to);
    if bytes.len() > Limits::MAX_OUTGOING_BYTES {
        let text = "the response exceeds the stanza size limit";
        return error_reply(head, None, ErrorType::Cancel, Condition::ResourceConstraint, Some(text));
    }
    Some(bytes)
}

/// Copies the concatenated `stanzas`, omitting those that exceed the receiving server's limit of `max_bytes`. An
/// oversized IQ result is replaced by an error, so that the requester does not keep waiting for a response. A
/// sequenced stanza for a federated room loses only its payload.
pub fn drop_oversized(stanzas: &[u8], max_bytes: usize) -> Vec<u8> {
    let error_for = |result: &[u8]| {
        let Head { from, to, id, .. } = Stanza::parse(result).ok().filter(|iq| iq.head.type_ == IqType::Result)?.head;
        let request = Head { from: to, to: from, id, ..Head::new(IqType::Get) };
        let text = "the response exceeds the stanza size limit of your server: request long lists in pages (XEP-0059)";
        error_reply(&request, None, ErrorType::Cancel, Condition::ResourceConstraint, Some(text))
    };
    let mut output = Vec::new();
    for stanza in elements(stanzas) {
        if stanza.len() <= max_bytes {
            output.extend_from_slice(stanza);
        } else {
            let replacement = if stanza.starts_with(b"<iq ") { error_for(stanza) } else { without_payload(stanza) };
            output.extend(replacement.filter(|replacement| replacement.len() <= max_bytes).unwrap_or_default());
        }
    }
    output
}

/// The element name of a stream condition. Unlike its `Display` text, the name excludes the host of `see-other-host`.
pub fn stream_condition_name(condition: &StreamCondition) -> String {
    Element::from(condition.clone()).name().to_owned()
}

/// A received stream error.
#[derive(Debug, Clone, PartialEq)]
pub struct StreamError {
    /// The condition, or `UndefinedCondition` if it is missing or unknown. The host inside `see-other-host` is not read.
    pub condition: StreamCondition,
    /// The human-readable text.
    pub text: Option<String>,
}

impl StreamError {
    /// Parses a `stream:error` element.
    pub fn from_element(error: &ChildRef<'_>) -> Self {
        let children = error.children();
        Self {
            condition: children
                .iter()
                .filter(|child| child.ns == ns::STREAM_ERRORS)
                .find_map(|child| StreamCondition::try_from(Element::bare(child.name, ns::STREAM_ERRORS)).ok())
                .unwrap_or(StreamCondition::UndefinedCondition),
            text: children.find("text", ns::STREAM_ERRORS).map(|text| text.text()),
        }
    }
}

/// Serialises a `stream:error` element. The stream header must have declared the `stream` prefix (RFC 6120 section
/// 4.9.2).
pub fn stream_error(condition: StreamCondition, text: Option<&str>) -> Bytes {
    let mut out = b"<stream:error>".to_vec();
    out.extend_from_slice(&El::typed(condition).to_bytes());
    if let Some(text) = text {
        out.extend_from_slice(&El::ns("text", ns::STREAM_ERRORS).attr("xml:lang", "en").text(text).to_bytes());
    }
    out.extend_from_slice(b"</stream:error>");
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(kind: Kind, type_: Option<&str>) -> Head {
        Head {
            from: Jid::new("romeo@montague.lit/garden").ok(),
            to: Jid::new("balcony@rooms.lit/juliet").ok(),
            id: Some("i1".into()),
            ..Head::new(StanzaType::parse(kind, type_))
        }
    }

    #[test]
    fn replies_swap_the_addresses() {
        let reply = error_reply(
            &head(Kind::Message, Some("groupchat")),
            Some("rooms.lit"),
            ErrorType::Modify,
            Condition::PolicyViolation,
            Some("too big"),
        )
        .unwrap();
        assert_eq!(
            reply,
            "<message from='balcony@rooms.lit/juliet' to='romeo@montague.lit/garden' type='error' id='i1'>\
             <error type='modify' by='rooms.lit'><policy-violation xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/>\
             <text xmlns='urn:ietf:params:xml:ns:xmpp-stanzas' xml:lang='en'>too big</text></error></message>"
        );
    }

    #[test]
    fn errors_and_results_are_never_answered() {
        let reply =
            |kind, type_| error_reply(&head(kind, type_), None, ErrorType::Wait, Condition::Conflict, None).is_some();
        assert!(!reply(Kind::Iq, Some("result")));
        assert!(!reply(Kind::Iq, Some("error")));
        assert!(!reply(Kind::Presence, Some("error")));
        assert!(reply(Kind::Iq, Some("get")));
        assert!(reply(Kind::Presence, None));
        assert!(error_reply(&Head::new(IqType::Get), None, ErrorType::Wait, Condition::Conflict, None).is_none());
    }

    #[test]
    fn an_oversized_result_becomes_an_error_and_other_oversized_stanzas_are_dropped() {
        let (addresses, long) = ("from='rooms.lit' to='romeo@montague.lit/garden'", "x".repeat(1000));
        let small = format!("<presence {addresses}/>");
        let dropped =
            format!("<message {addresses}><body>{long}</body></message><iq {addresses} type='set' id='{long}'/>");
        let result = format!("<iq {addresses} type='result' id='1'><query xmlns='q'>{long}</query></iq>");
        let kept = drop_oversized([&*dropped, &result, &small].concat().as_bytes(), 1000);
        let kept: Vec<_> = elements(&kept).map(|stanza| std::str::from_utf8(stanza).unwrap()).collect();
        assert_eq!(kept[1..], [small]);
        let error = format!("<iq {addresses} type='error' id='1'><error type='cancel'><resource-constraint ");
        assert!(kept[0].starts_with(&error), "{}", kept[0]);
    }

    #[test]
    fn an_oversized_sequenced_stanza_loses_only_its_payload() {
        let appended =
            format!("<fmuc xmlns='{}'><s xmlns='{}' p='1'/></fmuc><x xmlns='x'/>", ns::FMUC, ns::WARREN_FMUC);
        let notice = "[Not delivered: this message exceeds the size limit of a federated site.]";
        for (kind, payload, replacement) in [
            ("message", "body", format!("<body>{notice}</body>")),
            ("message", "subject", format!("<subject>{notice}</subject>")),
            ("presence", "status", String::new()),
        ] {
            let stanza = |payload| format!("<{kind} from='a@a.lit/n' to='b@b.lit' id='1'>{payload}{appended}</{kind}>");
            let oversized = stanza(format!("<{payload}>{}</{payload}>", "x".repeat(1000)));
            assert_eq!(String::from_utf8(drop_oversized(oversized.as_bytes(), 1000)).unwrap(), stanza(replacement));
        }
    }

    #[test]
    fn stanza_errors_round_trip() {
        let content = Content::empty().with(error_element(
            Some("a.lit"),
            ErrorType::Wait,
            Condition::RemoteServerTimeout,
            Some("Component unavailable"),
        ));
        let error = StanzaError::read(&content).unwrap();
        assert_eq!(error.condition, Condition::RemoteServerTimeout);
        assert_eq!(error.type_, Some(ErrorType::Wait));
        assert_eq!(error.by, Jid::new("a.lit").ok());
        assert_eq!(error.text.as_deref(), Some("Component unavailable"));
        let bare = StanzaError::read(&Content::empty().with(El::new("error"))).unwrap();
        assert_eq!((&bare.condition, bare.type_), (&Condition::UndefinedCondition, None));
        let redacted = format!("<error type='cancel'><undefined-condition xmlns='{}'/></error>", ns::STANZAS);
        assert_eq!(bare.redacted().to_bytes(), redacted);
        assert_eq!(StanzaError::read(&Content::empty()), None);
    }

    #[test]
    fn a_redacted_error_keeps_only_the_type_and_the_name_of_the_condition() {
        let gone = Condition::Gone { new_address: None };
        for (name, expected) in [("gone", gone), ("payment-required", Condition::UndefinedCondition)] {
            let condition = El::ns(name, ns::STANZAS).text("xmpp:romeo@montague.lit");
            let content = Content::empty().with(El::new("error").attr("by", "montague.lit").child(condition));
            let error = StanzaError::read(&content).unwrap();
            assert_eq!(error.condition, expected);
            let redacted = format!("<error type='cancel'><{name} xmlns='{}'/></error>", ns::STANZAS);
            assert_eq!(error.redacted().to_bytes(), redacted);
        }
    }

    fn read_stream_error(children: &[(&str, &str)]) -> StreamError {
        let children = children.iter().map(|(name, text)| El::ns(name, ns::STREAM_ERRORS).text(text));
        let content = Content::empty().with(El::ns("error", ns::STREAMS).children(children));
        StreamError::from_element(&content.iter().next().unwrap())
    }

    #[test]
    fn stream_conditions_round_trip() {
        for name in ["conflict", "not-well-formed", "see-other-host", "undefined-condition"] {
            let condition = read_stream_error(&[(name, "a.lit")]).condition;
            assert_eq!(stream_condition_name(&condition), name);
            let expected = format!("<stream:error><{name} xmlns='{}'/></stream:error>", ns::STREAM_ERRORS);
            assert_eq!(stream_error(condition, None), expected);
        }
    }

    #[test]
    fn a_stream_error_has_its_first_known_condition() {
        let error = read_stream_error(&[("text", "why"), ("invalid-id", ""), ("reset", ""), ("conflict", "")]);
        assert_eq!(error, StreamError { condition: StreamCondition::Reset, text: Some("why".into()) });
        assert_eq!(read_stream_error(&[("invalid-id", "")]).condition, StreamCondition::UndefinedCondition);
    }
}
