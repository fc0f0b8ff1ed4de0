//! Admission control. Each user has rate limits that cover all of the user's clients and rooms together. Each foreign
//! domain, meaning one that does not host this site's own users, also has rate limits for all its users together.
//!
//! A stanza that exceeds a limit is delayed, and the client's later stanzas to the same room wait behind it. A stanza is refused
//! only if it would wait too long or the queue is full. Peer sites have their own limits, in [`peers`].
//! [`capacity`] refuses writes while the store is filling up.

mod backlog;
pub(crate) mod capacity;
mod limits;
mod peers;
mod queue;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_model::ServiceLimits;
use warren_model::gcra::{Expiring, Keyed, Rate};
use warren_room::{MAX_PRESENCE_BYTES, Site};
use warren_xmpp::{
    Condition, Content, ErrorType, IqType, Kind, MessageType, PresenceType, Stanza, error_reply, escape_attr, ns,
};

use crate::host::RoomHost;
use limits::{Cost, SENT_BYTES, Senders};
use peers::{FILES_LIMIT, PeerRates, is_file_transfer};
use queue::DelayQueue;

/// Maximum fan-out of one message: its size in bytes times its recipients.
pub const MAX_FANOUT_BYTES: usize = 32 << 20;
/// A message of up to this size is accepted even if it exceeds [`MAX_FANOUT_BYTES`] in a large room. The size is enough
/// for 5,000 characters of Chinese or Hindi.
const ALWAYS_ACCEPTED_BYTES: usize = 16 << 10;
/// The smallest fan-out (bytes that a room sends because of one stanza) that always counts against
/// `sentBytesPerSecond`. A smaller fan-out is normally free, because `messagesPerSecond` already bounds the total. It
/// counts only while the user's allowance has not fully refilled after an earlier charge.
const MIN_CHARGED_FANOUT_BYTES: usize = 64 << 10;
/// Maximum time that a rate limit may delay a stanza. A stanza that would have to wait longer is refused.
const MAX_DELAY: Duration = Duration::from_mins(2);
/// Maximum bytes of delayed stanzas: for one user, for one domain that is not this site's own, and in total.
const MAX_USER_BYTES: usize = 4 << 20;
const MAX_DOMAIN_BYTES: usize = 16 << 20;
const MAX_TOTAL_BYTES: usize = 32 << 20;

/// A stanza was refused. Holds the error for its sender, unless the stanza must not be answered.
#[derive(Debug)]
pub(crate) struct Refused(pub(crate) Option<Bytes>);

/// The rate limiters and the stanzas that wait for them.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    users: Senders,
    domains: Senders,
    /// Each user's limiter for `sentBytesPerSecond`, which limits the bytes that rooms send because of that user's
    /// stanzas. A stanza is charged only after it has been handled, because the amount is not known earlier.
    fanout: Keyed<String>,
    peers: PeerRates,
    file_transfers: PeerRates,
    queue: DelayQueue,
    refused: BTreeMap<&'static str, u64>,
    delayed: BTreeMap<&'static str, u64>,
}

impl Admission {
    /// Returns the stanza if it may be handled now. Returns `None` if it was queued for [`Self::release`].
    pub(crate) fn admit(&mut self, mut stanza: Stanza, site: &Site, now: Duration) -> Result<Option<Stanza>, Refused> {
        if stanza.head.from.is_none() {
            return Ok(Some(stanza));
        }
        let (user, domain) = (bare(stanza.head.from.as_ref()), sender_domain(&stanza));
        if let Some(peer) = site.peers.get(domain).filter(|peer| !peer.suspended) {
            if is_file_transfer(&stanza) {
                let outcome = self.file_transfers.pace(stanza, peer, now);
                match outcome {
                    Ok(Some(_)) => {}
                    Ok(None) => *self.delayed.entry(FILES_LIMIT).or_default() += 1,
                    Err(_) => self.count_refusal(FILES_LIMIT),
                }
                return outcome;
            }
            if let Some(limit) = self.peers.delaying_limit(&stanza, peer, now) {
                *self.delayed.entry(limit).or_default() += 1;
                self.peers.delay(stanza, peer);
                return Ok(None);
            }
            if let Err((limit, error)) = self.peers.admit(&stanza, peer, now) {
                self.count_refusal(limit);
                return Err(Refused(error));
            }
            return Ok(Some(stanza));
        }
        let (cost, limits) = (Cost::of(&stanza), &site.limits);
        // Anybody can become many guests, so the guests share one limit as if they were a foreign domain.
        let is_home_user = stanza.head.from.as_ref().is_some_and(|from| site.is_home_user(from));
        let foreign = (!is_home_user).then_some((domain, limits.users_per_domain));
        let by_user = self.users.check((user, 1), cost, limits, now).map(|exceeded| (exceeded, user));
        let by_domain = foreign.and_then(|sender| Some((self.domains.check(sender, cost, limits, now)?, domain)));
        let exceeded = by_user.into_iter().chain(by_domain).max_by_key(|(exceeded, _)| exceeded.until);
        let release_at = exceeded.map_or(now, |(exceeded, _)| exceeded.until);
        if let Some((exceeded, sender)) = exceeded.filter(|_| release_at > now + MAX_DELAY) {
            let (unit, seconds) = (exceeded.limit.unit, release_at.saturating_sub(now).as_secs() + 1);
            let text = format!("too many {unit} from {sender}: try again in {seconds} s");
            return Err(self.refuse(exceeded.limit.name, &stanza, &text));
        }
        let paced = is_paced(&stanza)
            && (self.fanout.get(user).ready_at(fanout_rate(limits)) > now || self.queue.is_overdue(user, now));
        let limit = exceeded.map(|(exceeded, _)| exceeded.limit.name).or(paced.then_some(SENT_BYTES));
        let waits = limit.is_some() || self.queue.predecessor(&stanza).is_some();
        if waits && self.is_full(user, foreign.map(|(domain, _)| domain)) {
            // The queue is full, but a client may still queue one unavailable presence per room, so that it does not
            // remain listed as an occupant. The presence's content is dropped.
            if stanza.head.type_ != PresenceType::Unavailable || self.queue.follows_leave(&stanza) {
                let text = "too many stanzas are waiting: try again in a minute";
                return Err(self.refuse(limit.unwrap_or(SENT_BYTES), &stanza, text));
            }
            stanza.content = Content::empty();
        } else {
            self.users.charge((user, 1), cost, limits, now);
            if let Some(sender) = foreign {
                self.domains.charge(sender, cost, limits, now);
            }
        }
        if !waits {
            return Ok(Some(stanza));
        }
        if let Some(limit) = limit {
            *self.delayed.entry(limit).or_default() += 1;
        }
        self.queue.push(stanza, release_at);
        Ok(None)
    }

    fn is_full(&self, user: &str, foreign_domain: Option<&str>) -> bool {
        self.queue.bytes() >= MAX_TOTAL_BYTES
            || self.queue.user_bytes(user) >= MAX_USER_BYTES
            || foreign_domain.is_some_and(|domain| self.queue.domain_bytes(domain) >= MAX_DOMAIN_BYTES)
    }

    /// The next delayed stanza whose turn has come.
    pub(crate) fn release(&mut self, limits: &ServiceLimits, now: Duration) -> Option<Stanza> {
        if let Some(stanza) = self.peers.release(now).or_else(|| self.file_transfers.release(now)) {
            return Some(stanza);
        }
        let fanout = &self.fanout;
        self.queue.pop(now, |stanza| {
            let user = bare(stanza.head.from.as_ref());
            if is_paced(stanza) { fanout.get(user).ready_at(fanout_rate(limits)) } else { Duration::ZERO }
        })
    }

    /// Removes and returns the next delayed stanza even if it is not due yet. Used during a shutdown.
    pub(crate) fn release_early(&mut self) -> Option<Stanza> {
        self.queue.pop(Duration::MAX, |_| Duration::ZERO)
    }

    /// When [`Self::release`] should be called next.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.queue.deadline().into_iter().chain(self.peers.deadline()).chain(self.file_transfers.deadline()).min()
    }

    /// Estimates the bytes that a room with `sessions` joined clients will send because of a stanza. Refuses a message
    /// for which that amount is too large.
    pub(crate) fn check_fanout(&mut self, stanza: &Stanza, sessions: usize) -> Result<usize, Refused> {
        let (type_, len) = (&stanza.head.type_, relayed_len(stanza));
        if *type_ == PresenceType::Available || *type_ == PresenceType::Unavailable {
            return Ok(len.min(MAX_PRESENCE_BYTES).saturating_mul(sessions));
        }
        if *type_ != MessageType::Groupchat {
            return Ok(0);
        }
        let max_len = (MAX_FANOUT_BYTES / sessions.max(1)).max(ALWAYS_ACCEPTED_BYTES);
        if len > max_len {
            let text = format!("this message is too long for a room of this size: the limit is {max_len} bytes");
            return Err(self.refuse(SENT_BYTES, stanza, &text));
        }
        Ok(len.saturating_mul(sessions))
    }

    /// Charges the sender of a stanza for the bytes that a room sent because of it.
    pub(crate) fn charge_fanout(&mut self, stanza: &Stanza, bytes: usize, limits: &ServiceLimits, now: Duration) {
        let user = bare(stanza.head.from.as_ref());
        if bytes >= MIN_CHARGED_FANOUT_BYTES || self.fanout.get(user).idle_at() > now {
            self.fanout.update(user, now, |limiter| limiter.charge(bytes, fanout_rate(limits), now));
        }
    }

    /// Rejects `stanza` if it is a peer site's join and that peer has reached its limit of joined rooms (`maxRooms`).
    /// The error is the joining room. This node must own `room`.
    pub(crate) fn check_peer_join(
        &mut self,
        room: &BareJid,
        stanza: &Stanza,
        site: &Site,
        host: &RoomHost,
    ) -> Result<(), BareJid> {
        let Some(peer) = peers::check_room_limit(room, stanza, site, host) else { return Ok(()) };
        self.count_refusal("peer.maxRooms");
        Err(peer)
    }

    /// Counts a new conversation against the limit of the peer that starts it. The accounts limit local users.
    pub(crate) fn admit_conversation(&mut self, by: &BareJid, site: &Site, now: Duration) -> bool {
        let fits = site.peers.get(by.domain().as_str()).is_none_or(|peer| self.peers.admit_conversation(peer, now));
        if !fits {
            self.count_refusal("peer.conversations");
        }
        fits
    }

    /// Bytes of delayed stanzas.
    pub(crate) fn delayed_bytes(&self) -> usize {
        self.queue.bytes() + self.peers.delayed_bytes() + self.file_transfers.delayed_bytes()
    }

    /// The number of delayed stanzas since the start, by limit.
    pub(crate) fn delayed(&self) -> &BTreeMap<&'static str, u64> {
        &self.delayed
    }

    /// The number of refused stanzas since the start, by limit.
    pub(crate) fn refused(&self) -> &BTreeMap<&'static str, u64> {
        &self.refused
    }

    pub(crate) fn count_refusal(&mut self, limit: &'static str) {
        *self.refused.entry(limit).or_default() += 1;
    }

    fn refuse(&mut self, limit: &'static str, stanza: &Stanza, text: &str) -> Refused {
        self.count_refusal(limit);
        Refused(temporary_error(stanza, text))
    }
}

fn fanout_rate(limits: &ServiceLimits) -> Rate {
    Rate::per_second(limits.sent_bytes_per_second.into())
}

/// Whether a stanza has to wait while its sender exceeds the fan-out limit, `sentBytesPerSecond`. IQs of type `get` and
/// `result` do not wait, because they reach only one recipient. Neither do unavailable presences and errors.
fn is_paced(stanza: &Stanza) -> bool {
    let type_ = &stanza.head.type_;
    !(type_.is_error() || *type_ == IqType::Get || *type_ == IqType::Result || *type_ == PresenceType::Unavailable)
}

/// Builds a "try again later" error that does not make the client believe that it has left the room (XEP-0410 section
/// 3.3). Returns `None` for a presence update, because any error in response to one could have that effect.
fn temporary_error(stanza: &Stanza, text: &str) -> Option<Bytes> {
    let condition = match stanza.head.kind() {
        Kind::Presence if !stanza.content.has("x", ns::MUC) => return None,
        Kind::Iq => Condition::RemoteServerTimeout,
        Kind::Message | Kind::Presence => Condition::PolicyViolation,
    };
    error_reply(&stanza.head, Some(bare(stanza.head.to.as_ref())), ErrorType::Wait, condition, Some(text))
}

/// The bytes of a stanza that a room relays, without the addresses.
fn relayed_len(stanza: &Stanza) -> usize {
    let attributes = [&stanza.head.id, &stanza.head.lang].into_iter().flatten();
    stanza.content.bytes().len() + attributes.map(|value| escape_attr(value).len()).sum::<usize>()
}

fn bare(jid: Option<&Jid>) -> &str {
    jid.and_then(|jid| jid.as_str().split('/').next()).unwrap_or_default()
}

fn sender_domain(stanza: &Stanza) -> &str {
    stanza.head.from.as_ref().map_or("", |from| from.domain().as_str())
}
