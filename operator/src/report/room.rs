//! The status of a FederatedRoom.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::runtime::events::Event;
use warren_crds::FederatedRoom;

use super::common::{not_connected_message, set_common_conditions};
use super::events::{paging_event, peer_events};
use super::federation::Federation;
use super::paging::set_paging;
use super::progress::set_progress;
use super::{Kind, Observed};
use crate::apply::Programmed;
use crate::build::{Details, Verdict};
use crate::conditions::{ConditionStatus, get, names as n, set, summarise};
use crate::pods::UNHOSTED_AFTER;
use crate::reason::Reason;
use crate::stores::{Cache, Parsed, Stores};

impl Kind for FederatedRoom {
    fn store(stores: &Stores) -> &Cache<Parsed<Self>> {
        &stores.rooms
    }
    fn conditions(status: &Self::Status) -> &[Condition] {
        &status.conditions
    }

    fn transition_events(observed: &Observed<'_>, old: &Self::Status, new: &Self::Status) -> Vec<Event> {
        let mut events = peer_events(observed, old, new);
        events.extend(paging_event(&old.conditions, &new.conditions));
        events
    }

    fn compute_status(observed: &Observed<'_>, old: &Self::Status) -> Self::Status {
        let mut new = old.clone();
        let (generation, now) = (observed.generation(), &observed.now);
        new.observed_generation = Some(generation);
        set_common_conditions(observed, &mut new.conditions);
        let Details::Room { jid, peers, url, .. } = &observed.item.details else { return new };
        if matches!(observed.item.verdict, Verdict::Accepted(_)) {
            new.jid.clone_from(jid);
            new.url.clone_from(url);
        }
        if observed.programmed == Programmed::Yes {
            new.config_version = Some(generation.to_string());
        }
        let conditions = &mut new.conditions;
        let was_hosted = get(conditions, n::HOSTED).is_some_and(|hosted| hosted.status == "True");
        if observed.programmed == Programmed::Yes && observed.connectivity.connected {
            set(conditions, n::HOSTED, (ConditionStatus::True, Reason::Owned, ""), generation, now);
        } else if observed.programmed == Programmed::Yes {
            // A room that was hosted becomes `Hosted=False` only after `UNHOSTED_AFTER`, so that a restart of the XMPP
            // server does not rewrite the status of every room.
            if !was_hosted || observed.connectivity.disconnected_for >= UNHOSTED_AFTER {
                let message = not_connected_message(&observed.connectivity);
                set(conditions, n::HOSTED, (ConditionStatus::False, Reason::NotConnected, &message), generation, now);
            }
        } else if get(conditions, n::HOSTED).is_some()
            && !observed.view.reachable
            && observed.connectivity.other_protocol.is_none()
            && observed.view.unreachable_for >= UNHOSTED_AFTER
        {
            let message = "no pod has responded for a minute";
            set(conditions, n::HOSTED, (ConditionStatus::Unknown, Reason::NoOwner, message), generation, now);
        } else if get(conditions, n::HOSTED).is_none() {
            set(
                conditions,
                n::HOSTED,
                (ConditionStatus::Unknown, Reason::NoOwner, "no pod has received the room yet"),
                generation,
                now,
            );
        }
        if observed.view.reachable || get(conditions, n::FEDERATED).is_none() {
            let peers = [&peers[..], &observed.unlisted_peers].concat();
            let federation = Federation::new(&peers, observed.view.report.as_ref());
            new.peers = federation.peer_statuses(&old.peers, now);
            new.peer_summary = federation.summary();
            let (status, reason, message) = federation.condition();
            set(conditions, n::FEDERATED, (status, reason, &message), generation, now);
        }
        set_undeclared_owners(observed, conditions);
        set_paging(observed, &mut new);
        let conditions = &mut new.conditions;
        let mut order = vec![n::ACCEPTED, n::PROGRAMMED, n::HOSTED];
        if peers.iter().any(|p| p.required) {
            order.push(n::FEDERATED);
        }
        summarise(conditions, &order, generation, now);
        set_progress(observed, conditions);
        new
    }
}

/// Sets or removes the condition `UndeclaredOwners`, which shows that a room has owners that its spec does not list.
/// The pods report these owners only while the room is loaded in memory. The owners of an unloaded room cannot change,
/// so without a report the condition stays as it is.
fn set_undeclared_owners(observed: &Observed<'_>, conditions: &mut Vec<Condition>) {
    let Some(owners) = observed.view.report.as_ref().and_then(|report| report.undeclared_owners.as_ref()) else {
        return;
    };
    if owners.count == 0 {
        return conditions.retain(|c| c.type_ != n::UNDECLARED_OWNERS);
    }
    let unlisted = usize::try_from(owners.count).unwrap_or(usize::MAX).saturating_sub(owners.listed.len());
    let more = if unlisted == 0 { String::new() } else { format!(" and {unlisted} more") };
    let message = format!(
        "the room has owners that the spec does not list: {}{more}; add them to spec.affiliations.entries, or set \
         spec.affiliations.policy to Authoritative to remove them",
        owners.listed.join(", ")
    );
    let condition = (ConditionStatus::True, Reason::OwnersKept, message.as_str());
    set(conditions, n::UNDECLARED_OWNERS, condition, observed.generation(), &observed.now);
}
