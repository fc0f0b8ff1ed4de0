//! Who is on call (`docs/on-call.md`).
//!
//! The state is one [`HandOver`], which a record stores and which each room announces to its peers. The greatest wins,
//! so the sites agree after a partition or a rebuild, whatever retention or a moderator has removed from the log. The
//! logged message only informs people. It has no address, which would identify an occupant of an anonymous room.

mod names;

use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_alerts::Person;
use warren_federation::HandOver;
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, LogKind, RecordRow, Role, RoomRows, Row, UnixMs};
use warren_xmpp::ns::WARREN_ALERTS as NS;
use warren_xmpp::{Condition, Content, El, ErrorType, Head, MessageType, Stanza, StanzaWriter, ns};

pub(super) use self::names::name_of;
use super::message::{self, Precomputed};
use super::urgent::is_guest_of_any_site;
use super::{Feature, Incoming, alert, repeats, webhook};
use crate::command::{Error, OnCallSummary};
use crate::render::contains;
use crate::room::Room;
use crate::state::{Nick, RoomInfo, RoomView};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// The key of the record. It must never change.
const RECORD_KEY: &str = "on-call";
const COMMAND: &str = "/oncall";
/// The author of the hand-overs that no occupant makes. No webhook's name has an underscore.
const SERVICE_NAME: &str = "on_call";
const SERVICE_NICK: &str = "On call";
/// A peer's version may be this far ahead. The bound leaves room for a greater one.
const MAX_VERSION_LEAD: Duration = Duration::from_hours(1000 * 365 * 24);
const PRIMARY_UNREACHABLE: &str = "the room's primary site is unreachable: try again later";

type Refusal = (ErrorType, Condition, &'static str);

/// The person on call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OnCall {
    pub person: Person,
    pub name: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct OnCallState {
    latest: Option<HandOver>,
    /// This site has written a message for the present duty.
    has_logged: bool,
}

impl OnCallState {
    pub(super) fn restore(records: &[RecordRow]) -> Self {
        let record = records.iter().find(|record| &*record.key == RECORD_KEY);
        record.and_then(|record| ciborium::from_reader(&record.body[..]).ok()).unwrap_or_default()
    }

    pub(crate) fn current(&self, info: &RoomInfo) -> Option<OnCall> {
        let latest = self.latest.as_ref()?;
        Some(OnCall { person: alert::person(info, latest.user.as_ref()?), name: latest.name.clone() })
    }

    pub(crate) fn latest(&self) -> Option<&HandOver> {
        self.latest.as_ref()
    }

    fn is(&self, info: &RoomInfo, user: Option<&BareJid>) -> bool {
        self.current(info).map(|current| current.person.id) == user.map(|user| alert::person(info, user).id)
    }

    /// A hand-over that outdates every known one.
    fn next(&self, now: UnixMs, user: Option<BareJid>, name: String) -> HandOver {
        let after_latest = self.latest.as_ref().map(|latest| latest.version.plus(Duration::from_millis(1)));
        let version = now.max(after_latest.unwrap_or_default());
        HandOver { version, user, name, since: version }
    }

    fn to_row(&self) -> Row {
        let mut body = Vec::new();
        // Serialising plain data into a `Vec` cannot fail.
        let _ = ciborium::into_writer(self, &mut body);
        Row::Record(RecordRow { key: RECORD_KEY.into(), body })
    }
}

/// Stores a hand-over for which this site writes no message.
fn store(room: &mut Room, hand_over: HandOver) {
    let state = &mut room.features.on_call;
    state.has_logged &= state.latest.as_ref().is_some_and(|latest| latest.since == hand_over.since);
    state.latest = Some(hand_over);
    room.outbox.persist(state.to_row());
}

fn next(room: &Room, user: Option<BareJid>) -> HandOver {
    let name = user.as_ref().map_or_default(|user| name_of(room.view(), user));
    let state = &room.features.on_call;
    let mut hand_over = state.next(room.outbox.now().wall, user, name);
    if let Some(latest) = &state.latest
        && state.is(&room.info, hand_over.user.as_ref())
    {
        hand_over.since = latest.since;
    }
    hand_over
}

fn to_element(hand_over: &HandOver) -> El {
    let nick = hand_over.user.is_some().then_some(&hand_over.name);
    El::ns("on-call", NS).attr("v", hand_over.version.0.to_string()).attr_opt("nick", nick)
}

/// Stores a hand-over, and returns the content of its message.
fn apply(room: &mut Room, hand_over: HandOver) -> Content {
    let name = if hand_over.user.is_some() { &hand_over.name } else { "Nobody" };
    let content = Content::from_iter([El::new("body").text(&format!("{name} is on call.")), to_element(&hand_over)]);
    room.features.on_call = OnCallState { latest: Some(hand_over), has_logged: true };
    room.outbox.persist(room.features.on_call.to_row());
    content
}

/// Whom a user's message puts on call.
enum Request {
    Nobody,
    Author,
    Named(String),
}

impl Request {
    fn parse(content: &Content) -> Option<Self> {
        // With a version, the element is a copy of the room's own, as from a bridge.
        if let Some(element) = content.find("on-call", NS).filter(|element| element.attr("v").is_none()) {
            return Some(element.attr("name").map_or(Self::Nobody, |name| Self::of_argument(&name)));
        }
        if !contains(content.bytes(), COMMAND.as_bytes()) {
            return None;
        }
        let body = content.find("body", ns::CLIENT)?.text();
        let argument = body.trim().strip_prefix(COMMAND)?;
        argument.chars().next().is_none_or(char::is_whitespace).then(|| Self::of_argument(argument))
    }

    fn of_argument(argument: &str) -> Self {
        match argument.trim() {
            word if word.eq_ignore_ascii_case("nobody") => Self::Nobody,
            word if word.eq_ignore_ascii_case("me") => Self::Author,
            name => Self::Named(name.to_owned()),
        }
    }

    fn resolve(self, view: RoomView<'_>, author: &Jid) -> Result<Option<BareJid>, Refusal> {
        let user = author.to_bare();
        let has_voice = view.occupants.by_jid(author).is_some_and(|occupant| occupant.role >= Role::Participant);
        // Nobody needs an affiliation in an open room, where the site's own people are the members.
        let is_member = view.affiliation(&user) >= Affiliation::Member || view.info.site().is_home_user(author);
        if !has_voice || !is_member || is_guest_of_any_site(author) {
            let text = "only members who can write here may change who is on call: ask one of them";
            return Err((ErrorType::Auth, Condition::Forbidden, text));
        }
        match self {
            Self::Nobody => Ok(None),
            Self::Author => Ok(Some(user)),
            Self::Named(name) if name.is_empty() => {
                Err((ErrorType::Modify, Condition::BadRequest, "write /oncall @NAME, /oncall me or /oncall nobody"))
            }
            Self::Named(name) => names::find_for_occupant(view, author, &name).map(Some).ok_or((
                ErrorType::Modify,
                Condition::ItemNotFound,
                "no member of this room has that name: write /oncall and the name that the room shows for them",
            )),
        }
    }
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let Some(nick) = incoming.sender.as_ref() else { return false };
    if !incoming.is(MessageType::Groupchat) || incoming.nick.is_some() {
        return false;
    }
    let Stanza { head, content, .. } = incoming.stanza;
    let Some(request) = Request::parse(content).filter(|_| !is_conversation(room.info.jid())) else { return false };
    let author = &incoming.from;
    let content = message::disambiguate(&message::sanitize_message(content));
    let digest = repeats::digest(room, author, head, &content);
    if digest.is_some_and(|it| repeats::answer_if_logged(room, it, (head, &content), author, LogKind::Message)) {
        return true;
    }
    match request.resolve(room.view(), author) {
        Err((type_, condition, text)) => room.outbox.refuse(head, type_, condition, text),
        Ok(_) if webhook::refuses_messages(room) => {
            room.outbox.refuse(head, ErrorType::Wait, Condition::RemoteServerTimeout, PRIMARY_UNREACHABLE);
        }
        Ok(user) => {
            let hand_over = next(room, user);
            let content = apply(room, hand_over).concat(&content.filter(|child| child.is("origin-id", ns::SID)));
            send(room, head, content, author, nick, Precomputed { digest, ..Precomputed::default() });
        }
    }
    true
}

/// Logs and publishes a message that the room has written for `author`.
pub(super) fn send(room: &mut Room, head: &Head, content: Content, author: &Jid, nick: &Nick, known: Precomputed) {
    if room.info.is_replica() {
        let stanza = Stanza::new(head.clone(), content);
        room.federation().sequence().forward_to_primary(stanza, author, nick, LogKind::Message);
    } else {
        let logged = message::log_local_message(room, (head, &content), author, nick, LogKind::Message, known);
        message::publish(room, &logged, &content);
    }
}

/// The address under which the room writes a message that it shares. Like a webhook, that author is never present.
pub(super) fn service_author(info: &RoomInfo, name: &str) -> Option<Jid> {
    let site = info.site();
    let domain = site.direct_domain.as_ref().or(site.home_domains.first()).unwrap_or(&site.domain);
    Jid::new(&format!("{}{name}@{domain}/webhook", webhook::LOCALPART_PREFIX)).ok()
}

/// Applies a hand-over that no occupant has made.
fn apply_for_service(room: &mut Room, hand_over: HandOver) {
    let content = apply(room, hand_over);
    if let Some(author) = service_author(&room.info, SERVICE_NAME) {
        let head = Head::new(MessageType::Groupchat);
        send(room, &head, content, &author, &Nick::from(SERVICE_NICK), Precomputed::default());
    }
}

pub(super) fn summary(room: &Room) -> Option<OnCallSummary> {
    let OnCall { person, name } = room.features.on_call.current(&room.info)?;
    Some(OnCallSummary { user: person.jid, name })
}

/// Puts the person with this user name on call, or nobody.
pub(super) fn hand_over(room: &mut Room, name: Option<&str>) -> Result<(), Error> {
    let address = room.info.jid();
    if is_conversation(address) {
        return Err(Error::Invalid(format!("{address} is a private conversation: choose a room")));
    }
    let unknown = || {
        Error::Invalid(format!(
            "this site knows no member of {address} with that user name: check the name, and that the person has \
             logged in once"
        ))
    };
    let user = name.map(|name| names::find_account(room.view(), name).ok_or_else(unknown)).transpose()?;
    if webhook::refuses_messages(room) {
        return Err(Error::Unavailable(PRIMARY_UNREACHABLE.to_owned()));
    }
    let hand_over = next(room, user);
    if room.features.on_call.is(&room.info, hand_over.user.as_ref()) {
        // A scheduler's confirmation needs no message, but outdates a hand-over on a site that is unreachable.
        store(room, hand_over);
    } else {
        apply_for_service(room, hand_over);
    }
    Ok(())
}

/// Merges the hand-over that a peer has announced.
pub(crate) fn merge(room: &mut Room, announced: &HandOver) {
    if announced.version > room.outbox.now().wall.plus(MAX_VERSION_LEAD) {
        return;
    }
    let state = &room.features.on_call;
    let is_other_person = !state.is(&room.info, announced.user.as_ref());
    let latest = state.latest.as_ref();
    if latest.is_some_and(|latest| latest >= announced) {
        return;
    }
    // A confirmation has no message, so the newest one would name the person whom this site has put on call.
    if is_other_person && state.has_logged && latest.is_some_and(|latest| latest.since > announced.since) {
        return apply_for_service(room, announced.clone());
    }
    store(room, announced.clone());
    if is_other_person {
        let change = StanzaWriter::new(MessageType::Groupchat).from(room.info.jid().as_str());
        let change = change.el(to_element(announced)).finish();
        room.broadcast(None, change);
    }
}

/// Ends the duty of a user who is being erased.
pub(super) fn erase(room: &mut Room, user: &BareJid) {
    if room.features.on_call.is(&room.info, Some(user)) {
        let hand_over = next(room, None);
        apply_for_service(room, hand_over);
    }
}

/// The same for a stored room. `is_of_equal_site` is whether the room is shared with equal sites, and the user belongs
/// to one of them.
pub fn erased_on_call_row(rows: &RoomRows, user: &BareJid, is_of_equal_site: bool, now: UnixMs) -> Option<Row> {
    let state = OnCallState::restore(&rows.records);
    let current = state.latest.as_ref()?.user.as_ref()?;
    let is_user = current == user || is_of_equal_site && current.node() == user.node();
    let latest = state.next(now, None, String::new());
    is_user.then(|| OnCallState { latest: Some(latest), has_logged: false }.to_row())
}
