//! The delivery status, as a user on a ship sees it.

use warren_model::{RoomConfig, Vouch};
use warren_xmpp::error::drop_oversized;
use warren_xmpp::ns;

use super::fleet::{Fleet, HUB, User, assert_has};

const NS: &str = "urn:warren:delivery:0";
const ANN: User = (1, "ann");
const EVERYWHERE: &str = "s0 stored, s2 stored, s3 stored";

/// The room has no join history, so a new site gets no earlier message, and each lookup reads the store.
fn start(prepare: impl FnOnce(&mut Fleet)) -> Fleet {
    let mut fleet = Fleet::new(1);
    prepare(&mut fleet);
    let mut config = RoomConfig::default();
    config.history.max_messages = 0;
    fleet.declare(HUB, "ops", config);
    fleet.join(ANN, "ops");
    fleet
}

/// Returns the stanza id.
fn post(fleet: &mut Fleet, user: User, content: &str) -> String {
    let echo =
        fleet.send(user, &format!("<message type='groupchat' to='ops@rooms.s{}.lit'>{content}</message>", user.0));
    let (_, element) = echo.split_once("<stanza-id").unwrap();
    element.split_once(" id='").unwrap().1.split_once('\'').unwrap().0.to_owned()
}

fn say(fleet: &mut Fleet) -> String {
    post(fleet, ANN, "<body>ahoy</body>")
}

fn request(fleet: &mut Fleet, user: User, id: &str) -> String {
    let request = format!("<delivery xmlns='{NS}'><item id='{id}'/></delivery>");
    fleet.send(user, &format!("<iq type='get' id='d' to='ops@rooms.s{}.lit'>{request}</iq>", user.0))
}

/// The attribute values of each site in the last notification.
fn summary(received: &str) -> String {
    let last = received.rsplit_once("<delivery ").unwrap().1.split_once("</delivery>").unwrap().0;
    let values = |site: &str| site.split('\'').skip(1).step_by(2).collect::<Vec<_>>().join(" ");
    let sites = last.split("<site ").skip(1).map(values).chain(last.contains("partial").then(|| "partial".into()));
    sites.collect::<Vec<_>>().join(", ").replace("rooms.", "").replace(".lit", "")
}

fn status(fleet: &mut Fleet, user: User, id: &str) -> String {
    let first = request(fleet, user, id);
    fleet.wait(6);
    summary(&(first + &fleet.read(user)))
}

#[test]
fn status_follows_an_outage_behind_the_hub_and_survives_restarts() {
    let mut fleet = start(|_| {});
    fleet.join((1, "bob"), "ops");
    fleet.offline.insert(2);
    let id = say(&mut fleet);
    fleet.wait(15);
    assert!(!fleet.arrived_anywhere().contains("<locate"), "nobody has asked");
    assert_eq!(status(&mut fleet, ANN, &id), "s0 stored, s2 waiting unreachable, s3 stored");
    assert!(!fleet.arrived(3).contains("<locate"), "the acknowledgement suffices");

    fleet.restart(HUB);
    fleet.offline.clear();
    fleet.wait(30);
    assert_eq!(summary(&fleet.read(ANN)), EVERYWHERE);
    assert!(!fleet.read((1, "bob")).contains(NS));

    fleet.offline.insert(1);
    fleet.restart(1);
    fleet.join(ANN, "ops");
    assert_eq!(status(&mut fleet, ANN, &id), EVERYWHERE);
    let queued = say(&mut fleet);
    assert_eq!(status(&mut fleet, ANN, &queued), EVERYWHERE.replace("stored", "waiting unreachable"));
}

#[test]
fn held_message_is_withheld_until_it_is_published() {
    let mut fleet = start(|fleet| fleet.set_peer(2, HUB, |hub| hub.vouch = Vouch::Domains(["s0.lit".into()].into())));
    fleet.lose = Some("<unheard");
    let id = say(&mut fleet);
    assert_eq!(status(&mut fleet, ANN, &id), "s0 stored, s2 withheld, s3 stored");
    fleet.set_peer(2, HUB, |_| {});
    fleet.wait(10);
    assert_eq!(summary(&fleet.read(ANN)), EVERYWHERE);
}

#[test]
fn new_and_reinstalled_sites_miss_earlier_messages() {
    let mut fleet = start(|fleet| fleet.set_peer(2, HUB, |hub| hub.subscribe = false));
    let id = say(&mut fleet);
    assert_eq!(status(&mut fleet, ANN, &id), "s0 stored, s3 stored");
    fleet.set_peer(2, HUB, |_| {});
    fleet.reinstall(3);
    fleet.wait(60);
    let later = say(&mut fleet);
    assert_eq!(status(&mut fleet, ANN, &later), EVERYWHERE);
    assert_eq!(status(&mut fleet, ANN, &id), "s0 stored, s2 missing, s3 missing");
}

#[test]
fn new_site_outdates_a_complete_answer_although_the_first_announcement_is_lost() {
    let mut fleet = start(|fleet| fleet.set_peer(2, HUB, |hub| hub.subscribe = false));
    let id = say(&mut fleet);
    assert_eq!(status(&mut fleet, ANN, &id), "s0 stored, s3 stored");
    fleet.lose = Some("<sites ");
    fleet.set_peer(2, HUB, |_| {});
    fleet.wait(12);
    assert_has(&fleet.arrived(1), "<sites ");
    assert!(!fleet.arrived(3).contains("<sites "), "that site has not asked");
    request(&mut fleet, ANN, &id);
    assert_eq!(status(&mut fleet, ANN, &id), "s0 stored, s2 missing, s3 stored");
}

#[test]
fn message_that_is_retracted_while_queued_is_never_reported_as_stored() {
    let mut fleet = start(|_| {});
    fleet.wait(5);
    fleet.offline.insert(1);
    let id = say(&mut fleet);
    request(&mut fleet, ANN, &id);
    post(&mut fleet, ANN, &format!("<retract xmlns='{}' id='{id}'/><body>retracted</body>", ns::RETRACT));
    fleet.offline.clear();
    fleet.wait(30);
    assert_eq!(summary(&fleet.read(ANN)), "s0 missing, s2 unknown, s3 unknown");
}

#[test]
fn replacement_of_an_oversized_message_does_not_count_as_stored() {
    let fmuc = format!("<fmuc xmlns='{}'><s xmlns='{}'/></fmuc>", ns::FMUC, ns::WARREN_FMUC);
    let large = format!("<message from='a@b' to='c@d'><body>{}</body>{fmuc}</message>", "x".repeat(1000));
    let replaced = String::from_utf8(drop_oversized(large.as_bytes(), 1000)).unwrap();
    let mut fleet = start(|_| {});
    let id = post(&mut fleet, ANN, &replaced[replaced.find("<body").unwrap()..replaced.find("<fmuc").unwrap()]);
    assert_eq!(status(&mut fleet, ANN, &id), "");
    assert_has(&fleet.arrived(1), "refused='1'");
}

#[test]
fn repeated_request_recovers_a_lost_answer() {
    let mut fleet = start(|_| {});
    let id = say(&mut fleet);
    fleet.lose = Some("<located");
    assert_eq!(status(&mut fleet, ANN, &id), "s0 stored, partial");
    fleet.wait(30);
    assert_eq!(status(&mut fleet, ANN, &id), EVERYWHERE);
}

#[test]
fn ship_cannot_report_on_another_ship() {
    let user = (HUB, "ann");
    let mut fleet = start(|_| {});
    fleet.join(user, "ops");
    fleet.offline.insert(2);
    let id = post(&mut fleet, user, "<body>ahoy</body>");
    request(&mut fleet, user, &id);
    fleet.wait(15);
    let content = format!("<sites>rooms.s2.lit tender.s3.lit</sites><item id='{id}'>3s</item>");
    let answer = format!("<located xmlns='{}' ver='a35044f1'>{content}</located>", ns::WARREN_FMUC);
    let fmuc = format!("<fmuc xmlns='{}'>{answer}</fmuc>", ns::FMUC);
    fleet.inject(HUB, &format!("<presence from='ops@rooms.s3.lit' to='ops@rooms.s0.lit'>{fmuc}</presence>"));
    assert_eq!(summary(&fleet.read(user)), "s1 stored, s2 waiting unreachable, s3 stored, tender.s3 stored, partial");
}

#[test]
fn command_reports_on_all_sites_and_bad_requests_get_errors() {
    let mut fleet = start(|_| {});
    let id = say(&mut fleet);
    fleet.wait(5);
    for (id, expected) in [(&*id, "Stored on 4 of 4 sites"), ("nonsense", "item-not-found")] {
        let form = format!("<x xmlns='jabber:x:data' type='submit'><field var='id'><value>{id}</value></field></x>");
        let command = format!("<command xmlns='{}' node='{NS}'>{form}</command>", ns::COMMANDS);
        let first = fleet.send(ANN, &format!("<iq type='set' id='c' to='ops@rooms.s1.lit'>{command}</iq>"));
        fleet.wait(3);
        assert_has(&(first + &fleet.read(ANN)), expected);
    }
    assert_has(&request(&mut fleet, ANN, ""), "bad-request");
    assert_has(&request(&mut fleet, (1, "bob"), &id), "forbidden");
}

#[test]
fn message_from_a_withdrawal_is_marked_as_missing_when_the_room_is_shared_again() {
    let mut fleet = start(|_| {});
    fleet.retain(HUB, "ops");
    let id = say(&mut fleet);
    fleet.declare(HUB, "ops", RoomConfig::default());
    fleet.wait(30);
    assert_has(&status(&mut fleet, ANN, &id), "s0 missing");
}
