//! Tests of the limit on the comparisons of archives.

use ciborium::cbor;
use warren_model::QueryResult;
use warren_model::query::Trimmed;
use warren_xmpp::ns;

use super::world::{World, declared, settings, site};
use crate::host::comparisons::MAX_READING_ROOMS;

const ROOMS: u128 = 10;

/// A peer's request to compare the whole archive of `room`.
fn request(room: &str) -> String {
    let signal =
        cbor!({"Request" => [1, {"Compare" => {"range" => [[0, 0], [u64::MAX, 0]], "digest" => 0, "count" => 0}}]});
    let mut plain = Vec::new();
    ciborium::into_writer(&signal.unwrap(), &mut plain).unwrap();
    // One block of DEFLATE without compression.
    let length = u16::try_from(plain.len()).unwrap();
    let data = [&[1][..], &length.to_le_bytes(), &(!length).to_le_bytes(), &plain].concat();
    let archive = format!("<archive xmlns='{}'>{}</archive>", ns::WARREN_FMUC, data_encoding::BASE64.encode(&data));
    let fmuc = format!("<fmuc xmlns='{}'>{archive}</fmuc>", ns::FMUC);
    format!("<presence id='archive' from='balcony@rooms.verona.lit' to='{room}'>{fmuc}</presence>")
}

#[test]
fn few_rooms_read_their_archives_at_once_and_all_respond() {
    let mut world = World::new(settings());
    world.restart(site(Some(false)));
    for number in 1..=ROOMS {
        let room = format!("room{number}@rooms.lit");
        world.declare(declared(&room, number, 1));
        world.join_at(&room, "romeo@montague.lit/garden", "Romeo");
        world.drain();
        world.stanza(&request(&room));
    }
    let mut most_reads = 0;
    loop {
        while world.commit() {}
        most_reads = most_reads.max(world.reads.len());
        if let Some(read) = world.archive_reads.pop_front() {
            world.call(|host, now| host.handle_read_result(read, Ok(QueryResult::Trimmed(Trimmed::default())), now));
        } else if !world.read() {
            break;
        }
    }
    let responses = world.output.iter().filter(|line| line.contains("<archive")).count();
    assert_eq!((most_reads, responses as u128), (MAX_READING_ROOMS, ROOMS));
}
