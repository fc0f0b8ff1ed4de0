//! Compares a room's declaration (its FederatedRoom object) with the stored room before the declaration is accepted.
//! This prevents an omitted field from silently widening access.
//!
//! The leader node runs this check for every change. The code that loads a directory of manifests also runs it in
//! advance, so that it applies either all manifests or none.

use std::collections::VecDeque;

use jid::BareJid;
use warren_control::{Change, Refusal, Registry};
use warren_model::defaults::UnstatedChange;
use warren_model::{
    Affiliation, Body, LoadLimits, Object, PeerRooms, Query, QueryResult, RecordRow, RemoteMembers, RoomConfig,
    RoomRows, Seq,
};
use warren_room::{ReadId, stored_config};

use super::calls::Caller;
use super::claim;
use crate::Request;
use crate::io::REVIEW_READ_IDS;

/// Maximum number of rooms that are read from the store at once to check configuration changes. The limit keeps a large
/// set of changes from delaying the loading of other rooms.
const MAX_CONCURRENT_READS: usize = 32;
/// Maximum number of addresses listed in one warning or report.
pub(super) const MAX_LISTED_ADDRESSES: usize = 20;

/// What applying a FederatedRoom object (the room's declaration) would do to an existing room.
#[derive(Debug, Default)]
pub struct RoomReview {
    /// Set if the room belongs to somebody else. The other fields are then empty, because they would describe it.
    pub taken: Option<Refusal>,
    /// The other reasons to refuse the declaration.
    pub refused: Vec<UnstatedChange>,
    /// Consequences that the administrator should know about.
    pub warnings: Vec<String>,
    /// Whether the room must be loaded now, so that it applies the declaration at once instead of on its next use.
    /// There are three reasons for this:
    ///
    /// - Later declarations must be compared with the updated settings.
    /// - The room's status must show whether the room still has owners that the declaration does not list.
    /// - A tenant's room must record its namespace.
    pub needs_loading: bool,
}

impl RoomReview {
    /// The query whose result [`Self::of`] needs. `None` if the object is not a room.
    pub fn query(object: &Object) -> Option<Query> {
        let Body::Room { jid, .. } = &object.body else { return None };
        Some(Query::Room { jid: jid.clone(), limits: LoadLimits { messages: 0, bytes: 0, keys: 0 } })
    }

    /// Compares a room's new configuration `object` with `stored`, the result of [`Self::query`]. `registry` supplies
    /// the configured peers.
    pub fn of(object: &Object, stored: &QueryResult, registry: &Registry) -> Self {
        let mut review = Self { taken: claim::refusal(object, stored), ..Self::default() };
        if review.taken.is_some() {
            return review;
        }
        let (Body::Room { jid, config, .. }, QueryResult::Room { rows, object: previous, .. }) = (&object.body, stored)
        else {
            return review;
        };
        if object.is_restricted() {
            // The room must be loaded, so that it tells other sites about the members whom it has lost.
            return Self { needs_loading: rows.is_some(), ..review };
        }
        let previous = previous.as_deref().and_then(|previous| match &previous.body {
            Body::Room { config, .. } if !previous.is_reservation() => Some(config),
            _ => None,
        });
        let room = rows.as_ref().and_then(|rows| stored_config(&rows.room.config));
        // A room applies its configuration object only when it is loaded, so the stored settings may not reflect the
        // `previous` version of the object yet. Combine the two to get the current settings.
        let current = match (&room, previous) {
            (Some(room), Some(previous)) => room.with_declaration(previous),
            (Some(only), None) | (None, Some(only)) => only.clone(),
            (None, None) => return review,
        };
        review.refused = current.unstated_changes(config);
        if previous.is_some_and(|previous| {
            RoomConfig { unset: config.unset, claim: config.claim, retention: config.retention, ..previous.clone() }
                == *config
        }) {
            // The manifest equals the stored one, so it has been accepted before. Turn the refusals into warnings,
            // because a refusal would stop the node from starting.
            review.warnings.extend(review.refused.drain(..).map(|change| kept_setting(jid.as_str(), &change)));
        }
        if config.unset.remote_members
            && rows.as_deref().zip(previous).is_some_and(|(rows, previous)| trusts_peers_implicitly(rows, previous))
        {
            review.refused.push(UnstatedChange {
                field: "spec.federation.remoteMembers",
                effect: "the room would stop leaving its peers' users to their own sites, and could refuse their messages",
                remedy: "set it to TrustPeer to keep the current setting, or to Listed to confirm the change".to_owned(),
            });
        }
        let becomes_shareable =
            current.owners.user_created.is_some() && !current.is_retained() && config.usage.is_none();
        if becomes_shareable && config.unset.federation && shares_declared_rooms(registry) {
            review.refused.push(UnstatedChange {
                field: "spec.federation",
                effect: "a FederationPeer that admits all declared rooms could join the room",
                remedy: "set it to {} to confirm the change, or list the shared rooms in the FederationPeer".to_owned(),
            });
        }
        let adopted = rows.as_deref().filter(|rows| rows.room.object_uid != object.uid);
        review.warnings.extend(adopted.into_iter().flat_map(|rows| undeclared_staff(rows, config)));
        review.warnings.extend(rows.as_deref().and_then(|rows| lifted_bans(rows, config)));
        let mut affiliations = rows.iter().flat_map(|rows| &rows.affiliations);
        let has_undeclared_owner = affiliations.any(|row| row.value == Affiliation::Owner && !row.managed);
        let lacks_namespace = !config.claim.is_any()
            && rows.as_deref().is_some_and(|rows| claim::recorded_namespace(rows) != Some(&object.name.namespace));
        review.needs_loading = adopted.is_some()
            || lacks_namespace
            || has_undeclared_owner
            || room.is_some_and(|room| room.is_relaxed_by(config));
        review
    }

    /// The refusal to return to the caller, if the review found a reason for one.
    pub(super) fn refusal(&self, object: &Object) -> Option<Refusal> {
        if self.taken.is_some() {
            return self.taken.clone();
        }
        refuse_unstated(&format!("{}: the room already exists.", object.name), &self.refused)
    }
}

pub(super) fn refuse_unstated(subject: &str, changes: &[UnstatedChange]) -> Option<Refusal> {
    let field = changes.first()?.field.to_owned();
    let changes: Vec<_> = changes.iter().map(ToString::to_string).collect();
    let message = format!("{subject} {}", changes.join(". "));
    Some(Refusal { reason: "UnstatedChange".to_owned(), message, field, holder: None })
}

/// Whether a room may trust its peers although no manifest has said so. The migration of a room with short ids states
/// `TrustPeer`, and `check` also reads stores that have not had it.
fn trusts_peers_implicitly(rows: &RoomRows, declaration: &RoomConfig) -> bool {
    let federation = declaration.federation.as_ref();
    let is_federated = federation.is_some() || !rows.peerings.is_empty();
    let is_listed = federation.and_then(|it| it.remote_members) == Some(RemoteMembers::Listed);
    rows.legacy_head > Seq(0) && is_federated && !is_listed && !declaration.unset.remote_members
}

/// If `object` omits a setting, an existing room may keep its current value instead of taking the default. Logs a
/// warning for each such setting.
pub(crate) fn log_kept_settings(rows: &RoomRows, object: &Object) {
    let Body::Room { jid, config, .. } = &object.body else { return };
    if rows.room.object_uid == object.uid && rows.room.generation == object.generation.0 {
        return;
    }
    let Some(room) = stored_config(&rows.room.config) else { return };
    for change in room.with_declaration(config).unstated_changes(config) {
        tracing::warn!(object = %object.name, "{}", kept_setting(jid.as_str(), &change));
    }
}

fn kept_setting(room: &str, change: &UnstatedChange) -> String {
    format!("{room} keeps its current setting instead of the default of {}; {}", change.field, change.remedy)
}

fn shares_declared_rooms(registry: &Registry) -> bool {
    registry.peers().any(|peer| peer.rooms == PeerRooms::All)
}

/// Builds a warning that names the bans which a command or a client has set, and which `declared` lifts.
fn lifted_bans(rows: &RoomRows, declared: &RoomConfig) -> Option<String> {
    let bans = rows.affiliations.iter().filter(|row| row.value == Affiliation::Outcast && !row.managed);
    let is_dismissed = |jid: &BareJid| {
        let key = format!("{} {jid}", RecordRow::DISMISSAL);
        !declared.affiliations_authoritative && rows.records.iter().any(|record| *record.key == key)
    };
    let is_lifted = |jid: &&BareJid| match declared.affiliations.get(*jid) {
        Some(listed) => *listed != Affiliation::Outcast && !is_dismissed(jid),
        None => declared.affiliations_authoritative,
    };
    let lifted: Vec<_> = bans.map(|row| &row.jid).filter(is_lifted).map(|jid| jid.as_str()).collect();
    let listed = lifted.get(..MAX_LISTED_ADDRESSES).unwrap_or(&lifted).join(", ");
    (!lifted.is_empty()).then(|| {
        format!(
            "the manifest lifts {} ban(s) in {}: {listed}; to keep a ban, list it as Outcast in spec.affiliations.entries",
            lifted.len(),
            rows.room.jid
        )
    })
}

/// Builds warnings for an existing room that a FederatedRoom object starts to manage. They name the owners and admins
/// who keep their affiliation although the object does not list them.
fn undeclared_staff(rows: &RoomRows, declared: &RoomConfig) -> Vec<String> {
    let report = |affiliation: Affiliation| {
        let kept = rows.affiliations.iter().filter(|row| {
            row.value == affiliation
                && !row.managed
                && !declared.affiliations_authoritative
                && !declared.affiliations.contains_key(&row.jid)
        });
        let kept: Vec<_> = kept.map(|row| row.jid.as_str()).collect();
        let listed = kept.get(..MAX_LISTED_ADDRESSES).unwrap_or(&kept).join(", ");
        (!kept.is_empty()).then(|| {
            format!(
                "{} already exists and keeps {} undeclared {}(s): {listed}; add them to spec.affiliations.entries, or \
                 set spec.affiliations.policy to Authoritative to remove them",
                rows.room.jid,
                kept.len(),
                affiliation.as_str()
            )
        })
    };
    [Affiliation::Owner, Affiliation::Admin].into_iter().filter_map(report).collect()
}

/// A request to change the configuration, with the stored state of the room that it concerns.
#[derive(Debug)]
pub(super) struct QueuedCall {
    pub(super) caller: Caller,
    pub(super) change: Change,
    /// `None` while the read is pending, and for changes that need none.
    pub(super) stored: Option<Result<QueryResult, String>>,
    read: Read,
}

#[derive(Debug)]
enum Read {
    Needed(Query),
    Pending(ReadId),
    Done,
}

/// Holds configuration changes until the rooms that they concern have been read from the store. Releases them in the
/// order of arrival.
#[derive(Debug, Default)]
pub(super) struct ReviewQueue {
    calls: VecDeque<QueuedCall>,
    reads_issued: u64,
}

impl ReviewQueue {
    pub(super) fn push(&mut self, caller: Caller, change: Change) {
        let read = match &change {
            Change::Apply(object) | Change::Replace { object, .. } => {
                RoomReview::query(object).map_or(Read::Done, Read::Needed)
            }
            Change::Remove { .. } => Read::Done,
        };
        self.calls.push_back(QueuedCall { caller, change, stored: None, read });
    }

    pub(super) fn answer(&mut self, id: ReadId, answer: Result<QueryResult, String>) {
        if let Some(call) = self.calls.iter_mut().find(|call| matches!(call.read, Read::Pending(read) if read == id)) {
            (call.read, call.stored) = (Read::Done, Some(answer));
        }
    }

    /// Removes and returns the first queued change, unless it still needs its room to be read from the store. In that
    /// case, starts the reads for the changes at the front of the queue, and returns `None`.
    pub(super) fn poll(&mut self, requests: &mut Vec<Request>) -> Option<QueuedCall> {
        if matches!(self.calls.front()?.read, Read::Done) {
            return self.calls.pop_front();
        }
        for call in self.calls.iter_mut().take(MAX_CONCURRENT_READS) {
            if let Read::Needed(query) = &call.read {
                let id = ReadId(REVIEW_READ_IDS.start + self.reads_issued);
                self.reads_issued += 1;
                requests.push(Request::Read(id, query.clone()));
                call.read = Read::Pending(id);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use warren_model::{AffiliationRow, RoomId, RoomInstance, RoomRow, Secret};

    use super::*;

    #[test]
    fn warning_names_the_bans_that_a_manifest_lifts() {
        let jid = |text: &str| BareJid::new(text).unwrap();
        let room = RoomRow {
            id: RoomId(1),
            jid: jid("tea@rooms.lit"),
            instance: RoomInstance::default(),
            secret: Secret::default(),
            object_uid: "u".into(),
            generation: 1,
            config: Vec::new(),
            subject_seq: Seq(0),
            low: Seq(0),
            head: Seq(0),
        };
        let bans = ["eve@a.lit", "bob@a.lit"].map(|user| AffiliationRow::new(jid(user), Affiliation::Outcast));
        let rows = RoomRows { affiliations: bans.into(), ..RoomRows::empty(room) };
        for (listed, affiliations_authoritative, expected) in [
            (Affiliation::Outcast, false, None),
            (Affiliation::Member, false, Some("1 ban(s) in tea@rooms.lit: eve@a.lit;")),
            (Affiliation::Outcast, true, Some("1 ban(s) in tea@rooms.lit: bob@a.lit;")),
        ] {
            let affiliations = [(jid("eve@a.lit"), listed)].into();
            let config = RoomConfig { affiliations, affiliations_authoritative, ..RoomConfig::default() };
            match (lifted_bans(&rows, &config), expected) {
                (Some(warning), Some(expected)) => assert!(warning.contains(expected), "{warning}"),
                (warning, expected) => assert_eq!(warning.as_deref(), expected),
            }
        }
    }
}
