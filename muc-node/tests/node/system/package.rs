//! Builds the Debian package from this build's `muc-node`, and checks its contents. Needs dpkg, binutils and npm.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use warren_testkit::node::binary;

fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs dpkg on a private copy of the system, with a `systemctl` that only records its calls.
fn assert_removal_keeps_the_units_enabled_and_a_purge_removes_the_keys(package: &str, work: &Path) {
    let script = r#"
        mkdir system; mount -t tmpfs none system; mount -t tmpfs none /run
        for dir in usr etc var; do
          mkdir system/$dir system/$dir.work
          mount -t overlay overlay -o lowerdir=/$dir,upperdir=$PWD/system/$dir,workdir=$PWD/system/$dir.work /$dir
        done
        mkdir -p /run/systemd/system
        rm -f /usr/sbin/policy-rc.d /usr/bin/systemctl
        printf '#!/bin/sh\necho "$@" >> /run/calls\ncase "$*" in *is-enabled*) echo enabled ;; esac\n' > /usr/bin/systemctl
        chmod +x /usr/bin/systemctl
        export PATH=/usr/sbin:/usr/bin
        dpkg --install "$0"; muc-node init --system ship.fleet.example
        setpriv --reuid=nobody --regid=nogroup --clear-groups cat /etc/warren/ca.crt
        dpkg --install "$0"
        if grep -w start /run/calls; then exit 1; fi
        dpkg --remove muc-node; dpkg --install "$0"
        if grep disable /run/calls; then exit 1; fi
        grep 'start.* muc-node.service' /run/calls; grep 'start.* muc-node-backup.timer' /run/calls
        dpkg --purge muc-node
        [ ! -e /etc/warren ]
        dpkg --install "$0"; muc-node init --system ship.fleet.example
        dpkg --purge muc-node

        # A package with another sample, as a conffile. The upgrade asks nothing, and replaces only an unused sample.
        mkdir -p earlier/DEBIAN earlier/etc/warren
        dpkg-deb --field "$0" > earlier/DEBIAN/control
        echo /etc/warren/warren.yaml > earlier/DEBIAN/conffiles
        echo sample > earlier/etc/warren/warren.yaml
        dpkg-deb --build earlier
        dpkg --install earlier.deb; echo own > /etc/warren/warren.yaml
        dpkg --install "$0"; grep -x own /etc/warren/warren.yaml
        dpkg --purge muc-node; dpkg --install earlier.deb
        dpkg --install "$0"; muc-node init --system ship.fleet.example
        dpkg --install "$0"; grep ship.fleet.example /etc/warren/warren.yaml"#;
    output_of(Command::new("unshare").args(["--mount", "sh", "-exc", script, package]).current_dir(work));
}

#[test]
fn debian_package_has_manual_pages_completions_the_web_client_and_a_private_environment_file() {
    let work = tempfile::tempdir().unwrap();
    let mut build = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../packages/deb"));
    build.arg(Path::new(binary().unwrap()).parent().unwrap()).arg(work.path());
    let package = output_of(build.env("DPKG_DEB_COMPRESSOR_TYPE", "none"));
    let root = work.path().join("root");
    output_of(Command::new("dpkg-deb").args(["--raw-extract", package.trim()]).arg(&root));
    let read = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    let manual = |name: &str| {
        output_of(Command::new("zcat").arg(root.join(format!("usr/share/man/man1/{name}.1.gz")))).replace("\\-", "-")
    };

    assert!(manual("muc-node").contains("muc-node-status(1)") && manual("muc-node-ban").contains("--all-rooms"));
    let complete = "source \"$0\"; COMP_WORDS=(muc-node ban --al); COMP_CWORD=2; \
                    $(complete -p muc-node | grep -o '_muc[^ ]*') muc-node --al ban; echo \"${COMPREPLY[@]}\"";
    let script = root.join("usr/share/bash-completion/completions/muc-node");
    assert_eq!(output_of(Command::new("bash").args(["-c", complete]).arg(script)), "--all-rooms\n");

    assert!(read("usr/share/warren/web-client/LICENSES.txt").contains("preact"));
    assert!(read("usr/share/warren/web-client/index.html").contains("/client/assets/"));

    assert!(read("usr/share/doc/muc-node/manual/docs/troubleshooting.html").contains("id=\"peerunreachable\""));

    assert!(read("usr/share/doc/muc-node/manual/integrations/argo-cd/health.yaml").contains("FederatedRoom"));
    assert_removal_keeps_the_units_enabled_and_a_purge_removes_the_keys(package.trim(), work.path());

    assert!(read("DEBIAN/conffiles").lines().any(|line| line == "/etc/default/muc-node"));
    assert_eq!(root.join("etc/default/muc-node").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let (defaults, serve) = (read("etc/default/muc-node"), manual("muc-node-serve"));
    let variables: Vec<_> =
        defaults.lines().filter_map(|line| line.strip_prefix("#WARREN_")?.split_once('=')).collect();
    assert!(!variables.is_empty());
    for (name, _) in variables {
        assert!(serve.contains(&format!("WARREN_{name}")), "muc-node-serve(1) lacks WARREN_{name}");
    }
}
