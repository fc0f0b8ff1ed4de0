//! Opens the S2S listener, and starts the thread that runs all connections.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime;
use tokio::sync::{mpsc, watch};
use warren_model::{Now, S2sConfig, ServiceConfig};
use warren_node::Input;
use warren_room::Site;

use super::compact::{Links, Negotiations};
use super::outgoing::Outgoing;
use super::pairing::keyring::Keyring;
use super::peers::Peers;
use super::traffic::TrafficTable;
use super::usage::UsageWriter;
use super::{INITIAL_RETRY_DELAY, Open, Shared, accept};
use crate::link::{LinkEvent, LinkOptions, decoder_limits};

/// The capacity of the channel from the connections to the event loop.
const MAX_QUEUED_BATCHES: usize = 2;

impl Open {
    pub(super) fn new(
        service: &ServiceConfig,
        policy: &S2sConfig,
        options: &LinkOptions,
        site: &Arc<Site>,
        now: Now,
    ) -> anyhow::Result<Self> {
        let args = &options.s2s;
        raise_open_file_limit();
        let certificates = args.load_certificates(policy)?;
        let listener = args.bind()?;
        let (stream_events_tx, stream_events) = mpsc::unbounded_channel();
        let (stanzas_tx, stanzas) = mpsc::channel(MAX_QUEUED_BATCHES);
        let (shutdown, shutdown_rx) = watch::channel(false);
        let (alive, mut all_dropped) = mpsc::channel(1);
        let runtime =
            runtime::Builder::new_current_thread().enable_all().build().context("cannot create the S2S runtime")?;
        let resolver = {
            let _guard = runtime.enter();
            args.resolver()?
        };
        let retry_delays = (INITIAL_RETRY_DELAY, options.retry_max);
        let (traffic, negotiations) = (TrafficTable::default(), Negotiations::default());
        let mut links = Links::new(negotiations.clone(), traffic.clone(), retry_delays, options.seed);
        traffic.set_peers(site);
        links.set_peers(site, now.mono);
        let (site, peers) = Peers::new(site.clone());
        let shared = Arc::new(Shared {
            domain: service.domain.clone(),
            policy: policy.clone(),
            limits: decoder_limits(service),
            secrets: options.secrets.clone(),
            certificates,
            resolver,
            keyring: Keyring::start(&options.store, &service.domain, peers.clone(), stream_events_tx.clone())?,
            peers,
            traffic: traffic.clone(),
            usage: UsageWriter::start(&options.store, traffic.clone(), stream_events_tx.clone())?,
            negotiations,
            events: stream_events_tx,
            stanzas: stanzas_tx,
            notify_on_write: AtomicBool::new(false),
            shutdown: shutdown_rx,
            _alive: alive,
        });
        let handle = runtime.handle().clone();
        handle.spawn(accept::listen(listener, shared.clone()));
        let run = move || {
            runtime.block_on(async {
                all_dropped.recv().await;
            });
        };
        thread::Builder::new().name("s2s".to_owned()).spawn(run).context("cannot start the S2S thread")?;
        let events = VecDeque::from([LinkEvent::Input(Input::LinkUp)]);
        let (shared, replies) = (Some((shared, handle)), Vec::new());
        Ok(Self {
            shared,
            shutdown,
            site,
            outgoing: Outgoing::new(retry_delays, options.seed),
            links,
            traffic,
            stream_events,
            stanzas,
            unread: VecDeque::new(),
            events,
            replies,
            pause_reported_at: Duration::ZERO,
            finished: false,
        })
    }
}

/// Raises the soft limit on open files to the hard limit, because every stream needs a socket. The usual default of
/// 1,024 exists only for compatibility with old programs.
pub(crate) fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::warn!(%error, "cannot raise the open file limit, which allows only {:?} connections", limit.current);
    }
}
