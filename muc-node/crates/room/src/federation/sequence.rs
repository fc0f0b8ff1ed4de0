mod attachments;
mod early;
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

pub(super) use attachments::{FileSource, content_for_peer};
pub(super) use early::{EarlyCopies, Overtaking, accepts_early_copies};
pub(super) use held_messages::HeldMessages;
pub(crate) use inbound::advanced_subject_time;
pub use ingest::digest;
pub(super) use replica::{ReplicaQueue, replica_deadline};
pub(super) use seen::{Claims, RecentIds, add_seen_ids, newest_element};
pub(super) use unheard::RecentReports;
pub(super) use unlogged::Receipts;

part!(sequence: struct Sequence, struct SequenceSender);
