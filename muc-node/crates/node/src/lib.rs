//! The pure parts, joined: what comes from the link goes to the rooms, what rooms release goes to egress,
//! what must be durable goes to the store. No IO, no clock, no randomness.
//!
//! The caller hands inputs to [`Node::handle`], carries out the [`Request`]s that come back, in order, and
//! writes to the link what [`Node::write`] gives.

mod admission;
mod apply;
mod commands;
mod frame;
mod inbound;
mod ingress;
mod io;
mod outgoing;
mod own;
mod owners;
mod partners;
mod peer_limits;
mod remove;
mod report;
mod review;
mod rooms;
mod sizes;
mod start;
mod table;
mod watchers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_control::Registry;
use warren_egress::{Consumed, Egress};
use warren_model::{Batch, Completion, Incarnation, Lane, Now, Path, Query, Routed, Shard, WriteId};
use warren_room::service::{self, Answer};
use warren_room::{ReadId, Room, Site};
use warren_shard::{Epochs, In, Out, RoomHost};
use warren_store::Work;
use warren_xmpp::Stanza;

pub use admission::MAX_FANOUT_BYTES;
pub use apply::Outcome;
pub use frame::{Entry, Frame};
pub use io::{Input, Request, Settings};
pub use outgoing::home;
pub use owners::change_owners;
pub use review::RoomReview;
pub use sizes::RoomSizes;
pub use start::{Stored, registry};

/// Ids of the node's own writes begin here; those of the host of rooms count up from 1.
const OWN_WRITES: u64 = 1 << 62;
/// Reads of the node itself; those of the host of rooms count up from 1.
const OBJECTS: ReadId = ReadId(u64::MAX - 1);
const OCCUPIED: ReadId = ReadId(u64::MAX - 2);
const ROOMS: ReadId = ReadId(u64::MAX - 3);
const ANNOUNCE: ReadId = ReadId(u64::MAX - 4);
const DECLARATION: ReadId = ReadId(u64::MAX - 5);
/// How often watermarks are written and batches trimmed.
const CHECKPOINT: Duration = Duration::from_secs(1);
/// How often rooms that join others always and are not in memory look whether those still know of them: a site may have lost its store.
const JOIN_AGAIN: Duration = Duration::from_hours(1);

/// One node.
#[expect(clippy::struct_excessive_bools, reason = "they are about things that have nothing to do with one another")]
pub struct Node {
    me: Incarnation,
    alone: bool,
    lane: Lane,
    /// Newest batch whose effects have been released.
    batch: Batch,
    host: RoomHost,
    egress: Egress,
    registry: Registry,
    /// The store's values for the fields that an applied object leaves unset.
    defaults: warren_model::Defaults,
    site: Arc<Site>,
    /// Where all shards belong, as was said last.
    home: Option<Shard>,
    /// Whether the link is ours, as was said last.
    linked: bool,
    table: table::Table,
    view_wanted: bool,
    leaving: own::Leaving,
    /// Nodes that can be spoken to.
    sessions: BTreeSet<Incarnation>,
    /// Nodes whose addresses refuse, and that nobody has taken over yet.
    not_listening: BTreeSet<Incarnation>,
    admission: admission::Admission,
    sizes: sizes::Sizes,
    ingress: ingress::Ingress,
    ahead: Vec<ingress::Ahead>,
    acks: own::Acks,
    refusals: ingress::Refusals,
    applying: BTreeMap<WriteId, apply::Pending>,
    calls: apply::Calls,
    endings: remove::Endings,
    /// When the objects are read again.
    objects_at: Option<Duration>,
    /// When it is read again which rooms are occupied.
    occupied_at: Option<Duration>,
    questions: report::Questions,
    rooms: rooms::Rooms,
    partners: partners::Partners,
    watchers: watchers::Watchers,
    announcements: commands::Announcements,
    seeds: start::Seeds,
    next_write_id: u64,
    checkpoint_at: Duration,
    join_at: Duration,
    /// The last checkpoint has written watermarks.
    risen: bool,
    link: bool,
    /// Why the last attempt to connect has failed.
    link_trouble: String,
    requests: Vec<Request>,
    out: Vec<Out>,
}

impl Node {
    /// Takes one input and appends what is to be done.
    pub fn handle(&mut self, input: Input, now: Now, requests: &mut Vec<Request>) {
        std::mem::swap(&mut self.requests, requests);
        match input {
            Input::LinkUp => {
                self.link = true;
                self.link_trouble.clear();
                self.egress.link_up(now);
            }
            Input::LinkDown => {
                self.link = false;
                self.egress.link_down(now);
            }
            Input::LinkFailed(why) => self.link_trouble = why,
            Input::StreamLost(remote, clean) => self.egress.stream_lost(&remote, clean, now),
            Input::IncomingLost(remote, clean) => self.incoming_lost(remote, clean, now),
            Input::Acknowledged(remote, write) => self.egress.acknowledged(&remote, write),
            Input::Unreachable(remote) => self.egress.unreachable(&remote, now),
            Input::Stanza(stanza) => self.stanza(stanza, now),
            Input::Read(read, answer) => self.answer_of_store(read, answer, now),
            Input::Store(completions) => self.completed(completions, now),
            Input::Change { call, change } => self.call(call, change, now.mono + apply::DECISION_TIMEOUT, now),
            Input::Ask { call, objects } => self.ask(call, &objects, now),
            Input::View(view) => self.view(&view, now),
            Input::Connected(node) => self.connected(node, now),
            Input::Disconnected(node) => self.disconnected(node),
            Input::Frame(from, frame) => self.frame(from, frame, now),
            Input::Refused(node) => self.connection_refused(node),
            Input::Freeze(shards) => self.freeze(shards, now),
            Input::Moved(moved) => self.moved(&moved, now),
            Input::Thaw(shards) => self.thaw(shards, now),
            Input::Drain => self.drain(now),
            Input::Flush => {
                self.flush_delayed(now);
                self.host(In::Flush, now);
                self.checkpoint(now);
            }
            Input::Tick => self.tick(now),
        }
        self.flush(now);
        self.report_backlog(0);
        self.acknowledge();
        self.at_rest(now);
        std::mem::swap(&mut self.requests, requests);
    }

    /// When [`Input::Tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        let shell = [self.host.next_deadline(), self.egress.next_deadline(), Some(self.checkpoint_at)];
        let mesh =
            [self.admission_deadline(), self.ingress.deadline(), self.leaving.deadline(), self.questions.deadline()];
        shell.into_iter().chain(mesh).flatten().min()
    }

    /// Appends what the link is to write next, about `max` bytes; returns how many.
    pub fn write(&mut self, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        let written = self.egress.write(out, max, now);
        self.report_backlog(written);
        written
    }

    /// Appends what is to be written next to one domain: whole stanzas, about `max` bytes; returns how many.
    pub fn write_to(&mut self, remote: &str, out: &mut Vec<u8>, max: usize, now: Now) -> usize {
        let written = self.egress.write_to(remote, out, max, now);
        self.report_backlog(written);
        written
    }

    /// Takes a stanza that no room says.
    pub fn send(&mut self, stanza: bytes::Bytes) {
        self.egress.answer(stanza);
    }

    /// Whether [`Node::write`] would give anything.
    pub fn ready(&self) -> bool {
        self.egress.ready()
    }

    /// Whether what was written so far ends with a whole stanza: only then may the stream write its own.
    pub fn at_boundary(&self) -> bool {
        self.egress.at_boundary()
    }

    /// Bytes of inputs that are not durable yet.
    pub fn uncommitted_bytes(&self) -> usize {
        self.host.queued_bytes() + self.ingress.bytes()
    }

    /// The most of them that wait for one node, this one or another: beyond a bound the stream should not be read.
    pub fn busiest_node_bytes(&self) -> usize {
        self.host.queued_bytes().max(self.ingress.most_bytes())
    }

    /// Asks for evidence of all that was said. True: some of it is still under way on paths that answer.
    pub fn prove(&mut self, now: Now) -> bool {
        self.egress.prove(|_| true, now)
    }

    /// Bytes of stanzas that wait for a rate limit.
    pub fn delayed_bytes(&self) -> usize {
        self.admission.delayed_bytes()
    }

    /// Bytes of stanzas that wait for output to drain, or for an earlier join of their client.
    pub fn deferred_bytes(&self) -> usize {
        self.host.deferred_bytes()
    }

    /// Bytes of output that wait for a commit, counted once for each recipient.
    pub fn unreleased_bytes(&self) -> usize {
        self.host.unreleased_bytes()
    }

    /// The shards that are ours.
    pub fn shards(&self) -> impl Iterator<Item = Shard> {
        (0..warren_model::ids::SHARDS).map(Shard).filter(|shard| self.owns(*shard))
    }

    /// Since when they are.
    pub fn epochs(&self) -> &Epochs {
        self.host.epochs()
    }

    /// What is applied.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// A room, if it is loaded.
    pub fn room(&self, jid: &BareJid) -> Option<&Room> {
        self.host.room(jid)
    }

    /// All loaded rooms.
    pub fn rooms(&self) -> impl Iterator<Item = &Room> {
        self.host.rooms()
    }

    /// What is applied, as rooms know it. Replaced as a whole.
    pub fn site(&self) -> &Arc<Site> {
        &self.site
    }

    /// Counters of the link.
    pub fn egress(&self) -> &Egress {
        &self.egress
    }

    /// How many stanzas were refused since the start, by the limit that they broke.
    pub fn refused(&self) -> &BTreeMap<&'static str, u64> {
        self.admission.refused()
    }

    /// How many stanzas were delayed since the start, by rate limit.
    pub fn delayed(&self) -> &BTreeMap<&'static str, u64> {
        self.admission.delayed()
    }

    /// The domain that is served.
    pub fn domain(&self) -> &str {
        &self.site.domain
    }

    fn stanza(&mut self, stanza: Stanza, now: Now) {
        if let Some(node) = self.pinged_by(&stanza) {
            return self.say(node, Frame::Pong(Box::new(stanza)));
        }
        if self.egress.stanza(&stanza, now) == Consumed::Yes {
            return;
        }
        if stanza.head.to.as_ref().is_some_and(|to| to.domain().as_str() == &*self.site.domain) {
            self.admit(stanza, now);
        } else {
            tracing::debug!(to = ?stanza.head.to, "ignoring a stanza for a domain that this node does not serve");
        }
    }

    /// Handles an admitted stanza that is addressed to the service instead of a room.
    fn service_stanza(&mut self, stanza: Stanza, now: Now) {
        if self.hears_partner(&stanza, now) || self.watches(&stanza) {
            return;
        }
        let answer = match service::answer(&stanza, &self.site) {
            Answer::Now(answer) => answer,
            Answer::NeedsRooms => return self.list_rooms(stanza, now),
            Answer::NeedsBits => service::unique_name(&stanza, &self.seeds.next()),
            Answer::Do(command) => return self.command(stanza, command, now),
        };
        self.send_answer(answer);
    }

    /// Sends an answer, if there is to be one.
    pub(crate) fn send_answer(&mut self, answer: Option<bytes::Bytes>) {
        if let Some(bytes) = answer {
            self.egress.answer(bytes);
        }
    }

    /// What was asked under that number, or why the store cannot say.
    fn answer_of_store(&mut self, read: ReadId, answer: Result<warren_model::Answer, String>, now: Now) {
        use warren_model::Answer::{Objects, Occupied, Room, Rooms};
        match (read, answer) {
            (OBJECTS, Ok(Objects(objects))) => self.objects(Ok(objects), now),
            (OBJECTS, Err(why)) => self.objects(Err(why), now),
            (ROOMS, Ok(Rooms(page))) => self.rooms_read(Ok(page), now),
            (ROOMS, Err(why)) => self.rooms_read(Err(why), now),
            (ANNOUNCE, Ok(Occupied(rooms))) => self.announce(Ok(rooms), now),
            (ANNOUNCE, Err(why)) => self.announce(Err(why), now),
            (OCCUPIED, Ok(Occupied(rooms))) => self.occupied(rooms, now),
            (OCCUPIED, Err(error)) => {
                tracing::warn!(error, "it cannot be read which rooms are occupied: tried again");
                self.occupied_at = Some(now.mono + CHECKPOINT);
            }
            (DECLARATION, Ok(Room { object: Some(object), .. })) => self.declaration_read(&object, now),
            (DECLARATION, _) => {}
            (read, answer) if review::ReviewQueue::owns(read) => self.room_read_for_review(read, answer, now),
            (read, Ok(Room { rows, object, tombstone })) => {
                if let (Some(rows), Some(object)) = (&rows, &object) {
                    review::log_kept_settings(rows, object);
                }
                let declared = object.and_then(|object| self.declaration(&object));
                self.host(In::Loaded { read, rows, declared, tombstone }, now);
            }
            (read, answer) => self.host(In::Answer { read, answer }, now),
        }
    }

    fn host(&mut self, input: In, now: Now) {
        self.host.handle(input, now, &mut self.out);
    }

    fn completed(&mut self, completions: Vec<Completion>, now: Now) {
        let mut done = self.batch;
        for completion in completions {
            let batch = if let Completion::Done { lane, batch, .. } = completion {
                debug_assert_eq!(lane, self.lane, "one lane is written");
                Some(batch)
            } else {
                None
            };
            match completion {
                Completion::Done { write_id, .. } if write_id.0 >= OWN_WRITES => self.applied(write_id, now),
                Completion::Failed { write_id, why } if write_id.0 >= OWN_WRITES => self.not_applied(write_id, &why),
                Completion::Fenced if self.leaving.has_drained() => {}
                completion => self.host(In::Completed(completion), now),
            }
            if let Some(batch) = batch {
                self.flush(now);
                done = done.max(batch);
            }
        }
        self.batch = done;
    }

    fn tick(&mut self, now: Now) {
        self.freeze_postponed(now);
        if self.host.next_deadline().is_some_and(|at| at <= now.mono) {
            self.host(In::Tick, now);
        }
        if self.egress.next_deadline().is_some_and(|at| at <= now.mono) {
            self.egress.tick(now);
        }
        self.release_delayed(now);
        self.give_up(now);
        self.answer_questions(now);
        if self.checkpoint_at <= now.mono {
            self.checkpoint(now);
        }
    }

    /// Writes down what is known to have arrived, and does again what has failed.
    fn checkpoint(&mut self, now: Now) {
        self.checkpoint_at = now.mono + CHECKPOINT;
        self.call_again(now);
        self.read_rooms(now);
        self.read_declarations();
        self.ask_partners(now);
        self.share_sizes();
        if self.objects_at.take_if(|at| *at <= now.mono).is_some() {
            self.read_objects();
        }
        if self.occupied_at.take_if(|at| *at <= now.mono).is_some() {
            self.requests.push(Request::Read(OCCUPIED, Query::Occupied));
        }
        if self.join_at <= now.mono {
            self.wake_joining(now);
        }
        let risen = self.egress.watermarks(self.batch);
        // Those of the last checkpoint are durable by now: what all paths have passed may go.
        let trim = std::mem::replace(&mut self.risen, !risen.is_empty());
        for (path, batch) in risen {
            self.requests.push(Request::Write(Work::Watermark { lane: self.lane, path, batch }));
        }
        if trim {
            let awaited: Vec<Path> = self.egress.paths().cloned().collect();
            self.requests.push(Request::Trim(awaited));
        }
    }

    /// Passes on what one part says to the other until all is said.
    fn flush(&mut self, now: Now) {
        loop {
            if !self.out.is_empty() {
                let mut said = std::mem::take(&mut self.out);
                for out in said.drain(..) {
                    self.host_says(out, now);
                }
                // The allocation is used again.
                said.append(&mut self.out);
                self.out = said;
            } else if let Some(event) = self.egress.poll() {
                self.egress_says(event, now);
            } else {
                return;
            }
        }
    }

    /// What another node says.
    fn frame(&mut self, from: Incarnation, frame: Frame, now: Now) {
        match frame {
            Frame::Stanza { n, shard, epoch, stanza } => {
                // It may tell of the way to its server.
                let _ = self.egress.stanza(&stanza, now);
                self.routed(from, n, shard, epoch, stanza, now);
            }
            Frame::Handled(numbers, answer) => self.handled(&numbers, answer),
            Frame::Shards(entries) => self.learn_shards(&entries, now),
            Frame::Sizes(sizes) => drop(self.sizes.theirs.insert(from, sizes)),
            Frame::Pong(stanza) => drop(self.egress.stanza(&stanza, now)),
            Frame::Service(stanza) if self.learn_partner(&stanza, now) => {}
            Frame::Service(stanza) => self.watches_there(&stanza),
            Frame::StreamLost { remote, clean } => self.egress.stream_lost(&remote, clean, now),
            Frame::Changed(change) => self.changed(change, now),
            Frame::Call { call, change } => self.called(from, call, change, now),
            Frame::Answered { call, outcome } => self.answered(call, outcome),
            Frame::Ask { call, objects } => self.asked(from, call, &objects),
            Frame::Reports { call, reports } => self.told(from, call, reports, now),
            Frame::Refused(node) => self.tell_member(warren_mesh::Input::Refused { node, by: from }),
        }
    }

    fn host_says(&mut self, out: Out, now: Now) {
        match out {
            Out::Read { read, query } => self.requests.push(Request::Read(read, query)),
            Out::Absent(room) => {
                self.rooms.forget(&room);
                self.egress.room_is_gone(&room, now);
            }
            Out::Write(write) => self.requests.push(Request::Write(Work::Room(write))),
            Out::Make { room, by } => self.may_make(room, by, now),
            Out::Release { room, jid, at, effects } => {
                self.released(room, &jid, at, effects, now);
            }
            Out::Reply(bytes) => self.egress.answer(bytes),
            Out::Handled(Routed { source, n }) => self.acks.entry(source).or_default().push(n),
            Out::Answered(routed, answer) => self.refuse_routed(routed, answer),
            Out::Unhandled(stanza) => self.route(stanza, now),
            Out::Frozen(shard) => self.frozen(shard),
            Out::StaleEpoch(shard) => self.stale_epoch(shard, now),
            Out::Withdrawn { room, done } => self.withdrawn(&room, done),
            Out::Refused { room, why } => tracing::error!(%room, why, "the declaration of a room was not stored"),
            Out::Dead => self.requests.push(Request::Dead),
        }
    }
}
