//! Tests of a link's timing, in virtual time.

use std::time::Duration;

use warren_test_netns::{Medium, Shape};

/// A packet of 100 bytes takes one second to transmit, and another to arrive.
const SHAPE: Shape = Shape::new(800, Duration::from_secs(2));

/// Sends a packet of 100 bytes for each second and sender. Returns the second and the sender of each arrival.
fn arrivals(shape: Shape, sends: &[(u64, usize)]) -> Vec<(u64, usize)> {
    let mut medium = Medium::new(shape, 1);
    let mut sends = sends.iter().map(|(second, from)| (Duration::from_secs(*second), *from)).peekable();
    let mut arrivals = Vec::new();
    while let Some(now) = medium.next_deadline().into_iter().chain(sends.peek().map(|(at, _)| *at)).min() {
        while let Some((_, from)) = sends.next_if(|(at, _)| *at == now) {
            medium.send(from, vec![0; 100], now);
        }
        for from in 0..2 {
            while medium.receive(1 - from, now).is_some() {
                arrivals.push((now.as_secs(), from));
            }
        }
    }
    arrivals
}

#[test]
fn directions_of_a_full_duplex_link_are_independent() {
    assert_eq!(arrivals(SHAPE, &[(0, 0), (0, 0), (0, 1), (10, 0)]), [(2, 0), (2, 1), (3, 0), (12, 0)]);
}

#[test]
fn return_direction_can_have_a_lower_rate() {
    assert_eq!(arrivals(Shape { return_bits_per_second: Some(200), ..SHAPE }, &[(0, 0), (0, 1)]), [(2, 0), (5, 1)]);
}

#[test]
fn bursts_lose_only_the_packets_at_the_end_of_their_intervals() {
    let sends: Vec<_> = (0..1500).map(|second| (second, 0)).collect();
    let arrived = arrivals(Shape { burst_interval: Some(Duration::from_secs(15)), ..SHAPE }, &sends);
    let lost: Vec<_> = (0..1500).filter(|second| !arrived.contains(&(second + 2, 0))).collect();
    assert!((30..70).contains(&lost.len()) && lost.iter().all(|second| second % 15 == 14), "{lost:?}");
}

#[test]
fn full_queue_drops_packets_until_it_has_drained() {
    let shape = Shape { queue_bytes: 200, ..SHAPE };
    // The first packet leaves the queue at once.
    let sends = [(0, 0), (0, 0), (0, 0), (0, 0), (1, 0), (1, 0)];
    assert_eq!(arrivals(shape, &sends), [(2, 0), (3, 0), (4, 0), (5, 0)]);
}

#[test]
fn half_duplex_link_sends_a_burst_in_one_turn() {
    let shape = Shape { turnaround: Some(Duration::from_secs(5)), ..SHAPE };
    // End 1 starts its turn at second 6, and end 0 its next at second 13. The last packet is too late for that turn.
    let sends = [(0, 0), (0, 1), (1, 0), (2, 1), (3, 0), (7, 1), (14, 0)];
    assert_eq!(arrivals(shape, &sends), [(2, 0), (8, 1), (9, 1), (15, 0), (16, 0), (22, 1), (28, 0)]);
}

#[test]
fn lost_packets_use_the_link_too() {
    let shape = Shape { loss_per_mille: 50, queue_bytes: 200_000, ..SHAPE };
    let arrivals = arrivals(shape, &vec![(0, 0); 2000]);
    assert!((1860..1940).contains(&arrivals.len()), "{} packets arrived", arrivals.len());
    assert!(arrivals.last().is_some_and(|(second, _)| *second > 1995));
}
