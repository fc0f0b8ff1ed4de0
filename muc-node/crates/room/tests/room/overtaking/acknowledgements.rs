//! Reactions to urgent messages.

use warren_model::Affiliation;

use super::*;

pub(super) fn reaction(id: &str, emoji: &str) -> String {
    format!("<reactions xmlns='{}' id='{id}'><reaction>{emoji}</reaction></reactions>", ns::REACTIONS)
}

impl Sites {
    /// Writes on ship B, and returns the stanza id.
    fn announce(&mut self, extra: &str) -> String {
        self.act(B, |room| room.send_message(&user(B), &format!("<body>mayday</body>{extra}")));
        let id = self.rooms[B].logged_ids().pop().unwrap();
        self.wait(40);
        id
    }

    pub(super) fn react(&mut self, id: &str, emoji: &str) {
        self.act(A, |room| room.send_message(&user(A), &reaction(id, emoji)));
    }

    /// Returns the addresses of further users of ship A.
    pub(super) fn add_crew(&mut self, count: usize) -> Vec<String> {
        let crew: Vec<_> = (0..count).map(|n| format!("crew{n}@s1.lit/r")).collect();
        for (n, jid) in crew.iter().enumerate() {
            self.act(A, |room| room.join(jid, &format!("crew{n}")));
        }
        crew
    }

    /// The emojis in a site's log.
    pub(super) fn emojis(&self, at: usize) -> String {
        let emoji = |payload: &[u8]| String::from_utf8_lossy(payload).split_once("<reaction>")?.1.chars().next();
        self.rooms[at].log().iter().filter_map(|row| emoji(&row.payload)).collect()
    }
}

#[test]
fn later_reaction_that_keeps_the_acknowledgement_does_not_overtake_even_after_a_restart() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    let urgent = fleet.announce(URGENT);
    let ordinary = fleet.announce("");
    fleet.restart(HUB);
    fleet.drain();
    fleet.offline.insert(A);
    fleet.write_backlog(2000);
    fleet.restart(A);
    fleet.react(&ordinary, "🎉");
    fleet.react(&urgent, "✅");
    assert_eq!(fleet.emojis(B), "✅");
    fleet.react(&urgent, "👍");
    fleet.restart(A);
    fleet.react(&urgent, "✅");
    assert_eq!(fleet.emojis(B), "✅");
    fleet.drain();
    assert_eq!([HUB, B].map(|at| fleet.emojis(at)), ["✅🎉👍✅"; 2]);
}

#[test]
fn acknowledgement_of_an_outage_goes_first() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    let id = fleet.announce(URGENT);
    fleet.offline.insert(A);
    fleet.write_backlog(BACKLOG);
    fleet.react(&id, "✅");
    fleet.restart(A);
    assert_eq!(fleet.emojis(B), "✅");
    assert_eq!(fleet.texts(B), ["mayday"]);
}

#[test]
fn acknowledgement_passes_a_backlog_on_the_second_link_alone() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    let id = fleet.announce(URGENT);
    fleet.links[HUB] = Link::Congested;
    for n in 0..10 {
        fleet.write(&format!("old{n}"), "");
    }
    fleet.wait(4);
    fleet.react(&id, "✅");
    assert_eq!(fleet.count_received(HUB, "<reaction>"), 1);
    assert_eq!(fleet.emojis(B), "✅");
    assert_eq!(fleet.texts(B), ["mayday"]);
}

#[test]
fn acknowledgements_travel_once_on_an_idle_link_and_in_a_window_behind_a_backlog() {
    for (backlog, copies) in [(0, 0), (BACKLOG, 16)] {
        let mut fleet = Sites::hub_and_ships(Options::default());
        let crew = fleet.add_crew(40);
        let id = fleet.announce(URGENT);
        fleet.write_backlog(backlog);
        for jid in &crew {
            fleet.queue(A, |room| room.send_message(jid, &reaction(&id, "✅")));
        }
        fleet.queue(A, |room| room.send_message(&user(A), &format!("<body>fire</body>{URGENT}")));
        let queued = |class| fleet.in_transit.iter().filter(|it| it.from == A && it.class == class).count();
        assert_eq!([PeerClass::Alert, PeerClass::Urgent].map(queued), [copies, 1]);
        fleet.wait(1);
        assert_eq!(fleet.emojis(B).chars().count(), backlog.min(crew.len()));
        fleet.drain();
        assert_eq!(fleet.emojis(B).chars().count(), crew.len());
    }
}

#[test]
fn peer_that_does_not_know_the_urgent_message_gets_the_acknowledgement_at_its_turn() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    fleet.filters.insert((A, HUB), |xml| Some(xml.replace(">high<", ">low<")));
    fleet.write("mayday", URGENT);
    let id = fleet.rooms[A].logged_ids().pop().unwrap();
    fleet.write_backlog(10);
    fleet.react(&id, "✅");
    assert_eq!(fleet.count_received(A, "type='refused'"), 1);
    assert_eq!(fleet.emojis(HUB), "");
    fleet.drain();
    assert_eq!(fleet.emojis(B), "✅");
}

#[test]
fn user_without_voice_may_only_acknowledge_and_only_once() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    for at in [HUB, A, B] {
        let affiliations = [("user@s2.lit".parse().unwrap(), Affiliation::Member)].into();
        fleet.act(at, |room| room.declare(RoomConfig { moderated: true, affiliations, ..room.room.config().clone() }));
    }
    let visitor = fleet.add_crew(1).remove(0);
    let urgent = fleet.announce(URGENT);
    let ordinary = fleet.announce("");
    for (children, is_refused) in [
        (reaction(&ordinary, "✅"), true),
        (reaction(&urgent, "spam"), true),
        (reaction(&urgent, "✅") + "<body>spam</body>", true),
        (reaction(&urgent, "✅") + "<no-store xmlns='urn:xmpp:hints'/>", true),
        (reaction(&urgent, "✅") + "<store xmlns='urn:xmpp:hints'/>", false),
        (reaction(&urgent, "🎉"), true),
    ] {
        let response = fleet.act(A, |room| room.send_message(&visitor, &children)).sent_to(&visitor).concat();
        assert_eq!(response.contains("<forbidden"), is_refused, "{children}: {response}");
    }
    assert_eq!([HUB, A, B].map(|at| fleet.emojis(at)), ["✅"; 3]);
}

#[test]
fn records_end_with_the_first_message_after_a_week() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    let id = fleet.announce(URGENT);
    fleet.react(&id, "✅");
    let room = &mut fleet.rooms[A];
    for expected in [2, 0] {
        room.now.wall = room.now.wall.plus(std::time::Duration::from_hours(4 * 24));
        room.send_message(&user(A), "<body>later</body>");
        assert_eq!(room.record_keys().iter().filter(|key| key.starts_with("ack")).count(), expected);
    }
}
