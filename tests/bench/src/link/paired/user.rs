//! An occupant who sends what the web client sends, and keeps reading while the benchmark waits.

use std::time::Duration;

use anyhow::{Context, Result};
use sha1::{Digest, Sha1};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use warren_testkit::direct::DirectClient;
use warren_xmpp::ns;

use super::TIMEOUT;
use crate::link::users::{SENTENCES, URGENT_HEADER};

/// The user answers no pings, so it sends whitespace to stay connected.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
const MESSAGES_PER_BURST: usize = 200;

struct Received {
    nick: String,
    origin_id: String,
    stanza_id: String,
    reacts_to: String,
    is_urgent: bool,
}

/// Dropping it ends the connection.
pub struct User {
    room: String,
    nick: &'static str,
    /// Differs for each session, and changes with each message.
    seed: [u8; 20],
    output: mpsc::UnboundedSender<String>,
    received: watch::Receiver<Vec<Received>>,
}

impl User {
    pub fn new(client: DirectClient, room: String, nick: &'static str) -> Self {
        let seed = Sha1::digest(format!("{nick} {:?}", std::time::Instant::now())).into();
        let (output, queue) = mpsc::unbounded_channel();
        let (recorder, received) = watch::channel(Vec::new());
        tokio::spawn(run(client, queue, recorder));
        Self { room, nick, seed, output, received }
    }

    /// Returns the `origin-id`, which has the web client's form: 96 random bits in hexadecimal.
    fn send(&mut self, content: &str) -> Result<String> {
        self.seed = Sha1::digest(self.seed).into();
        let id = data_encoding::HEXLOWER.encode(&self.seed[..12]);
        let origin = format!("<origin-id xmlns='{}' id='{id}'/>", ns::SID);
        let stanza = format!("<message type='groupchat' to='{}' id='{id}'>{content}{origin}</message>", self.room);
        self.output.send(stanza).context("a user's connection has ended")?;
        Ok(id)
    }

    /// Returns the stanza id, once the user's site has stored the message.
    pub async fn post(&mut self, content: &str) -> Result<String> {
        let id = self.send(content)?;
        self.wait("the own message", |message| message.origin_id == id).await
    }

    pub async fn send_urgent(&mut self, text: &str) -> Result<String> {
        self.post(&format!("<body>{text}</body>{URGENT_HEADER}")).await
    }

    /// Returns the stanza id of the last message.
    pub async fn post_backlog(&mut self, count: usize) -> Result<String> {
        let mut last = String::new();
        for (text, remaining) in SENTENCES.iter().cycle().zip((0..count).rev()) {
            let body = format!("<body>{text}</body>");
            if remaining % MESSAGES_PER_BURST == 0 {
                last = self.post(&body).await?;
            } else {
                self.send(&body)?;
            }
        }
        Ok(last)
    }

    pub fn acknowledge(&mut self, id: &str) -> Result<()> {
        let reactions = format!("<reactions xmlns='{}' id='{id}'><reaction>✅</reaction></reactions>", ns::REACTIONS);
        self.send(&format!("{reactions}<store xmlns='{}'/>", ns::HINTS)).map(drop)
    }

    pub async fn wait_for_id(&mut self, id: &str) -> Result<()> {
        self.wait("the other site's message", |message| message.stanza_id == id).await.map(drop)
    }

    pub async fn wait_for_acknowledgement(&mut self, id: &str, from: &Self) -> Result<()> {
        self.wait("an acknowledgement", |message| message.reacts_to == id && message.nick == from.nick).await.map(drop)
    }

    /// How often the message with this stanza id has arrived.
    pub fn copies_of(&self, id: &str) -> usize {
        self.received.borrow().iter().filter(|message| message.stanza_id == id).count()
    }

    /// Counts the received messages of `author` that are not urgent.
    pub fn ordinary_from(&self, author: &Self) -> usize {
        self.received.borrow().iter().filter(|message| message.nick == author.nick && !message.is_urgent).count()
    }

    /// Returns the stanza id of a matching message.
    async fn wait(&mut self, description: &str, matches: impl Fn(&Received) -> bool) -> Result<String> {
        let mut checked = 0;
        let mut found = None;
        let arrival = self.received.wait_for(|all| {
            found = all[checked..].iter().find(|message| matches(message)).map(|message| message.stanza_id.clone());
            checked = all.len();
            found.is_some()
        });
        drop(timeout(TIMEOUT, arrival).await);
        found.with_context(|| format!("{} has not received {description}", self.nick))
    }
}

async fn run(
    mut client: DirectClient,
    mut queue: mpsc::UnboundedReceiver<String>,
    recorder: watch::Sender<Vec<Received>>,
) -> Result<()> {
    let mut keepalive = tokio::time::interval(KEEPALIVE_INTERVAL);
    loop {
        tokio::select! {
            _ = keepalive.tick() => client.send(" ").await?,
            xml = queue.recv() => match xml {
                Some(xml) => client.send(&xml).await?,
                None => break,
            },
            stanza = client.recv(TIMEOUT) => {
                let stanza = stanza?.context("the node has ended the stream")?;
                let id_in = |name: &str, namespace: &str| {
                    stanza.get_child(name, namespace).and_then(|child| child.attr("id")).unwrap_or_default().to_owned()
                };
                if stanza.attr("type") == Some("error") {
                    eprintln!("{} has received {}", client.jid(), String::from(&stanza));
                } else if stanza.name() == "message" {
                    let message = Received {
                        nick: stanza.attr("from").and_then(|from| from.split('/').nth(1)).unwrap_or_default().to_owned(),
                        origin_id: id_in("origin-id", ns::SID),
                        stanza_id: id_in("stanza-id", ns::SID),
                        reacts_to: id_in("reactions", ns::REACTIONS),
                        is_urgent: stanza.has_child("headers", ns::SHIM),
                    };
                    recorder.send_modify(|all| all.push(message));
                }
            }
        }
    }
    client.close().await
}
