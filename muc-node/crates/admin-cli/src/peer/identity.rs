//! `peer save-identity` and `peer restore-identity`.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{self, Path};

use anyhow::{Context, ensure};
use warren_admin::{Request, Secret, Service};
use warren_pairing::Identity;

use super::describe;
use crate::call::{Call, variant};
use crate::console::Console;

/// An identity grows by less than 200 bytes with each pairing.
const MAX_FILE_BYTES: u64 = 512 << 10;

pub(super) async fn save(file: &Path, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let site = describe(service, console).await?;
    let Secret(text) = Call::start(service, Request::SaveIdentity).one(console, variant!(Secret)).await?;
    let identity = Identity::parse(&text, &site.domain)?;
    let manifest = format!(
        r#"# The identity of {}. Whoever has this file can act as that site.
apiVersion: v1
kind: Secret
metadata: {{name: site-identity, namespace: "{}"}}
stringData:
  identity: {text}
"#,
        site.domain, site.namespace
    );
    let record = Call::start(service, Request::RecordIdentity { key: identity.pin() });
    if file == Path::new("-") {
        manifest.lines().try_for_each(|line| console.line(line))?;
        console.flush()?;
        return record.all(console, variant!(Outcome)).await.map(drop);
    }
    let name = file.display();
    // A site that has lost its store must not overwrite the identity that would rebuild it.
    let is_replaceable = |text: String| {
        text.lines().count() == manifest.lines().count()
            && Identity::parse(&text, &site.domain).is_ok_and(|earlier| identity.continues(&earlier))
    };
    ensure!(
        !file.exists() || file.is_file() && is_replaceable(read(file)?),
        "{name} exists, and holds something other than an earlier identity of this site: choose another name. If this \
         site was rebuilt, run `peer restore-identity` instead"
    );
    write(file, &manifest).with_context(|| format!("cannot write {name}"))?;
    record.all(console, variant!(Outcome)).await?;
    console.line(format_args!("Saved the identity of {} to {name}.", site.domain))?;
    console.line("Keep it secret, and away from this site. Save it again after `peer rotate-key`.")
}

pub(super) async fn restore(file: &Path, service: &dyn Service, console: &mut Console) -> anyhow::Result<()> {
    let text =
        if file == Path::new("-") { console.read_pasted("Identity", MAX_FILE_BYTES, |_| false)? } else { read(file)? };
    let failed = || format!("cannot restore {}", file.display());
    // Checked here too, so that a file that was named by mistake is not sent.
    if let Err(error) = Identity::parse(&text, &describe(service, console).await?.domain) {
        anyhow::bail!("{}: {error}. Use the file that `peer save-identity` wrote for this site", failed());
    }
    let call = Call::start(service, Request::RestoreIdentity { identity: Secret(text) });
    let outcome = call.one(console, variant!(Outcome)).await.with_context(failed)?;
    console.line(outcome.message)
}

fn read(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {}", path.display()))?;
    Ok(Identity::file_text(&bytes).into_owned())
}

/// Writes a private file atomically. A replaced file keeps its owner and group, because a node may have to read it.
fn write(path: &Path, text: &str) -> io::Result<()> {
    let path = fs::canonicalize(path).or_else(|_| path::absolute(path))?;
    let directory = path.parent().unwrap_or(&path);
    let mut temporary = tempfile::NamedTempFile::new_in(directory)?;
    if let Ok(existing) = path.metadata()
        && fchown(temporary.as_file(), Some(existing.uid()), Some(existing.gid())).is_ok()
    {
        temporary.as_file().set_permissions(Permissions::from_mode(existing.mode() & 0o640))?;
    }
    temporary.write_all(text.as_bytes())?;
    temporary.as_file().sync_all()?;
    temporary.persist(&path)?;
    File::open(directory)?.sync_all()
}
