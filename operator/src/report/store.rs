//! Detects that the pods of a service use another store than before, for example after the loss of a volume. The nodes
//! cannot detect this, because an empty database looks like a new installation to them.

use warren_crds::status::{MucServiceStatus, ProblemSeverity, ServiceProblem};

use super::Observed;
use crate::ACCEPT_STORE_ANNOTATION;
use crate::build::Details;
use crate::reason::Reason;

/// The subject of the problem.
pub(super) const DATABASE: &str = "database";

/// Computes `status.storeId`: the first identity that the pods reported, until an administrator accepts another.
pub(super) fn expected_id(observed: &Observed<'_>, old: &MucServiceStatus) -> Option<String> {
    let Details::Service { accepted_store, .. } = &observed.item.details else { return None };
    let is_accepted = accepted_store.is_some() && *accepted_store == observed.store_id;
    if is_accepted || old.store_id.is_none() { observed.store_id.clone() } else { old.store_id.clone() }
}

/// Returns a problem if the pods use another store than the expected one.
pub(super) fn replacement(observed: &Observed<'_>, old: &MucServiceStatus) -> Option<ServiceProblem> {
    let Some(actual) = &observed.store_id else {
        return old
            .problems
            .iter()
            .find(|problem| problem.reason == Reason::StoreReplaced.as_str() && problem.subject == DATABASE)
            .cloned();
    };
    let expected = expected_id(observed, old).filter(|expected| expected != actual)?;
    let service = &observed.item.name;
    Some(ServiceProblem {
        reason: Reason::StoreReplaced.to_string(),
        severity: ProblemSeverity::Error,
        subject: DATABASE.to_owned(),
        message: format!(
            "the pods started on an empty or different database, so earlier messages, bans and accounts are missing (the \
             store's identity changed from {expected} to {actual}); restore a backup, or accept the loss with: kubectl \
             annotate mucs {} -n {} --overwrite {ACCEPT_STORE_ANNOTATION}={actual}",
            service.name, service.namespace
        ),
    })
}
