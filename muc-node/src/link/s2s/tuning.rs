//! The timeouts and TCP options that each link profile needs.

use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use warren_model::LinkProfile;

use crate::link::MAX_UNSENT_BYTES;

/// The connection settings for one link profile.
#[derive(Debug)]
pub(super) struct Tuning {
    /// The time allowed for a TCP handshake.
    pub connect_timeout: Duration,
    /// While a peer's address does not respond, a further TCP handshake starts at this interval, because the kernel
    /// repeats a SYN with exponential backoff. `None` if the link cannot carry the additional SYNs.
    pub redial_interval: Option<Duration>,
    /// Caps the backoff after a peer could not be reached.
    pub max_retry_delay: Duration,
    /// A connection is dropped if TCP data stays unacknowledged for this long. Keepalives start after the same idle time.
    pub stall_timeout: Duration,
    /// Caps a measured round trip, so that a server cannot extend its timeouts at will.
    pub max_round_trip: Duration,
    /// `None` for an ordinary link.
    pub constrained: Option<Constrained>,
}

/// The additional settings for a link with little bandwidth.
#[derive(Debug)]
pub(super) struct Constrained {
    /// The TCP maximum segment size. A segment must cross the link well within the kernel's retransmission timeout,
    /// which starts at three round trips of a SYN. Otherwise duplicates fill the link.
    pub segment_bytes: u16,
    /// A handshake may take this long, provided that it is never silent for [`Tuning::stall_timeout`].
    pub handshake_limit: Duration,
    /// The part of a compact link's acknowledgement timeout that does not depend on the round trip.
    pub min_ack_timeout: Duration,
    /// How long a site without output waits before it dials. A peer that has output dials at once, and its handshake
    /// must have arrived by then, so that the two do not compete for the link.
    pub idle_dial_delay: Duration,
    /// The shortest time between two statements about pairings, which leaves most of the link to chat.
    pub statement_interval: Duration,
    /// The timers of the link to a hub that has a standby. `None` if the link cannot afford shorter ones.
    pub failover: Option<FailoverTimers>,
}

/// The sum of these is the time in which an idle site notices that its hub has fallen silent.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailoverTimers {
    pub keepalive_interval: Duration,
    /// Replaces [`Constrained::min_ack_timeout`]. It must exceed the interval of a busy hub's heartbeats.
    pub min_ack_timeout: Duration,
}

/// The `TCP_NOTSENT_LOWAT` on a constrained link.
const MAX_CONSTRAINED_UNSENT_BYTES: u32 = 4 << 10;

const NORMAL: Tuning = Tuning {
    connect_timeout: Duration::from_secs(10),
    redial_interval: Some(Duration::from_secs(2)),
    max_retry_delay: Duration::from_secs(1),
    stall_timeout: Duration::from_secs(30),
    max_round_trip: Duration::from_secs(5),
    constrained: None,
};

/// The settings of the compact link between paired sites on an ordinary link. They do not affect the socket.
const UNCONSTRAINED: Constrained = Constrained {
    segment_bytes: 8192,
    handshake_limit: Duration::from_mins(1),
    min_ack_timeout: Duration::from_secs(30),
    idle_dial_delay: Duration::ZERO,
    statement_interval: Duration::ZERO,
    failover: Some(FailoverTimers {
        keepalive_interval: Duration::from_secs(8),
        min_ack_timeout: Duration::from_secs(18),
    }),
};

const SLOW: Tuning = Tuning {
    connect_timeout: Duration::from_secs(30),
    redial_interval: Some(Duration::from_secs(4)),
    max_retry_delay: Duration::from_secs(1),
    stall_timeout: Duration::from_mins(2),
    max_round_trip: Duration::from_secs(15),
    constrained: Some(Constrained {
        segment_bytes: 536,
        handshake_limit: Duration::from_mins(10),
        min_ack_timeout: Duration::from_secs(30),
        idle_dial_delay: Duration::from_secs(4),
        statement_interval: Duration::from_secs(3),
        failover: Some(FailoverTimers {
            keepalive_interval: Duration::from_secs(45),
            min_ack_timeout: Duration::from_secs(30),
        }),
    }),
};

const HF: Tuning = Tuning {
    connect_timeout: Duration::from_mins(2),
    redial_interval: None,
    max_retry_delay: Duration::MAX,
    stall_timeout: Duration::from_mins(6),
    max_round_trip: Duration::from_mins(2),
    constrained: Some(Constrained {
        segment_bytes: 256,
        handshake_limit: Duration::from_hours(1),
        min_ack_timeout: Duration::from_mins(2),
        idle_dial_delay: Duration::from_mins(3),
        statement_interval: Duration::from_mins(1),
        failover: None,
    }),
};

impl Tuning {
    pub const fn of(profile: LinkProfile) -> &'static Self {
        match profile {
            LinkProfile::Normal => &NORMAL,
            LinkProfile::Slow => &SLOW,
            LinkProfile::Hf => &HF,
        }
    }

    /// The settings of a compact link.
    pub fn compact(&self) -> &Constrained {
        self.constrained.as_ref().unwrap_or(&UNCONSTRAINED)
    }

    /// Limits the segment size of a socket that is not connected yet. Its SYN announces the limit, which therefore
    /// applies in both directions.
    pub fn clamp_segments(&self, socket: &impl AsFd) -> io::Result<()> {
        self.constrained.as_ref().map_or(Ok(()), |link| SockRef::from(socket).set_tcp_mss(link.segment_bytes.into()))
    }

    /// Configures a socket for low latency, and enables the timeouts that detect a vanished host.
    pub fn configure(&self, socket: &impl AsFd) -> io::Result<()> {
        let socket = SockRef::from(socket);
        socket.set_tcp_nodelay(true)?;
        socket.set_tcp_user_timeout(Some(self.stall_timeout))?;
        let keepalive = TcpKeepalive::new().with_time(self.stall_timeout).with_interval(self.stall_timeout / 3);
        socket.set_tcp_keepalive(&keepalive)?;
        let is_constrained = self.constrained.is_some();
        socket.set_tcp_notsent_lowat(if is_constrained { MAX_CONSTRAINED_UNSENT_BYTES } else { MAX_UNSENT_BYTES })
    }
}
