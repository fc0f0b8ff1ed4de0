//! Comparisons of archives that have many more blocks than a room keeps in memory.

use std::time::Duration;

use warren_model::{LogKind, LogRow, Query, QueryResult, Row, Seq};

use super::fleet::{DOMAINS, Fleet, HUB, SHIP, TUG, client, service, site_of};

impl Fleet {
    /// Both sites have audited `count` messages of the hub and one of the ship, and have their digests.
    fn with_archive(count: usize) -> Self {
        let mut fleet = Self::audited();
        fleet.sites.offline.insert(TUG);
        fleet.chat(&[HUB], count);
        fleet.chat(&[SHIP], 1);
        fleet.audit_now(SHIP, HUB);
        fleet.pass(6);
        fleet
    }

    /// The log rows that the hub and the ship read during `action`.
    fn rows_read(&mut self, action: impl FnOnce(&mut Self)) -> usize {
        let total = |fleet: &Self| fleet.sites.rooms[HUB].rows_read + fleet.sites.rooms[SHIP].rows_read;
        let before = total(self);
        action(self);
        total(self) - before
    }

    fn row_of(&self, at: usize, text: &str) -> LogRow {
        let body = format!("#{text}<");
        let has_text = |row: &LogRow| row.payload.windows(body.len()).any(|part| part == body.as_bytes());
        self.sites.rooms[at].log().into_iter().find(has_text).unwrap()
    }

    fn delete(&mut self, at: usize, text: &str) {
        let deleted = self.row_of(at, text).seq;
        let room = &mut self.sites.rooms[at];
        room.store.delete_log_rows(room.room.id(), |seq| seq == deleted);
    }

    /// An erasure on `peer` makes the site `at` compare its whole archive.
    fn compare_all(&mut self, at: usize, peer: usize) {
        let user = format!("gone{}@{}", self.sites.received[at].len(), DOMAINS[peer]);
        self.sites.act(peer, |room| room.join(&format!("{user}/x"), "gone"));
        self.sites.act(peer, |room| room.erase_user(&user));
        self.audit_now(peer, at);
        self.pass(3);
    }
}

#[test]
fn audit_of_equal_archives_reads_no_more_at_ten_times_the_messages() {
    let [short, long] = [40, 400].map(|count| {
        let mut fleet = Fleet::with_archive(count);
        fleet.chat(&[HUB, SHIP], 8);
        let unchanged = fleet.rows_read(|fleet| fleet.audit_now(SHIP, HUB));
        let id = fleet.say(HUB, "rude");
        fleet.moderate(HUB, &id);
        let changed = fleet.rows_read(|fleet| fleet.audit_now(SHIP, HUB));
        assert!(fleet.status(SHIP, HUB).equal_at.is_some());
        unchanged + changed
    });
    assert!(short > 0 && long <= short, "{short} and {long}");
}

#[test]
fn oldest_message_is_found_and_repaired_without_reading_the_archive() {
    let mut fleet = Fleet::with_archive(1500);
    let oldest = fleet.said[0].clone();
    fleet.delete(SHIP, &oldest);
    let rows = fleet.rows_read(|fleet| fleet.audit_now(HUB, SHIP));
    assert_eq!(fleet.status(SHIP, HUB).repaired, 1);
    assert!(rows < 250, "{rows}");
    assert_eq!(fleet.filter(SHIP, "start", "2000-01-01T00:00:00Z")[..3], fleet.said[..3]);
}

#[test]
fn weekly_scan_finds_a_loss_that_has_left_the_digests_alone() {
    let mut fleet = Fleet::with_archive(40);
    let ship = &fleet.sites.rooms[SHIP];
    let query = Query::Digests { room: ship.room.id(), from: Seq(0), max: 100 };
    let QueryResult::Digests(digests) = ship.store.run_query(&query) else { panic!() };
    fleet.delete(SHIP, &fleet.said[9].clone());
    fleet.sites.rooms[SHIP].commit(digests.into_iter().map(Row::Digest).collect());
    fleet.audit_now(SHIP, HUB);
    assert_eq!(fleet.status(SHIP, HUB).repaired, 0);
    fleet.pass(7 * 24 * 60);
    assert_eq!(fleet.status(SHIP, HUB).repaired, 1);
}

#[test]
fn message_that_the_sites_date_differently_is_neither_doubled_nor_missed() {
    let mut fleet = Fleet::with_archive(200);
    // The ship has replaced the hub's timestamp, as it does if that lies in its future.
    let row = fleet.row_of(SHIP, &fleet.said[100].clone());
    let redated = LogRow { sent_at: row.sent_at.minus(Duration::from_secs(90)), ..row };
    fleet.sites.rooms[SHIP].commit(vec![Row::UpsertLog(redated)]);
    for at in [HUB, SHIP] {
        for number in [10, 100] {
            fleet.delete(at, &fleet.said[number + 1 + at].clone());
        }
    }
    fleet.audit_now(HUB, SHIP);
    assert_eq!(fleet.status(SHIP, HUB).repaired, 2);
    assert_eq!(fleet.status(HUB, SHIP).missing, 2);
    let messages = fleet.sites.rooms[SHIP].log().into_iter().filter(|row| row.kind == LogKind::Message);
    assert_eq!(messages.filter(|row| row.jid.is_some()).count(), 201);
}

#[test]
fn refused_messages_cost_only_the_first_comparison() {
    let mut fleet = Fleet::audited();
    let set_affiliation = |fleet: &mut Fleet, value: &str| {
        let item = format!("<item jid='pest@ship.lit' affiliation='{value}'/>");
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
        fleet.sites.act(HUB, |room| room.send_iq(&client(HUB), "set", &query));
    };
    fleet.sites.offline.extend([SHIP, TUG]);
    set_affiliation(&mut fleet, "outcast");
    fleet.sites.act(SHIP, |room| room.join("pest@ship.lit/x", "pest"));
    for number in 0..100 {
        fleet.sites.act(SHIP, |room| room.send_message("pest@ship.lit/x", &format!("<body>#refused {number}</body>")));
        fleet.chat(&[SHIP], 3);
    }
    fleet.sites.offline.remove(&SHIP);
    fleet.restart(SHIP);
    fleet.pass(6);
    assert!(fleet.signals_to(HUB) > 10 && !fleet.sites.rooms[HUB].log_contains("#refused"));

    fleet.restart(HUB);
    let before = fleet.signals_to(HUB);
    fleet.compare_all(HUB, SHIP);
    let signals = fleet.signals_to(HUB) - before;
    assert!((3..=6).contains(&signals), "{signals}");

    // The stored result hides no later loss.
    fleet.delete(HUB, &fleet.said[150].clone());
    fleet.audit_now(HUB, SHIP);
    assert_eq!(fleet.status(HUB, SHIP).repaired, 1);
}

#[test]
fn request_tells_the_source_nothing_about_entries_that_it_may_not_have() {
    #[derive(serde::Deserialize)]
    enum Signal {
        Request(u64, Request),
    }
    #[derive(serde::Deserialize)]
    enum Request {
        Compare { count: usize },
    }

    let mut fleet = Fleet::with(|_, site| drop(site.peers.remove(&*service(TUG))));
    fleet.chat(&[HUB], 60);
    fleet.sites.set_site(HUB, site_of(HUB));
    fleet.rebuild(TUG);
    fleet.chat(&[HUB], 5);
    fleet.sites.received[TUG].clear();
    fleet.open_recovery(HUB, &[]);
    fleet.pull(HUB, TUG);
    let counts = fleet.inflated_signals_to(TUG).into_iter().filter_map(|signal| {
        let Signal::Request(_number, Request::Compare { count }) = ciborium::from_reader(&signal[..]).ok()?;
        Some(count)
    });
    assert_eq!(counts.max(), Some(fleet.archive(TUG).len()));
}
