//! Keeps a session and the addresses that its account blocks apart (XEP-0191).
//!
//! The gateway sees only the addresses of a stanza. A room checks the user behind an occupant JID.

use bytes::Bytes;
use jid::FullJid;
use warren_model::Blocklist;
use warren_xmpp::error::error_element;
use warren_xmpp::{Condition, El, ErrorType, Head, PresenceType, StanzaType, StanzaWriter};

use crate::outgoing::Outgoing;
use crate::settings::Settings;

/// The error text for a user who addresses somebody whom they have blocked.
pub const BLOCKED_BY_SENDER: &str = "you have blocked this user: unblock them first";

/// Whether the session may not send a stanza. It can always reach its account and its server, leave a room, and
/// respond to a request.
pub(crate) fn forbids(list: &Blocklist, head: &Head, session: &FullJid, settings: &Settings) -> bool {
    let Some(to) = &head.to else { return false };
    let is_own = to.to_bare() == session.to_bare() || to.as_str() == &*settings.domain;
    let is_exempt = head.type_ == PresenceType::Unavailable || head.type_.is_error() || head.type_.is_iq_response();
    !is_own && !is_exempt && list.covers(to)
}

/// Whether a room's stanza must not reach the session. The subject is delivered even if a blocked user has set
/// it, because it completes a join.
pub(crate) fn withholds(list: &Blocklist, stanza: &Outgoing) -> bool {
    stanza.sender().is_some_and(|from| list.covers(from)) && !stanza.is_subject()
}

/// The error for a stanza to an address that its sender has blocked.
pub fn blocked_error(request: &Head) -> Option<Bytes> {
    let error = error_element(None, ErrorType::Cancel, Condition::NotAcceptable, Some(BLOCKED_BY_SENDER));
    let reply = StanzaWriter::new(StanzaType::error(request.kind()))
        .from(request.to.as_ref()?.as_str())
        .id(request.id.as_deref())
        .el(error.child(El::ns("blocked", "urn:xmpp:blocking:errors")));
    Some(reply.finish().to(request.from.as_ref()?))
}
