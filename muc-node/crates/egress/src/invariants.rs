//! Invariants of [`Egress`] that hold between any two calls of its methods. Scenario tests, property tests and the
//! simulator check them after every call by enabling [`Settings::check_invariants`](crate::Settings::check_invariants).

use std::collections::BTreeMap;

use warren_model::fault::injected;
use warren_model::{Batch, RoomId};
use warren_xmpp::broadcast::{GroupChange, SessionId};

use crate::Egress;
use crate::confirmation::Chain;
use crate::gaps::Stage;
use crate::path::{Phase, Route};
use crate::queue::{Item, Size};

/// Checks all invariants. The error describes the first violation and names the affected remote domain.
pub fn check(egress: &Egress) -> Result<(), String> {
    let mut size = Size::default();
    let mut unhealthy = 0;
    for (slot, route) in egress.table.routes.iter().enumerate() {
        let Some(route) = route else { continue };
        size.add(route.queue.size());
        unhealthy += usize::from(route.phase.is_unhealthy());
        [
            queue_size_is_consistent(route),
            unhealthy_path_queues_no_rows(route),
            room_awaiting_replay_queues_no_rows(route),
            phase_matches_link_and_replays(egress, route),
            chain_is_bounded(route),
            watermark_is_below_unconfirmed_rows(egress, route),
            groups_are_consistent(route),
            path_is_scheduled(egress, route, slot),
            groups_match_released_members(egress, route, slot),
        ]
        .into_iter()
        .collect::<Result<(), String>>()
        .map_err(|violation| format!("{}: {violation}", route.path))?;
    }
    ensure(size == egress.table.size, || format!("{size:?} is queued, {:?} counted", egress.table.size))?;
    ensure(unhealthy == egress.table.cx.unhealthy_paths, || "the count of unhealthy paths is wrong".into())
}

fn ensure(holds: bool, message: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(message()) }
}

fn queue_size_is_consistent(route: &Route) -> Result<(), String> {
    let counted = route.queue.recompute_size();
    ensure(counted == route.queue.size() && counted == route.accounted_size, || {
        "the recorded queue size differs from its contents".into()
    })
}

/// A room log entry is never queued for a domain that is Suspect or Down.
fn unhealthy_path_queues_no_rows(route: &Route) -> Result<(), String> {
    let row = route.queue.iter().find_map(Item::row).filter(|_| route.phase.is_unhealthy());
    ensure(row.is_none(), || format!("{row:?} is queued in {:?}", route.phase))
}

/// A room log entry is never queued while its room still has to start resending older entries (a replay).
fn room_awaiting_replay_queues_no_rows(route: &Route) -> Result<(), String> {
    let row = route.queue.iter().filter_map(Item::row).find(|row| route.gaps.awaits_replay(row.room));
    ensure(row.is_none(), || format!("{row:?} is queued while its room awaits a replay"))?;
    let end = route.queue.iter().find_map(|item| match item {
        Item::ReplayEnd(room) if route.gaps.stage(*room) != Some(Stage::Replaying) => Some(room),
        _ => None,
    });
    ensure(end.is_none(), || format!("the end of a replay of {end:?} is queued, but no replay is running"))
}

/// Rooms resend log entries only to a reachable domain. While the node is disconnected from the XMPP network, no path
/// is open and no ping is outstanding.
fn phase_matches_link_and_replays(egress: &Egress, route: &Route) -> Result<(), String> {
    let link = route.is_connected(&egress.table.cx);
    ensure(link || (route.chain.is_idle() && !matches!(route.phase, Phase::Open | Phase::Opening { .. })), || {
        format!("{:?} without a link", route.phase)
    })?;
    let missing = route.phase == Phase::Open && route.gaps.any_due();
    ensure(!missing, || "the path is open, but a due replay was not requested".into())?;
    let stage =
        route.gaps.iter().map(|(_, gap)| gap.stage).find(|stage| matches!(stage, Stage::Requested | Stage::Replaying));
    ensure(!route.phase.is_unhealthy() || stage.is_none(), || format!("a replay is {stage:?} in {:?}", route.phase))
}

fn chain_is_bounded(route: &Route) -> Result<(), String> {
    ensure(route.chain.ping_count() <= Chain::MAX_PINGS, || "too many pings are outstanding".into())
}

/// The domain's watermark is the last store commit that egress reported as fully delivered to it. Every unconfirmed log
/// entry must belong to a later commit.
fn watermark_is_below_unconfirmed_rows(egress: &Egress, route: &Route) -> Result<(), String> {
    let on_write = injected(egress.table.cx.settings.faults.watermark_moved_on_write);
    let reported = route.mark.map_or(Batch(0), |mark| mark.reported);
    let lowest_batch = route.lowest_batch(on_write).filter(|lowest_batch| reported >= *lowest_batch);
    ensure(lowest_batch.is_none(), || format!("watermark {reported} covers the unconfirmed batch {lowest_batch:?}"))
}

fn groups_are_consistent(route: &Route) -> Result<(), String> {
    for (room, group) in &route.groups {
        ensure(!group.is_empty(), || format!("room {room}: an empty group"))?;
        ensure(group.recipients().is_sorted_by(|a, b| a.session < b.session), || format!("room {room}: out of order"))?;
        let (used, all) = group.arena_usage();
        let addresses: usize = group.recipients().iter().map(|recipient| group.address(recipient).len()).sum();
        ensure(used == addresses && all <= 2 * used, || format!("room {room}: arena {used} of {all} for {addresses}"))?;
        ensure(group.marked() == 0 || ghost_check_is_due(route, *room), || {
            format!("room {room}: members are marked, but no ghost check is scheduled")
        })?;
    }
    Ok(())
}

fn ghost_check_is_due(route: &Route, room: RoomId) -> bool {
    let queued = |item: &Item| matches!(item, Item::GhostCheck { room: other, .. } if *other == room);
    route.ghost_checks.contains(&room) || route.queue.iter().any(queued)
}

/// A path that has output is in the round-robin write order (`Table::ring`). A path that has a deadline has a timer
/// that fires no later than that deadline.
fn path_is_scheduled(egress: &Egress, route: &Route, slot: usize) -> Result<(), String> {
    let table = &egress.table;
    let listed = table.ring.iter().filter(|other| **other == slot).count();
    ensure(listed == usize::from(route.in_ring), || format!("the path is in the ring {listed} times"))?;
    ensure(route.in_ring || !route.ready(&table.cx), || "ready, but not in the ring".into())?;
    let timer = route.timer.filter(|timer| table.timers.contains(&(*timer, slot)));
    let deadline = route.deadline(&table.cx);
    let timer_in_time = deadline.is_none_or(|deadline| timer.is_some_and(|timer| timer <= deadline));
    ensure(timer_in_time && timer == route.timer, || format!("due at {deadline:?}, timer {timer:?}"))?;
    let needs_opening = route.phase == Phase::Cold && route.is_connected(&table.cx) && route.has_queued();
    ensure(!needs_opening, || "output is queued, but the path is not being opened".into())
}

/// Egress tracks each room's recipients twice: `egress.rooms` applies joins and leaves at once, and `route.groups`
/// applies them when they leave the queue. The two must be equal after the queued changes are applied.
fn groups_match_released_members(egress: &Egress, route: &Route, slot: usize) -> Result<(), String> {
    let mut groups: BTreeMap<RoomId, Vec<SessionId>> = BTreeMap::new();
    for (room, group) in &route.groups {
        let members = group.recipients().iter().filter(|recipient| !recipient.is_removed());
        groups.insert(*room, members.map(|recipient| recipient.session).collect());
    }
    for item in route.queue.iter() {
        match item {
            Item::Group { room, change, .. } => {
                let sessions = groups.entry(*room).or_default();
                match change {
                    GroupChange::Reset(members) => *sessions = members.iter().map(|member| member.session).collect(),
                    GroupChange::Put(member) => sessions.push(member.session),
                    GroupChange::Remove(session) => sessions.retain(|other| other != session),
                }
            }
            Item::Close(room) => {
                groups.remove(room);
            }
            _ => {}
        }
    }
    groups.retain(|_, sessions| {
        sessions.sort_unstable();
        sessions.dedup();
        !sessions.is_empty()
    });
    let mut released = BTreeMap::new();
    for (room, entry) in &egress.rooms {
        released.extend(
            entry
                .paths
                .iter()
                .filter(|members| members.slot == slot)
                .map(|members| (*room, members.sessions.iter().copied().collect::<Vec<_>>())),
        );
    }
    ensure(groups == released, || format!("groups {groups:?}, but the rooms released {released:?}"))
}
