//! How a room comes into memory, is dropped when a write fails, and goes.

use jid::BareJid;
use warren_model::rows::Tombstone;
use warren_model::{Query, RoomRows, WriteId};
use warren_room::tombstone::refuse_join;
use warren_room::{Declared, Input, ReadId, Room, WINDOW};

use crate::barrier::Entry;
use crate::hosted::{Cx, HostedRoom, RETRY, State};
use crate::io::Out;
use crate::item::{InputKind, QueuedInput};
use crate::refuse;

impl HostedRoom {
    /// Asks the store for the room.
    pub(crate) fn load(&mut self, cx: &mut Cx<'_>) {
        let read = cx.shared.read(self.key);
        self.state = State::Loading(read);
        cx.out.push(Out::Read { read, query: Query::Room { jid: self.jid.clone(), window: WINDOW } });
    }

    /// The store has answered.
    pub(crate) fn loaded(
        &mut self,
        read: ReadId,
        rows: Option<Box<RoomRows>>,
        declared: Option<Declared>,
        tombstone: Option<Box<Tombstone>>,
        cx: &mut Cx<'_>,
    ) {
        if !matches!(self.state, State::Loading(load) if load == read) {
            return;
        }
        self.tombstone = tombstone;
        // Who has waited for too long has been promised an answer by now, and must not get two.
        self.expire(cx);
        if rows.is_none() {
            cx.out.push(Out::Absent(self.jid.clone()));
        }
        // The declaration goes ahead of all waiting inputs, because it decides what they may do. A room that was never used
        // is created even for its destruction, which leaves the tombstone.
        let wanted = |declared: &Declared| rows.is_some() || !self.parked.is_empty() || declared.config.joins_always();
        if let Some(declared) = declared.filter(|declared| !self.undeclarable && wanted(declared)) {
            self.parked.declare(declared, cx.now.mono);
        }
        match rows {
            // It is there to write what may wait, or it is not needed now.
            Some(rows) if !self.frozen || !self.lazy.is_empty() => self.revive(*rows, cx),
            _ if self.frozen => {
                self.lazy.take();
                self.state = State::Waiting;
            }
            _ => self.absent(cx),
        }
        self.run_parked(cx);
    }

    fn revive(&mut self, mut rows: RoomRows, cx: &mut Cx<'_>) {
        self.lazy.overlay(&mut rows);
        self.numbers.loaded(&rows.routed);
        let peers = !rows.peerings.is_empty();
        let mut effects = Vec::new();
        let room = Room::load(rows, self.epoch, cx.shared.site.clone(), cx.now, &mut effects);
        self.live(room, cx);
        self.queue_effects(effects, Entry::default(), cx);
        self.replays.values_mut().for_each(|replay| replay.begun = false);
        if self.frozen {
            return;
        }
        if peers {
            // What the allow-list said while the room was not in memory.
            self.act(Input::Site(cx.shared.site.clone()), None, cx);
        }
        self.tell_all(cx);
        self.begin_replays(cx);
    }

    /// There is no such room, unless a declaration waits for it, or somebody who may make it.
    fn absent(&mut self, cx: &mut Cx<'_>) {
        self.lazy.take();
        self.replays.clear();
        self.numbers.loaded(&[]);
        while let Some(item) = self.parked.pop() {
            let why = match &item.kind {
                InputKind::Declare(declared) => {
                    let declared = declared.clone();
                    return self.create(&declared, item, cx);
                }
                InputKind::Stanza(stanza)
                    if let Some(tombstone) = &self.tombstone
                        && let Some(gone) = refuse_join(tombstone, stanza, &cx.shared.site, cx.now.wall) =>
                {
                    refuse::reply(Some(gone), item.routed, cx.out);
                    continue;
                }
                InputKind::Stanza(stanza) if let Some(bytes) = warren_room::described(stanza, &cx.shared.site) => {
                    refuse::reply(Some(bytes), item.routed, cx.out);
                    continue;
                }
                InputKind::Stanza(stanza) => match warren_room::maker(stanza, &cx.shared.site) {
                    Ok(by) => {
                        self.parked.put_back(std::iter::once(item));
                        self.state = State::Absent;
                        return cx.out.push(Out::Make { room: self.jid.clone(), by });
                    }
                    Err(why) => why,
                },
                _ => "".into(),
            };
            self.say_if_withdrawn(Some(&item), true, cx);
            refuse::absent(&self.jid, &item, &why, cx.out);
        }
        self.state = State::Gone;
    }

    /// Makes the room for the first of those who wait, or refuses him and looks at the next one.
    pub(crate) fn make(&mut self, by: &BareJid, made: Result<Declared, String>, cx: &mut Cx<'_>) {
        if !matches!(self.state, State::Absent) {
            return;
        }
        if self.frozen {
            self.state = State::Waiting;
            return;
        }
        if let Some(item) = self.parked.pop() {
            let join = match &item.kind {
                InputKind::Stanza(join) if warren_room::maker(join, &cx.shared.site).as_ref() == Ok(by) => join.clone(),
                _ => {
                    // He has waited for too long, and was told so. What was made for him counts no longer.
                    cx.out.push(Out::Absent(self.jid.clone()));
                    self.parked.put_back(std::iter::once(item));
                    self.absent(cx);
                    return self.run_parked(cx);
                }
            };
            match made {
                Ok(declared) => {
                    let mut effects = Vec::new();
                    let site = cx.shared.site.clone();
                    let room = Room::make(declared, join, self.epoch, site, cx.now, &mut effects);
                    self.live(room, cx);
                    self.queue_effects(effects, Entry { item: Some(item), ..Entry::default() }, cx);
                    self.tell_all(cx);
                    return self.run_parked(cx);
                }
                Err(why) => refuse::absent(&self.jid, &item, &why, cx.out),
            }
        } else {
            cx.out.push(Out::Absent(self.jid.clone()));
        }
        self.absent(cx);
        self.run_parked(cx);
    }

    pub(crate) fn live(&mut self, mut room: Room, cx: &Cx<'_>) {
        if cx.shared.settings.check_invariants {
            room.check_invariants();
        }
        room.break_on_purpose(cx.shared.settings.breakage.room);
        self.fresh = true;
        self.told.clear();
        self.room_due = room.next_deadline();
        self.state = State::Live(Box::new(room));
    }

    /// The store could not say.
    pub(crate) fn load_failed(&mut self, cx: &Cx<'_>) {
        self.state = if self.frozen && self.lazy.is_empty() {
            State::Waiting
        } else if self.is_wanted() {
            State::Resting(cx.now.mono + RETRY)
        } else {
            State::Gone
        };
    }

    /// Whether a room that is not in memory has to be.
    pub(crate) fn is_wanted(&self) -> bool {
        self.pinned || !self.parked.is_empty() || !self.replays.is_empty() || !self.lazy.is_empty()
    }

    /// A write will never be durable. The room has decided things that are not so, and is dropped with all that it
    /// decided since.
    pub(crate) fn failed(&mut self, write_id: WriteId, why: &str, cx: &mut Cx<'_>) {
        let mut lazy = self.answered(write_id).unwrap_or_default();
        if matches!(self.state, State::Live(_) | State::Closing(_)) {
            // The first one is the culprit: all later ones fail because it did.
            lazy.retain_mut(|lazy| !std::mem::replace(&mut lazy.again, true));
            self.failures += 1;
            // It may have occupants, deadlines, peers: it has to come back although nobody asks it anything.
            self.pinned = true;
            let rest = self.count_failure(write_id, why, cx);
            self.state = State::Failing { rest };
            for read in std::mem::take(&mut self.reads).into_keys() {
                cx.shared.reads.remove(&read);
            }
        }
        self.barrier.failed(write_id);
        self.unwritten.append(&mut lazy);
        self.reload_if_answered(cx);
    }

    /// Counts against the input of the write; refuses it if that was too often. True: what failed will be tried
    /// again all the same, so it had better rest.
    fn count_failure(&mut self, write_id: WriteId, why: &str, cx: &mut Cx<'_>) -> bool {
        let Some(item) = self.barrier.owner(write_id).and_then(|entry| entry.item.as_mut()) else {
            return self.failures > 1;
        };
        item.attempts += 1;
        if item.attempts < item.max_attempts() {
            return item.attempts > 1;
        }
        if matches!(item.kind, InputKind::Declare(_)) {
            self.undeclarable = true;
            cx.out.push(Out::Refused { room: self.jid.clone(), why: why.to_owned() });
        }
        if matches!(item.kind, InputKind::Withdraw { .. }) {
            cx.out.push(Out::Withdrawn { room: self.jid.clone(), done: false });
        }
        refuse::refuse(&self.jid, item, refuse::not_stored, cx.out);
        false
    }

    /// Loads the room again once it is known what the store holds; what has not happened is to be handled again.
    pub(crate) fn reload_if_answered(&mut self, cx: &mut Cx<'_>) {
        let State::Failing { rest } = self.state else { return };
        if !self.sent.is_empty() {
            return;
        }
        self.lazy.put_back(std::mem::take(&mut self.unwritten), cx.now.mono);
        // An entry with a place in the store has happened, whatever came before it.
        let (happened, kept): (Vec<_>, Vec<_>) =
            self.barrier.abandon().into_iter().partition(|entry| entry.at.is_some());
        for entry in happened {
            self.say_if_withdrawn(entry.item.as_ref(), true, cx);
            refuse::handled(entry.handled, cx.out);
        }
        let items = kept.into_iter().filter_map(|entry| entry.item);
        let again: Vec<_> = items.filter(|item| item.attempts < item.max_attempts()).collect();
        self.park_deferred(cx);
        self.parked.put_back(again.into_iter());
        if self.frozen && self.lazy.is_empty() {
            self.state = State::Waiting;
        } else if rest {
            self.state = State::Resting(cx.now.mono + RETRY);
        } else {
            self.load(cx);
        }
    }

    /// Whoever withdrew a declaration is told what became of that.
    pub(crate) fn say_if_withdrawn(&self, item: Option<&QueuedInput>, done: bool, cx: &mut Cx<'_>) {
        if let Some(QueuedInput { kind: InputKind::Withdraw { .. }, .. }) = item {
            cx.out.push(Out::Withdrawn { room: self.jid.clone(), done });
        }
    }

    /// The room has ended for good. What came since is for another room of the same address, if there is one.
    pub(crate) fn ended(&mut self, cx: &mut Cx<'_>) {
        self.lazy.take();
        self.replays.clear();
        self.told.clear();
        for read in std::mem::take(&mut self.reads).into_keys() {
            cx.shared.reads.remove(&read);
        }
        self.park_deferred(cx);
        if self.parked.is_empty() {
            self.state = State::Gone;
        } else if self.frozen {
            self.state = State::Waiting;
        } else {
            self.load(cx);
        }
    }
}
