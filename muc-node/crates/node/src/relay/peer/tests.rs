//! Tests of the choice of a connection, and of the relay between the nodes of a site.

use bytes::Bytes;

use super::*;

mod histories;

const IDLE_DIAL_DELAY: Duration = Duration::from_secs(10);
const NOW: Duration = Duration::from_secs(100);
/// A buffer after which its node has more chat.
const BACKLOG: &str = "<backlog/>";

/// The nodes of one site. The index of a node is its incarnation.
struct Nodes {
    peers: Vec<Peer>,
    /// The inputs that each node's core has received, and the attempts that it has abandoned.
    logs: Vec<Vec<&'static str>>,
    /// The buffers that have entered a connection.
    written: Vec<Bytes>,
    /// The number of connections that the nodes have closed.
    closed: usize,
}

impl Nodes {
    fn new(count: usize) -> Self {
        let retry_delays = (Duration::from_secs(2), Duration::from_secs(16));
        let peers = (0..count).map(|_| Peer::new("ship.lit".into(), IDLE_DIAL_DELAY, retry_delays, Duration::ZERO));
        let mut nodes = Self { peers: peers.collect(), logs: vec![Vec::new(); count], written: Vec::new(), closed: 0 };
        nodes.settle();
        nodes
    }

    /// Delivers messages until none is left.
    fn settle(&mut self) {
        let id = |index: usize| Incarnation(index as u128);
        while let Some(from) = self.peers.iter().position(|peer| !peer.effects.is_empty()) {
            for effect in std::mem::take(&mut self.peers[from].effects) {
                match effect {
                    Effect::Send(to, message) => {
                        let is_recipient = |node| node != from && to.is_none_or(|to| to == id(node));
                        for node in (0..self.peers.len()).filter(|node| is_recipient(*node)) {
                            self.peers[node].on_message(id(from), id(node), message.clone(), NOW);
                        }
                    }
                    Effect::Chosen(_) => {}
                    Effect::Write(buffer) => self.written.push(buffer.xml),
                    Effect::Close => self.closed += 1,
                    Effect::Abandon => self.logs[from].push("abandon"),
                    Effect::Input(Input::LinkReport(_, report)) if report.compact => self.logs[from].push("up"),
                    Effect::Input(Input::StreamLost(..)) => self.logs[from].push("lost"),
                    Effect::Input(Input::Unreachable(_)) => self.logs[from].push("unreachable"),
                    Effect::Input(input) => panic!("unexpected {input:?}"),
                }
            }
        }
    }

    fn take_log(&mut self, node: usize) -> Vec<&'static str> {
        self.settle();
        std::mem::take(&mut self.logs[node])
    }

    fn write(&mut self, node: usize, xml: &'static str) -> bool {
        self.write_as(node, Priority::Ordered, xml)
    }

    /// Offers one buffer, and returns whether the route has taken it.
    fn write_as(&mut self, node: usize, priority: Priority, xml: &'static str) -> bool {
        let mut buffer = (!xml.is_empty()).then(|| Buffer { xml: xml.into(), priority, has_more: xml == BACKLOG });
        self.peers[node].flush(|demand| buffer.take_if(|_| demand.accepts(priority)));
        self.settle();
        buffer.is_none()
    }
}

#[test]
fn all_nodes_choose_the_highest_rank_in_any_order() {
    let ranks = [Rank::new(1, 9), Rank::new(2, 3), Rank::new(2, 7)];
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        for holders in [[0, 0, 0], [0, 1, 2], [2, 1, 0], [1, 0, 1]] {
            let mut nodes = Nodes::new(3);
            let adopted =
                order.into_iter().filter(|index| nodes.peers[holders[*index]].adopt(ranks[*index], true, NOW));
            let adopted = adopted.count();
            nodes.settle();
            assert!(nodes.peers.iter().all(|peer| peer.rank() == Some(ranks[2])), "{order:?} {holders:?}");
            assert!(nodes.peers[holders[2]].is_holder() && nodes.closed == adopted - 1, "{order:?} {holders:?}");
        }
    }
}

#[test]
fn a_replaced_connection_is_reported_as_lost_once() {
    let mut nodes = Nodes::new(2);
    assert!(nodes.peers[0].adopt(Rank::new(1, 9), false, NOW));
    for node in 0..2 {
        nodes.take_log(node);
    }
    assert!(nodes.peers[0].adopt(Rank::new(2, 0), false, NOW));
    nodes.peers[0].on_closed(Rank::new(1, 9), &End::Clean, NOW, 1);
    assert_eq!(nodes.take_log(0), ["lost", "up", "abandon"]);
    assert_eq!(nodes.take_log(1), ["lost", "abandon", "up"]);
}

#[test]
fn one_node_dials_and_all_learn_of_its_failure() {
    let mut nodes = Nodes::new(3);
    nodes.peers[1].on_dial();
    nodes.peers[2].on_dial();
    assert_eq!((nodes.take_log(1), nodes.take_log(2)), (vec![], vec!["abandon"]));
    assert!(!nodes.peers[0].may_dial(NOW) && !nodes.peers[2].may_dial(NOW));
    nodes.peers[1].on_dial_failed();
    assert_eq!((nodes.take_log(0), nodes.take_log(2)), (vec!["unreachable"], vec!["unreachable"]));
    assert!(nodes.peers.iter().all(|peer| peer.may_dial(NOW)));
}

#[test]
fn relayed_output_takes_turns_and_waits_for_the_connection() {
    let (mut nodes, rank) = (Nodes::new(2), Rank::new(1, 0));
    assert!(nodes.peers[0].adopt(rank, false, NOW));
    nodes.settle();
    assert!(nodes.write(1, "<b1/>"));
    assert!(!nodes.write(1, "<b2/>") && !nodes.write(0, "<a1/>"), "the connection has not asked for output");
    for own in ["<a1/>", "<a2/>", "<a2/>", ""] {
        nodes.peers[0].on_writable(rank, 100);
        nodes.write(0, own);
        nodes.write(1, "<b2/>");
    }
    assert_eq!(nodes.written, ["<a1/>", "<b1/>", "<a2/>", "<b2/>"]);
}

#[test]
fn only_a_higher_priority_passes_without_a_request() {
    let mut nodes = Nodes::new(1);
    assert!(nodes.peers[0].adopt(Rank::new(1, 0), false, NOW));
    nodes.peers[0].on_writable(Rank::new(1, 0), 100);
    for priority in [Priority::Ordered, Priority::Live, Priority::Urgent] {
        assert!(nodes.write_as(0, priority, "<first/>"));
        assert!(!nodes.write_as(0, priority, "<second/>"));
    }
}

#[test]
fn relayed_urgent_output_passes_other_nodes_but_not_its_own() {
    let mut nodes = Nodes::new(3);
    assert!(nodes.peers[0].adopt(Rank::new(1, 0), false, NOW));
    nodes.peers[0].on_writable(Rank::new(1, 0), 100);
    assert!(nodes.write(0, "<a/>") && nodes.write(1, "<b/>") && nodes.write(2, "<join/>"));
    assert!(nodes.write_as(2, Priority::Urgent, "<urgent/>") && !nodes.write_as(2, Priority::Urgent, "<more/>"));
    assert!(!nodes.write(0, "<a/>"));
    assert_eq!(nodes.written, ["<a/>", "<join/>", "<urgent/>"]);
    assert!(nodes.write(2, "<c/>"), "the holder has confirmed both buffers");
}

#[test]
fn the_site_that_dialled_redials_first_when_the_holder_dies() {
    for dialled in [true, false] {
        let mut nodes = Nodes::new(2);
        assert!(nodes.peers[0].adopt(Rank::new(1, 0), dialled, NOW));
        nodes.take_log(1);
        nodes.peers[1].on_disconnected(Incarnation(0), NOW);
        assert_eq!(nodes.take_log(1), ["lost"]);
        let survivor = &nodes.peers[1];
        assert_eq!((survivor.may_dial(NOW), survivor.wants_idle_dial(NOW)), (dialled, dialled));
        assert!(survivor.may_dial(NOW + MIN_HEAD_START));
        assert!(survivor.wants_idle_dial(NOW + MIN_HEAD_START + IDLE_DIAL_DELAY));
    }
}

/// A restart resets a node's generations, so a new connection can have a lower rank than the dead one.
#[test]
fn a_node_that_notices_the_holders_death_late_finds_the_new_connection() {
    let (mut nodes, new) = (Nodes::new(3), Rank::new(1, 0));
    assert!(nodes.peers[2].adopt(Rank::new(5, 0), false, NOW));
    nodes.settle();
    nodes.peers.pop();
    nodes.peers[0].on_disconnected(Incarnation(2), NOW);
    assert!(nodes.peers[0].adopt(new, false, NOW));
    nodes.settle();
    nodes.peers[1].on_disconnected(Incarnation(2), NOW);
    nodes.peers[1].on_dial();
    nodes.settle();
    assert_eq!(nodes.peers[1].rank(), Some(new));
}

#[test]
fn repeated_faults_back_off_on_all_nodes() {
    let mut nodes = Nodes::new(2);
    for (generation, min_delay) in [(1, 1), (2, 2), (3, 4)] {
        let rank = Rank::new(generation, 0);
        assert!(nodes.peers[0].adopt(rank, true, Duration::ZERO));
        nodes.peers[0].on_closed(rank, &End::Fault("invalid".to_owned()), NOW, 1);
        nodes.settle();
        assert!(nodes.peers.iter().all(|peer| peer.deadline(NOW) >= Some(NOW + Duration::from_secs(min_delay))));
    }
}

#[test]
fn a_peer_that_answered_in_xml_is_dialled_for_output_after_a_reset_or_much_later() {
    let mut nodes = Nodes::new(1);
    let peer = &mut nodes.peers[0];
    assert!(peer.wants_idle_dial(NOW));
    peer.on_dial();
    peer.on_xml_online();
    peer.on_xml_closed(&CloseReason::ByPeer, NOW);
    assert!(peer.may_dial(NOW) && !peer.wants_idle_dial(NOW + XML_REDIAL_DELAY / 2));
    assert!(peer.wants_idle_dial(NOW + XML_REDIAL_DELAY));
    peer.on_xml_closed(&CloseReason::Error { condition: StreamCondition::Reset, explanation: String::new() }, NOW);
    assert!(peer.wants_idle_dial(NOW));
}

#[test]
fn files_wait_for_the_chat_of_all_nodes_and_then_take_turns() {
    let mut nodes = Nodes::new(2);
    let rank = Rank::new(1, 0);
    assert!(nodes.peers[0].adopt(rank, false, NOW));
    nodes.settle();
    let request = |nodes: &mut Nodes| {
        nodes.peers[0].on_writable(rank, 100);
        nodes.write_as(0, Priority::File, "<own/>");
        String::from_utf8(std::mem::take(&mut nodes.written).concat()).unwrap()
    };
    assert!(nodes.write_as(1, Priority::File, "<relayed/>"));
    for _ in 0..2 {
        assert!(nodes.write(1, BACKLOG), "chat passes the file of its own node");
        assert_eq!(request(&mut nodes), BACKLOG);
        assert_eq!(request(&mut nodes), "", "the holder waits for the rest of the backlog");
    }
    assert!(!nodes.write_as(1, Priority::File, "<next/>"));
    for expected in ["<own/>", "<relayed/>", "<own/>"] {
        assert_eq!(request(&mut nodes), expected);
    }
    assert!(nodes.write_as(1, Priority::File, "<next/>"));
}

#[test]
fn files_continue_after_a_node_with_a_backlog_has_died() {
    let mut nodes = Nodes::new(2);
    assert!(nodes.peers[0].adopt(Rank::new(1, 0), false, NOW));
    nodes.settle();
    assert!(nodes.write(1, BACKLOG));
    nodes.peers[0].on_disconnected(Incarnation(1), NOW);
    nodes.peers[0].on_writable(Rank::new(1, 0), 100);
    assert!(nodes.write_as(0, Priority::File, "<file/>"));
}
