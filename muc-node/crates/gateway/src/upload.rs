//! The stanzas of HTTP File Upload (XEP-0363). The account service issues the slots.

use bytes::Bytes;
use jid::BareJid;
use warren_model::{FilesConfig, GUEST_PREFIX};
use warren_xmpp::error::error_element;
use warren_xmpp::form::{self, FieldType};
use warren_xmpp::{ChildRef, Condition, El, ErrorType, Head, IqType, Stanza, StanzaWriter, result_reply};
use xmpp_parsers::disco::DiscoInfoResult;
use xmpp_parsers::ns::HTTP_UPLOAD;

/// Precedes the users' domain in the address of the upload service. That domain accepts requests too, but go-sendxmpp
/// looks only among its items. Only direct clients use the address, so it needs no DNS record and no certificate.
pub(crate) const SUBDOMAIN: &str = "upload.";

/// Whether `account` may upload files.
pub fn is_allowed(files: &FilesConfig, account: &BareJid) -> bool {
    files.guest_uploads || !account.as_str().starts_with(GUEST_PREFIX)
}

/// Adds the feature and the size limit to a result of service discovery.
pub(crate) fn advertise(info: &mut DiscoInfoResult, files: &FilesConfig) {
    let limit = form::field("max-file-size", FieldType::TextSingle, [files.max_file_bytes.to_string()]);
    info.features.extend([HTTP_UPLOAD.to_owned()]);
    info.extensions.push(form::result_form(HTTP_UPLOAD, [limit]));
}

/// The payload of a request for a slot.
pub fn request(iq: &Stanza) -> Option<ChildRef<'_>> {
    let is_for_domain = iq.head.to.as_ref().is_some_and(|to| to.node().is_none());
    if is_for_domain && iq.head.type_ == IqType::Get { iq.content.find("request", HTTP_UPLOAD) } else { None }
}

/// The URLs of one upload.
pub struct Slot {
    /// Accepts the content once.
    pub put: String,
    /// Serves the content.
    pub get: String,
}

impl Slot {
    /// The result for `request`.
    pub fn reply_to(&self, request: &Head) -> Option<Bytes> {
        let urls = [El::new("put").attr("url", &self.put), El::new("get").attr("url", &self.get)];
        result_reply(request, Some(El::ns("slot", HTTP_UPLOAD).children(urls)))
    }
}

/// Why a user gets no slot. Each variant has the text for the user.
#[derive(Debug)]
pub enum Refusal {
    /// The name or the size is missing or invalid.
    Malformed(String),
    /// The user may not upload.
    Forbidden(String),
    /// The file exceeds this number of bytes.
    TooLarge(String, u64),
    /// A quota is exhausted, or the service cannot take a file now.
    Temporary(String),
}

impl Refusal {
    /// The error for `request` (XEP-0363 section 5).
    pub fn reply_to(&self, request: &Head) -> Option<Bytes> {
        let element = |type_, condition, text: &str| error_element(None, type_, condition, Some(text));
        let error = match self {
            Self::Malformed(text) => element(ErrorType::Modify, Condition::BadRequest, text),
            Self::Forbidden(text) => element(ErrorType::Auth, Condition::Forbidden, text),
            Self::Temporary(text) => element(ErrorType::Wait, Condition::ResourceConstraint, text),
            Self::TooLarge(text, max_bytes) => {
                let limit = El::new("max-file-size").text(&max_bytes.to_string());
                let detail = El::ns("file-too-large", HTTP_UPLOAD).child(limit);
                element(ErrorType::Modify, Condition::NotAcceptable, text).child(detail)
            }
        };
        let reply = StanzaWriter::new(IqType::Error).from(request.to.as_ref()?.as_str()).id(request.id.as_deref());
        Some(reply.el(error).finish().to(request.from.as_ref()?))
    }
}
