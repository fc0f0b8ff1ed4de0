//! A *group* is the set of one room's client sessions at one remote domain. These sessions, its *members*, are the
//! recipients of the room's broadcasts.

use std::collections::BTreeSet;

use jid::Jid;
use warren_model::Seq;
use warren_xmpp::broadcast::{GroupChange, Member, SessionId};
use warren_xmpp::direct::SessionAddress;
use warren_xmpp::writer::escape_into;

/// One client session that receives a room's broadcasts. It takes 24 bytes, because its address is stored separately,
/// at `offset` in `Group::arena`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recipient {
    pub session: SessionId,
    flags: u8,
    offset: u32,
    len: u32,
    pub joined: Seq,
}

const SEES_REAL: u8 = 1;
const MODERATOR: u8 = 2;
/// The recipient is due for a test whether its client is still connected.
const GHOST_CHECK: u8 = 4;
const ANNOTATED: u8 = 8;
const RECEIVES_PRESENCE: u8 = 16;
/// The join position of a tombstone. No broadcast is later, so none reaches it.
const REMOVED: Seq = Seq(u64::MAX);

impl Recipient {
    pub(crate) fn sees_real(&self) -> bool {
        self.flags & SEES_REAL != 0
    }

    pub(crate) fn moderator(&self) -> bool {
        self.flags & MODERATOR != 0
    }

    pub(crate) fn annotated(&self) -> bool {
        self.flags & ANNOTATED != 0
    }

    pub(crate) fn receives_presence(&self) -> bool {
        self.flags & RECEIVES_PRESENCE != 0
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.joined == REMOVED
    }

    pub(crate) fn is_marked(&self) -> bool {
        self.flags & GHOST_CHECK != 0
    }
}

/// A room's client sessions at one remote domain. They are sorted by session id, and their XML-escaped addresses share
/// one buffer (the arena), so that a broadcast reads memory sequentially.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    /// A leave makes its entry a tombstone until the next compaction, so that it does not move all later entries.
    recipients: Vec<Recipient>,
    tombstones: usize,
    presence_recipients: BTreeSet<SessionId>,
    /// The location of each recipient that is a direct user, in the order of `recipients`.
    session_addresses: Vec<Option<SessionAddress>>,
    arena: Vec<u8>,
    /// The number of unused bytes in the arena. The arena is compacted when they exceed half of it.
    garbage: usize,
    /// The room log position of the last change to the group.
    pub version: Seq,
}

impl Group {
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        self.recipients.len() - self.tombstones
    }

    pub(crate) fn presence_recipients(&self) -> &BTreeSet<SessionId> {
        &self.presence_recipients
    }

    /// All entries, including tombstones.
    pub(crate) fn recipients(&self) -> &[Recipient] {
        &self.recipients
    }

    /// The recipient's JID, already escaped for use in an XML attribute.
    pub(crate) fn address(&self, recipient: &Recipient) -> &[u8] {
        let offset = recipient.offset as usize;
        self.arena.get(offset..offset + recipient.len as usize).unwrap_or_default()
    }

    /// The gateway and the connection of the recipient at `index`, if a gateway has assigned its resource.
    pub(crate) fn session_address(&self, index: usize) -> Option<SessionAddress> {
        *self.session_addresses.get(index)?
    }

    pub(crate) fn apply(&mut self, version: Seq, change: &GroupChange) {
        self.version = self.version.max(version);
        match change {
            GroupChange::Reset(members) => {
                *self = Self { version, ..Self::default() };
                self.recipients.reserve_exact(members.len());
                for member in members {
                    self.put(member);
                }
            }
            GroupChange::Put(member) => self.put(member),
            GroupChange::Remove(session) => self.remove(*session),
        }
    }

    fn put(&mut self, member: &Member) {
        let mut flags = 0;
        if member.sees_real_jids {
            flags |= SEES_REAL;
        }
        if member.moderator {
            flags |= MODERATOR;
        }
        if member.annotated {
            flags |= ANNOTATED;
        }
        if member.receives_presence {
            flags |= RECEIVES_PRESENCE;
            self.presence_recipients.insert(member.session);
        } else {
            self.presence_recipients.remove(&member.session);
        }
        let session_address = SessionAddress::parse(member.jid.as_str().as_bytes());
        match self.find(member.session) {
            Ok(index) => {
                self.session_addresses[index] = session_address;
                let recipient = self.recipients[index];
                self.tombstones -= usize::from(recipient.is_removed());
                // Usually only the flags differ.
                let (offset, len) = if self.address(&recipient) == escaped(&member.jid) {
                    (recipient.offset, recipient.len)
                } else {
                    self.garbage += recipient.len as usize;
                    self.store(&member.jid)
                };
                self.recipients[index] = Recipient {
                    flags: flags | recipient.flags & GHOST_CHECK,
                    offset,
                    len,
                    joined: member.join_seq,
                    ..recipient
                };
            }
            Err(position) => {
                self.session_addresses.insert(position, session_address);
                let (offset, len) = self.store(&member.jid);
                self.recipients.insert(
                    position,
                    Recipient { session: member.session, flags, offset, len, joined: member.join_seq },
                );
            }
        }
        self.compact();
    }

    fn remove(&mut self, session: SessionId) {
        if let Ok(index) = self.find(session)
            && !self.recipients[index].is_removed()
        {
            self.garbage += self.recipients[index].len as usize;
            self.recipients[index] = Recipient { session, flags: 0, offset: 0, len: 0, joined: REMOVED };
            self.tombstones += 1;
            self.presence_recipients.remove(&session);
            self.compact();
        }
    }

    pub(crate) fn find(&self, session: SessionId) -> Result<usize, usize> {
        // Session ids increase with each join, so a new session almost always sorts last.
        if self.recipients.last().is_none_or(|last| last.session < session) {
            return Err(self.recipients.len());
        }
        self.recipients.binary_search_by_key(&session, |recipient| recipient.session)
    }

    /// Appends an address to the arena, and returns its offset and length. Offsets are 32 bits, so once the arena holds
    /// 4 GiB, further addresses are stored as empty. That takes a million occupants from one domain, even if each
    /// address has the maximum length of 3,071 bytes (RFC 7622 section 3.1).
    fn store(&mut self, jid: &Jid) -> (u32, u32) {
        let start = self.arena.len();
        escape_into(&mut self.arena, jid.as_str());
        if let (Ok(offset), Ok(len)) = (u32::try_from(start), u32::try_from(self.arena.len() - start)) {
            return (offset, len);
        }
        self.arena.truncate(start);
        (0, 0)
    }

    fn compact(&mut self) {
        if self.garbage <= self.arena.len() / 2 {
            return;
        }
        let mut recipients = self.recipients.iter();
        self.session_addresses.retain(|_| recipients.next().is_some_and(|recipient| !recipient.is_removed()));
        self.recipients.retain(|recipient| !recipient.is_removed());
        self.tombstones = 0;
        let mut arena = Vec::with_capacity(self.arena.len() - self.garbage);
        for recipient in &mut self.recipients {
            let offset = recipient.offset as usize;
            let address = self.arena.get(offset..offset + recipient.len as usize).unwrap_or_default();
            // The new arena is never larger than the old one, so the offset fits in a `u32`.
            recipient.offset = u32::try_from(arena.len()).unwrap_or_default();
            arena.extend_from_slice(address);
        }
        self.arena = arena;
        self.garbage = 0;
    }

    /// Marks all recipients for a ghost check, which tests whether their clients are still connected. Returns their
    /// number.
    pub(crate) fn mark_all(&mut self) -> usize {
        for recipient in self.recipients.iter_mut().filter(|recipient| !recipient.is_removed()) {
            recipient.flags |= GHOST_CHECK;
        }
        self.len()
    }

    /// The number of recipients that are still marked for a ghost check.
    pub(crate) fn marked(&self) -> usize {
        self.recipients.iter().filter(|recipient| recipient.is_marked()).count()
    }

    /// Records that the member at `index` has been sent its ghost check.
    pub(crate) fn unmark(&mut self, index: usize) {
        if let Some(recipient) = self.recipients.get_mut(index) {
            recipient.flags &= !GHOST_CHECK;
        }
    }

    /// Cancels the ghost check for all members.
    pub(crate) fn unmark_all(&mut self) {
        for recipient in &mut self.recipients {
            recipient.flags &= !GHOST_CHECK;
        }
    }

    /// The used and the total size of the arena, in bytes.
    pub(crate) fn arena_usage(&self) -> (usize, usize) {
        (self.arena.len().saturating_sub(self.garbage), self.arena.len())
    }
}

fn escaped(jid: &Jid) -> Vec<u8> {
    let mut out = Vec::with_capacity(jid.as_str().len());
    escape_into(&mut out, jid.as_str());
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(session: u32, jid: &str) -> Member {
        Member {
            session: SessionId(session),
            jid: Jid::new(jid).unwrap(),
            sees_real_jids: false,
            moderator: false,
            annotated: false,
            receives_presence: true,
            join_seq: Seq(1),
        }
    }

    fn addresses(group: &Group) -> Vec<&str> {
        let members = group.recipients().iter().filter(|recipient| !recipient.is_removed());
        members.map(|recipient| std::str::from_utf8(group.address(recipient)).unwrap()).collect()
    }

    #[test]
    fn members_are_added_updated_and_removed() {
        let mut group = Group::default();
        group.apply(Seq(1), &GroupChange::Put(member(2, "b@x.lit/b")));
        group.apply(Seq(2), &GroupChange::Put(member(1, "a@x.lit/it's")));
        assert_eq!(addresses(&group), ["a@x.lit/it&apos;s", "b@x.lit/b"]);
        group.mark_all();
        group.apply(Seq(3), &GroupChange::Put(Member { moderator: true, ..member(2, "b@x.lit/b") }));
        assert!(
            group.recipients()[1].moderator()
                && group.recipients()[1].is_marked()
                && !group.recipients()[0].moderator()
        );
        group.apply(Seq(4), &GroupChange::Remove(SessionId(1)));
        group.apply(Seq(4), &GroupChange::Remove(SessionId(7)));
        assert_eq!(addresses(&group), ["b@x.lit/b"]);
        assert_eq!(group.version, Seq(4));
        group.apply(Seq(9), &GroupChange::Reset(vec![member(5, "c@x.lit/c")]));
        assert_eq!(addresses(&group), ["c@x.lit/c"]);
        assert_eq!(group.marked(), 0);
    }

    #[test]
    fn the_arena_is_compacted() {
        let mut group = Group::default();
        for n in 0..100 {
            group.apply(Seq(1), &GroupChange::Put(member(n, &format!("user{n}@x.lit/r"))));
        }
        for n in 0..90 {
            group.apply(Seq(1), &GroupChange::Remove(SessionId(n)));
            let (used, all) = group.arena_usage();
            assert!(all <= 2 * used || all == 0, "{used} of {all}");
        }
        assert_eq!(addresses(&group)[0], "user90@x.lit/r");
        assert_eq!(addresses(&group)[9], "user99@x.lit/r");
    }
}
