//! How a node begins: from what the store holds, so that a restart looks like nothing.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use hmac::{Hmac, KeyInit, Mac};
use jid::BareJid;
use sha2::Sha256;
use warren_control::Registry;
use warren_egress::Egress;
use warren_model::{Batch, Defaults, Now, ObjectSummary};
use warren_shard::RoomHost;
use warren_store::{Reader, StoreError};

use super::apply::site;
use super::outgoing::ping_mark;
use super::table::Table;
use super::{CHECKPOINT, Node, Request, Settings};

/// What is read from the store before a node begins. Rooms in which nobody is are not: they are read when somebody comes.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// What is declared.
    pub registry: Registry,
    /// Rooms with somebody in them, or with something to deliver.
    pub occupied: Vec<BareJid>,
    /// The manifest defaults that the store was created under.
    pub defaults: Defaults,
}

impl Stored {
    /// Reads it.
    pub fn read(store: &mut dyn Reader) -> Result<Self, StoreError> {
        Ok(Self { occupied: store.occupied()?, ..Self::objects_only(store)? })
    }

    /// What one of several nodes begins with: it owns nothing yet.
    pub fn objects_only(store: &mut dyn Reader) -> Result<Self, StoreError> {
        Ok(Self { registry: registry(store.objects()?), defaults: store.defaults()?, ..Self::default() })
    }
}

/// What is applied, from what is stored.
pub fn registry(objects: Vec<ObjectSummary>) -> Registry {
    let mut registry = Registry::default();
    for object in objects {
        let name = object.name.clone();
        if let Err(refused) = registry.apply(object) {
            // What was stored was accepted once; two that contradict each other were never both accepted.
            tracing::warn!(%name, %refused, "a stored object is left out");
        }
    }
    registry
}

/// Random bits for rooms that are declared and not there yet, from a seed.
#[derive(Clone)]
pub(super) struct Seeds {
    seed: [u8; 32],
    drawn: u64,
}

impl Seeds {
    pub(super) fn new(seed: [u8; 32]) -> Self {
        Self { seed, drawn: 0 }
    }

    /// Bits that nobody has had before.
    pub(super) fn next(&mut self) -> [u8; 48] {
        self.drawn += 1;
        let mut bits = [0; 48];
        for (part, chunk) in (0_u8..).zip(bits.chunks_mut(32)) {
            // HMAC takes a key of any length.
            if let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(&self.seed) {
                mac.update(&self.drawn.to_be_bytes());
                mac.update(&[part]);
                let digest = mac.finalize().into_bytes();
                chunk.copy_from_slice(&digest[..chunk.len()]);
            }
        }
        bits
    }
}

impl Node {
    /// A node for `domain`. Alone it owns everything that is `stored`; one of several owns nothing until a
    /// [`super::Input::View`] says so.
    pub fn new(domain: &str, settings: Settings, stored: Stored, now: Now, requests: &mut Vec<Request>) -> Self {
        let registry = stored.registry;
        let site = Arc::new(site(&registry, domain));
        let epochs = if settings.alone { settings.epochs } else { warren_shard::Epochs::none() };
        let table = if settings.alone { Table::alone(settings.me, &epochs) } else { Table::unknown() };
        let incarnation = ping_mark(settings.me);
        let egress = warren_egress::Settings { timers: site.timers, incarnation, ..settings.egress };
        let mut node = Self {
            me: settings.me,
            alone: settings.alone,
            lane: settings.lane,
            batch: Batch(0),
            host: RoomHost::new(settings.shard, epochs, site.clone()),
            egress: Egress::new(domain, egress),
            registry,
            defaults: stored.defaults,
            site,
            home: None,
            linked: settings.alone,
            table,
            view_wanted: false,
            leaving: super::own::Leaving::default(),
            sessions: BTreeSet::new(),
            not_listening: BTreeSet::new(),
            admission: super::admission::Admission::default(),
            sizes: super::sizes::Sizes::default(),
            ingress: super::ingress::Ingress::default(),
            ahead: Vec::new(),
            acks: BTreeMap::new(),
            refusals: BTreeMap::new(),
            applying: BTreeMap::new(),
            calls: super::apply::Calls::default(),
            endings: super::remove::Endings::default(),
            objects_at: None,
            occupied_at: None,
            questions: super::report::Questions::default(),
            announcements: VecDeque::new(),
            rooms: super::rooms::Rooms::default(),
            partners: super::partners::Partners::default(),
            watchers: super::watchers::Watchers::default(),
            seeds: Seeds::new(settings.seed),
            next_write_id: 0,
            checkpoint_at: now.mono + CHECKPOINT,
            join_at: now.mono + super::JOIN_AGAIN,
            risen: false,
            link: false,
            link_trouble: String::new(),
            requests: Vec::new(),
            out: Vec::new(),
        };
        std::mem::swap(&mut node.requests, requests);
        if node.alone {
            node.occupied(stored.occupied, now);
        } else {
            node.look_at_link(now);
        }
        node.flush(now);
        std::mem::swap(&mut node.requests, requests);
        node
    }
}
