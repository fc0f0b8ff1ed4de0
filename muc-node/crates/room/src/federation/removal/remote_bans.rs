//! Remembers the bans of other sites, so that this room refuses a banned user's join instead of admitting the user
//! until the other site objects.
//!
//! A Warren peer marks a ban with `<ban type='tracked'/>`, and sends `<ban type='lifted'/>` when the ban ends. That
//! stanza can be lost, so each refused join also asks the peer with `<ban type='query'/>`. Other peers never report the
//! end of a ban, so their bans expire.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::{BanSignal, Record, Site, wire};
use warren_model::{Affiliation, Now, RecordRow, RemoteKick, UnixMs};

use super::RemovalSender;
use crate::feature::affiliation::entry_applies_to;
use crate::federation::Topology;
use crate::io::Effect;
use crate::state::Outbox;

/// The maximum number of remembered bans, which is more than a Warren room's affiliation list can hold. The room reports
/// a further one, and learns it again at the user's next join.
const MAX_BANS: usize = 1 << 16;
const MAX_REASON_CHARS: usize = 200;
/// How long a ban is remembered if the peer will not report its end.
const UNTRACKED_BAN_TTL: Duration = Duration::from_hours(1);
/// The minimum time between two queries about one user.
const QUERY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct RemoteBan {
    /// The peer that imposed or relayed the ban.
    peer: BareJid,
    reason: Option<String>,
    at: UnixMs,
    /// The peer will report the end of the ban.
    tracked: bool,
    #[serde(skip)]
    next_query_at: Duration,
}

impl Record for RemoteBan {
    const KIND: &str = RecordRow::REMOTE_BAN;
}

pub(super) fn shortened(reason: &str) -> String {
    reason.chars().take(MAX_REASON_CHARS).collect()
}

#[derive(Debug, Default)]
pub(in crate::federation) struct RemoteBans {
    by_user: BTreeMap<BareJid, RemoteBan>,
    /// The rooms of equal sites that have been told this room's own bans since they last joined its tree.
    pub(super) informed_rooms: BTreeSet<BareJid>,
}

impl RemoteBans {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self { by_user: RemoteBan::restore(rows).collect(), ..Self::default() }
    }

    fn insert(&mut self, user: BareJid, ban: RemoteBan, outbox: &mut Outbox) {
        if self.by_user.len() >= MAX_BANS {
            self.remove_if(|_, old| !old.tracked && old.at.plus(UNTRACKED_BAN_TTL) <= ban.at, outbox);
        }
        if self.by_user.len() >= MAX_BANS && !self.by_user.contains_key(&user) {
            return outbox.push(Effect::LimitExceeded("remoteBans"));
        }
        ban.save(&user, outbox);
        self.by_user.insert(user, ban);
    }

    /// Forgets the matching bans, and returns their users.
    fn remove_if(&mut self, matches: impl Fn(&BareJid, &RemoteBan) -> bool, outbox: &mut Outbox) -> Vec<BareJid> {
        let users: Vec<_> = self.by_user.extract_if(.., |user, ban| matches(user, ban)).map(|(user, _)| user).collect();
        for user in &users {
            RemoteBan::delete(user, outbox);
        }
        users
    }

    /// Forgets the bans of a peer with which the room no longer federates.
    pub(in crate::federation) fn forget_peer(&mut self, peer: &BareJid, outbox: &mut Outbox) {
        self.remove_if(|_, ban| ban.peer == *peer, outbox);
    }
}

impl<'a> Topology<'a> {
    /// The remembered ban of `user` or of that person's account on an equal site, if it still applies under the current configuration.
    fn remote_ban(self, user: &BareJid, now: Now) -> Option<&'a RemoteBan> {
        let policy = self.policy();
        let others = policy.other_accounts_of(user);
        let mut bans =
            [user].into_iter().chain(&others).filter_map(|account| self.state.remote_bans.by_user.get(account));
        bans.find(|ban| {
            (ban.tracked || self.info.site().expiry_time(now.wall) < ban.at.plus(UNTRACKED_BAN_TTL))
                && self.info.remote_policy(&ban.peer).kick == RemoteKick::Honour
                && policy.is_allowed_peer(&ban.peer)
                && (policy.is_uplink_candidate(&ban.peer) || policy.allows_downlink_from(&ban.peer))
        })
    }

    /// Whether another site has banned `user`, and this room honours that ban.
    pub(crate) fn is_banned_remotely(self, user: &BareJid, now: Now) -> bool {
        self.remote_ban(user, now).is_some()
    }
}

impl RemovalSender<'_> {
    /// Remembers that `peer` has banned `user`.
    pub(super) fn remember_ban(&mut self, peer: &BareJid, user: &Jid, reason: Option<&str>, tracked: bool) {
        let reason = reason.map(shortened);
        let ban = RemoteBan { peer: peer.clone(), reason, at: self.now.wall, tracked, next_query_at: Duration::ZERO };
        self.room.federation.remote_bans.insert(user.to_bare(), ban, self.room.outbox);
    }

    /// Returns the text with which to refuse a join of `user`, if another site has banned the user. Also asks that site
    /// whether the ban still applies.
    pub(crate) fn check_remote_ban(&mut self, user: &BareJid) -> Option<String> {
        let Some(ban) = self.topology().remote_ban(user, self.now) else {
            // The room list hides the room from the user while the store has a ban, even one that no longer applies.
            self.forget_bans_of(user);
            return None;
        };
        let reason = ban.reason.as_ref().map_or_default(|reason| format!(": {reason}"));
        let text = format!("you are banned at {}, which shares this room{reason}", ban.peer.domain());
        self.query_ban(user);
        Some(text)
    }

    fn query_ban(&mut self, user: &BareJid) {
        let now = self.now.mono;
        for account in self.policy().other_accounts_of(user).into_iter().chain([user.clone()]) {
            let Some(ban) = self.room.federation.remote_bans.by_user.get_mut(&account) else { continue };
            if ban.tracked && ban.next_query_at <= now {
                ban.next_query_at = now + QUERY_INTERVAL;
                let peer = ban.peer.clone();
                self.send_ban_signal(&peer, &BanSignal::Query(account));
            }
        }
    }

    /// Whether this room will learn when its ban of `user` ends, and so can report that to a peer.
    pub(in crate::federation) fn tracks_ban_of(&self, user: &BareJid) -> bool {
        self.is_banned_here(user) || self.topology().remote_ban(user, self.now).is_some_and(|ban| ban.tracked)
    }

    fn is_banned_here(&self, user: &BareJid) -> bool {
        self.room.affiliations.listed_unless_banned(user, self.room.info) == Affiliation::Outcast
    }

    /// Handles a `<ban/>` element in a control stanza.
    pub(in crate::federation) fn handle_ban_signal(&mut self, peer: &BareJid, signal: &BanSignal) {
        match signal {
            BanSignal::Tracked | BanSignal::Imposed(..) => {}
            BanSignal::Query(user) => {
                let policy = self.policy();
                let may_ask = (policy.allows_downlink_from(peer) || policy.is_uplink_candidate(peer))
                    && policy.may_vouch_in(peer, user.domain().as_str());
                if !may_ask || self.is_banned_here(user) {
                    return;
                }
                if self.topology().remote_ban(user, self.now).is_some_and(|ban| ban.peer != *peer) {
                    self.query_ban(user);
                } else {
                    self.send_ban_signal(peer, &BanSignal::Lifted(user.clone()));
                }
            }
            BanSignal::Lifted(entry) => {
                let others = self.policy().other_accounts_of(entry);
                let is_lifted = |user: &BareJid, ban: &RemoteBan| {
                    ban.peer == *peer && (entry_applies_to(entry, user) || others.contains(user))
                };
                for user in self.room.federation.remote_bans.remove_if(is_lifted, self.room.outbox) {
                    self.report_lifted_ban(&user, Some(peer));
                }
            }
        }
    }

    /// Called after this room's ban of a user or a domain has ended (`was_banned`), or after an admin has set the
    /// affiliation to anything but outcast.
    ///
    /// A remembered ban of the user ends too. That lets an admin override a site that is no longer reachable.
    pub(crate) fn on_ban_lifted(&mut self, entry: &BareJid, was_banned: bool) {
        if self.forget_bans_of(entry) || was_banned {
            self.report_lifted_ban(entry, None);
        }
    }

    /// Returns whether a ban of any account of the person was remembered.
    fn forget_bans_of(&mut self, user: &BareJid) -> bool {
        let mut was_remembered = false;
        for account in self.policy().other_accounts_of(user).iter().chain([user]) {
            if self.room.federation.remote_bans.by_user.remove(account).is_some() {
                RemoteBan::delete(account, self.room.outbox);
                was_remembered = true;
            }
        }
        was_remembered
    }

    /// Reports the service-wide bans that have ended since `old` was the site's configuration.
    pub(in crate::federation) fn report_lifted_service_bans(&mut self, old: &Site) {
        if !self.room.federation.has_peers() || old.bans == self.room.info.site().bans {
            return;
        }
        for ban in old.bans.as_slice() {
            if self.room.info.site().bans.get(&ban.jid).is_none() {
                self.report_lifted_ban(&ban.jid, None);
            }
        }
    }

    /// Notifies the Warren peers that may relay the users in `entry`. An idle peer is notified too, because a ban often
    /// removes its only occupant.
    fn report_lifted_ban(&mut self, entry: &BareJid, except: Option<&BareJid>) {
        if self.is_banned_here(entry) {
            return;
        }
        let is_concerned = |peer: &&BareJid| {
            Some(*peer) != except
                && self.room.federation.is_warren(peer)
                && self.policy().is_allowed_peer(peer)
                && self.policy().may_vouch_in(peer, entry.domain().as_str())
        };
        let informed = self.room.federation.remote_bans.informed_rooms.iter().filter(|room| Some(*room) != except);
        for peer in self.room.federation.peers().filter(is_concerned).chain(informed).cloned().collect::<BTreeSet<_>>()
        {
            self.send_ban_signal(&peer, &BanSignal::Lifted(entry.clone()));
        }
    }

    pub(super) fn send_ban_signal(&mut self, peer: &BareJid, signal: &BanSignal) {
        self.room.send_control(peer, wire::control_element().child(signal.to_element()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ban_beyond_the_limit_is_reported_and_displaces_none() {
        let peer = BareJid::new("rabbithole@rooms.wonderland.lit").unwrap();
        let user = |n: usize| BareJid::new(&format!("u{n}@denmark.lit")).unwrap();
        let ban =
            RemoteBan { peer: peer.clone(), reason: None, at: UnixMs(0), tracked: true, next_query_at: Duration::ZERO };
        let by_user = (0..MAX_BANS).map(|n| (user(n), ban.clone())).collect();
        let mut bans = RemoteBans { by_user, ..RemoteBans::default() };
        let mut outbox = Outbox::new(peer, Now::default());
        let mut effects = Vec::new();
        outbox.begin(Now::default(), &mut effects);
        bans.insert(user(MAX_BANS), ban, &mut outbox);
        outbox.finish(&mut effects);
        assert!(matches!(effects[..], [Effect::LimitExceeded("remoteBans")]));
        assert!((0..MAX_BANS).all(|n| bans.by_user.contains_key(&user(n))));
    }
}
