//! Remembers the bans of other sites, so that this room refuses a banned user's join instead of admitting the user
//! until the other site objects.
//!
//! A Warren peer marks a ban with `<ban type='tracked'/>`, and sends `<ban type='lifted'/>` when the ban ends. That
//! stanza can be lost, so each refused join also asks the peer with `<ban type='query'/>`. Other peers never report the
//! end of a ban, so their bans expire.

use std::collections::BTreeMap;
use std::time::Duration;

use jid::{BareJid, Jid};
use serde::{Deserialize, Serialize};
use warren_federation::{BanSignal, Record, Site, wire};
use warren_model::{Affiliation, Now, RecordRow, RemoteKick, UnixMs};

use super::RemovalSender;
use crate::feature::affiliation::entry_applies_to;
use crate::federation::Topology;
use crate::state::Outbox;

/// The maximum number of remembered bans. The oldest one is forgotten first, and learned again at the user's next join.
const MAX_BANS: usize = 1000;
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
    const KIND: &str = "ban";
}

/// The remembered bans, keyed by user.
#[derive(Debug, Default)]
pub(in crate::federation) struct RemoteBans(BTreeMap<BareJid, RemoteBan>);

impl RemoteBans {
    pub(in crate::federation) fn restore(rows: &[RecordRow]) -> Self {
        Self(RemoteBan::restore(rows).collect())
    }

    fn insert(&mut self, user: BareJid, ban: RemoteBan, outbox: &mut Outbox) {
        ban.save(&user, outbox);
        self.0.insert(user, ban);
        if self.0.len() > MAX_BANS
            && let Some(oldest) = self.0.iter().min_by_key(|(_, ban)| ban.at).map(|(user, _)| user.clone())
        {
            self.0.remove(&oldest);
            RemoteBan::delete(&oldest, outbox);
        }
    }

    /// Forgets the matching bans, and returns their users.
    fn remove_if(&mut self, matches: impl Fn(&BareJid, &RemoteBan) -> bool, outbox: &mut Outbox) -> Vec<BareJid> {
        let users: Vec<_> = self.0.extract_if(.., |user, ban| matches(user, ban)).map(|(user, _)| user).collect();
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
    /// The remembered ban of `user`, if it still applies under the current configuration.
    fn remote_ban(self, user: &BareJid, now: Now) -> Option<&'a RemoteBan> {
        let policy = self.policy();
        self.state.remote_bans.0.get(user).filter(|ban| {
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
        let reason = reason.map(|reason| reason.chars().take(MAX_REASON_CHARS).collect());
        let ban = RemoteBan { peer: peer.clone(), reason, at: self.now.wall, tracked, next_query_at: Duration::ZERO };
        self.room.federation.remote_bans.insert(user.to_bare(), ban, self.room.outbox);
    }

    /// Returns the text with which to refuse a join of `user`, if another site has banned the user. Also asks that site
    /// whether the ban still applies.
    pub(crate) fn check_remote_ban(&mut self, user: &BareJid) -> Option<String> {
        let ban = self.topology().remote_ban(user, self.now)?;
        let reason = ban.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        let text = format!("you are banned at {}, which shares this room{reason}", ban.peer.domain());
        self.query_ban(user);
        Some(text)
    }

    fn query_ban(&mut self, user: &BareJid) {
        let now = self.now.mono;
        let Some(ban) = self.room.federation.remote_bans.0.get_mut(user) else { return };
        if ban.tracked && ban.next_query_at <= now {
            ban.next_query_at = now + QUERY_INTERVAL;
            let peer = ban.peer.clone();
            self.send_ban_signal(&peer, &BanSignal::Query(user.clone()));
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
            BanSignal::Tracked => {}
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
                let is_lifted = |user: &BareJid, ban: &RemoteBan| ban.peer == *peer && entry_applies_to(entry, user);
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
        let was_remembered = self.room.federation.remote_bans.0.remove(entry).is_some();
        if was_remembered {
            RemoteBan::delete(entry, self.room.outbox);
        }
        if was_banned || was_remembered {
            self.report_lifted_ban(entry, None);
        }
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
        for peer in self.room.federation.peers().filter(is_concerned).cloned().collect::<Vec<_>>() {
            self.send_ban_signal(&peer, &BanSignal::Lifted(entry.clone()));
        }
    }

    fn send_ban_signal(&mut self, peer: &BareJid, signal: &BanSignal) {
        self.room.send_control(peer, wire::control_element().child(signal.to_element()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_ban_is_forgotten_at_the_limit() {
        let peer = BareJid::new("rabbithole@rooms.wonderland.lit").unwrap();
        let user = |n: usize| BareJid::new(&format!("u{n}@denmark.lit")).unwrap();
        let (mut bans, mut outbox) = (RemoteBans::default(), Outbox::new(peer.clone(), Now::default()));
        for n in (0..=MAX_BANS).rev() {
            let at = UnixMs((MAX_BANS - n) as u64);
            let ban = RemoteBan { peer: peer.clone(), reason: None, at, tracked: true, next_query_at: Duration::ZERO };
            bans.insert(user(n), ban, &mut outbox);
        }
        assert_eq!(bans.0.len(), MAX_BANS);
        assert!(bans.0.contains_key(&user(0)) && !bans.0.contains_key(&user(MAX_BANS)));
    }
}
