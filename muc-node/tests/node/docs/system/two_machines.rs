//! Follows `docs/two-sites.md` in two network namespaces, which have no route to a DNS server.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use warren_test_netns::Lan;

use super::machine::Machine;
use super::{Page, Step, matches, steps};

const HUB_ROOM: &str = "bridge@rooms.hq.fleet.example";
const SHIP_ROOM: &str = "bridge@rooms.ship.fleet.example";
/// The time from `peer join` until the ship's users are in the shared room.
const JOIN_LIMIT: Duration = Duration::from_mins(1);
const FAKE_CLOCK: &str = "LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME_TIMESTAMP_FILE=$PWD/clock \
                          FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1";

/// Starts a node whose clock follows the file `clock`. `number` makes its ports and files distinct.
fn serve_with_clock(number: u8) -> String {
    format!(
        "(set -a; . warren/env; {FAKE_CLOCK} exec muc-node serve --store sqlite:{number}.db --socket {number}.sock \
           --https 0.0.0.0:528{number} --c2s 0.0.0.0:522{number} --s2s 0.0.0.0:526{number} --admin 127.0.0.1:918{number}) \
           2>> muc-node.log &
         curl -sf --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:918{number}/ready"
    )
}

impl Machine {
    /// The fingerprint of a node's certificate, once `trusted.crt` verifies it at the time in the file `clock`.
    fn verified_certificate(&mut self, number: u8) -> String {
        let address = self.host.addr();
        self.run(&format!(
            "for attempt in $(seq 30); do
               {FAKE_CLOCK} openssl s_client -connect {address}:528{number} -CAfile trusted.crt -verify_ip {address} \
                 -verify_return_error > presented 2>&1 && break
               sleep 1
             done
             grep 'Verification: OK' presented && openssl x509 -in presented -noout -fingerprint -sha256"
        ))
    }
}

#[test]
fn existing_site_gets_a_ca_whose_certificate_renews_on_every_node_and_survives_a_rebuild() {
    let lan = Lan::new().unwrap();
    let mut ship = Machine::new(&lan);
    let address = ship.host.addr().to_string();
    let init = format!("muc-node init ship.fleet.example --address {address}");
    ship.run(&format!(
        "{init}; echo +0d > clock; rm warren/ca.*
         openssl req -x509 -key warren/clients.key -subj /CN=ship.fleet.example -out warren/clients.crt"
    ));
    ship.run(&serve_with_clock(1));
    for Step { commands, expected } in steps(&Page::read("docs/certificates.md")) {
        let (output, expected) = (ship.run(commands), expected.replace("192.0.2.2", &address));
        assert!(matches(&expected, &output), "{commands}\nexpected:\n{expected}\nprinted:\n{output}");
    }
    ship.run("cp warren/ca.crt trusted.crt; cp warren/ca.key saved.key");
    let first = ship.verified_certificate(1);

    ship.run("echo +900d > next; mv next clock");
    let renewed = ship.verified_certificate(1);
    assert_ne!(renewed, first);
    ship.run(&serve_with_clock(2));
    assert_eq!(ship.verified_certificate(2), renewed);

    ship.run(&format!("jobs -p | xargs kill; wait; rm -r warren ?.db*; {init}"));
    ship.run("cp trusted.crt warren/ca.crt; cp saved.key warren/ca.key; muc-node certificate");
    ship.run(&serve_with_clock(1));
    assert_ne!(ship.verified_certificate(1), renewed);
}

#[tokio::test]
async fn two_empty_machines_share_a_room_although_the_ship_only_dials_out() {
    let lan = Lan::new().unwrap();
    follow_page(&mut Machine::new(&lan), &mut Machine::new(&lan)).await;
}

/// Follows the page on two machines that have `muc-node`, and checks that their users can talk.
pub async fn follow_page(hub: &mut Machine, ship: &mut Machine) {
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
        let machine = if commands.starts_with("# On the hub") { &mut *hub } else { &mut *ship };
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
    for machine in [hub, ship] {
        let page = machine.run(&format!("curl -sSfL --cacert warren/ca.crt https://{}:5281/", machine.host.addr()));
        assert!(page.contains("password"), "{page}");
        machine.run("muc-node status");
    }
}
