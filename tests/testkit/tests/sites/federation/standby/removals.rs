//! Retractions and moderations that take another route than their message.

use jid::BareJid;
use warren_model::RoomConfig;
use warren_testkit::memory::Links;
use warren_xmpp::ns;

use super::fleet::{A, B, Fleet, HUB, SLOW, STANDBY, assert_has, assert_lacks, ops};

fn send(fleet: &mut Fleet, site: usize, id: &str, content: &str) {
    let addresses = format!("from='ann@s{site}.lit/r' to='{}'", ops(site));
    fleet.inject(site, &format!("<message type='groupchat' id='{id}' {addresses}>{content}</message>"));
    fleet.wait(10);
}

/// Sends a message and its correction through `relay`, while the hub and the standby are apart. Then moves the ship `A`
/// to the other of the two. Returns the message's stanza id.
fn write_and_change_route(fleet: &mut Fleet, author: usize, relay: usize) -> Box<str> {
    if relay == HUB {
        fleet.sever(HUB, STANDBY);
    } else {
        fleet.lose_hub();
    }
    fleet.wait(100);
    send(fleet, author, "first", "<body>secret one</body>");
    send(fleet, author, "second", &format!("<body>secret two</body><replace xmlns='{}' id='first'/>", ns::CORRECT));
    assert_has(&fleet.log(A), "secret two");
    if relay == HUB {
        fleet.sever(HUB, A);
    } else {
        fleet.heal(HUB, A);
    }
    fleet.wait(200);
    let mut rows = fleet.room_log(relay, &ops(relay)).into_iter();
    rows.find(|row| String::from_utf8_lossy(&row.payload).contains("secret one")).unwrap().id.unwrap()
}

#[test]
fn retraction_on_another_route_removes_the_message_and_its_correction() {
    for links in [Links::Instant, SLOW] {
        for relay in [HUB, STANDBY] {
            let mut fleet = Fleet::with(links, 2, RoomConfig::default());
            let id = write_and_change_route(&mut fleet, A, relay);
            send(&mut fleet, A, "third", &format!("<retract xmlns='{}' id='{id}'/><body>x</body>", ns::RETRACT));
            // The ship has sent its own messages again, ahead of the retraction.
            assert_has(&fleet.log(if relay == HUB { STANDBY } else { HUB }), "<retracted");
            fleet.reconnect();
            for site in [HUB, STANDBY, A, B] {
                assert_lacks(&fleet.log(site), "secret");
            }
        }
    }
}

#[test]
fn moderation_on_another_route_removes_the_message_and_its_correction() {
    for relay in [HUB, STANDBY] {
        let mut fleet = Fleet::new();
        fleet.configure(A, |service, _| service.staff.admins.extend(["root@s2.lit".parse::<BareJid>().unwrap()]));
        fleet.join(A, "root");
        let id = write_and_change_route(&mut fleet, B, relay);
        let request =
            format!("<moderate xmlns='{}' id='{id}'><retract xmlns='{}'/></moderate>", ns::MODERATE, ns::RETRACT);
        fleet.inject(A, &format!("<iq type='set' id='m' from='root@s2.lit/r' to='{}'>{request}</iq>", ops(A)));
        fleet.wait(5);
        fleet.reconnect();
        // The relay keeps the text behind the tombstones, because another site's moderation only hides it by default.
        assert_eq!(fleet.log(relay).matches("<retracted").count(), 2, "site {relay}");
        assert_lacks(&fleet.log(if relay == HUB { STANDBY } else { HUB }), "secret");
    }
}
