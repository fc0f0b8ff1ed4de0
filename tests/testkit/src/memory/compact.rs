//! Carries the stanzas between in-memory sites through the real encoder and decoder of the compact link.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use warren_compact::{Codec, EncodeError, Event, HelloOptions};
use warren_node::{Input, LinkReport};
use warren_xmpp::{Content, Limits, Stanza};

use crate::rng::Rng;
use crate::story::SiteDecl;

/// The time after which a site notices that its connection silently drops everything.
const DETECTION_TIME: Duration = Duration::from_secs(10);

/// The traffic on compact links, which several harnesses may add to.
#[derive(Clone, Copy, Debug, Default)]
pub struct CompactTraffic {
    /// The stanzas that have arrived.
    pub stanzas: usize,
    /// The size of their frames.
    pub bytes: usize,
    /// The connections that ended after part of a frame had arrived.
    pub cuts_inside_frame: usize,
}

/// The connections between all sites of one scenario.
pub(super) struct CompactLinks {
    /// Keyed by the two domains in ascending order, with the codecs in the same order.
    connections: BTreeMap<[String; 2], [Codec; 2]>,
    /// Keyed by the domains of a site and of its peer.
    states: BTreeMap<(String, String), State>,
    /// The limits of each site, by domain.
    limits: BTreeMap<String, Limits>,
    rng: Rng,
    traffic: Rc<RefCell<CompactTraffic>>,
}

/// A site's view of its connection to a peer.
#[derive(Clone, Copy)]
enum State {
    Connected,
    /// The connection has failed, and the site notices that at the given time.
    Broken(Duration),
    Unreachable,
}

impl CompactLinks {
    pub fn new(sites: &[SiteDecl], traffic: Rc<RefCell<CompactTraffic>>) -> Self {
        let seed = traffic.borrow().stanzas as u64;
        let limits = sites.iter().map(|site| {
            let stanza_bytes = usize::try_from(site.limits.max_stanza_bytes).unwrap_or(usize::MAX);
            let depth = usize::try_from(site.limits.max_stanza_depth).unwrap_or(usize::MAX);
            (site.domain.to_string(), Limits { depth, stanza_bytes, ..Limits::default() })
        });
        Self {
            limits: limits.collect(),
            connections: BTreeMap::new(),
            states: BTreeMap::new(),
            rng: Rng::new(seed),
            traffic,
        }
    }

    /// Sends a stanza in two pieces, and returns the stanza that arrives. If `is_lost`, the connection is cut after
    /// the first piece.
    pub fn transfer(&mut self, stanza: &Stanza, is_lost: bool) -> Result<Option<Stanza>> {
        let [from, to] = [&stanza.head.from, &stanza.head.to].map(|jid| Some(jid.as_ref()?.domain().to_string()));
        let (from, to) = from.zip(to).context("a stanza between sites lacks an address")?;
        let limits = self.limits[&to];
        let is_oversized = stanza.to_bytes().len() > limits.stanza_bytes || depth_of(&stanza.content) > limits.depth;
        let (key, sender) = if from < to { ([from, to], 0) } else { ([to, from], 1) };
        let codecs = match self.connections.entry(key.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(connect(&key, &self.limits)?),
        };
        let mut frame = Vec::new();
        match codecs[sender].encode_stanza(stanza, &mut frame) {
            Err(EncodeError::TooLarge { .. }) => return Ok(None),
            result => result?,
        }
        let (first, second) = frame.split_at(self.rng.index(frame.len()));
        let receiver = &mut codecs[1 - sender];
        receiver.feed(first);
        ensure!(receiver.next()?.is_none(), "part of a frame was decoded");
        let mut traffic = self.traffic.borrow_mut();
        if is_lost {
            traffic.cuts_inside_frame += usize::from(receiver.unread() > 0);
            self.connections.remove(&key);
            return Ok(None);
        }
        receiver.feed(second);
        traffic.stanzas += 1;
        traffic.bytes += frame.len();
        match receiver.next()? {
            Some(Event::Stanza(received)) if received == *stanza || is_oversized => Ok(Some(received)),
            other => bail!("{stanza:?} arrived as {other:?}"),
        }
    }

    /// Discards the state of a site that has crashed. Its peers notice at once, because their connections are reset.
    pub fn crash(&mut self, domain: &str, now: Duration) {
        self.connections.retain(|domains, _| !domains.iter().any(|end| end == domain));
        self.states.retain(|(site, _), _| site != domain);
        for (_, state) in self.states.iter_mut().filter(|((_, peer), _)| peer == domain) {
            *state = State::Broken(now);
        }
    }

    /// The inputs with which the transport of `site` reports changes in its connection to `peer`.
    pub fn inputs(&mut self, site: &str, peer: &str, is_reachable: bool, now: Duration) -> Vec<Input> {
        let key = (site.to_owned(), peer.to_owned());
        let connected = || Input::LinkReport(peer.into(), LinkReport { compact: true, ..LinkReport::default() });
        let lost = || Input::StreamLost(peer.into(), false);
        // The node considers a peer unreachable after two failed attempts.
        let failed = || Input::Unreachable(peer.into());
        let (state, inputs) = match (self.states.get(&key).copied(), is_reachable) {
            (None | Some(State::Unreachable), true) => (State::Connected, vec![connected()]),
            (Some(State::Broken(_)), true) => (State::Connected, vec![lost(), connected()]),
            (Some(State::Connected), false) => (State::Broken(now + DETECTION_TIME), Vec::new()),
            (Some(State::Broken(at)), false) if now >= at => (State::Unreachable, vec![lost(), failed(), failed()]),
            (None, false) => (State::Unreachable, vec![failed(), failed()]),
            (Some(state), _) => (state, Vec::new()),
        };
        self.states.insert(key, state);
        inputs
    }

    /// The next time at which a site notices a failed connection.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.states.values().filter_map(|state| if let State::Broken(at) = state { Some(*at) } else { None }).min()
    }
}

fn depth_of(content: &Content) -> usize {
    content.iter().map(|child| 1 + depth_of(&child.children())).max().unwrap_or(0)
}

fn connect(domains: &[String; 2], limits: &BTreeMap<String, Limits>) -> Result<[Codec; 2]> {
    let mut codecs = domains.each_ref().map(|domain| Codec::new(domain, limits[domain]));
    for (sender, receiver) in [(0, 1), (1, 0)] {
        let mut hello = Vec::new();
        codecs[sender].encode_hello(&domains[receiver], HelloOptions::default(), &mut hello);
        codecs[receiver].feed(&hello);
        ensure!(matches!(codecs[receiver].next()?, Some(Event::Hello(_))), "the hello did not arrive");
        codecs[receiver].set_authenticated();
    }
    Ok(codecs)
}
