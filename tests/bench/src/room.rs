//! What a room makes of one message.

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use warren_model::{
    Affiliation, Epoch, Generation, Now, OccupantRow, Role, RoomConfig, RoomInstance, RoomRow, RoomRows, Row, Secret,
    Seq, UnixMs,
};
use warren_room::{Declared, Effect, Input, Room, Site};
use warren_xmpp::Stanza;

use crate::codec::{self, MESSAGE};
use crate::time;
use crate::{Bound, Limit};

pub fn bounds() -> Vec<Bound> {
    let message = Stanza::parse(MESSAGE).unwrap_or_else(|error| panic!("the sample does not parse: {error}"));
    let message = Arc::new(message);
    let (mut small, mut large) = (room(10), room(10_000));
    let mut fx = Vec::new();
    let mut other = Vec::new();
    let (growth, big, little) =
        time::ratio(2000, || speak(&mut large, &message, &mut fx), || speak(&mut small, &message, &mut other));
    let (ratio, handle, pass) = time::ratio(2000, || speak(&mut small, &message, &mut other), codec::one_pass());
    vec![
        Bound {
            what: "Room::handle of a message : codec pass",
            ratio,
            limit: Limit::AtMost(1.0),
            figures: format!("{handle:.0} ns : {pass:.0} ns"),
        },
        Bound {
            what: "Room::handle, 10,000 : 10 occupants on one path",
            ratio: growth,
            limit: Limit::AtMost(1.3),
            figures: format!("{big:.0} ns : {little:.0} ns"),
        },
    ]
}

fn speak(room: &mut Room, message: &Arc<Stanza>, fx: &mut Vec<Effect>) {
    room.handle(Input::Stanza(message.clone()), now(), fx);
    assert!(fx.len() >= 2, "a message gives a row and a broadcast");
    black_box(&fx);
    fx.clear();
}

fn now() -> Now {
    Now { mono: Duration::from_secs(1), wall: UnixMs(1_795_176_000_000) }
}

/// A room with alice and others, all of one domain. It is loaded: 10,000 joins would write 50 million presences.
fn room(occupants: usize) -> Room {
    let jid = "rabbithole@rooms.wonderland.lit".parse().unwrap_or_else(|_| unreachable!("a valid address"));
    let declared = Declared {
        jid,
        instance: RoomInstance(1 << 100),
        secret: Secret([7; 32]),
        uid: "bench".into(),
        generation: Generation(1),
        config: Arc::new(RoomConfig::default()),
    };
    let site = Arc::new(Site { domain: "rooms.wonderland.lit".into(), ..Site::default() });
    let mut fx = Vec::new();
    Room::create(declared, Epoch(1), site.clone(), now(), &mut fx);
    let row = fx
        .into_iter()
        .rev()
        .find_map(|effect| if let Effect::Persist(Row::Room(row)) = effect { Some(row) } else { None });
    let row = row.unwrap_or_else(|| unreachable!("a new room is stored"));
    let occupant = |n: u64| {
        let jid = if n == 1 { "alice@wonderland.lit/rabbit".into() } else { format!("user{n}@wonderland.lit/x") };
        OccupantRow {
            jid: jid.parse().unwrap_or_else(|_| unreachable!("a valid address")),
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
    assert_eq!(room.roster().len(), occupants, "everybody is in");
    room
}
