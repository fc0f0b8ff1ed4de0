//! The status of a MucService.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::runtime::events::Event;
use warren_crds::MucService;

use super::common::{explain_unreachable, not_connected_message, set_common_conditions};
use super::events::{database_changed_event, problem_events};
use super::progress::set_progress;
use super::{Kind, Observed, degraded, store};
use crate::build::{Details, Verdict};
use crate::conditions::{ConditionStatus, get, names as n, set, set_text, summarise};
use crate::pods::UNAVAILABLE_AFTER;
use crate::reason::{Reason, Validation};
use crate::rollout::{HELD_BACK, Rollout};
use crate::stores::{Cache, Parsed, Stores};

impl Kind for MucService {
    fn store(stores: &Stores) -> &Cache<Parsed<Self>> {
        &stores.services
    }
    fn conditions(status: &Self::Status) -> &[Condition] {
        &status.conditions
    }

    fn transition_events(_: &Observed<'_>, old: &Self::Status, new: &Self::Status) -> Vec<Event> {
        database_changed_event(old, new).into_iter().chain(problem_events(&old.problems, &new.problems)).collect()
    }

    fn compute_status(observed: &Observed<'_>, old: &Self::Status) -> Self::Status {
        let mut new = old.clone();
        let (generation, now) = (observed.generation(), &observed.now);
        new.observed_generation = Some(generation);
        new.gateway = observed.gateway.cloned();
        set_common_conditions(observed, &mut new.conditions);
        let Details::Service { selector, database, .. } = &observed.item.details else {
            // The object has failed to deserialise.
            summarise(&mut new.conditions, &[n::ACCEPTED], generation, now);
            set_progress(observed, &mut new.conditions);
            return new;
        };
        new.rooms = Some(observed.room_counts.clone());
        if let Some(copies) = observed.copies {
            new.copies = i32::try_from(copies).ok().filter(|copies| *copies > 0);
            new.recovery.clone_from(&observed.recovery);
        }
        new.selector.clone_from(selector);
        if database.is_some() && matches!(observed.item.verdict, Verdict::Accepted(_)) {
            new.database.clone_from(database);
        }
        new.store_id = store::expected_id(observed, old);
        if let Some([all, ready, updated]) = observed.replicas {
            (new.replicas, new.ready_replicas, new.updated_replicas) = (Some(all), Some(ready), Some(updated));
        }
        let conditions = &mut new.conditions;
        if observed.view.reachable && observed.connectivity.connected {
            set(conditions, n::AVAILABLE, (ConditionStatus::True, Reason::Connected, ""), generation, now);
        } else if observed.view.reachable {
            set(
                conditions,
                n::AVAILABLE,
                (ConditionStatus::False, Reason::NotConnected, &not_connected_message(&observed.connectivity)),
                generation,
                now,
            );
        } else if observed.connectivity.other_protocol.is_some() {
            let (reason, message) = explain_unreachable(observed);
            set(conditions, n::AVAILABLE, (ConditionStatus::Unknown, reason, &message), generation, now);
        } else if observed.view.unreachable_for >= UNAVAILABLE_AFTER || get(conditions, n::AVAILABLE).is_none() {
            let (reason, message) = explain_unreachable(observed);
            set(conditions, n::AVAILABLE, (ConditionStatus::False, reason, &message), generation, now);
        }
        // `Degraded` is independent of `Available`, because some pods may serve while others cannot start.
        new.problems = degraded::service_problems(observed, old);
        let (status, reason, message) = match degraded::cause(&new.problems) {
            Some((reason, message)) => (ConditionStatus::True, reason, message),
            None if observed.rollout == Rollout::HeldBack => {
                (ConditionStatus::True, Validation::AuthUndecided.as_str(), HELD_BACK.to_owned())
            }
            None if observed.rollout == Rollout::AwaitingTurn => {
                let message = "waiting for other services to roll out the new release";
                (ConditionStatus::False, Reason::AwaitingTurn.as_str(), message.to_owned())
            }
            None => (ConditionStatus::False, Reason::AsExpected.as_str(), String::new()),
        };
        set_text(conditions, n::DEGRADED, (status, reason, &message), generation, now);
        summarise(conditions, &[n::ACCEPTED, n::PROGRAMMED, n::AVAILABLE], generation, now);
        set_progress(observed, conditions);
        new
    }
}
