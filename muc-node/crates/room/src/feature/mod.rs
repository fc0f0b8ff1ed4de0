//! The features of a room, one per file, and the dispatch of user stanzas to them.
//!
//! A stanza is offered to each feature in the order of [`ALL`], until one handles it. The order matters: for example,
//! `subject` must see a groupchat message before `message` does.

pub(crate) mod acknowledgement;
pub(crate) mod activity;
mod admin;
pub(crate) mod affiliation;
pub(crate) mod affiliation_versions;
pub(crate) mod alert;
pub(crate) mod anonymity;
pub(crate) mod archive;
pub(crate) mod blocking;
mod bounce;
pub(crate) mod change_notices;
pub(crate) mod command;
pub(crate) mod config;
pub mod conversation;
pub(crate) mod create;
pub(crate) mod delivery;
pub(crate) mod destroy;
mod disco;
mod dismissal;
pub(crate) mod erase;
pub(crate) mod erased_users;
pub(crate) mod fast_reconnect;
pub(crate) mod grace;
pub(crate) mod groups;
pub(crate) mod hats;
pub(crate) mod heartbeat;
pub(crate) mod invite;
mod iq;
pub(crate) mod join;
pub(crate) mod leave;
pub(crate) mod members;
mod mention_all;
pub(crate) mod message;
pub(crate) mod moderate;
pub(crate) mod nick;
pub(crate) mod notify;
mod notify_preference;
pub(crate) mod on_call;
mod outsiders;
pub(crate) mod oversight;
mod page_button;
pub(crate) mod pending_joins;
mod people;
mod ping;
pub(crate) mod presence;
mod presence_broadcast;
pub(crate) mod private;
pub(crate) mod push;
mod register;
pub(crate) mod remote_owner;
pub(crate) mod repeats;
pub(crate) mod retract;
pub(crate) mod role;
mod self_ping;
mod service;
pub(crate) mod service_ban;
pub(crate) mod service_settings;
pub(crate) mod settings;
mod sites;
pub(crate) mod strangers;
mod subject;
pub(crate) mod transient;
mod unread;
pub(crate) mod urgent;
mod vcard;
mod voice_request;
pub(crate) mod webhook;

use std::sync::Arc;
use std::time::Duration;

use jid::Jid;
use warren_model::gcra::Gcra;
use warren_model::{Now, RecordRow};
use warren_xmpp::{ChildRef, Condition, Content, ErrorType, IqType, Kind, MessageType, Stanza, StanzaType, ns};

use crate::attachment::UploadChecks;
use crate::ids::MessageDigest;
use crate::render::contains;
use crate::room::Room;
use crate::state::{DecodedRow, Nick, Occupants, Outbox, RoomInfo};

pub(crate) use admin::MAX_REASON_CHARS;
pub use disco::{conference_info, disco_node};
pub use iq::non_occupant_error;
pub(crate) use message::sanitize_message;
pub use moderate::{Moderation, moderation_notice};
pub(crate) use moderate::{foreign_moderator_id, foreign_occupant_id};
pub use push::Paged;
pub(crate) use subject::is_subject as subject_only;
pub use transient::is_transient_message;

/// The state that features keep between stanzas. Each field is used by the module that defines its type.
#[derive(Debug, Default)]
pub(crate) struct FeatureState {
    pub(crate) alerts: alert::Alerts,
    anonymity_scan: anonymity::Scan,
    archive: archive::Archive,
    dismissals: dismissal::Dismissals,
    erased_users: erased_users::ErasedUsers,
    grants: groups::Grants,
    pub(crate) heartbeats: heartbeat::Heartbeats,
    invitations: invite::Invitations,
    pub(crate) members: members::MemberList,
    mention_all_rates: urgent::UrgentRates,
    nick_rate: nick::NickRate,
    notifier: notify::Notifier,
    pub(crate) on_call: on_call::OnCallState,
    oversight: oversight::RecentNotices,
    pending_joins: pending_joins::PendingJoins,
    pending_notices: change_notices::PendingNotices,
    people_requests: Gcra,
    private_messages: private::PrivateMessenger,
    pub(crate) push: push::PushState,
    reconnects: fast_reconnect::Reconnects,
    repeats: repeats::Repeats,
    retractions: retract::Retractions,
    pub(crate) upload_checks: UploadChecks,
    urgent_rates: urgent::UrgentRates,
    vcard: vcard::Vcard,
}

impl FeatureState {
    /// The state of a room that was just loaded. `messages` are its newest messages.
    pub(crate) fn restore(
        vcard: Vec<u8>,
        records: &[RecordRow],
        messages: &[Arc<DecodedRow>],
        info: &RoomInfo,
        now: Now,
    ) -> Self {
        Self {
            vcard: vcard.into(),
            dismissals: dismissal::Dismissals::restore(records),
            erased_users: erased_users::ErasedUsers::restore(records),
            alerts: alert::Alerts::restore(records, now),
            on_call: on_call::OnCallState::restore(records),
            heartbeats: heartbeat::Heartbeats::restore(records, now),
            push: push::PushState::restore(records),
            repeats: repeats::Repeats::restore(records, messages, info),
            retractions: retract::Retractions::restore(records, messages, info),
            ..Self::default()
        }
    }

    /// Passes a new room log row to the features that follow the log.
    pub(crate) fn on_append(
        &mut self,
        logged: &Arc<DecodedRow>,
        digest: Option<MessageDigest>,
        info: &RoomInfo,
        outbox: &mut Outbox,
    ) {
        self.repeats.on_append(logged, digest, info, outbox);
        self.retractions.on_append(logged, info, outbox);
        self.reconnects.on_append(logged);
        self.members.on_append(&logged.row);
    }

    /// The earliest time at which the room can answer a rate-limited join, start a queued archive query, notify of
    /// late mentions, delete a hidden text or send a pulse.
    pub(crate) fn deadline(&self, outbox: &Outbox) -> Option<Duration> {
        self.pending_joins
            .deadline(outbox)
            .into_iter()
            .chain(self.archive.deadline())
            .chain(self.heartbeats.deadline())
            .chain(self.notifier.deadline())
            .chain(self.retractions.deadline(outbox.now()))
            .min()
    }

    /// Whether a join that resumes a session (XEP-0311) is waiting for the store to return the log rows that its client
    /// missed.
    pub(crate) fn is_resuming_join(&self) -> bool {
        self.reconnects.is_reading()
    }

    pub(crate) fn is_scanning_log(&self) -> bool {
        self.anonymity_scan.is_running()
    }

    pub(crate) fn pending_joins(&self) -> &pending_joins::PendingJoins {
        &self.pending_joins
    }
}

/// A stanza from a user, with its sender and addressee resolved.
pub(crate) struct Incoming<'a> {
    pub stanza: &'a Stanza,
    /// The sender's real JID, which the transport has authenticated.
    pub from: Jid,
    /// The nick that the stanza is addressed to, or `None` if it is addressed to the room.
    pub nick: Option<Nick>,
    /// The sender's nick, or `None` if the sender is not an occupant.
    pub sender: Option<Nick>,
}

impl<'a> Incoming<'a> {
    pub(crate) fn new(stanza: &'a Stanza, from: Jid, occupants: &Occupants) -> Self {
        let nick = stanza.head.to.as_ref().and_then(|to| to.resource()).map(|nick| nick.as_str().into());
        Self { stanza, nick, sender: occupants.nick_of(&from).cloned(), from }
    }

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

/// A stanza handler and the protocol features that it implements.
pub(crate) struct Feature {
    /// The feature names that the room advertises in disco#info.
    pub vars: &'static [&'static str],
    /// Returns true if it handled the stanza, and false to pass it to the next feature.
    pub handle: fn(&mut Room, &Incoming<'_>) -> bool,
}

/// All features, in dispatch order.
pub(crate) const ALL: &[Feature] = &[
    bounce::FEATURE,
    service::FEATURE,
    conversation::FEATURE,
    service_ban::FEATURE,
    strangers::FEATURE,
    subject::FEATURE,
    on_call::FEATURE,
    message::FEATURE,
    private::FEATURE,
    remote_owner::FEATURE,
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
    sites::FEATURE,
    alert::FEATURE,
    people::FEATURE,
    members::FEATURE,
    delivery::FEATURE,
    notify_preference::FEATURE,
    hats::FEATURE,
    disco::FEATURE,
];

/// Answers a request or a message that no feature has handled with an error. Any other stanza is dropped.
pub(crate) fn refuse_unhandled(outbox: &mut Outbox, incoming: &Incoming<'_>) {
    let head = &incoming.stanza.head;
    match head.kind() {
        Kind::Iq if incoming.is_request() => {
            outbox.refuse(
                head,
                ErrorType::Cancel,
                Condition::ServiceUnavailable,
                "the room does not support this request",
            );
        }
        Kind::Message if !incoming.is(MessageType::Headline) && !incoming.stanza.content.is_empty() => {
            outbox.refuse(
                head,
                ErrorType::Modify,
                Condition::BadRequest,
                "to speak in the room, send type='groupchat'",
            );
        }
        _ => {}
    }
}

/// Whether only a room or a server may generate this element. Clients trust such elements for identities, authorship,
/// moderation, archive results and voice requests, so users must not be able to forge them.
pub(crate) fn is_reserved_element(child: &ChildRef<'_>) -> bool {
    let contains_ns = |namespace: &str| contains(child.bytes, namespace.as_bytes());
    match child.ns {
        ns::FMUC
        | ns::WARREN_FMUC
        | ns::WARREN_FILES
        | ns::OCCUPANT_ID
        | ns::PRESENCE_SESSION
        | ns::HATS
        | ns::ADDRESSES
        | ns::MAM => true,
        // Every `stanza-id` is reserved, even one whose `by` attribute names another room. That room may be federated
        // with this one, now or later, and could then accept the forged id as the message's id. Users may still send
        // `origin-id`.
        ns::SID => child.name == "stanza-id",
        // `<private/>` is not reserved, because senders use it to opt out of carbon copies.
        ns::CARBONS => child.name != "private",
        ns::RETRACT => child.name == "retracted" || contains_ns(ns::MODERATE),
        ns::FASTEN => contains_ns(ns::MODERATE_0),
        ns::DATA_FORMS => contains_ns(ns::MUC_REQUEST),
        other => other.starts_with(ns::MUC),
    }
}

/// The size limit of an occupant's presence content. It is needed because every joining client receives that content.
pub const MAX_PRESENCE_BYTES: usize = 8 << 10;

/// Removes the elements that a user may not broadcast in a presence (XEP-0045 17.3), and those that do not fit into
/// [`MAX_PRESENCE_BYTES`].
pub(crate) fn sanitize_presence(content: &Content) -> Content {
    let mut remaining = MAX_PRESENCE_BYTES;
    content.filter(|child| {
        let passes = !is_reserved_element(child)
            && !matches!(child.ns, ns::DELAY | ns::LEGACY_DELAY | ns::SID)
            && !child.is("error", ns::CLIENT)
            && child.bytes.len() <= remaining;
        remaining -= if passes { child.bytes.len() } else { 0 };
        passes
    })
}
