//! Opening an authenticated stream to another server: choosing an address, TLS, the choice between XML and the compact
//! link, and dialback retries.

mod race;
mod timer;

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use tokio::io::AsyncReadExt;
use tokio::net::TcpSocket;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use warren_admin::Authentication;
use warren_model::{AuthMethod, Endpoint, PeerStreams};
use warren_stream::CloseReason;
use warren_stream::outgoing::{Event, Outgoing, Purpose};
use warren_tls::BoxedIo;
use warren_xmpp::StreamCondition;

use self::timer::{LAST_DIALBACK_TIMEOUT, Timer};
use super::Shared;
use super::accept::await_shutdown_with_grace;
use super::certificates::{Offer, method};
use super::compact::handshake::{self as compact, Established, Outcome};
use super::deny::is_denied;
use super::failures::{DnsFailure, NoAddress, NoConnection, NotAuthenticated};
use super::meter::Meter;
use super::redial::{FIRST_QUICK_DELAY, Redial};
use super::resolve::{MAX_SERVERS, Resolver, Target, ip_literal};
use super::traffic::Estimate;
use super::tuning::Tuning;

/// The factor by which the dialback timeout grows each time an unanswered key is retried on a new stream.
const DIALBACK_BACKOFF: u32 = 4;
/// The time allowed for trying the addresses of one domain, in connect timeouts. No further attempt starts after it.
const DOMAIN_CONNECT_TIMEOUTS: u32 = 6;
/// With `Auto`, a longer TCP handshake suggests a bearer that cannot afford a post-quantum key exchange.
const MAX_POST_QUANTUM_CONNECT_TIME: Duration = Duration::from_millis(500);

/// Replaces the TLS library's text for a closed connection, which is a link to its manual.
fn explain_close(error: anyhow::Error) -> anyhow::Error {
    if error.root_cause().to_string().contains("close_notify") {
        return anyhow!("the peer closed the connection during the handshake");
    }
    error
}

/// DNS and TCP. Tests substitute a network that opens no socket.
pub(super) trait Network: Sync {
    /// Resolves `endpoints`, or the domain's XMPP servers if `endpoints` is empty. Returns the addresses in the order
    /// in which to try them.
    fn resolve(&self, domain: &str, endpoints: &[Endpoint])
    -> impl Future<Output = anyhow::Result<Vec<Target>>> + Send;

    fn connect(
        &self,
        address: SocketAddr,
        tuning: &Tuning,
    ) -> impl Future<Output = io::Result<(BoxedIo, Meter)>> + Send;
}

/// The real network.
pub(super) struct Internet<'a>(pub &'a Resolver);

impl Network for Internet<'_> {
    async fn resolve(&self, domain: &str, endpoints: &[Endpoint]) -> anyhow::Result<Vec<Target>> {
        if endpoints.is_empty() { self.0.targets(domain).await } else { self.0.endpoints(endpoints).await }
    }

    async fn connect(&self, address: SocketAddr, tuning: &Tuning) -> io::Result<(BoxedIo, Meter)> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        tuning.clamp_segments(&socket)?;
        let socket = socket.connect(address).await?;
        tuning.configure(&socket)?;
        Meter::wrap_socket(socket, tuning.constrained.is_some())
    }
}

/// An established TCP connection.
struct Connected {
    io: BoxedIo,
    meter: Meter,
    connect_time: Duration,
}

/// The result of a successful handshake.
pub(super) enum Opened {
    /// An XML stream that is ready for stanzas.
    Xml(BoxedIo, Box<Outgoing>),
    Compact(Box<Established>),
    /// The response to [`Purpose::Verify`]: whether the key is valid.
    Verified(bool),
}

/// Tries the servers of a domain until one accepts the stream.
///
/// `is_committed` is set once the peer may have chosen this connection as its compact link. From then on, cancelling the
/// handshake could close the one connection that the peer keeps.
pub(super) async fn open(
    shared: &Shared,
    network: &impl Network,
    domain: &str,
    purpose: Purpose,
    is_committed: &AtomicBool,
) -> anyhow::Result<Opened> {
    let handshake = begin(shared, network, domain, purpose, is_committed).await?;
    let started_at = Instant::now();
    let opened = handshake.unless_shut_down(handshake.try_each_address()).await;
    if let Some(traffic) = shared.traffic.get(domain) {
        if opened.is_ok() { traffic.record_connection() } else { traffic.record_failed_attempt(started_at) }
    }
    opened
}

/// Opens a stream for stanzas to one address of a peer.
pub(super) async fn open_at(
    shared: &Shared,
    network: &impl Network,
    domain: &str,
    target: Target,
) -> anyhow::Result<Opened> {
    let is_committed = AtomicBool::new(false);
    let handshake = begin(shared, network, domain, Purpose::Stanzas, &is_committed).await?;
    handshake.unless_shut_down(handshake.try_direct_tls_first(target, None)).await
}

/// Fails if the domain must not be dialled.
async fn begin<'a, N: Network>(
    shared: &'a Shared,
    network: &'a N,
    domain: &'a str,
    purpose: Purpose,
    is_committed: &'a AtomicBool,
) -> anyhow::Result<Handshake<'a, N>> {
    if shared.policy.blocked.contains(domain) {
        bail!("spec.transport.s2s.blocked lists it");
    }
    // For a dialback verification, `domain` is whatever an unauthenticated server claims to be. Refuse an IP literal,
    // so that such a server cannot simply name an address for this node to connect to.
    if matches!(purpose, Purpose::Verify { .. }) && ip_literal(domain).is_some() && !shared.peers.contains(domain) {
        bail!("dialback is refused for an IP address that no FederationPeer declares");
    }
    let tuning = shared.peers.tuning(domain);
    // After a restart, only the store shows that the domain was paired, so that the DNS has no authority over it.
    if !shared.peers.contains(domain) {
        let was_paired = timeout(tuning.connect_timeout, shared.keyring.knows(domain)).await;
        if was_paired.context("cannot read the pairings in the store")? {
            bail!("its FederationPeer was deleted");
        }
    }
    let peer = shared.peers.for_dialling(domain).context("its FederationPeer was deleted")?;
    if peer.pairing.as_ref().is_some_and(|pairing| !pairing.is_hub()) {
        bail!(NoConnection(anyhow!("the site is not connected, and only it can open the connection")));
    }
    let traffic = shared.traffic.get(domain);
    let round_trip = traffic.as_ref().and_then(|traffic| traffic.history()?.0.round_trip());
    let redial = Redial::new(tuning, traffic.map(|traffic| traffic.failing_for()), round_trip);
    Ok(Handshake { shared, network, domain, peer, tuning, redial, purpose, is_committed })
}

struct Handshake<'a, N> {
    shared: &'a Shared,
    network: &'a N,
    domain: &'a str,
    peer: PeerStreams,
    tuning: &'static Tuning,
    redial: Redial,
    purpose: Purpose,
    is_committed: &'a AtomicBool,
}

impl<N: Network> Handshake<'_, N> {
    async fn unless_shut_down(&self, opening: impl Future<Output = anyhow::Result<Opened>>) -> anyhow::Result<Opened> {
        tokio::select! {
            opened = opening => opened,
            () = await_shutdown_with_grace(&self.shared.shutdown, Duration::ZERO) => bail!("all streams are shutting down"),
        }
    }

    async fn try_each_address(&self) -> anyhow::Result<Opened> {
        let deadline = Instant::now() + self.redial.patience() * DOMAIN_CONNECT_TIMEOUTS;
        let resolving = self.network.resolve(self.domain, &self.peer.endpoints);
        let resolved = timeout_at(deadline, resolving).await.context("the DNS lookup timed out").flatten();
        let mut targets = resolved.map_err(NoAddress)?;
        // Apply the deny list only to addresses from the domain's DNS records, which anyone can publish. The endpoints
        // in a FederationPeer are trusted, because the administrator chose them. The hub has chosen its standby's.
        if self.peer.endpoints.is_empty() || self.peer.pairing.as_ref().is_some_and(compact::is_standby) {
            let chosen_by = self.shared.peers.chosen_by(self.domain);
            targets.retain(|target| !is_denied(&self.shared.policy, target.addr.ip(), chosen_by));
        }
        let mut last = anyhow!(
            "spec.transport.s2s.deniedNetworks covers all of its addresses, and by default allows private ones only for \
             the domains that the manifests name: name the domain, change that list, or set spec.endpoints of its \
             FederationPeer"
        );
        targets.truncate(MAX_SERVERS);
        let mut untried = VecDeque::from(targets.clone());
        while let Some(&next) = untried.front() {
            let (target, connected) = tokio::select! {
                biased;
                connected = self.connect(next.addr, self.redial.patience()) => (next, connected),
                (target, connected) = self.connect_quickly(&targets, next) => (target, Ok(connected)),
            };
            untried.retain(|other| *other != target);
            let opened = match connected {
                Ok(connected) => {
                    targets.retain(|other| *other != target);
                    self.negotiate(target, connected).await
                }
                Err(error) => Err(error),
            };
            match opened {
                Ok(opened) => return Ok(opened),
                Err(error) => last = error.context(target.addr),
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(last)
    }

    fn offers_compact(&self) -> bool {
        self.purpose == Purpose::Stanzas && self.shared.negotiations.is_enabled_for(self.domain)
    }

    /// Opens a stream to one address. For a peer that may be a Warren site, direct TLS is tried even on a STARTTLS port.
    /// If that fails, STARTTLS follows at once, and it offers the compact link too.
    async fn try_direct_tls_first(&self, target: Target, connected: Option<Connected>) -> anyhow::Result<Opened> {
        if self.peer.pairing.is_some() {
            return self.try_address(Target { direct_tls: true, ..target }, connected).await;
        }
        let negotiations = &self.shared.negotiations;
        if target.direct_tls || !self.offers_compact() || !negotiations.should_probe(self.domain) {
            return self.try_address(target, connected).await;
        }
        match self.try_address(Target { direct_tls: true, ..target }, connected).await {
            Err(error) if !error.is::<NoConnection>() && !error.is::<NotAuthenticated>() => {
                tracing::debug!(domain = self.domain, "direct TLS failed, trying STARTTLS: {error:#}");
                negotiations.record_failed_probe(self.domain);
                self.try_address(target, None).await
            }
            result => result,
        }
    }

    /// Opens a stream to one address. If the dialback key gets no response, retries on a new stream with a longer
    /// timeout.
    ///
    /// The retry is needed for Prosody, which verifies a key over its existing connection to this service. That
    /// connection may lead to a Warren node that has vanished. The verification request is then lost, and Prosody sends
    /// another only when it receives a second key. The second key needs a new stream, because on the same stream it
    /// would reset Prosody's record of the first key.
    async fn try_address(&self, target: Target, mut connected: Option<Connected>) -> anyhow::Result<Opened> {
        let mut factor = 1;
        loop {
            let Connected { io, meter, connect_time } = match connected.take() {
                Some(connected) => connected,
                None => self.connect(target.addr, self.redial.patience()).await?,
            };
            if let Some(traffic) = self.shared.traffic.get(self.domain) {
                meter.attribute_to(traffic);
            }
            let mut timer = Timer::new(self.tuning, self.redial, connect_time, meter, factor);
            let result = self.try_stream(io, target.direct_tls, &mut timer).await;
            if let Some(mut opened) = result.map_err(explain_close)? {
                match &mut opened {
                    Opened::Compact(established) => established.address = Some(target.addr),
                    _ => drop(timer.meter().take_socket()),
                }
                return Ok(opened);
            }
            let waited = timer.dialback_timeout();
            if waited >= LAST_DIALBACK_TIMEOUT {
                return Err(self.explain_dialback_timeout(waited).await);
            }
            tracing::debug!(domain = self.domain, ?waited, "no response to the dialback key; retrying on a new stream");
            factor *= DIALBACK_BACKOFF;
        }
    }

    /// Dialback needs the DNS on both sides, and cached records can hide a dead DNS server until this step. So look up
    /// this service's own domain, as the remote server has to. A site that lists a peer's endpoints may have no DNS.
    async fn explain_dialback_timeout(&self, waited: Duration) -> anyhow::Error {
        if self.purpose == Purpose::Stanzas
            && self.peer.endpoints.is_empty()
            && let Err(error) = self.network.resolve(&self.shared.domain, &[]).await
            && error.is::<DnsFailure>()
        {
            return error.context("dialback needs the DNS, which does not work on this node");
        }
        anyhow!("no response to the dialback key in {} s: can it resolve and reach this service?", waited.as_secs())
    }

    async fn connect(&self, address: SocketAddr, limit: Duration) -> anyhow::Result<Connected> {
        let start = Instant::now();
        let result = timeout(limit, self.network.connect(address, self.tuning)).await;
        let result = result.ok().context("the TCP connection timed out").and_then(|connected| Ok(connected?));
        let (io, meter) = result.map_err(NoConnection)?;
        Ok(Connected { io, meter, connect_time: start.elapsed() })
    }

    /// Makes [quick attempts](super::redial) to all targets in turn, starting after `pending`, until one succeeds.
    async fn connect_quickly(&self, targets: &[Target], pending: Target) -> (Target, Connected) {
        if let Some(interval) = self.redial.quick_interval() {
            let mut next_at = Instant::now() + FIRST_QUICK_DELAY;
            let first = targets.iter().position(|target| *target == pending).map_or(0, |index| index + 1);
            for target in targets.iter().cycle().skip(first) {
                sleep_until(next_at).await;
                next_at += interval;
                if let Ok(connected) = self.connect(target.addr, self.redial.quick_timeout()).await {
                    return (*target, connected);
                }
            }
        }
        std::future::pending().await
    }

    /// Negotiates one stream. Returns `None` if the dialback key gets no response in time.
    async fn try_stream(&self, mut io: BoxedIo, direct_tls: bool, timer: &mut Timer) -> anyhow::Result<Option<Opened>> {
        let mut stream = self.new_stream();
        let mut proof = Authentication::Dialback;
        let header = if direct_tls {
            io = match self.secure(io, true, timer, &mut proof).await? {
                Outcome::Compact(established) => return Ok(Some(Opened::Compact(established))),
                Outcome::Xml(io) => io,
            };
            stream.tls_established()
        } else {
            stream.start()
        };
        timer.send(&mut io, &header).await?;
        let mut buffer = vec![0; 4 << 10];
        loop {
            while let Some(event) = stream.poll() {
                match event {
                    Event::Send(bytes) => timer.send(&mut io, &bytes).await?,
                    Event::StartTls => {
                        io = match self.secure(io, false, timer, &mut proof).await? {
                            Outcome::Compact(established) => return Ok(Some(Opened::Compact(established))),
                            Outcome::Xml(io) => io,
                        };
                        timer.send(&mut io, &stream.tls_established()).await?;
                    }
                    Event::Online => {
                        self.shared.traffic.set_authentication(self.domain, Some(proof));
                        if let Some(traffic) = self.shared.traffic.get(self.domain) {
                            traffic.set_estimate(Estimate { round_trip: timer.round_trip(), bytes_per_second: None });
                        }
                        return Ok(Some(Opened::Xml(io, Box::new(stream))));
                    }
                    Event::Verified(key_is_valid) => return Ok(Some(Opened::Verified(key_is_valid))),
                    Event::Acknowledged(_) => {}
                    Event::Closed(
                        reason @ (CloseReason::NotAuthenticated(_)
                        | CloseReason::Error { condition: StreamCondition::NotAuthorized, .. }),
                    ) => bail!(NotAuthenticated(reason.to_string())),
                    Event::Closed(reason) => bail!("{reason}"),
                }
            }
            if stream.awaits_dialback() {
                timer.key_sent();
            }
            match timer.limit(io.read(&mut buffer)).await {
                Ok(Ok(0)) => stream.eof(),
                Ok(read) => stream.feed(&buffer[..read?]),
                Err(_) if stream.awaits_dialback() => return Ok(None),
                Err(error) => return Err(error),
            }
            timer.received();
        }
    }

    fn new_stream(&self) -> Outgoing {
        let shared = self.shared;
        let mut policy = shared.policy.clone();
        // A server that offers no TLS has presented no certificate.
        policy.require_tls |= self.peer.require_tls || self.peer.proof == AuthMethod::Certificate;
        let secrets = shared.secrets.borrow().clone();
        Outgoing::new(
            (&shared.domain, self.domain),
            self.purpose.clone(),
            policy,
            secrets,
            shared.certificates.has_own(),
        )
    }

    fn needs_small_handshake(&self, timer: &Timer) -> bool {
        if !self.tuning.is_adaptive() {
            return self.tuning.constrained.is_some();
        }
        let bearer = self.shared.traffic.get(self.domain).and_then(|traffic| traffic.history()?.0.bearer());
        bearer.is_some_and(|bearer| bearer.is_slow)
            || self.shared.peers.is_auto(self.domain) && timer.connect_time() > MAX_POST_QUANTUM_CONNECT_TIME
    }

    /// Runs the TLS handshake, and then that of the compact link if the server selects it. If the server's certificate
    /// is invalid, only dialback can identify the server, so this fails unless dialback is allowed. Sets `proof` to
    /// the method that identifies the server.
    async fn secure(
        &self,
        io: BoxedIo,
        is_direct: bool,
        timer: &mut Timer,
        proof: &mut Authentication,
    ) -> anyhow::Result<Outcome> {
        let Self { shared, domain, peer, .. } = self;
        let offer = Offer { is_direct, is_small: self.needs_small_handshake(timer), compact: self.offers_compact() };
        // A hub with `requireTls: false` and no certificate accepts TLS only while it has a paired peer.
        let step = if peer.pairing.is_some() { "TLS (is this the hub, and has it invited this site?)" } else { "TLS" };
        let secured = timer.limit(shared.certificates.connect((domain, peer), io, offer)).await?.context(step)?;
        timer.responded();
        if let Some(pairing) = &peer.pairing {
            self.is_committed.store(true, Ordering::Relaxed);
            let dialling = compact::dial_hub(shared, domain, pairing, secured.io, secured.compact, timer.meter());
            return timer.limit(Box::pin(dialling)).await?;
        }
        let is_valid = secured.certificate;
        *proof = method(peer, is_valid);
        if !is_valid && peer.proof == AuthMethod::Certificate {
            bail!(NotAuthenticated(shared.peers.certificate_refusal(domain).to_owned()));
        }
        if !is_valid && !shared.policy.dialback {
            let error = format!("its certificate is not valid for {domain}, and mechanisms does not list Dialback");
            bail!(NotAuthenticated(error));
        }
        let Some(binding) = secured.compact else { return Ok(Outcome::Xml(secured.io)) };
        self.is_committed.store(true, Ordering::Relaxed);
        let outcome = timer.limit(compact::dial(shared, domain, secured.io, binding, timer.meter())).await??;
        if matches!(outcome, Outcome::Compact(_)) {
            compact::confirm(shared, domain, None, *proof)?;
        }
        Ok(outcome)
    }
}

#[cfg(test)]
mod tests;
