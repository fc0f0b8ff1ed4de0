//! Passes the result of a store read to the code that has asked for it.

use warren_model::QueryResult;

use crate::feature::{alert, anonymity, archive, fast_reconnect, push, repeats, retract};
use crate::io::ReadId;
use crate::room::Room;
use crate::{attachment, catchup};

/// The owner of a store read. It ignores the result of a read that it has abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    Alerts,
    Anonymity,
    Archive,
    Attachments,
    CatchUp,
    Conversation,
    DeliveryStatus,
    EarlyCopies,
    Erasure,
    FastReconnect,
    Files,
    Heartbeats,
    HeldMessages,
    Push,
    Repair,
    Repeats,
    Replica,
    Retractions,
    Turns,
}

pub(crate) fn on_result(room: &mut Room, read: ReadId, mut result: QueryResult) {
    let Some(reader) = room.outbox.take_reader(read) else { return };
    match reader {
        Reader::Alerts => alert::on_page(room, read, &result),
        Reader::Anonymity => anonymity::on_page(room, &result),
        Reader::Archive => archive::on_read(room, read, &mut result),
        Reader::Attachments => attachment::on_read(room, read, &result),
        Reader::CatchUp if matches!(result, QueryResult::PeerPage { .. }) => {
            room.federation().sequence().on_peer_page(read, result);
        }
        Reader::CatchUp => catchup::on_page(room, read, result),
        Reader::Conversation => room.federation().conversation().on_resend_read(read, &mut result),
        Reader::DeliveryStatus => room.federation().status().on_read(read, &mut result),
        Reader::EarlyCopies => room.federation().sender().sequence().on_candidate_read(read, &mut result),
        Reader::Erasure => room.federation().removal().on_erasure_page(read, &mut result),
        Reader::FastReconnect => fast_reconnect::on_read(room, read, &mut result),
        Reader::Files => room.federation().files().on_read(read, &mut result),
        Reader::Heartbeats => room.features.heartbeats.on_confirmation(),
        Reader::HeldMessages => room.federation().sequence().on_held_page(read, &mut result),
        Reader::Push => push::on_read(room, read, &result),
        Reader::Repair => room.federation().repair().on_repair_read(read, result),
        Reader::Repeats => repeats::on_read(room, read, &result),
        Reader::Replica => room.federation().sequence().on_replica_read(read, &mut result),
        Reader::Retractions => retract::on_read(room, read, &mut result),
        Reader::Turns => room.federation().sequence().on_turn_read(read, &mut result),
    }
}
