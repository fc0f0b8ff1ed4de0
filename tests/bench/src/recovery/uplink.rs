//! A ship's link, which carries its connections to the hub and to the standby.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use warren_testkit::peers::{Dns, Port, Proxy, Throttle};

/// All ships learn one address of the standby. Each has a DNS server that resolves the name to its own proxy.
pub const STANDBY_HOST: &str = "standby.lit";
const SLOW_BYTES_PER_SECOND: u32 = 9600 / 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// On a fast bearer.
    Auto,
    Slow,
}

impl Profile {
    pub fn flag(self) -> &'static str {
        match self {
            Self::Auto => "--profile=auto",
            Self::Slow => "--profile=slow",
        }
    }

    fn latency(self) -> Duration {
        Duration::from_millis(match self {
            Self::Auto => 25,
            Self::Slow => 300,
        })
    }
}

pub struct Uplink {
    pub profile: Profile,
    pub to_hub: Proxy,
    to_standby: Proxy,
}

impl Uplink {
    /// Starts the link of the ship with this number. Odd numbers get the profile `Auto`.
    pub async fn start(number: u8, dns: &Dns, hub: SocketAddr, standby: SocketAddr) -> Result<Self> {
        let profile = if number % 2 == 1 { Profile::Auto } else { Profile::Slow };
        let to_hub = Proxy::start(hub)?;
        let to_standby = Proxy::start_at(Port::reserve_addr(([127, 0, 1, number], standby.port()).into())?, standby)?;
        dns.address(STANDBY_HOST, to_standby.addr().ip()).await?;
        let up = Throttle::new(SLOW_BYTES_PER_SECOND);
        let down = Throttle::new(SLOW_BYTES_PER_SECOND);
        for proxy in [&to_hub, &to_standby] {
            proxy.latency(profile.latency(), profile.latency());
            if profile == Profile::Slow {
                proxy.throttle(up.clone(), down.clone());
            }
        }
        Ok(Self { profile, to_hub, to_standby })
    }

    /// The TCP payload that the ship has sent, and that it has received.
    pub fn bytes_each_way(&self) -> [u64; 2] {
        let counters = self.to_hub.counters().plus(self.to_standby.counters());
        [counters.passed_up + counters.dropped_up, counters.passed_down]
    }

    pub fn bytes(&self) -> u64 {
        self.bytes_each_way().iter().sum()
    }
}
