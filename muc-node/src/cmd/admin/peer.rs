//! `muc-node peer`: keeps each paired peer in a file of the running node's manifest directory.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::Args;
use futures::TryStreamExt;
use warren_admin::{Reply, Request, Service, Site};
use warren_admin_cli::peer::{self, Manifests, Resources};
use warren_terminal::Escaped;

use super::Target;
use super::online::Online;

/// The arguments of `peer`.
#[derive(Debug, Args)]
#[group(skip)]
#[command(mut_args(|flag| flag.global(true).help_heading("Service")))]
pub struct PeerArgs {
    #[command(flatten)]
    peer: peer::PeerArgs,
    #[command(flatten)]
    target: Target,
}

/// Runs the command.
///
/// # Errors
/// If the node cannot be reached, or the command fails.
pub fn peer(PeerArgs { peer, target }: &PeerArgs) -> anyhow::Result<ExitCode> {
    peer.ensure_command("muc-node")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let node = Online::new(target.socket.clone(), target.store.clone());
    runtime.context("cannot start the async runtime")?.block_on(async {
        node.ensure_same_store().await?;
        peer::run(peer, &node, &Directory(&node), "muc-node").await
    })
}

/// The manifests of a node. The command writes them, because the node usually may not.
struct Directory<'a>(&'a Online);

impl Resources for Directory<'_> {
    async fn apply(&self, site: &Site, manifests: &Manifests) -> anyhow::Result<String> {
        let path = file_of(site, manifests.name(), "use --print, and add its output to your manifests")?;
        self.change(&path, Some(manifests.to_yaml()?.as_bytes())).await?;
        Ok(format!("Wrote and applied {}.", path.display()))
    }

    async fn delete(&self, site: &Site, name: &str) -> anyhow::Result<String> {
        let path = file_of(site, name, "delete the FederationPeer from your manifests, and apply them")?;
        self.change(&path, None).await?;
        Ok(format!("Deleted {}.", path.display()))
    }
}

impl Directory<'_> {
    /// Changes a file and reloads. Restores the file if the node refuses the result.
    async fn change(&self, path: &Path, content: Option<&[u8]>) -> anyhow::Result<()> {
        let cannot_change = || format!("cannot change {}: run the command as a user who may", path.display());
        let before = path.exists().then(|| fs::read(path)).transpose().with_context(cannot_change)?;
        replace(path, content).with_context(cannot_change)?;
        let replies = self.0.call(Request::Reload).try_collect::<Vec<_>>().await;
        if replies.is_err() {
            replace(path, before.as_deref()).with_context(cannot_change)?;
            // This clears the problem ReloadFailed, unless another file has caused it.
            drop(self.0.call(Request::Reload).try_collect::<Vec<_>>().await);
        }
        for reply in replies? {
            if let Reply::Note(warning) = reply {
                writeln!(io::stderr(), "muc-node: {}", Escaped(warning))?;
            }
        }
        Ok(())
    }
}

/// The file for the peer `name`. Fails unless that file declares exactly this peer, or both are new.
fn file_of(site: &Site, name: &str, remedy: &str) -> anyhow::Result<PathBuf> {
    let Some(directory) = site.manifests.as_deref().map(Path::new).filter(|path| path.is_dir()) else {
        bail!("the node does not read a directory of manifests: {remedy}");
    };
    let path = directory.join(format!("peer-{name}.yaml"));
    if site.peers.iter().any(|peer| peer.name == name) {
        let mut declared = warren_crds::manifests::read(&path).declared;
        declared.secrets.remove(&site.namespace, &peer::secret_name(name));
        let is_peer = declared.peers.pop().is_some_and(|peer| peer.metadata.name.as_deref() == Some(name));
        let is_alone = declared == warren_crds::Declared::default();
        ensure!(is_peer && is_alone, "{} is not a readable file with only the peer {name}: {remedy}", path.display());
    } else {
        ensure!(!path.exists(), "{} exists, but is not applied: delete it, or choose another name", path.display());
    }
    Ok(path)
}

/// Writes or deletes a file atomically. The file may hold a secret, so only its owner and its group can read it.
fn replace(path: &Path, content: Option<&[u8]>) -> io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    if let Some(content) = content {
        // The node can read the other manifests, so the most private one shows which owner and group it needs.
        let others = fs::read_dir(directory)?.flatten().map(|entry| entry.path());
        let others = others.filter(|path| path.extension().is_some_and(|extension| extension == "yaml"));
        let model = others.filter_map(|path| path.metadata().ok()).min_by_key(|file| file.mode() & 0o007);
        let model = model.map_or_else(|| directory.metadata(), Ok)?;
        let temporary = directory.join(format!(".peer-{}", std::process::id()));
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&temporary)?;
        // Only root can give a file away. Any other caller is the node's own user.
        if fchown(&file, Some(model.uid()), Some(model.gid())).is_ok() {
            file.set_permissions(Permissions::from_mode(model.mode() & 0o640))?;
        }
        let written = file.write_all(content).and_then(|()| file.sync_all());
        written.and_then(|()| fs::rename(&temporary, path)).inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    } else {
        fs::remove_file(path)?;
    }
    File::open(directory)?.sync_all()
}
