//! Runs the scenario tests (`.story` files) of a single site with users who connect to its node directly. If the
//! environment variable `STORY` is set, only the scenarios whose path contains its value run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use futures::future::try_join_all;
use minidom::Element;
use tokio::runtime::Runtime;
use warren_model::{Body, ClientsConfig, DeclaredAccount, Transport, UnixMs};
use warren_store::{Backend, Incarnation, Options, Sqlite, Work};
use warren_testkit::direct::{Connector, DOMAIN, DirectClient, PASSWORD};
use warren_testkit::loopback::configuration_writes;
use warren_testkit::node::{NodeProcess, Serve, sqlite};
use warren_testkit::peers::{Port, RunDir};
use warren_testkit::story::{
    Fault, Harness, Level, Observation, ObservationPoint, Scenario, StepKind, Until, load, run_all_concurrently,
};
use xmpp_parsers::ns::SM;

/// The number of scenarios that run at a time. A scenario mostly waits.
const CONCURRENCY: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(4);
/// The number of consecutive empty polls after which no more stanzas are expected.
const QUIET_POLLS: u32 = 20;

#[test]
fn stories_with_direct_users() {
    let mut scenarios = load(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../stories")).unwrap();
    scenarios.retain(has_only_direct_users);
    let report = run_all_concurrently(&scenarios, Level::Node, CONCURRENCY, DirectHarness::new);
    warren_testkit::figure!("direct users: {report}");
    report.check(&scenarios);
}

/// Whether the scenario has one site, and all its actors are sessions at one of that site's home domains. A scenario in
/// which a user's server acts, by bouncing a stanza or by responding for an account, does not apply.
fn has_only_direct_users(scenario: &Scenario) -> bool {
    let topology = &scenario.topology;
    let is_bounce = |stanza: &Element| stanza.name() != "iq" && stanza.attr("type") == Some("error");
    matches!(&topology.sites[..], [site] if site.home.contains(DOMAIN))
        && topology.peers.is_empty()
        && topology.users.iter().all(|user| user.jid.is_full() && user.jid.domain().as_str() == DOMAIN)
        && !scenario
            .steps
            .iter()
            .any(|step| matches!(&step.kind, StepKind::Send { stanzas, .. } if stanzas.iter().any(is_bounce)))
}

/// A session whose acknowledgements (XEP-0198) show when the node has handled its stanzas.
struct User {
    client: DirectClient,
    sent: u32,
    acknowledged: u32,
}

struct DirectHarness {
    users: BTreeMap<String, User>,
    /// Each user's JID in the scenario, and the one that the node has assigned.
    jids: Vec<(String, String)>,
    _node: NodeProcess,
    runtime: Runtime,
    _resources: (RunDir, Port),
}

impl DirectHarness {
    fn new(scenario: &Scenario) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let (dir, port) = (RunDir::new()?, Port::reserve()?);
        let file = dir.path().join("rooms.sqlite");
        populate_store(&file, scenario)?;
        let (mut users, mut jids) = (BTreeMap::new(), Vec::new());
        let node = runtime.block_on(async {
            let node = Serve::new(&sqlite(&file)).text_log().flag("c2s", port.addr()).spawn();
            node.wait_for_log("the client listener is up").await;
            for user in &scenario.topology.users {
                let name = user.jid.node().context("a user needs a localpart")?.as_str();
                let mut client = Connector::plain(port.addr(), DOMAIN).login(name, PASSWORD).await?;
                client.enable_resumption().await?;
                jids.push((user.jid.to_string(), client.jid().to_owned()));
                users.insert(user.name.clone(), User { client, sent: 0, acknowledged: 0 });
            }
            anyhow::Ok(node)
        })?;
        // One user's JID may be a prefix of another's.
        jids.sort_by_key(|(declared, _)| std::cmp::Reverse(declared.len()));
        Ok(Self { users, jids, _node: node, runtime, _resources: (dir, port) })
    }

    fn poll_users(&mut self) -> Result<Vec<Observation>> {
        let polls = self.users.values_mut().map(|user| user.client.collect(POLL_INTERVAL));
        let received = self.runtime.block_on(try_join_all(polls))?;
        let mut observed = Vec::new();
        for ((name, user), elements) in self.users.iter_mut().zip(received) {
            for element in elements {
                if element.has_ns(SM) {
                    user.acknowledged = element.attr("h").map_or(Ok(user.acknowledged), str::parse)?;
                    continue;
                }
                let xml =
                    self.jids.iter().fold(String::from(&element), |xml, (declared, it)| xml.replace(it, declared));
                observed.push(Observation { point: ObservationPoint::User(name.clone()), stanza: xml.parse()? });
            }
        }
        Ok(observed)
    }
}

fn populate_store(file: &Path, scenario: &Scenario) -> Result<()> {
    let scram = warren_crds::password::hash(PASSWORD, &[0; 16]).context("invalid password")?;
    let names = scenario.topology.users.iter().filter_map(|user| user.jid.node());
    let account = DeclaredAccount { groups: BTreeSet::new(), scram };
    let accounts = names.map(|name| (name.as_str().into(), account.clone())).collect();
    let clients = ClientsConfig { require_tls: false, accounts, ..ClientsConfig::new(DOMAIN) };
    let mut works = configuration_writes(&scenario.topology.sites[0], &Transport::None);
    for work in &mut works {
        if let Work::Object { object, .. } = work
            && let Body::Service(service) = &mut object.body
        {
            service.clients = Some(clients.clone());
        }
    }
    let mut store = Sqlite::open(file, Options::default())?;
    let lane = store.take_over(Incarnation(1), UnixMs(1))?.lane;
    store.commit(lane, &works).map(drop).map_err(|error| anyhow!("cannot populate the store: {error}"))
}

impl Harness for DirectHarness {
    fn send(&mut self, actor: &str, stanza: &Element) -> Result<()> {
        let xml = self.jids.iter().fold(String::from(stanza), |xml, (declared, it)| xml.replace(declared, it));
        let user = self.users.get_mut(actor).with_context(|| format!("there is no user {actor}"))?;
        user.sent += 1;
        self.runtime.block_on(user.client.send(&format!("{xml}<r xmlns='{SM}'/>")))
    }

    fn collect(&mut self, until: Until<'_>) -> Result<Vec<Observation>> {
        let (begin, mut empty_polls, mut observed) = (Instant::now(), 0, Vec::new());
        loop {
            let arrived = self.poll_users()?;
            let is_handled = self.users.values().all(|user| user.acknowledged == user.sent);
            ensure!(is_handled || begin.elapsed() < 2 * TIMEOUT, "the node has not acknowledged a stanza");
            empty_polls = if arrived.is_empty() && is_handled { empty_polls + 1 } else { 0 };
            observed.extend(arrived);
            let done = match until {
                Until::At(point) => observed.iter().any(|it| it.point == *point) || begin.elapsed() > TIMEOUT,
                Until::Quiet => empty_polls > QUIET_POLLS,
            };
            if done {
                return Ok(observed);
            }
        }
    }

    fn advance(&mut self, by: Duration) -> Result<()> {
        std::thread::sleep(by);
        Ok(())
    }

    fn fault(&mut self, fault: &Fault) -> Result<()> {
        bail!("{fault:?} is not supported with direct users")
    }
}
