//! Validates a configuration change and tracks its write to the store. The in-memory copy of all configuration objects
//! (the registry) is updated before the commit, so that later changes are checked against this one. If the write fails,
//! the update is rolled back.

use std::collections::BTreeMap;
use std::sync::Arc;

use warren_control::{Applied, Refusal, Registry};
use warren_model::{Body, Object, ObjectName, ObjectSummary, QueryResult, WriteId};
use warren_store::Work;

use super::calls::{Caller, Outcome};
use super::review::{RoomReview, refuse_unstated};
use crate::io::FIRST_NODE_WRITE_ID;

/// A request to change the configuration whose write to the store has not completed.
pub(super) struct PendingCall {
    pub(super) caller: Caller,
    pub(super) applied: Applied,
    pub(super) change: PendingChange,
    /// What the store keeps under the object's name if the write fails.
    before: Option<Box<ObjectSummary>>,
}

/// A configuration change that takes effect when its write is committed.
pub(super) enum PendingChange {
    Apply { object: Box<Object>, predecessor: Option<String>, needs_loading: bool },
    Remove { gone: Arc<ObjectSummary> },
}

impl PendingChange {
    fn name(&self) -> &ObjectName {
        match self {
            Self::Apply { object, .. } => &object.name,
            Self::Remove { gone } => &gone.name,
        }
    }
}

/// The pending store writes of configuration objects.
#[derive(Default)]
pub(super) struct PendingWrites {
    calls: BTreeMap<WriteId, PendingCall>,
    issued: u64,
}

#[expect(clippy::result_large_err, reason = "an outcome is returned once for each call")]
impl PendingWrites {
    /// Validates a new or changed configuration object, and adds it to the in-memory `registry`. Returns the write to
    /// submit, or the final outcome if there is nothing to write. `stored` is the result of [`RoomReview::query`].
    pub(super) fn stage_apply(
        &mut self,
        caller: Caller,
        object: Box<Object>,
        predecessor: Option<String>,
        stored: Option<&QueryResult>,
        domain: &str,
        registry: &mut Registry,
    ) -> Result<Work, Outcome> {
        if let Some(refusal) = check_domain(&object, domain) {
            return Err(Outcome::Refused(refusal));
        }
        if let Some(refusal) = refuse_unstated(&format!("{}:", object.name), &registry.unstated_changes(&object)) {
            return Err(Outcome::Refused(refusal));
        }
        let before = registry.get_by_name(&object.name).cloned().map(Box::new);
        let applied = match &predecessor {
            Some(predecessor) => registry.replace(predecessor, &*object),
            None => registry.apply(&*object),
        };
        let applied = applied.map_err(|refused| Outcome::Refused(refused.into()))?;
        // A pending write of the same content may still fail, so it cannot confirm this call.
        if applied == Applied::Unchanged && !self.names().any(|name| *name == object.name) {
            return Err(Outcome::Done(applied));
        }
        let review = stored.map_or_default(|stored| RoomReview::of(&object, stored, registry));
        if let Some(refusal) = review.refusal(&object) {
            roll_back(registry, &object, before);
            return Err(Outcome::Refused(refusal));
        }
        for warning in &review.warnings {
            tracing::warn!(object = %object.name, "{warning}");
        }
        let change = PendingChange::Apply { object: object.clone(), predecessor, needs_loading: review.needs_loading };
        Ok(Work::Object { write_id: self.insert(PendingCall { caller, applied, change, before }), object })
    }

    /// Removes a configuration object from the in-memory `registry`. Returns the write that deletes it from the store,
    /// or the final outcome if there is no such object.
    pub(super) fn stage_remove(
        &mut self,
        caller: Caller,
        name: ObjectName,
        uid: &str,
        registry: &mut Registry,
    ) -> Result<Work, Outcome> {
        let gone = registry.remove(&name, uid).ok_or_else(|| self.outcome_if_absent(&name))?;
        let before = Some(Box::new(ObjectSummary::clone(&gone)));
        let call = PendingCall { caller, applied: Applied::Changed, change: PendingChange::Remove { gone }, before };
        Ok(Work::ObjectGone { write_id: self.insert(call), name })
    }

    /// The outcome of removing an object that the registry lacks. A pending write may still fail and bring it back.
    pub(super) fn outcome_if_absent(&self, name: &ObjectName) -> Outcome {
        if self.names().any(|pending| pending == name) {
            Outcome::failed("an earlier change of this object is still being stored: try again")
        } else {
            Outcome::Done(Applied::Unchanged)
        }
    }

    /// The names of the objects that are being written or deleted.
    pub(super) fn names(&self) -> impl Iterator<Item = &ObjectName> {
        self.calls.values().map(|call| call.change.name())
    }

    /// Removes and returns the request that caused a write, now that the write is committed.
    pub(super) fn commit(&mut self, write_id: WriteId) -> Option<PendingCall> {
        self.calls.remove(&write_id)
    }

    /// Undoes a change to `registry` after its write has failed. Returns the caller that requested the change.
    pub(super) fn abort(&mut self, write_id: WriteId, registry: &mut Registry) -> Option<Caller> {
        let PendingCall { caller, change, before, .. } = self.calls.remove(&write_id)?;
        // Writes complete in order. If another one for this name is pending, the registry already has its version.
        if let Some(later) = self.calls.values_mut().find(|call| call.change.name() == change.name()) {
            later.before = before;
        } else if let PendingChange::Apply { object, .. } = change {
            roll_back(registry, &object, before);
        } else if let Some(before) = before {
            drop(registry.apply(*before));
        }
        Some(caller)
    }

    fn insert(&mut self, call: PendingCall) -> WriteId {
        self.issued += 1;
        let write_id = WriteId(FIRST_NODE_WRITE_ID + self.issued);
        self.calls.insert(write_id, call);
        write_id
    }
}

/// Refuses an object that belongs to another service, because a node serves exactly one domain.
fn check_domain(object: &Object, served: &str) -> Option<Refusal> {
    let (domain, field) = match &object.body {
        Body::Service(service) => (&*service.domain, "spec.domain"),
        Body::Room { jid, .. } => (jid.domain().as_str(), "spec.serviceRef"),
        Body::Peer(_) => return None,
    };
    (domain != served).then(|| Refusal {
        reason: "OtherService".to_owned(),
        message: format!("{}: this node serves {served}, not {domain}", object.name),
        field: field.to_owned(),
        holder: None,
    })
}

/// Restores the registry entry that `object` replaced.
fn roll_back(registry: &mut Registry, object: &Object, before: Option<Box<ObjectSummary>>) {
    registry.remove(&object.name, &object.uid);
    if let Some(before) = before {
        // The old version was accepted earlier, so it cannot conflict with another object.
        let _ = registry.apply(*before);
    }
}
