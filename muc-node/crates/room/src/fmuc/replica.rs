//! Replicas (XEP-0289's slaves): what is said at one goes to the primary first, and is shown when it has come back. So all sites have
//! one order, that of the primary's log. Who comes, goes or is renamed is told as between primaries.
//!
//! What is on its way is in the log, where nobody is shown it, until it has come back. After a loss, also of this node, it is sent again;
//! the primary knows by its id what it has.

mod kept;

use std::collections::VecDeque;
use std::time::Duration;

use jid::{BareJid, Jid, ResourceRef};
use warren_model::{Direction, FmucKeyRow, LogKind, LogRow, Now, PeeringStatus, Row, Seq, WhenCut};
use warren_xmpp::{ChildRef, Condition, El, ErrorType, Kind, MessageType, Stanza, StanzaError, StanzaWriter, ns};

use super::peering::{Event, Peering};
use super::wire::{self, Fmuc};
use crate::io::ReadId;
use crate::render::delay;
use crate::room::{Room, over};
use crate::state::Nick;

/// Messages that may be on their way at a time.
const MAX_WAITING: usize = 1000;
/// Messages that were not confirmed and are remembered.
const MAX_GIVEN_UP: usize = 100;
/// So many times the `ackTimeout` of the primary a sender waits for his message.
const CONFIRM_TIMEOUTS: u32 = 3;

const CUT_OFF: &str = "the primary site of this room cannot be reached now: try again later";
const UNKNOWN: &str = "the primary site of this room has not confirmed this message: if it arrives, it is shown";
const NOT_TAKEN: &str = "the primary site of this room does not take your messages";

/// What was said here and has not come back yet, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Waiting {
    said: VecDeque<Said>,
    /// What was not confirmed in time, and may have arrived all the same.
    given_up: VecDeque<Said>,
    /// The log is being read for what was on its way when the room was loaded. It goes first.
    read: Option<ReadId>,
    /// The id of what was sent last since the primary was joined.
    last: Option<Box<str>>,
}

#[derive(Clone, Debug)]
struct Said {
    stanza: Stanza,
    kind: LogKind,
    user: Jid,
    nick: Nick,
    /// The replica that has joined this one and brought it.
    below: Option<BareJid>,
    /// Its stanza-id: who gave it, and the id.
    by: BareJid,
    id: Box<str>,
    since: Now,
    sent: Option<Duration>,
    /// Its place in the log while it waits. A replica below keeps what it has brought itself.
    row: Option<LogRow>,
}

impl Room {
    fn when_cut(&self) -> Option<WhenCut> {
        self.config.uplink()?.replica
    }

    pub(crate) fn is_replica(&self) -> bool {
        self.when_cut().is_some()
    }

    /// Whether that peer decides about the order here.
    pub(super) fn is_primary(&self, peer: &BareJid) -> bool {
        self.is_replica() && self.joins(peer)
    }

    /// Whether a subject from there counts, whichever is newer. One that was set here alone may be, and it is yet to hear of that.
    pub(super) fn decides_subject(&self, peer: &BareJid, syncing: bool) -> bool {
        self.is_primary(peer) && (!syncing || self.when_cut() == Some(WhenCut::Refuse))
    }

    /// Whether what is said now will be on its way soon. An Openfire sends nothing back.
    fn reaches_primary(&self) -> bool {
        let open = |peering: &Peering| {
            matches!(peering.status(), PeeringStatus::Joined | PeeringStatus::Degraded | PeeringStatus::Connecting)
        };
        self.peerings.iter().any(|(peer, peering)| self.is_primary(peer) && !self.is_openfire(peer) && open(peering))
    }

    /// Somebody who joined here speaks at a replica.
    pub(crate) fn say_to_primary(&mut self, mut stanza: Stanza, user: &Jid, nick: &Nick, kind: LogKind) {
        let id = self.keys.said(self.epoch, self.head.next());
        stanza.head.id.get_or_insert_with(|| format!("w-{id}").into());
        let (user, nick, by, since) = (user.clone(), nick.clone(), self.jid.clone(), self.now);
        self.wait_for_primary(Said { stanza, kind, user, nick, below: None, by, id, since, sent: None, row: None });
    }

    /// The same by way of a replica that has joined this one.
    pub(super) fn said_below(&mut self, peer: &BareJid, from: &Jid, stanza: &Stanza, fmuc: &Fmuc, kind: LogKind) {
        let named = wire::stanza_id(&stanza.content, peer).filter(|(by, _)| self.may_name(peer, by));
        let (Some((by, id)), Some(user)) = (named, fmuc.from.clone()) else { return };
        let Some(nick) = self.author_from(peer, from, stanza, fmuc, kind, false) else {
            return self.not_taken(peer, stanza, fmuc);
        };
        let (stanza, below, since) = (stanza.clone(), Some(peer.clone()), self.now);
        self.wait_for_primary(Said { stanza, kind, user, nick, below, by, id, since, sent: None, row: None });
    }

    /// Whether a message has no place in the log of that peer yet.
    pub(super) fn is_said_by_replica(&self, peer: &BareJid, fmuc: &Fmuc) -> bool {
        fmuc.id.is_none() && self.peerings.get(peer).is_some_and(Peering::is_replica)
    }

    fn wait_for_primary(&mut self, mut said: Said) {
        let open = self.reaches_primary() && self.waiting.said.len() < MAX_WAITING;
        // A replica below says it again, since it has not come back.
        let known = self.waiting.said.iter().position(|other| other.id == said.id && other.by == said.by);
        if !open && self.when_cut() == Some(WhenCut::Refuse) {
            // It must not come later after all, behind what its author says next.
            known.and_then(|at| self.waiting.said.remove(at));
            return self.give_back(&said, ErrorType::Wait, Condition::RemoteServerTimeout, CUT_OFF);
        }
        if open && known.is_some() {
            return;
        }
        // What was on its way when the room was loaded goes first, and is not known yet.
        let waits = open || self.waiting.read.is_some();
        if waits && said.below.is_none() {
            said.row = Some(self.keep(&said));
        }
        self.waiting.said.push_back(said);
        if !waits {
            return self.go_on_alone();
        }
        self.send_to_primary(false);
    }

    /// Sends what waits, if the primary can take it now; `again`: also what was sent before.
    fn send_to_primary(&mut self, again: bool) {
        let primary = self.peerings.keys().find(|peer| self.is_primary(peer) && self.is_linked(peer)).cloned();
        if let Some(primary) = primary.filter(|peer| !self.catchups.is_syncing(peer)) {
            self.send_waiting(&primary, again);
        }
    }

    /// Sends what waits to the primary; `again`: also what was sent before.
    pub(super) fn send_waiting(&mut self, primary: &BareJid, again: bool) {
        if !self.is_primary(primary) || self.waiting.read.is_some() {
            return;
        }
        let warren = self.is_warren(primary);
        let mut last = self.waiting.last.take().filter(|_| !again);
        let mut all = std::mem::take(&mut self.waiting.said);
        for said in all.iter_mut().filter(|said| again || said.sent.is_none()) {
            // Peers know an occupant by his first client.
            let known = self.occupants.by_jid(&said.user).map_or(&said.user, |occupant| &occupant.sessions[0].jid);
            let mut fmuc = wire::about(known);
            let before = last.replace(said.id.clone());
            if warren {
                fmuc = fmuc.child(El::ns("s", ns::WARREN_FMUC).attr_opt("p", before));
            }
            let content = said.stanza.content.filter(|child| child.ns != ns::FMUC && !child.is("stanza-id", ns::SID));
            let mut writer = StanzaWriter::new(MessageType::Groupchat)
                .from(self.occupant_jid(&said.nick))
                .id(said.stanza.head.id.as_deref())
                .lang(said.stanza.head.lang.as_deref())
                .raw(content.bytes())
                .el(fmuc)
                .el(El::ns("stanza-id", ns::SID).attr("by", said.by.as_str()).attr("id", &*said.id));
            // Its author may have left since, and must not seem to be back.
            if said.sent.is_some() || self.nick_now(said.below.as_ref(), &said.user).is_none() {
                writer = writer.el(delay(self.jid.as_str(), said.since.wall));
            }
            let bytes = writer.finish().to(&Jid::from(primary.clone()));
            self.send_to_peer(primary, bytes);
            said.sent = Some(self.now.mono);
        }
        (self.waiting.said, self.waiting.last) = (all, last);
    }

    /// What waits is shown here, and told to the primary when it is there again.
    pub(super) fn go_on_alone(&mut self) {
        for said in std::mem::take(&mut self.waiting.said) {
            self.show_waiting(said);
        }
    }

    fn show_waiting(&mut self, said: Said) {
        let Said { stanza, kind, user, nick, below, id, row, .. } = said;
        self.stop_waiting(row);
        if let Some(below) = below {
            let from = stanza.head.from.clone().unwrap_or_else(|| user.clone());
            let fmuc = Fmuc { from: Some(user), ..Fmuc::default() };
            return self.ingest(&below, &from, &stanza, &fmuc, kind, false);
        }
        let nick = self.nick_now(None, &user).unwrap_or(nick);
        let logged = self.log_said((&stanza.head, &stanza.content), &user, &nick, kind, Some(id.clone()));
        let (origin, row) = (self.jid.clone(), &logged.row);
        self.persist(Row::FmucKey(FmucKeyRow { origin, id, digest: 0, seq: row.seq, at: row.at }));
        self.publish(&logged, &stanza.content);
    }

    /// A site that is not our primary has this message of ours in its log, so the primary has taken it. It gets the same place here, in
    /// our own words. False: it does not wait.
    pub(super) fn show_if_taken_elsewhere(&mut self, id: &str, fmuc: &Fmuc) -> bool {
        if fmuc.id.is_none() || !self.is_replica() || self.seen.has(id) {
            return false;
        }
        let take = |all: &mut VecDeque<Said>| {
            let at = all.iter().position(|said| said.below.is_none() && *said.id == *id);
            at.and_then(|at| all.remove(at))
        };
        let said = take(&mut self.waiting.said).or_else(|| take(&mut self.waiting.given_up));
        said.map(|said| self.show_waiting(said)).is_some()
    }

    /// The id that was given here, or below, to what a primary sends back. One that knows only the XEP may have lost it.
    pub(super) fn named_here(&self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) -> Option<(BareJid, Box<str>)> {
        if !self.is_primary(peer) {
            return None;
        }
        let ids = stanza.content.iter().filter(|child| child.is("stanza-id", ns::SID));
        let ours = |child: &ChildRef<'_>| child.attr("by").is_some_and(|by| *by == *self.jid.as_str());
        let id = ids
            .filter(ours)
            .find_map(|child| child.attr("id").filter(|id| self.keys.is_said(id)).map(|id| id.as_ref().into()));
        let plain = !self.is_warren(peer);
        let same = |said: &&Said| {
            plain
                && said.stanza.head.id == stanza.head.id
                && fmuc.from.as_ref().is_some_and(|user| user.to_bare() == said.user.to_bare())
        };
        id.map(|id| (self.jid.clone(), id))
            .or_else(|| self.waiting.said.iter().find(same).map(|said| (said.by.clone(), said.id.clone())))
    }

    /// Whether a primary brings a message of this room that is not in its log, or any node one that this room has lost.
    pub(super) fn comes_back(&self, peer: &BareJid, id: &str) -> bool {
        let ours = self.is_primary(peer) && self.keys.is_said(id);
        (ours || self.restores(peer) && self.keys.decode(id).is_none()) && !self.seen.has(id)
    }

    /// Whether that node tells a room all that was ever said whose own log was empty. Then nobody else knows what was said here in an
    /// earlier life, and the node is believed.
    fn restores(&self, peer: &BareJid) -> bool {
        self.gets_all(peer) && self.peerings.get(peer).is_some_and(|peering| peering.row().tx_acked == Seq(0))
    }

    /// Who has said what a primary sends back: somebody here, or below. `None`: another one.
    pub(super) fn author_of_returned(
        &mut self,
        peer: &BareJid,
        there: Option<&ResourceRef>,
        fmuc: &Fmuc,
        (by, id): (&BareJid, &str),
    ) -> Option<(Jid, Nick)> {
        if *by == self.jid && self.restores(peer) {
            return Some((fmuc.from.clone()?, there?.as_str().into()));
        }
        if !self.is_primary(peer) {
            return None;
        }
        if let Some(at) = self.waiting.said.iter().position(|said| said.by == *by && *said.id == *id) {
            let mut all: Vec<_> = self.waiting.said.drain(..=at).collect();
            let said = all.pop()?;
            // What was sent before it was lost, or another subject has taken its place: the primary takes all in order.
            for lost in all {
                self.give_back(&lost, ErrorType::Wait, Condition::RemoteServerTimeout, UNKNOWN);
            }
            self.stop_waiting(said.row);
            let nick = self.nick_now(said.below.as_ref(), &said.user).unwrap_or(said.nick);
            return Some((said.user, nick));
        }
        // It comes after it was given up: the log has it now, and nothing else may keep its words.
        if let Some(at) = self.waiting.given_up.iter().position(|said| said.by == *by && *said.id == *id) {
            let said = self.waiting.given_up.remove(at);
            self.stop_waiting(said.and_then(|said| said.row));
        }
        // Or it was on its way when the room was loaded.
        let (user, there) = (fmuc.from.clone()?, there?);
        if *by == self.jid {
            let nick = self.nick_now(None, &user).unwrap_or_else(|| there.as_str().into());
            return Some((user, nick));
        }
        let below = |(room, peering): &(&BareJid, &Peering)| {
            peering.direction() == Direction::Downlink && self.may_vouch(room, &user) && !self.may_vouch(peer, &user)
        };
        let below = self.peerings.iter().find(below).map(|(room, _)| room.clone())?;
        let nick = self.nick_now(Some(&below), &user).unwrap_or_else(|| self.nick_for(&below, Some(&user), there));
        Some((user, nick))
    }

    fn nick_now(&self, below: Option<&BareJid>, user: &Jid) -> Option<Nick> {
        match below {
            None => self.occupants.nick_of(user).cloned(),
            Some(below) => self.occupants.vouched(below, user).map(|occupant| occupant.nick.clone()),
        }
    }

    /// An error from a primary about something that was said here.
    pub(super) fn refused_by_primary(&mut self, peer: &BareJid, stanza: &Stanza, error: &StanzaError) -> bool {
        if !self.is_primary(peer) || stanza.head.kind() != Kind::Message {
            return false;
        }
        let user = Fmuc::read(&stanza.content).and_then(|fmuc| fmuc.from).map(|user| user.to_bare());
        let same = |said: &Said| {
            said.stanza.head.id == stanza.head.id && user.as_ref().is_none_or(|user| *user == said.user.to_bare())
        };
        let Some(said) = self.waiting.said.iter().position(same).and_then(|at| self.waiting.said.remove(at)) else {
            return false;
        };
        if error.type_ == Some(ErrorType::Wait) {
            self.give_back(&said, ErrorType::Wait, Condition::RemoteServerTimeout, CUT_OFF);
        } else {
            self.give_back(&said, ErrorType::Auth, Condition::Forbidden, NOT_TAKEN);
        }
        true
    }

    /// The author hears that his message is not shown.
    fn give_back(&mut self, said: &Said, kind: ErrorType, condition: Condition, text: &'static str) {
        self.stop_waiting(said.row.clone());
        self.tell_author(said, kind, condition, text);
    }

    fn tell_author(&mut self, said: &Said, kind: ErrorType, condition: Condition, text: &'static str) {
        match &said.below {
            None => self.refuse(&said.stanza.head, kind, condition, text),
            Some(_) => self.refuse_from_afar(&said.stanza, &said.user, (kind, condition, text)),
        }
    }

    /// What a user of a replica has said is not taken here.
    pub(super) fn not_taken(&mut self, peer: &BareJid, stanza: &Stanza, fmuc: &Fmuc) {
        if let Some(user) = fmuc.from.as_ref().filter(|_| self.is_said_by_replica(peer, fmuc)) {
            self.refuse_from_afar(stanza, user, (ErrorType::Auth, Condition::Forbidden, NOT_TAKEN));
        }
    }

    /// How long a primary may be silent, and how long a sender waits.
    fn timeouts(&self) -> (Duration, Duration) {
        let primary = self.candidates().next();
        let timeout = primary.map(|peer| self.timers(peer).ack_timeout).unwrap_or_default();
        (timeout, timeout * CONFIRM_TIMEOUTS)
    }

    /// The primary that has not sent back what was sent to it, and since when. A later subject may have taken the place of one; and
    /// after a loss it is sent again only when the primary is up to date.
    fn silent_primary(&self) -> Option<(BareJid, Duration)> {
        let since = self.waiting.said.front().filter(|said| said.kind == LogKind::Message)?.sent?;
        let silent = |(peer, peering): &(&BareJid, &Peering)| {
            self.is_primary(peer) && peering.is_warren() && self.is_linked(peer) && !self.catchups.is_syncing(peer)
        };
        self.peerings.iter().find(silent).map(|(peer, _)| (peer.clone(), since))
    }

    pub(super) fn replica_deadline(&self) -> Option<Duration> {
        let (silence, timeout) = self.timeouts();
        let gives_up = self.waiting.said.front().map(|said| said.since.mono + timeout);
        gives_up.into_iter().chain(self.silent_primary().map(|(_, since)| since + silence)).min()
    }

    pub(super) fn replica_tick(&mut self) {
        let ((silence, timeout), now) = (self.timeouts(), self.now.mono);
        while self.waiting.said.front().is_some_and(|said| over(said.since.mono, timeout, now)) {
            if self.when_cut() != Some(WhenCut::Refuse) {
                self.go_on_alone();
            } else if let Some(said) = self.waiting.said.pop_front() {
                self.tell_author(&said, ErrorType::Wait, Condition::RemoteServerTimeout, UNKNOWN);
                self.give_up(said);
            }
        }
        if let Some((peer, _)) = self.silent_primary().filter(|(_, since)| over(*since, silence, now)) {
            self.tell(&peer, Event::Lost);
        }
    }
}
