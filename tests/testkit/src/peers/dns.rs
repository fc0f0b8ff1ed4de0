//! An in-process authoritative DNS server for the zone `lit.`.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, bail};
use hickory_server::{
    Server,
    proto::rr::{
        Name, RData, Record, RecordType,
        rdata::{SOA, SRV},
    },
    store::in_memory::InMemoryZoneHandler,
    zone_handler::{AxfrPolicy, Catalog, ZoneHandler, ZoneType},
};
use tokio::net::{TcpListener, UdpSocket};

/// A DNS server for the zone `lit.` on a free UDP and TCP port of 127.0.0.1.
///
/// SRV records point to `localhost.`, unless they are created with [`Dns::srv_to`]. The reason is that ejabberd
/// resolves SRV targets through the C library, which cannot resolve names in this zone. All TTLs are 0, so changes take
/// effect immediately. Tests start one DNS server per site, so that each site can resolve the other sites' domains to
/// its own fault-injecting proxies.
pub struct Dns {
    addr: SocketAddr,
    zone: Arc<InMemoryZoneHandler>,
    _server: Server<Catalog>,
}

impl Dns {
    /// Starts a server with an empty zone.
    ///
    /// # Errors
    /// Fails if no port is free for both UDP and TCP.
    pub async fn start() -> Result<Self> {
        Self::start_at(Ipv4Addr::LOCALHOST).await
    }

    /// Like [`Dns::start`], but listens on another local address.
    ///
    /// # Errors
    /// As [`Dns::start`].
    pub async fn start_at(addr: Ipv4Addr) -> Result<Self> {
        let origin = Name::from_ascii("lit.")?;
        let zone: InMemoryZoneHandler = InMemoryZoneHandler::empty(origin.clone(), ZoneType::Primary, AxfrPolicy::Deny);
        let soa = SOA::new(origin.clone(), origin.clone(), 1, 60, 60, 60, 0); // The last argument is the negative TTL.
        zone.upsert(Record::from_rdata(origin.clone(), 0, RData::SOA(soa)), 0).await;
        let zone = Arc::new(zone);
        let mut catalog = Catalog::new();
        catalog.upsert(origin.into(), vec![zone.clone() as Arc<dyn ZoneHandler>]);

        let (udp, tcp) = bind_both(addr).await?;
        let addr = udp.local_addr()?;
        let mut server = Server::new(catalog);
        server.register_socket(udp);
        server.register_listener(tcp, Duration::from_secs(5), 512);
        Ok(Self { addr, zone, _server: server })
    }

    /// The listening address.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Replaces the SRV records of `_service._tcp.domain` with one that points to `localhost:port`. `service` is
    /// `xmpp-server` (STARTTLS) or `xmpps-server` (direct TLS). This may be called at any time.
    ///
    /// # Errors
    /// Fails if `domain` is not a DNS name.
    pub async fn srv(&self, service: &str, domain: &str, port: u16) -> Result<()> {
        self.srv_ports(service, domain, &[port]).await
    }

    /// Like [`Dns::srv`], but with several ports of equal priority and weight.
    ///
    /// # Errors
    /// Fails if `domain` is not a DNS name.
    pub async fn srv_ports(&self, service: &str, domain: &str, ports: &[u16]) -> Result<()> {
        self.srv_to(service, domain, "localhost", ports).await
    }

    /// Like [`Dns::srv_ports`], but the records point to `host` instead of `localhost`. `host` is either a name under
    /// `lit` that was added with [`Dns::address`], or a numeric IP address if the records are for ejabberd.
    ///
    /// # Errors
    /// Fails if `domain` or `host` is not a DNS name.
    pub async fn srv_to(&self, service: &str, domain: &str, host: &str, ports: &[u16]) -> Result<()> {
        self.remove_srv(service, domain).await?;
        for port in ports {
            let srv = RData::SRV(SRV::new(0, 10, *port, Name::from_ascii(format!("{host}."))?));
            self.zone.upsert(Record::from_rdata(srv_name(service, domain)?, 0, srv), 0).await;
        }
        Ok(())
    }

    /// Publishes an SRV record with the target `.`, which means that the service is not available (RFC 2782).
    ///
    /// # Errors
    /// Fails if `domain` is not a DNS name.
    pub async fn deny(&self, service: &str, domain: &str) -> Result<()> {
        self.remove_srv(service, domain).await?;
        let srv = RData::SRV(SRV::new(0, 0, 0, Name::root()));
        self.zone.upsert(Record::from_rdata(srv_name(service, domain)?, 0, srv), 0).await;
        Ok(())
    }

    /// Adds an A or AAAA record for `domain`.
    ///
    /// # Errors
    /// Fails if `domain` is not a DNS name.
    pub async fn address(&self, domain: &str, addr: impl Into<std::net::IpAddr>) -> Result<()> {
        let name: Name = format!("{domain}.").parse()?;
        self.zone.upsert(Record::from_rdata(name, 0, RData::from(addr.into())), 0).await;
        Ok(())
    }

    /// Removes the SRV records of `_service._tcp.domain`.
    ///
    /// # Errors
    /// Fails if `domain` is not a DNS name.
    pub async fn remove_srv(&self, service: &str, domain: &str) -> Result<()> {
        let name = (&srv_name(service, domain)?).into();
        self.zone.records_mut().await.retain(|key, _| !(key.name == name && key.record_type == RecordType::SRV));
        Ok(())
    }
}

impl std::fmt::Debug for Dns {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dns").field("addr", &self.addr).finish_non_exhaustive()
    }
}

fn srv_name(service: &str, domain: &str) -> Result<Name> {
    format!("_{service}._tcp.{domain}.").parse().with_context(|| format!("{domain} is not a DNS name"))
}

/// Binds TCP and UDP to the same port, and retries if it is in use for UDP. TCP comes first, because binding a given
/// port would also succeed on one that is [reserved](super::Port).
async fn bind_both(addr: Ipv4Addr) -> Result<(UdpSocket, TcpListener)> {
    for _ in 0..16 {
        let tcp = TcpListener::bind((addr, 0)).await?;
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr()?).await {
            return Ok((udp, tcp));
        }
    }
    bail!("no port of {addr} is free for both UDP and TCP")
}
