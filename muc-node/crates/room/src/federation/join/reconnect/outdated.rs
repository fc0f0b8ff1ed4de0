//! Takes the sequenced stanzas from before a sync out of the link's queue.
//!
//! The peer would discard them, and the sync sends their entries again. On a slow link they would also keep the join or
//! its response waiting for minutes, and with it the messages in the other direction.

use bytes::Bytes;
use jid::BareJid;
use warren_federation::Fmuc;
use warren_model::PeeringState;
use warren_xmpp::Stanza;
use warren_xmpp::broadcast::Output;

use crate::federation::join::JoinSender;
use crate::io::Effect;

impl JoinSender<'_> {
    /// Called when a peering is no longer up. One that ends in an orderly way still delivers its last entries.
    pub(in crate::federation) fn recall_sequence_if_lost(&mut self, peer: &BareJid) {
        if matches!(self.room.federation.peering_state(peer), Some(PeeringState::Down | PeeringState::Joining)) {
            self.recall_sequence(peer);
        }
    }

    pub(in crate::federation) fn recall_sequence(&mut self, peer: &BareJid) {
        if self.room.federation.is_warren(peer) {
            let recall = Output::Recall { peer: peer.clone(), id: peer.as_str().into(), replace: without_sequenced };
            self.room.outbox.push(Effect::Out(recall));
        }
    }
}

/// Returns an empty replacement for a sequenced stanza to the room `peer`. The queue is shared by all rooms of its site.
fn without_sequenced(queued: &[u8], peer: &str) -> Option<Bytes> {
    let Stanza { head, content, .. } = Stanza::parse(queued).ok()?;
    let is_sequenced = Fmuc::read(&content)?.id.is_some();
    (is_sequenced && head.to?.to_bare().as_str() == peer).then(Bytes::new)
}
