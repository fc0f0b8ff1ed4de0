//! What a set forgets at its bounds, and that it reports a loss.

use warren_alerts::{Arrival, Details, End, Entry, Firing, Id, Key, Kind, Mark, MarkKind, Person, Set, State};
use warren_model::{Seq, UnixMs};

use crate::person;

const MESSAGE: Kind = Kind::Message { needs_each: true, is_for_all: false };

fn apply(set: &mut Set, time: u64, entry: &Entry) {
    set.apply(entry, Arrival { at: UnixMs(time), position: Seq(time) });
}

/// The time is also the id of the alert.
fn fire(set: &mut Set, time: u64, author: Person, kind: Kind) {
    let details = Details {
        version: UnixMs(time),
        kind,
        author,
        nick: String::new(),
        start: UnixMs(time),
        name: String::new(),
        summary: String::new(),
        named: Vec::new(),
    };
    let id = Id(time);
    let firing = Firing { id, key: id, group: None, message: None, pages: true, details, names: Vec::new() };
    apply(set, time, &Entry::Fired(firing));
}

/// Each acknowledgement is another person's.
fn acknowledge(set: &mut Set, time: u64, alert: Id) {
    let mark = Mark {
        version: UnixMs(time),
        kind: MarkKind::Acknowledged,
        scope: alert.into(),
        person: Id(time),
        nick: String::new(),
        is_reaction: false,
        account: Id(time),
    };
    apply(set, time, &Entry::Marked(mark));
}

#[test]
fn flood_of_urgent_messages_displaces_only_the_oldest_of_its_author() {
    let mut set = Set::default();
    fire(&mut set, 0, person("webhook#siren", 0), Kind::Alert);
    fire(&mut set, 1, person("ann", 0), MESSAGE);
    for time in 2..=1000 {
        fire(&mut set, time, person("bob", 0), MESSAGE);
    }
    assert!(set.take_losses().is_empty());
    fire(&mut set, 1001, person("bob", 0), MESSAGE);
    fire(&mut set, 1002, person("cy", 0), MESSAGE);
    assert_eq!(set.take_losses(), [warren_alerts::Loss::Full].into());
    assert_eq!((0..=1002).filter(|id| set.state(Id(*id)) != Some(State::Paging)).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(set.take_silenced(), [Id(2), Id(3)]);
}

#[test]
fn marks_on_ended_alerts_go_first_at_the_bound() {
    let webhook = person("webhook#siren", 0);
    let mut set = Set::default();
    fire(&mut set, 0, webhook.clone(), Kind::Alert);
    acknowledge(&mut set, 0, Id(0));
    fire(&mut set, 1, webhook.clone(), Kind::Alert);
    let end = End { source: webhook.source(), key: Id(1), version: UnixMs(2), at: UnixMs(2), pages: true };
    apply(&mut set, 2, &Entry::Ended(end));
    for time in 3..53_000 {
        acknowledge(&mut set, time, Id(1));
    }
    assert!(set.is_oversized());
    set.prune(UnixMs(53_000), None);
    let marks = set.take_changes().into_iter().filter(|key| matches!(key, Key::Mark(_)) && set.fact(*key).is_some());
    assert_eq!(marks.count(), 50_000);
    assert_eq!(set.state(Id(0)), Some(State::Acknowledged));
    assert!(!set.is_oversized() && set.take_losses().is_empty());
}
