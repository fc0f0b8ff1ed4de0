//! How does a private conversation reach another site? (docs/internals/design/0014-conversations.md)
//!
//! [`Conversation`] sets the members and the route of a conversation, so it may change the whole room. The part owns
//! the [`ConversationState`].
//!
//! Each site on the route has a copy. The copies form a chain of ordinary peerings, in which each joins the next one
//! towards the member with the greater address. Both ends can therefore start at once.

mod continuation;
mod gate;
mod resend;
mod route;

use std::collections::VecDeque;
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::records::key;
use warren_federation::wire::conversation::{Delivery, Offer};
use warren_federation::{Control, Event, Fmuc, Record, wire};
use warren_model::conversation::is_conversation;
use warren_model::{Affiliation, Direction, Flavour, PeeringRow, PeeringState, RecordRow, RoomInstance, Seq, UnixMs};
use warren_xmpp::{El, Kind, PresenceType, Stanza};

use gate::Gate;
use resend::Attempt;

use super::{FederationState, Peering};
use crate::feature::affiliation;
use crate::io::Effect;
use crate::notice::{self, FixedWording, NoticeKind};

pub(super) use continuation::holding;
pub use gate::{Arrival, Verdict};
pub use resend::message_to_resend;
pub(crate) use route::creating_neighbour;
pub(super) use route::refusal;
pub use route::{is_between_copies, refusal_without_copy};

part!(conversation: struct Conversation);

/// The indexes of [`CopyState::sides`].
const DOWNSTREAM: usize = 0;
const UPSTREAM: usize = 1;

const REFUSED: FixedWording = FixedWording {
    fact: "recipient-refused",
    body: "Your latest messages were not delivered, because this user cannot receive them.",
};
const ENDED: FixedWording = FixedWording {
    fact: "conversation-ended",
    body: "This conversation has ended, and your latest messages may not have been delivered. Either the \
           other user has no account, or a site on the route does not carry the conversation. Check the \
           address, and start a new conversation.",
};

/// The part of the chain that leads to one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Side {
    /// The next copy. `None` if the member belongs to this site.
    room: Option<BareJid>,
    /// The session of that copy, once it has connected. Unlike the peering, this outlasts a suspension of the peer.
    session: Option<RoomInstance>,
    is_closed: bool,
    /// The number of messages that the member's account has refused.
    refused: u64,
    /// When the copy on the member's site was created, by that site's clock.
    end: Option<UnixMs>,
    /// That copy was connected to a lost predecessor of this one.
    is_continued: bool,
    /// When the conversation ended because the next copy was lost.
    lost_at: Option<UnixMs>,
    /// A recovery has passed messages to or from the next copy after this side was closed.
    shares_history: bool,
}

/// The stored state of one site's copy. The members are in the affiliation list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct CopyState {
    sides: [Side; 2],
    /// Whether an account of this site has been the member. No later account of that name may become one.
    pub is_claimed: bool,
    /// Whether the members can no longer write.
    pub has_ended: bool,
    /// Whether the local member's account has forgotten the other member, who was erased.
    is_name_forgotten: bool,
    /// Whether another site has an earlier conversation at this address, so that this one has never connected.
    is_address_used: bool,
    /// The position up to which the local member's messages have been sent in a new conversation instead.
    resent_through: Seq,
    has_resent: bool,
    /// Since when this copy has replaced a lost one. It connects only after the account has proved to be its member.
    returned_at: Option<UnixMs>,
    /// Whether a recovery of this site has asked for the returning copy.
    is_recovered: bool,
    /// The ids of the latest refused messages, which a new neighbour sends again.
    refused_ids: VecDeque<Box<str>>,
    /// The time of the newest refused message, once ids have left `refused_ids`.
    #[serde(skip_serializing_if = "Option::is_none")]
    refused_through: Option<UnixMs>,
}

impl Record for CopyState {
    const KIND: &str = "conversation";
}

impl CopyState {
    /// The key of the room's record that holds the state.
    pub fn record_key(room: &BareJid) -> Box<str> {
        key(Self::KIND, room)
    }

    /// Decodes the body of that record.
    pub fn decode(body: &[u8]) -> Option<Self> {
        ciborium::from_reader(body).ok()
    }

    /// The copies that have this one's messages through a recovery, and no peering with it.
    pub(super) fn history_copies(&self) -> impl Iterator<Item = &BareJid> {
        self.sides.iter().filter(|side| side.shares_history).filter_map(|side| side.room.as_ref())
    }

    fn local_side(&self) -> Option<usize> {
        self.sides.iter().position(|side| side.room.is_none())
    }

    fn side_of(&self, peer: &BareJid) -> Option<usize> {
        self.sides.iter().position(|side| side.room.as_ref() == Some(peer) && !side.is_closed)
    }

    fn open_rooms(&self) -> [Option<BareJid>; 2] {
        self.sides
            .each_ref()
            .map(|side| if side.is_closed || self.returned_at.is_some() { None } else { side.room.clone() })
    }

    /// What has become of the messages from `side`.
    fn delivery_for(&self, side: usize) -> Delivery {
        let Self { has_ended, is_address_used, .. } = *self;
        Delivery { refused: self.sides[1 - side].refused, has_ended, is_closed: false, is_address_used }
    }

    fn must_resend(&self) -> bool {
        self.is_address_used && self.has_ended && self.is_claimed && !self.has_resent
    }

    fn close(&mut self, side: usize) {
        self.sides[side].is_closed = true;
        self.has_ended = true;
    }
}

#[derive(Debug, Default)]
pub(super) struct ConversationState {
    state: CopyState,
    /// The state before the current input.
    stored: CopyState,
    gate: Gate,
    resending: Option<Attempt>,
    /// Whether to ask the account if it is the member of a returning copy.
    must_ask_return: bool,
    /// The last such question has found no account.
    lacks_account: bool,
    /// When the lost copy was created whose messages a recovery has offered to this ended one.
    history_since: Option<UnixMs>,
    /// The account's statement of whether it was that copy's member.
    history_verdict: Option<Verdict>,
}

impl ConversationState {
    pub(super) fn restore(rows: &[RecordRow]) -> Option<Box<Self>> {
        let state = CopyState::restore_one(rows)?;
        Some(Box::new(Self { stored: state.clone(), state, ..Self::default() }))
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.gate.deadline().into_iter().chain(self.resending.as_ref().map(|attempt| attempt.deadline)).min()
    }
}

impl FederationState {
    /// The `<delivery/>` element for `peer`, unless all is well. Each control stanza repeats it.
    pub(super) fn conversation_delivery(&self, peer: &BareJid) -> Option<El> {
        let state = &self.conversation.as_ref()?.state;
        let delivery = state.delivery_for(state.side_of(peer)?);
        (delivery != Delivery::default()).then(|| delivery.to_element())
    }

    /// Whether this is the copy on one of the two members' sites.
    pub(super) fn is_conversation_end(&self) -> bool {
        self.conversation.as_ref().is_some_and(|it| it.state.local_side().is_some())
    }

    /// See [`CopyState::history_copies`].
    pub(super) fn history_copies(&self) -> impl Iterator<Item = &BareJid> {
        self.conversation.iter().flat_map(|conversation| conversation.state.history_copies())
    }

    pub(super) fn shares_history_with(&self, peer: &BareJid) -> bool {
        self.history_copies().any(|copy| copy == peer)
    }

    /// The neighbouring copies that may have messages of this one.
    pub(super) fn conversation_copies(&self) -> impl Iterator<Item = &BareJid> {
        let sides = self.conversation.iter().flat_map(|conversation| &conversation.state.sides);
        sides.filter(|side| side.session.is_some() || side.shares_history).filter_map(|side| side.room.as_ref())
    }
}

impl Conversation<'_> {
    /// Gives a new conversation its members, and connects it to their sites.
    pub(crate) fn start_conversation(&mut self, members: [BareJid; 2]) {
        self.add_members(members);
        self.store_conversation();
    }

    /// Turns a new room into the copy for which `peer` has asked.
    fn start_if_new(&mut self, offer: &Offer, peer: &BareJid) {
        if self.room.log.head() > Seq(0)
            || !self.room.affiliations.is_empty()
            || self.room.federation.conversation.is_some()
        {
            return;
        }
        self.add_members(offer.members.clone());
        let Some(ConversationState { state, .. }) = self.room.federation.conversation.as_deref_mut() else { return };
        let Some(side) = state.side_of(peer) else { return };
        state.adopt(side, offer, self.now.wall);
        if state.returned_at.is_some() {
            self.room.outbox.push(Effect::LossDetected);
        }
        self.store_conversation();
    }

    fn add_members(&mut self, mut members: [BareJid; 2]) {
        members.sort_by(|a, b| a.as_str().cmp(b.as_str()));
        for member in &members {
            affiliation::set(self.room, member, Affiliation::Member, None, None, false);
        }
        if members[0].domain() == members[1].domain() {
            return;
        }
        let rooms = route::neighbours(self.room.info.jid(), &members, self.room.info.site());
        let has_ended = rooms.is_none();
        let sides = rooms.unwrap_or_default().map(|room| Side {
            end: room.is_none().then_some(self.now.wall),
            room,
            ..Side::default()
        });
        let state = CopyState { sides, has_ended, ..CopyState::default() };
        self.room.federation.conversation = Some(Box::new(ConversationState { state, ..ConversationState::default() }));
    }

    /// Sees each stanza for a conversation first. Returns true if the stanza needs no further handling now.
    pub(super) fn intercept_for_conversation(&mut self, stanza: &Stanza, from: &Jid) -> bool {
        if !is_conversation(self.room.info.jid()) {
            return false;
        }
        if is_between_copies(stanza, self.room.info.site()) {
            return self.intercept_from_copy(stanza, &from.to_bare());
        }
        if self.member(true).is_some_and(|member| *from == *member) && stanza.head.type_.is_iq_response() {
            self.handle_account_response(stanza);
        }
        false
    }

    /// Records that the account service has let a stanza of the local member through.
    pub(crate) fn claim_conversation(&mut self) {
        if let Some(conversation) = &mut self.room.federation.conversation {
            conversation.state.is_claimed = true;
            conversation.must_ask_return = true;
        }
    }

    fn intercept_from_copy(&mut self, stanza: &Stanza, peer: &BareJid) -> bool {
        if self.room.federation.conversation.is_none()
            && let Some(offer) = route::offer(stanza, self.room.info.site())
        {
            self.start_if_new(&offer, peer);
        }
        let is_neighbour = |it: &ConversationState| it.state.sides.iter().any(|side| side.room.as_ref() == Some(peer));
        if !self.room.federation.conversation.as_deref().is_some_and(is_neighbour) && route::is_continued(stanza) {
            return true;
        }
        let is_allowed = self.policy().is_allowed_peer(peer);
        let conversation = self.room.federation.conversation.as_deref_mut();
        let Some((side, conversation)) = conversation.and_then(|it| Some((it.state.side_of(peer)?, it))) else {
            self.handle_unconnected_copy(stanza, peer);
            return true;
        };
        let ConversationState { state, gate, must_ask_return, .. } = conversation;
        if state.returned_at.is_some() {
            *must_ask_return = true;
            return true;
        }
        if !is_allowed || stanza.head.kind() != Kind::Iq && state.local_side().is_some() && gate.intercept(stanza) {
            return true;
        }
        let Some(fmuc) = Fmuc::read(&stanza.content).filter(|_| !stanza.head.type_.is_error()) else { return false };
        let delivery = fmuc.delivery.unwrap_or_default();
        state.has_ended |= delivery.has_ended;
        let is_foreign = fmuc.conversation.as_ref().is_some_and(|offer| !state.merge(side, offer));
        if is_foreign
            && !state.has_ended
            && let Some(offer) = &fmuc.conversation
        {
            if state.replaces_lost_end(side, offer) {
                state.adopt(side, offer, self.now.wall);
                gate.clear();
                *must_ask_return = true;
                self.room.outbox.push(Effect::LossDetected);
                return true;
            }
            if offer.ends[1 - side].is_none() && state.sides[1 - side].end.is_some() {
                // The neighbour has lost the conversation and started it again. Its site decides whether it returns.
                self.announce_ends(peer);
                return true;
            }
        }
        let is_continued = state.sides.iter().any(|side| side.is_continued);
        let link = &mut state.sides[side];
        link.refused = link.refused.max(delivery.refused);
        if side == UPSTREAM {
            link.session = link.session.or(fmuc.resumed().and_then(|resumed| resumed.session));
        } else if fmuc.peering && fmuc.conversation.is_some() && !is_foreign {
            link.session = link.session.or(fmuc.session);
        }
        // A copy that was created again may belong to a new account, which must not get the earlier messages.
        let is_replaced = is_foreign || fmuc.peering && (link.session.is_none() || link.session != fmuc.session);
        // A refusal may answer a delayed offer, long after the two copies have connected.
        state.is_address_used |= match link.session {
            _ if is_continued => false,
            None => delivery.is_address_used || is_replaced,
            Some(_) => delivery.is_address_used && !delivery.is_closed,
        };
        if delivery.is_closed || is_replaced {
            if !state.has_ended && state.sides[side].session.is_some() {
                state.sides[side].lost_at = Some(self.now.wall);
            }
            state.close(side);
            self.refuse_copy(stanza, peer);
            return true;
        }
        let ends = state.ends();
        if fmuc.peering && fmuc.conversation.is_some_and(|offer| offer.ends != ends) {
            self.announce_ends(peer);
        }
        false
    }

    /// Only files and erasures follow the messages that a recovery has passed between ended copies.
    fn handle_unconnected_copy(&mut self, stanza: &Stanza, peer: &BareJid) {
        let is_admitted = stanza.head.type_ == PresenceType::Available
            && self.room.federation.shares_history_with(peer)
            && self.policy().is_allowed_peer(peer);
        match Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.control) {
            Some(Control::File(signal)) if is_admitted => self.room.files().handle_file_signal(peer, signal),
            Some(Control::Erase(signal)) if is_admitted => {
                self.room.erasures().handle_erase_signal(peer, &signal, None);
            }
            _ => self.refuse_copy(stanza, peer),
        }
    }

    fn refuse_copy(&mut self, stanza: &Stanza, peer: &BareJid) {
        if let Some(refusal) = refusal(stanza, self.room.info.site()) {
            self.room.outbox.send(peer, refusal);
        }
    }

    fn members(&self) -> impl Iterator<Item = &BareJid> {
        self.room.affiliations.iter().filter(|row| row.value >= Affiliation::Member).map(|row| &row.jid)
    }

    fn member(&self, is_local: bool) -> Option<&BareJid> {
        let domain = self.room.info.site().direct_domain.as_deref();
        self.members().find(|member| (domain == Some(member.domain().as_str())) == is_local)
    }

    /// Removes a user whom another site has erased.
    pub(super) fn remove_conversation_member(&mut self, user: &BareJid) {
        if self.room.federation.conversation.is_some() && self.members().any(|member| member == user) {
            affiliation::set(self.room, user, Affiliation::None, None, None, false);
        }
    }

    /// Whether the local member's account may still have the address of an erased member.
    pub(super) fn account_must_forget_member(&self) -> bool {
        self.room.federation.conversation.as_ref().is_some_and(|conversation| !conversation.state.is_name_forgotten)
            && self.member(true).is_some()
            && self.member(false).is_none()
    }

    /// Whether another copy may lack something.
    pub(super) fn is_conversation_busy(&self) -> bool {
        let federation = &self.room.federation;
        let is_settled = |peer: &BareJid| {
            federation.is_up(peer)
                && !self.room.delivery.is_syncing(peer)
                && federation.peering(peer).is_some_and(|peering| peering.send.unacknowledged() == 0)
        };
        federation
            .conversation
            .as_ref()
            .is_some_and(|it| it.state.must_resend() || !it.state.open_rooms().iter().flatten().all(is_settled))
    }

    pub(super) fn maintain_conversation(&mut self) {
        if self.room.federation.conversation.is_some() {
            self.await_recovery();
            self.ask_account();
            self.store_conversation();
            self.continue_resending();
            self.call_downstream_copy();
        }
    }

    /// Stores a changed state, and informs the other copies and the local member.
    fn store_conversation(&mut self) {
        let lacks_member = self.members().count() < 2;
        let Some(conversation) = &mut self.room.federation.conversation else { return };
        conversation.state.has_ended |= lacks_member;
        if conversation.state == conversation.stored {
            return;
        }
        let state = conversation.state.clone();
        let old = std::mem::replace(&mut conversation.stored, state.clone());
        state.save(self.room.info.jid(), &mut self.room.outbox);
        let rooms = state.open_rooms();
        if rooms != old.open_rooms() {
            let mut config = self.room.info.config().clone();
            config.federation = Some(route::federation_config(&rooms));
            self.room.info.replace_config(config.into(), &self.room.log, &mut self.room.outbox);
            self.room.federation().apply_policy();
        }
        for (side, room) in rooms.iter().enumerate() {
            let is_connected = |peer: &&BareJid| old.sides[side].end.is_some() && self.policy().is_allowed_peer(peer);
            if state.sides[1 - side].end != old.sides[1 - side].end
                && let Some(peer) = room.as_ref().filter(is_connected)
            {
                self.announce_ends(peer);
            }
            if state.delivery_for(side) == old.delivery_for(side) {
                continue;
            }
            if let Some(peer) = room.as_ref().filter(|peer| self.policy().is_allowed_peer(peer)) {
                self.room.sender().send_control(peer, wire::control_element());
            } else if state.local_side() == Some(side) && state.is_claimed && !old.has_ended && !state.must_resend() {
                self.announce_delivery_failure(state.has_ended);
            }
        }
    }

    fn announce_delivery_failure(&mut self, has_ended: bool) {
        // One notice covers all messages before it, so a peer cannot fill the log with notices.
        let last = self.room.log.history().iter().next_back();
        let last_notice = last.and_then(|logged| notice::notice_type(&logged.row, &logged.payload));
        if has_ended || last_notice.as_deref() != Some("unheard") {
            let room = self.room.info.jid().clone();
            notice::post(self.room, NoticeKind::Unheard, &room, if has_ended { ENDED } else { REFUSED });
        }
    }

    /// Treats a downstream copy that is not joined as lost. The peering then retains the messages for it, announces the
    /// outage, and repeats the request to join.
    fn call_downstream_copy(&mut self) {
        let federation = &self.room.federation;
        let Some(peer) = federation.conversation.as_ref().and_then(|it| it.state.open_rooms()[DOWNSTREAM].take())
        else {
            return;
        };
        if federation.peering_state(&peer).is_some_and(|state| state != PeeringState::Idle)
            || !self.policy().allows_downlink_from(&peer)
        {
            return;
        }
        let now = self.now;
        let fresh = || Peering::new(&peer, Direction::Downlink, Flavour::Warren, Seq(0), now);
        let peering = self.room.federation.peering_or_insert(&peer, fresh);
        *peering = Peering::from_row(PeeringRow { state: PeeringState::Down, ..peering.row().clone() }, now);
        self.room.federation.save(&peer, &mut self.room.outbox);
        self.room.joins().drive_peering(&peer, Event::Loaded);
    }
}
