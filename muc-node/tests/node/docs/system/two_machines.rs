//! Follows `docs/two-sites.md` in two network namespaces, which have no route to a DNS server.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use warren_test_netns::{Host, Lan};
use warren_testkit::direct::{Connector, DirectClient, PASSWORD};
use warren_testkit::node::binary;

use super::{Page, Step, matches, steps};

const HUB_ROOM: &str = "bridge@rooms.hq.fleet.example";
const SHIP_ROOM: &str = "bridge@rooms.ship.fleet.example";
/// The time from `peer join` until the ship's users are in the shared room.
const JOIN_LIMIT: Duration = Duration::from_mins(1);

/// A host with one shell in an empty directory.
struct Machine {
    host: Host,
    home: TempDir,
    shell: Child,
}

impl Machine {
    fn new(lan: &Lan) -> Self {
        let host = lan.add_host().unwrap();
        let home = tempfile::tempdir().unwrap();
        let programs = Path::new(binary().unwrap()).parent().unwrap();
        let shell = host
            .command("bash")
            .arg("-e")
            .current_dir(&home)
            .env_clear()
            .env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut machine = Self { host, home, shell };
        machine.run("trap 'jobs -p | xargs -r kill; wait' EXIT");
        machine
    }

    /// Runs commands, and returns their output.
    fn run(&mut self, commands: &str) -> String {
        let input = self.shell.stdin.as_mut().unwrap();
        writeln!(input, "{{\n{commands}\n}} < /dev/null > output 2>&1; echo done").unwrap();
        let mut line = String::new();
        BufReader::new(self.shell.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "done\n", "{commands}\n{}\n{}", self.read("output"), self.read("muc-node.log"));
        self.read("output")
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.home.path().join(file)).unwrap_or_default()
    }

    /// Submits the form of a sign-up link, as a browser does.
    fn sign_up(&mut self, link: &str, name: &str) {
        let (origin, _) = link.split_once("/join/").unwrap();
        let form = format!("username={name}&name={name}&password={PASSWORD}");
        self.run(&format!("curl -sSf --cacert warren/clients.crt -H 'Origin: {origin}' -d '{form}' {link}"));
    }

    async fn login(&self, name: &str, domain: &str) -> DirectClient {
        let connector = Connector::starttls((self.host.addr(), 5222).into(), domain, &self.read("warren/clients.crt"));
        connector.unwrap().login(name, PASSWORD).await.unwrap()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // This closes the shell's input, so that it stops its node and exits.
        self.shell.wait().ok();
    }
}

#[test]
fn site_with_only_an_ip_address_gets_a_certificate_from_its_own_ca() {
    let lan = Lan::new().unwrap();
    let mut ship = Machine::new(&lan);
    let address = ship.host.addr().to_string();
    ship.run(&format!(
        "muc-node init ship.fleet.example --address {address}
         set -a; . warren/env; set +a
         muc-node serve 2>> muc-node.log &
         curl -sf --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:9180/ready"
    ));
    let page = Page::read("docs/certificates.md");
    for Step { commands, expected } in steps(&page) {
        let output = ship.run(&commands.replace("192.0.2.2", &address));
        assert!(matches(expected, &output), "{commands}\nexpected:\n{expected}\nprinted:\n{output}");
    }
}

#[tokio::test]
async fn two_empty_machines_share_a_room_although_the_ship_only_dials_out() {
    let lan = Lan::new().unwrap();
    let mut hub = Machine::new(&lan);
    let mut ship = Machine::new(&lan);
    ship.run("ip rule add ipproto tcp sport 5269 blackhole");

    let page = Page::read("docs/two-sites.md");
    let mut last_line = String::new();
    let mut links = Vec::new();
    let mut joined_at = Instant::now();
    for Step { commands, expected } in steps(&page) {
        let commands = commands
            .replace("192.0.2.1", &hub.host.addr().to_string())
            .replace("192.0.2.2", &ship.host.addr().to_string())
            .replace("CODE", &last_line);
        let machine = if commands.starts_with("# On the hub") { &mut hub } else { &mut ship };
        if commands.contains("peer join") {
            joined_at = Instant::now();
        }
        let output = machine.run(&commands);
        assert!(matches(expected, &output), "{commands}\nexpected:\n{expected}\nprinted:\n{output}");
        output.lines().last().unwrap().clone_into(&mut last_line);
        links.extend(output.split_whitespace().filter(|word| word.contains("/join/")).map(str::to_owned));
    }
    hub.sign_up(&links[0], "alice");
    ship.sign_up(&links[1], "bob");

    let mut alice = hub.login("alice", "hq.fleet.example").await;
    let mut bob = ship.login("bob", "ship.fleet.example").await;
    alice.join(HUB_ROOM, "Alice").await.unwrap();
    let list = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    while !String::from(&bob.iq("get", Some("rooms.ship.fleet.example"), list).await.unwrap()).contains(SHIP_ROOM) {
        assert!(joined_at.elapsed() < JOIN_LIMIT, "{}\n{}", hub.read("muc-node.log"), ship.read("muc-node.log"));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    bob.join(SHIP_ROOM, "Bob").await.unwrap();
    bob.send_groupchat(SHIP_ROOM, "Ahoy").await.unwrap();
    alice.expect_body("Ahoy").await.unwrap();
    alice.send_groupchat(HUB_ROOM, "Welcome").await.unwrap();
    bob.expect_body("Welcome").await.unwrap();
    println!("messages crossed both ways {:?} after `peer join`", joined_at.elapsed());
    assert!(joined_at.elapsed() < JOIN_LIMIT);

    let ship_port = (ship.host.addr(), 5269).into();
    let inbound = hub.host.run(|| TcpStream::connect_timeout(&ship_port, Duration::from_millis(300))).unwrap();
    assert!(inbound.is_err(), "the hub can dial the ship");
    ship.run("muc-node peer check hub");
    for machine in [&mut hub, &mut ship] {
        let page =
            machine.run(&format!("curl -sSfL --cacert warren/clients.crt https://{}:5281/", machine.host.addr()));
        assert!(page.contains("password"), "{page}");
        machine.run("muc-node status");
    }
}
