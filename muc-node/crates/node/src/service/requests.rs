//! Handles stanzas addressed to the service's own domain (XEP-0045 6.2, 6.3), using only committed state.

use std::borrow::Cow;

use bytes::Bytes;
use jid::BareJid;
use warren_model::{Contacts, RoomCreation};
use warren_room::{Site, conference_info, disco_node, display_name, may_create_rooms, protocol};
use warren_xmpp::form::{DataForm, FieldType, field, result_form};
use warren_xmpp::rsm::page;
use warren_xmpp::{Condition, El, ErrorType, IqType, Kind, Stanza, error_reply, ns, result_reply};
use xmpp_parsers::version::VersionResult;

use super::commands::{self, Command};

/// The disco features that the service always advertises.
const FEATURES: &[&str] = &[
    ns::DISCO_INFO,
    ns::DISCO_ITEMS,
    ns::MUC,
    ns::PING,
    ns::SID,
    ns::STABLE_ID,
    ns::OCCUPANT_ID,
    ns::VERSION,
    ns::VCARD,
    ns::RSM,
    ns::RAI,
];

/// The response to a stanza, or what the caller must supply to build it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    /// The response is ready. `None` means that the stanza gets no response.
    Ready(Option<Bytes>),
    /// The caller must pass the room list to [`disco_items`].
    NeedsRooms,
    /// The caller must pass random bits to [`unique_name`].
    NeedsRandomBits,
    /// The caller must execute an administrator's command and respond to it.
    Execute(Command),
}

/// Handles a stanza addressed to the service itself.
pub(super) fn respond(stanza: &Stanza, site: &Site) -> Response {
    let head = &stanza.head;
    if !head.type_.is_iq_request() {
        return Response::Ready(match head.kind() {
            Kind::Message if !head.type_.is_error() => error_reply(
                head,
                None,
                ErrorType::Cancel,
                Condition::ServiceUnavailable,
                Some("the service does not accept messages: send them to a room"),
            ),
            _ => None,
        });
    }
    let is_admin = head.from.as_ref().is_some_and(|from| site.is_admin(&from.to_bare()));
    if let Some(answer) = commands::handle_request(stanza, is_admin) {
        return answer;
    }
    let get = |name: &str, ns: &str| head.type_ == IqType::Get && stanza.content.find(name, ns).is_some();
    let node = stanza.content.iter().next().and_then(|child| disco_node(&child));
    if node.is_some() && (get("query", ns::DISCO_INFO) || get("query", ns::DISCO_ITEMS)) {
        return Response::Ready(error_reply(
            head,
            None,
            ErrorType::Cancel,
            Condition::ItemNotFound,
            Some("there is no such node"),
        ));
    }
    if get("query", ns::DISCO_ITEMS) {
        return Response::NeedsRooms;
    }
    if get("unique", ns::MUC_UNIQUE) {
        if head.from.as_ref().is_some_and(|from| may_create_rooms(from, site).is_ok()) {
            return Response::NeedsRandomBits;
        }
        let text = Some("you are not allowed to create rooms on this service");
        return Response::Ready(error_reply(head, None, ErrorType::Cancel, Condition::NotAllowed, text));
    }
    let payload = if get("ping", ns::PING) {
        None
    } else if get("query", ns::DISCO_INFO) {
        let allows_creation = site.room_creation != RoomCreation::Nobody;
        let has_peers = !site.peers.is_empty();
        let optional = [
            (is_admin, &ns::COMMANDS),
            (allows_creation, &ns::MUC_UNIQUE),
            (has_peers, &ns::FMUC),
            (has_peers, &ns::WARREN_LINKS),
        ];
        let features = FEATURES.iter().chain(optional.iter().filter(|(has, _)| *has).map(|(_, var)| *var));
        let number = protocol::feature(protocol::NUMBER);
        Some(conference_info(
            "Chatrooms",
            features.copied().chain([number.as_str()]),
            contact_form(&site.staff.contacts),
        ))
    } else if get("vCard", ns::VCARD) {
        // Clients fetch the service's vCard to detect support for room avatars (XEP-0486 3.1).
        Some(El::ns("vCard", ns::VCARD).child(El::new("FN").text("Chatrooms")))
    } else if get("query", ns::VERSION) {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        Some(El::typed(VersionResult { name: "Warren".to_owned(), version, os: None }))
    } else {
        return Response::Ready(error_reply(head, None, ErrorType::Cancel, Condition::ServiceUnavailable, None));
    };
    Response::Ready(result_reply(head, payload))
}

/// The paged disco#items response (XEP-0045 6.3). Each item of `rooms` holds a room's address and title.
pub(super) fn disco_items<'a>(stanza: &Stanza, rooms: impl Iterator<Item = (&'a BareJid, &'a str)>) -> Option<Bytes> {
    let request = stanza.content.find("query", ns::DISCO_ITEMS).map_or_default(|query| query.children());
    let rooms = rooms.map(|(jid, title)| (jid.as_str(), display_name(jid, title)));
    let item = |jid: &str, name: &Cow<'_, str>| El::new("item").attr("jid", jid).attr("name", &**name);
    result_reply(&stanza.head, Some(page(El::ns("query", ns::DISCO_ITEMS), &stanza.head, &request, rooms, item)))
}

/// The response with a unique room name (XEP-0307). The name has 128 random bits, so it needs no reservation.
pub(super) fn unique_name(stanza: &Stanza, bits: &[u8; 48]) -> Option<Bytes> {
    let name = data_encoding::HEXLOWER.encode(&bits[..16]);
    result_reply(&stanza.head, Some(El::ns("unique", ns::MUC_UNIQUE).text(&name)))
}

/// The service's contact addresses (XEP-0157), or `None` if none are configured.
fn contact_form(contacts: &Contacts) -> Option<DataForm> {
    let all = [
        ("abuse", &contacts.abuse),
        ("admin", &contacts.admin),
        ("feedback", &contacts.feedback),
        ("sales", &contacts.sales),
        ("security", &contacts.security),
        ("support", &contacts.support),
    ];
    let mut configured = all.into_iter().filter(|(_, uris)| !uris.is_empty()).peekable();
    configured.peek()?;
    let fields = configured.map(|(purpose, uris)| field(&format!("{purpose}-addresses"), FieldType::ListMulti, uris));
    Some(result_form(ns::SERVER_INFO, fields))
}
