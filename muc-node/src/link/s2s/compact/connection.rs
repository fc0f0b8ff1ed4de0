//! Reads and writes an established compact link.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use futures::future::OptionFuture;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use warren_compact::{Codec, Control, Event as Decoded};
use warren_node::relay::{Buffer, Priority};
use warren_tls::BoxedIo;
use warren_xmpp::elements;

use super::chunk::{self, Flags};
use super::handshake::{Channel, Established};
use super::window::Window;
use super::{End, Event, Rank};
use crate::link::s2s::pairing::statements::Exchange;
use crate::link::s2s::traffic::{CompactProgress, Meter, Traffic};
use crate::link::s2s::tuning::{Constrained, FailoverTimers, Tuning};
use crate::link::s2s::{Inbound, MAX_BATCH_STANZAS, Shared, StreamEvent};

/// The dialler requests an acknowledgement after this long without input. The request and its acknowledgement take
/// 23 bytes each.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(100);
/// The acceptor waits longer, so that it needs no request of its own while the dialler's arrive.
const ACCEPTOR_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(170);
/// While back-pressure stops this side from reading, heartbeats show the peer that the link works.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// The acknowledgement timeout grows by this many round trips.
const ACK_TIMEOUT_ROUND_TRIPS: u32 = 4;
/// How long an acknowledgement or a partly filled chunk waits for more data to share its record. It is below the
/// kernel's minimum delay for its own acknowledgement, so that one can share the packet too.
const LINGER: Duration = Duration::from_millis(20);
/// The further wait of a partly filled chunk behind a slow segment. It gives a busy event loop time to fill the chunk.
const SLOW_LINGER: Duration = Duration::from_secs(1);
/// The same for file data behind any other data on a constrained link.
const FILE_LINGER: Duration = Duration::from_millis(100);
/// A low estimate of how much larger XML is than its frames. It converts free space to an amount of output.
const XML_EXPANSION: usize = 4;
/// Bounds the decoded stanzas that wait for the event loop, because a small frame can expand to a large stanza.
const MAX_BATCH_BYTES: usize = 256 << 10;
/// The time that the peer gets to close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
const ORDERLY_CLOSE: Control = Control::Close { condition: String::new(), text: String::new() };

/// Offers the connection to the event loop, and serves it until it ends.
pub(in crate::link::s2s) async fn serve(shared: Arc<Shared>, established: Box<Established>) {
    let Established { channel: Channel { io, chunks, codec }, domain, rank, dialled, meter, session } = *established;
    let tuning = shared.peers.tuning(&domain);
    let link = tuning.compact();
    let Some(traffic) = shared.traffic.get(&domain) else { return };
    meter.attribute_to(traffic.clone());
    traffic.record_compact(CompactProgress::default());
    let now = Instant::now();
    let mut connection = Connection {
        statements: session.map(|session| Exchange::new(shared.clone(), session, link.statement_interval)),
        shared,
        domain,
        rank,
        tuning,
        link,
        keepalive_interval: if dialled { KEEPALIVE_INTERVAL } else { ACCEPTOR_KEEPALIVE_INTERVAL },
        failover: None,
        meter,
        traffic,
        codec,
        chunks,
        window: Window::new(link.segment_bytes, now),
        batch: Vec::new(),
        reading_since: now,
        owed_acks: 0,
        ack_at: now,
        frames: BytesMut::new(),
        frames_at: now,
        overtaking_bytes: 0,
        last_priority: Priority::Ordered,
        last_write: now,
        awaits_output: false,
        has_moved: false,
        closing: None,
    };
    let (adopt, adopted) = oneshot::channel();
    connection.emit(Event::Established { dialled, adopt });
    let Ok(output) = adopted.await else {
        return tracing::debug!(domain = connection.domain, "dropping a compact link, because a better one exists");
    };
    tracing::info!(domain = connection.domain, dialled, "compact link established");
    let end = connection.run(io, output).await;
    // The stanzas that preceded the end are valid.
    if !connection.batch.is_empty() {
        drop(connection.shared.stanzas.send(std::mem::take(&mut connection.batch)).await);
    }
    if connection.closing.is_none() {
        connection.report_end(end);
    }
}

struct Connection {
    shared: Arc<Shared>,
    domain: Box<str>,
    rank: Rank,
    tuning: &'static Tuning,
    link: &'static Constrained,
    keepalive_interval: Duration,
    /// Set while the peer is a hub with a standby.
    failover: Option<FailoverTimers>,
    meter: Meter,
    traffic: Traffic,
    codec: Codec,
    /// `None` unless the peer is paired.
    statements: Option<Exchange>,
    chunks: chunk::Reader,
    window: Window,
    /// Decoded stanzas that wait for the event loop. The connection is not read meanwhile.
    batch: Vec<Inbound>,
    /// When reading last resumed. The peer's silence does not count before that.
    reading_since: Instant,
    owed_acks: usize,
    /// When the owed acknowledgements are due.
    ack_at: Instant,
    /// Encoded frames that wait for the window.
    frames: BytesMut,
    /// When those frames are due, although they do not fill a chunk.
    frames_at: Instant,
    /// The length of `frames` up to the end of the last message that may use the window's reserve.
    overtaking_bytes: usize,
    /// The priority of the newest buffer.
    last_priority: Priority,
    last_write: Instant,
    /// An [`Event::Writable`] has not been answered yet.
    awaits_output: bool,
    /// Stanza bytes have arrived or were acknowledged since the last call of [`Connection::publish`].
    has_moved: bool,
    /// Set once this side has queued its close frame: the reason, and the deadline for the peer's close.
    closing: Option<(End, Instant)>,
}

impl Connection {
    /// Returns why the connection has ended. The value is meaningless if this side had started to close.
    async fn run(&mut self, io: BoxedIo, mut output: mpsc::UnboundedReceiver<Buffer>) -> End {
        let (mut reader, mut writer) = tokio::io::split(io);
        let (mut input, mut unwritten, mut is_writing) = (vec![0; 16 << 10], BytesMut::new(), false);
        let stanzas = self.shared.stanzas.clone();
        let mut peers = self.shared.peers.clone();
        self.update_timers();
        loop {
            let now = Instant::now();
            if let Some(end) = self.decode(now) {
                break end;
            }
            if !is_writing && let Some(chunk) = self.next_chunk(now) {
                (unwritten, is_writing) = (chunk.as_slice().into(), true);
            }
            self.request_output();
            self.publish();
            let timeout = self.timeout_at();
            let wake = timeout.into_iter().chain(self.next_write_at().filter(|_| !is_writing)).min();
            let has_room = self.frames.len() < chunk::MAX_DATA_BYTES;
            tokio::select! {
                biased;
                Some(frame) = OptionFuture::from(self.statements.as_mut().map(|it| it.next(has_room))), if self.closing.is_none() => {
                    match frame {
                        Some(frame) => self.queue(&frame),
                        None => self.close(End::Clean, &ORDERLY_CLOSE),
                    }
                }
                () = peers.changed() => self.update_timers(),
                written = write_all(&mut writer, &mut unwritten), if is_writing => match written {
                    Ok(()) => is_writing = false,
                    Err(error) => break End::Lost(error.to_string()),
                },
                buffer = output.recv(), if self.closing.is_none() => match buffer {
                    Some(buffer) => self.encode(&buffer),
                    None => self.close(End::Clean, &ORDERLY_CLOSE),
                },
                permit = stanzas.reserve(), if !self.batch.is_empty() => {
                    let Ok(permit) = permit else { break End::Clean };
                    permit.send(std::mem::take(&mut self.batch));
                    self.reading_since = Instant::now();
                }
                read = reader.read(&mut input), if self.batch.is_empty() && !self.is_overdue(now) => match read {
                    Ok(0) => break End::Lost("the peer closed the connection".to_owned()),
                    Ok(read) => self.feed(&input[..read]),
                    Err(error) => break End::Lost(error.to_string()),
                },
                () = sleep_until(wake.unwrap_or(now + HEARTBEAT_INTERVAL)) => {
                    // Bytes of an incomplete TLS record postpone the timeout without waking this task.
                    if self.timeout_at().is_some_and(|at| Instant::now() >= at) {
                        break End::Lost(format!("nothing arrived for {} s", self.ack_timeout().as_secs()));
                    }
                }
            }
        }
    }

    fn update_timers(&mut self) {
        self.failover = if self.shared.peers.has_standby(&self.domain) { self.link.failover } else { None };
    }

    /// Whether the time for closing is over. A peer that keeps sending must not extend it.
    fn is_overdue(&self, now: Instant) -> bool {
        self.closing.as_ref().is_some_and(|(_, deadline)| now >= *deadline)
    }

    fn has_failed(&self) -> bool {
        matches!(self.closing, Some((End::Fault(_), _)))
    }

    /// After a fault, input is discarded. It is still read, because unread data would reset the connection before the
    /// peer has seen the reason.
    fn feed(&mut self, input: &[u8]) {
        if self.has_failed() {
            return;
        }
        let fed = self.chunks.feed(input, |data| {
            self.has_moved = true;
            self.codec.feed(data);
        });
        if let Err(error) = fed {
            self.reject("policy-violation", &error.to_string());
        }
    }

    /// Handles the input so far, until the batch is full. Returns the reason if the peer has closed the link.
    fn decode(&mut self, now: Instant) -> Option<End> {
        let signals = self.chunks.take_signals();
        if self.owed_acks == 0 {
            self.ack_at = now + LINGER;
        }
        self.owed_acks += signals.requests;
        // The rest of a stanza must not travel alone, if the window reopens and more output is waiting in egress.
        if !self.window.is_open() {
            self.frames_at = now + LINGER;
        }
        for _ in 0..signals.acks {
            match self.window.acknowledge(now) {
                Some(bytes) => self.has_moved |= bytes > 0,
                None => self.reject("bad-format", "an acknowledgement has no request"),
            }
        }
        if !self.batch.is_empty() {
            return None;
        }
        let mut batch_bytes = 0;
        while self.batch.len() < MAX_BATCH_STANZAS && batch_bytes < MAX_BATCH_BYTES {
            match self.codec.next() {
                Ok(None) => break,
                Ok(Some(Decoded::Stanza(stanza))) => {
                    batch_bytes += stanza.memory_size();
                    self.batch.push(Inbound::Stanza(stanza));
                }
                Ok(Some(Decoded::Refused { reason, reply })) => self.batch.push(Inbound::Refused(reason.name(), reply)),
                Ok(Some(Decoded::Control(Control::Close { condition, text }))) => {
                    let fault = || End::Fault(format!("the peer rejected this site's data with {condition}: {text}"));
                    return Some(if condition.is_empty() { End::Clean } else { fault() });
                }
                Ok(Some(Decoded::Control(Control::Statements(frame)))) => {
                    if let Some(Err(error)) = self.statements.as_mut().map(|statements| statements.receive(&frame)) {
                        self.reject("bad-format", error);
                        break;
                    }
                }
                Ok(Some(Decoded::Hello(_) | Decoded::Control(_))) => {
                    self.reject("bad-format", "a handshake frame followed the handshake");
                    break;
                }
                Err(error) => {
                    self.close(invalid_data(&error), &error.to_close());
                    break;
                }
            }
        }
        None
    }

    fn reject(&mut self, condition: &str, text: &str) {
        self.close(invalid_data(&text), &Control::Close { condition: condition.to_owned(), text: text.to_owned() });
    }

    /// Queues the close frame, and tells the event loop at once that the connection takes no more output.
    fn close(&mut self, reason: End, frame: &Control) {
        if let Some((known, _)) = &mut self.closing {
            if *known == End::Clean {
                *known = reason;
            }
            return;
        }
        self.queue(frame);
        self.report_end(reason.clone());
        self.closing = Some((reason, Instant::now() + CLOSE_TIMEOUT));
    }

    fn queue(&mut self, frame: &Control) {
        let mut out = Vec::new();
        frame.encode(&mut out);
        self.frames.extend_from_slice(&out);
    }

    fn encode(&mut self, buffer: &Buffer) {
        self.awaits_output = false;
        if self.frames.is_empty() {
            self.frames_at = Instant::now() + LINGER;
        }
        let mut out = Vec::new();
        for stanza in elements(&buffer.xml) {
            if let Err(error) = self.codec.encode_xml(stanza, &mut out) {
                tracing::warn!(domain = self.domain, "dropping a stanza for the compact link: {error}");
            }
        }
        self.frames.extend_from_slice(&out);
        // Chat that waited for the window would share its TLS record with later file data, and arrive only with that.
        let previous = std::mem::replace(&mut self.last_priority, buffer.priority);
        if buffer.priority > previous.min(Priority::Ordered) {
            self.overtaking_bytes = self.frames.len();
        }
    }

    fn chunk_bytes(&self) -> usize {
        let is_file = self.last_priority == Priority::File && self.overtaking_bytes == 0;
        if is_file { self.window.file_chunk_bytes() } else { self.window.chunk_bytes() }
    }

    /// Asks for output only when it can be sent at once. Other output stays in egress, which schedules it.
    fn request_output(&mut self) {
        let missing = self.chunk_bytes().saturating_sub(self.frames.len());
        if missing > 0 && self.window.is_open() && !self.awaits_output && self.closing.is_none() {
            self.awaits_output = true;
            self.emit(Event::Writable(missing * XML_EXPANSION));
        }
    }

    /// When the waiting frames are due. `None` if there are none, or they must wait for the window.
    fn data_at(&self) -> Option<Instant> {
        let is_closing = self.closing.is_some();
        let overtakes = self.overtaking_bytes > 0 && self.window.has_reserve_for(self.overtaking_bytes);
        let is_forced = is_closing || overtakes && !self.window.is_open();
        let is_due = is_forced || self.frames.len() >= self.chunk_bytes();
        let may_wait = !overtakes && self.window.has_slow_segment_in_transit();
        let follows_file = !overtakes && self.last_priority == Priority::File && self.window.requested_bytes() > 0;
        let linger = match (may_wait, follows_file) {
            (true, _) => SLOW_LINGER,
            (false, true) if self.tuning.constrained.is_some() => FILE_LINGER,
            _ => Duration::ZERO,
        };
        let due = if is_due { self.last_write } else { self.frames_at + linger };
        (!self.frames.is_empty() && (is_forced || self.window.is_open())).then_some(due)
    }

    fn keepalive_at(&self) -> Option<Instant> {
        let interval = self.failover.map_or(self.keepalive_interval, |timers| timers.keepalive_interval);
        self.window.waiting_since().is_none().then(|| self.meter.last_arrival() + interval)
    }

    fn next_write_at(&self) -> Option<Instant> {
        let ack = (self.owed_acks > 0).then_some(self.ack_at);
        let heartbeat = (!self.batch.is_empty()).then(|| self.last_write.max(self.reading_since) + HEARTBEAT_INTERVAL);
        [self.data_at(), ack, self.keepalive_at(), heartbeat].into_iter().flatten().min()
    }

    /// Returns the next chunk, if one is due. It becomes one TLS record.
    fn next_chunk(&mut self, now: Instant) -> Option<Vec<u8>> {
        self.next_write_at().filter(|at| now >= *at)?;
        let bytes = if self.data_at().is_some() { self.frames.len().min(self.chunk_bytes()) } else { 0 };
        self.overtaking_bytes = self.overtaking_bytes.saturating_sub(bytes);
        let mut request = bytes > 0 && self.window.send(bytes, now);
        if self.keepalive_at().is_some_and(|at| now >= at) {
            self.window.request(now);
            request = true;
        }
        let mut out = Vec::with_capacity(bytes + 3);
        // Further acknowledgements travel in empty chunks of the same record.
        let extra_acks = self.owed_acks.saturating_sub(1).min(chunk::MAX_DATA_BYTES);
        for _ in 0..extra_acks {
            chunk::encode(Flags { request: false, ack: true }, &[], &mut out);
        }
        chunk::encode(Flags { request, ack: self.owed_acks > 0 }, &self.frames.split_to(bytes), &mut out);
        self.owed_acks = self.owed_acks.saturating_sub(extra_acks + 1);
        (self.last_write, self.frames_at) = (now, now + LINGER);
        Some(out)
    }

    /// How long the peer may stay silent while it owes an acknowledgement.
    fn ack_timeout(&self) -> Duration {
        let minimum = self.failover.map_or(self.link.min_ack_timeout, |timers| timers.min_ack_timeout);
        match self.window.smoothed_round_trip() {
            Some(round_trip) => minimum + round_trip.min(self.tuning.max_round_trip) * ACK_TIMEOUT_ROUND_TRIPS,
            None if self.failover.is_some() => minimum + self.tuning.max_round_trip,
            None => self.tuning.stall_timeout,
        }
    }

    /// When the connection counts as dead, unless a byte arrives first.
    fn timeout_at(&self) -> Option<Instant> {
        if let Some((_, deadline)) = &self.closing {
            return Some(*deadline);
        }
        let waiting_since = self.window.waiting_since().filter(|_| self.batch.is_empty())?;
        Some(waiting_since.max(self.meter.last_arrival()).max(self.reading_since) + self.ack_timeout())
    }

    fn publish(&mut self) {
        // A closing connection may already have a successor.
        if self.closing.is_none() {
            self.traffic.set_estimate(self.window.estimate());
            self.traffic.record_compact(CompactProgress {
                pending_bytes: self.frames.len() + self.window.requested_bytes(),
                receiving: self.codec.unread() > 0,
                moved: std::mem::take(&mut self.has_moved),
            });
        }
    }

    fn report_end(&self, end: End) {
        match &end {
            End::Fault(error) => tracing::warn!(domain = self.domain, "closing the compact link: {error}"),
            end => tracing::info!(domain = self.domain, "compact link ended: {end}"),
        }
        self.emit(Event::Closed(end));
    }

    fn emit(&self, event: Event) {
        drop(self.shared.events.send(StreamEvent::Compact(self.domain.clone(), self.rank, event)));
    }
}

fn invalid_data(error: &impl std::fmt::Display) -> End {
    End::Fault(format!("the peer sent invalid data: {error}"))
}

/// Writes and flushes `bytes`. Cancel-safe.
async fn write_all(writer: &mut (impl AsyncWrite + Unpin), bytes: &mut impl Buf) -> io::Result<()> {
    writer.write_all_buf(bytes).await?;
    writer.flush().await
}

#[cfg(test)]
mod tests;
