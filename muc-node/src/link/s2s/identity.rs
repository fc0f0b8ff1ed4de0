//! Checks whether a certificate identifies a domain's XMPP server (RFC 6120 section 13.7.1.2).

use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use warren_stream::dialback::to_ascii;
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{NameConstraints, SubjectAltName};

use super::certificates::algorithms;

/// Bounds the verification work that a remote server can cause with a long chain.
const MAX_INTERMEDIATES: usize = 8;
/// The size limit for certificates that are decoded with `x509_cert`. That crate sorts the parts of a name in quadratic
/// time, so a large certificate could use a lot of CPU time.
const MAX_DECODED_BYTES: usize = 4 << 10;
/// The OID of the `xmppAddr` name in a certificate (RFC 6120 section 13.7.1.4).
const XMPP_ADDR: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.8.5");
/// The OID of the `SRVName` name in a certificate (RFC 4985).
const SRV_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.8.7");

/// Whether `chain` leads to one of `roots`, and its leaf names `domain` as a DNS name, `SRVName` or `xmppAddr`.
pub(super) fn is_valid_for(roots: &RootCertStore, chain: &[CertificateDer<'_>], domain: &str) -> bool {
    let Some((leaf, intermediates)) =
        chain.split_first().filter(|(_, intermediates)| intermediates.len() <= MAX_INTERMEDIATES)
    else {
        return false;
    };
    let Ok(parsed) = ParsedCertificate::try_from(leaf) else { return false };
    let is_signed = |roots: &RootCertStore| {
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, UnixTime::now(), algorithms().all)
            .is_ok()
    };
    if has_dns_name(&parsed, domain) {
        return is_signed(roots);
    }
    // The leaf has no matching DNS name, so try the XMPP-specific names (`SRVName` and `xmppAddr`). Name constraints
    // restrict only DNS names, so a constrained CA could issue XMPP names for any domain. Accept them only from
    // unconstrained CAs.
    let unconstrained_roots = || roots.roots.iter().filter(|root| root.name_constraints.is_none()).cloned().collect();
    chain.iter().all(|certificate| certificate.len() <= MAX_DECODED_BYTES)
        && is_signed(&unconstrained_roots())
        && has_xmpp_name(leaf, domain)
        && intermediates.iter().all(|other| is_unconstrained(other))
}

/// Whether this node's own certificate names `domain`, whichever CA issued it.
pub(crate) fn names_domain(leaf: &CertificateDer<'_>, domain: &str) -> bool {
    ParsedCertificate::try_from(leaf).is_ok_and(|parsed| has_dns_name(&parsed, domain)) || has_xmpp_name(leaf, domain)
}

fn has_dns_name(certificate: &ParsedCertificate<'_>, domain: &str) -> bool {
    ServerName::try_from(to_ascii(domain)).is_ok_and(|name| verify_server_name(certificate, &name).is_ok())
}

fn has_xmpp_name(certificate: &[u8], domain: &str) -> bool {
    let names =
        Certificate::from_der(certificate).and_then(|leaf| leaf.tbs_certificate().get_extension::<SubjectAltName>());
    let Ok(Some((_critical, SubjectAltName(names)))) = names else { return false };
    let ascii = to_ascii(domain);
    names.iter().any(|name| {
        let GeneralName::OtherName(name) = name else { return false };
        let is = |expected: &str| name.value.value().eq_ignore_ascii_case(expected.as_bytes());
        match name.type_id {
            XMPP_ADDR => is(domain) || is(&ascii),
            SRV_NAME => is(&format!("_xmpp-server.{ascii}")) || is(&format!("_xmpps-server.{ascii}")),
            _ => false,
        }
    })
}

fn is_unconstrained(authority: &[u8]) -> bool {
    matches!(
        Certificate::from_der(authority).and_then(|it| it.tbs_certificate().get_extension::<NameConstraints>()),
        Ok(None)
    )
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, GeneralSubtree, IsCa, Issuer, KeyPair, SanType};

    use super::*;

    /// Builds a root CA and a chain with one intermediate CA. The two flags in `constrained` restrict the root and the
    /// intermediate CA, respectively, to signing for `own.lit`.
    fn build_chain(name: SanType, constrained: [bool; 2]) -> (RootCertStore, [CertificateDer<'static>; 2]) {
        let authority = |n: usize| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, format!("authority {n}"));
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            let permitted_subtrees = vec![GeneralSubtree::DnsName("own.lit".to_owned())];
            params.name_constraints =
                constrained[n].then_some(rcgen::NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
            (params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        };
        let ((root, root_key), (middle, middle_key)) = (authority(0), authority(1));
        let mut roots = RootCertStore::empty();
        roots.add(root.self_signed(&root_key).unwrap().into()).unwrap();
        let second = middle.signed_by(&middle_key, &Issuer::new(root, root_key)).unwrap();
        let mut leaf = CertificateParams::default();
        leaf.subject_alt_names = vec![name];
        let leaf = leaf
            .signed_by(
                &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
                &Issuer::new(middle, middle_key),
            )
            .unwrap();
        (roots, [leaf.into(), second.into()])
    }

    fn other_name(kind: ObjectIdentifier, name: &str) -> SanType {
        SanType::OtherName((kind.arcs().map(u64::from).collect(), name.into()))
    }

    #[test]
    fn xmpp_names_match_only_their_domain_and_service() {
        for (kind, name, is_valid) in [
            (XMPP_ADDR, "münchen.lit", true),
            (SRV_NAME, "_xmpp-server.XN--mnchen-3ya.lit", true),
            (SRV_NAME, "_xmpps-server.xn--mnchen-3ya.lit", true),
            (SRV_NAME, "_xmpp-client.xn--mnchen-3ya.lit", false),
            (SRV_NAME, "xn--mnchen-3ya.lit", false),
            (XMPP_ADDR, "ludwig@münchen.lit", false),
            (XMPP_ADDR, "münchen.lit\0.evil.lit", false),
            (XMPP_ADDR, "*.lit", false),
        ] {
            let (roots, chain) = build_chain(other_name(kind, name), [false; 2]);
            assert_eq!(is_valid_for(&roots, &chain, "münchen.lit"), is_valid, "{name}");
            let (other_roots, _) = build_chain(other_name(kind, name), [false; 2]);
            assert!(
                !is_valid_for(&other_roots, &chain, "münchen.lit") && !is_valid_for(&roots, &chain, "other.lit"),
                "{name}"
            );
        }
    }

    #[test]
    fn a_large_certificate_in_the_chain_is_not_decoded() {
        let (roots, [leaf, middle]) = build_chain(other_name(XMPP_ADDR, "a.lit"), [false; 2]);
        for (bytes, is_valid) in [(10, true), (MAX_DECODED_BYTES, false)] {
            let (_, [unused, _]) = build_chain(other_name(XMPP_ADDR, &"x".repeat(bytes)), [false; 2]);
            assert_eq!(is_valid_for(&roots, &[leaf.clone(), middle.clone(), unused], "a.lit"), is_valid);
        }
    }

    #[test]
    fn name_constraints_cannot_be_bypassed_with_xmpp_names() {
        for constrained in [[true, false], [false, true]] {
            let (roots, chain) = build_chain(other_name(XMPP_ADDR, "victim.lit"), constrained);
            assert!(!is_valid_for(&roots, &chain, "victim.lit"), "{constrained:?}");
            let (roots, chain) = build_chain(SanType::DnsName("own.lit".try_into().unwrap()), constrained);
            assert!(is_valid_for(&roots, &chain, "own.lit"), "{constrained:?}");
        }
    }
}
