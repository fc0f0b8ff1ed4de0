//! Streams that other servers open to us.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use warren_model::Proof;
use warren_stream::incoming::{Event, Incoming, Verdict};
use warren_tls::{Boxed, ConnectionLimit};

use super::dial::{prepare, send, verify};
use super::{Arrival, BATCH, Shared, StreamEvent};
use crate::entropy;

/// Connections at once on which no domain has proved itself yet.
const STRANGERS: usize = 1000;
/// Connections at once of those who have.
const SERVERS: usize = 2000;
/// How long a domain may take to prove itself; dialback asks another server.
const HANDSHAKE: Duration = Duration::from_mins(1);
/// How long others may go on when we have ended their streams.
const ENDING: Duration = Duration::from_secs(3);
/// Domains of one stream that are asked back at a time. What comes behind one more waits.
const QUESTIONS: usize = 4;
/// So long at most until what was read is handled, before we end a stream.
const HANDLED: Duration = Duration::from_secs(2);
/// Between two looks at what is handled.
const LOOK: Duration = Duration::from_millis(20);
/// The first byte of TLS (RFC 8446 section 5.1), which no XML begins with.
const TLS: u8 = 0x16;

/// Takes connections until all streams are to end.
pub(super) async fn listen(listener: std::net::TcpListener, shared: Arc<Shared>) {
    let listener = match TcpListener::from_std(listener) {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "streams of other servers cannot be taken"),
    };
    let (mut strangers, mut servers) = (ConnectionLimit::new(STRANGERS), ConnectionLimit::new(SERVERS));
    let (proved, mut newly_proved) = mpsc::channel::<(IpAddr, Connection)>(1);
    let mut ending = shared.ending.clone();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((socket, from)) => {
                    let (shared, proved, ending) = (shared.clone(), proved.clone(), ending.clone());
                    let connection = async move {
                        let proving = async {
                            let mut connection = Connection::open(shared, socket).await?;
                            connection.serve(true).await.then_some(connection)
                        };
                        let proving = tokio::select! {
                            // For those to whom no stream error can be written, as within the handshake of TLS.
                            connection = timeout(HANDSHAKE + ENDING, proving) => connection,
                            () = ended(&ending, Duration::ZERO) => return,
                        };
                        if let Ok(Some(connection)) = proving {
                            drop(proved.send((from.ip(), connection)).await);
                        }
                    };
                    strangers.serve(from.ip(), connection).await;
                }
                Err(error) => {
                    // Out of file descriptors, usually: it passes.
                    tracing::warn!(%error, "streams of other servers cannot be taken at the moment");
                    sleep(Duration::from_millis(200)).await;
                }
            },
            Some((from, connection)) = newly_proved.recv() => {
                servers.serve(from, connection.run()).await;
            }
            () = end(&mut ending) => return,
        }
    }
}

/// Waits until all streams were to end so long ago.
pub(super) async fn ended(ending: &watch::Receiver<bool>, grace: Duration) {
    end(&mut ending.clone()).await;
    sleep(grace).await;
}

/// Waits until all streams are to end, or the loop has forgotten all about them.
async fn end(ending: &mut watch::Receiver<bool>) {
    drop(ending.wait_for(|ending| *ending).await);
}

struct Connection {
    shared: Arc<Shared>,
    io: Boxed,
    stream: Incoming,
    ending: watch::Receiver<bool>,
    /// Domains that are being asked whether a key is theirs.
    questions: JoinSet<(Box<str>, Verdict)>,
    /// Read, and not handed to the loop yet.
    arrived: Vec<Arrival>,
    /// The other side has ended the stream in order.
    clean: bool,
}

impl Drop for Connection {
    fn drop(&mut self) {
        for domain in self.stream.proved() {
            drop(self.shared.news.send(StreamEvent::Lost(domain.into(), self.clean)));
        }
    }
}

impl Connection {
    async fn open(shared: Arc<Shared>, socket: TcpStream) -> Option<Self> {
        prepare(&socket).ok()?;
        let mut first = [0];
        socket.peek(&mut first).await.ok()?;
        let tls = shared.certificates.has_own();
        let (policy, secrets) = (shared.policy.clone(), shared.secrets.borrow().clone());
        let stream = Incoming::new(&shared.domain, policy, shared.limits, secrets, tls, entropy::bytes().ok()?);
        let ending = shared.ending.clone();
        let questions = JoinSet::new();
        let mut connection =
            Self { shared, io: Box::pin(socket), stream, ending, questions, arrived: Vec::new(), clean: false };
        if tls && first == [TLS] {
            connection.secure().await?;
        }
        Some(connection)
    }

    /// Until the stream ends.
    async fn run(mut self) {
        let ending = self.ending.clone();
        tokio::select! {
            () = async { while self.serve(false).await {} } => {}
            () = ended(&ending, ENDING) => {}
        }
    }

    /// Carries out what the stream asks for, until it ends; or, if that is waited for, until a domain has proved itself: then
    /// it returns true.
    async fn serve(&mut self, until_proved: bool) -> bool {
        let mut read = vec![0; if until_proved { 2 << 10 } else { 16 << 10 }];
        let mut ended = false;
        let mut too_late = std::pin::pin!(sleep(HANDSHAKE));
        let mut secrets = self.shared.secrets.clone();
        let mut look = interval(LOOK);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            while self.questions.len() < QUESTIONS
                && let Some(event) = self.stream.poll()
            {
                if !self.act(event).await {
                    return false;
                }
            }
            if !self.hand_over().await {
                return false;
            }
            if until_proved && self.stream.is_proved() {
                return true;
            }
            tokio::select! {
                Some(answer) = self.questions.join_next() => if let Ok((from, verdict)) = answer {
                    self.stream.verified(&from, verdict);
                },
                got = self.io.read(&mut read), if self.questions.len() < QUESTIONS => match got {
                    Ok(0) | Err(_) => self.stream.eof(),
                    Ok(n) => self.stream.feed(&read[..n]),
                },
                () = end(&mut self.ending), if !ended => {
                    ended = true;
                    let handled = async {
                        while self.stream.is_behind() {
                            sleep(LOOK).await;
                            self.stream.acknowledge();
                        }
                    };
                    // What is not acknowledged now is given back to its senders.
                    drop(timeout(HANDLED, handled).await);
                    self.stream.close();
                }
                () = &mut too_late, if until_proved => {
                    self.questions = JoinSet::new();
                    self.stream.time_out();
                }
                Ok(()) = secrets.changed() => self.stream.renew(secrets.borrow_and_update().clone()),
                _ = look.tick(), if self.stream.is_behind() => self.stream.acknowledge(),
            }
        }
    }

    /// False: the loop is gone.
    async fn hand_over(&mut self) -> bool {
        self.arrived.is_empty() || self.shared.stanzas.send(std::mem::take(&mut self.arrived)).await.is_ok()
    }

    /// False: the connection is over.
    async fn act(&mut self, event: Event) -> bool {
        let gathers = matches!(event, Event::Stanza(_) | Event::Refused { .. }) && self.arrived.len() < BATCH;
        if !gathers && !self.hand_over().await {
            return false;
        }
        match event {
            // Without the loop nothing is handled any more, whatever our acknowledgements say.
            Event::Send(_) if self.shared.stanzas.is_closed() => false,
            Event::Send(bytes) => send(&mut self.io, &bytes).await.is_ok(),
            Event::StartTls => self.secure().await.is_some(),
            Event::Verify { from, stream, key } => {
                let peer = self.shared.peers.get(&from);
                let enough = peer.proof != Proof::Certificate && (self.stream.is_encrypted() || !peer.require_tls);
                if enough {
                    let shared = self.shared.clone();
                    self.questions.spawn(async move {
                        let verdict = verify(&shared, &from, stream, key).await;
                        (from, verdict)
                    });
                } else {
                    tracing::info!(
                        domain = from,
                        "a server has not shown what spec.auth of its FederationPeer asks for"
                    );
                    self.stream.verified(&from, Verdict::Refused);
                }
                true
            }
            Event::Stanza(stanza) => {
                self.arrived.push(Arrival::Stanza(stanza));
                true
            }
            Event::Refused { why, reply } => {
                self.arrived.push(Arrival::Refused(why.name(), reply));
                true
            }
            Event::Closed(reason) => {
                self.clean = reason.name() == "by-peer";
                let domains: Vec<_> = self.stream.proved().collect();
                tracing::debug!(?domains, %reason, "a stream of another server has ended");
                drop(timeout(ENDING, self.io.shutdown()).await);
                false
            }
        }
    }

    async fn secure(&mut self) -> Option<()> {
        let plain: Boxed = std::mem::replace(&mut self.io, Box::pin(tokio::io::empty()));
        match self.shared.certificates.accept(plain, self.shared.peers.clone()).await {
            Ok((io, certificate)) => {
                self.io = io;
                // What was asked before does not count within (RFC 6120 section 5.4.3.3).
                self.questions = JoinSet::new();
                self.stream.secured(certificate);
                Some(())
            }
            Err(error) => {
                tracing::debug!(%error, "TLS with another server");
                None
            }
        }
    }
}

#[cfg(test)]
mod tests;
