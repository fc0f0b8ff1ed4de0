//! Tables for [`Reader::permit`]. In each log, the entry at position `n` was written at second `n`, and the join history
//! has two messages.

use super::*;

const SHIP: &str = "rooms.ship.lit";
const HISTORY: u64 = 2;

fn at(second: u64) -> UnixMs {
    UnixMs(second * 1000)
}

/// A room whose log ends at `head`.
#[derive(Default)]
struct Room {
    access: Access,
    head: u64,
    subject: Option<u64>,
}

impl Room {
    /// The room is shared with the ship from position 5 to 8, and again from position 15. Its log ends at 20.
    fn with_withdrawal(role: Role) -> Self {
        let mut room = Self::default();
        for (head, is_shared) in [(4, true), (8, false), (14, true)] {
            room.share(head, is_shared, role);
        }
        room.head = 20;
        room
    }

    fn present(&self) -> Present {
        let before_history = self.head.saturating_sub(HISTORY);
        Present {
            now: UnixMs(at(self.head).0 + 500),
            head: Seq(self.head),
            last_at: at(self.head),
            before_history: Seq(before_history),
            history_since: at(before_history + 1),
            subject: self.subject.map(Seq),
        }
    }

    fn share(&mut self, head: u64, is_shared: bool, role: Role) {
        self.head = head;
        let shared = is_shared.then(|| SHIP.into()).into_iter().collect();
        self.access.update(&shared, self.present(), |_| role);
    }

    fn permits(&self, role: Role, entry: Entry) -> bool {
        let peer = BareJid::new(&format!("ops@{SHIP}")).unwrap();
        self.access.reader(&peer, role, self.present()).permit(entry, &()).is_some()
    }

    /// One character for each entry, starting at position 1: `#` if the ship may have it.
    fn table(&self, role: Role, entry: impl Fn(u64) -> Entry) -> String {
        (1..=self.head).map(|n| if self.permits(role, entry(n)) { '#' } else { '.' }).collect()
    }
}

fn in_sequence(n: u64) -> Entry {
    Entry { seq: Seq(n), arrival: Arrival::InSequence, is_own: false }
}

/// A comparison has appended the message that was written at second `n`.
fn recovered(n: u64) -> Entry {
    Entry { arrival: Arrival::Recovered(at(n)), ..in_sequence(100 + n) }
}

/// A comparison has appended a message with the time 16 at the position `n`.
fn misdated(n: u64) -> Entry {
    Entry { arrival: Arrival::Recovered(at(16)), ..in_sequence(n) }
}

#[test]
fn role_decides_what_a_site_gets_around_a_withdrawal() {
    for (role, expected) in [
        //                 12345678901234567890
        (Role::Downstream, "..######......######"),
        (Role::Upstream, "....####......######"),
        // A visitor has not joined, and only a first period has the join history.
        (Role::Visitor, "...................."),
        (Role::Mirror, "####################"),
        (Role::Source, "####################"),
        (Role::Conversation, "####################"),
    ] {
        assert_eq!(Room::with_withdrawal(role).table(role, in_sequence), expected, "{role:?}");
    }
}

#[test]
fn recovered_entry_is_placed_by_its_time() {
    for (role, expected) in [
        (Role::Downstream, "..######......######"),
        (Role::Visitor, "...................."),
        (Role::Upstream, "####################"),
    ] {
        assert_eq!(Room::with_withdrawal(role).table(role, recovered), expected, "{role:?}");
    }
}

#[test]
fn site_gets_nothing_while_the_room_is_not_shared_with_it() {
    for role in [Role::Downstream, Role::Visitor, Role::Upstream, Role::Mirror] {
        let mut room = Room::with_withdrawal(role);
        room.subject = Some(20);
        room.share(20, false, role);
        let own = |n| Entry { is_own: true, ..in_sequence(n) };
        for table in [room.table(role, in_sequence), room.table(role, recovered), room.table(role, own)] {
            assert_eq!(table, "....................", "{role:?}");
        }
    }
}

#[test]
fn site_gets_its_own_entries_and_the_current_subject_from_outside_its_periods() {
    let mut room = Room::with_withdrawal(Role::Downstream);
    room.subject = Some(10);
    let entry = |n| Entry { is_own: n == 1, ..in_sequence(n) };
    assert_eq!(room.table(Role::Downstream, entry), "#.######.#....######");
}

#[test]
fn visitor_gets_what_follows_its_first_join() {
    let mut room = Room::default();
    room.share(4, true, Role::Visitor);
    room.access.record_join(SHIP, Role::Visitor, Seq(7));
    room.access.record_join(SHIP, Role::Visitor, Seq(12));
    room.head = 20;
    assert_eq!(room.table(Role::Visitor, in_sequence), ".......#############");
}

#[test]
fn join_extends_the_first_period_but_never_into_a_withdrawal() {
    let mut room = Room::default();
    room.share(10, true, Role::Downstream);
    room.access.record_join(SHIP, Role::Downstream, Seq(1));
    assert_eq!(room.table(Role::Downstream, in_sequence), ".#########");

    let mut room = Room::with_withdrawal(Role::Downstream);
    room.access.record_join(SHIP, Role::Downstream, Seq(1));
    assert_eq!(room.table(Role::Downstream, in_sequence), "..######......######");
    assert_eq!(room.table(Role::Downstream, recovered), "..######......######");
}

#[test]
fn doubt_withholds_recovered_entries_until_a_confirmation_or_a_release() {
    let mut room = Room::default();
    room.share(4, true, Role::Downstream);
    room.head = 10;
    room.access.doubt(SHIP);
    assert_eq!(room.table(Role::Downstream, in_sequence), "..########");
    assert_eq!(room.table(Role::Downstream, recovered), "..........");
    assert!(room.access.confirm(SHIP, at(10)));
    assert_eq!(room.table(Role::Downstream, recovered), ".........#");
    room.access.doubt(SHIP);
    assert_eq!(room.table(Role::Downstream, recovered), "..........");
    room.access.release(SHIP, false);
    assert!(!room.access.confirm(SHIP, at(10)));
    assert_eq!(room.table(Role::Downstream, recovered), "##########");
    assert_eq!(room.table(Role::Downstream, in_sequence), "..########");
}

#[test]
fn standby_withholds_the_hub_s_backlog_from_before_a_period() {
    let mut room = Room::default();
    // The standby learns of the ship while it lacks all of the hub's messages. The ship may have those from second 6 on.
    room.share(0, true, Role::Downstream);
    room.access.adopt(SHIP, at(6), None, room.present());
    room.head = 7;
    let from_hub = |n| Entry { arrival: Arrival::FromHub(at(n)), ..in_sequence(n) };
    assert_eq!(room.table(Role::Downstream, from_hub), ".....##");
}

#[test]
fn copy_keeps_from_its_source_what_was_never_shared_with_it() {
    let mut room = Room::default();
    room.access.keep_local(Seq(2));
    room.access.update_source(false, Seq(10));
    room.access.update_source(true, Seq(14));
    room.share(0, true, Role::Downstream);
    room.head = 20;
    assert_eq!(room.table(Role::Source, in_sequence), "..########....######");
    room.access.record_destruction(Seq(6));
    assert_eq!(room.table(Role::Source, in_sequence), "......####....######");
    // The sites beyond the copy have stayed connected to it.
    assert_eq!(room.table(Role::Downstream, in_sequence), "..##################");
}

#[test]
fn forgetting_a_period_never_opens_a_withdrawal() {
    let mut room = Room::default();
    for start in (0..=MAX_ENDED_PERIODS as u64 + 1).map(|number| 10 * number) {
        room.share(start, true, Role::Upstream);
        room.share(start + 5, false, Role::Upstream);
    }
    room.share(100, true, Role::Upstream);
    room.access.record_join(SHIP, Role::Upstream, Seq(0));
    assert_eq!(room.table(Role::Upstream, in_sequence), "#####.....".repeat(MAX_ENDED_PERIODS) + &".".repeat(20));
}

#[test]
fn entries_that_count_as_uniform_have_one_verdict() {
    let peer = BareJid::new(&format!("ops@{SHIP}")).unwrap();
    let from_hub = |n| Entry { arrival: Arrival::FromHub(at(n)), ..in_sequence(n) };
    for role in [Role::Downstream, Role::Visitor, Role::Upstream, Role::Mirror, Role::Source] {
        let mut first_period = Room { subject: Some(2), ..Room::default() };
        first_period.share(9, true, role);
        first_period.head = 20;
        let mut copy = Room::with_withdrawal(role);
        copy.access.keep_local(Seq(2));
        copy.access.record_destruction(Seq(6));
        copy.access.update_source(false, Seq(16));
        copy.access.update_source(true, Seq(18));
        let mut unjoined = Room::default();
        unjoined.share(9, true, role);
        unjoined.head = 6;
        for room in [first_period, copy, unjoined, Room::with_withdrawal(role)] {
            let reader = room.access.reader(&peer, role, room.present());
            for entry in [in_sequence, recovered, from_hub, misdated] {
                let uniform: Vec<_> = (1..20).filter(|n| reader.is_uniform(entry(*n), entry(n + 1))).collect();
                assert!(uniform.len() > 8, "{role:?}");
                for n in uniform {
                    assert_eq!(room.permits(role, entry(n)), room.permits(role, entry(n + 1)), "{role:?} {n}");
                }
            }
        }
    }
}

#[test]
fn future_time_does_not_move_a_recovered_entry_into_a_later_period() {
    let mut room = Room::default();
    room.share(10, true, Role::Downstream);
    room.head = 12;
    assert_eq!(room.table(Role::Downstream, misdated), "..........##");
    room.share(17, false, Role::Downstream);
    room.share(18, true, Role::Downstream);
    assert_eq!(room.table(Role::Downstream, misdated), "..........########");

    // The standby has confirmed an earlier start, so the entries that were logged before the period belong to it too.
    let mut room = Room::default();
    room.share(10, true, Role::Downstream);
    room.access.doubt(SHIP);
    room.access.confirm(SHIP, at(15));
    assert_eq!(room.table(Role::Downstream, misdated), "##########");
}
