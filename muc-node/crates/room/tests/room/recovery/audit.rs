//! The regular audit of the neighbours' archives.

use std::time::Duration;

use warren_model::{LogKind, LogRow, RoomConfig, Row, Seq};
use warren_room::command::RoomCommand;
use warren_room::{ArchiveStatus, FaultInjection, Input, PeeringEvent};
use warren_xmpp::broadcast::PathState;

use super::fleet::{Fleet, HUB, SHIP, TUG, account, address, client, service, site_of, texts};

impl Fleet {
    /// Lets time pass in steps of a minute, after the acknowledgements that are due.
    pub(super) fn pass(&mut self, minutes: u64) {
        self.sites.wait(10);
        for _ in 0..minutes {
            for room in &mut self.sites.rooms {
                room.skip_to(room.now.mono + Duration::from_secs(59));
            }
            self.sites.wait(1);
        }
    }

    pub(super) fn status(&self, at: usize, peer: usize) -> ArchiveStatus {
        self.sites.rooms[at].room.peering_health().find(|it| it.peer.as_str() == address(peer)).unwrap().archive
    }

    pub(super) fn audit_now(&mut self, at: usize, peer: usize) {
        let command = RoomCommand::Audit(service(peer));
        self.sites.act(at, |room| room.command(&command).unwrap().1.followed_by(room.complete_reads()));
        self.sites.wait(10);
    }

    /// Runs `action` while the ship is offline, and lets the hub's next sync skip messages.
    fn skip_in_sync(&mut self, action: impl FnOnce(&mut Self)) {
        self.sites.offline.insert(SHIP);
        action(self);
        self.sites.rooms[HUB].room.inject_faults(FaultInjection { sync_skips_messages: true, ..Default::default() });
        self.sites.offline.clear();
        self.restart(SHIP);
        self.sites.rooms[HUB].use_small_archive_blocks();
    }

    /// Deletes every second message that the user of the site `author` has written.
    fn delete_rows(&mut self, at: usize, author: usize) {
        let log = self.sites.rooms[at].log().into_iter();
        let rows = log.filter(|it| it.kind == LogKind::Message && it.jid == Some(client(author).parse().unwrap()));
        let positions: Vec<_> = rows.map(|row| row.seq).step_by(2).collect();
        let room = &mut self.sites.rooms[at];
        room.store.delete_log_rows(room.room.id(), |seq| positions.contains(&seq));
    }

    fn sorted_archive(&mut self, at: usize) -> Vec<String> {
        let mut archive = self.archive(at);
        archive.sort_by_key(|text| self.said.iter().position(|said| said == text));
        archive
    }
}

#[test]
fn equal_archives_cost_one_exchange_each_way_and_quiet_ones_nothing() {
    let mut fleet = Fleet::audited();
    for day in 1..=2 {
        fleet.chat(&[HUB, SHIP, TUG], 9);
        fleet.pass(24 * 60);
        assert_eq!((fleet.signals_to(SHIP), fleet.signals_to(HUB)), (2 * day, 4 * day));
    }
    let status = fleet.status(SHIP, HUB);
    assert!(status.equal_at.is_some() && !status.is_running && status.repaired == 0, "{status:?}");
    fleet.restart(SHIP);
    fleet.pass(8 * 24 * 60);
    assert_eq!((fleet.signals_to(SHIP), fleet.status(SHIP, HUB).equal_at), (4, status.equal_at));
}

#[test]
fn messages_that_a_sync_has_skipped_are_repaired_shown_and_reported() {
    let mut fleet = Fleet::audited();
    fleet.skip_in_sync(|fleet| fleet.chat(&[HUB, TUG], 12));
    assert_eq!(texts(&fleet.sites.shown(SHIP)).len(), 8);
    fleet.pass(6);
    assert_eq!(texts(&fleet.sites.shown(SHIP)).len(), 12);
    assert_eq!(fleet.sorted_archive(SHIP), fleet.said);
    assert!(fleet.sites.events[SHIP].contains(&PeeringEvent::Repaired(4)));
    assert!(fleet.status(HUB, SHIP).equal_at.is_some());

    let signals = fleet.signals_to(SHIP);
    fleet.chat(&[HUB], 1);
    fleet.pass(24 * 60);
    assert_eq!(fleet.signals_to(SHIP), signals + 1, "the next check matches");
}

#[test]
fn repaired_message_of_more_than_a_day_ago_is_only_archived() {
    let mut fleet = Fleet::audited();
    fleet.skip_in_sync(|fleet| {
        fleet.chat(&[HUB], 6);
        fleet.pass(25 * 60);
    });
    fleet.pass(6);
    assert_eq!(texts(&fleet.sites.shown(SHIP)).len(), 4);
    assert_eq!(fleet.archive(SHIP), fleet.said);
}

#[test]
fn deleted_rows_return_within_a_week_and_own_ones_ask_for_a_recovery() {
    let mut fleet = Fleet::audited();
    fleet.chat(&[HUB, SHIP], 20);
    fleet.pass(6);
    fleet.delete_rows(SHIP, HUB);
    fleet.delete_rows(SHIP, SHIP);
    fleet.sites.to_users[SHIP].clear();
    fleet.pass(7 * 24 * 60);
    let status = fleet.status(SHIP, HUB);
    assert_eq!((status.repaired, status.missing), (5, 5));
    assert_eq!(texts(&fleet.sites.shown(SHIP)), [""; 0]);
    fleet.recover(SHIP, HUB);
    assert_eq!((fleet.status(SHIP, HUB).missing, fleet.sorted_archive(SHIP)), (0, fleet.said.clone()));

    let signals = fleet.signals_to(HUB);
    fleet.pass(2 * 24 * 60);
    let settled = fleet.signals_to(HUB);
    fleet.pass(8 * 24 * 60);
    assert!(settled - signals <= 4 && fleet.signals_to(HUB) == settled, "known holes cause no comparison");
}

#[test]
fn expired_visits_are_no_holes_and_hide_none() {
    let mut fleet = Fleet::audited();
    let visitor = format!("visitor{}", client(SHIP));
    for _ in 0..2 {
        fleet.chat(&[HUB], 2);
        fleet.sites.act(SHIP, |room| room.join(&visitor, "visitor"));
        fleet.sites.act(SHIP, |room| room.leave(&visitor, "visitor"));
    }
    fleet.pass(2 * 24 * 60);
    let entries = fleet.sites.rooms[SHIP].log().len();
    fleet.sites.rooms[SHIP].expire_visits();
    assert!(fleet.sites.rooms[SHIP].log().len() < entries);
    let signals = fleet.signals_to(HUB);
    fleet.pass(8 * 24 * 60);
    assert_eq!(fleet.signals_to(HUB), signals);

    fleet.delete_rows(SHIP, HUB);
    fleet.pass(8 * 24 * 60);
    assert_eq!(fleet.status(SHIP, HUB).repaired, 2);
}

#[test]
fn requested_audit_is_repeated_after_a_sync_has_interrupted_it() {
    let mut fleet = Fleet::audited();
    fleet.chat(&[HUB], 4);
    fleet.pass(6);
    fleet.delete_rows(SHIP, HUB);
    fleet.sites.offline.insert(SHIP);
    let command = RoomCommand::Audit(service(SHIP));
    fleet.sites.act(HUB, |room| room.command(&command).unwrap().1.followed_by(room.complete_reads()));
    fleet.sites.offline.clear();
    fleet.restart(SHIP);
    assert!(!fleet.status(HUB, SHIP).is_running);
    assert_eq!(fleet.sorted_archive(SHIP), fleet.said);
}

#[test]
fn requested_audit_of_a_quiet_room_on_a_slow_link_runs_until_its_check_has_started() {
    let mut fleet = Fleet::audited();
    let mut site = site_of(SHIP);
    site.peers.values_mut().for_each(|peer| peer.slow = true);
    fleet.sites.set_site(SHIP, site);
    fleet.chat(&[HUB], 4);
    fleet.pass(24 * 60);
    fleet.delete_rows(SHIP, HUB);
    let set_path = |fleet: &mut Fleet, state| {
        fleet.sites.act(SHIP, |room| room.handle(Input::Path { remote: service(HUB).into(), state }));
    };
    fleet.sites.offline.insert(HUB);
    set_path(&mut fleet, PathState::Down);
    fleet.audit_now(SHIP, HUB);
    let status = fleet.status(SHIP, HUB);
    assert!(status.is_skipped && status.is_running, "{status:?}");
    fleet.sites.offline.clear();
    set_path(&mut fleet, PathState::Up);
    fleet.pass(5);
    assert!(!fleet.status(SHIP, HUB).is_running);
    assert_eq!(fleet.sorted_archive(SHIP), fleet.said);
}

#[test]
fn ship_cannot_supply_another_site_s_messages_through_the_audit() {
    let mut fleet = Fleet::audited();
    fleet.chat(&[TUG, SHIP], 8);
    fleet.pass(6);
    fleet.sites.offline.insert(TUG);
    fleet.chat(&[HUB], 1);
    fleet.pass(1);
    fleet.delete_rows(HUB, TUG);
    fleet.delete_rows(HUB, SHIP);
    fleet.audit_now(HUB, SHIP);
    let status = fleet.status(HUB, SHIP);
    assert_eq!((status.repaired, status.missing), (2, 2));
    assert_eq!(fleet.archive(HUB).len(), 7);

    fleet.sites.offline.clear();
    fleet.restart(TUG);
    fleet.pass(6);
    assert_eq!((fleet.status(HUB, SHIP).missing, fleet.archive(HUB).len()), (0, 9));
}

#[test]
fn refused_message_stays_refused_after_its_author_is_admitted() {
    let mut fleet = Fleet::audited();
    let set_affiliation = |fleet: &mut Fleet, value: &str| {
        let item = format!("<item jid='{}' affiliation='{value}'/>", account(SHIP));
        let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
        fleet.sites.act(HUB, |room| room.send_iq(&client(HUB), "set", &query));
    };
    fleet.sites.offline.insert(SHIP);
    set_affiliation(&mut fleet, "outcast");
    fleet.say(SHIP, "refused");
    fleet.sites.offline.clear();
    fleet.restart(SHIP);
    set_affiliation(&mut fleet, "none");
    fleet.restart(HUB);
    fleet.pass(6);
    assert!(fleet.signals_to(HUB) > 0 && !fleet.sites.rooms[HUB].log_contains("#refused"));
    assert!(fleet.status(HUB, SHIP).equal_at.is_some());
}

#[test]
fn audit_brings_back_nothing_that_retention_has_deleted() {
    let mut fleet = Fleet::audited();
    fleet.chat(&[HUB], 12);
    let head = fleet.sites.rooms[SHIP].room.head();
    let mut config: RoomConfig = fleet.sites.rooms[SHIP].room.config().clone();
    config.retention.max_messages = Some(4);
    fleet.sites.act(SHIP, |room| room.declare(config));
    fleet.sites.rooms[SHIP].trim_log(Seq(head.0 - 4));
    fleet.pass(6);
    assert!(fleet.signals_to(HUB) > 1, "the rooms have compared");
    assert_eq!((fleet.status(SHIP, HUB).repaired, fleet.archive(SHIP).len()), (0, 4));
}

#[test]
fn peer_that_declines_the_audit_gets_no_check() {
    let mut fleet = Fleet::audited();
    let without_audit = |xml: String| Some(xml.replace(" audit=", " unknown="));
    fleet.sites.filters.insert((SHIP, HUB), without_audit);
    fleet.skip_in_sync(|fleet| fleet.chat(&[HUB], 6));
    fleet.pass(25 * 60);
    assert_eq!(fleet.signals_to(SHIP), 0);
}

#[test]
fn ship_cannot_add_moderate_or_erase_other_sites_messages_through_the_audit() {
    let mut fleet = Fleet::audited();
    let id = fleet.say(HUB, "order");
    fleet.say(TUG, "report");
    fleet.sites.wait(10);
    // The ship's room changes its log unseen, and presents all entries as its own.
    let before = fleet.sites.rooms[SHIP].store.clone();
    fleet.sites.offline.insert(SHIP);
    fleet.moderate(SHIP, &id);
    fleet.sites.act(SHIP, |room| room.erase_user(&account(TUG)));
    let is_old = |row: &LogRow| row.jid != Some(client(SHIP).parse().unwrap()) && row.kind == LogKind::Message;
    let changed = fleet.sites.rooms[SHIP].log().into_iter().filter(is_old).take(2);
    let changed: Vec<_> = changed.map(|row| Row::UpsertLog(LogRow { ingress: None, ..row })).collect();
    fleet.sites.rooms[SHIP].store = before;
    fleet.sites.rooms[SHIP].commit(changed);
    assert!(!fleet.sites.rooms[SHIP].log_contains("#order") && !fleet.sites.rooms[SHIP].log_contains("#report"));
    fleet.sites.offline.clear();
    fleet.restart(SHIP);
    fleet.sites.act(SHIP, |room| room.join("captain@hub.lit/x", "captain"));
    fleet.sites.act(SHIP, |room| room.send_message("captain@hub.lit/x", "<body>#forged</body>"));

    fleet.audit_now(HUB, SHIP);
    assert!(fleet.signals_to(HUB) > 3, "the rooms have compared");
    assert_eq!(fleet.archive(HUB), ["order", "report"]);
}

#[test]
fn suspended_ship_gets_nothing_through_the_audit() {
    let mut fleet = Fleet::audited();
    fleet.skip_in_sync(|fleet| fleet.chat(&[HUB], 6));
    fleet.sites.offline.insert(SHIP);
    let mut hub = site_of(HUB);
    hub.peers.get_mut(&*service(SHIP)).unwrap().suspended = true;
    fleet.sites.set_site(HUB, hub);
    fleet.sites.offline.clear();
    fleet.delete_rows(SHIP, HUB);
    fleet.audit_now(SHIP, HUB);
    fleet.pass(60);
    assert!(fleet.signals_to(HUB) > 0, "the ship has asked");
    assert_eq!(fleet.archive(SHIP).len(), 2);
}

#[test]
fn room_that_joins_only_while_it_is_occupied_is_audited_and_can_then_be_unloaded() {
    let mut fleet = Fleet::new();
    fleet.skip_in_sync(|fleet| fleet.chat(&[HUB], 6));
    fleet.pass(6);
    assert_eq!(fleet.sorted_archive(SHIP), fleet.said);
    fleet.sites.act(SHIP, |room| room.leave(&client(SHIP), "nick1"));
    fleet.pass(6);
    assert!(fleet.sites.rooms[SHIP].room.is_idle());
}
