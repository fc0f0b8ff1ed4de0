//! May this site have this log entry? (docs/internals/design/0030-access.md)
//!
//! [`Access`] stores the *periods* in which a room was shared with each site. The room calls [`Access::update`] with the
//! sites that it is shared with now, without the reason for a change. A peer's list of rooms, the removal of a
//! site's last member, a password, a deleted resource and a revocation therefore all have the same effect.
//!
//! [`Reader::permit`] has the rule. It returns a [`Permit`], which nothing else can create. The functions that serialise
//! an entry for a peer take one, so a sender that does not ask does not compile.
//!
//! - `corrections`: moves the start of a period when a loss of data has made the room forget it
//! - `doubts`: withholds recovered entries until the room knows that start

mod corrections;
mod doubts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use jid::BareJid;
use serde::{Deserialize, Serialize};
use warren_model::{Seq, UnixMs};

use self::doubts::Doubt;

/// The ended periods of one site. The shortest is forgotten first, and the site can no longer get its entries.
const MAX_ENDED_PERIODS: usize = 8;
/// Beyond this, the two oldest withdrawals are merged, together with the entries between them.
pub const MAX_WITHDRAWALS: usize = 16;

/// What a site is to the room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The site joins this room, like a ship. Its first period includes the join history of its start.
    Downstream,
    /// The site joins this room only while it has occupants, and the room has disabled its archive or its join history.
    /// The period counts only from the site's first join.
    Visitor,
    /// This room is declared on its own site, and joins the other site's. Its periods include no join history.
    Upstream,
    /// The site may have the whole archive: an equal site, this hub's standby, or one downstream with `sharesArchive`.
    Mirror,
    /// This room is a copy of the site's room. It needs no period, because a backlog must outlast a suspended peer.
    Source,
    /// The site is the neighbour in a private conversation, which has its own rules for who takes part.
    Conversation,
}

/// A message or a subject in the room's log. A file has the entry of its message.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub seq: Seq,
    pub arrival: Arrival,
    /// The site that asks has written the entry.
    pub is_own: bool,
}

/// How an entry has reached the log. That decides whether its position or its time places it in a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Arrival {
    /// From a local user, or from a peer in sequence. Only the position counts, however long ago it was written.
    InSequence,
    /// From a comparison of archives. It was appended long after it was written, so only this time counts.
    Recovered(UnixMs),
    /// On a standby, from its hub. The hub's offer overtakes the hub's backlog, so a period can start before the standby
    /// has the earlier messages. This time places the entry against the start of a period, and its position against the end.
    FromHub(UnixMs),
}

impl Arrival {
    fn time(self) -> Option<UnixMs> {
        match self {
            Self::InSequence => None,
            Self::Recovered(time) | Self::FromHub(time) => Some(time),
        }
    }
}

/// The end of the room's log at the present time.
#[derive(Clone, Copy, Debug)]
pub struct Present {
    pub now: UnixMs,
    pub head: Seq,
    /// When the entry at `head` was logged.
    pub last_at: UnixMs,
    /// The position before the join history: the recent messages that a joining client gets.
    pub before_history: Seq,
    /// The time of the oldest message in the join history, or `now` if it is empty.
    pub history_since: UnixMs,
    /// The position of the current subject.
    pub subject: Option<Seq>,
}

/// The start of the period in which the room is shared with a site now.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Period {
    /// [`Present::head`] and [`Present::last_at`] at the start.
    pub head: Seq,
    last_at: UnixMs,
    /// Where the entries of the period begin. In a first period, [`Present::before_history`] and
    /// [`Present::history_since`].
    history: Option<Seq>,
    since: Option<UnixMs>,
    /// See [`Access::record_join`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    joined_after: Option<Seq>,
    /// The room knows `since` despite a doubt: its standby has stated it since the latest loss, or there was no loss.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_confirmed: bool,
    /// `since` comes from another site or from the administrator, so the period may have begun before `head`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_backdated: bool,
}

/// The end of the log when a period began.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Start {
    head: Seq,
    last_at: UnixMs,
}

impl Start {
    /// Whether a recovered entry claims a time after the start, although the log had it before.
    fn refutes(self, entry: Entry) -> bool {
        entry.seq <= self.head && matches!(entry.arrival, Arrival::Recovered(time) if time > self.last_at)
    }
}

impl Period {
    /// The time of the oldest message in the period. Unlike a position, it means something to another site.
    pub fn since(self) -> UnixMs {
        self.since.unwrap_or(self.last_at)
    }

    fn start(self) -> Option<Start> {
        (!self.is_backdated).then_some(Start { head: self.head, last_at: self.last_at })
    }

    /// Whether the entry was written at `since` or later, by its `time` and as far as its position allows.
    fn has_time(self, entry: Entry, time: UnixMs, since: UnixMs) -> bool {
        time >= since && !self.start().is_some_and(|start| start.refutes(entry))
    }

    /// The position before the first entry that the period would have without a join.
    fn shared_after(self, role: Role) -> Seq {
        if role == Role::Upstream { self.head } else { self.history.unwrap_or(self.head) }
    }

    /// The position before the first entry in the period. `None` for a visitor that has not joined.
    fn after(self, role: Role) -> Option<Seq> {
        let shared_after = (role != Role::Visitor).then(|| self.shared_after(role));
        shared_after.into_iter().chain(self.joined_after).min()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct EndedPeriod {
    positions: Range<Seq>,
    times: Range<UnixMs>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    start: Option<Start>,
}

impl EndedPeriod {
    fn contains(&self, entry: Entry) -> bool {
        match entry.arrival {
            Arrival::InSequence => self.positions.contains(&entry.seq),
            Arrival::Recovered(time) => {
                self.times.contains(&time) && !self.start.is_some_and(|start| start.refutes(entry))
            }
            Arrival::FromHub(time) => time >= self.times.start && entry.seq < self.positions.end,
        }
    }
}

/// The periods in which one room was shared with each site, by the site's domain.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Access {
    #[serde(rename = "admissions")]
    current: BTreeMap<Box<str>, Period>,
    #[serde(rename = "earlier", default, skip_serializing_if = "BTreeMap::is_empty")]
    ended: BTreeMap<Box<str>, Vec<EndedPeriod>>,
    /// In a copy: each time in which its source did not share the room, as the first position and the one after the last.
    /// These belong to no site, because another hub can take the source's place.
    #[serde(rename = "withdrawn", default, skip_serializing_if = "Vec::is_empty")]
    withdrawals: Vec<(Seq, Option<Seq>)>,
    /// In a copy: the last position that belongs to a source which has since been destroyed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    destroyed_through: Option<Seq>,
    /// In a copy: the position up to which it was a room of this site alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    local_through: Option<Seq>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    doubts: BTreeMap<Box<str>, Doubt>,
    #[serde(skip)]
    has_changed: bool,
}

/// Proof that `peer` may have `item`. The caller of [`Reader::permit`] must derive the entry from that item.
#[derive(Debug)]
pub struct Permit<'a, T> {
    peer: &'a BareJid,
    item: &'a T,
}

impl<'a, T> Permit<'a, T> {
    pub fn peer(&self) -> &'a BareJid {
        self.peer
    }

    pub fn item(&self) -> &'a T {
        self.item
    }
}

/// The access of one peer room at the present time. [`Access::reader`] returns it.
#[derive(Clone, Copy)]
pub struct Reader<'access, 'peer> {
    access: &'access Access,
    peer: &'peer BareJid,
    role: Role,
    present: Present,
    current: Option<Period>,
    ended: &'access [EndedPeriod],
    is_doubted: bool,
}

impl<'peer> Reader<'_, 'peer> {
    /// Returns a permit for `item` if the peer may have `entry`.
    pub fn permit<'a, T>(&self, entry: Entry, item: &'a T) -> Option<Permit<'a, T>>
    where
        'peer: 'a,
    {
        self.may_have(entry).then_some(Permit { peer: self.peer, item })
    }

    /// Withholds everything without ending the period, so that the peer later gets what it has missed.
    #[must_use]
    pub fn suspended(self) -> Self {
        Self { current: None, ..self }
    }

    /// The first of these rules that applies decides. [`Self::is_uniform`] must know the bounds of each.
    fn may_have(&self, entry: Entry) -> bool {
        let is_recovered = matches!(entry.arrival, Arrival::Recovered(_));
        let is_subject = Some(entry.seq) == self.present.subject;

        // 1. What a room has logged before it became a copy stays on its site. This does not apply to a recovered entry,
        //    which another site has had before.
        if !is_recovered && Some(entry.seq) <= self.access.local_through {
            return false;
        }
        // 2. A copy sends upstream neither the archive of a destroyed source, nor what it has logged while it was withdrawn.
        //    The latter applies neither to a recovered entry nor to the current subject.
        let is_destroyed = Some(entry.seq) <= self.access.destroyed_through;
        let is_withdrawn = !is_recovered && !is_subject && self.access.is_withdrawn_at(entry.seq);
        if matches!(self.role, Role::Upstream | Role::Source) && (is_destroyed || is_withdrawn) {
            return false;
        }
        // 3. A copy's source, and the neighbour in a conversation, get everything else.
        if matches!(self.role, Role::Source | Role::Conversation) {
            return true;
        }
        // 4. A site with which the room is not shared now gets nothing, not even from an ended period.
        let Some(current) = self.current else { return false };
        // 5. A mirror gets everything. Any site gets its own entries and the current subject.
        if self.role == Role::Mirror || entry.is_own || is_subject {
            return true;
        }
        // 6. After a loss, the room knows a site's periods only as far as its standby has confirmed them.
        if is_recovered && current.is_confirmed {
            return self.is_in_current_period(current, entry) || self.ended.iter().any(|period| period.contains(entry));
        }
        if is_recovered && self.is_doubted {
            return false;
        }
        // 7. Otherwise, the entry must lie in one of the site's periods or, during the first, in the present join
        //    history.
        self.is_in_current_period(current, entry)
            || self.ended.iter().any(|period| period.contains(entry))
            || self.is_in_join_history(current, entry)
    }

    /// True only if the verdict is the same for all entries between these two, by position and by the time of arrival.
    /// The two must differ in nothing else. This lists every bound that [`Self::may_have`] compares an entry with.
    pub fn is_uniform(&self, first: Entry, last: Entry) -> bool {
        let Access { local_through, destroyed_through, withdrawals, .. } = self.access;
        let starts_at = |seq: Seq| first.seq < seq && seq <= last.seq;
        let ends_at = |seq: Option<Seq>| seq.is_some_and(|seq| starts_at(seq.next()));
        let splits_at = |time: UnixMs| first.arrival.time() < Some(time) && Some(time) <= last.arrival.time();
        let splits_at_start = |Start { head, last_at }| {
            matches!(first.arrival, Arrival::Recovered(_))
                && first.seq <= head
                && (head < last.seq || splits_at(last_at.plus(Duration::from_millis(1))))
        };
        let has_bound = || {
            ends_at(*destroyed_through)
                || self.present.subject.is_some_and(|subject| starts_at(subject) || starts_at(subject.next()))
                || withdrawals.iter().any(|(start, end)| starts_at(*start) || end.is_some_and(starts_at))
                || self.current.is_some_and(|period| ends_at(period.after(self.role)) || splits_at(period.since()))
                || self.current.and_then(Period::start).is_some_and(splits_at_start)
                || self.ended.iter().any(|EndedPeriod { positions, times, start }| {
                    starts_at(positions.start)
                        || starts_at(positions.end)
                        || splits_at(times.start)
                        || splits_at(times.end)
                        || start.is_some_and(splits_at_start)
                })
                || ends_at(Some(self.present.before_history))
                || splits_at(self.present.history_since)
        };
        !ends_at(*local_through) && (self.role == Role::Mirror || !has_bound())
    }

    fn is_in_current_period(&self, current: Period, entry: Entry) -> bool {
        let is_after_start = current.after(self.role).is_some_and(|after| entry.seq > after);
        match (entry.arrival, self.role) {
            (Arrival::InSequence, _) => is_after_start,
            // An upstream site is the best place for what this room has had to recover.
            (Arrival::Recovered(_), Role::Upstream) => true,
            // The period has no time for a visitor's first join.
            (Arrival::Recovered(_), Role::Visitor) => false,
            (Arrival::FromHub(time), Role::Visitor) => is_after_start && time >= current.since(),
            (Arrival::Recovered(time) | Arrival::FromHub(time), _) => current.has_time(entry, time, current.since()),
        }
    }

    fn is_in_join_history(&self, current: Period, entry: Entry) -> bool {
        self.role != Role::Upstream
            && self.ended.is_empty()
            && match entry.arrival {
                Arrival::InSequence => entry.seq > self.present.before_history,
                Arrival::Recovered(time) => current.has_time(entry, time, self.present.history_since),
                // A standby's join history can be older than the one that its hub would give.
                Arrival::FromHub(_) => false,
            }
    }

    pub fn peer(&self) -> &'peer BareJid {
        self.peer
    }

    /// Whether the site can get any entry now.
    pub fn is_shared(&self) -> bool {
        self.current.is_some() || matches!(self.role, Role::Source | Role::Conversation)
    }

    /// The position before the site's first period, and about when that period began. A sync need not start earlier.
    pub fn start(&self) -> Option<(Seq, UnixMs)> {
        let current = self.current.and_then(|period| Some((period.after(self.role)?, period.last_at)));
        let before = |period: &EndedPeriod| (Seq(period.positions.start.0.saturating_sub(1)), period.times.start);
        self.ended.iter().filter(|period| !period.positions.is_empty()).map(before).chain(current).min()
    }

    /// The position before the current period, if a withdrawal precedes it.
    pub fn withdrawn_through(&self) -> Option<Seq> {
        self.current.filter(|_| !self.ended.is_empty() && self.role != Role::Mirror).map(|period| period.head)
    }

    /// Whether the room has itself recorded a withdrawal of the site, and the start of each of its periods.
    pub fn knows_withdrawals(&self) -> bool {
        !self.ended.is_empty()
            && self.ended.iter().all(|period| period.start.is_some())
            && self.current.is_some_and(|period| !period.is_backdated)
    }

    /// Whether the room was first shared with the site after the position `seq`.
    pub fn is_newer_than(&self, seq: Seq) -> bool {
        self.ended.is_empty() && self.current.is_some_and(|period| seq <= period.head)
    }
}

impl Access {
    pub fn reader<'peer>(&self, peer: &'peer BareJid, role: Role, present: Present) -> Reader<'_, 'peer> {
        let site = peer.domain().as_str();
        let ended = self.ended.get(site).map_or(&[][..], Vec::as_slice);
        let is_doubted = matches!(role, Role::Downstream | Role::Visitor) && self.is_doubted(site);
        Reader { access: self, peer, role, present, current: self.period(site), ended, is_doubted }
    }

    /// Starts a period for each site in `shared` that has none, and ends those of all other sites. The room must call this
    /// after each change, before it logs another message. `role_of` is asked about the sites whose period ends.
    pub fn update(&mut self, shared: &BTreeSet<Box<str>>, present: Present, role_of: impl Fn(&str) -> Role) {
        if self.current.keys().eq(shared) {
            return;
        }
        for site in self.current.keys().filter(|site| !shared.contains(*site)).cloned().collect::<Vec<_>>() {
            self.end_period(&site, role_of(&site), present.head, present.now);
        }
        let first = Period {
            head: present.head,
            last_at: present.last_at,
            history: Some(present.before_history),
            since: Some(present.history_since),
            ..Period::default()
        };
        // The join history would reveal what was written while the room was withdrawn.
        let since = present.now.max(present.last_at.plus(Duration::from_millis(1)));
        let later = Period { history: Some(present.head), since: Some(since), ..first };
        for site in shared {
            self.current.entry(site.clone()).or_insert(if self.ended.contains_key(site) { later } else { first });
        }
        self.has_changed = true;
    }

    /// Ends a site's period with the entry at the position `last`.
    pub fn end_period(&mut self, site: &str, role: Role, last: Seq, now: UnixMs) {
        let Some(period) = self.current.remove(site) else { return };
        // A period contains no time if its start is in doubt, or is a visitor's first join.
        let is_unknown = self.end_doubt(site) && role == Role::Downstream && !period.is_confirmed;
        let since = if role == Role::Visitor || is_unknown { now } else { period.since() };
        let positions = period.after(role).unwrap_or(last).next()..last.next();
        let periods = self.ended.entry(site.into()).or_default();
        periods.push(EndedPeriod { positions, times: since..now, start: period.start() });
        periods.sort_by_key(|it| std::cmp::Reverse(it.positions.end.0.saturating_sub(it.positions.start.0)));
        periods.truncate(MAX_ENDED_PERIODS);
        self.has_changed = true;
    }

    /// Records that a site has taken part in the room since the position `after`, according to the room's own data.
    ///
    /// That starts a visitor's period. It also extends a site's first period, which the room has started too late if
    /// another route has served the site. It never reaches back into a time between two periods.
    pub fn record_join(&mut self, site: &str, role: Role, after: Seq) {
        let Some(period) = self.current.get_mut(site) else { return };
        let after = if self.ended.contains_key(site) { after.max(period.shared_after(role)) } else { after };
        if period.joined_after.is_none_or(|known| after < known) {
            period.joined_after = Some(after);
            self.has_changed = true;
        }
    }

    /// In a copy: like [`Self::update`], for whether its source shares the room with this site.
    pub fn update_source(&mut self, is_shared: bool, head: Seq) {
        match (self.withdrawals.last_mut().filter(|(_, end)| end.is_none()), is_shared) {
            (None, false) => self.withdrawals.push((head.next(), None)),
            (Some((_, end)), true) => *end = Some(head.next()),
            _ => return,
        }
        if self.withdrawals.len() > MAX_WITHDRAWALS {
            let (first, _) = self.withdrawals.remove(0);
            self.withdrawals[0].0 = first;
        }
        self.has_changed = true;
    }

    /// In a copy: records that its source was destroyed. A later room at that address gets no entry up to `last`.
    pub fn record_destruction(&mut self, last: Seq) {
        self.destroyed_through = self.destroyed_through.max(Some(last));
        self.has_changed = true;
    }

    /// Records that the room has become a copy, and that its entries up to the position `last` stay on this site.
    pub fn keep_local(&mut self, last: Seq) {
        self.local_through = Some(last);
        self.has_changed = true;
    }

    fn is_withdrawn_at(&self, seq: Seq) -> bool {
        self.withdrawals.iter().any(|(first, end)| *first <= seq && end.is_none_or(|end| seq < end))
    }

    /// The first position of each withdrawal of this copy, oldest first.
    pub fn withdrawals(&self) -> impl Iterator<Item = Seq> {
        self.withdrawals.iter().map(|(first, _)| *first)
    }

    /// `None` unless the room is shared with the site now.
    pub fn period(&self, site: &str) -> Option<Period> {
        self.current.get(site).copied()
    }

    /// Whether the room has ever stopped being shared with the site.
    pub fn has_ended_period(&self, site: &str) -> bool {
        self.ended.contains_key(site)
    }

    /// The sites with which the room is shared now.
    pub fn periods(&self) -> impl Iterator<Item = (&str, Period)> {
        self.current.iter().map(|(site, period)| (&**site, *period))
    }

    /// Whether the room must store the periods again.
    pub fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }
}
