//! A peer's stanzas into our log: in the order of its chain, each once, and only about users it may
//! speak for.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use jid::{BareJid, Jid};
use serde_bytes::ByteBuf;
use warren_model::fault::injected;
use warren_model::{FmucKeyRow, LogKind, PeeringState, Role, Row, Seq, UnixMs};
use warren_xmpp::{ChildRef, Content, El, MessageType, Stanza, ns};

use super::peering::{Event, Peering, Place};
use super::wire::{self, Fmuc, Standing};
use crate::feature::{Moderation, cleaned_message, is_for_rooms_to_say, is_passing, subject_only};
use crate::ids::may_be_of;
use crate::log::{Entry, Logged};
use crate::payload::{Message, Payload};
use crate::room::Room;
use crate::state::Nick;

/// A peer's clock may be ahead of ours by so much.
const MAX_SKEW: Duration = Duration::from_mins(2);

impl Room {
    /// Takes a stanza of the peer's chain: false if it is a repeat or comes behind a gap.
    pub(super) fn chain(&mut self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        let Some(id) = &fmuc.id else { return true };
        let Some(peering) = self.peerings.get_mut(peer) else { return false };
        match peering.take(id, fmuc.p.as_deref()) {
            Place::Next => {
                self.save_peering(peer);
                self.taken(peer);
                true
            }
            Place::Repeated => false,
            Place::BehindAGap => {
                self.tell(peer, Event::Lost);
                false
            }
        }
    }

    /// Something was taken from the peer: our `h` will say so, with our next stanza or soon.
    pub(super) fn taken(&mut self, peer: &BareJid) {
        let (timers, now) = (self.timers(peer), self.now.mono);
        if self.peerings.get_mut(peer).is_some_and(|peering| peering.taken(timers, now)) {
            self.send_ack(peer);
        }
    }

    /// The position up to which a peer that says `h` has processed us; `None`: the id is foreign, of an earlier life
    /// of this room, or of a row that the store has lost since.
    pub(super) fn position_of(&self, h: &str) -> Option<Seq> {
        // The first half of a pair of stanzas for one row has the row's id with a dash behind it.
        let (epoch, seq) = self.keys.decode(h.trim_end_matches('-'))?;
        // A database that failed over may lack the newest rows of an earlier epoch; ours stand in their places now.
        if seq > self.head || (seq > self.loaded_head && epoch != self.epoch) {
            return None;
        }
        Some(if h.ends_with('-') { Seq(seq.0.saturating_sub(1)) } else { seq })
    }

    /// The peer has processed everything up to this id of ours.
    pub(super) fn acknowledged(&mut self, peer: &BareJid, h: &str) {
        let Some(seq) = self.position_of(h) else { return };
        let now = self.now.mono;
        if let Some(peering) = self.peerings.get_mut(peer) {
            peering.acknowledged(seq, now);
        }
        self.tell_on(peer);
    }

    /// When something happened, as its origin says; what has not happened yet is now.
    fn effective(&self, t: Option<UnixMs>, delayed: Option<UnixMs>) -> UnixMs {
        t.or(delayed).filter(|stamp| self.is_past(*stamp)).unwrap_or(self.now.wall)
    }

    /// Whether a time that a peer gives has come, by our clock and with what two clocks may differ.
    fn is_past(&self, stamp: UnixMs) -> bool {
        stamp <= self.now.wall.plus(MAX_SKEW)
    }

    /// A message between nodes.
    pub(super) fn peer_message(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc) {
        if stanza.head.type_ != MessageType::Groupchat {
            return self.private_from(peer, stanza, fmuc);
        }
        if let Some(h) = &fmuc.h {
            self.acknowledged(peer, h);
        }
        let plain = fmuc.id.is_none() && !self.is_warren(peer);
        if self.state_of(peer) == Some(PeeringState::Joining) && plain && !self.expects_warren(peer) {
            // Nobody is in that room, and an Openfire does not name our own user.
            self.sync_begins(peer);
        }
        let state = self.state_of(peer);
        if !matches!(state, Some(PeeringState::Syncing | PeeringState::Up | PeeringState::Leaving))
            || !self.chain(peer, fmuc)
        {
            return;
        }
        let syncing = state == Some(PeeringState::Syncing);
        let kind = if subject_only(&stanza.content) { LogKind::Subject } else { LogKind::Message };
        if self.is_said_by_replica(peer, fmuc) && !is_passing(&cleaned_message(&stanza.content)) {
            let id = wire::stanza_id(&stanza.content, peer).map(|(_, id)| id);
            if !self.peerings.get_mut(peer).is_some_and(|peering| peering.says(id, fmuc.p.as_deref())) {
                return self.tell(peer, Event::Lost);
            }
            if self.is_replica() {
                return self.said_below(peer, from, stanza, fmuc, kind);
            }
        }
        if kind == LogKind::Subject {
            let again = syncing && self.peerings.get(peer).is_some_and(Peering::is_joined_again);
            let ours = self.subject.clone().filter(|_| again);
            self.subject_from(peer, from, stanza, fmuc, syncing);
            if syncing {
                self.at_length(peer, |room| room.sync_ends(peer, fmuc));
            } else {
                self.may_have_forgotten(peer);
            }
            if let Some(ours) = ours {
                self.tell_subject_again(peer, &ours, &stanza.content);
            }
            return;
        }
        if from.is_bare()
            && let Some(moderation) = Moderation::read(&stanza.content)
        {
            if let Some(stanza) = self.moderated_from(peer, stanza, &moderation) {
                self.ingest(peer, from, &stanza, fmuc, LogKind::Message, syncing);
            }
            return;
        }
        let content = cleaned_message(&stanza.content);
        if is_passing(&content) {
            let vouched = fmuc.from.as_ref().and_then(|user| self.occupants.vouched(peer, user));
            if let Some(nick) = vouched.filter(|o| !syncing && o.role >= Role::Participant).map(|o| o.nick.clone()) {
                self.show_once(&nick, &stanza.head, &content, Some(peer));
            }
            return;
        }
        self.ingest(peer, from, stanza, fmuc, LogKind::Message, syncing);
    }

    /// A plain node that was joined again has brought an older subject than ours, or none. It is told ours if who has set it is here: it
    /// takes no word of others.
    fn tell_subject_again(&mut self, peer: &BareJid, ours: &Arc<Logged>, theirs: &Content) {
        let Payload::Message(message) = &ours.payload else { return };
        let text = |content: &Content| content.find("subject", ns::CLIENT).map(|subject| subject.text());
        let stays = self.subject.as_ref().is_some_and(|now| now.row.seq == ours.row.seq);
        let differs = Content::parse(&message.content).is_ok_and(|content| text(&content) != text(theirs));
        if stays && differs && self.is_linked(peer) && self.occupants.get(&ours.row.nick).is_some() {
            self.send_message(peer, ours, message, false);
        }
    }

    /// Last writer wins, by the origin's time and then by room; at a first join the joined node's
    /// subject replaces ours (XEP-0289 5.1).
    fn subject_from(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc, syncing: bool) {
        let text = stanza.content.find("subject", ns::CLIENT).map(|child| child.text()).unwrap_or_default();
        // Also behind the end of a sync, when a join was answered twice.
        let never_set = text.is_empty() && from.is_bare() && wire::stanza_id(&stanza.content, peer).is_none();
        if never_set {
            return;
        }
        if let Some(ours) = &self.subject {
            let first = self.peerings.get(peer).is_some_and(|peering| peering.brings_first_subject(ours.row.seq));
            let sent_at = self.effective(fmuc.t, wire::delayed(&stanza.content));
            let Payload::Message(message) = &ours.payload else { return };
            let by = |origin: Option<&BareJid>| origin.unwrap_or(&self.jid).to_string();
            let theirs = wire::stanza_id(&stanza.content, peer).map(|(origin, _)| origin);
            // Of two that one room took in the same moment the later one counts, and a peer tells them in order.
            let newer =
                (sent_at, by(theirs.as_ref().or(Some(peer)))) >= (ours.row.sent_at, by(message.origin.as_ref()));
            // A primary decides what is later, whatever the clocks say.
            let said_now = self.is_said_by_replica(peer, fmuc) && wire::delayed(&stanza.content).is_none();
            if !newer && !first && !said_now && !self.decides_subject(peer, syncing) {
                return;
            }
        }
        self.ingest(peer, from, stanza, fmuc, LogKind::Subject, syncing);
    }

    /// The nick here of whoever said something at the peer; `None`: he is not heard here.
    pub(super) fn author_from(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
        kind: LogKind,
        syncing: bool,
    ) -> Option<Nick> {
        let about = fmuc.from.as_ref()?;
        let user = Some(about).filter(|user| user.to_bare() != *peer);
        if user.is_some_and(|user| !self.may_vouch(peer, user)) {
            return None;
        }
        // A plain node speaks for those whom it has brought. Between others a site may just have moved, and ids tell what is known.
        let other = user.and_then(|user| self.brought_by_other(peer, user)).map(|occupant| occupant.nick.clone());
        if other.is_some() && !self.is_warren(peer) {
            return None;
        }
        // What names no user is the peer room's own, which may be on the list as well.
        let standing = self.standing_here(peer, about, Standing::default());
        let standing = standing.ok().filter(|standing| standing.role >= Role::Participant)?;
        let known = user.and_then(|user| self.occupants.vouched(peer, user)).map(|occupant| occupant.nick.clone());
        match (known.or(other), from.resource()) {
            (Some(nick), _) => Some(nick),
            (None, Some(there)) => {
                // Live, and its join was never told: it is here, for it speaks.
                if let Some(user) = user.filter(|_| !syncing && wire::delayed(&stanza.content).is_none()) {
                    self.admit_from(peer, user, there, &Content::empty(), standing);
                }
                Some(self.nick_for(peer, user, there))
            }
            // Nobody's: only a subject whose author is forgotten. Words without an author would be the room's own.
            (None, None) => (kind == LogKind::Subject).then(Nick::default),
        }
    }

    /// One message or subject into the log, unless it is there.
    pub(super) fn ingest(
        &mut self,
        peer: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        fmuc: &Fmuc,
        kind: LogKind,
        syncing: bool,
    ) {
        let named = self.named_here(peer, stanza, fmuc).or_else(|| wire::stanza_id(&stanza.content, peer));
        if let Some((_, id)) = named.as_ref().filter(|(by, id)| *by == self.jid && !self.comes_back(peer, id)) {
            // One of ours, come back.
            if self.show_if_taken_elsewhere(id, fmuc) {
                return;
            }
            if !syncing && wire::delayed(&stanza.content).is_none() && !self.is_primary(peer) {
                self.came_back(peer);
            }
            return;
        }
        let is_past =
            |delay: &ChildRef<'_>| delay.attr("stamp").and_then(|s| s.parse().ok()).is_some_and(|s| self.is_past(s));
        // Only a room takes down what others have said.
        let moderation = Moderation::read(&stanza.content).filter(|_| from.is_bare() && kind == LogKind::Message);
        let content = with_plain_delay(&stanza.content).filter(|child| {
            (moderation.is_some() || !is_for_rooms_to_say(child))
                && !matches!(child.ns, ns::FMUC | ns::OCCUPANT_ID | ns::MUC | ns::MUC_USER | ns::ADDRESSES)
                && !child.is("stanza-id", ns::SID)
                && (child.ns != ns::DELAY || is_past(child))
        });
        let head_id = stanza.head.id.as_deref();
        // Who took a message down is said in the words of the moment.
        let digest = match &moderation {
            Some(moderation) => {
                digest(head_id, &Content::from_iter([El::ns("retract", ns::RETRACT).attr("id", &moderation.id)]))
            }
            None => digest(head_id, &content),
        };
        if let Some((by, id)) = &named
            && self.seen.is(id, by, digest)
            && !injected(self.breakage.dedup_off)
        {
            return;
        }
        let returned = named
            .as_ref()
            .filter(|_| moderation.is_none())
            .and_then(|(by, id)| self.author_of_returned(peer, from.resource(), fmuc, (by, id)));
        let is_ours = returned.is_some();
        let (author, nick) = if moderation.is_some() {
            // Already in the words of this room.
            (None, Nick::default())
        } else if let Some((user, nick)) = returned {
            (Some(Cow::Owned(user)), nick)
        } else {
            let Some(nick) = self.author_from(peer, from, stanza, fmuc, kind, syncing) else {
                return self.not_taken(peer, stanza, fmuc);
            };
            (fmuc.from.as_ref().filter(|user| user.to_bare() != *peer).map(Cow::Borrowed), nick)
        };
        let sent_at = self.effective(fmuc.t, wire::delayed(&stanza.content));
        let gets_all = syncing && self.gets_all(peer);
        // An id names one message here, and belongs to the room that gave it. What comes with another's, or with one that is
        // taken, gets its own.
        let theirs = |by: &BareJid, id: &str| self.may_name(peer, by) && may_be_of(id, by);
        let taken = |id: &str| self.keys.decode(id).is_some() || self.seen.has(id);
        let named =
            named.filter(|(by, id)| (is_ours || theirs(by, id)) && !taken(id) || injected(self.breakage.dedup_off));
        let (origin, id) = named.map_or((None, None), |(by, id)| (Some(by), Some(id)));
        let entry = Entry {
            kind,
            jid: author.as_deref(),
            nick: &nick,
            ingress: Some(peer),
            id: id.clone(),
            sent_at: Some(sent_at),
            payload: Payload::Message(Message {
                id: stanza.head.id.clone(),
                lang: stanza.head.lang.clone(),
                origin: origin.clone(),
                content: ByteBuf::from(content.bytes().to_vec()),
                retracted: None,
            }),
        };
        let logged = if gets_all { self.append_as_of(sent_at, entry) } else { self.append(entry) };
        if let (Some(origin), Some(id)) = (origin, id) {
            let row = FmucKeyRow { origin, id, digest, seq: logged.row.seq, at: logged.row.at };
            self.seen.remember(&row);
            self.persist(Row::FmucKey(row));
        }
        if gets_all && fmuc.past {
            // Whoever is here need not read all that was ever said.
            self.fmuc_out(&logged);
            return self.retract(&logged, &content);
        }
        self.publish(&logged, &content);
    }
}

/// The delay that XEP-0289's listings write (element of XEP-0203 with the name and stamp of XEP-0091) as clients
/// know it.
fn with_plain_delay(content: &Content) -> Content {
    let old = |child: &ChildRef<'_>| child.is("x", ns::DELAY) || child.is("x", ns::LEGACY_DELAY);
    let Some(stamp) = content.iter().find(old).and_then(|x| x.attr("stamp")?.parse::<UnixMs>().ok()) else {
        return content.clone();
    };
    let from = content.iter().find(old).and_then(|x| x.attr("from").map(String::from));
    let rest = content.filter(|child| !old(child));
    rest.with(El::ns("delay", ns::DELAY).attr_opt("from", from).attr("stamp", stamp.to_string()))
}

/// What two copies of one message have in common, however many hops they took: FNV-1a over the sender's id and the children, without
/// what hops add.
pub fn digest(id: Option<&str>, content: &Content) -> u64 {
    let parts = content
        .iter()
        .filter(|child| !matches!(child.ns, ns::DELAY | ns::LEGACY_DELAY))
        .flat_map(|child| child.bytes.iter().copied());
    id.unwrap_or_default()
        .bytes()
        .chain([0])
        .chain(parts)
        .fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}
