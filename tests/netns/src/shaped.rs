//! A slow, full-duplex, point-to-point link between two hosts.
//!
//! Each host gets a TUN device, and threads of this process relay the IP packets between the two. The hosts' own TCP
//! stacks therefore experience the link's rate and delay, and their headers and retransmissions use up its capacity. A
//! TCP proxy would hide both effects.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tun_rs::{DeviceBuilder, SyncDevice};

use crate::{Host, ip};

/// The buffer in front of each direction, as in a modem. Packets that do not fit are dropped.
const MAX_QUEUED_BYTES: u32 = 64 << 10;
/// How often the relay threads check whether the link has been dropped.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// If this variable is set, the relay prints every packet to standard error.
const TRACE_VARIABLE: &str = "WARREN_LINK_TRACE";

/// The capacity and delay of a [`ShapedLink`].
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// The rate of each direction. It applies to whole IP packets, including their headers.
    pub bits_per_second: u32,
    /// The propagation delay of both directions together. The time to transmit a packet is added to it.
    pub round_trip: Duration,
}

impl Shape {
    fn transmission_time(self, bytes: u32) -> Duration {
        Duration::from_secs(8) * bytes / self.bits_per_second
    }
}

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
#[derive(Debug)]
pub struct ShapedLink(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    shape: Shape,
    addresses: [Ipv4Addr; 2],
    created_at: Instant,
    traffic: Mutex<Traffic>,
    is_cut: AtomicBool,
    is_stopped: AtomicBool,
}

/// A packet, and the time at which it reaches the other host.
type InFlight = (Vec<u8>, Instant);

impl ShapedLink {
    /// The largest IP packet, in bytes.
    pub const MTU: u16 = 1500;

    /// Connects two hosts. Further links of either host need [`Self::numbered`].
    ///
    /// # Errors
    /// Fails if the rate is zero or a TUN device cannot be created.
    pub fn new(hosts: [&Host; 2], shape: Shape) -> Result<Self> {
        Self::numbered(0, hosts, shape)
    }

    /// Like [`Self::new`]. The links of one host need different numbers, below 64.
    ///
    /// # Errors
    /// Also fails if the number is too large or in use.
    pub fn numbered(number: u8, hosts: [&Host; 2], shape: Shape) -> Result<Self> {
        let subnet = number.checked_mul(4).context("the number of a link must be below 64")?;
        // The documentation range (RFC 5737). These addresses exist only inside the two namespaces.
        let addresses = [1, 2].map(|end| Ipv4Addr::new(192, 0, 2, subnet + end));
        let name = format!("shaped{number}");
        ensure!(shape.bits_per_second > 0, "the rate of a link must be positive");
        let devices = [create_device(hosts[0], &name, addresses[0])?, create_device(hosts[1], &name, addresses[1])?];
        let link = Self(Arc::new(Shared {
            shape,
            addresses,
            created_at: Instant::now(),
            traffic: Mutex::default(),
            is_cut: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
        }));
        for end in 0..2 {
            let (in_flight_tx, in_flight) = mpsc::channel();
            let (shared, source) = (link.0.clone(), devices[end].clone());
            thread::spawn(move || shared.transmit(end, &source, &in_flight_tx));
            let (shared, destination) = (link.0.clone(), devices[1 - end].clone());
            thread::spawn(move || shared.deliver(&in_flight, &destination));
        }
        Ok(link)
    }

    /// The address of the first (0) or second (1) host on this link.
    pub fn addr(&self, end: usize) -> Ipv4Addr {
        self.0.addresses[end]
    }

    /// Drops all packets silently, including those in flight, until [`ShapedLink::restore`] is called.
    pub fn cut(&self) {
        self.0.is_cut.store(true, Ordering::Relaxed);
    }

    /// Ends an outage. Neither host is notified.
    pub fn restore(&self) {
        self.0.is_cut.store(false, Ordering::Relaxed);
    }

    /// The traffic since the link was created.
    pub fn traffic(&self) -> Traffic {
        *self.0.traffic()
    }
}

impl Drop for ShapedLink {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, Ordering::Relaxed);
    }
}

impl Shared {
    fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the packets that one host sends, counts them and schedules their arrival.
    fn transmit(&self, end: usize, source: &SyncDevice, in_flight: &Sender<InFlight>) {
        let trace = std::env::var_os(TRACE_VARIABLE).is_some();
        let timeout = Timespec::try_from(POLL_INTERVAL).ok();
        let mut buffer = [0; ShapedLink::MTU as usize];
        let mut busy_until = Instant::now();
        while !self.is_stopped.load(Ordering::Relaxed) {
            if poll(&mut [PollFd::new(source, PollFlags::IN)], timeout.as_ref()) != Ok(1) {
                continue;
            }
            let Ok(length) = source.recv(&mut buffer) else { return };
            let Some(segment) = Segment::parse(&buffer[..length]) else { continue };
            let mut traffic = self.traffic();
            traffic.packets += 1;
            traffic.ip_bytes += segment.ip_bytes;
            traffic.payload_bytes += segment.payload_bytes;
            drop(traffic);

            let now = Instant::now();
            let queued = busy_until.saturating_duration_since(now);
            let is_dropped =
                self.is_cut.load(Ordering::Relaxed) || queued > self.shape.transmission_time(MAX_QUEUED_BYTES);
            if trace {
                let (rate, at) = (self.shape.bits_per_second, now - self.created_at);
                eprintln!("{rate} bit/s {at:>9.2?} from {end}: {segment:?}, queue {queued:.1?}, dropped {is_dropped}");
            }
            if !is_dropped {
                busy_until = now + queued + self.shape.transmission_time(segment.ip_bytes);
                in_flight.send((buffer[..length].to_vec(), busy_until + self.shape.round_trip / 2)).ok();
            }
        }
    }

    /// Passes each packet to the receiving host when it is due.
    fn deliver(&self, in_flight: &Receiver<InFlight>, destination: &SyncDevice) {
        while !self.is_stopped.load(Ordering::Relaxed) {
            let (packet, due) = match in_flight.recv_timeout(POLL_INTERVAL) {
                Ok(next) => next,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if !self.is_cut.load(Ordering::Relaxed) && destination.send(&packet).is_err() {
                return;
            }
        }
    }
}

fn create_device(host: &Host, name: &str, addr: Ipv4Addr) -> Result<Arc<SyncDevice>> {
    let device = host.run(|| DeviceBuilder::new().name(name).build_sync())?;
    let device = device.context("cannot create a TUN device: this needs /dev/net/tun")?;
    let (namespace, mtu) = (&host.0.name, ShapedLink::MTU.to_string());
    ip(&["-n", namespace, "addr", "add", &format!("{addr}/30"), "dev", name])?;
    ip(&["-n", namespace, "link", "set", "dev", name, "mtu", &mtu, "up"])?;
    Ok(Arc::new(device))
}

/// The header fields of a TCP segment that the counters and the trace need.
#[derive(Debug)]
#[expect(dead_code, reason = "some fields appear only in the trace")]
struct Segment {
    ports: (u16, u16),
    sequence: u32,
    flags: u8,
    ip_bytes: u32,
    payload_bytes: u32,
}

impl Segment {
    /// Returns `None` for any packet but TCP over IPv4, such as the kernel's IPv6 router solicitations.
    fn parse(packet: &[u8]) -> Option<Self> {
        const TCP: u8 = 6;
        if packet.first()? >> 4 != 4 || *packet.get(9)? != TCP {
            return None;
        }
        let tcp = packet.get(usize::from(packet[0] & 0xf) * 4..)?;
        let payload = tcp.get(usize::from(tcp.get(12)? >> 4) * 4..)?;
        Some(Self {
            ports: (u16::from_be_bytes([tcp[0], tcp[1]]), u16::from_be_bytes([tcp[2], tcp[3]])),
            sequence: u32::from_be_bytes([tcp[4], tcp[5], tcp[6], tcp[7]]),
            flags: *tcp.get(13)?,
            ip_bytes: u32::try_from(packet.len()).ok()?,
            payload_bytes: u32::try_from(payload.len()).ok()?,
        })
    }
}
