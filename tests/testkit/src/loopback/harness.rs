//! Runs scenario tests against `muc-node` processes and a mock XMPP server. Stanzas arrive asynchronously, so a
//! scenario step counts as finished once the nodes have been idle, and no stanza has arrived, for a while.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use jid::Jid;
use minidom::Element;
use tokio::runtime::Runtime;

use super::site::Site;
use crate::peers::RunDir;
use crate::story::{Fault, Harness, Observation, ObservationPoint, Scenario, Topology, Until};

/// The number of consecutive empty polls after which no more stanzas are expected. A node handles a message in 1 to 2
/// ms. Counting polls instead of elapsed time adapts to a busy machine, where both polls and messages are slower.
const QUIET_POLLS: u32 = 50;
/// The number of empty polls between two checks that the nodes are idle.
const POLLS_PER_IDLE_CHECK: u32 = 10;
/// How long to wait for an expected stanza.
const STANZA_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between polls of the component connections.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Runs one `muc-node` process for each site of a scenario.
pub struct NodeHarness {
    // Declared before `runtime`, so that the processes and connections are dropped while it still runs.
    sites: BTreeMap<String, Site>,
    runtime: Runtime,
    topology: Topology,
    observed: Vec<Observation>,
    /// The directory of the sites' stores, which is deleted on drop.
    _stores: RunDir,
}

impl NodeHarness {
    /// Starts a node for each site.
    pub fn new(scenario: &Scenario) -> Result<Self> {
        let stores = RunDir::new()?;
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let mut sites = BTreeMap::new();
        for decl in &scenario.topology.sites {
            sites.insert(decl.name.clone(), runtime.block_on(Site::start(decl, stores.path()))?);
        }
        Ok(Self { sites, runtime, topology: scenario.topology.clone(), observed: Vec::new(), _stores: stores })
    }

    /// Routes the stanzas that the nodes have sent. Returns whether there were any.
    fn poll_sites(&mut self) -> Result<bool> {
        let mut sent = Vec::new();
        for (name, site) in &mut self.sites {
            sent.extend(site.link.inbox().take().into_iter().map(|arrival| (name.clone(), arrival.stanza)));
        }
        let any = !sent.is_empty();
        for (from, stanza) in sent {
            // Convert from the component stream's namespace to `jabber:client`.
            let client = String::from(&stanza).replace("'jabber:component:accept'", "'jabber:client'");
            let stanza: Element = client.parse().context(client)?;
            self.route(&from, &stanza)?;
        }
        Ok(any)
    }

    /// Whether a node has work left. On a busy machine, it can wait for the CPU or the disk for longer than any pause.
    fn is_any_site_busy(&self) -> Result<bool> {
        // The runtime's thread, which reads the connections, may be waiting for the CPU too.
        self.runtime.block_on(self.runtime.spawn(tokio::task::yield_now()))?;
        Ok(self.sites.values().any(Site::is_busy))
    }

    fn route(&mut self, from: &str, stanza: &Element) -> Result<()> {
        let to = stanza.attr("to").and_then(|to| Jid::new(to).ok()).context("a stanza without an address")?;
        let Some(decl) = self.topology.sites.iter().find(|site| site.name == from).cloned() else { return Ok(()) };
        let Some(point) = self.topology.observation_point(&decl, &to) else { return self.bounce(from, stanza, &to) };
        // A room sends an empty groupchat message to check whether an occupant's client is still connected. Scenarios
        // do not list these messages, so ignore them.
        if stanza.name() == "message" && stanza.attr("type") == Some("groupchat") && stanza.children().next().is_none()
        {
            return Ok(());
        }
        self.observed.push(Observation { point: point.clone(), stanza: stanza.clone() });
        match point {
            ObservationPoint::Wire { to: site, .. } => self.deliver(&site, stanza),
            ObservationPoint::User(_) | ObservationPoint::Peer(_) => Ok(()),
        }
    }

    /// Bounces a message to a full JID that the scenario does not declare, as a server does for a session that no
    /// longer exists.
    fn bounce(&mut self, site: &str, stanza: &Element, to: &Jid) -> Result<()> {
        if stanza.name() != "message" || to.is_bare() || stanza.attr("type") == Some("error") {
            return Ok(());
        }
        let error = format!(
            "<message xmlns='jabber:client' type='error' from='{to}' to='{}' id='{}'><error type='cancel'>\
             <service-unavailable xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
            stanza.attr("from").unwrap_or_default(),
            stanza.attr("id").unwrap_or_default(),
        );
        self.deliver(site, &error.parse()?)
    }

    fn deliver(&mut self, site: &str, stanza: &Element) -> Result<()> {
        let Some(target) = self.sites.get(site) else { bail!("there is no site {site}") };
        // Remove the namespace declaration, so that the stanza inherits the component stream's namespace.
        let xml =
            String::from(stanza).replacen(" xmlns='jabber:client'", "", 1).replacen(" xmlns=\"jabber:client\"", "", 1);
        let sent = self.runtime.block_on(target.link.send(xml));
        sent.with_context(|| format!("{}\n{}", target.domain, target.report()))
    }
}

impl Harness for NodeHarness {
    fn send(&mut self, actor: &str, stanza: &Element) -> Result<()> {
        let mut stanza = stanza.clone();
        if let Some(user) = self.topology.users.iter().find(|user| user.name == actor) {
            let from = rxml::NcName::try_from("from")?;
            stanza.set_attr(rxml::Namespace::NONE, from, user.jid.to_string());
        }
        let to = stanza.attr("to").and_then(|to| Jid::new(to).ok()).context("the stanza has no `to`")?;
        let site = self.topology.site(to.domain().as_str()).map(|site| site.name.clone());
        let site = site.with_context(|| format!("no site serves {}", to.domain()))?;
        self.deliver(&site, &stanza)
    }

    fn collect(&mut self, until: Until<'_>) -> Result<Vec<Observation>> {
        let begin = Instant::now();
        let mut empty_polls = 0;
        loop {
            empty_polls = if self.poll_sites()? { 0 } else { empty_polls + 1 };
            if empty_polls > 0 && empty_polls % POLLS_PER_IDLE_CHECK == 0 && self.is_any_site_busy()? {
                ensure!(begin.elapsed() < STANZA_TIMEOUT, "a node does not become idle");
                empty_polls = 0;
            }
            let done = match until {
                Until::At(point) => {
                    self.observed.iter().any(|observation| observation.point == *point)
                        || begin.elapsed() > STANZA_TIMEOUT
                }
                Until::Quiet => empty_polls > QUIET_POLLS,
            };
            if done {
                return Ok(std::mem::take(&mut self.observed));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn advance(&mut self, by: Duration) -> Result<()> {
        let end = Instant::now() + by;
        while Instant::now() < end {
            self.poll_sites()?;
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn fault(&mut self, fault: &Fault) -> Result<()> {
        bail!("{fault:?} is not supported at level node")
    }
}
