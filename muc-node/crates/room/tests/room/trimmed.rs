//! A path that lacks what the log does not have: rows that are deleted by now, and changes of status.

use std::sync::Arc;

use warren_model::{Answer, LogRow, Query, RoomConfig, Row, Seq};
use warren_room::{Effect, Input, Room, Site};
use warren_xmpp::broadcast::{Audience, Output};

use crate::world::{self, NOW, incoming};

const ROOM: &str = "balcony@rooms.lit";

/// A room with its log.
struct World {
    room: Room,
    log: Vec<LogRow>,
}

impl World {
    /// Romeo is there, has spoken five times, and then Juliet has come.
    fn new() -> Self {
        let site = Arc::new(Site { domain: "rooms.lit".into(), ..Site::default() });
        let room = world::room(ROOM, RoomConfig::default(), site);
        let mut world = Self { room, log: Vec::new() };
        world.join("romeo@montague.lit/a", "Romeo");
        (0..5).for_each(|_| world.speak());
        world.join("juliet@capulet.lit/b", "Juliet");
        world
    }

    fn give(&mut self, input: Input) -> Vec<Effect> {
        let mut fx = Vec::new();
        self.room.handle(input, NOW, &mut fx);
        let row = |effect: &Effect| if let Effect::Persist(Row::Log(row)) = effect { Some(row.clone()) } else { None };
        self.log.extend(fx.iter().filter_map(row));
        fx
    }

    fn stanza(&mut self, xml: &str) {
        self.give(incoming(xml));
    }

    fn join(&mut self, from: &str, nick: &str) {
        self.give(world::join(ROOM, from, nick));
    }

    fn speak(&mut self) {
        let from = "from='romeo@montague.lit/a'";
        self.stanza(&format!("<message type='groupchat' id='1' {from} to='{ROOM}'><body>soft</body></message>"));
    }

    /// Replays everything after a position from what the log has, and returns who was made to join again.
    fn replay(&mut self, remote: &str, after: Seq) -> Vec<String> {
        let mut fx = self.give(Input::Replay { remote: remote.into(), after });
        let mut again = Vec::new();
        while !fx.is_empty() {
            let mut next = Vec::new();
            for effect in fx {
                match effect {
                    Effect::Read { read, query: Query::Page { after, max, .. } } => {
                        let rows = self.log.iter().filter(|row| row.seq > after).take(max).cloned().collect();
                        next.extend(self.give(Input::Answer { read, answer: Answer::Log(rows) }));
                    }
                    Effect::Out(Output::Send { to, bytes, .. })
                        if String::from_utf8_lossy(&bytes).contains("<status code='333'/>") =>
                    {
                        again.push(to.to_string());
                    }
                    _ => {}
                }
            }
            fx = next;
        }
        again
    }
}

#[test]
fn whoever_lacks_rows_that_are_gone_joins_again() {
    let logs: [(&str, &[u64]); 4] = [
        ("the first ones are gone", &[5, 6, 7]),
        ("the subject is kept, and what came after it is gone", &[3, 6, 7]),
        ("only the subject is kept", &[3]),
        ("all are gone", &[]),
    ];
    for (what, kept) in logs {
        let mut world = World::new();
        world.log.retain(|row| kept.contains(&row.seq.0));
        assert_eq!(world.replay("montague.lit", Seq(2)), ["romeo@montague.lit/a"], "{what}");
        assert_eq!(world.room.sessions(), 1, "{what}: Juliet stays");
    }
}

#[test]
fn whoever_lacks_nothing_stays() {
    let mut world = World::new();
    assert_eq!(world.replay("montague.lit", Seq(0)), [""; 0], "nothing is gone");
    world.log.retain(|row| row.seq > Seq(4));
    assert_eq!(world.replay("montague.lit", Seq(4)), [""; 0], "he was sent what is gone");
    assert_eq!(world.replay("capulet.lit", Seq(0)), [""; 0], "she came later");
    assert_eq!(world.replay("montague.lit", world.room.head()), [""; 0], "there is nothing after that");
}

#[test]
fn a_replay_ends_with_the_statuses_that_have_changed() {
    let mut world = World::new();
    world.stanza(&format!("<presence from='juliet@capulet.lit/b' to='{ROOM}/Juliet'><show>away</show></presence>"));
    world.speak();
    world.speak();
    // Juliet has joined with row 7.
    for (after, is_sent) in [(6, true), (7, true), (8, false)] {
        let asked = world.give(Input::Replay { remote: "montague.lit".into(), after: Seq(after) });
        let Some(&Effect::Read { read, .. }) = asked.last() else { panic!("{asked:?}") };
        let answer = Answer::Log(world.log.iter().filter(|row| row.seq.0 > after).cloned().collect());
        let sent = world.give(Input::Answer { read, answer });
        let [.., Effect::Out(Output::Broadcast(last)), _end] = &sent[..] else { panic!("{sent:?}") };
        assert_eq!(
            String::from_utf8_lossy(&last.variants.plain.bytes).contains("<show>away"),
            is_sent,
            "after {after}"
        );
        assert_eq!(last.variants.who == Audience::Others, is_sent, "no self-presence is replayed");
    }
}
