//! Joins that come faster than their answers can be read: the newest one of each client waits, and is answered in full
//! when its user has had the time to read what the room has sent before. Leaving in between changes nothing. Joins of clients that
//! come back (XEP-0311) wait here too, until the log is read.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use warren_xmpp::Stanza;

use crate::io::ReadId;
use crate::room::Room;

/// The joins that wait.
#[derive(Debug, Default)]
pub(crate) struct JoinRate(BTreeMap<Jid, Waiting>);

#[derive(Debug)]
struct Waiting {
    join: Stanza,
    /// What it waits for, if that is not time.
    read: Option<ReadId>,
}

impl JoinRate {
    /// A join is kept if it `waits` for its answer, instead of an earlier one of the same client.
    pub(crate) fn keep(&mut self, from: &Jid, join: &Stanza, waits: bool) {
        if waits {
            self.0.insert(from.clone(), Waiting { join: join.clone(), read: None });
        } else {
            self.0.remove(from);
        }
    }

    /// The join is kept until the store has answered.
    pub(crate) fn wait_for(&mut self, from: &Jid, join: &Stanza, read: ReadId) {
        self.0.insert(from.clone(), Waiting { join: join.clone(), read: Some(read) });
    }

    /// The join that has waited for this answer, and whose it is.
    pub(crate) fn take_read(&mut self, read: ReadId) -> Option<(Jid, Stanza)> {
        let waits = |(_, waiting): &(&Jid, &Waiting)| waiting.read == Some(read);
        let from = self.0.iter().find(waits)?.0.clone();
        let waiting = self.0.remove(&from)?;
        Some((from, waiting.join))
    }

    /// Clients whose joins wait until their users have read enough.
    fn timed(&self) -> impl Iterator<Item = &Jid> {
        self.0.iter().filter(|(_, waiting)| waiting.read.is_none()).map(|(from, _)| from)
    }

    /// Whether a join of that client waits.
    pub(crate) fn has(&self, from: &Jid) -> bool {
        self.0.contains_key(from)
    }

    /// That client has left.
    pub(crate) fn forget(&mut self, from: &Jid) {
        self.0.remove(from);
    }

    /// The clients of an account whose joins are pending.
    pub(crate) fn clients_of(&self, account: &BareJid) -> impl Iterator<Item = &Jid> {
        // JIDs are ordered as strings, so the account's clients are among the keys that start with its bare JID.
        let candidates = self.0.range(Jid::from(account.clone())..).map(|(client, _)| client);
        let suffixes = candidates.map_while(|client| Some((client, client.as_str().strip_prefix(account.as_str())?)));
        suffixes.filter(|(_, suffix)| suffix.is_empty() || suffix.starts_with('/')).map(|(client, _)| client)
    }

    /// Clients with a join that waits.
    pub(crate) fn clients(&self) -> impl Iterator<Item = &Jid> {
        self.0.keys()
    }
}

impl Room {
    /// Whether the room has accepted a join of this client and not answered it yet. The caller must hold back the client's later
    /// stanzas, except joins and leaves, until it has.
    pub fn has_pending_join(&self, client: &Jid) -> bool {
        self.join_rate.has(client)
    }

    /// Whether any client of this user has a pending join.
    pub fn has_pending_join_of_user(&self, user: &BareJid) -> bool {
        self.join_rate.clients_of(user).next().is_some()
    }

    /// Roughly how many bytes the room sends to a client that joins now.
    pub fn estimated_join_bytes(&self) -> usize {
        const TYPICAL_PRESENCE_BYTES: usize = 512;
        self.occupants.visible_len() * TYPICAL_PRESENCE_BYTES + self.history.bytes()
    }

    /// Whether a join has to wait until its user has read what he was sent before.
    pub(super) fn hold_join_if_busy(&mut self, from: &Jid, join: &Stanza) -> bool {
        let waits = self.reading.due(from) > self.now.mono;
        self.join_rate.keep(from, join, waits);
        waits
    }

    /// When the next join that waits is to be answered.
    pub(crate) fn join_deadline(&self) -> Option<Duration> {
        self.join_rate.timed().map(|from| self.reading.due(from)).min()
    }

    /// Answers the joins whose time has come.
    pub(crate) fn join_tick(&mut self) {
        let now = self.now.mono;
        let due: Vec<_> = self.join_rate.timed().filter(|from| self.reading.due(from) <= now).cloned().collect();
        for from in due {
            // It waits on if another client of the same user has just been answered.
            if let Some(waiting) = self.join_rate.0.remove(&from) {
                self.join_again(&from, &waiting.join);
            }
        }
    }

    /// The time of a join that has waited has come.
    pub(super) fn join_again(&mut self, from: &Jid, join: &Stanza) {
        let asked = join.head.to.as_ref().and_then(|to| to.resource());
        match self.occupants.nick_of(from).cloned() {
            Some(nick) if asked.is_some_and(|asked| asked.as_str() == &*nick) => self.answer_rejoin(from, &nick, join),
            _ => self.stanza(join),
        }
    }
}
