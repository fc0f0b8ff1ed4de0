//! What this node owns: shards come and go, other nodes come and go.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jid::BareJid;
use warren_mesh::{Input as MemberInput, Unproven};
use warren_model::{Epoch, Incarnation, NodeState, Now, Query, Shard, View};
use warren_shard::In;

use crate::table::Owner;
use crate::{Entry, Frame, JOIN_AGAIN, Node, OCCUPIED, Request};

/// So long at most rooms that are about to go wait for evidence of what they have said. What is not proven by then the next
/// owner says again.
const EVIDENCE: Duration = Duration::from_secs(2);
/// So long at most a planned move waits for a server that reads nothing: what it reads later would come after what the next owner says.
const STUCK: Duration = Duration::from_mins(1);
/// Without evidence for so long, a server counts as one that reads nothing. Pings go out after 2 s of silence at the latest.
const UNREAD: Duration = Duration::from_secs(5);
/// Between two looks whether it is there.
const LOOK: Duration = Duration::from_millis(50);

/// What is being moved away.
#[derive(Debug, Default)]
pub(crate) struct Leaving {
    /// Shards that are to go as soon as all servers read what we write.
    postponed: BTreeSet<Shard>,
    /// Until when that is waited for, and when it is looked at next.
    reading: Option<(Duration, Duration)>,
    /// Shards that are not at rest yet.
    waiting: BTreeSet<Shard>,
    /// Those that are, and that nobody was told of.
    frozen: Vec<Shard>,
    /// Until when it is waited for evidence, and when it is looked for next.
    evidence: Option<(Duration, Duration)>,
    /// Whether the node is about to end.
    end: End,
    /// This node has given away what it hears of now.
    gives: bool,
}

/// How far the end of a node is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum End {
    #[default]
    No,
    /// Everything is to come to rest.
    Draining,
    /// It has, and is being handed over.
    Drained,
}

impl Leaving {
    /// Whether everything is being handed over, which closes the lane: only watermarks are written there by then.
    pub(crate) fn has_drained(&self) -> bool {
        self.end == End::Drained
    }

    /// When it is looked for evidence again.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        [self.evidence, self.reading].into_iter().flatten().map(|(_, next)| next).min()
    }
}

impl Node {
    /// Whether this node decides for the rooms of a shard.
    pub(crate) fn owns(&self, shard: Shard) -> bool {
        self.host.epochs().of(shard).is_some()
    }

    /// The table was read.
    pub(super) fn view(&mut self, view: &View, now: Now) {
        self.view_wanted = false;
        let died = view
            .nodes
            .iter()
            .any(|node| matches!(node.state, NodeState::Closed { .. }) && self.table.is_open(node.incarnation));
        let before = self.table.shards().to_vec();
        self.table.read(view);
        self.refusals.retain(|node, _| self.table.is_open(*node));
        self.not_listening.retain(|node| self.table.is_open(*node));
        self.table_changed(&before, now);
        if died && self.speaks_to_all() {
            self.egress.node_lost(now);
        }
    }

    /// Somebody knows better.
    pub(super) fn learn_shards(&mut self, entries: &[Entry], now: Now) {
        let before = self.table.shards().to_vec();
        if entries.iter().filter(|entry| self.table.learn(entry)).count() > 0 {
            self.table_changed(&before, now);
        }
    }

    /// Shards of ours were moved, as planned.
    pub(super) fn moved(&mut self, moved: &[warren_store::Moved], now: Now) {
        let entry = |moved: &warren_store::Moved| Entry {
            shard: moved.assignment.shard,
            owner: Some(moved.assignment.to),
            epoch: moved.epoch,
        };
        let entries: Vec<Entry> = moved.iter().map(entry).collect();
        self.tell_all(&Frame::Shards(entries.clone()));
        self.leaving.gives = true;
        self.learn_shards(&entries, now);
        self.leaving.gives = false;
    }

    /// Draws the conclusions from a newer table.
    fn table_changed(&mut self, before: &[Owner], now: Now) {
        let changed: BTreeSet<Shard> = (0_u32..)
            .zip(before.iter().zip(self.table.shards()))
            .filter(|(_, (old, new))| old != new)
            .map(|(shard, _)| Shard(shard))
            .collect();
        let mut lost = BTreeSet::new();
        let mut gained = Vec::new();
        for shard in &changed {
            let owner = self.table.shard(*shard);
            let ours = (owner.who == Some(self.me)).then_some(owner.epoch);
            let known = self.host.epochs().of(*shard);
            if known.is_some() && known != ours {
                lost.insert(*shard);
            }
            if let Some(epoch) = ours.filter(|_| known != ours) {
                gained.push((*shard, epoch));
            }
        }
        // Nobody takes anything from a node that lives: it was closed, and must not pass on what it has read, which would
        // come behind what others have read since.
        let planned = |shard: Shard| self.leaving.end == End::No && self.host.is_frozen(shard);
        let taken = |shard: &&Shard| self.table.shard(**shard).who != Some(self.me) && !planned(**shard);
        if !self.leaving.gives && lost.iter().any(|shard| taken(&shard)) {
            return self.requests.push(Request::Dead);
        }
        if !lost.is_empty() {
            self.lose(&lost, now);
            self.host(In::Lost(lost.into_iter().collect()), now);
        }
        self.look_at_link(now);
        if !gained.is_empty() {
            self.gain(gained, now);
        }
        if !changed.is_empty() {
            self.pass_again(|shard| changed.contains(&shard), now);
            self.catch_up(now);
        }
        self.leader_changed();
        self.call_again(now);
    }

    /// Others decide for these shards, and speak for them.
    fn lose(&mut self, lost: &BTreeSet<Shard>, now: Now) {
        self.leaving.waiting.retain(|shard| !lost.contains(shard));
        self.leaving.frozen.retain(|shard| !lost.contains(shard));
        self.egress.forget(|room| lost.contains(&Shard::of(room)), now);
        // The next owner may take what was refused here.
        self.refusals.clear();
        self.endings_lost(|shard| lost.contains(&shard));
    }

    fn gain(&mut self, gained: Vec<(Shard, Epoch)>, now: Now) {
        let shards: Vec<Shard> = gained.iter().map(|(shard, _)| *shard).collect();
        tracing::info!(shards = shards.len(), "rooms are ours");
        self.host(In::Own(gained), now);
        if self.leaving.end == End::Draining {
            // They go to somebody else at once.
            self.freeze(shards, now);
            return;
        }
        // Those with somebody in them have deadlines, peers, and groups that egress must know.
        self.requests.push(Request::Read(OCCUPIED, Query::Occupied));
    }

    /// Rooms of the whole store with somebody in them; ours come into memory.
    pub(super) fn occupied(&mut self, rooms: Vec<BareJid>, now: Now) {
        for room in rooms {
            if self.owns(Shard::of(&room)) {
                self.host(In::Wake { room }, now);
            }
        }
        self.wake_joining(now);
    }

    /// Rooms of ours that join another one also while nobody is in them come into memory: that makes them do so.
    pub(super) fn wake_joining(&mut self, now: Now) {
        self.join_at = now.mono + JOIN_AGAIN;
        let rooms = self.registry.always_joining().filter(|room| self.owns(Shard::of(room)) && !self.host.has(room));
        for room in rooms.cloned().collect::<Vec<_>>() {
            self.host(In::Wake { room }, now);
        }
    }

    /// There is a session with that node.
    pub(super) fn connected(&mut self, node: Incarnation, now: Now) {
        self.sessions.insert(node);
        self.not_listening.remove(&node);
        // A node that has just started may be the only second witness, and had no session when the others were told.
        self.requests.extend(self.not_listening.iter().map(|dead| Request::Frame(node, Frame::Refused(*dead))));
        if !self.sizes.ours.is_empty() {
            self.say(node, Frame::Sizes(self.sizes.ours.clone()));
        }
        let owned: Vec<bool> = self.table.shards().iter().map(|owner| owner.who == Some(node)).collect();
        let theirs =
            |shard: Shard| usize::try_from(shard.0).ok().and_then(|at| owned.get(at)).copied().unwrap_or(false);
        self.pass_again(theirs, now);
        if self.leader() == Some(node) {
            self.read_objects();
        }
        self.call_again(now);
    }

    /// Nobody listens at that node's address. With a second witness it is taken over before the TTL.
    pub(super) fn connection_refused(&mut self, node: Incarnation) {
        self.not_listening.insert(node);
        self.tell_all(&Frame::Refused(node));
        self.tell_member(MemberInput::Refused { node, by: self.me });
    }

    /// The session with that node is gone, with all that was on its way.
    pub(super) fn disconnected(&mut self, node: Incarnation) {
        self.sessions.remove(&node);
        self.forget_ahead(node);
        self.acks.remove(&node);
        self.sizes.theirs.remove(&node);
        self.calls_failed(node);
        self.asks_failed(node);
    }

    /// These are to be moved: they come to rest.
    pub(super) fn freeze(&mut self, shards: impl IntoIterator<Item = Shard>, now: Now) {
        self.leaving.postponed.extend(shards);
        self.freeze_postponed(now);
    }

    /// Those that wait for a server that reads nothing.
    pub(super) fn freeze_postponed(&mut self, now: Now) {
        if self.leaving.postponed.is_empty() {
            self.leaving.reading = None;
            return;
        }
        let (until, next) = *self.leaving.reading.get_or_insert((now.mono + STUCK, now.mono));
        let ends = self.leaving.end != End::No;
        if !ends && now.mono < next {
            return;
        }
        if !ends && now.mono < until && self.egress.reads_nothing(UNREAD, now) {
            self.leaving.reading = Some((until, now.mono + LOOK));
            return;
        }
        self.leaving.reading = None;
        let shards = std::mem::take(&mut self.leaving.postponed);
        // Those that are frozen already are at rest, or say so.
        let goes_on = |shard: &Shard| self.owns(*shard) && !self.host.is_frozen(*shard);
        let ours: Vec<Shard> = shards.into_iter().filter(goes_on).collect();
        self.leaving.waiting.extend(&ours);
        self.host(In::Freeze(ours), now);
    }

    /// Everything is to be moved.
    pub(super) fn drain(&mut self, now: Now) {
        self.leaving.end = End::Draining;
        let all: Vec<Shard> = self.shards().collect();
        self.freeze(all, now);
    }

    /// These stay after all.
    pub(super) fn thaw(&mut self, shards: Vec<Shard>, now: Now) {
        if self.leaving.end != End::No {
            // What was not moved singly is handed over with everything else.
            return;
        }
        self.leaving.postponed.retain(|shard| !shards.contains(shard));
        self.leaving.waiting.retain(|shard| !shards.contains(shard));
        self.leaving.frozen.retain(|shard| !shards.contains(shard));
        self.host(In::Thaw(shards), now);
    }

    pub(super) fn frozen(&mut self, shard: Shard) {
        if self.leaving.waiting.remove(&shard) {
            self.leaving.frozen.push(shard);
        }
    }

    /// A move that we had given up has happened after all. Who sent us something for its rooms has kept it, and sends it to
    /// the next owner when the table says who that is.
    pub(super) fn stale_epoch(&mut self, shard: Shard, now: Now) {
        tracing::warn!(%shard, "a shard has moved away although it was not known that it would");
        // Until it is known who has it.
        let epoch = self.table.shard(shard).epoch;
        self.table.learn(&Entry { shard, owner: None, epoch });
        self.lose(&BTreeSet::from([shard]), now);
        self.want_view();
    }

    /// Tells of what has come to rest, when all of it has, and it is known what has arrived of what was said.
    pub(super) fn at_rest(&mut self, now: Now) {
        let all = self.leaving.end == End::Draining;
        if !self.leaving.waiting.is_empty() || (self.leaving.frozen.is_empty() && !all) {
            return;
        }
        let frozen: BTreeSet<Shard> = self.leaving.frozen.iter().copied().collect();
        let goes = |room: &BareJid| all || frozen.contains(&Shard::of(room));
        let (until, next) = *self.leaving.evidence.get_or_insert((now.mono + EVIDENCE, now.mono));
        if now.mono < next {
            return;
        }
        if now.mono < until && self.egress.prove(goes, now) {
            self.leaving.evidence = Some((until, now.mono + LOOK));
            return;
        }
        self.leaving.evidence = None;
        let undelivered = self.egress.undelivered(goes);
        let frozen = std::mem::take(&mut self.leaving.frozen);
        if all {
            self.leaving.end = End::Drained;
            self.tell_member(MemberInput::Drained(undelivered));
        } else {
            self.tell_member(MemberInput::Frozen(frozen, Unproven { known: self.batch, undelivered }));
        }
    }

    /// Says something to another node.
    pub(super) fn say(&mut self, to: Incarnation, frame: Frame) {
        if self.sessions.contains(&to) {
            self.requests.push(Request::Frame(to, frame));
        }
    }

    /// Says something to all other nodes.
    pub(super) fn tell_all(&mut self, frame: &Frame) {
        for node in self.sessions.clone() {
            self.say(node, frame.clone());
        }
    }

    pub(super) fn tell_member(&mut self, input: MemberInput) {
        self.requests.push(Request::Member(input));
    }

    /// Asks for the table, once.
    pub(super) fn want_view(&mut self) {
        if !std::mem::replace(&mut self.view_wanted, true) {
            self.tell_member(MemberInput::Poke);
        }
    }

    /// Another site: the registry has changed.
    pub(super) fn set_site(&mut self, site: Arc<warren_room::Site>, now: Now) {
        let timers = self.site.timers;
        self.site = site;
        if self.site.timers != timers {
            self.egress.set_timers(self.site.timers, now);
        }
        self.host(In::Site(self.site.clone()), now);
        self.look_at_link(now);
    }

    /// Tells each source what was handled: one frame for all that a commit has made durable.
    pub(super) fn acknowledge(&mut self) {
        for (source, numbers) in std::mem::take(&mut self.acks) {
            if source == self.me {
                self.handled(&numbers, None);
            } else {
                self.say(source, Frame::Handled(numbers, None));
            }
        }
    }
}

/// Acknowledgements to be said, by source.
pub(crate) type Acks = BTreeMap<Incarnation, Vec<u64>>;
