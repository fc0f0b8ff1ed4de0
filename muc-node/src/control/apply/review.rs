//! Finds the steps of a plan that would destroy or expose a room by accident.

use std::collections::BTreeMap;

use anyhow::bail;
use jid::BareJid;
use warren_control::Change;
use warren_model::{Address, ObjectName};
use warren_node::RoomReview;
use warren_store::{Reader, StoreError};

use super::{Action, Plan};

/// The errors and warnings that a review of a [`Plan`] has found.
#[derive(Debug, Default)]
pub struct Review {
    /// The problems that prevent the whole plan from being applied.
    pub errors: Vec<String>,
    /// Consequences of the plan that the administrator should know about. The node logs the same warnings when it
    /// applies the plan.
    pub warnings: Vec<String>,
}

impl Review {
    /// Compares `plan` with the rooms in `store`. Blocks.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn of(plan: &Plan, store: &mut dyn Reader) -> Result<Self, StoreError> {
        let mut review = Self::of_removals(plan);
        review.errors.extend(plan.unstated.iter().map(|(name, change)| format!("{name}: {change}")));
        for step in &plan.steps {
            let Change::Apply(object) = &step.change else { continue };
            let Some(query) = RoomReview::query(object) else { continue };
            let room = RoomReview::of(object, &store.read(&query)?, &plan.result);
            review.errors.extend(room.taken.map(|refusal| refusal.message));
            review.errors.extend(room.refused.iter().map(|change| format!("{}: {change}", object.name)));
            review.warnings.extend(room.warnings.iter().map(|warning| format!("{}: {warning}", object.name)));
        }
        Ok(review)
    }

    fn of_removals(plan: &Plan) -> Self {
        let mut review = Self::default();
        let applied = plan.steps.iter().filter_map(|step| match &step.change {
            Change::Apply(object) | Change::Replace { object, .. } => Some((Address::of(object), &object.name)),
            Change::Remove { .. } => None,
        });
        let applied: BTreeMap<_, _> = applied.collect();
        for step in &plan.steps {
            if let Action::Destroy(room) = &step.action {
                let name = step.name();
                let successor = applied.get(&Address::Room(room.clone())).copied();
                let accident = accidental_destruction(plan, name, room, successor);
                review.errors.extend(accident.map(|why| format!("{name}: {room} would be destroyed, {why}")));
            }
        }
        review
    }

    /// Fails if the review has found any errors.
    ///
    /// # Errors
    /// If the plan must not be applied.
    pub fn enforce(self) -> anyhow::Result<()> {
        if !self.errors.is_empty() {
            bail!("the manifests would expose or destroy data, so nothing was applied\n{}", self.errors.join("\n"));
        }
        Ok(())
    }
}

/// Checks whether a plan destroys `room` by mistake. There are three such cases: the room's manifest file was not read,
/// its FederatedRoom was renamed from `name` to `successor`, or the manifests are for another domain. Returns a text
/// with the cause and the remedy.
fn accidental_destruction(
    plan: &Plan,
    name: &ObjectName,
    room: &BareJid,
    successor: Option<&ObjectName>,
) -> Option<String> {
    if let Some(file) = plan.skipped.iter().find(|file| file.may_declare(name)) {
        return Some(format!(
            "because its manifest {} is skipped; move or rename the file so that it is read (--recursive reads \
             subdirectories), or delete the file to destroy the room",
            file.path.display()
        ));
    }
    if let Some(successor) = successor {
        return Some(format!(
            "because the object is renamed to {successor}; to keep the room, first apply the old name with \
             deletionPolicy: Retain; to start afresh, first apply the manifests without either object"
        ));
    }
    let other = plan.service.as_ref().filter(|service| *service.domain != *room.domain().as_str())?;
    Some(format!(
        "because the manifests are for another domain ({}); check --manifests and --store, or first remove the room \
         from the manifests of its own domain",
        other.domain
    ))
}
