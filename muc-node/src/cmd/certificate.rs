//! `muc-node certificate`: gives a site a certificate from its own CA. `init` writes the same files.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use rcgen::KeyPair;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use warren_model::Body;

use super::init::{SYSTEM_DIRECTORY, write_private};
use crate::c2s::authority::{self, Authority, pem};
use crate::control::apply::InvalidManifests;

pub(super) const CERTIFICATE: &str = "clients.crt";
pub(super) const KEY: &str = "clients.key";
const CA_CERTIFICATE: &str = "ca.crt";
/// The labels below which registries sell names, as in `example.co.uk`.
const REGISTRY_LABELS: [&str; 7] = ["ac", "co", "com", "edu", "gov", "net", "org"];

/// The arguments of `certificate`.
#[derive(Debug, Args)]
pub struct CertificateArgs {
    /// The directory of the site's configuration
    #[arg(long, value_name = "DIR", default_value = "warren")]
    dir: PathBuf,
    /// Use the configuration of the Debian package, in /etc/warren
    #[arg(long, conflicts_with = "dir")]
    system: bool,
    /// Replace the CA or a certificate from another one, after a theft of the key or a change of the address. Each device
    /// must then install the new CA
    #[arg(long)]
    replace: bool,
}

/// A site's CA and certificate.
pub(super) struct Issued {
    authority: Authority,
    key: KeyPair,
    leaf: CertificateDer<'static>,
}

impl Issued {
    /// `names` starts with the domain of the site's users.
    pub fn generate(names: &[String]) -> anyhow::Result<Self> {
        Self::by(
            Authority::generate(names, authority::today())?,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
            names,
        )
    }

    fn by(authority: Authority, key: KeyPair, names: &[String]) -> anyhow::Result<Self> {
        Ok(Self { leaf: authority.issue(names, &key, authority::today())?, authority, key })
    }

    /// The chain comes last, because a running node reloads the others when it changes.
    pub fn write(&self, directory: &Path, group: Option<u32>) -> anyhow::Result<()> {
        let ca = pem(self.authority.certificate());
        let chain = pem(&self.leaf) + &ca;
        let files = [
            (authority::KEY_FILE, self.authority.key_pem()),
            (CA_CERTIFICATE, ca),
            (KEY, self.key.serialize_pem()),
            (CERTIFICATE, chain),
        ];
        for (name, text) in files {
            let path = directory.join(name);
            write_private(&path, &text, group).with_context(|| format!("cannot write {}", path.display()))?;
        }
        let public = directory.join(CA_CERTIFICATE);
        fs::set_permissions(&public, fs::Permissions::from_mode(0o644))
            .with_context(|| format!("cannot make {} readable", public.display()))
    }

    pub fn print_next_steps(&self, url: &str, out: &mut impl Write) -> io::Result<()> {
        writeln!(out, "Each device installs the site's CA once, at {url}/setup")?;
        writeln!(out, "Give your users its SHA-256 fingerprint, so that they can compare it:")?;
        writeln!(out, "  {}", authority::fingerprint(self.authority.certificate()))?;
        writeln!(out, "  On Windows, the thumbprint: {}", authority::thumbprint(self.authority.certificate()))?;
        for name in authority::host_names(&self.leaf).iter().filter(|name| is_registered_domain(name)) {
            writeln!(out, "Warning: those devices then trust {} for every name below {name}.", authority::KEY_FILE)?;
            writeln!(out, "  If other services have such names, give this site a subdomain, such as chat.{name}.")?;
        }
        writeln!(out, "Keep a secret copy of {} and {CA_CERTIFICATE}, for a rebuilt site.", authority::KEY_FILE)
    }
}

/// Whether the name looks like the domain of a whole organisation.
fn is_registered_domain(name: &str) -> bool {
    match name.split('.').collect::<Vec<_>>()[..] {
        [_] | [_, _] => true,
        [_, registry, country] => country.len() == 2 && REGISTRY_LABELS.contains(&registry),
        _ => false,
    }
}

/// The names for XMPP clients, which expect the domain, and for browsers, which expect the host.
pub(super) fn names(domain: &str, host: &str) -> Vec<String> {
    let mut names = vec![domain.to_owned(), host.trim_matches(['[', ']']).to_owned()];
    names.dedup();
    names
}

pub fn run(args: &CertificateArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let directory = if args.system { Path::new(SYSTEM_DIRECTORY) } else { &args.dir };
    let shown = directory.display();
    let (url, names) = read_address(directory)?;
    let read = |name: &str| match fs::read_to_string(directory.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some).with_context(|| format!("cannot read {shown}/{name}")),
    };
    let previous = read(CERTIFICATE)?;
    let leaf = previous.as_ref().and_then(|pem| CertificateDer::from_pem_slice(pem.as_bytes()).ok());
    let leaf = leaf.filter(|leaf| !authority::is_self_signed(leaf));
    // Browsers that have accepted that certificate refuse an untrusted one without a way around the warning (HSTS).
    ensure!(
        args.replace || leaf.as_ref().is_none_or(|leaf| authority::is_from_site_ca(leaf)),
        "{shown}/{CERTIFICATE} is from another CA, so nothing was changed. Devices that trust that CA need nothing else. \
         To give the site its own CA, which each device must then install, add --replace"
    );
    let issued = match read(CA_CERTIFICATE)?.zip(read(authority::KEY_FILE)?) {
        _ if args.replace => Issued::generate(&names)?,
        Some((certificate, key)) => {
            let load =
                || Authority::new(CertificateDer::from_pem_slice(certificate.as_bytes())?, KeyPair::from_pem(&key)?);
            let authority =
                load().with_context(|| format!("cannot use the CA in {shown}: restore it, or add --replace"))?;
            ensure!(
                authority.is_for(&names),
                "the CA in {shown} is not for {}, so nothing was changed: add --replace for a new CA",
                names.join(" and ")
            );
            authority.check_validity(authority::today()).map_err(|error| {
                anyhow::anyhow!(
                    "cannot use the CA in {shown}: {error}. Correct the clock, or add --replace for a new CA"
                )
            })?;
            let key = read(KEY)?
                .and_then(|pem| KeyPair::from_pem(&pem).ok())
                .map_or_else(|| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256), Ok)?;
            Issued::by(authority, key, &names)?
        }
        None => {
            ensure!(
                leaf.is_none(),
                "{shown}/{CERTIFICATE} is from a CA whose key is not here, so nothing was changed: restore ca.key and \
                 ca.crt, or add --replace for a new CA"
            );
            Issued::generate(&names)?
        }
    };
    // The packaged service reads its configuration through the group of its manifests.
    let manifests = fs::metadata(directory.join(super::init::MANIFESTS)).ok();
    issued.write(directory, manifests.filter(|it| it.mode() & 0o040 != 0).map(|it| it.gid()))?;

    writeln!(out, "Wrote a certificate for {} to {shown}/{CERTIFICATE}.", names.join(" and "))?;
    if previous.is_some() {
        writeln!(
            out,
            "A node that uses this file loads it within seconds. Copy the directory to the site's other nodes."
        )?;
    } else {
        writeln!(out, "Set --c2s-cert to that file and --c2s-key to {shown}/{KEY}, and restart the node.")?;
    }
    Ok(issued.print_next_steps(&url, out)?)
}

/// The web client's URL, and the names that its certificate needs.
fn read_address(directory: &Path) -> anyhow::Result<(String, Vec<String>)> {
    ensure!(directory.is_dir(), "{} is no directory: name the site's with --dir or --system", directory.display());
    let objects = warren_crds::manifests::read(directory).into_objects().map_err(InvalidManifests)?;
    let clients = objects.into_iter().find_map(|object| match object.body {
        Body::Service(service) => service.clients,
        _ => None,
    });
    let address = clients.and_then(|clients| {
        let url = clients.public_url.filter(|url| url.starts_with("https://"))?;
        let host = url.parse::<hyper::Uri>().ok()?.host()?.to_owned();
        Some((url, names(&clients.domain, &host)))
    });
    address.context("the site has no web client over HTTPS: set spec.clients.publicUrl to an https URL")
}
