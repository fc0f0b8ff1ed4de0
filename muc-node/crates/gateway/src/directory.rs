//! The streams and sessions of each account, and the recently revoked credentials.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::BareJid;

use crate::io::StreamId;
use crate::login::Login;

#[derive(Default)]
struct Account {
    streams: Vec<StreamId>,
    /// The sessions' slots, oldest first.
    sessions: Vec<usize>,
}

struct Revocation {
    at: Duration,
    account: BareJid,
    credential: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Directory {
    accounts: BTreeMap<BareJid, Account>,
    /// Oldest first. A login may be verified before a revocation and still reach the gateway after it.
    revocations: VecDeque<Revocation>,
}

impl Directory {
    pub fn streams(&self, account: &BareJid) -> &[StreamId] {
        self.accounts.get(account).map_or(&[], |account| &account.streams)
    }

    pub fn sessions(&self, account: &BareJid) -> &[usize] {
        self.accounts.get(account).map_or(&[], |account| &account.sessions)
    }

    pub fn add_stream(&mut self, account: &BareJid, stream: StreamId) {
        self.accounts.entry(account.clone()).or_default().streams.push(stream);
    }

    pub fn add_session(&mut self, account: &BareJid, slot: usize) {
        self.accounts.entry(account.clone()).or_default().sessions.push(slot);
    }

    pub fn remove_stream(&mut self, account: &BareJid, stream: StreamId) {
        self.remove(account, |account| account.streams.retain(|known| *known != stream));
    }

    pub fn remove_session(&mut self, account: &BareJid, slot: usize) {
        self.remove(account, |account| account.sessions.retain(|known| *known != slot));
    }

    fn remove(&mut self, jid: &BareJid, change: impl FnOnce(&mut Account)) {
        let Some(account) = self.accounts.get_mut(jid) else { return };
        change(account);
        if account.streams.is_empty() && account.sessions.is_empty() {
            self.accounts.remove(jid);
        }
    }

    /// Records a revocation, and forgets those that are older than `retention`.
    pub fn revoke(&mut self, account: BareJid, credential: Option<u64>, retention: Duration, now: Duration) {
        while self.revocations.pop_front_if(|revocation| revocation.at + retention < now).is_some() {}
        self.revocations.push_back(Revocation { at: now, account, credential });
    }

    /// Whether `login` was revoked at or after the time `since`.
    pub fn is_revoked(&self, login: &Login, since: Duration) -> bool {
        let mut recent = self.revocations.iter().rev().take_while(|revocation| revocation.at >= since);
        recent.any(|revocation| login.is_revoked_by(&revocation.account, revocation.credential))
    }
}
