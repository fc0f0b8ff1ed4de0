//! A webhook's entries, and the marks on them.

use warren_model::{UrgentPosts, Webhook};
use warren_room::command::{Id, Notification, Post, Report, RoomCommand, Status};

use super::acknowledgements::reaction;
use super::*;

fn with_webhook(options: Options) -> Sites {
    let mut fleet = Sites::hub_and_ships(options);
    let mut config = fleet.rooms[A].room.config().clone();
    let webhook =
        Webhook { nick: "Alerts".into(), token_sha256: [0; 32], urgent: Some(UrgentPosts::All), heartbeat: None };
    config.clients.webhooks.insert("alerts".into(), webhook);
    fleet.act(A, |room| room.declare(config));
    fleet
}

impl Sites {
    /// Posts a group of alerts on ship A, and leaves the output in transit. The text is the name and the status.
    fn queue_report(&mut self, name: &str, alerts: usize, status: Status) {
        let now = self.rooms[A].now.wall;
        let report = |instance: usize| Report {
            key: Id::of(&[name, &instance.to_string()]),
            occurrence: Some(Id::of(&[name, &instance.to_string(), "start"])),
            start: Some(NOW.wall),
            end: (status == Status::Resolved).then_some(now),
            status,
            name: name.into(),
            summary: format!("The disk of node-{instance}.example.org has only 2 % free"),
            addressing: String::new(),
        };
        let alerts = (0..alerts).map(report).collect();
        let text = format!("{name} {status:?}");
        let post = Post {
            webhook: "alerts".into(),
            domain: "s1.lit".into(),
            id: text.clone(),
            text,
            urgent: false,
            notification: Some(Notification { group: Id::of(&[name]), is_complete: true, alerts }),
        };
        self.queue(A, |room| room.command(&RoomCommand::Post(post)).unwrap().1);
    }

    fn report(&mut self, name: &str, alerts: usize, status: Status) {
        self.queue_report(name, alerts, status);
        self.wait(1);
    }

    /// The numbers of a site's paging, acknowledged and quiet alerts.
    fn open_alerts(&self, at: usize) -> [usize; 3] {
        let counts = self.rooms[at].room.alert_counts();
        [counts.paging, counts.acknowledged, counts.quiet]
    }

    /// The early copies and the sequenced messages with this text that a site has received.
    fn copies_and_turns(&self, at: usize, text: &str) -> (Vec<&String>, Vec<&String>) {
        self.received[at].iter().filter(|xml| xml.contains(text)).partition(|xml| xml.contains("<early"))
    }
}

#[test]
fn critical_alerts_and_their_resolution_overtake_on_both_links_but_warnings_do_not() {
    let mut fleet = with_webhook(Options::default());
    fleet.write_backlog(BACKLOG);
    fleet.report("DiskSlow", 100, Status::Quiet);
    fleet.report("DiskFull", 100, Status::Paging);
    assert_eq!(fleet.open_alerts(B), [100, 0, 0]);
    fleet.report("DiskSlow", 100, Status::Resolved);
    fleet.report("DiskFull", 100, Status::Resolved);
    assert_eq!(fleet.open_alerts(B), [0; 3]);
    assert_eq!(fleet.texts(B), ["DiskFull Paging", "DiskFull Resolved"]);
    fleet.drain();
    fleet.assert_complete(B, &["DiskFull Paging", "DiskFull Resolved"]);
    assert_eq!(fleet.open_alerts(B), [0; 3]);
}

#[test]
fn acknowledgement_passes_a_storm_of_resolutions() {
    let mut fleet = with_webhook(Options::default());
    fleet.report("LinkDown", 1, Status::Paging);
    let id = fleet.rooms[A].logged_ids().pop().unwrap();
    fleet.report("DiskFull", 300, Status::Paging);
    fleet.wait(40);
    fleet.links[A] = Link::Congested;
    fleet.report("DiskFull", 300, Status::Resolved);
    fleet.react(&id, "✅");
    assert_eq!(fleet.open_alerts(HUB)[1], 1);
}

#[test]
fn storm_queues_only_a_window_of_copies_in_a_class_behind_urgent_messages() {
    let mut fleet = with_webhook(Options::default());
    fleet.write_backlog(1);
    fleet.queue_report("DiskFull", 1000, Status::Paging);
    fleet.queue(A, |room| room.send_message(&user(A), &format!("<body>mayday</body>{URGENT}")));
    let queued = |class| fleet.in_transit.iter().filter(move |it| it.from == A && it.class == class);
    assert_eq!(queued(PeerClass::Urgent).count(), 1);
    let bytes: usize = queued(PeerClass::Alert).map(|it| it.xml.len()).sum();
    assert!((1..10_000).contains(&bytes), "{bytes}");
    fleet.wait(1);
    assert_eq!(fleet.open_alerts(B), [1001, 0, 0]);
}

#[test]
fn alert_that_has_ended_during_an_outage_waits_for_its_turn_and_is_marked_on_both_links() {
    let mut fleet = with_webhook(Options::default());
    fleet.offline.insert(A);
    fleet.write_backlog(BACKLOG);
    fleet.report("DiskFull", 1, Status::Paging);
    fleet.report("LinkDown", 1, Status::Paging);
    fleet.report("DiskFull", 1, Status::Resolved);
    fleet.restart(A);
    assert_eq!(fleet.texts(B), ["DiskFull Resolved", "LinkDown Paging"]);
    fleet.drain();
    for at in [HUB, B] {
        let (copies, turns) = fleet.copies_and_turns(at, "<body>DiskFull Paging");
        assert!(copies.is_empty() && turns.len() == 1 && turns[0].contains("<ended"), "{copies:?} {turns:?}");
        assert_eq!(fleet.count_received(at, "<ended"), 1);
        assert_eq!(fleet.open_alerts(at), [1, 0, 0]);
    }
}

#[test]
fn relay_marks_an_acknowledged_urgent_message_before_it_has_the_acknowledgement() {
    let mut fleet = Sites::hub_and_ships(Options::default());
    let colleague = fleet.add_crew(1).remove(0);
    fleet.offline.insert(A);
    fleet.write("mayday", URGENT);
    let id = fleet.rooms[A].logged_ids().pop().unwrap();
    fleet.write_backlog(BACKLOG);
    fleet.act(A, |room| room.send_message(&colleague, &reaction(&id, "✅")));
    fleet.restart(A);
    assert!(fleet.texts(HUB).is_empty());
    fleet.drain();
    for at in [HUB, B] {
        let (copies, turns) = fleet.copies_and_turns(at, "<body>mayday");
        assert!(copies.is_empty() && turns.len() == 1 && turns[0].contains("<ended"), "{copies:?} {turns:?}");
        assert_eq!(fleet.open_alerts(at), [0; 3]);
    }
}

#[test]
fn reaction_that_acknowledges_or_withdraws_overtakes_behind_the_earlier_ones() {
    let mut fleet = with_webhook(Options::default());
    fleet.report("DiskFull", 1, Status::Paging);
    let id = fleet.rooms[A].logged_ids().pop().unwrap();
    fleet.write_backlog(BACKLOG);
    fleet.react(&id, "😱");
    fleet.react(&id, "👀");
    assert_eq!(fleet.emojis(B), "😱");
    fleet.react(&id, "✅");
    assert_eq!(fleet.open_alerts(B), [0, 1, 0]);
    fleet.react(&id, "🎉");
    assert_eq!(fleet.open_alerts(B), [1, 0, 0]);
    fleet.drain();
    assert_eq!([HUB, B].map(|at| fleet.emojis(at)), ["😱👀✅🎉"; 2]);
}
