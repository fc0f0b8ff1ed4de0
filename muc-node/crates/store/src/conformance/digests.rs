//! Conformance cases for the digests of a log.

use warren_model::digest::DigestRow;
use warren_model::{RoomId, Row, Seq};

use super::rows::{message, room, trim, work};
use super::{commit, with_room};
use crate::{Backend, Query, QueryResult};

fn digest(first: u64, last: u64) -> Row {
    Row::Digest(DigestRow { first: Seq(first), last: Seq(last), body: vec![1, 2] })
}

fn stored(store: &mut dyn Backend, room: u64, from: u64, max: usize) -> Vec<u64> {
    match store.read(&Query::Digests { room: RoomId(room), from: Seq(from), max }) {
        Ok(QueryResult::Digests(rows)) => rows.iter().map(|row| row.first.0).collect(),
        other => panic!("{other:?}"),
    }
}

pub(super) fn digest_ends_with_a_change_of_its_messages(store: &mut dyn Backend) {
    let lane = with_room(store);
    let seal = || Row::Digest(DigestRow::seal());
    let messages = (1..=8).map(|seq| Row::Log(message(seq)));
    let digests = [seal(), digest(1, 2), digest(3, 4), digest(7, 8)];
    commit(
        store,
        lane,
        &[work(1, messages.chain(digests).collect()), work(2, vec![Row::Room(room(2, "other@rooms.example")), seal()])],
    );
    commit(store, lane, &[work(1, vec![Row::Log(message(9))]), work(3, vec![seal()])]);
    assert_eq!(stored(store, 1, 0, 9), [0, 1, 3, 7]);
    assert_eq!(stored(store, 1, 1, 2), [1, 3]);

    commit(store, lane, &[work(1, vec![Row::UpsertLog(message(5))])]);
    assert_eq!(stored(store, 1, 0, 9), [1, 3, 7]);
    let rewrite = |seq| Row::UpsertLog(message(seq));
    commit(store, lane, &[work(1, vec![digest(3, 4), rewrite(4), rewrite(7), digest(7, 8), seal()])]);
    assert_eq!(stored(store, 1, 0, 9), [0, 1, 7]);
    commit(store, lane, &[trim(1, 1, 0)]);
    assert_eq!(stored(store, 1, 0, 9), [7]);

    commit(store, lane, &[work(1, vec![Row::RoomGone])]);
    assert_eq!([1, 2, 3].map(|room| stored(store, room, 0, 9).len()), [0, 1, 0]);
}
