//! A room on a chain of three sites, with one occupant on each. The links drop file transfers.

use jid::BareJid;
use warren_model::{Now, OutagePolicy, PeerConfig, UnixMs, Uplink, Vouch};
use warren_room::Site;

use crate::harness::{NOW, Sites, declared, federated, peer, site};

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

pub fn three_sites(replica: Option<OutagePolicy>, config_of: fn(usize) -> Site, ship_clock: UnixMs) -> Sites {
    let mut sites = Sites::default();
    sites.drops_files = true;
    for at in ALL {
        let uplink = (at != SHORE).then(|| Uplink { replica, ..Uplink::to(address(at + 1)) });
        let now = if at == SHIP { Now { wall: ship_clock, ..NOW } } else { NOW };
        sites.create(declared(address(at).as_str(), federated(uplink)), config_of(at), now);
    }
    for at in [SHORE, HUB, SHIP] {
        sites.act(at, |room| room.join(&user(at), &format!("user{at}")));
    }
    sites.wait(5);
    sites
}
