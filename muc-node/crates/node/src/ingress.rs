//! The source of stanzas: each one goes to the owner of its room, and is kept until that has handled it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::{Epoch, Incarnation, Now, Routed, Shard};
use warren_xmpp::{Condition, ErrorType, Stanza, error_reply};

use crate::table::Owner;
use crate::{Entry, Frame, Node, Request};

/// Who waits for the owner of a room for longer is told so, as by a room that is not loaded (design: parking).
const NO_OWNER_TIMEOUT: Duration = Duration::from_secs(12);

/// A stanza that its owner has not handled yet.
#[derive(Debug)]
struct Kept {
    shard: Shard,
    stanza: Arc<Stanza>,
    /// To whom it went last.
    owner: Option<Incarnation>,
}

/// What this node has routed to others.
#[derive(Debug, Default)]
pub(crate) struct Ingress {
    last: u64,
    kept: BTreeMap<u64, Kept>,
    /// Weights of what is kept, by [`Kept::owner`]; none is 0.
    bytes: BTreeMap<Option<Incarnation>, usize>,
    /// Arrival times of stanzas that were never sent. Only these may time out: the others may have been stored.
    unsent: BTreeMap<u64, Duration>,
}

impl Ingress {
    /// Bytes of stanzas that are not handled yet, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.values().sum()
    }

    /// The most of them that wait for one owner.
    pub(crate) fn most_bytes(&self) -> usize {
        self.bytes.values().copied().max().unwrap_or(0)
    }

    /// When the first of those that found no owner has waited for long enough.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.unsent.values().next().map(|at| *at + NO_OWNER_TIMEOUT)
    }

    fn keep(&mut self, n: u64, kept: Kept) {
        *self.bytes.entry(kept.owner).or_default() += kept.stanza.weight();
        self.kept.insert(n, kept);
    }

    fn take(&mut self, n: u64) -> Option<Kept> {
        let kept = self.kept.remove(&n)?;
        let bytes = self.bytes.entry(kept.owner).or_default();
        *bytes -= kept.stanza.weight();
        if *bytes == 0 {
            self.bytes.remove(&kept.owner);
        }
        Some(kept)
    }

    fn forget(&mut self, n: u64) -> Option<Kept> {
        self.unsent.remove(&n);
        self.take(n)
    }

    /// Numbers of what is kept for these shards, in order.
    fn of(&self, shards: impl Fn(Shard) -> bool) -> Vec<u64> {
        self.kept.iter().filter(|(_, kept)| shards(kept.shard)).map(|(n, _)| *n).collect()
    }
}

/// The newest refusals of what each other node has forwarded, by its numbers. One that is lost with a session is given again when
/// the stanza comes again: the room would only say that it has had it.
pub(crate) type Refusals = BTreeMap<Incarnation, BTreeMap<u64, Bytes>>;
const REFUSALS_PER_NODE: usize = 1000;

/// A stanza that came under an epoch that this node does not know yet.
#[derive(Debug)]
pub(crate) struct Ahead {
    from: Incarnation,
    n: u64,
    shard: Shard,
    epoch: Epoch,
    stanza: Arc<Stanza>,
}

/// The room that a stanza is for. `Jid::to_bare` would format the address anew.
pub(crate) fn room_of(stanza: &Stanza) -> Option<BareJid> {
    stanza.head.to.clone().map(Jid::into_bare)
}

impl Node {
    /// A stanza for a room, from the link or from a room that this node had.
    pub(super) fn route(&mut self, stanza: impl Into<Arc<Stanza>>, now: Now) {
        let stanza = stanza.into();
        if let Some(room) = room_of(&stanza) {
            self.route_to(room, stanza, now);
        }
    }

    /// The same, where [`room_of`] is known.
    pub(super) fn route_to(&mut self, room: BareJid, stanza: Arc<Stanza>, now: Now) {
        let shard = Shard::of(&room);
        if self.table.shard(shard).who == Some(self.me) {
            return self.give_room(room, stanza, None, now);
        }
        self.ingress.last += 1;
        let n = self.ingress.last;
        if !self.pass(n, shard, stanza, now) {
            self.ingress.unsent.insert(n, now.mono);
        }
    }

    /// Keeps a stanza, and sends it to whoever owns its shard now. False: there is no way.
    fn pass(&mut self, n: u64, shard: Shard, stanza: Arc<Stanza>, now: Now) -> bool {
        let Owner { who, epoch } = self.table.shard(shard);
        self.ingress.keep(n, Kept { shard, stanza: stanza.clone(), owner: who });
        let Some(owner) = who else { return false };
        if owner == self.me {
            self.routed(owner, n, shard, epoch, stanza, now);
        } else if self.sessions.contains(&owner) {
            self.requests.push(Request::Frame(owner, Frame::Stanza { n, shard, epoch, stanza }));
        } else {
            return false;
        }
        self.ingress.unsent.remove(&n);
        true
    }

    /// These shards have another owner, or there is a new way to theirs: everything that is kept for them goes there, in
    /// order, under the same numbers.
    pub(super) fn pass_again(&mut self, shards: impl Fn(Shard) -> bool, now: Now) {
        for n in self.ingress.of(shards) {
            if let Some(Kept { shard, stanza, .. }) = self.ingress.take(n) {
                self.pass(n, shard, stanza, now);
            }
        }
    }

    /// The owner has handled these. `answer`: what the sender is told.
    pub(super) fn handled(&mut self, numbers: &[u64], answer: Option<Bytes>) {
        let known = numbers.iter().filter(|n| self.ingress.forget(**n).is_some()).count();
        self.send_answer(answer.filter(|_| known > 0));
    }

    /// A forwarded stanza is refused. Its source tells the sender, so that it is not sent on to another owner afterwards.
    pub(super) fn refuse_routed(&mut self, Routed { source, n }: Routed, answer: Bytes) {
        if source == self.me {
            return self.handled(&[n], Some(answer));
        }
        let kept = self.refusals.entry(source).or_default();
        kept.insert(n, answer.clone());
        if kept.len() > REFUSALS_PER_NODE {
            kept.pop_first();
        }
        self.say(source, Frame::Handled(vec![n], Some(answer)));
    }

    /// A stanza from another node's link.
    pub(super) fn routed(
        &mut self,
        from: Incarnation,
        n: u64,
        shard: Shard,
        epoch: Epoch,
        stanza: Arc<Stanza>,
        now: Now,
    ) {
        if from != self.me && !self.table.is_open(from) {
            // It has ended for everybody else, and its numbers may be forgotten.
            return;
        }
        let owner = self.table.shard(shard);
        if epoch > owner.epoch {
            self.ahead.push(Ahead { from, n, shard, epoch, stanza });
            self.want_view();
        } else if epoch == owner.epoch && owner.who == Some(self.me) {
            if let Some(answer) = self.refusals.get(&from).and_then(|kept| kept.get(&n)) {
                return self.say(from, Frame::Handled(vec![n], Some(answer.clone())));
            }
            let Some(room) = room_of(&stanza) else { return };
            self.give_room(room, stanza, Some(Routed { source: from, n }), now);
        } else {
            let Owner { who, epoch } = owner;
            self.say(from, Frame::Shards(vec![Entry { shard, owner: who, epoch }]));
        }
    }

    /// The table is newer: what came too early may have come in time.
    pub(super) fn catch_up(&mut self, now: Now) {
        for Ahead { from, n, shard, epoch, stanza } in std::mem::take(&mut self.ahead) {
            self.routed(from, n, shard, epoch, stanza, now);
        }
    }

    /// Nobody waits for these any more: their source says them again.
    pub(super) fn forget_ahead(&mut self, of: Incarnation) {
        self.ahead.retain(|ahead| ahead.from != of);
    }

    /// Answers those that have found no owner for too long.
    pub(super) fn give_up(&mut self, now: Now) {
        while self.ingress.deadline().is_some_and(|at| at <= now.mono)
            && let Some((n, _)) = self.ingress.unsent.pop_first()
        {
            let Some(kept) = self.ingress.forget(n) else { continue };
            let head = &kept.stanza.head;
            let room = head.to.as_ref().map(|to| to.to_bare().to_string());
            let text = "the room is not reachable at the moment";
            let condition = Condition::RemoteServerTimeout;
            let refused = error_reply(head, room.as_deref(), ErrorType::Wait, condition, Some(text));
            self.send_answer(refused);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_counted_for_each_owner() {
        let stanza = Arc::new(Stanza::parse(b"<message to='tea@rooms.lit'/>").unwrap());
        let kept = |owner| Kept { shard: Shard(0), stanza: stanza.clone(), owner: Some(Incarnation(owner)) };
        let (mut ingress, one) = (Ingress::default(), stanza.weight());
        for (n, owner) in [(1, 7), (2, 8), (3, 7)] {
            ingress.keep(n, kept(owner));
        }
        assert_eq!((ingress.bytes(), ingress.most_bytes()), (3 * one, 2 * one));
        ingress.forget(1);
        assert_eq!((ingress.bytes(), ingress.most_bytes()), (2 * one, one));
        ingress.forget(2);
        ingress.forget(3);
        assert!(ingress.bytes.is_empty(), "nodes that have gone leave nothing");
    }
}
