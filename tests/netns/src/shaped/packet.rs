//! Reads and rewrites the headers of TCP over IPv4.

use std::fmt;
use std::net::Ipv4Addr;

const TCP: u8 = 6;
const MIN_HEADER_BYTES: usize = 20;
const IP_CHECKSUM_OFFSET: usize = 10;
const SOURCE_OFFSET: usize = 12;
const DESTINATION_OFFSET: usize = 16;
const TCP_FLAGS_OFFSET: usize = 13;
const TCP_CHECKSUM_OFFSET: usize = 16;
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;

/// An IPv4 packet with a whole TCP header.
pub(super) struct Packet {
    bytes: Vec<u8>,
    tcp_offset: usize,
    payload_offset: usize,
}

impl Packet {
    /// Returns `None` for any other packet, such as the kernel's IPv6 router solicitations.
    pub(super) fn parse(bytes: Vec<u8>) -> Option<Self> {
        if bytes.first()? >> 4 != 4 || *bytes.get(9)? != TCP {
            return None;
        }
        let tcp_offset = MIN_HEADER_BYTES.max(usize::from(bytes[0] & 0xf) * 4);
        let payload_offset = tcp_offset + MIN_HEADER_BYTES.max(usize::from(bytes.get(tcp_offset + 12)? >> 4) * 4);
        (payload_offset <= bytes.len()).then_some(Self { bytes, tcp_offset, payload_offset })
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }

    pub(super) fn ip_bytes(&self) -> u32 {
        u16::from_be_bytes(self.field(2)).into()
    }

    pub(super) fn payload_bytes(&self) -> u32 {
        u32::try_from(self.bytes.len() - self.payload_offset).unwrap_or(u32::MAX)
    }

    pub(super) fn source(&self) -> Ipv4Addr {
        self.field(SOURCE_OFFSET).into()
    }

    pub(super) fn destination(&self) -> Ipv4Addr {
        self.field(DESTINATION_OFFSET).into()
    }

    /// The source port and the destination port.
    pub(super) fn ports(&self) -> [u16; 2] {
        [0, 2].map(|offset| u16::from_be_bytes(self.field(self.tcp_offset + offset)))
    }

    pub(super) fn opens_connection(&self) -> bool {
        self.flags() & (SYN | ACK) == SYN
    }

    pub(super) fn set_source(&mut self, addr: Ipv4Addr) {
        self.set_address(SOURCE_OFFSET, addr);
    }

    pub(super) fn set_destination(&mut self, addr: Ipv4Addr) {
        self.set_address(DESTINATION_OFFSET, addr);
    }

    /// Both checksums cover the addresses. They are updated incrementally (RFC 1624, equation 3).
    fn set_address(&mut self, offset: usize, addr: Ipv4Addr) {
        for (offset, word) in (offset..).step_by(2).zip(addr.octets().as_chunks::<2>().0) {
            let old = u16::from_be_bytes(self.field(offset));
            let difference = add_with_carry(!old, u16::from_be_bytes(*word));
            self.bytes[offset..][..2].copy_from_slice(word);
            for offset in [IP_CHECKSUM_OFFSET, self.tcp_offset + TCP_CHECKSUM_OFFSET] {
                let checksum = !add_with_carry(!u16::from_be_bytes(self.field(offset)), difference);
                self.bytes[offset..][..2].copy_from_slice(&checksum.to_be_bytes());
            }
        }
    }

    fn flags(&self) -> u8 {
        self.bytes[self.tcp_offset + TCP_FLAGS_OFFSET]
    }

    fn field<const N: usize>(&self, offset: usize) -> [u8; N] {
        std::array::from_fn(|index| self.bytes[offset + index])
    }
}

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, to] = self.ports();
        let sequence = u32::from_be_bytes(self.field(self.tcp_offset + 4));
        write!(f, "{}:{from} > {}:{to}, sequence {sequence}, ", self.source(), self.destination())?;
        write!(f, "flags {:#04x}, {} bytes, payload {}", self.flags(), self.ip_bytes(), self.payload_bytes())
    }
}

/// Addition in ones' complement.
fn add_with_carry(a: u16, b: u16) -> u16 {
    let (sum, carry) = a.overflowing_add(b);
    sum + u16::from(carry)
}
