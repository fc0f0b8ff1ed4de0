//! Tests of the names of sites and of the fleet's list of people.

use std::ops::Range;
use std::time::Duration;

use anyhow::ensure;
use sha2::{Digest, Sha256};
use warren_model::UnixMs;
use warren_store::Options;
use warren_store::accounts::{AccountKind, AccountRow, AccountStore};
use warren_testkit::direct::DirectClient;
use warren_testkit::peers::Proxy;
use warren_testkit::site::{Fleet, HUB, SERVICE_FILE, Site};

use crate::common::retry;

const SHIP: usize = 1;
const TUG: usize = 2;
const NS: &str = "urn:warren:people:0";

/// Writes accounts straight to the store, because hashing their passwords would take minutes.
fn add_people<T: ToString>(site: &Site, people: &[(T, T)]) {
    let written = AccountStore::sqlite(site.path("rooms.db"), Options::default()).write(|tx| {
        people.iter().try_for_each(|(user, name)| {
            let row = AccountRow::new(user.to_string(), AccountKind::Local, (Vec::new(), 1), UnixMs(1));
            tx.put_account(&mut AccountRow { display_name: Some(name.to_string()), ..row })
        })
    });
    written.unwrap();
}

/// Returns the people or the sites of the result as text.
async fn ask(client: &mut DirectClient, request: &str) -> String {
    let reply = client.iq("get", None, request).await.unwrap();
    assert_eq!(reply.attr("type"), Some("result"), "{reply:?}");
    let result = reply.children().next().unwrap();
    if result.attr("unknown").is_some() {
        return "unknown".to_owned();
    }
    let entries = result.children().map(|entry| {
        let values = [entry.attr("jid"), entry.attr("rooms"), entry.attr("name"), entry.attr("site")];
        values.into_iter().flatten().collect::<Vec<_>>().join("/")
    });
    entries.collect::<Vec<_>>().join(", ")
}

async fn wait_for_search(site: &Site, text: &str, expected: &str) {
    let mut client = site.login("alice").await.unwrap();
    retry(async || {
        let found = ask(&mut client, &format!("<people xmlns='{NS}' search='{text}'/>")).await;
        ensure!(found == expected, "{} finds {found:?} for {text:?}", site.domain);
        Ok(())
    })
    .await;
}

async fn wait_until_stored(site: &Site, text: &str, is_expected: bool) {
    retry(async || {
        let sql = "SELECT count(*) > 0 FROM site_list WHERE instr(body, ?1)";
        let is_stored: bool =
            rusqlite::Connection::open(site.path("rooms.db"))?.query_row(sql, [text], |row| row.get(0))?;
        ensure!(is_stored == is_expected, "{}: {text}", site.domain);
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn people_of_all_sites_are_found_during_an_outage_and_after_a_restart() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let [hub, ship, tug] = &fleet.sites;
    ship.edit(SERVICE_FILE, "# displayName: Head office", "displayName: RV Aurora");
    ship.ok("reload").await;
    add_people(hub, &[("sam", "Sam Lee")]);
    add_people(ship, &[("sam", "Sam Berg"), ("zola", "Émile & Co")]);
    for text in ["Sam Lee", "Sam Berg", "RV Aurora"] {
        wait_until_stored(tug, text, true).await;
    }
    fleet.cut(HUB, TUG);
    let tug = &mut fleet.sites[TUG];
    tug.start().await;
    wait_for_search(tug, "sam", "sam@hq.lit/Sam Lee/hq.lit, sam@ship.lit/Sam Berg/RV Aurora").await;
    wait_for_search(tug, "emi", "zola@ship.lit/Émile & Co/RV Aurora").await;
    wait_for_search(tug, "samm@ship.lit", "").await;
    wait_for_search(tug, "sam@yawl.lit", "unknown").await;
    let mut alice = tug.login("alice").await.unwrap();
    let batch = format!("<people xmlns='{NS}'><person jid='sam@ship.lit'/><person jid='x@hq.lit'/></people>");
    assert_eq!(ask(&mut alice, &batch).await, "sam@ship.lit/Sam Berg/RV Aurora");
    let sites = ask(&mut alice, &format!("<sites xmlns='{NS}'/>")).await;
    assert_eq!(sites, "rooms.hq.lit, rooms.ship.lit/RV Aurora, rooms.tug.lit");

    let room = fleet.sites[HUB].room("ops");
    let mut inviter = fleet.sites[HUB].enter(&room).await.unwrap();
    let invitation = "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='samm@ship.lit'/></x>";
    inviter.send(&format!("<message to='{room}'>{invitation}</message>")).await.unwrap();
    inviter
        .expect_body("The invitation for samm@ship.lit was not delivered: RV Aurora has no such person.")
        .await
        .unwrap();
}

#[tokio::test]
async fn erased_disabled_and_deleted_people_and_a_revoked_site_leave_every_list() {
    let fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let [hub, ship, tug] = &fleet.sites;
    ship.ok("account add crew1").await;
    add_people(ship, &[("crew2", "Two"), ("crew3", "Three")]);
    wait_until_stored(tug, "crew3", true).await;
    for command in ["erase crew1@ship.lit --yes", "account disable crew2", "account delete crew3 --yes"] {
        ship.ok(command).await;
    }
    for site in &fleet.sites {
        wait_for_search(site, "crew", "").await;
        wait_until_stored(site, "crew", false).await;
    }
    ship.login("crew1").await.unwrap();
    wait_for_search(ship, "crew", "crew1@ship.lit").await;

    hub.ok("peer revoke ship.lit --yes").await;
    for site in [hub, tug] {
        wait_for_search(site, "alice@ship.lit", "unknown").await;
        wait_until_stored(site, "ship.lit", false).await;
    }
}

#[tokio::test]
async fn restored_hub_does_not_bring_back_an_erased_person_of_an_offline_ship() {
    let mut fleet = Fleet::paired(["hq.lit", "ship.lit", "tug.lit"]).await;
    let [hub, ship, tug] = &mut fleet.sites;
    add_people(ship, &[("crew1", "One"), ("crew2", "Two")]);
    wait_until_stored(hub, "crew1", true).await;
    hub.back_up().await;
    ship.ok("erase crew1@ship.lit --yes").await;
    wait_for_search(tug, "crew", "crew2@ship.lit/Two/ship.lit").await;
    ship.kill().await;
    hub.lose_store().await;
    wait_until_stored(hub, "crew1", false).await;
    wait_for_search(tug, "crew", "crew2@ship.lit/Two/ship.lit").await;
    ship.start().await;
    wait_for_search(hub, "crew", "crew2@ship.lit/Two/ship.lit").await;
}

#[tokio::test]
async fn site_that_has_not_agreed_shares_no_list() {
    let mut fleet = Fleet::new(["hq.lit", "ship.lit", "tug.lit"]).await;
    fleet.sites[TUG].edit(SERVICE_FILE, "listAccounts: true", "listAccounts: false");
    fleet.start().await;
    fleet.pair(HUB, SHIP, "--rooms ops --no-people").await;
    fleet.pair(HUB, TUG, "--rooms ops").await;
    let [hub, ship, tug] = &fleet.sites;
    wait_for_search(tug, "alice@hq.lit", "alice@hq.lit/hq.lit").await;
    for (site, other) in [(hub, ship), (hub, tug), (ship, hub)] {
        wait_until_stored(site, other.domain, true).await;
        wait_until_stored(site, "alice", false).await;
        wait_for_search(site, &format!("alice@{}", other.domain), "unknown").await;
    }
}

/// Names of random syllables, which repeat less than real ones. User names have three common forms.
fn varied_people(numbers: Range<u32>) -> Vec<(String, String)> {
    let word = |random: &[u8]| {
        let letters = random[1..].iter().take(4 + usize::from(random[0] % 6)).enumerate().map(|(position, byte)| {
            let alphabet: &[u8] = if position % 2 == 0 { b"bcdfghjklmnprstvwz" } else { b"aeiou" };
            char::from(alphabet[usize::from(*byte) % alphabet.len()])
        });
        letters.collect::<String>()
    };
    let capitalise = |word: &str| word[..1].to_uppercase() + &word[1..];
    let person = |number: u32| {
        let random = Sha256::digest(number.to_be_bytes());
        let first = word(&random[..16]);
        let last = word(&random[16..]);
        let user = match number % 3 {
            0 => format!("{}{last}", &first[..1]),
            1 => format!("{first}.{last}"),
            _ => format!("{first}{}", random[15]),
        };
        (user, format!("{} {}", capitalise(&first), capitalise(&last)))
    };
    numbers.map(person).collect()
}

mod system {
    use tokio::task::spawn_blocking;
    use warren_model::people::{Coverage, Header, List, PeerLists};
    use warren_test_postgres::{Durability, Server};

    use super::*;

    /// Waits until the link is quiet, and returns the bytes of both directions, including TLS.
    async fn settled_bytes(link: &Proxy) -> u64 {
        let bytes = || link.counters().passed_up + link.counters().passed_down;
        retry(async || {
            let before = bytes();
            tokio::time::sleep(Duration::from_secs(3)).await;
            ensure!(bytes() == before, "the link is not quiet");
            Ok(before)
        })
        .await
    }

    /// Pairs the ship with the profile `Slow`, and shortens the pause after the cold start.
    async fn pair_slow_ship<const SITES: usize>(fleet: &Fleet<SITES>) {
        fleet.pair(HUB, SHIP, "--rooms ops --profile slow").await;
        for (site, file) in [(HUB, "peer-aurora.fleet.example.yaml"), (SHIP, "peer-hub.yaml")] {
            fleet.sites[site].edit(file, "profile: Slow", "profile: Slow\n  timers: {retry: 4s}");
            fleet.sites[site].ok("reload").await;
        }
        wait_until_stored(&fleet.sites[SHIP], "alice", true).await;
    }

    #[tokio::test]
    async fn lists_of_a_hundred_sites_fit_their_budgets_on_a_slow_link() {
        let mut fleet = Fleet::new(["hq.fleet.example", "aurora.fleet.example"]).await;
        let list = |number: u32| {
            let (_, name) = varied_people(2000 + number..2001 + number).remove(0);
            let users = format!("{}.ships.example", name.to_lowercase().replace(' ', "-"));
            let rooms = format!("rooms.{users}");
            let version = 1_800_000_000 - number * 77_777;
            let header =
                Header { users: users.into(), name: Some(name.into()), coverage: Coverage::All, hops: 2, version };
            (rooms.into(), List { header, names: varied_people(number * 10..number * 10 + 10).into_iter().collect() })
        };
        // The stored lists of a suspended relay stand in for a hundred nodes.
        let lists = PeerLists::from([("rooms.relay.lit".into(), (0..100).map(list).collect())]);
        let hub = &mut fleet.sites[HUB];
        let spec = "domain: rooms.relay.lit, vouch: {domains: ['*.ships.example']}, sharesPeople: true, suspended: true, \
             auth: {mechanism: External}";
        hub.write("relay.yaml", &warren_testkit::site::manifest("FederationPeer", "relay", spec));
        hub.start().await;
        hub.stop().await;
        AccountStore::sqlite(hub.path("rooms.db"), Options::default())
            .write(|tx| tx.update_peer_lists(&PeerLists::new(), &lists))
            .unwrap();
        fleet.start().await;
        pair_slow_ship(&fleet).await;
        for (_, name) in varied_people(0..1000).iter().step_by(10) {
            wait_until_stored(&fleet.sites[SHIP], name, true).await;
        }
        let bytes = settled_bytes(&fleet.links[&(SHIP, HUB)]).await;
        eprintln!("1000 people on 100 sites, with the pairing and one room: {bytes} bytes");
        assert!(bytes <= 40_000);
    }

    #[tokio::test]
    async fn list_and_new_person_fit_their_budgets_on_a_slow_link() {
        let mut fleet = Fleet::new(["hq.fleet.example", "aurora.fleet.example", "borealis.fleet.example"]).await;
        fleet.start().await;
        fleet.pair(HUB, TUG, "--rooms board").await;
        pair_slow_ship(&fleet).await;
        let [_, ship, tug] = &fleet.sites;
        let link = &fleet.links[&(SHIP, HUB)];
        let check_cost = async |numbers: Range<u32>, budget: u64| {
            let before = settled_bytes(link).await;
            let people = varied_people(numbers);
            add_people(tug, &people);
            wait_until_stored(ship, &people[0].1, true).await;
            wait_until_stored(ship, "Partial", false).await;
            let bytes = settled_bytes(link).await - before;
            eprintln!("{} people: {bytes} bytes", people.len());
            assert!(bytes <= budget);
        };
        check_cost(0..1000, 20_000).await;
        // A new connection must define the templates of the stanzas again.
        let accepted = link.counters().accepted;
        link.reset_all();
        crate::common::eventually("the ship reconnects", async || link.counters().accepted > accepted).await;
        // The reconnection has delayed traffic, which must not count. After 20 s of silence, each direction also requests
        // an acknowledgement, so this is the most expensive case.
        tokio::time::sleep(Duration::from_secs(25)).await;
        check_cost(1000..1001, 200).await;
        check_cost(1001..1002, 200).await;
    }

    #[tokio::test]
    async fn lists_are_stored_on_postgres() {
        let postgres = spawn_blocking(|| Server::start(Durability::Memory)).await.unwrap().unwrap();
        let mut fleet = Fleet::new(["hq.lit", "ship.lit", "tug.lit"]).await;
        fleet.sites[HUB].store = postgres.database_url().unwrap();
        fleet.start().await;
        for ship in [SHIP, TUG] {
            fleet.pair(HUB, ship, "--rooms ops").await;
        }
        wait_until_stored(&fleet.sites[TUG], "ship.lit", true).await;
        fleet.cut(HUB, SHIP);
        fleet.sites[HUB].ok("erase alice@hq.lit --yes").await;
        wait_for_search(&fleet.sites[TUG], "alice@hq.lit", "").await;
        fleet.sites[HUB].start().await;
        wait_for_search(&fleet.sites[HUB], "alice", "alice@hq.lit, alice@ship.lit/ship.lit, alice@tug.lit/tug.lit")
            .await;
    }
}
