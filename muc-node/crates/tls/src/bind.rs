//! Binds TCP listeners so that one configuration works on IPv4-only, IPv6-only and dual-stack hosts.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;

use tokio::net::TcpSocket;

/// The length of the kernel's accept queue. All clients of a failed node arrive at once.
const CLIENT_BACKLOG: u32 = 4096;

/// Binds a non-blocking listener to `addr`.
///
/// `[::]` accepts both IPv6 and IPv4 connections, unless the host sets `net.ipv6.bindv6only`. On a kernel without IPv6,
/// it falls back to `0.0.0.0`.
///
/// # Errors
/// Fails if the address cannot be bound.
pub fn bind(addr: SocketAddr) -> io::Result<TcpListener> {
    let listener = with_ipv4_fallback(addr, TcpListener::bind)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Like [`bind`], with a long accept queue. Must be called within a Tokio runtime.
///
/// # Errors
/// Fails if the address cannot be bound.
pub fn bind_for_clients(addr: SocketAddr) -> io::Result<tokio::net::TcpListener> {
    TcpSocket::from_std_stream(OwnedFd::from(bind(addr)?).into()).listen(CLIENT_BACKLOG)
}

fn with_ipv4_fallback<T>(addr: SocketAddr, bind: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    match bind(addr) {
        // `ErrorKind` has no variant for EAFNOSUPPORT. Any error that is not about the port is therefore taken to mean
        // that IPv6 is unavailable.
        Err(error)
            if addr.ip() == Ipv6Addr::UNSPECIFIED
                && !matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied) =>
        {
            tracing::info!(%addr, %error, "IPv6 is unavailable; listening on IPv4 only");
            bind((Ipv4Addr::UNSPECIFIED, addr.port()).into())
        }
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the address that is bound on a host where binding to an IPv6 address fails with `error`.
    fn bound(addr: &str, error: ErrorKind) -> Result<String, ErrorKind> {
        let bind = |addr: SocketAddr| if addr.is_ipv6() { Err(error.into()) } else { Ok(addr.to_string()) };
        with_ipv4_fallback(addr.parse().unwrap(), bind).map_err(|error| error.kind())
    }

    #[test]
    fn only_the_wildcard_address_falls_back_to_ipv4() {
        assert_eq!(bound("[::]:9180", ErrorKind::Unsupported).as_deref(), Ok("0.0.0.0:9180"));
        assert_eq!(bound("[::1]:9180", ErrorKind::Unsupported), Err(ErrorKind::Unsupported));
        assert_eq!(bound("[::]:9180", ErrorKind::AddrInUse), Err(ErrorKind::AddrInUse));
    }
}
