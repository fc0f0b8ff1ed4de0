//! Streams to and from other servers (RFC 6120), for a service that is a server of its own: `transport.s2s`.
//!
//! Connections live on a thread of their own. To each domain there is one stream of ours, opened when something waits for
//! it; what other servers say comes on theirs ([`accept`]). The loop hands out whole buffers and takes stanzas; both
//! channels are short, so that a slow side is felt by the other.

mod accept;
mod certificates;
mod deny;
mod dial;
mod handshake;
mod identity;
mod outgoing;
mod peers;
mod resolve;
pub mod secrets;

use std::collections::VecDeque;
use std::future::pending;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::Bytes;
use clap::Args;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime::{self, Handle};
use tokio::sync::{mpsc, watch};
use warren_model::{Now, S2sConfig, ServiceConfig};
use warren_node::{Input, Node};
use warren_room::Site;
use warren_stream::{Backoff, CloseReason};
use warren_xmpp::{Limits, Stanza};

use crate::link::{LinkEvent, Links, limits};

use certificates::Certificates;
use outgoing::Outgoing;
use peers::Peers;
use resolve::Resolver;
use secrets::Secrets;

/// The port of servers (RFC 6120 section 14.7).
const PORT: u16 = 5269;
/// The first wait between attempts.
const RETRY: Duration = Duration::from_millis(500);
/// So long until a node that may not act looks again whether it may.
const IDLE: Duration = Duration::from_millis(50);
/// Stanzas that a connection hands to the loop at once, of those that one read has brought: one by one, each would wake it.
const BATCH: usize = 128;
/// Batches that may wait for the loop.
const BATCHES: usize = 2;

/// Where and how other servers are spoken to.
#[derive(Clone, Debug, Args)]
pub struct S2sArgs {
    /// Where streams of other servers are taken, for a MucService with transport.s2s: an address and port. Default: port
    /// 5269 of all addresses
    #[arg(long, env = "WARREN_S2S", value_name = "ADDR")]
    s2s: Option<SocketAddr>,
    /// Certificate for the domain of the rooms, and what leads to its authority, PEM; read again when it changes
    #[arg(long, env = "WARREN_S2S_CERT", value_name = "FILE", requires = "s2s_key")]
    s2s_cert: Option<PathBuf>,
    /// Its key, PEM
    #[arg(long, env = "WARREN_S2S_KEY", value_name = "FILE", requires = "s2s_cert")]
    s2s_key: Option<PathBuf>,
    /// Authorities by whom other servers' certificates are judged, PEM
    #[arg(long, env = "WARREN_S2S_CA", value_name = "FILE", default_value = "/etc/ssl/certs/ca-certificates.crt")]
    s2s_ca: PathBuf,
    /// DNS server that is asked for other servers. Default: those of this machine
    #[arg(long, env = "WARREN_DNS", value_name = "ADDR")]
    dns: Option<SocketAddr>,
}

/// What all connections share. When the last one is over, [`Open::news`] ends.
struct Shared {
    domain: Box<str>,
    policy: S2sConfig,
    limits: Limits,
    secrets: Secrets,
    certificates: Certificates,
    resolver: Resolver,
    peers: Peers,
    news: mpsc::UnboundedSender<StreamEvent>,
    stanzas: mpsc::Sender<Vec<Arrival>>,
    /// The loop wants to know when a buffer is written: it has more for somebody who has taken enough, or is about to end.
    awaited: AtomicBool,
    /// Whether all streams are to end.
    ending: watch::Receiver<bool>,
    /// Dropped with the last connection.
    _alive: mpsc::Sender<()>,
}

/// What connections tell the loop.
#[derive(Debug)]
enum StreamEvent {
    /// A server takes stanzas from us.
    Online(Box<str>),
    /// A buffer was written, and the loop waits for that: see [`Shared::awaited`].
    Written,
    /// The server has handled this write.
    Acknowledged(Box<str>, u64),
    /// That stream has ended.
    Ended(Box<str>, CloseReason),
    /// There was none: why, for people.
    Failed(Box<str>, String),
    /// A stream of a domain that had proved itself has ended; whether in order.
    Lost(Box<str>, bool),
}

/// What other servers send: it is read only as fast as rooms can take it.
#[derive(Debug)]
enum Arrival {
    Stanza(Stanza),
    /// A stanza was not taken: the name of the limit, and the error to its sender.
    Refused(&'static str, Option<Bytes>),
}

/// All streams.
pub struct Streams {
    service: ServiceConfig,
    policy: S2sConfig,
    links: Links,
    backoff: Backoff,
    seed: u64,
    state: State,
    connects: u64,
    trouble: Option<String>,
}

enum State {
    Off,
    /// The port is to be opened then.
    Waiting(Duration),
    Open(Box<Open>),
}

struct Open {
    /// `None` while all streams end.
    shared: Option<(Arc<Shared>, Handle)>,
    ending: watch::Sender<bool>,
    site: watch::Sender<Arc<Site>>,
    outgoing: Outgoing,
    news: mpsc::UnboundedReceiver<StreamEvent>,
    stanzas: mpsc::Receiver<Vec<Arrival>>,
    /// The rest of a batch. Dropped after `stanzas`, so that none of it is acknowledged.
    unread: VecDeque<Arrival>,
    events: VecDeque<LinkEvent>,
    /// Errors to the senders of what was refused.
    replies: Vec<Bytes>,
    /// All connections have ended; what came on them may still be unread.
    over: bool,
}

impl Streams {
    /// The port is opened as soon as [`Streams::tick`] is called.
    pub fn new(service: &ServiceConfig, policy: &S2sConfig, links: &Links, now: Now) -> Self {
        Self {
            service: service.clone(),
            policy: policy.clone(),
            links: links.clone(),
            backoff: Backoff::new(RETRY.min(links.retry_max), links.retry_max),
            seed: links.seed,
            state: State::Waiting(now.mono),
            connects: 0,
            trouble: None,
        }
    }

    /// Ends all streams in order; what others still send comes.
    pub fn end(&mut self) {
        match &mut self.state {
            State::Open(open) => {
                open.shared = None;
                open.outgoing.end();
                open.ending.send_replace(true);
            }
            state => *state = State::Off,
        }
    }

    /// Whether all are over.
    pub fn is_off(&self) -> bool {
        matches!(self.state, State::Off)
    }

    /// Whether streams are taken and opened.
    pub fn is_online(&self) -> bool {
        matches!(&self.state, State::Open(open) if open.shared.is_some())
    }

    /// Streams of ours that a server has accepted.
    pub fn connects(&self) -> u64 {
        self.connects
    }

    /// Why the port is closed, once for each failure.
    pub fn trouble(&mut self) -> Option<String> {
        self.trouble.take()
    }

    /// Whether everything that can be written was.
    pub fn is_flushed(&self, node: &Node) -> bool {
        let State::Open(open) = &self.state else { return true };
        // Before the look, so that nothing is written unnoticed after it.
        if let Some((shared, _)) = &open.shared {
            shared.awaited.store(true, Ordering::SeqCst);
        }
        open.outgoing.is_flushed(node, crate::clock::boot())
    }

    /// When [`Streams::tick`] is due.
    pub fn next_deadline(&self) -> Option<Duration> {
        match &self.state {
            State::Off => None,
            State::Waiting(until) => Some(*until),
            State::Open(open) => open.outgoing.next_deadline(),
        }
    }

    /// Waits until there is something to do.
    pub async fn wait(&mut self, reading: bool) {
        let State::Open(open) = &mut self.state else { return pending().await };
        if !open.events.is_empty() || reading && !open.unread.is_empty() {
            return;
        }
        tokio::select! {
            news = open.news.recv(), if !open.over => match news {
                Some(news) => self.handle(news),
                None => open.over = true,
            },
            Some(batch) = open.stanzas.recv(), if reading => open.unread = batch.into(),
            else => pending().await,
        }
    }

    /// Opens the port when it is time. `acts`: without it no attempt is begun.
    pub fn tick(&mut self, node: &Node, now: Now, acts: bool) {
        if let State::Waiting(until) = self.state
            && now.mono >= until
        {
            if !acts {
                self.state = State::Waiting(now.mono + IDLE);
                return;
            }
            match Open::new(&self.service, &self.policy, &self.links, node.site()) {
                Ok(open) => {
                    self.backoff.reset();
                    self.state = State::Open(Box::new(open));
                }
                Err(error) => {
                    self.seed = self.seed.wrapping_add(1);
                    let wait = self.backoff.next(self.seed);
                    tracing::warn!(retry_ms = wait.as_millis(), "no streams to other servers: {error:#}");
                    self.trouble = Some(format!("{error:#}"));
                    self.state = State::Waiting(now.mono + wait);
                }
            }
        }
        if let State::Open(open) = &self.state
            && !Arc::ptr_eq(&open.site.borrow(), node.site())
        {
            open.site.send_replace(node.site().clone());
        }
        self.listen();
    }

    /// Takes stanzas of about so many bytes together; `None` if there is none.
    pub fn read(&mut self, most: usize) -> Option<usize> {
        let State::Open(open) = &mut self.state else { return None };
        let mut read = 0;
        while read < most
            && let Some(arrival) = open.next_arrival()
        {
            read += open.take(arrival);
        }
        (read > 0).then_some(read)
    }

    /// The next event of the link.
    pub fn poll(&mut self) -> Option<LinkEvent> {
        let State::Open(open) = &mut self.state else { return None };
        let event = open.events.pop_front();
        if event.is_some() || !open.over || !open.stanzas.is_empty() || !open.unread.is_empty() {
            return event;
        }
        tracing::info!("all streams to other servers have ended");
        self.state = State::Off;
        Some(LinkEvent::Input(Input::LinkDown))
    }

    /// Takes what connections have told.
    fn listen(&mut self) {
        while let State::Open(open) = &mut self.state {
            match open.news.try_recv() {
                Ok(news) => self.handle(news),
                Err(mpsc::error::TryRecvError::Empty) => break,
                Err(mpsc::error::TryRecvError::Disconnected) => return open.over = true,
            }
        }
    }

    fn handle(&mut self, news: StreamEvent) {
        let State::Open(open) = &mut self.state else { return };
        let now = crate::clock::boot();
        match news {
            StreamEvent::Online(domain) => {
                self.connects += 1;
                open.outgoing.online(&domain, now);
            }
            StreamEvent::Written => {}
            StreamEvent::Acknowledged(domain, write) => {
                open.events.push_back(LinkEvent::Input(Input::Acknowledged(domain, write)));
            }
            StreamEvent::Ended(domain, reason) => {
                open.outgoing.ended(&domain, &reason, now);
                let clean = matches!(reason, CloseReason::Requested | CloseReason::ByPeer);
                open.events.push_back(LinkEvent::Input(Input::StreamLost(domain, clean)));
            }
            StreamEvent::Failed(domain, why) => {
                if let Some(wait) = open.outgoing.failed(&domain, now) {
                    tracing::info!(%domain, retry_ms = wait.as_millis(), "no stream to another server: {why}");
                    open.events.push_back(LinkEvent::Input(Input::Unreachable(domain)));
                }
            }
            StreamEvent::Lost(domain, clean) => {
                open.events.push_back(LinkEvent::Input(Input::IncomingLost(domain, clean)));
            }
        }
    }

    /// Gives each server what waits for it, as far as it is taken; connects where there is no stream yet.
    pub fn flush(&mut self, node: &mut Node, now: Now) {
        let State::Open(open) = &mut self.state else { return };
        for reply in open.replies.drain(..) {
            node.send(reply);
        }
        if let Some((shared, runtime)) = &open.shared {
            open.outgoing.flush(node, (shared, runtime), now);
        }
    }
}

impl Open {
    fn new(service: &ServiceConfig, policy: &S2sConfig, links: &Links, site: &Arc<Site>) -> anyhow::Result<Self> {
        let args = &links.s2s;
        allow_connections();
        let certificates = certificates(args, policy)?;
        let listener = bind(args.s2s)?;
        let (news_in, news) = mpsc::unbounded_channel();
        let (stanzas_in, stanzas) = mpsc::channel(BATCHES);
        let (ending, end) = watch::channel(false);
        let (alive, mut over) = mpsc::channel(1);
        let runtime = runtime::Builder::new_current_thread().enable_all().build().context("no loop for streams")?;
        let resolver = {
            let _within = runtime.enter();
            Resolver::new(args.dns).context("names of other servers cannot be resolved")?
        };
        let (site, peers) = Peers::new(site.clone());
        let shared = Arc::new(Shared {
            domain: service.domain.clone(),
            policy: policy.clone(),
            limits: limits(service),
            secrets: links.secrets.clone(),
            certificates,
            resolver,
            peers,
            news: news_in,
            stanzas: stanzas_in,
            awaited: AtomicBool::new(false),
            ending: end,
            _alive: alive,
        });
        let handle = runtime.handle().clone();
        handle.spawn(accept::listen(listener, shared.clone()));
        let run = move || {
            runtime.block_on(async {
                over.recv().await;
            });
        };
        thread::Builder::new().name("s2s".to_owned()).spawn(run).context("no thread for streams")?;
        let events = VecDeque::from([LinkEvent::Input(Input::LinkUp)]);
        let outgoing = Outgoing::new(Backoff::new(RETRY.min(links.retry_max), links.retry_max), links.seed);
        let (shared, replies) = (Some((shared, handle)), Vec::new());
        Ok(Self {
            shared,
            ending,
            site,
            outgoing,
            news,
            stanzas,
            unread: VecDeque::new(),
            events,
            replies,
            over: false,
        })
    }

    fn next_arrival(&mut self) -> Option<Arrival> {
        if self.unread.is_empty() {
            self.unread = self.stanzas.try_recv().ok()?.into();
        }
        self.unread.pop_front()
    }

    /// Returns about how many bytes it has.
    fn take(&mut self, arrival: Arrival) -> usize {
        let (event, bytes) = match arrival {
            Arrival::Stanza(stanza) => {
                let bytes = stanza.weight();
                (LinkEvent::Input(Input::Stanza(stanza)), bytes)
            }
            Arrival::Refused(limit, reply) => {
                let bytes = 128 + reply.as_ref().map_or(0, Bytes::len);
                self.replies.extend(reply);
                (LinkEvent::Refused(limit), bytes)
            }
        };
        self.events.push_back(event);
        bytes
    }
}

/// Systems begin with 1,024 open files, for old programs that cannot have more.
fn allow_connections() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::warn!(%error, "no more than {:?} connections are possible", limit.current);
    }
}

fn certificates(args: &S2sArgs, policy: &S2sConfig) -> anyhow::Result<Certificates> {
    match (&args.s2s_cert, &args.s2s_key) {
        (Some(cert), Some(key)) => Certificates::read(cert, key, &args.s2s_ca).context("--s2s-cert cannot be used"),
        _ if policy.require_tls => {
            bail!("transport.s2s needs --s2s-cert and --s2s-key, or requireTls: false for a network that you trust")
        }
        _ => Certificates::none(&args.s2s_ca).context("--s2s-ca cannot be used"),
    }
}

fn bind(addr: Option<SocketAddr>) -> anyhow::Result<std::net::TcpListener> {
    let listener = match addr {
        Some(addr) => std::net::TcpListener::bind(addr).with_context(|| format!("--s2s {addr} cannot be had"))?,
        None => std::net::TcpListener::bind(("::", PORT))
            .or_else(|_| std::net::TcpListener::bind(("0.0.0.0", PORT)))
            .with_context(|| format!("port {PORT} cannot be had: name another one with --s2s"))?,
    };
    listener.set_nonblocking(true)?;
    let addr = listener.local_addr()?;
    tracing::info!(%addr, "streams of other servers are taken");
    Ok(listener)
}
