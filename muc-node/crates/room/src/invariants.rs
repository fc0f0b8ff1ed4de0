//! Invariants that must hold after every input. A run-time flag enables the checks, and scenario tests, property tests
//! and the simulator always set it.

use std::collections::BTreeSet;

use warren_model::{Row, Seq, UnixMs};
use warren_xmpp::broadcast::Output;

use crate::federation::FederationState;
use crate::io::Effect;
use crate::state::{MAX_CLOCK_SKEW, Occupants, RoomLog, RoomView};

/// Checks the room after it has handled one input, and panics with the description of the first violated invariant.
/// `effects` are the effects of that input. `before` is the timestamp that the newest room log row had before the
/// input.
pub(crate) fn check(view: RoomView<'_>, federation: &FederationState, before: UnixMs, effects: &[Effect]) {
    for (name, holds) in [
        ("every occupant has a session", every_occupant_has_a_session(view.occupants)),
        ("each local full JID has one nick", one_nick_per_session(view.occupants)),
        ("the occupant indexes match the occupants", indexes_match(view.occupants)),
        ("the effects append to the log without a gap, up to its head", log_is_dense(view.log.head(), effects)),
        ("no output refers to a position beyond the log head", nothing_ahead_of_the_log(view.log.head(), effects)),
        ("timestamps decrease only after a clock reset", timestamps_are_monotonic(before, effects)),
        ("history is in order", history_is_ordered(view.log)),
        ("every remote occupant has a peering", remote_occupants_have_peerings(view.occupants, federation)),
    ] {
        assert!(holds, "{}: {name}", view.info.jid());
    }
}

fn every_occupant_has_a_session(occupants: &Occupants) -> bool {
    let counted: usize = occupants.iter().map(|occupant| occupant.sessions.len()).sum();
    counted == occupants.session_count() && occupants.iter().all(|occupant| !occupant.sessions.is_empty())
}

fn one_nick_per_session(occupants: &Occupants) -> bool {
    let mut seen = BTreeSet::new();
    occupants
        .local()
        .flat_map(|occupant| &occupant.sessions)
        .all(|session| seen.insert(session.jid.clone()) && occupants.by_jid(&session.jid).is_some())
}

fn indexes_match(occupants: &Occupants) -> bool {
    occupants.visible().map(|o| &o.nick).eq(occupants.iter().filter(|o| !o.hidden).map(|o| &o.nick))
        && occupants.local_len() == occupants.iter().filter(|o| o.is_local()).count()
        && occupants.iter().all(|o| occupants.of_account(&o.bare()).any(|found| found.nick == o.nick))
}

fn log_is_dense(head: Seq, effects: &[Effect]) -> bool {
    let appended: Vec<Seq> = effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Persist(Row::Log(row)) => Some(row.seq),
            _ => None,
        })
        .collect();
    appended.windows(2).all(|pair| pair[1] == pair[0].next()) && appended.last().is_none_or(|last| *last == head)
}

fn nothing_ahead_of_the_log(head: Seq, effects: &[Effect]) -> bool {
    effects.iter().all(|effect| match effect {
        Effect::Out(Output::Broadcast(broadcast)) => broadcast.seq.is_none_or(|seq| seq <= head),
        Effect::Out(Output::Send { seq, .. }) => seq.is_none_or(|seq| seq <= head),
        Effect::Out(Output::Group { version, .. }) => *version <= head,
        _ => true,
    })
}

fn timestamps_are_monotonic(before: UnixMs, effects: &[Effect]) -> bool {
    let mut last = before;
    effects.iter().all(|effect| {
        let Effect::Persist(Row::Log(row)) = effect else { return true };
        let before = std::mem::replace(&mut last, row.at);
        before <= row.at || before.since(row.at) > MAX_CLOCK_SKEW
    })
}

fn history_is_ordered(log: &RoomLog) -> bool {
    log.history().iter().zip(log.history().iter().skip(1)).all(|(a, b)| a.row.seq < b.row.seq)
}

fn remote_occupants_have_peerings(occupants: &Occupants, federation: &FederationState) -> bool {
    occupants.iter().filter_map(|occupant| occupant.peer()).all(|peer| federation.is_peer(peer))
}
