//! The stored progress of one user's erasure on a room's other sites.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use jid::BareJid;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use warren_federation::{Record, SiteState, SiteStates};
use warren_model::conversation::is_conversation;
use warren_model::{Direction, Flavour, PeeringRow, RecordRow, RoomRows, Row, UnixMs};

use crate::erasure::Erasure;
use crate::federation::conversation::CopyState;
use crate::federation::dispatch;

/// The states that name only the site of `room`.
pub(super) fn only(room: &BareJid, state: SiteState) -> SiteStates {
    [(room.domain().as_str().into(), state)].into()
}

/// Combines reports. The best state of a site counts, because one request that it has confirmed has erased everything.
pub(super) fn merge<'a>(reports: impl IntoIterator<Item = &'a SiteStates>) -> SiteStates {
    let mut merged = SiteStates::new();
    for (site, &state) in reports.into_iter().flatten() {
        merged.entry(site.clone()).and_modify(|known| *known = state.max(*known)).or_insert(state);
    }
    merged
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Task {
    /// Identifies the request on every site.
    pub id: String,
    /// `None` once no site is pending, so that the record does not keep the address.
    pub user: Option<BareJid>,
    /// The ids from the request, until the task is finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub occupant_ids: Vec<Box<str>>,
    /// Later messages are kept, because they may be those of a new account. The clock of the user's site applies.
    pub until: UnixMs,
    pub started_at: UnixMs,
    /// The peer that has asked. `None` on the user's own site.
    pub source: Option<BareJid>,
    /// The state of this room's own log.
    pub own: SiteState,
    /// The last report of each peer, on itself and the sites behind it.
    pub peers: BTreeMap<BareJid, SiteStates>,
}

impl Record for Task {
    const KIND: &str = "erasure";
}

fn hash(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text)[..16])
}

impl Task {
    pub fn new(user: &BareJid, until: UnixMs, source: Option<&BareJid>, now: UnixMs) -> Self {
        Self {
            id: hash(&format!("{user} {}", until.0)),
            user: Some(user.clone()),
            occupant_ids: Vec::new(),
            until,
            started_at: now,
            source: source.cloned(),
            own: if source.is_some() { SiteState::Pending } else { SiteState::Confirmed },
            peers: BTreeMap::new(),
        }
    }

    /// The task for one of the site's own users. It covers more than the `earlier` one whatever the clock shows, and so
    /// has a new id.
    pub fn for_own_user(user: &BareJid, until: UnixMs, earlier: Option<&Self>, now: UnixMs) -> Self {
        let after_earlier = earlier.map_or_default(|earlier| UnixMs(earlier.until.0.saturating_add(1)));
        let mut task = Self::new(user, until.max(after_earlier), None, now);
        task.inherit(earlier);
        task
    }

    /// The key of the record, which has the form of a domain.
    pub fn key(room: &BareJid, user: &BareJid, source: Option<&BareJid>) -> Option<BareJid> {
        BareJid::new(&format!("{}.invalid", hash(&format!("{} {user}", source.unwrap_or(room))))).ok()
    }

    /// Takes over the unconfirmed peers of the task that this one replaces. They may have left the room since.
    pub fn inherit(&mut self, earlier: Option<&Self>) {
        for (peer, sites) in earlier.into_iter().flat_map(|earlier| &earlier.peers) {
            if sites.values().any(|state| *state != SiteState::Confirmed) {
                self.peers.insert(peer.clone(), only(peer, SiteState::Failed));
            }
        }
    }

    /// Adds the peers that may have copies. They are asked only if this room has erased everything, so a site cannot
    /// use this one to erase what another site has contributed.
    pub fn add_peers<'a>(&mut self, peerings: impl IntoIterator<Item = &'a PeeringRow>) {
        for row in peerings.into_iter().filter(|row| Some(&row.peer) != self.source.as_ref()) {
            let is_undetected = row.direction == Direction::Uplink && row.peer_session.is_none();
            let is_asked = self.own == SiteState::Confirmed && (row.flavour == Flavour::Warren || is_undetected);
            let state = if is_asked { SiteState::Pending } else { SiteState::Failed };
            self.peers.insert(row.peer.clone(), only(&row.peer, state));
        }
    }

    /// Like [`Self::add_peers`], for [`CopyState::history_copies`].
    pub fn add_history_copies<'a>(&mut self, copies: impl Iterator<Item = &'a BareJid>) {
        let state = if self.own == SiteState::Confirmed { SiteState::Pending } else { SiteState::Failed };
        for copy in copies.filter(|copy| Some(*copy) != self.source.as_ref()) {
            self.peers.insert(copy.clone(), only(copy, state));
        }
    }

    pub fn awaits(&self, peer: &BareJid) -> bool {
        self.peers.get(peer).is_some_and(|sites| sites.values().any(|state| *state == SiteState::Pending))
    }

    pub fn is_open(&self) -> bool {
        self.own == SiteState::Pending || self.peers.keys().any(|peer| self.awaits(peer))
    }

    pub fn give_up_on(&mut self, peer: &BareJid) {
        for state in self.peers.get_mut(peer).into_iter().flat_map(SiteStates::values_mut) {
            if *state == SiteState::Pending {
                *state = SiteState::Failed;
            }
        }
    }

    pub fn forget_user_if_finished(&mut self) {
        if !self.is_open() {
            self.user = None;
            self.occupant_ids.clear();
        }
    }
}

/// Whether the erasure of one of the site's own users concerns this room. `is_known` is whether the room had data
/// about the user. If not, other sites may still have what retention has deleted here.
pub(super) fn needs_request(room: &BareJid, earlier: Option<&Task>, is_known: bool) -> bool {
    is_known || earlier.is_some() || !is_conversation(room)
}

fn stored_task(room: &BareJid, records: &[RecordRow], user: &BareJid) -> Option<Task> {
    let key = Task::key(room, user, None)?;
    Task::restore(records).find(|(stored, _)| *stored == key).map(|(_, task)| task)
}

/// The responses of a stored room's other sites to the last erasure of `user`. Empty if they were not asked.
pub fn stored_site_states(rows: &RoomRows, user: &BareJid) -> SiteStates {
    stored_task(&rows.room.jid, &rows.records, user).map_or_default(|task| merge(task.peers.values()))
}

/// The rows that make a stored room ask its other sites to erase a user, who must be one of the site's own users. Empty
/// if no request is needed. `is_known` is whether the room has data about the user that an erasure removes.
pub fn request_rows(rows: &RoomRows, erasure: &Erasure, is_known: bool, now: UnixMs) -> Vec<Row> {
    let user = erasure.user();
    let room = &rows.room.jid;
    let earlier = stored_task(room, &rows.records, user);
    let conversation = CopyState::restore_one(&rows.records).unwrap_or_default();
    let is_shared = !rows.peerings.is_empty() || conversation.history_copies().next().is_some();
    if !is_shared || !needs_request(room, earlier.as_ref(), is_known) {
        return Vec::new();
    }
    let mut task = Task::for_own_user(user, erasure.until(now), earlier.as_ref(), now);
    task.add_peers(&rows.peerings);
    task.add_history_copies(conversation.history_copies());
    task.forget_user_if_finished();
    Task::key(room, user, None).map_or_default(|key| vec![task.to_row(&key), dispatch::awake_row()])
}
