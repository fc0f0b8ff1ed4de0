//! Checks of `spec.auth.pairing` of a `FederationPeer`, and of the saved identity of a `MucService`.

use warren_model::{AuthMethod, Endpoint, Pairing, PairingPolicy, PairingRole, PeerStreams, SavedIdentity, UnixMs};
use warren_pairing::{Identity, code_seed, pin};

use super::{ValidationContext, name, namespace};
use crate::k8s::Time;
use crate::pairing::overlap;
use crate::peer::{FederationPeer, FlavourSpec, PairingDeletionPolicy, PairingSpec, PeerAuth};
use crate::problem::{Findings, Reason};
use crate::service::MucService;

/// Returns the stream settings of a paired peer.
pub(super) fn streams(
    object: &FederationPeer,
    auth: &PeerAuth,
    endpoints: Vec<Endpoint>,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> PeerStreams {
    let mut refuse = |field: &str, message: &str, remedy: &str| {
        finding.refuse(field, Reason::InvalidObject, message, remedy);
    };
    if auth.mechanism.is_some() || auth.ca_bundle_ref.is_some() || !auth.pinned_sha256.is_empty() {
        let remedy = "delete mechanism, caBundleRef and pinnedSha256";
        refuse("spec.auth", "a paired peer authenticates only with its site key", remedy);
    }
    if !matches!(object.spec.flavour, FlavourSpec::Auto | FlavourSpec::Warren) {
        refuse("spec.flavour", "only Warren sites can pair", "delete flavour, or auth.pairing");
    }
    if is_invited(object) && object.spec.vouch.any == Some(true) {
        refuse("spec.vouch.any", "an invited site may relay only its own users", "list their domains in vouch.domains");
    }
    if is_invited(object) && !endpoints.is_empty() {
        refuse("spec.endpoints", "a hub never connects to a site that it has invited", "delete endpoints");
    }
    PeerStreams {
        endpoints,
        // Rules out dialback. No certificate authenticates a paired peer either.
        proof: AuthMethod::Certificate,
        require_tls: true,
        pairing: pairing(object, context, finding),
        ..PeerStreams::default()
    }
}

fn pairing(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) -> Option<Pairing> {
    let spec = spec(object)?;
    if !is_invited(object) && (spec.deletion_policy.is_some() || spec.rebuild_id.is_some()) {
        let message = "deletionPolicy and rebuildId apply only on the hub";
        finding.refuse("spec.auth.pairing", Reason::InvalidObject, message, "set them in the hub's FederationPeer");
    }
    let policy = PairingPolicy {
        is_retained: spec.deletion_policy == Some(PairingDeletionPolicy::Retain),
        is_revoked: spec.revoked == Some(true),
        rebuild_id: spec.rebuild_id.clone(),
    };
    match spec {
        PairingSpec {
            code_sha256: Some(code),
            expires: Some(Time(time)),
            hub_key_sha256: None,
            secret_ref: None,
            ..
        } => {
            let expires = UnixMs(u64::try_from(time.as_millisecond()).unwrap_or_default());
            Some(Pairing { code: code.as_str().into(), role: PairingRole::Invited { expires }, policy })
        }
        PairingSpec {
            code_sha256: None, expires: None, hub_key_sha256: Some(key), secret_ref: Some(secret), ..
        } => {
            let field = "spec.auth.pairing.secretRef";
            let code_seed = code_seed(&context.secrets.resolve(namespace(&object.metadata), field, secret, finding)?);
            let code = pin(&code_seed).into();
            Some(Pairing { code, role: PairingRole::Hub { key: key.as_str().into(), code_seed }, policy })
        }
        _ => {
            finding.refuse(
                "spec.auth.pairing",
                Reason::InvalidObject,
                "either codeSha256 and expires, or hubKeySha256 and secretRef are needed",
                "use the manifests that `peer invite --print` or `peer join --print` prints",
            );
            None
        }
    }
}

/// Resolves `spec.identitySecretRef`.
pub(super) fn identity(
    object: &MucService,
    context: &ValidationContext<'_>,
    finding: &mut Findings,
) -> Option<SavedIdentity> {
    const FIELD: &str = "spec.identitySecretRef";
    let reference = object.spec.identity_secret_ref.as_ref()?;
    let text = Identity::file_text(context.secrets.find(namespace(&object.metadata), FIELD, reference, finding)?);
    if let Err(error) = Identity::parse(&text, &object.spec.domain) {
        let message = format!("the Secret {} cannot be used: {error}", reference.name);
        finding.refuse(
            FIELD,
            Reason::InvalidObject,
            message,
            "use the file that `peer save-identity` wrote for this site",
        );
    }
    Some(SavedIdentity(text.into_owned()))
}

/// Refuses a peer that shares a user domain with another one, if either is an invited site. On Kubernetes, the older
/// object keeps the domain. This site's own hub is exempt, because it relays the whole fleet.
pub(super) fn check_overlap(object: &FederationPeer, context: &ValidationContext<'_>, finding: &mut Findings) {
    let created = &object.metadata.creation_timestamp;
    let own_name = name(&object.metadata);
    for (other_name, other) in context.peers.entries_in(namespace(&object.metadata)) {
        let is_older = created.is_some() && (created, own_name) < (&other.metadata.creation_timestamp, other_name);
        if other_name == own_name || is_older || !(is_invited(object) || is_invited(other)) {
            continue;
        }
        if let Some(domain) = overlap(user_domains(object), user_domains(other)) {
            finding.refuse(
                "spec.vouch.domains",
                Reason::InvalidObject,
                format!("{domain} overlaps with the users of FederationPeer {other_name}"),
                "give each paired site user domains that no other peer vouches for",
            );
            return;
        }
    }
}

fn user_domains(peer: &FederationPeer) -> &[String] {
    if is_hub(peer) { &[] } else { peer.spec.vouch.domains.as_deref().unwrap_or_default() }
}

fn spec(peer: &FederationPeer) -> Option<&PairingSpec> {
    peer.spec.auth.as_ref()?.pairing.as_ref()
}

pub(super) fn is_hub(peer: &FederationPeer) -> bool {
    spec(peer).is_some() && !is_invited(peer)
}

pub(super) fn is_invited(peer: &FederationPeer) -> bool {
    spec(peer).is_some_and(|pairing| pairing.code_sha256.is_some())
}
