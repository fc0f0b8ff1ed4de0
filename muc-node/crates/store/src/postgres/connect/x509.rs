//! The parts of a certificate that webpki does not expose, or that it cannot read in X.509 v1.

use rustls::pki_types::{SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{CertificateError, Error};
use x509_cert::Version;
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::der::{AnyRef, Decode, Encode, Reader, SliceReader};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, NameConstraints, SubjectAltName};
use x509_cert::spki::AlgorithmIdentifierOwned;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");

pub type Algorithms = [&'static dyn SignatureVerificationAlgorithm];

/// A decoded certificate.
pub struct Certificate<'a> {
    /// The `tbsCertificate` exactly as it was signed.
    signed: &'a [u8],
    decoded: x509_cert::Certificate,
}

fn bad_encoding(_: x509_cert::der::Error) -> Error {
    CertificateError::BadEncoding.into()
}

impl<'a> Certificate<'a> {
    pub fn parse(der: &'a [u8]) -> Result<Self, Error> {
        let signed = AnyRef::from_der(der).and_then(|outer| SliceReader::new(outer.value())?.tlv_bytes());
        Ok(Self { signed: signed.map_err(bad_encoding)?, decoded: Decode::from_der(der).map_err(bad_encoding)? })
    }

    pub fn is_v1(&self) -> bool {
        let tbs = self.decoded.tbs_certificate();
        tbs.version() == Version::V1 && tbs.extensions().is_none()
    }

    pub fn public_key(&self) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
        Ok(self.decoded.tbs_certificate().subject_public_key_info().to_der().map_err(bad_encoding)?.into())
    }

    pub fn check_validity(&self, now: UnixTime) -> Result<(), Error> {
        let validity = self.decoded.tbs_certificate().validity();
        if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
            Err(CertificateError::NotValidYet.into())
        } else if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
            Err(CertificateError::Expired.into())
        } else {
            Ok(())
        }
    }

    /// Whether this certificate's key signed `message` with one of the algorithms.
    pub fn verifies(&self, algorithms: &Algorithms, message: &[u8], signature: &[u8]) -> bool {
        let info = self.decoded.tbs_certificate().subject_public_key_info();
        let Some(key) = info.subject_public_key.as_bytes() else { return false };
        algorithms.iter().any(|algorithm| {
            is_algorithm(&info.algorithm, &algorithm.public_key_alg_id())
                && algorithm.verify_signature(key, message, signature).is_ok()
        })
    }

    pub fn is_signed_by(&self, issuer: &Certificate<'_>, algorithms: &Algorithms) -> bool {
        let tbs = self.decoded.tbs_certificate();
        let named = |algorithm: &_| {
            is_algorithm(tbs.signature(), &SignatureVerificationAlgorithm::signature_alg_id(*algorithm))
        };
        let Some(signature) = self.decoded.signature().as_bytes() else { return false };
        tbs.issuer() == issuer.decoded.tbs_certificate().subject()
            && issuer.verifies(&algorithms.iter().copied().filter(named).collect::<Vec<_>>(), self.signed, signature)
    }

    /// Whether this is a CA that may sign a server's chain with `intermediates` other CAs below it.
    ///
    /// A CA with name constraints or an unknown critical extension does not qualify, because this module does not
    /// evaluate those extensions.
    pub fn may_issue(&self, intermediates: usize) -> bool {
        let tbs = self.decoded.tbs_certificate();
        let (Ok(Some((_, basic))), Ok(usage), Ok(purposes)) = (
            tbs.get_extension::<BasicConstraints>(),
            tbs.get_extension::<KeyUsage>(),
            tbs.get_extension::<ExtendedKeyUsage>(),
        ) else {
            return false;
        };
        let evaluated = [BasicConstraints::OID, KeyUsage::OID, ExtendedKeyUsage::OID];
        basic.ca
            && basic.path_len_constraint.is_none_or(|max| intermediates <= usize::from(max))
            && usage.is_none_or(|(_, usage)| usage.key_cert_sign())
            && purposes.is_none_or(|(_, purposes)| purposes.0.contains(&SERVER_AUTH))
            && !self.has_name_constraints()
            && tbs.extensions().into_iter().flatten().all(|ext| !ext.critical || evaluated.contains(&ext.extn_id))
    }

    pub fn has_name_constraints(&self) -> bool {
        self.decoded.tbs_certificate().extensions().into_iter().flatten().any(|ext| ext.extn_id == NameConstraints::OID)
    }

    /// The names that libpq compares with the host as text. These are the DNS names, and also the common name if the
    /// certificate has no subject alternative name of the same type as the host (IP address or DNS name).
    pub fn text_names(&self, host_is_ip: bool) -> Vec<String> {
        let tbs = self.decoded.tbs_certificate();
        let Ok(alternative) = tbs.get_extension::<SubjectAltName>() else { return Vec::new() };
        let (mut names, mut has_own_kind) = (Vec::new(), false);
        for name in alternative.into_iter().flat_map(|(_, names)| names.0) {
            match name {
                GeneralName::DnsName(name) => {
                    has_own_kind |= !host_is_ip;
                    names.push(name.as_str().to_owned());
                }
                GeneralName::IpAddress(_) => has_own_kind |= host_is_ip,
                _ => {}
            }
        }
        if !has_own_kind {
            let common = tbs.subject().iter().find(|part| part.oid == COMMON_NAME);
            names.extend(common.and_then(|part| str::from_utf8(part.value.value()).ok()).map(str::to_owned));
        }
        names
    }
}

/// Whether `identifier` is the algorithm that rustls describes as `content`. rustls uses the content of the
/// identifier's DER sequence, without the tag and length.
fn is_algorithm(identifier: &AlgorithmIdentifierOwned, content: &[u8]) -> bool {
    identifier.to_der().is_ok_and(|der| AnyRef::from_der(&der).is_ok_and(|sequence| sequence.value() == content))
}
