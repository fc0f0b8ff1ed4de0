//! A private conversation: a hidden room of two members (docs/internals/design/0014-conversations.md).
//!
//! The room knows its members by address. The account service has already checked each stanza against the accounts that
//! now have those addresses, and against their blocklists.

use data_encoding::BASE32_NOPAD;
use jid::{BareJid, Jid, NodeRef};
use sha2::{Digest, Sha256};
use warren_model::conversation::{HASH_CHARS, PREFIX, is_conversation};
use warren_model::{Affiliation, Anonymity, LogKind, Now, PrivateMessages, Role, RoomConfig, Seq, UserCreated};
use warren_xmpp::{Condition, Content, El, ErrorType, Head, MessageType, PresenceType, Stanza, ns};

use super::{Feature, Incoming, alert, create, is_transient_message, message, repeats, retract, subject, urgent};
use crate::attachment;
use crate::federation::conversation::creating_neighbour;
use crate::io::Site;
use crate::room::Room;
use crate::state::{Nick, RoomView};

pub use crate::federation::conversation::{
    Arrival, CopyState, Verdict, is_between_copies, message_to_resend, refusal_without_copy,
};

pub(super) const FEATURE: Feature = Feature { vars: &[], handle };

/// The error text for everybody but the two members. It does not reveal whether the conversation exists.
pub const NOT_A_MEMBER: &str = "this address is reserved for a private conversation of which you are not a member";

/// The addresses that a conversation of two users can have, in the order of their use. The users get the next one if
/// one of their accounts has been replaced, or if a room already has the address.
pub fn addresses<'a>(mut users: [&'a BareJid; 2], service: &'a str) -> impl Iterator<Item = BareJid> {
    users.sort_by_key(|user| user.as_str());
    (0..=u8::MAX).filter_map(move |generation| {
        let hash = BASE32_NOPAD.encode(&Sha256::digest(format!("{} {} {generation}", users[0], users[1])));
        BareJid::new(&format!("{PREFIX}{}@{service}", hash[..HASH_CHARS].to_lowercase())).ok()
    })
}

/// The stanza with which `session` creates the room of its conversation. A room that exists ignores it.
pub fn creation_request(session: &Jid, room: &BareJid, with: &BareJid) -> Stanza {
    let head = Head { from: Some(session.clone()), to: Some(room.clone().into()), ..Head::new(MessageType::Headline) };
    let request = El::ns("conversation", ns::WARREN_CONVERSATIONS).attr("with", with.as_str());
    Stanza::new(head, Content::empty().with(request))
}

/// If `content` is a retraction, returns it without anything that a person would read. In this form, it passes even if
/// its author may not write, so that an author can always take back a message and its files.
pub fn bare_retraction(content: &Content) -> Option<Content> {
    Some(Content::from_iter([El::ns("retract", ns::RETRACT).attr("id", retract::target(content)?)]))
}

/// The user or the other site's copy that creates a conversation with this stanza, if it may.
pub(super) fn creator(stanza: &Stanza, site: &Site) -> Option<BareJid> {
    requested_members(stanza, site).map(|[sender, _]| sender).or_else(|| creating_neighbour(stanza, site))
}

/// The sender and the other member, if `stanza` is a [`creation_request`] for an address of these two.
fn requested_members(stanza: &Stanza, site: &Site) -> Option<[BareJid; 2]> {
    let request = stanza.content.find("conversation", ns::WARREN_CONVERSATIONS)?;
    let sender = stanza.head.from.as_ref()?.to_bare();
    let with = BareJid::new(&request.attr("with")?).ok()?;
    let room = stanza.head.to.as_ref()?;
    let is_valid = site.is_home_user(&sender) && addresses([&sender, &with], &site.domain).any(|own| *room == own);
    is_valid.then_some([sender, with])
}

/// The configuration of a new conversation.
pub fn initial_config(room: &BareJid, starter: BareJid, site: &Site, now: Now) -> RoomConfig {
    let mut config = create::user_created_config(room, starter, site, now);
    config.members_only = true;
    config.anonymity = Anonymity::NonAnonymous;
    config.owners.hidden = true;
    config.owners.private_messages = PrivateMessages::Nobody;
    let creation = config.owners.user_created.unwrap_or_default();
    config.owners.user_created = Some(UserCreated { by: None, provisional: false, locked: None, ..creation });
    config
}

/// The name under which `member` sees a conversation. `None` for any other room.
pub(super) fn name_for<'a>(view: RoomView<'a>, member: &BareJid) -> Option<&'a str> {
    if !is_conversation(view.info.jid()) {
        return None;
    }
    let other = &view.affiliations.iter().find(|row| row.jid != *member)?.jid;
    Some(if other.domain() == member.domain() { other.node()?.as_str() } else { other.as_str() })
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if !is_conversation(room.info.jid()) || incoming.sender.is_some() || incoming.is(PresenceType::Unavailable) {
        return false;
    }
    if room.log.head() == Seq(0)
        && room.affiliations.is_empty()
        && let Some(members) = requested_members(incoming.stanza, room.info.site())
    {
        room.federation().conversation().start_conversation(members);
    }
    if room.affiliation(&incoming.from.to_bare()) < Affiliation::Member {
        room.outbox.refuse(&incoming.stanza.head, ErrorType::Auth, Condition::Forbidden, NOT_A_MEMBER);
        return true;
    }
    // The account service does not check responses.
    if !incoming.stanza.head.type_.is_iq_response() && !incoming.stanza.head.type_.is_error() {
        room.federation().conversation().claim_conversation();
    }
    incoming.is(MessageType::Groupchat) && incoming.nick.is_none() && post_without_joining(room, incoming)
}

/// Logs the message of a member whose client is not in the room. Returns false if only an occupant may send it.
fn post_without_joining(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    let Incoming { stanza, from, .. } = incoming;
    let content = message::disambiguate(&message::sanitize_message(&stanza.content));
    if is_transient_message(&content) || subject::is_subject(&content) {
        return false;
    }
    let parts = (&stanza.head, &content);
    let digest = repeats::digest(room, from, &stanza.head, &content);
    if digest.is_some_and(|digest| repeats::answer_if_logged(room, digest, parts, from, LogKind::Message)) {
        return true;
    }
    if retract::corrects_removed_message(room, from, &content) {
        room.outbox.refuse(&stanza.head, ErrorType::Cancel, Condition::ItemNotFound, retract::CORRECTION_REFUSED);
        return true;
    }
    if let Err((kind, condition, text)) = attachment::check_uploads(room.view(), from, &content, Some(LogKind::Message))
    {
        room.outbox.refuse(&stanza.head, kind, condition, text);
        return true;
    }
    let nick = nick_of(room.view(), &from.to_bare());
    let content = urgent::apply_policy(room, from, Role::Participant, content);
    let content = match alert::stamp(room, from, content, LogKind::Message) {
        Ok(content) => content,
        Err((kind, condition, text)) => {
            room.outbox.refuse(&stanza.head, kind, condition, text);
            return true;
        }
    };
    let known = message::Precomputed { digest, ..Default::default() };
    let logged = message::log_local_message(room, (&stanza.head, &content), from, &nick, LogKind::Message, known);
    message::publish(room, &logged, &content);
    true
}

/// The member's present or last nick, or else the user name.
fn nick_of(view: RoomView<'_>, member: &BareJid) -> Nick {
    if let Some(occupant) = view.occupants.of_account(member).next() {
        return occupant.nick.clone();
    }
    let last = view.affiliations.get(member).and_then(|row| row.last_nick.as_deref());
    let mut candidates = last.into_iter().chain(member.node().map(NodeRef::as_str));
    candidates.find(|nick| view.occupants.get(nick).is_none()).unwrap_or(member.as_str()).into()
}
