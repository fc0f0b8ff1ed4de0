//! Reads and writes an established compact link.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use futures::future::OptionFuture;
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use warren_compact::flow::Window;
use warren_compact::{Codec, Control, Event as Decoded};
use warren_node::relay::{Buffer, Priority};
use warren_tls::BoxedIo;
use warren_xmpp::elements;

use super::acks::{Acks, LINGER};
use super::adaptation::Adaptation;
use super::chunk::{self, Flags};
use super::handshake::{Channel, Established};
use super::{End, Event, Rank};
use crate::link::s2s::meter::Meter;
use crate::link::s2s::pairing::statements::Exchange;
use crate::link::s2s::traffic::CompactProgress;
use crate::link::s2s::tuning::Tuning;
use crate::link::s2s::{Inbound, MAX_BATCH_STANZAS, Shared, StreamEvent};

/// The acceptor's keepalive interval, relative to the dialler's. It sends none while the dialler's arrive.
const ACCEPTOR_KEEPALIVE_PERCENT: u32 = 170;
/// While back-pressure stops this side from reading, heartbeats show the peer that the link works. Their interval is two
/// round trips within these limits, so that the peer does not take the delay for a slower bearer.
const MIN_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(1500);
const MAX_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// A probe takes this much waiting data along.
const MAX_PROBE_DATA_BYTES: usize = 32;
/// The acknowledgement timeout grows by this many round trips.
const ACK_TIMEOUT_ROUND_TRIPS: u32 = 4;
/// The further wait of a partly filled chunk behind a slow segment. It gives a busy event loop time to fill the chunk.
const SLOW_LINGER: Duration = Duration::from_secs(1);
/// The same for file data behind any other data on a slow link.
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
    let Established { channel: Channel { io, chunks, codec }, domain, rank, dialled, meter, session, .. } =
        *established;
    let tuning = shared.peers.tuning(&domain);
    // Either is missing if the FederationPeer has changed during the handshake.
    let Some((link, traffic)) = tuning.constrained.as_ref().zip(shared.traffic.get(&domain)) else { return };
    let socket = meter.take_socket();
    if let Some(Err(error)) = socket.as_ref().map(|socket| tuning.configure_compact(socket)) {
        tracing::debug!(domain, %error, "cannot set the TCP options of a compact link");
    }
    meter.attribute_to(traffic.clone());
    let (adopt, adopted) = oneshot::channel();
    drop(shared.events.send(StreamEvent::Compact(domain.clone(), rank, Event::Established { dialled, adopt })));
    let Ok(output) = adopted.await else {
        return tracing::debug!(domain, "dropping a compact link, because a better one exists");
    };
    tracing::info!(domain, dialled, "compact link established");
    traffic.record_connection();
    let now = Instant::now();
    let mut connection = Connection {
        statements: session.map(|session| Exchange::new(shared.clone(), session)),
        link: Adaptation::new(shared.clone(), link, traffic),
        shared,
        domain,
        rank,
        tuning,
        dialled,
        meter,
        codec,
        chunks,
        batch: Vec::new(),
        reading_since: now,
        blocked_since: now,
        blocked_for: Duration::ZERO,
        acks: Acks::new(now),
        frames: BytesMut::new(),
        frames_at: now,
        overtaking_bytes: 0,
        last_priority: Priority::Ordered,
        last_write: now,
        awaits_output: false,
        has_moved: false,
        closing: None,
    };
    let end = connection.run(io, socket.as_ref(), output).await;
    if matches!(end, End::Lost(_)) && connection.closing.is_none() {
        connection.link.on_lost(&connection.domain, connection.acks.is_receiving_bulk(), Instant::now());
    }
    // After an ordinary close, the kernel would keep sending old data, ahead of the next connection's.
    if let Some(socket) = socket
        && (matches!(end, End::Lost(_)) && connection.closing.is_none() || connection.link.flow.has_much_in_transit())
        && let Err(error) = SockRef::from(&socket).set_linger(Some(Duration::ZERO))
    {
        tracing::debug!(domain = connection.domain, %error, "cannot reset a compact link");
    }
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
    dialled: bool,
    link: Adaptation,
    meter: Meter,
    codec: Codec,
    /// `None` unless the peer is paired.
    statements: Option<Exchange>,
    chunks: chunk::Reader,
    /// Decoded stanzas that wait for the event loop. The connection is not read meanwhile.
    batch: Vec<Inbound>,
    /// When reading last resumed. The peer's silence does not count before that.
    reading_since: Instant,
    /// When the current batch began to wait, and how long earlier ones have waited since the last heartbeat.
    blocked_since: Instant,
    blocked_for: Duration,
    acks: Acks,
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
    async fn run(&mut self, io: BoxedIo, socket: Option<&OwnedFd>, mut output: mpsc::UnboundedReceiver<Buffer>) -> End {
        let (mut reader, mut writer) = tokio::io::split(io);
        let (mut input, mut unwritten, mut is_writing) = (vec![0; 16 << 10], BytesMut::new(), false);
        let stanzas = self.shared.stanzas.clone();
        let mut peers = self.shared.peers.clone();
        self.link.configure(&self.domain);
        loop {
            let now = Instant::now();
            if let Some(end) = self.decode(now) {
                break end;
            }
            self.adapt(now);
            self.acks.delay_kernel_ack(socket, now);
            if !is_writing && let Some(chunk) = self.next_chunk(now) {
                (unwritten, is_writing) = (chunk.as_slice().into(), true);
            }
            self.publish();
            self.request_output();
            let write_at = self.next_write_at().filter(|_| !is_writing);
            let wake = [self.timeout_at(), self.stuck_at(), write_at, self.link.deadline(now), self.acks.rearm_at()]
                .into_iter()
                .flatten()
                .min();
            let has_room = self.frames.len() < chunk::MAX_DATA_BYTES;
            tokio::select! {
                biased;
                Some(frame) = OptionFuture::from(self.statements.as_mut().map(|it| it.next(has_room))), if self.closing.is_none() => {
                    match frame {
                        Some(frame) => self.queue(&frame),
                        None => self.close(End::Clean, &ORDERLY_CLOSE),
                    }
                }
                () = peers.changed() => self.link.configure(&self.domain),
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
                    self.blocked_for += self.reading_since - self.blocked_since;
                }
                read = reader.read(&mut input), if self.batch.is_empty() && !self.is_overdue(now) => match read {
                    Ok(read @ 1..) => self.feed(&input[..read]),
                    Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => break End::Lost(error.to_string()),
                    _ => break End::Lost("the peer closed the connection".to_owned()),
                },
                () = sleep_until(wake.unwrap_or(now + MAX_HEARTBEAT_INTERVAL)) => {
                    // Bytes of an incomplete TLS record postpone the timeout without waking this task.
                    if self.timeout_at().is_some_and(|at| Instant::now() >= at) {
                        break End::Lost(format!("nothing arrived for {} s", self.ack_timeout().as_secs()));
                    }
                    if self.stuck_at().is_some_and(|at| Instant::now() >= at) {
                        break End::Lost("the network has become much slower, or has failed".to_owned());
                    }
                }
            }
        }
    }

    fn window(&self) -> &Window {
        self.link.flow.window()
    }

    /// Applies the latest measurements, and tells the peer of them.
    fn adapt(&mut self, now: Instant) {
        self.link.flow.tick(self.link.time(now));
        if let Some(statements) = &mut self.statements {
            statements.interval = self.link.timers().statement_interval;
        }
        if self.closing.is_none()
            && self.frames.len() < chunk::MAX_DATA_BYTES
            && let Some(state) = self.link.take_announcement()
        {
            self.queue(&Control::Link(state));
        }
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
        let now = Instant::now();
        let time = self.link.time(now);
        let mut data_bytes = 0;
        let fed = self.chunks.feed(input, |data| {
            data_bytes += data.len();
            self.link.flow.on_data(data.len(), time);
            self.codec.feed(data);
        });
        self.has_moved |= data_bytes > 0;
        self.acks.on_input(data_bytes, now);
        if let Err(error) = fed {
            self.reject("policy-violation", &error.to_string());
        }
    }

    /// Handles the input so far, until the batch is full. Returns the reason if the peer has closed the link.
    fn decode(&mut self, now: Instant) -> Option<End> {
        let signals = self.chunks.take_signals();
        self.acks.on_requests(signals.requests, !self.link.is_fast(), now);
        // The rest of a stanza must not travel alone, if the window reopens and more output is waiting in egress.
        if !self.window().is_open() {
            self.frames_at = now + LINGER;
        }
        let time = self.link.time(now);
        if signals.has_heartbeat {
            self.link.flow.on_heartbeat(time);
        }
        for _ in 0..signals.acks {
            match self.link.flow.acknowledge(time) {
                Some(bytes) => self.has_moved |= bytes > 0,
                None => self.reject("bad-format", "an acknowledgement has no request"),
            }
        }
        if !self.batch.is_empty() {
            return None;
        }
        self.blocked_since = now;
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
                Ok(Some(Decoded::Control(Control::Link(state)))) => self.link.on_peer_state(state, now),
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
        if is_file { self.window().file_chunk_bytes() } else { self.window().chunk_bytes() }
    }

    /// Asks for output only when it can be sent at once. Other output stays in egress, which schedules it.
    fn request_output(&mut self) {
        let missing = self.chunk_bytes().saturating_sub(self.frames.len());
        if missing > 0 && self.window().is_open() && !self.awaits_output && self.closing.is_none() {
            self.awaits_output = true;
            self.emit(Event::Writable(missing * XML_EXPANSION));
        }
    }

    /// When the waiting frames are due. `None` if there are none, or they must wait for the window.
    fn data_at(&self) -> Option<Instant> {
        let is_closing = self.closing.is_some();
        let overtakes = self.overtaking_bytes > 0 && self.window().has_reserve_for(self.overtaking_bytes);
        let is_forced = is_closing || overtakes && !self.window().is_open();
        // A comparison of archives sends one request at a time, so nothing would join its frames.
        let is_prompt = self.last_priority == Priority::File && self.link.is_fast();
        let is_due = is_forced || is_prompt || self.frames.len() >= self.chunk_bytes();
        let may_wait = !overtakes && self.window().has_slow_segment_in_transit();
        let follows_file = !overtakes && self.last_priority == Priority::File && self.window().requested_bytes() > 0;
        let linger = match (may_wait, follows_file) {
            (true, _) => SLOW_LINGER,
            (false, true) => FILE_LINGER,
            (false, false) => Duration::ZERO,
        };
        let due = if is_due { self.last_write } else { self.frames_at + linger };
        (!self.frames.is_empty() && (is_forced || self.window().is_open())).then_some(due)
    }

    fn keepalive_interval(&self) -> Duration {
        let default = match self.link.failover() {
            Some(failover) => failover.keepalive_interval,
            None if self.dialled => self.link.timers().liveness.keepalive_interval,
            None => self.link.timers().liveness.keepalive_interval * ACCEPTOR_KEEPALIVE_PERCENT / 100,
        };
        self.link.flow.keepalive_interval(default, self.link.time(self.last_write))
    }

    fn keepalive_at(&self) -> Option<Instant> {
        self.window().waiting_since().is_none().then(|| self.meter.last_arrival() + self.keepalive_interval())
    }

    fn heartbeat_at(&self) -> Option<Instant> {
        let round_trips = self.window().base_round_trip().map_or(Duration::ZERO, |time| time * 2);
        let interval = round_trips.clamp(MIN_HEARTBEAT_INTERVAL, MAX_HEARTBEAT_INTERVAL);
        (!self.batch.is_empty()).then(|| self.blocked_since + interval.saturating_sub(self.blocked_for))
    }

    fn probe_at(&self) -> Option<Instant> {
        let is_free = self.frames.len() <= MAX_PROBE_DATA_BYTES && self.closing.is_none();
        self.link.flow.probe_at().filter(|_| is_free).map(|time| self.link.instant(time))
    }

    fn next_write_at(&self) -> Option<Instant> {
        let ack = self.acks.due_at();
        [self.data_at(), ack, self.keepalive_at(), self.heartbeat_at(), self.probe_at()].into_iter().flatten().min()
    }

    /// Returns the next chunk, if one is due. It becomes one TLS record.
    fn next_chunk(&mut self, now: Instant) -> Option<Vec<u8>> {
        self.next_write_at().filter(|at| now >= *at)?;
        let is_due = |at: Option<Instant>| at.is_some_and(|at| now >= at);
        let time = self.link.time(now);
        let bytes = if self.data_at().is_some() { self.frames.len().min(self.chunk_bytes()) } else { 0 };
        self.overtaking_bytes = self.overtaking_bytes.saturating_sub(bytes);
        // Only the dialler can be behind a NAT.
        if self.dialled && is_due(self.keepalive_at()) {
            self.link.flow.on_idle_request(self.keepalive_interval());
        }
        let mut heartbeats = 0;
        let mut request = true;
        // An acknowledgement must not wait for the padding, because the peer may be measuring too.
        let delays_ack = self.acks.due_at().is_some() && self.link.flow.is_probe_padded();
        if is_due(self.probe_at()) && !delays_ack {
            heartbeats = self.link.flow.send_probe(time);
        } else if bytes == 0 || !self.link.flow.send(bytes, time) {
            // The bearer decides which files are fetched, so the first exchange about one must reveal a change.
            let starts_file =
                bytes > 0 && self.last_priority == Priority::File && self.window().waiting_since().is_none();
            request = is_due(self.keepalive_at()) || starts_file && self.tuning.is_adaptive();
            if request {
                self.link.flow.send_keepalive(time);
            }
        }
        if is_due(self.heartbeat_at()) {
            heartbeats += 1;
            self.blocked_since = now;
            self.blocked_for = Duration::ZERO;
        }
        let mut out = Vec::with_capacity(heartbeats + bytes + 3);
        for _ in 0..heartbeats {
            chunk::encode(Flags::default(), &[], &mut out);
        }
        // Further acknowledgements travel in empty chunks of the same record.
        let acks = self.acks.take(chunk::MAX_DATA_BYTES);
        for _ in 1..acks {
            chunk::encode(Flags { request: false, ack: true }, &[], &mut out);
        }
        chunk::encode(Flags { request, ack: acks > 0 }, &self.frames.split_to(bytes), &mut out);
        (self.last_write, self.frames_at) = (now, now + LINGER);
        Some(out)
    }

    /// How long the peer may stay silent while it owes an acknowledgement.
    fn ack_timeout(&self) -> Duration {
        let failover = self.link.failover();
        let minimum = failover.unwrap_or(self.link.timers().liveness).min_ack_timeout;
        match self.window().smoothed_round_trip() {
            Some(round_trip) => minimum + round_trip.min(self.tuning.max_round_trip) * ACK_TIMEOUT_ROUND_TRIPS,
            None if failover.is_some() => minimum + self.tuning.max_round_trip,
            None => self.tuning.stall_timeout,
        }
    }

    /// When the connection counts as dead, unless a byte arrives first.
    fn timeout_at(&self) -> Option<Instant> {
        if let Some((_, deadline)) = &self.closing {
            return Some(*deadline);
        }
        let waiting_since = self.link.instant(self.window().waiting_since().filter(|_| self.batch.is_empty())?);
        Some(waiting_since.max(self.meter.last_arrival()).max(self.reading_since) + self.ack_timeout())
    }

    /// See [`Flow::stuck_at`](warren_compact::flow::Flow::stuck_at). Acknowledgements may wait unread during back-pressure.
    fn stuck_at(&self) -> Option<Instant> {
        let at = self.link.instant(self.link.flow.stuck_at().filter(|_| self.batch.is_empty())?);
        Some(at.max(self.reading_since + LINGER))
    }

    fn publish(&mut self) {
        // A closing connection may already have a successor.
        if self.closing.is_some() {
            return;
        }
        let progress = CompactProgress {
            pending_bytes: self.frames.len() + self.window().requested_bytes(),
            receiving: self.codec.unread() > 0,
            moved: std::mem::take(&mut self.has_moved),
            ..CompactProgress::default()
        };
        if self.link.publish(progress) {
            self.emit(Event::Changed);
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
