//! A room on a chain of three sites, with one occupant on each. The links drop file transfers.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use jid::BareJid;
use warren_model::{
    FederationConfig, Now, OutagePolicy, PeerConfig, RoomConfig, RoomInstance, Secret, UnixMs, Uplink, Vouch,
};
use warren_room::{Effect, NewRoom, Site};
use warren_xmpp::broadcast::{Output, PeerClass};

use crate::harness::{Effects, NOW, RoomHarness, declared, incoming, peer, site};

/// Each site joins the next one.
pub const SHIP: usize = 0;
pub const HUB: usize = 1;
pub const SHORE: usize = 2;
pub const ALL: [usize; 3] = [SHIP, HUB, SHORE];

pub fn address(at: usize) -> BareJid {
    format!("ops@rooms.s{at}.lit").parse().unwrap()
}

pub fn user(at: usize) -> String {
    format!("user@s{at}.lit/r")
}

pub fn site_config(at: usize) -> Site {
    let peers = ALL.into_iter().filter(|to| to.abs_diff(at) == 1);
    let peers = peers.map(|to| PeerConfig { vouch: Vouch::Any, ..peer(address(to).domain().as_str(), &[]) });
    Site { home_domains: [format!("s{at}.lit").into()].into(), ..site(address(at).domain().as_str(), peers) }
}

/// Changes or drops a stanza in transit.
type Filter = fn(String) -> Option<String>;

#[derive(Default)]
pub struct Chain {
    pub rooms: Vec<RoomHarness>,
    in_transit: VecDeque<(usize, String)>,
    /// What each site has sent to users.
    pub shown: [String; 3],
    pub drops_ordered: bool,
    /// The filters by sending and receiving site.
    pub filters: BTreeMap<(usize, usize), Filter>,
}

impl Chain {
    pub fn new(replica: Option<OutagePolicy>, config_of: fn(usize) -> Site, ship_clock: UnixMs) -> Self {
        let mut chain = Self::default();
        for (at, seed) in ALL.into_iter().zip(1_u8..) {
            let uplink = (at != SHORE).then(|| Uplink { replica, ..Uplink::to(address(at + 1)) });
            let federation = Some(FederationConfig { uplink, ..FederationConfig::default() });
            let room = declared(address(at).as_str(), RoomConfig { federation, ..RoomConfig::default() });
            let room = NewRoom { instance: RoomInstance(u128::from(seed) << 100), secret: Secret([seed; 32]), ..room };
            let now = if at == SHIP { Now { wall: ship_clock, ..NOW } } else { NOW };
            chain.rooms.push(RoomHarness::create(room, config_of(at), now));
        }
        for at in [SHORE, HUB, SHIP] {
            chain.act(at, |room| room.join(&user(at), &format!("user{at}")));
        }
        chain.wait(5);
        chain
    }

    pub fn collect(&mut self, from: usize, effects: &Effects) {
        for effect in effects.iter() {
            match effect {
                Effect::Out(Output::Peer { class: PeerClass::Ordered, .. }) if self.drops_ordered => {}
                Effect::Out(Output::Peer { peer, class, bytes }) if !class.is_file() => {
                    let to = ALL.into_iter().find(|to| address(*to) == *peer).unwrap();
                    let filter = self.filters.get(&(from, to)).copied().unwrap_or(Some);
                    self.in_transit.extend(filter(String::from_utf8_lossy(bytes).into_owned()).map(|xml| (to, xml)));
                }
                _ => {}
            }
        }
        for broadcast in effects.broadcasts() {
            self.shown[from] += str::from_utf8(&broadcast.variants.plain.to(&address(from))).unwrap();
        }
        self.shown[from] += &effects.sent().concat();
    }

    pub fn act(&mut self, at: usize, input: impl FnOnce(&mut RoomHarness) -> Effects) {
        let effects = input(&mut self.rooms[at]);
        self.collect(at, &effects);
        while let Some((to, xml)) = self.in_transit.pop_front() {
            let effects = self.rooms[to].handle(incoming(&xml));
            self.collect(to, &effects);
        }
    }

    pub fn wait(&mut self, seconds: usize) {
        for at in ALL.repeat(seconds) {
            self.act(at, |room| room.advance(Duration::from_secs(1)));
        }
    }
}
