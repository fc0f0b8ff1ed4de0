//! The deterministic core of a node. It routes inbound stanzas to rooms, passes the rooms' output to [`Egress`] for
//! sending, and passes their writes to the store. It has no I/O, clock or randomness.
//!
//! The caller (the *shell*) performs all I/O. It passes inputs to [`Node::handle`], executes the resulting [`Request`]s
//! in order, and sends the bytes from [`Node::write`] over the connection to the XMPP network (the *link*).
//!
//! A [`Node`] consists of parts that each own their state. A function takes the whole node only if it coordinates
//! several parts. To follow a message, read `dispatch`, `inbound`, [`host`] and `delivery`, in that order.

pub mod admin;
mod admission;
mod checkpoint;
mod cluster;
mod config;
mod delivery;
mod direct;
mod dispatch;
mod entropy;
pub mod fleet;
pub mod host;
mod inbound;
mod inspect;
mod io;
mod link;
mod lost_input;
pub mod monitor;
mod output;
mod people;
mod phones;
mod recovery;
pub mod relay;
mod router;
mod service;
mod stored;

use warren_egress::Egress;
use warren_model::Now;

pub use admission::MAX_FANOUT_BYTES;
pub use cluster::{Entry, Frame, RoomSizes, change_owners};
pub use config::{Outcome, RoomReview};
pub use direct::{GatewayFrame, Record, RowMark};
pub use io::{Input, Request, Settings};
pub use link::home_shard;
pub use recovery::LOSS_RECORD_ID;
pub use stored::{StoredState, build_registry};
pub use warren_egress::LinkReport;

use admin::AdminState;
use admission::Admission;
use checkpoint::Checkpoint;
use cluster::ClusterState;
use config::ConfigState;
use direct::DirectState;
use entropy::Entropy;
use fleet::FleetState;
use host::{Epochs, RoomHost};
use link::LinkState;
use lost_input::LostInput;
use monitor::Monitor;
use people::PeopleState;
use recovery::RecoveryState;
use router::Router;
use service::ServiceState;

/// The state machine of one node.
pub struct Node {
    admission: Admission,
    router: Router,
    host: RoomHost,
    egress: Egress,
    link: LinkState,
    lost_input: LostInput,
    direct: DirectState,
    cluster: ClusterState,
    config: ConfigState,
    service: ServiceState,
    /// `None` unless this node is the leader and has had an [`Input::Fleet`].
    fleet: Option<FleetState>,
    people: PeopleState,
    /// `None` until the store's phones have been read.
    phones: Option<phones::Exchange>,
    recovery: RecoveryState,
    admin: AdminState,
    checkpoint: Checkpoint,
    entropy: Entropy,
    monitor: Monitor,
    /// Collects the requests for the caller. [`Node::handle`] swaps the caller's vector in here, and swaps it back
    /// before it returns.
    requests: Vec<Request>,
}

impl Node {
    /// Creates a node for `domain`. Rooms are partitioned into shards. A standalone node owns all shards from the
    /// start. A cluster member owns none until an [`Input::View`] assigns them.
    pub fn new(domain: &str, settings: Settings, stored: StoredState, now: Now, requests: &mut Vec<Request>) -> Self {
        let mut config = ConfigState::new(domain, stored.registry, stored.standbys, stored.bans, stored.file_key);
        let mut recovery = RecoveryState::new(stored.recoveries);
        config.resolve_recovery(&mut recovery, now);
        let cluster = ClusterState::new(domain, &settings, now);
        let epochs = if settings.standalone { settings.epochs } else { Epochs::none() };
        let (timers, incarnation) = (config.site().timers, cluster::ping_tag(settings.me));
        let mut node = Self {
            admission: Admission::default(),
            router: Router::default(),
            host: RoomHost::new(settings.host, epochs, config.site().clone()),
            egress: Egress::new(domain, warren_egress::Settings { timers, incarnation, ..settings.egress }),
            link: LinkState::new(settings.standalone),
            lost_input: LostInput::new(settings.ttl),
            direct: DirectState::new(settings.me, settings.standalone),
            cluster,
            config,
            service: ServiceState::new(settings.standalone),
            fleet: None,
            people: PeopleState::default(),
            phones: None,
            recovery,
            admin: AdminState::new(settings.standalone, now),
            checkpoint: Checkpoint::new(settings.lane, now),
            entropy: Entropy::new(settings.seed),
            monitor: Monitor::default(),
            requests: std::mem::take(requests),
        };
        node.egress.set_peers(node.config.site().peers.values(), now);
        direct::configure(&mut node, now);
        service::protocols::restore(&mut node, stored.protocols, now);
        if settings.standalone {
            node.cluster.preloader().wake_occupied(stored.occupied, node.config.registry(), &mut node.host, now);
        } else {
            link::reconcile(&mut node, now);
        }
        delivery::drain(&mut node, now);
        std::mem::swap(&mut node.requests, requests);
        node
    }
}
