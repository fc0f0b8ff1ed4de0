//! What does the room send next, and which of a peer's stanzas comes next?
//!
//! [`Sequence`] appends peers' messages to the log and publishes them, so it may change the whole room.
//! [`SequenceSender`] only sends. The part owns the recent message ids, the early copies, the held messages, a
//! replica's queue and the receipts for private messages.
//!
//! [`Sequence::handle_peer_message`] checks a message's place in the sequence, and [`Sequence::ingest_peer_message`]
//! logs it if the room [admits](super::admission) it. A message that a comparison fetches takes another way, in
//! [`repair`](super::repair).
//!
//! - `inbound`: the order of a peer's stanzas
//! - `ingest`: drops duplicates, and logs or refuses a message
//! - `held_messages`, `unheard`: messages that this room refuses, and the notification of their authors
//! - `seen`, `watermarks`: which messages a room has, whatever their route
//! - `outbound`: sends new log entries
//! - `resync`: resends the entries that a peer has missed, from the position that [`resumption`](super::resumption) has chosen
//! - `early`: messages that overtake a backlog
//! - `ended`: entries for which no site is to page
//! - `recall`: takes a retracted message out of a link's queue
//! - `replica`: primary-replica mode
//! - `unlogged`: private messages and kicks, which bypass the room log

mod early;
mod ended;
mod held_messages;
mod inbound;
mod ingest;
mod outbound;
mod recall;
mod replica;
mod resync;
mod seen;
mod unheard;
mod unlogged;
mod watermarks;

pub(super) use early::{EarlyCopies, Overtaking, accepts_early_copies};
pub(super) use held_messages::HeldMessages;
pub(crate) use inbound::advanced_subject_time;
pub use ingest::digest;
pub(super) use replica::{ReplicaQueue, replica_deadline};
pub(super) use seen::{Claims, RecentIds, add_seen_ids, newest_element};
pub(super) use unheard::RecentReports;
pub(super) use unlogged::Receipts;
pub(super) use watermarks::Watermarks;

part!(sequence: struct Sequence, struct SequenceSender);
