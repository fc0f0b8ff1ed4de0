//! Checks of `spec.recovery` of a `MucService`.

use warren_model::RecoveryRequest;

use super::common::{domain, domains};
use super::{ValidationContext, namespace};
use crate::problem::{Findings, Reason};
use crate::service::MucService;

pub(super) fn check(
    object: &MucService,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<RecoveryRequest> {
    let spec = object.spec.recovery.as_ref()?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    if !spec.id.chars().all(is_allowed) {
        finding.refuse(
            "spec.recovery.id",
            Reason::InvalidObject,
            format!("{:?} is not a valid id", spec.id),
            "write only letters, digits, dots, dashes and underscores",
        );
    }
    // Only a warning, because the field outlives a peer that is removed later.
    for (i, name) in spec.trust.iter().enumerate() {
        let mut peers = context.peers.in_namespace(namespace(&object.metadata));
        if !peers.any(|peer| peer.spec.domain == *name) {
            finding.warn(
                format!("spec.recovery.trust[{i}]"),
                Reason::InvalidObject,
                format!("no FederationPeer has the domain {name:?}"),
                "write the peer's spec.domain, or delete the entry",
            );
        }
    }
    if spec.former_hub.as_ref() == Some(&object.spec.domain) {
        finding.refuse(
            "spec.recovery.formerHub",
            Reason::InvalidObject,
            "this is the site's own domain",
            "delete the field, which only a hub with another name needs",
        );
    }
    Some(RecoveryRequest {
        id: spec.id.as_str().into(),
        trust: domains("spec.recovery.trust", &spec.trust, finding),
        former_hub: spec.former_hub.as_ref().and_then(|hub| domain("spec.recovery.formerHub", hub, finding)),
        ..RecoveryRequest::default()
    })
}
