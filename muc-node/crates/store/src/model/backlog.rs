//! The messages that rooms owe to their peers (see [`warren_model::backlog`]), in the in-memory model.

use jid::BareJid;
use warren_model::backlog::{DeletedBacklog, Owed};
use warren_model::{LogKind, LogRow, Seq};

use super::Room;
use crate::types::ROW_OVERHEAD_BYTES;

impl Room {
    fn owed_rows<'a>(&'a self, peer: &'a BareJid, after: Seq, through: Seq) -> impl Iterator<Item = &'a LogRow> {
        let rows = self.log.range(after.next()..).map(|(_, row)| &**row).take_while(move |row| row.seq <= through);
        rows.filter(move |row| {
            row.kind == LogKind::Message && !row.nick.is_empty() && row.ingress.as_ref() != Some(peer)
        })
    }

    pub(super) fn owed(&self, peer: &BareJid, after: Seq, through: Seq) -> Owed {
        self.owed_rows(peer, after, through).fold(Owed::default(), |sum, row| Owed {
            messages: sum.messages + 1,
            bytes: sum.bytes + (row.payload.len() + ROW_OVERHEAD_BYTES) as u64,
        })
    }

    /// Adds the owed messages up to position `through`, which are about to be deleted, to the record of each peering.
    pub(super) fn record_deletion(&mut self, through: Seq) {
        for (key, peering) in &self.peerings {
            let rows: Vec<_> = self.owed_rows(&peering.peer, peering.tx_acked, through).collect();
            let times = || rows.iter().map(|row| row.sent_at);
            let (Some(first), Some(last)) = (rows.first(), rows.last()) else { continue };
            let earlier = self.deleted_backlogs.get(key).filter(|earlier| earlier.last_seq > peering.tx_acked);
            let record = DeletedBacklog {
                messages: earlier.map_or(0, |earlier| earlier.messages) + rows.len() as u64,
                first_seq: earlier.map_or(first.seq, |earlier| earlier.first_seq),
                last_seq: last.seq,
                first_at: earlier.map(|earlier| earlier.first_at).or(times().min()).unwrap_or_default(),
                last_at: times().max().unwrap_or_default(),
            };
            self.deleted_backlogs.insert(key.clone(), record);
        }
    }
}
