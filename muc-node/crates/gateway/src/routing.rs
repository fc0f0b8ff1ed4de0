//! Decides where a client's stanza goes, and responds to those that are for the server itself or out of scope.

use bytes::Bytes;
use jid::{BareJid, FullJid, Jid};
use warren_model::FilesConfig;
use warren_model::conversation::is_conversation;
use warren_xmpp::direct::opens_room;
use warren_xmpp::{
    ChildRef, Condition, Content, El, ErrorType, Head, IqType, Kind, MessageType, PresenceType, Stanza, StanzaType,
    StanzaWriter, error_reply, ns,
};
use xmpp_parsers::disco::{DiscoInfoResult, Identity, Item};

use crate::account::subscription;
use crate::login::Login;
use crate::settings::Settings;
use crate::{file_share, upload};

/// The session establishment of RFC 3921, which older clients still request.
pub(crate) const LEGACY_SESSION: &str = "urn:ietf:params:xml:ns:xmpp-session";

/// The features of the users' domain.
const SERVER_FEATURES: &[&str] = &[ns::DISCO_INFO, ns::DISCO_ITEMS, ns::PING];

/// The destination of a client's stanza.
pub(crate) enum Route {
    /// The room service.
    Rooms(Stanza),
    /// The account service, which has the data of accounts and guards private conversations.
    Account(Stanza),
    /// The stanza is the session's own presence, available or unavailable.
    Presence(Stanza),
    /// The stanza subscribes the session to a node of its account, or unsubscribes it.
    Subscription(Stanza),
    /// The stanza responds to a request of the gateway.
    Response(Stanza),
    /// The stanza is handled, and this is the response, if there is one.
    Handled(Option<Bytes>),
}

/// Routes a stanza from the session `jid`. Its `from` is replaced, whatever the client sent.
pub(crate) fn route(mut stanza: Stanza, jid: &FullJid, login: &Login, settings: &Settings) -> Route {
    stanza.head.from = Some(jid.clone().into());
    if let Some(defect) = find_defect(&stanza) {
        return refuse(&stanza.head, Condition::BadRequest, defect);
    }
    if let Some(invitation) = to_mediated_invitation(&stanza, settings) {
        (stanza.head, stanza.content) = invitation;
    }
    // Nothing answers a headline with an error (RFC 6121 section 8.5), so its text would vanish.
    if stanza.head.type_ == MessageType::Headline && stanza.content.has("body", ns::CLIENT) {
        stanza.head.type_ = MessageType::Chat.into();
    }
    match stanza.head.to.as_ref().map_or(&*settings.domain, |to| to.domain().as_str()) {
        domain if domain == &*settings.service => to_rooms(stanza, login),
        domain if domain == &*settings.domain => match stanza.head.kind() {
            Kind::Iq => local_iq(stanza, login, settings),
            Kind::Presence => local_presence(stanza),
            Kind::Message => local_message(stanza),
        },
        _ if is_for_upload_service(&stanza.head, settings) => upload_iq(stanza, login, settings),
        _ if login.room.is_none() && opens_room(&stanza) => Route::Rooms(stanza),
        _ if stanza.head.type_ == MessageType::Chat => local_message(stanza),
        _ => {
            let text = format!("accounts on this server can reach only the rooms at {}", settings.service);
            refuse(&stanza.head, Condition::NotAllowed, &text)
        }
    }
}

/// Describes why a stanza is malformed, if it is (RFC 6120 section 8.2.3, RFC 6121 section 4.7.1).
pub(crate) fn find_defect(stanza: &Stanza) -> Option<&'static str> {
    match &stanza.head.type_ {
        StanzaType::Undefined(Kind::Iq | Kind::Presence, _) => Some("the stanza's type is missing or not defined"),
        type_ if type_.is_iq_request() && (stanza.head.id.is_none() || stanza.content.len() != 1) => {
            Some("an IQ request needs an id and exactly one payload")
        }
        _ => None,
    }
}

/// Converts a direct invitation (XEP-0249) to a room of the service into a mediated one (XEP-0045 section 7.8.2). The
/// room then delivers the invitation, and applies its own permissions.
fn to_mediated_invitation(message: &Stanza, settings: &Settings) -> Option<(Head, Content)> {
    let invitee = message.head.to.as_ref().filter(|to| to.domain().as_str() != &*settings.service)?;
    let direct = message.content.find("x", ns::CONFERENCE)?;
    let room = BareJid::new(&direct.attr("jid")?).ok().filter(|room| room.domain().as_str() == &*settings.service)?;
    if message.head.kind() != Kind::Message || message.head.type_.is_error() {
        return None;
    }
    let reason = direct.attr("reason").map(|reason| El::new("reason").text(&reason));
    let x = El::ns("x", ns::MUC_USER).child(El::new("invite").attr("to", invitee.as_str()).children(reason));
    let head = Head { type_: MessageType::Unspecified.into(), to: Some(room.into()), ..message.head.clone() };
    Some((head, Content::empty().with(x)))
}

fn to_rooms(stanza: Stanza, login: &Login) -> Route {
    if stanza.head.to.as_ref().is_some_and(is_conversation) {
        return Route::Account(stanza);
    }
    let (Some(room), Some(to)) = (&login.room, &stanza.head.to) else { return Route::Rooms(stanza) };
    let is_service_query =
        |name, ns| to.node().is_none() && stanza.head.type_ == IqType::Get && stanza.content.has(name, ns);
    if to.to_bare() == *room || is_service_query("query", ns::DISCO_INFO) || is_service_query("ping", ns::PING) {
        Route::Rooms(stanza)
    } else if is_service_query("query", ns::DISCO_ITEMS) {
        result(&stanza.head, Some(disco_items(Some(room.clone().into()))))
    } else {
        refuse(&stanza.head, Condition::Forbidden, &format!("your invitation is only for the room {room}"))
    }
}

/// A message with text or a file for another account is posted in the two users' conversation.
fn local_message(mut message: Stanza) -> Route {
    if let Some(link) = file_share::to_link(&message.content) {
        message.content = link;
    }
    let Stanza { head, content, .. } = &message;
    let is_personal = head.type_ == MessageType::Chat || head.type_.is_normal_message();
    if is_personal && content.has("body", ns::CLIENT) {
        Route::Account(message)
    } else if [ns::CHAT_STATES, ns::CHAT_MARKERS, ns::RECEIPTS].into_iter().any(|ns| content.has_ns(ns))
        || file_share::is_announcement(content)
    {
        Route::Handled(None)
    } else {
        refuse(head, Condition::ServiceUnavailable, "users of this server can send each other only text messages")
    }
}

fn local_presence(presence: Stanza) -> Route {
    let head = &presence.head;
    if head.to.is_none() && (head.type_ == PresenceType::Available || head.type_ == PresenceType::Unavailable) {
        Route::Presence(presence)
    } else if head.type_ == PresenceType::Subscribe {
        refuse(head, Condition::ServiceUnavailable, "this server offers only group chat, and has no contact lists")
    } else {
        Route::Handled(None)
    }
}

fn local_iq(mut iq: Stanza, login: &Login, settings: &Settings) -> Route {
    let head = &iq.head;
    if head.type_.is_iq_response() {
        return Route::Response(iq);
    }
    let Some(payload) = iq.content.iter().next() else { return Route::Handled(None) };
    let is_for_server = head.to.as_ref().is_some_and(|to| to.as_str() == &*settings.domain);
    let is_for_own_account = head.to.as_ref().is_none_or(|to| *to == login.account);
    if is_for_server || is_for_own_account {
        match (payload.name, payload.ns) {
            // There is nothing to copy (XEP-0280), because rooms and conversations write to each session. Some
            // clients enable carbons without service discovery, and display the error if that fails.
            ("ping", ns::PING) | ("session", LEGACY_SESSION) | ("enable" | "disable", ns::CARBONS) => {
                return result(head, None);
            }
            ("bind", xmpp_parsers::ns::BIND) => {
                return refuse(head, Condition::NotAllowed, "this stream already has a resource");
            }
            _ => {}
        }
    }
    if is_for_server && settings.files.is_some() && upload::request(&iq).is_some() {
        return Route::Account(iq);
    }
    if is_for_server {
        return server_iq(head, &payload, login, settings);
    }
    if head.to.as_ref().is_some_and(Jid::is_full) {
        return refuse(head, Condition::ServiceUnavailable, "clients can reach each other only inside a room");
    }
    if login.room.is_some() && !is_for_own_account {
        return refuse(head, Condition::ServiceUnavailable, "an invited guest can read profiles only through the room");
    }
    let is_subscription = is_for_own_account && subscription::is_request(&iq);
    iq.head.to.get_or_insert_with(|| login.account.clone().into());
    if is_subscription { Route::Subscription(iq) } else { Route::Account(iq) }
}

fn is_for_upload_service(head: &Head, settings: &Settings) -> bool {
    let parent = head.to.as_ref().and_then(|to| to.as_str().strip_prefix(upload::SUBDOMAIN));
    head.type_.is_iq_request() && parent == Some(&*settings.domain)
}

/// The limits on uploads, if this user may upload.
fn offered_files<'a>(login: &Login, settings: &'a Settings) -> Option<&'a FilesConfig> {
    settings.files.as_ref().filter(|files| upload::is_allowed(files, &login.account))
}

fn upload_iq(iq: Stanza, login: &Login, settings: &Settings) -> Route {
    if upload::request(&iq).is_some() {
        return Route::Account(iq);
    }
    let is_disco = iq.head.type_ == IqType::Get && iq.content.has("query", ns::DISCO_INFO);
    match offered_files(login, settings) {
        Some(files) if is_disco => {
            disco_info(&iq.head, Identity::new("store", "file", "en", "Files"), &[ns::DISCO_INFO], Some(files))
        }
        _ => refuse(&iq.head, Condition::ServiceUnavailable, "this address only issues upload slots"),
    }
}

fn server_iq(head: &Head, payload: &ChildRef<'_>, login: &Login, settings: &Settings) -> Route {
    let files = offered_files(login, settings);
    let is_disco = head.type_ == IqType::Get && matches!(payload.ns, ns::DISCO_INFO | ns::DISCO_ITEMS);
    match (payload.ns, payload.attr("node").as_deref()) {
        _ if !is_disco => refuse(head, Condition::ServiceUnavailable, "this server offers only group chat"),
        (ns::DISCO_INFO, None) => {
            let features = [SERVER_FEATURES, crate::account::SERVER_FEATURES].concat();
            disco_info(head, Identity::new("server", "im", "en", "Warren"), &features, files)
        }
        (_, None) => {
            // go-sendxmpp reads the size limit from the last item.
            let uploads = files.and_then(|_| Jid::new(&format!("{}{}", upload::SUBDOMAIN, settings.domain)).ok());
            result(head, Some(disco_items(Jid::new(&settings.service).into_iter().chain(uploads))))
        }
        // Clients list the server's commands (XEP-0050) after login.
        (ns::DISCO_ITEMS, Some(ns::COMMANDS)) => result(head, Some(disco_items(None).attr("node", ns::COMMANDS))),
        (_, Some(_)) => refuse(head, Condition::ItemNotFound, "there is no such node"),
    }
}

fn disco_info(request: &Head, identity: Identity, features: &[&str], files: Option<&FilesConfig>) -> Route {
    let features = features.iter().map(|feature| (*feature).to_owned()).collect();
    let mut info = DiscoInfoResult { node: None, identities: vec![identity], features, extensions: Vec::new() };
    if let Some(files) = files {
        upload::advertise(&mut info, files);
    }
    result(request, Some(El::typed(info)))
}

fn disco_items(items: impl IntoIterator<Item = Jid>) -> El {
    El::ns("query", ns::DISCO_ITEMS)
        .children(items.into_iter().map(|jid| El::typed(Item { jid, node: None, name: None })))
}

fn result(request: &Head, payload: Option<El>) -> Route {
    Route::Handled(Some(iq_result(request, payload)))
}

/// The result for an IQ. Unlike [`warren_xmpp::result_reply`], it accepts a request without addresses.
pub(crate) fn iq_result(request: &Head, payload: Option<El>) -> Bytes {
    let mut writer = StanzaWriter::new(IqType::Result).id(request.id.as_deref());
    if let Some(to) = &request.to {
        writer = writer.from(to.as_str());
    }
    let template = payload.into_iter().fold(writer, StanzaWriter::el).finish();
    request.from.as_ref().map_or_else(|| template.bytes.clone(), |from| template.to(from))
}

fn refuse(head: &Head, condition: Condition, text: &str) -> Route {
    if head.type_ == PresenceType::Unavailable || head.type_ == MessageType::Headline {
        return Route::Handled(None);
    }
    let type_ = match condition {
        Condition::Forbidden => ErrorType::Auth,
        Condition::BadRequest => ErrorType::Modify,
        _ => ErrorType::Cancel,
    };
    Route::Handled(error_reply(head, None, type_, condition, Some(text)))
}
