//! Measures the CPU time of `Room::handle` for one groupchat message.

use std::hint::black_box;
use std::slice::Iter;
use std::sync::Arc;
use std::time::Duration;

use warren_model::{
    Affiliation, Epoch, Generation, Now, OccupantRow, Role, RoomConfig, RoomInstance, RoomRow, RoomRows, Row, Secret,
    Seq, UnixMs,
};
use warren_room::{Effect, Input, NewRoom, Room, Site};
use warren_xmpp::Stanza;

use crate::codec::{self, MESSAGE};
use crate::{Bound, Limit, digest, time};

/// Enough for all rounds of both measurements.
const MESSAGES: u32 = 40_000;
/// The room also looks for mentions, encodes the row and renders the broadcast. Even at this limit, it takes less than a
/// tenth of a node's time for a message in a small room.
const MAX_COST: f64 = 2.0;

pub fn bounds() -> Vec<Bound> {
    let messages: Vec<_> = (0..MESSAGES).map(numbered_message).collect();
    let mut for_small = messages.iter();
    let mut for_large = messages.iter();
    let (mut small, mut large) = (load_room(10), load_room(10_000));
    let mut effects = Vec::new();
    let mut other_effects = Vec::new();
    let (growth, large_nanos, small_nanos) = time::ratio(
        2000,
        || handle_message(&mut large, &mut for_large, &mut effects),
        || handle_message(&mut small, &mut for_small, &mut other_effects),
    );
    let mut decode = codec::decode_one();
    let hmac = digest::hmac_one();
    let baseline = || {
        decode();
        hmac();
    };
    let (cost, handle_nanos, baseline_nanos) =
        time::ratio(2000, || handle_message(&mut small, &mut for_small, &mut other_effects), baseline);
    vec![
        Bound {
            label: "Room::handle of a message : 1 decode + 1 HMAC",
            ratio: cost,
            limit: Limit::AtMost(MAX_COST),
            figures: format!("{handle_nanos:.0} ns : {baseline_nanos:.0} ns"),
        },
        Bound {
            label: "Room::handle, 10,000 : 10 occupants on one path",
            ratio: growth,
            limit: Limit::AtMost(1.3),
            figures: format!("{large_nanos:.0} ns : {small_nanos:.0} ns"),
        },
    ]
}

/// Returns the sample message with a unique id. The room would otherwise discard it as a duplicate.
fn numbered_message(number: u32) -> Arc<Stanza> {
    let text = String::from_utf8_lossy(MESSAGE).replace("5f0c0f2e", &format!("{number:08x}"));
    Arc::new(Stanza::parse(text.as_bytes()).unwrap_or_else(|error| panic!("the sample does not parse: {error}")))
}

fn handle_message(room: &mut Room, messages: &mut Iter<'_, Arc<Stanza>>, effects: &mut Vec<Effect>) {
    let Some(message) = messages.next() else { panic!("the benchmark needs more than {MESSAGES} messages") };
    room.handle(Input::Stanza(message.clone()), now(), effects);
    assert!(effects.len() >= 2, "a message must produce a row and a broadcast");
    black_box(&effects);
    effects.clear();
}

fn now() -> Now {
    Now { mono: Duration::from_secs(1), wall: UnixMs(1_795_176_000_000) }
}

/// Returns a room whose occupants, including Alice, are all on one domain. The room is built from database rows instead
/// of by joins, because 10,000 joins would produce 50 million presences.
fn load_room(occupants: usize) -> Room {
    let jid = "rabbithole@rooms.wonderland.lit".parse().unwrap_or_else(|_| unreachable!("the address is valid"));
    let declared = NewRoom {
        predecessor: None,
        jid,
        instance: RoomInstance(1 << 100),
        secret: Secret([7; 32]),
        uid: "bench".into(),
        generation: Generation(1),
        config: Arc::new(RoomConfig::default()),
    };
    let site = Arc::new(Site { domain: "rooms.wonderland.lit".into(), ..Site::default() });
    let mut effects = Vec::new();
    Room::create(declared, Epoch(1), site.clone(), now(), &mut effects);
    let row = effects
        .into_iter()
        .rev()
        .find_map(|effect| if let Effect::Persist(Row::Room(row)) = effect { Some(row) } else { None });
    let row = row.unwrap_or_else(|| unreachable!("creating a room persists its row"));
    let occupant = |n: u64| {
        let jid = if n == 1 { "alice@wonderland.lit/rabbit".into() } else { format!("user{n}@wonderland.lit/x") };
        OccupantRow {
            jid: jid.parse().unwrap_or_else(|_| unreachable!("the address is valid")),
            nick: format!("n{n}").into(),
            role: Role::Participant,
            peering: None,
            peer_nick: None,
            peer_affiliation: Affiliation::None,
            join_seq: Seq(n),
            seq: Seq(n),
            presence: Vec::new(),
        }
    };
    let rows = RoomRows {
        occupants: (1..).take(occupants).map(occupant).collect(),
        ..RoomRows::empty(RoomRow { head: Seq(occupants as u64), ..row })
    };
    let room = Room::load(rows, Epoch(1), site, now(), &mut Vec::new());
    assert_eq!(room.roster().len(), occupants, "all occupants must be loaded");
    room
}
