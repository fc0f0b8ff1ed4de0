//! A test client that behaves like a real one: it sends self-pings (XEP-0410) and rejoins if it is no longer an
//! occupant.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context, Result, anyhow};
use minidom::Element;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::{Instant, Interval, interval, timeout},
};
use warren_testkit::peers::{Site, User, body_of, error_of, notice_type, user::has_status};

use crate::STEP_TIMEOUT;

/// The interval between self-pings. Real clients use minutes.
const SELF_PING_INTERVAL: Duration = Duration::from_secs(2);

/// Everything that a client has observed in its room.
#[derive(Clone, Debug, Default)]
pub struct Record {
    /// How many times the room has reflected (echoed back) each of the client's own messages, by body.
    pub reflected: BTreeMap<String, usize>,
    /// Messages from other occupants in order of arrival, including duplicates.
    pub received: Vec<ReceivedMessage>,
    /// The stanza ids (XEP-0359) that the room put on each groupchat message, keyed by the sender's nickname and the
    /// body. Each set should have one element, because a message that is delivered twice must have the same id both
    /// times.
    pub stanza_ids: BTreeMap<(String, String), BTreeSet<String>>,
    /// The error condition of each of the client's own messages that bounced, by message id.
    pub bounced: BTreeMap<String, String>,
    /// The nickname and arrival time of each unavailable presence.
    pub leaves: Vec<(String, Instant)>,
    /// The nickname and arrival time of each available presence of another occupant, excluding the initial occupant
    /// list.
    pub joins: Vec<(String, Instant)>,
    /// How many times a failed self-ping made the client rejoin.
    pub rejoins: usize,
    /// The number of self-ping responses by outcome, which is `result` or an error condition.
    pub ping_results: BTreeMap<String, usize>,
}

/// A message from another occupant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedMessage {
    /// The sender's nickname.
    pub nick: String,
    /// The text of the body.
    pub body: String,
    /// The whole stanza.
    pub xml: String,
    /// The time of arrival.
    pub at: Instant,
}

impl Record {
    /// Returns the number of duplicate deliveries among the received messages.
    pub fn duplicates(&self) -> usize {
        let mut counts = BTreeMap::new();
        self.received.iter().for_each(|message| *counts.entry((&message.nick, &message.body)).or_insert(0) += 1);
        counts.values().map(|count: &usize| count - 1).sum()
    }
}

/// A handle to an occupant whose connection runs in a background task.
#[derive(Debug)]
pub struct Client {
    /// The nickname.
    pub name: String,
    /// The site that hosts the user's account.
    pub site: Site,
    commands: mpsc::UnboundedSender<Command>,
    observer: Observer,
    task: JoinHandle<()>,
}

/// A read-only view of a [`Client`]'s [`Record`]. It can be used without borrowing the client.
#[derive(Clone, Debug)]
pub struct Observer {
    name: String,
    record: watch::Receiver<Record>,
}

impl Observer {
    /// The client's nickname.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a snapshot of the client's record.
    pub fn record(&self) -> Record {
        self.record.borrow().clone()
    }

    /// Waits until the client's record satisfies `predicate`. `description` names the expected event in errors.
    ///
    /// # Errors
    /// Fails if `limit` elapses or the connection closes first.
    pub async fn wait_until(
        &mut self,
        description: &str,
        limit: Duration,
        predicate: impl Fn(&Record) -> bool,
    ) -> Result<()> {
        let outcome = timeout(limit, self.record.wait_for(|record| predicate(record))).await;
        let outcome = outcome.map_err(|_| anyhow!("{}: no {description} within {limit:?}", self.name))?;
        outcome
            .map(drop)
            .with_context(|| format!("{}: the connection closed while waiting for {description}", self.name))
    }
}

#[derive(Debug)]
enum Command {
    SendGroupchat(String),
    SendRaw(String),
    /// Closes the stream if `graceful` is set, and otherwise resets the connection.
    Disconnect {
        graceful: bool,
    },
}

impl Client {
    /// Joins `room` and starts the client's task.
    ///
    /// # Errors
    /// Fails if the room rejects the join or does not respond.
    pub async fn join(mut user: User, site: Site, room: &str, nick: &str) -> Result<Self> {
        user.join(room, nick, STEP_TIMEOUT).await?;
        let (commands, command_rx) = mpsc::unbounded_channel();
        let (record_tx, record) = watch::channel(Record::default());
        let client_task =
            ClientTask { user, room: room.to_owned(), nick: nick.to_owned(), pending_ping: None, record_tx };
        let task = tokio::spawn(client_task.run(command_rx));
        let observer = Observer { name: nick.to_owned(), record };
        Ok(Self { name: nick.to_owned(), site, commands, observer, task })
    }

    /// Sends a groupchat message, with `body` also as its id.
    pub fn send_groupchat(&self, body: impl Into<String>) {
        self.commands.send(Command::SendGroupchat(body.into())).ok(); // If the task has ended, the next wait fails.
    }

    /// Sends raw XML.
    pub fn send(&self, stanza: impl Into<String>) {
        self.commands.send(Command::SendRaw(stanza.into())).ok();
    }

    /// Returns a snapshot of the client's record.
    pub fn record(&self) -> Record {
        self.observer.record()
    }

    /// Reads the record without copying it.
    pub fn inspect<T>(&self, read: impl FnOnce(&Record) -> T) -> T {
        read(&self.observer.record.borrow())
    }

    /// Returns the longest time that the client went without a message from another occupant. The measured period
    /// starts at `since` and ends with the latest message.
    pub fn longest_gap(&self, since: Instant) -> Duration {
        let record = self.observer.record.borrow();
        let (mut last, mut longest) = (since, Duration::ZERO);
        for message in record.received.iter().filter(|message| message.at > since) {
            longest = longest.max(message.at - last);
            last = message.at;
        }
        longest
    }

    /// Returns a view of the record that stays usable while the client is borrowed elsewhere.
    pub fn observer(&self) -> Observer {
        self.observer.clone()
    }

    /// Waits until the client's record satisfies `predicate`. `description` names the expected event in errors.
    ///
    /// # Errors
    /// Fails if `limit` elapses or the connection closes first.
    pub async fn wait_until(
        &self,
        description: &str,
        limit: Duration,
        predicate: impl Fn(&Record) -> bool,
    ) -> Result<()> {
        self.observer().wait_until(description, limit, predicate).await
    }

    /// Waits until the room has reflected the client's own message with this body.
    ///
    /// # Errors
    /// Fails if the reflection does not arrive within `limit`.
    pub async fn wait_for_reflection(&self, body: &str, limit: Duration) -> Result<()> {
        self.wait_until(&format!("reflection of {body}"), limit, |record| record.reflected.contains_key(body)).await
    }

    /// Waits for another occupant's message with this body.
    ///
    /// # Errors
    /// Fails if the message does not arrive within `limit`.
    pub async fn wait_for_message(&self, body: &str, limit: Duration) -> Result<()> {
        let has_arrived = |record: &Record| record.received.iter().any(|message| message.body == body);
        self.wait_until(&format!("message {body}"), limit, has_arrived).await
    }

    /// Goes offline without leaving the room. Closes the stream if `graceful` is set, and otherwise resets the
    /// connection.
    ///
    /// # Errors
    /// Fails if the client's task does not finish in time.
    pub async fn disconnect(self, graceful: bool) -> Result<()> {
        self.commands.send(Command::Disconnect { graceful }).ok();
        timeout(STEP_TIMEOUT, self.task).await.map_err(|_| anyhow!("{} did not disconnect", self.name))??;
        Ok(())
    }
}

/// The background task that owns a [`Client`]'s connection.
struct ClientTask {
    user: User,
    room: String,
    nick: String,
    /// The id of the self-ping that awaits a response.
    pending_ping: Option<String>,
    record_tx: watch::Sender<Record>,
}

impl ClientTask {
    async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        let mut ping_timer: Interval = interval(SELF_PING_INTERVAL);
        loop {
            tokio::select! {
                command = commands.recv() => match command {
                    Some(Command::SendGroupchat(body)) => {
                        let room = &self.room;
                        let text = format!(
                            "<message type='groupchat' to='{room}' id='{body}'><body>{body}</body></message>"
                        );
                        self.send(&text).await;
                    }
                    Some(Command::SendRaw(stanza)) => self.send(&stanza).await,
                    Some(Command::Disconnect { graceful: true }) => {
                        self.user.close().await.ok();
                        return;
                    }
                    Some(Command::Disconnect { graceful: false }) => {
                        self.user.kill();
                        return;
                    }
                    None => return,
                },
                _ = ping_timer.tick() => {
                    // The previous ping may still be unanswered. That does not show whether the client is still an
                    // occupant, so just ping again.
                    let id = self.user.fresh_id();
                    let to = format!("{}/{}", self.room, self.nick);
                    self.send(&format!("<iq type='get' to='{to}' id='{id}'><ping xmlns='urn:xmpp:ping'/></iq>")).await;
                    self.pending_ping = Some(id);
                }
                stanza = self.user.recv(Duration::from_hours(1)) => match stanza {
                    Ok(Some(stanza)) => self.handle_stanza(&stanza).await,
                    _ => return,
                },
            }
        }
    }

    /// Sends raw XML. Write errors are ignored, because a test notices an unsent message when the room does not echo
    /// it.
    async fn send(&self, stanza: &str) {
        self.user.send(stanza).await.ok();
    }

    async fn handle_stanza(&mut self, stanza: &Element) {
        let from = stanza.attr("from").unwrap_or_default();
        let id = stanza.attr("id").unwrap_or_default().to_owned();
        if stanza.name() == "iq" && self.pending_ping.as_ref() == Some(&id) {
            return self.handle_ping_response(stanza).await;
        }
        let Some((room, nick)) = from.split_once('/').or(Some((from, ""))).filter(|(room, _)| *room == self.room)
        else {
            return;
        };
        if notice_type(stanza).is_some() {
            return;
        }
        let nick = nick.to_owned();
        let error = error_of(stanza);
        let is_own = nick == self.nick;
        let id_elements = stanza.children().filter(|child| child.is("stanza-id", "urn:xmpp:sid:0"));
        let ids: Vec<_> =
            id_elements.filter(|child| child.attr("by") == Some(room)).filter_map(|child| child.attr("id")).collect();
        let body = body_of(stanza);
        self.record_tx.send_modify(|record| {
            if let (Some(body), None) = (&body, &error)
                && stanza.attr("type") == Some("groupchat")
            {
                let known = record.stanza_ids.entry((nick.clone(), body.clone())).or_default();
                known.extend(ids.into_iter().map(str::to_owned));
            }
            match (stanza.name(), error, body) {
                ("message", Some(error), _) => drop(record.bounced.insert(id, error.condition)),
                ("message", None, Some(body)) if is_own => *record.reflected.entry(body).or_default() += 1,
                ("message", None, Some(body)) => {
                    record.received.push(ReceivedMessage { nick, body, xml: String::from(stanza), at: Instant::now() });
                }
                ("presence", None, _) if stanza.attr("type") == Some("unavailable") => {
                    record.leaves.push((nick, Instant::now()));
                }
                ("presence", None, _) if !has_status(stanza, "110") => record.joins.push((nick, Instant::now())),
                _ => {}
            }
        });
    }

    /// Rejoins if the response shows that the client is no longer an occupant (XEP-0410, section 3).
    async fn handle_ping_response(&mut self, response: &Element) {
        self.pending_ping = None;
        let condition = match error_of(response) {
            None => "result".to_owned(),
            Some(error) => error.condition,
        };
        let joined = ["result", "service-unavailable", "feature-not-implemented", "item-not-found"];
        let inconclusive = ["remote-server-not-found", "remote-server-timeout"]; // The next ping retries.
        let must_rejoin = !joined.contains(&condition.as_str()) && !inconclusive.contains(&condition.as_str());
        self.record_tx.send_modify(|record| {
            *record.ping_results.entry(condition).or_default() += 1;
            record.rejoins += usize::from(must_rejoin);
        });
        if must_rejoin {
            let occupant_jid = format!("{}/{}", self.room, self.nick);
            self.send(&format!("<presence to='{occupant_jid}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"))
                .await;
        }
    }
}
