//! Tests the scripts that build images, install packages and select the tests with pods.

use std::process::Command;

/// Runs shell commands in an empty directory, with the repository's path in `$repo`, and returns their output.
fn shell(commands: &str) -> String {
    let dir = tempfile::tempdir().expect("a directory");
    let repository = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let output = Command::new("sh").args(["-ec", commands]).env("repo", repository).current_dir(&dir).output();
    let output = output.expect("a shell");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// Unpacks the image as Docker's classic store does, by `manifest.json`.
#[test]
fn image_runs_a_program_whose_library_is_outside_lib() {
    let output = shell(
        r#"mkdir -p usr/lib/own archive root
        echo 'int status(void) { return 0; }' | cc -shared -xc - -o usr/lib/own/libown.so
        echo 'int status(void); int main(void) { return status(); }' | cc -xc - -Lusr/lib/own -lown
        LD_LIBRARY_PATH=$PWD/usr/lib/own "$repo/images/rootfs" ./a.out files
        "$repo/images/pack" files localhost/a:1 a.tar /usr/bin/a.out
        tar -xf a.tar -C archive
        cd archive
        field() { python3 -c "import json; print(json.load(open('manifest.json'))[0]$1)"; }
        grep -q Entrypoint "$(field '["Config"]')"
        tar -xf "$(field '["Layers"][0]')" -C ../root
        chroot ../root /usr/bin/a.out
        field '["RepoTags"][0]'"#,
    );
    assert_eq!(output, "localhost/a:1\n");
}

#[test]
fn installation_skips_an_existing_program_and_removes_no_package() {
    let output = shell(
        r#"for name in apt-get systemctl from-elsewhere; do printf '#!/bin/sh\necho "$@"\n' > $name; chmod +x $name; done
        PATH=$PWD:$PATH "$repo/tests/install-servers" from-elsewhere absent"#,
    );
    let install = output.lines().find(|line| line.contains(" install ")).expect("a call of apt-get");
    assert!(install.contains(" --no-remove ") && install.ends_with(" absent"), "{install}");
    assert!(!install.contains("from-elsewhere"), "{install}");
}

#[test]
fn pod_tests_are_selected_by_their_capabilities() {
    let program = std::env::current_exe().expect("a path");
    let selects = |capabilities: &str| {
        let list = shell(&format!(r#""$repo/tests/cluster/pod-tests" {capabilities} '{}' --list"#, program.display()));
        ["pods::install::", "pods::upgrade::", "pods::certificate::"].map(|module| list.contains(module))
    };
    assert_eq!(selects("crd,rbac,lease,gc,pods"), [true, false, false]);
    assert_eq!(selects("crd,rbac,lease,gc,pods,before"), [true, true, false]);
}
