//! Recognises a copy of another site's room from its stored rows, for callers that do not load the room.

use jid::BareJid;
use warren_model::RecordRow;

use super::shares::Shares;
use crate::Record;
use crate::records::key;

/// The key of the record that [`is_copy`] needs.
pub fn record_key(room: &BareJid) -> Box<str> {
    key(Shares::KIND, room)
}

/// Whether the room with this record is a copy, or was one until a withdrawal.
pub fn is_copy(record: RecordRow) -> bool {
    Shares::from_records(&[record]).is_copy()
}

/// Whether the room with this record is the copy of a room that another site's user has shared by invitation.
pub fn is_invited_copy(record: RecordRow) -> bool {
    Shares::from_records(&[record]).is_invited_copy()
}
