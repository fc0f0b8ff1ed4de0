//! Derives a room's `status.pageable`, `status.onCall` and `Paging` condition from the report of its node.

use warren_crds::status::FederatedRoomStatus;
use warren_model::{Body, PagingStatus, Webhook};

use super::Observed;
use crate::build::Verdict;
use crate::conditions::{ConditionStatus, names as n, set};
use crate::reason::Reason;
use crate::validate::sanitise_message;

/// The pods report only on a room that is loaded in memory. Without a report, the status stays as it is.
pub(super) fn set_paging(observed: &Observed<'_>, status: &mut FederatedRoomStatus) {
    let Some(paging) = observed.view.report.as_ref().and_then(|report| report.paging.as_ref()) else { return };
    status.on_call = paging.on_call.as_deref().map(sanitise_message);
    // A room that has just been loaded does not know the number yet.
    let is_counting = paging.pageable.is_none() && declares(observed, |webhook| webhook.urgent.is_some());
    if !is_counting {
        status.pageable = paging.pageable.and_then(|count| i32::try_from(count).ok());
    }
    let (state, reason, message) = match fault(status.pageable, paging) {
        Some((reason, message)) => (ConditionStatus::False, reason, message),
        None if status.pageable.is_some()
            || !is_counting && declares(observed, |webhook| webhook.heartbeat.is_some()) =>
        {
            (ConditionStatus::True, Reason::CanPage, String::new())
        }
        None => return status.conditions.retain(|condition| condition.type_ != n::PAGING),
    };
    set(&mut status.conditions, n::PAGING, (state, reason, &message), observed.generation(), &observed.now);
}

fn declares(observed: &Observed<'_>, is_wanted: impl Fn(&Webhook) -> bool) -> bool {
    let Verdict::Accepted(object) = &observed.item.verdict else { return false };
    matches!(&object.body, Body::Room { config, .. } if config.clients.webhooks.values().any(is_wanted))
}

fn fault(pageable: Option<i32>, paging: &PagingStatus) -> Option<(Reason, String)> {
    if pageable == Some(0) {
        let message = "a critical alert would page nobody; check spec.groups, and ask a member to log in and turn on \
                       notifications";
        return Some((Reason::NobodyToPage, message.to_owned()));
    }
    if paging.missing_heartbeats.is_empty() {
        return None;
    }
    let webhooks = paging.missing_heartbeats.join(", ");
    let message = format!(
        "no heartbeat arrives at the webhook {webhooks}; check that Alertmanager routes that alert to it, and repeats \
         it within heartbeat.timeout"
    );
    Some((Reason::NoHeartbeat, message))
}
