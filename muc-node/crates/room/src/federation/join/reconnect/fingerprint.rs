//! The fingerprint of a quiet peering. Both rooms compute the same one if a sync would change nothing.

use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_model::Direction;

use super::{is_quiet, peerings_at};
use crate::federation::Peering;
use crate::room::Room;

/// Two bytes that depend only on the rooms' sessions, and four bytes of a hash of the peering's state.
pub type Fingerprint = [u8; 6];

/// The peer and the fingerprint of each peering with the site `remote` that has resumed and awaits its confirmation.
pub fn unconfirmed_peerings(room: &Room, remote: &str, direction: Direction) -> Vec<(BareJid, Fingerprint)> {
    peerings_at(room, remote)
        .filter(|(_, peering)| peering.direction() == direction && peering.unconfirmed_since().is_some())
        .map(|(peer, peering)| (peer.clone(), fingerprint(room, peer, peering)))
        .collect()
}

/// The peer of each quiet peering with the site `remote` whose fingerprint is in `list`, and its index there.
pub fn matching_peerings(room: &Room, remote: &str, list: &[Fingerprint]) -> Vec<(BareJid, usize)> {
    peerings_at(room, remote)
        // Each list names few of a node's peerings, so most need no hash.
        .filter(|(_, peering)| list.iter().any(|listed| listed.starts_with(&prefix(room, peering))))
        .filter(|(peer, peering)| is_quiet(room, peer, peering))
        .filter_map(|(peer, peering)| {
            let own = fingerprint(room, peer, peering);
            Some((peer.clone(), list.iter().position(|listed| *listed == own)?))
        })
        .collect()
}

fn prefix(room: &Room, peering: &Peering) -> [u8; 2] {
    let sessions = room.info.instance().0 ^ peering.row().peer_session.map_or(0, |session| session.0);
    let [.., high, low] = sessions.to_be_bytes();
    [high, low]
}

fn fingerprint(room: &Room, peer: &BareJid, peering: &Peering) -> Fingerprint {
    let (sent, received) = peering.sequence_ids();
    let mut sides = [(Some(room.info.instance()), sent), (peering.row().peer_session, received)];
    if peering.direction() == Direction::Downlink {
        sides.reverse();
    }
    let mut hash = Sha256::new();
    for (session, last_id) in sides {
        let session = session.map_or_default(|session| session.to_string());
        for field in [session.as_str(), last_id.as_deref().unwrap_or_default()] {
            hash.update(field);
            hash.update([0]);
        }
    }
    let hash = hash.chain_update(shared_occupants(room, peer)).finalize();
    let [high, low] = prefix(room, peering);
    [high, low, hash[0], hash[1], hash[2], hash[3]]
}

/// The XOR of the hashes of the occupants whom both rooms should list.
fn shared_occupants(room: &Room, peer: &BareJid) -> [u8; 32] {
    let mut sum = [0; 32];
    for occupant in room.occupants.iter() {
        let user = &occupant.sessions[0].jid;
        let is_withheld = room.federation.withholds(peer, user) || room.info.conceals(occupant);
        if occupant.peer() == Some(peer) || !is_withheld {
            for (byte, other) in sum.iter_mut().zip(Sha256::digest(user.as_str())) {
                *byte ^= other;
            }
        }
    }
    sum
}
