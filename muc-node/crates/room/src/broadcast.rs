//! Emits one stanza for all local occupants. The node's delivery component (egress) then copies it to each client.

use std::sync::Arc;

use smallvec::SmallVec;
use warren_model::Seq;
use warren_xmpp::broadcast::{Audience, Broadcast, Output, Variants};

use crate::feature::fast_reconnect;
use crate::io::Effect;
use crate::state::{Occupants, Outbox, RoomInfo};

/// Broadcasts a stanza to the local occupants whose JIDs are in the domain `only`. If `only` is `None`, broadcasts it
/// to those of every domain that is not in `except`.
///
/// `seq` is the position of the room log row that the stanza belongs to, or `None` for a stanza that is not logged.
pub(crate) fn on_paths(
    info: &RoomInfo,
    occupants: &Occupants,
    outbox: &mut Outbox,
    (only, except): (Option<Box<str>>, SmallVec<Box<str>, 1>),
    seq: Option<Seq>,
    variants: Variants,
) {
    if variants.audience == Audience::Own && variants.own.is_none() {
        return;
    }
    // A client that uses XEP-0311 resumes from the last room log position that it saw. Add a position only to logged
    // stanzas. An unlogged stanza can overtake logged ones, so a position on it could make the client skip them when it
    // resumes.
    let position = seq.filter(|_| occupants.any_annotated());
    let annotated = position.map(|seq| variants.with(&fast_reconnect::render_annotation(info, seq)));
    let broadcast = Broadcast { seq, only, except, variants, annotated };
    outbox.push(Effect::Out(Output::Broadcast(Arc::new(broadcast))));
}
