//! Handles a resource whose current version the pods do not have, because it is refused, paused or held back.
//!
//! The pods normally keep its last valid version. But they must not keep one that has lost its permission, nor any
//! access that the resource no longer grants. If they have no version of a room, its address must stay unused.

use warren_control::{Refusal as NodeRefusal, RoomDeletion};
use warren_model::{Generation, Object, ObjectName};

use crate::apply::{self, Programmed, service_name};
use crate::build::{Details, Item};
use crate::engine::Context;
use crate::error::{ReconcileError, Wait};
use crate::reason::{Reason, Validation};
use crate::removal;
use crate::validate::Refusal;

/// Removes what the pods must not keep for `item`, and reserves the address of a room.
pub async fn maintain(ctx: &Context, item: &Item) -> Result<(), ReconcileError> {
    let restricted = restrict(ctx, item).await;
    maintain_address(ctx, item).await.and(restricted)
}

/// Ends the access that the pods' version of `item` has beyond what its resource and its Secrets grant now.
async fn restrict(ctx: &Context, item: &Item) -> Result<(), ReconcileError> {
    let Some(grants) = &item.grants else { return Ok(()) };
    for (service, uid) in ctx.pods.holders(&item.name) {
        if uid != item.uid || ctx.pods.lacks(&service, &item.name, &uid, Generation(1)) {
            continue;
        }
        let Some(response) = ctx.pods.restrict(&service, &item.name, grants).await else { continue };
        ctx.metrics.record_call("restrict");
        if let Err(failed) = response {
            ctx.metrics.record_failure("restrict");
            tracing::warn!(object = %item.name, %failed, "cannot end the access that an object no longer grants");
            return Err(Wait::Acknowledgement.into());
        }
    }
    Ok(())
}

async fn maintain_address(ctx: &Context, item: &Item) -> Result<(), ReconcileError> {
    let Details::Room { reservation, .. } = &item.details else { return Ok(()) };
    withdraw_unpermitted(ctx, &item.name, reservation.is_some()).await?;
    let (Some(jid), [service]) = (reservation, &item.services[..]) else { return Ok(()) };
    let has_service = ctx.pods.holders(&service_name(service)).iter().any(|(holder, _)| holder == service);
    if has_service && ctx.pods.lacks(service, &item.name, &item.uid, Generation(0)) {
        let object = Object::reservation(item.name.clone(), item.uid.clone(), jid.clone());
        // A rejection means that the address is in use.
        if let Programmed::Pending(wait) = apply::program(ctx, service, &object).await {
            return Err(wait.into());
        }
    }
    Ok(())
}

/// Removes the room `name` from the pods that no longer permit it, without destroying it. `may_reserve` spares a
/// reservation, whose permission the pods may not have received yet.
pub async fn withdraw_unpermitted(ctx: &Context, name: &ObjectName, may_reserve: bool) -> Result<(), ReconcileError> {
    for (service, uid) in ctx.pods.holders(name) {
        let is_reserved = may_reserve && ctx.pods.lacks(&service, name, &uid, Generation(1));
        if !is_reserved && ctx.pods.exceeds_permission(&service, name) {
            tracing::warn!(object = %name, "withdrawing a room that spec.allowedRooms no longer permits");
            if !removal::send(ctx, &service, name, &uid, RoomDeletion::Retain).await {
                return Err(ReconcileError::Removal);
            }
        }
    }
    Ok(())
}

/// Turns the pods' refusal of a room's address into a validation error. Their own message may name another namespace.
pub fn address_conflict(item: &Item, programmed: &Programmed) -> Option<Refusal> {
    let (Details::Room { jid: Some(jid), .. }, Programmed::Rejected(refusal)) = (&item.details, programmed) else {
        return None;
    };
    let is_platform = item.services.iter().any(|(namespace, _)| *namespace == item.name.namespace);
    let message = match &refusal.holder {
        Some((holder, _)) if is_platform || holder.namespace == item.name.namespace => {
            format!("is also declared by {holder}; give one of them another address, or delete it")
        }
        _ => "is in use outside this namespace; choose another address, or ask for an entry in \
              spec.allowedRooms.handovers of the MucService"
            .to_owned(),
    };
    (refusal.reason == NodeRefusal::ADDRESS_TAKEN).then(|| Refusal {
        reason: Reason::Invalid(Validation::JidConflict),
        message: format!("spec.localpart: the address {jid} {message}"),
    })
}
