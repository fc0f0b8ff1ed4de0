//! Tests of two connections in virtual time. They run the real handshake without TLS, over an in-memory link.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncRead, DuplexStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use warren_model::PeerConfig;
use warren_room::Site;
use warren_stream::incoming::CertificateCheck;

use super::*;
use crate::link::s2s::certificates::ChannelBinding;
use crate::link::s2s::compact::handshake::{self, Outcome};
use crate::link::s2s::fixture;
use crate::link::s2s::peers::Peers;
use crate::link::s2s::traffic::Traffic;

const DOMAINS: [&str; 2] = ["rooms.lit", "ship.lit"];
/// 75 bit/s.
const HF_BYTE_TIME: Duration = Duration::from_millis(107);

/// One site, with the event loop's ends of its channels.
struct Side {
    index: usize,
    shared: Arc<Shared>,
    events: mpsc::UnboundedReceiver<StreamEvent>,
    stanzas: mpsc::Receiver<Vec<Inbound>>,
    output: Option<mpsc::UnboundedSender<Buffer>>,
    _shutdown: watch::Sender<bool>,
}

impl Side {
    fn new(index: usize, hf: bool) -> Self {
        // The DNS server is never queried.
        let (shared, shutdown) = fixture::shared(([127, 0, 0, 1], 0).into());
        let mut site = Site::default();
        site.peers.insert(DOMAINS[1 - index].into(), PeerConfig { slow: true, hf, ..PeerConfig::default() });
        shared.traffic.set_peers(&site);
        shared.negotiations.set_peers(&site);
        let ((events_tx, events), (stanzas_tx, stanzas)) = (mpsc::unbounded_channel(), mpsc::channel(1));
        let (domain, peers) = (DOMAINS[index].into(), Peers::new(Arc::new(site)).1);
        let shared = Arc::new(Shared { domain, peers, events: events_tx, stanzas: stanzas_tx, ..shared });
        Self { index, shared, events, stanzas, output: None, _shutdown: shutdown }
    }

    async fn handshake(&self, io: DuplexStream) -> Box<Established> {
        let ((io, meter), mut certificate) = (Meter::wrap(Box::pin(io)), Box::new(|_: &str| true) as CertificateCheck);
        let outcome = match self.index {
            0 => handshake::dial(&self.shared, DOMAINS[1], io, ChannelBinding::default(), &meter).await,
            _ => handshake::accept(&self.shared, io, ChannelBinding::default(), &meter, &mut certificate).await,
        };
        let Outcome::Compact(established) = outcome.unwrap() else { panic!("the compact link was declined") };
        established
    }

    async fn serve(&mut self, established: Box<Established>) {
        tokio::spawn(serve(self.shared.clone(), established));
        let Event::Established { adopt, .. } = self.next_event().await else { panic!("no connection") };
        let (output, receiver) = mpsc::unbounded_channel();
        adopt.send(receiver).unwrap();
        self.output = Some(output);
    }

    async fn next_event(&mut self) -> Event {
        loop {
            match self.events.recv().await {
                Some(StreamEvent::Compact(_, _, Event::Changed)) => {}
                Some(StreamEvent::Compact(_, _, event)) => return event,
                _ => panic!("no event"),
            }
        }
    }

    /// Sends a message as soon as the connection asks for output.
    async fn send(&mut self, body: &str) {
        let event = self.next_event().await;
        assert!(matches!(event, Event::Writable(_)), "{event:?}");
        self.push(body, Priority::Ordered);
    }

    fn push(&self, body: &str, priority: Priority) {
        let buffer = Buffer { xml: message(self.index, body).into(), priority, has_more: false };
        self.output.as_ref().unwrap().send(buffer).unwrap();
    }

    async fn receive(&mut self, count: usize) -> String {
        let mut received = Vec::new();
        while received.len() < count {
            received.extend(self.stanzas.recv().await.expect("the connection has ended"));
        }
        let text = |inbound| match inbound {
            Inbound::Stanza(stanza) => String::from_utf8(stanza.to_bytes().to_vec()).unwrap(),
            Inbound::Refused(limit, _) => panic!("refused by {limit}"),
        };
        received.into_iter().map(text).collect()
    }

    async fn closed(&mut self) -> End {
        loop {
            if let Event::Closed(end) = self.next_event().await {
                return end;
            }
        }
    }

    fn traffic(&self) -> Traffic {
        self.shared.traffic.get(DOMAINS[1 - self.index]).unwrap()
    }
}

fn message(from: usize, body: &str) -> String {
    format!("<message from='a@{}' to='b@{}'><body>{body}</body></message>", DOMAINS[from], DOMAINS[1 - from])
}

/// Text that compresses to about half of its length.
fn noise(bytes: u64) -> String {
    use sha2::{Digest, Sha256};
    (0..bytes / 64).map(|n| data_encoding::HEXLOWER.encode(&Sha256::digest(n.to_be_bytes()))).collect()
}

/// Forwards one byte every `byte_time`, or discards it while the link is cut.
async fn relay(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    byte_time: Duration,
    cut: &AtomicBool,
) {
    while let Ok(byte) = from.read_u8().await {
        if !byte_time.is_zero() {
            sleep(byte_time).await;
        }
        if !cut.load(Ordering::Relaxed) && to.write_u8(byte).await.is_err() {
            return;
        }
    }
    drop(to.shutdown().await);
}

/// Returns two connected sides, and the switch that cuts their link silently.
async fn connect(hf: bool, byte_time: Duration) -> ([Side; 2], Arc<AtomicBool>) {
    let ((a, a_end), (b, b_end)) = (tokio::io::duplex(64 << 10), tokio::io::duplex(64 << 10));
    let cut = Arc::new(AtomicBool::new(false));
    let is_cut = cut.clone();
    tokio::spawn(async move {
        let ((from_a, to_a), (from_b, to_b)) = (tokio::io::split(a_end), tokio::io::split(b_end));
        tokio::join!(relay(from_a, to_b, byte_time, &is_cut), relay(from_b, to_a, byte_time, &is_cut));
    });
    let [mut dialler, mut acceptor] = [0, 1].map(|index| Side::new(index, hf));
    let (dialled, accepted) = tokio::join!(dialler.handshake(a), acceptor.handshake(b));
    assert_eq!(dialled.rank, accepted.rank);
    tokio::join!(dialler.serve(dialled), acceptor.serve(accepted));
    ([dialler, acceptor], cut)
}

#[tokio::test(start_paused = true)]
async fn an_idle_link_exchanges_one_keepalive_per_interval_and_detects_an_outage() {
    let ([mut dialler, mut acceptor], cut) = connect(false, Duration::from_millis(1)).await;
    // The sites first exchange their `Link` frames.
    sleep(Duration::from_secs(5)).await;
    dialler.traffic().take_report(true);
    let before = dialler.traffic().totals();
    sleep(Duration::from_hours(1) + Duration::from_secs(10)).await;
    let after = dialler.traffic().totals();
    assert_eq!((after.sent - before.sent, after.received - before.received), (36, 36));
    assert!(!dialler.traffic().take_report(true).moved, "keepalives are not progress");

    cut.store(true, Ordering::Relaxed);
    let both = async { tokio::join!(dialler.closed(), acceptor.closed()) };
    let ends = timeout(Duration::from_mins(5), both).await.unwrap();
    assert!(matches!(ends, (End::Lost(_), End::Lost(_))), "{ends:?}");
}

#[tokio::test(start_paused = true)]
async fn large_stanzas_cross_in_both_directions_at_75_bits_per_second() {
    let ([mut dialler, mut acceptor], _cut) = connect(true, HF_BYTE_TIME).await;
    let (body, start) = (noise(20_000), Instant::now());
    tokio::join!(dialler.send(&body), acceptor.send(&body));
    sleep(Duration::from_mins(10)).await;
    let report = dialler.traffic().take_report(true);
    assert!(report.moved && report.receiving && report.pending_bytes > 0, "{report:?}");
    assert!(timeout(Duration::ZERO, dialler.next_event()).await.is_err(), "further output must stay in egress");
    let (there, back) = tokio::join!(acceptor.receive(1), dialler.receive(1));
    assert!(there.contains(&body) && back.contains(&body));
    assert!(start.elapsed() > Duration::from_mins(15));
    assert!(matches!(dialler.traffic().estimate().bytes_per_second, Some(6..=10)), "{:?}", dialler.traffic());
}

#[tokio::test(start_paused = true)]
async fn only_a_short_overtaking_message_exceeds_the_window() {
    for (priority, bytes, is_sent) in
        [(Priority::Urgent, 64, true), (Priority::Urgent, 4000, false), (Priority::Ordered, 64, false)]
    {
        let ([mut dialler, _acceptor], cut) = connect(true, Duration::ZERO).await;
        cut.store(true, Ordering::Relaxed);
        dialler.send(&noise(900)).await;
        sleep(Duration::from_secs(1)).await;
        let before = dialler.traffic().totals().sent;
        dialler.push(&noise(bytes), priority);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(dialler.traffic().totals().sent > before, is_sent, "{priority:?}, {bytes} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn back_pressure_at_the_receiver_does_not_end_the_link() {
    let ([mut dialler, mut acceptor], _cut) = connect(false, Duration::ZERO).await;
    for number in 0..3 {
        dialler.send(&format!("number {number}")).await;
        sleep(Duration::from_mins(10)).await;
    }
    assert!(acceptor.receive(3).await.contains("number 2"));
    dialler.output = None;
    assert_eq!(tokio::join!(dialler.closed(), acceptor.closed()), (End::Clean, End::Clean));
}

#[tokio::test(start_paused = true)]
async fn invalid_input_ends_the_link_after_the_valid_stanzas_and_tells_the_sender_why() {
    for (input, expected) in [
        (&[0xff, 0xff, 0x7f][..], "a chunk is longer than"),
        (&[0x02, 0x02], "an acknowledgement has no request"),
        (&[0x14, 0x12, 0xff, 0xff, 0xff, 0x7f], "exceeds the limit"),
        (&[0x0c, 0x12, 0x01, 0xff], "malformed frame"),
        (&[0x08, 0x38, 0x01], "a handshake frame"),
    ] {
        let (a, b) = tokio::io::duplex(64 << 10);
        let [mut sender, mut receiver] = [0, 1].map(|index| Side::new(index, false));
        let (mut dialled, accepted) = tokio::join!(sender.handshake(a), receiver.handshake(b));
        let (mut frame, mut bytes) = (Vec::new(), Vec::new());
        dialled.channel.codec.encode_xml(message(0, "valid").as_bytes(), &mut frame).unwrap();
        chunk::encode(Flags::default(), &frame, &mut bytes);
        bytes.extend_from_slice(input);
        dialled.channel.io.write_all(&bytes).await.unwrap();
        tokio::join!(sender.serve(dialled), receiver.serve(accepted));
        for end in [receiver.closed().await, sender.closed().await] {
            assert!(matches!(&end, End::Fault(text) if text.contains(expected)), "{expected}: {end:?}");
        }
        assert!(receiver.receive(1).await.contains("valid"), "{expected}");
    }
}
