//! The addresses that the node refuses to connect to when another server's DNS records point at them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use warren_model::S2sConfig;

/// Who has chosen the domain to connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChosenBy {
    /// A manifest names the domain.
    Administrator,
    /// Any server can claim such a domain for dialback, and any user can send an invitation to it.
    Anybody,
}

/// Whether `spec.transport.s2s.deniedNetworks` forbids connecting to `address`.
///
/// By default, the link-local networks are denied, because cloud metadata services listen there. Sites federate over
/// private networks, so those are denied only for a domain that anybody may have chosen.
pub(super) fn is_denied(policy: &S2sConfig, address: IpAddr, chosen_by: ChosenBy) -> bool {
    // An IPv4-mapped address reaches its IPv4 address, and the unspecified address reaches loopback.
    let canonical = address.to_canonical();
    let reached = match canonical {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        IpAddr::V6(ip) => translated(ip).map_or(canonical, IpAddr::V4),
        IpAddr::V4(_) => canonical,
    };
    if let Some(networks) = &policy.denied_networks {
        return networks.iter().any(|network| [address, canonical, reached].into_iter().any(|ip| network.contains(ip)));
    }
    let (is_link_local, is_internal) = match reached {
        IpAddr::V4(ip) => (ip.is_link_local(), is_internal_v4(ip)),
        IpAddr::V6(ip) => (ip.is_unicast_link_local(), is_internal_v6(ip)),
    };
    is_link_local || is_internal && chosen_by == ChosenBy::Anybody
}

/// The IPv4 address that a NAT64 gateway (RFC 6052) or a 6to4 tunnel (RFC 3056) forwards to.
fn translated(ip: Ipv6Addr) -> Option<Ipv4Addr> {
    match ip.segments() {
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
            Some(Ipv4Addr::from_bits(u32::from(high) << 16 | u32::from(low)))
        }
        _ => None,
    }
}

/// Besides the private and loopback networks, clusters and VPNs use the shared address space, the benchmarking network
/// and the reserved ranges (RFC 6890).
fn is_internal_v4(ip: Ipv4Addr) -> bool {
    ip.is_private()
        || ip.is_loopback()
        || matches!(ip.octets(), [0 | 224..=255, ..] | [100, 64..=127, ..] | [192, 0, 0, _] | [198, 18 | 19, ..])
}

/// Global unicast addresses are in `2000::/3`.
fn is_internal_v6(ip: Ipv6Addr) -> bool {
    !matches!(ip.segments(), [0x2000..=0x3fff, ..])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the default denies the address for a named domain, and for any other.
    fn denied_by_default(address: &str) -> [bool; 2] {
        let policy =
            S2sConfig { require_tls: true, external: true, dialback: true, blocked: [].into(), denied_networks: None };
        [ChosenBy::Administrator, ChosenBy::Anybody].map(|by| is_denied(&policy, address.parse().unwrap(), by))
    }

    #[test]
    fn internal_addresses_are_allowed_only_for_named_domains() {
        let internal = "10.1.2.3 172.16.0.1 172.31.255.255 192.168.0.1 127.0.0.1 127.9.9.9 0.0.0.0 0.1.2.3 100.64.0.1 \
            100.127.0.1 192.0.0.8 198.19.0.1 240.0.0.1 :: ::1 fc00::1 fd12::1 fec0::1 ::ffff:10.0.0.1 ::10.0.0.1 \
            64:ff9b::10.0.0.1 64:ff9b:1::1 2002:a00:1::1";
        for address in internal.split_whitespace() {
            assert_eq!(denied_by_default(address), [false, true], "{address}");
        }
        for address in ["169.254.7.7", "fe80::7", "::ffff:169.254.7.7", "64:ff9b::169.254.7.7"] {
            assert_eq!(denied_by_default(address), [true, true], "{address}");
        }
        for address in ["192.0.2.1", "172.32.0.1", "100.128.0.1", "2001:db8::1", "64:ff9b::192.0.2.1"] {
            assert_eq!(denied_by_default(address), [false, false], "{address}");
        }
    }
}
