//! A catch-up resends rows of the room log in order while the room keeps running. There are two kinds. A *replay* goes
//! to the occupants of a domain that may have lost stanzas. A *resync* goes to a federated room on another site (a
//! peer).
//!
//! A catch-up reads committed rows page by page. Rows that are appended during a read are buffered and sent after the
//! last page, so that no row is skipped or reordered.

use std::sync::Arc;

use smallvec::SmallVec;
use warren_model::fault::injected;
use warren_model::{LogKind, LogRow, QueryResult, Seq, UnixMs};
use warren_xmpp::broadcast::{Audience, Output, ReplayMark, Variants};

use crate::broadcast;
use crate::feature::fast_reconnect::JoinMode;
use crate::feature::leave;
use crate::io::{Effect, ReadId};
use crate::payload::Payload;
use crate::room::{Parts, Room};
use crate::state::{Catchup, DecodedRow, Occupants, Outbox, RoomView, Target};

/// The maximum number of room log rows that are resent to one domain after an outage. If the domain missed more rows,
/// or missed rows that have since been deleted, the room removes its occupants with status 333. Their clients then
/// rejoin.
pub(crate) const MAX_REPLAY_ROWS: usize = 10_000;

/// Handles a page of room log rows that the store has read for a [`Catchup`]. Sends the rows to the domain or the peer
/// room that is catching up, and then requests the next page or completes the catch-up.
pub(crate) fn on_page(room: &mut Room, read: ReadId, answer: QueryResult) {
    let (mut page, deleted) = match answer {
        QueryResult::Log(rows) => (rows, (None, UnixMs(0))),
        QueryResult::PeerPage { rows, deleted, deleted_until } => (rows, (deleted, deleted_until)),
        _ => return,
    };
    let Some(catchup) = room.delivery.take_catchup(read) else { return };
    // Ignore stored rows that are newer than this node's last one. They exist if another node has taken over the room
    // and this node has not noticed yet.
    page.retain(|row| row.seq <= room.log.head());
    room.delivery.restore_departures(&mut page);
    match catchup.target.clone() {
        Target::Path(remote) => replay_page(room, &remote, catchup, page),
        Target::Peer(peer) => room.federation().sequence().resync_page(&peer, catchup, page, deleted),
    }
}

fn replay_page(room: &mut Room, remote: &str, mut catchup: Catchup, page: Vec<LogRow>) {
    let expired = page.iter().filter(|row| row.kind == LogKind::ExpiredVisits).map(|row| row.seq.next());
    let misses_rows = (catchup.gaps(&page).map(|(_, before)| before).chain(expired))
        .any(|before| has_session_since_before(&room.occupants, remote, before));
    let has_more = catchup.advance(&page);
    let cannot_replay = misses_rows || catchup.rows_sent() > MAX_REPLAY_ROWS;
    for logged in page.into_iter().filter_map(DecodedRow::decode) {
        replay_row(room, remote, &logged);
    }
    if has_more && !cannot_replay {
        room.delivery.pause_catchup(catchup);
        let is_target = |target: &Target| matches!(target, Target::Path(path) if **path == *remote);
        return room.delivery.resume_catchup(is_target, &room.info, &room.log, &mut room.outbox);
    }
    for logged in catchup.buffered() {
        replay_row(room, remote, logged);
    }
    let Parts { view, outbox, .. } = room.split();
    replay_statuses(view, outbox, remote, catchup.after);
    room.outbox.push(Effect::Out(Output::Replay { remote: remote.into(), mark: ReplayMark::End }));
    if cannot_replay {
        leave::remove_domain(room, remote, "the backlog of this room has grown too long");
    }
}

/// Whether a local client of the domain `remote` joined before the room log position `seq`. Such a client should have
/// received the rows between its join and `seq`.
fn has_session_since_before(occupants: &Occupants, remote: &str, seq: Seq) -> bool {
    let mut sessions = occupants.local().flat_map(|occupant| &occupant.sessions);
    sessions.any(|session| session.jid.domain().as_str() == remote && session.join_seq < seq)
}

/// Resends to the domain `remote` the presences whose status (such as "away") changed at or after the log position
/// `after`. Status changes are not in the room log, so resending the log does not restore them, and a resent join shows
/// the old status.
///
/// An occupant's own clients do not get that occupant's presence. Such a client may be rejoining and still be waiting
/// for the occupant list. A self-presence marks the end of that list, so the client would keep an incomplete list.
fn replay_statuses(view: RoomView<'_>, outbox: &mut Outbox, remote: &str, after: Seq) {
    let changed = view.occupants.iter().filter(|occupant| occupant.status_changed && occupant.seq >= after);
    let changed = changed.filter(|occupant| !occupant.hidden);
    let presences: Vec<_> = changed
        .map(|occupant| view.presence_variants(&view.current_presence(occupant), occupant.session_ids()))
        .map(|variants| Variants { audience: Audience::Others, ..variants })
        .collect();
    for variants in presences {
        // Give the presence a log position although it is not logged. The node's delivery component (egress) then
        // queues, drops or resends it like a logged stanza.
        broadcast::on_paths(
            view.info,
            view.occupants,
            outbox,
            (Some(remote.into()), SmallVec::new()),
            Some(view.log.head()),
            variants,
        );
    }
}

/// Resends one room log row to the occupants of the domain `remote`. If the row records the join of a client that is
/// still in the room, that client receives the whole response to its join again.
fn replay_row(room: &mut Room, remote: &str, logged: &Arc<DecodedRow>) {
    let seq = logged.row.seq;
    if injected(room.hooks.faults().join_not_replayed) && logged.row.kind == LogKind::Join {
        return;
    }
    for variants in room.view().row_variants(logged) {
        let only = Some(remote.into());
        broadcast::on_paths(
            &room.info,
            &room.occupants,
            &mut room.outbox,
            (only, SmallVec::new()),
            Some(seq),
            variants,
        );
    }
    let Some(jid) = logged.row.jid.as_ref().filter(|jid| jid.domain().as_str() == remote) else { return };
    if logged.row.ingress.is_some() {
        return;
    }
    let parts = match &logged.payload {
        Payload::Join(join) => room
            .occupants
            .by_jid(jid)
            .filter(|occupant| occupant.sessions.iter().any(|s| &s.jid == jid && s.join_seq == seq))
            // Part of the original response to the join may have arrived, so tell the client to discard its state.
            .map(|occupant| {
                let limits = join.history.clone().unwrap_or_default();
                room.view().render_join_sequence(occupant, jid, seq, &limits, None, &JoinMode::Reset)
            }),
        Payload::Leave(leave) if leave.unlisting.is_none() => {
            room.view().render_self_unavailable(logged).map(|text| vec![text.to(jid)])
        }
        _ => None,
    };
    for bytes in parts.into_iter().flatten() {
        room.outbox.push(Effect::Out(Output::Send { to: jid.clone(), bytes, seq: Some(seq) }));
    }
}
