//! The problems of the identity by which paired sites know this one.

use std::time::Duration;

use super::problems::{Finding, Reason};
use crate::link::Link;
use crate::link::s2s::failures::Twin;
use crate::link::s2s::pairing::stored::Stored;

const SAVE_REMEDY: &str = "Run `peer save-identity FILE`. Replace your copy with that file, and also the Secret if \
                           spec.identitySecretRef names one.";
const TWIN_REMEDY: &str = "Stop the site that was replaced or copied. If it is not yours, the key was stolen: see \
                           docs/site-loss.md.";

pub(super) fn diagnose(link: Option<&Link>, now: Duration) -> Vec<Finding> {
    let Some(Link::S2s(streams)) = link else { return Vec::new() };
    let twins = streams.failures().twins(now).map(|(domain, twin)| {
        let message = match twin {
            Twin::Refused => format!("a second site with the identity of {domain} was refused"),
            Twin::OfPeer => format!("two sites seem to take turns with the identity of {domain}"),
            Twin::OfThisSite => format!("{domain} has also connected to another site with this site's identity"),
        };
        Finding::warning(Reason::IdentityInUse, domain, message, TWIN_REMEDY)
    });
    twins.chain(streams.stored_keys().as_deref().and_then(diagnose_saved)).collect()
}

fn diagnose_saved(stored: &Stored) -> Option<Finding> {
    let (name, pin) = match &stored.declared_identity {
        Some(Err(error)) => {
            let message = format!("the identity in spec.identitySecretRef is ignored, because {error}");
            return Some(Finding::warning(Reason::IdentityMismatch, "identity", message, SAVE_REMEDY));
        }
        Some(Ok(pin)) => ("the identity in spec.identitySecretRef", pin),
        None => ("the saved identity", &stored.trust.ledger.saved_key),
    };
    (!pin.is_empty() && *pin != stored.trust.pin()).then(|| {
        let message = format!("{name} lacks the current key, so it cannot rebuild this site");
        Finding::warning(Reason::IdentityOutdated, "identity", message, SAVE_REMEDY)
    })
}
