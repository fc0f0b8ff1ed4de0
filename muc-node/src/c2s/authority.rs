//! The site's own certificate authority (CA), and the certificate that it issues for clients (`docs/certificates.md`).
//!
//! A node cannot write its configuration, so it renews the certificate in memory. The CA has an RSA key, whose signatures
//! are deterministic. All nodes therefore present the same certificate, also after a restart.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context, ensure};
use aws_lc_rs::digest;
use data_encoding::{BASE64, HEXLOWER, HEXUPPER};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, PKCS_RSA_SHA256, PublicKeyData,
    SerialNumber, date_time_ymd,
};
use sha2::{Digest, Sha256};
use tokio_rustls::rustls::pki_types::CertificateDer;
use warren_tls::{Files, Identity};
use x509_cert::der::{Decode, Encode};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::clock;

/// The name of the CA's key, in the directory of `--c2s-key`.
pub(crate) const KEY_FILE: &str = "ca.key";
const CA_DAYS: i64 = 20 * 365;
/// Each certificate is presented for one period. With the margins, which tolerate wrong clocks, it is valid for less than
/// the 825 days that Apple's systems allow.
const PERIOD_DAYS: i64 = 365;
const DAYS_BEFORE_PERIOD: i64 = 300;
const DAYS_AFTER_PERIOD: i64 = 120;
const PEM_LINE_BYTES: usize = 48;
const SECONDS_PER_DAY: i64 = 86_400;
const CA_NAME_PREFIX: &str = "Warren CA ";
/// The common name may have 64 characters.
const MAX_DOMAIN_CHARS_IN_NAME: usize = 40;

/// The number of days since the Unix epoch.
pub(crate) fn today() -> i64 {
    i64::try_from(clock::wall().0 / 1000).unwrap_or_default() / SECONDS_PER_DAY
}

/// A CA with its key.
pub(crate) struct Authority {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
    first_day: i64,
    last_day: i64,
}

impl Authority {
    /// Creates a CA that can vouch only for `names`, which are host names and IP addresses, and for their subdomains.
    pub fn generate(names: &[String], today: i64) -> anyhow::Result<Self> {
        let key = KeyPair::generate_for(&PKCS_RSA_SHA256)?;
        // The suffix tells a replacement from its predecessor in a device's list of CAs.
        let suffix = HEXLOWER.encode(&Sha256::digest(key.der_bytes())[..2]);
        let domain: String =
            names.iter().take(1).flat_map(|name| name.chars()).take(MAX_DOMAIN_CHARS_IN_NAME).collect();
        let mut params = with_validity(
            &format!("{CA_NAME_PREFIX}{suffix} for {domain}"),
            today - DAYS_BEFORE_PERIOD,
            today + CA_DAYS,
        )?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        params.name_constraints = Some(constraints(names));
        let certificate = params.self_signed(&key)?.der().clone();
        Self::new(certificate, key)
    }

    /// # Errors
    /// If `key` is not that of `certificate`.
    pub fn new(certificate: CertificateDer<'static>, key: KeyPair) -> anyhow::Result<Self> {
        let parsed = parse(&certificate)?.tbs_certificate().clone();
        ensure!(
            parsed.subject_public_key_info().subject_public_key.raw_bytes() == key.der_bytes(),
            "the key is not the CA's"
        );
        let subject: Vec<_> = parsed.subject().iter().collect();
        let [name] = subject[..] else { anyhow::bail!("the CA was not made by muc-node") };
        let params = with_validity(str::from_utf8(name.value.value())?, 0, 0)?;
        let first_day = day_of(parsed.validity().not_before);
        Ok(Self { certificate, issuer: Issuer::new(params, key), first_day, last_day: last_day(&parsed) })
    }

    /// Reads the CA of a chain, if its key lies beside that of the chain. A site with another certificate has none.
    pub fn of_chain(chain: &[CertificateDer<'static>], key_path: &Path) -> Option<Self> {
        let [_, certificate] = chain else { return None };
        let key = fs::read_to_string(Self::key_path(key_path)).ok()?;
        Self::new(certificate.clone(), KeyPair::from_pem(&key).ok()?).ok()
    }

    fn key_path(leaf_key: &Path) -> PathBuf {
        leaf_key.with_file_name(KEY_FILE)
    }

    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// # Errors
    /// If the CA is not valid on this day, or is about to expire.
    pub fn check_validity(&self, today: i64) -> anyhow::Result<()> {
        let date =
            |day: i64| Timestamp::from_second(day * SECONDS_PER_DAY).map(|at| TimeZone::UTC.to_datetime(at).date());
        ensure!(
            (self.first_day..self.last_day - DAYS_AFTER_PERIOD).contains(&today),
            "it is valid from {} to {}, and today is {}",
            date(self.first_day)?,
            date(self.last_day)?,
            date(today)?
        );
        Ok(())
    }

    /// Whether this CA was created for exactly these names.
    pub fn is_for(&self, names: &[String]) -> bool {
        let permitted = |certificate: &[u8]| {
            let constraints =
                parse(certificate).ok()?.tbs_certificate().get_extension::<x509_cert::ext::pkix::NameConstraints>();
            constraints.ok()??.1.to_der().ok()
        };
        let mut params = CertificateParams::default();
        params.name_constraints = Some(constraints(names));
        params.self_signed(self.issuer.key()).is_ok_and(|it| permitted(it.der()) == permitted(&self.certificate))
    }

    /// Issues the certificate for the period that includes `today`.
    pub fn issue(&self, names: &[String], key: &KeyPair, today: i64) -> anyhow::Result<CertificateDer<'static>> {
        let start = today - today.rem_euclid(PERIOD_DAYS);
        // With the CA's end, the certificate's own warnings about its expiry cover the CA.
        let last_day = (start + PERIOD_DAYS + DAYS_AFTER_PERIOD).min(self.last_day);
        let name = names.first().context("the certificate has no name")?;
        let mut params = with_validity(name, (start - DAYS_BEFORE_PERIOD).min(last_day), last_day)?;
        params.subject_alt_names = CertificateParams::new(names)?.subject_alt_names;
        params.use_authority_key_identifier_extension = true;
        // Firefox refuses two certificates of one CA with the same serial number.
        let digest = Sha256::new().chain_update(key.der_bytes()).chain_update(format!("{start} {names:?}")).finalize();
        params.serial_number = Some(SerialNumber::from_slice(&digest[..16]));
        Ok(params.signed_by(key, &self.issuer)?.der().clone())
    }
}

/// The SHA-256 hash of a certificate, in the form that phones show.
pub(crate) fn fingerprint(certificate: &[u8]) -> String {
    Sha256::digest(certificate).iter().map(|byte| HEXUPPER.encode(&[*byte])).collect::<Vec<_>>().join(":")
}

/// The SHA-1 hash of a certificate, which is the only one that Windows shows.
pub(crate) fn thumbprint(certificate: &[u8]) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, certificate).as_ref())
}

pub(crate) fn pem(certificate: &[u8]) -> String {
    let lines: Vec<_> = certificate.chunks(PEM_LINE_BYTES).map(|line| BASE64.encode(line)).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}

/// The host names in a site's certificate. Its CA can also vouch for their subdomains.
pub(crate) fn host_names(certificate: &[u8]) -> Vec<String> {
    let names = parse(certificate).map_or_default(|parsed| names_of(parsed.tbs_certificate()));
    names.into_iter().filter(|name| name.parse::<IpAddr>().is_err()).collect()
}

/// Replaces a certificate of the site's CA whose period has ended. Returns that CA, if the chain is from one.
pub(crate) fn renew(files: &Files, (chain, key, _): &mut Identity, today: i64) -> io::Result<Option<Authority>> {
    let Some(authority) = Authority::of_chain(chain, &files.key) else { return Ok(None) };
    let successor = || -> anyhow::Result<_> {
        let leaf = parse(&chain[0])?.tbs_certificate().clone();
        if today < last_day(&leaf) - DAYS_AFTER_PERIOD {
            return Ok(None);
        }
        authority.issue(&names_of(&leaf), &KeyPair::try_from(&*key)?, today).map(Some)
    };
    let cannot_renew = |error| io::Error::other(format!("cannot renew the certificate with the site's CA: {error:#}"));
    if let Some(successor) = successor().map_err(cannot_renew)? {
        chain[0] = successor;
    }
    Ok(Some(authority))
}

pub(crate) fn is_self_signed(certificate: &[u8]) -> bool {
    parse(certificate).is_ok_and(|parsed| parsed.tbs_certificate().issuer() == parsed.tbs_certificate().subject())
}

/// Whether a CA from [`Authority::generate`] has issued the certificate.
pub(crate) fn is_from_site_ca(certificate: &[u8]) -> bool {
    let prefix = format!("CN={CA_NAME_PREFIX}");
    parse(certificate).is_ok_and(|parsed| parsed.tbs_certificate().issuer().to_string().starts_with(&prefix))
}

fn parse(certificate: &[u8]) -> anyhow::Result<x509_cert::Certificate> {
    x509_cert::Certificate::from_der(certificate).map_err(|error| anyhow::anyhow!("invalid certificate: {error}"))
}

fn last_day(certificate: &x509_cert::TbsCertificate) -> i64 {
    day_of(certificate.validity().not_after)
}

fn day_of(time: x509_cert::time::Time) -> i64 {
    i64::try_from(time.to_unix_duration().as_secs()).unwrap_or(i64::MAX) / SECONDS_PER_DAY
}

fn names_of(certificate: &x509_cert::TbsCertificate) -> Vec<String> {
    let names = certificate.get_extension::<SubjectAltName>().ok().flatten().map_or_default(|(_, names)| names.0);
    let text = |name| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(address) => {
            let bytes = address.as_bytes();
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok().map(|address| address.to_string())
        }
        _ => None,
    };
    names.into_iter().filter_map(text).collect()
}

fn with_validity(common_name: &str, first_day: i64, last_day: i64) -> anyhow::Result<CertificateParams> {
    let date = |day: i64| {
        let date = TimeZone::UTC.to_datetime(Timestamp::from_second(day.max(0) * SECONDS_PER_DAY)?);
        anyhow::Ok(date_time_ymd(date.year().into(), date.month().unsigned_abs(), date.day().unsigned_abs()))
    };
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.not_before = date(first_day)?;
    params.not_after = date(last_day)?;
    Ok(params)
}

/// A kind of name without a constraint is unrestricted (RFC 5280), so a site without an IP address excludes all of them.
fn constraints(names: &[String]) -> NameConstraints {
    let subnet = |address: IpAddr, prefix| GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(address, prefix));
    let permit = |name: &String| match name.parse::<IpAddr>() {
        Ok(address) => subnet(address, if address.is_ipv4() { 32 } else { 128 }),
        Err(_) => GeneralSubtree::DnsName(name.clone()),
    };
    let has_address = names.iter().any(|name| name.parse::<IpAddr>().is_ok());
    let all_addresses = [IpAddr::from([0; 4]), IpAddr::from([0; 16])].map(|address| subnet(address, 0));
    NameConstraints {
        permitted_subtrees: names.iter().map(permit).collect(),
        excluded_subtrees: if has_address { Vec::new() } else { all_addresses.into() },
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio_rustls::rustls::RootCertStore;
    use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
    use tokio_rustls::rustls::crypto::aws_lc_rs;
    use tokio_rustls::rustls::pki_types::{PrivateKeyDer, UnixTime};
    use tokio_rustls::rustls::server::ParsedCertificate;

    use super::*;

    const TODAY: i64 = 21_000;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(ToString::to_string).collect()
    }

    fn is_trusted(authority: &Authority, leaf: &CertificateDer<'_>, day: i64) -> bool {
        let mut roots = RootCertStore::empty();
        roots.add(authority.certificate().clone()).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs((day * SECONDS_PER_DAY + 1).unsigned_abs()));
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(leaf).unwrap(),
            &roots,
            &[],
            now,
            algorithms,
        )
        .is_ok()
    }

    #[test]
    fn ca_vouches_only_for_the_names_of_its_site() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        for own in [names(&["ship.example", "192.0.2.2"]), names(&["ship.example"])] {
            let authority = Authority::generate(&own, TODAY).unwrap();
            let accepts =
                |names: &[String]| is_trusted(&authority, &authority.issue(names, &key, TODAY).unwrap(), TODAY);
            assert!(accepts(&own) && authority.is_for(&own));
            for other in ["bank.example", "myship.example", "192.0.2.3", "2001:db8::1"] {
                let wider = names(&["ship.example", other]);
                assert!(!accepts(&wider) && !authority.is_for(&wider), "{other}");
            }
        }
    }

    #[test]
    fn ca_from_a_wrong_clock_is_recognised() {
        for (created, is_valid) in [(0, false), (TODAY - 3000, true), (TODAY + 200, true), (TODAY + 400, false)] {
            let authority = Authority::generate(&names(&["ship.example"]), created).unwrap();
            assert_eq!(authority.check_validity(TODAY).is_ok(), is_valid, "{created}");
        }
    }

    #[test]
    fn every_node_renews_to_the_same_certificate_long_before_the_expiry() {
        let own = names(&["ship.example", "2001:db8::1"]);
        let authority = Authority::generate(&own, TODAY).unwrap();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let first = authority.issue(&own, &key, TODAY).unwrap();
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(KEY_FILE), authority.key_pem()).unwrap();
        let files = Files { cert: PathBuf::new(), key: directory.path().join("clients.key"), ca: PathBuf::new() };
        let presented = |day| {
            let chain = vec![first.clone(), authority.certificate().clone()];
            let mut identity = (chain, PrivateKeyDer::Pkcs8(key.serialize_der().into()), RootCertStore::empty());
            assert!(renew(&files, &mut identity, day).unwrap().is_some());
            identity.0.remove(0)
        };
        assert_eq!(presented(0), first, "a clock that was never set changes nothing");
        for day in (TODAY..TODAY + 4 * PERIOD_DAYS).step_by(73) {
            let leaf = presented(day);
            assert!(leaf == presented(day) && names_of(parse(&leaf).unwrap().tbs_certificate()) == own);
            assert!(is_trusted(&authority, &leaf, day) && is_trusted(&authority, &leaf, day + DAYS_AFTER_PERIOD - 1));
        }
    }
}
