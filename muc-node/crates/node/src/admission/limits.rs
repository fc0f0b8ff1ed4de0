//! The rate limits of `MucService.spec.limits`, and what a stanza costs under each of them.

use std::time::Duration;

use warren_model::ServiceLimits;
use warren_model::gcra::{Gcra, Keyed, Rate};
use warren_xmpp::{IqType, Kind, MessageType, PresenceType, Stanza, ns};

/// The burst size of the per-second limits: a sender may send this many seconds' worth of traffic at once.
pub(super) const BURST: Duration = Duration::from_secs(15);

/// The name of the limit on fan-out: the bytes that rooms send because of one user's stanzas. The same setting also
/// limits the bytes of the IQ responses that the user sends, which are counted separately.
pub(super) const SENT_BYTES: &str = "sentBytesPerSecond";

/// One rate limit.
#[derive(Debug)]
pub(super) struct Limit {
    /// The name of the manifest field, which is also the label in metrics.
    pub name: &'static str,
    /// What the limit counts, for error messages.
    pub unit: &'static str,
    value: fn(&ServiceLimits) -> u32,
    rate: fn(u64) -> Rate,
    cost: fn(&Stanza) -> usize,
}

fn per_second(units: u64) -> Rate {
    Rate::per_second(units).with_burst(BURST)
}

const LIMIT_COUNT: usize = 8;
/// The index in [`LIMITS`] of the limit on IQ responses. Responses count against no other limit, so a user who has to
/// answer many requests can still talk.
const RESPONSES: usize = LIMIT_COUNT - 1;

static LIMITS: [Limit; LIMIT_COUNT] = [
    Limit {
        name: "stanzasPerSecond",
        unit: "stanzas",
        value: |limits| limits.stanzas_per_second,
        rate: per_second,
        cost: |_| 1,
    },
    Limit {
        name: "bytesPerSecond",
        unit: "bytes",
        value: |limits| limits.bytes_per_second,
        rate: per_second,
        cost: |stanza| stanza.content.bytes().len(),
    },
    Limit {
        name: "messagesPerSecond",
        unit: "messages",
        value: |limits| limits.messages_per_second,
        rate: per_second,
        cost: |stanza| usize::from(stanza.head.kind() == Kind::Message),
    },
    Limit {
        name: "presencesPerMinute",
        unit: "joins, presence updates and registrations",
        value: |limits| limits.presences_per_minute,
        rate: Rate::per_minute,
        cost: |Stanza { head, content, .. }| {
            let registers = head.type_ == IqType::Set && content.has("query", ns::REGISTER);
            usize::from(registers || head.type_ == PresenceType::Available)
        },
    },
    Limit {
        name: "subjectsPerMinute",
        unit: "subject changes",
        value: |limits| limits.subjects_per_minute,
        rate: Rate::per_minute,
        cost: |Stanza { head, content, .. }| {
            let has = |name| content.has(name, ns::CLIENT);
            usize::from(head.type_ == MessageType::Groupchat && has("subject") && !has("body"))
        },
    },
    Limit {
        name: "invitationsPerMinute",
        unit: "invitations",
        value: |limits| limits.invitations_per_minute,
        rate: Rate::per_minute,
        cost: |stanza| {
            let x = stanza.content.find("x", ns::MUC_USER).filter(|_| stanza.head.kind() == Kind::Message);
            x.map_or(0, |x| x.children().iter().filter(|child| child.is("invite", ns::MUC_USER)).count())
        },
    },
    Limit {
        name: "archiveQueriesPerMinute",
        unit: "archive queries",
        value: |limits| limits.archive_queries_per_minute,
        rate: Rate::per_minute,
        cost: |stanza| {
            let reads_archive = || stanza.content.has_ns(ns::MAM) || stanza.content.has_ns(ns::WARREN_UNREAD);
            usize::from(stanza.head.kind() == Kind::Iq && reads_archive())
        },
    },
    Limit {
        name: SENT_BYTES,
        unit: "bytes in responses",
        value: |limits| limits.sent_bytes_per_second,
        rate: per_second,
        cost: Stanza::memory_size,
    },
];

/// What one stanza costs under each limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cost([usize; LIMIT_COUNT]);

impl Cost {
    /// Computes the cost of a stanza. Unavailable presences, message errors and presence errors cost nothing, because
    /// they remove a departed user from a room. If a limit refused one, that user would stay listed as an occupant.
    pub(super) fn of(stanza: &Stanza) -> Self {
        let type_ = &stanza.head.type_;
        let response = type_.is_iq_response();
        let exempt = *type_ == PresenceType::Unavailable || type_.is_error() && !response;
        Self(std::array::from_fn(|index| {
            if exempt || response != (index == RESPONSES) { 0 } else { (LIMITS[index].cost)(stanza) }
        }))
    }

    /// The index and rate of each limit that the stanza counts against. The rate is multiplied by `users`, which is 1
    /// for a user and more for a whole domain.
    fn rates(self, limits: &ServiceLimits, users: u32) -> impl Iterator<Item = (usize, Rate)> {
        let applying = LIMITS.iter().enumerate().filter(move |(index, _)| self.0[*index] > 0);
        applying.map(move |(index, limit)| {
            (index, (limit.rate)(u64::from((limit.value)(limits).max(1)) * u64::from(users.max(1))))
        })
    }
}

/// The limit that delays a stanza longest.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exceeded {
    pub limit: &'static Limit,
    pub until: Duration,
}

/// The rate limiter state of each sender. The node has two instances: one keyed by user, and one keyed by the domain of
/// users from other sites.
#[derive(Debug, Default)]
pub(super) struct Senders(Keyed<String, [Gcra; LIMIT_COUNT]>);

impl Senders {
    /// Returns the limit that would delay a stanza from `sender` longest, or `None` if the stanza may pass now. The
    /// sender's limits are those of one user multiplied by `users`.
    pub(super) fn check(
        &self,
        (sender, users): (&str, u32),
        cost: Cost,
        limits: &ServiceLimits,
        now: Duration,
    ) -> Option<Exceeded> {
        let limiters = self.0.get(sender);
        cost.rates(limits, users)
            .map(|(index, rate)| Exceeded { limit: &LIMITS[index], until: limiters[index].ready_at(rate) })
            .filter(|exceeded| exceeded.until > now)
            .max_by_key(|exceeded| exceeded.until)
    }

    /// Counts a stanza against the sender's limits. A delayed stanza is counted when it is queued, so that later
    /// stanzas get later release times.
    pub(super) fn charge(&mut self, (sender, users): (&str, u32), cost: Cost, limits: &ServiceLimits, now: Duration) {
        self.0.update(sender, now, |limiters| {
            for (index, rate) in cost.rates(limits, users) {
                limiters[index].charge(cost.0[index], rate, now);
            }
        });
    }
}
