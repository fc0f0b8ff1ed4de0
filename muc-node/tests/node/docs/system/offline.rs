//! Follows `docs/offline.md` on machines without a route out. `tests/scripts/offline-releases` prepares the releases.

use warren_test_netns::Lan;

use super::machine::Machine;
use super::{Page, Step, matches, steps, two_machines};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const VERIFY: &str = "openssl dgst";
const INSTALL: &str = "dpkg --install";
/// Keeps the machine's changes to the system from the host, and takes this build's programs off its `PATH`.
const PRIVATE_SYSTEM: &str = r#"
mkdir system; mount -t tmpfs none system
for dir in usr etc var; do
  mkdir system/$dir system/$dir.work
  mount -t overlay overlay -o lowerdir=/$dir,upperdir=$PWD/system/$dir,workdir=$PWD/system/$dir.work /$dir
done
mount -t tmpfs none /run
rm -f /etc/dpkg/dpkg.cfg.d/*   # container images tell dpkg to omit documentation
export PATH=/usr/sbin:/usr/bin
sudo() { "$@"; }
[ -z "$(ip route show default)" ]
if command -v muc-node; then false; fi"#;

/// A machine without Warren, whose shell is in a copy of the release directory.
fn machine_with_release(lan: &Lan) -> Machine {
    let releases = std::env::var("WARREN_RELEASES").expect("run `make test-offline`");
    let mut machine = Machine::new(lan);
    machine.run(PRIVATE_SYSTEM);
    machine
        .run(&format!("cp {releases}/cosign.pub .; ln -s {releases}/earlier; cp -r {releases}/warren-* new; cd new"));
    machine
}

/// The commands of the page's step that contains `text`, and their output.
fn step(text: &str) -> (String, String) {
    let mut page = Page::read("docs/offline.md");
    // The block without a language builds the release.
    page.blocks.retain(|block| !block.language.is_empty());
    let Step { commands, expected } = steps(&page).into_iter().find(|step| step.commands.contains(text)).expect(text);
    (commands.to_owned(), expected.to_owned())
}

fn follow(machine: &mut Machine, text: &str) {
    let (commands, expected) = step(text);
    let output = machine.run(&commands);
    assert!(matches(&expected, &output), "{commands}\nexpected:\n{expected}\nprinted:\n{output}");
}

#[tokio::test]
#[ignore = "needs a release: make test-offline"]
async fn two_machines_install_the_package_and_pair() {
    let lan = Lan::new().unwrap();
    let mut hub = machine_with_release(&lan);
    let mut ship = machine_with_release(&lan);
    for machine in [&mut hub, &mut ship] {
        follow(machine, VERIFY);
        follow(machine, INSTALL);
        machine.run("cd ..; grep -q standby /usr/share/doc/muc-node/manual/docs/site-loss.html");
    }
    two_machines::follow_page(&mut hub, &mut ship).await;
    hub.run(&format!(
        "tar -xf new/warren.tar; cd warren-{VERSION}; ./kubectl-warren --version; grep -q Warren manual/index.html"
    ));
    for library in ["rustls", "preact", "libc6"] {
        hub.run(&format!(r#"grep -q '"name":"{library}"' ../new/sbom.spdx.json"#));
    }
}

#[test]
#[ignore = "needs a release: make test-offline"]
fn changed_byte_in_any_file_fails_the_verification() {
    let lan = Lan::new().unwrap();
    let mut machine = machine_with_release(&lan);
    let (verify, _) = step(VERIFY);
    let files = machine.run("find . -type f");
    assert_eq!(files.lines().count(), 12, "{files}");
    for file in files.lines() {
        machine.run(&format!(
            r#"cp {file} ../saved; at=$(($(stat -c %s {file}) / 2))
               byte=$(od -An -tu1 -j$at -N1 {file})
               printf "\\$(printf %o $((byte ^ 1)))" | dd of={file} bs=1 seek=$at conv=notrunc"#
        ));
        let output = machine.run(&format!("if {{\n{verify}}}; then echo accepted; fi"));
        assert!(!output.contains("intact") && !output.contains("accepted"), "{file}: {output}");
        machine.run(&format!("mv ../saved {file}"));
    }
    follow(&mut machine, VERIFY);
}

#[test]
#[ignore = "needs a release: make test-offline"]
fn patch_upgrades_a_configured_site_without_a_question() {
    let lan = Lan::new().unwrap();
    let mut ship = machine_with_release(&lan);
    let serve =
        "(set -a; . /etc/warren/env; exec muc-node serve --manifests /etc/warren --store sqlite:$home/rooms.db) \
                   2>> $home/muc-node.log &
                 curl -sf --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:9180/ready";
    ship.run("dpkg --install ../earlier/muc-node.deb; muc-node init --system ship.fleet.example --rooms bridge");
    ship.run(&format!("mkdir -p /run/warren /var/lib/warren; {serve}; kill $!; wait"));

    follow(&mut ship, "# Where you built the release");
    ship.run("mkdir ../sent; cp muc-node.deb.patch SHA256SUMS* ../sent; cd ../sent");
    follow(&mut ship, "# At the site");
    let verdict = ship.run(&step(VERIFY).0);
    assert!(
        verdict.contains("Missing: images/muc-node.tar") && verdict.trim_end().ends_with("are intact."),
        "{verdict}"
    );
    ship.run(&step(INSTALL).0);
    assert!(ship.run("muc-node --version").contains(VERSION));
    ship.run(serve);
    let rooms = ship.run("muc-node rooms --store sqlite:$home/rooms.db");
    assert!(rooms.contains("bridge@rooms.ship.fleet.example"), "{rooms}");
}
