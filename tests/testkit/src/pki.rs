//! Certificates for mutual TLS between nodes (the mesh), for tests that run the nodes on separate hosts.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose};

/// The DNS name in the certificate that all nodes share.
pub const NAME: &str = "warren-mesh";

/// Returns the paths of the certificate, key and CA under `dir`. The first call generates them, and all nodes that use
/// the same `dir` share them.
///
/// # Errors
/// Fails if the files cannot be generated or written.
pub fn ensure_files(dir: &Path) -> Result<[PathBuf; 3]> {
    let dir = dir.join("pki");
    let files = ["cert.pem", "key.pem", "ca.pem"].map(|name| dir.join(name));
    if files.iter().all(|file| file.is_file()) {
        return Ok(files);
    }
    std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    let ca_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::new(Vec::new())?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let ca = params.self_signed(&ca_key)?.pem();
    let issuer = Issuer::new(params, ca_key);
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::new(vec![NAME.to_owned()])?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let cert = params.signed_by(&key, &issuer)?.pem();
    for (file, text) in files.iter().zip([cert, key.serialize_pem(), ca]) {
        std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(files)
}
