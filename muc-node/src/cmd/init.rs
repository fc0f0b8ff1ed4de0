//! `muc-node init`: writes the configuration of a new site into a directory.

mod site;

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{self, Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use warren_accounts::{LinkPurpose, new_link_url};

use self::site::{ADMIN_LINK_HOURS, Site};
use super::certificate::{self, CERTIFICATE, Issued, KEY};

pub(super) const MANIFESTS: &str = "warren.yaml";
const ENVIRONMENT: &str = "env";
pub(super) const SYSTEM_DIRECTORY: &str = "/etc/warren";
/// The manifests that the Debian package installs. They are the only file that `init` replaces. If they
/// change, dpkg stops the upgrade of every configured site to ask which version to keep.
const PACKAGED_MANIFESTS: &str = include_str!("../../../packages/warren.yaml");

/// The arguments of `init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    #[command(flatten)]
    site: Site,
    /// The directory for the configuration and the database. It must be empty or absent
    #[arg(long, value_name = "DIR", default_value = "warren")]
    dir: PathBuf,
    /// Configure the service of the Debian package, in /etc/warren
    #[arg(long, conflicts_with = "dir")]
    system: bool,
}

/// Writes the files, and prints the next steps.
pub fn run(args: &InitArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let directory = if args.system { PathBuf::from(SYSTEM_DIRECTORY) } else { path::absolute(&args.dir)? };
    // A shell and systemd read single quotes alike, but not escapes. In a store's URL, `?` starts the options.
    let name = directory.to_str().filter(|name| !name.contains(|c: char| c.is_control() || "'?".contains(c)));
    let name =
        name.context("the directory's path contains ', ? or an unprintable character: choose another with --dir")?;
    let (link, link_hash) = new_link_url(&args.site.url(), LinkPurpose::FirstAdmin)?;
    let manifests = args.site.manifests(&link_hash)?;
    let certificate = Issued::generate(&certificate::names(&args.site.domain, args.site.host()))
        .context("cannot create a certificate")?;
    let environment = environment(args, name);

    let group = if args.system { Some(service_group(&directory)?) } else { None };
    prepare_directory(&directory, args.system)?;
    certificate.write(&directory, group)?;
    for (file, text) in [(ENVIRONMENT, &environment), (MANIFESTS, &manifests)] {
        write_private(&directory.join(file), text, group).with_context(|| format!("cannot write {name}/{file}"))?;
    }

    writeln!(out, "Wrote the configuration of {} to {name}.", args.site.domain)?;
    writeln!(out, "Start the site:")?;
    if args.system {
        writeln!(out, "  sudo systemctl enable muc-node && sudo systemctl restart muc-node")?;
    } else {
        writeln!(out, "  set -a; . '{name}/{ENVIRONMENT}'; set +a")?;
        writeln!(out, "  muc-node serve 2>> muc-node.log &")?;
    }
    let sudo = if args.system { "sudo " } else { "" };
    writeln!(out, "Then open this link to create the first administrator:")?;
    writeln!(out, "  {}", link.expose())?;
    writeln!(
        out,
        "It works once, within {ADMIN_LINK_HOURS} hours. For a new one: {sudo}muc-node account invite --admin"
    )?;
    certificate.print_next_steps(&args.site.url(), out)?;
    Ok(writeln!(
        out,
        "To rebuild the site after a loss, keep its identity elsewhere: {sudo}muc-node peer save-identity FILE"
    )?)
}

fn environment(args: &InitArgs, directory: &str) -> String {
    // The systemd unit selects its own store.
    let store = if args.system { String::new() } else { format!("WARREN_STORE='sqlite:{directory}/rooms.db'\n") };
    format!(
        "# The flags of muc-node, for a shell or for systemd's EnvironmentFile. `muc-node serve --help` lists all of them.
WARREN_MANIFESTS='{directory}'
{store}WARREN_C2S_CERT='{directory}/{CERTIFICATE}'
WARREN_C2S_KEY='{directory}/{KEY}'
WARREN_HTTPS='{}'
",
        args.site.listener()
    )
}

/// The group through which the packaged service reads its configuration.
fn service_group(directory: &Path) -> anyhow::Result<u32> {
    let path = directory.join(MANIFESTS);
    let shown = path.display();
    match fs::read_to_string(&path) {
        Ok(text) if text == PACKAGED_MANIFESTS => Ok(fs::metadata(&path)?.gid()),
        Ok(_) => bail!("{shown} already configures a site, so nothing was changed: edit that file instead"),
        Err(error) => bail!("cannot read {shown} ({error}): --system needs the Debian package and sudo"),
    }
}

fn prepare_directory(directory: &Path, is_packaged: bool) -> anyhow::Result<()> {
    let shown = directory.display();
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
        .with_context(|| format!("cannot create {shown}"))?;
    let entries = fs::read_dir(directory).with_context(|| format!("cannot read {shown}"))?.count();
    ensure!(
        entries == usize::from(is_packaged),
        "{shown} is not empty, so nothing was changed: edit its files, or choose another directory with --dir"
    );
    Ok(())
}

/// Writes a file that only its owner and `group` can read.
pub(super) fn write_private(path: &Path, text: &str, group: Option<u32>) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    if group.is_some() {
        fchown(&file, None, group)?;
        file.set_permissions(Permissions::from_mode(0o640))?;
    }
    file.write_all(text.as_bytes())
}
