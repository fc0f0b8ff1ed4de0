//! Random histories of three nodes, in which messages are delayed, mesh sessions break, and connections come and go.

use std::collections::VecDeque;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const NODES: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Step {
    Connect(usize),
    LoseConnection(usize),
    BreakSession(usize, usize),
    Deliver(usize, usize),
    Request(usize),
    Write(usize, Priority),
}

fn step() -> impl Strategy<Value = Step> {
    let priority = prop::sample::select(&[Priority::File, Priority::Ordered, Priority::Live, Priority::Urgent][..]);
    prop_oneof![
        1 => (0..NODES).prop_map(Step::Connect),
        1 => (0..NODES).prop_map(Step::LoseConnection),
        1 => (0..NODES, 1..NODES).prop_map(|(node, offset)| Step::BreakSession(node, (node + offset) % NODES)),
        20 => (0..NODES, 1..NODES).prop_map(|(node, offset)| Step::Deliver(node, (node + offset) % NODES)),
        6 => (0..NODES).prop_map(Step::Request),
        10 => (0..NODES, priority).prop_map(|(node, priority)| Step::Write(node, priority)),
    ]
}

fn id(node: usize) -> Incarnation {
    Incarnation(node as u128)
}

/// A buffer that a route has taken from a node.
#[derive(Debug)]
struct Sent {
    node: usize,
    is_file: bool,
    is_written: bool,
    /// The node has since been told to resynchronise.
    is_reported_lost: bool,
}

struct Site {
    peers: [Peer; NODES],
    /// The messages in transit, by sender and recipient.
    mesh: [[VecDeque<Message>; NODES]; NODES],
    /// The content of a buffer is its index here.
    sent: Vec<Sent>,
    generation: u32,
}

impl Site {
    fn new() -> Self {
        let retry_delays = (Duration::from_secs(2), Duration::from_secs(16));
        let peers =
            std::array::from_fn(|_| Peer::new("ship.lit".into(), IDLE_DIAL_DELAY, retry_delays, Duration::ZERO));
        Self { peers, mesh: Default::default(), sent: Vec::new(), generation: 0 }
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Connect(node) => {
                self.generation += 1;
                assert!(self.peers[node].adopt(Rank::new(self.generation, 0), false, NOW));
            }
            Step::LoseConnection(node) => {
                if let Some(rank) = self.peers[node].rank() {
                    self.peers[node].on_closed(rank, &End::Lost(String::new()), NOW, 1);
                }
            }
            Step::BreakSession(a, b) => {
                for (node, other) in [(a, b), (b, a)] {
                    self.mesh[node][other].clear();
                    self.peers[node].on_disconnected(id(other), NOW);
                    self.peers[node].announce_to(id(other));
                }
            }
            Step::Deliver(from, to) => {
                if let Some(message) = self.mesh[from][to].pop_front() {
                    self.peers[to].on_message(id(from), id(to), message, NOW);
                }
            }
            Step::Request(node) => {
                if let Some(rank) = self.peers[node].rank() {
                    self.peers[node].on_writable(rank, 100);
                    self.peers[node].flush(|_| None);
                }
            }
            Step::Write(node, priority) => {
                let mut buffer = Some(Buffer { xml: self.sent.len().to_string().into(), priority, has_more: false });
                self.peers[node].flush(|demand| buffer.take_if(|_| demand.accepts(priority)));
                if buffer.is_none() {
                    let is_file = priority == Priority::File;
                    self.sent.push(Sent { node, is_file, is_written: false, is_reported_lost: false });
                }
            }
        }
        (0..NODES).for_each(|node| self.execute_effects(node));
    }

    fn execute_effects(&mut self, node: usize) {
        for effect in std::mem::take(&mut self.peers[node].effects) {
            match effect {
                Effect::Send(to, message) => {
                    for other in (0..NODES).filter(|other| *other != node && to.is_none_or(|to| to == id(*other))) {
                        self.mesh[node][other].push_back(message.clone());
                    }
                }
                Effect::Write(buffer) => self.record_write(str::from_utf8(&buffer.xml).unwrap().parse().unwrap()),
                Effect::Input(Input::StreamLost(..)) => {
                    self.sent.iter_mut().filter(|sent| sent.node == node).for_each(|sent| sent.is_reported_lost = true);
                }
                _ => {}
            }
        }
    }

    fn record_write(&mut self, index: usize) {
        assert!(!std::mem::replace(&mut self.sent[index].is_written, true), "buffer {index} was written twice");
        let Sent { node, is_file, .. } = self.sent[index];
        let mut earlier = self.sent[..index].iter().filter(|sent| sent.node == node && sent.is_file == is_file);
        assert!(earlier.all(|sent| sent.is_written || sent.is_reported_lost), "buffer {index} has overtaken another");
    }

    /// Delivers all messages, and lets the connections take all output.
    fn settle(&mut self) {
        // A node has at most one waiting buffer of each priority, and each request takes at least one.
        for _ in 0..=4 * NODES {
            while let Some(at) = (0..NODES * NODES).find(|at| !self.mesh[at / NODES][at % NODES].is_empty()) {
                self.run(Step::Deliver(at / NODES, at % NODES));
            }
            (0..NODES).for_each(|node| self.run(Step::Request(node)));
        }
    }
}

proptest! {
    #[test]
    fn output_is_written_once_and_in_order_or_reported_as_lost(steps in vec(step(), 0..300), last in 0..NODES) {
        let mut site = Site::new();
        for step in steps {
            site.run(step);
        }
        site.settle();
        prop_assert!(site.sent.iter().all(|sent| sent.is_written || sent.is_reported_lost), "{:?}", site.sent);
        prop_assert!(site.peers.iter().filter(|peer| peer.is_holder()).count() <= 1);

        // Whatever has happened, a new connection serves all nodes.
        site.run(Step::Connect(last));
        site.settle();
        site.sent.clear();
        (0..NODES).for_each(|node| site.run(Step::Write(node, Priority::Ordered)));
        site.settle();
        prop_assert_eq!(site.sent.iter().filter(|sent| sent.is_written).count(), NODES);
    }
}
