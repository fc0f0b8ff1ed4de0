//! A temporary certificate authority for one test run.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};

/// A CA that writes its certificates to one directory, in the layout that Prosody and ejabberd expect: `NAME.crt`,
/// `NAME.key`, `NAME.pem` (certificate and key) and `ca.pem`.
#[derive(Debug)]
pub struct Ca {
    dir: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

impl Ca {
    /// Generates a CA in `dir`, and creates the directory if necessary.
    ///
    /// # Errors
    /// Fails if `dir` cannot be written.
    pub fn new(dir: &Path) -> Result<Self> {
        std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Test CA");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.not_after = date_time_ymd(2040, 1, 1);
        let pem = params.self_signed(&key)?.pem();
        std::fs::write(dir.join("ca.pem"), &pem)?;
        Ok(Self { dir: dir.to_owned(), issuer: Issuer::new(params, key), pem })
    }

    /// Issues a certificate for these DNS names, and returns the path of the `.pem` file. The files are named after the
    /// first name.
    ///
    /// The certificate is valid for both servers and clients, because ejabberd 23.01 refuses SASL EXTERNAL without
    /// `clientAuth`.
    ///
    /// # Errors
    /// Fails if `names` is empty, a name is not a DNS name, or the files cannot be written.
    pub fn issue(&self, names: &[&str]) -> Result<PathBuf> {
        self.issue_for(names, &[ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth])
    }

    /// Like [`Ca::issue`], but without `clientAuth`. Public CAs have issued only such certificates since 2026.
    ///
    /// # Errors
    /// As [`Ca::issue`].
    pub fn issue_server_only(&self, names: &[&str]) -> Result<PathBuf> {
        self.issue_for(names, &[ExtendedKeyUsagePurpose::ServerAuth])
    }

    /// Like [`Ca::issue_server_only`], but the certificate expired in 2001.
    ///
    /// # Errors
    /// As [`Ca::issue`].
    pub fn issue_expired(&self, names: &[&str]) -> Result<PathBuf> {
        self.issue_until(names, &[ExtendedKeyUsagePurpose::ServerAuth], 2001)
    }

    /// The CA's own certificate, in PEM format.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// The path of the file that contains [`Ca::pem`].
    pub fn path(&self) -> PathBuf {
        self.dir.join("ca.pem")
    }

    /// The directory of all certificates.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    fn issue_for(&self, names: &[&str], usages: &[ExtendedKeyUsagePurpose]) -> Result<PathBuf> {
        // Set an expiry year, because rcgen's default, the year 4096, crashes ejabberd.
        self.issue_until(names, usages, 2040)
    }

    fn issue_until(&self, names: &[&str], usages: &[ExtendedKeyUsagePurpose], year: i32) -> Result<PathBuf> {
        ensure!(!names.is_empty(), "a certificate needs a name");
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut params = CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>())?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, names[0]);
        params.extended_key_usages = usages.to_vec();
        params.not_after = date_time_ymd(year, 1, 1);
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        let key = key.serialize_pem();
        let file = |extension: &str| self.dir.join(format!("{}.{extension}", names[0]));
        std::fs::write(file("crt"), &certificate)?;
        std::fs::write(file("key"), &key)?;
        std::fs::write(file("pem"), certificate + &key)?;
        Ok(file("pem"))
    }
}
