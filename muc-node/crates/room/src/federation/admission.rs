//! May this message of a peer enter the log? [`admit`] decides that for every route, and changes nothing.
//!
//! The caller has already dropped duplicates. It passes each refusal to [`report`], and then acts on the reason: the
//! sequence holds a message of an author who is not vouched for, and a comparison logs a tombstone for a removed one.

use jid::{BareJid, Jid};
use warren_federation::archive::key_of;
use warren_federation::ids::{may_be_issued_by, short_form};
use warren_federation::{PeeringEvent, Privileges, Refusal};
use warren_model::{RemoteModeration, Role, UnixMs};
use warren_xmpp::Content;

use super::{Topology, presence};
use crate::feature::alert::needs_no_voice;
use crate::feature::blocking::blocks;
use crate::feature::{Moderation, retract, sanitize_message};
use crate::io::Effect;
use crate::room::Room;
use crate::state::Outbox;

/// A message that a peer offers to the room.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub peer: &'a BareJid,
    pub route: Route,
    pub kind: Kind<'a>,
    /// The room that has issued the message's stanza id, and that id.
    pub stanza_id: Option<(&'a BareJid, &'a str)>,
    /// The stanza's `id` attribute.
    pub client_id: Option<&'a str>,
    /// `None` if the peer itself is the author.
    pub author: Option<&'a Jid>,
    pub sent_at: UnixMs,
    pub content: &'a Content,
}

#[derive(Clone, Copy)]
pub(super) enum Route {
    /// The peering's sequence, or an early copy.
    Live {
        /// The verdict of a private conversation's recipient.
        is_declined: bool,
    },
    /// The primary room has sent back a message that this replica has already checked.
    Reflection,
    /// A comparison of archives.
    Comparison(Bounds),
}

/// What a comparison may take from its source.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(super) struct Bounds {
    /// A recovery trusts the source with the entries of any author.
    pub is_trusted: bool,
    /// The room has lost nothing since the entry's time, so it knows that it has never refused the entry.
    pub is_intact: bool,
    /// Retention has deleted the messages before this time, or would have.
    pub retained_since: UnixMs,
    /// The log has had the message, at a position that retention has deleted.
    pub was_trimmed: bool,
    /// The message belongs to a destroyed room at this address.
    pub was_destroyed: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Kind<'a> {
    Message,
    Subject,
    Moderation(&'a Moderation),
    /// The placeholder for a removed or erased entry.
    Tombstone,
}

/// Returns the first reason for which the room refuses the message.
pub(super) fn admit(room: &Room, message: &Candidate<'_>) -> Result<(), Refusal> {
    match message.route {
        Route::Comparison(bounds) => check_age(room, message, bounds)?,
        Route::Live { .. } => refuse_if(was_destroyed(room, message), Refusal::Destroyed)?,
        Route::Reflection => {}
    }
    // The erasure comes first, because the room would otherwise hold the message of an author who is not vouched for.
    refuse_if(is_erased(room, message), Refusal::Erased)?;
    refuse_if(is_declined(room, message), Refusal::Declined)?;
    if let Kind::Moderation(moderation) = message.kind {
        return check_moderation(room, message, moderation);
    }
    if !matches!(message.route, Route::Reflection | Route::Comparison(Bounds { is_trusted: true, .. })) {
        check_author(room, message)?;
    }
    refuse_if(is_removed(room, message), Refusal::Removed)
}

/// Logs and counts a refusal.
pub(super) fn report(outbox: &mut Outbox, peer: &BareJid, reason: Refusal) {
    outbox.push(Effect::Peering(peer.clone(), PeeringEvent::Refused(reason)));
}

fn refuse_if(condition: bool, reason: Refusal) -> Result<(), Refusal> {
    if condition { Err(reason) } else { Ok(()) }
}

fn check_age(room: &Room, message: &Candidate<'_>, bounds: Bounds) -> Result<(), Refusal> {
    let is_from_peer = message.stanza_id.is_some_and(|(by, _)| by == message.peer);
    // If the peer's clock is ahead, the room has logged the message with an earlier time.
    let clock = room.federation.peering(message.peer).filter(|_| is_from_peer).map(|peering| peering.clock);
    let time = clock.map_or(message.sent_at, |clock| clock.to_local(message.sent_at).min(message.sent_at));
    let is_subject = matches!(message.kind, Kind::Subject);
    refuse_if(bounds.was_destroyed, Refusal::Destroyed)?;
    // Retention spares the current subject.
    let is_spared = is_subject && room.log.subject().is_none_or(|subject| subject.row.sent_at < message.sent_at);
    refuse_if((time < bounds.retained_since || bounds.was_trimmed) && !is_spared, Refusal::Expired)
}

/// A destruction ends the room's archive at the root, on an equal site, and in a hub's copies, which take older
/// messages only from the hub. Any other room still relays for the sites around it.
fn was_destroyed(room: &Room, message: &Candidate<'_>) -> bool {
    let Some((predecessor, (by, id))) = room.federation.predecessor.as_ref().zip(message.stanza_id) else {
        return false;
    };
    let shares = room.info.shares();
    let bypasses_hub = !shares.is_invited_copy() && shares.source().is_some_and(|hub| hub != message.peer);
    let is_root = room.info.policy().uplink_candidates().next().is_none();
    (is_root || room.info.config().has_equal_sites() || bypasses_hub)
        && room.federation.conversation.is_none()
        && predecessor.had(key_of(id, by))
}

fn is_erased(room: &Room, message: &Candidate<'_>) -> bool {
    let erasures = &room.peer_features.erasures;
    message.author.is_some_and(|author| match (message.route, message.kind) {
        (_, Kind::Moderation(_)) => false,
        (Route::Comparison(_), _) => erasures.covers(&author.to_bare(), message.sent_at),
        // In sequence, the request for an erasure follows the user's messages, unless it has taken another route.
        _ => erasures.has_overtaken(room.info.policy(), message.peer, author, message.sent_at),
    })
}

fn is_declined(room: &Room, message: &Candidate<'_>) -> bool {
    let is_blocked = |author| room.affiliations.iter().any(|member| blocks(&room.info, &member.jid, author));
    match message.route {
        Route::Live { is_declined, .. } => is_declined,
        Route::Reflection => false,
        Route::Comparison(_) => {
            room.federation.conversation.is_some()
                && (matches!(message.kind, Kind::Subject) || message.author.is_some_and(is_blocked))
        }
    }
}

fn check_moderation(room: &Room, message: &Candidate<'_>, moderation: &Moderation) -> Result<(), Refusal> {
    let peer = message.peer;
    let is_own = message.stanza_id.is_some_and(|(by, _)| by == room.info.jid());
    let is_ignored = room.info.remote_policy(peer).moderation == RemoteModeration::Ignore;
    let Route::Comparison(Bounds { is_trusted, is_intact, .. }) = message.route else {
        return refuse_if(is_ignored, Refusal::ModerationIgnored);
    };
    refuse_if(is_ignored && !is_own, Refusal::ModerationIgnored)?;
    let is_of_peer = short_form(&moderation.id).is_some() && may_be_issued_by(&moderation.id, peer);
    // The peer could send its own moderation in sequence just as well.
    let is_belated = is_intact && message.stanza_id.is_some_and(|(by, _)| by == peer);
    let may_supply =
        is_on_route(room, message) && (is_of_peer || is_belated || room.topology().is_relaying_source(peer));
    refuse_if(!is_trusted && !may_supply, Refusal::WrongRoute)
}

fn check_author(room: &Room, message: &Candidate<'_>) -> Result<(), Refusal> {
    let Candidate { peer, author, .. } = *message;
    refuse_if(!is_on_route(room, message), Refusal::WrongRoute)?;
    refuse_if(author.is_some_and(|author| !room.info.policy().may_vouch(peer, author)), Refusal::NotVouched)?;
    if matches!(message.kind, Kind::Tombstone) {
        return Ok(());
    }
    // A room's address can have an affiliation too.
    let author = author.unwrap_or(peer);
    let privileges = presence::remote_privileges(room.view(), peer, author, Privileges::default());
    let has_voice = privileges.map_err(|_| Refusal::NotAdmitted)?.role >= Role::Participant
        || needs_no_voice(room, author, &sanitize_message(message.content));
    refuse_if(!has_voice, Refusal::NoVoice)
}

fn is_on_route(room: &Room, message: &Candidate<'_>) -> bool {
    let topology = room.topology();
    match message.route {
        Route::Comparison(_) => {
            message.stanza_id.is_some_and(|(by, _)| topology.source_speaks_for(message.peer, by, None))
        }
        // A Warren site may just have switched to another upstream room. If a message arrives by both routes, its id
        // reveals the second copy.
        Route::Live { .. } | Route::Reflection => {
            room.federation.is_warren(message.peer)
                || message.author.is_none_or(|author| topology.occupant_via_other_peer(message.peer, author).is_none())
        }
    }
}

/// A removal on another route can arrive before its target.
fn is_removed(room: &Room, message: &Candidate<'_>) -> bool {
    let Candidate { author, sent_at, content, .. } = *message;
    if !matches!(message.kind, Kind::Message) {
        return false;
    }
    let is_target = |(_, stanza_id): (&BareJid, &str)| {
        let origin_id = retract::origin_id(content);
        let client_ids = [message.client_id, origin_id.as_deref()];
        retract::is_already_removed(room, &retract::Arrival { stanza_id, client_ids, author, sent_at })
            || matches!(message.route, Route::Comparison(_))
                && room.peer_features.repairs.has_removal_of(stanza_id, author)
    };
    author.is_some_and(|author| retract::corrects_removed_message(room, author, content))
        || !matches!(message.route, Route::Reflection) && message.stanza_id.is_some_and(is_target)
}

impl Topology<'_> {
    /// Whether other sites' messages normally arrive through `source`.
    pub(super) fn is_relaying_source(self, source: &BareJid) -> bool {
        let policy = self.policy();
        policy.is_uplink_candidate(source) || policy.is_standby_pair(source) || policy.is_equal(source)
    }

    /// Whether a source without special trust may supply or remove an entry of the room `by`.
    pub(super) fn source_speaks_for(self, source: &BareJid, by: &BareJid, author: Option<&Jid>) -> bool {
        let has_own_link = by.domain() != source.domain() && self.info.site().peers.contains_key(by.domain().as_str());
        self.policy().may_relay_ids_of(source, by)
            && author.is_none_or(|author| self.policy().may_vouch(source, author))
            && (!has_own_link || self.is_relaying_source(source))
    }
}
