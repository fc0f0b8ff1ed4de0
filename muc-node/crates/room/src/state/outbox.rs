//! Collects the effects of the current input: writes, reads, replies and other output.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use jid::{BareJid, Jid};
use warren_federation::Writer;
use warren_model::{Now, Query, Row};
use warren_xmpp::broadcast::{Audience, Output, PeerClass};
use warren_xmpp::{Condition, El, ErrorType, Head, error_reply, result_reply};

use super::Occupants;
use super::reply_throttle::ReplyThrottle;
use crate::io::{Effect, ReadId};
use crate::reader::Reader;

/// The type, the condition and the text of a stanza error.
pub(crate) type Refusal = (ErrorType, Condition, &'static str);

/// Replies up to this size are not subject to the [`ReplyThrottle`], which limits the bytes per second for each user.
const MAX_UNTHROTTLED_REPLY_BYTES: usize = 16 << 10;

/// Collects the effects of the input that the room is handling, in the order of their emission. Also limits the rate at
/// which each user gets long replies, which are those above [`MAX_UNTHROTTLED_REPLY_BYTES`].
#[derive(Debug)]
pub(crate) struct Outbox {
    /// The room's address, for the `by` attribute of stanza errors.
    room: BareJid,
    now: Now,
    effects: Vec<Effect>,
    throttle: ReplyThrottle,
    /// The id of the latest store read.
    last_read: u64,
    /// The owners of the unanswered reads.
    readers: BTreeMap<ReadId, Reader>,
    sent_bytes: usize,
}

impl Writer for Outbox {
    fn now(&self) -> Now {
        self.now
    }

    fn persist(&mut self, row: Row) {
        Outbox::persist(self, row);
    }
}

impl Outbox {
    pub(crate) fn new(room: BareJid, now: Now) -> Self {
        Self {
            room,
            now,
            effects: Vec::new(),
            throttle: ReplyThrottle::default(),
            last_read: 0,
            readers: BTreeMap::new(),
            sent_bytes: 0,
        }
    }

    /// Starts the handling of an input. The outbox takes the caller's `effects` vector and appends to it directly, so
    /// that effects are never copied. [`Self::finish`] gives it back.
    pub(crate) fn begin(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.now = now;
        std::mem::swap(&mut self.effects, effects);
    }

    /// Returns the buffer to the caller, with the new effects appended.
    pub(crate) fn finish(&mut self, effects: &mut Vec<Effect>) {
        std::mem::swap(&mut self.effects, effects);
    }

    /// The time of the current input.
    pub(crate) fn now(&self) -> Now {
        self.now
    }

    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// Writes a row to the store. All later output waits until the row is committed.
    pub(crate) fn persist(&mut self, row: Row) {
        self.push(Effect::Persist(row));
    }

    /// Queries the store. `reader` gets the result with the returned id.
    pub(crate) fn query_store(&mut self, reader: Reader, query: Query) -> ReadId {
        self.last_read += 1;
        let read = ReadId(self.last_read);
        self.readers.insert(read, reader);
        self.push(Effect::Read { read, query });
        read
    }

    /// Returns the owner of a read that has been answered.
    pub(crate) fn take_reader(&mut self, read: ReadId) -> Option<Reader> {
        self.readers.remove(&read)
    }

    /// Sends a stanza to one address. The stanza has no room log position, so it is not resent if it is lost.
    pub(crate) fn send(&mut self, to: &Jid, bytes: Bytes) {
        self.push(Effect::Out(Output::Send { to: to.clone(), bytes, seq: None }));
    }

    /// Sends a stanza to a peer room, as part of the ordered stream.
    pub(crate) fn send_to_peer(&mut self, peer: &BareJid, bytes: Bytes) {
        self.send_to_peer_as(peer, PeerClass::Ordered, bytes);
    }

    /// Sends a stanza to a peer room. It may pass the room's earlier stanzas of a lower class.
    pub(crate) fn send_to_peer_as(&mut self, peer: &BareJid, class: PeerClass, bytes: Bytes) {
        self.push(Effect::Out(Output::Peer { peer: peer.clone(), class, bytes }));
    }

    /// Replies with an error, unless RFC 6120 8.3.1 forbids a reply to the stanza.
    pub(crate) fn refuse(&mut self, head: &Head, kind: ErrorType, condition: Condition, text: &str) {
        if let Some(bytes) = error_reply(head, Some(self.room.as_str()), kind, condition, Some(text))
            && let Some(to) = &head.from
        {
            self.send(to, bytes);
        }
    }

    /// Like [`Self::refuse`], for a request that exceeded a limit. Also reports the event for the node's metrics.
    /// `limit` is the name of the limit in docs/reference/limits.md.
    pub(crate) fn refuse_over_limit(
        &mut self,
        limit: &'static str,
        head: &Head,
        kind: ErrorType,
        condition: Condition,
        text: &str,
    ) {
        self.push(Effect::LimitExceeded(limit));
        self.refuse(head, kind, condition, text);
    }

    /// Replies to an IQ with a result.
    pub(crate) fn send_result(&mut self, head: &Head, payload: Option<El>) {
        if let Some(bytes) = result_reply(head, payload) {
            self.send_reply(head, bytes);
        }
    }

    /// Sends a reply. A long reply is replaced by an error if the requester has recently been sent too many bytes (see
    /// [`Self::is_behind`]).
    pub(crate) fn send_reply(&mut self, head: &Head, bytes: Bytes) {
        let Some(to) = &head.from else { return };
        if bytes.len() > MAX_UNTHROTTLED_REPLY_BYTES {
            if self.is_behind(to) {
                let text = "too many large responses requested: try again later";
                return self.refuse(head, ErrorType::Wait, Condition::ResourceConstraint, text);
            }
            self.charge_reply(to, bytes.len());
        }
        self.send(to, bytes);
    }

    /// Counts the bytes of a long reply against the recipient's rate limit.
    pub(crate) fn charge_reply(&mut self, to: &Jid, bytes: usize) {
        self.throttle.charge(to, bytes, self.now.mono);
    }

    /// When the recipient may be sent the next long reply.
    pub(crate) fn reply_ready_at(&self, to: &Jid) -> Duration {
        self.throttle.ready_at(to)
    }

    /// Whether a long reply to the recipient must wait.
    pub(crate) fn is_throttled(&self, to: &Jid) -> bool {
        self.reply_ready_at(to) > self.now.mono
    }

    /// Whether the recipient has exceeded the rate limit for long replies by so much that further ones are refused.
    pub(crate) fn is_behind(&self, to: &Jid) -> bool {
        self.throttle.is_behind(to, self.now.mono)
    }

    /// The number of effects so far. Pass it to [`Self::bytes_to_peer_since`] or [`Self::count_sent_since`] to measure
    /// the output that was added after this call.
    pub(crate) fn mark(&self) -> usize {
        self.effects.len()
    }

    /// The number of bytes sent to the federated room `peer` since [`Self::mark`] returned `mark`.
    pub(crate) fn bytes_to_peer_since(&self, mark: usize, peer: &BareJid) -> usize {
        self.peer_stanzas_since(mark).filter(|(to, _)| *to == peer).map(|(_, bytes)| bytes).sum()
    }

    /// The recipient and the size of each stanza sent to a federated room since [`Self::mark`] returned `mark`.
    pub(crate) fn peer_stanzas_since(&self, mark: usize) -> impl Iterator<Item = (&BareJid, usize)> {
        self.effects.iter().skip(mark).filter_map(|effect| match effect {
            Effect::Out(Output::Peer { peer, bytes, .. }) => Some((peer, bytes.len())),
            _ => None,
        })
    }

    /// Measures the stanzas for users among the effects from the index `mark` onwards, and adds their size to
    /// [`Self::sent_bytes`].
    pub(crate) fn count_sent_since(&mut self, mark: usize, occupants: &Occupants) {
        let bytes = |effect: &Effect| match effect {
            Effect::Out(Output::Broadcast(broadcast)) => {
                // A broadcast to a subset, such as the moderators, is counted once, because the subset is assumed to be
                // small.
                let recipients = match broadcast.variants.audience {
                    Audience::All => occupants.recipient_count(),
                    Audience::Presence => occupants.presence_recipient_count(),
                    _ => 1,
                };
                broadcast.variants.plain.len() * recipients
            }
            Effect::Out(Output::Send { bytes, .. }) => bytes.len(),
            _ => 0,
        };
        self.sent_bytes += self.effects[mark..].iter().map(bytes).sum::<usize>();
    }

    /// The approximate number of bytes sent to users since the room was loaded.
    pub(crate) fn sent_bytes(&self) -> usize {
        self.sent_bytes
    }
}
