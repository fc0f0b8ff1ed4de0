//! The cluster's primary IP family, which determines the addresses that pods listen on and advertise.

use std::net::Ipv6Addr;

/// A cluster's primary IP family. Probes, control connections and the mesh use that family, also on a dual-stack cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum IpFamily {
    #[default]
    #[value(name = "IPv4")]
    V4,
    #[value(name = "IPv6")]
    V6,
}

impl IpFamily {
    /// Detects the family from the environment of the operator's pod. If either the pod's address or the API server's
    /// Service address is IPv6, the result is IPv6, because the IPv6 settings also work for IPv4.
    pub fn detect(env: impl Fn(&str) -> Option<String>) -> Self {
        let mut addresses = ["POD_IP", "KUBERNETES_SERVICE_HOST"].into_iter().filter_map(env);
        if addresses.any(|address| address.parse::<Ipv6Addr>().is_ok()) { Self::V6 } else { Self::V4 }
    }

    /// The wildcard address with `port`.
    pub(super) fn listen_address(self, port: u16) -> String {
        match self {
            Self::V4 => format!("0.0.0.0:{port}"),
            Self::V6 => format!("[::]:{port}"),
        }
    }

    /// The pod's own address with `port`. Kubernetes expands `$(POD_IP)` in it.
    pub(super) fn pod_address(self, port: u16) -> String {
        match self {
            Self::V4 => format!("$(POD_IP):{port}"),
            Self::V6 => format!("[$(POD_IP)]:{port}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_is_detected_from_the_pod_or_the_api_server_address() {
        let detect = |pod: Option<&str>, api_server: Option<&str>| {
            IpFamily::detect(|name| if name == "POD_IP" { pod } else { api_server }.map(str::to_owned))
        };
        assert_eq!(detect(None, None), IpFamily::V4);
        assert_eq!(detect(Some("10.244.1.2"), Some("api.example.org")), IpFamily::V4);
        assert_eq!(detect(Some("fd00::2"), Some("10.96.0.1")), IpFamily::V6);
        assert_eq!(detect(None, Some("fd00::1")), IpFamily::V6);
    }
}
