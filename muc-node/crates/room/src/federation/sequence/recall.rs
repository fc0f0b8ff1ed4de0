//! Takes a message out of the queue of a link: a retracted one, so that it never appears on the other site, or one that
//! the peer has stored early.

use bytes::Bytes;
use jid::BareJid;
use warren_federation::{EarlySignal, Fmuc, wire};
use warren_model::LogKind;
use warren_xmpp::broadcast::Output;
use warren_xmpp::{MessageType, Stanza, StanzaWriter, ns};

use super::SequenceSender;
use crate::io::Effect;
use crate::render::contains;
use crate::state::DecodedRow;

impl SequenceSender<'_> {
    /// Recalls a message from the links to all peers that have not acknowledged it.
    pub(crate) fn recall(&mut self, logged: &DecodedRow) {
        // A subject may mark the end of a sync.
        if logged.row.kind != LogKind::Message {
            return;
        }
        let state = &*self.room.federation;
        let position = state.ordered_position(logged);
        let peers: Vec<_> = state
            .peerings()
            // A replica waits for the reflection of its own message.
            .filter(|(peer, _)| logged.row.ingress.as_ref() != Some(*peer))
            .filter(|(_, peering)| !peering.is_warren() || position.is_none_or(|at| peering.row().tx_acked < at))
            .map(|(peer, _)| peer.clone())
            .collect();
        for peer in peers {
            self.room.peer_features.status.on_omitted(&peer, position.unwrap_or(logged.row.seq));
            let id = self.room.info.id_of(&logged.row);
            self.room.outbox.push(Effect::Out(Output::Recall { peer, id, replace: as_withdrawn }));
        }
    }

    /// Reduces the sequenced stanza of the message `id` to that id, if the stanza is still queued.
    pub(super) fn replace_with_turn(&mut self, peer: &BareJid, id: Box<str>) {
        self.room.outbox.push(Effect::Out(Output::Recall { peer: peer.clone(), id, replace: as_turn }));
    }
}

fn as_withdrawn(queued: &[u8], id: &str) -> Option<Bytes> {
    without_message(queued, id, EarlySignal::Withdrawn)
}

fn as_turn(queued: &[u8], id: &str) -> Option<Bytes> {
    without_message(queued, id, EarlySignal::Turn)
}

/// If `queued` holds the message `id`, returns what the peer still needs of that stanza. In the sequence, that is
/// `placeholder`.
fn without_message(queued: &[u8], id: &str, placeholder: EarlySignal) -> Option<Bytes> {
    // Avoid parsing every stanza. Other characters of the id may be escaped.
    let prefix = id.split(|c: char| !c.is_ascii_alphanumeric()).next()?;
    if !contains(queued, prefix.as_bytes()) {
        return None;
    }
    let Stanza { head, content, .. } = Stanza::parse(queued).ok()?;
    let stanza_id = content.iter().find(|it| it.is("stanza-id", ns::SID) && it.attr("id").as_deref() == Some(id))?;
    let fmuc = Fmuc::read(&content)?;
    let sequence = content.find("fmuc", ns::FMUC)?.children();
    let sequence = sequence.filter(|child| child.ns == ns::PRESENCE_SESSION || child.is("s", ns::WARREN_FMUC));
    let signal = match fmuc.early {
        // The peer refuses a copy without a body, which frees its place in the window.
        Some(EarlySignal::Copy) => EarlySignal::Copy,
        // The next stanza names this one as its predecessor.
        None if fmuc.id.is_some() => placeholder,
        None if sequence.is_empty() => return Some(Bytes::new()),
        _ => return None,
    };
    let writer = StanzaWriter::new(MessageType::Groupchat)
        .from(head.from?.to_bare().as_str())
        .el(wire::control_element().raw(sequence.bytes()).child(signal.to_element()))
        .raw(stanza_id.bytes);
    Some(writer.finish().to(&head.to?))
}
