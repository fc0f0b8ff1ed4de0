//! Watches the certificates that the node presents: their names, their validity period, and whether their files can
//! still be loaded.
//!
//! The listeners reload their files only when a connection arrives. The watcher loads the same files by the same
//! rules, so that it also notices a broken rotation on an idle node.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::sign::CertifiedKey;
use warren_model::UnixMs;
use warren_tls::{Files, Identity, Reloading};
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use super::problems::{Finding, Reason};
use super::{millis, timestamp};
use crate::c2s::authority;
use crate::link::s2s::names_domain;

/// A certificate is reported as expiring when its remaining validity is below both this time and a fifth of its
/// lifetime. Automatic renewal normally happens when a third remains, so by then renewal is overdue.
const EXPIRY_NOTICE: Duration = Duration::from_hours(14 * 24);

/// What a certificate is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Streams with other XMPP servers.
    S2s,
    /// Mutual TLS with the operator and the other nodes.
    Control,
    /// Connections of direct clients.
    Clients,
}

impl Purpose {
    /// The name in the status and in the metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::S2s => "s2s",
            Self::Control => "control",
            Self::Clients => "clients",
        }
    }
}

/// The certificate that is in use for one purpose.
#[derive(Clone, Debug)]
pub(crate) struct CertificateState {
    purpose: Purpose,
    /// The last certificate that could be loaded.
    leaf: Option<Arc<Leaf>>,
    /// Why the current files cannot be loaded.
    reload_error: Option<String>,
}

#[derive(Debug)]
struct Leaf {
    der: CertificateDer<'static>,
    dns_names: Vec<String>,
    not_before: UnixMs,
    not_after: UnixMs,
}

impl Leaf {
    /// Fails, as the listeners do, if the key does not belong to the certificate.
    fn load((chain, key, _): Identity) -> io::Result<Self> {
        let certified = CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider()).map_err(io::Error::other)?;
        let der = certified.end_entity_cert().map_err(io::Error::other)?.clone().into_owned();
        let parsed = x509_cert::Certificate::from_der(&der).map_err(|e| io::Error::other(e.to_string()))?;
        let names = parsed.tbs_certificate().get_extension::<SubjectAltName>().ok().flatten();
        let dns_names =
            names.into_iter().flat_map(|(_critical, SubjectAltName(names))| names).filter_map(|name| match name {
                GeneralName::DnsName(name) => Some(name.to_string()),
                _ => None,
            });
        let validity = parsed.tbs_certificate().validity();
        let [not_before, not_after] =
            [validity.not_before, validity.not_after].map(|time| UnixMs(millis(time.to_unix_duration())));
        Ok(Self { dns_names: dns_names.collect(), der, not_before, not_after })
    }
}

impl CertificateState {
    pub(crate) fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// The end of the validity period.
    pub(crate) fn expires(&self) -> Option<UnixMs> {
        self.leaf.as_ref().map(|leaf| leaf.not_after)
    }

    pub(crate) fn has_reload_failed(&self) -> bool {
        self.leaf.is_some() && self.reload_error.is_some()
    }

    pub(super) fn summary(&self) -> Option<warren_admin::Certificate> {
        let leaf = self.leaf.as_ref()?;
        let (purpose, names) = (self.purpose.name().to_owned(), leaf.dns_names.clone());
        Some(warren_admin::Certificate { purpose, names, expires: timestamp(leaf.not_after) })
    }

    /// Describes the problem if the certificate is not valid for `name`.
    pub(super) fn mismatch(&self, name: &str, consequence: &str) -> Option<String> {
        let leaf = self.leaf.as_ref().filter(|leaf| !names_domain(&leaf.der, name))?;
        let names = if leaf.dns_names.is_empty() { "no DNS name".to_owned() } else { leaf.dns_names.join(", ") };
        Some(format!(
            "the {} certificate is not valid for {name}, so {consequence}: it is for {names}",
            self.purpose.name()
        ))
    }

    /// Adds the certificate's problems to `findings`. `domain` is the room domain, which an S2S certificate must name.
    /// Adds nothing if the certificate has never loaded, because the listener that needs it then fails itself.
    pub(super) fn diagnose(&self, domain: &str, now: UnixMs, findings: &mut Vec<Finding>) {
        const RENEW: &str = "Renew the certificate, and check why its automatic renewal has failed. The node reloads \
                             the files without a restart.";
        let (Some(leaf), purpose) = (&self.leaf, self.purpose.name()) else { return };
        let date = |time| timestamp(time).map_or_default(|time| time.to_string());
        if now < leaf.not_before {
            let message = format!("the {purpose} certificate is not valid before {}", date(leaf.not_before));
            let remedy = "Check the clocks of this machine and of the certificate's issuer.";
            findings.push(Finding::error(Reason::CertificateExpired, purpose, message, remedy));
        } else if now > leaf.not_after {
            let message = format!("the {purpose} certificate expired at {}", date(leaf.not_after));
            findings.push(Finding::error(Reason::CertificateExpired, purpose, message, RENEW));
        } else if leaf.not_after.since(now) < EXPIRY_NOTICE.min(leaf.not_after.since(leaf.not_before) / 5) {
            let message = format!("the {purpose} certificate expires at {}", date(leaf.not_after));
            findings.push(Finding::warning(Reason::CertificateExpiring, purpose, message, RENEW));
        }
        if self.purpose == Purpose::S2s
            && let Some(message) = self.mismatch(domain, "servers that verify it refuse the rooms")
        {
            let remedy = "Install a certificate whose subject alternative names include the room domain.";
            findings.push(Finding::error(Reason::CertificateNameMismatch, purpose, message, remedy));
        }
        if let Some(error) = &self.reload_error {
            findings.push(Finding::warning(
                Reason::CertificateReloadFailed,
                purpose,
                format!(
                    "the files of the {purpose} certificate cannot be loaded, so the previous ones stay in use: {error}"
                ),
                "Install a certificate together with its key and a readable CA file. Until then, a restart fails.",
            ));
        }
    }
}

/// Polls the files of one certificate for changes.
#[derive(Debug)]
pub(super) struct Watcher {
    files: Files,
    /// The inode and the change time of each file when it was last loaded. Unchanged files are not loaded again,
    /// because the CA file may be the system's bundle, which is too large to parse at every poll.
    versions: Option<[Option<(u64, i64, i64)>; 3]>,
    /// The day of the last load. The site's CA may have renewed the certificate since.
    day: i64,
    state: CertificateState,
}

impl Watcher {
    pub(super) fn new(purpose: Purpose, files: Files) -> Self {
        Self { files, versions: None, day: 0, state: CertificateState { purpose, leaf: None, reload_error: None } }
    }

    /// Loads the files if they have changed. Blocks.
    pub(super) fn poll(&mut self) -> CertificateState {
        let Files { cert, key, ca } = &self.files;
        let versions =
            [cert, key, ca].map(|path| path.metadata().ok().map(|it| (it.ino(), it.ctime(), it.ctime_nsec())));
        let today = authority::today();
        let is_new_day = std::mem::replace(&mut self.day, today) != today;
        if self.versions.replace(versions) != Some(versions) || is_new_day || self.state.reload_error.is_some() {
            let files = self.files.clone();
            let is_renewable = self.state.purpose == Purpose::Clients;
            let load = move |mut identity| {
                if is_renewable {
                    authority::renew(&files, &mut identity, today)?;
                }
                Leaf::load(identity)
            };
            match Reloading::periodic(self.files.clone(), || 0, load) {
                Ok(loaded) => (self.state.leaf, self.state.reload_error) = (Some(loaded.get()), None),
                Err(error) => self.state.reload_error = Some(error.to_string()),
            }
        }
        self.state.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    /// Installs a self-signed certificate for `name` that is valid from 1 January 2030 until `until` in that year.
    fn install(dir: &Path, name: &str, until: (u8, u8)) -> Files {
        let (mut params, key) = (
            CertificateParams::new([name.to_owned()]).unwrap(),
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        );
        (params.not_before, params.not_after) = (date_time_ymd(2030, 1, 1), date_time_ymd(2030, until.0, until.1));
        for (file, pem) in [("crt", params.self_signed(&key).unwrap().pem()), ("key", key.serialize_pem())] {
            replace(&dir.join(file), &pem);
        }
        Files { cert: dir.join("crt"), key: dir.join("key"), ca: dir.join("crt") }
    }

    fn replace(file: &Path, text: &str) {
        std::fs::write(file.with_extension("new"), text).unwrap();
        std::fs::rename(file.with_extension("new"), file).unwrap();
    }

    fn findings(watcher: &mut Watcher, date: &str) -> Vec<Finding> {
        let mut findings = Vec::new();
        watcher.poll().diagnose("rooms.lit", format!("{date}T12:00:00Z").parse().unwrap(), &mut findings);
        findings
    }

    fn reasons(watcher: &mut Watcher, date: &str) -> Vec<Reason> {
        findings(watcher, date).iter().map(|finding| finding.reason).collect()
    }

    #[test]
    fn expiry_is_announced_in_proportion_to_the_lifetime() {
        for (until, date, expected) in [
            ((4, 1), "2029-12-31", Some(Reason::CertificateExpired)),
            ((4, 1), "2030-03-10", None),
            ((4, 1), "2030-03-20", Some(Reason::CertificateExpiring)),
            ((4, 1), "2030-04-01", Some(Reason::CertificateExpired)),
            ((1, 7), "2030-01-04", None),
            ((1, 7), "2030-01-06", Some(Reason::CertificateExpiring)),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let mut watcher = Watcher::new(Purpose::S2s, install(dir.path(), "rooms.lit", until));
            assert_eq!(reasons(&mut watcher, date), Vec::from_iter(expected), "{until:?} on {date}");
        }
    }

    #[test]
    fn wrong_name_is_reported_with_both_names_until_the_certificate_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let files = install(dir.path(), "chat.lit", (12, 1));
        assert_eq!(reasons(&mut Watcher::new(Purpose::Control, files.clone()), "2030-02-01"), []);
        let mut watcher = Watcher::new(Purpose::S2s, files);
        let [finding] = &findings(&mut watcher, "2030-02-01")[..] else { panic!("expected one finding") };
        assert_eq!(finding.reason, Reason::CertificateNameMismatch);
        assert!(finding.message.contains("not valid for rooms.lit") && finding.message.ends_with("chat.lit"));
        install(dir.path(), "rooms.lit", (12, 1));
        assert_eq!(reasons(&mut watcher, "2030-02-01"), []);
    }

    #[test]
    fn key_of_another_certificate_fails_the_reload_and_keeps_the_previous_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let mut watcher = Watcher::new(Purpose::S2s, install(dir.path(), "rooms.lit", (12, 1)));
        let before = watcher.poll().summary();
        replace(
            &dir.path().join("key"),
            &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem(),
        );
        assert_eq!(reasons(&mut watcher, "2030-02-01"), [Reason::CertificateReloadFailed]);
        assert!(before.is_some() && watcher.poll().summary() == before);
        install(dir.path(), "rooms.lit", (12, 2));
        assert_eq!(reasons(&mut watcher, "2030-02-01"), []);
    }
}
