//! The features of a room, one file each, joined by one ordered list.
//!
//! A stanza is offered to each feature in the order of [`ALL`]; the first that takes it ends the
//! matter. The order is part of the meaning: who asks to enter is first told of a ban, then of
//! membership, then of the password, then of the nick (all in `join`); a subject is looked at before
//! an ordinary message.

pub(crate) mod activity;
mod admin;
pub(crate) mod affiliation;
pub(crate) mod affiliation_versions;
pub(crate) mod archive;
mod archive_query;
mod bounce;
mod config;
pub(crate) mod create;
mod destroy;
mod disco;
pub(crate) mod fast_reconnect;
mod grace;
mod hats;
pub(crate) mod invite;
mod iq;
pub(crate) mod join;
pub(crate) mod join_rate;
pub(crate) mod leave;
pub(crate) mod message;
pub(crate) mod moderate;
pub(crate) mod news;
pub(crate) mod nick;
pub(crate) mod notify;
mod notify_preference;
pub(crate) mod passing;
mod ping;
mod presence;
mod presence_broadcast;
mod private;
mod register;
pub(crate) mod retract;
mod role;
mod self_ping;
mod service;
pub(crate) mod settings;
mod subject;
pub(crate) mod vcard;
mod voice_request;

use jid::Jid;
use warren_xmpp::{ChildRef, Condition, Content, ErrorType, IqType, Kind, MessageType, Stanza, StanzaType, ns};

pub(crate) use admin::MAX_REASON_CHARS;
pub(crate) use disco::{conference_info, disco_node};
pub use iq::non_occupant_error;
pub(crate) use message::cleaned_message;
pub use moderate::{Moderation, moderation};
pub(crate) use passing::is_passing;
pub(crate) use private::NOT_ALLOWED as NO_PRIVATE_MESSAGES;
pub(crate) use subject::is_subject as subject_only;

use crate::render::contains;
use crate::room::Room;
use crate::state::Nick;

/// A stanza from a user, with what every feature wants to know of it.
pub(crate) struct Incoming<'a> {
    pub stanza: &'a Stanza,
    /// Who sent it; the transport vouches for it.
    pub from: Jid,
    /// The nick it is addressed to; `None`: the room.
    pub nick: Option<Nick>,
    /// The sender's own nick; `None`: not an occupant.
    pub sender: Option<Nick>,
}

impl Incoming<'_> {
    pub(crate) fn kind(&self) -> Kind {
        self.stanza.head.kind()
    }

    /// Whether the stanza has this kind and type.
    pub(crate) fn is(&self, type_: impl Into<StanzaType>) -> bool {
        self.stanza.head.type_ == type_.into()
    }

    /// Whether the stanza is an IQ of this type with this payload.
    pub(crate) fn is_iq(&self, type_: IqType, name: &str, ns: &str) -> bool {
        self.is(type_) && self.stanza.content.has(name, ns)
    }

    /// Whether the stanza is an IQ of type `get` or `set`.
    pub(crate) fn is_request(&self) -> bool {
        self.stanza.head.type_.is_iq_request()
    }
}

/// One feature.
pub(crate) struct Feature {
    /// What disco#info of a room lists for it.
    pub vars: &'static [&'static str],
    /// Takes the stanza (true), or leaves it to the next.
    pub handle: fn(&mut Room, &Incoming<'_>) -> bool,
}

/// All features, in order.
pub(crate) const ALL: &[Feature] = &[
    bounce::FEATURE,
    service::FEATURE,
    subject::FEATURE,
    message::FEATURE,
    private::FEATURE,
    invite::FEATURE,
    voice_request::FEATURE,
    leave::FEATURE,
    nick::FEATURE,
    presence::FEATURE,
    join::FEATURE,
    self_ping::FEATURE,
    iq::FEATURE,
    archive::FEATURE,
    moderate::FEATURE,
    admin::FEATURE,
    destroy::FEATURE,
    settings::FEATURE,
    register::FEATURE,
    vcard::FEATURE,
    ping::FEATURE,
    notify_preference::FEATURE,
    hats::FEATURE,
    disco::FEATURE,
];

/// Offers the stanza to each feature; what none takes is refused if it may be.
pub(crate) fn dispatch(room: &mut Room, incoming: &Incoming<'_>) {
    if ALL.iter().any(|feature| (feature.handle)(room, incoming)) {
        return;
    }
    let head = &incoming.stanza.head;
    match head.kind() {
        Kind::Iq if incoming.is_request() => {
            room.refuse(head, ErrorType::Cancel, Condition::ServiceUnavailable, "the room does not know this request");
        }
        Kind::Message if !incoming.is(MessageType::Headline) && !incoming.stanza.content.is_empty() => {
            room.refuse(head, ErrorType::Modify, Condition::BadRequest, "to speak in the room, send type='groupchat'");
        }
        _ => {}
    }
}

/// What others believe since a room or a server has said it: who somebody is, who has written what, what was removed,
/// what is in an archive, which voice is asked for.
pub(crate) fn is_for_rooms_to_say(child: &ChildRef<'_>) -> bool {
    let speaks_of = |what: &str| contains(child.bytes, what.as_bytes());
    match child.ns {
        ns::FMUC | ns::WARREN_FMUC | ns::OCCUPANT_ID | ns::PRESENCE_SESSION | ns::HATS | ns::ADDRESSES | ns::MAM => {
            true
        }
        // Whoever it names: which rooms are or will be nodes of the set is not known here, and what a client says must
        // not become a message's identity elsewhere. An origin-id stays.
        ns::SID => child.name == "stanza-id",
        // What is left is the wish that there be none.
        ns::CARBONS => child.name != "private",
        ns::RETRACT => child.name == "retracted" || speaks_of(ns::MODERATE),
        ns::FASTEN => speaks_of(ns::MODERATE_0),
        ns::DATA_FORMS => speaks_of(ns::MUC_REQUEST),
        other => other.starts_with(ns::MUC),
    }
}

/// Bytes of what an occupant says of itself. All of it goes to everybody who joins.
pub const MAX_PRESENCE: usize = 8 << 10;

/// What a user's presence keeps on its way to others: what is not the room's to say (XEP-0045 17.3), as far as it fits.
pub(crate) fn cleaned_presence(content: &Content) -> Content {
    let mut left = MAX_PRESENCE;
    content.filter(|child| {
        let passes = !is_for_rooms_to_say(child)
            && !matches!(child.ns, ns::DELAY | ns::LEGACY_DELAY | ns::SID)
            && !child.is("error", ns::CLIENT)
            && child.bytes.len() <= left;
        left -= if passes { child.bytes.len() } else { 0 };
        passes
    })
}
