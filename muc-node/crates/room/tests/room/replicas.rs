//! The time and the delivery status of a message that replicas forward to their primary.

use std::collections::VecDeque;
use std::time::Duration;

use jid::BareJid;
use warren_model::{
    FederationConfig, LogKind, Now, OutagePolicy, PeerConfig, RoomConfig, RoomInstance, Secret, UnixMs, Uplink, Vouch,
};
use warren_room::command::{Response, RoomCommand};
use warren_room::{Effect, NewRoom, Site};
use warren_xmpp::broadcast::Output;

use crate::harness::{Effects, NOW, RoomHarness, declared, peer, site};

/// Each site is a replica of the next one.
const SHIP: usize = 0;
const HUB: usize = 1;
const PRIMARY: usize = 2;
const ALL: [usize; 3] = [SHIP, HUB, PRIMARY];
const BODY: &str = "<body>position report</body>";

fn address(at: usize) -> BareJid {
    format!("ops@rooms.s{at}.lit").parse().unwrap()
}

fn user(at: usize) -> String {
    format!("user@s{at}.lit/r")
}

#[derive(Default)]
struct Replicas {
    rooms: Vec<RoomHarness>,
    /// The copies of [`BODY`] that any site has shown.
    shown: Vec<String>,
}

impl Replicas {
    fn new(policy: OutagePolicy, ship_clock: UnixMs) -> Self {
        let mut sites = Self::default();
        for (at, seed) in ALL.into_iter().zip(1_u8..) {
            let replica = Some(policy);
            let uplink = (at != PRIMARY).then(|| Uplink { replica, ..Uplink::to(address(at + 1)) });
            let federation = Some(FederationConfig { uplink, ..FederationConfig::default() });
            let room = declared(address(at).as_str(), RoomConfig { federation, ..RoomConfig::default() });
            let room = NewRoom { instance: RoomInstance(u128::from(seed) << 100), secret: Secret([seed; 32]), ..room };
            let peers = ALL.into_iter().filter(|to| to.abs_diff(at) == 1);
            let peers = peers.map(|to| PeerConfig { vouch: Vouch::Any, ..peer(address(to).domain().as_str(), &[]) });
            let home_domains = [format!("s{at}.lit").into()].into();
            let site = Site { home_domains, ..site(address(at).domain().as_str(), peers) };
            let now = if at == SHIP { Now { wall: ship_clock, ..NOW } } else { NOW };
            sites.rooms.push(RoomHarness::create(room, site, now));
        }
        for at in [PRIMARY, HUB, SHIP] {
            let joined = sites.rooms[at].join(&user(at), &format!("user{at}"));
            sites.deliver(joined);
        }
        sites.wait(5);
        sites
    }

    fn deliver(&mut self, effects: Effects) {
        let mut queue = VecDeque::from([effects]);
        while let Some(effects) = queue.pop_front() {
            let shown = effects.broadcasts().map(|broadcast| broadcast.variants.plain.to(&address(SHIP)));
            let shown = shown.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            self.shown.extend(shown.filter(|stanza| stanza.contains(BODY)));
            for effect in effects.iter() {
                if let Effect::Out(Output::Peer { peer, bytes, .. }) = effect {
                    let to = ALL.into_iter().find(|to| address(*to) == *peer).unwrap();
                    queue.push_back(self.rooms[to].stanza(str::from_utf8(bytes).unwrap()));
                }
            }
        }
    }

    fn wait(&mut self, seconds: usize) {
        for at in ALL.repeat(seconds) {
            let due = self.rooms[at].advance(Duration::from_secs(1));
            self.deliver(due);
        }
    }

    fn assert_logged_with(&self, time: UnixMs) {
        for room in &self.rooms {
            let messages = room.log().into_iter().filter(|row| row.kind == LogKind::Message && !row.nick.is_empty());
            assert_eq!(messages.map(|row| row.sent_at).collect::<Vec<_>>(), [time], "{}", room.room.jid());
        }
    }
}

#[test]
fn first_copy_and_resent_copy_have_the_same_time() {
    for (author, is_lost) in [(HUB, true), (HUB, false), (SHIP, true), (SHIP, false)] {
        let mut sites = Replicas::new(OutagePolicy::Refuse, NOW.wall);
        let written_at = sites.rooms[author].now.wall;
        let first_copy = sites.rooms[author].send_message(&user(author), BODY);
        sites.wait(2);
        if !is_lost {
            sites.deliver(first_copy);
        }
        sites.wait(60);
        sites.assert_logged_with(written_at);
    }
}

#[test]
fn pending_message_keeps_its_time_through_restarts() {
    let mut sites = Replicas::new(OutagePolicy::Refuse, NOW.wall);
    let ship = &mut sites.rooms[SHIP];
    let written_at = ship.now.wall;
    ship.send_message(&user(SHIP), BODY);
    for _ in 0..2 {
        ship.advance(Duration::from_secs(1));
        ship.restart();
        ship.complete_reads();
    }
    sites.wait(60);
    sites.assert_logged_with(written_at);
}

#[test]
fn wrong_clock_of_a_replica_makes_no_message_look_delayed() {
    for offset_ms in [-600_000, 60_000, 600_000] {
        let mut sites = Replicas::new(OutagePolicy::Refuse, UnixMs(NOW.wall.0.saturating_add_signed(offset_ms)));
        let sent = sites.rooms[SHIP].send_message(&user(SHIP), BODY);
        sites.deliver(sent);
        assert_eq!(sites.shown.len(), ALL.len());
        assert!(!sites.shown.concat().contains("<delay"), "{offset_ms}: {:?}", sites.shown);
    }
}

#[test]
fn status_that_was_requested_too_early_finds_a_message_that_the_replica_shows_by_itself() {
    let mut sites = Replicas::new(OutagePolicy::Continue, NOW.wall);
    let ship = &mut sites.rooms[SHIP];
    let id = ship.send_message(&user(SHIP), BODY).log_rows().remove(0).id;
    let status = RoomCommand::Delivery(id.map(String::from));
    ship.command(&status).unwrap();
    ship.complete_reads();
    assert!(ship.command(&status).is_err());
    ship.advance(Duration::from_secs(40));
    let (response, _) = ship.command(&status).unwrap();
    assert!(matches!(response, Response::Delivery { report: Some(report), .. } if report.local.is_stored()));
}
