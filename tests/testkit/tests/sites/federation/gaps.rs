//! A gap is filled or reported: failovers, restored and rebuilt stores, and retention. The join history of these rooms
//! has three messages, so it cannot hide a gap.

use std::time::Duration;

use jid::Jid;
use warren_model::capacity::StoreSpace;
use warren_model::{Ban, OutagePolicy, Seq, Shard};
use warren_node::Input;
use warren_node::admin::{Command, RoomCommand};
use warren_store::{Incarnation, Model, Work};
use warren_xmpp::Stanza;

use crate::federation::world::{Tree, World, room, user};

const HUB: usize = 0;
const STANDBY: usize = 1;
const SHIP: usize = 2;
const FLEET: Tree = &[&[], &[HUB], &[HUB, STANDBY]];
/// The second site is an ordinary ship here.
const STAR: Tree = &[&[], &[HUB], &[HUB]];
/// Longer than `peeringGrace`, and than any backoff.
const SETTLE: Duration = Duration::from_mins(3);

impl World {
    fn with_users(tree: Tree, sites: &[usize]) -> Self {
        let mut world = World::new(1, tree, None);
        world.join_all(sites);
        world
    }

    fn join_all(&mut self, sites: &[usize]) {
        for site in sites {
            self.join(*site, 0);
        }
        self.advance(SETTLE);
    }

    fn disconnect(&mut self, site: usize, others: &[usize]) {
        for other in others {
            self.cut(site, *other, Duration::MAX);
        }
        // These sites do not ping each other, so only a lost stanza reveals the outage.
        self.join(site, 1);
        self.leave(site, 1);
    }

    fn reconnect(&mut self, site: usize, other: usize) {
        self.heal(site, other);
        self.advance(SETTLE);
    }

    fn chat(&mut self, site: usize, count: usize) {
        for _ in 0..count {
            self.send_message(site, 0);
            self.advance(Duration::from_millis(20));
        }
        self.advance(SETTLE);
    }

    fn restart_with(&mut self, site: usize, store: Model) {
        self.crash_for(site, Duration::from_secs(2));
        self.sites[site].store().restore(store);
        self.advance(Duration::from_secs(3));
    }

    /// Deletes the whole log of a site's room, as retention would, and restarts the site.
    fn expire_log(&mut self, site: usize) {
        let log = self.log(site).0.last().unwrap().seq;
        let mut store = self.back_up(site);
        let id = self.room_rows(site, &room(site)).unwrap().room.id;
        let owner = store.take_over(Incarnation(u128::MAX), self.now(site).wall);
        let trim = Work::Trim {
            room: id,
            shard: Shard::of(&room(site)),
            epoch: owner.epoch,
            log,
            keys: Seq(0),
            newest: warren_model::query::DeletedTimes::at(self.now(site).wall),
        };
        store.commit(owner.lane, &[trim]).unwrap();
        self.restart_with(site, store);
    }

    /// The numbers of the messages in a site's log, sorted.
    fn numbers(&mut self, site: usize) -> Vec<usize> {
        let mut numbers = self.logged(site);
        numbers.sort_unstable();
        numbers
    }

    fn gap_notices(&mut self, site: usize) -> Vec<String> {
        let rows = self.log(site).0;
        let texts = rows.iter().map(|row| String::from_utf8_lossy(&row.payload));
        let body = |text: &str| text.split("<body>").nth(1).unwrap().split('<').next().unwrap().to_owned();
        texts.filter(|text| text.contains("type='gap'")).map(|text| body(&text)).collect()
    }

    #[track_caller]
    fn assert_has_all(&mut self, site: usize) {
        let numbers = self.numbers(site);
        assert!(
            numbers.iter().copied().eq(0..self.messages_sent),
            "{} messages: {:?}",
            numbers.len(),
            numbers.chunks(80).next()
        );
    }

    #[track_caller]
    fn assert_reported(&mut self, site: usize, text: &str) {
        let notices = self.gap_notices(site);
        assert!(matches!(&notices[..], [notice] if notice.contains(text)), "{notices:?}");
    }

    #[track_caller]
    fn assert_unreported(&mut self, site: usize) {
        assert_eq!(self.gap_notices(site), [""; 0]);
    }

    /// How many chat messages other sites have sent to a site since the last call.
    fn take_messages_sent_to(&mut self, site: usize) -> usize {
        let count = self.sent_to_room(site).iter().filter(|stanza| stanza.contains("<body>m")).count();
        self.clear_traffic();
        count
    }
}

#[test]
fn standby_sends_a_reading_ship_all_that_it_missed_and_the_hub_repeats_nothing() {
    for replicas in [None, Some(OutagePolicy::Continue)] {
        for earlier in [0, 10] {
            let mut world = World::new(1, FLEET, replicas);
            world.join_all(&[HUB, STANDBY, SHIP]);
            world.chat(HUB, earlier);
            world.disconnect(SHIP, &[HUB, STANDBY]);
            world.chat(HUB, 20);
            world.chat(STANDBY, 10);
            world.chat(HUB, 20);
            world.take_messages_sent_to(SHIP);
            world.reconnect(SHIP, STANDBY);
            world.assert_has_all(SHIP);
            world.reconnect(SHIP, HUB);
            world.assert_has_all(SHIP);
            assert_eq!(world.take_messages_sent_to(SHIP), 50, "{replicas:?} after {earlier}");
            world.assert_unreported(SHIP);
        }
    }
}

#[test]
fn standby_sends_what_was_written_while_the_ships_room_was_empty() {
    let mut world = World::with_users(FLEET, &[HUB, STANDBY, SHIP]);
    world.chat(HUB, 5);
    world.leave(SHIP, 0);
    world.advance(SETTLE);
    world.chat(HUB, 30);
    world.disconnect(SHIP, &[HUB]);
    world.join_all(&[SHIP]);
    world.assert_has_all(SHIP);
    world.reconnect(SHIP, HUB);
    world.assert_has_all(SHIP);
}

#[test]
fn standby_sends_a_late_ship_nothing_from_before_its_join_history() {
    let mut world = World::with_users(FLEET, &[HUB, STANDBY]);
    world.chat(STANDBY, 10);
    world.chat(HUB, 10);
    world.join_all(&[SHIP]);
    world.disconnect(SHIP, &[HUB, STANDBY]);
    world.chat(HUB, 10);
    world.reconnect(SHIP, STANDBY);
    assert_eq!(world.numbers(SHIP), (17..30).collect::<Vec<_>>());
}

#[test]
fn standby_fills_a_gap_that_is_longer_than_its_memory_of_ids() {
    let mut world = World::with_users(FLEET, &[HUB, STANDBY]);
    world.chat(HUB, 10);
    world.join_all(&[SHIP]);
    world.disconnect(SHIP, &[HUB, STANDBY]);
    world.chat(HUB, 10_050);
    world.reconnect(SHIP, STANDBY);
    assert!(world.numbers(SHIP).into_iter().eq(7..10_060));
    world.reconnect(SHIP, HUB);
    assert!(world.numbers(SHIP).into_iter().eq(7..10_060));
}

#[test]
fn hub_fills_the_reported_gap_that_an_empty_standby_left() {
    const BOAT: usize = 3;
    let mut world = World::with_users(&[&[], &[HUB], &[HUB, STANDBY], &[SHIP]], &[HUB, SHIP, BOAT]);
    world.chat(HUB, 5);
    world.disconnect(SHIP, &[HUB, STANDBY]);
    world.chat(HUB, 30);
    world.reconnect(SHIP, STANDBY);
    world.chat(HUB, 2);
    world.assert_reported(SHIP, "will arrive when rooms.s0.lit is reachable again");
    world.assert_reported(BOAT, "may be missing here");
    let store = world.back_up(SHIP);
    world.restart_with(SHIP, store);
    world.reconnect(SHIP, HUB);
    world.assert_has_all(SHIP);
    world.assert_has_all(BOAT);

    // The next failover finds no gap, so the hub need not repeat its messages afterwards.
    world.join_all(&[STANDBY]);
    world.disconnect(SHIP, &[HUB, STANDBY]);
    world.chat(HUB, 10);
    world.reconnect(SHIP, STANDBY);
    world.assert_has_all(SHIP);
    world.take_messages_sent_to(SHIP);
    world.reconnect(SHIP, HUB);
    assert_eq!(world.take_messages_sent_to(SHIP), 0);
}

#[test]
fn gap_is_reported_as_final_when_the_hub_is_removed_from_the_candidates() {
    let mut world = World::with_users(FLEET, &[HUB, SHIP]);
    world.chat(HUB, 5);
    world.disconnect(SHIP, &[HUB, STANDBY]);
    world.chat(HUB, 30);
    world.reconnect(SHIP, STANDBY);
    world.declare(SHIP, &[&[], &[HUB], &[STANDBY]], None);
    world.advance(SETTLE);
    let notices = world.gap_notices(SHIP);
    assert!(notices.len() == 2 && notices[1].contains("cannot supply them"), "{notices:?}");
    world.assert_reported(HUB, "may not have reached rooms.s2.lit");
}

#[test]
fn hub_fills_the_gap_that_the_standbys_retention_left() {
    let mut world = World::with_users(FLEET, &[HUB, STANDBY, SHIP]);
    world.chat(HUB, 5);
    world.disconnect(SHIP, &[HUB, STANDBY]);
    world.chat(HUB, 30);
    world.expire_log(STANDBY);
    world.chat(HUB, 5);
    world.reconnect(SHIP, STANDBY);
    world.assert_reported(SHIP, "will arrive when rooms.s0.lit is reachable again");
    world.reconnect(SHIP, HUB);
    world.assert_has_all(SHIP);
}

#[test]
fn hub_fills_the_gap_that_a_rebuilt_standby_left() {
    let mut world = World::with_users(FLEET, &[HUB, STANDBY, SHIP]);
    world.disconnect(SHIP, &[HUB]);
    world.chat(HUB, 5);
    world.disconnect(SHIP, &[STANDBY]);
    world.chat(HUB, 20);
    world.leave(STANDBY, 0);
    world.advance(SETTLE);
    world.restart_with(STANDBY, Model::new());
    world.declare(STANDBY, FLEET, None);
    world.reconnect(SHIP, STANDBY);
    world.reconnect(SHIP, HUB);
    world.assert_has_all(SHIP);
}

#[test]
fn ship_resends_to_a_rebuilt_standby_what_only_that_standby_had_stored() {
    let mut world = World::with_users(FLEET, &[HUB, STANDBY, SHIP]);
    world.disconnect(STANDBY, &[HUB]);
    world.disconnect(SHIP, &[HUB]);
    world.chat(SHIP, 3);
    world.restart_with(STANDBY, Model::new());
    world.declare(STANDBY, FLEET, None);
    world.chat(SHIP, 2);
    world.assert_has_all(STANDBY);
    world.reconnect(STANDBY, HUB);
    world.reconnect(SHIP, HUB);
    world.assert_has_all(HUB);
}

#[test]
fn restored_site_gets_the_other_sites_messages_again_and_reports_the_loss_of_its_own() {
    for (restored, other) in [(HUB, SHIP), (SHIP, HUB)] {
        let mut world = World::with_users(STAR, &[HUB, SHIP]);
        world.chat(restored, 1);
        world.chat(other, 1);
        let backup = world.back_up(restored);
        world.chat(other, 20);
        world.chat(restored, 1);
        world.restart_with(restored, backup);
        world.advance(SETTLE);
        assert_eq!(world.numbers(restored), (0..22).collect::<Vec<_>>(), "site {restored}");
        world.assert_reported(restored, "restored from an earlier state");
        world.assert_has_all(other);
    }
}

#[test]
fn restored_site_sends_all_that_it_has_logged_at_the_lost_positions() {
    for (restored, other) in [(HUB, SHIP), (SHIP, HUB)] {
        for restarts in [false, true] {
            let mut world = World::with_users(STAR, &[HUB, SHIP]);
            world.chat(restored, 1);
            let backup = world.back_up(restored);
            world.chat(restored, 10);
            world.disconnect(SHIP, &[HUB]);
            world.restart_with(restored, backup);
            world.chat(restored, 20);
            if restarts {
                let store = world.back_up(restored);
                world.restart_with(restored, store);
            }
            world.reconnect(SHIP, HUB);
            world.assert_has_all(other);
        }
    }
}

#[test]
fn restore_is_recognised_after_any_number_of_restarts() {
    let mut world = World::with_users(STAR, &[HUB, SHIP]);
    world.chat(HUB, 1);
    let backup = world.back_up(HUB);
    world.chat(HUB, 5);
    world.disconnect(SHIP, &[HUB]);
    world.restart_with(HUB, backup);
    for _ in 0..80 {
        world.send_message(HUB, 0);
        world.advance(Duration::from_secs(1));
        let store = world.back_up(HUB);
        world.restart_with(HUB, store);
    }
    world.reconnect(SHIP, HUB);
    world.assert_has_all(SHIP);
}

#[test]
fn restored_ship_is_told_if_the_hub_has_deleted_what_it_had_confirmed() {
    let mut world = World::with_users(STAR, &[HUB, SHIP]);
    world.chat(HUB, 1);
    let backup = world.back_up(SHIP);
    world.chat(HUB, 20);
    world.expire_log(HUB);
    world.advance(SETTLE);
    world.restart_with(SHIP, backup);
    world.advance(SETTLE);
    world.assert_reported(SHIP, "will not arrive here");
}

#[test]
fn full_store_lets_a_peers_messages_wait_and_takes_its_urgent_ones() {
    let set_used = |world: &mut World, site: usize, percent: u64| {
        let space = Some(StoreSpace { used: percent << 30, capacity: 100 << 30 });
        let now = world.now(site);
        world.sites[site].handle(Input::StoreSpace { space, written: 0 }, now).unwrap();
    };
    for (full, other) in [(HUB, SHIP), (SHIP, HUB)] {
        let mut world = World::with_users(STAR, &[HUB, SHIP]);
        set_used(&mut world, full, 91);
        world.chat(other, 20);
        world.take_bytes();
        world.advance(Duration::from_mins(10));
        let bytes = world.take_bytes();
        assert!(bytes < 1 << 20, "site {full}: {bytes} bytes in 10 minutes");

        for (from, to) in [(other, full), (full, other)] {
            let urgent =
                "<headers xmlns='http://jabber.org/protocol/shim'><header name='Urgency'>high</header></headers>";
            let (user, room, body) = (user(from, 0), room(from), format!("fire on {from}"));
            world.inject(
                from,
                &format!("<message type='groupchat' from='{user}' to='{room}'><body>{body}</body>{urgent}</message>"),
            );
            world.advance(Duration::from_mins(1));
            let has_arrived = world.log(to).0.iter().any(|row| String::from_utf8_lossy(&row.payload).contains(&body));
            assert!(has_arrived, "site {full} is full: {body}");
        }
        assert!(world.numbers(full).is_empty());

        set_used(&mut world, full, 50);
        world.advance(SETTLE);
        world.assert_has_all(full);
        assert!(world.gap_notices(full).is_empty());
    }
}

#[test]
fn lost_report_of_a_gap_is_repeated() {
    let mut world = World::with_users(STAR, &[HUB, SHIP]);
    world.disconnect(SHIP, &[HUB]);
    world.chat(HUB, 2);
    world.expire_log(HUB);
    world.chat(HUB, 1);
    world.outages.clear();
    let is_report = |(_, stanza): &(Duration, Stanza)| stanza.to_bytes().windows(9).any(|it| it == b"truncated");
    while !world.wires.get(&(HUB, SHIP)).is_some_and(|wire| wire.iter().any(is_report)) {
        world.advance(Duration::from_millis(10));
    }
    world.wires.get_mut(&(HUB, SHIP)).unwrap().retain(|stanza| !is_report(stanza));
    world.advance(SETTLE);
    assert_eq!(world.numbers(SHIP), [2]);
    world.assert_reported(SHIP, "2 messages from rooms.s0.lit");
}

#[test]
fn rebuilt_hub_sends_a_returning_ship_all_that_it_has() {
    let mut world = World::with_users(STAR, &[HUB, STANDBY, SHIP]);
    world.chat(HUB, 5);
    world.disconnect(SHIP, &[HUB]);
    world.restart_with(HUB, Model::new());
    world.declare(HUB, STAR, None);
    world.join_all(&[HUB]);
    world.chat(STANDBY, 20);
    world.chat(HUB, 20);
    world.chat(SHIP, 5);
    world.reconnect(SHIP, HUB);
    world.assert_has_all(SHIP);
    world.assert_has_all(STANDBY);
    world.assert_reported(SHIP, "has lost its data");
}

#[test]
fn rebuilt_ship_gets_the_messages_that_were_waiting_for_it() {
    let mut world = World::with_users(STAR, &[HUB, SHIP]);
    world.chat(HUB, 5);
    world.disconnect(SHIP, &[HUB]);
    world.chat(HUB, 20);
    world.restart_with(SHIP, Model::new());
    world.declare(SHIP, STAR, None);
    world.join_all(&[SHIP]);
    world.reconnect(SHIP, HUB);
    assert_eq!(world.numbers(SHIP), (5..25).collect::<Vec<_>>());
}

#[test]
fn author_on_another_ship_learns_that_the_hub_has_deleted_the_backlog() {
    const BOAT: usize = 3;
    // The author's site has an unreachable standby, so its joins have `<seen/>`.
    let mut world = World::with_users(&[&[], &[HUB, BOAT], &[HUB], &[SHIP]], &[HUB, STANDBY, SHIP, BOAT]);
    world.disconnect(STANDBY, &[BOAT]);
    world.disconnect(SHIP, &[HUB]);
    world.chat(STANDBY, 2);
    world.expire_log(HUB);
    world.disconnect(STANDBY, &[HUB]);
    world.reconnect(SHIP, HUB);
    world.reconnect(STANDBY, HUB);
    world.assert_reported(STANDBY, "will not reach rooms.s2.lit");
    world.assert_reported(SHIP, "2 messages from rooms.s0.lit");
    world.assert_reported(BOAT, "2 messages");
}

#[test]
fn ship_repeats_its_messages_for_a_hub_that_was_restored_from_before_the_first_one() {
    for has_joined in [false, true] {
        let mut world = World::with_users(STAR, if has_joined { &[HUB, STANDBY, SHIP] } else { &[HUB, STANDBY] });
        let backup = world.back_up(HUB);
        world.join_all(&[SHIP]);
        world.cut(HUB, STANDBY, Duration::MAX);
        world.chat(SHIP, 10);
        world.restart_with(HUB, backup);
        world.chat(SHIP, 1);
        world.reconnect(STANDBY, HUB);
        world.assert_has_all(HUB);
        world.assert_has_all(STANDBY);
    }
}

#[test]
fn hub_supplies_the_messages_that_the_standby_has_refused() {
    for is_on_standby in [false, true] {
        let mut world = World::with_users(FLEET, &[HUB, STANDBY, SHIP]);
        let jid = user(HUB, 2).parse::<Jid>().unwrap().into_bare();
        let ban = RoomCommand::Ban(Ban { jid, reason: None });
        world.admin(STANDBY, Command::Room(room(STANDBY), ban)).unwrap();
        world.chat(HUB, 2);
        world.disconnect(SHIP, if is_on_standby { &[HUB] } else { &[HUB, STANDBY] });
        world.advance(SETTLE);
        world.join(HUB, 2);
        world.send_message(HUB, 2);
        world.chat(HUB, 5);
        world.reconnect(SHIP, STANDBY);
        world.chat(HUB, 5);
        assert_eq!(world.numbers(SHIP).len(), 12);
        world.reconnect(SHIP, HUB);
        world.assert_has_all(SHIP);
    }
}

#[test]
fn clients_that_leave_during_a_catch_up_leave_on_the_ship_too() {
    let mut world = World::with_users(STAR, &[HUB, SHIP]);
    let send = |world: &mut World, client: &str, rest: &str| {
        world.inject(HUB, &format!("<presence from='dodo@s0.lit/{client}' to='{}/dodo' {rest}", room(HUB)));
    };
    let join = "><x xmlns='http://jabber.org/protocol/muc'/></presence>";
    send(&mut world, "phone", join);
    send(&mut world, "laptop", join);
    world.disconnect(SHIP, &[HUB]);
    world.chat(HUB, 900);
    world.take_messages_sent_to(SHIP);
    world.outages.clear();
    while world.take_messages_sent_to(SHIP) == 0 {
        world.advance(Duration::from_millis(1));
    }
    send(&mut world, "phone", "type='unavailable'/>");
    send(&mut world, "laptop", "type='unavailable'/>");
    send(&mut world, "tablet", join);
    world.advance(SETTLE);
    assert_eq!(world.log(SHIP).1, world.log(HUB).1);
}

#[test]
fn delayed_first_sync_has_the_join_history_and_everything_since_the_first_attempt() {
    let mut world = World::with_users(STAR, &[HUB]);
    world.chat(HUB, 10);
    world.cut(HUB, SHIP, Duration::MAX);
    world.join(SHIP, 0);
    world.chat(HUB, 20);
    world.reconnect(SHIP, HUB);
    assert!(world.numbers(SHIP).into_iter().eq(10..30), "{:?}", world.numbers(SHIP));

    world.cut(HUB, STANDBY, Duration::MAX);
    world.join(STANDBY, 0);
    world.chat(HUB, 1);
    world.reconnect(STANDBY, HUB);
    assert_eq!(world.numbers(STANDBY), [28, 29, 30]);
}

#[test]
fn standby_that_waits_for_missing_messages_does_not_claim_to_have_all() {
    const TENDER: usize = 3;
    let mut world = World::with_users(&[&[], &[HUB], &[HUB, STANDBY], &[HUB, SHIP]], &[HUB, SHIP, TENDER]);
    world.chat(HUB, 5);
    world.disconnect(TENDER, &[HUB, SHIP]);
    world.disconnect(SHIP, &[HUB, STANDBY]);
    world.chat(HUB, 20);
    world.join_all(&[STANDBY]);
    world.reconnect(SHIP, STANDBY);
    world.reconnect(TENDER, SHIP);
    assert_eq!(world.gap_notices(TENDER).len(), 1);
    world.reconnect(TENDER, HUB);
    world.assert_has_all(TENDER);
}
