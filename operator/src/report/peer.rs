//! The status of a FederationPeer.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::runtime::events::Event;
use warren_crds::FederationPeer;
use warren_model::Body;

use super::common::set_common_conditions;
use super::events::degraded_event;
use super::progress::set_progress;
use super::{Kind, Observed, degraded};
use crate::build::Verdict;
use crate::conditions::{ConditionStatus, get, names as n, set_text, summarise};
use crate::reason::Reason;
use crate::stores::{Cache, Parsed, Stores};

impl Kind for FederationPeer {
    fn store(stores: &Stores) -> &Cache<Parsed<Self>> {
        &stores.peers
    }
    fn conditions(status: &Self::Status) -> &[Condition] {
        &status.conditions
    }

    fn transition_events(_: &Observed<'_>, old: &Self::Status, new: &Self::Status) -> Vec<Event> {
        degraded_event(&old.conditions, &new.conditions).into_iter().collect()
    }

    fn compute_status(observed: &Observed<'_>, old: &Self::Status) -> Self::Status {
        let mut new = old.clone();
        new.observed_generation = Some(observed.generation());
        new.site = observed.site.clone().or(new.site);
        set_common_conditions(observed, &mut new.conditions);
        set_degraded(observed, &mut new.conditions);
        summarise(&mut new.conditions, &[n::ACCEPTED, n::PROGRAMMED], observed.generation(), &observed.now);
        set_progress(observed, &mut new.conditions);
        new
    }
}

/// Sets `Degraded` from the problems that the nodes report about the peer's domain. An existing condition stays
/// unchanged until the nodes have responded, and while the peer is not accepted.
fn set_degraded(observed: &Observed<'_>, conditions: &mut Vec<Condition>) {
    let domain = match &observed.item.verdict {
        Verdict::Accepted(object) if let Body::Peer(peer) = &object.body => Some(&*peer.domain),
        _ => None,
    };
    if domain.and(observed.problems.as_ref()).is_none() && get(conditions, n::DEGRADED).is_some() {
        return;
    }
    let about_peer = observed.problems.iter().flatten().filter(|problem| Some(problem.subject.as_str()) == domain);
    let problems = degraded::most_severe(about_peer.cloned().collect());
    let (status, reason, message) = match degraded::cause(&problems) {
        Some((reason, message)) => (ConditionStatus::True, reason, message),
        None => (ConditionStatus::False, Reason::AsExpected.as_str(), String::new()),
    };
    set_text(conditions, n::DEGRADED, (status, reason, &message), observed.generation(), &observed.now);
}
