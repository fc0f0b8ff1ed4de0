//! Tests of the Debian package: installation, removal, and running the node as its systemd unit specifies.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use tokio::{process::Command, time::sleep};
use warren_testkit::{
    node::{self, Node},
    peers::{RunDir, Site, World},
};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packages/deb");

async fn run(program: &str, args: &[&Path]) -> Result<String> {
    // Compressing the package with xz would take most of the test's time.
    let output = Command::new(program).args(args).env("DPKG_DEB_COMPRESSOR_TYPE", "none").output().await?;
    ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn packaged_node_serves_reloads_and_stops_as_its_unit_specifies() -> Result<()> {
    let (world, dir) = (World::start().await?, RunDir::new()?);
    world.account(Site::Wonderland, "alice").await?;
    let bins = Path::new(node::binary()?).parent().context("muc-node has no parent directory")?;
    let package = run(SCRIPT, &[bins, dir.path()]).await?;
    let root = dir.path().join("root");
    run("dpkg-deb", &["--extract".as_ref(), package.as_ref(), &root]).await?;

    let sample = root.join("usr/share/warren/warren.yaml");
    run(bins.join("muc-node").to_str().context("the path is not UTF-8")?, &["check".as_ref(), &sample]).await?;
    for (file, text) in Node::config(&world, Site::Wonderland)?.manifests()? {
        fs::write(root.join("etc/warren").join(file), text)?;
    }
    fs::create_dir_all(root.join("var/lib/warren"))?;

    // Use the unit's command and environment, with the paths moved below `root`.
    let unit = fs::read_to_string(root.join("usr/lib/systemd/system/muc-node.service"))?;
    let directives = |name: &str| unit.lines().filter_map(|line| line.strip_prefix(name)).collect::<Vec<_>>();
    let under_root = |text: &str| text.replacen('/', &format!("{}/", root.display()), 1);
    let mut words = directives("ExecStart=").first().context("no ExecStart")?.split(' ');
    let mut server = Command::new(under_root(words.next().context("no program")?));
    server.args(words).env("WARREN_ADMIN", "off").kill_on_drop(true);
    for variable in directives("Environment=") {
        let (name, value) = variable.split_once('=').context("Environment=NAME=VALUE")?;
        server.env(name, under_root(value));
    }
    let mut server = server.spawn()?;

    let (room, address) = (node::room(Site::Wonderland), world.prosody.c2s().to_string());
    let probe = async || {
        let flags = ["--jid", "alice@wonderland.lit", "--room", room, "--server", &address, "--plaintext"];
        let output =
            Command::new(env!("CARGO_BIN_EXE_warren-talk")).args(flags).env("WARREN_PASSWORD", "secret").output();
        let output = output.await?;
        ensure!(output.status.success(), "{output:?}");
        anyhow::Ok(())
    };
    let mut tries = 0;
    while let Err(error) = probe().await {
        tries += 1;
        ensure!(tries < 5, error);
        sleep(Duration::from_secs(1)).await; // the node has not connected yet
    }

    let pid = server.id().context("the node has exited")?.to_string();
    let reload = directives("ExecReload=").first().context("no ExecReload")?.replace("$MAINPID", &pid);
    let args: Vec<&Path> = reload.split(' ').skip(1).map(Path::new).collect();
    run("kill", &args).await?;
    probe().await?;
    run("kill", &[pid.as_ref()]).await?;
    ensure!(server.wait().await?.success(), "the node did not exit with 0 after SIGTERM");
    Ok(())
}

/// Installs and purges the package in a private overlay of the root file system, which leaves the host unchanged.
const INSTALL: &str = r#"
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount --bind /dev "$1/root/dev"
cp "$2" "$1/root/muc-node.deb"
exec chroot "$1/root" sh -ec '
  dpkg --install muc-node.deb
  runuser -u warren -- muc-node check /etc/warren
  systemd-analyze verify muc-node.service muc-node-backup.service muc-node-backup.timer
  runuser -u warren -- test -w /var/backups/warren
  dpkg --purge muc-node
  [ ! -e /etc/warren/warren.yaml ]'
"#;

#[tokio::test]
async fn the_package_can_be_installed_and_removed() -> Result<()> {
    let dir = RunDir::new()?;
    let bins = Path::new(node::binary()?).parent().context("muc-node has no parent directory")?;
    let package = run(SCRIPT, &[bins, dir.path()]).await?;
    let root = dir.path().join("machine");
    fs::create_dir(&root)?;
    let shell = ["--mount", "sh", "-ec", INSTALL, "sh"].map(Path::new);
    let result = run("unshare", &[&shell[..], &[&root, package.as_ref()]].concat()).await;
    result.context("dpkg --install or --purge failed (this test needs root)").map(drop)
}
