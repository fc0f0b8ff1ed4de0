//! The fixture of the tests of recoveries and audits.

use std::collections::BTreeSet;
use std::io::Read;

use warren_model::recovery::RoomProgress;
use warren_model::{FlavourHint, PeerConfig, Recovery, RoomInstance, Secret, Uplink, Vouch};
use warren_room::recovery_call::Call;
use warren_room::{Effect, Input, NewRoom, Site};
use warren_store::Model;
use warren_xmpp::Content;

use crate::harness::{RoomHarness, Sites, declared, federated, peer, site};

pub const HUB: usize = 0;
pub const SHIP: usize = 1;
pub const TUG: usize = 2;
pub const DOMAINS: [&str; 3] = ["hub.lit", "ship.lit", "tug.lit"];
pub const HISTORY: u32 = 3;

pub fn service(at: usize) -> String {
    format!("rooms.{}", DOMAINS[at])
}

pub fn address(at: usize) -> String {
    format!("ops@{}", service(at))
}

pub fn account(at: usize) -> String {
    format!("user@{}", DOMAINS[at])
}

pub fn client(at: usize) -> String {
    format!("{}/desk", account(at))
}

pub fn site_of(at: usize) -> Site {
    let warren = |other| PeerConfig { flavour: FlavourHint::Warren, ..peer(&service(other), &[DOMAINS[other]]) };
    let peers =
        if at == HUB { vec![warren(SHIP), warren(TUG)] } else { vec![PeerConfig { vouch: Vouch::Any, ..warren(HUB) }] };
    let mut site = site(&service(at), peers);
    site.home_domains.insert(DOMAINS[at].into());
    site.staff.admins.insert(account(at).parse().unwrap());
    site
}

pub fn room_of(at: usize) -> NewRoom {
    let mut config = federated((at != HUB).then(|| Uplink::to(address(HUB).parse().unwrap())));
    config.history.max_messages = HISTORY;
    declared(&address(at), config)
}

pub fn between<'a>(text: &'a str, start: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(start).skip(1).map(move |rest| rest.split(end).next().unwrap())
}

/// The texts of the users' messages, which all start with `#`.
pub fn texts(xml: &str) -> Vec<String> {
    between(xml, "<body>#", "<").map(String::from).collect()
}

/// A hub and two ships, each with one user in the room.
pub struct Fleet {
    pub sites: Sites,
    pub said: Vec<String>,
    stays_joined: bool,
}

impl Fleet {
    pub fn new() -> Self {
        Self::with(|_, _| {})
    }

    pub fn with(change: impl Fn(usize, &mut Site)) -> Self {
        Self::build(false, change)
    }

    /// The ships stay joined, so the rooms audit their archives.
    pub fn audited() -> Self {
        let mut fleet = Self::build(true, |_, _| {});
        fleet.sites.wait(10);
        fleet
    }

    fn build(stays_joined: bool, change: impl Fn(usize, &mut Site)) -> Self {
        let mut fleet = Self { sites: Sites::default(), said: Vec::new(), stays_joined };
        for at in [HUB, SHIP, TUG] {
            let mut site = site_of(at);
            change(at, &mut site);
            fleet.sites.create(fleet.new_room(at), site, crate::harness::NOW);
            fleet.sites.rooms[at].use_small_archive_blocks();
            fleet.join(at);
        }
        fleet
    }

    fn new_room(&self, at: usize) -> NewRoom {
        let mut room = room_of(at);
        let federation = std::sync::Arc::make_mut(&mut room.config).federation.as_mut();
        if let Some(uplink) = federation.and_then(|federation| federation.uplink.as_mut()) {
            uplink.always = self.stays_joined;
        }
        room
    }

    pub fn join(&mut self, at: usize) {
        self.sites.act(at, |room| room.join(&client(at), &format!("nick{at}")));
    }

    /// Returns the stanza id.
    pub fn send(&mut self, at: usize, id: &str, children: &str) -> String {
        let xml = format!(
            "<message type='groupchat' id='{id}' from='{}' to='{}'>{children}</message>",
            client(at),
            address(at)
        );
        let effects = self.sites.act(at, |room| room.stanza(&xml));
        let echo = effects.broadcasts().next().unwrap().variants.plain.to(&client(at).parse().unwrap());
        self.sites.wait(1);
        let element = between(str::from_utf8(&echo).unwrap(), "<stanza-id", ">").next().unwrap();
        between(element, " id='", "'").next().unwrap().to_owned()
    }

    pub fn say(&mut self, at: usize, text: &str) -> String {
        self.said.push(text.into());
        self.send(at, &format!("c{}", self.said.len()), &format!("<body>#{text}</body>"))
    }

    pub fn chat(&mut self, authors: &[usize], count: usize) {
        for at in authors.iter().cycle().take(count) {
            self.say(*at, &format!("{}-{}", DOMAINS[*at], self.said.len()));
        }
    }

    pub fn moderate(&mut self, at: usize, id: &str) {
        let request = format!(
            "<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'><retract xmlns='urn:xmpp:message-retract:1'/></moderate>"
        );
        let reply = self.sites.act(at, |room| room.send_iq(&client(at), "set", &request)).sent().concat();
        assert!(reply.contains("type='result'"), "{reply}");
        self.sites.wait(1);
    }

    pub fn restart(&mut self, at: usize) {
        self.sites.rooms[at].restart();
        self.sites.act(at, RoomHarness::complete_reads);
        self.sites.wait(30);
    }

    pub fn rebuild(&mut self, at: usize) {
        self.sites.wait(10);
        let room = NewRoom { instance: RoomInstance(99 << 100), secret: Secret([99; 32]), ..self.new_room(at) };
        let old = &self.sites.rooms[at];
        self.sites.rooms[at] = RoomHarness::create(room, old.room.site().clone(), old.now);
        self.sites.rooms[at].use_small_archive_blocks();
        self.join(at);
        if at == HUB {
            self.restart(SHIP);
            self.restart(TUG);
        }
    }

    pub fn restore(&mut self, at: usize, backup: Model) {
        self.sites.wait(10);
        self.sites.rooms[at].store = backup;
        self.restart(at);
    }

    pub fn open_recovery(&mut self, at: usize, trusted: &[usize]) {
        let room = &self.sites.rooms[at];
        let trusted = trusted.iter().map(|source| service(*source).into()).collect();
        let recovery = Recovery { id: "1".into(), started: room.now.wall, trusted, ..Recovery::default() };
        self.sites.set_site(at, Site { recovery: Some(recovery), ..room.room.site().clone() });
    }

    /// Runs `recover --release` on the hub.
    pub fn release(&mut self, ship: usize) {
        let room = &self.sites.rooms[HUB];
        let released = [service(ship).into()].into();
        let recovery = Recovery { id: "2".into(), started: room.now.wall, released, ..Recovery::default() };
        self.sites.set_site(HUB, Site { recovery: Some(recovery), ..room.room.site().clone() });
        self.pull(HUB, ship);
        self.sites.wait(10);
    }

    pub fn call(&mut self, at: usize, source: usize) -> RoomProgress {
        let id = self.sites.rooms[at].room.site().recovery.as_ref().map_or("1".into(), |it| it.id.clone());
        let call = Call { id, source: address(source).parse().unwrap(), details: Content::empty() };
        let effects = self.sites.act(at, |room| room.handle(Input::Stanza(call.to_stanza(room.room.jid()).into())));
        let progress = effects.iter().rev().find_map(|effect| match effect {
            Effect::Recovery(from, progress) if *from == call.source => Some(progress.clone()),
            _ => None,
        });
        progress.unwrap()
    }

    pub fn pull(&mut self, at: usize, source: usize) -> RoomProgress {
        for _ in 0..100 {
            let progress = self.call(at, source);
            self.sites.wait(10);
            if progress.is_done {
                return progress;
            }
        }
        panic!("the recovery does not end");
    }

    pub fn recover(&mut self, at: usize, trusted: usize) -> RoomProgress {
        self.open_recovery(at, &[trusted]);
        let progress = self.pull(at, trusted);
        assert_eq!(progress.failure, None);
        progress
    }

    pub fn query(&mut self, at: usize, children: &str) -> String {
        self.sites.wait(1);
        let query = format!("<query xmlns='urn:xmpp:mam:2'>{children}</query>");
        let reply = self.sites.act(at, |room| room.send_iq(&client(at), "set", &query)).sent().concat();
        assert!(reply.contains("<fin"), "{reply}");
        reply
    }

    pub fn filter(&mut self, at: usize, field: &str, value: &str) -> Vec<String> {
        let kind = "<field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>";
        let field = format!("<field var='{field}'><value>{value}</value></field>");
        texts(&self.query(at, &format!("<x xmlns='jabber:x:data' type='submit'>{kind}{field}</x>")))
    }

    /// The archive, which must be the same if a client pages forwards or backwards.
    pub fn archive(&mut self, at: usize) -> Vec<String> {
        let [forwards, mut backwards] =
            [("", "after", "<last"), ("<before/>", "before", "<first")].map(|(start, bound, end)| {
                let mut pages = Vec::new();
                let mut position = start.to_owned();
                loop {
                    let page = self.query(
                        at,
                        &format!("<set xmlns='http://jabber.org/protocol/rsm'><max>7</max>{position}</set>"),
                    );
                    pages.push(texts(&page));
                    if page.contains("complete='true'") || page.contains("complete=\"true\"") {
                        return pages;
                    }
                    assert!(pages.len() < 200, "{page}");
                    let id = between(&page, end, "<").next().unwrap().split('>').nth(1).unwrap();
                    position = format!("<{bound}>{id}</{bound}>");
                }
            });
        backwards.reverse();
        assert_eq!(forwards.concat(), backwards.concat());
        forwards.concat()
    }

    pub fn join_history(&mut self, at: usize) -> String {
        let guest = format!("guest@{}/desk", DOMAINS[at]);
        let response = self.sites.act(at, |room| room.join(&guest, "guest")).sent().concat();
        self.sites.act(at, |room| room.leave(&guest, "guest"));
        response
    }

    /// The id, the author and the time of each message that a user has written.
    pub fn identities(&self, at: usize) -> BTreeSet<String> {
        let room = &self.sites.rooms[at];
        let rows = room.log().into_iter().filter(|row| row.kind as u8 <= 2).zip(room.logged_ids());
        rows.filter_map(|(row, id)| Some(format!("{id} {} {} {}", row.jid?, row.nick, row.sent_at))).collect()
    }

    /// The CBOR of the signals that have arrived in one piece.
    pub fn inflated_signals_to(&self, at: usize) -> Vec<Vec<u8>> {
        let stanzas = self.sites.received[at].concat();
        let inflate = |element: &str| {
            let data = data_encoding::BASE64.decode(element.split('>').nth(1)?.as_bytes()).ok()?;
            let mut plain = Vec::new();
            flate2::read::DeflateDecoder::new(&data[..]).read_to_end(&mut plain).ok()?;
            Some(plain)
        };
        between(&stanzas, "<archive", "<").filter_map(inflate).collect()
    }

    pub fn signals_to(&self, at: usize) -> usize {
        self.sites.received[at].iter().filter(|xml| xml.contains("<archive")).count()
    }
}
