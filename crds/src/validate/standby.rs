//! Checks of the fields of a `FederationPeer` that concern a standby hub.

use warren_model::{Endpoint, StandbyRole};

use super::pairing::{is_hub, is_invited};
use super::{ValidationContext, name, namespace};
use crate::peer::{FederationPeer, StandbySpec};
use crate::problem::{Findings, Reason};

/// The space for the standby's domain and addresses in the hub's statement, which has at most 1,024 bytes.
const MAX_STATED_BYTES: usize = 480;

/// Whether this is the hub's FederationPeer for this very site, which has come with those of the ships.
pub(super) fn is_this_site(object: &FederationPeer, context: &ValidationContext<'_>) -> bool {
    let mut services = context.services.in_namespace(namespace(&object.metadata));
    object.spec.standby.is_some() && services.any(|service| service.spec.domain == object.spec.domain)
}

pub(super) fn role(
    object: &FederationPeer,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<StandbyRole> {
    let spec = &object.spec;
    for (field, value) in [("spec.standsBy", spec.stands_by), ("spec.acceptsStandby", spec.accepts_standby)] {
        if value == Some(true) && !is_hub(object) {
            let remedy = "set it in the FederationPeer that `peer join` has written";
            finding.refuse(field, Reason::InvalidObject, "the peer is not this site's paired hub", remedy);
        }
    }
    if let Some(standby) = &spec.standby {
        check_standby(object, standby, finding);
        check_unique("spec.standby", |peer| peer.spec.standby.is_some(), object, context, finding);
        return Some(StandbyRole::Standby {
            addresses: standby.addresses.iter().map(|at| at.as_str().into()).collect(),
        });
    }
    if spec.stands_by != Some(true) {
        return None;
    }
    if spec.subscribe != Some(true) {
        finding.refuse(
            "spec.standsBy",
            Reason::InvalidObject,
            "a standby must follow the hub's rooms",
            "set subscribe: true",
        );
    }
    check_unique("spec.standsBy", |peer| peer.spec.stands_by == Some(true), object, context, finding);
    Some(StandbyRole::Primary)
}

fn check_standby(object: &FederationPeer, standby: &StandbySpec, finding: &mut Findings) {
    let mut refuse = |field: &str, message: &str, remedy: &str| {
        finding.refuse(field, Reason::InvalidObject, message, remedy);
    };
    if !is_invited(object) {
        refuse("spec.standby", "only an invited site can be a standby", "use `peer invite --standby`");
    }
    if object.spec.offers_rooms == Some(false) {
        refuse("spec.offersRooms", "a standby needs the hub's rooms", "delete offersRooms, or standby");
    }
    for (i, address) in standby.addresses.iter().enumerate().filter(|(_, at)| Endpoint::parse(at).is_none()) {
        refuse(
            &format!("spec.standby.addresses[{i}]"),
            &format!("{address:?} is not a host and a port"),
            "write an address such as standby.example.org:5269 or \"[2001:db8::1]:5269\"",
        );
    }
    if object.spec.domain.len() + standby.addresses.iter().map(String::len).sum::<usize>() > MAX_STATED_BYTES {
        let message = format!("the domain and the addresses have more than {MAX_STATED_BYTES} characters in all");
        refuse("spec.standby.addresses", &message, "list fewer or shorter addresses");
    }
}

/// On Kubernetes, the oldest object keeps the field. A revoked peer has no part any more.
fn check_unique(
    field: &str,
    has_field: fn(&FederationPeer) -> bool,
    object: &FederationPeer,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) {
    let is_revoked =
        |peer: &FederationPeer| peer.spec.auth.as_ref().and_then(|auth| auth.pairing.as_ref()?.revoked) == Some(true);
    let created = &object.metadata.creation_timestamp;
    let own_name = name(&object.metadata);
    for (other_name, other) in context.peers.entries_in(namespace(&object.metadata)) {
        let is_older = created.is_some() && (created, own_name) < (&other.metadata.creation_timestamp, other_name);
        if other_name != own_name && !is_older && has_field(other) && !is_revoked(other) && !is_revoked(object) {
            let message = format!("only one peer may have this field, and FederationPeer {other_name} has it too");
            finding.refuse(field, Reason::InvalidObject, message, "delete it in one of them");
            return;
        }
    }
}
