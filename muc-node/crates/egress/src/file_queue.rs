//! Holds the stanzas of file transfers for one federated site, until no chat is waiting.
//!
//! They are kept apart from the path's [queue](crate::queue), so they count towards none of its budgets and postpone no
//! room's timeouts. They may be dropped at any time, because the receiving room requests missing data again.

use std::time::Duration;

use bytes::Bytes;
use warren_model::{Now, RoomId};
use warren_xmpp::broadcast::PeerClass;

use crate::context::Context;
use crate::fair_queue::FairQueue;
use crate::link::Egress;
use crate::path::Route;
use crate::peer::SERVICE_STREAM;
use crate::queue::ITEM_OVERHEAD_BYTES;

/// The memory for one class. Each peer has an equal share, so a stalled peer cannot displace the others.
const TOTAL_BYTES: usize = 64 << 20;
const MIN_SHARE_BYTES: usize = 512 << 10;
const MAX_SHARE_BYTES: usize = 4 << 20;

#[derive(Debug, Default)]
struct Lane {
    stanzas: FairQueue<Bytes>,
    bytes: usize,
}

impl Lane {
    fn pop(&mut self) -> Option<Bytes> {
        let stanza = self.stanzas.pop()?;
        self.bytes -= stanza.len() + ITEM_OVERHEAD_BYTES;
        Some(stanza)
    }
}

#[derive(Debug, Default)]
pub(crate) struct FileQueue {
    /// The service's own lists, which a pause of the files does not affect.
    service: Lane,
    previews: Lane,
    files: Lane,
}

impl FileQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.service.stanzas.is_empty() && self.previews.stanzas.is_empty() && self.files.stanzas.is_empty()
    }

    fn pop(&mut self) -> Option<Bytes> {
        self.service.pop().or_else(|| self.previews.pop()).or_else(|| self.files.pop())
    }
}

impl Route {
    pub(crate) fn push_file(&mut self, cx: &mut Context, room: RoomId, class: PeerClass, stanza: Bytes, now: Duration) {
        let is_lost = self.phase.is_unhealthy() && !self.is_connected(cx);
        let share = (TOTAL_BYTES / cx.peers.len().max(1)).clamp(MIN_SHARE_BYTES, MAX_SHARE_BYTES);
        let lane = match class {
            _ if room == SERVICE_STREAM => &mut self.files.service,
            PeerClass::Preview => &mut self.files.previews,
            _ => &mut self.files.files,
        };
        if is_lost || lane.bytes >= share {
            cx.stats.transient_dropped += 1;
            return;
        }
        lane.bytes += stanza.len() + ITEM_OVERHEAD_BYTES;
        lane.stanzas.push(room, stanza);
        self.last_used = now;
    }

    /// Whether [`Route::write_files`] would write.
    pub(crate) fn can_write_files(&self) -> bool {
        let is_empty =
            if self.peer.pauses_files() { self.files.service.stanzas.is_empty() } else { self.files.is_empty() };
        !is_empty && self.queue.is_empty() && self.can_write_queue()
    }

    /// Appends whole stanzas until `out` is at least `stop` bytes long.
    pub(crate) fn write_files(&mut self, cx: &mut Context, out: &mut Vec<u8>, stop: usize, now: Duration) {
        while out.len() < stop
            && self.can_write_files()
            && let Some(stanza) = self.files.pop()
        {
            self.peer.record_write(now);
            cx.stats.deliveries += 1;
            out.extend_from_slice(&stanza);
        }
    }

    pub(crate) fn drop_files(&mut self, cx: &mut Context) {
        while self.files.pop().is_some() {
            cx.stats.transient_dropped += 1;
        }
    }
}

impl Egress {
    /// Like [`Egress::queue_for_peer`], but the stanza waits behind all chat, and may be dropped.
    pub fn queue_behind_chat(&mut self, remote: &str, stanza: Bytes, now: Now) {
        let slot = self.table.find_or_create(remote, now.mono);
        self.table.update(slot, now.mono, |route, cx| {
            route.push_file(cx, SERVICE_STREAM, PeerClass::Preview, stanza, now.mono);
        });
        self.finish_update();
    }

    /// Whether a stanza from [`Egress::queue_behind_chat`] is still queued.
    pub fn is_waiting_behind_chat(&self, remote: &str) -> bool {
        let route = self.table.find(remote).and_then(|slot| self.route_at(slot));
        route.is_some_and(|route| !route.files.service.stanzas.is_empty())
    }

    /// Whether [`Egress::write_to`] has output for the domain that is not part of a file transfer.
    pub fn has_chat(&self, remote: &str) -> bool {
        let route = self.table.find(remote).and_then(|slot| self.route_at(slot));
        route.is_some_and(|route| route.in_ring && route.has_output())
            || self.replies.domains().any(|domain| **domain == *remote)
    }

    fn route_at(&self, slot: usize) -> Option<&Route> {
        self.table.routes.get(slot)?.as_ref()
    }

    /// Takes the path that writes next on a shared link. A path that has only files waits for all the others.
    pub(crate) fn take_turn(&mut self) -> Option<usize> {
        let has_only_files = |route: &Route| route.can_write_files() && !route.has_output();
        let index = self.table.ring.iter().position(|slot| !self.route_at(*slot).is_some_and(has_only_files));
        self.table.ring.remove(index.unwrap_or(0))
    }
}
