//! A model for property tests. It runs random sequences of room log entries (*rows*), network losses, reconnects and
//! crashes. It compares what egress reports as delivered with the rows that each client actually received.
//!
//! The simulated network can drop everything, drop only ping responses, or return an error for everything. An outage
//! that affects a row always affects at least one ping too, because egress cannot detect a loss while every ping
//! succeeds.

mod histories;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use warren_egress::{Egress, Event, Settings};
use warren_model::{Batch, RoomId, Seq};
use warren_xmpp::broadcast::{Broadcast, GroupChange, Member, Output, PathState, ReplayMark, SessionId};

use crate::world::{SERVICE_DOMAIN, World, broadcast, member, room};

const DOMAINS: [&str; 2] = ["x.lit", "y.lit"];
const ROOMS: u64 = 2;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Net {
    Pass,
    /// All stanzas are dropped.
    BlackHole,
    /// Stanzas are delivered, but ping responses are dropped.
    DropResponses,
    /// Every stanza is returned with a routing error.
    Bounce,
}

/// A simulated remote server and the network to it.
#[derive(Debug)]
struct Remote {
    net: Net,
    /// The network has lost or bounced a log entry, and no ping has failed since. `net` must not change until one has,
    /// because egress detects losses only through pings.
    must_fail_ping: bool,
    next_net: Option<Net>,
    /// Responses and bounces on their way to egress, in order.
    inbound: VecDeque<String>,
}

struct Sim {
    world: World,
    settings: Settings,
    link: bool,
    lane: u64,
    batch: u64,
    /// Every log entry in order, as (room, log position, lane, commit batch). The lane identifies the simulated process
    /// that committed the entry. It increases with each crash.
    log: Vec<(u64, u64, u64, Batch)>,
    heads: BTreeMap<u64, u64>,
    members: BTreeMap<u64, Vec<Member>>,
    /// The requests to resend log entries, by room and domain index. Each has the next position to resend, and whether
    /// the `Start` marker has been sent.
    replays: BTreeMap<(u64, usize), (u64, bool)>,
    replay_starts: BTreeMap<(u64, String), usize>,
    wire: Vec<u8>,
    remotes: Vec<Remote>,
    received: BTreeSet<(String, u64, u64)>,
    last_written: BTreeMap<(String, u64), u64>,
    rewinds: BTreeMap<(u64, String), BTreeMap<String, usize>>,
    /// The last commit batch that the current process has confirmed as delivered, by domain.
    stored: BTreeMap<String, Batch>,
    /// The position of the first log entry that crashed processes left undelivered, by room and domain.
    undelivered: BTreeMap<(u64, String), u64>,
    sessions: u32,
}

impl Sim {
    fn new(settings: Settings) -> Self {
        let remote = || Remote { net: Net::Pass, must_fail_ping: false, next_net: None, inbound: VecDeque::new() };
        let mut sim = Self {
            world: World::new(settings.clone()),
            settings,
            link: true,
            lane: 1,
            batch: 0,
            log: Vec::new(),
            heads: BTreeMap::new(),
            members: BTreeMap::new(),
            replays: BTreeMap::new(),
            replay_starts: BTreeMap::new(),
            wire: Vec::new(),
            remotes: DOMAINS.iter().map(|_| remote()).collect(),
            received: BTreeSet::new(),
            last_written: BTreeMap::new(),
            rewinds: BTreeMap::new(),
            stored: BTreeMap::new(),
            undelivered: BTreeMap::new(),
            sessions: 0,
        };
        sim.world.egress.link_up(sim.world.now);
        for n in 1..=ROOMS {
            for domain in 0..DOMAINS.len() {
                sim.join(n, domain);
            }
        }
        sim
    }

    fn release(&mut self, n: u64, out: Output) {
        self.world.egress.release(RoomId(n), &room(n), Some(Batch(self.batch)), out, self.world.now);
    }

    /// Appends an entry to the log of room `n` and broadcasts it. If the room is still resending older entries to a
    /// domain, that domain gets the new entry after those.
    fn row(&mut self, n: u64) -> u64 {
        let head = self.heads.entry(n).or_default();
        *head += 1;
        let seq = *head;
        self.batch += 1;
        self.log.push((n, seq, self.lane, Batch(self.batch)));
        let running = self.replays.iter().filter(|((room, _), (_, started))| *room == n && *started);
        let except = running.map(|((_, domain), _)| DOMAINS[*domain].into()).collect();
        self.release(n, Output::Broadcast(Broadcast { except, ..broadcast(n, Some(seq)) }.into()));
        seq
    }

    fn join(&mut self, n: u64, domain: usize) {
        let seq = self.row(n);
        self.sessions += 1;
        let member = member(self.sessions, DOMAINS[domain], seq);
        self.members.entry(n).or_default().push(member.clone());
        let change = GroupChange::Put(member);
        self.release(n, Output::Group { remote: DOMAINS[domain].into(), version: Seq(seq), change });
        if !self.replays.get(&(n, domain)).is_some_and(|(_, started)| *started) {
            self.send_self_presence(n, domain, seq);
        }
    }

    /// Sends the self-presence for the log entry at `seq`, if that entry is the join of an occupant from `domain`.
    fn send_self_presence(&mut self, n: u64, domain: usize, seq: u64) {
        let joined = |member: &&Member| member.join_seq.0 == seq && member.jid.domain().as_str() == DOMAINS[domain];
        if let Some(to) = self.members.get(&n).and_then(|all| all.iter().find(joined)).map(|member| member.jid.clone())
        {
            let bytes = format!("<presence from='{}' to='{to}' id='{n}/{seq}'/>", room(n)).into();
            self.release(n, Output::Send { to, bytes, seq: Some(Seq(seq)) });
        }
    }

    /// Resends one more log entry for every requested replay, with the `Start` and `End` markers where they are due.
    fn advance_replays(&mut self) {
        for ((n, domain), (next, started)) in std::mem::take(&mut self.replays) {
            let remote = DOMAINS[domain];
            let mark = |mark| Output::Replay { remote: remote.into(), mark };
            if !started {
                *self.replay_starts.entry((n, remote.into())).or_default() += 1;
                self.release(n, mark(ReplayMark::Start));
            }
            if next > self.heads[&n] {
                self.release(n, mark(ReplayMark::End));
                continue;
            }
            self.release(
                n,
                Output::Broadcast(Broadcast { only: Some(remote.into()), ..broadcast(n, Some(next)) }.into()),
            );
            self.send_self_presence(n, domain, next);
            self.replays.insert((n, domain), (next + 1, true));
        }
    }

    fn events(&mut self) -> Result<(), String> {
        while let Some(event) = self.world.egress.poll() {
            match event {
                Event::Replay { path, rooms } => {
                    let domain = DOMAINS.iter().position(|domain| **domain == *path.remote).unwrap();
                    for (id, _, after) in rooms {
                        self.replays.insert((id.0, domain), (after.0 + 1, false));
                    }
                }
                Event::Delivered { path, room: jid } => {
                    let n = (1..=ROOMS).find(|n| room(*n) == jid).unwrap();
                    let from = self.undelivered.remove(&(n, path.remote.to_string()));
                    let from = from.ok_or_else(|| {
                        format!("{path}: room {n} was reported as delivered, but had no undelivered rows")
                    })?;
                    for (_, seq, ..) in
                        self.log.iter().filter(|(of, seq, lane, _)| *of == n && *seq >= from && *lane < self.lane)
                    {
                        self.check_received(&path.remote, n, *seq).map_err(|user| {
                            format!("{path}: {user} has not received {n}/{seq}, which was reported as delivered")
                        })?;
                    }
                }
                Event::Path { .. }
                | Event::PeerInterrupted { .. }
                | Event::PeerOutputDropped { .. }
                | Event::PeerRecovered { .. } => {}
            }
        }
        Ok(())
    }

    /// Passes the written bytes through the simulated network.
    fn transmit(&mut self) -> Result<(), String> {
        let bytes = std::mem::take(&mut self.wire);
        let lines = self.world.read(&bytes);
        let mut pings: VecDeque<_> = std::mem::take(&mut self.world.pings).into();
        for line in lines {
            let (to, id) = line.split_once(' ').unwrap();
            if to == "ping" {
                let (ping, _) = pings.pop_front().unwrap();
                self.handle_ping(id, &ping);
                continue;
            }
            let (local, domain) = to.split_once('@').unwrap();
            let domain = domain.trim_end_matches("/r");
            let Some((n, seq)) = id.split_once('/').and_then(|(n, seq)| Some((n.parse().ok()?, seq.parse().ok()?)))
            else {
                continue;
            };
            self.check_order(local, domain, n, seq)?;
            let remote = self.remote(domain);
            match remote.net {
                Net::Pass | Net::DropResponses => {
                    self.received.insert((local.into(), n, seq));
                }
                Net::BlackHole => remote.must_fail_ping = true,
                Net::Bounce => {
                    remote.must_fail_ping = true;
                    remote.inbound.push_back(format!(
                        "<message type='error' from='{to}' to='{}' id='{id}'><error type='wait'>\
                         <remote-server-timeout xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></message>",
                        room(n)
                    ));
                }
            }
        }
        Ok(())
    }

    fn remote(&mut self, domain: &str) -> &mut Remote {
        let index = DOMAINS.iter().position(|other| *other == domain).unwrap();
        &mut self.remotes[index]
    }

    fn handle_ping(&mut self, domain: &str, id: &str) {
        let remote = self.remote(domain);
        match remote.net {
            Net::Pass => {
                remote
                    .inbound
                    .push_back(format!("<iq type='result' from='{domain}' to='{SERVICE_DOMAIN}' id='{id}'/>"));
                return;
            }
            Net::Bounce => remote.inbound.push_back(format!(
                "<iq type='error' from='{domain}' to='{SERVICE_DOMAIN}' id='{id}'><error type='wait'>\
                 <remote-server-timeout xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error></iq>"
            )),
            Net::BlackHole | Net::DropResponses => {}
        }
        remote.must_fail_ping = false;
        if let Some(net) = remote.next_net.take() {
            remote.net = net;
        }
    }

    /// Checks that a recipient's log entries are written in order. The position may jump back at most once for each
    /// replay, which resends earlier entries.
    fn check_order(&mut self, local: &str, domain: &str, n: u64, seq: u64) -> Result<(), String> {
        let last = self.last_written.entry((local.into(), n)).or_default();
        if seq <= *last {
            let key = (n, domain.to_owned());
            let back = self.rewinds.entry(key.clone()).or_default().entry(local.into()).or_default();
            *back += 1;
            if *back > self.replay_starts.get(&key).copied().unwrap_or_default() {
                return Err(format!("{local} gets row {n}/{seq} after {last} without a replay"));
            }
        }
        *last = seq;
        Ok(())
    }

    fn set_net(&mut self, domain: usize, net: Net) {
        let remote = &mut self.remotes[domain];
        if remote.must_fail_ping {
            remote.next_net = Some(net);
        } else {
            remote.next_net = None;
            remote.net = net;
        }
    }

    fn inbound(&mut self, domain: usize) {
        if !self.link {
            return;
        }
        if let Some(xml) = self.remotes[domain].inbound.pop_front() {
            let stanza = warren_xmpp::Stanza::parse(xml.as_bytes()).unwrap();
            let _ = self.world.egress.handle_stanza(&stanza, self.world.now);
        }
    }

    fn set_link(&mut self, up: bool) {
        if up == self.link {
            return;
        }
        self.link = up;
        if up {
            self.world.egress.link_up(self.world.now);
        } else {
            self.wire.clear();
            self.world.egress.link_down(self.world.now);
        }
    }

    fn write(&mut self, max: usize) {
        self.world.egress.write(&mut self.wire, max, self.world.now);
    }

    /// Stores the last commit that egress reports as delivered to each domain. Checks that the clients have received
    /// every log entry up to that commit.
    fn checkpoint(&mut self) -> Result<(), String> {
        for (path, batch) in self.world.egress.watermarks(Batch(self.batch)) {
            let stored = self.stored.entry(path.remote.to_string()).or_default();
            if *stored >= batch {
                return Err(format!("the watermark of {path} goes from {stored} to {batch}"));
            }
            *stored = batch;
            for (n, seq, ..) in self.log.iter().filter(|(_, _, lane, at)| *lane == self.lane && *at <= batch) {
                self.check_received(&path.remote, *n, *seq).map_err(|user| {
                    format!("{path}: watermark {batch} covers row {n}/{seq}, {user} has not received it")
                })?;
            }
        }
        Ok(())
    }

    fn check_received(&self, domain: &str, n: u64, seq: u64) -> Result<(), String> {
        for member in &self.members[&n] {
            let local = member.jid.node().unwrap().as_str();
            if member.jid.domain().as_str() == domain
                && member.join_seq.0 <= seq
                && !self.received.contains(&(local.into(), n, seq))
            {
                return Err(local.into());
            }
        }
        Ok(())
    }

    /// Simulates a crash, after which a new process resumes from the store.
    fn crash(&mut self) {
        self.wire.clear();
        for domain in DOMAINS {
            let passed = self.stored.get(domain).copied().unwrap_or_default();
            for (n, seq, ..) in self.log.iter().filter(|(_, _, lane, at)| *lane == self.lane && *at > passed) {
                let from = self.undelivered.entry((*n, domain.to_owned())).or_insert(*seq);
                *from = (*from).min(*seq);
            }
        }
        self.stored.clear();
        self.lane += 1;
        self.batch = 0;
        self.replays.clear();
        self.settings.incarnation = self.lane;
        let now = self.world.now;
        self.world.egress = Egress::new(SERVICE_DOMAIN, self.settings.clone());
        for n in 1..=ROOMS {
            self.load(n);
        }
        if self.link {
            self.world.egress.link_up(now);
        }
    }

    /// Unloads and reloads a room, which makes it forget the log entries that it was in the middle of resending.
    fn reload(&mut self, n: u64) {
        self.replays.retain(|(room, _), (_, started)| *room != n || !*started);
        self.load(n);
    }

    fn load(&mut self, n: u64) {
        for domain in DOMAINS {
            let mut of_domain = Vec::new();
            for member in self.members.entry(n).or_default() {
                if member.jid.domain().as_str() == domain {
                    self.sessions += 1;
                    // A reload assigns new session ids, but the addresses stay the same.
                    member.session = SessionId(self.sessions);
                    of_domain.push(member.clone());
                }
            }
            let (version, change) = (Seq(self.heads[&n]), GroupChange::Reset(of_domain));
            self.release(n, Output::Group { remote: domain.into(), version, change });
        }
        for ((_, remote), from) in self.undelivered.clone().into_iter().filter(|((of, _), _)| *of == n) {
            self.world.undelivered(n, &remote, from);
        }
    }

    /// Completes a partly written stanza before transmitting, because the network model handles only complete stanzas.
    fn transmit_whole_stanzas(&mut self) -> Result<(), String> {
        while !self.world.egress.at_boundary() {
            self.write(100);
        }
        self.transmit()
    }

    /// Ends all outages, and checks that every occupant receives every log entry within 300 s.
    fn heal(&mut self) -> Result<(), String> {
        self.set_link(true);
        for domain in 0..DOMAINS.len() {
            self.set_net(domain, Net::Pass);
        }
        for n in 1..=ROOMS {
            self.row(n);
        }
        for _ in 0..300 {
            self.world.wait(1_000);
            while self.world.egress.ready() {
                self.write(10_000);
            }
            self.transmit_whole_stanzas()?;
            for domain in 0..DOMAINS.len() {
                while !self.remotes[domain].inbound.is_empty() {
                    self.inbound(domain);
                }
            }
            self.events()?;
            for _ in 0..3 {
                self.advance_replays();
            }
            self.checkpoint()?;
        }
        for (n, seq, lane, batch) in &self.log {
            for domain in DOMAINS {
                self.check_received(domain, *n, *seq).map_err(|user| format!("{user} never received row {n}/{seq}"))?;
                let watermark = self.stored.get(domain).copied().unwrap_or_default();
                if *lane == self.lane && watermark < *batch {
                    return Err(format!("the watermark of {domain} stays at {watermark}"));
                }
            }
        }
        if !self.undelivered.is_empty() {
            return Err(format!("{:?} were never reported as delivered", self.undelivered));
        }
        for domain in DOMAINS {
            if self.world.state(domain) != PathState::Up {
                return Err(format!("{domain} is not Up"));
            }
        }
        Ok(())
    }
}
