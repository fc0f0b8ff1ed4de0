//! Unit tests of the membership state machine of a single node.

use warren_model::ids::SHARDS;
use warren_model::{Batch, Epoch};

use super::*;
use crate::UnconfirmedOutput;

const TTL: Duration = Duration::from_secs(6);
const ME: Incarnation = Incarnation(1);
const OTHER: Incarnation = Incarnation(2);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn node(incarnation: Incarnation, heartbeat: u64) -> NodeRow {
    let name = format!("muc-{incarnation}");
    NodeRow { incarnation, name: name.into(), address: "127.0.0.1:1".into(), heartbeat, state: NodeState::Open }
}

fn view(nodes: &[Incarnation], owner: Option<Incarnation>) -> ClusterView {
    ClusterView { nodes: nodes.iter().map(|p| node(*p, 0)).collect(), shards: vec![(owner, Epoch(3)); SHARDS as usize] }
}

fn heartbeat_response(sent: Duration, nodes: &[Incarnation]) -> Input {
    let heartbeat = |node| if node == ME { u64::try_from(sent.as_millis()).unwrap() } else { 0 };
    Input::HeartbeatAnswered { sent, alive: true, nodes: nodes.iter().map(|p| node(*p, heartbeat(*p))).collect() }
}

/// Returns an idle `Member` that has completed its first heartbeat and has read `nodes` from the store. The node
/// `owner` owns all shards.
fn settled(nodes: &[Incarnation], owner: Incarnation) -> Member {
    let mut member = Member::new(ME, TTL, None);
    assert_eq!(member.poll(ms(0)), Some(Action::Heartbeat));
    assert_eq!((member.poll(ms(0)), member.next_deadline(ms(0))), (None, None), "nothing before the first heartbeat");
    member.handle(heartbeat_response(ms(0), nodes), ms(1));
    assert_eq!(member.poll(ms(1)), Some(Action::ReadView));
    member.handle(Input::View(view(nodes, Some(owner))), ms(2));
    assert!(matches!(member.poll(ms(2)), Some(Action::PublishView { .. })));
    assert_eq!((member.poll(ms(2)), member.next_deadline(ms(2))), (None, Some(ms(1000))));
    member
}

#[test]
fn view_is_read_on_refresh_or_new_node_and_published_when_changed() {
    let mut member = settled(&[ME], ME);
    assert_eq!(member.poll(ms(1000)), Some(Action::Heartbeat));
    member.handle(heartbeat_response(ms(1000), &[ME]), ms(1001));
    assert_eq!(member.poll(ms(1001)), None);
    member.handle(Input::RefreshView, ms(1100));
    assert_eq!(member.poll(ms(1100)), Some(Action::ReadView));
    member.handle(Input::View(view(&[ME], Some(ME))), ms(1101));
    assert_eq!(member.poll(ms(1101)), None, "an unchanged view is not published");
    member.handle(Input::ConfirmView, ms(1200));
    assert_eq!(member.poll(ms(1200)), Some(Action::ReadView));
    member.handle(Input::View(view(&[ME], Some(ME))), ms(1201));
    assert!(matches!(member.poll(ms(1201)), Some(Action::PublishView { .. })));
    assert_eq!(member.poll(ms(2000)), Some(Action::Heartbeat));
    member.handle(heartbeat_response(ms(2000), &[ME, OTHER]), ms(2001));
    assert_eq!(member.poll(ms(2001)), Some(Action::ReadView));
    member.handle(Input::ViewFailed, ms(2002));
    assert_eq!((member.poll(ms(2002)), member.next_deadline(ms(2002))), (None, Some(ms(3000))));
    assert_eq!(member.poll(ms(3002)), Some(Action::Heartbeat));
    member.handle(Input::HeartbeatFailed, ms(3003));
    assert_eq!(member.poll(ms(3003)), Some(Action::ReadView), "the lease is still valid");
    member.handle(Input::View(view(&[ME, OTHER], Some(ME))), ms(3004));
    assert!(matches!(member.poll(ms(3004)), Some(Action::PublishView { .. })));
}

/// A member that owns all shards, and has started to move some to another node at 4 ms.
fn moving() -> (Member, Vec<Claim>) {
    let mut member = settled(&[ME, OTHER], ME);
    member.handle(Input::Ready([OTHER].into()), ms(3));
    assert_eq!(member.poll(ms(3)), Some(Action::ReadView));
    member.handle(Input::View(view(&[ME, OTHER], Some(ME))), ms(4));
    let Some(Action::Execute(Step::Move(moves))) = member.poll(ms(4)) else { panic!("expected a move") };
    (member, moves)
}

#[test]
fn shards_move_in_groups_and_thaw_with_the_next_view() {
    let (mut member, moves) = moving();
    assert_eq!(moves.len(), 256);
    assert_eq!(member.poll(ms(4)), None, "shards are not moved before they are frozen");
    let unconfirmed = UnconfirmedOutput { last_batch: Batch(9), undelivered: Vec::new() };
    member
        .handle(Input::Frozen(moves.iter().map(|claim| claim.assignment.shard).collect(), unconfirmed.clone()), ms(4));
    assert_eq!(member.poll(ms(4)), Some(Action::Move(moves.clone(), unconfirmed)));
    member.handle(Input::RefreshView, ms(5));
    assert_eq!(member.poll(ms(5)), Some(Action::ReadView));
    // While a read of the shard owners is in progress, all shards but one finish moving. That read may still show the
    // old owners, so the member must repeat it.
    member.handle(Input::Moved(moves.iter().skip(1).map(|claim| claim.assignment.shard).collect()), ms(6));
    member.handle(Input::View(view(&[ME, OTHER], Some(ME))), ms(7));
    assert_eq!(member.poll(ms(7)), Some(Action::ReadView));
    member.handle(Input::View(view(&[ME, OTHER], Some(ME))), ms(8));
    let Some(Action::PublishView { thaw, .. }) = member.poll(ms(8)) else {
        panic!("expected the shards of the failed moves to thaw")
    };
    assert_eq!(thaw.len(), 255);
    assert!(!thaw.contains(&moves[0].assignment.shard), "a shard whose move is in progress stays frozen");
    assert_eq!(member.poll(ms(8)), None, "one move is still in progress");
    let last = moves[0].assignment.shard;
    assert_eq!((moves[0].assignment.to, moves[0].expected_epoch), (OTHER, Epoch(3)));
    let mut after = view(&[ME, OTHER], Some(ME));
    after.shards[last.0 as usize] = (Some(OTHER), Epoch(4));
    member.handle(Input::Moved(vec![last]), ms(9));
    assert_eq!(member.poll(ms(9)), Some(Action::ReadView));
    member.handle(Input::View(after), ms(10));
    assert!(matches!(member.poll(ms(10)), Some(Action::PublishView { .. })));
    assert!(matches!(member.poll(ms(10)), Some(Action::Execute(Step::Move(_)))));
}

#[test]
fn a_shard_whose_epoch_has_changed_while_it_froze_is_thawed_and_not_moved() {
    let (mut member, moves) = moving();
    let shards: Vec<Shard> = moves.iter().map(|claim| claim.assignment.shard).collect();
    let mut later = view(&[ME, OTHER], Some(ME));
    later.shards[shards[0].0 as usize].1 = Epoch(5);
    member.handle(Input::RefreshView, ms(5));
    assert_eq!(member.poll(ms(5)), Some(Action::ReadView));
    member.handle(Input::View(later.clone()), ms(6));
    assert!(matches!(member.poll(ms(6)), Some(Action::PublishView { thaw, .. }) if thaw.is_empty()));
    let unconfirmed = UnconfirmedOutput { last_batch: Batch(9), undelivered: Vec::new() };
    member.handle(Input::Frozen(shards.clone(), unconfirmed.clone()), ms(7));
    assert_eq!(member.poll(ms(7)), Some(Action::Move(moves[1..].to_vec(), unconfirmed)));
    assert_eq!(member.poll(ms(7)), Some(Action::ReadView));
    member.handle(Input::View(later), ms(8));
    assert!(matches!(member.poll(ms(8)), Some(Action::PublishView { thaw, .. }) if thaw == shards[..1]));
}

#[test]
fn refusing_node_is_taken_over_early_at_its_observed_heartbeat() {
    let mut member = settled(&[ME, OTHER], OTHER);
    member.handle(Input::Refused { node: OTHER, by: ME }, ms(100));
    assert_eq!(member.poll(ms(100)), Some(Action::Heartbeat), "the report triggers an immediate heartbeat");
    let nodes = |heartbeat| vec![node(ME, heartbeat), node(OTHER, 5)];
    member.handle(Input::HeartbeatAnswered { sent: ms(100), alive: true, nodes: nodes(2) }, ms(110));
    assert_eq!(member.poll(ms(1109)), Some(Action::Heartbeat));
    member.handle(Input::HeartbeatAnswered { sent: ms(1109), alive: true, nodes: nodes(3) }, ms(1110));
    assert_eq!((member.poll(ms(1110)), member.next_deadline(ms(1110))), (None, Some(ms(1310))));
    assert_eq!(member.poll(ms(1310)), Some(Action::ReadView));
    member.handle(Input::View(view(&[ME, OTHER], Some(OTHER))), ms(1311));
    let Some(Action::Execute(Step::TakeOver { from: OTHER, heartbeat: Some(5), assign })) = member.poll(ms(1311))
    else {
        panic!("expected a takeover")
    };
    assert_eq!(assign.len(), 4096);
    // The store refuses to fence the suspected node, because that node is alive. The member must not retry at once.
    member.handle(Input::StepFinished(StepOutcome::Unchanged), ms(1312));
    assert_eq!(member.poll(ms(1312)), Some(Action::Heartbeat));
    assert_eq!(member.poll(ms(1312)), None);
}

#[test]
fn leaving_node_plans_no_steps_and_closure_is_reported_once() {
    let mut member = settled(&[ME, OTHER], ME);
    member.handle(Input::Drained(Vec::new()), ms(10));
    member.handle(Input::Drained(Vec::new()), ms(10));
    assert!(matches!(member.poll(ms(10)), Some(Action::HandOver(assign, _)) if assign.len() == 4096));
    member.handle(Input::Ready([OTHER].into()), ms(11));
    assert_eq!(member.poll(ms(11)), Some(Action::ReadView));
    member.handle(Input::View(view(&[ME, OTHER], Some(ME))), ms(12));
    assert_eq!(member.poll(ms(12)), None);
    assert_eq!(member.poll(ms(1000)), Some(Action::Heartbeat));
    member.handle(Input::HeartbeatAnswered { sent: ms(1000), alive: false, nodes: Vec::new() }, ms(1001));
    assert!(member.is_closed() && !member.has_lease(ms(1001)));
    assert_eq!((member.poll(ms(1001)), member.poll(ms(1001))), (Some(Action::Closed), None));
    assert_eq!(member.next_deadline(ms(1001)), None);
}

#[test]
fn store_rollback_closes_the_node() {
    let mut member = settled(&[ME, OTHER], ME);
    assert_eq!(member.poll(ms(1000)), Some(Action::Heartbeat));
    member.handle(heartbeat_response(ms(1000), &[ME, OTHER]), ms(1001));
    assert_eq!(member.poll(ms(2000)), Some(Action::Heartbeat));
    let mut other = member.clone();
    // The store lost the previous heartbeat, so this one increments the counter to the same value again.
    let nodes = vec![node(ME, 1000), node(OTHER, 0)];
    member.handle(Input::HeartbeatAnswered { sent: ms(2000), alive: true, nodes }, ms(2001));
    assert!(member.store_rolled_back() && member.is_closed() && !member.has_lease(ms(2001)));
    assert_eq!((member.poll(ms(2001)), member.poll(ms(2001))), (Some(Action::Closed), None));
    other.handle(heartbeat_response(ms(2000), &[ME, OTHER]), ms(2001));
    other.handle(Input::RefreshView, ms(2002));
    assert_eq!(other.poll(ms(2002)), Some(Action::ReadView));
    let mut earlier = view(&[ME, OTHER], Some(ME));
    earlier.shards[9] = (Some(OTHER), Epoch(2));
    other.handle(Input::View(earlier), ms(2003));
    assert!(other.store_rolled_back() && other.is_closed());
    assert_eq!(other.poll(ms(2003)), Some(Action::Closed));
}

#[test]
fn closed_node_is_forgotten_after_a_delay_with_retries() {
    let mut member = settled(&[ME], ME);
    let mut current_view = view(&[ME], Some(ME));
    current_view.nodes.push(NodeRow { state: NodeState::Gone, ..node(OTHER, 7) });
    let (mut forgotten, mut reads) = (Vec::new(), 0);
    for now in (1000..2_000_000).step_by(100) {
        while let Some(action) = member.poll(ms(now)) {
            match action {
                Action::Heartbeat => member.handle(heartbeat_response(ms(now), &[ME]), ms(now)),
                Action::ReadView => {
                    reads += 1;
                    member.handle(Input::View(current_view.clone()), ms(now));
                }
                Action::Execute(Step::Forget(OTHER)) => {
                    forgotten.push(now);
                    // The store refuses the first attempt, as if the node still had undelivered output.
                    let outcome = if forgotten.len() == 1 { StepOutcome::Unchanged } else { StepOutcome::Changed };
                    member.handle(Input::StepFinished(outcome), ms(now));
                    if outcome == StepOutcome::Changed {
                        current_view.nodes.pop();
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }
    let [first, second] = forgotten.as_slice() else { panic!("{forgotten:?}") };
    assert!((600_000..615_000).contains(first) && (600_000..610_000).contains(&(second - first)), "{forgotten:?}");
    assert!(reads < 2000 / 6 + 5, "{reads} view reads");
}

#[test]
fn late_heartbeat_response_does_not_extend_the_lease() {
    let mut member = settled(&[ME], ME);
    assert_eq!(member.poll(ms(1000)), Some(Action::Heartbeat));
    member.handle(Input::HeartbeatFailed, ms(3000));
    assert_eq!(member.poll(ms(3000)), Some(Action::Heartbeat));
    member.handle(heartbeat_response(ms(1000), &[ME]), ms(3001));
    assert_eq!(member.lease_valid_until(), Some(ms(4800)), "counted from the heartbeat at 0");
    member.handle(heartbeat_response(ms(3000), &[ME]), ms(5001));
    assert_eq!(member.lease_valid_until(), Some(ms(4800)), "the response exceeded the timeout");
    assert_eq!(member.poll(ms(5002)), Some(Action::Heartbeat));
    member.handle(heartbeat_response(ms(5002), &[ME]), ms(5003));
    assert_eq!(member.lease_valid_until(), Some(ms(9802)));
}
