//! A point-to-point link between two hosts, whose bearer and addresses can change.
//!
//! Each host gets a TUN device, and a thread of this process relays the IP packets between the two. The hosts' own TCP
//! stacks therefore experience the link's rate and delay, and their headers and retransmissions use up its capacity. A
//! TCP proxy would hide both effects.

mod medium;
mod packet;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tun_rs::{DeviceBuilder, SyncDevice};

pub use self::medium::{Medium, Shape};
use self::packet::Packet;
use crate::{Host, ip};

/// How often the relay thread checks whether the link has been dropped.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// If this variable is set, the relay prints every packet to standard error.
const TRACE_VARIABLE: &str = "WARREN_LINK_TRACE";

/// The TCP traffic that the hosts have sent in both directions together, including retransmitted and dropped packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of packets.
    pub packets: u32,
    /// The size of the packets, with their IP and TCP headers.
    pub ip_bytes: u32,
    /// The size of the TCP payload.
    pub payload_bytes: u32,
}

impl Traffic {
    /// The traffic between an `earlier` reading and this one.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        Self {
            packets: self.packets - earlier.packets,
            ip_bytes: self.ip_bytes - earlier.ip_bytes,
            payload_bytes: self.payload_bytes - earlier.payload_bytes,
        }
    }
}

/// A link that carries TCP over IPv4 between two hosts, beside their LAN. It stops when this value is dropped.
///
/// The first host, at end 0, has two addresses, like a hub. The second can be behind a NAT, like a ship.
#[derive(Debug)]
pub struct ShapedLink {
    addresses: Addresses,
    relay: Arc<Mutex<Relay>>,
}

/// The addresses of the link with this number. They exist only inside its two namespaces.
#[derive(Clone, Copy, Debug)]
struct Addresses(u8);

impl Addresses {
    /// This address and the second one are from the ranges for documentation (RFC 5737).
    fn of(self, end: usize) -> Ipv4Addr {
        Ipv4Addr::new(192, 0, 2, 4 * self.0 + [1, 2][end])
    }

    fn second(self) -> Ipv4Addr {
        Ipv4Addr::new(198, 51, 100, self.0 + 1)
    }

    /// From the range of carrier-grade NAT (RFC 6598).
    fn public(self, index: u8) -> Ipv4Addr {
        Ipv4Addr::new(100, 64, self.0, index)
    }
}

impl ShapedLink {
    /// The largest IP packet, in bytes.
    pub const MTU: u16 = 1500;

    /// Connects two hosts. Further links of either host need [`Self::numbered`].
    ///
    /// # Errors
    /// Fails if a TUN device cannot be created.
    pub fn new(hosts: [&Host; 2], shape: Shape) -> Result<Self> {
        Self::numbered(0, hosts, shape)
    }

    /// Like [`Self::new`]. The links of one host need different numbers, below 64.
    ///
    /// # Errors
    /// Also fails if the number is too large or in use.
    pub fn numbered(number: u8, hosts: [&Host; 2], shape: Shape) -> Result<Self> {
        ensure!(number < 64, "the number of a link must be below 64");
        let addresses = Addresses(number);
        let name = format!("shaped{number}");
        let devices =
            [create_device(hosts[0], &name, addresses.of(0))?, create_device(hosts[1], &name, addresses.of(1))?];
        for (end, object, prefix) in [
            (0, "addr", format!("{}/32", addresses.second())),
            (1, "route", format!("{}/32", addresses.second())),
            (0, "route", format!("{}/24", addresses.public(0))),
        ] {
            ip(&["-n", &hosts[end].0.name, object, "add", &prefix, "dev", &name])?;
        }
        let relay = Arc::new(Mutex::new(Relay {
            addresses,
            medium: Medium::new(shape, fastrand::u64(..)),
            created_at: Instant::now(),
            traffic: Traffic::default(),
            is_cut: false,
            is_traced: std::env::var_os(TRACE_VARIABLE).is_some(),
            blocked: BTreeSet::new(),
            public_index: None,
            nat_timeout: Duration::MAX,
            last_used: BTreeMap::new(),
        }));
        let weak = Arc::downgrade(&relay);
        thread::spawn(move || {
            if let Err(error) = relay_packets(&weak, &devices) {
                eprintln!("the link {name} has stopped relaying packets: {error}");
            }
        });
        Ok(Self { addresses, relay })
    }

    /// The address of the first (0) or second (1) host on this link.
    pub fn addr(&self, end: usize) -> Ipv4Addr {
        self.addresses.of(end)
    }

    /// Another address of the first host.
    pub fn second_addr(&self) -> Ipv4Addr {
        self.addresses.second()
    }

    /// Changes the bearer, which loses the packets in transit. Neither host is notified.
    pub fn set_shape(&self, shape: Shape) {
        lock(&self.relay).medium = Medium::new(shape, fastrand::u64(..));
    }

    /// Drops all packets silently, including those in flight, until [`ShapedLink::restore`] is called.
    pub fn cut(&self) {
        lock(&self.relay).is_cut = true;
    }

    /// Ends an outage. Neither host is notified.
    pub fn restore(&self) {
        lock(&self.relay).is_cut = false;
    }

    /// Drops the packets to and from one of the first host's addresses silently, until [`Self::unblock`] is called.
    pub fn block(&self, addr: Ipv4Addr) {
        lock(&self.relay).blocked.insert(addr);
    }

    /// Makes a blocked address reachable again.
    pub fn unblock(&self, addr: Ipv4Addr) {
        lock(&self.relay).blocked.remove(&addr);
    }

    /// Puts the second host behind a NAT with a new public address, and returns that address.
    ///
    /// The NAT accepts no incoming connection, and packets to its earlier addresses are dropped silently.
    pub fn change_public_addr(&self) -> Ipv4Addr {
        let mut relay = lock(&self.relay);
        let index = relay.public_index.unwrap_or(0) % 254 + 1;
        relay.public_index = Some(index);
        self.addresses.public(index)
    }

    /// Makes the NAT forget a connection that is idle for this long, and drop its packets silently.
    pub fn set_nat_timeout(&self, timeout: Duration) {
        lock(&self.relay).nat_timeout = timeout;
    }

    /// The traffic since the link was created.
    pub fn traffic(&self) -> Traffic {
        lock(&self.relay).traffic
    }
}

/// Everything between the two TUN devices.
#[derive(Debug)]
struct Relay {
    addresses: Addresses,
    medium: Medium,
    created_at: Instant,
    traffic: Traffic,
    is_cut: bool,
    is_traced: bool,
    blocked: BTreeSet<Ipv4Addr>,
    /// Selects the NAT's address, if there is a NAT.
    public_index: Option<u8>,
    nat_timeout: Duration,
    /// When the NAT last passed a packet, by the second host's port.
    last_used: BTreeMap<u16, Instant>,
}

impl Relay {
    fn send(&mut self, from: usize, bytes: &[u8]) {
        let Some(packet) = Packet::parse(bytes.to_vec()) else { return };
        self.traffic.packets += 1;
        self.traffic.ip_bytes += packet.ip_bytes();
        self.traffic.payload_bytes += packet.payload_bytes();
        let now = self.created_at.elapsed();
        let description = self.is_traced.then(|| packet.to_string());
        let is_queued = !self.is_cut && self.medium.send(from, packet.into_bytes(), now);
        if let Some(description) = description {
            eprintln!("{now:>9.2?} {description}, queue {}, dropped {}", self.medium.queued_bytes(from), !is_queued);
        }
    }

    fn receive(&mut self, to: usize) -> Option<Vec<u8>> {
        loop {
            let bytes = self.medium.receive(to, self.created_at.elapsed())?;
            if let Some(packet) = Packet::parse(bytes).and_then(|packet| self.route(to, packet)) {
                return Some(packet.into_bytes());
            }
        }
    }

    /// Applies the outages and the NAT to a packet that has crossed the medium.
    fn route(&mut self, to: usize, mut packet: Packet) -> Option<Packet> {
        if self.is_cut || self.blocked.contains(&packet.source()) || self.blocked.contains(&packet.destination()) {
            return None;
        }
        let Some(public) = self.public_index.map(|index| self.addresses.public(index)) else { return Some(packet) };
        let last_used = self.last_used.entry(packet.ports()[to]).or_insert_with(Instant::now);
        if last_used.elapsed() >= self.nat_timeout && !packet.opens_connection() {
            return None;
        }
        *last_used = Instant::now();
        if to == 0 {
            packet.set_source(public);
        } else if packet.destination() == public && !packet.opens_connection() {
            packet.set_destination(self.addresses.of(1));
        } else {
            return None;
        }
        Some(packet)
    }

    fn time_to_deadline(&self) -> Option<Duration> {
        Some(self.medium.next_deadline()?.saturating_sub(self.created_at.elapsed()))
    }
}

fn lock(relay: &Mutex<Relay>) -> MutexGuard<'_, Relay> {
    relay.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns when the link has been dropped, or a device has been removed.
fn relay_packets(relay: &Weak<Mutex<Relay>>, devices: &[SyncDevice; 2]) -> std::io::Result<()> {
    let mut buffer = [0; ShapedLink::MTU as usize];
    while let Some(relay) = relay.upgrade() {
        let mut relay = lock(&relay);
        for (end, device) in devices.iter().enumerate() {
            match device.recv(&mut buffer) {
                Ok(length) => relay.send(end, &buffer[..length]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            while let Some(packet) = relay.receive(end) {
                device.send(&packet)?;
            }
        }
        let timeout = relay.time_to_deadline().map_or(POLL_INTERVAL, |time| time.min(POLL_INTERVAL));
        drop(relay);
        let mut readable = devices.each_ref().map(|device| PollFd::new(device, PollFlags::IN));
        // After an interruption, the loop polls again.
        poll(&mut readable, Timespec::try_from(timeout).ok().as_ref()).ok();
    }
    Ok(())
}

fn create_device(host: &Host, name: &str, addr: Ipv4Addr) -> Result<SyncDevice> {
    let device = host.run(|| DeviceBuilder::new().name(name).build_sync())?;
    let device = device.context("cannot create a TUN device: this needs /dev/net/tun")?;
    device.set_nonblocking(true)?;
    let (namespace, mtu) = (&host.0.name, ShapedLink::MTU.to_string());
    ip(&["-n", namespace, "addr", "add", &format!("{addr}/30"), "dev", name])?;
    ip(&["-n", namespace, "link", "set", "dev", name, "mtu", &mtu, "up"])?;
    Ok(device)
}
